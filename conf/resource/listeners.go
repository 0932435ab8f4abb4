package resource

import (
	"net/netip"
	"slices"
	"strings"
)

// Some agents tell their server, when they start it, to listen on the addresses of its
// service. Such a server has to start again when those change, although its own
// attributes are the same. The original rgmanager does not restart it.

// listens reports whether n is such a server. One whose own parameter names its address is not. Nor is a script or a
// systemd unit, because nobody knows what that listens on.
func (n *Node) listens() bool {
	traits := n.Traits()
	if traits.AddressParam != "" && n.Resource.Value(traits.AddressParam) != "" {
		return false
	}
	return traits.BindsAddresses
}

// addresses returns the addresses below n for a comparison: sorted, in their canonical form, and without prefix
// lengths. Unlike Addresses, it keeps a text that is not a valid address.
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
	for _, was := range old {
		for _, next := range after.named(was) {
			if was.NeedStop {
				continue // The whole service stops anyway.
			}
			changed := !slices.Equal(was.addresses(), next.addresses())
			if changed {
				restartListeners(was, next)
			}
			if needsAddressFirst(next, changed) {
				next.All(func(x *Node) { x.inOrder = true })
			}
		}
	}
}

// restartListeners marks the servers for a stop in the old tree of a service, and for a start in its new tree. A full
// start replaces a reconfiguration that was due.
func restartListeners(was, next *Node) {
	stops := func(x *Node) bool { return x.NeedStop }
	was.eachListener(stops, func(x *Node) { x.NeedStop = true })
	starts := func(x *Node) bool { return x.NeedStart && !x.Reconfig }
	next.eachListener(starts, func(x *Node) { x.NeedStart, x.Reconfig, x.Readdressed = true, false, true })
}

// needsAddressFirst reports whether a service has both a server and an address to start. addressesChanged counts as
// such an address, because one that is inside a new resource has no NeedStart of its own.
func needsAddressFirst(service *Node, addressesChanged bool) bool {
	hasServer, startsAddress := false, addressesChanged
	service.All(func(x *Node) {
		hasServer = hasServer || x.listens()
		if x.Resource.Rule.Type == "ip" && x.NeedStart {
			startsAddress = true
		}
	})
	return hasServer && startsAddress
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
