//go:build linux

// This file implements cluster.Engine without corosync, for several nodes on one machine: the demo and the tests.
// Their processes meet at a unix socket (package localbus). One of them, the "hub", puts all messages into one order,
// and another takes over if it ends. Each process counts the votes itself.

package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform/localbus"
)

// LocalConfig describes the embedded engine. All processes of the machine use the same values, except for Node and
// Observe.
type LocalConfig struct {
	// Dir holds the socket, for instance /run/haobox/local.
	Dir string
	// Cluster is the cluster's name, Version that of its configuration.
	Cluster string
	Version int
	// Node is the node this process belongs to; it is one of Nodes.
	Node cluster.NodeID
	// Nodes are all of the configuration, with their votes; 0 votes means 1.
	Nodes   []LocalNode
	TwoNode bool
	// Observe connects without making the node a member.
	Observe bool
	// Token is the time after which a stopped process counts as gone; 0 means 10 s.
	Token time.Duration
	// DeviceVotes are those of a quorum device; 0 means that none may be
	// registered. DeviceTimeout is how long it lives after a poll, 0 for 10 s, the
	// default of quorum.device.timeout. Expected are the expected votes of the
	// cluster; 0 means those of the nodes.
	DeviceVotes   int
	DeviceTimeout time.Duration
	Expected      int
}

// LocalNode is a node of the embedded engine.
type LocalNode struct {
	cluster.Node
	Votes int
}

// localEngine is an engine on the local bus.
type localEngine struct {
	cfg   LocalConfig
	local cluster.Node
	bus   *localbus.Bus
	watches
	workers sync.WaitGroup
	cancel  context.CancelFunc

	mu     sync.Mutex
	groups []*busGroup
	// nodes are those of the last ring.
	nodes []localbus.Node
	// devices are the quorum devices as of the last event.
	devices []localbus.Device
	err     error
}

// defaultDeviceTimeout is that of quorum.device.timeout (votequorum(5)).
const defaultDeviceTimeout = 10 * time.Second

// OpenLocal connects to the embedded engine, or starts it in this process.
func OpenLocal(ctx context.Context, cfg LocalConfig) (cluster.Engine, error) {
	i := slices.IndexFunc(cfg.Nodes, func(n LocalNode) bool { return n.ID == cfg.Node })
	if i < 0 {
		return nil, fmt.Errorf("open the local engine as node %d: %w", cfg.Node, cluster.ErrNotMember)
	}
	if cfg.DeviceTimeout <= 0 {
		cfg.DeviceTimeout = defaultDeviceTimeout
	}
	local := cfg.Nodes[i].Node
	bus, err := localbus.Open(ctx,
		localbus.Config{
			Dir: cfg.Dir, Observe: cfg.Observe, Token: cfg.Token,
			Node: localbus.Node{ID: uint32(local.ID), Name: local.Name},
		})
	switch {
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("%w (%v)", cluster.ErrDenied, err)
	case err != nil:
		return nil, fmt.Errorf("%w (%v)", cluster.ErrNotRunning, err)
	}
	e := &localEngine{cfg: cfg, local: local, bus: bus}
	ev, err := bus.Next(ctx) // The first event is always the present ring.
	if err != nil {
		bus.Close()
		return nil, translateLocal(err)
	}
	e.publishRing(ev.(localbus.Ring))
	var run context.Context
	run, e.cancel = context.WithCancel(context.Background())
	e.workers.Go(func() { e.run(run) })
	return e, nil
}

// translateLocal turns an error of the bus into one of package cluster. An unknown one means that the engine is lost.
func translateLocal(err error) error {
	is := func(target error) bool { return errors.Is(err, target) }
	switch {
	case err == nil:
		return nil
	case is(localbus.ErrNotJoined), is(localbus.ErrClosed):
		return fmt.Errorf("%w (%v)", cluster.ErrNotJoined, err)
	case is(localbus.ErrJoined), is(localbus.ErrOtherDevice):
		return fmt.Errorf("%w (%v)", cluster.ErrRefused, err)
	case is(localbus.ErrTooBig):
		return fmt.Errorf("%w (%v)", cluster.ErrTooBig, err)
	case is(localbus.ErrWrongRing):
		return fmt.Errorf("%w (%v)", cluster.ErrWrongRing, err)
	case is(localbus.ErrNoNode), is(localbus.ErrNoDevice):
		return fmt.Errorf("%w (%v)", cluster.ErrNotMember, err)
	}
	return asLost(err)
}

// busGroup is a membership in a group.
type busGroup struct {
	e       *localEngine
	name    string
	self    cluster.Member
	deliver func(cluster.Event)
}

// run delivers all events until the bus ends. ctx ends with Close, after which nothing is delivered.
func (e *localEngine) run(ctx context.Context) {
	for {
		ev, err := e.bus.Next(ctx)
		if err != nil {
			lost := ctx.Err() == nil
			e.shutDown(translateLocal(err), lost)
			return
		}
		if ctx.Err() != nil { // Next returns the queued events first, and then an error.
			continue
		}
		switch ev := ev.(type) {
		case localbus.Ring:
			e.publishRing(ev)
		case localbus.Devices:
			e.mu.Lock()
			e.devices = ev
			e.mu.Unlock()
			e.recount()
		case localbus.View:
			e.deliverView(ev)
		case localbus.Message:
			if g := e.group(ev.Group); g != nil {
				g.deliver(cluster.Message{Group: ev.Group, From: localMember(ev.From), Payload: ev.Payload})
			}
		}
	}
}

// shutDown ends all groups and watches with err. If lost is true, each gets cluster.Lost first.
func (e *localEngine) shutDown(err error, lost bool) {
	e.mu.Lock()
	e.err = err
	groups := e.groups
	e.groups = nil
	e.mu.Unlock()
	if lost {
		for _, g := range groups {
			g.deliver(cluster.Lost{Err: err})
		}
	}
	e.watches.end(err, lost)
}

// deliverView gives a view to its group. If this process has left, the engine forgets the group first.
func (e *localEngine) deliverView(ev localbus.View) {
	g := e.group(ev.Group)
	if g == nil {
		return
	}
	v := cluster.View{
		Group: ev.Group, Ring: localRing(ev.Ring), Joined: localChanges(ev.Joined),
		Left: localChanges(ev.Left), Transitional: ev.Transitional,
	}
	for _, m := range ev.Members {
		v.Members = append(v.Members, localMember(m))
	}
	if !v.Has(g.self) {
		e.mu.Lock()
		e.groups = slices.DeleteFunc(e.groups, func(o *busGroup) bool { return o == g })
		e.mu.Unlock()
	}
	g.deliver(v)
}

func (e *localEngine) group(name string) *busGroup {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, g := range e.groups {
		if g.name == name {
			return g
		}
	}
	return nil
}

func localRing(r localbus.RingID) cluster.RingID {
	return cluster.RingID{Node: cluster.NodeID(r.Node), Seq: r.Seq}
}

func localMember(m localbus.Member) cluster.Member {
	return cluster.Member{Node: cluster.NodeID(m.Node), Instance: m.Instance}
}

func localChanges(all []localbus.Change) (out []cluster.Change) {
	for _, c := range all {
		r := cluster.Failed
		switch c.Reason {
		case localbus.Joined:
			r = cluster.Joined
		case localbus.Merged:
			r = cluster.Merged
		case localbus.Left:
			r = cluster.Left
		case localbus.Died:
			r = cluster.Died
		}
		out = append(out, cluster.Change{Member: localMember(c.Member), Reason: r})
	}
	return out
}

// publishRing tells the watches of a new membership, which is called a ring, and of its quorum.
func (e *localEngine) publishRing(r localbus.Ring) {
	before, _, _ := e.watches.state() // There is no error until shutDown, after which no ring is published.
	m := cluster.Membership{Ring: localRing(r.ID)}
	// With a new hub, the other nodes have left and joined again.
	rejoins := func(id cluster.NodeID) bool { return r.NewHub && id != e.local.ID }
	for _, n := range r.Nodes {
		id := cluster.NodeID(n.ID)
		m.Members = append(m.Members, id)
		if !slices.Contains(before.Members, id) || rejoins(id) {
			m.Joined = append(m.Joined, id)
		}
	}
	for _, id := range before.Members {
		if !slices.Contains(m.Members, id) || rejoins(id) {
			m.Left = append(m.Left, id)
		}
	}
	e.mu.Lock()
	e.devices, e.nodes = r.Devices, r.Nodes
	e.mu.Unlock()
	e.watches.publish(m)
	e.recount()
}

// voteCount are the votes of a node's part of the cluster.
type voteCount struct {
	total, needed, expected int
	quorate                 bool
	device                  localbus.Device // of this node; no name for none
	// undecided is true while quorum is undecided: the device is alive, and has not been polled in this ring.
	undecided bool
}

// count counts as votequorum does: a device's votes count on the node that casts
// them, in the ring in which it does.
func (e *localEngine) count(m cluster.Membership) (c voteCount) {
	for _, n := range e.cfg.Nodes {
		v := max(n.Votes, 1)
		c.expected += v
		if slices.Contains(m.Members, n.ID) {
			c.total += v
		}
	}
	if e.cfg.Expected > 0 {
		c.expected = e.cfg.Expected
	}
	e.mu.Lock()
	devices := e.devices
	e.mu.Unlock()
	for _, d := range devices {
		if cluster.NodeID(d.Node) != e.local.ID {
			continue
		}
		c.device = d
		c.undecided = d.Alive && localRing(d.Ring) != m.Ring
		votesInRing := d.Alive && d.Cast && localRing(d.Ring) == m.Ring
		if votesInRing {
			c.total += e.cfg.DeviceVotes
		}
	}
	c.needed = cluster.QuorumNeeded(c.expected, c.total, e.cfg.TwoNode, len(m.Members))
	c.quorate = c.total >= c.needed
	return c
}

// recount publishes the quorum if it has changed, or if the ring is new. While it is undecided, the next change of the
// device leads to another recount.
func (e *localEngine) recount() {
	m, q, _ := e.watches.state()
	c := e.count(m)
	changed := q.Ring != m.Ring || q.Quorate != c.quorate
	if changed && !c.undecided {
		e.watches.publish(cluster.Quorum{Ring: m.Ring, Quorate: c.quorate})
	}
}

func (e *localEngine) Local() cluster.Node { return e.local }

func (e *localEngine) Watch(deliver func(cluster.Event)) (func(), error) {
	return e.watches.add(deliver)
}

func (e *localEngine) Join(name string, deliver func(cluster.Event)) (cluster.Group, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.err != nil {
		return nil, e.err
	}
	m, err := e.bus.Join(name)
	if err != nil {
		return nil, translateLocal(err)
	}
	g := &busGroup{e: e, name: name, self: localMember(m), deliver: deliver}
	e.groups = append(e.groups, g)
	return g, nil
}

func (g *busGroup) Self() cluster.Member { return g.self }

// mayUseBus reports whether a call for this group may be passed to the bus. A group that was left must not do that,
// because the bus knows groups by name, and would act on a later join. Once the engine has ended, the call is passed
// on, so that the bus returns the reason.
func (g *busGroup) mayUseBus() bool {
	g.e.mu.Lock()
	defer g.e.mu.Unlock()
	return g.e.err != nil || slices.Contains(g.e.groups, g)
}

func (g *busGroup) Send(payload []byte) error {
	if !g.mayUseBus() {
		return cluster.ErrNotJoined
	}
	if len(payload) > cluster.MaxMessage {
		return fmt.Errorf("send %d bytes: %w", len(payload), cluster.ErrTooBig)
	}
	return translateLocal(g.e.bus.Send(g.name, payload))
}

func (g *busGroup) Leave() error {
	if !g.mayUseBus() {
		return cluster.ErrNotJoined
	}
	return translateLocal(g.e.bus.Leave(g.name))
}

// Kill ends the engines of all processes of a node. The reason is not passed on.
func (e *localEngine) Kill(ctx context.Context, node cluster.NodeID, _ string) error {
	return translateLocal(e.bus.Kill(ctx, uint32(node)))
}

// SetExpected is refused: the embedded engine counts by its configuration.
func (e *localEngine) SetExpected(context.Context, int) error { return cluster.ErrRefused }

// SetVotes is refused: the embedded engine counts by its configuration.
func (e *localEngine) SetVotes(context.Context, cluster.NodeID, int) error { return cluster.ErrRefused }

func (e *localEngine) Status(context.Context) (cluster.Status, error) {
	m, q, err := e.watches.state()
	if err != nil {
		return cluster.Status{}, err
	}
	c := e.count(m)
	st := cluster.Status{Engine: "local", Cluster: e.cfg.Cluster, ConfigVersion: uint64(max(e.cfg.Version, 0)),
		Local: e.local.ID, Ring: m.Ring, Quorate: q.Quorate && q.Ring == m.Ring, TwoNode: e.cfg.TwoNode,
		Total: c.total, Needed: c.needed, Expected: c.expected, DeviceName: c.device.Name}
	if c.device.Alive {
		st.DeviceVotes = e.cfg.DeviceVotes
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, n := range e.cfg.Nodes {
		ns := cluster.NodeStatus{Node: n.Node, State: cluster.NodeDead, Votes: max(n.Votes, 1), Expected: st.Expected}
		if slices.Contains(m.Members, n.ID) {
			ns.State = cluster.NodeMember
			e.fillJoin(&ns)
		}
		st.Nodes = append(st.Nodes, ns)
	}
	// A node that was added to cluster.conf after this engine was opened is a member, too.
	for _, n := range e.nodes {
		id := cluster.NodeID(n.ID)
		if slices.Contains(m.Members, id) &&
			!slices.ContainsFunc(e.cfg.Nodes, func(known LocalNode) bool { return known.ID == id }) {
			ns := cluster.NodeStatus{
				Node: cluster.Node{ID: id, Name: n.Name}, State: cluster.NodeMember, Expected: st.Expected,
			}
			e.fillJoin(&ns)
			st.Nodes = append(st.Nodes, ns)
		}
	}
	slices.SortFunc(st.Nodes, func(a, b cluster.NodeStatus) int { return cmp.Compare(a.ID, b.ID) })
	return st, nil
}

// fillJoin sets when and in which ring a node has joined, as the hub says. The caller holds e.mu.
func (e *localEngine) fillJoin(ns *cluster.NodeStatus) {
	for _, n := range e.nodes {
		if cluster.NodeID(n.ID) == ns.ID && n.At != 0 { // At is a Unix time, and Since the number of a ring.
			ns.JoinedAt, ns.Incarnation = time.Unix(n.At, 0), n.Since
		}
	}
}

// RegisterDevice makes the quorum device of this node known to all its processes.
func (e *localEngine) RegisterDevice(ctx context.Context, name string) error {
	if e.cfg.DeviceVotes == 0 {
		return fmt.Errorf("register the quorum device %s: there is none in cluster.conf, or it has no votes: %w",
			name, cluster.ErrRefused)
	}
	return e.deviceError(e.bus.RegisterDevice(ctx, name, e.cfg.DeviceTimeout))
}

// PollDevice casts a vote, or none, in a ring.
func (e *localEngine) PollDevice(ctx context.Context, name string, cast bool, ring cluster.RingID) error {
	return e.deviceError(e.bus.PollDevice(ctx, name, cast, localbus.RingID{Node: uint32(ring.Node), Seq: ring.Seq}))
}

// UnregisterDevice takes the device away.
func (e *localEngine) UnregisterDevice(ctx context.Context, name string) error {
	return e.deviceError(e.bus.UnregisterDevice(ctx, name))
}

// deviceError translates the error of a call about the device. If the hub has only failed to answer, the error stays
// as it is: the engine is not lost, because another process may become the hub.
func (e *localEngine) deviceError(err error) error {
	refused := errors.Is(err, localbus.ErrNoDevice) || errors.Is(err, localbus.ErrOtherDevice) ||
		errors.Is(err, localbus.ErrWrongRing)
	if refused || e.bus.Err() != nil {
		return translateLocal(err)
	}
	return err
}

func (e *localEngine) Close() error {
	e.cancel()
	e.bus.Close()
	e.workers.Wait()
	return nil
}
