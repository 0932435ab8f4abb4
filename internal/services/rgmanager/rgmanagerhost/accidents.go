//go:build linux

// This file stops and disables the cluster's units when a package or a trigger has started or enabled them. Such a
// server would run beside the one that the cluster manages. What this file misses is still shown in the status.
//
// A trigger is a socket, timer or path unit. A claim is a unit that only the cluster may start. A transaction is a run
// of the package manager. The loop is the daemon's event loop, which owns its state. h.whenManaging runs a function
// there, and fails while the daemon is not managing services yet.

package rgmanagerhost

import (
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/services/executor"
	"github.com/haobox/haobox/internal/services/rivals"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pkglock"
	"github.com/haobox/haobox/platform/systemd"
)

// These are our choice.
const (
	// activityPause is how long changes of units are collected, and how often the end of a transaction is looked for.
	activityPause = time.Second
	// resubscribePause is the pause after the connection to systemd has been lost.
	resubscribePause = 5 * time.Second
)

// unitActivity collects what happens to the units of this host. It is safe for concurrent use.
type unitActivity struct {
	files platform.FS
	// changed has a value when there is something to take.
	changed chan struct{}

	mu      sync.Mutex
	pending rivals.Activity
}

// note records a change of a unit, and the transaction that is running at that moment.
func (x *unitActivity) note(unit string, started bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.pending.Transaction == "" {
		x.pending.Transaction = pkglock.Transaction(x.files)
	}
	if started && !slices.Contains(x.pending.Started, unit) {
		x.pending.Started = append(x.pending.Started, unit)
	}
	select {
	case x.changed <- struct{}{}:
	default:
	}
}

func (x *unitActivity) takePending() rivals.Activity {
	x.mu.Lock()
	defer x.mu.Unlock()
	a := x.pending
	x.pending = rivals.Activity{}
	return a
}

// watchClaimedUnits takes the claims of the present configuration. It keeps those of the resource type systemd, which
// are marked as Required and have exactly one unit. The watch begins with the first such claim, and ends with h.ctx.
func (h *daemonHost) watchClaimedUnits(claims []rivals.Claim) {
	h.queries.units = slices.DeleteFunc(slices.Clone(claims), func(c rivals.Claim) bool { return !c.Required })
	if len(h.queries.units) == 0 || !systemd.Running() {
		return
	}
	h.queries.watchUnits.Do(func() {
		x := &unitActivity{files: h.d.Env.FS, changed: make(chan struct{}, 1)}
		go h.followActivity(x)
		go func() {
			for h.ctx.Err() == nil {
				err := systemd.WatchStarts(h.ctx, x.note)
				h.d.Debugf("%v", err)
				_ = h.d.Env.Clock.Sleep(h.ctx, resubscribePause) // The loop tests the context.
			}
		}()
	})
}

// followActivity undoes the accidents after each change, as soon as no transaction is running.
func (h *daemonHost) followActivity(x *unitActivity) {
	for {
		select {
		case <-x.changed:
		case <-h.ctx.Done():
			return
		}
		// A package's script may need the server that it has started. Status reports that server meanwhile.
		for busy := true; busy; busy = pkglock.Transaction(h.d.Env.FS) != "" {
			if err := h.d.Env.Clock.Sleep(h.ctx, activityPause); err != nil {
				return
			}
		}
		h.undoAccidents(x.takePending())
	}
}

// undoAccidents stops and disables the claimed units that a transaction may have touched, and those that were started
// here while their services run on other nodes. It waits for systemctl, so it must not run in the loop.
func (h *daemonHost) undoAccidents(a rivals.Activity) {
	var claims []rivals.Claim
	var node string
	err := h.whenManaging(h.ctx, func() error { claims, node = h.queries.units, h.Name(); return nil })
	if err != nil {
		return
	}
	cause := "a start by its socket, timer or path"
	if a.Transaction != "" {
		cause = "a package transaction (" + a.Transaction + ")"
	}
	for _, c := range claims {
		unit := c.Units[0] // It is the only one.
		// TakeOverAgain asks this again just before it stops the unit, in case a service has moved here meanwhile.
		elsewhere := func() bool { return h.holdsForAll(c.Services, (*executor.Core).RunsElsewhere) }
		updated := a.Transaction != "" && h.holdsForAll(c.Services, (*executor.Core).Manages)
		started := slices.Contains(a.Started, unit) && elsewhere()
		if !updated && !started {
			continue
		}
		steps, err := h.preflightNode(h.d.Conf(), node, &h.runs.runner).TakeOverAgain(h.ctx, c, a, elsewhere)
		for _, step := range steps {
			h.d.Warnf("Taking %s over again after %s: %s", unit, cause, step)
		}
		if err != nil {
			h.d.Warnf("Cannot keep %s from running outside the cluster: %v", unit, err)
		}
		h.d.Loop.Post(h.scheduleInspection)
	}
}

// holdsForAll reports whether test is true for all the services. It is false if the loop cannot be asked, and must not
// be called from there.
func (h *daemonHost) holdsForAll(services []string, test func(*executor.Core, string) bool) bool {
	var holds bool
	err := h.whenManaging(h.ctx, func() error {
		holds = !slices.ContainsFunc(services, func(name string) bool { return !test(h.Core(), name) })
		return nil
	})
	return err == nil && holds
}
