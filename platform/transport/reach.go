package transport

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
)

// ReachVariable has a network, such as 127.0.0.0/8. A process that has it connects to no address outside, and to no
// hypervisor by other means. The demos set it, because no namespace holds back IUCV or vsock.
const ReachVariable = "HAOBOX_REACH"

// ErrOutOfReach means that ReachVariable forbids a connection.
var ErrOutOfReach = errors.New("a demo contacts nothing outside itself")

// CheckReach returns ErrOutOfReach if this process must not connect to "IP:PORT". Any other text stands for a
// connection without IP.
func CheckReach(address string) error {
	text := os.Getenv(ReachVariable)
	if text == "" {
		return nil
	}
	network, _ := netip.ParsePrefix(text) // An invalid one contains nothing.
	if to, err := netip.ParseAddrPort(address); err != nil || !network.Contains(to.Addr().Unmap()) {
		return ErrOutOfReach
	}
	return nil
}

// tcpDialer makes all TCP connections of this package.
var tcpDialer = net.Dialer{Control: func(_, address string, _ syscall.RawConn) error { return CheckReach(address) }}
