package scheduler

import "github.com/haobox/haobox/internal/cluster"

// Load counts the services that a node owns.
type Load struct {
	// Services counts all of them.
	Services int
	// Exclusive counts those that are exclusive.
	Exclusive int
}

// Running holds the load of each node. A node without an entry runs nothing.
type Running map[cluster.NodeID]Load

// Add counts a service on its owner.
func (r Running) Add(s Service) { r[s.Owner] = r[s.Owner].plus(s.load()) }

// Remove undoes Add.
func (r Running) Remove(s Service) { r[s.Owner] = r[s.Owner].plus(s.load().negated()) }

// load is what the service adds to its node. An instance of a clone adds nothing. Service.Exclusive is a priority, and
// any value but 0 counts as one exclusive service.
func (s *Service) load() Load {
	if s.IsInstance {
		return Load{}
	}
	return Load{Services: 1, Exclusive: min(s.Exclusive, 1)}
}

func (l Load) plus(o Load) Load { return Load{l.Services + o.Services, l.Exclusive + o.Exclusive} }

func (l Load) negated() Load { return Load{-l.Services, -l.Exclusive} }

// addLoad changes the load of a node, if the plan has that node. id may be 0.
func (p *planner) addLoad(id cluster.NodeID, l Load) {
	if id == 0 {
		return
	}
	i := indexOf(p.nodes, id)
	if i >= 0 {
		p.loads[i] = p.loads[i].plus(l)
	}
}

// rankByLoad is the last rule that ranks. Of the candidates that the other rules have left, it chooses the one with
// the fewest services, and gives the rest the verdict BusierNode. The candidates are in the order of p.nodes and
// p.loads, which is by ID. So in a tie the highest ID wins, as in RHEL 6's rgmanager.
func rankByLoad(p *planner, _ *Service, out *Placement) {
	for i := range out.Candidates {
		out.Candidates[i].Running = int32(p.loads[i].Services)
	}
	var best *Candidate
	for _, c := range out.remaining() {
		c.Verdict = BusierNode
		if best == nil || c.Running <= best.Running {
			best = c
		}
	}
	if best != nil {
		best.Verdict, out.Node = Fits, best.Node
	}
}
