package executor

import (
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// An heir that does not answer cannot resign, and would block every move of its service. So its right to take over is
// a lease from the appointer, which the two renew by heartbeats. Once the lease has run out, the appointer may dismiss
// the heir without its consent. docs/adr/0045 says why that is safe.

const (
	// heartbeatEvery is how often heirs and appointers send a heartbeat. Ours: a lease is renewed
	// after two heartbeats at the latest, which leaves 9 s to prove that a node is off.
	heartbeatEvery = cluster.Beat
)

// leases are those that this process holds as an heir, and those that it has granted as an appointer.
//
// An heir counts its lease from when it sent the heartbeat that the appointer has echoed. The appointer counts from
// when it received that node's last heartbeat, which is later, and waits longer. So the lease has ended for the heir
// before the appointer dismisses it, although no node compares its clock with that of another.
type leases struct {
	*node

	// beganAt is the first step of this process. An earlier process may have granted leases until then.
	beganAt  time.Time
	sending  bool                                 // An appointment names this node, so it sends heartbeats.
	nextAt   time.Time                            // It is when the next heartbeat is due.
	sentAt   []time.Time                          // These heartbeats could still give this node a lease.
	received map[cluster.NodeID]receivedHeartbeat // It holds the last heartbeat from each node.
	until    map[cluster.NodeID]time.Time         // It says when the lease from each node ends.
	provenAt map[cluster.NodeID]time.Time         // It says when each node was last proven off.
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
}

// sendHeartbeat sends a heartbeat if one is due and the last one has come back. So a node that receives messages late
// stops sending, and its leases run out.
func (ls *leases) sendHeartbeat() {
	if ls.now.Before(ls.nextAt) || ls.inFlight["heartbeat"] || !ls.sending && !ls.agenda.all {
		return
	}
	ls.sending = slices.ContainsFunc(ls.st.OrderedRecords(), func(r *state.Record) bool {
		return r.Heir == ls.self.Node || r.AppointedBy == ls.self.Node
	})
	if !ls.sending {
		return
	}
	ls.nextAt = ls.now.Add(cluster.UntilBeat(ls.now))
	ls.sentAt = append(slices.DeleteFunc(ls.sentAt, func(t time.Time) bool {
		return ls.now.Sub(t) >= state.HeirLease
	}),
		ls.now)
	m := state.HeartbeatMsg{Mark: ls.now.UnixNano()}
	for _, id := range slices.Sorted(maps.Keys(ls.received)) {
		m.Echoes = append(m.Echoes, state.Echo{Node: id, Mark: ls.received[id].mark})
	}
	ls.broadcast(m)
}

// takeHeartbeat takes a heartbeat. A newcomer is answered at once, so that a new heir has its lease.
func (ls *leases) takeHeartbeat(from cluster.Member, m state.HeartbeatMsg) {
	if from == ls.self {
		delete(ls.inFlight, "heartbeat")
		return
	}
	if last := ls.received[from.Node]; last.instance != from.Instance || ls.now.Sub(last.at) > 2*heartbeatEvery {
		ls.nextAt = time.Time{}
	}
	ls.received[from.Node] = receivedHeartbeat{from.Instance, m.Mark, ls.now}
	for _, t := range ls.sentAt {
		if slices.Contains(m.Echoes, state.Echo{Node: ls.self.Node, Mark: t.UnixNano()}) {
			ls.until[from.Node] = t.Add(state.HeirLease)
			break
		}
	}
}

// noteProof remembers when a proof has arrived, and says if that is too late.
func (ls *leases) noteProof(p MemberProvenOff) {
	ls.provenAt[p.Node] = ls.now
	named := func(r *state.Record) bool { return r.Heir == ls.self.Node && r.Owner == p.Node }
	if p.Ring != 0 && !ls.leased(p.Node) && slices.ContainsFunc(ls.st.OrderedRecords(), named) {
		ls.log(platform.LevelWarning, "",
			"%s is off, but has not renewed this node's takeover lease for %v; "+
				"its services must wait for the token timeout", ls.st.NodeName(p.Node),
			phrase.Duration(state.HeirLease))
	}
}

// leased reports whether the proof that a node is off arrived while this node had a lease from it. That node cannot
// have dismissed this heir before it went off.
func (ls *leases) leased(owner cluster.NodeID) bool {
	return ls.provenAt[owner].Before(ls.until[owner])
}

// dismissibleAt returns when the lease of a service's heir has certainly run out.
func (ls *leases) dismissibleAt(r *state.Record) time.Time {
	last := ls.beganAt
	if b, ok := ls.received[r.Heir]; ok {
		last = b.at
	}
	return last.Add(state.HeirLimit)
}

// nextDue adds the time of the next heartbeat.
func (ls *leases) nextDue(next *earliest) {
	if ls.sending && ls.nextAt.After(ls.now) {
		next.add(ls.nextAt)
	}
}

// noteStep records when this process took its first step.
func (ls *leases) noteStep() {
	if ls.beganAt.IsZero() {
		ls.beganAt = ls.now
	}
}
