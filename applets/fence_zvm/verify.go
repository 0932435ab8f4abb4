// This file has the second stage of Core. All members (the z/VM systems that the fence device names) have called the
// guest "not active", but z/VM gives the same answer in two cases in which the node is still running:
//
//  1. The guest runs on a system of the SSI cluster that the device does not name. SSI_Query rules that out.
//  2. The guest's name is misspelt. Image_Recycle or a query of the user directory rules that out.
//
// The core asks these questions one at a time. A reboot may go on with an "assumption" instead of an answer, because a
// logon that z/VM accepts rules out both cases. An "excused" member does not answer, and is left out.
//
// plan.Verify is the option verify_plug. It says when case 2 is checked: VerifyAuto needs a proof for off and reboot,
// VerifyAlways also for status, and VerifyNever and VerifyDevice ask nothing.

package zvm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// verification is the state of this stage. A guest that was seen on and forced off needs no questions.
type verification struct {
	// systemQuestions are the calls that are left to find out which systems can run the guest.
	systemQuestions []question
	// existenceQuestions are the calls that are left to find out whether the guest exists.
	existenceQuestions []question
	// on says that the guest is on, and that the questions only test the device.
	on bool
	// tries is how often the first of systemQuestions was asked without an answer.
	tries int
	// answerBy is when the question in flight times out.
	answerBy time.Time
	// retryAt ends the pause before a question is repeated. It is zero outside such a pause.
	retryAt time.Time
	// systems are the members of the addresses' SSI clusters that can run a guest.
	systems []smapi.SSIMember
	// standalone is how many addresses belong to a system without a cluster.
	standalone int
	// assumption describes what is not proven yet, or is "". The reboot succeeds only if Image_Activate proves it.
	assumption string
	// alreadyActiveAt is when Image_Activate first said that the guest is active already, with no earlier call of
	// this core that can have caused it. It is zero otherwise.
	alreadyActiveAt time.Time
}

// offAssumed reports whether a reboot has gone on without a full proof that the guest is off.
func (v *verification) offAssumed() bool { return v.assumption != "" }

// needsLogon reports whether the proof of a reboot depends on what becomes of its logon.
func (v *verification) needsLogon() bool { return v.offAssumed() || !v.alreadyActiveAt.IsZero() }

// question is a call of the verification.
type question struct {
	function, target string
	// member is the index in Core.members of the system that is asked.
	member int
}

// queryAhead is an SSI_Query that was sent before it was known to be needed.
type queryAhead struct {
	call Call
	// answer is nil while the call is under way.
	answer *Answer
}

// verifyTries is how often a question about the systems is asked that gets no
// answer, and verifyPause is the pause in between.
const (
	verifyTries = 3
	verifyPause = 500 * time.Millisecond
)

// askAhead sends SSI_Query together with the first status queries if services are waiting for the result, so that
// "off" takes one round trip. Other runs send it only when they need it: if the password is wrong, each extra call
// counts toward locking the user out.
func (c *Core) askAhead(now time.Time, acts *Actions) {
	// fenced uses these two modes when "off" decides a fencing: VerifyNever if it has seen the guest before, and
	// VerifyAlways otherwise.
	servicesWait := c.plan.Verify == VerifyAlways || c.plan.Verify == VerifyNever
	if c.plan.Action == agentproto.Status && servicesWait {
		c.ahead = &queryAhead{call: c.newCall(now, 0, smapi.SSIQuery, "ALL", "")}
		acts.Calls = append(acts.Calls, c.ahead.call)
	}
}

// takeAhead lets the call of askAhead be the first question of the verification.
func (c *Core) takeAhead(now time.Time) {
	// If a member is excused, the early answer is too old. The member may have come back and taken the guest, so z/VM
	// must report it as down again after the others have said "off".
	if c.ahead == nil || slices.ContainsFunc(c.members, func(m member) bool { return m.excused }) {
		return
	}
	if c.ahead.answer == nil {
		c.query = c.ahead.call
		return
	}
	c.answerVerification(now, c.ahead.call, c.ahead.answer)
}

// statusOn ends the action status for a guest that is on. With VerifyDevice, it first checks that the device names all
// systems that can run the guest.
func (c *Core) statusOn(now time.Time) {
	if c.plan.Verify != VerifyDevice {
		c.finish(Outcome{On: true})
		return
	}
	on := slices.IndexFunc(c.members, func(m member) bool { return m.power == guestOn || m.power == guestGoingOff })
	c.stage, c.query = stageVerify, Call{}
	c.verification = verification{on: true, systemQuestions: []question{{smapi.SSIQuery, "ALL", on}}}
}

// startVerify lists what has to be asked about a guest that every member
// calls off.
func (c *Core) startVerify(now time.Time) {
	c.stage = stageVerify
	d := &c.verification
	*d = verification{answerBy: now.Add(c.plan.CallLimit)}
	first := -1 // It becomes the first member that is not excused.
	for i := range c.members {
		// This stage does not wait for a late power request. Only the ledger, which records the requests that may
		// still take effect, has to know of its answer.
		c.members[i].overdue = sentCall{}
		if !c.members[i].excused {
			d.systemQuestions = append(d.systemQuestions, question{smapi.SSIQuery, "ALL", i})
			if first < 0 {
				first = i
			}
		}
	}
	if c.forcedOff() {
		d.systemQuestions = nil
	}
	if !c.seenOn && !c.plan.MissingAsOff {
		c.listExistenceQuestions(first)
	}
	if c.done == nil {
		c.takeAhead(now)
	}
}

// listExistenceQuestions lists the questions about a guest that nobody has seen running. All go to the member with the
// index first.
func (c *Core) listExistenceQuestions(first int) {
	d := &c.verification
	if slices.ContainsFunc(c.members, func(m member) bool { return m.missing }) {
		c.failMissing()
		return
	}
	if !c.plan.Verify.asksForExistence() {
		return
	}
	if c.plan.Action != agentproto.Status {
		// Image_Recycle does nothing to a guest that is off, and answers differently for an unknown name. If somebody
		// has just logged the guest on, it recycles the guest; this run then fails, and the next one fences it.
		d.existenceQuestions = append(d.existenceQuestions, question{smapi.ImageRecycle, c.plan.Guest, first})
	}
	// openLogoff is for how long an earlier request may still log the guest off.
	if c.plan.Action == agentproto.Reboot && c.openLogoff() == 0 {
		return // Image_Activate shows whether the guest exists, and does not wait for the directory manager.
	}
	// Ask for the list of names first, because the guest's own directory entry contains its password.
	d.existenceQuestions = append(d.existenceQuestions, question{smapi.ImageNameQueryDM, "", first},
		question{smapi.ImageQueryDM, c.plan.Guest, first})
}

// failMissing ends the operation because there is no such guest.
func (c *Core) failMissing() {
	c.fail(&agentproto.FaultError{Fault: agentproto.StatusUnknown, Cause: fence.CauseNoGuest,
		Detail: "z/VM has no guest " + c.plan.Guest +
			": refusing to report it as fenced; correct its name (port or plug) in the fence device"})
}

// advanceVerify asks the next question, or ends the stage when there is none. c.query is the question in flight.
func (c *Core) advanceVerify(now time.Time, acts *Actions) {
	d := &c.verification
	if c.query.ID != 0 {
		if now.Before(d.answerBy) {
			return
		}
		q := c.query
		c.query = Call{}
		c.answerVerification(now, q, &Answer{ID: q.ID, Err: smapi.ErrTimeout})
		if c.done != nil || c.stage != stageVerify {
			return
		}
	}
	next := d.systemQuestions
	if len(next) == 0 {
		next = d.existenceQuestions
	}
	switch {
	case len(next) == 0:
		c.verified(now)
	case now.Before(d.retryAt):
		return // The same question is asked again after a pause.
	default:
		d.retryAt, d.answerBy = time.Time{}, now.Add(c.plan.CallLimit)
		c.query = c.newCall(now, next[0].member, next[0].function, next[0].target, "")
		acts.Calls = append(acts.Calls, c.query)
	}
}

// verified goes on with a guest that is off, as far as can be known.
func (c *Core) verified(now time.Time) {
	switch c.plan.Action {
	case agentproto.Status:
		c.finish(Outcome{On: c.verification.on})
	case agentproto.Reboot:
		c.startOn(now)
	default:
		c.finish(Outcome{Already: !c.seenOn})
	}
}

// answerVerification takes the answer to a question. An answer that proves that the guest exists empties
// existenceQuestions. One that settles nothing leaves that to the next question.
func (c *Core) answerVerification(now time.Time, q Call, a *Answer) {
	res := result{q.Function, a.Return, a.Reason}
	if a.Err != nil {
		res.ret = -1 // Without an answer, the codes are 0/0, which would read as success.
	}
	if q.Function == smapi.SSIQuery {
		c.answerSystems(now, q, a, res)
		return
	}
	d := &c.verification
	d.existenceQuestions = d.existenceQuestions[1:]
	listed := contains(a.Names, c.plan.Guest)
	switch q.Function {
	case smapi.ImageRecycle:
		switch {
		case a.Err != nil:
			// z/VM may have executed the Recycle. A guest that was just logged on would then be booting again.
			c.fail(transportFault(c.plan.Members[q.Member], a.Err))
		case res.is(codeNotActive):
			d.existenceQuestions = nil
		case res.is(codeNoSuchGuest):
			c.failMissing()
		case res.ret == 0, res.is(codeLogoffPending), res.is(codeAlreadyActive):
			c.fail(&agentproto.FaultError{Fault: agentproto.WaitingOff, Detail: "guest " + c.plan.Guest + " was " +
				"logged on while it was being fenced, and is now being recycled; fence it again"})
		case len(d.existenceQuestions) == 0:
			c.existenceUnproven()
		}
	case smapi.ImageNameQueryDM:
		switch {
		case res.is(codeOK) && listed:
			d.existenceQuestions = nil
		case res.is(codeOK) && len(a.Names) > 0:
			c.failMissing()
		case errors.Is(a.Err, smapi.ErrTimeout): // The next question would wait as well, and take another worker.
			d.existenceQuestions = nil
			c.existenceUnproven()
		}
	case smapi.ImageQueryDM:
		switch {
		case res.is(codeNotInDirectory), res.is(codeNoSuchGuest):
			c.failMissing()
		case res.ret != 0:
			c.existenceUnproven()
		}
	}
}

// existenceUnproven handles a guest that is not active, when z/VM does not say whether it exists. A plain status only
// warns, a reboot leaves the proof to its logon, and everything else fails.
func (c *Core) existenceUnproven() {
	const hint = "check the name and the directory manager, and let the SMAPI user call Image_Recycle or " +
		"Image_Name_Query_DM (VSMWORK1 AUTHLIST)"
	text := fmt.Sprintf("guest %s is not active, and z/VM does not say whether it exists", c.plan.Guest)
	switch {
	case c.plan.Action == agentproto.Status && c.plan.Verify != VerifyAlways:
		c.warnf("%s; a misspelt name looks the same", text)
	case c.plan.Action == agentproto.Reboot:
		c.verification.assumption = cmp.Or(c.verification.assumption, text+": check the name")
	default:
		c.fail(&agentproto.FaultError{
			Fault: agentproto.StatusUnknown, Detail: text + ": " + hint + "; missing_as_off=1 accepts it as off",
		})
	}
}

// answerSystems records the answer of one member to SSI_Query. It fails the operation if more systems can run the
// guest than the device has addresses for. It can only count them, because SSI_Query returns names and no addresses.
func (c *Core) answerSystems(now time.Time, q Call, a *Answer, res result) {
	d := &c.verification
	down := 0 // These members were excused, so their addresses cover no system that can run the guest.
	for _, m := range c.members {
		if m.excused && c.plan.Unreachable == UnreachableDown {
			down++
		}
	}
	askedAhead := c.ahead != nil && q.ID == c.ahead.call.ID
	switch {
	case res.standalone():
		d.standalone++
	// The early answer is too old: an absent member may have come back and taken the guest before the others said
	// "off". The question stays in the list, and is asked again.
	case askedAhead && len(a.SSI.Away()) > 0:
		return
	case res.ret == 0 && len(a.SSI.Members) > 0:
		for _, m := range c.plan.Unreachable.hosts(a.SSI) {
			if !slices.ContainsFunc(d.systems, func(have smapi.SSIMember) bool { return have.System == m.System }) {
				d.systems = append(d.systems, m)
			}
		}
	default:
		c.systemsUnknown(now, q, a, res, down > 0)
		return
	}
	d.tries = 0
	d.systemQuestions = d.systemQuestions[1:]
	if d.standalone == 0 && len(d.systems) == len(c.members) {
		d.systemQuestions = nil // All members belong to one cluster.
	}
	if d.standalone+len(d.systems) <= len(c.members)-down {
		return
	}
	advice := "name the addresses of all members in ip, separated by commas"
	if down > 0 {
		advice = "a member that does not answer is no longer down, or ip names a system outside the cluster"
	}
	c.fail(&agentproto.FaultError{Fault: agentproto.StatusUnknown, Detail: fmt.Sprintf(
		"%s it can run on another member of the SSI cluster (%s): %s",
		c.doubt("but"), smapi.SystemNames(d.systems), advice)})
}

// systemsUnknown handles an SSI_Query that has failed: it has the question repeated, or gives up. Without an answer,
// "not active" is a proof only if the administrator has set all_systems. That option does not help if a member was
// excused (someDown), because only z/VM can confirm that the member is down.
func (c *Core) systemsUnknown(now time.Time, q Call, a *Answer, res result, someDown bool) {
	d := &c.verification
	forbidden := !someDown && smapi.Classify(res.function, res.ret, res.reason) == smapi.Privilege
	d.tries++
	if c.plan.AllSystems && !someDown {
		d.systemQuestions, d.tries = nil, 0
		return
	}
	if !forbidden && d.tries < verifyTries {
		d.retryAt = now.Add(verifyPause)
		return
	}
	fault := res.fault(c.prefix(q.Member))
	if a.Err != nil {
		fault = transportFault(c.plan.Members[q.Member], a.Err)
	}
	if forbidden {
		fault = &agentproto.FaultError{Fault: agentproto.StatusUnknown, Detail: "the user may not call SSI_Query"}
	}
	fault.Detail = c.doubt("and") + " it is not known whether other z/VM systems can run it: " + fault.Detail
	if !someDown {
		fault.Detail += "; " + DeclareAdvice
	}
	if !someDown && a.Err == nil && res.permanent() { // Any other failure may pass without that advice.
		fault.Cause |= fence.CauseSystemsUndeclared
	}
	if forbidden && c.plan.Action == agentproto.Reboot {
		d.assumption, d.systemQuestions, d.tries = fault.Detail, nil, 0 // Image_Activate can still prove it.
		return
	}
	c.fail(fault)
}

// doubt begins a message about the systems that can run the guest. It ends with a conjunction.
func (c *Core) doubt(conjunction string) string {
	if c.verification.on {
		return "guest " + c.plan.Guest + " is on, but could not be proven off after a logoff, because"
	}
	return "guest " + c.plan.Guest + " is not active here, " + conjunction
}
