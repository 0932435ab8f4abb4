package state

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// This file puts the state's questions to package scheduler, which has all the rules.

// schedulerNode describes a node to the scheduler.
func (s *State) schedulerNode(n *Node) scheduler.Node {
	return scheduler.Node{
		ID: n.ID, Member: n.Member, Joined: n.Joined, Quorate: n.Quorate, Leaving: n.Leaving, Standby: n.Standby,
		UpToDate: !s.viewPending && n.ConfigVersion == s.Policy.Version && n.ConfigSum == s.Policy.Sum,
	}
}

// schedulerNodes describes all nodes to the scheduler.
func (s *State) schedulerNodes() []scheduler.Node {
	nodes := make([]scheduler.Node, len(s.Nodes))
	for i, n := range s.Nodes {
		nodes[i] = s.schedulerNode(n)
	}
	return nodes
}

// schedulerNodesWithout describes the nodes as they would be after the loss of one.
func (s *State) schedulerNodesWithout(lost cluster.NodeID) []scheduler.Node {
	return slices.DeleteFunc(s.schedulerNodes(), func(n scheduler.Node) bool { return n.ID == lost })
}

// configured describes a service by its configuration and its barred and unready nodes, as one that runs nowhere.
// It leaves the dependency out: that says when a service may start, not where.
func (s *State) configured(r *Record, o outlook) scheduler.Service {
	p := s.PolicyOf(r)
	service := scheduler.Service{Name: r.Name, Exclusive: p.Exclusive, Barred: s.barredNodes(r)}
	service.ByPriority, service.Unready = s.Version >= RolesVersion, s.unreadyNodes(r)
	if s.relations.inUse {
		service.Copy, service.Only, service.Uses, service.Standing = p.CopyOf != "", p.CopyOn, p.Uses, s.standing(r, o)
	}
	if p.Domain != "" {
		service.Domain = s.Policy.Domain(p.Domain)
	}
	return service
}

// schedulerService describes a service as it is now.
func (s *State) schedulerService(r *Record) scheduler.Service {
	service := s.configured(r, outlook{switchover: true})
	service.Owner, service.Tried = r.Owner, r.Tried
	return service
}

// running returns the load of each node. The caller must not change it. The services are
// counted once, and update keeps the numbers current, so no question looks at all services.
func (s *State) running() scheduler.Running {
	if s.loads == nil {
		s.loads = scheduler.Running{}
		for _, r := range s.OrderedRecords() {
			s.moveLoad(r, 0)
		}
	}
	return s.loads
}

// moveLoad counts a service on its owner instead of on the former one. Either may be 0.
func (s *State) moveLoad(r *Record, former cluster.NodeID) {
	if s.loads == nil || r.Owner == former || s.PolicyOf(r).CopyOf != "" {
		return
	}
	exclusive := s.PolicyOf(r).Exclusive
	if former != 0 {
		s.loads.Remove(scheduler.Service{Owner: former, Exclusive: exclusive})
	}
	if r.Owner != 0 {
		s.loads.Add(scheduler.Service{Owner: r.Owner, Exclusive: exclusive})
	}
}

// usable reports whether a node may be given something to start. n may be nil.
func (s *State) usable(n *Node) bool {
	return n != nil && s.schedulerNode(n).Verdict() == scheduler.Fits
}

// Place returns where a service would start now. preferred is the node that a request names, or 0.
func (s *State) Place(r *Record, preferred cluster.NodeID) scheduler.Placement {
	service := s.schedulerService(r)
	service.Preferred = preferred
	return scheduler.Place(s.schedulerNodes(), service, s.running())
}

// placeAfterStop returns the node that would start a service after its owner has stopped
// it, or 0. That is neither the owner nor one of tried.
func (s *State) placeAfterStop(r *Record, tried []cluster.NodeID, preferred cluster.NodeID, o outlook) cluster.NodeID {
	service := s.configured(r, o)
	service.Tried, service.Preferred = append(slices.Clone(tried), r.Owner), preferred
	return scheduler.Place(s.schedulerNodes(), service, s.running()).Node
}

// planStarts places those of the services that are ready to start, in their order.
func (s *State) planStarts(records []*Record) map[*Record]scheduler.Placement {
	var ready []*Record
	var services []scheduler.Service
	for _, r := range records {
		if s.startObstacle(r) == noObstacle {
			ready, services = append(ready, r), append(services, s.schedulerService(r))
		}
	}
	plan := make(map[*Record]scheduler.Placement, len(ready))
	for i, placement := range scheduler.Plan(s.schedulerNodes(), services, s.running()) {
		plan[ready[i]] = placement
	}
	return plan
}

// PlanHeirs returns, by name, the node that would get each of the services if their owner
// failed. It is 0 for a service that no other node may run.
func (s *State) PlanHeirs(owner cluster.NodeID, records []*Record) map[string]cluster.NodeID {
	services := make([]scheduler.Service, len(records))
	for i, r := range records {
		services[i] = s.configured(r, outlook{lost: owner, asHeir: true})
		services[i].Heir = r.Heir
	}
	heirs := make(map[string]cluster.NodeID, len(records))
	for _, placement := range scheduler.Plan(s.schedulerNodesWithout(owner), services, s.running()) {
		heirs[placement.Service] = placement.Node
	}
	return heirs
}

// refusal returns why a node must not be given a service, or scheduler.Fits.
func (s *State) refusal(r *Record, id cluster.NodeID) scheduler.Verdict {
	placement := s.Place(r, 0)
	return placement.Refusal(id)
}

// mayRestartOn reports whether a service may start again on the node where it ran last.
func (s *State) mayRestartOn(r *Record, id cluster.NodeID) bool {
	return scheduler.MayRestartOn(s.schedulerNodes(), s.schedulerService(r), s.running(), id)
}

// shouldFailBack reports whether a service that works should move to a node that its
// failover domain prefers.
func (s *State) shouldFailBack(r *Record, id cluster.NodeID) bool {
	return r.State == api.ServiceStarted && !s.OwnerLost(r) && s.usable(s.Node(id)) &&
		scheduler.ShouldFailBack(s.schedulerNodes(), s.schedulerService(r), s.running(), id)
}

// MayTakeOver reports whether an heir may start a service now. takingOver tells which other
// services it has begun to take over: the state does not know of those yet. heir may be nil.
func (s *State) MayTakeOver(r *Record, heir *Node, takingOver func(service string) bool) bool {
	if heir == nil {
		return false
	}
	running := scheduler.Running{heir.ID: s.running()[heir.ID]}
	if s.Policy.anyExclusive() { // otherwise the load refuses nobody, and this look at all services is saved
		for _, o := range s.OrderedRecords() {
			if takingOver(o.Name) {
				running.Add(scheduler.Service{Owner: heir.ID, Exclusive: s.PolicyOf(o).Exclusive})
			}
		}
	}
	service := s.configured(r, outlook{lost: r.Owner, asHeir: true})
	return scheduler.Place([]scheduler.Node{s.schedulerNode(heir)}, service, running).Node != 0
}

func (p *Policy) anyExclusive() bool {
	for i := range p.Services {
		if p.Services[i].Exclusive > 0 {
			return true
		}
	}
	return false
}

// Dependency returns the worst state of the services that r depends on, and the first that has it.
func (s *State) Dependency(r *Record) (worst scheduler.Dependency, name string) {
	for _, x := range s.PolicyOf(r).Depend {
		switch d := s.Records[x]; {
		case d == nil:
			continue
		case d.State != api.ServiceStarted:
			return scheduler.DependencyDown, x
		case s.OwnerLost(d) && name == "":
			worst, name = scheduler.DependencyUnknown, x
		}
	}
	return worst, name
}

func (s *State) dependency(r *Record) scheduler.Dependency {
	worst, _ := s.Dependency(r)
	return worst
}

// DependencyMet reports whether the dependency of a service lets it start.
func (s *State) DependencyMet(r *Record) bool { return s.dependency(r).AllowsStart() }

// WaitForPlace says why no node may run a service. Of the nodes that the failover domain
// allows, it names the one that is the easiest to make fit.
func (s *State) WaitForPlace(r *Record, all []scheduler.Candidate) api.Wait {
	w, verdicts := api.Wait{For: api.WaitForDomain}, []string{}
	domain, p := s.configured(r, outlook{}).Domain, s.PolicyOf(r)
	if p.CopyOn != 0 {
		all = slices.DeleteFunc(slices.Clone(all), func(c scheduler.Candidate) bool { return c.Node != p.CopyOn })
	}
	if s.lacksEligible(r, all) {
		return s.waitForEligible(r)
	}
	for _, c := range all {
		if !domain.Allows(c.Node) {
			continue
		}
		name, condition := s.NodeName(c.Node), s.conditionOf(r.Name, c)
		verdicts = append(verdicts, strings.TrimSpace(name+": "+c.Verdict.String()+" "+condition))
		if w.For == api.WaitForStandby {
			continue // nothing is easier to end
		}
		switch {
		case c.Verdict == scheduler.OnStandby:
			w.For, w.On = api.WaitForStandby, name
		case c.Verdict == scheduler.OtherConfig:
			w.For, w.On = api.WaitForConfig, name
		case c.Verdict == scheduler.FencedTwice:
			w.For, w.On = api.WaitForRetry, ""
		case c.Occupied():
			w.For, w.On = api.WaitForExclusive, name
		case s.relations.copies[condition] != nil:
			w.For, w.On = api.WaitForCopy, name
		case condition != "":
			w.For, w.On = api.WaitForCondition, condition
		case c.Verdict == scheduler.NoRoom:
			w.For, w.On = api.WaitForCapacity, ""
		case w.For == api.WaitForDomain && w.On == "":
			w.On = name
		}
	}
	if len(verdicts) < len(all) {
		verdicts = append(verdicts, "the others: "+scheduler.NotInDomain.String())
	}
	w.Text = "no node may run it (" + strings.Join(verdicts, "; ") + ")"
	return w
}

// StrandedByLossOf says which service would stay down if a node failed now and was fenced, or returns "".
func (s *State) StrandedByLossOf(lost *Node) string {
	for _, n := range s.Nodes {
		if n != lost && n.Alive() && n.Leaving {
			return n.Name + " is shutting down" // and its votes may go with it
		}
	}
	if s.running()[lost.ID].Services == 0 {
		return ""
	}
	unknown := s.UnknownNodes()
	if len(unknown) > 0 {
		return "its services would wait for " + s.NodeNames(unknown)
	}
	records, placements := s.planLoss(lost.ID)
	for i, r := range records {
		if r.Owner != lost.ID {
			continue
		}
		switch {
		case s.Unmanaged(r):
			return r.Name + " is frozen"
		case placements[i].DependencyMissing:
			return r.Name + " " + s.MissingDependency(r)
		case placements[i].Node == 0:
			return "no other node may run " + r.Name
		}
		if doubt := s.Node(placements[i].Node).doubtAbout(r); doubt != "" {
			return doubt
		}
	}
	return ""
}

// planLoss places the services of a node as if it were lost. The stopped services are among
// them: they would start too, and may take the place of an exclusive one.
func (s *State) planLoss(lost cluster.NodeID) (records []*Record, placements []scheduler.Placement) {
	var services []scheduler.Service
	for _, r := range s.OrderedRecords() {
		if s.PolicyOf(r).CopyOf != "" {
			continue
		}
		owned := r.Owner == lost && !r.Removed
		stopped := r.Owner == 0 && r.State == api.ServiceStopped && !s.Unmanaged(r)
		if !owned && !stopped {
			continue
		}
		service := s.configured(r, outlook{lost: lost})
		service.Heir = r.Heir
		if owned {
			service.Dependency = s.dependency(r)
		}
		records, services = append(records, r), append(services, service)
	}
	return records, scheduler.Plan(s.schedulerNodesWithout(lost), services, s.running())
}
