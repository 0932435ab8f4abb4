// Package clustersim is a cluster.Engine in virtual time, for tests and for
// simulations of a whole cluster: nothing happens but in Step, Run and Until,
// everything is decided by the seed, and faults are calls (Crash, Freeze,
// Partition and so on).
//
// It keeps the promises of corosync's extended virtual synchrony, as corosync 3.1 was seen to keep them:
//
//   - All nodes deliver messages in one agreed order.
//   - Nodes that move to a new ring together have delivered the same messages before.
//   - A message whose sender is cut off may or may not be delivered, but alike on all nodes that stay together.
//   - A node that was frozen sees the others leave and rejoin in one change, and never sees its quorum lost.
//   - The vote of a quorum device counts only in the ring in which it was given. A new ring reports no quorum state
//     until the device is polled in it, or times out. Corosync also holds messages back meanwhile, which is not
//     simulated.
//
// A ring is one membership, with a log of its messages in the agreed order. A message waits in its sender's outbox,
// is appended to the log (order), and reaches each member a moment later (deliverNext). While a member is silent, the
// ring is broken and orders nothing. After the timeout, reform gives each partition a new ring.
//
// A Sim and the engines of its nodes are for one goroutine.
package clustersim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// Config describes the simulated cluster.
type Config struct {
	Nodes []NodeConfig
	// TwoNode makes one vote enough in a cluster of two, but for the first time
	// only when both nodes are there (corosync's wait_for_all), or a person sets
	// the expected votes to 1.
	TwoNode bool
	// Expected votes; 0 means the sum of the nodes' and the device's votes.
	Expected int
	// DeviceVotes are those of a quorum device; 0 means there is none.
	DeviceVotes int
	// DeviceTimeout is how long a device counts after a poll; 0 means 10 s,
	// the default of quorum.device.timeout.
	DeviceTimeout time.Duration
	// Token is how long silence lasts before a node is declared failed; 0
	// means 10 s, cman's default. Consensus is the time the survivors then
	// need; 0 means a fifth of Token.
	Token, Consensus time.Duration
	// LinkUp is how long the links of a node that starts need to come up, and until
	// then it is alone; 0 means a tenth of Token. knet was seen to need half of it.
	LinkUp time.Duration
	// Delay is the longest time a message takes to be ordered and again to be
	// delivered; 0 means 1 ms.
	Delay time.Duration
	// FullTimeout says that no silent node is dropped before Token and Consensus are over. Otherwise any other change,
	// even in another partition, ends that wait. That is harder on safety, but costs quorum where corosync would not.
	FullTimeout bool
	Seed        uint64
	// Silenced, if it is not nil, is called when nodes may have stopped hearing each other: see [Sim.Hears].
	Silenced func()
	// Sent, if it is not nil, is called for each message that a process sends to a group.
	Sent func(group string)
}

// NodeConfig is a node of the configuration.
type NodeConfig struct {
	ID    cluster.NodeID
	Name  string
	Votes int // 0 means 1
}

// Sim is a simulated cluster. All its nodes are down at first.
type Sim struct {
	cfg      Config
	rng      *rand.Rand
	now      time.Duration
	serial   uint64 // of the newest event
	queue    events
	nodes    []*node
	ids      []cluster.NodeID // sorted
	seq      uint64           // of the newest ring
	instance uint32           // of the newest group member; it stands in for a process ID
	expected int              // votes
}

// node is a machine with its engine.
type node struct {
	sim       *Sim
	id        cluster.NodeID
	name      string
	votes     int
	bootCount int // how often it was started
	up        bool
	frozen    bool
	partition int // the part of the network that it is in
	ring      *ring
	next      int // index into ring.log of what is to be delivered
	// These are the times of the last call that was scheduled of orderNext, of deliverNext, and of the watches. The
	// next call of each kind is never scheduled earlier, so random delays do not reorder them.
	lastOrderAt, lastDeliveryAt, lastWatchAt time.Duration

	groups       map[string][]cluster.Member // the members of each process group
	outbox       []entry                     // what the ring has not ordered yet
	engines      []*engine
	joined       map[cluster.NodeID]time.Duration // when it saw members join
	incarnations map[cluster.NodeID]uint64        // the ring in which it saw them join
	quorate      bool
	linksUpAt    time.Duration // when its links are up
	waiting      bool          // for all nodes, with TwoNode
	backlog      []func()      // what came while it was frozen
	device       device
}

// running reports whether the node is up and not frozen. n may be nil.
func (n *node) running() bool { return n != nil && n.up && !n.frozen }

// device is the quorum device of a node.
type device struct {
	name string
	// alive says that it was polled within Config.DeviceTimeout, and cast that the last poll gave its votes.
	alive, cast bool
	// polls counts the polls, so that a timeout can tell whether another poll has followed.
	polls uint64
	ring  cluster.RingID // of the last poll
}

// ring is a membership with its order of messages.
type ring struct {
	id      cluster.RingID
	members []cluster.NodeID
	// nodes are those of members. arrivals has, for each of them, what all its deliveries call.
	nodes    []*node
	arrivals []func()
	log      []entry
	// timeoutAt is when silent members are dropped, with Config.FullTimeout. It is 0 while none is silent.
	timeoutAt time.Duration
}

// entry is something in the agreed order: a message, or a process that joins
// or leaves a group.
type entry struct {
	group   string
	from    cluster.Member
	message cluster.Event  // nil for a change
	change  cluster.Reason // 0 for a message
}

// engine is one process's connection.
type engine struct {
	n       *node
	watches []*watch
	groups  []*group
	err     error // why it can no longer be used
}

// watch is a subscription to the changes of membership and quorum.
type watch struct {
	deliver func(cluster.Event)
	stopped bool
}

// group is one process's membership in a process group.
type group struct {
	e       *engine
	name    string
	self    cluster.Member
	deliver func(cluster.Event)
	// joined is true once the process's own join was delivered. It sends nothing more once leaving is true, and
	// gets no more events once gone is true.
	joined, leaving, gone bool
}

// New returns a simulation at time 0.
func New(cfg Config) *Sim {
	if cfg.Token <= 0 {
		cfg.Token = 10 * time.Second
	}
	if cfg.Consensus <= 0 {
		cfg.Consensus = cfg.Token / 5
	}
	if cfg.LinkUp <= 0 {
		cfg.LinkUp = cfg.Token / 10
	}
	if cfg.Delay <= 0 {
		cfg.Delay = time.Millisecond
	}
	if cfg.DeviceTimeout <= 0 {
		cfg.DeviceTimeout = 10 * time.Second
	}
	s := &Sim{cfg: cfg, rng: rand.New(rand.NewPCG(cfg.Seed, 0x636c7573))} // The second half of the seed is arbitrary.
	for _, c := range cfg.Nodes {
		n := &node{sim: s, id: c.ID, name: c.Name, votes: max(c.Votes, 1)}
		s.nodes = append(s.nodes, n)
		s.ids = append(s.ids, c.ID)
		s.expected += n.votes
	}
	slices.Sort(s.ids)
	s.expected += cfg.DeviceVotes
	if cfg.Expected > 0 {
		s.expected = cfg.Expected
	}
	return s
}

// node returns a node, or nil. For so few, a map is slower.
func (s *Sim) node(id cluster.NodeID) *node {
	if i := uint(id) - 1; i < uint(len(s.nodes)) && s.nodes[i].id == id { // Most clusters count from 1.
		return s.nodes[i]
	}
	for _, n := range s.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

// Now is the virtual time since the start.
func (s *Sim) Now() time.Duration { return s.now }

// event is something that happens at a time; serial orders those of one time.
type event struct {
	at     time.Duration
	serial uint64
	do     func()
	on     *node // While this node is frozen, do waits in its backlog. It may be nil.
}

func (e event) before(o event) bool {
	if e.at != o.at {
		return e.at < o.at
	}
	return e.serial < o.serial
}

// events is a binary heap. container/heap would allocate twice for each event.
type events []event

func (q *events) push(e event) {
	h := append(*q, e)
	i := len(h) - 1
	for ; i > 0 && e.before(h[(i-1)/2]); i = (i - 1) / 2 {
		h[i] = h[(i-1)/2]
	}
	h[i], *q = e, h
}

func (q *events) pop() event {
	h, n := *q, len(*q)-1
	first, last, i := h[0], h[n], 0
	for child := 1; child < n; child = 2*i + 1 {
		if child+1 < n && h[child+1].before(h[child]) {
			child++
		}
		if last.before(h[child]) {
			break
		}
		h[i], i = h[child], child
	}
	h[i] = last
	h[n], *q = event{}, h[:n]
	return first
}

// At calls do at a time; a time that is past means now.
func (s *Sim) At(at time.Duration, do func()) { s.schedule(at, nil, do) }

func (s *Sim) schedule(at time.Duration, on *node, do func()) {
	s.serial++
	s.queue.push(event{max(at, s.now), s.serial, do, on})
}

// After calls do after d.
func (s *Sim) After(d time.Duration, do func()) { s.At(s.now+d, do) }

// Step makes the next thing happen; false if there is none.
func (s *Sim) Step() bool {
	if len(s.queue) == 0 {
		return false
	}
	e := s.queue.pop()
	s.now = e.at
	if e.on != nil && e.on.frozen {
		e.on.backlog = append(e.on.backlog, e.do)
	} else {
		e.do()
	}
	return true
}

// Run makes everything of the next d happen.
func (s *Sim) Run(d time.Duration) {
	end := s.now + d
	for len(s.queue) > 0 && s.queue[0].at <= end {
		s.Step()
	}
	s.now = end
}

// Until runs until done says so, at most for limit; it returns what done says
// at the end.
func (s *Sim) Until(limit time.Duration, done func() bool) bool {
	end := s.now + limit
	for !done() {
		if len(s.queue) == 0 || s.queue[0].at > end {
			s.now = end
			return done()
		}
		s.Step()
	}
	return true
}

func (s *Sim) delay() time.Duration { return 1 + time.Duration(s.rng.Int64N(int64(s.cfg.Delay))) }

// Start switches the engine of a node on. It is a ring of its own at first and
// finds the others when its links are up.
func (s *Sim) Start(id cluster.NodeID) {
	n := s.node(id)
	if n == nil || n.up {
		return
	}
	*n = node{sim: s, id: n.id, name: n.name, votes: n.votes, bootCount: n.bootCount + 1, up: true,
		partition: n.partition, groups: map[string][]cluster.Member{},
		joined: map[cluster.NodeID]time.Duration{id: s.now}, incarnations: map[cluster.NodeID]uint64{},
		linksUpAt: s.now + s.cfg.Delay + s.cfg.LinkUp, waiting: s.cfg.TwoNode}
	n.ring = s.newRing([]cluster.NodeID{id})
	n.incarnations[id] = n.ring.id.Seq
	n.updateQuorum()
	s.At(n.linksUpAt, s.reform)
}

// Crash switches a node off. Its processes disappear without receiving an event.
func (s *Sim) Crash(id cluster.NodeID) { s.down(id, nil) }

// Lose ends a node's engine while its processes keep running. They receive Lost,
// and the other nodes see a failure.
func (s *Sim) Lose(id cluster.NodeID) { s.down(id, cluster.ErrLost) }

func (s *Sim) down(id cluster.NodeID, why error) {
	n := s.node(id)
	if n == nil || !n.up {
		return
	}
	n.end(why)
	n.up, n.ring = false, nil
	s.detect()
}

// Stop stops a node's engine cleanly. Its processes receive Lost. The other nodes
// see them as Died, and see the node leave without a token timeout. The node goes down a few message delays later,
// when its outbox is empty. Until then, the caller must not crash it and start it again.
func (s *Sim) Stop(id cluster.NodeID) {
	n := s.node(id)
	if !n.running() {
		return
	}
	n.end(cluster.ErrLost)
	stoppedIn := n.ring
	var gone func()
	gone = func() {
		hasUnsent := len(n.outbox) > 0 && n.ring == stoppedIn
		if hasUnsent && !s.broken(n.ring) {
			s.After(s.cfg.Delay, gone)
			return
		}
		n.up, n.ring = false, nil
		s.reform()
	}
	s.After(2*s.cfg.Delay, gone)
}

// Freeze stops a node as a paused virtual machine stops: nothing runs on it,
// and nothing tells it.
func (s *Sim) Freeze(id cluster.NodeID) {
	if n := s.node(id); n.running() {
		n.frozen = true
		s.detect()
	}
}

// Thaw resumes a frozen node.
func (s *Sim) Thaw(id cluster.NodeID) {
	n := s.node(id)
	if n == nil || !n.frozen {
		return
	}
	n.frozen = false
	late := n.backlog
	n.backlog = nil
	for _, do := range late {
		do()
	}
	s.resume()
}

// Ring is the membership that a node is in, as Status has it but without the
// cost; the members are sorted and must not be changed. It is empty for a node
// that is down.
func (s *Sim) Ring(id cluster.NodeID) (cluster.RingID, []cluster.NodeID) {
	n := s.node(id)
	if n == nil || !n.up {
		return cluster.RingID{}, nil
	}
	return n.ring.id, n.ring.members
}

// Votes reports whether a node has quorum and whether the votes of its quorum
// device count, as its engine sees it. While a new ring waits for the device it
// has neither. A node that is down has none.
func (s *Sim) Votes(id cluster.NodeID) (quorate, device bool) {
	n := s.node(id)
	if n == nil || !n.up {
		return false, false
	}
	if n.waitsForDevice() {
		return false, false
	}
	return n.quorate, n.device.counts(n.ring)
}

// NodeQuorum reports whether a node is in a ring that carries messages, and whose
// members have quorum without the votes of a device.
func (s *Sim) NodeQuorum(id cluster.NodeID) bool {
	n := s.node(id)
	if n == nil || !n.up {
		return false
	}
	if s.broken(n.ring) {
		return false
	}
	votes := n.totalVotes()
	if n.device.counts(n.ring) {
		votes -= s.cfg.DeviceVotes
	}
	return votes >= n.quorumVotes()
}

// Frozen reports whether a node is frozen, for processes that have timers of
// their own.
func (s *Sim) Frozen(id cluster.NodeID) bool { return s.node(id).frozen }

// Partition splits the network so that only nodes in the same list see each other.
// Unlisted nodes form one more partition. It replaces an earlier split, so a ring that was broken may work again.
func (s *Sim) Partition(parts ...[]cluster.NodeID) {
	works := func(id cluster.NodeID) bool { return s.node(id).up && !s.broken(s.node(id).ring) }
	stalled := slices.DeleteFunc(slices.Clone(s.ids), works)
	s.split(parts)
	if slices.ContainsFunc(stalled, works) {
		s.resume()
	}
	s.detect()
}

// split gives each node the number of the list that names it, from 1, or else 0.
func (s *Sim) split(parts [][]cluster.NodeID) {
	for _, n := range s.nodes {
		n.partition = 0
		for i, p := range parts {
			if slices.Contains(p, n.id) {
				n.partition = i + 1
			}
		}
	}
}

// Heal ends all partitions.
func (s *Sim) Heal() {
	s.split(nil)
	s.resume()
}

// Kill abruptly ends the process that holds an engine.
func (s *Sim) Kill(e cluster.Engine) {
	x := e.(*engine)
	x.end(nil)
	x.n.engines = slices.DeleteFunc(x.n.engines, func(o *engine) bool { return o == x })
}

// resume goes on after a fault has ended: what waits is sent if the ring was not
// given up meanwhile, and rings that can see each other merge.
func (s *Sim) resume() {
	for _, id := range s.ids {
		n := s.node(id)
		n.sendPending()
		if r := n.ring; n.running() && !s.broken(r) {
			r.timeoutAt = 0
			n.lastDeliveryAt = max(n.lastDeliveryAt, s.now+s.delay())
			n.runAt(n.lastDeliveryAt, func() {
				for n.ring == r && n.next < len(r.log) {
					n.deliverNext()
				}
			})
		}
	}
	s.After(s.cfg.Delay, s.reform)
}

// detect is called when a node may have fallen silent. It schedules new rings after the token and consensus timeouts.
func (s *Sim) detect() {
	for _, n := range s.nodes {
		if !s.cfg.FullTimeout || !n.up {
			continue
		}
		if n.ring.timeoutAt == 0 && s.broken(n.ring) {
			n.ring.timeoutAt = s.now + s.cfg.Token + s.cfg.Consensus
		}
	}
	s.After(s.cfg.Token+s.cfg.Consensus, s.reform)
	if s.cfg.Silenced != nil {
		s.cfg.Silenced()
	}
}

// Hears reports whether the engine of another node answers a node's heartbeats.
func (s *Sim) Hears(id, other cluster.NodeID) bool {
	n := s.node(other)
	return n.up && !n.frozen && s.node(id).partition == n.partition
}

// partitions are the nodes that can talk to each other at the moment, each list
// sorted, in the order of their lowest node.
func (s *Sim) partitions() [][]cluster.NodeID {
	byTag := map[int]int{}
	var out [][]cluster.NodeID
	for _, id := range s.ids {
		n := s.node(id)
		if !n.up || n.frozen {
			continue
		}
		if s.now < n.linksUpAt {
			out = append(out, []cluster.NodeID{id})
			continue
		}
		i, seen := byTag[n.partition]
		if !seen {
			i = len(out)
			byTag[n.partition] = i
			out = append(out, nil)
		}
		out[i] = append(out[i], id)
	}
	return out
}

// broken reports whether the token of a ring fails to come round.
func (s *Sim) broken(r *ring) bool {
	for _, n := range r.nodes {
		if n.ring != r || n.frozen || n.partition != r.nodes[0].partition {
			return true
		}
	}
	return false
}

func (s *Sim) newRing(members []cluster.NodeID) *ring {
	s.seq += 4 // as corosync counts
	r := &ring{id: cluster.RingID{Node: members[0], Seq: s.seq}, members: members}
	for _, id := range members {
		n := s.node(id)
		r.nodes = append(r.nodes, n)
		r.arrivals = append(r.arrivals, func() { n.arrive(r) })
	}
	return r
}

// reform gives each part of the network its ring.
func (s *Sim) reform() {
	for _, p := range s.partitions() {
		// Nothing changes if all nodes of the partition are in one ring, and that has no other members.
		r := s.node(p[0]).ring
		same := slices.Equal(p, r.members)
		for _, id := range p {
			same = same && s.node(id).ring == r
		}
		if !same && !s.awaitsTimeout(p) {
			s.form(p)
		}
	}
}

// awaitsTimeout reports whether a node of a partition still waits for a silent member of its ring.
func (s *Sim) awaitsTimeout(part []cluster.NodeID) bool {
	silent := func(id cluster.NodeID) bool { return !slices.Contains(part, id) }
	return slices.ContainsFunc(part, func(id cluster.NodeID) bool {
		r := s.node(id).ring
		return s.now < r.timeoutAt && slices.ContainsFunc(r.members, silent)
	})
}

// form moves nodes to a new ring.
func (s *Sim) form(members []cluster.NodeID) {
	next := s.newRing(members)
	var resend []entry
	var flushed []*ring
	from := map[cluster.NodeID]*ring{}
	groups := map[string][]cluster.Member{} // of the new ring
	// Each old ring is flushed once, and contributes the group members on those of its nodes that come along.
	for _, id := range members {
		r := s.node(id).ring
		from[id] = r
		if slices.Contains(flushed, r) {
			continue
		}
		flushed = append(flushed, r)
		var together []*node
		for _, m := range members {
			if s.node(m).ring == r {
				together = append(together, s.node(m))
			}
		}
		resend = append(resend, s.flush(r, together)...)
		for name, all := range together[0].groups { // After the flush, they all know the same groups.
			for _, m := range all {
				if slices.Contains(members, m.Node) && s.node(m.Node).ring == r {
					groups[name] = append(groups[name], m)
				}
			}
		}
	}
	for name := range groups {
		slices.SortFunc(groups[name], cluster.Member.Compare)
	}
	for _, id := range members {
		s.node(id).move(next, from, groups)
	}
	for _, e := range resend {
		next.order(s, e)
	}
	for _, id := range members {
		s.node(id).sendPending()
	}
}

// flush ends the ring r for the nodes that move to the next ring together. All of them deliver its log up to the same
// random point, which is at least as far as any of them has got. flush returns their own entries beyond that point, to
// be sent again in the new ring. The entries of other nodes beyond it are lost.
func (s *Sim) flush(r *ring, together []*node) (resend []entry) {
	low := 0
	for _, n := range together {
		low = max(low, n.next)
	}
	cut := low + s.rng.IntN(len(r.log)-low+1)
	for _, n := range together {
		for n.ring == r && n.next < cut {
			n.deliverNext()
		}
	}
	for _, e := range r.log[cut:] {
		if slices.ContainsFunc(together, func(n *node) bool { return n.id == e.from.Node }) {
			resend = append(resend, e)
		}
	}
	return resend
}

// order puts an entry into the agreed order and on its way.
func (r *ring) order(s *Sim, e entry) {
	r.log = append(r.log, e)
	for i, n := range r.nodes {
		n.lastDeliveryAt = max(n.lastDeliveryAt, s.now+s.delay())
		n.runAt(n.lastDeliveryAt, r.arrivals[i])
	}
}

// arrive delivers the next entry of r, if the node is still in that ring. What is under way when the token is lost
// arrives or not; the rest is settled when the next ring forms.
func (n *node) arrive(r *ring) {
	if n.ring != r || n.next >= len(r.log) {
		return
	}
	lost := n.sim.broken(r) && n.sim.rng.IntN(2) == 0
	if !lost {
		n.deliverNext()
	}
}

// Delivered reports whether each running node has received all that its ring has put into the agreed order.
func (s *Sim) Delivered() bool {
	return !slices.ContainsFunc(s.nodes, func(n *node) bool {
		return n.up && !n.frozen && n.ring != nil && n.next < len(n.ring.log)
	})
}

// runAt does something on a node at a time, or when it is thawed after that.
func (n *node) runAt(at time.Duration, do func()) { n.sim.schedule(at, n, do) }

// post puts an entry on the way to the ring.
func (n *node) post(e entry) {
	n.outbox = append(n.outbox, e)
	n.scheduleOrder()
}

// scheduleOrder calls orderNext after a random delay.
func (n *node) scheduleOrder() {
	n.lastOrderAt = max(n.lastOrderAt, n.sim.now+n.sim.delay())
	n.runAt(n.lastOrderAt, n.orderNext)
}

// orderNext hands the oldest entry of the outbox to the ring. In a broken ring the entry stays, until resume or form
// calls sendPending.
func (n *node) orderNext() {
	if !n.up || len(n.outbox) == 0 {
		return
	}
	if !n.sim.broken(n.ring) {
		e := n.outbox[0]
		n.outbox = n.outbox[1:]
		n.ring.order(n.sim, e)
	}
}

// sendPending makes everything that waits go out.
func (n *node) sendPending() {
	for range n.outbox {
		n.scheduleOrder()
	}
}

// appendLocalMembers appends this node's processes in a group to all.
func (n *node) appendLocalMembers(all []*group, name string) []*group {
	for _, e := range n.engines {
		for _, g := range e.groups {
			if g.name == name && !g.gone {
				all = append(all, g)
			}
		}
	}
	return all
}

// deliverNext delivers the next entry of the ring.
func (n *node) deliverNext() {
	e := n.ring.log[n.next]
	n.next++
	at := slices.Index(n.groups[e.group], e.from)
	switch {
	case e.change == 0:
		if at < 0 {
			return // left meanwhile
		}
		var room [1]*group // There is one as a rule, which then needs no allocation.
		for _, g := range n.appendLocalMembers(room[:0], e.group) {
			if g.joined {
				g.deliver(e.message)
			}
		}
		return
	case e.change == cluster.Joined && at < 0:
		n.groups[e.group] = append(slices.Clone(n.groups[e.group]), e.from)
		slices.SortFunc(n.groups[e.group], cluster.Member.Compare)
	case e.change != cluster.Joined && at >= 0:
		n.groups[e.group] = slices.Delete(slices.Clone(n.groups[e.group]), at, at+1)
	default:
		return
	}
	v := cluster.View{Group: e.group, Ring: n.ring.id, Members: slices.Clone(n.groups[e.group])}
	change := []cluster.Change{{Member: e.from, Reason: e.change}}
	if e.change == cluster.Joined {
		v.Joined = change
	} else {
		v.Left = change
	}
	for _, g := range n.appendLocalMembers(nil, e.group) {
		g.joined = g.joined || g.self == e.from
		if g.joined {
			if g.self == e.from && e.change != cluster.Joined {
				g.gone = true
			}
			g.deliver(v)
		}
	}
}

// move puts the node into the ring next, and tells its processes who has left and who has joined. from has the
// previous ring of each new member, and groups has the members of each process group in the new ring. A node that
// comes from another ring than this one counts as having left and joined, even if both rings list it.
func (n *node) move(next *ring, from map[cluster.NodeID]*ring, groups map[string][]cluster.Member) {
	old := from[n.id]
	together := func(id cluster.NodeID) bool { return from[id] == old }
	before := n.groups
	n.ring, n.next, n.groups = next, 0, map[string][]cluster.Member{}
	for name, all := range groups {
		n.groups[name] = slices.Clone(all)
	}
	mb := cluster.Membership{Ring: next.id, Members: slices.Clone(next.members)}
	for _, id := range old.members {
		if !together(id) {
			mb.Left = append(mb.Left, id)
			delete(n.joined, id)
			delete(n.incarnations, id)
		}
	}
	for _, id := range next.members {
		if !together(id) {
			mb.Joined = append(mb.Joined, id)
			n.joined[id], n.incarnations[id] = n.sim.now, next.id.Seq
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		n.deliverViews(name, next.id, before[name], groups[name], together)
	}
	n.notifyWatches(mb)
	n.recount(notifyAlways)
}

// deliverViews tells this node's processes how a new ring has changed the members of a group: first who has left, and
// then who has joined. together reports whether a node comes from the same ring as this one.
func (n *node) deliverViews(
	name string, id cluster.RingID, before, after []cluster.Member, together func(cluster.NodeID) bool,
) {
	var stay []cluster.Member
	var left, came []cluster.Change
	for _, m := range before {
		if together(m.Node) {
			stay = append(stay, m)
		} else {
			left = append(left, cluster.Change{Member: m, Reason: cluster.Failed})
		}
	}
	for _, m := range after {
		if !together(m.Node) {
			came = append(came, cluster.Change{Member: m, Reason: cluster.Merged})
		}
	}
	for _, g := range n.appendLocalMembers(nil, name) {
		if g.joined && len(left) > 0 {
			g.deliver(cluster.View{
				Group: name, Ring: id, Members: slices.Clone(stay), Left: left, Transitional: len(came) > 0,
			})
		}
		stillMember := g.joined && !g.gone // The view before may have ended the process.
		if stillMember && len(came) > 0 {
			g.deliver(cluster.View{Group: name, Ring: id, Members: slices.Clone(after), Joined: came})
		}
	}
}

// notifyWatches delivers an event to all watches, a moment later.
func (n *node) notifyWatches(ev cluster.Event) {
	life := n.bootCount
	n.lastWatchAt = max(n.lastWatchAt, n.sim.now+n.sim.delay())
	n.runAt(n.lastWatchAt, func() {
		if !n.up || n.bootCount != life {
			return
		}
		for _, e := range slices.Clone(n.engines) {
			for _, w := range slices.Clone(e.watches) {
				if !w.stopped {
					w.deliver(ev)
				}
			}
		}
	})
}

// totalVotes returns the votes that a node sees.
func (n *node) totalVotes() int {
	sum := 0
	for _, id := range n.ring.members {
		sum += n.sim.node(id).votes
	}
	if n.device.counts(n.ring) {
		sum += n.sim.cfg.DeviceVotes
	}
	return sum
}

// counts says that the device's votes count in a ring.
func (d *device) counts(r *ring) bool { return d.alive && d.cast && d.ring == r.id }

// waitsForDevice reports whether the node's ring waits for a poll of the quorum device.
func (n *node) waitsForDevice() bool { return n.device.alive && n.device.ring != n.ring.id }

func (n *node) quorumVotes() int {
	return cluster.QuorumNeeded(n.sim.expected, n.totalVotes(), n.sim.cfg.TwoNode, len(n.ring.members))
}

// updateQuorum sets n.quorate. With TwoNode, a node has no quorum until it has seen all nodes, or one that has quorum.
func (n *node) updateQuorum() {
	established := func(id cluster.NodeID) bool { return !n.sim.node(id).waiting && n.sim.node(id).quorate }
	waitsForAll := n.waiting && len(n.ring.members) < len(n.sim.ids)
	if waitsForAll && !slices.ContainsFunc(n.ring.members, established) {
		n.quorate = false
		return
	}
	n.waiting = false
	n.quorate = n.totalVotes() >= n.quorumVotes()
}

// These are the arguments of recount.
const notifyAlways, notifyIfChanged = true, false

// recount updates n.quorate, and tells the watches if it has changed, or if always is true. It does nothing while a
// new ring waits for the quorum device. So a caller that ends this wait passes true: the watches have yet to hear of
// the quorum in that ring.
func (n *node) recount(always bool) {
	if n.waitsForDevice() {
		return
	}
	was := n.quorate
	n.updateQuorum()
	if always || was != n.quorate {
		n.notifyWatches(cluster.Quorum{Ring: n.ring.id, Quorate: n.quorate})
	}
}

// recountAll follows a change of votes.
func (s *Sim) recountAll() {
	for _, id := range s.ids {
		if n := s.node(id); n.up {
			n.recount(notifyIfChanged)
		}
	}
}

// end ends all processes' connections of a node.
func (n *node) end(why error) {
	all := n.engines
	n.engines = nil // one that hears of its end may close others
	for _, e := range all {
		e.end(why)
	}
}

// Engine returns a connection of a process on a node.
func (s *Sim) Engine(id cluster.NodeID) (cluster.Engine, error) {
	n := s.node(id)
	if n == nil || !n.up {
		return nil, cluster.ErrNotRunning
	}
	e := &engine{n: n}
	n.engines = append(n.engines, e)
	return e, nil
}

// end takes a process's connection away. Unless why is nil, the process receives it in a Lost event.
func (e *engine) end(why error) {
	for _, g := range e.groups {
		if g.gone {
			continue
		}
		g.gone = true
		if !g.leaving {
			e.n.post(entry{group: g.name, from: g.self, change: cluster.Died})
		}
		if why != nil {
			g.deliver(cluster.Lost{Err: why})
		}
	}
	for _, w := range e.watches {
		if !w.stopped && why != nil {
			w.deliver(cluster.Lost{Err: why})
		}
		w.stopped = true
	}
	e.groups, e.watches = nil, nil
	e.err = why
	if why == nil {
		e.err = cluster.ErrNotJoined
	}
}

func (e *engine) Local() cluster.Node { return cluster.Node{ID: e.n.id, Name: e.n.name} }

func (e *engine) Watch(deliver func(cluster.Event)) (func(), error) {
	if e.err != nil {
		return nil, e.err
	}
	w := &watch{deliver: deliver}
	e.watches = append(e.watches, w)
	n := e.n
	n.lastWatchAt = max(n.lastWatchAt, n.sim.now+n.sim.delay())
	n.runAt(n.lastWatchAt, func() {
		if !w.stopped {
			w.deliver(cluster.Membership{Ring: n.ringID(), Members: n.ringMembers()})
		}
		if w.stopped { // The first event may have stopped it.
			return
		}
		if n.ring == nil || !n.waitsForDevice() {
			w.deliver(cluster.Quorum{Ring: n.ringID(), Quorate: n.quorate})
		}
	})
	return func() { w.stopped = true }, nil
}

func (n *node) ringID() cluster.RingID {
	if n.ring == nil {
		return cluster.RingID{}
	}
	return n.ring.id
}

func (n *node) ringMembers() []cluster.NodeID {
	if n.ring == nil {
		return nil
	}
	return slices.Clone(n.ring.members)
}

func (e *engine) Join(name string, deliver func(cluster.Event)) (cluster.Group, error) {
	if e.err != nil {
		return nil, e.err
	}
	if slices.ContainsFunc(e.groups, func(g *group) bool { return g.name == name && !g.gone }) {
		return nil, fmt.Errorf("join group %s twice: %w", name, cluster.ErrRefused)
	}
	e.n.sim.instance++
	g := &group{e: e, name: name, self: cluster.Member{Node: e.n.id, Instance: e.n.sim.instance}, deliver: deliver}
	e.groups = append(e.groups, g)
	e.n.post(entry{group: name, from: g.self, change: cluster.Joined})
	return g, nil
}

func (g *group) Self() cluster.Member { return g.self }

func (g *group) Send(payload []byte) error {
	switch {
	case g.e.err != nil:
		return g.e.err
	case g.leaving || g.gone:
		return cluster.ErrNotJoined
	case len(payload) > cluster.MaxMessage:
		return cluster.ErrTooBig
	}
	if sent := g.e.n.sim.cfg.Sent; sent != nil {
		sent(g.name)
	}
	message := cluster.Message{Group: g.name, From: g.self, Payload: payload}
	g.e.n.post(entry{group: g.name, from: g.self, message: message})
	return nil
}

func (g *group) Leave() error {
	if g.e.err != nil {
		return g.e.err
	}
	if g.leaving || g.gone {
		return cluster.ErrNotJoined
	}
	g.leaving = true
	g.e.n.post(entry{group: g.name, from: g.self, change: cluster.Left})
	return nil
}

func (e *engine) Close() error {
	if e.err != nil {
		return nil
	}
	for _, g := range e.groups {
		if !g.leaving && !g.gone {
			_ = g.Leave() // It cannot fail: the engine works, and the process is in the group.
		}
		g.gone = true
	}
	e.end(nil)
	e.n.engines = slices.DeleteFunc(e.n.engines, func(o *engine) bool { return o == e })
	return nil
}

func (e *engine) Status(context.Context) (cluster.Status, error) {
	if e.err != nil {
		return cluster.Status{}, e.err
	}
	n, s := e.n, e.n.sim
	st := cluster.Status{
		Engine: "clustersim", Cluster: "simulated", Local: n.id, Ring: n.ring.id, Quorate: n.quorate,
		TwoNode:  s.cfg.TwoNode,
		Expected: s.expected, Total: n.totalVotes(), Needed: n.quorumVotes(), DeviceName: n.device.name,
		Nodes: make([]cluster.NodeStatus, 0, len(s.ids)),
	}
	if n.device.alive {
		st.DeviceVotes = s.cfg.DeviceVotes
	}
	for _, id := range s.ids {
		ns := cluster.NodeStatus{
			Node: cluster.Node{ID: id, Name: s.node(id).name}, State: cluster.NodeDead, Votes: s.node(id).votes,
			Expected: s.expected,
		}
		if slices.Contains(n.ring.members, id) {
			ns.State, ns.DeviceVote = cluster.NodeMember, s.node(id).device.counts(n.ring)
			ns.Incarnation = n.incarnations[id]
			ns.JoinedAt = time.Unix(0, 0).UTC().Add(n.joined[id])
		}
		st.Nodes = append(st.Nodes, ns)
	}
	return st, nil
}

var (
	_ cluster.Device = (*engine)(nil)
	_ cluster.Admin  = (*engine)(nil)
)

func (e *engine) RegisterDevice(_ context.Context, name string) error {
	d := &e.n.device
	switch {
	case e.err != nil:
		return e.err
	case e.n.sim.cfg.DeviceVotes == 0:
		return cluster.ErrRefused
	case d.name != "" && d.name != name:
		return cluster.ErrRefused
	}
	d.name = name
	return nil
}

func (e *engine) PollDevice(_ context.Context, name string, cast bool, ring cluster.RingID) error {
	n := e.n
	d := &n.device
	switch {
	case e.err != nil:
		return e.err
	case d.name != name || name == "":
		return cluster.ErrRefused
	case ring != n.ring.id:
		return cluster.ErrWrongRing
	}
	waited := n.waitsForDevice()
	d.alive, d.cast, d.ring = true, cast, ring
	d.polls++
	polls, life := d.polls, n.bootCount
	n.runAt(n.sim.now+n.sim.cfg.DeviceTimeout, func() {
		sameBoot := n.up && n.bootCount == life
		if sameBoot && n.device.polls == polls {
			waited := n.waitsForDevice()
			n.device.alive, n.device.cast = false, false
			n.recount(waited)
			n.sim.recountAll()
		}
	})
	n.recount(waited)
	n.sim.recountAll()
	return nil
}

func (e *engine) UnregisterDevice(_ context.Context, name string) error {
	if e.err != nil || e.n.device.name != name {
		return cluster.ErrRefused
	}
	waited := e.n.waitsForDevice()
	e.n.device = device{}
	e.n.recount(waited)
	e.n.sim.recountAll()
	return nil
}

func (e *engine) SetExpected(_ context.Context, votes int) error {
	if e.err != nil {
		return e.err
	}
	n, total := e.n, e.n.totalVotes()
	losesQuorum := n.quorate && total < cluster.QuorumNeeded(votes, total, n.sim.cfg.TwoNode, len(n.ring.members))
	if votes < total || losesQuorum {
		return fmt.Errorf("expected votes %d: %w", votes, cluster.ErrRefused)
	}
	if n.waiting { // With TwoNode, this is how a person ends the wait for all nodes. The expected votes stay.
		for _, id := range n.ring.members {
			n.sim.node(id).waiting = false
		}
	} else {
		n.sim.expected = votes
	}
	n.sim.recountAll()
	return nil
}

func (e *engine) SetVotes(_ context.Context, id cluster.NodeID, votes int) error {
	if e.err != nil {
		return e.err
	}
	n := e.n.sim.node(id)
	if n == nil {
		return cluster.ErrNotMember
	}
	n.votes = votes
	e.n.sim.recountAll()
	return nil
}

func (e *engine) Kill(_ context.Context, id cluster.NodeID, _ string) error {
	if e.err != nil {
		return e.err
	}
	if !slices.Contains(e.n.ring.members, id) {
		return cluster.ErrNotMember
	}
	s := e.n.sim
	s.After(s.delay(), func() { s.Lose(id) })
	return nil
}
