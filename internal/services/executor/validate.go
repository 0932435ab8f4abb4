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

// Objects reports whether the result of a validate-all speaks against a start.
func Objects(exit int, unknown bool) bool { return exit != 0 && exit != unimplemented && !unknown }

// heldRequest is a request that waits for the node that would start the service.
type heldRequest struct {
	id      uint64 // of the client, or 0 if the state wants the move
	request state.ServiceRequest
	service string           // as in request
	target  cluster.NodeID   // as in request
	node    cluster.Member   // the member that is asked
	until   time.Time        // when the wait ends
	refused []cluster.NodeID // the nodes that have said no
	reason  string           // why the first of them did
}

func newHeldRequest(id uint64, request state.ServiceRequest) *heldRequest {
	q := &heldRequest{id: id, request: request}
	q.service, q.target = request.Subject()
	return q
}

// forced reports whether the person wants no validation.
func (q *heldRequest) forced() bool {
	switch r := q.request.(type) {
	case state.Restart:
		return r.Force
	case state.Relocate:
		return r.Force
	}
	return false
}

// validationRun is a service that this node validates for the one that asked.
type validationRun struct {
	state.ValidateMsg
	from  cluster.Member
	calls []RunAgent // left to be run
	run   uint64     // the one under way
	until time.Time
	// rechecks is how many more checks of readiness must find something missing before the answer is no. It is 0 while
	// calls are left.
	rechecks int
}

// validateAndSend has the node that would start a service validate it, if a request would stop it. Other requests are
// sent at once.
func (c *Core) validateAndSend(q *heldRequest) {
	next, stops := c.st.NextOwner(q.request, q.refused)
	switch n := c.st.Node(next); {
	case stops && next != 0 && q.forced():
		c.log(platform.LevelNotice, q.service,
			"Service %s is stopped without a check of the next node, as was asked for", q.service)
		c.sendRequest(q)
	case stops && next != 0:
		q.node, q.until = n.Process(), c.now.Add(ValidateLimit)
		c.validation.held = append(c.validation.held, q)
		c.broadcast(state.ValidateMsg{ID: q.id, To: q.node, Service: q.service})
	case stops && len(q.refused) > 0:
		c.refuse(q)
	default:
		c.sendRequest(q)
	}
}

// sendRequest sends a request to all members.
func (c *Core) sendRequest(q *heldRequest) {
	if res := c.requestRefusal(); res != api.ResultOK {
		c.reply(q, Reply{Result: res})
		if q.id == 0 {
			c.validation.moves = append(c.validation.moves, q.request) // later
		}
		return
	}
	if len(q.refused) > 0 {
		// Only a relocation goes on after a refusal. The state would choose a node that has refused.
		q.request = state.Relocate{Service: q.service, Node: q.node.Node}
	}
	c.broadcast(state.RequestMsg{ID: q.id, Request: q.request})
}

func (c *Core) refuse(q *heldRequest) {
	c.log(platform.LevelWarning, q.service, "Service %s is not stopped: %s", q.service, q.reason)
	c.reply(q, Reply{Result: api.ResultRestored, Reason: q.reason + "; clusvcadm --force skips this check"})
}

// reply answers a client whose request comes to nothing.
func (c *Core) reply(q *heldRequest, a Reply) {
	if q.id == 0 {
		return
	}
	delete(c.waitingClients, q.id)
	if r := c.st.Records[q.service]; r != nil {
		a.Owner = r.Owner
	}
	a.ID = q.id
	c.do(a)
}

// beginValidation begins to validate a service for another node.
func (c *Core) beginValidation(from cluster.Member, m state.ValidateMsg) {
	t := &validationRun{ValidateMsg: m, from: from, until: c.now.Add(ValidateLimit)}
	if n := c.conf.tree[m.Service]; n != nil {
		l := c.locals[m.Service]
		t.calls = Validations(n, l != nil && l.started)
		for i := range t.calls {
			t.calls[i].Call.Copy = c.describeCopy(c.local(m.Service))
		}
	}
	c.validation.runs = append(c.validation.runs, t)
	c.runNextValidation(t)
}

// takeValidated takes the answer to a ValidateMsg of this node.
func (c *Core) takeValidated(from cluster.Member, m state.ValidatedMsg) {
	i := slices.IndexFunc(c.validation.held, func(q *heldRequest) bool {
		return q.id == m.ID && q.node == from && q.service == m.Service
	})
	if i < 0 {
		return // too late
	}
	q := c.validation.held[i]
	c.validation.held = slices.Delete(c.validation.held, i, i+1)
	if m.OK {
		c.sendRequest(q)
		return
	}
	if q.reason == "" {
		q.reason = c.st.NodeName(from.Node) + ": " + state.OneLine(m.Reason)
	}
	q.refused = append(q.refused, from.Node)
	_, relocation := q.request.(state.Relocate)
	if !relocation || q.target == from.Node {
		c.refuse(q)
		return
	}
	c.validateAndSend(q)
}

// runNextValidation runs the next validate-all, or says that there is no objection.
func (c *Core) runNextValidation(t *validationRun) {
	if len(t.calls) == 0 && len(c.readiness.Of(t.Service)) > 0 {
		t.rechecks = 2 // The first may have begun before a repair.
		return
	}
	if len(t.calls) == 0 {
		c.answerValidation(t, true, "")
		return
	}
	t.run = c.jobs.newID()
	run := t.calls[0]
	run.ID, run.Service, t.calls = t.run, t.Service, t.calls[1:]
	c.do(run)
}

func (c *Core) answerValidation(t *validationRun, ok bool, reason string) {
	c.validation.runs = remove(c.validation.runs, t)
	c.broadcast(state.ValidatedMsg{ID: t.ID, To: t.from, Service: t.Service, OK: ok, Reason: reason})
}

// validationEnded takes the end of a validate-all.
func (c *Core) validationEnded(ev AgentEnded) {
	i := slices.IndexFunc(c.validation.runs, func(t *validationRun) bool { return t.run == ev.ID })
	if i < 0 {
		return // too late
	}
	if t := c.validation.runs[i]; !Objects(ev.Exit, ev.Unknown) {
		c.runNextValidation(t)
	} else {
		c.answerValidation(t, false, state.OneLine(ev.Reason))
	}
}

// advanceValidations takes the inbox of this step, and ends what takes too long.
func (c *Core) advanceValidations() {
	inbox := c.validation.inbox
	c.validation.inbox = nil
	for _, x := range inbox {
		c.takeReceived(x.from, x.message)
	}
	var moves []state.ServiceRequest
	if len(c.validation.moves) > 0 && c.requestRefusal() == api.ResultOK {
		moves, c.validation.moves = c.validation.moves, nil
	}
	for _, m := range moves {
		q := newHeldRequest(0, m)
		again := slices.ContainsFunc(c.validation.held, func(o *heldRequest) bool { return o.request == m })
		if c.owns(c.st.Records[q.service]) && !again {
			c.validateAndSend(q)
		}
	}
	c.expireValidations()
}

// takeReceived handles a message of the inbox if it is for this process.
func (c *Core) takeReceived(from cluster.Member, m state.Message) {
	switch m := m.(type) {
	case state.ValidateMsg:
		if m.To == c.self {
			c.beginValidation(from, m)
		}
	case state.ValidatedMsg:
		if m.To == c.self {
			c.takeValidated(from, m)
		}
	case state.ConfirmInactiveMsg:
		if m.To == c.self {
			c.inspect(inspection{from, m})
		}
	case state.ConfirmInactiveReplyMsg:
		if m.To == c.self {
			c.takeInspected(m)
		}
	}
}

// expireValidations ends the held requests and the runs that are late or no longer needed.
func (c *Core) expireValidations() {
	for _, q := range slices.Clone(c.validation.held) {
		over, gone, late := q.id != 0 && !c.waitingClients[q.id], !c.engine.view.Has(q.node), !c.now.Before(q.until)
		if !over && !gone && !late {
			continue
		}
		c.validation.held = remove(c.validation.held, q)
		name := c.st.NodeName(q.node.Node)
		if over {
			continue // it has its answer
		}
		switch {
		case gone && q.target == q.node.Node:
			c.reply(q, Reply{Result: api.ResultAgain})
		case gone:
			c.validateAndSend(q)
		case q.id == 0:
			c.log(platform.LevelWarning, q.service,
				"Service %s is not stopped: %s did not say within %v whether it can run it",
				q.service, name, ValidateLimit)
		default:
			c.log(platform.LevelWarning, q.service, "%s did not say within %v whether it can run %s; "+
				"continuing without its answer", name, ValidateLimit, q.service)
			c.sendRequest(q)
		}
	}
	for _, t := range slices.Clone(c.validation.runs) {
		if !c.now.Before(t.until) {
			c.validation.runs = remove(c.validation.runs, t)
			c.do(KillAgent{ID: t.run})
		}
	}
}

// Validations returns the calls of validate-all for a service, in the order of a start. Where
// it does not run its file systems are not mounted. The calls end there behind the first
// resource that may bring files to places that nobody can name.
func Validations(n *resource.Node, runs bool) (out []RunAgent) {
	over := false
	var absent []string
	resource.OperateNode(resource.Validate, n, resource.Shell{Run: func(call resource.Call) int {
		if over {
			return 0
		}
		call.Enforced = false // ValidateLimit is the limit
		out = append(out, RunAgent{Call: call, UnmountedDirs: slices.Clone(absent)})
		if runs {
			return 0
		}
		switch call.Node.Resource.Rule.Type {
		case "service", "ip", "lvs", "apache", "mysql", "named", "postgres", "postgres-8", "samba":
			return 0 // these bring no files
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
	held  []*heldRequest         // wait for the answer of another node
	runs  []*validationRun       // run by this node
	inbox []received             // the messages about validations and inspections of this step
	moves []state.ServiceRequest // what the state wants the owners to request
}

// received is a message with its sender.
type received struct {
	from    cluster.Member
	message state.Message
}

// client takes the request of a client.
func (c *Core) client(ev Client) {
	res := c.requestRefusal()
	_, isAttribute := ev.Request.(state.SetAttribute)
	_, isDampen := ev.Request.(state.Dampen)
	isAttribute = isAttribute || isDampen
	_, isPromote := ev.Request.(state.Promote)
	if isAttribute && c.current() && !c.engine.lost && !c.shutdown.left {
		res = api.ResultOK // agents write in their stops, also before a join and after the loss of quorum
	}
	_, isRefresh := ev.Request.(state.Refresh)
	isRefresh = isRefresh || ev.Request == state.Preview{}
	if res == api.ResultOK && (isAttribute || isPromote || isRefresh) && c.st.Version < state.RolesVersion {
		res = api.ResultInvalid
	}
	idle, isIdle := ev.Request.(state.AssumeIdle)
	if res == api.ResultOK && isIdle && !slices.Contains(c.engine.members, idle.Node) {
		res = api.ResultNoNode // fence_ack_manual is for those
	}
	if res != api.ResultOK {
		c.do(Reply{ID: ev.ID, Result: res, Reason: c.st.AdoptionRefusal(ev.Request)})
		return
	}
	c.waitingClients[ev.ID] = true
	if request, ok := ev.Request.(state.ServiceRequest); ok {
		c.validateAndSend(newHeldRequest(ev.ID, request))
	} else {
		c.broadcast(state.RequestMsg{ID: ev.ID, Request: ev.Request})
	}
}

// requestRefusal returns api.ResultOK if this node can take a request now, and otherwise why it cannot.
func (c *Core) requestRefusal() api.Result {
	switch {
	case c.engine.lost || !c.engine.quorum.Quorate:
		return api.ResultNoQuorum
	case !c.current() || c.join.phase != phaseReady || c.shutdown.requested:
		return api.ResultAgain
	}
	return api.ResultOK
}
