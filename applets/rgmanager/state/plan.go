// This file makes forecasts. A planner feeds a copy of the state the messages that the nodes would send, so the
// forecast is made by the very code that would decide.

package state

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// To play an event means to apply its first messages to the copy. planner.finish then reports each task as done, until
// none is left. The subjects of a plan are the services that its event is about. A distrustful planner lets a start
// fail on a suspect, which is a node where the service has failed and has not run since.
//
// Requests have the ID 1, because the ID 0 marks one that rgmanager has made itself.

// ErrPlan means that an event cannot be planned.
var ErrPlan = errors.New("cannot plan this event")

// PlanUsage lists the events of Plan.
const PlanUsage = "kill NODE, leave NODE, standby NODE, fail SERVICE, enable SERVICE [NODE], disable SERVICE, " +
	"stop SERVICE, restart SERVICE, relocate SERVICE [NODE], migrate SERVICE NODE, start SERVICE [NODE], " +
	"move SERVICE [NODE], maintenance off"

// Forecast is what would follow from an event.
type Forecast struct {
	// Event is the event in other words.
	Event string
	// Assumed says on what conditions the forecast holds.
	Assumed string
	// Result is the answer to a request, or "" for other events.
	Result string
	// Reason says why the request would fail, or is "".
	Reason string
	// Decisions are those that would be made, in order.
	Decisions []Decision
	// Others are the running services that the event interrupts besides those that it is about.
	Others []api.Interrupted
	// After is the state that would result.
	After *State
}

// Forecast plays an event of PlanUsage on a copy of the state, with the code that would decide. The node self asks,
// at the Unix time now. Every start and stop is taken to succeed, and fencing too, except for a start on a node that
// lacks something for it. Errors wrap ErrPlan.
func (s *State) Forecast(event string, self cluster.NodeID, now int64) (*Forecast, error) {
	p, err := s.newPlanner(now)
	if err != nil {
		return nil, err
	}
	st := p.st
	word, what, _ := strings.Cut(strings.TrimSpace(event), " ")
	what = strings.TrimSpace(what)
	// The event "arm" is the end of maintenance mode. A person types "maintenance off", as PlanUsage says, and package
	// clusterops translates that.
	takesArgument := word != "arm"
	if (what != "") != takesArgument {
		return nil, fmt.Errorf("%q: %w; choose from: %s", event, ErrPlan, PlanUsage)
	}
	plan := &Forecast{After: st, Assumed: "every start and stop succeeds"}
	lastBefore := st.LastDecision
	asker := st.Node(self)
	if !asker.Alive() { // Alive is false for nil.
		asker = st.Node(st.LowestMember())
	}
	if asker == nil {
		return nil, fmt.Errorf("%q: rgmanager is not active on any node: %w", event, ErrPlan)
	}
	switch word {
	case "kill", "leave", "standby":
		err = p.playNodeEvent(plan, word, what)
	case "arm":
		plan.Event = "maintenance mode is turned off"
		p.before = s.Records
		// A preview is the answer of the nodes about what runs on them during maintenance mode.
		if slices.ContainsFunc(s.OrderedRecords(), s.refresher.lacksPreview) {
			plan.Assumed += ", and nothing was changed by hand on nodes that did not answer"
		}
		p.send(asker, RequestMsg{ID: 1, Request: EndMaintenance{}}.Encode(p.stamp()))
	case "fail":
		err = p.playFailedCheck(plan, what)
	default:
		err = p.playRequest(plan, asker, word, what)
	}
	if err != nil {
		return nil, fmt.Errorf("%q: %w", event, err)
	}
	p.finish()
	if p.err != nil {
		return nil, p.err
	}
	if p.failedStart != "" {
		plan.Assumed += ", except that " + p.failedStart
	}
	plan.Others = s.interruptedBy(p, now)
	// A request for a clone gets a reply for each instance. The forecast has the last one.
	for _, r := range p.replies {
		plan.Result, plan.Reason = r.Result.String(), r.Reason
	}
	for _, d := range st.RecentDecisions() {
		if d.Serial > lastBefore {
			plan.Decisions = append(plan.Decisions, d)
		}
	}
	return plan, nil
}

// playNodeEvent plays "kill", "leave" or "standby" for the nodes in what, which are separated by blanks. The caller
// has checked that there is at least one.
func (p *planner) playNodeEvent(plan *Forecast, word, what string) error {
	var nodes []*Node
	var names []string
	for name := range strings.FieldsSeq(what) {
		n := p.st.nodeByName(name)
		if !n.Alive() {
			return fmt.Errorf("rgmanager is not running on node %q: %w", name, ErrPlan)
		}
		nodes, names = append(nodes, n), append(names, n.Name)
	}
	who, kind := names[0], whatif.Kind(word)
	if len(names) > 1 {
		who = "each of " + strings.Join(names, ", ")
	}
	switch word {
	case "standby":
		plan.Event = who + " is put on standby"
	case "leave":
		plan.Event = who + " shuts down cleanly"
	default:
		plan.Event, kind = who+" fails", whatif.NodeLoss
		plan.Assumed = "the other nodes stay quorate, " + who + " is fenced, and every start and stop succeeds"
	}
	// A drain waits for the moves of the standby plan. The cluster will try those even on a suspect, so that plan must
	// have them.
	p.distrustful = kind != whatif.Standby
	p.playDeparture(kind, nodes)
	return nil
}

// playDeparture plays the beginning of a whatif.Departure.
func (p *planner) playDeparture(kind whatif.Kind, nodes []*Node) {
	for _, r := range p.st.OrderedRecords() {
		if slices.Contains(nodes, p.st.Node(r.Owner)) {
			p.subjects = append(p.subjects, r)
		}
	}
	if kind != whatif.Standby && kind != whatif.Leave {
		p.playNodeLoss(nodes...)
		return
	}
	// All nodes are marked first, so that the services of the first do not move to the others. Each mark is taken off
	// again just before its request, which would otherwise change nothing.
	for _, n := range nodes {
		n.Standby = n.Standby || kind == whatif.Standby
	}
	for _, n := range nodes {
		if kind == whatif.Leave {
			p.send(n, LeavingMsg{}.Encode(p.stamp()))
		} else {
			n.Standby = false
			p.send(n, RequestMsg{ID: 1, Request: Standby{Node: n.ID}}.Encode(p.stamp()))
		}
	}
}

// playFailedCheck plays a failed status check of the service named what.
func (p *planner) playFailedCheck(plan *Forecast, what string) error {
	st := p.st
	r := st.Records[st.FullName(what)]
	if r == nil || !st.runningOnOwner(r) {
		return fmt.Errorf("service %q is not started: %w", what, ErrPlan)
	}
	plan.Event = "a status check of " + r.Name + " fails"
	p.subjects = []*Record{r}
	owner, report := st.Node(r.Owner), ReportMsg{Kind: ReportCheckFailed, Service: r.Name, Epoch: r.Epoch}
	if st.PolicyOf(r).FencesOnFailure("") {
		report.Code = CodeFence
	}
	p.send(owner, report.Encode(p.stamp()))
	if !owner.Joined { // The state has accepted the offer to be fenced, so the node goes down next.
		plan.Assumed = "the other nodes stay quorate, " + owner.Name + " is fenced, and every start and stop succeeds"
		p.playNodeLoss(owner)
	}
	return nil
}

// playRequest plays a request of the node asker. word is the action, which may have the prefix api.PlanLenient, and
// what is "SERVICE" or "SERVICE NODE".
func (p *planner) playRequest(plan *Forecast, asker *Node, word, what string) error {
	st := p.st
	word, lenient := strings.CutPrefix(word, api.PlanLenient)
	service, o := st.FullName(what), Options{Lenient: lenient}
	// NewServiceRequest returns nil for an unknown action. It lacks "move", which actionOf translates below.
	if word != "move" && NewServiceRequest(word, service, o) == nil {
		return fmt.Errorf("%w; choose from: %s", ErrPlan, PlanUsage)
	}
	// Names of services may hold blanks, those of nodes do not.
	if at := strings.LastIndexByte(what, ' '); at >= 0 && st.Records[service] == nil {
		n := st.nodeByName(what[at+1:])
		if n == nil {
			return fmt.Errorf("there is no node %q: %w", what[at+1:], ErrPlan)
		}
		service, o.Node = st.FullName(strings.TrimSpace(what[:at])), n.ID
		if word == "start" && st.relations.instances[service] != nil {
			service = resource.InstanceName(service, n.Name)
		}
	}
	action, o := actionOf(word, service, o)
	q := NewServiceRequest(action, service, o)
	plan.Event = "an administrator asks to " + word + " " + service + st.destination(q)
	p.subjects = st.RecordsOf(service)
	if word == "restart" { // Whoever restarts all instances means the promoted one too.
		p.subjects = append(p.subjects, st.Promoters(service)...)
	}
	if instances := st.relations.instances[service]; instances != nil { // Each instance of a clone gets a request.
		for _, name := range instances {
			each := NewServiceRequest(action, name, Options{Lenient: lenient})
			p.send(asker, RequestMsg{ID: 1, Request: each}.Encode(p.stamp()))
		}
		return nil
	}
	p.send(asker, RequestMsg{ID: 1, Request: q}.Encode(p.stamp()))
	return nil
}

// actionOf returns the request that "haobox service start" or "haobox service move" sends. Any other word is the name
// of a request already.
func actionOf(word, service string, o Options) (string, Options) {
	isGuest := strings.HasPrefix(service, "vm:")
	canMigrate := isGuest && o.Node != 0
	switch {
	case word == "start":
		o.ByDomain = o.Node == 0
		return "enable", o
	case word == "move" && canMigrate:
		return "migrate", o
	case word == "move":
		return "relocate", o
	}
	return word, o
}
