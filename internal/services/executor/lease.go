package executor

import (
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// An heir that does not answer cannot resign. So its right is a lease from the testator,
// which the two renew by beats. Once the lease has run out, the testator may dismiss the
// heir. docs/adr/0057 says why that is safe.

const (
	// beatEvery is how often heirs and testators send a beat. Ours: a lease is renewed
	// after two beats at the latest, which leaves 7 s to prove that a node is off.
	beatEvery = 4 * time.Second
)

// leases are those that this process holds, and those that it has granted. No node
// compares its clock with that of another.
type leases struct {
	// began is the first step of this process. An earlier one may have granted leases until then.
	began time.Time
	// beating says that a will names this node. Its next beat is due at nextAt.
	beating bool
	nextAt  time.Time
	// sent are the times of the beats that could still give a lease.
	sent []time.Time
	// heard is the last beat of each node.
	heard map[cluster.NodeID]heardBeat
	// until is when the lease from each node ends, and provenAt when that node was last proven off.
	until, provenAt map[cluster.NodeID]time.Time
}

func newLeases() leases {
	return leases{
		heard: map[cluster.NodeID]heardBeat{}, until: map[cluster.NodeID]time.Time{},
		provenAt: map[cluster.NodeID]time.Time{},
	}
}

type heardBeat struct {
	instance uint32
	mark     int64
	at       time.Time
}

// beat sends a beat if one is due. A node that hears the cluster late sends none, because
// its last one has not come back.
func (c *Core) beat() {
	e := &c.leases
	if c.now.Before(e.nextAt) || c.sent["heartbeat"] || !e.beating && !c.agenda.all {
		return
	}
	e.beating = slices.ContainsFunc(c.st.OrderedRecords(), func(r *state.Record) bool {
		return r.Heir == c.self.Node || r.AppointedBy == c.self.Node
	})
	if !e.beating {
		return
	}
	e.nextAt = c.now.Add(beatEvery)
	e.sent = append(slices.DeleteFunc(e.sent, func(t time.Time) bool { return c.now.Sub(t) >= state.HeirLease }), c.now)
	m := state.HeartbeatMsg{Mark: c.now.UnixNano()}
	for _, id := range slices.Sorted(maps.Keys(e.heard)) {
		m.Echoes = append(m.Echoes, state.Echo{Node: id, Mark: e.heard[id].mark})
	}
	c.broadcast(m)
}

// heardBeat takes a beat. A newcomer is answered at once, so that a new heir has its lease.
func (c *Core) heardBeat(from cluster.Member, m state.HeartbeatMsg) {
	e := &c.leases
	if from == c.self {
		delete(c.sent, "heartbeat")
		return
	}
	if last := e.heard[from.Node]; last.instance != from.Instance || c.now.Sub(last.at) > 2*beatEvery {
		e.nextAt = time.Time{}
	}
	e.heard[from.Node] = heardBeat{from.Instance, m.Mark, c.now}
	for _, t := range e.sent {
		if slices.Contains(m.Echoes, state.Echo{Node: c.self.Node, Mark: t.UnixNano()}) {
			e.until[from.Node] = t.Add(state.HeirLease)
			break
		}
	}
}

// noteProof remembers when a proof has arrived, and says if that is too late.
func (c *Core) noteProof(p MemberOff) {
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

// mayDismiss reports whether this node is the testator of a service that its heir holds up,
// and the heir's lease has run out. Other wills stay: they cost nothing.
func (c *Core) mayDismiss(r *state.Record) bool {
	if r.AppointedBy != c.self.Node || r.Owner == c.self.Node && !r.WaitsForHeir() {
		return false
	}
	last := c.leases.began
	if b, ok := c.leases.heard[r.Heir]; ok {
		last = b.at
	}
	due, h := last.Add(state.HeirLimit), &c.succession
	if c.now.Before(due) && (h.dismissAt.IsZero() || due.Before(h.dismissAt)) {
		h.dismissAt = due
	}
	return !c.now.Before(due)
}
