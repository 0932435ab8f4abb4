//go:build linux

package safeguard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/service/appdata"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// This file checks that the services still work after a change of cluster.conf. The caller rolls the change back if
// they do not, and then verifies again with Verification.Restore set.
//
// Verify polls rgmanager's status, and compares each service with its Expectation, which was recorded before the
// change. The result is a pass, a service that is down, or unknown if no answer comes in time. Package verify judges
// each service. The type watch decides what follows: a verdict, more waiting, or a request to start a service.
//
// Package verify has these states for a service that has neither passed nor failed. Busy: the cluster is working on
// it. Idle: it is not running, but that may yet change. Unproven: its health is not known yet. Holding: it has to
// stay healthy for minHealthyTime.
//
// In an Expectation, New, Changed and CheckChanged say that the change adds the service, alters its resources, or
// alters its health check. MayWait says that a new service may stay stopped, and MustHold that its server restarts.
// Disabled says that a person had disabled it before. Verification.Forced says that there will be no rollback.

// These times are our choice.
const (
	// pollInterval is the time between two requests for the status.
	pollInterval = 50 * time.Millisecond
	// downLimit is how long a service may be stopped while nothing else happens. rgmanager acts within milliseconds.
	downLimit = 2 * time.Second
	// promotionLimit is downLimit for a service with <promote>: its instances must say where their data end.
	promotionLimit = 30 * time.Second
	// restartLimit is how long rgmanager may be away. After that, another member verifies the change.
	restartLimit = 5 * time.Second
	// silenceLimit is how long rgmanager may be without an answer or without quorum, as after the loss of a node.
	silenceLimit = time.Minute
	// requestLimit is how long the answer to a request is waited for. rgmanager goes on with it, and a later status
	// shows the result. The answer to a start would come only after the grace period on each node.
	requestLimit = 10 * time.Second
	// minHealthyTime is how long a server that a change has restarted must stay healthy. Nomad's min_healthy_time is
	// 10 s; the rest lets a check with the default settings notice a failure at the end of that time.
	minHealthyTime = 15 * time.Second
)

// Stop implements configapply.Safeguards. It stops the services whose storage changes. Otherwise rgmanager would
// change only the storage, under a server that is still running. It uses "stop" and not "disable", so that rgmanager
// starts the service again by itself with the next configuration. Only a service that is frozen for a copy is
// disabled, because the thaw would start it too early.
func (Checks) Stop(ctx context.Context, env platform.Env, v configapply.Verification) error {
	daemons := api.NewClient(env.FS).WithLimit(v.Limit)
	for _, e := range v.Services {
		if !e.NeedsStop {
			continue
		}
		st, err := api.GetStatus.Call(ctx, daemons)
		if err == nil {
			e.Service = st.PresentName(e.Service) // Before a rollback, it has the name that the change gave it.
		}
		if err == nil && isDown(st.Service(e.Service)) {
			continue
		}
		v.Progress("stopping " + short(e.Service) + ", because its storage changes")
		action := "stop"
		if e.ExtendsDisk {
			action = "disable"
		}
		a, err := api.RequestService.Call(ctx, daemons, api.Request{Service: e.Service, Action: action})
		if err == nil && a.Code != api.ResultOK {
			err = errors.New(cmp.Or(a.Reason, a.Text))
		}
		if err != nil {
			return fmt.Errorf("stop %s before its storage changes: %w", short(e.Service), err)
		}
	}
	return nil
}

// isDown reports whether a service is known not to be running, and waits for nothing. s may be nil.
func isDown(s *api.Service) bool {
	if s == nil {
		return false
	}
	stopped := s.State == api.ServiceStopped || s.State == api.ServiceDisabled
	return stopped && !s.StopFailed() && s.Wait.For == ""
}

// Verify implements configapply.Safeguards. It gives up after v.Limit, or after the longer healthLimit if it has had
// to wait for the health of a service.
func (Checks) Verify(ctx context.Context, env platform.Env, v configapply.Verification) configapply.Verdict {
	if err := thawAfterCopies(ctx, env, v); err != nil {
		return configapply.Verdict{Unknown: err}
	}
	began, healthLimit := env.Clock.Now(), v.Limit
	for _, e := range v.Services {
		healthLimit = max(healthLimit, v.Limit+e.Grace+minHealthyTime)
	}
	limited, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	daemons, w := api.NewClient(env.FS), newWatch(v)
	if slices.ContainsFunc(v.Services, w.altered) {
		// An empty Lock request only asks, and changes nothing. But it is delivered in the same order as all other
		// messages of the cluster. So once it is answered, this node's status has the failures that were reported
		// before.
		// The loop below handles a failure.
		_, _ = api.LockServices.Call(ctx, daemons.WithLimit(requestLimit), api.Lock{})
	}
	// answered is when rgmanager last gave a usable status, and told is the last line of progress.
	answered, told := env.Clock.Now(), ""
	for {
		st, err := api.GetStatus.Call(ctx, daemons)
		now, found := env.Clock.Now(), assessment{}
		switch {
		case api.IsNotRunning(err) && now.Sub(answered) > restartLimit:
			return configapply.Verdict{Unknown: configapply.ErrDaemonNotRunning}
		case err != nil:
			found.waits = "rgmanager does not answer"
		case !isWorking(st):
			found.waits = "this node has no quorum"
		default:
			answered = now
			found = w.assess(now, st)
		}
		switch {
		case found.waits == "":
			return found.verdict
		case limited.Err() != nil, now.Sub(began) >= v.Limit && !w.awaitsHealth:
			return configapply.Verdict{Unknown: fmt.Errorf(
				`after %v, %s; the cluster is still working on it: see "haobox status"`,
				phrase.Duration(max(v.Limit, now.Sub(began).Truncate(time.Second))), found.waits)}
		case now.Sub(answered) > silenceLimit:
			return configapply.Verdict{Unknown: fmt.Errorf(`%s: see "haobox status"`, found.waits)}
		case found.waits != told:
			told = found.waits
			v.Progress(told)
		}
		sendRequests(limited, daemons, w, found.requests)
		_ = env.Clock.Sleep(limited, pollInterval) // If the limit has ended, the next round notices that.
	}
}

// sendRequests sends the requests of an assessment. Their failures are not reported here, because the following
// statuses show whether a service runs, and rgmanager goes on with a request whose answer has timed out.
func sendRequests(ctx context.Context, daemons api.Client, w *watch, requests []api.Request) {
	for _, r := range requests {
		a, err := api.RequestService.Call(ctx, daemons.WithLimit(requestLimit), r)
		// The owner lacks the configuration so far, or the nodes are still probing after a thaw, so ask again.
		if err == nil && (a.Code == api.ResultAgain || a.Code == api.ResultFrozen) {
			delete(w.asked, r.Service)
		}
	}
}

// watch passes one status after the other to package verify, and says what to do next. It does no I/O.
type watch struct {
	configapply.Verification
	verifier verify.Watch
	// asked has the services for which a request has been made, so that each gets only one.
	asked map[string]bool
	// awaitsHealth says that some status has shown a wait for the health of a service. From then on, Verify gives up
	// only at its longer limit, which includes the grace periods.
	awaitsHealth bool
}

func newWatch(v configapply.Verification) *watch {
	return &watch{Verification: v, asked: map[string]bool{}}
}

// assessment is what a watch makes of a status.
type assessment struct {
	// waits says what is not decided yet. If it is "", verdict counts.
	waits    string
	verdict  configapply.Verdict
	requests []api.Request
}

// assess says what follows from a status. It handles the services that need not run or cannot be verified, and leaves
// the others to assessExpected. It records the requests that it returns in w.asked.
func (w *watch) assess(now time.Time, st *api.Status) (found assessment) {
	found.verdict.Nodes = map[string]string{}
	var expected []configapply.Expectation
	var subjects []verify.Subject
	for _, e := range w.Services {
		s := serviceFor(st, e.Service)
		if s == nil {
			continue
		}
		mustDisable := e.Disabled && w.Restore
		mustBeVerified := w.altered(e) && !e.MayWait && !w.Forced
		switch {
		case mustDisable && !w.asked[s.Name]: // A rollback disables what was disabled before the change.
			w.asked[s.Name] = true
			found.requests = append(found.requests, api.Request{Service: s.Name, Action: "disable"})
			found.waits = "disabling " + short(s.Name) + " again"
		case e.New && s.State == api.ServiceFailed:
			// Parts of the service may still be running. A rollback would remove the service, and the cluster would
			// forget them. So the verdict is unknown, and not down.
			return assessment{verdict: configapply.Verdict{Unknown: fmt.Errorf(
				"%s has failed, and parts of it may still be running: %s; fix that, "+
					`then run "haobox service start %s"`,
				short(s.Name), verify.Check(s).Cause, shell.Word(short(s.Name)))}}
		case mustBeVerified && inMaintenance(st, s):
			return assessment{verdict: configapply.Verdict{
				Down: short(s.Name), Held: true, Reason: "it was frozen, or maintenance mode was turned on",
			}}
		case e.Disabled || leftAlone(st, s) && !disabledByChange(e, st, s):
			continue
		case e.New && w.Restore: // A rollback removes the service, so only wait until the cluster is done with it.
			if s.Busy() != "" {
				found.waits = cmp.Or(found.waits, short(s.Name)+" "+s.Busy())
			}
		default:
			expected = append(expected, e)
			subjects = append(subjects, verify.Subject{Service: s, Terms: w.terms(e, s)})
		}
	}
	return w.assessExpected(now, st, found, expected, subjects)
}

// assessExpected adds to found the verdicts on the services that have to run. subjects has one entry for each of
// expected.
func (w *watch) assessExpected(
	now time.Time, st *api.Status, found assessment, expected []configapply.Expectation, subjects []verify.Subject,
) assessment {
	verdicts := w.verifier.Judge(now, st, subjects...)
	// While the cluster is working on any service, another one may be down only because it waits for that one.
	working := found.waits != "" ||
		slices.ContainsFunc(verdicts, func(v verify.Verdict) bool { return v.State == verify.Busy })
	w.awaitsHealth = w.awaitsHealth || slices.ContainsFunc(st.Services, func(s api.Service) bool {
		return s.Wait.For == api.WaitForHealth
	})
	for i, v := range verdicts {
		e, s := expected[i], subjects[i].Service
		down := v.State == verify.Idle || v.State == verify.Down
		action := w.remedy(s)
		if disabledByChange(e, st, s) {
			action = "enable"
		}
		mayStayDown := e.MayWait || working
		canRequestStart := action != "" && !w.asked[s.Name]
		failedAsNew := down && e.New && s.Reason != ""
		if s.Up() && !down {
			found.verdict.Nodes[short(e.Service)] = s.OwnerName
		}
		waits := ""
		switch {
		case v.Failed() && !down, failedAsNew:
			// The service has failed in another way than by being down, or it is new and known not to start.
			return assessment{verdict: configapply.Verdict{Down: v.Name, Reason: v.Cause}}
		case v.State == verify.Passed, down && mayStayDown:
			continue
		case down && canRequestStart: // Try once to start it, and then judge it from the beginning.
			w.asked[s.Name] = true
			waits = "starting " + v.Name
			w.verifier.Forget(s.Name)
			request := api.Request{Service: s.Name, Action: action, ByDomain: action == "enable"}
			// After a failed copy, only its last node has the files of the new directory.
			last := st.Node(st.NodeName(s.LastOwner))
			if disabledByChange(e, st, s) && last != nil && last.RGManager && !last.Standby {
				request.Target, request.ByDomain = last.ID, false
			}
			found.requests = append(found.requests, request)
		case v.State == verify.Down && found.verdict.Down == "": // This verdict counts once nothing else is awaited.
			found.verdict.Down, found.verdict.Reason = v.Name, v.Cause
		case v.State == verify.Idle:
			waits = "waiting for " + v.Name
		case v.State == verify.Holding:
			w.awaitsHealth = true
			waits = fmt.Sprintf("watching %s for %.0f s: the change is rolled back if it fails",
				short(s.ConfiguredName()), minHealthyTime.Seconds())
		case v.Pending():
			w.awaitsHealth = w.awaitsHealth || v.State == verify.Unproven
			waits = v.String()
		}
		found.waits = cmp.Or(found.waits, waits)
	}
	return found
}

// terms returns what is expected of a service. s is its present status.
func (w *watch) terms(e configapply.Expectation, s *api.Service) verify.Terms {
	t := verify.Terms{
		Failures: api.Failures{Count: e.Failures}, Unhealthy: e.Unhealthy, Unreached: !e.Reached, Partial: e.Partial,
		DownLimit: downLimit,
	}
	if w.altered(e) {
		// With Strict, the first failure counts, without a wait for the recovery on another node.
		changedWhileWhole := e.Changed && !e.Partial
		newWithCheck := e.New && e.CheckChanged
		t.Strict = changedWhileWhole || newWithCheck
	} else {
		// The change is not about this service. It may fail for a while, because a service that it uses restarts.
		t.Patience, t.Grace = minHealthyTime, max(e.Grace, minHealthyTime)
	}
	if s.Replication != nil {
		t.DownLimit = promotionLimit
	}
	mayRollBack := !w.Restore && !w.Forced
	mustStayHealthy := e.MustHold && !e.Unhealthy
	if mustStayHealthy && mayRollBack {
		t.Hold = minHealthyTime
	}
	return t
}

// altered reports whether the change is about the service itself, so that its first failure counts.
func (w *watch) altered(e configapply.Expectation) bool {
	concerned := e.New || e.Changed || e.CheckChanged
	return concerned && !w.Restore
}

// remedy returns the action of the request that may make a service run, or "". "convalesce" starts the missing parts
// of a service that runs partially.
func (w *watch) remedy(s *api.Service) string {
	stoppedWithoutCause := s.State == api.ServiceStopped && s.Reason == "" && s.Wait.For == ""
	switch {
	case s.StopFailed():
		return "" // Only a person may say that nothing of it is left.
	case s.State == api.ServiceStarted && w.Restore:
		return "convalesce"
	case w.Restore, stoppedWithoutCause:
		return "enable"
	}
	return ""
}

// serviceFor returns the service that stands for one from before the change, or nil if that is removed. It may have
// been renamed, have become a clone, or ceased to be one.
func serviceFor(st *api.Status, name string) *api.Service {
	s := st.Summary(st.PresentName(name))
	configured, _, isInstance := strings.Cut(name, "@") // An instance is named CLONE@NODE.
	if s == nil && isInstance {
		return st.Summary(configured)
	}
	return s
}

// leftAlone reports whether a person, or the new file, has decided that a service need not run.
func leftAlone(st *api.Status, s *api.Service) bool {
	byHand := s.State == api.ServiceDisabled && s.Reason == "" && !s.Failures.Disabled
	return byHand || inMaintenance(st, s) || st.Unneeded(s)
}

// disabledByChange reports whether Stop has disabled a service, which nothing else keeps from starting.
func disabledByChange(e configapply.Expectation, st *api.Status, s *api.Service) bool {
	disabled := s.State == api.ServiceDisabled && s.Reason == "" && !s.StopFailed()
	return e.ExtendsDisk && disabled && !inMaintenance(st, s)
}

// thawAfterCopies thaws the services that the lost leader of a change has left frozen for a copy.
func thawAfterCopies(ctx context.Context, env platform.Env, v configapply.Verification) error {
	for _, e := range v.Services {
		if !e.ExtendsDisk || !v.Restore {
			continue
		}
		st, err := api.GetStatus.Call(ctx, api.NewClient(env.FS))
		if err != nil {
			return err
		}
		if s := st.Service(e.Service); s == nil || s.Flags&api.FlagFrozen == 0 || !appdata.IsAtRest(s) {
			continue
		}
		conf, err := localnode.RunningConfig(env)
		if err == nil {
			err = appdata.Thaw(ctx, env, conf, e.Service)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// inMaintenance reports whether the cluster neither checks a service nor gives it a new configuration.
func inMaintenance(st *api.Status, s *api.Service) bool {
	return s.Flags&api.FlagFrozen != 0 || !st.MaintenanceUntil.IsZero()
}
