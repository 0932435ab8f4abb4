// This file makes the sentence with which "haobox why SERVICE" begins, such as "web is running on n2 because it failed
// on n1". It finds the Decision in the history that has led to the present state, and words its Origin.

package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
)

// Requested reports whether the decision is what an administrator has asked for.
func (d Decision) Requested() bool { return d.Origin.Cause == CauseRequest }

// Heading returns the cause for people, with the request that is behind it.
func (d Decision) Heading() string { return d.Origin.Describe(cmp.Or(d.Cause, d.Why)) }

// Describe returns the cause whose text is given, with the request that is behind it. A request has the verb of
// "haobox service", such as "move".
func (o Origin) Describe(text string) string {
	switch {
	case o.stopsForOperation():
		return o.By
	case o.isStandbyRequest():
		return o.Asked(o.Node)
	case o.Cause == CauseRequest:
		return RequestText(Action(o.Action.Verb()), o.By)
	case o.Cause == CauseFailback:
		return "failback to " + o.Node
	case o.indirect():
		return text + "; " + o.Asked(o.Node)
	}
	return text
}

// stopsForOperation reports whether a long operation has asked for a stop. By then has its title, which says it all:
// "the stop of the cluster (started by root on n1)".
func (o Origin) stopsForOperation() bool {
	return o.Cause == CauseRequest && o.Operation != "" && o.Action == ActionUserStop
}

// isStandbyRequest reports whether the request behind the cause says the same as that cause, and who has asked too.
func (o Origin) isStandbyRequest() bool {
	return o.Cause == CauseStandby && o.Action == ActionStandby ||
		o.Cause == CauseStandbyEnded && o.Action == ActionEndStandby
}

// indirect reports whether a person has brought the cause about, by a request that was not about the service.
func (o Origin) indirect() bool {
	return slices.Contains([]Action{
		ActionConfigure, ActionStop, ActionReboot, ActionFence, ActionConfirmOff, ActionStandby, ActionEndStandby,
		ActionKill,
	}, o.Action)
}

// Continues reports whether the decision ends the start that the one before it has begun. It then has the same request
// behind it, although the node that was fenced may be back by now.
func (d Decision) Continues(before Decision) bool {
	sameCause := d.Origin.Cause == before.Origin.Cause && d.Origin.Node == before.Origin.Node
	return sameCause && d.From == ServiceStarting.String() && before.To == d.From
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
	if request, found := w.disabling(); found {
		return request, before
	}
	changes := slices.DeleteFunc(slices.Clone(w.Decisions), func(d Decision) bool { return d.From == d.To })
	if len(changes) == 0 {
		return d, before
	}
	last := len(changes) - 1
	d = changes[last]
	if !d.leadsTo(&w.Service) {
		return Decision{}, before
	}
	for _, x := range changes[:last] {
		// One start can have two decisions, "stopped -> starting" and "starting -> started". If d is the second, the
		// first is not an earlier start.
		sameStart := x.Origin == d.Origin && x.To == d.From && x.Node == d.Node
		if x.places() && !sameStart {
			before = x
		}
	}
	// A failback has two decisions, a stop and a start. Only the first says why the service has moved.
	if stop := changes[max(last-1, 0)]; d.Origin.Cause == CauseFailback && stop.Origin == d.Origin {
		d.Why = stop.Why
	}
	return d, before
}

// disabling returns the request that keeps a service disabled. It outlasts the restarts of the cluster, and is the
// cause also if the service was not running when it came.
func (w *Why) disabling() (request Decision, found bool) {
	if w.Service.State != ServiceDisabled {
		return request, false
	}
	for _, d := range slices.Backward(w.Decisions) {
		switch {
		case d.places(), d.Requested() && d.Origin.Action == ActionEnable:
			return request, false
		case d.Requested() && d.Origin.Action == ActionDisable:
			d.To = ServiceDisabled.String()
			return d, true
		}
	}
	return request, false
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
	if d.To == "" {
		return state + "."
	}
	return state + " because " + strings.TrimSuffix(d.reason(before.Node), ".") + "."
}

// reason returns the cause as a clause that can follow "because". from is the node that had the service before, or "".
func (d Decision) reason(from string) string {
	o := d.Origin
	switch {
	case d.To == ServiceFailed.String(), d.hasOwnReason():
		return withSubject(d.Why)
	case o.stopsForOperation():
		return "of " + o.By
	case o.isStandbyRequest():
		return o.Asked(o.Node)
	case o.Cause == CauseRequest:
		return d.requestClause(from)
	case o.Service == d.Service:
		return strings.ReplaceAll(d.ownEvent(from), "service:", "")
	}
	return strings.ReplaceAll(withSubject(d.Cause), "service:", "")
}

// hasOwnReason reports whether the cause only says when the cluster has looked at the service. Why then says more.
func (d Decision) hasOwnReason() bool {
	switch d.Origin.Cause {
	case "", CauseSetting, CauseFailback:
		return true
	case CauseNodeJoined, CauseNodeReady, CauseStandbyEnded, CauseMaintenanceEnded, CauseConfigured, CauseRetry,
		CauseStarted:
		return !d.places() // Such news can let a service start, but it never keeps one down.
	}
	return false
}

func (d Decision) requestClause(from string) string {
	o := d.Origin
	stopped := d.To == ServiceStopped.String() || d.To == ServiceDisabled.String()
	switch {
	case d.places() && d.Node != from && (o.Action == ActionRelocate || o.Action == ActionMigrate):
		return "it was moved there by " + o.By
	case d.places() && (o.Action == ActionEnable || o.Action == ActionStart):
		return "it was started by " + o.By
	case d.places() && o.Action == ActionRestart:
		return "it was restarted by " + o.By
	case stopped && (o.Action == ActionDisable || o.Action == ActionUserStop):
		return "it was stopped by " + o.By
	}
	return "of the " + d.Heading()
}

// ownEvent returns a cause that is about the service itself as a clause. from is as for reason.
func (d Decision) ownEvent(from string) string {
	o, detail := d.Origin, ""
	if o.Detail != "" {
		detail = ": " + o.Detail
	}
	switch o.Cause {
	case CauseCheckFailed:
		if d.places() && d.Node == from {
			return "it was restarted after a failure" + detail
		}
		return "it failed on " + o.Node + detail
	case CauseStartFailed:
		return "it failed to start on " + o.Node + detail
	case CauseUnhealthy:
		return "it failed its health check on " + o.Node + detail
	case CauseKeepsFailing:
		return "it has failed too often in a row on " + o.Node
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
		if d.Origin.Action == ActionFreeze && w.Service.Flags&FlagFrozen != 0 {
			who = d.Origin.By
		}
	}
	return who
}

// Complete lets origin add who has asked to each decision, and sets Trigger.
func (w *Why) Complete(origin func(Origin, time.Time) Origin) {
	var before Decision
	for i, d := range w.Decisions {
		w.Decisions[i].Origin = origin(d.Origin, d.Time)
		if d.Continues(before) {
			w.Decisions[i].Origin = w.Decisions[i-1].Origin
		}
		before = d
	}
	if d, _ := w.decisive(); d.Origin.indirect() && !d.hasOwnReason() {
		w.Trigger = d.Origin.Asked(d.Origin.Node)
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
