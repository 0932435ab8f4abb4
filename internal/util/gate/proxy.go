package gate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Proxies are the networks of reverse proxies whose headers a server believes.
type Proxies []netip.Prefix

// ParseProxies reads addresses and networks with commas between them. An empty text has none.
func ParseProxies(text string) (all Proxies, err error) {
	for _, word := range strings.Fields(strings.ReplaceAll(text, ",", " ")) {
		p, err := parseProxy(word)
		switch {
		// Addresses are compared in their unmapped form, so an IPv4 network written as IPv6 would match none.
		case err != nil || p.Addr().Is4In6():
			return nil, fmt.Errorf("%q is not an address or a network; write it like 192.0.2.7 or 2001:db8::/64", word)
		case p.Bits() == 0:
			return nil, fmt.Errorf("%s would let any client forge its address; name only the proxies", word)
		}
		all = append(all, p)
	}
	return all, nil
}

// parseProxy reads a network, or a single address as the network that has only that one.
func parseProxy(word string) (netip.Prefix, error) {
	addr, err := netip.ParseAddr(word)
	if err != nil {
		return netip.ParsePrefix(word)
	}
	addr = addr.Unmap()
	return addr.Prefix(addr.BitLen())
}

// Has reports whether the address is that of a proxy.
func (p Proxies) Has(a netip.Addr) bool {
	return slices.ContainsFunc(p, func(n netip.Prefix) bool { return n.Contains(a) })
}

// Client returns who has sent a request that came from peer with these lines of
// X-Forwarded-For. Each proxy appends the address that it saw, so the client is the last
// one that is not a proxy. Anything before it is the client's own claim. If the list runs out or has a malformed
// entry, the result is the last proxy that was reached.
func (p Proxies) Client(peer netip.Addr, forwardedFor []string) netip.Addr {
	for rest := strings.Join(forwardedFor, ","); p.Has(peer); {
		comma := strings.LastIndexByte(rest, ',') // It is -1 at the first entry, which then takes all of rest.
		hop := Address(strings.TrimSpace(rest[comma+1:]))
		if !hop.IsValid() {
			break
		}
		peer, rest = hop, rest[:max(0, comma)]
	}
	return peer
}
