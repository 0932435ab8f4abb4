package scheduler

import "slices"

// refuseTried refuses the nodes where the service has failed to start, or that it is leaving.
func refuseTried(_ *planner, s *Service, out *Placement) {
	if len(s.Tried) == 0 {
		return
	}
	for _, c := range out.remaining() {
		if slices.Contains(s.Tried, c.Node) {
			c.refuse(TriedBefore)
		}
	}
}
