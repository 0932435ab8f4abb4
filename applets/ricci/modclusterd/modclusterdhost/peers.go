//go:build linux

// This file exchanges views of the cluster with the modclusterd of the other nodes. Each node sends its own view over
// one TLS connection to each other node, and receives theirs on its port. A sender must have modclusterd's key (the
// Seed), and must connect from an address of the node that its message names.

package modclusterdhost

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/modclusterd"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/platform/sizelimit"
	"github.com/haobox/haobox/platform/transport"
)

// peerGroup has the connections to the other nodes. It ends when the key or the list of nodes changes.
type peerGroup struct {
	m *monitor
	// identity is made of the key and the names of the nodes. When it changes, the group is made again.
	identity string
	tls      *tls.Config
	// room bounds the incoming connections, so that strangers cannot push out those of other nodes.
	room gate.Room
	// own are the addresses at which this node listens.
	own []netip.Addr
	// outbox has the next message for each other node.
	outbox map[string]chan []byte
	stop   context.CancelFunc
	all    sync.WaitGroup

	mu sync.Mutex
	// addresses has those of each other node. dial resolves them, so a node is refused until this one has tried to
	// send to it. That node then connects again with its next message.
	addresses map[string][]netip.Addr
}

// broadcast tells the other nodes what this one sees. group is the result of the previous call, or nil. It returns the
// group for the next call, which is nil if this node cannot listen. The caller closes the last one.
func (m *monitor) broadcast(ctx context.Context, group *peerGroup, info *modclusterd.NodeInfo) *peerGroup {
	var others []string
	for _, n := range info.View.Nodes[:min(len(info.View.Nodes), modclusterd.MaxNodes)] {
		if n.Name != info.Local {
			others = append(others, n.Name)
		}
	}
	identity := fmt.Sprintf("%x %q %q", info.Seed, info.Local, others)
	if group == nil || group.identity != identity {
		group.close()
		group = &peerGroup{
			m: m, identity: identity, outbox: map[string]chan []byte{}, addresses: map[string][]netip.Addr{},
		}
		if err := group.open(ctx, info, others); err != nil {
			m.reportStatus(slog.LevelWarn, "not listening on the network: "+err.Error())
			return nil
		}
		m.reportStatus(slog.LevelInfo, fmt.Sprintf("listening for the other nodes at %v, port %d", group.own, m.port))
	}
	text := info.View.Message(info.Local)
	for _, box := range group.outbox {
		select {
		case box <- text:
		default: // The previous message is still waiting. Drop this one, so that a slow node delays no other.
		}
	}
	return group
}

// open listens at the addresses of this node's name, and nowhere else. One address that works is enough. After an
// error, nothing is left running, and close must not be called.
func (c *peerGroup) open(ctx context.Context, info *modclusterd.NodeInfo, others []string) (err error) {
	switch {
	case info.Local == "" || len(others) == 0:
		return errors.New("this machine is not one of several nodes in cluster.conf")
	case info.Seed == nil:
		return errors.New("the cluster has no secret key, so nodes cannot prove who they are; " +
			`create one with "haobox security key"`)
	}
	if c.tls, err = info.Seed.TLS(info.Local); err != nil {
		return err
	}
	// The room has a separate limit for each stage of a connection: not answered yet, answered, and authenticated.
	// Each limit allows a few connections for every node of the largest cluster.
	const places = 4 * modclusterd.MaxNodes
	c.room.Places = gate.Places{Silent: places, Talking: places, Known: places}
	ctx, c.stop = context.WithCancel(ctx)
	err = fmt.Errorf("cannot resolve %s", info.Local) // This stays if there is no address to try.
	for _, a := range c.m.resolve(ctx, info.Local) {
		var l net.Listener
		at := transport.Endpoint{Scheme: transport.TCP, Host: a.String(), Port: uint32(c.m.port)}
		l, err = transport.Listen(ctx, at, nil)
		if err == nil {
			c.own = append(c.own, a)
			c.all.Go(func() { c.m.accept(ctx, c.room.Listener(l), c.receiveFrom) })
		}
	}
	if c.own == nil {
		c.stop()
		return err
	}
	for _, name := range others {
		c.outbox[name] = make(chan []byte, 1)
	}
	for _, name := range others { // The senders read the map, so they start only when it is complete.
		c.all.Go(func() { c.sendTo(ctx, name) })
	}
	return nil
}

// close ends all connections. c may be nil.
func (c *peerGroup) close() {
	if c != nil {
		c.stop()
		c.all.Wait()
	}
}

// nodesAt returns the other nodes that have the address a. Several nodes may share one.
func (c *peerGroup) nodesAt(a netip.Addr) (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, all := range c.addresses {
		if slices.Contains(all, a) {
			names = append(names, name)
		}
	}
	return names
}

// receiveFrom takes another node's messages until the connection fails. A connection from any other address gets no
// handshake. monitor.accept closes raw afterwards, or when the group ends.
func (c *peerGroup) receiveFrom(_ context.Context, raw net.Conn) {
	m, names := c.m, c.nodesAt(gate.Address(raw.RemoteAddr().String()))
	if names == nil {
		m.logFailure(raw.RemoteAddr(), errors.New("it is not a node of this cluster"))
		return
	}
	place := c.room.Admit(raw)
	conn := tls.Server(place, c.tls)
	_ = conn.SetDeadline(m.env.Clock.Now().Add(sendLimit))
	err := conn.Handshake()
	in := ricci.NewConn(conn)
	for err == nil {
		// The sender has the key, so the room no longer treats it as a stranger. names is not empty, and any of them
		// will do for the room and the log.
		place.Known(names[0])
		_ = conn.SetDeadline(m.env.Clock.Now().Add(2 * modclusterd.SilenceLimit))
		err = m.receive(in, names)
	}
	m.logFailure(names[0], err)
}

// receive takes one message from a node with one of the names.
func (m *monitor) receive(in *ricci.Conn, names []string) error {
	e, err := in.Receive(sizelimit.MonitorMessage)
	if err != nil {
		return err
	}
	from, view, err := modclusterd.ParseMessage(e)
	if err != nil {
		return err
	}
	// The key alone does not prove who sends. An unprivileged user on node A could forward node B's TLS connection to
	// this node, without being able to read it. The message then names B, but comes from an address of A.
	if !slices.Contains(names, from) {
		return fmt.Errorf("it is relaying a message from %.64q", from)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.received[from] = receivedView{view, m.env.Clock.Now()}
	return nil
}

// sendTo sends a node its messages until ctx ends.
func (c *peerGroup) sendTo(ctx context.Context, node string) {
	var conn net.Conn
	for {
		select {
		case text := <-c.outbox[node]:
			var err error
			if conn, err = c.send(ctx, node, conn, text); err != nil {
				c.m.logFailure(node, err)
			}
		case <-ctx.Done():
			if conn != nil {
				conn.Close()
			}
			return
		}
	}
}

// send sends text over conn, or over a new connection if that is nil. It returns the one for the next time.
func (c *peerGroup) send(ctx context.Context, node string, conn net.Conn, text []byte) (_ net.Conn, err error) {
	if conn == nil {
		if conn, err = c.dial(ctx, node); err != nil {
			return nil, err
		}
	}
	_ = conn.SetDeadline(c.m.env.Clock.Now().Add(sendLimit))
	if _, err := conn.Write(text); err != nil { // The first write also does the TLS handshake.
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// dial connects from an address of this node's name, because the other one accepts no other.
func (c *peerGroup) dial(ctx context.Context, node string) (conn net.Conn, err error) {
	ctx, cancel := context.WithTimeout(ctx, sendLimit)
	defer cancel()
	all := c.m.resolve(ctx, node)
	// If the name service fails, keep the old addresses, so that the node's messages are still accepted.
	if len(all) > 0 {
		c.mu.Lock()
		c.addresses[node] = all
		c.mu.Unlock()
	}
	err = errors.New("it has no address that this node can reach")
	for _, to := range all {
		sameFamily := func(a netip.Addr) bool { return a.Is4() == to.Is4() }
		i := slices.IndexFunc(c.own, sameFamily)
		if i < 0 {
			continue
		}
		d := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(c.own[i], 0))}
		conn, err = d.DialContext(ctx, "tcp", netip.AddrPortFrom(to, c.m.port).String())
		if err == nil {
			return tls.Client(conn, c.tls), nil
		}
	}
	return nil, err
}
