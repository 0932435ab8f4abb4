package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// State is the replicated state machine. All members that have applied the same messages have equal states. Other
// packages read its exported fields, and change it only through its methods. It is not safe for concurrent use.
type State struct {
	// Policy is that of the newest ConfigMsg. It is never nil, and has no nodes before the first one.
	Policy *Policy
	// Nodes has every node that a policy or a view has named, sorted by ID.
	Nodes []*Node
	// Records has a record for each service of Policy, and for removed ones that may still be running. Whatever
	// depends on their order uses OrderedRecords.
	Records map[string]*Record
	// Locked says that a person has forbidden all starts. It is not saved, so it ends with the last member.
	Locked bool
	// DisarmedUntil is when maintenance mode ends, in Unix seconds. It is 0 while the cluster is armed. Time alone
	// does not clear it: the lowest member sends Arm.
	DisarmedUntil int64
	// DisarmedBy says who has disarmed the cluster, and why. It is "" while the cluster is armed.
	DisarmedBy string
	// Settings are the decisions of people that outlive the daemons.
	Settings Settings
	// transient has the node attributes that end with a boot.
	transient Settings
	// dampenings has the delays of those attributes, each name once, in the order in which they were first set.
	dampenings []*dampening
	// Ring is the sequence number of the ring of the last ViewMsg. It is 0 before the first one.
	Ring uint64
	// beganAt is the time of the first ViewMsg, in Unix seconds. It is 0 before, and never changes after.
	// Nothing is decided on it, but it is part of the snapshot.
	beganAt int64
	// startCount counts the starts that have succeeded. It never falls, and only gives Record.startSerial its value.
	startCount uint64
	// history holds the last decisions, oldest first, without gaps. Only RecentDecisions are replicated.
	history []Decision
	// LastDecision is the serial number of the last decision. It is 0 before the first one, and never falls.
	LastDecision uint64
	// Version is the version of the protocol that the members have agreed on. It is between Oldest and newest.
	Version uint8

	// The fields below are not replicated.

	// newest is the newest version that this process knows.
	newest uint8
	// index maps the name of a service to its place in Policy.Services.
	index map[string]int
	// dependedOn holds the names of the services that others depend on.
	dependedOn map[string]bool
	// relations says who names whom.
	relations relationIndex
	// news has the services that settle has yet to reconsider. It is empty between two messages.
	news map[*Record]news
	// order caches OrderedRecords. It is nil after a record or the policy has come or gone.
	order []*Record
	// loads caches running. It is dropped whenever order is.
	loads scheduler.Running
	// settled says that the last call of settle has left nothing to do. It only saves work, and is false after
	// Restore. So one member may call settle where another does not, and that extra call must change nothing.
	settled bool

	// now is the time of the message that is being applied, in Unix seconds, by the clock of its sender.
	now int64
	// from is the sender of that message.
	from cluster.Member
	// cause is what the next decisions name as their cause.
	cause string
	// agentReason is ": " and the error line of an agent, if the message has one.
	agentReason string
	// viewPending says that a member has gone, and no ViewMsg has said so yet. Nothing is started until then.
	viewPending bool
	// inTrigger says that the orders of an event script are being served.
	inTrigger bool

	// out collects the effects until TakeEffects.
	out Effects
	// changesSeen is how many of out.Changes central processing has looked at.
	changesSeen int
}

// New returns the state of a cluster of which nothing is known. newest is the newest version of the protocol that
// the process knows: Version, or TestVersion in tests.
func New(newest uint8) *State {
	return &State{Policy: &Policy{}, Records: map[string]*Record{}, Version: Version, newest: newest}
}

// Node returns a node by its ID, or nil.
func (s *State) Node(id cluster.NodeID) *Node {
	if i := int(id) - 1; i >= 0 && i < len(s.Nodes) && s.Nodes[i].ID == id {
		return s.Nodes[i] // most clusters number their nodes from 1
	}
	for _, n := range s.Nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}

// ensureNode returns a node, and adds it if it is new.
func (s *State) ensureNode(id cluster.NodeID) *Node {
	if n := s.Node(id); n != nil {
		return n
	}
	n := &Node{ID: id, Name: fmt.Sprintf("node%d", id)}
	for _, x := range s.Policy.Nodes {
		if x.ID == id {
			n.Name = x.Name
		}
	}
	s.Nodes = append(s.Nodes, n)
	slices.SortFunc(s.Nodes, func(a, b *Node) int { return int(a.ID) - int(b.ID) })
	return n
}

// NodeName returns the name of a node: "none" for 0, and "node7" or the like for one that is unknown.
func (s *State) NodeName(id cluster.NodeID) string {
	if n := s.Node(id); n != nil {
		return n.Name
	}
	if id == 0 {
		return "none"
	}
	return fmt.Sprintf("node%d", id)
}

// Unmanaged reports whether rgmanager leaves a service alone, because a person wants that, or until its refresh ends.
func (s *State) Unmanaged(r *Record) bool { return s.LeftAlone(r) || r.Refresh.Phase != NoRefresh }

// OwnerLost reports whether the owner has gone or has to join again. The service may
// still be running there.
func (s *State) OwnerLost(r *Record) bool {
	if r.Owner == 0 {
		return false
	}
	n := s.Node(r.Owner)
	return !n.Alive() || n.Instance != r.OwnerInstance
}

// UnknownNodes returns the nodes that may run services which the records do not show.
func (s *State) UnknownNodes() (out []cluster.NodeID) {
	for _, n := range s.Nodes {
		if !n.ServicesKnown {
			out = append(out, n.ID)
		}
	}
	return out
}

// LowestMember returns the working member with the lowest ID, or 0. It logs and does the housekeeping for all.
func (s *State) LowestMember() cluster.NodeID {
	for _, n := range s.Nodes {
		if n.Alive() {
			return n.ID
		}
	}
	return 0
}

// assignTask tells an owner what to do.
func (s *State) assignTask(r *Record, t Task) {
	r.Task, r.taskCause = t, s.cause
	r.Epoch++
	if t == TaskStart || t == TaskStop {
		s.notify(r, before, t, r.Owner)
	}
}

// OrderedRecords returns the records in an order that is the same on all members: that of cluster.conf, or with
// central processing that of the priorities. Removed services come last, by name. The caller must not change the
// slice.
func (s *State) OrderedRecords() []*Record {
	if s.order != nil {
		return s.order
	}
	out := make([]*Record, 0, len(s.Records))
	for i := range s.Policy.Services {
		if r := s.Records[s.Policy.Services[i].Name]; r != nil {
			out = append(out, r)
		}
	}
	if s.Policy.Central {
		slices.SortStableFunc(out, func(a, b *Record) int { return s.PolicyOf(a).Priority - s.PolicyOf(b).Priority })
	}
	if len(out) < len(s.Records) {
		n := len(out)
		for _, r := range s.Records {
			if _, listed := s.index[r.Name]; !listed {
				out = append(out, r)
			}
		}
		slices.SortFunc(out[n:], func(a, b *Record) int { return strings.Compare(a.Name, b.Name) })
	}
	s.order = out
	return out
}

// PolicyOf returns the policy of a service. For one that was removed, that is an empty one.
func (s *State) PolicyOf(r *Record) *ServicePolicy {
	if all := s.Policy.Services; r.policyIndex < len(all) && all[r.policyIndex].Name == r.Name {
		return &all[r.policyIndex]
	}
	if i, ok := s.index[r.Name]; ok {
		r.policyIndex = i
		return &s.Policy.Services[i]
	}
	return &ServicePolicy{Name: r.Name}
}

// setPolicy replaces the policy, and rebuilds what is derived from it.
func (s *State) setPolicy(p *Policy) {
	s.Policy, s.order, s.loads = p, nil, nil
	s.dependedOn = map[string]bool{}
	s.index = make(map[string]int, len(p.Services))
	for i := range p.Services {
		s.index[p.Services[i].Name] = i
		for _, name := range p.Services[i].Depend {
			s.dependedOn[name] = true
		}
	}
	s.relations = newRelationIndex(p)
}

// NodeNames returns the names of some nodes, separated by commas.
func (s *State) NodeNames(ids []cluster.NodeID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = s.NodeName(id)
	}
	return strings.Join(names, ", ")
}

// sender returns the member that sent the present command, or nil if it has gone.
func (s *State) sender() *Node {
	if n := s.Node(s.from.Node); n != nil && n.Member && n.Instance == s.from.Instance {
		return n
	}
	return nil
}
