package scheduler

// These are two of the rules that rank the candidate nodes for a service. Each sees only the candidates that earlier
// rules have left in the running (out.remaining), and takes the worse ones out by giving them a Verdict.

// rankByScore keeps the nodes with the highest score. The score comes from the failover domain, and is never negative.
func rankByScore(_ *planner, _ *Service, out *Placement) {
	var best int32
	for _, c := range out.remaining() {
		best = max(best, c.Score)
	}
	for _, c := range out.remaining() {
		if c.Score < best {
			c.Verdict = LowerPriority
		}
	}
}

// rankByPriority keeps the nodes with the best priority in an ordered failover domain, which is the lowest number. The
// scores are not enough for that. With the priorities 1, 2 and 3, the first node gets the best score, and the other
// two get the same lower one. If another rule refuses the first node, the second must still win against the third.
//
// A node outside the domain has the priority 0. It cannot win by that, because rankByScore has run before, and keeps
// such nodes only if no member of the domain is left.
func rankByPriority(_ *planner, s *Service, out *Placement) {
	if s.Domain == nil || !s.Domain.Ordered {
		return
	}
	best := worstPriority
	for _, c := range out.remaining() {
		priority, _ := s.Domain.priority(c.Node)
		best = min(best, priority)
	}
	for _, c := range out.remaining() {
		if priority, _ := s.Domain.priority(c.Node); priority > best {
			c.Verdict = LowerPriority
		}
	}
}
