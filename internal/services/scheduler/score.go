package scheduler

// rankByScore leaves the nodes with the best score.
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

// rankByPriority leaves the nodes with the best priority in an ordered failover domain. The scores are not enough for
// that. With the priorities 1, 2 and 3, the first node gets the best score, and the other two get the same lower one.
// If another rule refuses the first node, the second must still win against the third.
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
