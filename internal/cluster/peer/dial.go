// This file connects to a node's API, and makes sure that the node which answers is the one that was meant. It tries
// all links of the node and all keys of this one. A "weak" key is made from the passwords in cluster.conf, which other
// users may know. The server accepts it only from a privileged port at a node's address.
// A link is one of the networks over which corosync connects the nodes. ricci is the daemon that serves the API.

package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

const (
	// dialLimit bounds the opening of a TCP connection. Our choice: the kernel repeats its SYN after 1 and 3 s.
	dialLimit = 5 * time.Second
	// connectLimit also covers the name service and the handshake, for which the other node may have to start both of
	// its processes. Our choice.
	connectLimit = 20 * time.Second
	// linkDelay is the head start of an address over the next one (RFC 8305).
	linkDelay = 250 * time.Millisecond
	// addressLimit bounds the question to corosync for its addresses. Our choice: the names will do without them.
	addressLimit = 2 * time.Second
)

// Over returns the endpoint for one call on an open connection.
func Over(conn net.Conn) rpc.Endpoint {
	return rpc.Dialer(func(context.Context) (net.Conn, error) { return conn, nil })
}

// addressBook returns the status of the cluster engine, which has the addresses of the nodes. It is empty if the
// engine does not answer, or has no addresses.
func (c Client) addressBook(ctx context.Context) *cluster.Status {
	if c.Status != nil || !localnode.StackOf(c.Env).HasNetwork() {
		return cmp.Or(c.Status, new(cluster.Status))
	}
	ctx, cancel := context.WithTimeout(ctx, addressLimit)
	defer cancel()
	status, _ := engineStatus(ctx, c.Env)
	return &status
}

// links returns the address of each link of a node if corosync knows them, and otherwise their names.
func (n node) links(ctx context.Context) []string {
	listed := n.Conf.Node(n.name)
	if listed == nil {
		return []string{n.name}
	}
	known, _ := n.addressBook(ctx).Node(cluster.NodeID(listed.ID)) // It is zero if corosync lacks that ID.
	if known.Name == n.name && known.Addresses != nil {
		return known.Addresses
	}
	return listed.Names()
}

// addressesOf returns the addresses of all links of some nodes. It leaves out names that cannot be resolved.
func (c Client) addressesOf(ctx context.Context, names []string) (all []netip.Addr) {
	c.Status = c.addressBook(ctx)
	var links []string
	for _, name := range names {
		links = append(links, node{c, name}.links(ctx)...)
	}
	resolve := func(link string) ([]netip.Addr, error) { return host.Addresses(ctx, c.Env.Runner, link) }
	for _, r := range each(links, resolve) {
		for _, a := range r.Out {
			all = append(all, a.Unmap().WithZone(""))
		}
	}
	return all
}

// connect returns a connection on which the node has proved who it is. own is the name of this one.
func (n node) connect(ctx context.Context, own string) (net.Conn, error) {
	keys := Keys(n.Env, n.Conf)
	if n.FirstContact {
		keys = []Key{firstContactKey(n.Conf)}
	}
	if len(keys) == 0 {
		return nil, localnode.ErrNoSecret
	}
	ctx, cancel := platform.WithLimit(ctx, connectLimit)
	defer cancel()
	// The embedded engine has no network. Its nodes reach each other through unix sockets.
	if socket := localnode.StackOf(n.Env).PeerSocket(n.name); socket != "" {
		return n.tryKeys(ctx, nil, &net.UnixAddr{Net: "unix", Name: socket}, keys, own)
	}
	n.Status = n.addressBook(ctx) // n is a copy, so this saves a second question only within this call.
	links := n.links(ctx)
	// sources are this node's addresses, one for each link. A corosync that does not know the other node may belong to
	// another cluster, so its addresses are not used.
	var sources []string
	if slices.ContainsFunc(n.Status.Nodes, func(s cluster.NodeStatus) bool { return s.Name == n.name }) {
		self, _ := n.Status.Node(n.Status.Local)
		sources = self.Addresses
	}
	// The links race each other, and so do the addresses that the name of one link resolves to.
	return race(ctx, links, func(ctx context.Context, link string) (net.Conn, error) {
		addresses, err := host.Addresses(ctx, n.Env.Runner, link)
		if len(addresses) == 0 {
			err = cmp.Or(err, errors.New("no such host"))
			return nil, fmt.Errorf("look up %s: %w; add it to /etc/hosts", link, err)
		}
		return race(ctx, addresses, func(ctx context.Context, a netip.Addr) (net.Conn, error) {
			// Send from this node's address on the same link. The kernel might choose the address of a service, which
			// can move, and which the other node does not know.
			var from net.Addr
			if i := slices.Index(links, link); i < len(sources) {
				from = &net.TCPAddr{IP: net.ParseIP(sources[i])}
			}
			to := net.TCPAddrFromAddrPort(netip.AddrPortFrom(a.Unmap(), Port))
			return n.tryKeys(ctx, from, to, keys, own)
		})
	})
}

// tryKeys tries one key after the other at one address, for as long as the other node does not have them.
func (n node) tryKeys(ctx context.Context, from, to net.Addr, keys []Key, own string) (conn net.Conn, err error) {
	for _, key := range keys {
		conn, err = n.handshake(ctx, from, to, key, own)
		if !errors.Is(err, ErrOtherSecret) {
			break
		}
	}
	return conn, err
}

// handshake tries one key at one address. from may be nil.
func (n node) handshake(ctx context.Context, from, to net.Addr, key Key, own string) (net.Conn, error) {
	settings, err := key.TLS(own)
	if err != nil {
		return nil, err
	}
	var raw net.Conn
	dialer := net.Dialer{Timeout: dialLimit, LocalAddr: from}
	if to.Network() == "tcp" && len(weakKeys(n.Env, n.Conf, []Key{key})) > 0 {
		raw, err = DialAsRoot(ctx, dialer, to.String())
	} else {
		raw, err = dialer.DialContext(ctx, to.Network(), to.String())
	}
	if err != nil {
		return nil, explainDial(err)
	}
	conn := tls.Client(raw, settings)
	err = conn.HandshakeContext(ctx)
	if err != nil && !errors.Is(err, ErrOtherSecret) {
		err = fmt.Errorf(`no answer from its ricci at %s: %w; see "journalctl -u 'haobox-ricci*'" there`, to, err)
	} else if err == nil && !n.answersTo(NameOf(conn)) {
		err = fmt.Errorf("the node at %s calls itself %.80q; check its address, its host name and its cluster.conf",
			to, NameOf(conn))
	}
	if err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

// answersTo reports whether this may be the node that calls itself name. One that was removed may have no name.
func (n node) answersTo(name string) bool {
	if name == n.name {
		return true
	}
	return name == "" && n.Conf.Node(n.name) == nil
}

// explainDial says what to do about a connection that could not be opened.
func explainDial(err error) error {
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf(`its ricci does not answer at TCP port %d (%w); `+
			`run "systemctl start haobox-ricci.socket" there, and check its firewall`, Port, err)
	}
	return fmt.Errorf("its ricci does not answer at TCP port %d (%w); if it is up, open that port in its firewall",
		Port, err)
}

// race starts an attempt for each candidate, linkDelay apart, and returns the first connection. If all attempts fail,
// it returns the first error, but prefers ErrOtherSecret, which shows that the node was reached. It waits for all
// attempts, and closes the connections that come too late. There must be a candidate.
func race[T any](
	ctx context.Context, candidates []T, try func(context.Context, T) (net.Conn, error),
) (winner net.Conn, failure error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type attempt struct {
		conn net.Conn
		err  error
	}
	attempts := make(chan attempt)
	for i, candidate := range candidates {
		go func() {
			var a attempt
			select {
			case <-time.After(time.Duration(i) * linkDelay):
				a.conn, a.err = try(ctx, candidate)
			case <-ctx.Done():
				a.err = ctx.Err()
			}
			attempts <- a
		}()
	}
	for range candidates {
		switch a := <-attempts; {
		case a.err == nil && winner == nil:
			winner = a.conn
			cancel()
		case a.err == nil:
			a.conn.Close()
		case failure == nil || errors.Is(a.err, ErrOtherSecret):
			failure = a.err
		}
	}
	if winner != nil {
		return winner, nil
	}
	return nil, failure
}
