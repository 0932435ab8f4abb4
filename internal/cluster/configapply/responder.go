//go:build linux

// This file is the part that a running node plays in the UDP protocol with which starting nodes find their cluster.
// Its aim is that a machine with an old disk never runs a second cluster. The Responder has three jobs:
//
//  1. It answers the questions of nodes that are starting.
//  2. While this node has quorum, it adds the present cluster.conf and key to the node's history (lineage.Record).
//  3. It "calls" the nodes that are missing: it asks them, and invites them to ask back. If their answers show that
//     this node is the outdated one, this node catches up, or "stays out": it leaves until its checks pass.
//
// Each packet has the sender's "mark" (lineage.Mark), which names its present and earlier files and keys. Comparing
// two marks shows whether one node is behind the other, or whether their histories have diverged.

package configapply

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/lineage"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/stayout"
)

const (
	// callEvery is the pause between two calls of a missing node.
	callEvery = 2 * askEvery
	// restPause is the longest time between two checks whether corosync's key has changed. Our choice.
	restPause = 10 * time.Second
	// memoryLimit is how long an address is cached, and how long an Outsider is reported after its last question. Our
	// choice: an Outsider tries again about every 20 s.
	memoryLimit = time.Minute
	// reactLimit bounds taking the file of another node, and reactPause is the pause after an attempt. Our choice.
	reactLimit = 30 * time.Second
	reactPause = 2 * time.Second
)

// Outsider is a machine that takes itself for a node of this cluster, and cannot join it.
type Outsider struct {
	Node string
	// Removed says that cluster.conf lacks it. Otherwise its key or its configuration is not the cluster's.
	Removed bool
	// Quorate says that it has a quorum of its own.
	Quorate bool
}

// Responder speaks for a node whose corosync is running. It is safe for concurrent use.
type Responder struct {
	node    *Node
	options Options
	local   string
	conf    func() *config.Config
	peers   *Peers
	// recordDue wakes keepRecord, and callDue wakes keepCalling.
	recordDue, callDue chan struct{}
	stop               func()

	// mu is never held during I/O, because the engine waits for it.
	mu      sync.Mutex
	quorate bool
	members []cluster.NodeID
	// met has all nodes that have been members since this daemon started.
	met map[cluster.NodeID]bool
	// outsiders has the time of the last question of each.
	outsiders map[Outsider]time.Time
	// wrongMachine is the callback of OnWrongMachine, or nil.
	wrongMachine func(node string, m config.Machine)

	// cache has the last result of refreshState. Its lock is held during I/O, and is taken before mu.
	cache struct {
		sync.Mutex
		inputs responderInputs
		state  PeerState
	}
}

// responderInputs is what a PeerState is made from. The state is made again only when these change, because deriving
// keys from passwords is deliberately slow.
type responderInputs struct {
	conf                 *config.Config
	keySize, keyModified int64
	secretsModified      int64
	quorate              bool
}

// Respond starts a Responder. conf returns the running configuration. It fails if another daemon has the port.
func (n *Node) Respond(e cluster.Engine, conf func() *config.Config, o Options) (*Responder, error) {
	r := &Responder{
		node: n, options: o, local: e.Local().Name, conf: conf, met: map[cluster.NodeID]bool{},
		outsiders: map[Outsider]time.Time{}, recordDue: make(chan struct{}, 1), callDue: make(chan struct{}, 1),
	}
	stopWatching, err := e.Watch(r.onEvent)
	if err != nil {
		return nil, err
	}
	r.peers, err = OpenPeers(PeerPort(conf()), r.refreshState, r.onQuestion)
	if err != nil {
		stopWatching()
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.stop = func() { cancel(); stopWatching() }
	go r.keepRecord(ctx)
	go r.keepCalling(ctx)
	return r, nil
}

// Close ends the Responder. It does not wait for keepRecord and keepCalling, which end with their context: the second
// may be in react, which can take up to reactLimit.
func (r *Responder) Close() {
	r.refreshState() // A key that has changed a moment ago must still get into the history.
	r.stop()
	r.peers.Close()
}

// Refresh says that the configuration may have changed. It does not wait.
func (r *Responder) Refresh() {
	wake(r.recordDue)
	wake(r.callDue)
}

// OnWrongMachine has f called whenever a node says that it stays out because of the machine that it runs on. f must
// not block.
func (r *Responder) OnWrongMachine(f func(node string, m config.Machine)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wrongMachine = f
}

func wake(due chan<- struct{}) {
	select {
	case due <- struct{}{}:
	default: // A wake-up is already pending.
	}
}

func (r *Responder) onEvent(ev cluster.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch ev := ev.(type) {
	case cluster.Quorum:
		r.quorate = ev.Quorate
	case cluster.Membership:
		r.members = ev.Members
		for _, id := range ev.Members {
			r.met[id] = true
		}
		clear(r.outsiders) // One of them may have joined. The others ask again.
	}
	r.Refresh()
}

// onQuestion notes what the question of another node reveals about its sender. Peers sends the answer.
func (r *Responder) onQuestion(q Packet) {
	if q.Call {
		wake(r.callDue)
	}
	state := r.refreshState()
	outsider, isOutsider := state.outsider(q)
	r.mu.Lock()
	defer r.mu.Unlock()
	// A sender fills in Machine only if it runs on the wrong one. That is believed if it has our key and is one of our
	// nodes.
	onWrongMachine := !q.otherKey && q.Machine != (config.Machine{}) && state.conf.Node(q.Node) != nil
	if onWrongMachine && r.wrongMachine != nil {
		r.wrongMachine(q.Node, q.Machine)
	}
	if !isOutsider {
		return
	}
	maps.DeleteFunc(r.outsiders, func(o Outsider, _ time.Time) bool { return o.Node == q.Node })
	// The senders choose their names, so the size of the map needs a limit.
	if len(r.outsiders) < maxCallers {
		r.outsiders[outsider] = r.node.Env.Clock.Now()
	}
}

// outsider reports whether a question comes from an Outsider.
func (s PeerState) outsider(q Packet) (o Outsider, is bool) {
	o = Outsider{Node: q.Node, Removed: s.lacks(q), Quorate: q.State == Quorate}
	switch {
	case q.NodeID == 0: // The sender does not take itself for a node.
		return o, false
	case !o.Removed && slices.Contains(s.members, cluster.NodeID(q.NodeID)): // It is a member.
		return o, false
	case q.otherKey && !q.retiredKey: // It has shown no key that the cluster ever had, so it could be anybody.
		return o, false
	case strconv.Quote(q.Node) != `"`+q.Node+`"`: // Its name is not safe to print.
		return o, false
	case o.Removed, q.retiredKey:
		return o, true
	}
	return o, s.Own.Mark.Compare(q.Mark) == lineage.Diverged
}

// Outsiders returns those that were heard lately, sorted by name.
func (r *Responder) Outsiders() []Outsider {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.node.Env.Clock.Now()
	maps.DeleteFunc(r.outsiders, func(_ Outsider, at time.Time) bool { return now.Sub(at) > memoryLimit })
	return slices.SortedFunc(maps.Keys(r.outsiders), func(a, b Outsider) int { return cmp.Compare(a.Node, b.Node) })
}

// refreshState checks whether the configuration, the key or the quorum has changed, and records that on disk if so. It
// returns what this node tells its peers.
func (r *Responder) refreshState() PeerState {
	r.cache.Lock()
	defer r.cache.Unlock()
	env, conf := r.node.Env, r.conf()
	r.mu.Lock()
	inputs, members := responderInputs{conf: conf, quorate: r.quorate}, r.members
	r.mu.Unlock()
	keyFile, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{}) // It may be the default one.
	if info, err := env.FS.Stat(keyFile); err == nil {
		inputs.keySize, inputs.keyModified = info.Size(), info.ModTime().UnixNano()
	}
	if info, err := env.FS.Stat(secrets.RecordPath); err == nil { // A key that was placed by hand is recorded later.
		inputs.secretsModified = info.ModTime().UnixNano()
	}
	if inputs != r.cache.inputs {
		keys, progress := KeysOf(env, conf), Waiting
		record := r.node.begin(r.options).updateLineage(conf, func(record *lineage.Record) {
			if inputs.quorate {
				noteQuorum(record, conf, keys.recorded(), keyIsVerified(env, conf))
			}
		})
		if inputs.quorate {
			progress = Quorate
			r.clearChoice()
		}
		r.cache.inputs, r.cache.state = inputs, describe(r.local, conf, keys, record)
		r.cache.state.Own.State, r.cache.state.Own.Crypto = progress, localnode.Crypto(env)
	}
	r.cache.state.members = members
	return r.cache.state
}

// clearChoice withdraws an administrator's decision about whose cluster.conf counts. That decision was only needed to
// reach quorum. If the write fails, the next boot removes it, because it is kept in /run.
func (r *Responder) clearChoice() { _ = r.node.Choose(Choice{}) }

// keepRecord keeps the node's history up to date even if no packet arrives.
func (r *Responder) keepRecord(ctx context.Context) {
	for ctx.Err() == nil {
		r.refreshState()
		later, stop := r.node.Env.Clock.After(restPause)
		select {
		case <-ctx.Done():
		case <-later:
		case <-r.recordDue:
		}
		stop()
	}
}

// keepCalling calls the missing nodes, because one that boots from an old snapshot does not know whom to ask. It rests
// while none is missing.
func (r *Responder) keepCalling(ctx context.Context) {
	clock := r.node.Env.Clock
	// An operation caches the addresses that it has resolved, so it is replaced after memoryLimit.
	op, resolvedAt := r.node.begin(r.options), clock.Now()
	for ctx.Err() == nil {
		if clock.Now().Sub(resolvedAt) > memoryLimit {
			op, resolvedAt = r.node.begin(r.options), clock.Now()
		}
		nodes, stranded, complete := op.missingPeers(ctx, r.refreshState())
		// callers is a channel with the nodes that have invited this one to ask them. The survey reads it.
		if complete && len(r.peers.callers) == 0 {
			select {
			case <-ctx.Done():
			case <-r.callDue:
			}
			continue
		}
		s := r.peers.survey(clock, nodes)
		s.ask(stranded...)
		// Each collect gathers answers for askEvery, so this loop is also the pause until the next call.
		neverDone := func() bool { return false }
		for range callEvery / askEvery {
			_ = s.collect(ctx, nil, neverDone) // It fails only when ctx ends.
		}
		if len(s.replies) > 0 && ctx.Err() == nil {
			r.react(ctx, s.all())
		}
	}
}

// missingPeers returns whom to call. nodes are the nodes of cluster.conf that are not members. stranded are former
// addresses of nodes, at which a machine from an old snapshot could be listening without knowing where the cluster is
// now. complete says that there is nobody to call.
func (op *operation) missingPeers(
	ctx context.Context, state PeerState,
) (nodes map[string]netip.AddrPort, stranded []netip.AddrPort, complete bool) {
	conf := state.conf
	// A former address needs no call if a present member has that host.
	former := slices.DeleteFunc(state.record.Stranded(conf, PeerPort(conf)), func(e lineage.Endpoint) bool {
		return slices.ContainsFunc(conf.Nodes, func(n config.Node) bool {
			return n.Host() == e.Host && state.hasMember(n.Name)
		})
	})
	if len(former) == 0 && len(state.members) >= len(conf.Nodes) {
		return nil, nil, true
	}
	nodes = op.peerAddresses(ctx, conf, state.Own.Node)
	maps.DeleteFunc(nodes, func(name string, _ netip.AddrPort) bool { return state.hasMember(name) })
	for _, e := range former {
		if found := op.resolve(ctx, e.Host).addresses; len(found) > 0 {
			stranded = append(stranded, netip.AddrPortFrom(found[0].Unmap(), uint16(e.Port)))
		}
	}
	return nodes, stranded, false
}

func (s PeerState) hasMember(name string) bool {
	node := s.conf.Node(name)
	return node != nil && slices.Contains(s.members, cluster.NodeID(node.ID))
}

// react acts on the answers of missing nodes, if they show that this node's cluster.conf or key is outdated. There are
// three outcomes:
//
//   - A node that our file lists has a newer file, and uses the same port. PrepareBoot fetches that file, and makes
//     the running corosync reload.
//   - A reload is not enough, but a change is pending on this node. Nothing happens now, and a later call decides.
//   - Otherwise this node stays out. stayOut has systemd restart corosync, and the preparation that runs before that
//     start fetches the newer file if it can.
func (r *Responder) react(ctx context.Context, replies []reply) {
	env, state := r.node.Env, r.refreshState()
	staged, _ := env.FS.ReadFile(localnode.StagedKeyPath) // It exists only during a change of the key.
	s := state.situation(choice(env))
	r.mu.Lock()
	s.replies = slices.DeleteFunc(replies, func(from reply) bool {
		return !state.heeds(from, r.met, lineage.Key{Packet: localnode.DeriveKey(staged)}.ID())
	})
	r.mu.Unlock()
	v := s.decide()
	// v.take is the node whose file this node should fetch, and v.refusal a reason to stay out.
	keepsOwnFile := v.take == nil && v.refusal == nil
	if keepsOwnFile || stayout.HasBegun(env.FS) { // In the second case, this node stays out already.
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reactLimit)
	defer cancel()
	p := &preparation{operation: r.node.begin(r.options), unattended: true, reloading: true}
	var err error
	if v.take != nil && state.canReloadFrom(*v.take) {
		err = r.node.PrepareBoot(ctx, Options{})
	} else if _, changing := ReadPending(env); !changing {
		refusal := v.refusal
		if v.take != nil {
			refusal = s.superseded(v.take.name, v.take.Mark)
		}
		err = p.stayOut(ctx, p.recordRefusal(state, refusal))
	}
	if err != nil {
		p.infof("catch up with the cluster: %v", err)
	}
	_ = env.Clock.Sleep(ctx, reactPause) // The caller looks at ctx.
}

// canReloadFrom reports whether the running corosync can change to the sender's file by a reload.
func (s PeerState) canReloadFrom(r reply) bool {
	samePort := int(r.from.Port()) == PeerPort(s.conf)
	return r.listed && r.Version > s.Own.Version && samePort
}

// heeds reports whether an answer may make this running node give up its cluster.conf or leave. met are the nodes that
// have been members since this daemon started, and staged is the key that this node is about to install.
func (s PeerState) heeds(r reply, met map[cluster.NodeID]bool, staged lineage.KeyID) bool {
	hadKey := slices.ContainsFunc(s.record.Keys, func(k lineage.Key) bool { return k.ID() == r.Mark.Key })
	// A sender that our file does not list, and that is not trusted (it has proved no secret), could be anybody. A
	// present member gets its changes through corosync, together with this node.
	stranger := !r.trusted && !r.listed
	if stranger || s.hasMember(r.name) {
		return false
	}
	hasKnownKey := r.Mark.Key == staged || hadKey
	if r.foreign && hasKnownKey {
		// The sender has another key than ours, but it is one that we had earlier or will have next. So the sender
		// is behind, or the cluster is in the middle of changing its key.
		return false
	}
	if s.Own.State != Quorate {
		return true // Without quorum, this node runs nothing that it could lose.
	}
	// This node has quorum, so leaving would stop services. It does not leave if all its nodes are members, because
	// the sender is then a copy or a removed machine. Nor does it leave for a former member: that is a split of the
	// network, which fencing settles.
	node := s.conf.Node(r.name)
	whole := len(s.members) > 1 && len(s.members) >= len(s.conf.Nodes)
	wasMember := node != nil && met[cluster.NodeID(node.ID)]
	if whole || wasMember {
		return false
	}
	// That leaves a cluster that this corosync can never join, because it has replaced our key, or has gone on with a
	// newer file in which one of the two nodes is missing. yields checks for that.
	return situation{own: s.Own}.yields(r)
}
