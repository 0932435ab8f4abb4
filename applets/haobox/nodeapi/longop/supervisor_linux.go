// This file notices that the leader of a long operation (the process that runs its steps) is lost, and takes over. The
// supervisor on each node reads its own copy of the record. While an operation is running, it asks the leader's node
// whether a process there still holds the lock. If none does, the supervisor tries to get the lock and lead the next
// term.
//
// The "record" has the latest operation of each kind, and a "term" is the time of one leader. compare returns 0 for
// two copies of the same version of an operation. An operation is Unlocked if its leader works without the lock,
// because the cluster is not running on its node. It is Offered while the chosen leader has yet to begin.

package longop

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/idle"
	"github.com/haobox/haobox/platform"
)

// remindEvery is how often an interrupted operation is offered to the members, for those that have joined. Our choice.
const remindEvery = 10 * time.Second

// Supervise watches the leaders of running operations until ctx ends, and takes over from those that are lost. It
// calls log for each start, step and end. It keeps the worker from exiting while an operation is unfinished.
func (m Member) Supervise(ctx context.Context, log func(line string)) {
	env := m.Node.Env
	var logger sync.WaitGroup
	defer logger.Wait()
	logger.Go(func() { audit(ctx, env, log) })
	// due is when to ask other nodes next, and confirmed is when the leader was last known to be alive. Like now, they
	// count from the start of the polling. watched is the operation as it was when it last changed.
	var due, confirmed time.Duration
	var watched api.Operation
	allowExit := func() {} // It ends the hold of the last round. A second call has no effect.
	file := reader{env: env}
	for now := range platform.Poll(ctx, env.Clock, readEvery, platform.NoLimit) {
		known, _ := file.read() // The next round tries again.
		o := known.current()
		allowExit()
		if o.Unfinished() {
			allowExit = idle.Hold()
		}
		progressed := o.ID != watched.ID || o.Term != watched.Term || o.Serial != watched.Serial
		if progressed {
			watched, confirmed = o, now
			due = min(due, now+shareEvery)
		}
		switch {
		case !o.Unfinished() || lockedHere(env): // There is nothing to watch, or this node holds the lock.
			confirmed = now
		case o.State == api.OperationInterrupted && now >= due: // It waits for a person, so only spread the record.
			due = now + remindEvery
			_, _ = locate(ctx, env).refresh(ctx) // The next reminder tries again.
		case now >= due || o.Offered: // After a handover, the chosen node must not wait for its next turn to ask.
			due = now + shareEvery
			if m.watch(ctx, o, now-confirmed) {
				confirmed = now
			}
		}
	}
}

// watch reports whether a running operation has a leader at work. absent is the time since that was last confirmed. If
// the leader is lost and absence.mayTakeOver allows it, watch starts the next term in a goroutine, and returns true.
func (m Member) watch(ctx context.Context, o api.Operation, absent time.Duration) (alive bool) {
	here := locate(ctx, m.Node.Env)
	mayAnswer := here.member(o.Leader) || o.Unlocked
	if o.Leader != here.local && mayAnswer {
		// The error only says that this node could not store the record. The answers are valid all the same.
		known, answers, _ := here.share(ctx, []string{o.Leader}, Offer{record{o}, o.Kind})
		// The leader is alive if its node holds the lock, or if the operation has moved on.
		if answers[o.Leader].Busy || compare(known.of(o.Kind), o) != 0 {
			return true
		}
	}
	// The lost leader was on this node, and another node may have taken over since. Find that out before taking the
	// lock, because holding it even briefly could make an administrator's command fail.
	if o.Leader == here.local {
		if known, err := here.refresh(ctx); err == nil && compare(known.of(o.Kind), o) != 0 {
			return true
		}
	}
	a := absence{
		local: here.local, quorate: here.quorate, member: here.member(o.Leader),
		unfenced: unfenced(ctx, here, o.Leader), lasted: absent,
	}
	// The takeover waits until the lost node is fenced, which the operation itself may have blocked.
	awaitsFencing := a.quorate && a.unfenced
	if kind, err := m.kind(o); err == nil && awaitsFencing {
		kind.unblock(ctx, m.Node, o.Leader)
	}
	if !a.mayTakeOver(o) {
		return false
	}
	locked, err := lockAndRefresh(ctx, here.env, o.Title)
	if err != nil {
		return false // A leader that hangs keeps the lock until systemd's watchdog ends it.
	}
	latest := locked.known.of(o.Kind)
	lacksQuorum := !locked.quorate && !o.Unlocked
	if compare(latest, o) != 0 || lacksQuorum { // Either may have changed before the lock was taken.
		locked.release()
		return false
	}
	go func() {
		defer locked.release()
		_, _ = m.lead(ctx, locked, takeOver(latest, m.policy(o), locked.local)) // The outcome is in the record.
	}()
	return true
}

// lead carries out a term with the recorded state. If the operation is not running, it only records that.
func (m Member) lead(ctx context.Context, t lockedView, o api.Operation) (api.Operation, error) {
	if o.State != api.OperationRunning {
		return o, t.announce(ctx, o)
	}
	r := newRun(m.Node, t, m.policy(o), o)
	kind, err := m.kind(o)
	if err == nil {
		err = kind.load(r)
	}
	if err != nil {
		o.State, o.Fault = r.policy.stuck(), err.Error()
		_ = t.announce(ctx, o) // The first error is the one to report.
		return o, err
	}
	return r.lead(ctx)
}

// unfenced reports whether a node has left, but may still be running because it has not been fenced. In a cluster of
// two, such a node even has quorum. If fenced is running and does not answer, the result is true.
func unfenced(ctx context.Context, here nodeView, node string) bool {
	if here.member(node) {
		return false
	}
	domain, err := api.GetFenceDomain.Call(ctx, api.NewClient(here.env.FS))
	if err != nil {
		return !api.IsNotRunning(err)
	}
	return slices.ContainsFunc(slices.Concat(domain.Victims, domain.Members), func(id cluster.NodeID) bool {
		return here.name(id) == node
	})
}

// audit logs the changes of this node's record. Viewers of luci read the log, so it has only what they may see.
func audit(ctx context.Context, env platform.Env, log func(string)) {
	file := reader{env: env}
	// What is finished at the start is not logged again, unless this read fails. What is unfinished is logged, because
	// it may be the reason why this process was started.
	before, _ := file.read()
	before = slices.DeleteFunc(slices.Clone(before), api.Operation.Unfinished)
	for range platform.Poll(ctx, env.Clock, readEvery, platform.NoLimit) {
		known, _ := file.read() // The next round tries again.
		for _, o := range known {
			old := before.of(o.Kind)
			fresh := o.ID != old.ID || o.Attempt != old.Attempt
			switch {
			case fresh && o.Halt == api.HaltCancel:
				log(fmt.Sprintf("%s cancels %s (operation %s)", o.By, o.Title, o.ID))
			case fresh:
				log(fmt.Sprintf("%s %s (operation %s, attempt %d)",
					o.By, cmp.Or(o.Audit, "starts "+o.Title), o.ID, o.Attempt))
			case o.Describe() == old.Describe():
				continue
			}
			log(fmt.Sprintf("operation %s: %s", o.ID, api.WithoutAnswers(o.Describe())))
		}
		before, _ = before.merge(known...)
	}
}
