// Package assumption is "smapictl selftest". It checks on a real system what haobox assumes about z/VM
// (docs/guides/hardware.md).
//
// It changes no directory entry, and no guest but a flag guest, which it logs on and off.
// All that it leaves behind are a few events of its own, which
// subscribers ignore. Its requests go one after the other, and none follows one whose password was refused or
// that got no answer.
//
// The report has one finding for each assumption, with a name such as wire or latency. A finding is open until
// addEvidence records that the assumption holds, or does not. leaveOpen only notes why there is no evidence.
package assumption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

const (
	// DefaultListen is how long a run waits for events. With the calls around it, that makes about a minute.
	DefaultListen = 35 * time.Second
	// CallLimit is the time for one call. It is ours: twenty times what a call is assumed to take.
	CallLimit = 10 * time.Second
	// slowCall is twice the time of a call in the published figures.
	slowCall = time.Second
	// latencySamples is the number of status queries that are timed.
	latencySamples = 5
	// noSuchGuest is a valid user id that no installation is likely to have.
	noSuchGuest = "HAOB0X99"
)

// Test describes a run.
type Test struct {
	Client *smapi.Client
	Clock  platform.Clock
	// Guests are those that a person may log off or move meanwhile. The events of others are only recorded.
	// Without any, every guest counts.
	Guests []string
	// Listen is how long to wait for events.
	Listen time.Duration
	// OnListening is called when that wait begins.
	OnListening func()
}

// run is a Test while it runs. Only the subscriptions have goroutines, and they only write to deliveries.
type run struct {
	Test
	report Report
	began  time.Time
	// err ends the run: no request is sent once it is set.
	err error
	// slowest is the longest time that a call has taken.
	slowest time.Duration
	// refused are the functions for which the user has no authority.
	refused []string
	// defined are the user IDs of the directory. They stay out of the report.
	defined []string

	deliveries    chan delivery
	subscriptions []*subscription
	readers       sync.WaitGroup
	// beats counts the events that this run has added itself, and followUps the status queries after an event.
	beats, followUps int
	// moving has the guests whose relocation was reported.
	moving map[string]bool
	// toAsk are the events after which the status of their guest is still to be asked.
	toAsk []smapi.GuestEvent
}

// Run tries the assumptions. There is a report also after an error, which is a *smapi.ResultError for a refused
// password, a *smapi.TransportError, or that of ctx.
func (t Test) Run(ctx context.Context) (Report, error) {
	r := &run{
		Test: t, began: t.Clock.Now(), deliveries: make(chan delivery, maxMessages), moving: map[string]bool{},
		report: Report{Version: version.String(), Findings: assumptions(), Calls: []Call{}, Messages: []Message{}},
	}
	for _, step := range []func(context.Context){
		r.login, r.level, r.timeStatus, r.askUnknownGuest, r.askMembers, r.events, r.askDirectory, r.tryFlag,
	} {
		step(ctx)
	}
	if r.err != nil {
		r.report.Ended = r.err.Error()
		return r.report, r.err
	}
	r.sumUpAuthority()
	return r.report, nil
}

// answer is a response with the time that it took.
type answer struct {
	smapi.Response
	function string
	took     time.Duration
}

// code is a return code with its reason code.
type code struct{ ret, reason int }

// The codes that the assumptions are about.
var (
	codeStatusInactive = code{0, 12}
	codeNotSSIMember   = code{4, 3008}
	codeNotInAuthlist  = code{100, 16}
	codeAlreadyActive  = code{200, 8}
	codeNotActive      = code{200, 12}
	codeLogoffPending  = code{200, 16}
)

func (a answer) is(c code) bool { return a.Return == c.ret && a.Reason == c.reason }

func (a answer) class() smapi.Class { return smapi.Classify(a.function, a.Return, a.Reason) }

// inactive reports whether it is one of the answers that the fence agents take for "not active".
func (a answer) inactive() bool { return a.is(codeStatusInactive) || a.is(codeNotActive) }

func (a answer) String() string {
	name, _ := smapi.Describe(a.function, a.Return, a.Reason)
	return fmt.Sprintf("%d/%d (%s)", a.Return, a.Reason, name)
}

// self returns the target for a function that is about no guest. SMAPI wants one all the same.
func (r *run) self() string { return cmp.Or(r.Client.User, r.Client.Self, "ALL") }

// elapsed returns the seconds from the start of the run.
func (r *run) elapsed(at time.Time) float64 { return seconds(at.Sub(r.began)) }

func seconds(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }

// ask makes a request and records it. granted is false if it got no further than the checks of password and
// authority. A request without an answer sets r.err, and has the codes 0/0.
//
// findings names the assumptions that the request is about. Each of them that has no evidence yet shows the answer,
// until the caller adds some.
func (r *run) ask(ctx context.Context, req smapi.Request, findings ...string) (a answer, granted bool) {
	if r.err != nil {
		return a, false
	}
	from := r.Clock.Now()
	resp, err := r.Client.Do(ctx, req)
	a = answer{resp, req.Function, r.Clock.Now().Sub(from)}
	call := Call{At: r.elapsed(from), Function: req.Function, Answer: a.String(), Seconds: seconds(a.took)}
	if err != nil {
		r.err, call.Answer = err, "no answer"
	} else {
		r.slowest = max(r.slowest, a.took)
		r.report.addEvidence(wire, a.ResponseID == a.RequestID, "the ids of %s were %d and %d",
			req.Function, a.RequestID, a.ResponseID)
		granted = r.recordAdmission(a)
		if a.class() == smapi.Privilege {
			r.report.addEvidence(refusal, len(a.Data) == 0, "%v came with %d bytes", a, len(a.Data))
		}
	}
	r.report.Calls = append(r.report.Calls, call)
	for _, name := range findings {
		r.report.leaveOpen(name, "%s: %s", req.Function, call.Answer)
	}
	return a, granted
}

// recordAdmission reports whether z/VM has accepted the password and allowed the function. A refused password ends the
// run, and a refused function is added to r.refused.
func (r *run) recordAdmission(a answer) bool {
	switch a.class() {
	case smapi.Credentials:
		r.err = &smapi.ResultError{Function: a.function, Return: a.Return, Reason: a.Reason}
		return false
	case smapi.Privilege:
		if !slices.Contains(r.refused, a.function) {
			r.refused = append(r.refused, a.function)
		}
		return false
	default:
		return true
	}
}

func (r *run) status(ctx context.Context, guest string, findings ...string) (answer, bool) {
	return r.ask(ctx, smapi.Request{Function: smapi.ImageStatusQuery, Target: guest}, findings...)
}

// login tries the password. If the AUTHLIST refuses even that, it shows that Check_Authentication needs an entry.
func (r *run) login(ctx context.Context) {
	a, _ := r.ask(ctx, smapi.Request{Function: smapi.CheckAuthentication})
	if a.is(codeNotInAuthlist) {
		r.report.addEvidence(checkEntry, true, "it was refused with %v", a)
	}
}

// level notes the release of z/VM, which comes as the reason code.
func (r *run) level(ctx context.Context) {
	a, granted := r.ask(ctx, smapi.Request{Function: smapi.QueryAPIFunctionalLevel, Target: r.self()})
	if granted && a.Return == 0 {
		r.report.System = smapi.LevelName(a.Reason)
	}
}

// timeStatus measures the status query of a guest. That is the one call that an early takeover waits for.
func (r *run) timeStatus(ctx context.Context) {
	guest := cmp.Or(r.Client.Self, r.self())
	if len(r.Guests) > 0 {
		guest = r.Guests[0]
	}
	var times []time.Duration
	for range latencySamples {
		a, granted := r.status(ctx, guest, latency)
		gaveStatus := a.Return == 0 || a.inactive()
		if !granted || !gaveStatus {
			return
		}
		times = append(times, a.took)
	}
	slices.Sort(times)
	median := times[len(times)/2]
	r.report.addEvidence(latency, median < slowCall, "the median of %d was %.3f s (%.3f to %.3f)",
		len(times), seconds(median), seconds(times[0]), seconds(times[len(times)-1]))
}

func (r *run) askUnknownGuest(ctx context.Context) {
	a, granted := r.status(ctx, noSuchGuest, unknownGuest)
	if granted && a.class() != smapi.Transient {
		r.report.addEvidence(unknownGuest, a.inactive(), "the status of %s is %v", noSuchGuest, a)
	}
}

func (r *run) askMembers(ctx context.Context) {
	a, granted := r.ask(ctx, smapi.Request{Function: smapi.SSIQuery, Target: "ALL"}, ssi)
	if !granted || a.class() == smapi.Transient {
		return
	}
	if a.Return != 0 {
		r.report.addEvidence(ssi, a.is(codeNotSSIMember), "it answers %v", a)
		return
	}
	cluster, err := smapi.DecodeSSI(a.Data)
	if err != nil {
		r.report.addEvidence(ssi, false, "%v, in %x", err, a.Data)
		return
	}
	r.report.addEvidence(ssi, true, "%s", cluster.Summary())
}

// askDirectory comes late, because a directory manager that does not answer blocks one of SMAPI's workers. That is a
// finding, and no reason to call the run incomplete.
func (r *run) askDirectory(ctx context.Context) {
	if r.err != nil {
		return
	}
	a, granted := r.ask(ctx, smapi.Request{Function: smapi.ImageNameQueryDM, Target: r.self()}, directory)
	switch {
	case errors.Is(r.err, smapi.ErrTimeout):
		r.err = nil
		r.report.addEvidence(directory, false, "there was no answer in %.0f s", a.took.Seconds())
	case granted:
		r.report.addEvidence(directory, a.Return == 0, "it answers %v after %.3f s", a, seconds(a.took))
		r.defined, _ = smapi.DecodeNameArray(a.Data) // Without names, no flag guest is tried.
	}
}

// sumUpAuthority leaves the verdict to the person who can read the AUTHLIST.
func (r *run) sumUpAuthority() {
	if len(r.refused) == 0 {
		r.report.leaveOpen(authority,
			"nothing was refused: the assumption holds if the user has only the lines of haobox fence zvm-setup")
		return
	}
	r.report.leaveOpen(authority,
		"%s were refused: the assumption is wrong if the user has the lines of haobox fence zvm-setup",
		strings.Join(r.refused, ", "))
}
