package platform

import (
	"encoding/binary"
	"net/netip"
	"slices"
)

// Network is the state of the network interfaces at one moment.
type Network struct {
	Links []Link
	// Addrs has the families and interfaces in the kernel's order. The order within an interface may differ.
	Addrs []LinkAddr
}

// Link is a network interface.
type Link struct {
	Index int
	Name  string
	// HW is the link-layer address, empty if there is none.
	HW []byte
	// Up is the administrator's state; Carrier says whether the kernel sees a
	// link. A driver that cannot tell always has Carrier.
	Up, Carrier bool
	// Loopback and NoARP interfaces have no neighbours to ask. OSA cards and HiperSockets in layer 3 mode are
	// NoARP.
	Loopback, NoARP bool
	// Kind is the kernel's name for the type: "bond", "bridge", "vlan", "veth", or "".
	Kind string
	// Parent is the index of the interface below a VLAN and the like, 0 if
	// there is none in this network namespace.
	Parent int
	// Master is the index of the bond, team, bridge or VRF that it is a port of,
	// or 0.
	Master int
}

// LinkAddr is an address of an interface.
type LinkAddr struct {
	// Link is the interface's index.
	Link int
	// Prefix is the address, not masked, with its prefix length.
	Prefix netip.Prefix
	// Tentative and Failed are states of IPv6 duplicate address detection.
	Tentative, Failed bool
	// Secondary means that another address of the same network came first.
	Secondary bool
}

// Link returns the interface with the index, or nil.
func (n *Network) Link(index int) *Link {
	for i := range n.Links {
		if n.Links[i].Index == index {
			return &n.Links[i]
		}
	}
	return nil
}

// Find returns the entry of an address, whatever its prefix length, or nil.
func (n *Network) Find(a netip.Addr) *LinkAddr {
	for i := range n.Addrs {
		if n.Addrs[i].Prefix.Addr() == a {
			return &n.Addrs[i]
		}
	}
	return nil
}

// Has reports whether an interface has an address with this prefix length.
func (n *Network) Has(link int, p netip.Prefix) bool {
	return slices.ContainsFunc(n.Addrs, func(a LinkAddr) bool { return a.Link == link && a.Prefix == p })
}

// VRF returns the name of the routing domain that an interface is in, or "" for the default one.
func (n *Network) VRF(l *Link) string {
	for _, x := range [...]*Link{l, n.Link(l.Master)} {
		if x != nil && x.Kind == "vrf" {
			return x.Name
		}
	}
	return ""
}

// HasLink reports whether packets can leave through the interface: it has a
// carrier, so has what is below a VLAN, and a bond, team or bridge with ports
// has one with a carrier. (A bond without link monitoring keeps its own
// carrier when all its ports lose theirs.)
func (n *Network) HasLink(index int) bool { return n.hasLink(index, maxStack) }

// maxStack is how many interfaces may be stacked: the kernel's
// MAX_NEST_DEV, linux/netdevice.h.
const maxStack = 8

func (n *Network) hasLink(index, depth int) bool {
	l := n.Link(index)
	hasCarrier := l != nil && l.Carrier
	if !hasCarrier || depth == 0 {
		return false
	}
	stacked := l.Parent != 0 && l.Parent != index && l.Kind != "veth" // The parent of a veth is its peer.
	if stacked {
		if p := n.Link(l.Parent); p != nil && !n.hasLink(l.Parent, depth-1) {
			return false
		}
	}
	ports := 0
	for i := range n.Links {
		if n.Links[i].Master == index {
			ports++
			if n.Links[i].Up && n.hasLink(n.Links[i].Index, depth-1) {
				return true
			}
		}
	}
	return ports == 0
}

// Slave reports whether the interface is a port of a bond or team: addresses
// belong on its master.
func (n *Network) Slave(l *Link) bool {
	if l.Master == 0 {
		return false
	}
	m := n.Link(l.Master)
	if m == nil {
		return false
	}
	return m.Kind == "bond" || m.Kind == "team"
}

// Checksum returns the internet checksum of RFC 1071.
func Checksum(b []byte) uint16 {
	var sum uint32
	for ; len(b) > 1; b = b[2:] {
		sum += uint32(binary.BigEndian.Uint16(b))
	}
	if len(b) == 1 {
		sum += uint32(b[0]) << 8
	}
	for sum>>16 != 0 {
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}
