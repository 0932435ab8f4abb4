package fenced

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

// An order is a request to a fence device to switch a node off. An order against a victim (a node that is to be
// fenced) needs a permit from the core, the state machine in package fencing, which checks once more that the node
// must be fenced. This file passes the agents' questions to the core, and its answers back.

// runAgent runs an agent of an attempt. One that may send an order needs the core's permit. Our agents for
// hypervisors get a ticket, and ask when they have reached their device. For all others, the run itself is the order.
// If the core refuses such a run, it cancels the whole attempt, so ended is never called.
//
// An early attempt that follows a hypervisor's report of a failure has no permits: its node will not come back.
func (d *Daemon) runAgent(at *attempt, agent method.Start, ended func(method.Ended)) (kill func()) {
	if !agent.SwitchesOff || at.Early && !at.Silent {
		return d.world.Run(agent, ended)
	}
	if config.FenceAgentNamed(agent.Agent).AsksPermit() && d.world.IsBuiltin(agent.Agent) {
		agent.Ticket = d.ticket(at)
		return d.world.Run(agent, ended)
	}
	killAgent := func() {} // There is nothing to kill until the permit has come.
	d.awaitPermit(at, fencing.OrderDue{}, func(granted bool) {
		if granted {
			killAgent = d.world.Run(agent, ended)
		}
	})
	return func() { killAgent() }
}

// ticket names an attempt. It includes this run of the daemon, so that the agent of an earlier run gets no permit.
func (d *Daemon) ticket(at *attempt) string { return fmt.Sprint(d.Self().Instance, "-", at.Run) }

// AskPermit takes the question of an agent whether it may send an order now. It calls answer exactly once, now or
// later. An attempt that has already ended gets no permit.
func (d *Daemon) AskPermit(in api.PermitRequest, answer func(granted bool)) {
	i := slices.IndexFunc(d.attempts, func(at *attempt) bool { return d.ticket(at) == in.Ticket })
	if i < 0 {
		answer(false)
		return
	}
	d.awaitPermit(d.attempts[i], fencing.OrderDue{Reached: true, Won: in.Won}, answer)
}

// awaitPermit asks the core for a permit, and has answer called with the decision.
func (d *Daemon) awaitPermit(at *attempt, due fencing.OrderDue, answer func(granted bool)) {
	at.answerPermit(false) // If a question is still open, it is from an earlier agent, which has ended.
	at.permit, due.Run = answer, at.Run
	d.Step(due)
}

// grantPermit passes the core's decision, which may be to withhold the permit, to the agent that waits for it.
func (d *Daemon) grantPermit(a fencing.Permit) {
	if i := slices.IndexFunc(d.attempts, func(at *attempt) bool { return at.Run == a.Run }); i >= 0 {
		d.attempts[i].answerPermit(!a.Withheld)
	}
}

// answerPermit answers the agent that waits for a permit, if there is one.
func (at *attempt) answerPermit(granted bool) {
	if answer := at.permit; answer != nil {
		at.permit = nil
		answer(granted)
	}
}
