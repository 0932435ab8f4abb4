package network

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/qeth"
	"github.com/haobox/haobox/platform"
)

// This file decides which interface an address belongs on. Its "candidates" are the interfaces whose network is the
// narrowest one that contains it. An "entry" is one address on one interface, as the kernel lists it.

// place returns what decides the interface of the address.
func (a address) place() platform.ServiceAddr {
	return platform.ServiceAddr{Addr: a.Addr, Bits: a.bits, Prefer: a.prefer}
}

// These say whether chooseLink accepts only an interface that has a link (a carrier).
const (
	requireLink = true
	ignoreLink  = false
)

// chooseLink finds the interface for an address: the first of its candidates that works. The error
// says what was wrong with each that came close.
func chooseLink(n *platform.Network, a address, needsLink bool) (*platform.Link, netip.Prefix, error) {
	var reasons []string
	for _, candidate := range a.place().Candidates(n) {
		switch {
		case !candidate.Link.Up:
			reasons = append(reasons, candidate.Link.Name+": it is down")
		case needsLink && !n.HasLink(candidate.Link.Index):
			reasons = append(reasons, candidate.Link.Name+": it has no link")
		default:
			return candidate.Link, netip.PrefixFrom(a.Addr, candidate.Bits), nil
		}
	}
	// No candidate works. The rest only builds the error: why is an interface in the address's network no candidate?
	for _, have := range n.Addrs {
		l := n.Link(have.Link)
		if l == nil || !a.place().InNetworkOf(have) {
			continue
		}
		switch {
		case a.prefer != "" && l.Name != a.prefer:
			reasons = append(reasons, l.Name+": prefer_interface is "+a.prefer)
		case !a.place().FitsPrefix(have.Prefix.Bits()):
			reasons = append(reasons,
				fmt.Sprintf("%s: its address %v has a different prefix length", l.Name, have.Prefix))
		}
	}
	switch {
	case a.prefer != "" && !slices.ContainsFunc(n.Links, func(l platform.Link) bool { return l.Name == a.prefer }):
		reasons = []string{"prefer_interface is " + a.prefer + ", which does not exist"}
	case len(reasons) == 0:
		reasons = []string{"no interface has an address in its network"}
	}
	return nil, netip.Prefix{}, agents.Fail(agents.Generic, "no interface for %s: %s",
		a.Text(), strings.Join(slices.Compact(reasons), "; "))
}

// formerLink finds the interface for a lost address: the one that it was started on. While a network manager sets that
// up again, another interface may seem to fit. The error is transient.
func (a address) formerLink(c *agents.Call, n *platform.Network) (*platform.Link, netip.Prefix, error) {
	name, _ := c.Env.FS.Readlink(a.recordFile()) // Without a record, any candidate will do.
	for _, candidate := range a.place().Candidates(n) {
		if name != "" && name != candidate.Link.Name {
			continue
		}
		linkOK := !monitorLink(c) || n.HasLink(candidate.Link.Index)
		if candidate.Link.Up && linkOK {
			return candidate.Link, netip.PrefixFrom(a.Addr, candidate.Bits), nil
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
	_ = c.Env.FS.Remove(a.recordFile()) // If an old record stays, Symlink fails and reports that.
	if err := c.Env.FS.MkdirAll(path.Dir(a.recordFile()), 0o755); err != nil {
		c.Warn(err)
		return
	}
	c.Warn(c.Env.FS.Symlink(l.Name, a.recordFile()))
}

// owns reports whether an entry is the resource's. The same address may be somebody
// else's on another interface: on lo for a load balancer, or in another VRF.
func (a address) owns(c *agents.Call, n *platform.Network, have platform.LinkAddr) bool {
	if have.Prefix.Addr() != a.Addr {
		return false
	}
	l, candidates := n.Link(have.Link), a.place().Candidates(n)
	switch {
	case l == nil: // it went away between two listings
		return false
	case slices.ContainsFunc(candidates, func(x platform.CandidateLink) bool { return x.Link == l }):
		return true
	}
	if a.prefer != "" && a.prefer != l.Name { // Another resource has it, in another VRF.
		return false
	}
	startedOn, _ := c.Env.FS.Readlink(a.recordFile()) // It is "" without a record.
	if startedOn == l.Name {
		return true // The networks have changed since the start.
	}
	// The entry is on an interface that does not fit the address now. It still counts if no interface fits, because
	// this one may have lost its own address since the start. A host address (/32 or /128) counts only if the resource
	// is configured with that length.
	if len(candidates) > 0 || l.Loopback {
		return false
	}
	return !have.Prefix.IsSingleIP() || have.Prefix.Bits() == a.bits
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

// allowTakeover prepares a qeth card in layer 3 mode for the address. The start goes on
// without that, because the card takes an address that nobody else has registered.
func allowTakeover(c *agents.Call, n *platform.Network, l *platform.Link, a address) {
	card, err := qeth.Find(c.Env.FS, n, l, a.Addr)
	if card == nil { // Most interfaces are not such a card. err is nil then, and Warn logs nothing.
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
	for _, candidate := range a.place().Candidates(n) {
		card, err := qeth.Find(files, n, candidate.Link, a.Addr)
		if err != nil {
			return nil, err
		}
		if card != nil {
			out = append(out, *card)
		}
	}
	return out, nil
}
