package zvm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/fencing/agentproto"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
)

// verification rules out the two reasons why a guest can be running although every member that was asked calls it
// off. It may run on a member that was not asked, or its name may be misspelt. z/VM answers "not active" in both
// cases. A guest that was seen on and forced off needs no verification.
type verification struct {
	// systemQuestions are the calls that are left to find out which systems can run the guest.
	systemQuestions []question
	// existenceQuestions are the calls that are left to find out whether the guest exists.
	existenceQuestions []question
	// on says that the guest is on, and that the questions only test the device.
	on bool
	// tries is how often the first question was asked without an answer.
	tries int
	// systems are the members of the addresses' SSI clusters that can run a guest.
	systems []smapi.SSIMember
	// standalone is how many addresses belong to a system without a cluster.
	standalone int
	// assumption says what is only assumed, or is "". Image_Activate can prove it or take it back.
	assumption string
	// alreadyActiveAt is when Image_Activate first said that the guest is active already, with no earlier call of
	// this core that can have caused it. It is zero otherwise.
	alreadyActiveAt time.Time
}

// question is a call of the verification.
type question struct {
	function, target string
	member           int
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

// askAhead sends SSI_Query beside the first questions of a status that services wait for, so that "off" takes one
// round trip. Other runs ask it only if they need it: each call repeats a wrong password.
func (c *Core) askAhead(now time.Time, acts *Actions) {
	servicesWait := c.plan.Verify == VerifyAlways || c.plan.Verify == VerifyNever
	if c.plan.Action == agentproto.Status && servicesWait {
		c.ahead = &queryAhead{call: c.newCall(now, 0, smapi.SSIQuery, "ALL", "")}
		acts.Calls = append(acts.Calls, c.ahead.call)
	}
}

// takeAhead lets the call of askAhead be the first question of the verification.
func (c *Core) takeAhead(now time.Time) {
	if c.ahead == nil || slices.ContainsFunc(c.members, func(m member) bool { return m.excused }) {
		return // That a member is down has to be said again, after the others have said "off".
	}
	if c.ahead.answer == nil {
		c.query = c.ahead.call
		return
	}
	c.answerVerification(now, c.ahead.call, c.ahead.answer)
}

// statusOn ends the status of a guest that is on. The test of a device first asks the guest's system for the others.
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
	c.stage, c.deadline = stageVerify, now.Add(c.plan.CallLimit)
	d := &c.verification
	*d = verification{}
	first := -1
	for i := range c.members {
		c.members[i].overdue = Call{} // From now on, only the ledger has to know of its answer.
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

// listExistenceQuestions lists what the member first is asked about a guest that nobody has seen.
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
		// It does nothing to a guest that is off. One that was logged on this
		// moment goes off and on, and the next attempt finds it.
		d.existenceQuestions = append(d.existenceQuestions, question{smapi.ImageRecycle, c.plan.Guest, first})
	}
	if c.plan.Action == agentproto.Reboot && c.openLogoff() == 0 {
		return // Image_Activate will tell at once, and it does not wait for the directory manager.
	}
	// The list comes before the entry, which holds the guest's password.
	d.existenceQuestions = append(d.existenceQuestions, question{smapi.ImageNameQueryDM, "", first},
		question{smapi.ImageQueryDM, c.plan.Guest, first})
}

// failMissing ends the operation because there is no such guest.
func (c *Core) failMissing() {
	c.fail(&agentproto.FaultError{Fault: agentproto.StatusUnknown,
		Detail: "z/VM " + string(api.CauseNoGuest) + " " + c.plan.Guest +
			": refusing to report it as fenced; correct its name (port or plug) in the fence device"})
}

// advanceVerify asks the next question, or goes on when there is none.
func (c *Core) advanceVerify(now time.Time, acts *Actions) {
	d := &c.verification
	if c.query.ID != 0 {
		if now.Before(c.deadline) {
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
	case d.tries > 0 && now.Before(c.deadline):
		return // The same question is asked again after a pause.
	default:
		c.deadline = now.Add(c.plan.CallLimit)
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

// answerVerification takes in the answer to a question.
func (c *Core) answerVerification(now time.Time, q Call, a *Answer) {
	res := result{q.Function, a.Return, a.Reason}
	if a.Err != nil {
		res.ret = -1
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
			// If it was logged on this moment, it may be on its way back.
			c.fail(transportFault(c.plan.Members[q.Member], a.Err))
		case res.is(200, 12):
			d.existenceQuestions = nil
		case res.is(200, 4):
			c.failMissing()
		case res.ret == 0, res.is(200, 16), res.is(200, 8):
			c.fail(&agentproto.FaultError{Fault: agentproto.WaitingOff, Detail: "guest " + c.plan.Guest + " was " +
				"logged on while it was being fenced, and is now being recycled; fence it again"})
		case len(d.existenceQuestions) == 0:
			c.existenceUnproven()
		}
	case smapi.ImageNameQueryDM:
		switch {
		case res.is(0, 0) && listed:
			d.existenceQuestions = nil
		case res.is(0, 0) && len(a.Names) > 0:
			c.failMissing()
		case errors.Is(a.Err, smapi.ErrTimeout): // The next question would wait as well, and take another worker.
			d.existenceQuestions = nil
			c.existenceUnproven()
		}
	case smapi.ImageQueryDM:
		switch {
		case res.is(400, 4), res.is(200, 4):
			c.failMissing()
		case res.ret != 0:
			c.existenceUnproven()
		}
	}
}

// existenceUnproven decides what to make of a guest that is off, if it exists.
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

// answerSystems takes in the answer of one member to SSI_Query.
func (c *Core) answerSystems(now time.Time, q Call, a *Answer, res result) {
	d := &c.verification
	down := 0 // addresses that were excused by SSI_Query, which has to say so again
	for _, m := range c.members {
		if m.excused && c.plan.Unreachable == UnreachableDown {
			down++
		}
	}
	askedAhead := c.ahead != nil && q.ID == c.ahead.call.ID
	switch {
	case res.standalone():
		d.standalone++
	case askedAhead && len(a.SSI.Away()) > 0:
		return // The member may have come back, and taken the guest, before the others said "off".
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

// systemsUnknown takes in an SSI_Query that says nothing. Then "not active" is no proof, unless the administrator has
// declared the systems. A declaration cannot say that a member is down.
func (c *Core) systemsUnknown(now time.Time, q Call, a *Answer, res result, someDown bool) {
	d := &c.verification
	forbidden := !someDown && smapi.Classify(res.function, res.ret, res.reason) == smapi.Privilege
	d.tries++
	if c.plan.AllSystems && !someDown {
		d.systemQuestions, d.tries = nil, 0
		return
	}
	if !forbidden && d.tries < verifyTries {
		c.deadline = now.Add(verifyPause)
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
