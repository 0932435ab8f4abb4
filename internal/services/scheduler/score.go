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

// rankByPriority leaves the nodes with the best priority in an ordered failover domain. The scores tell only the best
// node that is online from all others, so they are equal once that node has been refused.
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
