package state

import (
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Scenario describes a cluster that does not run haobox. Nodes and services have their names of the policy.
type Scenario struct {
	// Running has the services on each node.
	Running map[string][]string
	// Attributes are set besides those of the policy.
	Attributes []api.Attribute
	// Standby has nodes, and Frozen services of cluster.conf.
	Standby, Frozen []string
}

// Simulate returns the state that follows if all nodes of a policy take over a scene, at the Unix time now. As in
// Forecast, every start and stop is taken to succeed. Errors wrap ErrPlan, or say that a message is too large.
func Simulate(policy *Policy, scene Scenario, now int64) (*State, error) {
	st := New(Version)
	p := planner{st: st, now: now, view: cluster.View{Ring: cluster.RingID{Seq: 1}}}
	for _, n := range policy.Nodes {
		p.view.Members = append(p.view.Members, cluster.Member{Node: n.ID, Instance: 1})
	}
	if len(policy.Nodes) == 0 {
		return st, nil
	}
	first := &Node{ID: policy.Nodes[0].ID, Instance: 1}
	ask := func(q Request) { p.send(first, RequestMsg{ID: 1, Request: q}.Encode(p.stamp())) }
	p.send(first, ConfigMsg{policy}.Encode(p.stamp()))
	for _, n := range policy.Nodes {
		p.send(&Node{ID: n.ID, Instance: 1},
			ViewMsg{Ring: 1, Quorate: true, Members: p.view.Members}.Encode(p.stamp()))
	}
	st.MaintenanceUntil = now + 1 // so that nothing starts before all have joined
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
		for _, r := range st.RecordsOf(base) {
			ask(Freeze{r.Name})
		}
	}
	ask(EndMaintenance{})
	p.finish()
	return st, p.err
}
