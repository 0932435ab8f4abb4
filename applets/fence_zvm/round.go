package zvm

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
)

// rounds sends calls in sets, and collects the answers of one set before the next goes out. So whatever a round shows
// has happened after all that the round before has shown. The IDs are negative, to tell them from those of Core.
type rounds struct {
	// limit bounds a call.
	limit  time.Duration
	lastID int
	// due are the calls of the next round, which goes out at dueAt.
	due   []Call
	dueAt time.Time
	// open are the calls that were sent at sentAt, and have no answer yet.
	open    []Call
	sentAt  time.Time
	replies []reply
}

// reply is a call with its answer.
type reply struct {
	Call
	res result
	// err is set if there is no return code.
	err error
}

func replyTo(call Call, a *Answer) reply {
	return reply{call, result{call.Function, a.Return, a.Reason}, a.Err}
}

// add puts a call into the next round.
func (r *rounds) add(member int, function, target string) *Call {
	r.lastID--
	call := Call{ID: r.lastID, Member: member, Function: function, Target: target, Limit: r.limit}
	if function == smapi.ImageDeactivate {
		call.Param = smapi.Immediate
	}
	r.due = append(r.due, call)
	return &r.due[len(r.due)-1]
}

// send returns the next round if it is due, and when to ask again.
func (r *rounds) send(now time.Time) Actions {
	if len(r.due) == 0 {
		return Actions{Wake: now.Add(r.limit)} // Each open call ends by its own limit.
	}
	if now.Before(r.dueAt) {
		return Actions{Wake: r.dueAt}
	}
	calls := r.due
	r.due, r.open, r.sentAt, r.replies = nil, slices.Clone(calls), now, nil
	return Actions{Calls: calls, Wake: now.Add(r.limit)}
}

// take records an answer, and reports whether it belongs to the open round.
func (r *rounds) take(a *Answer) bool {
	if a == nil {
		return false
	}
	i := slices.IndexFunc(r.open, func(c Call) bool { return c.ID == a.ID })
	if i < 0 {
		return false
	}
	call := r.open[i]
	r.open = slices.Delete(r.open, i, i+1)
	r.replies = append(r.replies, replyTo(call, a))
	return true
}

// isIdle reports whether no round is open or due.
func (r *rounds) isIdle() bool { return len(r.open) == 0 && len(r.due) == 0 }

// find returns the first reply of the last round to a function for a target.
func (r *rounds) find(function, target string) (reply, bool) {
	i := slices.IndexFunc(r.replies, func(x reply) bool { return x.Function == function && x.Target == target })
	if i < 0 {
		return reply{}, false
	}
	return r.replies[i], true
}

// power returns what the last round has shown of a guest. It is off only if all members that were asked say so.
func (r *rounds) power(guest string) (state powerState, member int) {
	unknown := false
	for _, x := range r.replies {
		if x.Function != smapi.ImageStatusQuery || x.Target != guest {
			continue
		}
		switch {
		case x.is(codeOK):
			return guestOn, x.Member
		case x.is(codeLogoffPending):
			return guestGoingOff, x.Member
		case x.err == nil && x.res.inactive(), x.is(codeNoSuchGuest):
			state = guestOff
		default:
			unknown = true
		}
	}
	if unknown {
		return guestUnknown, 0
	}
	return state, 0
}

// refused reports whether z/VM has answered a function for a target in the last round, and will never carry it out.
func (r *rounds) refused(function, target string) bool {
	x, found := r.find(function, target)
	missing := function == smapi.ImageActivate && x.is(codeNoSuchGuest)
	return found && x.err == nil && (x.res.permanent() || missing)
}

func (x reply) is(c code) bool { return x.err == nil && x.res.is(c) }

// mayAct reports whether z/VM has carried out a power request, or still may.
func (x reply) mayAct() bool {
	accepted := x.err == nil && x.res.ret == 0 || x.is(codeLogoffPending)
	return accepted || x.staysOpen(Answer{Return: x.res.ret, Reason: x.res.reason, Err: x.err})
}

// isFinal reports whether z/VM is done with the request, whether it has carried it out or not.
func (x reply) isFinal() bool {
	class := smapi.Classify(x.Function, x.res.ret, x.res.reason)
	return x.err == nil && class != smapi.Started && class != smapi.Transient
}

// drop stops waiting for the answers to a function for a target.
func (r *rounds) drop(function, target string) {
	r.open = slices.DeleteFunc(r.open, func(c Call) bool { return c.Function == function && c.Target == target })
}
