// This file makes the sentence with which "haobox why SERVICE" begins, such as "web is running on n2 because it failed
// on n1". It finds the Decision in the history that has led to the present state, and rewords its Cause. A Cause is
// plain text that rgmanager has written, so the code here recognizes it by its wording.
//
// In a Decision, Cause is the event that called for it, and Why is the reason for what was decided. From and To are
// the states of the service, not nodes.

package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
)

// RequestReach is how long before an event a request may be, and still count as its reason. Our choice: the services
// of a node that leaves may take minutes to stop.
const RequestReach = 15 * time.Minute

// requestedBy separates the two parts of a RequestCause.
const requestedBy = " requested by "

// RequestCause returns the Cause of the decisions that an administrator has asked for. Its form is protocol, because
// the Cause is replicated and kept in the history.
func RequestCause(action, by string) string { return action + requestedBy + by }

// ConfigCause is the format of the Cause for a new version of the configuration.
const ConfigCause = "configuration %d was applied"

// ValidatedCause returns the Cause of a move that the cluster has chosen, once the next node has passed its check.
func ValidatedCause(node string) string { return "node " + node + " can run it" }

// Request returns the arguments of RequestCause. Both are empty if nobody has asked for the decision.
func (d Decision) Request() (action, by string) {
	action, by, is := strings.Cut(d.Cause, requestedBy)
	if !is || strings.Contains(action, ":") { // The words of an agent come after a colon.
		return "", ""
	}
	return action, by
}

// Requested reports whether an administrator has asked for the decision.
func (d Decision) Requested() bool {
	action, _ := d.Request()
	return action != ""
}

// commandVerb returns the verb of "haobox service" for the name that a request has in the history.
func commandVerb(action string) string {
	verbs := map[string]string{
		"enable": "start", "disable": "stop", "user stop": "stop", "relocate": "move", "unfreeze": "thaw",
	}
	return cmp.Or(verbs[action], action)
}

// InCommandVerbs returns the decision for display: its request has the verb of "haobox service", such as "move".
func (d Decision) InCommandVerbs() Decision {
	if action, by := d.Request(); action != "" {
		d.Cause = RequestCause(commandVerb(action), by)
		d.Why = strings.Replace(d.Why, "asked to "+action, "asked to "+commandVerb(action), 1)
	}
	return d
}

// places reports whether the decision gives the service to a node.
func (d Decision) places() bool {
	if d.From == d.To || d.Node == "" {
		return false
	}
	return d.To == ServiceStarting.String() || d.To == ServiceStarted.String()
}

// leadsTo reports whether the service is in the state that the decision has given it.
func (d Decision) leadsTo(service *Service) bool {
	if service.State.Running() {
		return d.places() && d.Node == service.OwnerName
	}
	return d.To == service.State.String()
}

// decisive returns the decision d that has led to the present state, and the last start before it, which says where
// the service ran earlier. It returns zero values for those that the history lacks.
func (w *Why) decisive() (d, before Decision) {
	changes := slices.DeleteFunc(slices.Clone(w.Decisions), func(d Decision) bool { return d.From == d.To })
	if len(changes) == 0 {
		return d, before
	}
	d = changes[len(changes)-1]
	if !d.leadsTo(&w.Service) {
		return Decision{}, before
	}
	for _, x := range changes[:len(changes)-1] {
		// One start can have two decisions, "stopped -> starting" and "starting -> started". If d is the second, the
		// first is not an earlier start.
		sameStart := x.Cause == d.Cause && x.To == d.From && x.Node == d.Node
		if x.places() && !sameStart {
			before = x
		}
	}
	// A move that the cluster has chosen has two decisions, a stop and a start, both with the Cause "node n2 can run
	// it". That does not say why the service has moved, so the Why of the stop takes its place.
	stop := changes[max(len(changes)-2, 0)]
	if d.Cause == ValidatedCause(d.Node) && stop.Cause == d.Cause {
		d.Cause = stop.Why
	}
	return d, before
}

// Summary says in one sentence what state the service is in, and why.
func (w *Why) Summary() string {
	service, name := &w.Service, strings.TrimPrefix(w.Service.Name, "service:")
	if w.Error != "" {
		return fmt.Sprintf("The current state of %s is not known: %s.", name, w.Error)
	}
	state := name + " is " + service.where()
	if service.Wait.Text != "" {
		return state + ": " + withSubject(service.Wait.Text) + "."
	}
	if service.State == ServiceStarted {
		state = name + " is running" + strings.TrimPrefix(service.where(), service.State.String())
	}
	verdict, why := service.Health.Verdict()
	if verdict == HealthFailing && service.State == ServiceStarted {
		return strings.TrimSuffix(state+", but is not serving: "+why, ": ") + "."
	}
	d, before := w.decisive()
	if d.Cause == "" {
		return state + "."
	}
	return state + " because " + strings.TrimSuffix(d.reason(before.Node), ".") + "."
}

// reason returns the Cause as a clause that can follow "because". from is the node that had the service before, or "".
func (d Decision) reason(from string) string {
	action, by := d.Request()
	stopped := d.To == ServiceStopped.String() || d.To == ServiceDisabled.String()
	moved := d.places() && d.Node != from
	askedToMove := action == "relocate" || action == "migrate"
	askedToStart := action == "enable" || action == "start"
	askedToStop := action == "disable" || action == "user stop"
	switch {
	case d.To == ServiceFailed.String():
		return withSubject(d.Why)
	case action == "":
		return strings.ReplaceAll(d.event(from), "service:", "")
	case moved && askedToMove:
		return "it was moved there by " + by
	case d.places() && askedToStart:
		return "it was started by " + by
	case d.places() && action == "restart":
		return "it was restarted by " + by
	case stopped && askedToStop:
		return "it was stopped by " + by
	}
	return "of the " + d.InCommandVerbs().Cause
}

// event returns a Cause that is not a request as a clause. from is as for reason.
func (d Decision) event(from string) string {
	if detail, is := strings.CutPrefix(d.Cause, "status check of "+d.Service+" failed"); is {
		switch {
		case d.places() && d.Node == from:
			return "it was restarted after a failure" + detail
		case from == "":
			return "it failed" + detail
		}
		return "it failed on " + from + detail
	}
	if rest, is := strings.CutPrefix(d.Cause, "start of "+d.Service+" on "); is {
		return "it failed to start on " + strings.Replace(rest, " failed", "", 1)
	}
	// "SERVICE started" is the Cause for starting what depends on a service. It explains nothing about that service,
	// so it is not reworded.
	if rest, is := strings.CutPrefix(d.Cause, d.Service+" "); is && rest != "started" {
		return "it " + rest
	}
	return withSubject(d.Cause)
}

// withSubject turns a phrase that begins with a verb into a clause.
func withSubject(text string) string {
	switch first, _, _ := strings.Cut(text, " "); first {
	case "is", "was", "has", "does", "could", "waits", "needs", "lacks", "runs":
		return "it " + text
	case "waiting":
		return "it is " + text
	}
	return text
}

// frozenBy returns who has frozen the service, or "".
func (w *Why) frozenBy() (who string) {
	for _, d := range w.Decisions {
		if action, by := d.Request(); action == "freeze" && w.Service.Flags&FlagFrozen != 0 {
			who = by
		}
	}
	return who
}

// FindTrigger sets Trigger to what a person did to bring about the present state indirectly: a change of the
// configuration, or a request on the node that ran the service. events are those of fenced, ordered by time, and the
// last one that fits counts.
func (w *Why) FindTrigger(events []Event) {
	d, before := w.decisive()
	if d.Cause == "" || d.Requested() {
		return
	}
	for _, e := range events {
		// The time of a decision may be cut to a second.
		shortlyBefore := e.Time.After(before.Time) && e.Time.Before(d.Time.Add(time.Second)) &&
			d.Time.Sub(e.Time) < RequestReach
		configuredByPerson := e.Kind == EventConfigured && e.By != ""
		concernsService := e.Node == before.Node && cmp.Or(e.Service, d.Service) == d.Service
		requestedForIt := e.Kind == EventRequested && concernsService
		switch {
		case configuredByPerson && strings.HasPrefix(d.Cause, fmt.Sprintf(ConfigCause, e.Version)):
			w.Trigger = strings.TrimSuffix(e.By+" on "+e.Node, " on ") + " changed the configuration"
			if e.Detail != "" {
				w.Trigger += " (" + e.Detail + ")"
			}
		case requestedForIt && shortlyBefore:
			w.Trigger = e.RequestText(e.Node)
		}
	}
}

// These are the verdicts on the nodes that had nothing against them.
const (
	VerdictChosen     = "chosen"
	VerdictNextChoice = "next choice"
)

// These are values of Candidate.Score.
const (
	scoreOutsideDomain = 1
	scoreInDomain      = 2
)

// sentence says why the node was chosen, or why not. Without a failover domain, all candidates have the best score.
func (c Candidate) sentence(all []Candidate) string {
	merits := "suitable"
	switch {
	case c.Score == scoreOutsideDomain:
		merits = "outside the failover domain"
	case c.Score == scoreInDomain:
		merits = "in the failover domain"
	case slices.ContainsFunc(all, func(x Candidate) bool { return x.Score > 0 && x.Score < c.Score }):
		merits = "preferred"
	}
	if c.Running == 0 {
		merits += ", and idle"
	} else {
		merits += ", and runs " + phrase.Count(c.Running, "service")
	}
	switch c.Verdict {
	case VerdictChosen:
		return c.Node + " is chosen: it is " + merits + "."
	case VerdictNextChoice:
		return c.Node + " is the next choice: it is " + merits + "."
	}
	return c.Node + " is not chosen: " + withSubject(c.Verdict) + "."
}
