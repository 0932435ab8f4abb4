package state

import (
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Scenario describes a situation for Simulate, such as that of a cluster which has yet to be migrated to haobox. It
// names nodes and services as the policy does, which is the part of cluster.conf that rgmanager decides on.
type Scenario struct {
	// Running has the services on each node.
	Running map[string][]string
	// Attributes are set besides those of the policy.
	Attributes []api.Attribute
	// Standby names the nodes that are on standby, and Frozen the services of cluster.conf that are frozen.
	Standby, Frozen []string
}

// Simulate returns the state that follows if rgmanager starts on all nodes of a policy, and finds a scenario there, at
// the Unix time now. It feeds a new state machine the messages that those nodes would send. As in Forecast, every
// start and stop is taken to succeed. Errors wrap ErrPlan, or say that a message is too large.
func Simulate(policy *Policy, scene Scenario, now int64) (*State, error) {
	const process = 1 // Each node runs its first rgmanager, in the first ring, and joins for the first time.
	st := New(Version)
	// The planner applies the messages, and keeps the first error in p.err.
	p := planner{st: st, now: now, view: cluster.View{Ring: cluster.RingID{Seq: 1}}}
	for _, n := range policy.Nodes {
		p.view.Members = append(p.view.Members, cluster.Member{Node: n.ID, Instance: process})
	}
	if len(policy.Nodes) == 0 {
		return st, nil
	}
	first := &Node{ID: policy.Nodes[0].ID, Instance: process}
	ask := func(q Request) { p.send(first, RequestMsg{ID: 1, Request: q}.Encode(p.stamp())) }
	p.send(first, ConfigMsg{policy}.Encode(p.stamp()))
	for _, n := range policy.Nodes {
		p.send(&Node{ID: n.ID, Instance: process},
			ViewMsg{Ring: 1, Quorate: true, Members: p.view.Members}.Encode(p.stamp()))
	}
	// Maintenance mode keeps the services from starting until the whole scenario is set up.
	st.MaintenanceUntil = now + 1
	for _, n := range st.Nodes {
		join := JoinMsg{Serial: 1, ConfigVersion: policy.Version, ConfigSum: policy.Sum}
		join.Running = scene.Running[n.Name]
		p.send(n, join.Encode(p.stamp()))
	}
	for _, a := range scene.Attributes {
		ask(SetAttribute{Attribute: a})
	}
	for _, name := range scene.Standby {
		if n := st.NodeNamed(name); n != nil {
			ask(Standby{Node: n.ID})
		}
	}
	for _, base := range scene.Frozen {
		for _, r := range st.RecordsOf(base) { // A clone has a record for each of its instances.
			ask(Freeze{r.Name})
		}
	}
	ask(EndMaintenance{})
	p.finish() // This plays the starts and stops that follow, until none is left.
	return st, p.err
}
