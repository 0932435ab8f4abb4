//go:build linux

// Package netif reads and changes addresses of network interfaces over
// rtnetlink (rtnetlink(7), through github.com/vishvananda/netlink), and talks
// to the neighbours: probes and announcements of ARP (RFC 826, RFC 5227) and
// of IPv6 neighbour discovery (RFC 4861, RFC 4862), and a local echo request.
//
// All sockets belong to the network namespace of the thread that calls Open,
// Probe, Announce or Ping.
package netif

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

const (
	// replyLimit bounds each wait for the kernel's answer. Our choice: it answers
	// within microseconds, unless whole network namespaces are being removed.
	replyLimit = 10 * time.Second
	// dumpTries is how often a listing is repeated that changed meanwhile.
	dumpTries = 5
)

// Net is a connection to rtnetlink. Safe for concurrent use.
type Net struct {
	// mu is held for a whole change. Remove compares the addresses before and after,
	// and would otherwise put back one that another call has just removed.
	mu sync.Mutex
	h  *netlink.Handle
	// events gets the kernel's notifications, which readEvents reads into buf and applies to last. It is nil unless
	// Open was called with watch. last is the cached listing, or nil if the kernel must be asked again.
	events *nl.NetlinkSocket
	last   *platform.Network
	buf    []byte
	// closed is checked because a closed handle would go on with new sockets, in the
	// network namespace of whichever thread uses it.
	closed bool
}

// Open connects. With watch, State follows the kernel's events instead of asking each time. That is for a process
// that looks often.
func Open(watch bool) (*Net, error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	if err := h.SetSocketTimeout(replyLimit); err != nil {
		h.Close()
		return nil, fmt.Errorf("set the time limit of a netlink socket: %w", err)
	}
	// From Linux 4.20 on, this makes the kernel apply the filter of a listing. Each address has a route in the table
	// "local", which we would otherwise have to read and drop.
	_ = h.SetStrictCheck(true)
	n := &Net{h: h}
	if watch {
		n.events, err = nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR,
			unix.RTNLGRP_IPV6_IFADDR)
		if err != nil {
			h.Close()
			return nil, fmt.Errorf("listen to changes of network interfaces: %w", err)
		}
		n.buf = make([]byte, 1<<16)
	}
	return n, nil
}

// Close closes the sockets. Calls that need them return net.ErrClosed afterwards.
func (n *Net) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	if n.events != nil {
		n.events.Close()
	}
	n.h.Close()
}

// State lists interfaces and addresses. The result is not to be changed.
func (n *Net) State() (*platform.Network, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return nil, net.ErrClosed
	}
	return n.state()
}

func (n *Net) state() (*platform.Network, error) {
	n.readEvents()
	if n.last != nil {
		return n.last, nil
	}
	links, err := dump(n.h.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list network interfaces: %w", err)
	}
	addrs, err := dump(func() ([]netlink.Addr, error) { return n.h.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list network addresses: %w", err)
	}
	s := &platform.Network{}
	for _, l := range links {
		s.Links = append(s.Links, link(l))
	}
	for _, a := range addrs {
		// The kernel also lists addresses that are not IP, such as those of MCTP.
		if p := prefix(a.IPNet); p.IsValid() {
			s.Addrs = append(s.Addrs, linkAddr(a.LinkIndex, p, a.Flags))
		}
	}
	// Cache the listing only if no event has come meanwhile: the listing may or may not include that change.
	if n.events != nil && !n.readEvents() {
		n.last = s
	}
	return s, nil
}

func linkAddr(index int, p netip.Prefix, flags int) platform.LinkAddr {
	return platform.LinkAddr{
		Link: index, Prefix: p, Tentative: flags&unix.IFA_F_TENTATIVE != 0, Failed: flags&unix.IFA_F_DADFAILED != 0,
		Secondary: flags&unix.IFA_F_SECONDARY != 0 && p.Addr().Is4(),
	}
}

// dump repeats a listing that the kernel marked as inconsistent.
func dump[T any](list func() ([]T, error)) ([]T, error) {
	for try := 1; ; try++ {
		out, err := list()
		if !errors.Is(err, netlink.ErrDumpInterrupted) || try == dumpTries {
			return out, err
		}
	}
}

func link(l netlink.Link) platform.Link {
	a := l.Attrs()
	kind := l.Type()
	if kind == "device" {
		kind = ""
	}
	out := platform.Link{
		Index: a.Index, Name: a.Name, HW: a.HardwareAddr, Kind: kind, Master: a.MasterIndex,
		Up: a.RawFlags&unix.IFF_UP != 0, Carrier: a.RawFlags&unix.IFF_LOWER_UP != 0,
		Loopback: a.RawFlags&unix.IFF_LOOPBACK != 0, NoARP: a.RawFlags&unix.IFF_NOARP != 0,
	}
	// With a namespace id the parent's index means an interface elsewhere.
	if a.NetNsID < 0 {
		out.Parent = a.ParentIndex
	}
	return out
}

// prefix converts a net.IPNet. It returns the zero Prefix if there is no address.
func prefix(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.Prefix{}
	}
	a, _ := netip.AddrFromSlice(n.IP)
	bits, _ := n.Mask.Size()
	if a.Is4In6() && bits > 32 { // The mask has the form of IPv6 too, with 96 bits before the IPv4 address.
		bits -= 96
	}
	return netip.PrefixFrom(a.Unmap(), bits)
}

func ipnet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// Add adds an address to the interface with an index, without a label or a broadcast address. An address that is there
// already is not an error. An IPv6 address is valid at once, because the kernel is told not to look for duplicates;
// Probe does that. It is never preferred as a source.
func (n *Net) Add(index int, p netip.Prefix) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return net.ErrClosed
	}
	a := &netlink.Addr{IPNet: ipnet(p), LinkIndex: index, Broadcast: net.IPv4zero}
	if p.Addr().Is6() {
		// A deprecated address works, but is not used as a source while there is another one
		// (RFC 6724, section 5, rule 3): its preferred lifetime is 0.
		a.Flags, a.ValidLft = unix.IFA_F_NODAD, math.MaxUint32
	} else if p.Addr().IsLoopback() {
		a.Scope = unix.RT_SCOPE_HOST // The kernel accepts no other scope beside 127.0.0.1.
	}
	if err := n.h.AddrAdd(nil, a); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add %v to interface %d: %w", p, index, err)
	}
	if p.Addr().Is6() {
		// Otherwise the event would come later, and the cached listing would lack the address until then.
		n.requestEvent(index, p.Addr())
	}
	return nil
}

// Remove removes an address. What the kernel takes along with it and belongs
// to others is put back: secondary addresses of the network, routes of the
// interface, and routes that preferred the address as source, which then use
// another one. An address that is not there is no error.
func (n *Net) Remove(index int, p netip.Prefix) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return net.ErrClosed
	}
	others, err := n.secondaries(index, p)
	if err != nil {
		return err
	}
	routes, err := n.routes(index, p)
	if err != nil {
		return err
	}
	err = n.h.AddrDel(nil, &netlink.Addr{IPNet: ipnet(p), LinkIndex: index})
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		n.last = nil // The cached listing may have shown the address wrongly.
	} else if err != nil {
		return fmt.Errorf("remove %v from interface %d: %w", p, index, err)
	}
	return errors.Join(append(n.restoreAddrs(index, others), n.restoreRoutes(index, p, routes)...)...)
}

// restoreAddrs puts back the addresses of an interface that are missing.
func (n *Net) restoreAddrs(index int, before []netlink.Addr) []error {
	if len(before) == 0 {
		return nil
	}
	after, err := n.state()
	if err != nil {
		return []error{err}
	}
	present := map[netip.Prefix]bool{}
	for _, a := range after.Addrs {
		if a.Link == index {
			present[a.Prefix] = true
		}
	}
	var faults []error
	for _, a := range before {
		q := prefix(a.IPNet)
		if present[q] {
			continue
		}
		// The kernel sets these two flags itself. With zero lifetimes, the library sends none, so the address comes
		// back as a permanent one.
		a.Flags &^= unix.IFA_F_SECONDARY | unix.IFA_F_PERMANENT
		a.ValidLft, a.PreferedLft = 0, 0
		if a.Broadcast == nil { // For nil, the library would compute a broadcast address.
			a.Broadcast = net.IPv4zero
		}
		if err := n.h.AddrAdd(nil, &a); err != nil && !errors.Is(err, unix.EEXIST) {
			faults = append(faults, fmt.Errorf("put %v back on interface %d: %w", q, index, err))
		}
	}
	return faults
}

// secondaries returns the addresses that the kernel may remove along with p: if p is the
// primary IPv4 address of its network, the others in it. Any other address that
// disappears meanwhile was removed by another process.
func (n *Net) secondaries(index int, p netip.Prefix) ([]netlink.Addr, error) {
	if p.Addr().Is6() {
		return nil, nil
	}
	state, err := n.state()
	if err != nil {
		return nil, err
	}
	isOther := func(q netip.Prefix) bool { return q != p && q.Masked() == p.Masked() }
	isPrimary := func(a platform.LinkAddr) bool { return a.Link == index && a.Prefix == p && !a.Secondary }
	isSecondary := func(a platform.LinkAddr) bool { return a.Link == index && isOther(a.Prefix) }
	if !slices.ContainsFunc(state.Addrs, isPrimary) || !slices.ContainsFunc(state.Addrs, isSecondary) {
		return nil, nil
	}
	// Only a listing has their labels, scopes and broadcast addresses.
	device := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: index}}
	all, err := dump(func() ([]netlink.Addr, error) { return n.h.AddrList(device, netlink.FAMILY_V4) })
	if err != nil {
		return nil, fmt.Errorf("list addresses of interface %d: %w", index, err)
	}
	return slices.DeleteFunc(all, func(a netlink.Addr) bool { return !isOther(prefix(a.IPNet)) }), nil
}

// family returns the address family of p.
func family(p netip.Prefix) int {
	if p.Addr().Is6() {
		return netlink.FAMILY_V6
	}
	return netlink.FAMILY_V4
}

// routes lists the unicast routes through an interface in the family of p, of every
// table but the kernel's own "local".
func (n *Net) routes(index int, p netip.Prefix) ([]netlink.Route, error) {
	list, err := n.listRoutes(p, &netlink.Route{LinkIndex: index}, netlink.RT_FILTER_OIF)
	if err != nil {
		return nil, fmt.Errorf("list routes of interface %d: %w", index, err)
	}
	return list, nil
}

// Routers returns the next hops of all routes through an interface, sorted. A link-local one has its zone.
func (n *Net) Routers(l *platform.Link) ([]netip.Addr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return nil, net.ErrClosed
	}
	var all []netip.Addr
	for _, unspecified := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		routes, err := n.listRoutes(netip.PrefixFrom(unspecified, 0), &netlink.Route{}, 0)
		if err != nil {
			return nil, fmt.Errorf("list the routers of %s: %w", l.Name, err)
		}
		for _, r := range routes {
			// A route has either several next hops in MultiPath, or a single one in its own fields.
			for _, hop := range append(r.MultiPath, &netlink.NexthopInfo{LinkIndex: r.LinkIndex, Gw: r.Gw}) {
				a, ok := netip.AddrFromSlice(hop.Gw)
				a = a.Unmap()
				if a.IsLinkLocalUnicast() {
					a = a.WithZone(l.Name) // IPv4 has none.
				}
				if ok && hop.LinkIndex == l.Index {
					all = append(all, a)
				}
			}
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all), nil
}

// listRoutes lists the unicast routes of all tables that pass a filter, in a form in which they can be added again.
// p only selects the address family, and mask says which fields of filter count.
func (n *Net) listRoutes(p netip.Prefix, filter *netlink.Route, mask uint64) ([]netlink.Route, error) {
	filter.Type, filter.Table = unix.RTN_UNICAST, unix.RT_TABLE_UNSPEC
	list, err := dump(func() ([]netlink.Route, error) {
		return n.h.RouteListFiltered(family(p), filter, mask|netlink.RT_FILTER_TYPE|netlink.RT_FILTER_TABLE)
	})
	for i := range list {
		list[i].Flags &= unix.RTNH_F_ONLINK // The other flags only describe the route's state.
	}
	return list, err
}

// restoreRoutes puts routes back that went with the address p.
func (n *Net) restoreRoutes(index int, p netip.Prefix, before []netlink.Route) []error {
	after, err := n.routes(index, p)
	if err != nil {
		return []error{err}
	}
	state, err := n.state()
	if err != nil {
		return []error{err}
	}
	present := map[routeID]bool{}
	for i := range after {
		present[idOf(&after[i])] = true
	}
	var faults []error
	for _, r := range before {
		// A source route is our own copy of a route, which makes a service address the source. It goes with that
		// address.
		if isSourceRoute(r) || present[idOf(&r)] {
			continue
		}
		if r.Src != nil && r.Src.Equal(net.IP(p.Addr().AsSlice())) {
			r.Src = nil
		}
		connected := r.Gw == nil && r.Dst != nil && r.Protocol == unix.RTPROT_KERNEL
		dst := prefix(r.Dst)
		inNetwork := func(a platform.LinkAddr) bool { return a.Link == index && dst.Contains(a.Prefix.Addr()) }
		if connected && !slices.ContainsFunc(state.Addrs, inNetwork) {
			continue // No address of that network is left, so its route must stay away.
		}
		if err := n.h.RouteAdd(&r); err != nil && !errors.Is(err, unix.EEXIST) {
			faults = append(faults, fmt.Errorf("put the route to %v through interface %d back: %w", r.Dst, index, err))
		}
	}
	return faults
}

// routeID is what identifies a route of an interface.
type routeID struct {
	table, metric int
	dst           netip.Prefix
	gateway       netip.Addr
}

func idOf(r *netlink.Route) routeID {
	gateway, _ := netip.AddrFromSlice(r.Gw) // A route may have none.
	return routeID{r.Table, r.Priority, prefix(r.Dst), gateway.Unmap()}
}
