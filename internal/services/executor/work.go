package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// agenda says which services need attention, so that most steps look at few of them.
type agenda struct {
	all     bool            // look at every service in this step
	dueAt   time.Time       // when to look at every service again
	touched []*localService // look at these in this step
	probes  []*localService // virtual machines that were probed for less than ProbeLimit ago
	// searching are the services that are being probed for a refresh.
	searching []*localService
	allowed   bool // this node was allowed to work in the last step
}

// note puts every service on the agenda, unless an event is about a single one.
func (a *agenda) note(ev Event) {
	switch ev := ev.(type) {
	case AgentEnded, Check, Tick, SettingsSaved, NodeSafe, Client, ConfirmInactive, ReadinessChecked:
		return
	case Engine:
		_, message := ev.Event.(cluster.Message)
		a.all = a.all || !message // for a message, the methods of replicaAdapter decide
	default:
		a.all = true
	}
}

// involved reports whether this node has, or had until now, anything to do with a service.
func (c *Core) involved(r *state.Record) bool {
	return r.AssignedTo(c.self.Node) || r.Heir == c.self.Node || c.locals[r.Name].active()
}

// atRest reports whether a service runs here and needs nothing but its checks. A report
// that leaves it so gives no other service anything to do. r may be nil.
func (c *Core) atRest(r *state.Record) bool {
	return c.owns(r) && r.State == api.ServiceStarted && r.Task == state.NoTask && r.Heir == 0
}

// active reports whether the service may be running here or has a report pending. l may be nil.
func (l *localService) active() bool {
	return l != nil && (l.possiblyRunning || l.report.Kind != state.NoReport)
}

// dueBy makes sure that every service is looked at no later than t.
func (a *agenda) dueBy(t time.Time) {
	if t.Before(a.dueAt) {
		a.dueAt = t
	}
}

// work runs the jobs of this node's services.
func (c *Core) work() {
	c.issueHeld()
	may := c.MayAct() && c.join.phase == phaseReady
	if may != c.agenda.allowed {
		c.agenda.allowed, c.agenda.all = may, true
	}
	if !may {
		return
	}
	c.adoptNextConfig()
	c.expireProbes()
	c.dropOldSearches()
	c.keepPairs()
	c.updateHeirs()
	if c.agenda.all || !c.now.Before(c.agenda.dueAt) {
		c.agenda.all, c.agenda.dueAt, c.agenda.touched = false, c.now.Add(24*time.Hour), nil
		for _, name := range c.workList() {
			c.workOn(c.local(name))
		}
	}
	// Those whose jobs ended, also some that began a moment ago.
	for len(c.agenda.touched) > 0 {
		touched := c.agenda.touched
		c.agenda.touched = nil
		for _, l := range touched {
			c.workOn(l)
		}
	}
	c.keepPairs()
	if len(c.conf.formerHolders)+len(c.conf.needy) > 0 { // one of them may just have let go
		c.issueHeld()
	}
}

// issueHeld gives the jobs that wait another try.
func (c *Core) issueHeld() {
	held := c.jobs.held
	c.jobs.held = nil
	for _, j := range held {
		j.held = false
		if j.service.job == j {
			c.issue(j)
		}
	}
}

// workList returns the names of the services that this node may have to work on.
func (c *Core) workList() []string {
	var out, unlisted []string
	stray := map[*state.Record]bool{} // active here, but not this node's
	for _, l := range c.sortedLocals() {
		if !l.active() {
			continue
		}
		if r := c.st.Records[l.name]; r == nil && l.possiblyRunning {
			unlisted = append(unlisted, l.name)
		} else if r != nil && r.Owner != c.self.Node {
			stray[r] = true
		}
	}
	for _, r := range c.st.OrderedRecords() {
		if r.AssignedTo(c.self.Node) || stray[r] {
			out = append(out, r.Name)
		}
	}
	return append(out, unlisted...)
}

// workOn takes the next step that brings a local service in line with the state.
func (c *Core) workOn(l *localService) {
	r := c.st.Records[l.name]
	c.catchUp(l)
	if l.report.Kind != state.NoReport {
		c.sendReport(l, r)
	}
	switch {
	case l.takeover != nil:
		c.finishTakeover(l, r)
	case l.job != nil:
		if c.outdated(l.job, r) {
			c.abandon(l.job)
		}
	case r != nil && slices.Contains(r.PendingProbes, c.self.Node):
		c.runProbe(l, r)
	case !c.owns(r):
		c.disown(l, r)
	case c.shutdown.keepServices:
		return // no new job may begin
	case r.WaitsForHeir():
		c.awaitHeir(l, r)
	case r.Task != state.NoTask:
		if l.epoch != r.Epoch && c.st.Blocker(r) == nil && !c.awaitsTakeover(r) && !c.awaitsStandby(l, r) &&
			!c.awaitsNotified(l, r) {
			c.beginTask(l, r)
		}
	case r.State == api.ServiceStarted:
		c.monitor(l, r)
	}
}

// owns reports whether this process owns a service. r may be nil.
func (c *Core) owns(r *state.Record) bool {
	return r != nil && r.Owner == c.self.Node && r.OwnerInstance == c.self.Instance
}

// sendReport sends, delays or drops the pending report about a service.
func (c *Core) sendReport(l *localService, r *state.Record) {
	switch {
	case !c.reportWanted(l, r):
		l.report.Kind, l.checkFailed = state.NoReport, false
	case l.report.Kind == state.ReportCheckFailed && c.waitsForJoiners(l, r):
		c.agenda.dueBy(l.checkFailedAt.Add(JoinLimit))
	case !l.reportInFlight && !c.pairUntold(r): // the state must not choose the next node by an old pair
		l.reportInFlight = true
		c.broadcast(l.report)
	}
}

// reportWanted reports whether the state still waits for the report about a service.
func (c *Core) reportWanted(l *localService, r *state.Record) bool {
	if r == nil || r.Epoch != l.report.Epoch {
		return false
	}
	if l.report.Kind == state.ReportProbed {
		return slices.Contains(r.PendingProbes, c.self.Node)
	}
	if !c.owns(r) {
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
		return !c.st.Unmanaged(r)
	case state.ReportPartial:
		return c.lackUntold(l.report.Lack, r)
	case state.ReportHeld:
		return r.AwaitsProof()
	}
	return true
}

// outdated reports whether the state has moved on, so that a job is no longer useful.
func (c *Core) outdated(j *job, r *state.Record) bool {
	if c.owns(r) {
		// A check that is broken off counts as failed, and a repair would not make up for that as a stop does.
		return j.purpose == forStatus && r.Task != state.NoTask && r.Task != state.TaskConvalesce
	}
	return j.purpose == forTask && j.op != resource.Stop
}

// disown stops a service that this node no longer owns.
func (c *Core) disown(l *localService, r *state.Record) {
	failedHere := r != nil && r.StopFailedOn == c.self.Node
	if failedHere && (r.State == api.ServiceFailed || l.stopFailed) {
		l.started, l.leftToAdmin, l.stopRetriedAtJoin = false, l.stopFailed, 0 // a person looks after it
		return
	}
	switch {
	case l.stopFailed:
		c.stopAgain(l, r)
	case l.possiblyRunning:
		c.log(platform.LevelWarning, l.name, "Stopping service %s: it now belongs to another node", l.name)
		c.begin(l, resource.Stop, forDisowned, state.NoTask, "")
	}
}

// stopAgain repeats a failed stop once a person has given the service to another node, and
// again before each join. Only the agents can tell this node that the person has cleaned up.
func (c *Core) stopAgain(l *localService, r *state.Record) {
	alreadyRetried := l.stopRetriedAtJoin == c.join.serial
	stillRecordedHere := r != nil && (r.StopFailedOn == c.self.Node || r.Owner == c.self.Node)
	if !l.leftToAdmin || alreadyRetried || stillRecordedHere {
		return
	}
	l.stopRetriedAtJoin = c.join.serial
	c.log(platform.LevelNotice, l.name, "Stopping service %s once more: its last stop here failed", l.name)
	c.begin(l, resource.Stop, forRetry, state.NoTask, "")
}

// rebootIfUnstoppable reboots this node if it cannot stop a service of another node.
func (c *Core) rebootIfUnstoppable(l *localService) {
	r := c.st.Records[l.name]
	if r == nil || r.Owner == c.self.Node {
		return
	}
	unreported := r.Heir == c.self.Node && r.StopFailedOn != c.self.Node // nobody knows that it is stuck here
	if !unreported && (r.State == api.ServiceFailed || r.State == api.ServiceDisabled) {
		return
	}
	c.hardDown("service " + l.name + " runs here, belongs to another node and could not be stopped")
}

// beginTask begins what the state tells this node to do with a service.
func (c *Core) beginTask(l *localService, r *state.Record) {
	l.epoch, l.checkFailed, l.stopFailed = r.Epoch, false, false
	switch r.Task {
	case state.TaskStart:
		if n := c.conf.tree[l.name]; n != nil && n != l.tree {
			if l.possiblyRunning && l.tree != nil {
				resource.DeltaNode(l.tree, n) // what could not be stopped still counts as in use
			}
			l.tree = n
		}
		if silent := c.unprobedNodes(r); len(silent) > 0 {
			c.log(platform.LevelNotice, l.name,
				"Could not check whether %s runs on %s: rgmanager is not running there",
				l.name, c.st.NodeNames(silent))
		}
		c.begin(l, resource.Start, forTask, r.Task, "")
	case state.TaskStop:
		if r.AfterStop == state.AfterStopRemove && l.tree != nil && l.tree.KeepOnDelete() {
			c.abandonRemovedGuest(l)
		}
		c.begin(l, resource.Stop, forTask, r.Task, "")
	case state.TaskMigrate:
		c.begin(l, resource.Migrate, forTask, r.Task, c.st.NodeName(r.Target))
	case state.TaskConvalesce:
		c.beginRepair(l, r)
	}
}

// monitor applies a new configuration to a started service, and checks it when due.
func (c *Core) monitor(l *localService, r *state.Record) {
	if !l.possiblyRunning && !r.Removed {
		// It came by a migration.
		l.possiblyRunning, l.started = true, true
		l.epoch = r.Epoch
		if l.tree != nil {
			l.tree.State = resource.Started
			l.tree.Adopt()
		}
		c.save()
	}
	l.epoch = r.Epoch
	if c.st.Unmanaged(r) || l.checkFailed || l.tree == nil {
		return
	}
	if n := c.conf.tree[l.name]; n != nil && n != l.tree {
		c.beginUpdate(l, n)
		return
	}
	if l.checkDueAt.IsZero() {
		if d, found := l.tree.Due(c.now); found {
			l.checkDueAt = c.now.Add(d)
		} else {
			l.checkDueAt = c.now.Add(24 * time.Hour)
		}
	}
	c.reportOutcome(l, r)
	if l.checkNow || !c.now.Before(l.checkDueAt) {
		l.checkNow = false
		c.begin(l, resource.Status, forStatus, state.NoTask, "")
		return
	}
	c.agenda.dueBy(l.checkDueAt)
}

// scheduleCheck sets the time of the next status check when one has ended.
func (c *Core) scheduleCheck(l *localService) {
	// What is still due waits for a moment: a check may leave something out.
	d, found := l.tree.Due(c.now)
	if !found {
		d = 24 * time.Hour
	}
	least := time.Second
	if rm := c.conf.current.Config.RM; rm.StatusPollSet {
		least = max(least, rm.StatusPollInterval)
	}
	l.checkDueAt = c.now.Add(max(d, least))
}

// check makes a status check due at once, because a watcher saw a change.
func (c *Core) check(ev Check) {
	l := c.locals[ev.Service]
	if l == nil || !l.started || l.tree == nil {
		return
	}
	l.tree.All(func(n *resource.Node) {
		if ev.Resource == "" || n.ID() == ev.Resource {
			n.Recheck()
			l.checkNow = true
		}
	})
	c.agenda.touched = append(c.agenda.touched, l)
}
