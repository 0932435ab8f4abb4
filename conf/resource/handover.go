// This file shortens the time for which clients lack a replicated database when its primary moves. It sits between an
// operation on a service and the function that runs the agents, and changes the order of the calls. The service has a
// <promote>: its start promotes the database on this node, and its stop demotes it.

package resource

import (
	"slices"
	"time"
)

// PrepareStart is the action that lets an agent do the checks of its start ahead of time. It changes nothing, and its
// result is ignored: the start repeats whatever is missing or too old.
const PrepareStart = "prepare-start"

// prepareStartLimit bounds PrepareStart, which takes 60 ms for an address. Our choice.
const prepareStartLimit = 2 * time.Second

// IsOptional reports whether an action only saves time. Only our own agents know these, and no result is a failure.
func IsOptional(action string) bool { return action == CheckParallel || action == PrepareStart }

// handover reorders the agent calls of a service that promotes a database, so that its clients wait less.
//
//   - While a start promotes the database, it checks that no other host has the IP addresses. It still adds them only
//     after the promotion.
//   - A stop demotes as soon as only addresses are left. So clients are served during the last checkpoint, and hear
//     that their sessions have ended.
//
// Its methods start and stop take the place of runAll, which runs a batch of calls side by side and returns a Step
// for each. A batch is never empty, and all its calls are the same action on resources of one type. So the first call
// stands for all.
type handover struct {
	// role is the <promote>.
	role *Node
	// addresses are the <ip> resources of the service.
	addresses []*Node
	// users are the other resources that have yet to be stopped. They may need the database.
	users []*Node
	// demotion is the result of the stop of role, or nil before that.
	demotion []Step
	walk     *walk
	runAll   func([]Call) []Step
}

// withHandover returns the function that runs the agents for an operation on the service top. That is runAll itself,
// unless the operation starts or stops the service that promotes Shell.Database.
func (w *walk) withHandover(op Op, top *Node, runAll func([]Call) []Step) func([]Call) []Step {
	if w.sh.Database == "" {
		return runAll
	}
	h := &handover{walk: w, runAll: runAll}
	top.All(func(n *Node) {
		switch {
		case n.Promotes() == w.sh.Database && n.hasAction("stop"):
			h.role = n
		case n.Resource.Rule.Type == "ip":
			h.addresses = append(h.addresses, n)
		case n != top && n.hasAction("stop"):
			h.users = append(h.users, n)
		}
	})
	switch {
	case h.role != nil && op == Start:
		return h.start
	case h.role != nil && op == Stop:
		return h.stop
	}
	return runAll
}

// start runs the calls. Together with the promotion it runs PrepareStart of each address, and drops those results.
func (h *handover) start(calls []Call) []Step {
	asked := len(calls)
	if calls[0].Node == h.role && calls[0].Action == "start" {
		for _, n := range h.addresses {
			calls = append(calls, Call{Node: n, Action: PrepareStart, Timeout: prepareStartLimit, Enforced: true})
		}
	}
	return h.runAll(calls)[:asked]
}

// stop runs the calls, but first demotes the database if no resource is left that may need it. When the operation
// later asks for the stop of the <promote>, it gets the saved result of that demotion.
func (h *handover) stop(calls []Call) []Step {
	next := calls[0].Node
	mayDemote := next == h.role || len(h.users) == 0
	if h.demotion == nil && mayDemote {
		const depth = 0 // Only status checks have other depths.
		demote := h.walk.call(h.role, findAction(h.role.Actions, "stop", depth), "stop", depth)
		h.demotion = h.runAll([]Call{demote})
	}
	if next == h.role {
		return h.demotion
	}
	h.users = slices.DeleteFunc(h.users, func(n *Node) bool {
		return slices.ContainsFunc(calls, func(c Call) bool { return c.Node == n && c.Action == "stop" })
	})
	return h.runAll(calls)
}
