package scheduler

import "slices"

// refuseBarred refuses the nodes that the service has had fenced again and again.
func refuseBarred(_ *planner, s *Service, out *Placement) {
	if len(s.Barred) == 0 {
		return
	}
	for _, c := range out.remaining() {
		if slices.Contains(s.Barred, c.Node) {
			c.refuse(FencedTwice)
		}
	}
}
