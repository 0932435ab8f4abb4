package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// A restart and a relocation stop a service that works, for a person or because a better
// node came. Before that, the node that would start the service next runs validate-all of
// its resources: if one fails, the service goes on, and the person hears why. The node
// that got the request asks, or the owner, and no state waits for the answer: a failure, a
// lock or a shutdown goes its way meanwhile. What has to be stopped anyway asks nobody, and
// neither does a forced request.

// ValidateLimit is how long the asking node waits for the answer. After that a person's
// request goes on, and an automatic move to a better node is dropped. It is the timeout
// of validate-all in the agents' metadata.
const ValidateLimit = 20 * time.Second

// unimplemented is the status of an agent that does not know validate-all: OCF resource
// agent API 1.0, "Exit status codes".
const unimplemented = 3

// question is a request that waits for the node that would start the service. One
// without a client has the ID 0.
type question struct {
	Client
	node    cluster.Member // that is asked
	until   time.Time
	refused []cluster.NodeID
	reason  string // of the first that refused
}

// trial is a service that this node validates for the one that asked.
type trial struct {
	check
	calls []RunAgent // left to be run
	run   uint64     // the one under way
	until time.Time
}

// successor is the node that would start a service after a request stopped it, 0 for
// none; stops is false for a request that stops nothing now. Nodes in not are left out.
func (s *state) successor(q Request, not []cluster.NodeID) (next cluster.NodeID, stops bool) {
	r := s.records[q.Service]
	if r == nil || !s.movable(r) {
		return 0, false
	}
	switch {
	case q.Kind == moveBetter && s.better(r, q.Target):
		return q.Target, true
	case q.Kind == Restart && s.mayKeep(r, r.Owner):
		return r.Owner, true
	case q.Kind != Restart && q.Kind != Relocate, q.Kind == Relocate && q.Target == r.Owner:
		return 0, false
	}
	// As it will be when it is stopped.
	x := *r
	x.State, x.Owner, x.Tried = api.ServiceStopped, 0, append(slices.Clone(not), r.Owner)
	next, _ = s.candidates(&x, nil)
	if q.Kind == Relocate && q.Target != 0 && s.may(&x, q.Target) == scheduler.Fits {
		next = q.Target
	}
	return next, true
}

// movable reports whether a service is running and a request may stop it now.
func (s *state) movable(r *record) bool {
	return r.State == api.ServiceStarted && r.Task == noTask && !r.Removed && !s.frozen(r) && !s.behind && !s.locked &&
		!s.ownerLost(r)
}

// forward sends a client's request on its way, after the node that would start the
// service was asked.
func (c *Core) forward(q *question) {
	next, stops := c.st.successor(q.Request, q.refused)
	switch n := c.st.node(next); {
	case stops && next != 0 && q.Request.Force:
		c.log(LevelNotice, q.Request.Service,
			"Service %s is stopped without a check of the next node, as was asked for", q.Request.Service)
		c.send(q)
	case stops && next != 0 && c.st.version >= 2:
		q.node, q.until = cluster.Member{Node: n.ID, Instance: n.Instance}, c.now.Add(ValidateLimit)
		c.validation.questions = append(c.validation.questions, q)
		c.command("", checkMsg{id: q.ID, to: q.node, service: q.Request.Service}.encode(cmdCheck, c.stamp()))
	case stops && len(q.refused) > 0:
		c.refuse(q)
	default:
		c.send(q)
	}
}

// send makes a client's request known to all.
func (c *Core) send(q *question) {
	if res := c.unable(q.Request); res != api.ResultOK {
		c.reply(q, Reply{Result: res})
		if q.ID == 0 {
			c.validation.moves = append(c.validation.moves, q.Request) // later
		}
		return
	}
	if len(q.refused) > 0 {
		q.Request.Target = q.node.Node // all others would take one that refused
	}
	c.command("", requestMsg{q.ID, q.Request}.encode(c.stamp()))
}

func (c *Core) refuse(q *question) {
	c.log(LevelWarning, q.Request.Service, "Service %s is not stopped: %s", q.Request.Service, q.reason)
	c.reply(q, Reply{Result: api.ResultRestored, Reason: q.reason + "; clusvcadm --force skips this check"})
}

// reply answers a client whose request comes to nothing.
func (c *Core) reply(q *question, a Reply) {
	if q.ID == 0 {
		return
	}
	delete(c.asked, q.ID)
	if r := c.st.records[q.Request.Service]; r != nil {
		a.Owner = r.Owner
	}
	a.ID = q.ID
	c.do(a)
}

// try begins to validate a service for another node.
func (c *Core) try(m check) {
	t := &trial{check: m, until: c.now.Add(ValidateLimit)}
	if n := c.conf.tree[m.service]; n != nil {
		l := c.locals[m.service]
		t.calls = validations(n, l != nil && l.started)
	}
	c.validation.trials = append(c.validation.trials, t)
	c.proceed(t)
}

// told takes the answer to a question.
func (c *Core) told(m check) {
	i := slices.IndexFunc(c.validation.questions, func(q *question) bool {
		return q.ID == m.id && q.node == m.from && q.Request.Service == m.service
	})
	if i < 0 {
		return // too late
	}
	q := c.validation.questions[i]
	c.validation.questions = slices.Delete(c.validation.questions, i, i+1)
	if m.ok {
		c.send(q)
		return
	}
	if q.reason == "" {
		q.reason = c.st.nodeName(m.from.Node) + ": " + Line(m.reason)
	}
	q.refused = append(q.refused, m.from.Node)
	if q.Request.Kind != Relocate || q.Request.Target == m.from.Node {
		c.refuse(q)
		return
	}
	c.forward(q)
}

// proceed runs the next validate-all, or says that there is no objection.
func (c *Core) proceed(t *trial) {
	if len(t.calls) == 0 {
		c.answer(t, true, "")
		return
	}
	t.run = c.jobs.newID()
	run := t.calls[0]
	run.ID, run.Service, t.calls = t.run, t.service, t.calls[1:]
	c.do(run)
}

func (c *Core) answer(t *trial, ok bool, reason string) {
	c.validation.trials = remove(c.validation.trials, t)
	c.command("",
		checkMsg{id: t.id, to: t.from, service: t.service, ok: ok, reason: reason}.encode(cmdChecked, c.stamp()))
}

// validated takes the end of a validate-all.
func (c *Core) validated(ev AgentEnded) {
	i := slices.IndexFunc(c.validation.trials, func(t *trial) bool { return t.run == ev.ID })
	if i < 0 {
		return // too late
	}
	if t := c.validation.trials[i]; ev.Exit == 0 || ev.Exit == unimplemented || ev.Unknown {
		c.proceed(t)
	} else {
		c.answer(t, false, Line(ev.Reason))
	}
}

// consult takes the questions and answers of this step, and ends what takes too long.
func (c *Core) consult() {
	checks := c.validation.checks
	c.validation.checks = nil
	for _, m := range checks {
		switch {
		case m.to != c.self:
		case m.cmd == cmdCheck:
			c.try(m)
		case m.cmd == cmdVouch:
			c.inspect(m)
		case m.cmd == cmdVouched:
			c.vouched(m)
		default:
			c.told(m)
		}
	}
	var moves []Request
	if len(c.validation.moves) > 0 && c.unable(Request{}) == api.ResultOK {
		moves, c.validation.moves = c.validation.moves, nil
	}
	for _, m := range moves {
		again := slices.ContainsFunc(c.validation.questions, func(q *question) bool { return q.Request == m })
		if c.owns(c.st.records[m.Service]) && !again {
			c.forward(&question{Client: Client{Request: m}})
		}
	}
	c.expireValidations()
}

// expireValidations ends the questions and trials that are late or no longer needed.
func (c *Core) expireValidations() {
	for _, q := range slices.Clone(c.validation.questions) {
		over, gone, late := q.ID != 0 && !c.asked[q.ID], !c.engine.view.Has(q.node), !c.now.Before(q.until)
		if !over && !gone && !late {
			continue
		}
		c.validation.questions = remove(c.validation.questions, q)
		name := c.st.nodeName(q.node.Node)
		switch {
		case over: // it has its answer
		case gone && q.Request.Target == q.node.Node:
			c.reply(q, Reply{Result: api.ResultAgain})
		case gone:
			c.forward(q)
		case q.ID == 0:
			c.log(LevelWarning, q.Request.Service,
				"Service %s is not stopped: %s did not say within %v whether it can run it",
				q.Request.Service, name, ValidateLimit)
		default:
			c.log(LevelWarning, q.Request.Service, "%s did not say within %v whether it can run %s; "+
				"continuing without its answer", name, ValidateLimit, q.Request.Service)
			c.send(q)
		}
	}
	for _, t := range slices.Clone(c.validation.trials) {
		if !c.now.Before(t.until) {
			c.validation.trials = remove(c.validation.trials, t)
			c.do(KillAgent{ID: t.run})
		}
	}
}

// validations are the calls of validate-all for a service, in the order of a start. Where
// it does not run its file systems are not mounted. The calls end there behind the first
// resource that may bring files to places that nobody can name.
func validations(n *resource.Node, runs bool) (out []RunAgent) {
	over := false
	var absent []string
	resource.OperateNode(resource.Validate, n, resource.Shell{Run: func(call resource.Call) int {
		if over {
			return 0
		}
		call.Enforced = false // ValidateLimit is the limit
		out = append(out, RunAgent{Call: call, Absent: slices.Clone(absent)})
		if runs {
			return 0
		}
		switch call.Node.Resource.Rule.Type {
		case "service", "ip", "apache", "mysql", "named", "postgres-8", "samba": // bring none
		case "lvm":
			absent = append(absent, "/dev")
		case "fs", "clusterfs", "netfs":
			for _, v := range call.Node.Values() {
				if v.Name == "mountpoint" && v.Value != "" {
					absent = append(absent, v.Value)
				}
			}
		default:
			over = true
		}
		return 0
	}})
	return out
}

// validation holds the checks that come before a working service is stopped.
type validation struct {
	questions []*question // asked by this node
	trials    []*trial    // run by this node
	checks    []check     // received in this step
	moves     []Request   // that the state wants the owners to make
}

func (c *Core) client(ev Client) {
	if res := c.unable(ev.Request); res != api.ResultOK {
		c.do(Reply{ID: ev.ID, Result: res})
		return
	}
	c.asked[ev.ID] = true
	c.forward(&question{Client: ev})
}

// unable says why this node cannot take a request now; OK if it can.
func (c *Core) unable(r Request) api.Result {
	switch {
	case c.engine.lost || !c.engine.quorum.Quorate:
		return api.ResultNoQuorum
	case !c.current() || c.join.phase != phaseReady || c.shutdown.asked:
		return api.ResultAgain
	case r.Kind == AssumeIdleRequest && !slices.Contains(c.engine.members, r.Target):
		return api.ResultNoNode // fence_ack_manual is for those
	case r.Kind >= NodeStandby && c.st.version < 2:
		return api.ResultInvalid // older releases do not know it
	}
	return api.ResultOK
}
