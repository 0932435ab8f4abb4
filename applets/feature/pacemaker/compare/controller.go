package compare

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
)

// This file plays Pacemaker's controller. A transition is the list of actions that Pacemaker's scheduler, here
// crm_simulate, computes from a CIB. The world is the simulation of the agents, which knows what really runs.

// maxTransitions limits the transitions for one event; simulate allows two more for each node. Our choice: Pacemaker
// seldom needs a third one unless an action fails. It needs two for each promotion that does not hold, of which up to
// maxLostRoles are simulated.
const maxTransitions = 5 + 2*maxLostRoles

// controller does what Pacemaker's controller does between two runs of the scheduler: it carries out a transition in
// the world, runs the monitors, and keeps the history and the fail counts. "crm_simulate -S" cannot stand in: there,
// no monitor looks at a result, and a failed start does not ban the node.
type controller struct {
	*pacemaker
	world     *world
	histories map[instance]*history
	// calls is the serial number of the last operation.
	calls int
	// off and standby say, by name, which nodes are off or on standby.
	off, standby map[string]bool
	// favoured has the places whose score is raised by one, so that they win a tie. It may be nil.
	favoured cib.Placement
	// spent is how long the first run of crm_simulate for the last event has taken.
	spent time.Duration
}

// history is what Pacemaker remembers of a primitive on a node.
type history struct {
	// last is the last action that has succeeded, and failure the last that has not. failure.call is 0 if there is
	// none.
	last, failure operation
	// counts are the fail counts, by "ACTION_INTERVAL".
	counts map[string]int
	// dead says that a check has found the primitive not running, and that it has not been started since. Such a
	// primitive is not checked again. Otherwise its failure would count twice if the recovery is aborted, by another
	// failure, just after the demotion.
	dead bool
}

// operation is one call of an agent. call is its serial number, and got and expected are exit statuses.
type operation struct {
	action              string
	interval            time.Duration
	call, got, expected int
}

// control returns a controller for a cluster without failures, in which the primitives are placed as in runs. favoured
// may be nil. The made-up action that has led to this state has the call number 1, and later actions count from there.
func (p *pacemaker) control(runs, favoured cib.Placement) *controller {
	c := &controller{
		pacemaker: p, world: newWorld(runs), histories: map[instance]*history{}, calls: 1, favoured: favoured,
		off: map[string]bool{}, standby: map[string]bool{},
	}
	for s, role := range c.world.roles {
		c.history(s).last = operation{action: "start", call: 1}
		if role == cib.Promoted {
			c.history(s).last.action = "promote"
		}
	}
	return c
}

// history returns the history of a primitive on a node. Without one so far, the primitive counts as stopped there.
func (c *controller) history(s instance) *history {
	if c.histories[s] == nil {
		c.histories[s] = &history{last: operation{action: "stop", call: 1}, counts: map[string]int{}}
	}
	return c.histories[s]
}

// simulate lets an event happen, and Pacemaker go on until nothing changes. Pacemaker may repeat a failing action
// forever, so the number of rounds is limited. The answer is then the state after the last round.
func (c *controller) simulate(ctx context.Context, e event) (answer, error) {
	c.world.begin(e)
	// A part that the event lacks has the name "", which no node has.
	c.off[e.down] = true
	c.standby[e.standby] = true
	c.standby[e.resumes] = false
	c.monitor()
	for round := range maxTransitions + 2*len(c.nodes) {
		graph, took, err := c.schedule(ctx, c.scene()) // scene is the present state as a CIB.
		if err != nil {
			return answer{}, err
		}
		if round == 0 {
			c.spent = took
		}
		before := maps.Clone(c.world.roles)
		succeeded := c.execute(graph)
		checkFailed := c.monitor()
		atRest := succeeded && !checkFailed && maps.Equal(before, c.world.roles)
		pointless := c.world.endless() || c.keepsPromotingInVain()
		if atRest || pointless {
			break
		}
	}
	return c.world.answer(), nil
}

// keepsPromotingInVain reports whether an instance has lost its role after two promotions, and its migration-threshold
// lets Pacemaker try more than maxLostRoles times. The simulation would give up at that number anyway, so the rounds
// up to it can be skipped.
func (c *controller) keepsPromotingInVain() bool {
	for s, n := range c.world.lostRoles {
		threshold := cib.Score(c.Resource(s.resource).Meta.Get("migration-threshold"))
		keepsTrying := threshold <= 0 || threshold > maxLostRoles
		if n > 1 && keepsTrying {
			return true
		}
	}
	return false
}

// execute carries out the actions of a transition in their order, and reports whether all have succeeded. After a
// failure, Pacemaker begins no more of them.
func (c *controller) execute(graph []action) bool {
	done, todo := map[string]bool{}, slices.Clone(graph)
	for {
		// Take the actions out of todo whose predecessors are all done.
		var ready []action
		todo = slices.DeleteFunc(todo, func(a action) bool {
			waits := slices.ContainsFunc(a.after, func(id string) bool { return !done[id] })
			if !waits {
				ready = append(ready, a)
			}
			return !waits
		})
		ok := true
		for _, a := range ready {
			if !c.act(a) {
				ok = false
			}
			done[a.id] = true
		}
		if !ok || len(ready) == 0 {
			return ok
		}
	}
}

// act carries out one action of a transition, and reports whether it has succeeded.
func (c *controller) act(a action) bool {
	switch a.verb {
	case "stonith":
		c.off[a.node] = true
		c.world.fence(a.node)
	case "start", "stop", "promote", "demote":
		exit := c.world.do(a.verb, a.instance)
		c.record(a.instance, operation{action: a.verb, got: exit})
		return exit == 0
	}
	return true
}

// monitor records each check that finds something else than the last action has left, and reports whether there was
// one. Pacemaker hears only of a result that has changed.
func (c *controller) monitor() (failed bool) {
	for s, h := range c.histories {
		r := c.Resource(s.resource)
		if r == nil || c.off[s.node] {
			continue
		}
		believedRunning := !h.dead && h.last.action != "stop" && h.failure.call <= h.last.call
		if !believedRunning {
			continue
		}
		promoted := h.last.action == "promote"
		op := operation{action: "monitor", interval: monitorInterval(r, promoted), got: c.world.do("monitor", s)}
		if promoted {
			op.expected = resource.ExitPromoted
		}
		if op.got != op.expected {
			c.record(s, op)
			h.dead = op.got == resource.ExitNotRunning
			failed = true
		}
	}
	return failed
}

// record adds an operation to the history (Pacemaker Explained, "Failure Counts").
func (c *controller) record(s instance, op operation) {
	c.calls++
	op.call = c.calls
	h := c.history(s)
	if op.got == op.expected {
		h.last = op
		h.dead = h.dead && op.action != "start"
		return
	}
	h.failure = op
	h.counts[op.key()]++
	fatalStart := op.action == "start" && c.Properties.Bool("start-failure-is-fatal", true)
	// These failures ban the node at once.
	if op.action == "stop" || fatalStart {
		h.counts[op.key()] = cib.Infinity
	}
}
