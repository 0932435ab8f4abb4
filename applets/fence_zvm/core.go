// This file decides how a z/VM guest is switched off, and when that is proven. Core is a state machine without I/O.
// Its "shell" (device.fence) sends the SMAPI calls that Core asks for, and passes the answers back. An operation has
// up to three stages: switch the guest off (this file), verify that "not active" is a proof (verify.go), and switch
// the guest on (activate.go).
//
// A "member" is one z/VM system that the fence device names. Several members form an SSI cluster, in which a running
// guest can move from one to another. An "order" is a call that logs the guest off: Image_Deactivate, or
// Image_Recycle, which also logs it on again. A member that does not answer is "silent". It blocks the proof unless it
// is "excused": z/VM reports it as down, the guest was forced off elsewhere, or the administrator ignores it.
// SSI_Query is the call that asks one member for the state of all.
//
// The methods that take an index i are about c.members[i].

package zvm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/util/phrase"
)

// The core polls the status until the guest is off. It starts quickly, because most guests are gone within a fraction
// of a second. Each pause is an eighth longer than the one before, up to Plan.PollInterval. So the polling adds about
// an eighth to the time that the logoff takes.
const (
	firstPause  = 20 * time.Millisecond
	pauseGrowth = 8
	// resendAfter is when a Deactivate or Activate that was accepted, but shows no effect, is sent once more. One
	// that has no answer by then is not repeated: the core goes on waiting for it, and watches the guest meanwhile.
	resendAfter = 5 * time.Second
	// cyclePause is the longest pause while a Recycle is to be proven: the
	// guest may be off for a moment only.
	cyclePause = 200 * time.Millisecond
	// minFirstAnswer is the shortest time that a member gets for its first answer.
	minFirstAnswer = time.Second
	// SilentAfter is when SSI_Query is asked about a member whose first call is still under
	// way. A system that is down does not refuse a connection, so that call lasts to its limit.
	SilentAfter = time.Second
	// consoleLimit is how long fencing waits for the console output.
	consoleLimit = 2 * time.Second
)

// Verify selects how to check that a guest exists if it was never seen running.
// z/VM answers "not active" for a misspelt name as well.
type Verify int

const (
	// VerifyAuto needs a proof for off and reboot. Status only warns without one.
	VerifyAuto Verify = iota
	// VerifyAlways needs a proof for status too.
	VerifyAlways
	// VerifyNever does not ask. An answer that the guest does not exist counts
	// anyway.
	VerifyNever
	// VerifyDevice is VerifyNever for the test of a device. Status then fails for a guest that is on, unless the
	// device names every system that can run it.
	VerifyDevice
)

// asksForExistence reports whether z/VM is asked if a guest that nobody has seen exists.
func (v Verify) asksForExistence() bool { return v != VerifyNever && v != VerifyDevice }

// Plan describes the operation on one guest.
type Plan struct {
	// Action is one of agentproto.On, Off, Reboot and Status.
	Action string
	Guest  string
	// Members name the z/VM systems in messages; calls use their index. More
	// than one are the members of an SSI cluster: the guest may run on any.
	Members []string
	// Cycle reboots by Image_Recycle.
	Cycle bool
	// Console saves the guest's console output before it is forced off.
	Console bool
	// ForceTime is the force_time of Image_Deactivate; "IMMED" forces.
	ForceTime string
	Verify    Verify
	// MissingAsOff treats a guest that does not exist as off.
	MissingAsOff bool
	// Unreachable says whether a silent member can be excused. With UnreachableDown it is if z/VM reports it as down
	// or the guest was forced off elsewhere, with UnreachableIgnored always, and with UnreachableFails never.
	Unreachable Unreachable
	// AllSystems declares that only Members can run the guest. It counts where SSI_Query gives no answer.
	AllSystems bool
	// FirstAnswerLimit is how long the first answer of a member may take, with
	// repeated calls; a call whose own limit is longer may take more.
	FirstAnswerLimit time.Duration
	// AnswerLimit is when a status query without an answer is sent again. Its answer still counts if it comes later.
	AnswerLimit time.Duration
	// LateAnswerLimit replaces a shorter FirstAnswerLimit for a member that has taken a query, and may yet answer it.
	LateAnswerLimit time.Duration
	// CallLimit bounds one call. A status query and a power request may get more.
	CallLimit time.Duration
	// PowerTimeout bounds the time from the first answer until the guest is
	// off, and again until it is on.
	PowerTimeout time.Duration
	// PowerWait is a pause after each accepted Deactivate and Activate.
	PowerWait time.Duration
	// PollInterval is the longest pause between two status calls.
	PollInterval time.Duration
	// OnAttempts is the number of attempts to switch the guest on, at least 1.
	OnAttempts int
	// SkipWaitOn ends a reboot when Image_Activate is accepted.
	SkipWaitOn bool
	// DeferOn says that the caller switches the guest on if a reboot cannot do that at once.
	DeferOn bool
	// HandedOff says that this action on completes an earlier reboot, so that a later off cancels it.
	HandedOff bool
	// Race is for a guest that may be fencing the caller. Core leaves it to its gate.
	Race Race
}

// Call is a request for the shell to send. Its result always comes back as an
// Answer with the same ID.
type Call struct {
	ID       int
	Member   int
	Function string
	Target   string
	// Param is the force_time of Image_Deactivate.
	Param string
	// Limit bounds the call; it ends before the core's own deadline does.
	Limit time.Duration
	// Patient says that the answer is wanted for all of Limit, even if the shell has a shorter limit for an exchange.
	Patient bool
	// Repeats says that z/VM has accepted an earlier order, which has shown no effect. If z/VM accepts this one too,
	// one of the two may hit the next boot, so the request stays open in the ledger.
	Repeats bool
	// Won says, with AskPermit, that the order need not wait for a turn of the fence race.
	Won bool
}

// Answer is the result of a Call.
type Answer struct {
	ID             int
	Return, Reason int
	// Names is the content of a name array, or date and time of
	// Image_Query_Activate_Time.
	Names []string
	// SSI is the output of SSI_Query.
	SSI smapi.SSI
	// Err is set if there is no return code: no connection, lost, garbled.
	Err error
}

// Actions are what the shell does after a Step.
type Actions struct {
	Calls []Call
	// Wake is when to call Step again without an answer. It is zero only when the operation has ended.
	Wake time.Time
	// Warnings and Notices are for the log, one line each.
	Warnings []string
	Notices  []string
	// Done ends the operation; no call is outstanding that matters.
	Done *Outcome
}

// Outcome is the end of an operation.
type Outcome struct {
	// Err is nil if the action succeeded.
	Err *agentproto.FaultError
	// On is the guest's state as it was last seen.
	On bool
	// Already says that nothing had to be done.
	Already bool
	// Deferred says that the guest is off, and that the caller has to switch it on.
	Deferred bool
}

// powerState is what a member says of the guest.
type powerState int

const (
	guestUnknown powerState = iota
	guestOn
	guestGoingOff // A logoff or a force is pending, so the guest is still on.
	guestOff
)

// member is what the core knows of one z/VM system.
type member struct {
	// power is the member's last answer about the guest.
	power powerState
	// askedAt is when the call was sent that gave this answer.
	askedAt time.Time
	// pending is the call in flight. Its ID is 0 if there is none.
	pending Call
	// overdue is a power request in flight that was set aside. Its ID is 0 if there is none.
	overdue sentCall
	// unanswered are the status queries that were set aside since the last answer, and since any other call.
	unanswered []sentCall
	// slowest is the longest time that an answer has taken.
	slowest time.Duration
	// sentAt is when the pending call was sent, or else the last one.
	sentAt time.Time
	// nextCallAt is when the member may be called again.
	nextCallAt time.Time
	// pause is the time between two polls. It grows from call to call.
	pause time.Duration
	// fault is why the last call gave no answer about the guest, or nil.
	fault *agentproto.FaultError
	// permanentFault says that repeating the call will not help.
	permanentFault bool
	// answered says that the member has answered at least once.
	answered bool
	// missing says that it does not know the guest (return code 200, reason 4).
	missing bool
	// changedAt is when it last accepted a Deactivate, Recycle or Activate, or zero.
	changedAt time.Time
	// forced says that it has begun a logoff for a Deactivate or Recycle: the guest went off, it did not move away.
	// A logoff that was pending already does not count, because the end of a relocation may look like one.
	forced bool
	// seenOn says that the guest was seen on here.
	seenOn bool
	// recycle is how far a reboot by Image_Recycle has come.
	recycle recycle
	// consoleAsked says that the console output was asked for.
	consoleAsked bool
	// excused says that the member is unreachable and need not answer.
	excused bool
}

// recycle is a reboot by Image_Recycle at one member.
type recycle struct {
	step recycleStep
	// activationTime is when the guest was logged on before the Recycle, or "" if z/VM has not said that.
	activationTime string
	// proven says that the guest was off after the Recycle. It may be on again.
	proven bool
	// skipped says that the guest is to be forced off and on instead.
	skipped bool
}

// recycleStep is what has happened last in a recycle.
type recycleStep int

const (
	recycleUnasked  recycleStep = iota
	recycleReady                // The guest's activation time was asked for.
	recycleAccepted             // The member has accepted the Recycle.
	recycleCompared             // The time was asked for again since the last status, and was still the same.
)

func (r *recycle) accepted() bool { return r.step >= recycleAccepted }

// stage is how far the operation has come.
type stage int

const (
	stageOff stage = iota // The core switches the guest off, or only asks for its status.
	stageVerify
	stageOn
)

// Core decides how one guest is fenced. It is driven by Step and has no clock, no randomness and no connection. It is
// not safe for concurrent use.
//
// For off and reboot, an Outcome without an error promises two things:
//
//  1. Each member has said "not active" after the guest was last seen on, or is excused, or has proven a Recycle.
//  2. The guest was forced off. Or else it exists, and no other system can run it.
//
// The ledger lists the power requests, also of earlier runs of the agent, that z/VM may still carry out. They are
// called "open". The core never logs a guest on while the ledger has an open request to log it off.
type Core struct {
	plan    Plan
	ledger  Ledger
	members []member
	stage   stage
	// lastID is the ID of the newest call.
	lastID int
	// begunAt is the time of the first Step.
	begunAt time.Time
	// offUntil is when stageOff gives up the members that have no proof yet. It moves while an open logon is waited
	// for. It also allows one more call for the SSI_Query about silent members, and one after they are excused.
	offUntil time.Time
	// onUntil is when the present attempt of stageOn has failed. It moves while an open logoff is waited for.
	onUntil time.Time
	// seenOn says that the guest was seen on.
	seenOn bool
	// lastOnAt is when the newest call was sent that found it on.
	lastOnAt time.Time
	// allOffAt is since when all members say off. It is zero if one does not.
	allOffAt time.Time
	// home is the member on which the guest was last seen, and on which it is activated.
	home int
	// activated says that the guest may be on because of this core's Image_Activate.
	activated bool
	// onAttemptsLeft counts the attempts to switch the guest on, with the one under way.
	onAttemptsLeft int
	// onSince is when the first of those attempts began.
	onSince time.Time
	// query is the call in flight that is not about one member's guest. Its ID is 0 if there is none.
	query Call
	// ahead is the SSI_Query that goes out beside the first questions of a status, or nil.
	ahead *queryAhead
	// ssiAskedEarly says that SSI_Query was asked about silent members when the others had said "off".
	ssiAskedEarly bool
	// ssiAsked says that it was asked when the silent members were given up.
	ssiAsked bool
	// ssi is the answer that did not excuse them.
	ssi smapi.SSI
	// excusedMayRun says that a member was excused although it may be running.
	excusedMayRun bool
	// held says that the log has mentioned the wait for an open request.
	held         bool
	verification verification
	warnings     []string
	notices      []string
	// done is the result, or nil while the operation goes on.
	done *Outcome
}

// NewCore returns the core for a plan. Its first Step starts the work.
func NewCore(p Plan, ledger Ledger) *Core {
	p.PollInterval = max(p.PollInterval, firstPause)
	c := &Core{plan: p, ledger: ledger, members: make([]member, len(p.Members)), onAttemptsLeft: max(p.OnAttempts, 1)}
	if p.Action == agentproto.On {
		c.stage = stageOn
	}
	return c
}

// Step takes the answer to an earlier call, or nil if the time has come, and
// returns what to do next. After Done it returns nothing.
func (c *Core) Step(now time.Time, a *Answer) Actions {
	if c.done != nil {
		return Actions{}
	}
	first := c.begunAt.IsZero()
	if first {
		c.begunAt = now
		switch answerBy := now.Add(c.plan.FirstAnswerLimit); c.plan.Action {
		case agentproto.Status: // It needs one more call after the first answer. The others must wait for the guest.
			c.offUntil = answerBy.Add(c.plan.CallLimit)
		case agentproto.On:
			c.onSince, c.onUntil = now, answerBy.Add(c.plan.PowerTimeout)
		default:
			c.offUntil = answerBy.Add(c.plan.PowerTimeout)
		}
	}
	if a != nil {
		c.answer(now, a)
	}
	var acts Actions
	if c.done == nil {
		acts = c.advance(now)
	}
	if first {
		c.askAhead(now, &acts)
	}
	acts.Warnings, c.warnings = c.warnings, nil
	acts.Notices, c.notices = c.notices, nil
	acts.Done = c.done
	return acts
}

// finish ends the operation.
func (c *Core) finish(o Outcome) { c.done = &o }

// fail ends the operation with a fault.
func (c *Core) fail(f *agentproto.FaultError) { c.finish(Outcome{Err: f, On: c.anyOn()}) }

func (c *Core) warnf(format string, args ...any) {
	c.warnings = append(c.warnings, fmt.Sprintf(format, args...))
}

func (c *Core) anyOn() bool {
	return slices.ContainsFunc(c.members, func(m member) bool {
		return m.power == guestOn || m.power == guestGoingOff
	})
}

// memberPrefix starts a message about member i: with nothing if there is only one.
func memberPrefix(members []string, i int) string {
	if len(members) == 1 {
		return ""
	}
	return "member " + members[i] + ": "
}

func (c *Core) prefix(i int) string { return memberPrefix(c.plan.Members, i) }

// answer records the answer to a call. It ignores the answer to a call that the core no longer waits for.
func (c *Core) answer(now time.Time, a *Answer) {
	if c.query.ID == a.ID && a.ID != 0 {
		q := c.query
		c.query = Call{}
		if c.stage == stageVerify {
			c.answerVerification(now, q, a)
		} else {
			c.answerSSI(now, a)
		}
		return
	}
	if c.ahead != nil && c.ahead.call.ID == a.ID {
		c.ahead.answer = a
		return
	}
	for i := range c.members {
		m := &c.members[i]
		c.takeBack(i, a)
		if m.pending.ID == a.ID && a.ID != 0 {
			call := m.pending
			m.pending = Call{}
			c.answerMember(now, i, call, a)
			return
		}
	}
}

// answerMember takes in the answer of one member.
func (c *Core) answerMember(now time.Time, i int, call Call, a *Answer) {
	m := &c.members[i]
	if call.Function == smapi.ImageConsoleGet {
		m.nextCallAt = now // Fencing goes on, whatever the result.
		if a.Err == nil && a.Return == 0 {
			c.notices = append(c.notices,
				"the console output of guest "+c.plan.Guest+" is in the reader of the SMAPI user")
		}
		return
	}
	longest := c.plan.PollInterval
	if m.recycle.accepted() {
		longest = min(longest, cyclePause)
	}
	m.nextCallAt = now.Add(m.pause)
	m.pause = min(m.pause+m.pause/pauseGrowth, longest)
	if a.Err != nil {
		m.fault = transportFault(c.plan.Members[i], a.Err)
		m.permanentFault = permanent(a.Err)
		if !m.permanentFault && call.Function != smapi.ImageStatusQuery {
			// z/VM may have executed the request although its answer was lost, so ask for the status first.
			m.power = guestUnknown
			if call.Function == smapi.ImageActivate && !errors.Is(a.Err, smapi.ErrConnect) {
				c.activated = true
			}
		}
		return
	}
	firstAnswer := !slices.ContainsFunc(c.members, func(m member) bool { return m.answered })
	if firstAnswer && c.plan.Action != agentproto.Status {
		// The time for the change begins with the first answer from z/VM.
		until := now.Add(c.plan.PowerTimeout)
		c.offUntil, c.onUntil = earlier(c.offUntil, until), earlier(c.onUntil, until)
	}
	if !c.reportsOff(i) {
		c.allOffAt = time.Time{} // A second round that has begun without this member must begin again.
	}
	m.answered = true
	c.noteAnswer(now, m)
	res := result{call.Function, a.Return, a.Reason}
	switch call.Function {
	case smapi.ImageStatusQuery:
		c.answerStatus(now, i, res, a.Names)
	case smapi.ImageQueryActivateTime:
		c.answerActivationTime(now, i, res, a.Names)
	default:
		c.answerChange(now, i, call.Function, res)
	}
}

// earlier returns the first of two times.
func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// answerStatus takes in the answer to Image_Status_Query.
func (c *Core) answerStatus(now time.Time, i int, res result, names []string) {
	m := &c.members[i]
	m.fault, m.missing = nil, false
	m.recycle.step = min(m.recycle.step, recycleAccepted) // The time is to be compared again.
	switch {
	case res.is(codeStatusInactive) && contains(names, c.plan.Guest):
		m.power = guestUnknown // The answer says "not active" but lists the guest as active, so ask again.
		m.fault = res.fault(c.prefix(i))
		return
	case res.is(codeStatusInactive), res.is(codeNotActive):
		m.power, m.askedAt = guestOff, m.sentAt
		return
	case res.is(codeNoSuchGuest):
		m.power, m.askedAt, m.missing = guestOff, m.sentAt, true
		return
	case res.is(codeOK):
		m.power = guestOn
		if !m.hasPowerRequest() {
			m.nextCallAt = now // The next call is not a poll, so it need not wait.
		}
	case res.is(codeLogoffPending):
		m.power = guestGoingOff
	default:
		m.power = guestUnknown
		c.takeRefusal(i, res)
		return
	}
	// The guest is on. If this member was excused, the core has wrongly assumed that the guest does not run there.
	// The run fails then. The lines after that still record the answer, but Step sends nothing more.
	if m.excused && !c.activated {
		c.fail(&agentproto.FaultError{Fault: agentproto.StatusUnknown,
			Detail: c.prefix(i) + "reported late that guest " + c.plan.Guest + " is logged on there; try again"})
	}
	m.seenOn, m.askedAt = true, m.sentAt
	c.seenOn, c.home, c.allOffAt = true, i, time.Time{}
	if m.sentAt.After(c.lastOnAt) {
		c.lastOnAt = m.sentAt
	}
}

// contains reports whether a name array has the guest.
func contains(names []string, guest string) bool {
	return slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(strings.TrimSpace(n), guest) })
}

// takeRefusal takes in a return code that says nothing about the guest.
func (c *Core) takeRefusal(i int, res result) {
	m := &c.members[i]
	m.fault = res.fault(c.prefix(i))
	m.permanentFault = res.permanent()
}

// answerChange takes in the answer to Deactivate, Recycle or Activate. None
// of them is a proof: what counts is the next status.
func (c *Core) answerChange(now time.Time, i int, function string, res result) {
	m := &c.members[i]
	m.fault, m.power = nil, guestUnknown
	accepted := res.ret == 0 || res.is(codeLogoffPending)
	if function == smapi.ImageActivate {
		accepted = res.ret == 0 || res.is(codeAlreadyActive)
	}
	mustExist := c.plan.Action == agentproto.Reboot && !c.seenOn && !c.plan.MissingAsOff
	switch {
	case accepted:
		if function == smapi.ImageActivate {
			c.answerActivate(now, i, res)
		} else if res.ret == 0 {
			m.forced = true
		}
		m.changedAt = now
		m.pause = firstPause
		m.nextCallAt = now.Add(c.plan.PowerWait)
		if function == smapi.ImageRecycle {
			m.recycle.step = max(m.recycle.step, recycleAccepted)
		}
	case res.is(codeNotActive), res.is(codeNoSuchGuest) && function != smapi.ImageActivate:
		return // The guest is not active on the system that was asked to log it off.
	case res.is(codeNoSuchGuest) && mustExist: // The logon of a reboot shows that the name is wrong.
		c.failMissing()
	case function == smapi.ImageRecycle && res.permanent():
		m.recycle.skipped = true
		c.warnf("%s; forcing the guest off and on instead", res.fault(c.prefix(i)).Detail)
	default:
		c.takeRefusal(i, res)
		m.permanentFault = m.permanentFault || res.is(codeNoSuchGuest)
	}
}

// answerActivationTime records when the guest was logged on. A Recycle can be so fast that no status query sees the
// guest off. So the core asks for this time before and after the Recycle: a different time proves a new logon.
func (c *Core) answerActivationTime(now time.Time, i int, res result, names []string) {
	m := &c.members[i]
	stamp := ""
	if res.ret == 0 {
		stamp = strings.Join(names, " ")
	}
	loggedOnAnew := stamp != "" && m.recycle.activationTime != "" && stamp != m.recycle.activationTime
	switch {
	case !m.recycle.accepted():
		m.recycle.activationTime, m.recycle.step, m.nextCallAt = stamp, recycleReady, now // The Recycle is next.
	case loggedOnAnew:
		m.power, m.askedAt, m.recycle.proven = guestOff, now, true
	case res.ret == 0:
		m.recycle.step, m.nextCallAt = recycleCompared, now // It is the same activation as before.
	default:
		m.power = guestUnknown
	}
}

// advance decides what to send and when to wake, or ends the operation.
func (c *Core) advance(now time.Time) Actions {
	var acts Actions
	c.setAsideOverdue(now)
	for {
		before := c.stage
		switch c.stage {
		case stageOff:
			c.advanceOff(now, &acts)
		case stageVerify:
			c.advanceVerify(now, &acts)
		case stageOn:
			c.advanceOn(now, &acts)
		}
		if c.done != nil || c.stage == before {
			break
		}
	}
	if c.done != nil {
		return Actions{Calls: acts.Calls}
	}
	acts.Wake = c.nextWake(now)
	return acts
}

// deadline is when the present stage stops waiting.
func (c *Core) deadline() time.Time {
	switch c.stage {
	case stageOff:
		return c.offUntil
	case stageOn:
		return c.onUntil
	}
	return cmp.Or(c.verification.retryAt, c.verification.answerBy)
}

// nextWake is the earliest time at which something is due without an answer.
func (c *Core) nextWake(now time.Time) time.Time {
	at := c.deadline()
	wakeAt := func(t time.Time) {
		if t.After(now) && t.Before(at) {
			at = t
		}
	}
	for i := range c.members {
		m := &c.members[i]
		polled := m.pending.ID == 0 && !m.permanentFault && !c.settled(i)
		if polled {
			wakeAt(m.nextCallAt)
		}
		wakeAt(m.sentAt.Add(c.patience(m)))
		if !m.answered {
			wakeAt(c.begunAt.Add(c.plan.FirstAnswerLimit))
			wakeAt(m.sentAt.Add(SilentAfter))
		}
	}
	return at
}

// call sends a function to a member.
func (c *Core) call(now time.Time, i int, acts *Actions, function, param string) {
	m := &c.members[i]
	if m.pause == 0 {
		m.pause = min(firstPause, c.plan.PollInterval)
	}
	m.pending, m.sentAt = c.newCall(now, i, function, c.plan.Guest, param), now
	m.pending.Patient = c.patience(m) > 0
	m.pending.Repeats = m.forced && m.pending.IsOrder()
	if function != smapi.ImageStatusQuery {
		m.unanswered = nil // Their answers would take the place of this call.
	}
	if !m.answered && c.plan.CallLimit <= c.plan.FirstAnswerLimit {
		// A call to a member that has never answered ends with FirstAnswerLimit, or soon after. That does not apply if
		// CallLimit is the longer one, as with the option disable_timeout, which leaves the limits to the agent's
		// caller.
		m.pending.Limit = min(m.pending.Limit, max(c.begunAt.Add(c.plan.FirstAnswerLimit).Sub(now), minFirstAnswer))
	}
	acts.Calls = append(acts.Calls, m.pending)
}

func (c *Core) newCall(now time.Time, i int, function, target, param string) Call {
	c.lastID++
	limit := c.plan.CallLimit
	switch function {
	case smapi.ImageConsoleGet:
		limit = min(limit, consoleLimit)
	case smapi.ImageDeactivate, smapi.ImageRecycle, smapi.ImageActivate:
		// The last quarter is for a second request.
		limit = max(limit, c.plan.PowerTimeout*3/4, (queueGrowth+1)*c.members[i].slowest)
	case smapi.ImageStatusQuery:
		if c.members[i].answered {
			limit = max(limit, c.plan.PowerTimeout)
		}
	}
	return Call{
		ID: c.lastID, Member: i, Function: function, Target: target, Param: param,
		Limit: max(min(limit, c.deadline().Sub(now)), time.Millisecond),
	}
}

// reportsOff reports whether the last answer of a member is "off", and was asked for after the guest was last seen on.
// An older "off" proves nothing, because the guest may have moved to that member since.
func (c *Core) reportsOff(i int) bool {
	m := &c.members[i]
	if m.power != guestOff {
		return false
	}
	return !c.seenOn || m.askedAt.After(c.lastOnAt)
}

// accountedFor reports whether a member reports the guest off, has proven a Recycle, or need not answer.
func (c *Core) accountedFor(i int) bool {
	m := &c.members[i]
	return c.reportsOff(i) || m.excused || m.recycle.proven
}

// settled reports whether the core needs no further answer from a member. If there are several members, each must say
// "off" again after all have said it once. A single round could miss a running guest:
//
//  1. The guest runs on member B. Member A answers "not active".
//  2. The guest moves from B to A.
//  3. Member B answers "not active".
func (c *Core) settled(i int) bool {
	m := &c.members[i]
	switch {
	case m.excused, m.recycle.proven:
		return true
	case c.stage == stageOn, c.openLogon() > 0:
		return false
	case !c.reportsOff(i):
		return false
	case len(c.members) == 1:
		return true
	}
	return !c.allOffAt.IsZero() && !m.askedAt.Before(c.allOffAt)
}

// beginSecondRound has all members asked again at once, if each has now said "off" or is given up. settled says why.
func (c *Core) beginSecondRound(now time.Time) {
	if len(c.members) == 1 || !c.allOffAt.IsZero() {
		return
	}
	for i := range c.members {
		if !c.accountedFor(i) && !c.givenUp(now, i) {
			return
		}
	}
	c.allOffAt = now
	for i := range c.members {
		c.members[i].nextCallAt = now
	}
}

// givenUp reports whether the core has stopped calling a member. That happens after a permanent fault, or if the
// member has not answered once within FirstAnswerLimit. Unless the member is excused later, the proof of "off" fails.
func (c *Core) givenUp(now time.Time, i int) bool {
	m := &c.members[i]
	switch {
	case m.permanentFault:
		return true
	case m.answered, now.Before(c.begunAt.Add(c.plan.FirstAnswerLimit)):
		return false
	}
	mayYetAnswer := m.unanswered != nil && now.Before(c.begunAt.Add(c.plan.LateAnswerLimit))
	return m.fault != nil && !mayYetAnswer || c.needsNoOthers()
}

// forcedOff reports whether the guest is gone from the member that forced it off. The other members do not matter
// then, because an SSI cluster runs a guest on one member at a time. Only an immediate logoff counts: a guest that got
// time to shut down may have moved in that time.
func (c *Core) forcedOff() bool {
	h := &c.members[c.home]
	if h.recycle.proven {
		return true
	}
	return h.forced && c.reportsOff(c.home) && c.plan.ForceTime == smapi.Immediate
}

// needsNoOthers reports whether the plan lets a guest that was forced off excuse the silent members.
func (c *Core) needsNoOthers() bool { return c.plan.Unreachable == UnreachableDown && c.forcedOff() }

// advanceOff sends the next calls that switch the guest off or, for the action status, only ask for its state. When no
// member is left to ask, it begins the verification, or decides on the members that gave no proof.
func (c *Core) advanceOff(now time.Time, acts *Actions) {
	awaitsSSI := c.ssiAsked && c.query.ID != 0
	// excuse has sent an SSI_Query, and its time is over. The silent members are judged without its answer.
	if awaitsSSI && !now.Before(c.offUntil) {
		c.answer(now, &Answer{ID: c.query.ID, Err: smapi.ErrTimeout})
	}
	c.extendForOpenLogon(now)
	c.beginSecondRound(now)
	open, lost := 0, 0 // They count the unsettled members that are still asked, and those that no longer are.
	for i := range c.members {
		m := &c.members[i]
		if c.settled(i) {
			continue
		}
		switch {
		case c.givenUp(now, i), !now.Before(c.offUntil):
			lost++
		default:
			open++
			due := m.pending.ID == 0 && !m.nextCallAt.After(now)
			if due && !c.waitsForOthers(i) {
				c.callNext(now, i, acts)
			}
		}
	}
	// If z/VM already reports the silent members as down, the proof need not wait until they are given up.
	mayAskEarly := c.plan.Unreachable == UnreachableDown && !c.ssiAskedEarly
	if mayAskEarly && c.onlySilent(now) {
		c.ssiAskedEarly = true
		c.askSSI(now, acts)
	}
	if c.plan.Action == agentproto.Status && c.anyOn() {
		c.statusOn(now)
		return
	}
	if open > 0 || c.awaitsAnswer(now) {
		return
	}
	if lost == 0 {
		c.query = Call{} // An SSI_Query about a member that has answered since is no longer wanted.
		c.startVerify(now)
		return
	}
	goesOn := c.excuse(now, acts)
	if !goesOn {
		c.fail(c.offFault())
	}
}

// waitsForOthers reports whether a member has said "off" while another one still has the guest. Asking it again is
// useless until the guest is off there too, because only a later "off" counts.
func (c *Core) waitsForOthers(i int) bool {
	return c.members[i].power == guestOff && c.anyOn()
}

// callNext sends the next call to a member that is not known to be off.
func (c *Core) callNext(now time.Time, i int, acts *Actions) {
	m := &c.members[i]
	since := now.Sub(m.changedAt)
	recycling := m.recycle.accepted() && !m.recycle.skipped
	if recycling && since >= c.plan.PowerTimeout/2 {
		// Accepted, but not proven in half of the time.
		m.recycle.skipped, m.changedAt = true, time.Time{}
		c.warnf("%sImage_Recycle of guest %s cannot be proven; forcing it off and on instead",
			c.prefix(i), c.plan.Guest)
	}
	function, param := c.nextFunction(m, since)
	wantsConsole := c.plan.Console && !m.consoleAsked && m.power == guestOn
	forcesOff := function == smapi.ImageDeactivate || function == smapi.ImageRecycle
	if wantsConsole && forcesOff {
		m.consoleAsked = true
		function, param = smapi.ImageConsoleGet, ""
	}
	c.call(now, i, acts, function, param)
}

// nextFunction chooses the next call to a member. since is the time since the member last accepted a change.
func (c *Core) nextFunction(m *member, since time.Duration) (function, param string) {
	mayOrder := c.plan.Action != agentproto.Status && m.power == guestOn && m.overdue.ID == 0
	if !mayOrder {
		return smapi.ImageStatusQuery, ""
	}
	// A Recycle logs the guest on by itself. So it is not used while an earlier request may still log the guest off:
	// that request would hit the new boot.
	cycle := c.plan.Cycle && c.plan.Action == agentproto.Reboot && !m.recycle.skipped && c.openLogoff() == 0
	if cycle {
		return m.recycle.nextRecycleFunction(), ""
	}
	// Only an immediate logoff is repeated. Any other gives the guest time to shut down.
	resendDue := since >= resendAfter && c.plan.ForceTime == smapi.Immediate
	if m.changedAt.IsZero() || resendDue {
		return smapi.ImageDeactivate, c.plan.ForceTime
	}
	return smapi.ImageStatusQuery, ""
}

// nextRecycleFunction chooses the next call of a reboot by Image_Recycle. The core asks for the activation time, sends
// the Recycle, and then asks in turn for the status and for the activation time, until one of them shows the reboot.
func (r *recycle) nextRecycleFunction() string {
	switch {
	case r.step == recycleUnasked:
		return smapi.ImageQueryActivateTime
	case r.step == recycleReady:
		return smapi.ImageRecycle
	case r.step == recycleAccepted && r.activationTime != "":
		return smapi.ImageQueryActivateTime
	}
	return smapi.ImageStatusQuery
}

// excuse applies the option ssi_unreachable if some members are silent and all others say "off". It excuses the silent
// ones, or sends the SSI_Query that decides on them. It returns false if the operation has to fail.
func (c *Core) excuse(now time.Time, acts *Actions) bool {
	if !c.onlySilent(now) {
		return false // This includes a member that does not repeat its "off".
	}
	switch c.plan.Unreachable {
	case UnreachableIgnored:
		for i := range c.members {
			if !c.accountedFor(i) {
				c.warnf("%sdoes not answer and is ignored, as ssi_unreachable=ignore says; "+
					"a guest %s running there is not noticed", c.prefix(i), c.plan.Guest)
				c.members[i].excused = true
			}
		}
		c.offUntil = now.Add(c.plan.CallLimit) // The others need time for their second round.
		c.advanceOff(now, acts)
		return true
	case UnreachableDown:
		if !c.ssiAsked {
			c.ssiAsked = true
			c.offUntil = now.Add(c.plan.CallLimit) // One more call is allowed, even after offUntil.
			c.askSSI(now, acts)
		}
		return c.query.ID != 0
	}
	return false
}

// onlySilent reports whether some members are silent, and all others say
// "off".
func (c *Core) onlySilent(now time.Time) bool {
	silent, off := 0, 0
	for i := range c.members {
		m := &c.members[i]
		if m.excused {
			continue
		}
		justAsked := m.fault == nil && m.pending.ID != 0 && now.Sub(m.sentAt) < SilentAfter
		switch {
		case m.recycle.proven, c.reportsOff(i):
			off++
		case !m.silent(), justAsked: // A member that was only just asked may still answer.
			return false
		default:
			silent++
		}
	}
	return silent > 0 && off > 0
}

// askSSI asks a member that has answered which members are down. The callers have checked onlySilent, so there is such
// a member.
func (c *Core) askSSI(now time.Time, acts *Actions) {
	first := slices.IndexFunc(c.members, func(m member) bool { return m.power == guestOff || m.recycle.proven })
	c.query = c.newCall(now, first, smapi.SSIQuery, "ALL", "")
	acts.Calls = append(acts.Calls, c.query)
}

// silent reports whether a member gives no answer, and the guest was never
// seen on there. One that refuses is not silent.
func (m *member) silent() bool {
	if m.seenOn || m.permanentFault {
		return false
	}
	return !m.answered || m.fault != nil
}

// answerSSI excuses the silent members if z/VM says that they are down. After the silent members were given up
// (ssiAsked), it also excuses them if the guest was forced off on another member.
func (c *Core) answerSSI(now time.Time, a *Answer) {
	var silent []int
	for i := range c.members {
		if c.members[i].silent() && !c.reportsOff(i) {
			silent = append(silent, i)
		}
	}
	var why string
	switch {
	case len(silent) == 0:
		return // They have answered meanwhile.
	case restIsDown(a.SSI, len(c.members)-len(silent), len(silent)):
		why = "SSI_Query says that it is down"
	case !c.ssiAsked:
		return // They may still answer.
	// Outside an SSI cluster, nothing keeps a second guest of the same name from running on a silent system.
	case c.needsNoOthers() && !(result{smapi.SSIQuery, a.Return, a.Reason}).standalone():
		why = "guest " + c.plan.Guest + " was forced off on " + c.plan.Members[c.home]
		c.excusedMayRun = true
	default:
		c.ssi = a.SSI // offFault quotes it.
		return
	}
	for _, i := range silent {
		c.warnf("%sdoes not answer; %s", c.prefix(i), why)
		c.members[i].excused = true
	}
	// The others are asked again: the guest may have moved to them before its member went down.
	c.allOffAt, c.offUntil = time.Time{}, now.Add(c.plan.CallLimit)
}

// offFault says why "off" is not proven: the guest is still on, or a member gives no usable answer. A permanent fault
// takes precedence, then any other fault of an unsettled member, and then the timeout.
func (c *Core) offFault() *agentproto.FaultError {
	var fault *agentproto.FaultError
	for i := range c.members {
		m := &c.members[i]
		if m.permanentFault && m.fault != nil {
			return m.fault
		}
		if c.settled(i) {
			continue
		}
		switch {
		case m.fault != nil:
			fault = m.fault
		case fault == nil && c.seenOn:
			fault = &agentproto.FaultError{Fault: agentproto.WaitingOff,
				Detail: fmt.Sprintf("%sguest %s is still logged on after %v",
					c.prefix(c.home), c.plan.Guest, phrase.Duration(c.plan.PowerTimeout))}
		case fault == nil:
			fault = &agentproto.FaultError{Fault: agentproto.TimedOut,
				Detail: fmt.Sprintf("%sno answer on guest %s", c.prefix(i), c.plan.Guest)}
		}
	}
	if fault == nil {
		fault = &agentproto.FaultError{
			Fault: agentproto.StatusUnknown, Detail: "no member reports whether guest " + c.plan.Guest + " is on",
		}
	}
	if c.anyOn() {
		return &agentproto.FaultError{Fault: agentproto.WaitingOff, Cause: fault.Cause, Detail: fault.Detail}
	}
	return &agentproto.FaultError{Fault: fault.Fault, Cause: fault.Cause, Detail: fault.Detail + notDown(c.ssi)}
}

// startOn begins an attempt to switch the guest on.
func (c *Core) startOn(now time.Time) {
	c.stage = stageOn
	c.onUntil = now.Add(c.plan.PowerTimeout)
	if c.onSince.IsZero() {
		c.onSince = now
	}
	for i := range c.members {
		m := &c.members[i]
		m.fault, m.permanentFault = nil, false
		m.changedAt = time.Time{}
		m.pause, m.nextCallAt = firstPause, now
		if m.recycle.proven {
			m.power, m.recycle.proven = guestUnknown, false // The Recycle logs the guest on, so poll first.
		}
	}
}
