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
	// usable says that this node's state is that of the domain.
	usable bool
	// reliedOn says that this daemon has been an established member, so that services may rely on what it did.
	reliedOn bool
	// stale says that such a daemon was cut off from the domain. It is never cleared: the daemon must be restarted.
	stale bool
	// transfers counts how often this node has received the state.
	transfers uint64
	// repairs counts how often the members' states have differed.
	repairs int
	// compareAt is when this node next has the members compare their states.
	compareAt time.Time
	// otherVersion are the daemons whose protocol version the log has complained of, at most one for a node.
	otherVersion []cluster.Member
}

// inFlight records what this daemon has sent to the group, so that it sends nothing twice. It is reset when
// commands were dropped or the state was replaced.
type inFlight struct {
	newDaemon   bool // kindNewDaemon was sent.
	join        bool // kindJoin was sent.
	leave       bool // kindLeave or kindLeaveBusy was sent.
	stale       bool // kindStale was sent.
	savedDisarm bool // kindSavedDisarm was sent.
	savedProofs bool // The proofs on this node's disk were offered.

	start    uint64 // kindStart was last sent for this change.
	complete uint64 // kindComplete was last sent for this change.

	race       bool // kindRaceInput was sent, with the next two values.
	weight     uint32
	diskMaster cluster.NodeID

	acked        bool // kindRaceAck was sent, for ackedVersion.
	ackedVersion uint64

	logins int // So many kindLoginTurn and kindLoginVerdict have not come back yet.
	proofs int // So many new proofs have not come back yet.
}

func (c *Core) send(cmd command) {
	cmd.sentAt, cmd.version = c.now, c.state.version
	c.actions = append(c.actions, Send{c.replica.Command(cmd.encode())})
}

// stateMachine is the core as the replica's state machine.
type stateMachine Core

// Apply changes the state by a command of a member.
func (m *stateMachine) Apply(from cluster.Member, b []byte) {
	c := (*Core)(m)
	cmd, err := decodeCommand(b)
	switch {
	case errors.Is(err, ErrVersion):
		if !slices.Contains(c.sync.otherVersion, from) { // The log says it once.
			sameNode := func(m cluster.Member) bool { return m.Node == from.Node }
			c.sync.otherVersion = append(slices.DeleteFunc(c.sync.otherVersion, sameNode), from)
			c.log(slog.LevelError, "ignoring fenced on node %d: %v; install the same haobox version everywhere",
				from.Node, err)
		}
		return
	case err != nil:
		c.log(slog.LevelError, "message of node %d ignored: %v", from.Node, err)
		return
	}
	if from == c.self && cmd.isEcho() {
		c.early.echoReturned()
	}
	if from == c.self && (cmd.kind == kindLoginTurn || cmd.kind == kindLoginVerdict) {
		c.sent.logins = max(c.sent.logins-1, 0)
	}
	if cmd.kind == kindProof && !cmd.fromDisk {
		c.proofReceived(from, cmd.proof)
	}
	c.revision++
	wasVictim := c.state.victim(cmd.node) != nil
	c.logReceived(from, cmd, len(b))
	noted := len(c.state.transitions)
	c.state.apply(from, c.replica.View(), cmd)
	c.reportCommand(c.state.transitions[noted:], cmd.sentAt)
	if j := c.job(cmd.node); j != nil && cmd.kind == kindFenceIssued {
		j.sentIssued = false
	}
	c.logApplied(from, cmd, wasVictim && c.state.victim(cmd.node) == nil)
	if mine := c.localMember(); mine != nil && mine.established {
		c.sync.reliedOn = true
	}
}

func (m *stateMachine) Snapshot() []byte { return (*Core)(m).state.encode() }

// Restore replaces the state with another member's. A daemon that others have relied on becomes stale by that.
func (m *stateMachine) Restore(b []byte, replaced bool) {
	c := (*Core)(m)
	st, err := decodeState(b)
	if err != nil {
		if errors.Is(err, ErrVersion) {
			c.log(slog.LevelError, "fenced ends: %v: install the others' haobox", err)
		} else {
			c.log(slog.LevelError, "state of the fence domain not understood: %v", err)
		}
		c.exit(err)
		return
	}
	c.state, c.sent, c.change.seq, c.change.phase = st, inFlight{}, 0, api.PhaseIdle
	c.revision++
	c.sync.transfers++
	clear(c.proving.attempts)
	c.dropJobs()
	if x := st.victim(c.self.Node); replaced && c.sync.reliedOn && x != nil && st.mayRejoin(x, c.now) {
		c.sync.reliedOn = false
		c.log(slog.LevelWarn,
			"this node was cut off from the cluster while it was disarmed: it joins the fence domain again")
	} else if replaced && c.sync.reliedOn {
		c.sync.stale = true
		c.log(slog.LevelError, "this node was cut off from the cluster: it does nothing until it is restarted")
	}
}

// Versions implements cluster.Versioned, as the next methods do.
func (m *stateMachine) Versions() (uint8, uint8) { return oldest, version }

// Agreed changes over to the version that all members know, or ends the daemon if this release does not know it.
func (m *stateMachine) Agreed(a cluster.Agreement) {
	c := (*Core)(m)
	if a.Outside {
		c.log(slog.LevelError, "fenced ends: the others use version %d of its protocol, this one knows %d to %d: "+
			"install the same haobox", a.Version, oldest, version)
		c.exit(ErrVersion)
		return
	}
	older := a.Version < c.state.version
	c.state.version = a.Version
	if !older {
		return
	}
	// All members forget what the older version cannot encode.
	c.sent.savedDisarm, c.sent.logins = false, 0
	c.sent.savedProofs, c.sent.proofs = false, 0
	st, err := decodeState(c.state.encode())
	if err == nil {
		st.transitions, c.state = c.state.transitions, st
	}
}

func (m *stateMachine) Sum() uint64 {
	h := fnv.New64a()
	h.Write((*Core)(m).state.encode())
	return h.Sum64()
}

func (m *stateMachine) Differed(members []cluster.Member) {
	m.sync.repairs++
	for _, x := range members {
		(*Core)(m).log(slog.LevelError, "the fence domain as node %d knows it differs from that of the others: "+
			"it takes theirs over; please report this", x.Node)
	}
}

// Changed applies a view of the group.
func (m *stateMachine) Changed(v cluster.View, current bool) {
	c := (*Core)(m)
	c.sync.usable = current
	c.revision++
	noted := len(c.state.transitions)
	c.state.applyView(v)
	c.reportView(c.state.transitions[noted:], v)
}

// Dropped makes this daemon send again what nobody has applied.
func (m *stateMachine) Dropped(b []byte) {
	c := (*Core)(m)
	c.sent = inFlight{}
	for _, j := range c.work.jobs {
		j.sentDone, j.sentIssued = false, false
	}
	if cmd, err := decodeCommand(b); err == nil && (cmd.kind == kindOverride || cmd.kind == kindExternal) {
		c.log(slog.LevelWarn, "the report about %s was lost during a membership change: repeat the command",
			c.nodeName(cmd.node))
	}
}

// Fresh says that nothing would be lost with this state: see cluster.Replica.
func (m *stateMachine) Fresh() bool { return !m.sync.reliedOn }

// Committed says that this side of a two-node cluster has begun to fence a node of the view. That node may
// lose its power at any moment. If its state counted, it would end this node first, and nobody would be left.
func (m *stateMachine) Committed(against cluster.View) bool {
	return m.cfg.TwoNode && slices.ContainsFunc(against.Members, func(x cluster.Member) bool {
		v := m.state.victim(x.Node)
		return v != nil && v.fenceIssued && x.Node != m.self.Node
	})
}

// compareStates makes the members compare their states now and then. The lowest one asks.
func (c *Core) compareStates() {
	v := c.replica.View()
	if len(v.Members) < 2 || v.Members[0] != c.self {
		return
	}
	if !c.now.Before(c.sync.compareAt) {
		c.sync.compareAt = c.now.Add(compareEvery)
		if b := c.replica.Compare(); b != nil {
			c.actions = append(c.actions, Send{b})
		}
	}
	c.wakeAt(c.sync.compareAt)
}
