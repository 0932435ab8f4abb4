package executor

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/state"
)

// reportQueue sends the results of tasks, checks and probes to the group.
//
// A service has at most one pending report, in localService.report. The report carries the epoch of the task that it
// answers. It stays pending, and is sent again if it gets lost, until the state no longer waits for it. It is held
// back while this node knows a newer pair than the others do, because the state would choose the next node by the old
// one.
type reportQueue struct {
	*node
	disk *settingsStore
}

// failCopy reports a failure of a copy that no check of its own has found.
func (rq *reportQueue) failCopy(l *localService, reason string) {
	rq.reportFailure(l, state.OneLine(reason), "")
	rq.agenda.touch(l)
}

// reportCheckFailed tells the cluster that a check failed.
func (rq *reportQueue) reportCheckFailed(l *localService, reason string) {
	l.checkFailed, l.checkFailedAt = true, rq.now
	rq.add(l, state.ReportCheckFailed, l.epoch, false, 0)
	l.report.Reason = reason
}

// reportFailure tells the cluster that a service needs its recovery policy, or that of one of its resources.
func (rq *reportQueue) reportFailure(l *localService, reason, recovery string) {
	rq.reportCheckFailed(l, reason)
	l.report.Recovery = recovery
	if r := rq.st.Records[l.name]; r != nil && rq.st.PolicyOf(r).FencesOnFailure(recovery) && rq.mayBeFenced() {
		l.report.Code = state.CodeFence
	}
}

func (rq *reportQueue) add(l *localService, kind state.ReportKind, epoch uint64, ok bool, code int) {
	l.reportInFlight = false
	l.report = state.ReportMsg{Kind: kind, Service: l.name, Epoch: epoch, OK: ok, Code: int32(code)}
}

// waitsForJoiners reports whether the failed check of a virtual machine is held back. The machine may have been moved
// to a node that can be probed as soon as it has joined. After a pause of several nodes, each of them joins again.
func (rq *reportQueue) waitsForJoiners(l *localService, r *state.Record) bool {
	return rq.now.Before(l.checkFailedAt.Add(JoinLimit)) && rq.st.PolicyOf(r).Migratory &&
		slices.ContainsFunc(rq.st.Nodes, func(n *state.Node) bool { return n.Member && !n.Joined })
}

func (rq *reportQueue) reportProbe(l *localService, epoch uint64, found bool) {
	rq.add(l, state.ReportProbed, epoch, found, 0)
	rq.agenda.touch(l)
}

func (rq *reportQueue) reportProbeResult(l *localService, seen state.ProbeResult) {
	rq.add(l, state.ReportProbed, l.probeEpoch, false, int(seen))
	rq.agenda.touch(l)
}

// reportOutcome tells the state what a started service runs without, and that it has held, if either is news.
func (rq *reportQueue) reportOutcome(l *localService, r *state.Record) {
	switch {
	case l.report.Kind != state.NoReport:
		return
	case forReport(l.tree.Lack()) != r.Lack:
		rq.add(l, state.ReportPartial, l.epoch, true, 0)
		l.addLack()
		rq.send(l, r)
	case !r.AwaitsProof():
		return
	case l.hold.epoch != r.Epoch || rq.now.Before(l.hold.from):
		if l.hold.epoch != r.Epoch {
			l.hold = holdPeriod{r.Epoch, rq.now.Add(state.HoldTime)}
		}
		if l.hold.from.Before(l.checkDueAt) { // a service without checks has held by then
			l.checkDueAt = l.hold.from
		}
	case l.tree.PassedSince(l.hold.from):
		rq.add(l, state.ReportHeld, l.epoch, true, 0)
		rq.send(l, r)
	}
}

// send sends, delays or drops the pending report about a service.
func (rq *reportQueue) send(l *localService, r *state.Record) {
	switch {
	case !rq.wanted(l, r):
		l.report.Kind, l.checkFailed = state.NoReport, false
	case l.report.Kind == state.ReportCheckFailed && rq.waitsForJoiners(l, r):
		rq.agenda.dueBy(l.checkFailedAt.Add(JoinLimit))
	case !l.reportInFlight && !rq.disk.pairUnsent(r): // the state must not choose the next node by an old pair
		l.reportInFlight = true
		rq.broadcast(l.report)
	}
}

// wanted reports whether the state still waits for the report about a service.
func (rq *reportQueue) wanted(l *localService, r *state.Record) bool {
	if r == nil || r.Epoch != l.report.Epoch {
		return false
	}
	if l.report.Kind == state.ReportProbed {
		return slices.Contains(r.PendingProbes, rq.self.Node)
	}
	if !rq.owns(r) {
		return false
	}
	if l.report.Kind == state.ReportDone {
		return r.Task != state.NoTask
	}
	if r.Task != state.NoTask || r.State != api.ServiceStarted {
		return false
	}
	switch l.report.Kind {
	case state.ReportCheckFailed, state.ReportChanged:
		return !rq.st.Unmanaged(r)
	case state.ReportPartial:
		return l.report.Lack != r.Lack
	case state.ReportHeld:
		return r.AwaitsProof()
	}
	return true
}
