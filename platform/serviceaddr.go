package platform

import "net/netip"

// ServiceAddr is an address that moves between nodes, with all that decides its interface.
type ServiceAddr struct {
	Addr netip.Addr
	// Bits is its prefix length, or -1 if it states none.
	Bits int
	// Prefer names the only interface that it may use, or is "".
	Prefer string
}

// CandidateLink is an interface that an address belongs on, with the prefix length that it has there.
type CandidateLink struct {
	Link *Link
	Bits int
}

// Candidates lists the interfaces whose network is the narrowest one that contains the address, in the kernel's
// order. It includes those that are down, because the clients cannot be reached through a wider network.
func (a ServiceAddr) Candidates(n *Network) (out []CandidateLink) {
	best := 0
	for _, have := range n.Addrs {
		bits := have.Prefix.Bits()
		// An interface may have several addresses in one network, but is listed only once for them.
		repeated := len(out) > 0 && out[len(out)-1].Link.Index == have.Link && out[len(out)-1].Bits == bits
		if repeated || !a.InNetworkOf(have) {
			continue
		}
		l := n.Link(have.Link)
		if l == nil || n.Slave(l) { // The addresses of a bond or team belong on its master.
			continue
		}
		preferred := a.Prefer == "" || a.Prefer == l.Name
		if !preferred || !a.FitsPrefix(bits) {
			continue
		}
		// The longest prefix wins. The factor leaves room for one point, by which loopback loses a tie.
		rank := 2 * bits
		if !l.Loopback {
			rank++
		}
		if rank > best {
			best, out = rank, nil
		}
		if rank == best {
			// After FitsPrefix, a.Bits is larger only if it is a host prefix, which the address then keeps.
			out = append(out, CandidateLink{l, max(bits, a.Bits)})
		}
	}
	if len(out) > 0 {
		return out
	}
	// If both the interface and the prefix length are stated, the interface needs no other address in that network.
	// Red Hat's rgmanager does not allow this.
	for i := range n.Links {
		if n.Links[i].Name == a.Prefer && a.Bits >= 0 {
			return []CandidateLink{{&n.Links[i], a.Bits}}
		}
	}
	return nil
}

// FitsPrefix reports whether the address may go into a network with that prefix length. A host prefix, /32 or /128,
// names no network, so it fits any.
func (a ServiceAddr) FitsPrefix(bits int) bool {
	namesNetwork := a.Bits >= 0 && a.Bits < a.Addr.BitLen()
	return !namesNetwork || a.Bits == bits
}

// InNetworkOf reports whether the address is in the network of another one. It is false for the address itself, which
// may be on an interface already.
func (a ServiceAddr) InNetworkOf(other LinkAddr) bool {
	return other.Prefix.Addr() != a.Addr && other.Prefix.Contains(a.Addr)
}
