//go:build linux

// This file is the hub: the one process on the machine that orders all messages of the local bus, in place of
// corosync. Each other process is a client, and belongs to a simulated node. The "ring" is the set of nodes that have
// a client, with a number that grows at each change. A "view" is the list of a group's members. The "token" is the
// time after which a silent client is dropped, like corosync's token timeout.

package localbus

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// hub orders all messages and changes of membership. Each client has a goroutine that reads and one that writes.
type hub struct {
	lock     *os.File // The lock on this file makes this process the hub.
	token    time.Duration
	listener *net.UnixListener
	running  sync.WaitGroup // all goroutines of the hub

	// mu guards the fields below, and members, bye, node and heardAt of each client. It is taken before client.mu.
	mu      sync.Mutex
	clients []*client
	seq     uint64 // the number of the ring
	groups  map[string][]Member
	devices []*hubDevice // the quorum devices that clients have registered
	closed  bool
	stopped chan struct{} // closed when closed is set
}

// client is one process.
type client struct {
	conn net.Conn
	node Node
	self Member
	// members are its memberships.
	members []membership
	bye     bool // It has said that it is leaving cleanly.
	// observer says that it only receives events, and does not make its node a member.
	observer bool
	// heardAt is when its last frame came.
	heardAt time.Time
	// read is closed when its last frame has been read.
	read chan struct{}

	mu     sync.Mutex // guards the fields below
	out    []frame
	queued int // the bytes in the bodies that are not written yet
	closed bool
	wake   chan struct{}
}

type membership struct {
	group string
	Member
}

type frame struct {
	h    frameHeader
	body []byte
}

// startHub listens; the caller holds the lock file's lock, which the hub keeps.
func startHub(dir string, lock *os.File, token time.Duration) (*hub, error) {
	path := filepath.Join(dir, socketName)
	if err := os.Remove(path); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		l.Close()
		return nil, err
	}
	h := &hub{lock: lock, token: token, listener: l, groups: map[string][]Member{}, stopped: make(chan struct{})}
	h.running.Go(h.accept)
	h.running.Go(h.ping)
	return h, nil
}

// close stops listening and calls end for each client. Only the first call counts.
func (h *hub) close(end func(*client)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return
	}
	h.closed = true
	close(h.stopped)
	h.listener.Close() // removes the socket
	for _, c := range h.clients {
		end(c)
	}
}

// stop ends the hub; the lock is given up last.
func (h *hub) stop() {
	h.close((*client).finish) // what is queued still goes out
	h.running.Wait()
	h.lock.Close()
}

// ping regularly asks all clients for a sign of life, and drops those that were silent for a token. They count as
// stopped, and so does their node if it has no other client.
func (h *hub) ping() {
	tick := time.NewTicker(h.token / pingsPerToken)
	defer tick.Stop()
	last := time.Now()
	for {
		select {
		case <-h.stopped:
			return
		case <-tick.C:
		}
		h.mu.Lock()
		now := time.Now()
		// After a pause of the hub, the clients only seem silent.
		paused := now.Sub(last) > h.token/2
		last = now
		if !h.closed {
			for _, c := range h.clients {
				if paused {
					c.heardAt = now
				}
			}
			silent := h.silentClients(now)
			for _, c := range silent {
				c.end()
			}
			h.drop(silent)
			h.toAll(frameHeader{Kind: kindPing})
		}
		h.mu.Unlock()
	}
}

// silentClients returns the clients that were not heard for a token. When a whole node is stopped, its processes fall
// silent at slightly different times. Each then waits for the others, so that the node fails as a whole. A process
// that is stopped alone does not wait, because the others of its node are still heard. h.mu is held.
func (h *hub) silentClients(now time.Time) (out []*client) {
	for _, c := range h.clients {
		if now.Sub(c.heardAt) <= h.token {
			continue
		}
		stoppedWithIt := func(o *client) bool {
			sibling := o.node.ID == c.node.ID && !o.observer
			aboutToExpire := now.Sub(o.heardAt) <= h.token && o.heardAt.Sub(c.heardAt) <= h.token/2
			return sibling && aboutToExpire
		}
		if !slices.ContainsFunc(h.clients, stoppedWithIt) {
			out = append(out, c)
		}
	}
	return out
}

// closeLocalClient removes the client in the hub's own process, and reports it as having left cleanly.
func (h *hub) closeLocalClient(self Member) {
	h.mu.Lock()
	i := slices.IndexFunc(h.clients, func(c *client) bool { return c.self == self })
	var c *client
	if i >= 0 {
		c = h.clients[i]
		c.bye = true
	}
	h.mu.Unlock()
	if c != nil {
		h.remove(c)
	}
}

func (h *hub) accept() {
	for {
		conn, err := h.listener.Accept()
		if err != nil {
			return
		}
		if !peerAllowed(conn) {
			conn.Close()
			continue
		}
		h.running.Go(func() { h.serve(conn) })
	}
}

// serve reads one client's frames.
func (h *hub) serve(conn net.Conn) {
	r := bufio.NewReader(conn)
	conn.SetReadDeadline(time.Now().Add(writeLimit))
	hello, _, err := readFrame(r)
	validHello := hello.Kind == kindHello && hello.Version == protocolVersion && hello.Node.ID != 0
	if err != nil || !validHello {
		_ = writeFrame(conn,
			frameHeader{Kind: kindAnswer, Error: fmt.Sprintf("expected a hello of version %d", protocolVersion)},
			nil)
		conn.Close()
		return
	}
	conn.SetReadDeadline(time.Time{})
	c := &client{conn: conn, node: hello.Node, self: hello.From, observer: hello.Observe,
		wake: make(chan struct{}, 1), read: make(chan struct{})}
	if !h.add(c, hello.Seq, hello.Devices) {
		conn.Close()
		return
	}
	h.running.Go(func() { c.writer(max(h.token, writeLimit)) })
	for {
		f, body, err := readFrame(r)
		if err != nil || !h.handle(c, f, body) {
			break
		}
	}
	close(c.read)
	// This does nothing for a client that was dropped earlier. That one may have yet to read the reason, so its writer
	// closes the connection.
	h.remove(c)
}

// add takes a client in, and returns false if the hub is closed. A node that was not there makes a new ring. seq and
// devices are the ring number and the quorum devices that the client knows from an earlier hub.
func (h *hub) add(c *client, seq uint64, devices []Device) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return false
	}
	c.heardAt = time.Now()
	known := c.observer || h.present(c.node.ID)
	// A client of an earlier hub may know a higher ring number. The numbers must keep growing, so a new ring follows.
	hubIsBehind := seq > h.seq
	h.seq = max(h.seq, seq)
	others := slices.Clone(h.clients)
	h.clients = append(h.clients, c)
	if !c.observer {
		h.adopt(c.node.ID, devices)
	}
	if !known || hubIsBehind {
		h.seq++
	}
	c.node.Since, c.node.At = h.seq, c.heardAt.Unix()
	for _, o := range others { // A node has been present since its first process connected.
		if o.node.ID == c.node.ID && !o.observer {
			c.node.Since, c.node.At = o.node.Since, o.node.At
		}
	}
	if !known || hubIsBehind {
		for _, o := range others {
			o.put(frameHeader{Kind: kindRing, Ring: h.ring(), Nodes: h.nodes(), Devices: h.deviceList()}, nil)
		}
	}
	c.put(frameHeader{Kind: kindWelcome, Ring: h.ring(), Nodes: h.nodes(), Devices: h.deviceList(),
		TokenMS: h.token.Milliseconds()}, nil)
	return true
}

// remove lets a client go.
func (h *hub) remove(c *client) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if slices.Contains(h.clients, c) {
		c.end()
		if !h.closed {
			h.drop([]*client{c})
		}
	}
}

// drop removes clients together, and takes them out of their groups. If a node has no client left, the ring changes,
// and its members are reported as failed. h.mu is held.
func (h *hub) drop(gone []*client) {
	before := len(h.nodes())
	h.clients = slices.DeleteFunc(h.clients, func(c *client) bool { return slices.Contains(gone, c) })
	if nodes := h.nodes(); len(nodes) != before {
		h.seq++
		h.devices = slices.DeleteFunc(h.devices, func(d *hubDevice) bool {
			return !slices.ContainsFunc(nodes, func(n Node) bool { return n.ID == d.Node })
		})
		h.toAll(frameHeader{Kind: kindRing, Ring: h.ring(), Nodes: nodes, Devices: h.deviceList()})
	}
	for _, c := range gone {
		reason := Died
		switch {
		case c.bye:
			reason = Left
		case !h.present(c.node.ID):
			reason = Failed
		}
		for _, m := range c.members {
			h.leave(m, reason)
		}
	}
}

// present reports whether a node has a client that is not an observer. h.mu is held.
func (h *hub) present(node uint32) bool {
	return slices.ContainsFunc(h.clients, func(c *client) bool { return c.node.ID == node && !c.observer })
}

// nodes returns the nodes that are present, sorted by ID. h.mu is held.
func (h *hub) nodes() []Node {
	var out []Node
	for _, c := range h.clients {
		if !c.observer && !slices.ContainsFunc(out, func(n Node) bool { return n.ID == c.node.ID }) {
			out = append(out, c.node)
		}
	}
	slices.SortFunc(out, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// ring returns the ID of the ring. As in corosync, that is its lowest node and its number. h.mu is held.
func (h *hub) ring() RingID {
	n := h.nodes()
	if len(n) == 0 {
		return RingID{Seq: h.seq}
	}
	return RingID{Node: n[0].ID, Seq: h.seq}
}

// toAll sends a frame to all clients. h.mu is held.
func (h *hub) toAll(f frameHeader) {
	for _, c := range h.clients {
		c.put(f, nil)
	}
}

// toGroup sends a frame to the members of a group. leaver, unless it is nil, has just left the group and gets the
// frame too. h.mu is held.
func (h *hub) toGroup(name string, f frameHeader, body []byte, leaver *client) {
	for _, c := range h.clients {
		if c == leaver || slices.ContainsFunc(c.members, func(m membership) bool { return m.group == name }) {
			c.put(f, body)
		}
	}
}

// handle does what a client asks for. It returns false if the connection must end.
func (h *hub) handle(c *client, f frameHeader, body []byte) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed || !slices.Contains(h.clients, c) {
		return false // dropped
	}
	c.heardAt = time.Now()
	m := membership{f.Group, f.From}
	in := slices.Contains(c.members, m)
	switch f.Kind {
	case kindJoin:
		mayJoin := !c.observer && f.Group != "" && f.From.Node == c.node.ID
		alreadyMember := in || slices.Contains(h.groups[f.Group], f.From)
		if !mayJoin || alreadyMember {
			return false
		}
		c.members = append(c.members, m)
		list := append(h.groups[f.Group], f.From)
		slices.SortFunc(list, func(a, b Member) int {
			return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Instance, b.Instance))
		})
		h.groups[f.Group] = list
		reason := Joined
		if f.Merge {
			reason = Merged
		}
		h.view(f.Group, frameHeader{Joined: []Change{{f.From, reason}}}, nil)
	case kindLeave:
		if !in {
			return false
		}
		h.leave(m, Left)
	case kindSend:
		if !in {
			return false
		}
		h.toGroup(f.Group, frameHeader{Kind: kindMessage, Group: f.Group, From: f.From}, body, nil)
	case kindDevice:
		if c.observer {
			return false
		}
		c.put(frameHeader{Kind: kindAnswer, ID: f.ID, Error: h.handleDeviceRequest(c, f)}, nil)
	case kindBye:
		c.bye = true
		return false
	case kindKill:
		// The error stays only if the node has no client. Bus.Kill adds ErrNoNode to its text.
		answer := frameHeader{Kind: kindAnswer, ID: f.ID, Error: fmt.Sprintf("node %d", f.Target)}
		var killed []*client
		for _, o := range h.clients {
			if o.node.ID == f.Target {
				answer.Error = ""
				o.put(frameHeader{Kind: kindKilled}, nil)
				killed = append(killed, o)
			}
		}
		c.put(answer, nil) // c may be among the killed, so its answer is queued before they are finished.
		for _, o := range killed {
			o.finish()
		}
		h.drop(killed)
	default:
		return f.Kind == kindPong // A pong needs no answer; any other kind is a protocol error.
	}
	return true
}

// leave takes a member out of its group. h.mu is held.
func (h *hub) leave(m membership, reason Reason) {
	all := h.groups[m.group]
	i := slices.Index(all, m.Member)
	if i < 0 {
		return
	}
	h.groups[m.group] = slices.Delete(slices.Clone(all), i, i+1)
	var owner *client
	for _, c := range h.clients {
		if i := slices.Index(c.members, m); i >= 0 {
			c.members = slices.Delete(c.members, i, i+1)
			owner = c
		}
	}
	h.view(m.group, frameHeader{Left: []Change{{m.Member, reason}}}, owner)
}

// view completes f with the present members of a group, and sends it as toGroup does. h.mu is held.
func (h *hub) view(name string, f frameHeader, leaver *client) {
	f.Kind, f.Group, f.Ring, f.Members = kindView, name, h.ring(), slices.Clone(h.groups[name])
	h.toGroup(name, f, nil, leaver)
}

// put queues a frame for a client; one that does not read is dropped.
func (c *client) put(h frameHeader, body []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	if h.Kind == kindPing {
		// A ping overtakes everything but the welcome. Otherwise a client that reads
		// slowly would answer late, and count as stopped.
		at := 0
		if len(c.out) > 0 && c.out[0].h.Kind == kindWelcome {
			at = 1
		}
		c.out = slices.Insert(c.out, at, frame{h, body})
	} else {
		c.out = append(c.out, frame{h, body})
	}
	c.queued += len(body)
	if c.queued > maxQueue {
		c.closed = true
		c.conn.Close()
	}
	nudge(c.wake)
}

// finish ends the client when what is queued is written.
func (c *client) finish() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	nudge(c.wake)
}

// end ends the client at once.
func (c *client) end() {
	c.finish()
	c.conn.Close()
}

// endAfterWriteError ends a client after a failed write. If the client has closed its socket, its remaining frames are
// read first, within limit. They may include kindBye, without which it would be reported as failed.
func (c *client) endAfterWriteError(err error, limit time.Duration) {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		c.finish()
		c.conn.SetReadDeadline(time.Now().Add(limit))
		<-c.read
	}
	c.end()
}

// writeBatch is how many frames are taken off the queue at once: a ping may
// come before the next ones.
const writeBatch = 64

// writer writes what is queued, each frame within limit.
func (c *client) writer(limit time.Duration) {
	w := bufio.NewWriter(c.conn)
	for range c.wake {
		for {
			c.mu.Lock()
			n := min(len(c.out), writeBatch)
			out, closed := c.out[:n:n], c.closed
			c.out = c.out[n:]
			if len(c.out) == 0 {
				c.out = nil // This lets the garbage collector free the frames.
			}
			c.mu.Unlock()
			if len(out) == 0 {
				if closed {
					c.conn.Close()
					return
				}
				break
			}
			for _, f := range out {
				c.conn.SetWriteDeadline(time.Now().Add(limit))
				if err := writeFrame(w, f.h, f.body); err != nil {
					c.endAfterWriteError(err, limit)
					return
				}
				c.mu.Lock()
				c.queued -= len(f.body)
				c.mu.Unlock()
			}
			if err := w.Flush(); err != nil {
				c.endAfterWriteError(err, limit)
				return
			}
		}
	}
}
