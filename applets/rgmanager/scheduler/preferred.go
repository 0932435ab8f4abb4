package scheduler

// takePreferred takes the node that a request names, unless a rule has refused it.
func takePreferred(_ *planner, s *Service, out *Placement) {
	if s.Preferred != 0 && out.Candidate(s.Preferred).Eligible() {
		out.Node = s.Preferred
	}
}
