package scheduler

// keepSuccessor chooses the present successor (the node that was chosen in advance to take the service over) if only
// its load has made another node better. Loads change with every start, and each change of a successor costs messages.
func keepSuccessor(_ *planner, s *Service, out *Placement) {
	if s.Successor != 0 && out.Candidate(s.Successor).Verdict == BusierNode {
		out.Node = s.Successor
	}
}
