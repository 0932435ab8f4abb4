package executor

import (
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// The state decides what follows a failed check, even that of a subtree, because only it knows the other nodes. This
// file reports such failures, and carries out the repairs that the state asks for.

// holdPeriod says from when on good checks prove that a start or a repair has held.
type holdPeriod struct {
	epoch uint64 // Record.Epoch of that start or repair
	from  time.Time
}

// statusDone reports a check that has failed.
func (wk *worker) statusDone(j *job, res resource.Result) {
	switch l := j.service; {
	case res&resource.Failure != 0:
		wk.reports.reportFailure(l, j.reason, j.operation.Recovery())
	case res&resource.Recoverable != 0:
		wk.log(platform.LevelWarning, l.name, "Some independent resources in %s failed; Attempting inline recovery",
			l.name)
		wk.reports.reportCheckFailed(l, j.reason)
		l.report.Lack = forReport(l.tree.Damage())
	case j.recovered:
		wk.reports.reportCheckFailed(l, j.reason)
		l.report.Code = state.CodeRecovered
	default:
		return
	}
	j.service.report.Resource = state.OneLine(j.culprit)
}

// forReport shortens the names of what is missing, so that they fit into a message.
func forReport(lack resource.Lack) resource.Lack {
	lack.Subtrees = state.OneLine(lack.Subtrees)
	return lack
}

// beginRepair begins TaskConvalesce.
func (wk *worker) beginRepair(l *localService, r *state.Record) {
	if r.Repair == state.RepairAll {
		wk.log(platform.LevelInfo, l.name, "Repairing %s", l.name)
		wk.jobs.begin(l, resource.Convalesce, forTask, r.Task, "")
		return
	}
	if l.tree != nil && r.Repair == state.RepairLeaveOut {
		l.tree.LeaveOut()
	} else if l.tree != nil {
		l.tree.Readmit()
	}
	wk.jobs.begin(l, resource.CondStop, forTask, r.Task, "")
}

// continueRepair takes a repair from its stop to its start, and reports whether it did. Otherwise it logs the end.
func (wk *worker) continueRepair(j *job, ok bool) bool {
	l := j.service
	var lack resource.Lack
	if l.tree != nil {
		lack = l.tree.Lack()
	}
	switch {
	case j.op == resource.Convalesce && ok && lack.Subtrees == "":
		wk.log(platform.LevelInfo, l.name, "Repair of %s was successful", l.name)
	case j.op == resource.Convalesce:
		wk.log(platform.LevelWarning, l.name, "Failed to repair %s", l.name)
	case j.op == resource.CondStop && ok:
		wk.jobs.begin(l, resource.CondStart, j.purpose, j.task, "")
		return true
	case !ok || lack.Retried:
		wk.log(platform.LevelWarning, l.name, "Inline recovery of %s failed", l.name)
	default:
		wk.log(platform.LevelNotice, l.name, "Inline recovery of %s complete", l.name)
		if lack.Subtrees != "" {
			wk.log(platform.LevelNotice, l.name, "Note: Some non-critical resources were stopped during recovery.")
			wk.log(platform.LevelNotice, l.name, "Run 'clusvcadm -c %s' to restore them to operation.", l.name)
		}
	}
	return false
}

// addLack adds to the pending report what the service runs without.
func (l *localService) addLack() {
	if l.tree == nil {
		return
	}
	l.report.Lack = forReport(l.tree.Lack())
	if l.report.Lack.Retried {
		l.report.Reason = l.leftOutFor
	}
}
