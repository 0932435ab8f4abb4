package executor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/cluster"
)

// Status is the state as of the last step.
func (c *Core) Status() Status {
	s := c.st
	st := Status{Self: c.self.Node, Current: c.current(), Quorate: c.quorate(), Locked: s.locked,
		Ring: c.engine.view.Ring.Seq, ConfigVersion: int(s.policy.Version),
		DisarmedUntil: s.disarmed, Disarmed: s.disarmedBy}
	for _, n := range s.nodes {
		waiting := false
		if !n.Member && !n.Safe {
			waiting = !n.Known
			for _, r := range s.records {
				waiting = waiting || r.Owner == n.ID
			}
		}
		st.Nodes = append(st.Nodes,
			NodeStatus{
				ID: n.ID, Name: n.Name, RGManager: n.alive(), Waiting: waiting, Leaving: n.Leaving, Standby: n.Standby,
				ConfigVersion: int(n.Config),
			})
	}
	name := func(id cluster.NodeID) string {
		if id == 0 {
			return ""
		}
		return s.nodeName(id)
	}
	for _, r := range s.ordered() {
		st.Services = append(st.Services,
			ServiceStatus{Name: r.Name, State: r.State, StateText: r.State.String(), Owner: r.Owner,
				OwnerName: name(r.Owner),
				LastOwner: r.LastOwner, LastOwnerName: name(r.LastOwner), Restarts: r.Restarts,
				Transition: r.Transition,
				Flags:      r.Flags, FlagNames: r.Flags.Names(), Reason: r.Reason, Heir: name(r.Heir)})
	}
	slices.SortFunc(st.Services, byName)
	return st
}

// Weight is what this node's services count in a fence race: 1 for each that it
// runs, and for one with a priority attribute (1 the highest) 100 less that
// number, at least 1.
func (c *Core) Weight() int {
	sum := 0
	for _, r := range c.st.records {
		if r.Owner != c.self.Node || !r.State.Running() {
			continue
		}
		w := 1
		if p := c.st.pol(r).Priority; p > 0 {
			w = max(100-p, 1)
		}
		sum += w
	}
	return sum
}

// Ready reports whether this node is a working member of the group.
func (c *Core) Ready() bool { return c.join.phase == phaseReady && c.current() && c.quorate() }

// Why returns the decisions about a service that are still known, oldest first.
func (c *Core) Why(service string) []Decision {
	var out []Decision
	for _, d := range c.st.kept() {
		if d.Service == service {
			d.Candidates, d.Heard = slices.Clone(d.Candidates), c.heard.of(d)
			out = append(out, d)
		}
	}
	return out
}

// History returns all decisions that are still known, oldest first.
func (c *Core) History() []Decision { return c.withHeard(c.st.kept()) }

// Dump writes what the core knows and does, for a dump file or a bug report.
func (c *Core) Dump() string {
	var b strings.Builder
	fmt.Fprintf(&b,
		"self %d.%d phase %d life %d ring %d current %v quorate %v suspect %v emergency %q lost %v leaving %v left "+
			"%v config %d of %d\n",
		c.self.Node, c.self.Instance, c.join.phase, c.join.life, c.engine.view.Ring.Seq, c.current(), c.quorate(),
		c.doubt.active, c.emergency.why, c.engine.lost, c.shutdown.announced, c.shutdown.left,
		c.polVersion(), c.st.policy.Version)
	for _, n := range c.st.nodes {
		fmt.Fprintf(&b,
			"node %d.%d %s life %d member %v joined %v quorate %v leaving %v known %v safe %v gone %d %v config %d\n",
			n.ID, n.Instance, n.Name, n.Life, n.Member, n.Joined, n.Quorate, n.Leaving, n.Known, n.Safe, n.GoneRing,
			n.Gone, n.Config)
	}
	for _, r := range c.st.ordered() {
		fmt.Fprintf(&b,
			"service %s %v owner %d.%d last %d epoch %d task %d then %d known %v queue %d tried %v failed on "+
				"%d retry %d\n",
			r.Name, r.State, r.Owner, r.Instance, r.LastOwner, r.Epoch, r.Task, r.Then, r.Known, len(r.Queue), r.Tried,
			r.FailedOn, r.RetryAt)
	}
	for _, l := range c.sortedLocals() {
		fmt.Fprintf(&b, "local %s mayRun %v started %v stuck %v epoch %d report %d failed %v",
			l.name, l.mayRun, l.started, l.stuck, l.epoch, l.report, l.failed)
		if j := l.job; j != nil {
			fmt.Fprintf(&b, " job op %d why %d task %d agents %d running %v kill %v",
				j.op, j.why, j.task, len(j.runs), j.running(), j.kill)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func (c *Core) polVersion() uint64 {
	if c.conf.policy == nil {
		return 0
	}
	return c.conf.policy.Version
}
