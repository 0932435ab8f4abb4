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
