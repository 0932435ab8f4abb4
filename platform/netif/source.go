//go:build linux

// This file makes a service address the source address of outgoing packets. The kernel deletes an IPv4 route together
// with its preferred source, so changing the node's own routes would lose them when the address moves away. Instead,
// each route gets a copy with the new source, a "source route", which takes precedence: for IPv4 by its place in the
// table, and for IPv6 by a metric that is lower by one. When the copy goes, the original is used again.

package netif

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// sourceProtocol marks source routes. Our choice: a number that linux/rtnetlink.h does not assign.
const sourceProtocol = 104

// routeKey identifies routes that compete for the same packets. Among those with one key, the first one wins.
type routeKey struct {
	table, metric, tos int
	dst                netip.Prefix
}

func keyOf(r *netlink.Route) routeKey { return routeKey{r.Table, r.Priority, r.Tos, prefix(r.Dst)} }

func isSourceRoute(r netlink.Route) bool { return r.Protocol == sourceProtocol }

// leadsInto reports whether a route is that of the network of p, or has its gateway there.
func leadsInto(r *netlink.Route, p netip.Prefix) bool {
	if r.Gw != nil {
		return ipnet(p).Contains(r.Gw)
	}
	return prefix(r.Dst).Contains(p.Addr())
}

// planSourceRoutes returns the source routes to delete and to add, so that p becomes the source. all has the routes of
// the interface, in the kernel's order.
func planSourceRoutes(all []netlink.Route, p netip.Prefix) (stale, missing []netlink.Route) {
	// First, list a copy for each original route that leads into the network of p and has another source.
	src, copied := ipnet(p).IP, map[routeKey]bool{}
	for _, r := range all {
		if isSourceRoute(r) || copied[keyOf(&r)] {
			continue
		}
		copied[keyOf(&r)] = true // Only the first original with a key is in use, so only that needs a copy.
		if p.Addr().Is6() {
			r.Priority--
		}
		canPrecede := p.Addr().Is4() || r.Priority > 0 // To IPv6, the metric 0 means the default.
		needsSource := leadsInto(&r, p) && !r.Src.Equal(src)
		if needsSource && canPrecede {
			r.Src, r.Protocol = src, sourceProtocol
			missing = append(missing, r)
		}
	}
	// Then compare with the source routes that exist. One stays if its source is in another network, or if it is a
	// wanted copy that no original precedes. No new copy is added beside it. All others are stale.
	shadowed := map[routeKey]bool{}
	for _, r := range all {
		key := keyOf(&r)
		ofOtherNetwork := r.Src != nil && !ipnet(p).Contains(r.Src)
		isWantedCopy := !shadowed[key] && slices.ContainsFunc(missing, r.Equal)
		switch {
		case !isSourceRoute(r):
			shadowed[key] = true
		case ofOtherNetwork, isWantedCopy:
			missing = slices.DeleteFunc(missing, func(o netlink.Route) bool { return keyOf(&o) == key })
		default:
			stale = append(stale, r)
		}
	}
	return stale, missing
}

// PreferSource makes the address the source of what is sent to its network and through gateways in it, in the place of
// any address that was chosen before. It reports whether it had to change anything. Call it again when the routes of
// the interface may have changed.
func (n *Net) PreferSource(index int, p netip.Prefix) (changed bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false, net.ErrClosed
	}
	all, err := n.routes(index, p)
	if err != nil {
		return false, err
	}
	stale, missing := planSourceRoutes(all, p)
	err = n.deleteRoutes(stale) // A failure is reported at the end, and does not hold up the other routes.
	add := n.h.RouteAddEcmp     // For IPv4, this is "ip route prepend".
	if p.Addr().Is6() {
		add = n.h.RouteAdd
	}
	for _, r := range missing {
		if failed := add(&r); failed != nil {
			err = errors.Join(err, fmt.Errorf("make %v the source of the route to %v: %w", p.Addr(), r.Dst, failed))
		}
	}
	return len(stale)+len(missing) > 0, err
}

// ReleaseSource undoes PreferSource, even if the address is gone already. For IPv6 the kernel then keeps the source
// routes and only clears their source, so those without a source are deleted too.
func (n *Net) ReleaseSource(a netip.Addr) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return net.ErrClosed
	}
	all, err := n.listRoutes(netip.PrefixFrom(a, a.BitLen()), &netlink.Route{Protocol: sourceProtocol},
		netlink.RT_FILTER_PROTOCOL)
	if err != nil {
		return fmt.Errorf("list the routes with the source %v: %w", a, err)
	}
	return n.deleteRoutes(slices.DeleteFunc(all, func(r netlink.Route) bool {
		return r.Src != nil && !r.Src.Equal(a.AsSlice())
	}))
}

// deleteRoutes tries to delete all of the routes. One that is gone already (ESRCH) is no error.
func (n *Net) deleteRoutes(routes []netlink.Route) error {
	var faults []error
	for _, r := range routes {
		if err := n.h.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
			faults = append(faults, fmt.Errorf("delete the route to %v with the source %v: %w", r.Dst, r.Src, err))
		}
	}
	return errors.Join(faults...)
}
