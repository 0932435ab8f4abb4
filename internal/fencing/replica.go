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
	// reliedOn says that this daemon was in the domain for a whole change, so others
	// may rely on what it did. stale says that it was then cut off from the domain.
	reliedOn, stale bool
	transfers       uint64 // how often the state was received
	repairs         int    // how often it had to be repaired
	compareAt       time.Time
	otherVersion    []cluster.Member // use another version; at most one per node
}

// inFlight is what was sent to the group and not yet seen to come back.
type inFlight struct {
	newDaemon, join, leave, stale bool
	savedDisarm                   bool
	start, complete               uint64
	race                          bool
	weight                        uint32
	diskMaster                    cluster.NodeID
	ackedVersion                  uint64
	acked                         bool
	logins                        int // commands of login.go
	proofs                        int // new ones
	savedProofs                   bool
}

func (c *Core) send(cmd command) {
	cmd.sentAt, cmd.version = c.now, c.state.version
	c.actions = append(c.actions, Send{c.replica.Command(cmd.encode())})
}

// stateMachine is the core as the replica's state machine.
type stateMachine Core

func (m *stateMachine) Apply(from cluster.Member, b []byte) {
	c := (*Core)(m)
	cmd, err := decodeCommand(b)
	switch {
	case errors.Is(err, ErrVersion):
		if !slices.Contains(c.sync.otherVersion, from) { // said once
			c.sync.otherVersion = append(
				slices.DeleteFunc(c.sync.otherVersion, func(m cluster.Member) bool { return m.Node == from.Node }), from)
			c.log(slog.LevelError, "ignoring fenced on node %d: %v; install the same haobox version everywhere",
				from.Node, err)
		}
		return
	case err != nil:
		c.log(slog.LevelError, "message of node %d ignored: %v", from.Node, err)
		return
	}
	if from == c.self && cmd.kind == kindRaceAck && cmd.changeSeq == 0 {
		c.early.echoReturned()
	}
	if from == c.self && (cmd.kind == kindLoginTurn || cmd.kind == kindLoginVerdict) {
		c.sent.logins = max(c.sent.logins-1, 0)
	}
	if cmd.kind == kindProof && !cmd.on {
		c.proofReceived(from, cmd.proof)
	}
	c.revision++
	wasVictim := c.state.victim(cmd.node) != nil
	c.logReceived(from, cmd, len(b))
	noted := len(c.state.transitions)
	c.state.apply(from, c.replica.View(), cmd)
	c.witnessCommand(c.state.transitions[noted:], cmd.sentAt)
	if j := c.job(cmd.node); j != nil && cmd.kind == kindFenceIssued {
		j.sentIssued = false
	}
	c.logApplied(from, cmd, wasVictim && c.state.victim(cmd.node) == nil)
	if mine := c.localMember(); mine != nil && mine.complete {
		c.sync.reliedOn = true
	}
}

func (m *stateMachine) Snapshot() []byte { return (*Core)(m).state.encode() }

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

func (m *stateMachine) Agreed(a cluster.Agreement) {
	c := (*Core)(m)
	if !a.Outside {
		older := a.Version < c.state.version
		c.state.version = a.Version
		if !older {
			return
		}
		c.sent.savedDisarm, c.sent.logins = false, 0
		c.sent.savedProofs, c.sent.proofs = false, 0
		if st, err := decodeState(c.state.encode()); err == nil {
			// What the version does not have is forgotten by all.
			st.transitions, c.state = c.state.transitions, st
		}
		return
	}
	c.log(slog.LevelError, "fenced ends: the others use version %d of its protocol, this one knows %d to %d: "+
		"install the same haobox", a.Version, oldest, version)
	c.exit(ErrVersion)
}

func (m *stateMachine) Sum() uint64 {
	h := fnv.New64a()
	h.Write((*Core)(m).state.encode())
	return h.Sum64()
}

func (m *stateMachine) Differed(members []cluster.Member) {
	m.sync.repairs++
	for _, x := range members {
		(*Core)(m).
			log(slog.LevelError, "the fence domain as node %d knows it differs from that of the others: "+
				"it takes theirs over; please report this", x.Node)
	}
}

func (m *stateMachine) Changed(v cluster.View, current bool) {
	c := (*Core)(m)
	c.sync.usable = current
	c.revision++
	noted := len(c.state.transitions)
	c.state.applyView(v)
	c.witnessView(c.state.transitions[noted:], v)
}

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
