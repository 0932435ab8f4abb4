package scheduler

// keepHeir takes the heir of the service if it lost only by its load. Loads change with
// every start, and each change of an heir costs messages (docs/adr/0045).
func keepHeir(_ *planner, s *Service, out *Placement) {
	if s.Heir != 0 && out.Candidate(s.Heir).Verdict == BusierNode {
		out.Node = s.Heir
	}
}
