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

// The exit statuses of agents that the history is read by (OCF resource agent API 1.1).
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
		since := func(name string) bool { return Bool(e.Get(name), e.Get(name) == "online" || Score(e.Get(name)) > 0) }
		n.Online = since("in_ccm") && since("crmd") && e.Get("join") == "member"
		for _, block := range e.Child("transient_attributes").ChildrenNamed("instance_attributes") {
			for _, pair := range block.ChildrenNamed("nvpair") {
				if value, set := pair.Attr("value"); set {
					n.Transient[pair.Get("name")] = value
				}
			}
		}
		n.Standby = n.Standby || IsTrue(n.Transient["standby"])
		for _, history := range e.Child("lrm").Child("lrm_resources").ChildrenNamed("lrm_resource") {
			id, _, _ := strings.Cut(history.Get("id"), ":") // the number of a clone's instance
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
		case once:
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
