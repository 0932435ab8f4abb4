//go:build linux

// This file implements cluster.Engine on corosync. One connection follows membership and quorum, and each joined group
// has a CPG connection with a goroutine for each direction. When one of these ends, its users get cluster.Lost. The
// connections that only carry questions are opened again when needed.

package engine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform/corosync"
)

// leaveLimit bounds how long Close waits for groups to be left. The end of the connection leaves them too.
const leaveLimit = 2 * time.Second

const (
	// thisNode stands for the local node in a question to votequorum.
	thisNode = 0
	// pidBits is how many bits a process id has at most: PID_MAX_LIMIT of the kernel.
	pidBits = 22
)

// corosyncEngine is an engine on the corosync daemon of this node.
type corosyncEngine struct {
	cfg   corosync.Config
	local cluster.Node
	watches
	quorumConn *corosync.Quorum
	cmap       *redialer[*corosync.CMap]
	ctl        *redialer[*corosync.Cfg]
	votes      *redialer[*corosync.VoteQuorum]
	// device is a separate connection for the quorum device, so that its vote never waits behind a question on votes.
	device *redialer[*corosync.VoteQuorum]
	// sharedName is another node's path of the quorum disk; see RegisterDevice.
	sharedName atomic.Pointer[string]
	workers    sync.WaitGroup
	// ctx ends with Close.
	ctx context.Context
	end context.CancelFunc
	// seen are the memberships that recordJoins has not processed yet.
	seen chan cluster.Membership

	groupMu sync.Mutex
	groups  []*cpgGroup
	closed  atomic.Bool
}

// maxSeen is how many memberships may wait to be written down while corosync
// answers nothing. Our choice.
const maxSeen = 64

// instances counts the joins of this process, so that Join can give each one a different id.
var instances atomic.Uint32

// OpenCorosync connects to the corosync daemon of this node. Without one it
// returns cluster.ErrNotRunning.
func OpenCorosync(ctx context.Context, cfg corosync.Config) (_ cluster.Engine, err error) {
	e := &corosyncEngine{cfg: cfg, cmap: newRedialer(cfg, corosync.DialCMap), ctl: newRedialer(cfg, corosync.DialCfg),
		votes: newRedialer(cfg, corosync.DialVoteQuorum), device: newRedialer(cfg, corosync.DialVoteQuorum),
		seen: make(chan cluster.Membership, maxSeen)}
	e.ctx, e.end = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			e.closeConns()
			err = fmt.Errorf("open corosync: %w", translate(err))
		}
	}()
	ctl, err := e.ctl.get(ctx)
	if err != nil {
		return nil, err
	}
	id, err := ctl.LocalNode(ctx)
	if err != nil {
		return nil, err
	}
	names, err := e.nodeList(ctx)
	if err != nil {
		return nil, err
	}
	e.local = cluster.Node{ID: cluster.NodeID(id), Name: nameOf(names, cluster.NodeID(id))}
	if e.quorumConn, err = corosync.DialQuorum(ctx, cfg); err != nil {
		return nil, err
	}
	if err = e.quorumConn.Track(ctx); err != nil {
		return nil, err
	}
	// Wait for the first membership and its quorum. No other goroutine uses e yet, so this needs no lock.
	for e.watches.membership.Members == nil || e.watches.quorum.Ring != e.watches.membership.Ring {
		ev, err := e.quorumConn.Next(ctx)
		if err != nil {
			return nil, err
		}
		e.watches.publish(quorumEvent(ev))
	}
	e.recordJoin(ctx, e.watches.membership) // for the first Status
	e.workers.Go(e.watchQuorum)
	e.workers.Go(e.recordJoins)
	return e, nil
}

// translate gives the errors of the daemon the meaning that internal/cluster
// knows.
func translate(err error) error {
	is := func(all ...error) bool {
		return slices.ContainsFunc(all, func(target error) bool { return errors.Is(err, target) })
	}
	switch {
	case err == nil:
		return nil
	case is(corosync.ErrNotRunning, corosync.ErrNotReady):
		return fmt.Errorf("%w (%v)", cluster.ErrNotRunning, err)
	case is(corosync.ErrNotAllowed):
		return fmt.Errorf("%w (%w)", cluster.ErrDenied, err)
	case is(corosync.ErrTimeout):
		return fmt.Errorf("%w: %w (%v)", cluster.ErrLost, cluster.ErrSilent, err)
	case is(corosync.ErrLost, corosync.ErrProtocol, corosync.ErrOverrun, corosync.ErrClosed):
		return asLost(err)
	case is(corosync.ErrNotExist, corosync.ErrNameNotFound):
		return fmt.Errorf("%w (%v)", cluster.ErrNotMember, err)
	case is(corosync.ErrInvalidParam, corosync.ErrAccess, corosync.ErrExist):
		return fmt.Errorf("%w (%v)", cluster.ErrRefused, err)
	case is(corosync.ErrMessage):
		return fmt.Errorf("%w (%v)", cluster.ErrWrongRing, err)
	case is(corosync.ErrTooBig):
		return fmt.Errorf("%w (%v)", cluster.ErrTooBig, err)
	}
	return err
}

func ringID(r corosync.RingID) cluster.RingID {
	return cluster.RingID{Node: cluster.NodeID(r.Node), Seq: r.Seq}
}

func nodeIDs(ids []uint32) []cluster.NodeID {
	var out []cluster.NodeID
	for _, id := range ids {
		out = append(out, cluster.NodeID(id))
	}
	slices.Sort(out)
	return out
}

func quorumEvent(ev corosync.QuorumEvent) cluster.Event {
	switch ev := ev.(type) {
	case corosync.RingChange:
		return cluster.Membership{
			Ring: ringID(ev.Ring), Members: nodeIDs(ev.Members), Joined: nodeIDs(ev.Joined), Left: nodeIDs(ev.Left),
		}
	case corosync.QuorumState:
		return cluster.Quorum{Ring: ringID(ev.Ring), Quorate: ev.Quorate}
	}
	return nil
}

// watchQuorum is the goroutine of the quorum connection.
func (e *corosyncEngine) watchQuorum() {
	reader := quorumReader{next: e.quorumConn.Next}
	for {
		ev, err := reader.read()
		if err != nil {
			lost := !e.closed.Load() // After Close, the watches get no further event.
			e.watches.end(asLost(err), lost)
			return
		}
		e.watches.publish(ev) // This comes first, because the vote of a quorum disk waits for the new ring.
		if m, ok := ev.(cluster.Membership); ok {
			select {
			case e.seen <- m:
			default: // Only the time of a join is lost, which cman_tool shows.
			}
		}
	}
}

// recordJoins stores the time of each node's join in corosync's cmap, for cman_tool. It has a goroutine of its own,
// because corosync answers no such request while its membership changes.
func (e *corosyncEngine) recordJoins() {
	for {
		select {
		case m := <-e.seen:
			e.recordJoin(e.ctx, m)
		case <-e.ctx.Done():
			return
		}
	}
}

func (e *corosyncEngine) Local() cluster.Node { return e.local }

func (e *corosyncEngine) Watch(deliver func(cluster.Event)) (func(), error) {
	if e.closed.Load() {
		return nil, cluster.ErrNotJoined
	}
	return e.watches.add(deliver)
}

// cpgGroup is a membership in a group, with a connection of its own.
type cpgGroup struct {
	name    string
	self    cluster.Member
	conn    *corosync.CPG
	deliver func(cluster.Event)
	// ended is closed when delivery has stopped.
	ended chan struct{}
	quiet atomic.Bool // Close was called: deliver nothing

	mu      sync.Mutex
	out     [][]byte // the messages that transmit has yet to send
	waiting int      // bytes in out
	leaving bool
	err     error // why the membership has ended, or nil
	wake    chan struct{}
}

func (e *corosyncEngine) Join(name string, deliver func(cluster.Event)) (cluster.Group, error) {
	e.groupMu.Lock()
	defer e.groupMu.Unlock()
	if e.closed.Load() { // This needs the lock, or Close could miss the new group and wait for it forever.
		return nil, cluster.ErrNotJoined
	}
	for _, g := range e.groups {
		if g.name == name && !g.finished() {
			return nil, fmt.Errorf("join group %s twice: %w", name, cluster.ErrRefused)
		}
	}
	ctx := context.Background() // every call has the limit of the connection
	conn, err := corosync.DialCPG(ctx, e.cfg)
	if err != nil {
		return nil, fmt.Errorf("join group %s: %w", name, translate(err))
	}
	// corosync names a group's member by a "process id", which may be any number. Ours must differ for each join. Its
	// lower bits are the real process id. The upper bits count the joins. They include the ring's number, because a
	// daemon often gets the same process id after a reboot.
	membership, _, _ := e.watches.state() // If the engine is gone, conn.Join fails below.
	pid := (instances.Add(1)+uint32(membership.Ring.Seq))<<pidBits | uint32(os.Getpid())
	g := &cpgGroup{name: name, self: cluster.Member{Node: e.local.ID, Instance: pid}, conn: conn, deliver: deliver,
		ended: make(chan struct{}), wake: make(chan struct{}, 1)}
	if err := conn.Join(ctx, name, pid); err != nil {
		conn.Close()
		return nil, translate(err)
	}
	e.groups = append(slices.DeleteFunc(e.groups, (*cpgGroup).deliveryEnded), g)
	e.workers.Go(g.receive)
	e.workers.Go(g.transmit)
	return g, nil
}

// deliveryEnded reports whether the group's last event has been delivered.
func (g *cpgGroup) deliveryEnded() bool {
	select {
	case <-g.ended:
		return true
	default:
		return false
	}
}

func (g *cpgGroup) Self() cluster.Member { return g.self }

func (g *cpgGroup) Send(payload []byte) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.err != nil:
		return g.err
	case g.leaving:
		return cluster.ErrNotJoined
	case len(payload) > cluster.MaxMessage:
		return fmt.Errorf("send %d bytes: %w", len(payload), cluster.ErrTooBig)
	case g.waiting+len(payload) > cluster.MaxWaiting:
		return cluster.ErrBusy
	}
	g.out = append(g.out, payload)
	g.waiting += len(payload)
	g.wakeTransmitter()
	return nil
}

func (g *cpgGroup) wakeTransmitter() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

func (g *cpgGroup) Leave() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.err != nil:
		return g.err
	case g.leaving:
		return cluster.ErrNotJoined
	}
	g.leaving = true // transmit leaves when what waits is sent
	g.wakeTransmitter()
	return nil
}

// transmit sends what waits. It ends with the connection.
func (g *cpgGroup) transmit() {
	for {
		g.mu.Lock()
		var next []byte
		send, leave := len(g.out) > 0, g.leaving
		if send {
			next, g.out[0] = g.out[0], nil
			g.out = g.out[1:]
			g.waiting -= len(next)
		}
		g.mu.Unlock()
		switch {
		case send:
			if g.retry(func(ctx context.Context) error { return g.conn.Multicast(ctx, next) }) != nil {
				return // The connection is closed, so receive reports the loss.
			}
			continue
		case leave:
			// After a failure, retry closes the connection, which leaves the group too.
			_ = g.retry(func(ctx context.Context) error { return g.conn.Leave(ctx, g.name, g.self.Instance) })
			return
		}
		select {
		case <-g.wake:
		case <-g.conn.Done():
			return
		}
	}
}

// retry repeats a call for as long as corosync refuses it because the membership is changing. After any other error it
// closes the connection. A message has then been lost, and a member must not stay in the group with a gap in its
// messages. The loop needs no pause, because the connection itself retries with pauses before it returns ErrTryAgain.
func (g *cpgGroup) retry(f func(context.Context) error) error {
	for {
		err := f(context.Background())
		if !errors.Is(err, corosync.ErrTryAgain) {
			if err != nil && g.conn.Err() == nil {
				g.conn.Close()
			}
			return err
		}
	}
}

// receive delivers what comes. It ends with the connection, or when this
// process has left.
func (g *cpgGroup) receive() {
	defer close(g.ended)
	defer g.conn.Close()
	a := &cluster.Assembler{Group: g.name}
	for {
		ev, err := g.conn.Next(context.Background())
		if err != nil {
			g.finish(asLost(err))
			if !g.quiet.Load() {
				g.deliver(cluster.Lost{Err: asLost(err)})
			}
			return
		}
		var out []cluster.Event
		switch ev := ev.(type) {
		case corosync.ConfChg:
			out = a.Change(
				cluster.GroupChange{Members: members(ev.Members), Joined: changes(ev.Joined), Left: changes(ev.Left)})
		case corosync.Message:
			out = a.Message(member(ev.From), ev.Payload)
		case corosync.Ring:
			out = a.Ring(ringID(ev.ID))
		}
		for _, ev := range out {
			// A view without this process is the last event, unless it is transitional: then another follows at once.
			view, isView := ev.(cluster.View)
			over := isView && !view.Has(g.self) && !view.Transitional
			if over {
				// This must precede the delivery, because the receiver may join the group again at once.
				g.finish(cluster.ErrNotJoined)
			}
			if !g.quiet.Load() {
				g.deliver(ev)
			}
			if over {
				return
			}
		}
	}
}

// finished reports whether the membership is over.
func (g *cpgGroup) finished() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.err != nil
}

// finish makes Send fail from now on.
func (g *cpgGroup) finish(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil {
		g.err = err
	}
	g.wakeTransmitter()
}

func member(p corosync.Process) cluster.Member {
	return cluster.Member{Node: cluster.NodeID(p.Node), Instance: p.PID}
}

func members(all []corosync.Process) (out []cluster.Member) {
	for _, p := range all {
		out = append(out, member(p))
	}
	return out
}

func changes(all []corosync.Moved) (out []cluster.Change) {
	for _, m := range all {
		c := cluster.Change{Member: member(m.Process)}
		switch m.Reason {
		case corosync.ReasonJoin:
			c.Reason = cluster.Joined
		case corosync.ReasonNodeUp:
			c.Reason = cluster.Merged
		case corosync.ReasonLeave:
			c.Reason = cluster.Left
		case corosync.ReasonProcDown:
			c.Reason = cluster.Died
		default:
			c.Reason = cluster.Failed // An unknown reason must not count as an orderly leave.
		}
		out = append(out, c)
	}
	return out
}

func (e *corosyncEngine) Close() error {
	if e.closed.Swap(true) {
		return nil
	}
	e.groupMu.Lock()
	groups := e.groups
	e.groupMu.Unlock()
	for _, g := range groups {
		g.quiet.Store(true)
		_ = g.Leave() // It fails only if the group has ended or is being left.
	}
	awaitLeft(groups)
	for _, g := range groups {
		g.conn.Close()
	}
	e.closeConns()
	e.workers.Wait()
	return nil
}

// awaitLeft waits until all groups have been left, for at most leaveLimit in total.
func awaitLeft(groups []*cpgGroup) {
	t := time.NewTimer(leaveLimit)
	defer t.Stop()
	for _, g := range groups {
		select {
		case <-g.ended:
		case <-t.C:
			return
		}
	}
}

func (e *corosyncEngine) closeConns() {
	e.end()
	if e.quorumConn != nil {
		e.quorumConn.Close()
	}
	e.cmap.close()
	e.ctl.close()
	e.votes.close()
	e.device.close()
}

// RegisterDevice uses the path that another node has registered, if there is one. corosync
// allows one name in a cluster, but a disk may be /dev/dasdb1 here and /dev/dasdc1 there.
func (e *corosyncEngine) RegisterDevice(ctx context.Context, name string) error {
	return e.device.do(ctx, func(v *corosync.VoteQuorum) error {
		refused := v.RegisterDevice(ctx, e.deviceName(name))
		if !errors.Is(refused, corosync.ErrExist) || !path.IsAbs(name) {
			return refused
		}
		info, err := v.Info(ctx, thisNode)
		if err != nil {
			return err
		}
		if !path.IsAbs(info.DeviceName) { // not a disk: corosync-qdevice, for instance
			return refused
		}
		e.sharedName.Store(&info.DeviceName)
		return v.RegisterDevice(ctx, info.DeviceName)
	})
}

// deviceName returns corosync's name for this node's quorum device.
func (e *corosyncEngine) deviceName(own string) string {
	if shared := e.sharedName.Load(); shared != nil {
		return *shared
	}
	return own
}

func (e *corosyncEngine) UnregisterDevice(ctx context.Context, name string) error {
	return e.device.do(ctx, func(v *corosync.VoteQuorum) error { return v.UnregisterDevice(ctx, e.deviceName(name)) })
}

func (e *corosyncEngine) PollDevice(ctx context.Context, name string, cast bool, ring cluster.RingID) error {
	return e.device.do(ctx, func(v *corosync.VoteQuorum) error {
		return v.PollDevice(ctx, e.deviceName(name), cast, corosync.RingID{Node: uint32(ring.Node), Seq: ring.Seq})
	})
}

// NodeQuorum reports whether the members have quorum without the votes of the device.
func (e *corosyncEngine) NodeQuorum(ctx context.Context) (quorate bool, err error) {
	err = e.votes.do(ctx, func(v *corosync.VoteQuorum) error {
		info, err := v.Info(ctx, thisNode)
		// info.Total includes the votes of a device that casts them. Adding those to the quorum takes them out of the
		// comparison. After an error, info is zero.
		needed := info.Quorum
		if info.Flags&corosync.FlagDeviceCasts != 0 {
			needed += info.DeviceVotes
		}
		quorate = err == nil && info.Flags&corosync.FlagQuorate != 0 && info.Total >= needed
		return err
	})
	return quorate, err
}

func (e *corosyncEngine) SetExpected(ctx context.Context, votes int) error {
	return e.votes.do(ctx, func(v *corosync.VoteQuorum) error { return v.SetExpected(ctx, uint32(max(votes, 0))) })
}

func (e *corosyncEngine) SetVotes(ctx context.Context, node cluster.NodeID, votes int) error {
	return e.votes.do(ctx, func(v *corosync.VoteQuorum) error {
		return v.SetVotes(ctx, uint32(node), uint32(max(votes, 0)))
	})
}

func (e *corosyncEngine) Kill(ctx context.Context, node cluster.NodeID, reason string) error {
	return e.ctl.do(ctx, func(c *corosync.Cfg) error { return c.Kill(ctx, uint32(node), reason) })
}
