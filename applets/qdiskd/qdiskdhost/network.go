//go:build linux

package qdiskdhost

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/netif"
)

// This file checks once a second whether clients can reach this node. One such check is called a look. It finds the
// interfaces that the addresses of the services belong on, sees whether they have a link, and may ping their routers.
// qdiskd's state machine, the core, uses the result to take the master's role from a node that clients cannot reach.

// These are our choice.
const (
	// lookInterval is the time from one look at the network to the next. It equals qdiskd's default interval.
	lookInterval = time.Second
	// routerLimit is how long a look waits for the first answer of a router. It ends before the next look.
	routerLimit = 700 * time.Millisecond
	// maxRouters bounds the pings of a look.
	maxRouters = 4
)

// followNetwork tells the core whether clients can reach this node, until ctx ends. A look that fails tells nothing.
func (s *shell) followNetwork(ctx context.Context, askRouters bool) {
	const followEvents = true // Each look then need not ask the kernel for all interfaces.
	net, err := netif.Open(followEvents)
	if err != nil {
		s.d.Warnf("watch the links of this node: %v; restart qdiskd", err)
		return
	}
	defer net.Close()
	var conf *config.Config
	clock, clients := s.d.Env.Clock, clientLinks{}
	var nextLook time.Time // The first look is due at once.
	for clock.Sleep(ctx, nextLook.Sub(clock.Now())) == nil {
		nextLook = clock.Now().Add(lookInterval)
		current := s.d.Conf()
		if current != conf { // Each reload makes a new Config.
			conf, clients = current, clients.forAddresses(serviceAddresses(current))
		}
		ev, err := inspectNetwork(ctx, net, clients, askRouters)
		if err != nil {
			s.d.Debugf("look at the network: %v", err)
			continue
		}
		s.d.Loop.Post(func() { s.Step(ev) })
	}
}

// inspectNetwork is one look: it finds the interfaces for clients, and pings their routers.
func inspectNetwork(
	ctx context.Context, net *netif.Net, clients clientLinks, askRouters bool,
) (quorumdisk.Network, error) {
	state, err := net.State()
	if err != nil {
		return quorumdisk.Network{}, err
	}
	working, lost := clients.find(state)
	ev := quorumdisk.Network{Link: len(working) > 0, Lost: lost}
	if !lost && askRouters {
		ev.Router, err = pingRouters(ctx, net, state, working)
	}
	return ev, err
}

// pingRouters reports whether any router of some interfaces answers. It fails if this node lacks the means to ask,
// such as file descriptors or memory, because silence then says nothing about the network.
func pingRouters(ctx context.Context, net *netif.Net, state *platform.Network, links []*platform.Link) (bool, error) {
	ctx, cancel := platform.WithLimit(ctx, routerLimit)
	defer cancel()
	results, asked := make(chan error, maxRouters), 0 // The buffer lets the other pings end after the first answer.
	for _, l := range links {
		routers, err := net.Routers(l)
		if err != nil {
			return false, err
		}
		for _, router := range routers[:min(len(routers), maxRouters-asked)] {
			asked++
			go func() { results <- netif.PingRouter(ctx, router, state.VRF(l)) }()
		}
	}
	var shortage error
	for range asked {
		err := <-results
		if err == nil {
			return true, nil
		}
		if platform.Unknown(err) {
			shortage = errors.Join(shortage, err)
		}
	}
	return false, shortage
}

// serviceAddresses returns the addresses of the ip resources, except those that turn monitor_link off.
func serviceAddresses(conf *config.Config) (all []platform.ServiceAddr) {
	for _, rm := range conf.Doc.Root.ChildrenNamed("rm") {
		rm.Walk(func(e *xmldoc.Element) {
			if e.Name != "ip" {
				return
			}
			text := strings.TrimSpace(e.Get("address"))
			// Bits is -1 without a prefix length.
			a := platform.ServiceAddr{Bits: -1, Prefer: e.Get("prefer_interface")}
			a.Addr, _ = netip.ParseAddr(text) // After an error it is not valid, and is replaced or left out below.
			if p, err := netip.ParsePrefix(text); err == nil {
				a.Addr, a.Bits = p.Addr(), p.Bits()
			}
			if a.Addr.IsValid() && !resource.IsNo(e.Get("monitor_link")) {
				all = append(all, a)
			}
		})
	}
	return all
}

// clientLinks has, for each address of a service, the names of the interfaces that it has last belonged on. They must
// be remembered: a network manager removes the node's own addresses from an interface that has lost its link, and the
// interface can then no longer be found by its subnet. The zero address stands for clients that may use any
// interface.
type clientLinks map[platform.ServiceAddr][]string

// forAddresses returns what is known of these addresses. Without any, clients may use any interface.
func (c clientLinks) forAddresses(all []platform.ServiceAddr) clientLinks {
	if len(all) == 0 {
		all = []platform.ServiceAddr{{}}
	}
	next := clientLinks{}
	for _, a := range all {
		next[a] = c[a]
	}
	return next
}

// find returns the interfaces for clients that have a link, in the kernel's order, and whether some address has none
// that does. An address that has never had an interface here belongs to another site, and does not count.
// It also updates the remembered interfaces in c.
func (c clientLinks) find(n *platform.Network) (working []*platform.Link, lost bool) {
	works := func(l platform.Link) bool { return l.Up && n.HasLink(l.Index) }
	var used []string
	for a := range c {
		if names := interfacesOf(a, n); len(names) > 0 {
			c[a] = names
		}
		serves := func(l platform.Link) bool { return slices.Contains(c[a], l.Name) && works(l) }
		if len(c[a]) > 0 && !slices.ContainsFunc(n.Links, serves) {
			lost = true
		}
		used = append(used, c[a]...)
	}
	for i, l := range n.Links {
		if slices.Contains(used, l.Name) && works(l) {
			working = append(working, &n.Links[i])
		}
	}
	return working, lost
}

// interfacesOf names the interfaces that the ip agent could put an address on, or for the zero address all that have
// an address of their own.
func interfacesOf(a platform.ServiceAddr, n *platform.Network) (names []string) {
	if a.Addr.IsValid() {
		for _, candidate := range a.Candidates(n) {
			names = append(names, candidate.Link.Name)
		}
		return names
	}
	for _, have := range n.Addrs {
		l := n.Link(have.Link)
		if l == nil || l.Loopback {
			continue
		}
		if have.Prefix.Addr().IsGlobalUnicast() {
			names = append(names, l.Name)
		}
	}
	return names
}
