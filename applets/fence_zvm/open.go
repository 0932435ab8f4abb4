// This file keeps a delayed power request from undoing a later one. A request that z/VM has received cannot be
// cancelled, and a busy SMAPI worker may execute it after the agent has exited. A late logoff would then hit the
// guest's next boot, and a late logon would revive a guest that was reported as off.
//
// So each power request is recorded in a ledger before it is sent. It is "open" until its answer shows that z/VM is
// done with it, or until it expires. The core does not log a guest on while a logoff is open, and the action off does
// not succeed while a logon is open. An "order" is a request that logs the guest off.
//
// The core is the state machine that fences one guest, and does no I/O. Its "shell" sends the calls to SMAPI, z/VM's
// management API, and passes the answers back. A "member" is one of the z/VM systems that may run the guest.
// Plan.DeferOn says that the caller will log the guest on later if a reboot cannot do that at once.

package zvm

import (
	"errors"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/internal/util/phrase"
)

// Ledger tells the core which power requests are open: its own, which the shell records with [Call.Record], and
// those of other agents. [agentproto.Ledger] implements it.
type Ledger interface {
	Remaining(action, guest string) time.Duration
	Note(topic, guest string, lifetime time.Duration)
}

// powerAction returns agentproto.Off or On for a power request, and "" for a question.
func (c Call) powerAction() string {
	switch {
	case c.IsOrder():
		return agentproto.Off
	case c.Function == smapi.ImageActivate:
		return agentproto.On
	}
	return ""
}

// Record enters a power request into a ledger before it is sent. limit is how long the shell will wait. Give the
// answer to ended before the core gets it.
func (c Call) Record(ledger *agentproto.Ledger, limit time.Duration) (ended func(Answer)) {
	if c.powerAction() == "" || c.ID < 0 { // A fence race keeps notes of its own.
		return func(Answer) {}
	}
	end := ledger.Begin(c.powerAction(), c.Target, limit)
	// An agent that sees its guest go off stops waiting early. The request may still be in z/VM's queue then.
	endQueued := ledger.Begin(c.powerAction(), c.Target, requestLife-fence.RequestLifetime)
	return func(a Answer) {
		open := c.staysOpen(a)
		end(open)
		if !open {
			endQueued(false)
		}
	}
}

// staysOpen reports whether z/VM may execute a power request after this answer.
func (c Call) staysOpen(a Answer) bool {
	if a.Err != nil { // Only after these two errors is it certain that z/VM has not received the request.
		return !errors.Is(a.Err, smapi.ErrConnect) && !errors.Is(a.Err, smapi.ErrRequest)
	}
	// z/VM refuses an order for a guest that is already logging off. If it accepts a repeated order, it has not yet
	// executed the first one. One of the two logs the guest off, and the other may hit the next boot.
	if a.Return == 0 && c.Repeats {
		return true
	}
	return smapi.Classify(c.Function, a.Return, a.Reason) == smapi.Started
}

// awaitsAnswer reports whether the core stays in stageOff to wait for the answer to an overdue order. With DeferOn it
// does not: services are waiting for the result, and the ledger holds back the later logon.
func (c *Core) awaitsAnswer(now time.Time) bool {
	if c.plan.DeferOn || !now.Before(c.offUntil) {
		return false
	}
	return slices.ContainsFunc(c.members, func(m member) bool { return m.overdue.ID != 0 })
}

// openLogoff returns for how long an earlier request may still log the guest off.
func (c *Core) openLogoff() time.Duration { return c.ledger.Remaining(agentproto.Off, c.plan.Guest) }

// openLogon returns for how long an earlier request may still log on a guest that is to stay off.
func (c *Core) openLogon() time.Duration {
	if c.plan.Action != agentproto.Off {
		return 0
	}
	return c.ledger.Remaining(agentproto.On, c.plan.Guest)
}

// extendForOpenLogon extends the deadline of the action off while a logon is open, so that the core keeps watching the
// guest.
func (c *Core) extendForOpenLogon(now time.Time) {
	if remaining := c.openLogon(); remaining > 0 {
		c.hold(now, &c.offUntil, "watching guest "+c.plan.Guest+" for up to "+
			phrase.Duration(remaining.Round(time.Second))+", because an earlier request may still log it on")
	}
}

// holdBackLogon reports whether the logon must wait for an open logoff, and extends the deadline for that wait. With
// DeferOn it finishes the reboot instead, and leaves the logon to the caller. It cannot do so if "off" is only
// assumed, because the logon is then the proof.
func (c *Core) holdBackLogon(now time.Time) bool {
	switch remaining := c.openLogoff(); {
	case remaining == 0:
		return false
	case c.plan.DeferOn && !c.verification.offAssumed():
		c.finish(Outcome{Deferred: true})
	default:
		c.hold(now, &c.onUntil, agentproto.HoldNotice(c.plan.Guest, remaining))
	}
	return true
}

// hold moves the limit of a stage, so that the wait for an open request does not use up PowerTimeout. It says once why
// the core is waiting.
func (c *Core) hold(now time.Time, until *time.Time, why string) {
	if now.Sub(c.begunAt) < agentproto.HoldLimit {
		*until = now.Add(c.plan.PowerTimeout)
	}
	if !c.held {
		c.held = true
		c.notices = append(c.notices, why)
	}
}
