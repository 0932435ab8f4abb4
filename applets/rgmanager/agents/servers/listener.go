// This file finds out from /proc where a server listens.

package servers

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
)

// These are columns of /proc/net/tcp and /proc/net/unix, from 0; see proc(5).
const (
	tcpAddress, tcpState, tcpInode = 1, 3, 9
	unixFlags, unixInode, unixPath = 3, 6, 7
)

// A listening socket has these values in the columns tcpState (TCP_LISTEN) and unixFlags (__SO_ACCEPTCON).
const tcpListening, unixListening = "0A", "00010000"

// awaitListening waits until the server listens at all addresses; port 0 is any.
func (s *server) awaitListening(ctx context.Context, c *agents.Call, want []netip.AddrPort) error {
	if len(want) == 0 {
		return nil
	}
	pid, _ := s.readPID(c) // Without a live process, no listener is found, and the wait fails.
	var missing []netip.AddrPort
	listensEverywhere := func() bool {
		missing = nil
		for _, at := range want {
			if !HasListener(c, pid, at) {
				missing = append(missing, at)
			}
		}
		return len(missing) == 0
	}
	if c.Poll(ctx, agents.PollInterval, agents.SignalWait, listensEverywhere) {
		return nil
	}
	return fmt.Errorf("%s (process %d) is not listening on %v: is the address on this node, and the port free?",
		s.programs[0], pid, missing) // The first program is the server's usual name.
}

// HasListener reports whether a process listens for TCP connections at an
// address; port 0 is any.
func HasListener(c *agents.Call, pid int, at netip.AddrPort) bool {
	table := "net/tcp"
	if at.Addr().Is6() {
		table = "net/tcp6"
	}
	for _, f := range listeners(c, pid, table) {
		a, ok := ProcAddress(f[tcpAddress])
		if !ok {
			continue
		}
		addressFits := a.Addr() == at.Addr().WithZone("") || a.Addr().IsUnspecified()
		portFits := at.Port() == 0 || at.Port() == a.Port()
		if addressFits && portFits {
			return true
		}
	}
	return false
}

// endpoint is where a process listens. network is "unix" or "tcp".
type endpoint struct{ network, address string }

// endpoints lists where a process listens: its unix sockets if local is set, then those of
// TCP with the lowest port first. An unspecified address is that of the loopback.
func endpoints(c *agents.Call, pid int, local bool) (out []endpoint) {
	if local {
		for _, f := range listeners(c, pid, "net/unix") {
			// This leaves out sockets without a name, abstract ones, and paths with a space.
			if len(f) == unixPath+1 && strings.HasPrefix(f[unixPath], "/") {
				out = append(out, endpoint{"unix", f[unixPath]})
			}
		}
	}
	var tcp []netip.AddrPort
	for _, f := range append(listeners(c, pid, "net/tcp"), listeners(c, pid, "net/tcp6")...) {
		if a, ok := ProcAddress(f[tcpAddress]); ok && !slices.Contains(tcp, dialable(a)) {
			tcp = append(tcp, dialable(a))
		}
	}
	slices.SortStableFunc(tcp, func(a, b netip.AddrPort) int { return int(a.Port()) - int(b.Port()) })
	for _, a := range tcp {
		out = append(out, endpoint{"tcp", a.String()})
	}
	return out
}

// dialable replaces an unspecified address with the loopback address.
func dialable(at netip.AddrPort) netip.AddrPort {
	switch at.Addr() {
	case netip.IPv4Unspecified():
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), at.Port())
	case netip.IPv6Unspecified():
		return netip.AddrPortFrom(netip.IPv6Loopback(), at.Port())
	}
	return at
}

// listeners returns the listening sockets of a process, each as the columns of its line in a table such as "net/tcp".
// The table has the sockets of all processes, so they are matched by inode with the open files of this one.
func listeners(c *agents.Call, pid int, table string) [][]string {
	entries, err := c.Env.FS.ReadDir(agents.ProcFile(pid, "fd"))
	if err != nil {
		return nil // The process has ended.
	}
	own := map[string]bool{}
	for _, e := range entries {
		if to, err := c.Env.FS.Readlink(agents.ProcFile(pid, "fd/"+e.Name())); err == nil {
			if inode, ok := strings.CutPrefix(to, "socket:["); ok {
				own[strings.TrimSuffix(inode, "]")] = true
			}
		}
	}
	state, value, inode := tcpState, tcpListening, tcpInode
	if table == "net/unix" {
		state, value, inode = unixFlags, unixListening, unixInode
	}
	var out [][]string
	for line := range strings.Lines(c.ReadText(agents.ProcFile(pid, table))) {
		f := strings.Fields(line)
		listening := len(f) > inode && f[state] == value
		if listening && own[f[inode]] {
			out = append(out, f)
		}
	}
	return out
}

// ProcAddress parses an address of /proc/net/tcp, such as "0100007F:0035". Both parts are hexadecimal. The IP address
// consists of 32-bit words in the byte order of the machine.
func ProcAddress(s string) (netip.AddrPort, bool) {
	addr, port, ok := strings.Cut(s, ":")
	n, err := strconv.ParseUint(port, 16, 16)
	if !ok || err != nil {
		return netip.AddrPort{}, false
	}
	if len(addr) != 8 && len(addr) != 32 { // These are the hexadecimal digits of IPv4 and of IPv6.
		return netip.AddrPort{}, false
	}
	raw := make([]byte, 0, 16)
	for i := 0; i < len(addr); i += 8 {
		word, err := strconv.ParseUint(addr[i:i+8], 16, 32)
		if err != nil {
			return netip.AddrPort{}, false
		}
		raw = binary.NativeEndian.AppendUint32(raw, uint32(word))
	}
	a, _ := netip.AddrFromSlice(raw) // It has 4 or 16 bytes, so this cannot fail.
	return netip.AddrPortFrom(a, uint16(n)), true
}
