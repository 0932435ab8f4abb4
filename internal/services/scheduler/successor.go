package scheduler

// keepSuccessor takes the successor of the service if it lost only by its load. Loads change with
// every start, and each change of a successor costs messages.
func keepSuccessor(_ *planner, s *Service, out *Placement) {
	if s.Successor != 0 && out.Candidate(s.Successor).Verdict == BusierNode {
		out.Node = s.Successor
	}
}
