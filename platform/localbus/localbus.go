//go:build linux

// Package localbus carries the embedded cluster engine: several processes on one machine, each with the identity of a
// node, that see each other and send messages to groups in one order. It is for experiments, demonstrations and tests,
// and for a single node without corosync. It never leaves the machine: the only socket is a unix one, for its owner
// alone.
//
// One of the processes is the hub. It holds a lock file and orders all messages. When it ends, another process takes
// the lock, and the rest connect to that one. Messages may be lost in that change. So each process sees it as a brief
// partition in which it was alone: all others are reported as failed, and then as merged. The users of the bus then
// agree on their replicated state again.
//
// A node is a member as long as one process with its identity is connected. A process that ends without Close has
// died; if it was the last one of its node, the node has failed. A node has also failed if all its processes are
// stopped (SIGSTOP) for the token timeout, "a token". When they continue, they see the same partition as after a
// change of the hub. A stopped hub keeps its lock, so the others lose the engine, as if corosync had ended.
package localbus

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/transport"
)

var (
	// ErrLost means that there was no hub for Config.Takeover, or the node was killed.
	ErrLost = errors.New("the local engine is gone")
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("closed")
	// ErrNotJoined means that the group was not joined, or left.
	ErrNotJoined = errors.New("not a member of the group")
	// ErrJoined means that the group was joined before.
	ErrJoined = errors.New("already a member of the group")
	// ErrTooBig means that a message exceeds MaxMessage.
	ErrTooBig = errors.New("message too big")
	// ErrNoNode means that no such node is there.
	ErrNoNode = errors.New("no such node")
	// ErrTimeout means that the hub did not answer within the limit.
	ErrTimeout = errors.New("no answer from the hub")
)

const (
	// MaxMessage is the most bytes of one message.
	MaxMessage = 64 << 20
	// DefaultTakeover is how long members wait for a new hub: a lock changes
	// hands within milliseconds, a loaded machine needs more.
	DefaultTakeover = 10 * time.Second

	// retryPause is the pause between two looks for a hub.
	retryPause = 10 * time.Millisecond
	// maxQueue is how many bytes may wait for one client before the hub drops
	// it, or for its own reader before a client gives up.
	maxQueue = 256 << 20
	// writeLimit bounds one write: a stopped process must not stop the others.
	writeLimit = 5 * time.Second
	// DefaultToken is how long a process may be silent before it counts as stopped. It is the default of cman(5).
	DefaultToken = 10 * time.Second
	// minToken is the shortest token, because a busy machine can keep a process waiting for a second.
	minToken = 2 * time.Second
	// pingsPerToken is how often in that time the hub asks for a sign of life.
	pingsPerToken = 5

	lockName   = "hub.lock"
	socketName = "hub.sock"
)

// Node is the identity of a node.
type Node struct {
	ID   uint32 `json:"id"`
	Name string `json:"name,omitempty"`
	// Since is the number of the ring in which the node joined, and At is the time of that in Unix seconds, as the hub
	// of that time saw it. They have a meaning only in a Ring event, and 0 means unknown.
	Since uint64 `json:"since,omitempty"`
	At    int64  `json:"at,omitempty"`
}

// Member is a process in a group. Instance distinguishes the processes and joins of one node.
type Member struct {
	Node     uint32 `json:"node"`
	Instance uint32 `json:"instance"`
}

// RingID names a membership: the lowest node and a number that grows.
type RingID struct {
	Node uint32 `json:"node"`
	Seq  uint64 `json:"seq"`
}

// Reason is why a member came or went.
type Reason int

// The reasons.
const (
	Joined Reason = iota + 1 // came by Join
	Merged                   // came back after the hub changed
	Left                     // went by Leave or Close
	Died                     // its process ended
	Failed                   // its node ended
)

// Change is a member that came or went.
type Change struct {
	Member
	Reason Reason `json:"reason"`
}

// Event is one of Ring, View, Message and Devices.
type Event interface{ busEvent() }

// Ring is a change of the nodes. The first event is one.
type Ring struct {
	ID    RingID
	Nodes []Node // sorted by id
	// Devices are the quorum devices of the nodes, as in an event of that name.
	Devices []Device
	// NewHub is true if the other nodes were lost together with the hub, and those in Nodes were found again.
	NewHub bool
}

// View is a change of a group. Transitional says that the next view follows
// at once.
type View struct {
	Group        string
	Ring         RingID
	Members      []Member // sorted
	Joined, Left []Change
	Transitional bool
}

// Message is a message to a group.
type Message struct {
	Group   string
	From    Member
	Payload []byte
}

// Devices are the quorum devices of all nodes, after one has changed.
type Devices []Device

func (Devices) busEvent() {}
func (Ring) busEvent()    {}
func (View) busEvent()    {}
func (Message) busEvent() {}

// Config says where the bus is and who this process is.
type Config struct {
	// Dir holds the socket and the lock file. It is made with mode 0700 if it
	// is missing.
	Dir string
	// Node is the node this process belongs to. ID 1 or more.
	Node Node
	// Observe makes the process a passive observer. It does not make its node a member,
	// joins no group, and never becomes the hub. Without a hub, Open fails at once.
	Observe bool
	// Takeover is how long to wait for a hub; 0 means DefaultTakeover.
	Takeover time.Duration
	// Token is how long a process may be silent before it counts as stopped: the hub then drops a client, and clients
	// drop the hub. All processes use the hub's value. 0 means DefaultToken, and the least is 2 s.
	Token time.Duration
}

// Bus is a connection of a process. Methods are safe for concurrent use,
// except that Next has one caller at a time.
type Bus struct {
	cfg  Config
	self Member        // names this connection to a hub in this process
	done chan struct{} // closed when err is set
	// reading waits for the goroutine that runs read.
	reading sync.WaitGroup

	mu     sync.Mutex
	conn   net.Conn // nil while there is no hub
	hub    *hub     // nil unless this process is the hub
	groups []*group
	ring   RingID
	// token is that of the hub. After Open, only the goroutine of read changes it, and so may read it without mu.
	token time.Duration
	err   error
	// closing is set by Close before it says goodbye. The hub then hangs up, and that is no reason to reconnect.
	closing bool
	// events wait for Next, and queued is the size of their payloads in bytes. ready wakes Next.
	events []Event
	queued int
	ready  chan struct{}
	// devices are the quorum devices that the hub has reported last.
	devices []Device
	// calls has a channel for each request that waits for the hub's answer, by ID. lastCall is the newest ID.
	calls    map[uint64]chan frameHeader
	lastCall uint64
}

// group is a group that was joined.
type group struct {
	name    string
	self    Member
	members []Member
	joined  bool // the hub has confirmed the join
	leaving bool
	// unconfirmed are messages that were sent and did not come back yet.
	unconfirmed [][]byte
}

// instances gives each membership of this process a name of its own.
var instances atomic.Uint32

// newInstance is the process id and a counter above it: pids have 22 bits
// (PID_MAX_LIMIT of the kernel's threads.h).
func newInstance() uint32 { return instances.Add(1)<<22 | uint32(os.Getpid()) }

// Open connects to the hub, or becomes it.
func Open(ctx context.Context, cfg Config) (*Bus, error) {
	if cfg.Node.ID == 0 {
		return nil, fmt.Errorf("node id 0: %w", ErrNoNode)
	}
	if cfg.Takeover <= 0 {
		cfg.Takeover = DefaultTakeover
	}
	if cfg.Token <= 0 {
		cfg.Token = DefaultToken
	}
	cfg.Token = max(cfg.Token, minToken)
	if !cfg.Observe {
		if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
			return nil, err
		}
	}
	b := &Bus{
		cfg: cfg, self: Member{cfg.Node.ID, newInstance()}, done: make(chan struct{}), ready: make(chan struct{}, 1),
		calls: map[uint64]chan frameHeader{},
	}
	ctx, cancel := context.WithTimeout(ctx, cfg.Takeover)
	defer cancel()
	conn, h, err := b.connect(ctx)
	if err != nil {
		return nil, fmt.Errorf("open the local engine in %s: %w", cfg.Dir, err)
	}
	const newHub = false
	b.follow(conn, h, newHub)
	b.reading.Go(func() { b.read(conn) })
	return b, nil
}

// Host makes this process the hub in dir until stop is called, without being a node. Then the end of any node leaves
// the others undisturbed. token is as in Config.
func Host(dir string, token time.Duration) (stop func(), err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	b := &Bus{cfg: Config{Dir: dir, Token: max(token, minToken)}}
	b.tryBecomeHub()
	if b.hub == nil {
		return nil, fmt.Errorf("cannot become the hub of the local engine in %s", dir)
	}
	return b.hub.stop, nil
}

// Unplug disconnects all processes of a node from the hub in dir at once, so the others see the node fail. If its
// processes were killed one by one, the others would first see some of them die. The case of the name is ignored.
func Unplug(ctx context.Context, dir, name string) error {
	b, err := Open(ctx, Config{Dir: dir, Node: Node{ID: math.MaxUint32}, Observe: true})
	if err != nil {
		return err
	}
	defer b.Close()
	first, err := b.Next(ctx)
	if err != nil {
		return err
	}
	for _, n := range first.(Ring).Nodes {
		if strings.EqualFold(n.Name, name) {
			return b.Kill(ctx, n.ID)
		}
	}
	return fmt.Errorf("%s: %w", name, ErrNoNode)
}

// follow starts to use the hub that sent the welcome h. b.mu is held, or b is not shared yet.
func (b *Bus) follow(conn net.Conn, h frameHeader, newHub bool) {
	b.conn, b.ring, b.devices = conn, h.Ring, h.Devices
	b.token = time.Duration(h.TokenMS) * time.Millisecond
	if b.token <= 0 {
		b.token = DefaultToken
	}
	b.event(Ring{ID: h.Ring, Nodes: h.Nodes, Devices: h.Devices, NewHub: newHub})
}

// connect finds a hub or becomes it, until ctx ends.
func (b *Bus) connect(ctx context.Context) (net.Conn, frameHeader, error) {
	for {
		conn, welcome, err := b.attempt(ctx)
		final := errors.Is(err, ErrProtocol) || errors.Is(err, os.ErrPermission) || b.cfg.Observe
		if err == nil || final {
			return conn, welcome, err
		}
		b.tryBecomeHub()
		select {
		case <-ctx.Done():
			return nil, frameHeader{}, err
		case <-b.done:
			return nil, frameHeader{}, ErrClosed
		case <-time.After(retryPause):
		}
	}
}

// attempt makes one connection.
func (b *Bus) attempt(ctx context.Context) (net.Conn, frameHeader, error) {
	b.mu.Lock()
	last, devices := b.ring, b.ownDevices()
	b.mu.Unlock()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "unix", filepath.Join(b.cfg.Dir, socketName))
	if err != nil {
		return nil, frameHeader{}, err
	}
	if !peerAllowed(conn) {
		// Whoever decides the order of messages decides what root starts and fences.
		conn.Close()
		return nil, frameHeader{}, fmt.Errorf("the hub belongs to another user: %w", os.ErrPermission)
	}
	limit := time.Now().Add(b.cfg.Token)
	if t, set := ctx.Deadline(); set && t.Before(limit) {
		limit = t
	}
	conn.SetDeadline(limit)
	err = writeFrame(conn,
		frameHeader{Kind: kindHello, Version: protocolVersion, Node: b.cfg.Node, From: b.self, Seq: last.Seq,
			Devices: devices, Observe: b.cfg.Observe}, nil)
	var h frameHeader
	if err == nil {
		h, _, err = readFrame(conn)
	}
	if err == nil && h.Kind != kindWelcome {
		err = fmt.Errorf("%q instead of a welcome %s: %w", h.Kind, h.Error, ErrProtocol)
	}
	if err != nil {
		conn.Close()
		return nil, frameHeader{}, err
	}
	conn.SetDeadline(time.Time{})
	return conn, h, nil
}

// tryBecomeHub makes this process the hub if nobody is.
func (b *Bus) tryBecomeHub() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.hub != nil || b.err != nil {
		return
	}
	lock, err := os.OpenFile(filepath.Join(b.cfg.Dir, lockName), os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return
	}
	if unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
		b.hub, _ = startHub(b.cfg.Dir, lock, b.cfg.Token) // without one, connect tries again
	}
	if b.hub == nil {
		lock.Close() // Another process is the hub, or is about to be.
	}
}

// read handles the frames of a hub, and reconnects when that hub is gone. It returns when the bus fails or is closed.
func (b *Bus) read(conn net.Conn) {
	for conn != nil {
		err := b.frames(conn)
		conn.Close()
		if errors.Is(err, ErrLost) || errors.Is(err, ErrProtocol) {
			b.fail(err)
			return
		}
		conn = b.reconnect()
	}
}

// frames handles what comes from one hub.
func (b *Bus) frames(conn net.Conn) error {
	r := bufio.NewReaderSize(conn, 1<<16)
	for {
		if err := b.await(conn, r); err != nil {
			return err
		}
		h, body, err := readFrame(r)
		if err != nil {
			return err
		}
		b.mu.Lock()
		err = b.frame(h, body)
		b.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

// await waits up to a token for the first byte of a frame, and then allows another token for the rest. If the deadline
// has passed long ago, this process was stopped and the hub need not have been silent. So it waits again.
func (b *Bus) await(conn net.Conn, r *bufio.Reader) error {
	for {
		limit := time.Now().Add(b.token)
		conn.SetReadDeadline(limit)
		_, err := r.Peek(1)
		if errors.Is(err, os.ErrDeadlineExceeded) && time.Since(limit) > b.token/4 {
			continue
		}
		conn.SetReadDeadline(time.Now().Add(b.token))
		return err
	}
}

// frame handles one frame from the hub. b.mu is held.
func (b *Bus) frame(h frameHeader, body []byte) error {
	switch h.Kind {
	case kindPing:
		b.post(frameHeader{Kind: kindPong}, nil)
	case kindKilled:
		return fmt.Errorf("node killed: %w", ErrLost)
	case kindAnswer:
		if answer := b.calls[h.ID]; answer != nil {
			answer <- h // This cannot block: the channel has room for one answer, and gets no second.
			delete(b.calls, h.ID)
		}
	case kindRing:
		b.ring, b.devices = h.Ring, h.Devices
		b.event(Ring{ID: h.Ring, Nodes: h.Nodes, Devices: h.Devices})
	case kindDevices:
		b.devices = h.Devices
		b.event(Devices(h.Devices))
	case kindView:
		g := b.group(h.Group)
		if g == nil {
			return nil
		}
		ownJoin := slices.ContainsFunc(h.Joined, func(c Change) bool { return c.Member == g.self })
		v := View{Group: h.Group, Ring: h.Ring, Members: h.Members, Joined: h.Joined, Left: h.Left}
		// A second join of this process is the one that reconnect has sent to a new hub.
		if ownJoin && g.joined {
			b.merge(g, v)
			return nil
		}
		if !ownJoin && !g.joined { // The view is from before this process has joined.
			return nil
		}
		g.joined, g.members = true, h.Members
		b.event(v)
		if !slices.Contains(h.Members, g.self) { // This view confirms a Leave.
			b.groups = slices.DeleteFunc(b.groups, func(o *group) bool { return o == g })
		}
	case kindMessage:
		g := b.group(h.Group)
		if g == nil || !g.joined {
			return nil
		}
		if h.From == g.self && len(g.unconfirmed) > 0 { // The hub keeps the order, so this is the oldest.
			g.unconfirmed = g.unconfirmed[1:]
		}
		b.event(Message{Group: h.Group, From: h.From, Payload: body})
	}
	if b.queued > maxQueue {
		return fmt.Errorf("events were not read: %w", ErrLost)
	}
	return nil
}

// merge reports that the others were lost with the hub, and found again.
func (b *Bus) merge(g *group, now View) {
	left := g.others(Failed)
	g.members = now.Members
	joined := g.others(Merged)
	if len(left) > 0 {
		b.event(
			View{Group: g.name, Ring: now.Ring, Members: []Member{g.self}, Left: left, Transitional: len(joined) > 0})
	}
	if len(joined) > 0 {
		b.event(View{Group: g.name, Ring: now.Ring, Members: now.Members, Joined: joined})
	}
}

// others returns a change for each member except this process.
func (g *group) others(why Reason) (out []Change) {
	for _, m := range g.members {
		if m != g.self {
			out = append(out, Change{m, why})
		}
	}
	return out
}

// reconnect finds the next hub and joins the groups again; nil if there is
// none.
func (b *Bus) reconnect() net.Conn {
	b.mu.Lock()
	b.conn = nil
	b.dropCalls()
	if b.err != nil || b.closing {
		b.mu.Unlock()
		return nil
	}
	// The old hub may have delivered an unconfirmed message to some of the others, so sending it again could deliver
	// it twice. Deliver it only to this process, which is alone until it has joined the next hub.
	for _, g := range b.groups {
		for _, m := range g.unconfirmed {
			if g.joined {
				b.event(Message{Group: g.name, From: g.self, Payload: m})
			}
		}
		g.unconfirmed = nil
	}
	b.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), b.cfg.Takeover)
	defer cancel()
	conn, h, err := b.connect(ctx)
	if err != nil {
		b.fail(fmt.Errorf("%w (%v)", ErrLost, err))
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil || b.closing {
		conn.Close()
		return nil
	}
	const newHub = true
	b.follow(conn, h, newHub)
	for _, g := range slices.Clone(b.groups) {
		if g.leaving {
			// It left the old hub, which is gone: nobody else is there to know.
			b.event(View{Group: g.name, Ring: h.Ring, Left: append([]Change{{g.self, Left}}, g.others(Failed)...)})
			b.groups = slices.DeleteFunc(b.groups, func(o *group) bool { return o == g })
			continue
		}
		b.post(frameHeader{Kind: kindJoin, Group: g.name, From: g.self, Merge: g.joined}, nil)
		for _, m := range g.unconfirmed { // Send has queued these while there was no hub.
			b.post(frameHeader{Kind: kindSend, Group: g.name, From: g.self}, m)
		}
	}
	return conn
}

// post writes a frame to the hub; b.mu is held, so frames keep their order. A
// write that fails is the end of the hub, which read sees too.
func (b *Bus) post(h frameHeader, body []byte) {
	if b.conn == nil {
		return
	}
	b.conn.SetWriteDeadline(time.Now().Add(max(b.token, writeLimit)))
	if err := writeFrame(b.conn, h, body); err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			b.conn.Close()
		}
		b.conn = nil // The socket stays open after other errors, so that read gets the last frames.
	}
}

func (b *Bus) group(name string) *group {
	for _, g := range b.groups {
		if g.name == name {
			return g
		}
	}
	return nil
}

// event queues an event for Next; b.mu is held.
func (b *Bus) event(ev Event) {
	b.events = append(b.events, ev)
	if m, is := ev.(Message); is {
		b.queued += len(m.Payload)
	}
	nudge(b.ready)
}

// nudge wakes whoever waits on c, which has room for one. It does not wait.
func nudge(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// fail ends the bus once.
func (b *Bus) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return
	}
	b.err = err
	close(b.done)
	if b.conn != nil {
		b.conn.Close()
	}
}

// Join enters a group and returns this process's name in it.
func (b *Bus) Join(name string) (Member, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.err != nil:
		return Member{}, b.err
	case b.group(name) != nil:
		return Member{}, fmt.Errorf("join %s: %w", name, ErrJoined)
	}
	g := &group{name: name, self: Member{b.cfg.Node.ID, newInstance()}}
	b.groups = append(b.groups, g)
	b.post(frameHeader{Kind: kindJoin, Group: name, From: g.self}, nil)
	return g.self, nil
}

// Leave leaves a group. The view without this process is the group's last
// event.
func (b *Bus) Leave(name string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	g := b.group(name)
	switch {
	case b.err != nil:
		return b.err
	case g == nil || g.leaving:
		return fmt.Errorf("leave %s: %w", name, ErrNotJoined)
	}
	g.leaving = true
	b.post(frameHeader{Kind: kindLeave, Group: name, From: g.self}, nil)
	return nil
}

// Send sends a message to a group. The payload must not be changed afterwards.
func (b *Bus) Send(name string, payload []byte) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	g := b.group(name)
	switch {
	case b.err != nil:
		return b.err
	case g == nil || g.leaving:
		return fmt.Errorf("send to %s: %w", name, ErrNotJoined)
	case len(payload) > MaxMessage:
		return fmt.Errorf("send %d bytes: %w", len(payload), ErrTooBig)
	}
	g.unconfirmed = append(g.unconfirmed, payload)
	b.post(frameHeader{Kind: kindSend, Group: name, From: g.self}, payload)
	return nil
}

// Kill ends all processes' connections of a node; they get ErrLost, the others
// see the node fail.
func (b *Bus) Kill(ctx context.Context, node uint32) error {
	a, err := b.call(ctx, frameHeader{Kind: kindKill, Target: node})
	switch {
	case errors.Is(err, errHubGone), errors.Is(err, ErrTimeout):
		return fmt.Errorf("kill node %d: %w", node, ErrTimeout)
	case err != nil:
		return err
	case a.Error != "":
		return fmt.Errorf("%s: %w", a.Error, ErrNoNode)
	}
	return nil
}

// Err returns why the bus failed, or nil while it works.
func (b *Bus) Err() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// IsHub reports whether this process is the hub.
func (b *Bus) IsHub() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hub != nil
}

// Next waits for the next event. What came before the end is still delivered.
func (b *Bus) Next(ctx context.Context) (Event, error) {
	for {
		b.mu.Lock()
		if len(b.events) > 0 {
			ev := b.events[0]
			b.events[0] = nil
			b.events = b.events[1:]
			if m, is := ev.(Message); is {
				b.queued -= len(m.Payload)
			}
			b.mu.Unlock()
			return ev, nil
		}
		err := b.err
		b.mu.Unlock()
		if err != nil {
			return nil, err
		}
		select {
		case <-b.ready:
		case <-b.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Close leaves everything in order. If this process is the hub, another takes
// over. The error is always nil.
func (b *Bus) Close() error {
	b.mu.Lock()
	h, alive := b.hub, b.err == nil
	b.closing = true
	if alive {
		b.post(frameHeader{Kind: kindBye}, nil)
	}
	b.mu.Unlock()
	if h != nil && alive {
		h.closeLocalClient(b.self) // The hub stops next, and might not read the kindBye before that.
	}
	b.fail(ErrClosed)
	b.end()
	return nil
}

// Abandon drops the connection abruptly, as if the process had died.
func (b *Bus) Abandon() {
	b.mu.Lock()
	h := b.hub
	b.mu.Unlock()
	if h != nil { // The hub ends first, or it would report the end of this client to the others.
		h.close((*client).end)
	}
	b.fail(ErrClosed)
	b.end()
}

// end waits for read to return, and stops the hub if this process is the hub.
func (b *Bus) end() {
	b.reading.Wait()
	b.mu.Lock()
	h := b.hub
	b.hub = nil
	b.mu.Unlock()
	if h != nil {
		h.stop()
	}
}

// peerAllowed reports whether the other side of a unix socket may be here: the
// same user, or root.
func peerAllowed(c net.Conn) bool {
	uid, known := transport.PeerUID(c)
	trusted := uid == 0 || uid == os.Geteuid()
	return known && trusted
}
