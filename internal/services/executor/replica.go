package executor

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// replication tracks how this node's copy of the state relates to the others.
type replication struct {
	knowsServices bool                    // the state knows where a service runs
	quorum        cluster.Quorum          // as the replica was last told
	agreed        cluster.Agreement       // the version of the group
	refused       error                   // why this process cannot work with the group
	differed      int                     // how often the state had to be repaired
	compareAt     time.Time               // when to compare the states next
	ignored       map[cluster.Member]bool // the processes whose version was logged as unknown
}

// current reports whether the state is that of the cluster, as far as this node knows.
func (c *Core) current() bool {
	return c.rep.Current() && !c.engine.view.Transitional && c.sync.refused == nil
}

// passQuorumToReplica reports quorum to the replica, but only once the state knows something.
// With two_node, a node that boots alone is quorate at once. Its empty state must
// not win against the state of a node that has been working.
func (c *Core) passQuorumToReplica() {
	if c.sync.quorum == c.engine.quorum || c.engine.quorum.Ring.Seq == 0 || !c.rep.Current() {
		return
	}
	if !c.sync.knowsServices {
		c.sync.knowsServices = len(c.st.Records) > 0 && len(c.st.UnknownNodes()) == 0 ||
			slices.ContainsFunc(c.st.OrderedRecords(), func(r *state.Record) bool { return r.LocationKnown })
		if !c.sync.knowsServices {
			return
		}
	}
	c.sync.quorum = c.engine.quorum
	if _, err := c.rep.Step(c.engine.quorum); err != nil {
		c.log(platform.LevelErr, "", "%v", err)
	}
}

// replicaAdapter lets cluster.Replica drive a Core, without adding the methods for that to those of Core.
type replicaAdapter struct{ c *Core }

func (m replicaAdapter) Apply(from cluster.Member, b []byte) {
	c := m.c
	msg, err := c.st.Apply(from, c.engine.view, b)
	if err != nil {
		c.logBadMessage(from, err)
		return
	}
	effects := c.st.TakeEffects()
	if beat, ok := msg.(state.HeartbeatMsg); ok {
		c.takeHeartbeat(from, beat)
		if effects.NoneAffected {
			return // a cluster at rest must not look at every service
		}
	}
	c.noteHandover(from, msg, effects.Changes)
	c.takeEffects(effects)
	switch msg := msg.(type) {
	case state.SurveyMsg:
		c.takeSurvey(Survey(msg))
	case state.NotifiedMsg:
		c.takeNotified(from, msg)
	case state.ValidateMsg, state.ValidatedMsg, state.ConfirmInactiveMsg, state.ConfirmInactiveReplyMsg:
		c.validation.inbox = append(c.validation.inbox, received{from, msg})
	}
	c.heirs.needsReview = c.heirs.needsReview || c.heirs.hypervisorWatching
	c.noteAffected(effects, from == c.self)
	if from == c.self {
		c.returned(msg)
	}
}

// noteAffected puts the services on the agenda that a message may have given this node work for.
func (c *Core) noteAffected(effects state.Effects, own bool) {
	r := effects.SoleAffected
	switch {
	case effects.NoneAffected:
		for _, r := range effects.Resigned {
			if c.involved(r) {
				c.agenda.touched = append(c.agenda.touched, c.local(r.Name))
			}
		}
	case own && c.atRest(r):
		c.agenda.touched = append(c.agenda.touched, c.local(r.Name))
	case own || r == nil || c.involved(r):
		c.agenda.all = true
	}
}

// logBadMessage logs a message that could not be decoded. Another version is logged once for each sender.
func (c *Core) logBadMessage(from cluster.Member, err error) {
	if !errors.Is(err, state.ErrVersion) {
		c.log(platform.LevelErr, "", "%v", err)
		return
	}
	if c.sync.ignored[from] {
		return
	}
	c.sync.ignored[from] = true
	c.logNode(from.Node, platform.LevelErr, "", fmt.Sprintf(
		"rgmanager of %s is ignored: %v; install the same haobox on all nodes", c.st.NodeName(from.Node), err))
}

func (m replicaAdapter) Snapshot() []byte { return m.c.st.Snapshot() }

func (m replicaAdapter) Restore(b []byte, replaced bool) {
	c := m.c
	c.agenda.all = true
	st, err := state.Restore(b, c.opt.Newest)
	if err != nil {
		c.sync.refused = fmt.Errorf("the state of the group: %w", err)
		what := ""
		if errors.Is(err, state.ErrVersion) {
			what = ": install the haobox that the other nodes have, or stop their rgmanagers first"
		}
		c.log(platform.LevelErr, "", "%v; rgmanager ends%s", c.sync.refused, what)
		return
	}
	c.sync.knowsServices = false
	old := c.st
	c.st, c.receipts = st, receiptTimes{first: st.LastDecision + 1}
	c.st = c.st.WithVersion(c.sync.agreed.Version)
	for _, r := range st.OrderedRecords() {
		was := state.Service{}
		if o := old.Records[r.Name]; o != nil {
			was = o.Service
		}
		if was != r.Service {
			c.do(Changed{Old: was, New: r.Service})
		}
	}
	if replaced || c.join.phase == phaseReady {
		// This node was cut off from the cluster: what it runs is its own only
		// if the state says so.
		if c.join.initialized && replaced {
			c.log(platform.LevelWarning, "",
				"This node was cut off from the cluster; checking which services it may keep")
		}
		c.join.phase = phaseWait
		for _, id := range slices.Sorted(maps.Keys(c.waitingClients)) {
			c.do(Reply{ID: id, Result: api.ResultAgain})
		}
		clear(c.waitingClients)
	}
	clear(c.inFlight)
	c.saveSettings()
}

func (m replicaAdapter) Changed(v cluster.View, current bool) {
	m.c.engine.view, m.c.agenda.all = v, true
	delete(m.c.inFlight, "view")
	if !v.Has(m.c.self) && m.c.shutdown.left {
		m.c.finish(0)
	}
}

func (m replicaAdapter) Dropped(b []byte) {
	c := m.c
	c.agenda.all = true
	msg, _, err := c.st.Decode(b)
	if err != nil {
		return
	}
	if q, ok := msg.(state.RequestMsg); ok && c.waitingClients[q.ID] {
		delete(c.waitingClients, q.ID)
		c.do(Reply{ID: q.ID, Result: api.ResultAgain})
	}
	c.returned(msg)
}

// broadcast sends a message to all members, unless one with the same subject is still on its way.
func (c *Core) broadcast(m state.Message) {
	if key := subject(m); key != "" {
		if c.inFlight[key] {
			return
		}
		c.inFlight[key] = true
	}
	c.do(Send{Payload: c.rep.Command(m.Encode(c.stamp()))})
}

// subject returns the key in Core.inFlight of a message that is sent one at a time, and "" for all others.
func subject(m state.Message) string {
	switch m := m.(type) {
	case state.ViewMsg:
		return "view"
	case state.JoinMsg:
		return "join"
	case state.ConfigMsg:
		return "config"
	case state.ConfigLoadedMsg:
		return "config loaded"
	case state.SafeMsg:
		return fmt.Sprint("safe ", m.Node)
	case state.AssumeIdleMsg:
		return fmt.Sprint("idle ", m.Node)
	case state.LeavingMsg:
		return "leaving"
	case state.RetryMsg:
		return "retry"
	case state.PingMsg:
		return "ping"
	case state.HeartbeatMsg:
		return "heartbeat"
	case state.PairMsg:
		return fmt.Sprint("pair ", m.Op, m.Pair.Service)
	case state.HoldingMsg:
		return "holding " + m.Service
	case state.Readiness:
		return "readiness"
	case state.HealthMsg:
		return fmt.Sprint("health ", m.Stall, " ", m.Service)
	case state.RequestMsg:
		if m.ID == 0 && m.Request == (state.Arm{}) {
			return "arm"
		}
		if q, ok := m.Request.(state.SetAttribute); ok && m.ID == 0 && q.Delete {
			return "delete " + q.SettingName()
		}
	case state.HeirMsg:
		if len(m) > 0 && (m[0].Op == state.OpAppoint || m[0].Op == state.OpRevoke) {
			return "appointments"
		}
	}
	return ""
}

// returned notes that a message of this node has come back, or never will.
func (c *Core) returned(m state.Message) {
	delete(c.inFlight, subject(m))
	switch m := m.(type) {
	case state.JoinMsg:
		if me := c.me(); c.join.phase == phaseJoining && (me == nil || !me.Joined) {
			// A report that quorum was lost for a moment came first. Join again.
			c.join.phase = phaseWait
		}
	case state.HeirMsg:
		c.heirMsgReturned(m)
	case state.PingMsg:
		c.pause.lastAnswered = max(c.pause.lastAnswered, m.Serial)
	case state.ReportMsg:
		if l := c.locals[m.Service]; l != nil {
			l.reported(m.Kind, m.Epoch)
		}
	}
}

// takeEffects turns what a message has left to do into actions.
func (c *Core) takeEffects(e state.Effects) {
	if c.owns(e.ToFence) {
		c.fenceReason = "service " + e.ToFence.Name + " could not be stopped, and has hardrecovery"
		if e.ToFence.Task == state.NoTask {
			c.fenceReason = "service " + e.ToFence.Name + " has failed, and its recovery policy is fence"
		}
	}
	if e.SettingsChanged {
		c.saveSettings() // before any reply
	}
	for _, n := range e.Logs {
		if n.Node == 0 || n.Node == c.self.Node {
			c.logNode(n.About, n.Level, n.Service, n.Text)
		}
	}
	for _, r := range e.Replies {
		if r.To == c.self && c.waitingClients[r.ID] {
			delete(c.waitingClients, r.ID)
			c.do(Reply{ID: r.ID, Result: r.Result, Owner: r.Owner, Reason: r.Reason})
		}
	}
	for _, x := range e.Changes {
		if l := c.locals[x.Old.Name]; l != nil && x.New.Name == "" {
			l.forgetTasks() // if the service is added again, its epochs begin at 0
		}
		c.do(Changed(x))
	}
	for _, r := range e.Refreshed {
		c.takeRefreshed(r)
	}
	for _, n := range e.Notices {
		c.takeNotice(n)
	}
	c.receipts.upTo(c.st.LastDecision, c.now)
	c.validation.moves = append(c.validation.moves, e.Moves...)
}
