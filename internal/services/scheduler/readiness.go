package scheduler

import "slices"

// rankByReadiness leaves the nodes that lack nothing for the service, if there are any. It refuses no node: a check
// that is wrong or out of date must not leave a service down.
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
