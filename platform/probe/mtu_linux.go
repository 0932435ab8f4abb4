package probe

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// sizeRounds is how many large pings in a row must be lost while small ones are answered. Our choice: a link that
	// loses frames of all sizes does that at most once in a thousand times.
	sizeRounds = 5
	// echoLimit is how long each of them may take. Our choice: corosync needs a far faster network.
	echoLimit = time.Second
)

// DroppedMTU returns the MTU of the route to an address if packets of that size do not get there and back, although
// small ones do. It returns 0 otherwise, also if pings get no answer at all. It needs CAP_NET_RAW.
func DroppedMTU(ctx context.Context, to netip.Addr) (mtu int) {
	const small = 0 // Pinger then chooses the size.
	answered := func(size int) bool {
		ctx, cancel := context.WithTimeout(ctx, echoLimit)
		defer cancel()
		return Pinger{Size: size}.Ping(ctx, to) == nil
	}
	for range sizeRounds {
		var err error
		mtu, err = pathMTU(to) // A router may just have reported a smaller one.
		if err != nil {
			return 0
		}
		onlyLargeLost := !answered(mtu) && answered(small)
		if !onlyLargeLost {
			return 0
		}
	}
	return mtu
}

// pathMTU returns the size of the largest packet that the kernel sends to an address: see IP_MTU in ip(7).
func pathMTU(to netip.Addr) (mtu int, err error) {
	const anyPort = 9 // Nothing is sent: connecting a UDP socket only selects the route.
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, anyPort)))
	if err != nil {
		return 0, fmt.Errorf("find the route to %s: %w", to, err)
	}
	defer conn.Close()
	level, option := unix.IPPROTO_IPV6, unix.IPV6_MTU
	if to.Unmap().Is4() {
		level, option = unix.IPPROTO_IP, unix.IP_MTU
	}
	raw, err := conn.SyscallConn()
	if err == nil {
		// Control itself fails only for a closed socket.
		_ = raw.Control(func(fd uintptr) { mtu, err = unix.GetsockoptInt(int(fd), level, option) })
	}
	return mtu, err
}
