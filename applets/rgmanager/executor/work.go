package executor

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// This file turns the replicated state into jobs on this node. The record of a service may give its owner a task, such
// as a start or a stop, and each new task has a new epoch number. A job runs the resource agents for a task or a
// check. The agenda lists the services that the present step has to look at.
//
// Throughout, l is what only this node knows about a service, and r is its record in the replicated state wk.st. r is
// nil if the state has no such service. The "tree" has the resources with which the service runs here, and is nil if
// this node knows none. A "successor" is a node that was appointed to start the service early if its owner fails, and
// a "takeover" is such a start. wk.pairs looks after replicated databases.

// worker compares each local service with its record in the state, and begins the job that brings the two in line: a
// task, a check, a repair (repair.go), or the stop of a service that belongs to another node.
//
//   - It begins jobs only while this node has joined and may act. The only exception is monitorWithoutCluster, which
//     just checks.
//   - It begins each task once: local.Service.Epoch is the epoch of the last one.
//   - It decides nothing about recovery. It reports a failure, and the state answers with the next task.
type worker struct {
	*node
	services   *serviceTable
	reports    *reportQueue
	pairs      *replicator
	notifier   *notifier
	jobs       *jobRunner
	prober     *prober
	reconfig   *reconfigurer
	successors *successors
	checks     *healthChecker
}

// advance lets the parts that begin jobs take their next steps, and then works on the services of the agenda.
func (wk *worker) advance() {
	// Give the jobs that are waiting for another service a new try.
	wk.jobs.issueHeld()
	may := wk.MayAct() && wk.join.phase == phaseReady
	if may != wk.agenda.allowed { // After a time without acting, all services need a look.
		wk.agenda.allowed, wk.agenda.all = may, true
	}
	if !may {
		return
	}
	wk.reconfig.adoptNextConfig()
	wk.prober.expireProbes()
	wk.prober.dropOldRounds()
	wk.pairs.advance()
	wk.successors.advance()
	if wk.agenda.all || !wk.now.Before(wk.agenda.dueAt) {
		wk.agenda.all, wk.agenda.touched = false, nil
		wk.agenda.dueAt = wk.now.Add(idleInterval) // workOn brings it forward with agenda.dueBy.
		for _, name := range wk.workList() {
			wk.workOn(wk.services.get(name))
		}
	}
	// A job without agents ends as soon as it begins, and touches its service again. So this is a loop.
	for len(wk.agenda.touched) > 0 {
		touched := wk.agenda.touched
		wk.agenda.touched = nil
		for _, l := range touched {
			wk.workOn(l)
		}
	}
	// The work above may have started or stopped an instance, so the replication gets another turn.
	wk.pairs.advance()
	if wk.services.hasInterlocks() { // A service that a job waits for may just have stopped.
		wk.jobs.issueHeld()
	}
}

// workList returns the names of the services that this node may have to work on: those that the state assigns to it,
// those that are active here although it is not their owner, and last those that may be running but have no record.
func (wk *worker) workList() []string {
	var out, unlisted []string
	stray := map[*state.Record]bool{} // active here, but not this node's
	for _, l := range wk.services.all() {
		if !l.active() {
			continue
		}
		if r := wk.st.Records[l.Name()]; r == nil && l.PossiblyRunning() {
			unlisted = append(unlisted, l.Name())
		} else if r != nil && r.Owner != wk.self.Node {
			stray[r] = true
		}
	}
	for _, r := range wk.st.OrderedRecords() {
		if r.AssignedTo(wk.self.Node) || stray[r] {
			out = append(out, r.Name)
		}
	}
	return append(out, unlisted...)
}

// workOn takes the next step that brings a local service in line with the state. Work that is under way comes first,
// because a service has only one job at a time. The cases after the one for wk.owns have a record.
func (wk *worker) workOn(l *localService) {
	r := wk.st.Records[l.Name()]
	wk.reconfig.refreshTree(l)
	if l.HasReport() {
		wk.reports.send(l, r)
	}
	switch {
	case l.takeover != nil:
		wk.successors.finishTakeover(l, r)
	case l.job != nil:
		if wk.outdated(l.job, r) {
			wk.jobs.abandon(l.job)
		}
	case r != nil && slices.Contains(r.PendingProbes, wk.self.Node):
		wk.prober.runProbe(l, r)
	case !wk.owns(r):
		wk.disown(l, r)
	case wk.shutdown.keepServices:
		return // no new job may begin
	case r.WaitsForSuccessor():
		wk.successors.awaitSuccessor(l, r)
	case r.Task != record.NoTask:
		if l.Epoch() != r.Epoch && !wk.taskWaits(l, r) {
			wk.beginTask(l, r)
		}
	case r.State == api.ServiceStarted:
		wk.monitor(l, r)
	}
}

// taskWaits reports whether a new task must wait for other services or nodes. The order matters: the waits for the
// standby and for the notifications have limits, which must not begin to run before their turn.
func (wk *worker) taskWaits(l *localService, r *state.Record) bool {
	if wk.st.Constraints.Blocker(r) != nil || wk.successors.awaitsTakeover(r) {
		return true
	}
	return wk.pairs.holdStopForCatchUp(l, r) || wk.notifier.awaitsNotified(l, r)
}

// outdated reports whether the state has moved on, so that a job is no longer useful. For a service that this node no
// longer owns, that is true of each task except a stop.
func (wk *worker) outdated(j *job, r *state.Record) bool {
	if wk.owns(r) {
		// A new task cancels a status check that is under way, unless the task is a repair. A check that is broken off
		// marks its resource as failed. That does no harm before a stop, but a repair would not clear the mark.
		superseded := r.Task != record.NoTask && r.Task != record.TaskConvalesce
		return j.purpose == forStatus && superseded
	}
	return j.purpose == forTask && j.op != resource.Stop
}

// disown stops a service that this node no longer owns. If the state has recorded a failed stop on this node, the
// service is left to an administrator instead. That lasts while the service is "failed", or this node itself still
// counts the stop as failed.
func (wk *worker) disown(l *localService, r *state.Record) {
	if r != nil && r.StopFailedOn == wk.self.Node {
		if r.State == api.ServiceFailed || l.StopFailed() {
			l.LeaveToAdmin()
			return
		}
	}
	switch {
	case l.StopFailed():
		wk.stopAgain(l, r)
	case l.PossiblyRunning():
		wk.log(platform.LevelWarning, l.Name(), "Stopping service %s: it now belongs to another node", l.Name())
		wk.jobs.begin(l, resource.Stop, forDisowned, record.NoTask, "")
	}
}

// stopAgain repeats a failed stop once an administrator has given the service to another node, and again before each
// join. This node cannot know otherwise whether the administrator has cleaned up.
func (wk *worker) stopAgain(l *localService, r *state.Record) {
	if r != nil && r.StopFailedOn == wk.self.Node {
		return // No administrator has acted yet.
	}
	if r != nil && r.Owner == wk.self.Node {
		return // The tasks of the state decide what happens to it.
	}
	due := l.RetryStop(wk.join.serial)
	if !due {
		return
	}
	wk.log(platform.LevelNotice, l.Name(), "Stopping service %s again: its last stop here failed", l.Name())
	wk.jobs.begin(l, resource.Stop, forRetry, record.NoTask, "")
}

// takeConfirmedStop counts a stop that has failed here as done, because an administrator has confirmed it.
func (wk *worker) takeConfirmedStop(x state.ConfirmedStop) {
	l := wk.services.locals[x.Service]
	stuckHere := l != nil && l.StopFailed()
	if x.Node != wk.self.Node || !stuckHere {
		return
	}
	wk.log(platform.LevelNotice, l.Name(), "Treating service %s as stopped here, as confirmed by an administrator",
		l.Name())
	l.ConfirmStop()
	l.resetInstance()
	wk.services.save()
}

// beginTask begins what the state tells this node to do with a service.
func (wk *worker) beginTask(l *localService, r *state.Record) {
	// If the task is a stop for a check that failed long ago, that check is repeated first.
	reviewing := wk.beginReview(l, r)
	if reviewing {
		return
	}
	l.BeginTask(r.Epoch)
	switch r.Task {
	case record.TaskStart:
		l.PrepareStart(wk.conf.tree[l.Name()])
		if silent := wk.prober.unprobedNodes(r); len(silent) > 0 {
			wk.log(platform.LevelNotice, l.Name(),
				"Could not check whether %s is running on %s: rgmanager is not running there",
				l.Name(), wk.st.NodeNames(silent))
		}
		wk.jobs.begin(l, resource.Start, forTask, r.Task, "")
	case record.TaskStop:
		if l.Tree() == nil && r.StopFailedOn == wk.self.Node { // A stop that runs no agent proves nothing.
			l.QueueReport(state.ReportMsg{Kind: state.ReportDone, Epoch: r.Epoch,
				Reason: "it is no longer in cluster.conf, so its resources are unknown"})
			wk.agenda.touch(l)
			return
		}
		outlivesRemoval := l.Tree() != nil && l.Tree().KeepOnDelete()
		if r.AfterStop == record.AfterStopRemove && outlivesRemoval {
			wk.reconfig.abandonRemovedGuest(l)
		}
		wk.jobs.begin(l, resource.Stop, forTask, r.Task, "")
	case record.TaskMigrate:
		wk.jobs.begin(l, resource.Migrate, forTask, r.Task, wk.st.NodeName(r.Target))
	case record.TaskConvalesce:
		wk.beginRepair(l, r)
	}
}

// monitor applies a new configuration to a started service, and checks it when due.
func (wk *worker) monitor(l *localService, r *state.Record) {
	if !l.PossiblyRunning() && !r.Removed {
		// The state says that it is started, and this node has not started it, so it has migrated here.
		l.MigrateIn()
		wk.services.save()
	}
	l.Acknowledge(r.Epoch)
	if wk.st.Unmanaged(r) || l.Tree() == nil {
		return
	}
	if l.CheckFailed() {
		return // The state has yet to answer that.
	}
	if n := wk.conf.tree[l.Name()]; n != nil && n != l.Tree() {
		wk.reconfig.beginUpdate(l, n)
		return
	}
	wk.checks.noteIdle(l.Name())
	if l.CheckDueAt().IsZero() {
		d, found := l.Tree().Due(wk.now)
		if !found {
			d = idleInterval
		}
		l.ScheduleCheck(wk.now.Add(d))
	}
	wk.reports.reportOutcome(l, r)
	wk.proveRepair(l, r)
	due := l.BeginCheck(wk.now)
	if due {
		wk.jobs.begin(l, resource.Status, forStatus, record.NoTask, "")
		return
	}
	wk.agenda.dueBy(l.CheckDueAt())
}

// taskDone reports the result of a task to the cluster.
func (wk *worker) taskDone(j *job, ok bool) {
	l := j.service
	code := int32(j.exit)
	switch j.task {
	case record.TaskStop:
		if !ok && wk.wantsFencing(l) {
			code = state.CodeFence
		}
	case record.TaskStart:
		l.EndStart(ok)
		startedInstance := ok && l.clone != ""
		if startedInstance && len(l.Tree().Promotables()) > 0 {
			wk.services.check(Check{Service: l.Name()}) // OCF agents rate their instances in a check
		}
	case record.TaskMigrate:
		if ok {
			l.MigrateOut()
		}
	case record.TaskConvalesce:
		continues := wk.continueRepair(j, ok)
		if continues {
			return
		}
	}
	m := state.ReportMsg{Kind: state.ReportDone, Epoch: j.epoch, OK: ok, Code: code}
	if !ok {
		m.Reason = j.reason
	} else if j.task == record.TaskStart || j.task == record.TaskConvalesce {
		m = l.withLack(m) // This adds the parts that the service is running without.
	}
	l.QueueReport(m)
}

// monitorWithoutCluster checks what an earlier process has left running, while this one has no protocol version in
// common with the other nodes.
func (wk *worker) monitorWithoutCluster() {
	wk.agenda.touched, wk.agenda.all = nil, true // advance does not run meanwhile, so the list would only grow.
	for _, l := range wk.services.all() {
		if !l.Started() || l.Tree() == nil {
			continue
		}
		if l.job == nil && !wk.now.Before(l.CheckDueAt()) {
			wk.jobs.begin(l, resource.Status, forWatch, record.NoTask, "")
		}
	}
}
