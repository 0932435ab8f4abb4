package phasim

import "github.com/haobox/haobox/applets/ksys"

// Observe returns what the command ksysstatus would collect on the first node that is up. The World simulates a
// cluster of IBM's PowerHA, in which each node has a daemon of KSYS, the controller of VM Recovery Manager (VMR).
func (w *World) Observe() ksys.Observation {
	// KsysWhy says why KSYS's own view of the cluster is missing. It is cleared below if there is a cluster.
	o := ksys.Observation{Time: w.Clock(), FlagKnown: true, KsysWhy: "not simulated"}
	_, up := w.names()
	if len(up) == 0 {
		return o
	}
	o.Local = up[0]
	if w.Cluster != nil {
		o.ClusterName, o.ClusterType, o.Defined = w.Cluster.Name, w.Cluster.Type, w.Cluster.Nodes
		// A linked cluster (LC) of PowerHA spans sites, so KSYS has the type for disaster recovery (DR). Any other one
		// is for high availability (HA).
		typ := "HA"
		if w.Cluster.Type == "LC" {
			typ = "DR"
		}
		o.Ksys, o.KsysWhy = ksys.KsysCluster{Name: w.Cluster.Name, State: "Online", Type: typ}, ""
		o.Reached = true // All nodes could be asked, so one without an answer is down, and not unknown.
	}
	for _, n := range w.Nodes {
		if !n.Up {
			continue
		}
		v := ksys.NodeView{
			Name: w.FQDN(n), Manager: n.Manager, ForcedDown: w.forcedDown(), Silent: w.silent(n),
			Daemon: ksys.Daemon{State: ksys.DaemonState(n.VMR().State), PID: n.VMR().PID},
		}
		v.DomainOffline = w.Peer.Name != "" && w.domainState(n) != "Online"
		if err := w.writeFault(n); err != nil {
			v.Faults = []string{err.Error()}
		}
		leader := w.Node(w.LeaderOf(n))
		if leader != nil && !w.has(n, "leader unknown") { // That is the name of an injected fault.
			v.Leader = w.FQDN(leader)
		}
		o.Nodes = append(o.Nodes, v)
	}
	for _, g := range w.Groups { // These are PowerHA's resource groups.
		o.GroupsKnown = true
		for _, p := range g.Nodes {
			o.Groups = append(o.Groups, ksys.GroupState{Group: g.Name, State: p.State, Node: p.Node})
		}
	}
	return o
}
