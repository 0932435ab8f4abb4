package assumption

import (
	"context"
	"slices"
	"time"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
)

const (
	// flagLimit is how long a flag guest may take to log on or off, and flagPoll the time between two looks. Ours.
	flagLimit, flagPoll = 20 * time.Second, 250 * time.Millisecond
	// flagStay is how long it must then stay on. A guest that cannot IPL is gone by then.
	flagStay = 3 * time.Second
)

// tryFlag logs a flag guest on and off, and so tries what a fence race assumes. It leaves a flag alone that is on,
// because a node may be holding it.
func (r *run) tryFlag(ctx context.Context) {
	flag := r.findFlag()
	if flag == "" {
		return
	}
	if a, granted := r.status(ctx, flag, flagGuest); !granted || !a.inactive() {
		return
	}
	logOn := smapi.Request{Function: smapi.ImageActivate, Target: flag}
	logOff := smapi.Request{
		Function: smapi.ImageDeactivate, Target: flag, Params: smapi.AppendString(nil, smapi.Immediate),
	}
	a, granted := r.ask(ctx, logOff, idleLogoff)
	if !granted {
		return // It could not be logged off again.
	}
	r.report.addEvidence(idleLogoff, a.is(codeNotActive), "it answers %v after %.3f s", a, seconds(a.took))
	a, granted = r.ask(ctx, logOn, flagGuest)
	if !granted {
		return
	}
	cameUp := a.Return == 0 && r.awaitFlag(ctx, flag, false)
	_ = r.Clock.Sleep(ctx, flagStay) // If ctx has ended, so does the next request.
	a, _ = r.status(ctx, flag)
	r.report.addEvidence(flagGuest, cameUp && a.is(code{}), "%s was logged on, and its status is %v", flag, a)
	if cameUp {
		a, _ = r.ask(ctx, logOn)
		r.report.addEvidence(secondLogon, a.is(codeAlreadyActive), "it answers %v", a)
	}
	r.ask(ctx, logOff)
	a, _ = r.ask(ctx, logOn)
	switch {
	case a.Return != 0:
		r.report.addEvidence(pendingLogoff, a.is(codeLogoffPending), "it answers %v", a)
	case r.awaitFlag(ctx, flag, false):
		r.report.leaveOpen(pendingLogoff, "the logoff was too quick")
		r.ask(ctx, logOff)
	}
	r.report.addEvidence(flagGuest, r.awaitFlag(ctx, flag, true), "%s was logged on and off", flag)
}

// findFlag returns the flag guest of a guest of the test, if the directory has one. Otherwise it returns "".
func (r *run) findFlag() string {
	for _, guest := range append(slices.Clone(r.Guests), r.Client.Self) {
		if flag := zvm.FlagOf(guest); slices.Contains(r.defined, flag) {
			return flag
		}
	}
	return ""
}

// awaitFlag reports whether a flag guest comes into a state within flagLimit.
func (r *run) awaitFlag(ctx context.Context, flag string, inactive bool) bool {
	for waited := time.Duration(0); waited < flagLimit; waited += flagPoll {
		a, granted := r.status(ctx, flag)
		if granted && a.inactive() == inactive {
			return true
		}
		if !granted || r.Clock.Sleep(ctx, flagPoll) != nil {
			break
		}
	}
	return false
}
