package preflight

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/executor"
)

// Occupied returns the ports on which the services of the last Check could not listen, because another program does.
// A port that two services use is left out: their constraints may keep them apart.
func (w *Watch) Occupied(ports []executor.ServicePort, sockets []netip.AddrPort) (found []api.Shortfall) {
	users := map[uint16]int{}
	for _, p := range ports {
		if p.Listens {
			users[p.Port]++
		}
	}
	for _, p := range ports {
		clashes := func(s netip.AddrPort) bool {
			if s.Port() != p.Port {
				return false
			}
			return s.Addr().IsUnspecified() || slices.Contains(w.tops[p.Service].Addresses(), s.Addr().Unmap())
		}
		soleUser := p.Listens && users[p.Port] == 1 && w.services[p.Service] != nil
		if soleUser && slices.ContainsFunc(sockets, clashes) {
			found = append(found, api.Shortfall{Service: p.Service, Resource: fmt.Sprint("listen:", p.Port),
				Text: fmt.Sprintf(`port %d is already in use; "ss -ltnp" shows which program is using it`, p.Port)})
		}
	}
	return found
}
