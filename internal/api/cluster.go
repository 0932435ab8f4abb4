package api

import (
	"slices"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
)

// FromCluster is the part of a Status that does not need rgmanager: the nodes
// of the configuration merged with those of the engine. Without a
// configuration all nodes count as configured.
func FromCluster(s cluster.Status, cfg *config.Config) *Status {
	out := &Status{
		Cluster: s.Cluster, Generation: s.Ring.Seq, Quorate: s.Quorate, Quorum: s.Needed, Local: s.Local,
	}
	if out.Cluster == "" && cfg != nil {
		out.Cluster = cfg.Name
	}
	out.ID = config.RunningID(out.Cluster, cfg)
	for _, n := range s.Nodes {
		x := Node{
			ID: n.ID, Name: n.Name, Online: n.State == cluster.NodeMember, Local: n.ID == s.Local,
			Votes: n.Votes,
		}
		if cfg != nil {
			if c := cfg.NodeByID(int(n.ID)); c != nil {
				x.Name = c.Name
			} else {
				x.Estranged = cfg.Node(n.Name) == nil
			}
		}
		out.Nodes = append(out.Nodes, x)
	}
	if cfg != nil {
		for _, c := range cfg.Nodes {
			if !slices.ContainsFunc(out.Nodes, func(n Node) bool {
				return n.ID == cluster.NodeID(c.ID) || n.Name == c.Name
			}) {
				out.Nodes = append(out.Nodes, Node{ID: cluster.NodeID(c.ID), Name: c.Name})
			}
		}
	}
	if s.DeviceName != "" {
		out.Nodes = append(out.Nodes,
			Node{Name: s.DeviceName, Online: s.DeviceVotes > 0, QDisk: true, Votes: s.DeviceVotes})
	}
	return out
}

// LiveOnly leaves out the nodes that are not online (clustat -f).
func (s *Status) LiveOnly() {
	s.Nodes = slices.DeleteFunc(s.Nodes, func(n Node) bool { return !n.Online })
}

// ChoicesFile is where rgmanager saves what is disabled, frozen or on standby. It outlives a boot.
const ChoicesFile = "/var/lib/haobox/rgmanager.json"
