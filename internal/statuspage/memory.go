// This file remembers problems from one page to the next. A page is the status of the cluster at one moment, which
// Judge makes of the Facts that a node has gathered. The memory gives each problem the time at which it began, and
// decides when an alert says that it has begun or ended.
//
// A problem can vanish from a page without having ended. If node A reports a missing secret and then goes offline,
// nobody reports the secret any longer. Such a problem is "out of sight". No alert announces its end, and if an alert
// has announced its beginning, the page keeps it as a stale problem.

package statuspage

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

// AlertDelay is how long a problem must need a person before an alert says so, and how long it must be over before
// another says that. Our choice: longer than the restart of a daemon takes.
const AlertDelay = 15 * time.Second

// Remembered is what rgmanager keeps of a problem. Kind and Object identify it.
type Remembered struct {
	Kind   finding.Kind `json:"kind"`
	Object string       `json:"object,omitempty"`
	// Since is when this node first saw the problem. It is zero once the problem is over.
	Since time.Time `json:"since,omitzero"`
	// AlertedText is the problem's text at the time of the alert that it began. It is "" before that alert, and after
	// the alert that it ended.
	AlertedText string `json:"alerted_text,omitempty"`
	// OutdatedSince is since when an alert is owed: AlertedText no longer fits the problem. It is zero while it fits.
	OutdatedSince time.Time `json:"outdated_since,omitzero"`
}

// identity is what makes a problem the same on two pages.
type identity struct {
	kind   finding.Kind
	object string
}

// Memory is what a node remembers between two pages. It reads no clock and does no I/O.
type Memory []Remembered

// since returns when a problem was first seen, or the zero time.
func (m Memory) since(x finding.Finding) time.Time {
	if i := slices.IndexFunc(m, func(r Remembered) bool { return r.Kind == x.Kind && r.Object == x.Object }); i >= 0 {
		return m[i].Since
	}
	return time.Time{}
}

// date gives the problems that do not know their beginning the time at which they were first seen.
func (m Memory) date(all []finding.Finding) {
	since := make(map[identity]time.Time, len(m))
	for _, r := range m {
		since[identity{r.Kind, r.Object}] = r.Since
	}
	for i, x := range all {
		if x.Since.IsZero() {
			all[i].Since = since[identity{x.Kind, x.Object}]
		}
	}
}

// Step takes the page that Judge has made of f, and sets the missing Since of its problems. It returns the new memory,
// and the events for problems that have begun or ended.
//
// Every node does this, but normally only the one with Status.SendsAlerts sends the alerts. If that node fails, the
// next one knows which alerts were sent. It can report the end of a problem without repeating its beginning.
func (m Memory) Step(f Facts, p *Page) (next Memory, events []api.Event) {
	present := map[identity]finding.Finding{}
	known := map[identity]bool{}
	next = slices.Clone(m)
	for _, r := range m {
		known[identity{r.Kind, r.Object}] = true
	}
	// The page lists the worst problems first. Going backwards, the worse of two with one identity is kept.
	for _, problem := range slices.Backward(p.Problems) {
		id := identity{problem.Kind, problem.Object}
		present[id] = problem
		if !known[id] {
			known[id] = true
			next = append(next, Remembered{Kind: problem.Kind, Object: problem.Object})
		}
	}
	// A node without quorum raises no alerts, because another part of the cluster may be doing so. While fenced does
	// not answer, no problem counts as ended, because the page lacks the problems that fenced knows of.
	mayAlert, fencedAnswers := p.Quorate && p.Complete, f.Fenced == nil
	hidden := p.outOfSight(f)
	for i := range next {
		r := &next[i]
		problem, onPage := present[identity{r.Kind, r.Object}]
		if onPage && r.Since.IsZero() {
			r.Since = f.Now
		}
		alerted := r.AlertedText != ""
		onlyOutOfSight := !onPage && hidden(*r)
		// An unhealthy service is a problem of its own, so the failures during its recovery get no second alert.
		knownUnhealthy := known[identity{KindUnhealthy, r.Object}]
		partOfRecovery := onPage && r.Kind == KindServiceFailing && !alerted && knownUnhealthy
		if onlyOutOfSight || partOfRecovery {
			r.OutdatedSince = time.Time{}
			continue
		}
		if !onPage && p.Complete { // An incomplete page may lack nodes and services, and so their problems.
			r.Since = time.Time{}
		}
		wantsAlert := onPage && r.deservesAlert(problem)
		endIsUncertain := !wantsAlert && !fencedAnswers
		// An alert is sent only when wantsAlert and alerted have differed for AlertDelay without a break.
		switch {
		case wantsAlert == alerted, !mayAlert, endIsUncertain: // No alert is owed, or none may be sent.
			r.OutdatedSince = time.Time{}
		case r.OutdatedSince.IsZero(): // The delay begins.
			r.OutdatedSince = f.Now
		case f.Now.Sub(r.OutdatedSince).Abs() >= AlertDelay: // The delay is over, or the clock was set back.
			e := r.flip(wantsAlert, problem)
			e.Time = f.Now
			e.Reporter = f.Status.SendsAlerts || visibleOnlyLocally(r.Kind)
			events = append(events, e)
		}
	}
	next = slices.DeleteFunc(next, func(r Remembered) bool { return r.Since.IsZero() && r.AlertedText == "" })
	next.date(p.Problems)
	return next, events
}

// deservesAlert reports whether x, the present form of the remembered problem, is a reason for an open alert.
func (r *Remembered) deservesAlert(x finding.Finding) bool {
	// A problem that becomes less urgent, as on a node that is put on standby, has not ended.
	stillBusy := x.Level == finding.Warning && r.AlertedText != ""
	urgent := x.Level == finding.Bad || stillBusy
	return urgent && !HasOwnAlert(x.Kind)
}

// flip notes that x has begun, or that the remembered problem has ended, and returns the event for that.
func (r *Remembered) flip(began bool, x finding.Finding) api.Event {
	r.OutdatedSince = time.Time{}
	if began {
		r.AlertedText = x.Text
		return api.Event{Kind: api.EventProblemBegan, Problem: &x}
	}
	ended := finding.Finding{Kind: r.Kind, Object: r.Object, Text: r.AlertedText}
	r.AlertedText = ""
	return api.Event{Kind: api.EventProblemEnded, Problem: &ended}
}

// keepStale adds the problems that an alert has told of, and that are missing only because they are out of sight.
func (p *Page) keepStale(f Facts) {
	if !slices.ContainsFunc(f.Memory, func(r Remembered) bool { return r.AlertedText != "" }) {
		return
	}
	hidden, listed := p.outOfSight(f), map[identity]bool{}
	for _, x := range p.Problems {
		listed[identity{x.Kind, x.Object}] = true
	}
	for _, r := range f.Memory {
		open := r.AlertedText != "" && !r.Since.IsZero()
		missing := open && !listed[identity{r.Kind, r.Object}]
		if missing && hidden(r) {
			p.add(finding.Finding{
				Level: finding.Bad, Kind: r.Kind, Object: r.Object, Stale: true,
				Text: "not known to have ended: " + r.AlertedText,
			})
		}
	}
}

// outOfSight returns a function that reports whether a problem would be missing from the page even if its cause
// lasted.
func (p *Page) outOfSight(f Facts) func(Remembered) bool {
	unproven, unfenced, silent := p.unproven(f), map[string]bool{}, map[string]bool{}
	anyOffline, anyBad := false, false
	for _, x := range p.Problems {
		if x.Stale {
			continue
		}
		unfenced[x.Object] = unfenced[x.Object] || x.Kind == KindNodeUnfenced
		anyOffline = anyOffline || x.Kind == KindNodeOffline
		anyBad = anyBad || x.Level == finding.Bad
		silent[x.Object] = silent[x.Object] || slices.Contains(silencing, x.Kind)
	}
	return func(r Remembered) bool {
		i := slices.IndexFunc(p.Nodes, func(n Node) bool { return n.Name == r.Object })
		aboutNode := i >= 0
		switch {
		case r.Kind == KindDrillFailed: // Its result is recorded.
			return false
		case r.Kind == KindFencingBroken || r.Kind == KindFencingMissing: // Other nodes see these.
			return unfenced[r.Object]
		case slices.Contains([]finding.Kind{KindLinkDown, KindLinkLossy, KindLinkMTU}, r.Kind):
			// The link may lead to the node that is offline.
			return anyOffline
		case r.Kind == KindNoRedundancy && aboutNode:
			// This problem is left out while there is a worse one, or an obstacle to any recovery. It has surely ended
			// only if the cluster can now lose the node.
			if slices.Contains(p.CanLose, r.Object) {
				return false
			}
			return anyBad || f.obstacle() != ""
		case aboutNode && slices.Contains(silencing, r.Kind):
			// The daemons of a node are judged only while it is online.
			return p.Nodes[i].State != "online"
		}
		// Any other problem is hidden if its node cannot report, or if its service is not known to serve.
		return silent[r.Object] || unproven[r.Object]
	}
}

// silencing are the kinds of problems that keep a node from reporting its other ones.
var silencing = []finding.Kind{KindNodeOffline, KindRGManagerDown, KindFencedDown, KindDaemonHangs, KindNoReport}

// unproven returns the names of the services and instances that should serve, and are not known to.
func (p *Page) unproven(f Facts) map[string]bool {
	names := map[string]bool{}
	inMaintenance := f.Status != nil && !f.Status.MaintenanceUntil.IsZero()
	note := func(name, state string, flags []string, s Serving) {
		unchecked := inMaintenance || slices.Contains(flags, "frozen")
		serves := state == api.ServiceStarted.String() && !s.InDoubt() && !unchecked
		if !serves && state != api.ServiceDisabled.String() {
			names[name] = true
		}
	}
	for _, g := range p.Services {
		note(g.Name, g.State, g.Flags, g.Health)
		for _, c := range g.Instances {
			if !c.Unneeded {
				note(c.Name, c.State, c.Flags, c.Health)
			}
		}
	}
	return names
}
