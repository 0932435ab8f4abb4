package preflight

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/internal/api"
)

// Occupied returns a shortfall for each port on which a service could not listen if it moved to this node, because
// another program does. sockets are those that listen on this node now.
//
// It looks only at the services of the last Check (w.services), which this node may have to take over. A port that two
// services use is left out: their constraints may keep them apart. So is one without Listens, which a health check may
// use to ask another server.
func (w *Watch) Occupied(ports []executor.ServicePort, sockets []netip.AddrPort) (found []api.Shortfall) {
	users := map[uint16]int{}
	for _, p := range ports {
		if p.Listens {
			users[p.Port]++
		}
	}
	for _, p := range ports {
		soleUser := p.Listens && users[p.Port] == 1
		if !soleUser || w.services[p.Service] == nil {
			continue
		}
		tree := w.tops[p.Service] // Check takes only services that have one.
		// A socket is in the way if it listens on all addresses, or on one of the service's.
		clashes := func(s netip.AddrPort) bool {
			if s.Port() != p.Port {
				return false
			}
			return s.Addr().IsUnspecified() || slices.Contains(tree.Addresses(), s.Addr().Unmap())
		}
		if slices.ContainsFunc(sockets, clashes) {
			found = append(found, api.Shortfall{Service: p.Service, Resource: fmt.Sprint("listen:", p.Port),
				Text: fmt.Sprintf(`port %d is already in use; "ss -ltnp" shows which program is using it`, p.Port)})
		}
	}
	return found
}
