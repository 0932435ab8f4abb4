package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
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
	state.ReceivedCheck
	calls []RunAgent // left to be run
	run   uint64     // the one under way
	until time.Time
}

// forward sends a client's request on its way, after the node that would start the
// service was asked.
func (c *Core) forward(q *question) {
	next, stops := c.st.NextOwner(q.Request, q.refused)
	switch n := c.st.Node(next); {
	case stops && next != 0 && q.Request.Force:
		c.log(platform.LevelNotice, q.Request.Service,
			"Service %s is stopped without a check of the next node, as was asked for", q.Request.Service)
		c.send(q)
	case stops && next != 0 && c.st.Version >= 2:
		q.node, q.until = cluster.Member{Node: n.ID, Instance: n.Instance}, c.now.Add(ValidateLimit)
		c.validation.questions = append(c.validation.questions, q)
		c.command("", state.CheckMsg{ID: q.ID, To: q.node, Service: q.Request.Service}.Encode(state.CmdValidate, c.stamp()))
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
	c.command("", state.RequestMsg{q.ID, q.Request}.Encode(c.stamp()))
}

func (c *Core) refuse(q *question) {
	c.log(platform.LevelWarning, q.Request.Service, "Service %s is not stopped: %s", q.Request.Service, q.reason)
	c.reply(q, Reply{Result: api.ResultRestored, Reason: q.reason + "; clusvcadm --force skips this check"})
}

// reply answers a client whose request comes to nothing.
func (c *Core) reply(q *question, a Reply) {
	if q.ID == 0 {
		return
	}
	delete(c.asked, q.ID)
	if r := c.st.Records[q.Request.Service]; r != nil {
		a.Owner = r.Owner
	}
	a.ID = q.ID
	c.do(a)
}

// try begins to validate a service for another node.
func (c *Core) try(m state.ReceivedCheck) {
	t := &trial{ReceivedCheck: m, until: c.now.Add(ValidateLimit)}
	if n := c.conf.tree[m.Service]; n != nil {
		l := c.locals[m.Service]
		t.calls = validations(n, l != nil && l.started)
	}
	c.validation.trials = append(c.validation.trials, t)
	c.proceed(t)
}

// told takes the answer to a question.
func (c *Core) told(m state.ReceivedCheck) {
	i := slices.IndexFunc(c.validation.questions, func(q *question) bool {
		return q.ID == m.ID && q.node == m.From && q.Request.Service == m.Service
	})
	if i < 0 {
		return // too late
	}
	q := c.validation.questions[i]
	c.validation.questions = slices.Delete(c.validation.questions, i, i+1)
	if m.OK {
		c.send(q)
		return
	}
	if q.reason == "" {
		q.reason = c.st.NodeName(m.From.Node) + ": " + state.OneLine(m.Reason)
	}
	q.refused = append(q.refused, m.From.Node)
	if q.Request.Kind != state.Relocate || q.Request.Target == m.From.Node {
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
	run.ID, run.Service, t.calls = t.run, t.Service, t.calls[1:]
	c.do(run)
}

func (c *Core) answer(t *trial, ok bool, reason string) {
	c.validation.trials = remove(c.validation.trials, t)
	c.command("",
		state.CheckMsg{ID: t.ID, To: t.From, Service: t.Service, OK: ok, Reason: reason}.Encode(state.CmdValidated, c.stamp()))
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
		c.answer(t, false, state.OneLine(ev.Reason))
	}
}

// consult takes the questions and answers of this step, and ends what takes too long.
func (c *Core) consult() {
	checks := c.validation.checks
	c.validation.checks = nil
	for _, m := range checks {
		switch {
		case m.To != c.self:
		case m.Cmd == state.CmdValidate:
			c.try(m)
		case m.Cmd == state.CmdInspect:
			c.inspect(m)
		case m.Cmd == state.CmdInspected:
			c.vouched(m)
		default:
			c.told(m)
		}
	}
	var moves []state.Request
	if len(c.validation.moves) > 0 && c.unable(state.Request{}) == api.ResultOK {
		moves, c.validation.moves = c.validation.moves, nil
	}
	for _, m := range moves {
		again := slices.ContainsFunc(c.validation.questions, func(q *question) bool { return q.Request == m })
		if c.owns(c.st.Records[m.Service]) && !again {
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
		name := c.st.NodeName(q.node.Node)
		switch {
		case over: // it has its answer
		case gone && q.Request.Target == q.node.Node:
			c.reply(q, Reply{Result: api.ResultAgain})
		case gone:
			c.forward(q)
		case q.ID == 0:
			c.log(platform.LevelWarning, q.Request.Service,
				"Service %s is not stopped: %s did not say within %v whether it can run it",
				q.Request.Service, name, ValidateLimit)
		default:
			c.log(platform.LevelWarning, q.Request.Service, "%s did not say within %v whether it can run %s; "+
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
	questions []*question           // asked by this node
	trials    []*trial              // run by this node
	checks    []state.ReceivedCheck // received in this step
	moves     []state.Request       // that the state wants the owners to make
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
func (c *Core) unable(r state.Request) api.Result {
	switch {
	case c.engine.lost || !c.engine.quorum.Quorate:
		return api.ResultNoQuorum
	case !c.current() || c.join.phase != phaseReady || c.shutdown.asked:
		return api.ResultAgain
	case r.Kind == state.AssumeIdleRequest && !slices.Contains(c.engine.members, r.Target):
		return api.ResultNoNode // fence_ack_manual is for those
	case r.Kind >= state.NodeStandby && c.st.Version < 2:
		return api.ResultInvalid // older releases do not know it
	}
	return api.ResultOK
}
