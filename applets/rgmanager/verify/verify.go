// Package verify decides whether a service has come through a start, a move or a change. No other code does, so that
// all commands agree. It reads no clock and does no I/O: the caller passes one status after the other.
//
//	var w verify.Watch
//	terms := verify.Since(before)
//	v := w.Judge(now, st, verify.Subject{Service: st.Service(before.Name), Terms: terms})[0]
package verify

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
)

// To come through means to run and to serve clients, on the Terms that the caller sets. The services that are judged
// together are the subjects. The zero Verdict is a pass.
//
// A service is up when its resources have started, whatever its health is. The methods Busy, Unproven and Unhealthy of
// api.Service each return a phrase that describes that condition, or "" if it does not hold.

// Forever is a limit of Terms that is never reached.
const Forever = time.Duration(math.MaxInt64)

// Terms say how a service was before, and how long it gets. With the zero value, all of it must run and serve as soon
// as the cluster has finished with it.
type Terms struct {
	// Failures are those that were counted before. HasFailed compares the present ones with them.
	Failures api.Failures
	// Unhealthy says that it did not serve before, so that neither its health nor its recovery is held against it.
	Unhealthy bool
	// Unreached says that other nodes need not reach it.
	Unreached bool
	// Partial says that it may run without some of its subtrees.
	Partial bool

	// Strict says that its first failure counts, even if the cluster recovers it.
	Strict bool
	// Steady says that it counts as failed once it keeps failing after its recoveries, although the cluster keeps
	// trying.
	Steady bool
	// DownLimit is how long it may be down while the cluster works on none of the subjects.
	DownLimit time.Duration
	// Patience is how long its health check may fail. That time does not run while a subject is being worked on, or
	// one without Patience is still starting, because that subject may be a backend of this service.
	Patience time.Duration
	// Grace is how long a recovery for its health may take. With 0, that is left to rgmanager.
	Grace time.Duration
	// ErrorLimit is how long it may answer with errors after a start. With 0, it gets the grace period of its check.
	ErrorLimit time.Duration
	// Hold is how long it must serve on one node.
	Hold time.Duration
	// Doubted says that a client of the caller is not being served. Hold then begins again.
	Doubted bool
}

// Since returns the terms on which a service must be no worse than it was. before may be nil.
func Since(before *api.Service) Terms {
	if before == nil {
		return Terms{}
	}
	h := before.Health
	return Terms{
		Failures: before.Failures, Unreached: h.Peer == api.HealthFailing, Partial: before.Flags&api.FlagPartial != 0,
		Unhealthy: h.State == api.HealthFailing || h.Recovering || before.DownAfterFailure(),
	}
}

// HasFailed reports whether the service has had a failure after those in t.Failures. It compares the times of the last
// failure if the terms have one, and otherwise the counts.
func (t Terms) HasFailed(s *api.Service) bool {
	if t.Failures.Last.IsZero() {
		return s.Failures.Count > t.Failures.Count
	}
	return !s.Failures.Last.IsZero() && !s.Failures.FailedAt().Equal(t.Failures.FailedAt())
}

// State is the kind of a verdict.
type State uint8

// These are the states. Those from Down on are failures, and those between Passed and Down are not decided yet.
const (
	// Passed means that the service has come through.
	Passed State = iota
	// Busy means that the cluster is working on it, or on something that it needs.
	Busy
	// Unproven means that it is up, and has yet to show that it serves.
	Unproven
	// Holding means that it serves, but not yet for Terms.Hold.
	Holding
	// Idle means that it is not running as a whole, but not yet for Terms.DownLimit.
	Idle
	// Down means that it is not running, or that a part of it is not.
	Down
	// Unhealthy means that it is up, and does not serve.
	Unhealthy
	// Faulted means that it has failed under Terms.Strict or Terms.Steady, whatever its state is now.
	Faulted
)

// Verdict is what is known about one service.
type Verdict struct {
	State State
	// Name is the short name of the service.
	Name string
	// Text follows Name in a sentence, such as "is failing its health check on n1: HTTP 503". It is "" after a pass.
	Text string
	// Cause says why the service has failed, and can stand alone. It is "" unless it has failed or is idle.
	Cause string
	// Elsewhere is like Text, about the last trouble that the service has had on another node. It may be "".
	Elsewhere string
}

// Failed reports whether the service has not come through.
func (v Verdict) Failed() bool { return v.State >= Down }

// Pending reports whether that is not decided yet.
func (v Verdict) Pending() bool { return v.State != Passed && !v.Failed() }

// String returns the name and the text.
func (v Verdict) String() string { return v.Name + " " + v.Text }

// Err returns nil after a pass, and otherwise String as an error.
func (v Verdict) Err() error {
	if v.State == Passed {
		return nil
	}
	return errors.New(v.String())
}

// Subject is a service to be judged.
type Subject struct {
	// Service is its present status, or the summary of a clone's instances. It must not be nil.
	Service *api.Service
	Terms
}

// Watch judges one status after the other. The zero value is ready to use.
type Watch struct{ seen map[string]*history }

// history is what a Watch remembers of a service. A time says since when something has been so without a break.
type history struct {
	owner string
	// These say since when it has been down, has failed its health check, has answered with errors, and has served.
	down, failing, rejected, healthySince time.Time
	// series is when the present health state began, in cluster time. If that changes, rejected begins again.
	series time.Time
	// held says that the service has served for its Terms.Hold on owner.
	held bool
	// trouble describes the last fault of its health on owner, and elsewhere is Verdict.Elsewhere.
	trouble, elsewhere string
}

// Check judges one status of one service, on the zero Terms.
func Check(s *api.Service) Verdict { return CheckOn(Terms{}, s) }

// CheckOn is Check on other terms. No time passes for it.
func CheckOn(t Terms, s *api.Service) Verdict {
	return new(Watch).Judge(time.Unix(0, 0), new(api.Status), Subject{s, t})[0]
}

// AllServe returns the error of the first service or instance that is started or starting, and has not passed.
func AllServe(st *api.Status) error {
	for _, s := range st.Services {
		if v := CheckOn(Terms{Partial: true}, &s); s.State.Running() && v.State != Passed {
			return v.Err()
		}
	}
	return nil
}

// Trust waives Terms.Hold for all services, for as long as each keeps serving on its present node.
func (w *Watch) Trust(st *api.Status) {
	for _, s := range st.Services {
		w.updateHistory(&s).held = true
	}
}

// Forget begins the limits of a service again, because the caller has just done something for it.
func (w *Watch) Forget(service string) { delete(w.seen, service) }

// Judge returns a verdict for each subject. st is the status that they are taken from.
func (w *Watch) Judge(now time.Time, st *api.Status, subjects ...Subject) []Verdict {
	m := moment{now: now}
	m.anyBusy = slices.ContainsFunc(st.Services, func(s api.Service) bool { return s.Busy() != "" })
	for _, subject := range subjects {
		m.working = m.working || m.busy(subject.Service) != ""
		if subject.Patience == 0 && subject.Service.Health.State == api.HealthPending {
			m.starting = true
		}
	}
	all := make([]Verdict, len(subjects))
	for i, subject := range subjects {
		h := w.updateHistory(subject.Service)
		all[i] = m.advance(subject.Terms, *subject.Service, h)
		all[i].Name, all[i].Elsewhere = strings.TrimPrefix(subject.Service.Name, "service:"), h.elsewhere
	}
	return all
}

// updateHistory returns the history of a service, and begins a new one if the owner has changed. It records the
// present trouble of the service there, because the status loses that with the next start.
func (w *Watch) updateHistory(s *api.Service) *history {
	if w.seen == nil {
		w.seen = map[string]*history{}
	}
	h := cmp.Or(w.seen[s.Name], new(history))
	w.seen[s.Name] = h
	if h.owner != s.OwnerName {
		*h = history{owner: s.OwnerName, failing: h.failing, elsewhere: cmp.Or(h.trouble, h.elsewhere)}
	}
	failed := !s.Up() && s.Reason != ""
	switch {
	case s.Unhealthy() != "":
		h.trouble = s.Unhealthy()
	case s.Up() && s.Health.Text != "":
		h.trouble = "did not pass its health check on " + s.OwnerName + ": " + s.Health.Text
	case failed && h.trouble == "":
		h.elsewhere = "failed: " + s.Reason // The reason names its node.
	}
	return h
}

// moment is what is true of all subjects at one time.
type moment struct {
	now time.Time
	// anyBusy says that the cluster is working on any service, and working that one of those is a subject.
	anyBusy, working bool
	// starting says that the health of a subject without patience is pending.
	starting bool
}

// track returns for how long a condition has held without a break. It keeps the beginning in since, and resets that
// when the condition does not hold. So it must be called for each status.
func (m moment) track(since *time.Time, holds bool) time.Duration {
	if !holds {
		*since = time.Time{}
		return 0
	}
	*since = cmp.Or(*since, m.now)
	return m.now.Sub(*since)
}

// busy says what the cluster is doing for a service, apart from checking its health, or returns "".
func (m moment) busy(s *api.Service) string {
	needsOthers := []api.Obstacle{api.WaitForDependency, api.WaitForCondition, api.WaitForInstance}
	waitsForBusyOne := m.anyBusy && slices.Contains(needsOthers, s.Wait.For)
	switch {
	case s.Wait.For == api.WaitForHealth:
		return ""
	case s.Busy() == "" && waitsForBusyOne:
		return "is stopped: " + s.Wait.Text
	}
	return s.Busy()
}

// excuse returns the status of a service without the faults that the terms do not hold against it.
func (t Terms) excuse(s api.Service) api.Service {
	if t.Unreached {
		s.Health.Peer = api.HealthUnknown
	}
	if t.Unhealthy && s.Up() {
		s.Health = api.ServiceHealth{}
		if s.Wait.For == api.WaitForHealth {
			s.State, s.Wait = api.ServiceStarted, api.Wait{}
		}
	}
	return s
}

// trackHold updates for how long a service has been serving, and sets h.held once that is Terms.Hold.
func (m moment) trackHold(t Terms, serves bool, h *history) {
	servedFor := m.track(&h.healthySince, serves)
	if t.Doubted && serves {
		h.healthySince, servedFor = m.now, 0
	}
	longEnough := h.held || servedFor >= t.Hold
	h.held = serves && longEnough
}

// advance updates the timers of one service in h, and returns the verdict on it.
func (m moment) advance(t Terms, s api.Service, h *history) Verdict {
	s = t.excuse(s)
	busy := m.busy(&s)
	hasNeededParts := t.Partial || s.Flags&api.FlagPartial == 0
	whole := s.Up() && hasNeededParts
	healthy := s.Unproven() == "" && s.Unhealthy() == ""
	serves := whole && busy == "" && healthy

	// Each timer must see each status, whatever the verdict is.
	unhealthy := m.trackHealth(t, &s, h)
	downFor := m.track(&h.down, !whole && !m.working)
	m.trackHold(t, serves, h)

	keepsFailing := t.Steady && s.Failures.Repeating && !serves
	failureCounts := t.Strict || keepsFailing

	switch {
	case unhealthy != "" && busy == "":
		return Verdict{State: Unhealthy, Text: unhealthy, Cause: "it " + unhealthy}
	case t.HasFailed(&s) && failureCounts:
		return faulted(&s, h)
	// The service was failing before, so the recovery that it is in now is not the caller's doing. It passes.
	case t.Unhealthy && t.HasFailed(&s):
		return Verdict{}
	case busy != "":
		return Verdict{State: Busy, Text: busy}
	case !whole:
		return down(&s, downFor >= t.DownLimit || s.State == api.ServiceFailed)
	case !serves:
		return Verdict{State: Unproven, Text: cmp.Or(s.Unhealthy(), s.Unproven())}
	case !h.held:
		return Verdict{State: Holding, Text: "must stay healthy on " + s.OwnerName + " for " + phrase.Duration(t.Hold)}
	}
	return Verdict{}
}

// trackHealth updates the timers of failing health in h. It says how the service has failed to serve for longer than
// its terms allow, or returns "".
func (m moment) trackHealth(t Terms, s *api.Service, h *history) string {
	pending := s.Health.State == api.HealthPending
	backendsStarting := m.working || m.starting
	waits := t.Patience > 0 && backendsStarting
	recovering := pending && s.Health.Recovering
	failing := s.Unhealthy() != "" || recovering
	failingFor := m.track(&h.failing, failing && !waits)
	if series := api.ClusterTime(s.Health.Since, s.ClockOffset); !h.series.Equal(series) {
		h.series, h.rejected = series, time.Time{}
	}
	rejectedFor := m.track(&h.rejected, pending && s.Health.Rejected)
	graceOver := t.Grace > 0 && failingFor >= t.Grace
	switch {
	case t.ErrorLimit > 0 && rejectedFor > t.ErrorLimit:
		return fmt.Sprintf(`has returned errors on %s for %v (%s; if it needs longer to start, run "haobox service `+
			`set %s --health-grace TIME")`,
			s.OwnerName, phrase.Duration(t.ErrorLimit), s.Health.Text, shell.Word(configured(s)))
	case !failing || failingFor < t.Patience:
		return ""
	case pending && graceOver:
		return strings.TrimSuffix("has not passed its health check again: "+s.Health.Text, ": ")
	}
	return s.Unhealthy()
}

// faulted returns the verdict on a service that has failed in the meantime. If the status no longer has the reason,
// the history may.
func faulted(s *api.Service, h *history) Verdict {
	if s.Reason != "" {
		return Verdict{State: Faulted, Text: "has failed: " + s.Reason, Cause: s.Reason}
	}
	text := cmp.Or(h.elsewhere, h.trouble, "has failed in the meantime")
	return Verdict{State: Faulted, Text: text + seeWhy(s), Cause: "it " + text}
}

// down returns the verdict on a service that is at rest, and is not running as a whole.
func down(s *api.Service, final bool) Verdict {
	v := Verdict{State: Idle, Text: "is " + s.State.String(), Cause: cmp.Or(s.Reason, s.Wait.Text)}
	if final {
		v.State = Down
	}
	if s.Up() {
		v.Text = "is running on " + s.OwnerName + " without " + cmp.Or(s.Missing, "a part that has failed")
	}
	if v.Cause == "" {
		v.Cause = `"haobox why ` + shell.Word(configured(s)) + `" has the reason`
		return v
	}
	v.Text += ": " + v.Cause
	return v
}

// configured returns the name by which commands know a service.
func configured(s *api.Service) string { return strings.TrimPrefix(s.ConfiguredName(), "service:") }

func seeWhy(s *api.Service) string {
	return ` ("haobox why ` + shell.Word(configured(s)) + `" has details)`
}
