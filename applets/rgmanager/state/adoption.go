package state

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// In an adoption, haobox takes running services over from another cluster manager without stopping them.
//
// During an adoption the cluster is in maintenance mode, and the services are found instead of started. A node joins
// only if each service runs there completely or not at all, and on no other node. Maintenance mode ends only when
// every node has joined or is off. So no service runs twice from then on.

// Adopting reports whether an adoption is in progress. It is recorded as a maintenance mode that ends at the special
// time api.AdoptionEnd, far in the future.
func (s *Store) Adopting() bool { return s.MaintenanceUntil == api.AdoptionEnd }

// OtherOwner returns the name of the node that owns a service, or "" if that is n or nobody.
func (s *Store) OtherOwner(service string, n *Node) string {
	r := s.Records[service]
	if r == nil || r.Owner == n.ID {
		return ""
	}
	return s.ownerName(r)
}

// runsTwice reports whether a node wants to join during an adoption while it runs a service that another node owns.
func (ms *membership) runsTwice(n *Node, m JoinMsg) bool {
	taken := func(name string) bool { return ms.OtherOwner(name, n) != "" }
	return ms.Adopting() && slices.ContainsFunc(m.Running, taken)
}

// AdoptionRefusal returns why a request must wait for the end of an adoption, or "".
func (s *State) AdoptionRefusal(q Request) string {
	if !s.Adopting() {
		return ""
	}
	switch q.(type) {
	case BeginMaintenance, ServiceRequest:
		return `an adoption is in progress: end it with "haobox cluster maintenance off" or "haobox config ` +
			`import --undo"`
	case EndMaintenance:
		for _, n := range s.Nodes {
			// Safe says that a node which is not a member is off, or has left without services. Alive means joined.
			off := !n.Member && n.Safe
			if !n.Alive() && !off {
				return "the services on " + n.Name + ` have not been adopted: run "haobox config import --adopt" on ` +
					`all nodes, or "fence_node ` + n.Name + `" if that node has failed`
			}
		}
	}
	return ""
}
