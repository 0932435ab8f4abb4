package executor

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
)

// ErrPlan: an event that cannot be planned.
var ErrPlan = errors.New("not an event that can be planned")

// Plan is what would happen.
type Plan struct {
	// Event is the event in other words.
	Event string `json:"event"`
	// Decisions are those that would be made, in order.
	Decisions []Decision `json:"decisions"`
	// Services are those whose state or owner would be another one, as they
	// are and as they would be.
	Before []ServiceStatus `json:"before"`
	After  []ServiceStatus `json:"after"`
	// Assumed is on what conditions.
	Assumed string `json:"assumed"`
	// Result is the answer to a request.
	Result string `json:"result,omitempty"`
}

// PlanUsage lists the events of Plan.
const PlanUsage = "kill NODE, leave NODE, standby NODE, fail SERVICE, enable SERVICE [NODE], disable SERVICE, " +
	"stop SERVICE, restart SERVICE, relocate SERVICE [NODE], migrate SERVICE NODE"

// planSteps bounds a plan; each service takes a few.
const planSteps = 100000

// Plan works out what would happen after an event, from the state of the
// moment and by the code that would decide, without doing it. Every start and
// stop is taken to succeed, and fencing too.
func (c *Core) Plan(event string, now time.Time) (*Plan, error) {
	st, err := restore(c.st.snapshot())
	if err != nil {
		return nil, err
	}
	st.silent = c.st.silent
	word, what, _ := strings.Cut(strings.TrimSpace(event), " ")
	what = strings.TrimSpace(what)
	if what == "" {
		return nil, fmt.Errorf("%q: %w; there are: %s", event, ErrPlan, PlanUsage)
	}
	p := &Plan{Assumed: "every start and stop succeeds"}
	from := st.nextDec
	asker := st.node(c.self.Node)
	if !asker.alive() {
		asker = st.node(st.lowest())
	}
	if asker == nil {
		return nil, fmt.Errorf("%q: no rgmanager is a working member: %w", event, ErrPlan)
	}
	run := planner{st: st, now: unix(now), view: cluster.View{Ring: cluster.RingID{Seq: st.ring}}}
	for _, n := range st.nodes {
		if n.Member {
			run.view.Members = append(run.view.Members, cluster.Member{Node: n.ID, Instance: n.Instance})
		}
	}
	switch word {
	case "kill", "leave", "standby":
		err = run.nodeEvent(p, asker, word, what)
	case "fail":
		err = run.failure(p, what)
	default:
		err = run.request(p, asker, word, what)
	}
	if err != nil {
		return nil, fmt.Errorf("%q: %w", event, err)
	}
	run.finish()
	if run.err != nil {
		return nil, run.err
	}
	for _, r := range run.replies {
		p.Result = r.result.String()
	}
	for _, d := range st.kept() {
		if d.Serial > from {
			p.Decisions = append(p.Decisions, d)
		}
	}
	other := &Core{st: st, self: c.self, rep: c.rep}
	p.compare(c.Status(), other.Status())
	return p, nil
}

// nodeEvent plays "kill", "leave" or "standby" for the node named what.
func (p *planner) nodeEvent(plan *Plan, asker *node, word, what string) error {
	n := p.st.named(what)
	if !n.alive() {
		return fmt.Errorf("rgmanager is not running on a node %q: %w", what, ErrPlan)
	}
	switch word {
	case "standby":
		plan.Event = n.Name + " is put on standby"
		p.send(asker, requestMsg{1, Request{Kind: NodeStandby, Target: n.ID}}.encode(p.stamp()))
	case "leave":
		plan.Event = n.Name + " shuts down in order"
		p.send(n, newWriter(cmdLeaving, p.stamp()).Bytes())
	default:
		plan.Event = n.Name + " fails"
		plan.Assumed = "the other nodes stay quorate, " + n.Name + " is fenced, and every start and stop succeeds"
		p.lose(n)
	}
	return nil
}

// failure plays a failed status check of the service named what.
func (p *planner) failure(plan *Plan, what string) error {
	st := p.st
	r := st.records[st.full(what)]
	if r == nil || r.State != api.ServiceStarted || st.ownerLost(r) {
		return fmt.Errorf("no service %q is started: %w", what, ErrPlan)
	}
	plan.Event = "a status check of " + r.Name + " fails"
	p.send(st.node(r.Owner), doneMsg{service: r.Name, epoch: r.Epoch}.encode(cmdFail, p.stamp()))
	return nil
}

// request plays a request; what is "SERVICE" or "SERVICE NODE".
func (p *planner) request(plan *Plan, asker *node, word, what string) error {
	st := p.st
	kind := orderKind(word)
	if word == "migrate" {
		kind = Migrate
	}
	if kind == 0 {
		return fmt.Errorf("%w; there are: %s", ErrPlan, PlanUsage)
	}
	q := Request{Kind: kind, Service: st.full(what)}
	plan.Event = "somebody asks to " + word + " " + q.Service
	// Names of services may hold blanks, those of nodes do not.
	if at := strings.LastIndexByte(what, ' '); at >= 0 && st.records[q.Service] == nil {
		n := st.named(what[at+1:])
		if n == nil {
			return fmt.Errorf("there is no node %q: %w", what[at+1:], ErrPlan)
		}
		q.Service, q.Target = st.full(strings.TrimSpace(what[:at])), n.ID
		plan.Event = "somebody asks to " + word + " " + q.Service + st.where(q)
	}
	p.send(asker, requestMsg{1, q}.encode(p.stamp()))
	return nil
}

// compare lists the services whose state or owner differs.
func (p *Plan) compare(before, after Status) {
	for _, a := range after.Services {
		i, found := slices.BinarySearchFunc(before.Services, a, byName)
		if found && (before.Services[i].State != a.State || before.Services[i].Owner != a.Owner) {
			p.Before, p.After = append(p.Before, before.Services[i]), append(p.After, a)
		}
	}
}

func (s *state) full(name string) string {
	return config.FullName(name, func(n string) bool { return s.records[n] != nil })
}

// FullName is the name of a service or virtual machine with its type.
func (c *Core) FullName(name string) string { return c.st.full(name) }

// named finds a node by its name or number.
func (s *state) named(name string) *node {
	for _, n := range s.nodes {
		if n.Name == name || fmt.Sprint(n.ID) == name {
			return n
		}
	}
	return nil
}

// planner applies commands to a copy of the state.
type planner struct {
	st      *state
	now     int64
	view    cluster.View
	replies []reply
	err     error
}

func (p *planner) send(n *node, b []byte) {
	if err := p.st.apply(cluster.Member{Node: n.ID, Instance: n.Instance}, p.view, b); err != nil && p.err == nil {
		p.err = err
	}
	p.replies = append(p.replies, p.st.replies...)
	p.st.notes, p.st.replies, p.st.changes, p.st.fresh = nil, nil, nil, 0
}

func (p *planner) stamp() stamp { return stamp{p.st.version, p.now} }

// lose makes a node fail and be fenced.
func (p *planner) lose(n *node) {
	gone := cluster.Member{Node: n.ID, Instance: n.Instance}
	p.view.Ring.Seq += 4
	p.view.Members = remove(slices.Clone(p.view.Members), gone)
	by := p.st.node(p.st.lowest())
	for _, o := range p.st.nodes {
		if o.alive() && o != n {
			by = o
			break
		}
	}
	if by == n || by == nil {
		p.err = fmt.Errorf("%s is the only node with a rgmanager: %w", n.Name, ErrPlan)
		return
	}
	p.send(by,
		viewMsg{ring: p.view.Ring.Seq, quorate: true, members: p.view.Members,
			gone: []cluster.Change{{Member: gone, Reason: cluster.Failed}}}.encode(p.stamp()))
	p.send(by, safeMsg{node: n.ID, ring: p.view.Ring.Seq}.encode(p.stamp()))
}

// finish lets every owner do what it is told, until nothing is left to do.
func (p *planner) finish() {
	for range planSteps {
		if moves := p.st.moves; len(moves) > 0 && p.err == nil {
			p.st.moves = nil
			for _, q := range moves { // the nodes that are asked say yes
				if r := p.st.records[q.Service]; r != nil && !p.st.ownerLost(r) && r.Owner != 0 {
					p.send(p.st.node(r.Owner), requestMsg{Request: q}.encode(p.stamp()))
				}
			}
			continue
		}
		next, looker := p.nextTask()
		if next == nil || p.err != nil {
			return
		}
		if next.Task == taskLook {
			p.send(looker, doneMsg{service: next.Name, epoch: next.Epoch}.encode(cmdLooked, p.stamp()))
			continue
		}
		p.send(p.st.node(next.Owner),
			doneMsg{service: next.Name, epoch: next.Epoch, ok: true}.encode(cmdDone, p.stamp()))
	}
	p.err = fmt.Errorf("no end after %d steps: %w", planSteps, ErrPlan)
}

// nextTask returns a service whose task can be done, and for taskLook a node that looks.
func (p *planner) nextTask() (next *record, looker *node) {
	for _, r := range p.st.ordered() {
		if r.Task == noTask || p.st.ownerLost(r) {
			continue
		}
		if r.Task == taskLook {
			i := slices.IndexFunc(r.Look, func(id cluster.NodeID) bool { return p.st.node(id).alive() })
			if i < 0 {
				continue // it waits for nodes that failed
			}
			looker = p.st.node(r.Look[i])
		}
		return r, looker
	}
	return nil, nil
}
