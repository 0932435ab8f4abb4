package executor

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// A <promote> has no agent of its own. Its start, stop and check are errands of the local copy. They keep these rules:
//
//   - Only the start of a <promote> promotes, and only on a node that is eligible at that moment.
//   - A promotion that has failed may have worked, so it is followed by a demotion.
//   - A demotion counts when a check has confirmed it. Otherwise the copy is stopped.
//   - A check that has found nothing out promotes nothing, and confirms no demotion.

// runPromote stands in for the agent of a <promote>.
func (c *Core) runPromote(r *run) {
	j, family := r.job, r.step.Node.Promotes()
	l := c.copyOf(family)
	if l == nil {
		l = &localService{initDone: true} // nothing of it runs
	}
	action := r.step.Action
	if action != "status" {
		c.cancelErrands(func(e *errand) bool { return e.copy == l && e.routine && !l.followsNobody })
		if l.job != nil && l.job.purpose == forStatus {
			c.abandon(l.job) // it may hang
		}
	}
	c.addErrand(&errand{copy: l, served: r, may: func() bool { return c.permitted(j) }}, func(e *errand) {
		switch {
		case action == "stop" && l.stoppedForSure():
			e.ended = AgentEnded{}
		case action == "stop":
			e.ended = e.demoteOrStop()
		case !l.started:
			e.ended = failure("the copy of %s is not running here", family)
		case action == "start":
			e.ended = e.promote(j.service)
		case action == "status":
			e.ended = e.checkPromoted()
		default:
			e.ended = AgentEnded{Exit: unimplemented}
		}
	})
}

func failure(format string, args ...any) AgentEnded {
	return AgentEnded{Exit: 1, Reason: fmt.Sprintf(format, args...)}
}

// stoppedForSure reports whether a stop has proved that nothing of a service runs here.
func (l *localService) stoppedForSure() bool { return l.initDone && !l.possiblyRunning && l.job == nil }

// promote promotes the copy for a service.
func (e *errand) promote(role *localService) AgentEnded {
	c, l := e.core, e.copy
	if !e.await(e.may) {
		return failure("the promotion was broken off")
	}
	r := c.st.Records[role.name]
	if r == nil {
		return failure("%s has left the configuration", role.name)
	}
	standby := ""
	if c.st.PolicyOf(r).Synchronous() == l.family {
		if end := e.becomePrimary(r); end.Exit != 0 {
			return end
		}
		standby = c.pair(l.family).SyncStandby
	}
	byHand := l.promoted
	l.promoted, l.mirror, l.checkup.seen = true, mirror{}, resource.Health{}
	l.notePosition(nil)
	for _, n := range l.tree.Promotables() {
		if byHand && !n.Synchronous() && e.call(n, "status", nil).Exit == resource.ExitPromoted {
			continue
		}
		c.log(platform.LevelNotice, role.name, "Promoting %s of %s", n.ID(), l.name)
		end := e.call(n, resource.ActionPromote, func(x *resource.Copy) { x.SyncStandby = standby })
		if end.Exit != 0 {
			return end
		}
	}
	l.primary, l.rollback = primary{waitsFor: standby, waitKnown: true}, nil
	c.check(Check{Service: l.name}) // OCF agents rate the other copies in a check
	return AgentEnded{}
}

// checkPromoted is the check of a <promote>.
func (e *errand) checkPromoted() AgentEnded {
	for _, n := range e.copy.tree.Promotables() {
		switch end := e.call(n, "status", nil); {
		case end.Unknown:
			return end
		case end.Exit == 0:
			return failure("%s of %s is no longer promoted", n.ID(), e.copy.name)
		case end.Exit != resource.ExitPromoted:
			e.core.check(Check{Service: e.copy.name})
			return end
		}
		e.copy.promoted = true // as after an adoption
	}
	return AgentEnded{}
}

// demote demotes the copy, and has checks confirm that.
func (e *errand) demote() AgentEnded {
	c, l := e.core, e.copy
	demoted := func(end AgentEnded) bool {
		return !end.Unknown && (end.Exit == 0 || end.Exit == resource.ExitNotRunning ||
			end.Exit == resource.ExitNotInstalled && !l.possiblyRunning)
	}
	for _, n := range slices.Backward(l.tree.Promotables()) {
		if !l.promoted && demoted(e.call(n, "status", nil)) {
			continue
		}
		c.log(platform.LevelNotice, l.name, "Demoting %s of %s", n.ID(), l.name)
		l.mirror = mirror{}
		first := e.call(n, resource.ActionDemote, nil)
		end := e.call(n, "status", nil)
		switch {
		case end.Exit == resource.ExitNotRunning:
			c.check(Check{Service: l.name}) // some agents demote with a stop
		case end.Unknown:
			return end
		case first.Exit != 0 && !demoted(end):
			return first
		case !demoted(end):
			return failure("%s of %s is not demoted after its demotion: %s", n.ID(), l.name, end.Reason)
		}
		l.notePosition(first.Report.Position)
	}
	l.promoted = false
	return AgentEnded{}
}

// demoteOrStop stops the copy if it cannot be demoted. That counts as a failure of the copy.
func (e *errand) demoteOrStop() AgentEnded {
	c, l := e.core, e.copy
	end := e.demote()
	if end.Exit == 0 || end.Unknown || e.canceled {
		return end
	}
	c.log(platform.LevelErr, l.name, "%s could not be demoted, so it is stopped: %s", l.name, end.Reason)
	why := "it could not be demoted: " + end.Reason
	stopped := resource.OperateNode(resource.Stop, l.tree, resource.Shell{Run: func(call resource.Call) int {
		call.Copy = c.describeCopy(l)
		x := e.run(call)
		if x.Exit != 0 {
			end = x
		}
		return x.Exit
	}})
	c.check(Check{Service: l.name})
	if l.started && l.report.Kind == state.NoReport {
		c.failCopy(l, why)
	}
	if stopped&resource.Failure != 0 {
		return end
	}
	l.promoted = false
	return AgentEnded{}
}
