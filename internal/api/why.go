package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/whatif"
)

// Why is the answer to GET /v1/why?service=NAME.
type Why struct {
	// Service is the present state of the service.
	Service Service `json:"service"`
	// Decisions are those that led to it, oldest first.
	Decisions []Decision `json:"decisions"`
	// Trigger says who has changed the configuration, or acted on the service's node, just before the last change of
	// its state. rgmanager leaves it out, because the history of fenced has that.
	Trigger string `json:"trigger,omitempty"`
	// Unready says what the nodes lack to start the service, one sentence for each shortfall.
	Unready []string `json:"unready,omitempty"`
	// Outputs say what the application has written before its last failures, oldest first.
	Outputs []FailureOutput `json:"outputs,omitempty"`
	// Error says why rgmanager does not give the state of the service. Service then has only its name.
	Error string `json:"error,omitempty"`
}

// Decision is one decision about a service, with its inputs.
type Decision struct {
	// Serial orders the decisions of one second.
	Serial uint64 `json:"serial"`
	// Service is the full name of the service.
	Service string `json:"service"`
	// Formerly is the full name that the service had until then, if the decision records a rename.
	Formerly string `json:"formerly,omitempty"`
	// Time has milliseconds only if the rgmanager that was asked was a member then.
	Time time.Time `json:"time"`
	// Cause is the event that called for a decision.
	Cause string `json:"cause"`
	// Origin is that event as data.
	Origin Origin `json:"origin,omitzero"`
	// Why is the reason for what was decided.
	Why string `json:"why"`
	// From is the name of the service's state before the decision.
	From string `json:"from"`
	// To is the name of its state afterwards.
	To string `json:"to"`
	// Node is the node that was chosen or meant, or "".
	Node string `json:"node,omitempty"`
	// Candidates are the nodes that were considered.
	Candidates []Candidate `json:"candidates,omitempty"`
}

// Candidate is a node that was considered for a service.
type Candidate struct {
	Node string `json:"node"`
	// Score is how the failover domain rates the node: 0 illegal, 1 good, 2 better, 3 best.
	Score int `json:"score"`
	// Running is how many services the node ran.
	Running int `json:"running"`
	// Verdict says in words why the node was chosen, or why not.
	Verdict string `json:"verdict"`
}

// Plan is the answer to POST /v1/plan: what would happen after an event.
type Plan struct {
	// Event is the event in other words.
	Event string `json:"event"`
	// Assumed says on what conditions the plan holds.
	Assumed string `json:"assumed"`
	// Result is the answer that the event would get, if it is a request.
	Result string `json:"result,omitempty"`
	// Reason says why that request would fail, if there is more to say than Result.
	Reason string `json:"reason,omitempty"`
	// Before are the services that would change, as they are now.
	Before []Service `json:"before"`
	// After are those services as they would be.
	After []Service `json:"after"`
	// Decisions are those that would be made, in order.
	Decisions []Decision `json:"decisions"`
	// Others are the running services that the event interrupts besides those that it is about.
	Others []Interrupted `json:"others,omitempty"`
	// Promise says whether the cluster would survive an event about nodes. rgmanager leaves it out, because it takes
	// quorum and fencing for granted.
	Promise *whatif.Answer `json:"promise,omitempty"`
}

// Starts reports whether the plan puts a service, which it gets by its full name, on a node.
func (p Plan) Starts(service, node string) bool {
	after := (&Status{Services: p.After}).Service(service)
	return after != nil && after.State == ServiceStarted && after.OwnerName == node
}

// Interrupted is a running service that an event stops, restarts or moves.
type Interrupted struct {
	// Service is the full name of the service.
	Service string `json:"service"`
	// From is the node that runs it now.
	From string `json:"from"`
	// To is the node that runs it afterwards, or "" if none does.
	To string `json:"to,omitempty"`
}

func (x Interrupted) String() string {
	name := strings.TrimPrefix(x.Service, "service:")
	switch x.To {
	case "":
		return name + " stops on " + x.From
	case x.From:
		return name + " restarts on " + x.From
	}
	return name + " moves from " + x.From + " to " + x.To
}

// WarningOf says which other services a plan interrupts, or that it has failed with err. The result is a sentence
// without its full stop, or "" if there are none.
func WarningOf(p Plan, err error) string {
	if err != nil {
		return "could not find out which other services this interrupts: " + err.Error()
	}
	if len(p.Others) == 0 {
		return ""
	}
	texts := make([]string, len(p.Others))
	for i, x := range p.Others {
		texts[i] = x.String()
	}
	return "this also interrupts other services: " + strings.Join(texts, ", ")
}

// PlanLenient is a prefix for the action in an event, as in "lenient-relocate web n2". It stands for
// Request.Lenient.
const PlanLenient = "lenient-"

// PlanRequest is the body of POST /v1/plan: "kill CNODE1".
type PlanRequest struct {
	Event string `json:"event"`
}

// where returns the state, the node and the flags of a service in words.
func (g *Service) where() string {
	text := g.State.String()
	switch {
	case g.Owner != 0:
		text += " on " + g.OwnerName
	case g.LastOwner != 0 && g.LastOwnerName != "":
		text += ", last on " + g.LastOwnerName
	}
	if names := g.Flags.Names(); len(names) > 0 {
		text += " (" + strings.Join(names, ", ") + ")"
	}
	return text
}

// Text returns the output of "haobox why". zone is where times are shown.
func (w *Why) Text(zone *time.Location) string {
	var b strings.Builder
	if e := w.lastError(); e.Text != "" {
		fmt.Fprintf(&b, "%v (%s)\n", e, e.Time.In(zone).Format(time.DateTime))
	}
	summary := w.Summary()
	b.WriteString(summary + "\n")
	if !strings.Contains(summary, w.Trigger) { // Otherwise it is empty, or has just been said.
		fmt.Fprintf(&b, "Before that, %s.\n", w.Trigger)
	}
	if by := w.frozenBy(); by != "" {
		fmt.Fprintf(&b, "It was frozen by %s.\n", by)
	}
	w.Service.writeSince(&b, zone)
	w.Service.Health.write(&b)
	if w.Service.Successor != "" {
		fmt.Fprintf(&b, "If its node fails, the successor %s takes over as soon as that node is confirmed off.\n",
			w.Service.Successor)
	}
	for _, line := range w.Unready {
		fmt.Fprintf(&b, "Not ready: %s.\n", line)
	}
	if w.Service.Missing != "" {
		fmt.Fprintf(&b, "It is running without %s.\n", w.Service.Missing)
	}
	if f := w.Service.Failures; f.Count > 1 {
		fmt.Fprintf(&b, "It has failed %s since %s.\n", f, f.Since.In(zone).Format(time.DateTime))
	}
	if !w.Service.RetryAt.IsZero() {
		fmt.Fprintf(&b, "The next attempt is at %s.\n", w.Service.RetryAt.In(zone).Format(time.DateTime))
	}
	if w.Service.Reason != "" {
		fmt.Fprintf(&b, "Its last failure was on %s\n", w.Service.Reason)
	}
	if len(w.Decisions) == 0 {
		b.WriteString("\nThe history has no decisions about it.\n")
	}
	w.writeHistory(&b, zone)
	return b.String()
}

// writeHistory writes the decisions, newest first. The output before a failure stands below what has followed from it.
// Decisions that one event has called for, such as a stop and a start, share a heading.
func (w *Why) writeHistory(b *strings.Builder, zone *time.Location) {
	outputs := w.Outputs
	var heading Decision
	// writeOutputs writes the remaining outputs that are later than a time, newest first.
	writeOutputs := func(after time.Time) {
		for len(outputs) > 0 {
			newest := len(outputs) - 1
			if !outputs[newest].Time.After(after) {
				return
			}
			outputs[newest].write(b, zone)
			outputs = outputs[:newest]
		}
	}
	for _, d := range slices.Backward(w.Decisions) {
		// latest is the last moment at which the decision can have been made. A time without a fraction may have been
		// cut to a second; see Decision.Time.
		layout, latest := time.DateTime, d.Time.Add(time.Second)
		if d.Time.Nanosecond() != 0 {
			layout, latest = layout+".000", d.Time
		}
		sameEvent := d.Cause != "" && d.Cause == heading.Cause && d.Origin == heading.Origin &&
			heading.Time.Sub(d.Time) < time.Second
		if !sameEvent {
			writeOutputs(latest)
			fmt.Fprintf(b, "\n%s  %s\n", d.Time.In(zone).Format(layout), d.Heading())
			heading = d
		}
		d.write(b)
	}
	writeOutputs(time.Time{})
}

// writeSince writes since when the service has had its state, and how many restarts came before.
func (g *Service) writeSince(b *strings.Builder, zone *time.Location) {
	// A lack of quorum or a lost owner changes the state that is shown, but not Transition. That is then the time of
	// the state before, and would mislead.
	lacksQuorum := g.Wait.For == WaitForQuorum && g.State != ServiceStarted
	lostOwner := g.State == ServiceRecovering && g.Owner != 0
	ofStateBefore := lacksQuorum || lostOwner
	if !g.Transition.IsZero() && !ofStateBefore {
		fmt.Fprintf(b, "It has been in this state since %s.\n", g.Transition.In(zone).Format(time.DateTime))
	}
	if g.Restarts == 1 {
		b.WriteString("It was restarted once.\n")
	} else if g.Restarts > 1 {
		fmt.Fprintf(b, "It was restarted %d times in a row.\n", g.Restarts)
	}
}

// write writes the result of the health check, or what the sockets say against a service without one.
func (h ServiceHealth) write(b *strings.Builder) {
	state, why := h.Verdict()
	result := strings.TrimSuffix(string(state)+": "+why, ": ")
	if h.Check != "" && state != HealthUnknown {
		fmt.Fprintf(b, "Its health check (%s) is %s.\n", h.Check, result)
	} else if why != "" {
		fmt.Fprintf(b, "It has no health check, and the check of its ports is %s.\n", result)
	}
	if h.Output != "" {
		fmt.Fprintf(b, "Its response was: %s\n", h.Output)
	}
	switch {
	case h.ReportOnly:
		fmt.Fprintf(b, "It is not restarted, because %s. Check what it depends on.\n", h.ReportOnlyReason())
	case h.CannotStop:
		b.WriteString("Its stop has failed, so it stays on its node. Fix the cause of that.\n")
	case h.Everywhere:
		b.WriteString("No other node is left to try, so it keeps running. Check what it depends on.\n")
	}
}

// write writes the lines of a decision that stand below its cause.
func (d *Decision) write(b *strings.Builder) {
	b.WriteString("    ")
	if d.From == d.To {
		b.WriteString(d.From)
	} else {
		fmt.Fprintf(b, "%s -> %s", d.From, d.To)
	}
	switch {
	case d.Node != "" && d.To == ServiceStopping.String() && d.From != d.To: // It stops on its owner.
		b.WriteString(" to move to " + d.Node)
	case d.Node != "":
		b.WriteString(" on " + d.Node)
	}
	fmt.Fprintf(b, ": %s\n", d.Why)
	for _, c := range d.Candidates {
		fmt.Fprintf(b, "        %s\n", c.sentence(d.Candidates))
	}
}

// Verdict returns the Promise in sentences, with all its gaps, or nil if there is none.
func (p *Plan) Verdict() (lines []string) {
	a := p.Promise
	if a == nil {
		return nil
	}
	lines = []string{"The cluster " + a.Clause() + "."}
	for _, gap := range a.Gaps[min(1, len(a.Gaps)):] { // Clause has named the first gap.
		lines = append(lines, "Also, "+strings.TrimSuffix(gap.Text+"; "+gap.Remedy, "; ")+".")
	}
	switch {
	case a.Suspended:
		return append(lines, "No node is fenced, and no service moves or stops, until maintenance mode ends.")
	case a.Survivors == nil:
		return append(lines, "The cluster loses quorum, and all services stop.")
	case a.Gap(whatif.OfFencing) != nil:
		return append(lines, "No service moves until the lost nodes are known to be off.")
	}
	for _, f := range a.Fencings {
		lines = append(lines, fmt.Sprintf("%s is fenced by its method %s (%s).", f.Node, f.Method, f.Agent))
	}
	return lines
}

// Failure says why the request would fail. It is "" if that would succeed, or if the event is not a request.
func (p *Plan) Failure() string {
	switch p.Result {
	case "", ResultOK.String(), ResultAlreadyRunning.String():
		return ""
	case ResultRestored.String():
		return cmp.Or(p.Reason, "no other node can take the service")
	}
	return cmp.Or(p.Reason, p.Result)
}

// Text returns the output of "haobox plan".
func (p *Plan) Text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "If %s:\n", p.Event)
	if why := p.Failure(); why != "" {
		fmt.Fprintf(&b, "  the request would fail: %s\n", why)
	} else if p.Result != "" {
		b.WriteString("  the request would succeed\n")
	}
	width := 0
	for _, g := range p.After {
		width = max(width, len(g.Name))
	}
	for i := range p.After {
		before := "new"
		for j := range p.Before {
			if p.Before[j].Name == p.After[i].Name {
				before = p.Before[j].where()
			}
		}
		fmt.Fprintf(&b, "  %-*s  %s  =>  %s\n", width, p.After[i].Name, before, p.After[i].where())
	}
	if len(p.After) == 0 {
		b.WriteString("  no service changes its place\n")
	}
	for _, x := range p.Others {
		if x.From == x.To { // A restart in place changes neither state nor node, so After does not have it.
			fmt.Fprintf(&b, "  %v\n", x)
		}
	}
	if lines := p.Verdict(); lines != nil {
		fmt.Fprintf(&b, "\n%s\n", strings.Join(lines, "\n"))
	}
	if p.Promise != nil && p.Promise.Caution != "" {
		fmt.Fprintf(&b, "Warning: %s.\n", p.Promise.Caution)
	}
	if len(p.Decisions) > 0 {
		b.WriteString("\nThe decisions:\n")
	}
	for i := range p.Decisions {
		d := &p.Decisions[i]
		cause := d.Cause
		if d.Requested() {
			cause = "of this request"
		}
		fmt.Fprintf(&b, "\n  %s, because %s\n", d.Service, cause)
		d.write(&b)
	}
	fmt.Fprintf(&b, "\nAssumed: %s. Nothing was done.\n", p.Assumed)
	return b.String()
}
