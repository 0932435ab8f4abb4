package rgmanager

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// This file queues the resource agents that the core asks for, and limits how many run at a time. The core is the
// state machine that decides and does no I/O. A step gives it one event, and carries out the actions that it returns.
// The host is the part of the daemon that really runs the agents.
//
// Time passes between the core's request and the start of an agent. If this process is paused meanwhile, the other
// nodes may take its services over. So an agent that starts something runs only while the core says that this node may
// act, and the host asks MustDefer once more at the last moment.

// These limit how many agents run at a time. Our choice: enough for a node that takes over 200
// services, and few enough that their programs do not make the host slow.
// Checks have a limit of their own, so that hanging ones hold up no start.
const (
	maxActions = 64
	maxChecks  = 32
)

// batchLimit is how long the result of an action waits for others while further actions
// wait for their turn. Each step that ends a start writes the list of all services. Our
// choice: some 20 short scripts end in this time.
const batchLimit = 50 * time.Millisecond

// agentQueue has the agents that run or wait for their turn.
type agentQueue struct {
	all     map[uint64]*agent // by the ID of their RunAgent
	waiting []*agent          // in the order in which they start
	actions int               // how many agents run that are not checks
	checks  int               // how many checks run
	// unreported are the results that the core does not know of yet.
	unreported executor.AgentsEnded
}

// agent is one run of a resource agent.
type agent struct {
	executor.RunAgent
	run    Agent
	kill   func() // nil while the agent waits
	killed bool   // the core has asked to kill it
	// check is the result of isCheck, which startAgents needs for the whole queue whenever an agent ends.
	check bool
}

// isCheck reports whether an agent changes nothing.
func isCheck(a executor.RunAgent) bool {
	return slices.Contains([]string{"status", "monitor", "validate-all"}, a.Call.Action)
}

// startsNothing reports whether an agent may run although this node is not sure that it belongs to the cluster.
func startsNothing(a executor.RunAgent) bool {
	switch a.Call.Action {
	case "stop", resource.ActionDemote:
		return true
	case resource.CheckParallel: // It is part of a stop, and must not queue behind checks that hang.
		return true
	}
	return isCheck(a)
}

// add queues an agent. It waits at least until the end of the step, because a later action of the same step may kill
// it, and it must not have started by then.
func (p *agentQueue) add(a executor.RunAgent, run Agent) {
	x := &agent{RunAgent: a, run: run, check: isCheck(a)}
	p.all[a.ID] = x
	p.waiting = append(p.waiting, x)
}

// counter returns the count of the running agents of a's kind, and their limit.
func (p *agentQueue) counter(a *agent) (n *int, limit int) {
	if a.check {
		return &p.checks, maxChecks
	}
	return &p.actions, maxActions
}

// inWave reports whether more actions are wanted than may run at a time. The end of one then calls startAgents again.
func (p *agentQueue) inWave() bool {
	wanted := p.actions
	for _, a := range p.waiting {
		if !a.killed && !a.check {
			wanted++
		}
	}
	return wanted > maxActions
}

// startAgents starts the agents that may run now.
func (d *Daemon) startAgents() {
	p := &d.agents
	if len(p.waiting) == 0 {
		return
	}
	mayAct, stillWaiting := d.core.MayAct(), p.waiting[:0]
	inWave := p.inWave()
	for _, a := range p.waiting {
		if a.killed {
			continue
		}
		n, limit := p.counter(a)
		permitted := mayAct || startsNothing(a.RunAgent)
		givesWay := a.MayWait && inWave
		if !permitted || givesWay || *n >= limit {
			stillWaiting = append(stillWaiting, a)
			continue
		}
		*n++
		a.kill = a.run(func(result executor.AgentEnded) { d.agentEnded(a, result) })
	}
	clear(p.waiting[len(stillWaiting):])
	p.waiting = stillWaiting
}

// agentEnded takes the result of an agent. If a waiting agent takes the free place at once, the queue is busy, and the
// result is held back for up to batchLimit. The core then gets several results in one step, and saves its list of
// services only once. To the core, the agent has only run a little longer.
func (d *Daemon) agentEnded(a *agent, result executor.AgentEnded) {
	p := &d.agents
	n, limit := p.counter(a)
	*n--
	delete(p.all, a.ID)
	result.ID = a.ID
	makesRoom := !a.check && !d.closed
	if makesRoom && !d.wasPaused() { // After a pause, the core must be asked first whether this node may still act.
		d.startAgents()
	}
	// If the place is still free, no agent has taken it, and the result is reported at once. Older ones go first.
	if *n < limit {
		d.reportEnded()
		d.Step(result)
		return
	}
	p.unreported = append(p.unreported, result)
	if len(p.unreported) == 1 { // The first result of a batch starts the timer.
		d.world.After(batchLimit, d.reportEnded)
	}
}

// reportEnded gives the core the results that agentEnded has held back.
func (d *Daemon) reportEnded() {
	if ended := d.agents.unreported; len(ended) > 0 {
		d.agents.unreported = nil
		d.Step(ended)
	}
}

// killAgent ends an agent. Its end is reported like any other. One that has not started is reported as failed at once,
// and startAgents later drops it from the queue.
func (d *Daemon) killAgent(id uint64) {
	a := d.agents.all[id]
	if a == nil {
		return
	}
	a.killed = true
	if a.kill != nil {
		a.kill()
		return
	}
	delete(d.agents.all, id)
	d.Step(executor.AgentEnded{ID: id, Exit: 1})
}

// MustDefer reports whether an agent must not start now, because this process was
// paused after the core asked for it: this node may have been cut off from the
// cluster since. Any goroutine may ask, at the last moment.
func (d *Daemon) MustDefer(a executor.RunAgent) bool {
	return !startsNothing(a) && d.wasPaused()
}

// wasPaused reports whether the last step was so long ago that the core will take that for a pause of this process.
// Any goroutine may call it: lastStep, which counts from startedAt, is atomic, and the rest is fixed before any agent
// runs.
func (d *Daemon) wasPaused() bool {
	return d.world.Now().Sub(d.startedAt.Add(time.Duration(d.lastStep.Load()))) > d.opt.Pause
}

// Requeue puts an agent back that MustDefer has held up. The agent starts once the core has proved that this node
// still belongs to the cluster, and is killed otherwise. Reporting a failure instead would leave the service stopped
// for a while, only because the machine was busy.
//
// The agent is always in the map: it counts as running until this call, and killAgent only marks such an agent.
func (d *Daemon) Requeue(id uint64) {
	a := d.agents.all[id]
	n, _ := d.agents.counter(a)
	*n--
	if a.killed {
		delete(d.agents.all, id)
		d.Step(executor.AgentEnded{ID: id, Exit: 1})
		return
	}
	a.kill = nil
	d.agents.waiting = append([]*agent{a}, d.agents.waiting...)
	d.log(platform.LevelDebug, a.Service, "%s on %s is delayed: this process was paused",
		a.Call.Action, a.Call.Node.ID())
	d.Step(executor.Tick{}) // the core notices the pause, too
}
