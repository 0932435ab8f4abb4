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

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/platform"
)

// These times are our choice.
const (
	// lookPause is the time between two looks at the services.
	lookPause = 50 * time.Millisecond
	// downLimit is how long a service may be stopped while nothing else happens. rgmanager acts within milliseconds.
	downLimit = 2 * time.Second
	// promotionLimit is downLimit for a service with <promote>: its copies must say where their data end.
	promotionLimit = 30 * time.Second
	// restartLimit is how long rgmanager may be away. After that, another member verifies the change.
	restartLimit = 5 * time.Second
	// silenceLimit is how long rgmanager may be without an answer or without quorum, as after the loss of a node.
	silenceLimit = time.Minute
)

// Stop implements rollout.Safeguards. rgmanager would take the disk from under the server. After "stop", unlike
// "disable", it starts the service by itself with the next configuration.
func (Checks) Stop(ctx context.Context, env platform.Env, v rollout.Verification) error {
	daemons := api.NewClient(env.FS).WithLimit(v.Limit)
	for _, e := range v.Services {
		if !e.NeedsStop {
			continue
		}
		v.Progress("stopping " + short(e.Service) + ", because its storage changes")
		a, err := daemons.Request(ctx, api.Request{Service: e.Service, Action: "stop"})
		if err == nil && a.Code != api.ResultOK {
			err = errors.New(cmp.Or(a.Reason, a.Text))
		}
		if err != nil {
			return fmt.Errorf("stop %s before its storage changes: %w", short(e.Service), err)
		}
	}
	return nil
}

// Verify implements rollout.Safeguards.
func (Checks) Verify(ctx context.Context, env platform.Env, v rollout.Verification) rollout.Verdict {
	limited, cancel := context.WithTimeout(ctx, v.Limit)
	defer cancel()
	daemons, w := api.NewClient(env.FS), newWatch(v)
	answered, told := env.Clock.Now(), ""
	for {
		st, err := daemons.Status(ctx)
		now, l := env.Clock.Now(), look{}
		switch {
		case api.IsNotRunning(err) && now.Sub(answered) > restartLimit:
			return rollout.Verdict{Unknown: rollout.ErrDaemonNotRunning}
		case err != nil:
			l.waits = "rgmanager does not answer"
		case !st.Quorate || st.Error != "":
			l.waits = "this node has no quorum"
		default:
			answered, l = now, w.look(now, st)
		}
		switch {
		case l.waits == "":
			return l.verdict
		case limited.Err() != nil:
			return rollout.Verdict{Unknown: fmt.Errorf(
				`after %v, %s; the cluster goes on with it: see "haobox status"`, v.Limit, l.waits)}
		case now.Sub(answered) > silenceLimit:
			return rollout.Verdict{Unknown: fmt.Errorf(`%s: see "haobox status"`, l.waits)}
		case l.waits != told:
			told = l.waits
			v.Progress(told)
		}
		for _, r := range l.requests {
			a, err := daemons.WithLimit(v.Limit).Request(limited, r)
			if err == nil && a.Code == api.ResultAgain { // The owner has yet to say that it has the configuration.
				delete(w.asked, r.Service)
			}
		}
		_ = env.Clock.Sleep(limited, lookPause) // The next round sees its end.
	}
}

// watch judges one status after the other. It touches nothing.
type watch struct {
	rollout.Verification
	// asked has the services whose start was requested.
	asked map[string]bool
	// downSince is when a service was first found stopped while no other was busy.
	downSince map[string]time.Time
}

func newWatch(v rollout.Verification) *watch {
	return &watch{Verification: v, asked: map[string]bool{}, downSince: map[string]time.Time{}}
}

// look is what a watch makes of a status.
type look struct {
	// waits says what is not decided yet. If it is "", verdict counts.
	waits    string
	verdict  rollout.Verdict
	requests []api.Request
}

func (w *watch) look(now time.Time, st *api.Status) (l look) {
	l.verdict.Nodes = map[string]string{}
	var down []*api.Service
	for _, e := range w.Services {
		s := serviceFor(st, e.Service)
		switch {
		case e.Disabled && w.Restore && s != nil && !w.asked[s.Name]:
			w.asked[s.Name] = true
			l.requests = append(l.requests, api.Request{Service: s.Name, Action: "disable"})
			l.waits = "disabling " + short(s.Name) + " again"
		case s != nil && e.New && s.State == api.ServiceFailed: // A rollback would forget what is left of it.
			return look{verdict: rollout.Verdict{Unknown: fmt.Errorf(
				`%s has failed, and parts of it may still run: %s; repair that, then run "haobox service start %[1]s"`,
				short(s.Name), verdictOn(s).Reason)}}
		case s == nil || e.Disabled || leftAlone(st, s), e.New && w.Restore && s.Busy() == "":
			continue
		case !w.Restore && e.Changed && !e.Partial && s.Failures.Count > e.Failures:
			return look{verdict: verdictOn(s)}
		case s.Busy() != "":
			l.waits = cmp.Or(l.waits, short(s.Name)+" "+s.Busy())
		case s.State == api.ServiceStarted && (e.Partial || s.Flags&api.FlagPartial == 0):
			l.verdict.Nodes[short(e.Service)] = s.OwnerName
		case e.New && s.Reason != "":
			return look{verdict: verdictOn(s)}
		case awaitsAnother(st, s):
			l.waits = cmp.Or(l.waits, short(s.Name)+" waits: "+s.Wait.Text)
		default:
			down = append(down, s)
		}
	}
	if l.waits != "" {
		clear(w.downSince)
		return l
	}
	for _, s := range down {
		if w.downSince[s.Name].IsZero() {
			w.downSince[s.Name] = now
		}
		limit, action := downLimit, w.remedy(s)
		if s.Replication != nil {
			limit = promotionLimit
		}
		switch {
		case action != "" && !w.asked[s.Name]:
			w.asked[s.Name] = true
			delete(w.downSince, s.Name)
			l.requests = append(l.requests, api.Request{Service: s.Name, Action: action, ByDomain: action == "enable"})
			l.waits = "starting " + short(s.Name)
		case now.Sub(w.downSince[s.Name]) < limit && s.State != api.ServiceFailed:
			l.waits = cmp.Or(l.waits, "waiting for "+short(s.Name))
		case l.verdict.Down == "":
			l.verdict = verdictOn(s)
		}
	}
	return l
}

// awaitsAnother reports whether a service needs others, and one may be about to run: a new one is not expected itself.
func awaitsAnother(st *api.Status, s *api.Service) bool {
	needs := []api.Obstacle{api.WaitForDependency, api.WaitForCondition, api.WaitForCopy}
	return slices.Contains(needs, s.Wait.For) &&
		slices.ContainsFunc(st.Services, func(other api.Service) bool { return other.Busy() != "" })
}

// remedy returns the request that may make a service run, or "".
func (w *watch) remedy(s *api.Service) string {
	switch {
	case s.StopFailed():
		return "" // Only a person may say that nothing of it is left.
	case s.State == api.ServiceStarted && w.Restore:
		return "convalesce"
	case w.Restore, s.State == api.ServiceStopped && s.Reason == "" && s.Wait.For == "":
		return "enable"
	}
	return ""
}

// serviceFor returns the service that stands for one from before the change, or nil if that is removed. It may have
// got copies, or lost them.
func serviceFor(st *api.Status, name string) *api.Service {
	s := st.Summary(name)
	configured, _, isCopy := strings.Cut(name, "@")
	if s == nil && isCopy {
		return st.Summary(configured)
	}
	return s
}

// leftAlone reports whether a person, or the new file, has decided that a service need not run.
func leftAlone(st *api.Status, s *api.Service) bool {
	byHand := s.State == api.ServiceDisabled && s.Reason == "" && !s.Failures.Disabled
	return byHand || s.Flags&api.FlagFrozen != 0 || !st.DisarmedUntil.IsZero() || st.Unneeded(s)
}

func verdictOn(s *api.Service) rollout.Verdict {
	why := cmp.Or(s.Reason, s.Wait.Text, fmt.Sprintf(`"haobox why %s" has the reason`, short(s.Name)))
	return rollout.Verdict{Down: short(s.Name), Reason: why}
}
