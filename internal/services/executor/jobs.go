package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// purpose is why a job is done.
type purpose uint8

const (
	forTask     purpose = iota // the state says so
	forStatus                  // a check
	forRepair                  // a repair that the state does not know of: only beside release 0.1.0
	forInit                    // nothing should run here
	forAdopt                   // check of what a former process left
	forDisowned                // it is no longer ours to run
	forUpdate                  // condstop, condstart of a new configuration
	forProbe                   // does a guest run here, which is another node's or nobody's
	forWatch                   // a check while this node has no part in decisions
	forTakeover                // a start as the heir
	forRetry                   // a stop that has failed before
	forRelease                 // nothing must run here when this node has left
	forStray                   // a refresh has found it here, where it should not run
)

// job is an operation on the tree of a service, on its way.
type job struct {
	service   *localService
	op        resource.Op
	purpose   purpose
	task      state.Task
	operation *resource.Operation
	// runs are the agent calls that must end before the job can go on.
	runs []*run
	// spentRetries are the retries of a run that gave up. The next runs inherit them, so that
	// one shortage does not cost the whole limit for each resource.
	spentRetries retries
	exit         int // of the last agent
	// culprit is the resource of the last agent that failed, and reason is what that agent had to say.
	culprit   string
	reason    string
	abandoned bool   // the job was abandoned, and its agents were told to end
	held      bool   // it is in jobTable.held
	recovered bool   // it is a check, and has had an agent run its action recover
	demoted   bool   // it is a stop of a copy, and has had it demoted
	epoch     uint64 // local.epoch when the job began
}

// running reports whether an agent of the job is running. j may be nil.
func (j *job) running() bool {
	return j != nil && slices.ContainsFunc(j.runs, func(r *run) bool { return r.id != 0 })
}

// repeating reports whether an agent of the job found nothing out. j may be nil.
func (j *job) repeating() bool {
	return j != nil && slices.ContainsFunc(j.runs, func(r *run) bool { return r.unknownCount > 0 })
}

// run is one agent call of a job.
type run struct {
	job  *job
	step *resource.Step
	id   uint64 // 0 while it waits
	// waitLogged says that the log has its wait for another service; see awaitsFormerHolder.
	waitLogged bool
	retries
}

// retries tracks an agent call that found or did nothing; see unknown.go.
type retries struct {
	retryAt      time.Time // when it may be repeated
	unknownCount int       // how often it has happened
	unknownSince time.Time
	alarmed      bool
}

// jobTable holds the jobs that are in progress.
type jobTable struct {
	running map[uint64]*run // by the ID of the agent run
	held    []*job          // wait for permission to run their next agent
	lastID  uint64
}

// newID returns the ID for the next agent run.
func (t *jobTable) newID() uint64 {
	t.lastID++
	return t.lastID
}

// hold makes the next step try to issue a job again.
func (t *jobTable) hold(j *job) {
	if !j.held {
		j.held, t.held = true, append(t.held, j)
	}
}

// begin starts a job on a service that has none.
func (c *Core) begin(l *localService, op resource.Op, why purpose, t state.Task, target string) {
	j := &job{service: l, op: op, purpose: why, task: t, epoch: l.epoch}
	l.job = j
	if l.tree == nil {
		// Not in this node's configuration: there is nothing to run.
		c.jobDone(j, 0)
		return
	}
	if op == resource.Start || op == resource.Convalesce || op == resource.CondStart || why == forUpdate {
		l.possiblyRunning, l.leftToAdmin, l.stoppedForShutdown = true, false, false
		c.save()
	}
	if op == resource.CondStart {
		l.followedAt = time.Time{}
	}
	if why == forAdopt {
		l.tree.All((*resource.Node).Recheck)
	}
	if op == resource.Stop {
		if l.started { // the next process must not adopt what is half stopped
			l.started = false
			c.save()
		}
		// All of it: no part is left out of the next start.
		l.tree.All(func(n *resource.Node) { n.Quiesce, n.NeedStart = false, false })
	}
	sh := resource.Shell{Now: func() time.Time { return c.now }, Target: target,
		LeaveOut: c.countsFailures(), NoRecover: c.st.LastChance(l.name),
		Note: func(kind resource.Kind, text string) {
			if kind == resource.KindWarning {
				c.log(platform.LevelWarning, l.name, "%s", text)
			} else {
				c.log(platform.LevelDebug, l.name, "%s", text)
			}
		}}
	if op == resource.Status && c.conf.current.Config.RM.StatusChildMax > 0 {
		sh.NoStatus = func() bool { return c.statusRunning() >= c.conf.current.Config.RM.StatusChildMax }
	}
	j.operation = resource.BeginNode(op, l.tree, sh)
	c.advance(j)
}

func (c *Core) statusRunning() int {
	n := 0
	for _, r := range c.jobs.running {
		if r.job.op == resource.Status {
			n++
		}
	}
	return n
}

// advance takes a job to its next agent or to its end.
func (c *Core) advance(j *job) {
	steps, ok := j.operation.Next()
	if !ok {
		c.jobDone(j, j.operation.Result())
		return
	}
	for i := range steps {
		j.runs = append(j.runs, &run{job: j, step: &steps[i], retries: j.spentRetries})
	}
	c.issue(j)
}

// issue begins the waiting runs of a job, or holds the job until they may begin.
func (c *Core) issue(j *job) {
	for _, r := range j.runs {
		if r.id != 0 || j.abandoned {
			continue
		}
		switch {
		case c.now.Before(r.retryAt) || !c.permitted(j):
			c.jobs.hold(j)
		case c.awaitsFormerHolder(r) || c.awaitsOthers(j):
			c.jobs.hold(j)
		default:
			r.id = c.jobs.newID()
			c.jobs.running[r.id] = r
			call := r.step.Call
			if call.Node.Promotes() != "" {
				c.runPromote(r)
				continue
			}
			call.Copy = c.describeCopy(j.service)
			silent := j.purpose == forInit || call.Action == resource.CheckParallel ||
				call.Action == "status" && call.Node.State != resource.Started
			a := RunAgent{ID: r.id, Service: j.service.name, Call: call, FailureExpected: silent}
			if t := j.service.takeover; t != nil {
				a.ProvenOffOwner = c.st.NodeName(t.owner)
			}
			c.do(a)
		}
	}
}

// permitted reports whether a job may run its next agent. After a pause, without a
// current state or without quorum, only the stops of an emergency may. During an adoption, none may.
func (c *Core) permitted(j *job) bool {
	if c.adopting() {
		return false
	}
	if c.emergency.active() {
		return j.op == resource.Stop
	}
	if c.pause.active {
		return false
	}
	switch j.purpose {
	case forInit, forAdopt, forDisowned, forRetry, forRelease:
		return c.current()
	case forWatch:
		return c.sync.agreed.Outside
	}
	return c.MayAct()
}

func (c *Core) agentEnded(ev AgentEnded) {
	r := c.jobs.running[ev.ID]
	if r == nil {
		if e := c.errandOf(ev.ID); e != nil {
			e.runID, e.ended = 0, ev
		}
		c.validationEnded(ev)
		c.inspectionEnded(ev)
		return
	}
	delete(c.jobs.running, ev.ID)
	j, parallelQuery := r.job, r.step.Action == resource.CheckParallel
	if j.service.family != "" && r.step.Action == "status" && !ev.Unknown && !j.abandoned {
		c.noteHealth(j.service, ev)
		ev.Exit = c.checkedCopy(j, r.step.Node, ev.Exit)
	}
	r.id, j.exit = 0, ev.Exit
	j.recovered = j.recovered || r.step.Action == "recover"
	if ev.Exit != 0 && !ev.Unknown && !parallelQuery {
		j.culprit, j.reason = r.step.Node.ID(), state.OneLine(ev.Reason)
	}
	if j.abandoned {
		c.closeIfIdle(j)
		return
	}
	r.step.Exit = ev.Exit
	if !parallelQuery && !ev.Unknown {
		j.spentRetries = retries{}
		c.checked(j.service, r.step.Node.ID())
	}
	if !parallelQuery && ev.Unknown { // for that query, no answer means no
		repeated := c.repeat(r)
		if repeated {
			return
		}
		j.spentRetries = r.retries
	}
	j.runs = remove(j.runs, r)
	if len(j.runs) == 0 {
		c.advance(j)
	}
}

// abandon kills the agents of a job that is no longer useful.
func (c *Core) abandon(j *job) {
	if j.abandoned {
		return
	}
	j.abandoned = true
	c.cancelErrands(func(e *errand) bool { return e.stopOf == j })
	for _, r := range j.runs {
		if r.id != 0 && !c.cancelErrands(func(e *errand) bool { return e.served == r }) {
			c.do(KillAgent{ID: r.id})
		}
	}
	c.closeIfIdle(j)
}

// closeIfIdle ends an abandoned job once all its agents have ended.
func (c *Core) closeIfIdle(j *job) {
	if !j.running() {
		j.operation.Close()
		c.jobDone(j, resource.Failure)
	}
}

// jobDone takes the end of a job.
func (c *Core) jobDone(j *job, res resource.Result) {
	l := j.service
	l.job, l.checkDueAt = nil, time.Time{}
	if j.op == resource.Status && l.tree != nil {
		c.scheduleCheck(l)
	}
	c.agenda.touched = append(c.agenda.touched, l)
	before := api.SavedService{Started: l.started, Epoch: l.epoch}
	had := l.possiblyRunning
	defer func() {
		if j.purpose == forUpdate || had != l.possiblyRunning ||
			before != (api.SavedService{Started: l.started, Epoch: l.epoch}) {
			c.save()
		}
	}()
	ok := res&resource.Failure == 0
	if j.purpose == forProbe {
		c.reportProbe(l, l.probeEpoch, ok && !j.abandoned)
		return
	}
	if j.op == resource.Stop {
		l.stoppedForShutdown = c.shutdown.requested
		if ok {
			l.possiblyRunning, l.started, l.stopFailed, l.leftToAdmin = false, false, false, false
			l.promoted, l.mirror, l.checkup.seen = false, mirror{}, resource.Health{}
		} else {
			l.stopFailed, l.started = true, false
		}
	}
	if j.abandoned && j.op != resource.Stop {
		// Something of it may run.
		l.nextTree = nil
		l.started = l.started && j.op == resource.Status
		return
	}
	c.takeResult(j, res)
}

// takeResult acts on the result of a job that ran to its end.
func (c *Core) takeResult(j *job, res resource.Result) {
	l, ok := j.service, res&resource.Failure == 0
	if ok && l.tree != nil && j.op != resource.Stop && j.op != resource.Status && l.tree.Lack().Essential {
		ok = false
	}
	if l.tree != nil && l.tree.Lack().Retried && j.reason != "" && j.op != resource.Status {
		l.leftOutFor = j.reason
	}
	switch j.purpose {
	case forTask:
		c.taskDone(j, ok)
	case forTakeover:
		c.takeoverDone(j, ok)
	case forStatus:
		c.statusDone(j, res)
	case forWatch:
		if !ok && !l.checkFailed {
			c.log(platform.LevelErr, l.name, "Service %s failed, and this rgmanager may not restart it: "+
				"it does not know the version of the others", l.name)
		}
		l.checkFailed = !ok
	case forRepair:
		c.repairAloneDone(j, ok)
	case forInit:
		l.initDone = true
		l.stopFailed = l.stopFailed && l.possiblyRunning // a failure counts only if something may be running
	case forAdopt:
		c.adoptDone(l, ok)
	case forDisowned:
		c.heirs.stopped = true
		if !ok && !c.emergency.active() {
			c.rebootIfUnstoppable(l)
		}
	case forRetry:
		if !ok {
			c.log(platform.LevelErr, l.name,
				"Service %s still cannot be stopped here: %s; repair that, or this node reboots if it loses quorum",
				l.name, j.reason)
		}
	case forStray:
		c.strayStopped(j, ok)
	case forUpdate:
		c.updateDone(j, ok)
	}
}

// taskDone reports the result of a task to the cluster.
func (c *Core) taskDone(j *job, ok bool) {
	l := j.service
	switch j.task {
	case state.TaskStop:
		if !ok && c.wantsFencing(l) {
			j.exit = state.CodeFence
		}
	case state.TaskStart:
		l.started = ok
		if ok && l.family != "" && len(l.tree.Promotables()) > 0 {
			c.check(Check{Service: l.name}) // OCF agents rate their copies in a check
		}
	case state.TaskMigrate:
		if ok {
			l.possiblyRunning, l.started = false, false
			l.tree.State = resource.Stopped
		}
	case state.TaskConvalesce:
		if c.continueRepair(j, ok) {
			return
		}
	}
	c.queueReport(l, state.ReportDone, j.epoch, ok, j.exit)
	if !ok {
		l.report.Reason = j.reason
	} else if j.task == state.TaskStart || j.task == state.TaskConvalesce {
		l.addLack()
	}
}
