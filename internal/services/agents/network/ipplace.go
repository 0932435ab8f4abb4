package network

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/services/agents/qeth"
	"github.com/haobox/haobox/platform"
)

// This file decides which interface an address belongs on (docs/adr/0054).

// candidateLink is an interface that an address belongs on, with the prefix length that it has there.
type candidateLink struct {
	link *platform.Link
	bits int
}

// candidateLinks lists the interfaces whose network is the narrowest one that contains the address, in the kernel's
// order. It includes those that are down, because the clients cannot be reached through a wider network.
func (a address) candidateLinks(n *platform.Network) (out []candidateLink) {
	best := 0
	for _, have := range n.Addrs {
		bits := have.Prefix.Bits()
		repeated := len(out) > 0 && out[len(out)-1].link.Index == have.Link && out[len(out)-1].bits == bits
		if repeated || !a.inNetworkOf(have) {
			continue
		}
		l := n.Link(have.Link)
		if l == nil || n.Slave(l) {
			continue
		}
		preferred := a.prefer == "" || a.prefer == l.Name
		if !preferred || !a.fitsPrefix(bits) {
			continue
		}
		rank := 2 * bits
		if !l.Loopback { // lo loses a tie
			rank++
		}
		if rank > best {
			best, out = rank, nil
		}
		if rank == best {
			out = append(out, candidateLink{l, max(bits, a.bits)})
		}
	}
	// Differs from rgmanager: an interface that is named needs no address of
	// the network if the prefix length is stated.
	for i := range n.Links {
		if len(out) == 0 && n.Links[i].Name == a.prefer && a.bits >= 0 {
			out = append(out, candidateLink{&n.Links[i], a.bits})
		}
	}
	return out
}

// fitsPrefix reports whether the address may go into a network with that prefix length. A host prefix, /32 or /128,
// names no network, so it fits any.
func (a address) fitsPrefix(bits int) bool {
	namesNetwork := a.bits >= 0 && a.bits < a.Addr.BitLen()
	return !namesNetwork || a.bits == bits
}

// inNetworkOf reports whether the address is in the network of another one.
func (a address) inNetworkOf(other platform.LinkAddr) bool {
	return other.Prefix.Addr() != a.Addr && other.Prefix.Contains(a.Addr)
}

// chooseLink finds the interface for an address: the first of its candidates that works. The error
// says what was wrong with each that came close.
func chooseLink(n *platform.Network, a address, monitor bool) (*platform.Link, netip.Prefix, error) {
	var near []string
	for _, h := range a.candidateLinks(n) {
		switch {
		case !h.link.Up:
			near = append(near, h.link.Name+": it is down")
		case monitor && !n.HasLink(h.link.Index):
			near = append(near, h.link.Name+": it has no link")
		default:
			return h.link, netip.PrefixFrom(a.Addr, h.bits), nil
		}
	}
	for _, have := range n.Addrs {
		l := n.Link(have.Link)
		if l == nil || !a.inNetworkOf(have) {
			continue
		}
		switch {
		case a.prefer != "" && l.Name != a.prefer:
			near = append(near, l.Name+": prefer_interface is "+a.prefer)
		case !a.fitsPrefix(have.Prefix.Bits()):
			near = append(near, fmt.Sprintf("%s: its address %v has a different prefix length", l.Name, have.Prefix))
		}
	}
	switch {
	case a.prefer != "" && !slices.ContainsFunc(n.Links, func(l platform.Link) bool { return l.Name == a.prefer }):
		near = []string{"prefer_interface is " + a.prefer + ", which does not exist"}
	case len(near) == 0:
		near = []string{"no interface has an address in its network"}
	}
	return nil, netip.Prefix{}, agents.Fail(agents.Generic, "no interface for %s: %s",
		a.Text(), strings.Join(slices.Compact(near), "; "))
}

// formerLink finds the interface for a lost address: the one that it was started on. While a network manager sets that
// up again, another interface may seem to fit. The error is transient.
func (a address) formerLink(c *agents.Call, n *platform.Network) (*platform.Link, netip.Prefix, error) {
	name, _ := c.Env.FS.Readlink(a.recordFile()) // another cluster manager has left no record
	for _, h := range a.candidateLinks(n) {
		if (name == "" || name == h.link.Name) && h.link.Up && (!monitorLink(c) || n.HasLink(h.link.Index)) {
			return h.link, netip.PrefixFrom(a.Addr, h.bits), nil
		}
	}
	return nil, netip.Prefix{}, agents.Transient(agents.NotRunning,
		"%s is not configured, and %s is down, has no link, or lacks its own address",
		a.Text(), cmp.Or(name, "its interface"))
}

// recordFile names, until the next boot, the interface that a start has put the address on.
func (a address) recordFile() string { return agents.RunRoot + "/addresses/" + a.Addr.String() }

// recordLink writes recordFile. It is a symbolic link, because that is complete at once and waits for no disk.
func (a address) recordLink(c *agents.Call, l *platform.Link) {
	_ = c.Env.FS.Remove(a.recordFile()) // if this fails, so does the link
	c.Warn(cmp.Or(c.Env.FS.MkdirAll(path.Dir(a.recordFile()), 0o755), c.Env.FS.Symlink(l.Name, a.recordFile())))
}

// owns reports whether an entry is the resource's. The same address may be somebody
// else's on another interface: on lo for a load balancer, or in another VRF.
func (a address) owns(c *agents.Call, n *platform.Network, have platform.LinkAddr) bool {
	if have.Prefix.Addr() != a.Addr {
		return false
	}
	l, candidates := n.Link(have.Link), a.candidateLinks(n)
	switch {
	case l == nil: // it went away between two listings
		return false
	case slices.ContainsFunc(candidates, func(h candidateLink) bool { return h.link == l }):
		return true
	}
	if name, _ := c.Env.FS.Readlink(a.recordFile()); name == l.Name { // the networks have changed since the start
		return a.prefer == "" || a.prefer == l.Name // else another resource has it, in another VRF
	}
	// Its interface may have lost its own address. Then a start could have made this entry.
	return len(candidates) == 0 && !l.Loopback && (a.prefer == "" || a.prefer == l.Name) &&
		(!have.Prefix.IsSingleIP() || have.Prefix.Bits() == a.bits)
}

// find returns the resource's entry, or nil.
func (a address) find(c *agents.Call, n *platform.Network) *platform.LinkAddr {
	for i := range n.Addrs {
		if n.Addrs[i].Prefix.Addr() == a.Addr && a.owns(c, n, n.Addrs[i]) {
			return &n.Addrs[i]
		}
	}
	return nil
}

// isMisplaced reports whether an entry is one that an older release has made in a wider network.
func (a address) isMisplaced(n *platform.Network, have platform.LinkAddr) bool {
	return a.prefer == "" && a.bits < 0 && !n.Link(have.Link).Loopback &&
		slices.ContainsFunc(n.Addrs, func(x platform.LinkAddr) bool {
			return x.Link == have.Link && a.inNetworkOf(x) && x.Prefix.Bits() == have.Prefix.Bits()
		})
}

// allowTakeover prepares a qeth card in layer 3 mode for the address. The start goes on
// without that, because the card takes an address that nobody else has registered.
func allowTakeover(c *agents.Call, n *platform.Network, l *platform.Link, a address) {
	card, err := qeth.Find(c.Env.FS, n, l, a.Addr)
	if card == nil {
		c.Warn(err)
		return
	}
	if why, fix := card.Obstacle(); why != "" {
		c.Warnf("%s; %s", why, fix)
	}
	done, err := card.Allow(c.Env.FS)
	c.Warn(err)
	if done {
		c.Infof("Allowed %s to take over %v", card.Interface, a.Addr)
	}
}

// Cards lists the qeth cards in layer 3 mode that an ip resource with these parameters may
// be started on. An address that is not valid has none.
func Cards(files platform.FS, n *platform.Network, text, prefer string) (out []qeth.Card, err error) {
	a, err := parseAddress(&agents.Call{Params: []agents.Param{{Name: "address", Value: text},
		{Name: "prefer_interface", Value: prefer}}})
	if err != nil {
		return nil, nil
	}
	for _, h := range a.candidateLinks(n) {
		card, err := qeth.Find(files, n, h.link, a.Addr)
		if err != nil {
			return nil, err
		}
		if card != nil {
			out = append(out, *card)
		}
	}
	return out, nil
}
