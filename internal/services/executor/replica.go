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
	informed  bool              // the state knows where a service runs
	quorum    cluster.Quorum    // as the replica was last told
	agreed    cluster.Agreement // the version of the group
	refused   error             // why this process cannot work with the group
	differed  int               // how often the state had to be repaired
	compareAt time.Time
}

// current reports whether the state is that of the cluster, as far as this node knows.
func (c *Core) current() bool {
	return c.rep.Current() && !c.engine.view.Transitional && c.sync.refused == nil
}

// tellQuorum reports quorum to the replica, but only once the state knows something.
// With two_node, a node that boots alone is quorate at once. Its empty state must
// not win against the state of a node that has been working.
func (c *Core) tellQuorum() {
	if c.sync.quorum == c.engine.quorum || c.engine.quorum.Ring.Seq == 0 || !c.rep.Current() {
		return
	}
	if !c.sync.informed {
		c.sync.informed = len(c.st.Records) > 0 && len(c.st.UnknownNodes()) == 0 ||
			slices.ContainsFunc(c.st.OrderedRecords(), func(r *state.Record) bool { return r.LocationKnown })
		if !c.sync.informed {
			return
		}
	}
	c.sync.quorum = c.engine.quorum
	if _, err := c.rep.Step(c.engine.quorum); err != nil {
		c.log(platform.LevelErr, "", "%v", err)
	}
}

// machine is the Core as its replica sees it.
type machine struct{ c *Core }

func (m machine) Apply(from cluster.Member, b []byte) {
	c := m.c
	if err := c.st.Apply(from, c.engine.view, b); err != nil {
		if errors.Is(err, state.ErrVersion) {
			if who := fmt.Sprint("version ", from); !c.sent[who] {
				c.sent[who] = true
				c.logNode(from.Node, platform.LevelErr, "",
					fmt.Sprintf("rgmanager of %s is ignored: %v; install the same haobox on all nodes",
						c.st.NodeName(from.Node), err))
			}
		} else {
			c.log(platform.LevelErr, "", "%v", err)
		}
	}
	if c.st.Beat != nil {
		c.heardBeat(from, *c.st.Beat)
		if c.st.Redundant {
			return // a cluster at rest must not look at every service
		}
	}
	c.noteHandover(from, b)
	c.takeDoom()
	c.collect()
	c.succession.stale = c.succession.stale || c.succession.watched
	switch r := c.st.Only; {
	case from == c.self && c.atRest(r):
		c.agenda.touched = append(c.agenda.touched, c.local(r.Name))
	case from == c.self || !c.st.Redundant && (r == nil || c.involved(r)):
		c.agenda.all = true
	}
	if from == c.self {
		c.applied(b)
	}
}

func (m machine) Snapshot() []byte { return m.c.st.Snapshot() }

func (m machine) Restore(b []byte, replaced bool) {
	c := m.c
	c.agenda.all = true
	st, err := state.Restore(b)
	if err != nil {
		c.sync.refused = fmt.Errorf("the state of the group: %w", err)
		what := ""
		if errors.Is(err, state.ErrVersion) {
			what = ": install the haobox that the other nodes have, or stop their rgmanagers first"
		}
		c.log(platform.LevelErr, "", "%v; rgmanager ends%s", c.sync.refused, what)
		return
	}
	c.sync.informed = false
	old := c.st
	c.st, c.heard = st, heard{first: st.LastDecision + 1}
	c.agree()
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
			c.log(platform.LevelWarning, "", "This node was cut off from the cluster; checking which services it may keep")
		}
		c.join.phase = phaseWait
		for _, id := range slices.Sorted(maps.Keys(c.asked)) {
			c.do(Reply{ID: id, Result: api.ResultAgain})
		}
		clear(c.asked)
	}
	clear(c.sent)
	c.remember()
}

func (m machine) Changed(v cluster.View, current bool) {
	m.c.engine.view, m.c.agenda.all = v, true
	delete(m.c.sent, "view")
	if !v.Has(m.c.self) && m.c.shutdown.left {
		m.c.finish(0)
	}
}

func (m machine) Dropped(b []byte) {
	m.c.agenda.all = true
	if cmd, _, r, err := state.Open(b); err == nil && cmd == state.CmdRequest {
		if q, err := state.DecodeRequest(r); err == nil && m.c.asked[q.ID] {
			delete(m.c.asked, q.ID)
			m.c.do(Reply{ID: q.ID, Result: api.ResultAgain})
		}
	}
	m.c.applied(b)
}

// command sends a command; what is known to be on its way is not sent twice.
func (c *Core) command(key string, b []byte) {
	if key != "" {
		if c.sent[key] {
			return
		}
		c.sent[key] = true
	}
	c.do(Send{Payload: c.rep.Command(b)})
}

// applied notes that a command of this node has come back, or never will.
func (c *Core) applied(b []byte) {
	cmd, _, r, err := state.Open(b)
	if err != nil {
		return
	}
	switch cmd {
	case state.CmdView, state.CmdConfig, state.CmdConfigLoaded, state.CmdLeaving, state.CmdRetry, state.CmdHeartbeat:
		delete(c.sent, subject(cmd))
	case state.CmdJoin:
		delete(c.sent, "join")
		if me := c.me(); c.join.phase == phaseJoining && (me == nil || !me.Joined) {
			// A report that quorum was lost for a moment came first. Join again.
			c.join.phase = phaseWait
		}
	case state.CmdRequest:
		if q, err := state.DecodeRequest(r); err == nil && q.Kind == state.Arm {
			delete(c.sent, "arm")
		}
	case state.CmdSafe, state.CmdAssumeIdle:
		delete(c.sent, fmt.Sprint(cmd, r.Node()))
	case state.CmdHeir:
		c.heirMsgReturned(r)
	case state.CmdPing:
		n := r.U64()
		delete(c.sent, "ping")
		c.doubt.answered = max(c.doubt.answered, n)
	case state.CmdDone, state.CmdFail, state.CmdPartial, state.CmdChanged, state.CmdProbed:
		if m, err := state.DecodeReport(r); err == nil && c.locals[m.Service] != nil {
			c.locals[m.Service].reported(cmd, m.Epoch)
		}
	}
}

// subject is the key in Core.sent of a command that is sent one at a time.
func subject(cmd state.Command) string {
	return [state.CmdCount]string{state.CmdView: "view", state.CmdConfig: "config", state.CmdConfigLoaded: "have", state.CmdLeaving: "leaving",
		state.CmdRetry: "retry", state.CmdHeartbeat: "beat"}[cmd]
}

// collect turns what a command left to do into actions.
func (c *Core) collect() {
	s := c.st
	c.remember() // before any reply
	for _, n := range s.Logs {
		if n.Node == 0 || n.Node == c.self.Node {
			c.logNode(n.About, n.Level, n.Service, n.Text)
		}
	}
	for _, r := range s.Replies {
		if r.To == c.self && c.asked[r.ID] {
			delete(c.asked, r.ID)
			c.do(Reply{ID: r.ID, Result: r.Result, Owner: r.Owner, Reason: r.Reason})
		}
	}
	for _, x := range s.Changes {
		if l := c.locals[x.Old.Name]; l != nil && x.New.Name == "" {
			l.forgetTasks() // if the service is added again, its epochs begin at 0
		}
		c.do(Changed(x))
	}
	for _, m := range s.Surveys {
		c.surveyed(Survey(m))
	}
	s.Surveys = nil
	c.heard.upTo(s.LastDecision, c.now)
	c.validation.checks, c.validation.moves = append(c.validation.checks, s.Checks...),
		append(c.validation.moves, s.Moves...)
	s.Logs, s.Replies, s.Changes, s.Checks, s.Moves, s.ChangesSeen = nil, nil, nil, nil, nil, 0
}
