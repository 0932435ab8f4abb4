package resource

import (
	"path"
	"slices"
	"strings"
	"time"
)

// Siblings start in the order of cluster.conf and stop in reverse. Configurations rely on that, so resources run side
// by side only where the order cannot matter. This file decides what the configuration shows; the agents are asked
// about what only the machine knows, such as symbolic links.

// CheckParallel is the action that asks an agent whether its resource may start and
// stop at the same time as its siblings. It changes nothing. Status 0 means yes; any
// other result means no and is not a failure.
const CheckParallel = "check-parallel"

// checkParallelLimit bounds CheckParallel, which reads a few directory entries. Our choice.
const checkParallelLimit = 2 * time.Second

// sameType applies op to siblings of one type and level, side by side where it can. A walk is one operation on its way
// through the tree of a service. The Result is a set of flags.
func (w *walk) sameType(nodes []*Node, op Op) Result {
	// runAll is nil if the caller cannot run agents side by side. inside is 0 while the walk is still looking for the
	// resource that op is meant for, so op may not apply to all of these nodes.
	canBatch := w.runAll != nil && w.inside > 0 && len(nodes) > 1
	startsOrStops := op == Start || op == Stop
	if !canBatch || !startsOrStops {
		return w.list(nodes, op)
	}
	action := "start"
	if op == Stop {
		action = "stop"
		nodes = slices.Clone(nodes)
		slices.Reverse(nodes)
	}
	var res Result
	for len(nodes) > 0 {
		if op == Start && res&Failure != 0 {
			break
		}
		batch := nextBatch(nodes, action)
		nodes = nodes[len(batch):]
		howFar := pastFailures
		if op == Start {
			howFar = untilFailure
		}
		if len(batch) > 1 && w.runBatch(batch, action) {
			// The agents have run, so w.each only collects their results. It must visit all nodes even after a
			// failure, or a resource that has started would not be recorded as started.
			howFar = pastFailures
		}
		res |= w.each(batch, op, inFileOrder, howFar) // For a stop, the nodes are already reversed.
		w.batchExits = nil
	}
	return res
}

// runBatch runs an action on all nodes at once if their agents agree, and reports
// whether it did. The walk then finds the results in w.batchExits.
func (w *walk) runBatch(batch []*Node, action string) bool {
	calls := make([]Call, len(batch))
	for i, n := range batch {
		calls[i] = Call{Node: n, Action: CheckParallel, Timeout: checkParallelLimit, Enforced: true}
	}
	if slices.ContainsFunc(w.runAll(calls), func(s Step) bool { return s.Exit != 0 }) {
		return false
	}
	for i, n := range batch {
		// mayJoinBatch has checked that the node has the action. Both zeros are the depth, which only status checks
		// use.
		calls[i] = w.call(n, findAction(n.Actions, action, 0), action, 0)
	}
	w.batchExits = map[*Node]int{}
	for _, s := range w.runAll(calls) {
		w.batchExits[s.Node] = s.Exit
	}
	return true
}

// nextBatch returns the longest prefix of nodes that are independent of each other.
// It has at least one node.
func nextBatch(nodes []*Node, action string) []*Node {
	for i, n := range nodes {
		if !n.mayJoinBatch(action) ||
			slices.ContainsFunc(nodes[:i], func(o *Node) bool { return n.needs(o) || o.needs(n) }) {
			return nodes[:max(i, 1)]
		}
	}
	return nodes
}

// mayJoinBatch reports whether the configuration shows all that n depends on. That is
// not so for a script or a server, nor for a resource with children.
func (n *Node) mayJoinBatch(action string) bool {
	if !n.Traits().Parallel || n.HasChildren() {
		return false
	}
	return n.State != Disabled && n.hasAction(action)
}

// needs reports whether n uses a path at or below the mount point of o. If o mounts nothing, only another reference to
// the same resource conflicts with it.
func (n *Node) needs(o *Node) bool {
	point, mounts := o.Value("mountpoint")
	if !mounts {
		return n.Resource == o.Resource
	}
	prefix := strings.TrimSuffix(path.Clean(point), "/") + "/"
	return slices.ContainsFunc([]string{"mountpoint", "device"}, func(attr string) bool {
		v, _ := n.Value(attr)
		return strings.HasPrefix(path.Clean(v)+"/", prefix)
	})
}
