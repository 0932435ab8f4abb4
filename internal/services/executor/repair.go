package executor

import (
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// The state decides what follows a failed check, also that of a subtree, because only it knows the other nodes. This
// file tells it what has failed, what is missing and what has held, and makes the repairs that it asks for.

// proof says from when on good checks prove that a start or a repair has held.
type proof struct {
	epoch uint64 // Record.Epoch of that start or repair
	from  time.Time
}

// countsFailures reports whether the state decides about subtrees. It does not while a node has release 0.1.0.
func (c *Core) countsFailures() bool { return c.st.Version >= state.RolesVersion }

// statusDone reports a check that has failed.
func (c *Core) statusDone(j *job, res resource.Result) {
	switch l := j.service; {
	case res&resource.Failure != 0:
		c.reportFailure(l, j.reason, j.operation.Recovery())
	case res&resource.Recoverable != 0:
		c.log(platform.LevelWarning, l.name, "Some independent resources in %s failed; Attempting inline recovery",
			l.name)
		if !c.countsFailures() {
			c.begin(l, resource.CondStop, forRepair, state.NoTask, "")
			return
		}
		c.reportCheckFailed(l, j.reason)
		l.report.Lack = forReport(l.tree.Damage())
	case j.recovered && c.countsFailures():
		c.reportCheckFailed(l, j.reason)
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
func (c *Core) beginRepair(l *localService, r *state.Record) {
	if r.Repair == state.RepairAll {
		c.log(platform.LevelInfo, l.name, "Repairing %s", l.name)
		c.begin(l, resource.Convalesce, forTask, r.Task, "")
		return
	}
	if l.tree != nil && r.Repair == state.RepairLeaveOut {
		l.tree.LeaveOut()
	} else if l.tree != nil {
		l.tree.Readmit()
	}
	c.begin(l, resource.CondStop, forTask, r.Task, "")
}

// continueRepair takes a repair from its stop to its start, and reports whether it did. Otherwise it logs the end.
func (c *Core) continueRepair(j *job, ok bool) bool {
	l := j.service
	var lack resource.Lack
	if l.tree != nil {
		lack = l.tree.Lack()
	}
	switch {
	case j.op == resource.Convalesce && ok && lack.Subtrees == "":
		c.log(platform.LevelInfo, l.name, "Repair of %s was successful", l.name)
	case j.op == resource.Convalesce:
		c.log(platform.LevelWarning, l.name, "Failed to repair %s", l.name)
	case j.op == resource.CondStop && ok:
		c.begin(l, resource.CondStart, j.purpose, j.task, "")
		return true
	case !ok || lack.Retried:
		c.log(platform.LevelWarning, l.name, "Inline recovery of %s failed", l.name)
	default:
		c.log(platform.LevelNotice, l.name, "Inline recovery of %s complete", l.name)
		if lack.Subtrees != "" {
			c.log(platform.LevelNotice, l.name, "Note: Some non-critical resources were stopped during recovery.")
			c.log(platform.LevelNotice, l.name, "Run 'clusvcadm -c %s' to restore them to operation.", l.name)
		}
	}
	return false
}

// repairAloneDone takes the end of a step of a repair that the state does not know of.
func (c *Core) repairAloneDone(j *job, ok bool) {
	continues := c.continueRepair(j, ok)
	if !continues && !ok {
		c.reportFailure(j.service, j.reason, "")
	}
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

// lackUntold reports whether the record of a service does not say what it runs without.
func (c *Core) lackUntold(lack resource.Lack, r *state.Record) bool {
	if !c.countsFailures() {
		return lack.Subtrees != "" && r.Flags&api.FlagPartial == 0
	}
	return lack != r.Lack
}

// reportOutcome tells the state what a started service runs without, and that it has held, if either is news.
func (c *Core) reportOutcome(l *localService, r *state.Record) {
	switch {
	case l.report.Kind != state.NoReport:
		return
	case c.lackUntold(forReport(l.tree.Lack()), r):
		c.queueReport(l, state.ReportPartial, l.epoch, true, 0)
		l.addLack()
		c.sendReport(l, r)
	case !r.AwaitsProof():
		return
	case l.proof.epoch != r.Epoch || c.now.Before(l.proof.from):
		if l.proof.epoch != r.Epoch {
			l.proof = proof{r.Epoch, c.now.Add(state.HoldTime)}
		}
		if l.proof.from.Before(l.checkDueAt) { // a service without checks has held by then
			l.checkDueAt = l.proof.from
		}
	case l.tree.PassedSince(l.proof.from):
		c.queueReport(l, state.ReportHeld, l.epoch, true, 0)
		c.sendReport(l, r)
	}
}
