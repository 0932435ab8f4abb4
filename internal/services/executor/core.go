package executor

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// Core is one node's resource group manager. The package comment describes it.
// Each part has a file that holds its steps.
type Core struct {
	opt         Options
	self        cluster.Member
	now         time.Time // of this step
	out         []Action  // of this step
	exited      bool      // no more steps are taken
	fenceReason string    // why this node is to be fenced; see hardrecovery.go

	st  *state.State
	rep *cluster.Replica
	// inFlight holds the subjects of the messages that have not come back yet.
	inFlight map[string]bool
	// waitingClients holds the IDs of the clients that wait for a reply.
	waitingClients map[uint64]bool
	// safeNodes holds the last report of fenced for each node that is off.
	safeNodes map[cluster.NodeID]NodeSafe
	receipts  receiptTimes
	// inspections holds the questions of other members, by the ID of the agent run that answers each.
	inspections map[uint64]inspection

	locals  map[string]*localService
	sorted  []*localService    // cache of sortedLocals
	saved   []api.SavedService // as of the last Save
	unsaved bool               // this step may need a Save
	saveAt  int                // where in out that belongs

	readiness state.Readiness // what this node lacks; see readiness.go

	settings state.Settings // as of the last SaveSettings
	onDisk   state.Settings // as of the last SettingsSaved
	saves    int            // counts those events

	engine      engineView    // membership.go
	sync        replication   // replica.go
	join        joining       // join.go
	adoption    adoption      // adoption.go
	pause       pauseGuard    // pause.go
	emergency   emergency     // emergency.go
	conf        configuration // config.go
	agenda      agenda        // work.go
	jobs        jobTable      // jobs.go
	errands     errands       // errand.go
	validation  validation    // validate.go
	heirs       heirs         // takeover.go
	leases      leases        // lease.go
	housekeeper housekeeper   // housekeeping.go
	shutdown    shutdown      // shutdown.go
}

// New returns the core of a process that is about to join the group.
func New(opt Options) *Core {
	if opt.Pause <= 0 {
		opt.Pause = DefaultPause
	}
	opt.Newest = cmp.Or(opt.Newest, state.Version)
	c := &Core{
		opt: opt, self: opt.Self, st: state.New(opt.Newest), receipts: receiptTimes{first: 1},
		saved:    slices.Clone(opt.Saved),
		inFlight: map[string]bool{}, waitingClients: map[uint64]bool{}, safeNodes: map[cluster.NodeID]NodeSafe{},
		locals:      map[string]*localService{},
		inspections: map[uint64]inspection{},
		engine:      engineView{since: map[cluster.NodeID]time.Time{}},
		sync:        replication{ignored: map[cluster.Member]bool{}},
		jobs:        jobTable{running: map[uint64]*run{}},
		heirs:       heirs{resigning: map[string]bool{}, offProofs: map[cluster.NodeID]MemberProvenOff{}},
		leases:      newLeases(),
	}
	c.settings.Merge(opt.Settings...)
	c.onDisk.Merge(opt.Settings...)
	c.rep = cluster.NewReplica(replicaAdapter{c}, opt.Self)
	return c
}

// Step takes an event and returns what is to be done.
func (c *Core) Step(now time.Time, ev Event) []Action {
	if c.exited {
		return nil
	}
	c.now = now
	if c.leases.beganAt.IsZero() {
		c.leases.beganAt = now
	}
	c.detectPause(now)
	if several, ok := ev.(AgentsEnded); ok {
		for i := 0; i < len(several) && !c.exited; i++ {
			c.step(several[i])
		}
	} else {
		c.step(ev)
	}
	c.insertSave()
	out := c.out
	c.out = nil
	return out
}

func (c *Core) step(ev Event) {
	c.agenda.note(ev)
	switch ev := ev.(type) {
	case Engine, Shutdown:
		c.shutdown.lastEventAt = c.now
	case AgentEnded:
		if e := c.errandOf(ev.ID); e == nil || !e.routine {
			c.shutdown.lastEventAt = c.now
		}
	}
	c.take(ev)
	c.react()
	for c.advanceErrands() && !c.exited {
		c.react()
	}
}

// take hands an event to the part that it concerns.
func (c *Core) take(ev Event) {
	switch ev := ev.(type) {
	case Engine:
		c.engineEvent(ev.Event)
	case Config:
		c.configure(ev)
	case NodeSafe:
		if !c.obsolete(ev) {
			c.safeNodes[ev.Node] = ev
		}
	case MemberProvenOff:
		c.noteProof(ev)
		c.heirs.offProofs[ev.Node] = ev
		if ev.Ring == 0 {
			delete(c.heirs.offProofs, ev.Node)
		}
	case HypervisorWatching:
		c.heirs.hypervisorWatching, c.heirs.needsReview = bool(ev), true
	case AgentEnded:
		c.agentEnded(ev)
	case SettingsSaved:
		c.onDisk, c.saves = ev.Settings, c.saves+1
	case Check:
		c.check(ev)
	case Client:
		c.client(ev)
	case ConfirmInactive:
		c.confirmInactive(ev)
	case ReadinessChecked:
		c.takeReadiness(ev)
	case Survey:
		c.sendSurvey(ev)
	case Shutdown:
		if !c.shutdown.requested {
			c.shutdown.requested, c.shutdown.keepServices = true, ev.Keep || c.adopting()
			c.log(platform.LevelNotice, "", "Shutting down")
		}
	}
}

// Wake returns when the next Tick is needed, or false if none is. Unless checks is
// set, it ignores the status checks of healthy services.
func (c *Core) Wake(checks bool) (time.Time, bool) {
	var next earliest
	if c.emergency.active() {
		next.add(c.emergency.since.Add(StopLimit + time.Second))
	}
	if c.shutdown.requested && !c.shutdown.alone {
		next.add(c.shutdown.lastEventAt.Add(LeaveLimit))
	}
	if c.pause.active && c.pause.until.After(c.now) {
		next.add(c.pause.until)
	}
	if c.heirs.needsReview && c.heirs.reviewAt.After(c.now) {
		next.add(c.heirs.reviewAt)
	}
	if c.heirs.dismissAt.After(c.now) {
		next.add(c.heirs.dismissAt)
	}
	if c.leases.sending && c.leases.nextAt.After(c.now) {
		next.add(c.leases.nextAt)
	}
	c.housekeepingDue(&next)
	for _, q := range c.validation.held {
		next.add(q.until)
	}
	for _, t := range c.validation.runs {
		next.add(t.until)
	}
	for _, l := range c.locals {
		l.nextDue(&next, c.now, checks)
	}
	return next.at, next.found
}

// Close frees what jobs under way hold, without ending their agents. A Core
// whose process goes on without it, as in a simulation, needs it.
func (c *Core) Close() {
	c.exited = true
	for _, e := range c.errands.all {
		e.canceled = true
		e.stop()
	}
	for _, l := range c.locals {
		if l.job != nil && l.job.operation != nil {
			l.job.operation.Close()
		}
	}
}

func (c *Core) do(a Action) { c.out = append(c.out, a) }

func (c *Core) log(level slog.Level, service, format string, args ...any) {
	if level < platform.LevelInfo && !c.opt.Debug {
		return
	}
	c.logNode(0, level, service, fmt.Sprintf(format, args...))
}

// logNode writes a line that is about a node, 0 for this one.
func (c *Core) logNode(about cluster.NodeID, level slog.Level, service, text string) {
	if level < platform.LevelInfo && !c.opt.Debug {
		return
	}
	if about == 0 {
		about = c.self.Node
	}
	c.do(Log{Level: level, Text: text, Service: service, Node: about})
}

// MayAct reports, after a Step, whether agents may start something now. That needs a current state, quorum, and proof
// of membership since the last pause. The actions of that Step have killed whatever must no longer run.
func (c *Core) MayAct() bool {
	return c.current() && c.quorate() && !c.pause.active && !c.emergency.active()
}

// me returns this node as the state knows it, or nil if the state does not know this process.
func (c *Core) me() *state.Node {
	n := c.st.Node(c.self.Node)
	if n == nil || n.Instance != c.self.Instance {
		return nil
	}
	return n
}

// react does everything that follows from what is known now.
func (c *Core) react() {
	if c.fenceReason != "" {
		c.fenceSelf()
		return
	}
	c.pause.resolve(c.now)
	c.handleEmergency()
	if c.sync.refused != nil {
		c.giveUp()
		return
	}
	if c.current() && !c.engine.lost && !c.shutdown.left {
		if c.pause.needsPing() {
			c.broadcast(state.PingMsg{Serial: c.pause.pauses})
		}
		c.sendView()
		c.sendSafeNodes()
		c.sendConfig()
		c.sendReadiness()
		c.advanceJoin()
		c.housekeeping()
	}
	if c.sync.agreed.Outside && !c.engine.lost && !c.emergency.active() {
		c.monitorWithoutCluster()
	}
	c.passQuorumToReplica()
	c.advanceValidations()
	c.work()
	c.advanceShutdown()
}

// earliest finds the first of several times.
type earliest struct {
	at    time.Time
	found bool
}

func (e *earliest) add(t time.Time) {
	if !e.found || t.Before(e.at) {
		e.at, e.found = t, true
	}
}

func remove[T comparable](s []T, x T) []T {
	return slices.DeleteFunc(s, func(y T) bool { return x == y })
}
