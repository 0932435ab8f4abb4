package scheduler

import "slices"

// rankByReadiness prefers the nodes that have all that the service needs. If any remaining candidate is ready, the
// others get the verdict NotReady, which only ranks them lower. It refuses no node, because a readiness check that is
// wrong or out of date must not leave a service down.
func rankByReadiness(_ *planner, s *Service, out *Placement) {
	if len(s.Unready) == 0 {
		return
	}
	anyReady := false
	for _, c := range out.remaining() {
		anyReady = anyReady || !slices.Contains(s.Unready, c.Node)
	}
	for _, c := range out.remaining() {
		if anyReady && slices.Contains(s.Unready, c.Node) {
			c.Verdict = NotReady
		}
	}
}
