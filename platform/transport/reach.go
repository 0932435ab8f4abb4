package transport

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
)

// ReachVariable is the environment variable that confines a process to one network, such as 127.0.0.0/8. If it is set,
// the process connects to no address outside that network, and to no hypervisor by other means than IP. The demos set
// it, because a network namespace does not block IUCV or vsock.
const ReachVariable = "HAOBOX_REACH"

// ErrOutOfReach means that ReachVariable forbids a connection.
var ErrOutOfReach = errors.New("a demo contacts nothing outside itself")

// CheckReach returns ErrOutOfReach if this process must not connect to "IP:PORT". Any other address, such as "",
// stands for a connection without IP, which is always refused if ReachVariable is set.
func CheckReach(address string) error {
	text := os.Getenv(ReachVariable)
	if text == "" {
		return nil
	}
	network, _ := netip.ParsePrefix(text) // An invalid prefix contains no address, so everything is refused.
	if to, err := netip.ParseAddrPort(address); err != nil || !network.Contains(to.Addr().Unmap()) {
		return ErrOutOfReach
	}
	return nil
}

// tcpDialer makes all TCP connections of this package.
var tcpDialer = net.Dialer{Control: func(_, address string, _ syscall.RawConn) error { return CheckReach(address) }}
