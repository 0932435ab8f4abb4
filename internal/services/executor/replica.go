package executor

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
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
		c.sync.informed = len(c.st.records) > 0 && len(c.st.unknownNodes()) == 0 ||
			slices.ContainsFunc(c.st.ordered(), func(r *record) bool { return r.Known })
		if !c.sync.informed {
			return
		}
	}
	c.sync.quorum = c.engine.quorum
	if _, err := c.rep.Step(c.engine.quorum); err != nil {
		c.log(LevelErr, "", "%v", err)
	}
}

// machine is the Core as its replica sees it.
type machine struct{ c *Core }

func (m machine) Apply(from cluster.Member, b []byte) {
	c := m.c
	if err := c.st.apply(from, c.engine.view, b); err != nil {
		if errors.Is(err, ErrVersion) {
			if who := fmt.Sprint("version ", from); !c.sent[who] {
				c.sent[who] = true
				c.logNode(from.Node, LevelErr, "",
					fmt.Sprintf("rgmanager of %s is ignored: %v; install the same haobox on all nodes",
						c.st.nodeName(from.Node), err))
			}
		} else {
			c.log(LevelErr, "", "%v", err)
		}
	}
	if c.st.beat != nil {
		c.heardBeat(from, *c.st.beat)
		if c.st.redundant {
			return // a cluster at rest must not look at every service
		}
	}
	c.noteHandover(from, b)
	c.takeDoom()
	c.collect()
	c.succession.stale = c.succession.stale || c.succession.watched
	switch r := c.st.only; {
	case from == c.self && c.atRest(r):
		c.agenda.touched = append(c.agenda.touched, c.local(r.Name))
	case from == c.self || !c.st.redundant && (r == nil || c.involved(r)):
		c.agenda.all = true
	}
	if from == c.self {
		c.applied(b)
	}
}

func (m machine) Snapshot() []byte { return m.c.st.snapshot() }

func (m machine) Restore(b []byte, replaced bool) {
	c := m.c
	c.agenda.all = true
	st, err := restore(b)
	if err != nil {
		c.sync.refused = fmt.Errorf("the state of the group: %w", err)
		what := ""
		if errors.Is(err, ErrVersion) {
			what = ": install the haobox that the other nodes have, or stop their rgmanagers first"
		}
		c.log(LevelErr, "", "%v; rgmanager ends%s", c.sync.refused, what)
		return
	}
	c.sync.informed = false
	old := c.st
	c.st, c.heard = st, heard{first: st.nextDec + 1}
	c.agree()
	for _, r := range st.ordered() {
		was := Service{}
		if o := old.records[r.Name]; o != nil {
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
			c.log(LevelWarning, "", "This node was cut off from the cluster; checking which services it may keep")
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
	if cmd, _, r, err := open(b); err == nil && cmd == cmdRequest {
		if q, err := decodeRequest(r); err == nil && m.c.asked[q.id] {
			delete(m.c.asked, q.id)
			m.c.do(Reply{ID: q.id, Result: api.ResultAgain})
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
	cmd, _, r, err := open(b)
	if err != nil {
		return
	}
	switch cmd {
	case cmdView, cmdConfig, cmdHave, cmdLeaving, cmdRetry, cmdBeat:
		delete(c.sent, subject(cmd))
	case cmdJoin:
		delete(c.sent, "join")
		if me := c.me(); c.join.phase == phaseJoining && (me == nil || !me.Joined) {
			// A report that quorum was lost for a moment came first. Join again.
			c.join.phase = phaseWait
		}
	case cmdRequest:
		if q, err := decodeRequest(r); err == nil && q.Kind == Arm {
			delete(c.sent, "arm")
		}
	case cmdSafe, cmdAssume:
		delete(c.sent, fmt.Sprint(cmd, r.Node()))
	case cmdHeir:
		c.heirMsgReturned(r)
	case cmdPing:
		n := r.U64()
		delete(c.sent, "ping")
		c.doubt.answered = max(c.doubt.answered, n)
	case cmdDone, cmdFail, cmdPartial, cmdChanged, cmdLooked:
		if m, err := decodeDone(r); err == nil && c.locals[m.service] != nil {
			c.locals[m.service].reported(cmd, m.epoch)
		}
	}
}

// subject is the key in Core.sent of a command that is sent one at a time.
func subject(cmd command) string {
	return [cmdLast]string{cmdView: "view", cmdConfig: "config", cmdHave: "have", cmdLeaving: "leaving",
		cmdRetry: "retry", cmdBeat: "beat"}[cmd]
}

// collect turns what a command left to do into actions.
func (c *Core) collect() {
	s := c.st
	c.remember() // before any reply
	for _, n := range s.notes {
		if n.node == 0 || n.node == c.self.Node {
			c.logNode(n.about, n.level, n.service, n.text)
		}
	}
	for _, r := range s.replies {
		if r.to == c.self && c.asked[r.id] {
			delete(c.asked, r.id)
			c.do(Reply{ID: r.id, Result: r.result, Owner: r.owner, Reason: r.reason})
		}
	}
	for _, x := range s.changes {
		if l := c.locals[x.Old.Name]; l != nil && x.New.Name == "" {
			l.forgetTasks() // if the service is added again, its epochs begin at 0
		}
		c.do(x)
	}
	for _, m := range s.surveys {
		c.surveyed(m)
	}
	s.surveys = nil
	c.heard.upTo(s.nextDec, c.now)
	c.validation.checks, c.validation.moves = append(c.validation.checks, s.checks...),
		append(c.validation.moves, s.moves...)
	s.notes, s.replies, s.changes, s.checks, s.moves, s.fresh = nil, nil, nil, nil, nil, 0
}
