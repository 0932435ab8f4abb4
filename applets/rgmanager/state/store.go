// This file has the data of rgmanager's replicated state machine, and the queries on them. The terms are:
//
//   - The "group" consists of the rgmanagers of all nodes, and a "view" is one membership of it. A "ring" is one
//     membership of corosync; later rings have higher numbers. A "working" member has joined, and acts on its tasks.
//   - The "policy" is the part of cluster.conf on which the group decides.
//   - A clone runs on several nodes. Each of its "instances" has a record, named BASE@NODE after its "base" name.
//   - A node that has gone is "safe" once it is known to run no services. A SafeMsg passes on fenced's word for that.
//   - During an "adoption", haobox takes over services that other cluster software has started.

package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Record is all that the cluster knows about a service. Only its transitions change it.
type Record = record.Record

// Store holds the replicated tables: the policy, the nodes, the records of the services and the settings. Its methods
// answer questions about them, and decide nothing. Every part of the state machine reads it, and only State.Apply
// changes its exported fields.
type Store struct {
	// Policy is that of the newest ConfigMsg. It is never nil, and has no nodes before the first one.
	Policy *Policy
	// Nodes has every node that a policy or a view has named, sorted by ID.
	Nodes []*Node
	// Records has a record for each service of Policy, and for removed ones that may still be running. Whatever
	// depends on their order uses OrderedRecords.
	Records map[string]*Record
	// Locked says that an administrator has forbidden all starts. It is not saved, so it ends with the last member.
	Locked bool
	// MaintenanceUntil is when maintenance mode ends, in Unix seconds. It is 0 while that mode is off. Time alone does
	// not clear it: the lowest member sends EndMaintenance.
	MaintenanceUntil int64
	// MaintenanceBy says who has turned maintenance mode on, and why. It is "" while that mode is off.
	MaintenanceBy string
	// Settings are the decisions that outlive the daemons.
	Settings Settings
	// Ring is the sequence number of the ring of the last ViewMsg. It is 0 before the first one.
	Ring uint64
	// Version is the version of the protocol that the members have agreed on. It is between Oldest and State.newest.
	Version uint8

	// The fields below are not replicated.

	// ClockOffset is by how many seconds this node's time of day is ahead of the cluster time. The caller of Apply
	// keeps it up to date. It is only for texts that people read.
	ClockOffset int64
	// index maps the name of a service to its place in Policy.Services.
	index map[string]int
	// relations says which services name each other.
	relations relationIndex
	// order caches OrderedRecords. It is nil after a record or the policy has come or gone.
	order []*Record
	// loads caches running. It is dropped whenever order is.
	loads scheduler.Running
	// now is Stamp.At of the last message or snapshot. It is the only clock.
	now int64
	// viewPending says that a member has gone, and no ViewMsg has said so yet. Nothing is started until then.
	viewPending bool
}

// LastStamp returns Stamp.At of the last message, or else the time of SnapshotAt. It is 0 if there was neither.
func (s *Store) LastStamp() int64 { return s.now }

// isDue reports whether a time in Unix seconds has come. The time 0 stands for never.
func (s *Store) isDue(at int64) bool { return at != 0 && at <= s.now }

// Node returns a node by its ID, or nil.
func (s *Store) Node(id cluster.NodeID) *Node {
	i := int(id) - 1
	inRange := i >= 0 && i < len(s.Nodes)
	if inRange && s.Nodes[i].ID == id {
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
func (s *Store) ensureNode(id cluster.NodeID) *Node {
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
func (s *Store) NodeName(id cluster.NodeID) string {
	if n := s.Node(id); n != nil {
		return n.Name
	}
	if id == 0 {
		return "none"
	}
	return fmt.Sprintf("node%d", id)
}

// Unmanaged reports whether rgmanager leaves a service alone: it is frozen, maintenance mode is on, or the nodes are
// still probing for it in a refresh.
func (s *Store) Unmanaged(r *Record) bool {
	return s.LeftAlone(r) || r.Refresh.Phase != record.NoRefresh
}

// mayActOn reports whether the cluster manages a service, and the service has no task.
func (s *Store) mayActOn(r *Record) bool { return r.Task == record.NoTask && !s.Unmanaged(r) }

// runningOnOwner reports whether a service is started, and its owner is still there.
func (s *Store) runningOnOwner(r *Record) bool {
	return r.State == api.ServiceStarted && !s.OwnerLost(r)
}

// upOnOwner is runningOnOwner that also counts a virtual machine during its migration.
func (s *Store) upOnOwner(r *Record) bool { return isUp(r.State) && !s.OwnerLost(r) }

// OwnerLost reports whether the owner has gone or has to join again. The service may
// still be running there.
func (s *Store) OwnerLost(r *Record) bool {
	if r.Owner == 0 {
		return false
	}
	n := s.Node(r.Owner)
	return !n.Alive() || n.Instance != r.OwnerInstance // Another Instance means that its rgmanager has restarted.
}

// UnknownNodes returns the nodes that may run services which the records do not show.
func (s *Store) UnknownNodes() (out []cluster.NodeID) {
	for _, n := range s.Nodes {
		if !n.ServicesKnown {
			out = append(out, n.ID)
		}
	}
	return out
}

// LowestMember returns the working member with the lowest ID, or 0. It logs and does the housekeeping for all.
func (s *Store) LowestMember() cluster.NodeID {
	for _, n := range s.Nodes {
		if n.Alive() {
			return n.ID
		}
	}
	return 0
}

// OrderedRecords returns the records in an order that is the same on all members: that of cluster.conf, or with
// central processing that of the priorities. Removed services come last, by name. The caller must not change the
// slice.
func (s *Store) OrderedRecords() []*Record {
	if s.order != nil {
		return s.order
	}
	out := make([]*Record, 0, len(s.Records))
	for _, p := range s.Policy.startOrder() {
		if r := s.Records[p.Name]; r != nil {
			out = append(out, r)
		}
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
func (s *Store) PolicyOf(r *Record) *ServicePolicy {
	all := s.Policy.Services
	// The record caches its index. The function checks that cached index, and s.index is the fallback.
	if i, ok := r.FindPolicy(func(i int) bool { return i < len(all) && all[i].Name == r.Name }, s.index); ok {
		return &all[i]
	}
	return &ServicePolicy{Name: r.Name}
}

// setPolicy replaces the policy, and rebuilds what is derived from it.
func (s *Store) setPolicy(p *Policy) {
	s.Policy, s.order, s.loads = p, nil, nil
	s.index = make(map[string]int, len(p.Services))
	for i := range p.Services {
		s.index[p.Services[i].Name] = i
	}
	s.relations = newRelationIndex(p)
}

// NodeNames returns the names of some nodes, separated by commas.
func (s *Store) NodeNames(ids []cluster.NodeID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = s.NodeName(id)
	}
	return strings.Join(names, ", ")
}

// NodeNamed returns a node by its name, or nil.
func (s *Store) NodeNamed(name string) *Node {
	if i := slices.IndexFunc(s.Nodes, func(n *Node) bool { return n.Name == name }); i >= 0 {
		return s.Nodes[i]
	}
	return nil
}

// RecordsOf returns the instances of a clone, or the one record of another service, or nothing.
func (s *Store) RecordsOf(base string) []*Record {
	if names := s.relations.instances[base]; names != nil {
		return s.records(names)
	}
	if r := s.Records[base]; r != nil && !r.Removed {
		return []*Record{r}
	}
	return nil
}

// Promoters returns the service that promotes the instances of a clone. If that is a clone too, it returns its
// instances.
func (s *Store) Promoters(base string) []*Record { return s.records(s.relations.promotedBy[base]) }

// dependents returns the services whose constraints name a subject, such as the base name of another service.
func (s *Store) dependents(subject string) []*Record { return s.records(s.relations.namedBy[subject]) }

func (s *Store) records(names []string) (all []*Record) {
	for _, name := range names {
		if r := s.Records[name]; r != nil {
			all = append(all, r)
		}
	}
	return all
}

// RecordOn returns the record of a service as a node sees it: that node's instance, or else its one record, or nil.
func (s *Store) RecordOn(base string, id cluster.NodeID) *Record {
	if s.relations.instances[base] != nil {
		return s.Records[resource.InstanceName(base, s.NodeName(id))]
	}
	return s.Records[base]
}

// baseNameOf is ServicePolicy.BaseName for a record that may have lost its policy.
func (s *Store) baseNameOf(name string) string {
	if at := strings.LastIndexByte(name, '@'); at >= 0 && s.NodeNamed(name[at+1:]) != nil {
		return name[:at]
	}
	return name
}

// FullName returns the name of a service or virtual machine with its type.
func (s *Store) FullName(name string) string {
	return config.FullName(name, func(n string) bool { return s.Records[n] != nil || s.relations.instances[n] != nil })
}

// nodeByName finds a node by its name or number.
func (s *Store) nodeByName(name string) *Node {
	for _, n := range s.Nodes {
		if n.Name == name || fmt.Sprint(n.ID) == name {
			return n
		}
	}
	return nil
}

// isRemoved reports whether a node has left both the group and the configuration, and owns nothing.
func (s *Store) isRemoved(n *Node) bool {
	configured := slices.ContainsFunc(s.Policy.Nodes, func(x policyNode) bool { return x.ID == n.ID })
	if configured || len(s.Policy.Nodes) == 0 { // Before the first policy, no node counts as removed.
		return false
	}
	return !n.Member && !s.IsOwnerOrSuccessor(n.ID)
}

// AcceptsSafe reports whether a SafeMsg would be news, and is proof enough that its node runs nothing.
func (s *Store) AcceptsSafe(m SafeMsg) bool {
	n := s.Node(m.Node)
	if m.Idle {
		return s.acceptsIdle(n, m.Ring)
	}
	if n == nil || n.Member {
		return false
	}
	// MayBeOn marks a node that is safe only because it has left in order. The proof that it is off is still news.
	provesOff := n.MayBeOn && !m.Left
	switch {
	case n.Safe && !provesOff: // The report says nothing new.
		return false
	case m.Ring < n.GoneRing: // The report is about an earlier absence, and the node has been back since.
		return false
	case m.Left:
		// A node may leave the fence domain in order after its rgmanager has ended without stopping the services.
		return !s.IsOwnerOrSuccessor(n.ID) && !s.Adopting()
	}
	return true
}

// acceptsIdle is AcceptsSafe for the report that a node is idle, which means that its rgmanager has ended with all
// services stopped. A new rgmanager there could have started something after the report was made. So the report counts
// only if it is from the present ring or a later one, and the last rgmanager of the node left in an earlier ring.
func (s *Store) acceptsIdle(n *Node, ring uint64) bool {
	switch {
	case n == nil || n.Member:
		return false
	case n.Instance == 0: // This state has seen no process there.
		return false
	case ring < s.Ring, n.GoneRing >= ring:
		return false
	case s.Adopting(): // The services there were never rgmanager's to stop.
		return false
	}
	return !n.ServicesKnown || len(s.stoppedIfIdle(n.ID)) > 0 // Otherwise the report would change nothing.
}

// stoppedIfIdle returns the services of a node that have stopped if it is idle. A virtual machine is not among them,
// because it may have migrated there without the knowledge of that node's rgmanager.
func (s *Store) stoppedIfIdle(id cluster.NodeID) (stopped []*Record) {
	for _, r := range s.OrderedRecords() {
		if r.Owner == id && !s.PolicyOf(r).Migratory {
			stopped = append(stopped, r)
		}
	}
	return stopped
}

// IsOwnerOrSuccessor reports whether the records say that some service may be running on a node.
func (s *Store) IsOwnerOrSuccessor(id cluster.NodeID) bool {
	for _, r := range s.Records {
		if r.Owner == id || r.Successor == id {
			return true
		}
	}
	return false
}

// OtherMembers returns the working members but one.
func (s *Store) OtherMembers(but cluster.NodeID) (out []Node) {
	for _, n := range s.Nodes {
		if n.Alive() && n.ID != but {
			out = append(out, *n)
		}
	}
	return out
}

// unfencedNodes returns the nodes that have failed and are not known to be off.
func (s *Store) unfencedNodes() (out []cluster.NodeID) {
	for _, n := range s.Nodes {
		if n.awaitsFencing() {
			out = append(out, n.ID)
		}
	}
	return out
}

// gone reports whether a node is not a working member. That is also true of an unknown node.
func (s *Store) gone(id cluster.NodeID) bool { return !s.Node(id).Alive() }

// dependentsOf returns the services that name r.
func (s *Store) dependentsOf(r *Record) []*Record { return s.dependents(s.PolicyOf(r).BaseName()) }

// onStandbyNode reports whether a service is running on a node that is on standby.
func (s *Store) onStandbyNode(r *Record) bool {
	return s.runningOnOwner(r) && s.Node(r.Owner).Standby
}

// schedulerNode describes a node to the scheduler.
func (s *Store) schedulerNode(n *Node) scheduler.Node {
	return scheduler.Node{
		ID: n.ID, Member: n.Member, Joined: n.Joined, Quorate: n.Quorate, Leaving: n.Leaving, Standby: n.Standby,
		ResetDue: n.Readiness.ResetDue,
		UpToDate: !s.viewPending && s.hasPolicy(n),
	}
}

// hasPolicy reports whether a node has loaded the very file that the policy comes from.
func (s *Store) hasPolicy(n *Node) bool {
	return n.ConfigVersion == s.Policy.Version && n.ConfigSum == s.Policy.Sum
}

// running returns the load of each node. The caller must not change it. The services are
// counted once, and Journal.changed keeps the numbers current, so no question looks at all services.
func (s *Store) running() scheduler.Running {
	if s.loads == nil {
		s.loads = scheduler.Running{}
		for _, r := range s.OrderedRecords() {
			s.moveLoad(r, 0)
		}
	}
	return s.loads
}

// moveLoad updates the cached loads after a service has left the node former. It now counts on r.Host(), which as a
// rule is its owner. Either may be 0.
func (s *Store) moveLoad(r *Record, former cluster.NodeID) {
	if s.loads == nil || r.Host() == former {
		return
	}
	if s.PolicyOf(r).InstanceOf != "" {
		return // Instances of clones do not count.
	}
	exclusive := s.PolicyOf(r).Exclusive
	if former != 0 {
		s.loads.Remove(scheduler.Service{Owner: former, Exclusive: exclusive})
	}
	if r.Host() != 0 {
		s.loads.Add(scheduler.Service{Owner: r.Host(), Exclusive: exclusive})
	}
}

// usable reports whether a node may be given something to start. n may be nil.
func (s *Store) usable(n *Node) bool {
	return n != nil && s.schedulerNode(n).Verdict() == scheduler.Fits
}

// conditionOf returns the condition that a verdict is about, in the words of cluster.conf, or "".
func (s *Store) conditionOf(service string, c scheduler.Candidate) string {
	i, known := s.index[service]
	if !known || c.Condition == 0 {
		return ""
	}
	p := &s.Policy.Services[i]
	var list []resource.Condition
	switch c.Verdict {
	case scheduler.ConditionFalse:
		list = p.Require
	case scheduler.LessPreferred:
		list = p.Prefer
	case scheduler.LessPreferredAtStart:
		list = p.PreferAtStart
	}
	if int(c.Condition) > len(list) {
		return ""
	}
	return list[c.Condition-1].String() // Condition counts from 1.
}

// destination returns " to NODE" or " on NODE" if a request names a node, and otherwise "".
func (s *Store) destination(q ServiceRequest) string {
	_, node := q.Subject()
	if node == 0 {
		return ""
	}
	switch q.(type) {
	case Relocate, Migrate:
		return " to " + s.NodeName(node)
	}
	return " on " + s.NodeName(node)
}
