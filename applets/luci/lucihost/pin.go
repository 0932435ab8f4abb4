//go:build linux

package lucihost

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"

	"github.com/haobox/haobox/applets/luci"
	"github.com/haobox/haobox/applets/rgmanager/agents/servers"
	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
	"github.com/haobox/haobox/platform/proc"
)

// Pin checks the certificate of each node, and stores its Fingerprint in nodes. Call it before the password of ricci
// is read, or whoever answers at a node's address would get that password. If any fingerprints are given, the
// certificate must have one of them. Otherwise Pin asks on the terminal, unless the kernel says that this machine's
// own ricci has answered. A script cannot be asked, and is refused.
func Pin(
	ctx context.Context, server *luci.Server, given client.Fingerprints, prompter *prompt.Prompter, nodes []luci.Node,
) error {
	env := server.Env
	for i, n := range nodes {
		var conn *ownedConn
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			raw, err := server.Dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			conn = &ownedConn{Conn: raw, files: env.FS}
			return conn, nil
		}
		c := &client.Client{Address: net.JoinHostPort(n.Host, strconv.Itoa(n.Port)), Certificate: server.Certificate,
			Dial: dial, Clock: env.Clock}
		_, fingerprint, err := c.Greet(ctx)
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", n.Name, err)
		case len(given) == 0 && conn.endsAtRicci(ctx, env):
			err = nil
		case len(given) == 0 && !proc.IsTerminal(env.Stdin):
			err = fmt.Errorf("its identity cannot be verified, so nothing was sent: give --fingerprint %s=SHA256, "+
				`with what "ricci --fingerprint" prints there`, n.Name)
		default:
			err = given.Confirm(ctx, env, prompter, n.Name, fingerprint)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
		nodes[i].Fingerprint = fingerprint
	}
	return nil
}

// ownedConn is a TCP connection that finds out which user of this machine has its other end.
type ownedConn struct {
	net.Conn
	files platform.FS
	once  sync.Once
	// owner is the ID of that user, or "" if the other end is elsewhere.
	owner string
}

// Read looks at the first answer, because a socket belongs to a user only when it has been accepted.
func (c *ownedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.once.Do(func() { c.owner = c.findOwner() })
	return n, err
}

func (c *ownedConn) findOwner() string {
	const local, remote, uid = 1, 2, 7 // These are columns of the tables; see proc_net(5).
	is := func(column string, end net.Addr) bool {
		listed, _ := servers.ProcAddress(column)
		tcp, isTCP := end.(*net.TCPAddr)
		return isTCP && unmapped(listed) == unmapped(tcp.AddrPort())
	}
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, _ := c.files.ReadFile(table) // What cannot be read proves nothing.
		for line := range strings.Lines(string(text)) {
			f := strings.Fields(line)
			if len(f) > uid && is(f[local], c.RemoteAddr()) && is(f[remote], c.LocalAddr()) {
				return f[uid]
			}
		}
	}
	return ""
}

func unmapped(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()) }

// endsAtRicci reports whether the other end belongs to this machine's user ricci.
func (c *ownedConn) endsAtRicci(ctx context.Context, env platform.Env) bool {
	ricci, err := nss.FindUser(ctx, env, "ricci", nss.Fresh)
	return err == nil && ricci.UID != 0 && c.owner == strconv.Itoa(ricci.UID)
}
