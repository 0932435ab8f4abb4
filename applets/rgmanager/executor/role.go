package executor

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// This file changes the role of an instance, which is the copy of a clone that runs on this node. A separate service,
// called the role, contains a <promote> resource. The instance is promoted on the node where that service runs.
//
// A synchronous instance is a database whose commits wait for a standby. Its "pair" is the saved record that names the
// primary and that standby, and decides which nodes may be promoted. A "position" says where a database's log ends.
//
// A sequence is a coroutine that calls the agents of an instance. It yields in seq.call and seq.await, and the
// replicated state may be replaced meanwhile. seq.may reports whether this node may run an agent now. The zero
// AgentEnded means success. A "status" exits with 0 if its resource is running but not promoted.

// roleManager promotes and demotes this node's instances. A <promote> has no agent of its own: its start, stop and
// check are sequences of calls to the agents of the local instance. They keep these rules:
//
//   - Only the start of a <promote> promotes, and only on a node whose instance is promotable at that moment.
//   - A promotion that has failed may have worked, so it is followed by a demotion.
//   - A demotion counts when a check has confirmed it. Otherwise the instance is stopped.
//   - A check that has found nothing out promotes nothing, and confirms no demotion.
type roleManager struct {
	*node
	disk      *settingsStore
	services  *serviceTable
	reports   *reportQueue
	sequences *sequencer
}

// These are the arguments of local.Service.FoundRole.
const asPromoted, asDemoted = true, false

// runRoleAction carries out an action of the <promote> of a role, on this node's instance of a clone.
func (rm *roleManager) runRoleAction(seq *sequence, action, clone string, role *localService) AgentEnded {
	switch {
	case action == "stop" && seq.instance.stoppedForSure():
		return AgentEnded{}
	case action == "stop":
		return rm.demoteOrStop(seq)
	case !seq.instance.Started():
		return failure("the instance of %s is not running here", clone)
	case action == "start":
		return rm.promote(seq, role)
	case action == "status":
		return rm.checkPromoted(seq)
	}
	return AgentEnded{Exit: unimplemented}
}

// failure returns the result of an agent that has failed with a generic error.
func failure(format string, args ...any) AgentEnded {
	return AgentEnded{Exit: 1, Reason: fmt.Sprintf(format, args...)}
}

// stoppedForSure reports whether a stop has proved that nothing of a service runs here.
func (l *localService) stoppedForSure() bool {
	return l.Initialized() && !l.PossiblyRunning() && l.job == nil
}

// promote promotes the instance for a service.
func (rm *roleManager) promote(seq *sequence, role *localService) AgentEnded {
	l := seq.instance
	if !seq.await(seq.may) {
		return failure("the promotion was interrupted")
	}
	r := rm.st.Records[role.Name()]
	if r == nil {
		return failure("%s was removed from the configuration", role.Name())
	}
	standby := ""
	if rm.st.PolicyOf(r).Synchronous() == l.clone {
		if end := rm.becomePrimary(seq, r); end.Exit != 0 {
			return end
		}
		standby = rm.disk.pair(l.clone).Claimant() // Other nodes may take this one for the synchronous standby.
	}
	byHand := l.Promoted() // An administrator may have promoted it already, and OCF agents need not be asked again.
	l.BeginPromotion()     // From here on it may be promoted, even if an agent fails.
	l.resetInstance()      // What was known of it as a standby, including its position, no longer holds.
	l.notePosition(nil)
	for _, n := range l.Tree().Promotables() {
		if byHand && !n.Synchronous() {
			if end := seq.call(n, "status", nil); end.Exit == resource.ExitPromoted {
				continue
			}
		}
		rm.log(platform.LevelNotice, role.Name(), "Promoting %s of %s", n.ID(), l.Name())
		end := seq.call(n, resource.ActionPromote, func(x *resource.Instance) { x.SyncStandby = standby })
		if end.Exit != 0 {
			return end
		}
	}
	l.endPromotion(standby)
	rm.services.check(Check{Service: l.Name()}) // OCF agents rate the other instances in a check
	return AgentEnded{}
}

// checkPromoted is the check of a <promote>.
func (rm *roleManager) checkPromoted(seq *sequence) AgentEnded {
	for _, n := range seq.instance.Tree().Promotables() {
		switch end := seq.call(n, "status", nil); {
		case end.Unknown:
			return end
		case end.Exit == 0:
			return failure("%s of %s is no longer promoted", n.ID(), seq.instance.Name())
		case end.Exit != resource.ExitPromoted:
			rm.services.check(Check{Service: seq.instance.Name()})
			return end
		}
		seq.instance.FoundRole(asPromoted) // This process may not know that yet, as after an adoption.
	}
	return AgentEnded{}
}

// demote demotes the instance, and has checks confirm that.
func (rm *roleManager) demote(seq *sequence) AgentEnded {
	l := seq.instance
	demoted := func(end AgentEnded) bool {
		switch {
		case end.Unknown:
			return false
		case end.Exit == resource.ExitNotInstalled: // That is proof only if nothing of it may be running here.
			return !l.PossiblyRunning()
		}
		return end.Exit == 0 || end.Exit == resource.ExitNotRunning
	}
	for _, n := range slices.Backward(l.Tree().Promotables()) {
		if !l.Promoted() && demoted(seq.call(n, "status", nil)) {
			continue
		}
		rm.log(platform.LevelNotice, l.Name(), "Demoting %s of %s", n.ID(), l.Name())
		l.resetReplication()
		demotion := seq.call(n, resource.ActionDemote, nil)
		end := seq.call(n, "status", nil) // This check decides, even if the demotion has reported a failure.
		switch {
		case end.Exit == resource.ExitNotRunning:
			rm.services.check(Check{Service: l.Name()}) // some agents demote with a stop
		case end.Unknown:
			return end
		case demotion.Exit != 0 && !demoted(end):
			return demotion
		case !demoted(end):
			return failure("Demoting %s of %s did not take effect: %s", n.ID(), l.Name(), end.Reason)
		}
		l.notePosition(demotion.Report.Position)
	}
	l.FoundRole(asDemoted)
	return AgentEnded{}
}

// demoteOrStop demotes the instance, and stops its whole tree if the demotion fails. Either way the instance is no
// longer promoted, so the result is success unless the stop fails too. The stop is reported as a failure of the
// instance.
func (rm *roleManager) demoteOrStop(seq *sequence) AgentEnded {
	l := seq.instance
	end := rm.demote(seq)
	if !end.failed() || seq.canceled {
		return end
	}
	rm.log(platform.LevelErr, l.Name(), "Stopping %s because it could not be demoted: %s", l.Name(), end.Reason)
	why := "it could not be demoted: " + end.Reason
	stopped := resource.OperateNode(resource.Stop, l.Tree(), resource.Shell{Run: func(call resource.Call) int {
		call.Instance = rm.services.describeInstance(l)
		x := seq.run(call)
		if x.Exit != 0 {
			end = x
		}
		return x.Exit
	}})
	rm.services.check(Check{Service: l.Name()})
	if l.Started() && !l.HasReport() {
		rm.reports.failInstance(l, why, noCode)
	}
	if stopped&resource.Failure != 0 {
		return end
	}
	l.FoundRole(asDemoted)
	return AgentEnded{}
}

// becomePrimary is the first half of the promotion of a synchronous instance. It waits until the instance has replayed
// all that it must have, checks once more that it is promotable, and saves a pair that names this node as the primary.
// The pair must be on the disk before the instance accepts a commit, because after a crash of all nodes it decides who
// has the newest data. The instance itself is not changed, so a failure here can be rolled back.
func (rm *roleManager) becomePrimary(seq *sequence, r *state.Record) AgentEnded {
	l := seq.instance
	// In a switchover, position is where the old primary has stopped, and the role can still go back there.
	position, switchover := rm.st.PositionToReach(r)
	// A fallback confirms commits in place of the synchronous standby. If this node is one, that standby must first
	// make it the primary of the pair.
	if end := rm.awaitYield(seq); end.Exit != 0 {
		return end
	}
	saves := rm.disk.saves
	if switchover {
		// The role can return to the old primary only if this node can save a pair. So test the disk before the pair
		// is changed. saves counts the writes that have succeeded.
		rm.disk.write(inForeground)
	}
	reached := seq.call(l.synchronous(), resource.ActionReach, func(x *resource.Instance) { x.Position = position })
	if reached.Exit != 0 {
		return reached
	}
	if end := rm.awaitDisk(seq, func() bool { return !switchover || rm.disk.saves > saves }); end.Exit != 0 {
		return end
	}
	self := rm.st.NodeName(rm.self.Node)
	if !seq.await(seq.may) {
		return failure("the promotion was interrupted")
	}
	r = rm.st.Records[r.Name] // the state may have been replaced
	pair := rm.disk.pair(l.clone)
	if r == nil || !rm.mayBePrimary(r) {
		return failure("the instance of %s is no longer known to have all data", l.clone)
	}
	if pair.Primary != self {
		// Every acknowledged commit has waited for this instance. So whatever other instances have beyond its position
		// was never acknowledged, and may be abandoned. That does not hold for an instance that was promoted by hand:
		// its position is on a new timeline, so the last known position is used instead.
		if reached.Report.Position != nil && !l.Promoted() {
			position = *reached.Report.Position
		}
		l.claimPair(pair) // This keeps the old pair for a rollback. The new one has no standby yet.
		rm.disk.savePair(rm.disk.nextPair(l, "").Abandon(position))
	}
	return rm.awaitDisk(seq, func() bool { return rm.disk.pairOnDisk(l.clone) })
}

// mayBePrimary reports whether the local instance is promotable according to the newest pair that this node knows. A
// pair that the others do not know yet was made by this node. If it names this node as the primary, an earlier attempt
// at this promotion has saved it, and may be repeated. If it names another node, this node has given the role away.
func (rm *roleManager) mayBePrimary(r *state.Record) bool {
	if rm.disk.pairUnsent(r) {
		return rm.disk.pair(rm.st.PolicyOf(r).Synchronous()).Primary == rm.st.NodeName(rm.self.Node)
	}
	return rm.st.Promotion.Promotable(r, rm.self.Node)
}

// awaitDisk waits until settings are saved, but at most for saveLimit.
func (rm *roleManager) awaitDisk(seq *sequence, saved func() bool) AgentEnded {
	wait := rm.saveLimit()
	limit := rm.runTime().Add(wait)
	seq.await(func() bool { return saved() || rm.expired(limit) })
	if seq.canceled || !saved() {
		return failure("could not record in %s within %v that this node is the primary; free up space on that disk, "+
			"or repair it", api.SettingsFile, phrase.Duration(wait))
	}
	return AgentEnded{}
}

// takeInstanceCheck compares the role that the check of a resource has found with the one that the instance should
// have, and acts on a difference. It returns the exit status for the instance's tree, which knows nothing of roles,
// and for which a promoted resource is simply running.
func (rm *roleManager) takeInstanceCheck(j *job, n *resource.Node, exit int) int {
	l := j.service
	role := rm.services.roleOf(l) // It is nil unless the instance should be promoted here.
	rolesManaged := len(rm.st.Promoters(l.clone)) > 0 || role != nil
	if rolesManaged && slices.Contains(l.Tree().Promotables(), n) {
		switch {
		case exit == 0 && role != nil: // It should be promoted, and is not. The check of the <promote> reports that.
			rm.services.check(Check{Service: role.Name(), Resource: "promote:" + l.clone[len("service:"):]})
		case exit == resource.ExitFailedPromoted: // Its stop will have to demote it first.
			l.FoundRole(asPromoted)
		case exit == resource.ExitPromoted:
			l.FoundRole(asPromoted)
			if role == nil && j.purpose == forStatus {
				rm.undoOutsidePromotion(j, n)
			}
		}
	}
	if exit == resource.ExitPromoted {
		return 0
	}
	return exit
}

// undoOutsidePromotion demotes an instance that the check j has found promoted, although its role does not run here.
// It leaves the instance alone if this node is about to start the role, or if an administrator manages the role.
func (rm *roleManager) undoOutsidePromotion(j *job, n *resource.Node) {
	l := j.service
	tolerated := func(r *state.Record) bool {
		promoting := rm.owns(r) && r.Task == record.TaskStart
		return promoting || rm.st.Unmanaged(r)
	}
	if !slices.ContainsFunc(rm.st.Promoters(l.clone), tolerated) {
		rm.log(platform.LevelAlert, l.Name(), "%s of %s was promoted outside the cluster; demoting it",
			n.ID(), l.Name())
		rm.sequences.add(&sequence{instance: l, may: rm.MayAct}, func(seq *sequence) { rm.demoteOrStop(seq) })
		j.recovered, j.reason = true, n.ID()+" was promoted outside the cluster"
	}
}
