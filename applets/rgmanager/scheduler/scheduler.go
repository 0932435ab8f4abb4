// Package scheduler chooses the node that runs a service. It is the only code that does.
//
// Plan is a pure function, as in Nomad's scheduler: the nodes, the services to place and
// what runs already go in; a placement for each service comes out, with a verdict on every
// node. The package keeps no state, and starts nothing.
//
// The table in verdict.go says what each verdict means for requests and for status. The rules apply in this order
// (require, prefer and prefer_at_start are attributes of a service in cluster.conf, with conditions on nodes):
//
//	depend.go         a service waits for the service that it needs
//	membership.go     a node must be a working member with quorum
//	standby.go        a node on standby gets no services
//	configuration.go  a node must have the current cluster.conf
//	verdict.go        the rules that need only the service and the node, such as "it has just failed there"
//	domain.go         the failover domain refuses nodes, and scores the others
//	exclusive.go      an exclusive service runs alone
//	condition.go      the conditions of require must hold
//	promotion.go      an instance must be promotable
//	capacity.go       the service must fit
//	readiness.go      a node that lacks nothing for the service wins
//	condition.go      then the node where the conditions of prefer hold
//	promotion.go      then the best promotion score
//	condition.go      then the conditions of prefer_at_start
//	score.go          then the best score of the failover domain, and its best priority
//	condition.go      then the node that suits the services that name this one
//	load.go           then the node with the fewest services, then the highest number
//	successor.go      a successor stays unless another node has a better score
//	preferred.go      a node that somebody asked for wins if it may run the service
//
// Each rule is in the table of verdict.go, in nodeRules or in serviceRules; docs/design.md has the steps to
// add one. All nodes must choose alike, also during an update, so first read the section
// "Change a protocol or a decision" there.
package scheduler

import (
	"slices"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
)

// Node is what the rules need to know of a node.
type Node struct {
	ID cluster.NodeID
	// Member says that the node's rgmanager is in the group.
	Member bool
	// Joined says that it has told the others what it runs, and takes work.
	Joined bool
	// Quorate says that it has reported quorum.
	Quorate bool
	// Leaving says that it is shutting down.
	Leaving bool
	// ResetDue says that its watchdog is about to reset it.
	ResetDue bool
	// Standby says that an administrator wants it to run no services.
	Standby bool
	// UpToDate says that it is known to use the configuration that the services come from.
	UpToDate bool
}

// Service is what the rules need to know of a service that is to be placed.
type Service struct {
	// Name is "type:name".
	Name string
	// Domain is the failover domain, or nil for none.
	Domain *Domain
	// Exclusive is 0 for a service that shares its node. Otherwise, the lower the number,
	// the stronger its claim to a node.
	Exclusive int
	// Owner is the node in whose Load the service is counted, or 0 if it is not running.
	Owner cluster.NodeID
	// Tried are the nodes that must not get the service this time.
	Tried []cluster.NodeID
	// Barred are the nodes that were fenced twice because of the service, without that helping.
	Barred []cluster.NodeID
	// Unready are the nodes that lack something for the service. They are the last choice.
	Unready []cluster.NodeID
	// Successor is the node that was chosen in advance to take the service over, or 0.
	Successor cluster.NodeID
	// Preferred is the node that a request names, or 0.
	Preferred cluster.NodeID
	// IsInstance says that it is an instance of a clone, a service that runs on several nodes at once. Instances do
	// not count as load, and do not disturb exclusive services.
	IsInstance bool
	// Only is the one node that may run it, or 0.
	Only cluster.NodeID
	// Constraints are its attributes in cluster.conf. The conditions among them are evaluated by Rate.
	resource.Constraints
	// Rate rates a node, given the placements before this one in the plan. It must depend on nothing but its
	// arguments and the replicated state. It is nil for a service without conditions, roles, capacity and dependents.
	Rate func(id cluster.NodeID, earlier []Placement) Rating
}

// A nodeRule returns Fits, or why a node may run no service at all.
type nodeRule func(Node) Verdict

// A serviceRule continues the placement of a service. It may refuse, score or rank the
// candidates that still fit. Candidate i is node i of the planner.
type serviceRule func(*planner, *Service, *Placement)

// The first rule that refuses a node gives the reason. A rule that ranks sees only the
// nodes that the rules before it found equal.
var (
	nodeRules    = []nodeRule{checkMembership, checkStandby, checkConfiguration}
	serviceRules = []serviceRule{
		refuseByRows, scoreByDomain, keepExclusiveAlone, // which nodes may run it
		rateNodes, refuseUnmet, refuseNotPromotable, refuseFull,
		rankByReadiness, rankByPrefer, rankByPromotionScore, rankByPreferAtStart, // which of them is the best
		rankByScore, rankByPriority, rankByDependents, rankByLoad,
		keepSuccessor, takePreferred, // which one is taken instead of the best
	}
)

// Plan places the services one after the other, and returns their placements in the same
// order. Each service sees the load of those before it. nodes must be sorted by ID.
// Plan changes none of its arguments.
func Plan(nodes []Node, services []Service, running Running) []Placement {
	p := newPlanner(nodes, running)
	if len(services) > 1 {
		p.domainScores = map[domainKey][]int32{}
	}
	placements := make([]Placement, len(services))
	for i := range services {
		p.earlier = placements[:i]
		p.place(&services[i], &placements[i])
	}
	return placements
}

// Place is Plan for a single service.
func Place(nodes []Node, service Service, running Running) Placement {
	return Plan(nodes, []Service{service}, running)[0]
}

// Verdict returns Fits if the node can be asked to start services, or why it cannot.
func (n Node) Verdict() Verdict {
	for _, rule := range nodeRules {
		verdict := rule(n)
		if verdict != Fits {
			return verdict
		}
	}
	return Fits
}

// planner holds what the services of one Plan share. Its slices have an element for each node.
type planner struct {
	nodes []Node
	// candidates have the verdicts of nodeRules, which are the same for every service.
	candidates []Candidate
	// loads include the services that were placed so far.
	loads []Load
	// domainScores remembers the scores of the nodes, since many services share a domain. It is nil for a single one.
	domainScores map[domainKey][]int32
	// ratings are those of the service that is being placed. They are empty if it has none.
	ratings []Rating
	// earlier are the placements so far, and taken is the capacity that they need.
	earlier []Placement
	taken   map[share]int64
}

func newPlanner(nodes []Node, running Running) *planner {
	p := &planner{nodes: nodes, candidates: make([]Candidate, len(nodes)), loads: make([]Load, len(nodes))}
	for i, n := range nodes {
		p.candidates[i] = Candidate{Node: n.ID, Verdict: n.Verdict()}
		p.loads[i] = running[n.ID]
	}
	return p
}

// place applies all rules to a service, and counts it on the node that gets it.
func (p *planner) place(s *Service, out *Placement) {
	out.Service = s.Name
	out.Candidates = slices.Clone(p.candidates)
	p.addLoad(s.Owner, s.load().negated()) // a service is not in its own way
	for _, rule := range serviceRules {
		rule(p, s, out)
	}
	if out.Node == 0 { // No node was found, so the service keeps counting where it is. addLoad ignores node 0.
		p.addLoad(s.Owner, s.load())
		return
	}
	p.addLoad(out.Node, s.load())
	p.reserve(s, out.Node)
}

// indexOf returns the position of a node, or -1.
func indexOf(nodes []Node, id cluster.NodeID) int {
	for i := range nodes {
		if nodes[i].ID == id {
			return i
		}
	}
	return -1
}
