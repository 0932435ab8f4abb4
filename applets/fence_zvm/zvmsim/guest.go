package zvmsim

import (
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
)

// This file has the life cycle of a guest: Off, Starting, On, Stopping, and Off again. A timer ends Starting and
// Stopping; raising guest.gen cancels it. A hook is an external command that stops or starts whatever the guest stands
// for. A logoff waits for its hook, and a ticket matches the hook's result to the guest. CP is z/VM's control program,
// and a member is one z/VM system of an SSI cluster.
//
// guest.by is the z/VM user that carries out a change, such as a worker server of SMAPI, and guest.cause adds who has
// asked for it. The handlers of SMAPI requests return a return code (rc...) and a reason code (rs...). With pretend,
// they give the usual answer but change nothing, which is how a lost or late request is simulated. Switches select
// among the ways in which a real z/VM may behave.

// disabledWait is the reason of a GuestFailure for a kernel that has stopped. The number is arbitrary, because no
// documentation that we have lists the codes.
const disabledWait = 1

// operatorName is the user id of z/VM's primary system operator.
const operatorName = "OPERATOR"

// running reports whether the guest is logged on, even if its logoff is pending.
func (g *guest) running() bool { return g.state == On || g.state == Stopping }

// stop lets a guest that is On or Starting go off after d.
func (c *Core) stop(g *guest, d time.Duration, by, cause string) {
	g.by, g.cause, g.hookFailed = by, cause, false
	c.setState(g, Stopping)
	c.guestTimer(g, d)
}

// start lets a guest that is Off come up on m.
func (c *Core) start(g *guest, m *member, by, cause string) {
	g.by, g.cause, g.member = by, cause, m
	c.setState(g, Starting)
	c.guestTimer(g, c.spread(delay(g.def.Logon, g.sys.Delays.Logon), g.sys.Delays.LogonSpread))
}

// logoffTime is how long a forced logoff of g takes this time.
func (c *Core) logoffTime(g *guest) time.Duration {
	return c.spread(delay(g.def.Logoff, g.sys.Delays.Logoff), g.sys.Delays.LogoffSpread)
}

// delay returns the guest's own delay if it has one, and otherwise that of its system.
func delay(own *time.Duration, common time.Duration) time.Duration {
	if own != nil {
		return *own
	}
	return common
}

// guestTimer makes the pending change due after d, and cancels any earlier timer of the guest.
func (c *Core) guestTimer(g *guest, d time.Duration) {
	g.gen++
	g.deadline = c.now.Add(max(d, 0))
	c.schedule(d, timer{kind: timerGuest, guest: g, gen: g.gen})
}

func (c *Core) setState(g *guest, to State) {
	from := g.state
	c.abortRelocation(g) // A relocation ends with any change.
	g.state = to
	c.emit(Changed{
		Time: c.now, System: g.sys.Name, Member: g.member.name, Guest: g.name, From: from, To: to, By: g.cause,
	})
}

// guestDue ends Starting or Stopping.
func (c *Core) guestDue(g *guest) {
	switch g.state {
	case Starting:
		c.completeLogon(g)
	case Stopping:
		if g.def.LogoffHook {
			g.ticket = c.hook(g, Off)
		}
		if !g.def.LogoffHook || g.sys.Switches.IgnoreHooks {
			c.completeLogoff(g)
		}
	}
}

// hook asks for the guest's command and returns the ticket.
func (c *Core) hook(g *guest, event State) uint64 {
	c.ticket++
	c.emit(Hook{Ticket: c.ticket, System: g.sys.Name, Member: g.member.name, Guest: g.name, Event: event})
	return c.ticket
}

// completeRelocation completes a relocation. The members tell of it with an event each.
func (c *Core) completeRelocation(g *guest) {
	from, to := g.member, g.moveTo
	if to.state != MemberUp {
		c.abortRelocation(g)
		return
	}
	c.pushRelocation(g, smapi.GuestHasLeft, smapi.GuestHasArrived)
	if g.sys.Switches.RelocationLogoff {
		c.push(g, smapi.GuestLogoff)
	}
	g.member, g.moveTo = to, nil
	c.operatorLine(from, "USER %s HAS BEEN RELOCATED FROM %s TO %s", g.name, from.name, to.name)
}

// abortRelocation ends the relocation of a guest, if one is under way, and leaves the guest where it is.
func (c *Core) abortRelocation(g *guest) {
	if g.moveTo == nil {
		return
	}
	reason := []byte{1} // The number is arbitrary, like disabledWait.
	c.pushEvent(g, smapi.GuestEvent{Kind: smapi.GuestStays, Guest: g.name, Extra: reason})
	c.publish(g.moveTo,
		smapi.EncodeGuestEvents(smapi.GuestEvent{Kind: smapi.GuestStaysAway, Guest: g.name, Extra: reason}), g.name)
	g.moveTo = nil
}

// pushRelocation tells the subscribers at both members of a step of a relocation.
func (c *Core) pushRelocation(g *guest, source, destination smapi.GuestEventKind) {
	c.pushEvent(g, smapi.GuestEvent{Kind: source, Guest: g.name, System: g.moveTo.name})
	c.publish(g.moveTo,
		smapi.EncodeGuestEvents(smapi.GuestEvent{Kind: destination, Guest: g.name, System: g.member.name}), g.name)
}

// completeLogon completes a logon.
func (c *Core) completeLogon(g *guest) {
	g.since = c.now
	c.setState(g, On)
	c.operatorLine(g.member, "AUTO LOGON *** %s USERS = %d BY %s", g.name, c.users(g.member), g.by)
	c.push(g, smapi.GuestLogon, smapi.GuestRunnable)
	if g.def.LogonHook {
		c.hook(g, On)
	}
}

// completeLogoff completes a logoff that was asked for, and goes on with the second
// half of a recycle.
func (c *Core) completeLogoff(g *guest) {
	again := g.recycle
	g.recycle = nil
	g.gen++
	g.ticket = 0
	c.setState(g, Off)
	forced := fmt.Sprintf("GRAF %s LOGOFF AS %s USERS = %d FORCED BY %s", g.terminal, g.name, c.users(g.member), g.by)
	c.operatorLine(g.member, "%s", forced)
	if g.by != operatorName {
		// CP tells the one who forced, and the log has that console too.
		at := c.now.Format("15:04:05")
		c.emit(Operator{Time: c.now, Member: g.member.name, Line: at + " " + g.by + " *8 " + at + " " + forced})
	}
	c.push(g, smapi.GuestLogoff)
	if again != nil {
		c.start(g, again, g.by, g.cause)
	}
}

// endGuest logs a guest off at once, because it has crashed or its member has gone. If an Image_Recycle was under
// way, the guest starts again.
func (c *Core) endGuest(g *guest, cause string) {
	wasOn := g.running()
	g.cause = cause
	g.gen++
	g.ticket, g.hookFailed = 0, false
	again := g.recycle
	g.recycle = nil
	c.setState(g, Off)
	if wasOn {
		if !g.member.state.Gone() {
			c.operatorLine(g.member, "GRAF %s LOGOFF AS %s USERS = %d", g.terminal, g.name, c.users(g.member))
		}
		if cause == g.name { // The guest is its own cause, so it has crashed.
			c.push(g, smapi.GuestFailure, smapi.GuestLogoff)
		} else {
			c.push(g, smapi.GuestLogoff)
		}
	}
	if again != nil {
		c.start(g, again, g.by, g.cause)
	}
}

// hookDone takes the result of a hook. Only a logoff waits for it: a hook that
// failed leaves the guest Stopping, because what it stands for may be alive.
func (c *Core) hookDone(ev HookDone) {
	for _, s := range c.systems {
		for _, g := range s.guests {
			if g.ticket == 0 || g.ticket != ev.Ticket {
				continue
			}
			g.ticket = 0
			if ev.Err == nil {
				c.completeLogoff(g)
				return
			}
			g.hookFailed = true
			c.warn("guest %s is not reported as logged off, its hook failed: %v; "+
				"the next Image_Deactivate runs it again", g.name, ev.Err)
			return
		}
	}
}

// retryHook runs the hook of a logoff again after it failed.
func (c *Core) retryHook(g *guest) {
	if g.hookFailed {
		g.hookFailed = false
		c.guestDue(g)
	}
}

// users counts who is logged on to a member.
func (c *Core) users(m *member) int {
	n := m.sys.OtherUsers
	for _, g := range m.sys.guests {
		if g.member == m && g.running() {
			n++
		}
	}
	return n
}

// operatorLine writes to the operator's log in z/VM's format: the time, whose console it is, the class of the line,
// and the text.
func (c *Core) operatorLine(m *member, format string, args ...any) {
	c.emit(Operator{
		Time: c.now, Member: m.name,
		Line: c.now.Format("15:04:05") + " " + operatorName + " *3 " + fmt.Sprintf(format, args...),
	})
}

// push tells the subscribers of the guest's member; the key of a subscription
// is compared with the start of the guest's name.
func (c *Core) push(g *guest, kinds ...smapi.GuestEventKind) {
	list := make([]smapi.GuestEvent, 0, len(kinds))
	for _, k := range kinds {
		e := smapi.GuestEvent{Kind: k, Guest: g.name}
		if k == smapi.GuestFailure {
			e.Extra = []byte{disabledWait}
		}
		list = append(list, e)
	}
	c.pushEvent(g, list...)
}

// pushEvent tells the subscribers at the guest's member of several events at
// once.
func (c *Core) pushEvent(g *guest, list ...smapi.GuestEvent) {
	c.publish(g.member, smapi.EncodeGuestEvents(list...), g.name)
}

// publish sends an event to those subscribers at a member whose match key is a prefix of key.
func (c *Core) publish(m *member, e smapi.Event, key string) {
	if m.state == MemberHung {
		return
	}
	for _, cn := range c.subscribers {
		if cn.member == m && strings.HasPrefix(key, cn.matchKey) {
			c.emit(Push{Conn: cn.id, Event: e})
		}
	}
}

// guest finds a guest by name, in all systems if system is empty.
func (c *Core) guest(sys, name string) (*guest, error) {
	var found *guest
	for _, s := range c.systems {
		if sys != "" && s.Name != smapi.Upper(sys) {
			continue
		}
		if g := s.byName[smapi.Upper(name)]; g != nil {
			if found != nil {
				return nil, fmt.Errorf("%w: %s", ErrAmbiguous, smapi.Upper(name))
			}
			found = g
		}
	}
	if found == nil {
		return nil, fmt.Errorf("%w: %q", ErrNoGuest, name)
	}
	return found, nil
}

// operate does something to a guest from outside SMAPI. do gets the member
// called where, or else the guest's own.
func (c *Core) operate(sys, name, where string, do func(*guest, *member) error) error {
	g, err := c.guest(sys, name)
	if err != nil {
		return err
	}
	m := g.member
	if where != "" {
		m = findMember(g.sys.members, where)
		if m == nil {
			return fmt.Errorf("%w: %q in system %s", ErrNoMember, where, g.sys.Name)
		}
	}
	return do(g, m)
}

func (g *guest) stateError(want State) error {
	return fmt.Errorf("%w: %s is %v, not %v", ErrGuestState, g.name, g.state, want)
}

func (m *member) stateError() error {
	return fmt.Errorf("%w: member %s is %v", ErrGuestState, m.name, m.state)
}

// logOff forces a guest off, as the operator would. Like logOn, relocate, die and panicked, it is an argument for
// operate, so it takes a member even if it needs none.
func (c *Core) logOff(g *guest, _ *member) error {
	switch g.state {
	case Off:
		return g.stateError(On)
	case Stopping:
		c.retryHook(g)
	default:
		g.immediate = true
		c.stop(g, c.logoffTime(g), operatorName, operatorName)
	}
	return nil
}

func (c *Core) logOn(g *guest, m *member) error {
	switch {
	case g.state != Off:
		return g.stateError(Off)
	case m.state.Gone():
		return m.stateError()
	}
	c.start(g, m, operatorName, operatorName)
	return nil
}

func (c *Core) relocate(g *guest, m *member) error {
	switch {
	case g.state != On:
		return g.stateError(On)
	case m == g.member:
		return fmt.Errorf("%w: %s is on member %s already", ErrGuestState, g.name, m.name)
	case m.state != MemberUp:
		return m.stateError()
	}
	g.moveTo, g.moveBegan = m, c.now
	c.pushRelocation(g, smapi.GuestLeaves, smapi.GuestArrives)
	c.schedule(g.sys.Delays.Relocation, timer{kind: timerMove, guest: g, gen: g.gen})
	return nil
}

func (c *Core) die(g *guest, _ *member) error {
	if g.state == Off {
		return g.stateError(On)
	}
	c.endGuest(g, g.name)
	return nil
}

// panicked tells the subscribers that a guest cannot go on.
func (c *Core) panicked(g *guest, _ *member) error {
	if g.state != On {
		return g.stateError(On)
	}
	c.push(g, smapi.GuestFailure)
	return nil
}

// setGuest puts a guest into a state at once.
func (c *Core) setGuest(g *guest, m *member, to State) error {
	switch {
	case to != On && to != Off:
		return fmt.Errorf("%w: a guest can be set to ON and OFF, not to %v", ErrGuestState, to)
	case to == On && m.state.Gone():
		return m.stateError()
	}
	g.gen++
	g.ticket, g.hookFailed, g.recycle = 0, false, nil
	c.abortRelocation(g)
	g.cause = operatorName
	was := g.state
	if to == On {
		g.member, g.since = m, c.now
	}
	if was == to {
		return nil
	}
	c.setState(g, to)
	switch {
	case to == On:
		c.push(g, smapi.GuestLogon, smapi.GuestRunnable)
	case was != Starting:
		c.push(g, smapi.GuestLogoff)
	}
	return nil
}

// deactivate is Image_Deactivate for one guest. After a success, the reason code is the grace period in seconds.
func (c *Core) deactivate(j *job, g *guest, ft smapi.ForceTime, pretend bool) (ret, reason int) {
	sw := &g.sys.Switches
	if g.state == Off {
		return rcImage, rsNotActive
	}
	if g.member != j.conn.member {
		if sw.ElsewhereVisible {
			return rcError, rsSSINotStable
		}
		return rcImage, rsNotActive
	}
	wait, seconds := c.forceDelay(g, ft)
	immediate := ft.Kind == smapi.ForceNow
	tooLong := g.sys.Delays.MaxForce > 0 && wait > g.sys.Delays.MaxForce
	if !immediate && tooLong {
		return rcImage, rsForceTimeTooLong
	}
	if g.state == Stopping {
		if !pretend {
			c.retryHook(g)
		}
		// A second order is refused, unless it may turn a logoff with a grace period into an immediate one.
		shortens := immediate && !g.immediate && sw.ImmediateOverrides
		if !shortens {
			return rcImage, rsBeingDeactivated
		}
	}
	if pretend {
		return rcOK, seconds
	}
	g.recycle = nil
	g.immediate = immediate
	if g.state == Stopping {
		g.by, g.cause = j.worker(), j.cause()
		c.guestTimer(g, wait)
	} else {
		c.stop(g, wait, j.worker(), j.cause())
	}
	return rcOK, seconds
}

// forceDelay is the time until a guest is off for a force_time, and the reason
// code that tells it.
func (c *Core) forceDelay(g *guest, ft smapi.ForceTime) (time.Duration, int) {
	var d time.Duration
	switch ft.Kind {
	case smapi.ForceNow:
		return c.logoffTime(g), 0
	case smapi.ForceSignal:
		d = g.sys.Delays.Signal
	case smapi.ForceWithin:
		d = ft.Interval
	case smapi.ForceAt:
		y, mo, day := c.now.Date()
		at := time.Date(y, mo, day, 0, 0, 0, 0, c.now.Location()).Add(ft.TimeOfDay)
		if !at.After(c.now) {
			at = at.Add(24 * time.Hour)
		}
		d = at.Sub(c.now)
	}
	return d, int((d + time.Second - 1) / time.Second)
}

// activate is Image_Activate for one guest.
func (c *Core) activate(j *job, g *guest, pretend bool) (ret, reason int) {
	sw := &g.sys.Switches
	m := j.conn.member
	if g.state != Off && g.member != m {
		if sw.ElsewhereActivate != 0 {
			return rcError, sw.ElsewhereActivate
		}
		return rcImage, rsAlreadyActive
	}
	switch {
	case g.state == Stopping && !sw.StoppingIsActive:
		return rcImage, rsBeingDeactivated
	case g.state != Off:
		return rcImage, rsAlreadyActive
	case g.def.Undefined:
		return rcImage, rsNoImage
	case m.state == MemberIsolated && m.sys.ssi(), m.sys.crashed():
		return rcError, rsSSINotStable
	}
	if !pretend {
		c.start(g, m, j.worker(), j.cause())
	}
	return rcOK, 0
}

// recycle is Image_Recycle for one guest.
func (c *Core) recycle(j *job, g *guest, pretend bool) (ret, reason int) {
	switch {
	case g.state == Off:
		return rcImage, rsNotActive
	case g.member != j.conn.member && g.sys.Switches.ElsewhereVisible:
		return rcError, rsSSINotStable
	case g.member != j.conn.member:
		return rcImage, rsNotActive
	case g.state == Stopping:
		if !pretend {
			c.retryHook(g)
		}
		return rcImage, rsBeingDeactivated
	}
	if !pretend {
		g.recycle, g.immediate = g.member, true
		c.stop(g, c.logoffTime(g), j.worker(), j.cause())
	}
	return rcOK, 0
}
