package executor

import (
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// An heir that does not answer cannot resign. So its right is a lease from the appointer,
// which the two renew by heartbeats. Once the lease has run out, the appointer may dismiss the
// heir. docs/adr/0045 says why that is safe.

const (
	// heartbeatEvery is how often heirs and appointers send a heartbeat. Ours: a lease is renewed
	// after two heartbeats at the latest, which leaves 7 s to prove that a node is off.
	heartbeatEvery = 4 * time.Second
)

// leases are those that this process holds, and those that it has granted. No node compares its clock with that of
// another.
type leases struct {
	// the first step of this process; an earlier one may have granted leases until then
	beganAt  time.Time
	sending  bool                                 // an appointment names this node, so it sends heartbeats
	nextAt   time.Time                            // when its next heartbeat is due
	sentAt   []time.Time                          // when it sent the heartbeats that could still give it a lease
	received map[cluster.NodeID]receivedHeartbeat // the last heartbeat from each node
	until    map[cluster.NodeID]time.Time         // when the lease from each node ends
	provenAt map[cluster.NodeID]time.Time         // when each node was last proven off
}

func newLeases() leases {
	return leases{
		received: map[cluster.NodeID]receivedHeartbeat{}, until: map[cluster.NodeID]time.Time{},
		provenAt: map[cluster.NodeID]time.Time{},
	}
}

type receivedHeartbeat struct {
	instance uint32
	mark     int64
	at       time.Time
}

// sendHeartbeat sends a heartbeat if one is due. A node that hears the cluster late sends none, because
// its last one has not come back.
func (c *Core) sendHeartbeat() {
	e := &c.leases
	if c.now.Before(e.nextAt) || c.inFlight["heartbeat"] || !e.sending && !c.agenda.all {
		return
	}
	e.sending = slices.ContainsFunc(c.st.OrderedRecords(), func(r *state.Record) bool {
		return r.Heir == c.self.Node || r.AppointedBy == c.self.Node
	})
	if !e.sending {
		return
	}
	e.nextAt = c.now.Add(heartbeatEvery)
	e.sentAt = append(slices.DeleteFunc(e.sentAt, func(t time.Time) bool { return c.now.Sub(t) >= state.HeirLease }),
		c.now)
	m := state.HeartbeatMsg{Mark: c.now.UnixNano()}
	for _, id := range slices.Sorted(maps.Keys(e.received)) {
		m.Echoes = append(m.Echoes, state.Echo{Node: id, Mark: e.received[id].mark})
	}
	c.broadcast(m)
}

// takeHeartbeat takes a heartbeat. A newcomer is answered at once, so that a new heir has its lease.
func (c *Core) takeHeartbeat(from cluster.Member, m state.HeartbeatMsg) {
	e := &c.leases
	if from == c.self {
		delete(c.inFlight, "heartbeat")
		return
	}
	if last := e.received[from.Node]; last.instance != from.Instance || c.now.Sub(last.at) > 2*heartbeatEvery {
		e.nextAt = time.Time{}
	}
	e.received[from.Node] = receivedHeartbeat{from.Instance, m.Mark, c.now}
	for _, t := range e.sentAt {
		if slices.Contains(m.Echoes, state.Echo{Node: c.self.Node, Mark: t.UnixNano()}) {
			e.until[from.Node] = t.Add(state.HeirLease)
			break
		}
	}
}

// noteProof remembers when a proof has arrived, and says if that is too late.
func (c *Core) noteProof(p MemberProvenOff) {
	c.leases.provenAt[p.Node] = c.now
	named := func(r *state.Record) bool { return r.Heir == c.self.Node && r.Owner == p.Node }
	if p.Ring != 0 && !c.leased(p.Node) && slices.ContainsFunc(c.st.OrderedRecords(), named) {
		c.log(platform.LevelWarning, "",
			"%s is off, but has not answered this heir for %v; its services wait for the token timeout",
			c.st.NodeName(p.Node), state.HeirLease)
	}
}

// leased reports whether a node was proven off while this one had its lease. It cannot
// have dismissed this heir then.
func (c *Core) leased(owner cluster.NodeID) bool {
	return c.leases.provenAt[owner].Before(c.leases.until[owner])
}

// heldUpByHeir reports whether this node is the appointer of a service that its heir holds up. Only such an heir is
// dismissed. Other appointments stay: they cost nothing.
func (c *Core) heldUpByHeir(r *state.Record) bool {
	return r.AppointedBy == c.self.Node && (r.Owner != c.self.Node || r.WaitsForHeir())
}

// dismissibleAt returns when the lease of a service's heir has certainly run out.
func (c *Core) dismissibleAt(r *state.Record) time.Time {
	last := c.leases.beganAt
	if b, ok := c.leases.received[r.Heir]; ok {
		last = b.at
	}
	return last.Add(state.HeirLimit)
}
