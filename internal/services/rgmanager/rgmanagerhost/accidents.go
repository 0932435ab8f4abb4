//go:build linux

// This file stops and disables the cluster's units when a package or a trigger has started or enabled them. Such a
// server would run beside the one that the cluster manages. What this file misses is still reported as a rival.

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

func (x *unitActivity) take() rivals.Activity {
	x.mu.Lock()
	defer x.mu.Unlock()
	a := x.pending
	x.pending = rivals.Activity{}
	return a
}

// watchClaimedUnits takes the claims of the present configuration, and begins to watch when the first one has a unit.
func (m *machine) watchClaimedUnits(claims []rivals.Claim) {
	m.queries.units = slices.DeleteFunc(slices.Clone(claims), func(c rivals.Claim) bool { return !c.Required })
	if len(m.queries.units) == 0 || !systemd.Running() {
		return
	}
	m.queries.watchUnits.Do(func() {
		x := &unitActivity{files: m.d.Env.FS, changed: make(chan struct{}, 1)}
		go m.followActivity(x)
		go func() {
			for m.ctx.Err() == nil {
				err := systemd.WatchStarts(m.ctx, x.note)
				m.d.Debugf("%v", err)
				_ = m.d.Env.Clock.Sleep(m.ctx, resubscribePause) // The loop tests the context.
			}
		}()
	})
}

func (m *machine) followActivity(x *unitActivity) {
	for {
		select {
		case <-x.changed:
		case <-m.ctx.Done():
			return
		}
		// A package's script may need the server that it has started. Status reports that server meanwhile.
		for busy := true; busy; busy = pkglock.Transaction(m.d.Env.FS) != "" {
			if err := m.d.Env.Clock.Sleep(m.ctx, activityPause); err != nil {
				return
			}
		}
		m.undoAccidents(x.take())
	}
}

// undoAccidents runs outside the loop.
func (m *machine) undoAccidents(a rivals.Activity) {
	var claims []rivals.Claim
	var name string
	err := m.whenManaging(m.ctx, func() error { claims, name = m.queries.units, m.Name(); return nil })
	if err != nil {
		return
	}
	cause := "a start by its socket, timer or path"
	if a.Transaction != "" {
		cause = "a package transaction (" + a.Transaction + ")"
	}
	for _, c := range claims {
		elsewhere := func() bool { return m.holdsForAll(c.Services, (*executor.Core).RunsElsewhere) }
		updated := a.Transaction != "" && m.holdsForAll(c.Services, (*executor.Core).Manages)
		started := slices.Contains(a.Started, c.Units[0]) && elsewhere()
		if !updated && !started {
			continue
		}
		steps, err := m.preflightNode(m.d.Conf(), name, &m.runs.runner).TakeOverAgain(m.ctx, c, a, elsewhere)
		for _, step := range steps {
			m.d.Warnf("Taking %s over again after %s: %s", c.Units[0], cause, step)
		}
		if err != nil {
			m.d.Warnf("Cannot keep %s from running outside the cluster: %v", c.Units[0], err)
		}
		m.d.Loop.Post(m.scheduleInspection)
	}
}

// holdsForAll asks the core about some services, from outside the loop.
func (m *machine) holdsForAll(services []string, test func(*executor.Core, string) bool) bool {
	var holds bool
	err := m.whenManaging(m.ctx, func() error {
		holds = !slices.ContainsFunc(services, func(name string) bool { return !test(m.Core(), name) })
		return nil
	})
	return err == nil && holds
}
