package executor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
)

// Status is the state as of the last step.
func (c *Core) Status() Status {
	s := c.st
	st := Status{Self: c.self.Node, Current: c.current(), Quorate: c.quorate(), Locked: s.Locked,
		Ring: c.engine.view.Ring.Seq, ConfigVersion: int(s.Policy.Version),
		DisarmedUntil: s.DisarmedUntil, Disarmed: s.DisarmedBy}
	for _, n := range s.Nodes {
		waiting := false
		if !n.Member && !n.Safe {
			waiting = !n.ServicesKnown
			for _, r := range s.Records {
				waiting = waiting || r.Owner == n.ID
			}
		}
		st.Nodes = append(st.Nodes,
			NodeStatus{
				ID: n.ID, Name: n.Name, RGManager: n.Alive(), Waiting: waiting, Leaving: n.Leaving, Standby: n.Standby,
				ConfigVersion: int(n.ConfigVersion),
			})
	}
	name := func(id cluster.NodeID) string {
		if id == 0 {
			return ""
		}
		return s.NodeName(id)
	}
	for _, r := range s.OrderedRecords() {
		g := api.Service{
			Name: r.Name, State: r.State, StateName: r.State.String(), Flags: r.Flags,
			Owner: r.Owner, OwnerName: name(r.Owner), LastOwner: r.LastOwner, LastOwnerName: name(r.LastOwner),
			Restarts: r.Restarts, Reason: r.FailureReason, Heir: name(r.Heir),
			CopyOf: s.PolicyOf(r).CopyOf, CopyOn: name(s.PolicyOf(r).CopyOn), Role: s.Role(r),
			Failures: s.FailuresOf(r, c.now.Unix()), Missing: r.Lack.Subtrees,
		}
		if r.RetryAt != 0 && r.RetryAt == r.DueAt() && g.Failures.Count > 0 {
			g.RetryAt = time.Unix(r.RetryAt, 0).UTC()
		}
		if r.StateChangedAt != 0 {
			g.Transition = time.Unix(r.StateChangedAt, 0).UTC()
		}
		st.Services = append(st.Services, g)
	}
	slices.SortFunc(st.Services, byName)
	return st
}

// Weight returns what this node's services count in a fence race. Each running service counts 1. One with a priority
// attribute (1 is the highest) counts 100 less that number, and at least 1.
func (c *Core) Weight() int {
	sum := 0
	for _, r := range c.st.Records {
		if r.Owner != c.self.Node || !r.State.Running() {
			continue
		}
		w := 1
		if p := c.st.PolicyOf(r).Priority; p > 0 {
			w = max(100-p, 1)
		}
		sum += w
	}
	return sum
}

// Ready reports whether this node is a working member of the group.
func (c *Core) Ready() bool { return c.join.phase == phaseReady && c.current() && c.quorate() }

// Dump writes what the core knows and does, for a dump file or a bug report.
func (c *Core) Dump() string {
	var b strings.Builder
	fmt.Fprintf(&b,
		"self %d.%d phase %d life %d ring %d current %v quorate %v suspect %v emergency %q lost %v leaving %v left "+
			"%v config %d of %d\n",
		c.self.Node, c.self.Instance, c.join.phase, c.join.serial, c.engine.view.Ring.Seq, c.current(), c.quorate(),
		c.pause.active, c.emergency.why, c.engine.lost, c.shutdown.announced, c.shutdown.left,
		c.polVersion(), c.st.Policy.Version)
	for _, n := range c.st.Nodes {
		fmt.Fprintf(&b,
			"node %d.%d %s life %d member %v joined %v quorate %v leaving %v known %v safe %v gone %d %v config %d\n",
			n.ID, n.Instance, n.Name, n.JoinSerial, n.Member, n.Joined, n.Quorate, n.Leaving, n.ServicesKnown,
			n.Safe, n.GoneRing,
			n.GoneReason, n.ConfigVersion)
	}
	for _, r := range c.st.OrderedRecords() {
		fmt.Fprintf(&b,
			"service %s %v owner %d.%d last %d epoch %d task %d then %d known %v queue %d tried %v failed on "+
				"%d retry %d\n",
			r.Name, r.State, r.Owner, r.OwnerInstance, r.LastOwner, r.Epoch, r.Task, r.AfterStop, r.LocationKnown,
			len(r.Queue), r.Tried,
			r.StopFailedOn, r.RetryAt)
	}
	for _, l := range c.sortedLocals() {
		fmt.Fprintf(&b, "local %s mayRun %v started %v stuck %v epoch %d report %d failed %v",
			l.name, l.possiblyRunning, l.started, l.stopFailed, l.epoch, l.report.Kind, l.checkFailed)
		if j := l.job; j != nil {
			fmt.Fprintf(&b, " job op %d why %d task %d agents %d running %v kill %v",
				j.op, j.purpose, j.task, len(j.runs), j.running(), j.abandoned)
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

// Status is what clustat and others show, as of the last step. Its JSON form is
// api.Status.
type Status struct {
	Self cluster.NodeID
	// Current says that the state is that of the cluster; if not, the services
	// are the last that was known.
	Current bool
	Quorate bool
	Locked  bool
	// Eldest says that this node has been a working member for longer than all others. Only Report sets it.
	Eldest bool
	// DisarmedUntil is in Unix seconds, 0 for armed; Disarmed says who wanted
	// it, and why.
	DisarmedUntil int64
	Disarmed      string
	// Ring is the sequence of the ring of the last view.
	Ring          uint64
	ConfigVersion int
	Nodes         []NodeStatus
	Services      []api.Service
}

// NodeStatus is a node as rgmanager sees it.
type NodeStatus struct {
	ID   cluster.NodeID
	Name string
	// RGManager says that its rgmanager is a working member.
	RGManager bool
	// Waiting says that it is gone and not known to be off; its services wait.
	Waiting       bool
	Leaving       bool
	Standby       bool
	ConfigVersion int
	// Joining says that its rgmanager runs, but is not a working member. StrandedOnLoss says which
	// service would stay down after its loss, "" for none. Only Report sets them.
	Joining        bool
	StrandedOnLoss string
	// Readiness is what a working member lacks. Only Report sets it.
	Readiness state.Readiness
}

// byName sorts services as clustat does.
func byName(a, b api.Service) int { return strings.Compare(a.Name, b.Name) }

// Away reports whether a node's rgmanager has gone or is leaving.
func (c *Core) Away(id cluster.NodeID) bool {
	n := c.st.Node(id)
	return !n.Alive() || n.Leaving
}

// FullName is the name of a service or virtual machine with its type.
func (c *Core) FullName(name string) string { return c.st.FullName(name) }

// Copies returns the names of the copies of a service, or nil if it has none.
func (c *Core) Copies(service string) (names []string) {
	for _, r := range c.st.Members(service) {
		if r.Name != service {
			names = append(names, r.Name)
		}
	}
	return names
}

// AwaitsHolding reports whether a stopped service may be able to start once a copy has said where its data end.
func (c *Core) AwaitsHolding(service string) bool {
	r := c.st.Records[service]
	return r != nil && r.Owner == 0 && c.st.Unread(r) != "" && !c.st.PrimaryEligible(r)
}

// Attributes returns the node attributes.
func (c *Core) Attributes() []api.Attribute { return c.st.Attributes() }

// Dampenings returns the delays of the node attributes.
func (c *Core) Dampenings() []api.Dampening { return c.st.Dampenings() }
