//go:build linux

// This file hands existing applications over to the cluster. When a change adds a service for an application that
// systemd already runs, a "takeover" guards and stops its units, so that only the cluster starts them. If the
// service gets a new disk, the application's files are copied first. If the change is rolled back, the units are given
// back: they get the state that they had before.
//
// A transaction is one change, on the node that leads it. Its activation sends orders to the members. Each member
// keeps a Pending record of the change, so that it can finish or undo it if the leader fails. t.note(prefix, lines...)
// adds lines to the result that the user sees.

package configapply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
)

// takeOver guards and stops the units that the preflight has found. t.Safeguards is not nil here, because only its
// preflight finds units.
func (t *transaction) takeOver(ctx context.Context, a *activation, c Candidate) error {
	t.announceTakeover(ctx, a)
	done, err := t.Safeguards.TakeOver(ctx, t.Env, c)
	t.note("", done...) // Even with an error, done has the steps that were completed.
	return err
}

// announceTakeover tells the members of a takeover before it begins, so that each of them can undo it.
func (t *transaction) announceTakeover(ctx context.Context, a *activation) {
	order := a.order(confchange.TakeOver)
	order.Services = t.added
	// A member that misses this cannot give the units back if this node fails. Nothing else is lost.
	a.broadcast(ctx, order)
	t.pending.Version = a.conf.Version
	t.pending.addTakeover(t.added)
}

// checkConsent refuses a change that would copy files before the user has been asked.
func (t *transaction) checkConsent() error {
	if t.handover == nil || t.handover.Offers() == nil { // Offers describes the copies that need consent.
		return nil
	}
	if t.request.Check {
		t.note("this will ", t.handover.Offers()...) // A dry run copies nothing, so it needs no consent.
		return nil
	}
	// A user who has said which files count has agreed to the copy by that.
	if t.request.Data.From != "" || t.request.Data.Consent == confchange.Agreed {
		return nil
	}
	t.outcome.Offers = t.handover.Offers()
	return errors.New("the change has to copy data, and that was not confirmed")
}

// copyData stops the applications, and copies their files to the new disks. The end of callerCtx interrupts only the
// copy, and never an order to the members. t.handover must not be nil.
func (t *transaction) copyData(callerCtx context.Context, a *activation, old *config.Config) error {
	if !t.handover.Copies() {
		return nil
	}
	ctx := context.WithoutCancel(callerCtx)
	t.announceTakeover(ctx, a)
	if err := t.stopApplications(ctx, a, Candidate{Old: old}); err != nil {
		return err
	}
	copying, stop := context.WithCancel(ctx)
	var renewal sync.WaitGroup
	renewal.Go(func() {
		// The members forget a pending change that gets too old, so a long copy has to renew it. This needs no lock:
		// until renewal.Wait, the other goroutine only copies and reports progress, and uses neither a nor t.pending.
		for t.Env.Clock.Sleep(copying, pendingLimit/3) == nil {
			t.announceTakeover(ctx, a)
		}
	})
	done, err := t.handover.Copy(callerCtx, func(line string) { t.notify(Stage, line) })
	stop()
	renewal.Wait()
	t.note("", done...)
	return cmp.Or(err, callerCtx.Err())
}

// addTakeover notes in the record of a change that units are taken over. added are the new services that replace
// them. A new service may normally stay stopped after a change (MayWait). These may not, because their application was
// running before. A second call changes nothing.
func (p *Pending) addTakeover(added []Expectation) {
	p.TakesOver = true
	if p.Old != nil { // Without the old file there is no rollback.
		p.expect(added)
	}
	for i, e := range p.Services {
		replacesUnits := slices.ContainsFunc(added, func(a Expectation) bool { return a.Service == e.Service })
		p.Services[i].MayWait = e.MayWait && !replacesUnits
	}
}

// giveBack undoes takeOver, once the old configuration is in force on all members.
func (t *transaction) giveBack(ctx context.Context) error {
	if !t.pending.TakesOver || t.Safeguards == nil {
		return nil
	}
	t.infof("restoring the units to their previous state")
	done, err := t.Safeguards.GiveBack(ctx, t.Env, t.pending.Version)
	t.note("", done...)
	return err
}

// awaitGuards ends a change that adds or removes units. The members bring their guards up to date unasked, but the
// user's next command may be systemctl. Status reports what is still wrong, so a failure is only a warning.
func (t *transaction) awaitGuards(ctx context.Context, version int) {
	if _, err := t.Safeguards.GiveBack(ctx, t.Env, version); err != nil {
		t.note("warning: ", err.Error())
	}
}

// verifyRollback waits until the services run with the old configuration again, and then gives the units back. They
// stay stopped while a service that has replaced them may still be running. incomplete is the error of the rollback's
// activation, or nil.
func (t *transaction) verifyRollback(ctx context.Context, incomplete error) (Verdict, error) {
	v := t.verify(ctx, withOldConfig)
	err := cmp.Or(v.err(), incomplete)
	newServicesMayRun := v.Unknown != nil || incomplete != nil // In both cases, err is not nil.
	if t.pending.TakesOver && newServicesMayRun {
		return v, fmt.Errorf("%w; the units of the new resources stay stopped", err)
	}
	return v, errors.Join(err, t.giveBack(ctx))
}
