// This file has the last stage of Core: it logs the guest on, for the actions on and reboot. A "member" is one of the
// z/VM systems that the fence device names. An "excused" member does not answer, and is left out. The
// "home" is the member on which the guest was last seen. A member's pending is its call in flight, and overdue is a
// power request that is late with its answer. Either has the ID 0 if there is none.
//
// The logon also completes the proof of a reboot. If Image_Activate starts the guest, it exists and was off on all
// systems. If z/VM answers "already active", the guest may have kept running on a system that nobody asked. The reboot
// must fail then, because the cluster would take over the services of a node that is still running.
//
// Usually the earlier stages have proven the guest off. "Off" is only assumed if z/VM would not say whether the guest
// exists, or which other systems can run it. Such a reboot fails unless this core's own logon starts the guest.

package zvm

import (
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/util/phrase"
)

// elsewhereAfter is how long the core looks for a guest on the members after Image_Activate has answered "already
// active". If no member has the guest by then, it is running on another system.
const elsewhereAfter = 2 * time.Second

// advanceOn sends the next calls that switch the guest on. It prefers the member on which the guest was last seen. The
// guest is on as soon as one member says so.
func (c *Core) advanceOn(now time.Time, acts *Actions) {
	if c.concludeOn(now) {
		return
	}
	if c.plan.HandedOff && c.ledger.Remaining(noteKeptOff, c.plan.Guest) > 0 {
		c.fail(&agentproto.FaultError{Fault: agentproto.GenericError,
			Detail: "guest " + c.plan.Guest + " is not logged on, because somebody has asked for off meanwhile"})
		return
	}
	// No logon is sent while an earlier request may still log the guest off.
	held := c.holdBackLogon(now)
	if c.done != nil { // holdBackLogon has finished the reboot, and left the logon to the agent's caller.
		return
	}
	if c.leavesLogon(now) {
		c.warnf("%s", c.onFault(now).Detail)
		c.finish(Outcome{Deferred: true})
		return
	}
	if !now.Before(c.onUntil) {
		c.retryOn(now, acts)
		return
	}
	target := c.activationTarget()
	waiting := false // It becomes true if any member may still answer.
	for i := range c.members {
		m := &c.members[i]
		if m.excused || c.abandoned(now, i) {
			continue
		}
		waiting = true
		if m.pending.ID != 0 || m.nextCallAt.After(now) {
			continue
		}
		mayLogOn := i == target && !held
		offElsewhere := target >= 0 && i != target && m.power == guestOff
		switch {
		case mayLogOn && m.awaitsLogon(now):
			c.call(now, i, acts, smapi.ImageActivate, "")
		case !offElsewhere:
			c.call(now, i, acts, smapi.ImageStatusQuery, "")
		}
	}
	targetLost := target >= 0 && c.abandoned(now, target)
	if !waiting || targetLost {
		c.retryOn(now, acts)
	}
}

// leavesLogon reports whether a logon that is refused or slow is left to the caller, so that the fencing can end. That
// is not possible while the logon is part of the proof.
func (c *Core) leavesLogon(now time.Time) bool {
	if !c.plan.DeferOn || c.verification.needsLogon() {
		return false
	}
	refused := slices.ContainsFunc(c.members, func(m member) bool { return m.fault != nil })
	return refused || !c.held && now.Sub(c.onSince) >= resendAfter
}

// concludeOn ends the operation if the guest is on, and reports whether it has done so. A reboot fails if the guest
// turns out to have been running all the time.
func (c *Core) concludeOn(now time.Time) bool {
	seenOn := slices.ContainsFunc(c.members, func(m member) bool { return m.power == guestOn })
	appeared := seenOn && !c.activated
	switch {
	case c.plan.Action == agentproto.Reboot && c.mayHaveKeptRunning(now, seenOn):
		c.fail(&agentproto.FaultError{Fault: agentproto.WaitingOff, Detail: fmt.Sprintf(
			"guest %s is not active here, but Image_Activate says that it is already active: it is running on "+
				"another member of the SSI cluster; name the addresses of all members in ip, separated by commas",
			c.plan.Guest)})
	case appeared && c.verification.offAssumed():
		// This core has not started the guest, so the guest may have moved here from a system that nobody asked.
		c.fail(&agentproto.FaultError{Fault: agentproto.WaitingOff,
			Detail: "guest " + c.plan.Guest + " has appeared before it was proven off; fence it again"})
	case seenOn:
		// For a reboot, this is a new boot. Either this core has started the guest, or the guest was proven off, and
		// somebody else has logged it on since. The latter also explains an answer "already active".
		c.finish(Outcome{On: true, Already: c.plan.Action == agentproto.On && !c.activated})
	case c.plan.Action == agentproto.On && c.searchIsOver(now):
		// The guest runs on a system that the device does not name. That is enough for the action on.
		c.finish(Outcome{On: true, Already: !c.activated})
	default:
		return false
	}
	return true
}

// mayHaveKeptRunning reports whether an answer "already active" shows that the guest may never have been off. seenOn
// says that a member has the guest now.
func (c *Core) mayHaveKeptRunning(now time.Time, seenOn bool) bool {
	switch {
	case c.verification.alreadyActiveAt.IsZero():
		return false
	case c.verification.offAssumed():
		return true // The logon was to prove the assumption, and has refuted it.
	}
	return !seenOn && c.searchIsOver(now) // The guest runs on a system that nobody asked.
}

// searchIsOver reports whether Image_Activate has answered "already active" at least elsewhereAfter ago.
func (c *Core) searchIsOver(now time.Time) bool {
	since := c.verification.alreadyActiveAt
	return !since.IsZero() && now.Sub(since) >= elsewhereAfter
}

// abandoned reports whether a member is given up, and has no call under way that could still be answered.
func (c *Core) abandoned(now time.Time, i int) bool {
	return c.members[i].pending.ID == 0 && c.givenUp(now, i)
}

// awaitsLogon reports whether the guest is off there, and no recent Image_Activate is about to change that.
func (m *member) awaitsLogon(now time.Time) bool {
	if m.power != guestOff || m.overdue.ID != 0 {
		return false
	}
	return m.changedAt.IsZero() || now.Sub(m.changedAt) >= resendAfter
}

// answerActivate records an Image_Activate that was accepted, or refused because the guest is active already.
// After a refusal, concludeOn decides whether the guest was ever off.
func (c *Core) answerActivate(now time.Time, i int, res result) {
	if res.ret == 0 { // SMAPI has accepted it.
		c.activated = true
		if c.plan.SkipWaitOn && c.plan.Action == agentproto.Reboot && !c.verification.needsLogon() {
			c.finish(Outcome{})
		}
		return
	}
	// A refusal is harmless if this core's own earlier Image_Activate explains it. It is also harmless if the guest
	// was forced off and no excused member may be running: somebody else has then logged the guest on.
	firstSign := !c.activated && c.verification.alreadyActiveAt.IsZero()
	mayHaveSurvived := c.excusedMayRun || !c.members[c.home].forced
	if firstSign && mayHaveSurvived {
		c.verification.alreadyActiveAt = now
	}
	for j := range c.members {
		if j != i {
			c.members[j].power = guestUnknown // The guest runs on one of them.
		}
	}
}

// activationTarget returns the member on which to log the guest on, or -1 if that is not decided yet.
func (c *Core) activationTarget() int {
	// The first member that is undecided or has a power request ends the search: no other member may get a logon.
	for i := range c.members {
		switch m := &c.members[i]; {
		case m.isUndecided():
			return -1
		case m.hasPowerRequest():
			return i
		}
	}
	mayStartGuest := func(m member) bool { return !m.excused && m.power == guestOff }
	if mayStartGuest(c.members[c.home]) {
		return c.home
	}
	return slices.IndexFunc(c.members, mayStartGuest)
}

// isUndecided reports whether the choice of a target has to wait for the member: the guest is still logging off there,
// or the member has yet to answer. Each member is asked once before the guest is started anywhere.
func (m *member) isUndecided() bool {
	if m.excused {
		return false
	}
	unheard := m.power == guestUnknown && m.fault == nil && m.changedAt.IsZero()
	return unheard || m.power == guestGoingOff
}

// hasPowerRequest reports whether the member has accepted a request to switch the guest, or is late in answering one.
// An excused member is never sent such a request.
func (m *member) hasPowerRequest() bool { return !m.changedAt.IsZero() || m.overdue.ID != 0 }

// retryOn begins another attempt to switch the guest on, or gives up. A reboot that gives up still succeeds, because
// fencing only needs the guest to have been off. It fails if that "off" was only assumed.
func (c *Core) retryOn(now time.Time, acts *Actions) {
	fault := c.onFault(now)
	c.onAttemptsLeft--
	allRefuse := !slices.ContainsFunc(c.members, func(m member) bool { return !m.permanentFault })
	if c.onAttemptsLeft > 0 && !allRefuse {
		c.startOn(now)
		for i := range c.members {
			c.members[i].power = guestUnknown
		}
		c.advanceOn(now, acts)
		return
	}
	if c.verification.offAssumed() {
		fault.Detail = c.verification.assumption + "; " + fault.Detail
	} else if c.plan.Action == agentproto.Reboot {
		c.warnf("%v: %s", agentproto.WaitingOn, fault.Detail)
		c.finish(Outcome{})
		return
	}
	c.fail(fault)
}

// onFault says why the guest is not on.
func (c *Core) onFault(now time.Time) *agentproto.FaultError {
	if c.openLogoff() > 0 {
		return &agentproto.FaultError{Fault: agentproto.WaitingOn,
			Detail: "earlier requests may still log guest " + c.plan.Guest + " off; log it on later"}
	}
	for _, m := range c.members {
		decisive := m.permanentFault || len(c.members) == 1
		if m.fault != nil && decisive {
			return m.fault
		}
	}
	return &agentproto.FaultError{Fault: agentproto.WaitingOn,
		Detail: fmt.Sprintf("guest %s is not logged on after %v", c.plan.Guest,
			phrase.Duration(now.Sub(c.onSince).Round(time.Second)))}
}
