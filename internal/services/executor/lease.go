package executor

import (
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// An heir that does not answer cannot resign. So its right is a lease from the testator,
// which the two renew by beats. Once the lease has run out, the testator may dismiss the
// heir. docs/adr/0057 says why that is safe.

const (
	// leaseVersion is the first version of the protocol with beats. Beside an older release
	// this node has no lease, so it takes over only when corosync has noticed.
	leaseVersion = 4
	// beatEvery is how often heirs and testators send a beat. Ours: a lease is renewed
	// after two beats at the latest, which leaves 7 s to prove that a node is off.
	beatEvery = 4 * time.Second
	// heirLease is how long an heir has its right after it sent a beat that the testator
	// has repeated. Ours: less than the 22 s that corosync needs with cman's default token.
	heirLease = 15 * time.Second
	// HeirLimit is how long a service waits for an heir that is silent, from the last beat
	// that the testator has heard. Ours: heirLease, and 2 s for clocks that differ in speed.
	HeirLimit = heirLease + 2*time.Second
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

// beatMsg is the body of cmdBeat. A mark names a beat, and has a meaning only for its sender.
type beatMsg struct {
	mark   int64
	echoes []echo
}

// echo repeats the last beat of a node.
type echo struct {
	node cluster.NodeID
	mark int64
}

func (m beatMsg) encode(s stamp) []byte {
	w := newWriter(cmdBeat, s)
	w.I64(m.mark)
	w.Count(len(m.echoes))
	for _, e := range m.echoes {
		w.Node(e.node)
		w.I64(e.mark)
	}
	return w.Bytes()
}

func decodeBeat(r *reader) (m beatMsg, err error) {
	m.mark = r.I64()
	for range r.Count(maxNodes, 12) {
		m.echoes = append(m.echoes, echo{r.Node(), r.I64()})
	}
	return m, r.End()
}

// beat sends a beat if one is due. A node that hears the cluster late sends none, because
// its last one has not come back.
func (c *Core) beat() {
	e := &c.leases
	if c.st.version < leaseVersion {
		e.beating = false
		return
	}
	if c.now.Before(e.nextAt) || c.sent["beat"] || !e.beating && !c.agenda.all {
		return
	}
	e.beating = slices.ContainsFunc(c.st.ordered(), func(r *record) bool {
		return r.Heir == c.self.Node || r.Testator == c.self.Node
	})
	if !e.beating {
		return
	}
	e.nextAt = c.now.Add(beatEvery)
	e.sent = append(slices.DeleteFunc(e.sent, func(t time.Time) bool { return c.now.Sub(t) >= heirLease }), c.now)
	m := beatMsg{mark: c.now.UnixNano()}
	for _, id := range slices.Sorted(maps.Keys(e.heard)) {
		m.echoes = append(m.echoes, echo{id, e.heard[id].mark})
	}
	c.command("beat", m.encode(c.stamp()))
}

// heardBeat takes a beat. A newcomer is answered at once, so that a new heir has its lease.
func (c *Core) heardBeat(from cluster.Member, m beatMsg) {
	e := &c.leases
	if from == c.self {
		delete(c.sent, "beat")
		return
	}
	if last := e.heard[from.Node]; last.instance != from.Instance || c.now.Sub(last.at) > 2*beatEvery {
		e.nextAt = time.Time{}
	}
	e.heard[from.Node] = heardBeat{from.Instance, m.mark, c.now}
	for _, t := range e.sent {
		if slices.Contains(m.echoes, echo{c.self.Node, t.UnixNano()}) {
			e.until[from.Node] = t.Add(heirLease)
			break
		}
	}
}

// noteProof remembers when a proof has arrived, and says if that is too late.
func (c *Core) noteProof(p MemberOff) {
	c.leases.provenAt[p.Node] = c.now
	named := func(r *record) bool { return r.Heir == c.self.Node && r.Owner == p.Node }
	if p.Ring != 0 && c.st.version >= leaseVersion && !c.leased(p.Node) && slices.ContainsFunc(c.st.ordered(), named) {
		c.log(LevelWarning, "",
			"%s is off, but has not answered this heir for %v; its services wait for the token timeout",
			c.st.nodeName(p.Node), heirLease)
	}
}

// leased reports whether a node was proven off while this one had its lease. It cannot
// have dismissed this heir then.
func (c *Core) leased(owner cluster.NodeID) bool {
	return c.leases.provenAt[owner].Before(c.leases.until[owner])
}

// dismissible reports whether the right of a service's heir ends with its lease. That of an older release does not.
func (s *state) dismissible(r *record) bool {
	heir := s.node(r.Heir)
	return heir != nil && heir.Leases
}

// mayDismiss reports whether this node is the testator of a service that its heir holds up,
// and the heir's lease has run out. Other wills stay: they cost nothing.
func (c *Core) mayDismiss(r *record) bool {
	if r.Testator != c.self.Node || !c.st.dismissible(r) || r.Owner == c.self.Node && !r.waitsForHeir() {
		return false
	}
	last := c.leases.began
	if b, ok := c.leases.heard[r.Heir]; ok {
		last = b.at
	}
	due, h := last.Add(HeirLimit), &c.succession
	if c.now.Before(due) && (h.dismissAt.IsZero() || due.Before(h.dismissAt)) {
		h.dismissAt = due
	}
	return !c.now.Before(due)
}

// applyDismissal ends a will on the word of its testator.
func (s *state) applyDismissal(r *record, heir cluster.NodeID) {
	if n := s.sender(); !n.alive() || r.Testator != n.ID || r.Heir != heir || !s.dismissible(r) {
		return
	}
	name := s.nodeName(heir)
	s.cause = "its heir does not answer"
	s.log(r.Testator, LevelNotice, r, "%s is no longer the heir of service %s: it has not answered for %v",
		name, r.Name, HeirLimit)
	s.decide(Decision{
		Service: r.Name, From: r.State, To: r.State, Why: "no longer waits for " + name + ", whose lease has run out",
	})
	r.will = will{}
}
