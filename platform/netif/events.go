//go:build linux

// This file keeps Net.last, the cached listing of interfaces and addresses, up to date from the kernel's events.
// Without it, each of 1,000 changes would list 1,000 addresses. Only simple changes of addresses are applied. Any
// other event, and any doubt, drops the cache, so that the next call asks the kernel again.

package netif

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"syscall"
	"unsafe"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

// readEvents takes all events off the queue, and reports whether there was one. It applies them to the cached listing,
// and drops that if it cannot, or if events were lost. The kernel queues the event of a removal before it confirms the
// request. So the cache shows that an address is gone as reliably as a new listing does. The caller holds n.mu.
func (n *Net) readEvents() (found bool) {
	for n.events != nil {
		// A raw system call is safe here, because it does not block. An ordinary one would wake the monitor thread of
		// the Go runtime, which costs ten times as much as the call itself.
		size, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(n.events.GetFd()),
			uintptr(unsafe.Pointer(&n.buf[0])), uintptr(len(n.buf)), unix.MSG_DONTWAIT, 0, 0)
		switch errno {
		case unix.EINTR:
			continue
		case unix.EAGAIN:
			return found
		case 0:
			n.last, found = applyEvent(n.last, n.buf[:size]), true
		case unix.ENOBUFS: // The queue has overflowed, so events were lost.
			n.last, found = nil, true
		default:
			n.last = nil
			return true
		}
	}
	return false
}

// Refresh makes sure that State shows an address that another process has only just added. Only an IPv6
// address needs that, because only its event can be late.
func (n *Net) Refresh(a netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	hasListing := !n.closed && n.last != nil
	if a.Is4() || !hasListing {
		return
	}
	// The cached interfaces are enough. If there is a new one, its event drops the cache anyway.
	for _, l := range n.last.Links {
		n.requestEvent(l.Index, a)
	}
}

// requestEvent makes the kernel send an event for an IPv6 address now. If a new one skips duplicate address
// detection, its event otherwise comes in the background, after the request has been confirmed.
func (n *Net) requestEvent(index int, a netip.Addr) {
	if n.events == nil {
		return
	}
	request, header := nl.NewNetlinkRequest(unix.RTM_GETADDR, 0), nl.NewIfAddrmsg(unix.AF_INET6)
	header.Index = uint32(index)
	request.AddData(header)
	request.AddData(nl.NewRtAttr(unix.IFA_ADDRESS, a.AsSlice()))
	if n.events.Send(request) != nil {
		n.last = nil
	}
}

// applyEvent returns the state after an event, or nil if only a new listing can tell. Callers still use the old state,
// so that is never changed.
func applyEvent(old *platform.Network, datagram []byte) *platform.Network {
	if old == nil {
		return nil
	}
	messages, err := syscall.ParseNetlinkMessage(datagram)
	if err != nil || len(messages) != 1 {
		return nil
	}
	if saysAbsent(&messages[0]) {
		return old
	}
	a, added, ok := decodeAddrEvent(&messages[0])
	if !ok {
		return nil
	}
	isSame := func(x platform.LinkAddr) bool { return x.Link == a.Link && x.Prefix == a.Prefix }
	at, addrs := slices.IndexFunc(old.Addrs, isSame), old.Addrs
	// A point-to-point IPv4 address can be there once for each peer, and a listing shows all of those as /32. An event
	// for such a listed address is clear only if it removes the only entry.
	mayHavePeer := a.Prefix.IsSingleIP() && a.Prefix.Addr().Is4()
	listed := at >= 0
	if listed && mayHavePeer {
		listedTwice := slices.ContainsFunc(addrs[at+1:], isSame)
		if added || listedTwice {
			return nil
		}
	}
	switch {
	case listed && added:
		if addrs[at] == a {
			return old
		}
		addrs = slices.Concat(addrs[:at], []platform.LinkAddr{a}, addrs[at+1:])
	case listed:
		addrs = slices.Concat(addrs[:at], addrs[at+1:])
	case added:
		at = endOfGroup(addrs, a)
		if at == 0 { // Without a neighbour, its place in the listing is unknown.
			return nil
		}
		addrs = slices.Concat(addrs[:at], []platform.LinkAddr{a}, addrs[at:])
	default: // The listing lacked an address that was there.
		return nil
	}
	return &platform.Network{Links: old.Links, Addrs: addrs}
}

// endOfGroup returns the index behind the addresses with the same interface and family, or 0 if there are none.
func endOfGroup(all []platform.LinkAddr, a platform.LinkAddr) int {
	for i, x := range slices.Backward(all) {
		if x.Link == a.Link && x.Prefix.Addr().Is4() == a.Prefix.Addr().Is4() {
			return i + 1
		}
	}
	return 0
}

// saysAbsent reports whether a message is the answer to requestEvent for an address that is not there.
func saysAbsent(m *syscall.NetlinkMessage) bool {
	return m.Header.Type == unix.NLMSG_ERROR && len(m.Data) >= 4 &&
		-int32(binary.NativeEndian.Uint32(m.Data)) == int32(unix.EADDRNOTAVAIL)
}

// decodeAddrEvent reads RTM_NEWADDR or RTM_DELADDR. ok is false for anything else, and for an address with a peer.
func decodeAddrEvent(m *syscall.NetlinkMessage) (a platform.LinkAddr, added, ok bool) {
	isAddr := m.Header.Type == unix.RTM_NEWADDR || m.Header.Type == unix.RTM_DELADDR
	if !isAddr || len(m.Data) < unix.SizeofIfAddrmsg {
		return a, false, false
	}
	attrs, err := syscall.ParseNetlinkRouteAttr(m)
	var local, remote []byte
	for _, attr := range attrs {
		switch attr.Attr.Type {
		case unix.IFA_LOCAL:
			local = attr.Value
		case unix.IFA_ADDRESS:
			remote = attr.Value
		}
	}
	header := nl.DeserializeIfAddrmsg(m.Data)
	address, _ := netip.AddrFromSlice(remote) // Without one, the prefix is not valid.
	p := netip.PrefixFrom(address, int(header.Prefixlen))
	hasPeer := local != nil && !bytes.Equal(local, remote)
	ok = err == nil && p.IsValid() && !address.Is4In6() && !hasPeer
	// The header has the lowest eight flags, and so all that we need.
	return linkAddr(int(header.Index), p, int(header.Flags)), m.Header.Type == unix.RTM_NEWADDR, ok
}
