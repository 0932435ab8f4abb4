//go:build linux

package netif

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/probe"
)

// probeFirst is the wait after the first probe for a duplicate address. RFC 5227 waits for 5 to 7 seconds, but a live
// owner of the address answers at once. A service is waiting, so Probe asks three times in 60 ms.
const probeFirst = 10 * time.Millisecond

// maxPacket is how many bytes of a packet are read. One that is longer is neither ARP nor a claim.
const maxPacket = 2048

// isEthernet reports whether ARP and neighbour discovery work on an interface.
func isEthernet(l *platform.Link) bool { return len(l.HW) == hwSize && !l.NoARP && !l.Loopback }

// listen opens a packet socket on an interface, for ARP or neighbour discovery about one address. The kernel drops all
// other packets. Otherwise each of 1,000 addresses that start together would read the packets of all, and could lose
// the answer of a second owner in a full queue.
func listen(l *platform.Link, a netip.Addr) (*packet.Conn, error) {
	protocol := unix.ETH_P_ARP
	if a.Is6() {
		protocol = unix.ETH_P_IPV6
	}
	filter, err := bpf.Assemble(filterFor(a))
	if err != nil {
		return nil, fmt.Errorf("assemble the packet filter for %v: %w", a, err)
	}
	c, err := packet.Listen(&net.Interface{Index: l.Index, Name: l.Name, HardwareAddr: l.HW}, packet.Datagram,
		protocol, &packet.Config{Filter: filter})
	if err != nil {
		return nil, fmt.Errorf("open a packet socket on %s: %w", l.Name, err)
	}
	return c, nil
}

// filterFor returns a socket filter for the packets that may be about an address. It compares only the last four bytes
// of an IPv6 address. The offsets are those of frames.go.
func filterFor(a netip.Addr) []bpf.Instruction {
	const arpSender, arpTarget, ndpTargetEnd = 14, 24, ipv6Size + ndpSize - 4
	b := a.As16()
	last := binary.BigEndian.Uint32(b[12:])
	offsets := []uint32{arpSender, arpTarget}
	if a.Is6() {
		offsets = []uint32{ndpTargetEnd}
	}
	var filter []bpf.Instruction
	for _, offset := range offsets {
		filter = append(filter,
			bpf.LoadAbsolute{Off: offset, Size: 4},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: last, SkipFalse: 1},
			bpf.RetConstant{Val: maxPacket})
	}
	return append(filter, bpf.RetConstant{Val: 0})
}

// Probe checks for 60 ms whether another host has the address. It returns that
// host's link-layer address, or "". It returns "" on interfaces that cannot be
// probed.
func (n *Net) Probe(ctx context.Context, l *platform.Link, a netip.Addr) (string, error) {
	claims := func(b []byte, from net.Addr) net.HardwareAddr { return claimant(b, from, a, l.HW) }
	return sendProbes(ctx, l, a, claims, probeFirst, 2*probeFirst, 3*probeFirst)
}

// Claimed probes once for another owner of a local address, and waits for the full
// time. Only replies count; other hosts' probes and this machine's own packets are
// ignored.
func (n *Net) Claimed(ctx context.Context, l *platform.Link, a netip.Addr, wait time.Duration) (string, error) {
	state, err := n.State()
	if err != nil {
		return "", err
	}
	own := [][]byte{l.HW}
	for i := range state.Links {
		own = append(own, state.Links[i].HW)
	}
	answers := func(b []byte, from net.Addr) net.HardwareAddr {
		if a.Is4() {
			p, err := decodeARP(b)
			repliesToUs := p.op == arpReply && bytes.Equal(p.targetHW[:], l.HW)
			if err != nil || !repliesToUs {
				return nil
			}
		} else if p, err := decodeNDP(b); err != nil || p.typ != advertisement {
			return nil
		}
		return claimant(b, from, a, own...)
	}
	return sendProbes(ctx, l, a, answers, wait)
}

// sendProbes sends one probe for each of the waits, and listens for that long after it. claims gets each packet, and
// returns the link-layer address of a host that claims the address, or nil. The result is the first such host, or "".
func sendProbes(
	ctx context.Context, l *platform.Link, a netip.Addr, claims func([]byte, net.Addr) net.HardwareAddr,
	waits ...time.Duration,
) (string, error) {
	if !isEthernet(l) {
		return "", nil
	}
	frame, to := []byte(nil), net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	if a.Is4() {
		// RFC 5227, section 1.1: the sender's protocol address is 0.
		frame = arp{op: arpRequest, senderHW: [hwSize]byte(l.HW), sender: netip.IPv4Unspecified(), target: a}.encode()
	} else {
		group := solicited(a)
		to = groupHW(group)
		frame = ndp{typ: solicitation, src: netip.IPv6Unspecified(), dst: group, target: a}.encode()
	}
	c, err := listen(l, a)
	if err != nil {
		return "", err
	}
	defer closeLater(c)
	if a.Is6() {
		// Join the multicast group of the probe, to see other hosts that probe for the same address at this moment.
		if err := c.JoinGroup(to); err != nil {
			return "", fmt.Errorf("join group %v on %s: %w", to, l.Name, err)
		}
	}
	// The end of ctx interrupts a read. The loop tests ctx after it sets a deadline, so it cannot miss that end.
	stop := context.AfterFunc(ctx, func() { _ = c.SetReadDeadline(time.Now()) })
	defer stop()
	buf := make([]byte, maxPacket)
	for _, wait := range waits {
		if _, err := c.WriteTo(frame, &packet.Addr{HardwareAddr: to}); err != nil {
			return "", fmt.Errorf("probe for %v on %s: %w", a, l.Name, err)
		}
		if err := c.SetReadDeadline(time.Now().Add(wait)); err != nil {
			return "", fmt.Errorf("probe for %v on %s: %w", a, l.Name, err)
		}
		for ctx.Err() == nil {
			k, from, err := c.ReadFrom(buf)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			if err != nil {
				return "", fmt.Errorf("wait for the owner of %v on %s: %w", a, l.Name, err)
			}
			if who := claims(buf[:k], from); who != nil {
				return who.String(), nil
			}
		}
		if err := ctx.Err(); err != nil {
			return "", err
		}
	}
	// On a busy machine the time may be over before what came in it was read.
	return readQueued(c, buf, claims)
}

// readQueued searches the packets that have arrived but were not read yet.
func readQueued(c *packet.Conn, buf []byte, claims func([]byte, net.Addr) net.HardwareAddr) (who string, err error) {
	raw, err := c.SyscallConn()
	if err == nil {
		err = c.SetReadDeadline(time.Time{})
	}
	if err != nil {
		return "", err
	}
	err = raw.Read(func(fd uintptr) bool {
		for {
			n, from, err := unix.Recvfrom(int(fd), buf, unix.MSG_DONTWAIT)
			if err != nil {
				return true // The queue is empty. true tells raw.Read not to wait for more.
			}
			at := &packet.Addr{}
			if l, ok := from.(*unix.SockaddrLinklayer); ok {
				at.HardwareAddr = append(at.HardwareAddr, l.Addr[:min(int(l.Halen), len(l.Addr))]...)
			}
			if hw := claims(buf[:n], at); hw != nil {
				who = hw.String()
				return true
			}
		}
	})
	return who, err
}

// closeLater closes a packet socket in the background. The kernel waits for all
// processors before it frees one, which takes some 10 ms.
func closeLater(c *packet.Conn) { go func() { _ = c.Close() }() }

// claimant returns the link-layer address of the host that claims a in the packet b, or nil. A host claims an address
// by using it, or by probing for it. own are the link-layer addresses of this machine, which do not count.
func claimant(b []byte, from net.Addr, a netip.Addr, own ...[]byte) net.HardwareAddr {
	var hw []byte
	if a.Is4() {
		p, err := decodeARP(b)
		if err != nil {
			return nil
		}
		probesForIt := p.sender == netip.IPv4Unspecified() && p.target == a && p.op == arpRequest
		if p.sender != a && !probesForIt {
			return nil
		}
		hw = p.senderHW[:]
	} else {
		p, err := decodeNDP(b)
		if err != nil || p.target != a {
			return nil
		}
		// A solicitation with a source only asks for the owner. One without comes from a host that wants the address.
		if p.typ == solicitation && p.src != netip.IPv6Unspecified() {
			return nil
		}
		hw = p.hw
		if hw == nil {
			if f, ok := from.(*packet.Addr); ok {
				hw = f.HardwareAddr
			}
		}
	}
	if len(hw) == 0 || slices.ContainsFunc(own, func(o []byte) bool { return bytes.Equal(o, hw) }) {
		return nil
	}
	return append(net.HardwareAddr(nil), hw...)
}

// Announce tells the neighbours once that the address is here: for IPv4 as a
// gratuitous ARP request and as a reply, because some take one and some the
// other (RFC 5227, section 3), for IPv6 as an unsolicited advertisement (RFC
// 4861, section 7.2.6). An interface without neighbours needs none.
func (n *Net) Announce(l *platform.Link, a netip.Addr) error {
	if !isEthernet(l) {
		return nil
	}
	own := [hwSize]byte(l.HW)
	to := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	var frames [][]byte
	if a.Is4() {
		frames = [][]byte{
			arp{op: arpRequest, senderHW: own, sender: a, target: a}.encode(),
			arp{op: arpReply, senderHW: own, sender: a, targetHW: own, target: a}.encode(),
		}
	} else {
		all := netip.IPv6LinkLocalAllNodes()
		to = groupHW(all)
		frames = [][]byte{ndp{typ: advertisement, src: a, dst: all, target: a, hw: l.HW}.encode()}
	}
	c, err := listen(l, a)
	if err != nil {
		return err
	}
	defer closeLater(c)
	for _, f := range frames {
		if _, err := c.WriteTo(f, &packet.Addr{HardwareAddr: to}); err != nil {
			return fmt.Errorf("announce %v on %s: %w", a, l.Name, err)
		}
	}
	return nil
}

// ForgetNeighbour makes the kernel ask again where an address is, before it sends the next packet there. An entry that
// an administrator has set stays.
func ForgetNeighbour(a netip.Addr) error {
	const watch = false
	n, err := Open(watch)
	if err != nil {
		return err
	}
	defer n.Close()
	// The library sends the padding of its request as it finds it on the stack, and the strict check refuses all but
	// 0.
	_ = n.h.SetStrictCheck(false)
	all, err := dump(func() ([]netlink.Neigh, error) { return n.h.NeighList(0, family(netip.PrefixFrom(a, 0))) })
	if err != nil {
		return fmt.Errorf("list the neighbours: %w", err)
	}
	const learned = netlink.NUD_REACHABLE | netlink.NUD_STALE | netlink.NUD_DELAY | netlink.NUD_PROBE
	for _, entry := range all {
		if !entry.IP.Equal(a.AsSlice()) || entry.State&learned == 0 {
			continue
		}
		if err := n.h.NeighDel(&entry); err != nil {
			return fmt.Errorf("forget the neighbour %v: %w", a, err)
		}
	}
	return nil
}

// pingInterval is how long an echo request may be under way before it is
// repeated. Our choice: the kernel gives a new IPv6 address its route a moment after
// it has said that it is there.
const pingInterval = 200 * time.Millisecond

// bindTo returns a Dialer.Control that puts a socket into a VRF (a routing domain of Linux), unless vrf is "". Sockets
// outside a VRF do not see its addresses.
func bindTo(vrf string) func(_, _ string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) (err error) {
		if vrf == "" {
			return nil
		}
		control := c.Control(func(fd uintptr) { err = unix.BindToDevice(int(fd), vrf) })
		return errors.Join(control, err)
	}
}

// PingRouter sends echo requests to a router of Routers until it answers, or until ctx ends. vrf names the routing
// domain of its interface, or is "".
func PingRouter(ctx context.Context, router netip.Addr, vrf string) error {
	return probe.Pinger{Dialer: net.Dialer{Control: bindTo(vrf)}, Resend: pingInterval}.Ping(ctx, router)
}

// Ping sends echo requests from the address to itself and waits for an answer:
// the address works on this node. vrf names its routing domain, or is "".
func (n *Net) Ping(ctx context.Context, a netip.Addr, vrf string, limit time.Duration) error {
	limited, cancel := platform.WithLimit(ctx, limit)
	defer cancel()
	from := net.Dialer{LocalAddr: &net.IPAddr{IP: a.AsSlice(), Zone: a.Zone()}, Control: bindTo(vrf)}
	err := probe.Pinger{Dialer: from, Resend: pingInterval}.Ping(limited, a)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		err = ctx.Err()
	case limited.Err() != nil:
		err = fmt.Errorf("no answer within %g s", limit.Seconds())
	}
	return fmt.Errorf("ping %v: %w", a, err)
}
