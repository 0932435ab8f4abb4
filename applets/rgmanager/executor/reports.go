package executor

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// This file tells the replicated state the results of this node's work. The epoch of a service is a number that the
// state increases with each new task, so a report with an old epoch is out of date. A start or a repair has "held"
// when all checks pass state.HoldTime later. The "pair" is the saved record that names the primary of a database and
// its synchronous standby. The "lack" of a service lists the independent subtrees that it is running without. To
// "touch" a service makes the present step of the executor look at it.

// reportQueue sends the results of tasks, checks and probes to the group.
//
// A service has at most one pending report, local.Service.Report. The report carries the epoch of the task that it
// answers. It stays pending, and is sent again if it gets lost, until the state no longer waits for it. It is held
// back while this node knows a newer pair than the others do, because the state would choose the next node by the old
// one.
type reportQueue struct {
	*node
	disk *settingsStore
}

// noCode is the ReportMsg.Code of an ordinary failure.
const noCode = 0

// failInstance reports a failure of an instance that no check of its own has found. code is for ReportMsg.Code.
func (rq *reportQueue) failInstance(l *localService, reason string, code int32) {
	rq.reportFailure(l, state.ReportMsg{Reason: state.OneLine(reason), Code: code})
	rq.agenda.touch(l)
}

// reportFailure tells the cluster that a service needs its recovery policy, or that of one of its resources.
// Unless m has a code, this node offers to be fenced if that policy asks for it.
func (rq *reportQueue) reportFailure(l *localService, m state.ReportMsg) {
	r := rq.st.Records[l.Name()]
	policyFences := r != nil && rq.st.PolicyOf(r).FencesOnFailure(m.Recovery)
	offersFencing := m.Code == 0 && policyFences
	if offersFencing && rq.mayBeFenced() {
		m.Code = state.CodeFence
	}
	l.FailCheck(m)
}

// noteLeftOut keeps the reason of a job for later reports, if the service now lacks a subtree that is to be retried.
func (rq *reportQueue) noteLeftOut(j *job) {
	if j.reason == "" || j.op == resource.Status {
		return
	}
	if l := j.service; l.Tree() != nil && l.Tree().Lack().Retried {
		l.leftOutFor = j.reason
	}
}

// reportProbe answers the probe of an epoch. found says that the service was found on this node.
func (rq *reportQueue) reportProbe(l *localService, epoch uint64, found bool) {
	l.QueueReport(state.ReportMsg{Kind: state.ReportProbed, Epoch: epoch, OK: found})
	rq.agenda.touch(l)
}

// reportProbeResult answers the present probe with a detailed result instead of a yes or no.
func (rq *reportQueue) reportProbeResult(l *localService, seen record.ProbeResult) {
	l.QueueReport(state.ReportMsg{Kind: state.ReportProbed, Epoch: l.ProbeEpoch(), Code: int32(seen)})
	rq.agenda.touch(l)
}

// reportOutcome tells the state what a started service runs without, and that it has held, if either is news.
func (rq *reportQueue) reportOutcome(l *localService, r *state.Record) {
	switch {
	case l.HasReport(): // Only one report can be pending.
		return
	case forReport(l.Tree().Lack()) != r.Lack:
		l.QueueReport(l.withLack(state.ReportMsg{Kind: state.ReportPartial, Epoch: l.Epoch(), OK: true}))
		rq.send(l, r)
	case !r.AwaitsProof(): // The state remembers no failure that a report "held" would clear.
		return
	// The first call in an epoch starts the hold time, and setOnce returns the same end from then on.
	case rq.now.Before(l.hold.setOnce(r.Epoch, rq.now.Add(state.HoldTime))):
		l.ScheduleCheck(l.hold.at) // Even a service without checks must be looked at when the time is over.
	case l.Tree().PassedSince(l.hold.at):
		l.QueueReport(state.ReportMsg{Kind: state.ReportHeld, Epoch: l.Epoch(), OK: true})
		rq.send(l, r)
	}
}

// send sends, delays or drops the pending report about a service.
func (rq *reportQueue) send(l *localService, r *state.Record) {
	switch {
	case !rq.wanted(l, r):
		l.DropReport()
	case l.Report().Kind == state.ReportCheckFailed && rq.unsearchable(r) != 0:
		rq.agenda.dueBy(rq.now.Add(searchPause))
	case !l.ReportInFlight() && !rq.disk.pairUnsent(r): // the state must not choose the next node by an old pair
		rq.broadcast(l.SendReport())
	}
}

// wanted reports whether the state still waits for the report about a service.
func (rq *reportQueue) wanted(l *localService, r *state.Record) bool {
	if r == nil || r.Epoch != l.Report().Epoch {
		return false
	}
	if l.Report().Kind == state.ReportProbed { // It is the only kind that a node other than the owner sends.
		return slices.Contains(r.PendingProbes, rq.self.Node)
	}
	if !rq.owns(r) {
		return false
	}
	if l.Report().Kind == state.ReportDone {
		return r.Task != record.NoTask
	}
	// The other kinds are about a started service that has no task.
	if r.Task != record.NoTask || r.State != api.ServiceStarted {
		return false
	}
	switch l.Report().Kind {
	case state.ReportCheckFailed, state.ReportChanged:
		return !rq.st.Unmanaged(r)
	case state.ReportPartial:
		return l.Report().Lack != r.Lack
	case state.ReportHeld:
		return r.AwaitsProof()
	}
	return true
}
