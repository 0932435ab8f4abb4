package executor

import (
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// A successor is a node that the owner of a service (the appointer) has allowed to start the service as soon as the
// owner is proven off. A successor that does not answer cannot resign, and would block every move of the service. So
// its right is a lease, which heartbeats renew. With successor S and appointer A:
//
//  1. S sends a heartbeat with a new mark, which is the time of sending by S's clock.
//  2. A answers with a heartbeat that echoes the mark.
//  3. S receives the echo, and has the lease until state.SuccessorLease after step 1.
//
// When A has heard nothing from S for the longer state.SuccessorLimit, it may dismiss S without its consent. A "round"
// is the moment at which the nodes send their routine messages together. To "greet" is to send a new mark at once.

// heartbeatEvery is how often a successor asks for a renewal. Our choice: the answer comes at once, so at least 15 s
// of the 21 s lease are left to prove that a node is off. With a longer pause, more proofs would come too late for an
// early takeover.
const heartbeatEvery = cluster.RoundEvery

// Before the version longLeaseSince, an appointer may dismiss its successor after 17 s, so only shortLease counts.
const (
	longLeaseSince = 10
	shortLease     = 15 * time.Second
)

// leases are those that this process holds as a successor, and those that it has granted as an appointer.
//
// A successor counts its lease from when it sent the heartbeat that the appointer has echoed. The appointer counts
// from when it received that node's last heartbeat, which is later, and waits longer. So the lease has ended for the
// successor before the appointer dismisses it, although no node compares its clock with that of another.
//
// A heartbeat with a new mark asks for a renewal. One that repeats its sender's last mark only answers.
type leases struct {
	*node

	// beganAt is the first step of this process. An earlier process may have granted leases until then.
	beganAt time.Time
	// successors are the nodes that this one has appointed, and appointers those that have appointed it.
	successors, appointers []cluster.NodeID
	// greet says that one of them may lack this node's mark. A new mark then goes out without waiting for the round.
	greet    bool
	round    cluster.Round
	wakeAt   time.Time                            // when the last Timer that sendHeartbeat has set is due
	sentAt   []time.Time                          // the times of the marks whose echo could still give a lease
	mark     int64                                // the last mark that this node has sent
	received map[cluster.NodeID]receivedHeartbeat // the last heartbeat from each node
	until    map[cluster.NodeID]time.Time         // when the lease from each node ends
	provenAt map[cluster.NodeID]time.Time         // when each node was last proven off
}

func newLeases(n *node) *leases {
	return &leases{
		node: n, received: map[cluster.NodeID]receivedHeartbeat{}, until: map[cluster.NodeID]time.Time{},
		provenAt: map[cluster.NodeID]time.Time{},
	}
}

type receivedHeartbeat struct {
	instance uint32
	mark     int64
	at       time.Time
	askedAt  time.Time // when the mark first arrived, or zero once this node has echoed it
}

// sendHeartbeat sends a heartbeat if one is due and the last one has come back. So a node that receives messages late
// stops sending, and its leases run out.
func (ls *leases) sendHeartbeat() {
	// agenda.all says that this step looks at every service. The resignation of a successor does not set it, so the
	// partners are also looked up before each heartbeat.
	next := ls.nextHeartbeatAt()
	if ls.agenda.all || ls.agenda.partners || ls.heartbeatDue(next) {
		ls.agenda.partners = false
		ls.findPartners()
		next = ls.nextHeartbeatAt()
	}
	if ls.heartbeatDue(next) {
		ls.broadcast(ls.nextHeartbeat())
		next = ls.nextHeartbeatAt()
	}
	// The regular Ticks are too coarse for a round that other daemons share.
	needsTimer := next.at.After(ls.now) && !next.at.Equal(ls.wakeAt)
	if needsTimer && !ls.inFlight[subjectHeartbeat] {
		ls.wakeAt = next.at
		ls.do(Timer{After: next.at.Sub(ls.now)})
	}
}

// findPartners sets successors and appointers from the state, and sets greet if one of them is new.
func (ls *leases) findPartners() {
	var successors, appointers []cluster.NodeID
	add := func(all, known []cluster.NodeID, id cluster.NodeID) []cluster.NodeID {
		if slices.Contains(all, id) {
			return all
		}
		ls.greet = ls.greet || !slices.Contains(known, id)
		return append(all, id)
	}
	for _, r := range ls.st.OrderedRecords() {
		if r.Successor == ls.self.Node {
			appointers = add(appointers, ls.appointers, r.AppointedBy)
		} else if r.AppointedBy == ls.self.Node {
			successors = add(successors, ls.successors, r.Successor)
		}
	}
	ls.successors, ls.appointers = successors, appointers
	if len(successors) == 0 && len(appointers) == 0 {
		ls.greet = false
	}
}

// heartbeatDue reports whether a heartbeat has to be sent now. next is the result of nextHeartbeatAt.
func (ls *leases) heartbeatDue(next earliest) bool {
	return next.found && !ls.now.Before(next.at) && !ls.inFlight[subjectHeartbeat]
}

// nextHeartbeatAt returns when this node has to ask or to answer. It answers all its successors with one heartbeat, so
// it waits a moment for those that have not asked yet.
func (ls *leases) nextHeartbeatAt() (next earliest) {
	if ls.greet {
		next.add(ls.now)
	}
	if len(ls.appointers) > 0 {
		next.add(ls.round.Next(heartbeatEvery))
	}
	var asked earliest
	var patience time.Duration
	for _, id := range ls.successors {
		last := ls.received[id]
		if ls.now.Sub(last.at) > cluster.RoundGrace {
			patience = cluster.RoundGrace
		}
		if !last.askedAt.IsZero() {
			asked.add(last.askedAt)
		}
	}
	if asked.found {
		next.add(asked.at.Add(patience))
	}
	return next
}

// nextHeartbeat returns the heartbeat to send now, and records it as sent. It has a new mark if this node has to ask,
// and echoes the last mark of every other node.
func (ls *leases) nextHeartbeat() state.HeartbeatMsg {
	renewalDue := len(ls.appointers) > 0 && !ls.now.Before(ls.round.Next(heartbeatEvery))
	if ls.greet || renewalDue {
		ls.greet, ls.mark = false, ls.now.UnixNano()
		ls.round.Sent(ls.now)
		expired := func(t time.Time) bool { return ls.now.Sub(t) >= state.SuccessorLease }
		ls.sentAt = append(slices.DeleteFunc(ls.sentAt, expired), ls.now)
	}
	m := state.HeartbeatMsg{Mark: ls.mark}
	for _, id := range slices.Sorted(maps.Keys(ls.received)) {
		last := ls.received[id]
		m.Echoes = append(m.Echoes, state.Echo{Node: id, Mark: last.mark})
		last.askedAt = time.Time{}
		ls.received[id] = last
	}
	return m
}

// takeHeartbeat notes a heartbeat, and renews the lease from its sender if it echoes a recent mark of this node. A
// newcomer is a process that is new, or has been silent for two rounds. It is greeted at once, because it may not have
// seen this node's last mark.
func (ls *leases) takeHeartbeat(from cluster.Member, m state.HeartbeatMsg) {
	if from == ls.self {
		delete(ls.inFlight, subjectHeartbeat)
		return
	}
	last := ls.received[from.Node]
	newcomer := last.instance != from.Instance || ls.now.Sub(last.at) > 2*heartbeatEvery
	ls.greet = ls.greet || newcomer
	if newcomer || m.Mark != last.mark {
		last.askedAt = ls.now
		ls.round.Hear(ls.now, heartbeatEvery)
	}
	ls.received[from.Node] = receivedHeartbeat{from.Instance, m.Mark, ls.now, last.askedAt}
	for _, t := range ls.sentAt {
		if slices.Contains(m.Echoes, state.Echo{Node: ls.self.Node, Mark: t.UnixNano()}) {
			ls.until[from.Node] = t.Add(state.SuccessorLease)
			break
		}
	}
}

// noteProof remembers when the proof arrived that a node is off. It logs a warning if this node is a successor of that
// node, but its lease had already run out.
func (ls *leases) noteProof(p MemberProvenOff) {
	ls.provenAt[p.Node] = ls.now
	named := func(r *state.Record) bool { return r.Successor == ls.self.Node && r.Owner == p.Node }
	withdrawn := p.Ring == 0 // fenced takes a proof back with the ring 0.
	tooLate := !withdrawn && !ls.leased(p.Node)
	if tooLate && slices.ContainsFunc(ls.st.OrderedRecords(), named) {
		ls.log(platform.LevelWarning, "",
			"%s is off, but has not renewed this node's takeover lease for %v; "+
				"its services must wait for the token timeout", ls.st.NodeName(p.Node),
			phrase.Duration(ls.length()))
	}
}

// leased reports whether the proof that an owner is off arrived while this node had a lease from that owner. If so,
// the owner cannot have dismissed this node before it went off, and the appointment is still valid.
func (ls *leases) leased(owner cluster.NodeID) bool {
	return ls.provenAt[owner].Before(ls.until[owner].Add(ls.length() - state.SuccessorLease))
}

// length returns how much of state.SuccessorLease all appointers honour.
func (ls *leases) length() time.Duration {
	if ls.st.Version < longLeaseSince {
		return shortLease
	}
	return state.SuccessorLease
}

// dismissibleAt returns when the lease of a service's successor has certainly run out.
func (ls *leases) dismissibleAt(r *state.Record) time.Time {
	last := ls.beganAt
	if b, ok := ls.received[r.Successor]; ok {
		last = b.at
	}
	return last.Add(state.SuccessorLimit)
}

// noteStep records when this process took its first step.
func (ls *leases) noteStep() {
	if ls.beganAt.IsZero() {
		ls.beganAt = ls.now
	}
}
