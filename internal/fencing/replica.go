package fencing

import (
	"errors"
	"hash/fnv"
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// replication tracks how this node's copy of the state relates to the others.
type replication struct {
	// usable says that the state is that of the domain.
	usable bool
	// stateful says that this daemon was in the domain for a whole change, so others
	// may rely on what it did. stale says that it was then cut off from the domain.
	stateful, stale bool
	transfers       uint64 // how often the state was received
	differed        int    // how often it had to be repaired
	compareAt       time.Time
	foreign         []cluster.Member // use another version; at most one per node
}

// sent is what was sent to the group and not yet seen to come back.
type sent struct {
	clean, join, leave, stale bool
	recall                    bool
	start, complete           uint64
	race                      bool
	weight                    uint32
	disk                      cluster.NodeID
	ack                       uint64
	acked                     bool
	logins                    int // commands of login.go
	proofs                    int // new ones
	oldProofs                 bool
}

func (c *Core) send(cmd command) {
	cmd.time, cmd.version = c.now, c.st.version
	c.out = append(c.out, Send{c.replica.Command(cmd.encode())})
}

// machine is the core as the replica's state machine.
type machine Core

func (m *machine) Apply(from cluster.Member, b []byte) {
	c := (*Core)(m)
	cmd, err := decodeCommand(b)
	switch {
	case errors.Is(err, ErrVersion):
		if !slices.Contains(c.sync.foreign, from) { // said once
			c.sync.foreign = append(
				slices.DeleteFunc(c.sync.foreign, func(m cluster.Member) bool { return m.Node == from.Node }), from)
			c.log(slog.LevelError, "ignoring fenced on node %d: %v; install the same haobox version everywhere",
				from.Node, err)
		}
		return
	case err != nil:
		c.log(slog.LevelError, "message of node %d ignored: %v", from.Node, err)
		return
	}
	if from == c.self && cmd.kind == kindRaceAck && cmd.change == 0 {
		c.early.echoed()
	}
	if from == c.self && (cmd.kind == kindTurn || cmd.kind == kindVerdict) {
		c.sent.logins = max(c.sent.logins-1, 0)
	}
	if cmd.kind == kindProof && !cmd.on {
		c.heardProof(from, cmd.proof)
	}
	c.revision++
	wasVictim := c.st.victim(cmd.node) != nil
	c.logReceived(from, cmd, len(b))
	noted := len(c.st.notes)
	c.st.apply(from, c.replica.View(), cmd)
	c.witnessCommand(c.st.notes[noted:], cmd.time)
	if j := c.job(cmd.node); j != nil && cmd.kind == kindShot {
		j.asked = false
	}
	c.logApplied(from, cmd, wasVictim && c.st.victim(cmd.node) == nil)
	if mine := c.mine(); mine != nil && mine.complete {
		c.sync.stateful = true
	}
}

func (m *machine) Snapshot() []byte { return (*Core)(m).st.encode() }

func (m *machine) Restore(b []byte, replaced bool) {
	c := (*Core)(m)
	st, err := decodeState(b)
	if err != nil {
		if errors.Is(err, ErrVersion) {
			c.log(slog.LevelError, "fenced ends: %v: install the others' haobox", err)
		} else {
			c.log(slog.LevelError, "state of the fence domain not understood: %v", err)
		}
		c.end(err)
		return
	}
	c.st, c.sent, c.change.id, c.change.wait = st, sent{}, 0, api.PhaseIdle
	c.revision++
	c.sync.transfers++
	clear(c.proving.tries)
	c.dropJobs()
	if x := st.victim(c.self.Node); replaced && c.sync.stateful && x != nil && st.forgives(x, c.now) {
		c.sync.stateful = false
		c.log(slog.LevelWarn,
			"this node was cut off from the cluster while it was disarmed: it joins the fence domain again")
	} else if replaced && c.sync.stateful {
		c.sync.stale = true
		c.log(slog.LevelError, "this node was cut off from the cluster: it does nothing until it is restarted")
	}
}

// Versions implements cluster.Versioned, as the next methods do.
func (m *machine) Versions() (uint8, uint8) { return oldest, version }

func (m *machine) Agreed(a cluster.Agreement) {
	c := (*Core)(m)
	if !a.Outside {
		older := a.Version < c.st.version
		c.st.version = a.Version
		if !older {
			return
		}
		c.sent.recall, c.sent.logins = false, 0
		c.sent.oldProofs, c.sent.proofs = false, 0
		if st, err := decodeState(c.st.encode()); err == nil {
			// What the version does not have is forgotten by all.
			st.notes, c.st = c.st.notes, st
		}
		return
	}
	c.log(slog.LevelError, "fenced ends: the others use version %d of its protocol, this one knows %d to %d: "+
		"install the same haobox", a.Version, oldest, version)
	c.end(ErrVersion)
}

func (m *machine) Sum() uint64 {
	h := fnv.New64a()
	h.Write((*Core)(m).st.encode())
	return h.Sum64()
}

func (m *machine) Differed(members []cluster.Member) {
	m.sync.differed++
	for _, x := range members {
		(*Core)(m).
			log(slog.LevelError, "the fence domain as node %d knows it differs from that of the others: "+
				"it takes theirs over; please report this", x.Node)
	}
}

func (m *machine) Changed(v cluster.View, current bool) {
	c := (*Core)(m)
	c.sync.usable = current
	c.revision++
	noted := len(c.st.notes)
	c.st.view(v)
	c.witnessView(c.st.notes[noted:], v)
}

func (m *machine) Dropped(b []byte) {
	c := (*Core)(m)
	c.sent = sent{}
	for _, j := range c.work.jobs {
		j.sentDone, j.asked = false, false
	}
	if cmd, err := decodeCommand(b); err == nil && (cmd.kind == kindOverride || cmd.kind == kindExternal) {
		c.log(slog.LevelWarn, "the report about %s was lost during a membership change: repeat the command",
			c.name(cmd.node))
	}
}

// Fresh says that nothing would be lost with this state: see cluster.Replica.
func (m *machine) Fresh() bool { return !m.sync.stateful }

// Committed says that this side of a two-node cluster has begun to fence a node of the view. That node may
// lose its power at any moment. If its state counted, it would end this node first, and nobody would be left.
func (m *machine) Committed(against cluster.View) bool {
	return m.cfg.TwoNode && slices.ContainsFunc(against.Members, func(x cluster.Member) bool {
		v := m.st.victim(x.Node)
		return v != nil && v.shot && x.Node != m.self.Node
	})
}

// compare makes the members compare their states now and then. The lowest one asks.
func (c *Core) compare() {
	v := c.replica.View()
	if len(v.Members) < 2 || v.Members[0] != c.self {
		return
	}
	if !c.now.Before(c.sync.compareAt) {
		c.sync.compareAt = c.now.Add(compareEvery)
		if b := c.replica.Compare(); b != nil {
			c.out = append(c.out, Send{b})
		}
	}
	c.wake(c.sync.compareAt)
}
