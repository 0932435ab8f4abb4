// Package api is what rgmanager's control socket and its tools share: the
// objects of the socket, the layouts of clustat(8) and the words of
// clusvcadm(8).
//
// Output is that of rgmanager 3.2 to the byte; what is new (JSON) has forms of
// its own.
package api

import (
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
)

// Status is the answer to GET /v1/status.
type Status struct {
	Cluster string `json:"cluster"`
	// ID is cman's cluster id, Generation the sequence of the ring.
	ID         int            `json:"id"`
	Generation uint64         `json:"generation"`
	Quorate    bool           `json:"quorate"`
	Local      cluster.NodeID `json:"local"`
	// Quorum is how many votes are needed, 0 if unknown.
	Quorum int `json:"quorum,omitempty"`
	// Eldest says that this node sends the alerts about problems. It stays within rgmanager.
	Eldest bool `json:"-"`
	// GroupMember: rgmanager runs on this node.
	GroupMember bool `json:"group_member"`
	// Locked: no service is started (clusvcadm -l).
	Locked bool `json:"locked,omitempty"`
	// DisarmedUntil is until when rgmanager does nothing about failures, zero if it
	// does; Disarmed says who wants that, and why.
	DisarmedUntil time.Time `json:"disarmed_until,omitzero"`
	Disarmed      string    `json:"disarmed,omitempty"`
	ConfigVersion int       `json:"config_version,omitempty"`
	Nodes         []Node    `json:"nodes"`
	Services      []Service `json:"services,omitempty"`
	// Error says why there are no services.
	Error string `json:"error,omitempty"`
}

// Node is a member of the cluster or a node of its configuration.
type Node struct {
	ID     cluster.NodeID `json:"id"`
	Name   string         `json:"name"`
	Online bool           `json:"online"`
	Local  bool           `json:"local,omitempty"`
	// Estranged: it is online and not in the configuration.
	Estranged bool `json:"estranged,omitempty"`
	RGManager bool `json:"rgmanager,omitempty"`
	// Standby: a person wants it to run no services.
	Standby bool `json:"standby,omitempty"`
	// Master and Worker are set with central processing.
	Master bool `json:"master,omitempty"`
	Worker bool `json:"worker,omitempty"`
	// QDisk: it is the quorum disk.
	QDisk bool `json:"qdisk,omitempty"`
	// Votes are those that it has while it is online.
	Votes int `json:"votes,omitempty"`
	// Joining says that its rgmanager runs, but is not a working member.
	Joining bool `json:"joining,omitempty"`
	// Strands says which service would stay down after its loss, "" for none.
	Strands string `json:"strands,omitempty"`
}

// Service is a resource group.
type Service struct {
	Name       string         `json:"name"` // "service:web"
	State      ServiceState   `json:"state"`
	StateName  string         `json:"state_name"`
	Flags      ServiceFlags   `json:"flags"`
	Owner      cluster.NodeID `json:"owner"`
	LastOwner  cluster.NodeID `json:"last_owner"`
	Restarts   uint32         `json:"restarts"`
	Transition time.Time      `json:"transition"`
	// OwnerName and LastOwnerName are for readers of the JSON.
	OwnerName     string `json:"owner_name,omitempty"`
	LastOwnerName string `json:"last_owner_name,omitempty"`
	// Reason is why it failed last: "CNODE2: [fs] no such device".
	Reason string `json:"reason,omitempty"`
	// Heir is the node that starts it as soon as its owner is proven off; "" for none.
	Heir string `json:"heir,omitempty"`
	// Wait is what it waits for.
	Wait Wait `json:"wait,omitzero"`
}

// Changeover is the answer to GET /v1/changeover.
type Changeover struct {
	// Version is that of this node's configuration, or 0 while rgmanager is not a working member.
	Version int `json:"version"`
	// Services have yet to change over to it on this node.
	Services []string `json:"services,omitempty"`
}

// Rivals is one node's part of the answer to GET /v1/rivals: what starts resources there
// outside the cluster.
type Rivals struct {
	// Local says that it is the node that was asked.
	Local    bool      `json:"local,omitempty"`
	Findings []Finding `json:"findings,omitempty"`
}

// Request is the body of POST /v1/request: something to do with a service.
type Request struct {
	Service string `json:"service"`
	// Action is "enable", "disable", "stop", "restart", "relocate",
	// "migrate", "freeze", "unfreeze" or "convalesce".
	Action string `json:"action"`
	// Target is the preferred node, 0 for none.
	Target cluster.NodeID `json:"target,omitempty"`
	// ByDomain: the failover domain decides where to (clusvcadm -e -F).
	ByDomain bool `json:"by_domain,omitempty"`
	// Force skips validate-all before a restart or a relocation (clusvcadm --force).
	Force bool `json:"force,omitempty"`
}

// Answer is what a request came to.
type Answer struct {
	// Code is rgmanager's result code, 0 or negative.
	Code Result `json:"code"`
	// Owner is the node that the service runs on now.
	Owner cluster.NodeID `json:"owner,omitempty"`
	// Text is the code in words.
	Text string `json:"text"`
	// Reason is why it failed, as in Service.
	Reason string `json:"reason,omitempty"`
	// Unsaved says why a decision that is in force is not on this node's disk, and what follows from that.
	Unsaved string `json:"unsaved,omitempty"`
}

// Refusal returns Text for a request about the cluster or a node, which every member has to know.
func (a Answer) Refusal() string {
	if a.Code == ResultInvalid {
		return a.Text + " (another node has an older release of haobox: update it first)"
	}
	return a.Text
}

// SaveLimit is how long an answer waits for a decision to reach the disk. Ours: a busy disk
// needs a few seconds, and clients wait for 30.
const SaveLimit = 10 * time.Second

// ErrSlowDisk is the reason of Unsaved when SaveLimit has passed.
var ErrSlowDisk = fmt.Errorf("the write has not ended in %v", SaveLimit)

// Unsaved returns the text of Answer.Unsaved, or "" if err is nil.
func Unsaved(file string, err error) string {
	if err == nil {
		return ""
	}
	return fmt.Sprintf("the decision is not saved in %s, so a restart of the cluster may undo it: %v; "+
		"repair the disk and repeat the command", file, err)
}

// Lock is the body of POST /v1/lock, and the answer: whether services are
// locked. Lock null only asks.
type Lock struct {
	Lock   *bool `json:"lock,omitempty"`
	Locked bool  `json:"locked"`
}

// Idle is the body of POST /v1/idle: a person's word that a member of the
// cluster without rgmanager runs no services. By says who that is, for the logs.
type Idle struct {
	Node cluster.NodeID `json:"node"`
	By   string         `json:"by"`
}

// Self is the answer to GET /v1/self.
type Self struct {
	// Name is the name of this node in cluster.conf.
	Name string `json:"name"`
}

// InactiveQuery is the body of POST /v1/vouch. It asks whether a resource, such as "lvm:data", is
// proven not to be active on a node. The Answer has the code 0 if so, and always a reason.
type InactiveQuery struct {
	Node     string `json:"node"`
	Resource string `json:"resource"`
}

// Standby is the body of POST /v1/standby: a node is to run no services, or may
// again.
type Standby struct {
	Node cluster.NodeID `json:"node"`
	On   bool           `json:"on"`
}

// Weight is the answer to GET /v1/weight: what this node's services are worth
// in a fence race.
type Weight struct {
	Weight int `json:"weight"`
}

// Why is the answer to GET /v1/why?service=NAME: where a service is, and the
// decisions that brought it there, oldest first.
type Why struct {
	Service   Service    `json:"service"`
	Decisions []Decision `json:"decisions"`
	// Error says why rgmanager does not give the state of the service. Service then has only its name.
	Error string `json:"error,omitempty"`
}

// Decision is one decision about a service, with its inputs.
type Decision struct {
	Serial  uint64 `json:"serial"`
	Service string `json:"service"`
	// Time has milliseconds if the rgmanager that was asked was there; otherwise
	// they are 0.
	Time time.Time `json:"time"`
	// Cause is the event, Why the reason of what was decided.
	Cause string `json:"cause"`
	Why   string `json:"why"`
	From  string `json:"from"`
	To    string `json:"to"`
	// Node is the one chosen or meant, "" for none.
	Node string `json:"node,omitempty"`
	// Candidates are the nodes that were looked at.
	Candidates []Candidate `json:"candidates,omitempty"`
}

// Candidate is a node that was looked at for a service.
type Candidate struct {
	Node string `json:"node"`
	// Score is 0 illegal, 1 good, 2 better, 3 best, by the failover domain.
	Score   int    `json:"score"`
	Running int    `json:"running"`
	Verdict string `json:"verdict"`
}

// FullName is the name of a service or virtual machine with its type.
func (s *Status) FullName(name string) string {
	return config.FullName(name, func(n string) bool { return s.Service(n) != nil })
}

// NodeName is the name of a node: "none" for 0, "unknown" for one that is not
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

// Node finds a node by name, or nil.
func (s *Status) Node(name string) *Node {
	for i := range s.Nodes {
		if s.Nodes[i].Name == name {
			return &s.Nodes[i]
		}
	}
	return nil
}

// Service finds a service by its full name, or nil.
func (s *Status) Service(name string) *Service {
	for i := range s.Services {
		if s.Services[i].Name == name {
			return &s.Services[i]
		}
	}
	return nil
}

// Closest returns the names that share the longest beginning with name, and
// none if not even the first letter is shared.
func (s *Status) Closest(name string) []string {
	best := 0
	var out []string
	for _, n := range s.Nodes {
		l := 0
		for l < len(name) && l < len(n.Name) && name[l] == n.Name[l] {
			l++
		}
		switch {
		case l == 0 || l < best:
		case l > best:
			best, out = l, []string{n.Name}
		default:
			out = append(out, n.Name)
		}
	}
	return out
}

// Shutdown is the body of POST /v1/shutdown.
type Shutdown struct {
	// Keep leaves the services running for the next rgmanager. Otherwise they move to other nodes.
	Keep bool `json:"keep"`
}
