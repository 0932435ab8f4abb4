// This file reads the section <status> of Pacemaker's configuration (the CIB). That section does not say where a
// resource is running, so this is worked out from the results of its last actions on each node.

package cib

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Place is a node on which a primitive is active.
type Place struct {
	Node     string
	Promoted bool
}

// Placement has the places of each active primitive, by its ID, sorted by node.
type Placement map[string][]Place

// Add notes that a primitive is active on a node. Of two entries for one node, the promoted one stays.
func (p Placement) Add(id string, at Place) {
	i, found := slices.BinarySearchFunc(p[id], at, func(a, b Place) int { return cmp.Compare(a.Node, b.Node) })
	if found {
		p[id][i].Promoted = p[id][i].Promoted || at.Promoted
		return
	}
	p[id] = slices.Insert(p[id], i, at)
}

// These are the exit statuses of agents that matter for the history (OCF resource agent API 1.1).
const (
	ocfNotInstalled     = 5
	ocfNotConfigured    = 6
	ocfNotRunning       = 7
	ocfPromoted         = 8
	ocfFailedPromoted   = 9
	ocfDegradedPromoted = 191
)

// bookkeeping are the beginnings of the names of transient attributes that only Pacemaker itself reads.
var bookkeeping = []string{
	"fail-count-", "last-failure-", "probe_complete", "shutdown", "terminate", "#feature-set", "#node-unfenced",
	"#digests-", "#attrd-protocol",
}

// IsBookkeeping reports whether a transient attribute is one that Pacemaker keeps for itself, such as a fail count.
func IsBookkeeping(name string) bool {
	return slices.ContainsFunc(bookkeeping, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// IsProperty reports whether a name is one of the cluster properties that change what Pacemaker does to resources.
func IsProperty(name string) bool {
	return strings.HasPrefix(name, "stonith-") || strings.HasPrefix(name, "fencing-") ||
		slices.Contains(strings.Fields(`maintenance-mode no-quorum-policy stop-all-resources symmetric-cluster
		start-failure-is-fatal startup-fencing shutdown-lock node-health-strategy placement-strategy last-lrm-refresh
		priority-fencing-delay`), name)
}

// readStatus finds out which nodes are online, their transient attributes, and where the primitives are active. It
// ignores the entries of nodes that the configuration lacks.
func (c *CIB) readStatus() {
	for _, e := range c.Doc.Root.Child("status").ChildrenNamed("node_state") {
		i := slices.IndexFunc(c.Nodes, func(n *Node) bool {
			if e.Has("uname") {
				return n.Name == e.Get("uname")
			}
			return n.ID == e.Get("id")
		})
		if i < 0 {
			continue
		}
		n := c.Nodes[i]
		c.hasStatus = true
		// in_ccm and crmd are flags, or "online". Since Pacemaker 2.1.7, they are the times at which they became true.
		isSet := func(name string) bool {
			value := e.Get(name)
			ifNotBoolean := value == "online" || Score(value) > 0
			return Bool(value, ifNotBoolean)
		}
		n.Online = isSet("in_ccm") && isSet("crmd") && e.Get("join") == "member"
		for _, block := range e.Child("transient_attributes").ChildrenNamed("instance_attributes") {
			for _, pair := range block.ChildrenNamed("nvpair") {
				if value, set := pair.Attr("value"); set {
					n.Transient[pair.Get("name")] = value
				}
			}
		}
		n.Standby = n.Standby || IsTrue(n.Transient["standby"])
		for _, history := range e.Child("lrm").Child("lrm_resources").ChildrenNamed("lrm_resource") {
			id, _, _ := strings.Cut(history.Get("id"), ":") // The ID of a clone's instance may end in ":NUMBER".
			r := cmp.Or(c.resources[history.Get("id")], c.resources[id])
			isPrimitive := r != nil && r.Kind == Primitive
			if isPrimitive && n.Online {
				c.readHistory(r, n, history)
			}
		}
	}
}

// readHistory follows the results of the actions of a primitive on a node, in the order of their calls.
func (c *CIB) readHistory(r *Resource, n *Node, history *xmldoc.Element) {
	// A missing or malformed number counts as 0.
	number := func(e *xmldoc.Element, name string) int { v, _ := strconv.Atoi(e.Get(name)); return v }
	ops := history.ChildrenNamed("lrm_rsc_op")
	slices.SortStableFunc(ops, func(a, b *xmldoc.Element) int {
		return cmp.Compare(number(a, "call-id"), number(b, "call-id"))
	})
	role := Stopped
	for _, op := range ops {
		name, once := op.Get("operation"), number(op, "interval") == 0
		switch {
		case op.Get("op-status") != statusPending:
			role = roleAfter(role, name, once, number(op, "rc-code"))
		case once: // A pending recurring monitor does not make the cluster unsettled.
			c.pending = append(c.pending, fmt.Sprintf("%s of %s on %s", name, r.ID, n.Name))
		}
	}
	if role != Stopped {
		c.Running.Add(r.ID, Place{n.Name, role == Promoted})
	}
}

// statusPending is the op-status of an action that has no result yet.
const statusPending = "-1"

// roleAfter returns the role of a primitive after an action has ended with an exit status. once says that the action
// is not repeated. A monitor of that kind is a probe, which looks for a resource whose state is unknown.
func roleAfter(before Role, action string, once bool, result int) Role {
	switch {
	case action == "monitor":
		return roleAfterMonitor(before, once, result)
	case action == "start", action == "migrate_from": // Even a failed start may leave something running.
		return Started
	case result != 0:
		return before
	}
	return cmp.Or(map[string]Role{"stop": Stopped, "promote": Promoted, "demote": Started}[action], before)
}

// roleAfterMonitor is roleAfter for a monitor. Only a probe can show that a resource is stopped, and one that fails in
// another way counts as finding it active. A failure of a recurring monitor leaves the resource active until its stop.
func roleAfterMonitor(before Role, probe bool, result int) Role {
	switch {
	case slices.Contains([]int{ocfPromoted, ocfFailedPromoted, ocfDegradedPromoted}, result):
		return Promoted
	case probe && slices.Contains([]int{ocfNotRunning, ocfNotInstalled, ocfNotConfigured}, result):
		return Stopped
	case probe, result == 0 && before == Stopped:
		return Started
	}
	return before
}

// Unsettled returns an error if the status shows a node that is away, or an action that has not ended. A file without
// a status gives none.
func (c *CIB) Unsettled() error {
	for _, n := range c.Nodes {
		away := !n.Online && !n.Remote
		if c.hasStatus && away {
			return fmt.Errorf("node %s is not online: start it, or remove it from the cluster", n.Name)
		}
	}
	if len(c.pending) > 0 {
		return fmt.Errorf(`the %s is pending: wait with "crm_resource --wait" until Pacemaker is idle`, c.pending[0])
	}
	return nil
}
