package prober

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/rgmanager/agents/servers"
	"github.com/haobox/haobox/platform"
)

// These are sets of TCP states, with one bit for each. A connection whose client has given up is in CLOSE_WAIT.
const (
	listening = 1 << unix.BPF_TCP_LISTEN
	connected = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_CLOSE_WAIT
	// unconnected is the state of a UDP socket that takes datagrams from anybody.
	unconnected = 1 << unix.BPF_TCP_CLOSE
)

// socket is a socket of this network namespace.
type socket struct {
	local, remote netip.AddrPort
	// inode is 0 for a connection that has not been accepted.
	inode, uid uint32
	// queued is how many connections a listening socket has yet to accept.
	queued uint32
}

// socketTable lists the sockets that are in one of some states.
type socketTable func(states uint32) ([]socket, error)

// listSockets prefers sock_diag(7), with which the list of listening sockets does not depend on the number of
// connections. A security policy may deny it, and a kernel may lack the module. It then reads /proc, unless the error
// is only a shortage of descriptors or memory (platform.Unknown).
func listSockets(states uint32) ([]socket, error) {
	all, err := diagSockets(states)
	if err != nil && !platform.Unknown(err) {
		return procSockets(states)
	}
	return all, err
}

// Listening returns the addresses of all listening TCP sockets, whoever owns them.
func Listening() (all []netip.AddrPort, err error) {
	sockets, err := listSockets(listening)
	for _, s := range sockets {
		all = append(all, s.local)
	}
	return all, err
}

// ListeningOf is Listening for the sockets with some inodes.
func ListeningOf(inodes map[uint32]bool) (all []netip.AddrPort, err error) {
	sockets, err := listSockets(listening)
	for _, s := range sockets {
		if inodes[s.inode] {
			all = append(all, s.local)
		}
	}
	return all, err
}

// diagSockets makes its own request, because netlink.SocketDiagTCP always asks for all states.
func diagSockets(states uint32) (all []socket, err error) {
	const requestSize, messageSize = 56, 72 // struct inet_diag_req_v2 and struct inet_diag_msg
	for family, addressSize := range map[byte]int{unix.AF_INET: 4, unix.AF_INET6: 16} {
		// The request sets sdiag_family, sdiag_protocol and idiag_states. The rest stays zero.
		body := make([]byte, requestSize)
		body[0], body[1] = family, unix.IPPROTO_TCP
		binary.NativeEndian.PutUint32(body[4:], states)
		request := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
		request.AddRawData(body)
		err := request.ExecuteIter(unix.NETLINK_SOCK_DIAG, nl.SOCK_DIAG_BY_FAMILY, func(m []byte) bool {
			if len(m) >= messageSize {
				all = append(all, parseDiagMessage(m, addressSize))
			}
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// parseDiagMessage reads a whole struct inet_diag_msg; see sock_diag(7). addressSize is 4 or 16.
func parseDiagMessage(m []byte, addressSize int) socket {
	// These are the offsets of the fields, whose names begin with "idiag_".
	const (
		sport, dport       = 4, 6
		src, dst           = 8, 24
		rqueue, uid, inode = 56, 64, 68
	)
	endpoint := func(address, port []byte) netip.AddrPort {
		a, _ := netip.AddrFromSlice(address[:addressSize]) // It accepts both sizes.
		return netip.AddrPortFrom(a, binary.BigEndian.Uint16(port))
	}
	number := binary.NativeEndian.Uint32
	return socket{
		local: endpoint(m[src:], m[sport:]), remote: endpoint(m[dst:], m[dport:]),
		queued: number(m[rqueue:]), uid: number(m[uid:]), inode: number(m[inode:]),
	}
}

// procSockets reads the TCP tables of proc_net(5).
func procSockets(states uint32) ([]socket, error) { return procTable("tcp", states) }

// procTable reads the tables of one protocol, "tcp" or "udp", which have the same columns.
func procTable(protocol string, states uint32) (all []socket, err error) {
	number := func(text string, base int) uint32 {
		n, _ := strconv.ParseUint(text, base, 32) // It is 0 for the heading.
		return uint32(n)
	}
	for _, table := range []string{protocol, protocol + "6"} {
		file, err := os.Open("/proc/net/" + table)
		if table != protocol && errors.Is(err, fs.ErrNotExist) {
			break // The kernel has no IPv6.
		}
		if err != nil {
			return nil, err
		}
		lines := bufio.NewScanner(file)
		for lines.Scan() {
			// The columns are: 1 local address, 2 remote address, 3 state, 4 tx_queue:rx_queue, 7 uid, 9 inode.
			f := strings.Fields(lines.Text())
			if len(f) < 10 || states&(1<<number(f[3], 16)) == 0 {
				continue
			}
			local, _ := servers.ProcAddress(f[1]) // The kernel writes no malformed address.
			remote, _ := servers.ProcAddress(f[2])
			_, queued, _ := strings.Cut(f[4], ":")
			all = append(all, socket{
				local: local, remote: remote,
				queued: number(queued, 16), uid: number(f[7], 10), inode: number(f[9], 10),
			})
		}
		if err := errors.Join(lines.Err(), file.Close()); err != nil {
			return nil, err
		}
	}
	return all, nil
}
