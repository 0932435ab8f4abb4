package api

import (
	"slices"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/cluster"
)

// Status is the answer to GET /v1/status of rgmanager: the cluster as one node sees it.
type Status struct {
	// Cluster is the name of the cluster.
	Cluster string `json:"cluster"`
	// ID is cman's cluster id.
	ID int `json:"id"`
	// Generation is the sequence number of corosync's ring. It grows with each change of the membership.
	Generation uint64 `json:"generation"`
	// Quorate says that this node's part of the cluster has quorum.
	Quorate bool `json:"quorate"`
	// Local is the node that has answered.
	Local cluster.NodeID `json:"local"`
	// Quorum is how many votes are needed, or 0 if that is unknown.
	Quorum int `json:"quorum,omitempty"`
	// SendsAlerts says that this node sends the alerts about problems. It stays within rgmanager.
	SendsAlerts bool `json:"-"`
	// GroupMember says that rgmanager runs on this node.
	GroupMember bool `json:"group_member"`
	// Locked says that no service is started (clusvcadm -l).
	Locked bool `json:"locked,omitempty"`
	// MaintenanceUntil is when rgmanager acts on failures again. It is zero outside maintenance mode.
	MaintenanceUntil time.Time `json:"disarmed_until,omitzero"`
	// MaintenanceBy says who has turned maintenance mode on, and why.
	MaintenanceBy string `json:"disarmed,omitempty"`
	// ConfigVersion is the config_version that the services are managed by, or 0 without rgmanager.
	ConfigVersion int `json:"config_version,omitempty"`
	// Nodes include the quorum disk, if there is one.
	Nodes []Node `json:"nodes"`
	// Layout has the sites and fence methods of cluster.conf. It is nil without rgmanager.
	Layout *whatif.Layout `json:"layout,omitempty"`
	// Services are sorted by name.
	Services []Service `json:"services,omitempty"`
	// LeftOut are the services of cluster.conf that this node does not manage, because the file has an error there.
	LeftOut []LeftOutService `json:"left_out,omitempty"`
	// OlderMember says that the rgmanagers use the protocol of an older release, because a member still runs that.
	OlderMember bool `json:"older_member,omitempty"`
	// LastErrors are those that explain the latest failure of a service, and all of the last few minutes.
	LastErrors LastErrors `json:"last_errors,omitempty"`
	// Error says why there are no services.
	Error string `json:"error,omitempty"`
}

// LeftOutService is a service or a virtual machine with an error in cluster.conf.
type LeftOutService struct {
	// Name is its full name, such as "service:web".
	Name string `json:"name"`
	// Error is the first error, with its line and without secrets.
	Error string `json:"error"`
}

// Node is a member of the cluster, a node of its configuration, or the quorum disk.
type Node struct {
	ID   cluster.NodeID `json:"id"`
	Name string         `json:"name"`
	// Online says that the node is a member of the cluster, or that the quorum disk votes.
	Online bool `json:"online"`
	// Local marks the node that has answered.
	Local bool `json:"local,omitempty"`
	// Estranged says that the engine knows the node, and the configuration does not.
	Estranged bool `json:"estranged,omitempty"`
	// RGManager says that the node's rgmanager is a working member.
	RGManager bool `json:"rgmanager,omitempty"`
	// Standby says that a person wants the node to run no services.
	Standby bool `json:"standby,omitempty"`
	// Master marks the first node with RGManager, but only with central processing, in which event scripts decide.
	Master bool `json:"master,omitempty"`
	// Worker marks the other nodes with RGManager, also only with central processing.
	Worker bool `json:"worker,omitempty"`
	// QDisk marks the quorum disk, or the quorum device on the network.
	QDisk bool `json:"qdisk,omitempty"`
	// Qnetd is the host of that quorum device, and DeviceVote marks the members that have its votes.
	Qnetd      string `json:"qnetd,omitempty"`
	DeviceVote bool   `json:"device_vote,omitempty"`
	// Votes are those that the node has while it is online.
	Votes int `json:"votes,omitempty"`
	// Joining says that the node's rgmanager runs, but is not a working member.
	Joining bool `json:"joining,omitempty"`
	// Lacks is what the node lacks for the services that it may have to take.
	Lacks []Shortfall `json:"lacks,omitempty"`
	// Checking says that the node's rgmanager has just started, and has not checked that yet.
	Checking bool `json:"checking,omitempty"`
	// Firewall says whether clients would reach the services on the node.
	Firewall Firewall `json:"firewall,omitzero"`
}

// FromCluster returns the part of a Status that does not need rgmanager: the nodes of the
// configuration, merged with those of the engine. If cfg is nil, all nodes count as configured.
func FromCluster(s cluster.Status, cfg *config.Config) *Status {
	out := &Status{
		Cluster: s.Cluster, Generation: s.Ring.Seq, Quorate: s.Quorate, Quorum: s.Needed, Local: s.Local,
	}
	if out.Cluster == "" && cfg != nil {
		out.Cluster = cfg.Name
	}
	out.ID = config.RunningID(out.Cluster, cfg)
	for _, n := range s.Nodes {
		node := Node{
			ID: n.ID, Name: n.Name, Online: n.State == cluster.NodeMember, Local: n.ID == s.Local,
			Votes: n.Votes,
		}
		if cfg != nil {
			node.DeviceVote = cfg.Qdevice != nil && node.Online && n.DeviceVote
			if c := cfg.NodeByID(int(n.ID)); c != nil {
				node.Name = c.Name
			} else { // The configuration may still have the node under another ID.
				node.Estranged = cfg.Node(n.Name) == nil
			}
		}
		out.Nodes = append(out.Nodes, node)
	}
	if cfg != nil {
		for _, c := range cfg.Nodes {
			listed := slices.ContainsFunc(out.Nodes, func(n Node) bool {
				return n.ID == cluster.NodeID(c.ID) || n.Name == c.Name
			})
			if !listed {
				out.Nodes = append(out.Nodes, Node{ID: cluster.NodeID(c.ID), Name: c.Name})
			}
		}
	}
	// The quorum device is taken from the configuration, because the engine does not know it while corosync-qdevice is
	// not running. Any other device that the engine knows is listed as the engine reports it.
	if cfg != nil && cfg.Qdevice != nil {
		own, _ := s.Node(s.Local) // If the engine does not list this node, the device counts as offline.
		out.Nodes = append(out.Nodes, Node{
			Name: "Qdevice", Online: own.DeviceVote, QDisk: true, Qnetd: cfg.Qdevice.Host, Votes: cfg.Qdevice.Votes,
		})
	} else if s.DeviceName != "" {
		out.Nodes = append(out.Nodes,
			Node{Name: s.DeviceName, Online: s.DeviceVotes > 0, QDisk: true, Votes: s.DeviceVotes})
	}
	return out
}

// LiveOnly leaves out the nodes that are not online (clustat -f).
func (s *Status) LiveOnly() {
	s.Nodes = slices.DeleteFunc(s.Nodes, func(n Node) bool { return !n.Online })
}

// FullName returns the name of a service or virtual machine with its type.
func (s *Status) FullName(name string) string {
	return config.FullName(name, func(n string) bool { return s.Summary(n) != nil })
}

// NodeName returns the name of a node: "none" for 0, "unknown" for one that is not
// in the list.
func (s *Status) NodeName(id cluster.NodeID) string {
	if id == 0 {
		return "none"
	}
	for i := range s.Nodes {
		if s.Nodes[i].ID == id {
			return s.Nodes[i].Name
		}
	}
	return "unknown"
}

// Node returns the node of a name, or nil.
func (s *Status) Node(name string) *Node {
	for i := range s.Nodes {
		if s.Nodes[i].Name == name {
			return &s.Nodes[i]
		}
	}
	return nil
}

// Service returns the service of a full name, or nil.
func (s *Status) Service(name string) *Service {
	for i := range s.Services {
		if s.Services[i].Name == name {
			return &s.Services[i]
		}
	}
	return nil
}

// Closest returns the names of the nodes that share the longest prefix with name, and none if not even the first
// letter is shared.
func (s *Status) Closest(name string) []string {
	best := 0
	var out []string
	for _, n := range s.Nodes {
		shared := 0
		for shared < min(len(name), len(n.Name)) && name[shared] == n.Name[shared] {
			shared++
		}
		if shared > best {
			best, out = shared, nil
		}
		if shared > 0 && shared == best {
			out = append(out, n.Name)
		}
	}
	return out
}

// PresentName returns the full name of the service or instance that has a name, or had it before its last rename.
func (s *Status) PresentName(name string) string {
	for i := range s.Services {
		if s.Services[i].FormerName == name && name != "" && s.Service(name) == nil {
			return s.Services[i].Name
		}
	}
	return name
}
