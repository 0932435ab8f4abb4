package resource

import (
	"net/netip"
	"slices"
	"strings"
)

// Some agents tell their server, when they start it, to listen on the addresses of its
// service. Such a server has to start again when those change, although its own
// attributes are the same. Differs from rgmanager.

// listens reports whether n is such a server. What a script or a unit listens on is not known.
func (n *Node) listens() bool {
	traits := n.Traits()
	if traits.AddressParam != "" && n.Resource.Value(traits.AddressParam) != "" {
		return false
	}
	return traits.BindsAddresses
}

// addresses lists the addresses below n, sorted and without prefix lengths.
func (n *Node) addresses() (out []string) {
	n.All(func(x *Node) {
		if x.Resource.Rule.Type != "ip" {
			return
		}
		text, _, _ := strings.Cut(x.Resource.Name(), "/")
		if a, err := netip.ParseAddr(strings.TrimSpace(text)); err == nil {
			text = a.String()
		}
		out = append(out, text)
	})
	slices.Sort(out)
	return out
}

// deltaListeners marks the servers of a service for a restart if the addresses of the service change. If a service
// with such a server gets an address to start, it also makes CondStart keep the order of a normal start, so that the
// address is there before the server. It must run after deltaNodes.
func deltaListeners(old, now []*Node) {
	after := siblings(now)
	for _, l := range old {
		for _, r := range after.named(l) {
			if l.NeedStop {
				continue
			}
			changed := !slices.Equal(l.addresses(), r.addresses())
			if changed {
				l.eachListener(func(x *Node) bool { return x.NeedStop }, func(x *Node) { x.NeedStop = true })
				r.eachListener(func(x *Node) bool { return x.NeedStart && !x.Reconfig }, func(x *Node) {
					x.NeedStart, x.Reconfig, x.Readdressed = true, false, true
				})
			}
			server, address := false, changed // an address below a new resource has no mark of its own
			r.All(func(x *Node) {
				server = server || x.listens()
				startsAddress := x.Resource.Rule.Type == "ip" && x.NeedStart
				address = address || startsAddress
			})
			if server && address {
				r.All(func(x *Node) { x.inOrder = true })
			}
		}
	}
}

// eachListener calls mark for the uppermost servers below n, except in the subtrees that are
// marked already or left stopped.
func (n *Node) eachListener(marked func(*Node) bool, mark func(*Node)) {
	for _, x := range n.Children {
		if marked(x) || x.State == Disabled {
			continue
		}
		if x.listens() {
			mark(x)
		} else {
			x.eachListener(marked, mark)
		}
	}
}

// Addresses returns the valid addresses of the resources <ip> below n, in the order of the tree.
func (n *Node) Addresses() (all []netip.Addr) {
	n.All(func(x *Node) {
		if x.Resource.Rule.Type != "ip" {
			return
		}
		text, _, _ := strings.Cut(x.Resource.Name(), "/")
		if a, err := netip.ParseAddr(strings.TrimSpace(text)); err == nil {
			all = append(all, a)
		}
	})
	return all
}
