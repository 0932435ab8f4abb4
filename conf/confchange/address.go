// This file classifies changes of the nodes' addresses. corosync refuses a reload that gives a known node ID another
// address. So an activation first "detaches" such a node, and reloads twice:
//
//  1. Detach writes a corosync.conf that lists the node under an unused ID. After a reload, the old address is gone.
//  2. Write writes the real corosync.conf. After the second reload, corosync has the node's ID with the new address.
//
// That works only for a node that is not a member.

package confchange

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/corosyncconf"
)

// Move is a change of a node's address on one ring. A ring is here one of corosync's networks.
type Move struct {
	// ID is that of the node.
	ID, Ring int
	// From and To are addresses, or names if nobody has looked them up. From is "" if corosync has none.
	From, To string
}

func (m Move) text(node string) string {
	text := fmt.Sprintf("node %s gets the address %s", node, m.To)
	if m.From != "" {
		text += " instead of " + m.From
	}
	if m.Ring > 0 {
		text += fmt.Sprintf(" on ring %d", m.Ring)
	}
	return text
}

// stopFirst is the remedy for a member that is to get another name or address.
func stopFirst(node string) string {
	return "stop the cluster on " + node + ` first; see "Change the address or name of a node" in cluster.conf(5)`
}

// moves returns the addresses that change. Cluster.Moves has them, except if a daemon reloads the file without the
// other members (Alone), or the administrator maintains corosync.conf by hand (Kept). The names have not been resolved
// then, so each changed name counts as a move.
func (c *comparison) moves() (all []Move) {
	if !c.live.Alone && !c.live.Kept {
		return c.live.Moves
	}
	for _, n := range c.next.Nodes {
		was, now := corosyncconf.RingNames(c.old.NodeByID(n.ID)), corosyncconf.RingNames(&n)
		for ring := range min(len(was), len(now)) {
			if was[ring] != now[ring] {
				all = append(all, Move{n.ID, ring, was[ring], now[ring]})
			}
		}
	}
	return all
}

// addresses classifies the moves, and adds the steps that detach the nodes to the plan.
func (c *comparison) addresses() {
	detaches := false
	for _, m := range c.moves() {
		node := c.next.NodeByID(m.ID)
		if node == nil {
			continue
		}
		what := m.text(node.Name)
		switch {
		case c.live.Kept: // corosync.conf is up to the administrator, so no steps are needed.
			c.add(Live, what, "")
		case c.member(m.ID):
			c.Refuse(what+", but it is a member", "undo that in cluster.conf or /etc/hosts, or "+stopFirst(node.Name))
		default:
			c.addSteps(what, "corosync reloads twice, and the node joins with that address when it starts")
			detaches = true
		}
	}
	if detaches {
		// Every list of steps has a Reload.
		reload := slices.Index(c.Steps, Reload)
		c.Steps = slices.Replace(c.Steps, reload, reload+1, Detach, Reload, Write, Reload, AwaitAddresses)
	}
}

// CheckMoves fails if a node gets another address, and the members resolve its name differently. The node would then
// reach only some of the members, and the ring would break again and again. plans[i] is the plan of hosts[i].
// Plan.Absent lists the nodes that are not members, each with the addresses that this host has resolved for it.
func CheckMoves(hosts []string, plans []Plan) error {
	first := slices.IndexFunc(plans, func(p Plan) bool { return slices.Contains(p.Steps, Detach) })
	if first < 0 {
		return nil
	}
	for i, p := range plans {
		if p.Steps == nil || slices.Equal(p.Absent, plans[first].Absent) { // Only a member has steps.
			continue
		}
		return fmt.Errorf("the members disagree on an address: %s has %s, and %s has %s; "+
			"correct /etc/hosts or DNS on all nodes", hosts[first],
			strings.Join(plans[first].Absent, ", "), hosts[i], strings.Join(p.Absent, ", "))
	}
	return nil
}

// CheckLeader is CheckMoves for a member that is about to follow the plan of the node that leads the change. host is
// the name of that leader. It also fails if the member's own plan detaches a node and the leader's plan does not,
// because the member's corosync would then refuse the reload.
func CheckLeader(host string, leader, own Plan) error {
	detachesAlone := slices.Contains(own.Steps, Detach) && !slices.Contains(leader.Steps, Detach)
	if detachesAlone && slices.Equal(own.Absent, leader.Absent) {
		return errors.New("its corosync still has the old address of a node: activate the file there")
	}
	return CheckMoves([]string{host, "that node"}, []Plan{leader, own})
}
