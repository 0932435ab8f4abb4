package zvm

import (
	"errors"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/fencing/agentproto"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
	"github.com/haobox/haobox/internal/util/phrase"
)

// A request that z/VM has received cannot be taken back, and a busy worker may execute it after the agent has gone.
// The core waits for the answer to a power request. Without one, it waits until the request has expired before it
// does what that request would undo. Otherwise a late logoff could hit the guest's next boot, and a late logon could
// revive a guest that was reported as off.

// Ledger tells the core which power requests are open: its own, which the shell records with [Call.Record], and
// those of other agents. [agentproto.Ledger] implements it.
type Ledger interface {
	Remaining(action, guest string) time.Duration
}

// power returns agentproto.Off or On for a power request, and "" for a question.
func (c Call) power() string {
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
	if c.power() == "" {
		return func(Answer) {}
	}
	end := ledger.Begin(c.power(), c.Target, limit)
	return func(a Answer) { end(c.staysOpen(a)) }
}

// staysOpen reports whether z/VM may execute a power request after this answer.
func (c Call) staysOpen(a Answer) bool {
	if a.Err != nil {
		return !errors.Is(a.Err, smapi.ErrConnect) && !errors.Is(a.Err, smapi.ErrRequest)
	}
	// z/VM refuses an order for a guest that is logging off. So if it accepts two, a logoff uses up only one.
	if a.Return == 0 && c.Repeats {
		return true
	}
	return smapi.Classify(c.Function, a.Return, a.Reason) == smapi.Started
}

// setAsideOverdue frees the members whose power request is slow, so that they can be asked for its effect.
func (c *Core) setAsideOverdue(now time.Time) {
	for i := range c.members {
		if m := &c.members[i]; m.pending.power() != "" && now.Sub(m.sentAt) >= resendAfter {
			c.activated = c.activated || m.pending.Function == smapi.ImageActivate
			m.overdue, m.pending = m.pending, Call{}
			m.power = guestUnknown
		}
	}
}

// awaitsAnswer reports whether the end of the logoff waits for the answer to an order. With DeferOn, services are
// waiting, and the ledger protects the logon.
func (c *Core) awaitsAnswer(now time.Time) bool {
	if c.plan.DeferOn || !now.Before(c.deadline) {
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

// holdOff gives the action "off" the time to watch the guest until an open logon has expired.
func (c *Core) holdOff(now time.Time) {
	if remaining := c.openLogon(); remaining > 0 {
		c.hold(now, "watching guest "+c.plan.Guest+" for up to "+phrase.Duration(remaining.Round(time.Second))+
			", because an earlier request may still log it on")
	}
}

// holdOn reports whether the logon has to wait. It ends a reboot whose caller will log the guest on, unless only
// that logon can prove that the guest was off.
func (c *Core) holdOn(now time.Time) bool {
	switch remaining := c.openLogoff(); {
	case remaining == 0:
		return false
	case c.plan.DeferOn && c.verification.assumption == "":
		c.finish(Outcome{Deferred: true})
	default:
		c.hold(now, agentproto.HoldNotice(c.plan.Guest, remaining))
	}
	return true
}

// hold keeps a wait for an open request from using up PowerTimeout, and says once why the core is waiting.
func (c *Core) hold(now time.Time, why string) {
	if now.Sub(c.begunAt) < agentproto.HoldLimit {
		c.deadline = now.Add(c.plan.PowerTimeout)
	}
	if !c.held {
		c.held = true
		c.notices = append(c.notices, why)
	}
}
