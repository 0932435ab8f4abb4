// This file runs drills (docs/guides/operation.md). A drill tests recovery with real faults: it moves a service,
// kills it, and has its node fenced. A node carries the drill out. luci only starts it, and shows its progress and
// results.

package luci

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/haobox/drill"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// drillSteps has the labels of the steps.
var drillSteps = []option{
	{string(api.DrillMove), "Move It to Another Node"}, {string(api.DrillKill), "Kill It"},
	{string(api.DrillFence), "Fence Its Node"},
}

// isDrill recognizes the task of a drill by the address at which it would be tried again.
func (t task) isDrill() bool { return t.Again != nil && t.Again.Path == "drill" }

// runningDrill returns the task of the drill that is under way, or nil.
func (s *snapshot) runningDrill() *task {
	if i := slices.IndexFunc(s.tasks, func(t task) bool { return t.isDrill() && t.Error == "" }); i >= 0 {
		return &s.tasks[i]
	}
	return nil
}

// drillButton leads to the form for a drill, unless one is running. A drill needs the permissions for services and for
// nodes; offer checks the latter.
func (r buttonMaker) drillButton(label string, params ...string) []button {
	if !r.may(access.RunServices) || r.scope.state.runningDrill() != nil {
		return nil
	}
	return r.offer(label, "drill", params...)
}

func (r maintenancePages) drillsPage() error {
	p := &page{Title: "Drills", Tab: "drills", Live: true, Buttons: r.buttons.drillButton("Run a Drill"),
		Lead: "A drill moves a service, kills it and has its node fenced, while a client sends requests. " +
			"This proves that this cluster recovers, and shows how long it takes."}
	for i := range p.Buttons {
		p.Buttons[i].Style = "primary"
	}
	results := &card{Title: "Results", Head: []string{"Service", "Step", "Result", "What a Client Saw", "When", ""}}
	for i, x := range r.scope.state.status.Drills {
		result, saw, more := cell{Level: good, Text: "Passed"}, cell{Text: "Not measured"}, cell{}
		if !x.Passed {
			result = cell{Level: bad, Text: "Failed"}
		}
		result.Note = r.scope.redact(x.Detail)
		if c := x.Client; c != nil {
			saw = cell{Text: "Outage of " + c.Outage(), Note: "lost " + fraction(c.Lost, c.Requests) + " requests"}
		}
		firstOfService := i == 0 || r.scope.state.status.Drills[i-1].Service != x.Service
		if firstOfService {
			more.Buttons = actingOn(x.Service, r.buttons.offer("Forget", "forget-drills", "name", x.Service))
		}
		subject := r.scope.link("services", x.Service)
		if x.Step == api.DrillSite { // This result is not about a service, so there is no page to link to.
			subject = cell{Text: x.Service}
		}
		results.add(subject, cell{Text: capital(string(x.Step))}, result, saw,
			cell{Text: r.ago(x.Time), Note: x.By}, more)
	}
	p.Cards = []*card{results}
	if d, err := query(r.scope, drill.Last, rpc.None{}); err == nil { // The results are shown even if this fails.
		p.Cards = []*card{results, r.drillCard(d)}
		if !d.Done { // A drill in progress goes on top.
			slices.Reverse(p.Cards)
		}
	}
	return r.show(p)
}

func (r maintenancePages) drillCard(d api.Drill) *card {
	c := &card{Title: "Last Drill: " + d.Service, Notices: []notice{{good, "It passed."}}}
	switch {
	case !d.Done:
		c.Title, c.Notices = "Drill of "+d.Service, []notice{{busy, "It is in progress. You can leave this page."}}
	case d.Error != "":
		c.Notices = []notice{{bad, r.scope.redact(sentence(errors.New(d.Error)))}}
	}
	for _, text := range d.Log {
		c.Lines = append(c.Lines, line{Text: r.scope.redact(text)})
	}
	return c
}

// drillSection takes its first values from the address.
func (r maintenancePages) drillSection() *section {
	params := r.URL.Query()
	service := field{Name: "service", Label: "Service", Required: true, Value: params.Get("service"),
		Options: []option{{"", "-- Select a Service --"}}}
	for _, e := range serviceGroups(r.scope.state.conf.Doc) {
		service.Options = append(service.Options, option{serviceName(e), serviceName(e)})
	}
	if len(service.Options) == 2 { // After the prompt, there is only one service to choose.
		service.Value = cmp.Or(service.Value, service.Options[1].Value)
	}
	s := &section{Fields: []field{service}}
	for _, step := range drillSteps {
		s.Fields = append(s.Fields, field{Name: step.Value, Label: step.Label, Kind: checkbox,
			Value: tick(!params.Has("step") || slices.Contains(params["step"], step.Value))})
	}
	node := field{Name: "node", Label: "Node to Fence", Advanced: true,
		Options: []option{{"", "The least disruptive one"}}}
	for _, name := range nodeNames(r.scope.state.conf.Doc) {
		node.Options = append(node.Options, option{name, name})
	}
	s.Fields = append(s.Fields, node)
	if r.may(access.Configure) { // A URL makes a node send requests to any address in its network.
		s.Fields = append(s.Fields, field{Name: "url", Label: "URL to Test", Advanced: true,
			Default: "the service's address", Help: "http://…, https://…, tcp://HOST:PORT or ping://HOST"})
	}
	return s
}

// drillRequest reads a drillSection. If all steps are ticked, the request names none. The node then leaves out any
// step that does not fit the service.
func (r maintenancePages) drillRequest(s *section) (drill.Request, error) {
	q := drill.Request{Service: s.get("service").Value, Node: s.get("node").Value, URL: s.get("url").Value}
	for _, step := range api.DrillSteps() {
		if s.get(string(step)).on() {
			q.Steps = append(q.Steps, step)
		}
	}
	switch {
	// A URL was posted, but the form has no such field, because this user may not configure the cluster.
	case q.URL == "" && r.PostForm.Get("url") != "":
		return q, errForbidden
	case len(q.Steps) == 0:
		return q, errors.New("select at least one step")
	case len(q.Steps) == len(api.DrillSteps()):
		q.Steps = nil
	}
	return q, nil
}

// drillPage shows the form, then the plan that a node has made of it, and starts the drill when that is confirmed.
func (r maintenancePages) drillPage() error {
	if !r.may(access.RunServices) {
		return errForbidden
	}
	s := r.drillSection()
	p := &page{Title: "Run a Drill", Tab: "drills",
		Lead: "These are real faults. You see the plan before anything happens.",
		Form: &form{Sections: []*section{s}, Button: "Show the Plan", Back: r.scope.url("drills")}}
	if !r.readForm(p.Form) {
		return r.show(p)
	}
	q, err := r.drillRequest(s)
	if errors.Is(err, errForbidden) {
		return err
	}
	// If the user has not chosen the node to fence, ask the cluster which one it would take. The user must type that
	// name to confirm the drill.
	if err == nil && q.Node == "" {
		var plan api.Drill
		plan, err = query(r.scope, drill.Plan, q)
		q.Node = plan.Victim
	}
	if err != nil {
		r.reject(p.Form, errors.New(r.scope.redact(err.Error())))
		return r.show(p)
	}
	// The confirmation posts this form again. With the node filled in, the cluster cannot choose another one then.
	r.PostForm.Set("node", q.Node)
	return r.startDrill(q)
}

// startDrill has a node run the drill. The node first asks for a confirmation, which press shows as a page.
func (r maintenancePages) startDrill(q drill.Request) error {
	retry := &again{Path: "drill", Query: []string{"service", q.Service}}
	for _, step := range q.Steps {
		retry.Query = append(retry.Query, "step", string(step))
	}
	o := order[api.Drill]{
		title: "Drill " + q.Service, doing: "testing", button: "Run the Drill", tab: "drills", again: retry,
		word: q.Node,
	}
	if q.Node != "" {
		o.title += ", and fence " + q.Node
		o.explain = func(p *page) {
			p.Form.Intro = q.Node + " is cut off immediately. Any unwritten data is lost."
		}
	}
	return press(r.scope, drill.Run, o, q)
}

func (r maintenancePages) stopDrill() error {
	return press(r.scope, drill.Stop,
		order[rpc.None]{title: "Stop the drill", doing: "putting the service back", tab: "drills"}, rpc.None{})
}

func (r maintenancePages) forgetDrills() error {
	name := r.FormValue("name")
	drilled := func(x api.DrillResult) bool { return x.Service == name }
	if findService(r.scope.state.conf.Doc, name) == nil && !slices.ContainsFunc(r.scope.state.status.Drills, drilled) {
		return fmt.Errorf("the cluster has no service %.80q", name)
	}
	if !r.confirmed(noWord) {
		return r.confirm(&page{Title: "Forget the drills of " + name + "?", Tab: "drills",
			Form: &form{Button: "Forget", Back: r.scope.back("drills"),
				Intro: "This deletes all of its results, including those that passed. It does not fix anything.",
			}}, noWord)
	}
	return press(r.scope, drill.Forget, order[rpc.None]{
		title: "Forget the drills of " + name, doing: "forgetting", tab: "drills",
		done: func(rpc.None) { r.notify(good, "The drill results of %s were deleted.", name) },
	}, drill.Selection{Service: name})
}

// drillAgain is the remedy for a failed drill of the service x.object: a button that repeats the steps that failed.
func (x remedyFinder) drillAgain() []button {
	params := []string{"service", x.object}
	for _, result := range x.scope.state.status.Drills {
		if result.Service == x.object && result.Step == api.DrillSite {
			return nil // The form has only services.
		}
		if result.Service == x.object && !result.Passed {
			params = append(params, "step", string(result.Step))
		}
	}
	return actingOn(x.object, x.drillButton("Drill Again", params...))
}
