package state

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// With hardrecovery, a node that cannot stop a service has itself fenced. With the recovery policy "fence", so has
// one where a check fails. It asks with its report, and the state agrees if another node can take over, or if
// another service waits for that stop. From then on
// it is a node that has failed: its services wait until it is off, or has joined again.

// fencingHelps reports whether the offer of an owner should be accepted. Only one is at a time, because the next node
// has counted on the vote of this one.
func (s *State) fencingHelps(r *Record, m ReportMsg) bool {
	failedStop := m.Kind == ReportDone && r.Task == TaskStop
	failedCheck := m.Kind == ReportCheckFailed && r.Task == NoTask && s.PolicyOf(r).FencesOnFailure(m.Recovery)
	if !failedStop && !failedCheck || r.retriesFailedStop || s.Unmanaged(r) || r.Finishing || s.Locked ||
		slices.ContainsFunc(s.Nodes, func(n *Node) bool { return n.Member && !n.Joined }) {
		return false
	}
	if s.runsElsewhere(r) {
		return true
	}
	if failedStop {
		return s.stopIsAwaited(r)
	}
	// The policy is about the node, and not only about this service.
	return slices.ContainsFunc(s.OrderedRecords(), func(o *Record) bool {
		return o.Owner == r.Owner && s.PolicyOf(o).CopyOf == "" && !s.Unmanaged(o) && s.runsElsewhere(o)
	})
}

// stopIsAwaited reports whether another service waits for the stop of r, or could not use its node without that stop.
func (s *State) stopIsAwaited(r *Record) bool {
	return slices.ContainsFunc(s.OrderedRecords(), func(o *Record) bool {
		wanted := o != r && o.State != api.ServiceDisabled && !o.Removed
		return wanted && (s.Blocker(o) == r || s.excludes(r, o) || s.excludes(o, r))
	})
}

// excludes reports whether r requires that other does not run on its node.
func (s *State) excludes(r, other *Record) bool {
	_, apart := s.PolicyOf(r).Required()
	return slices.Contains(apart, s.PolicyOf(other).Family())
}

// stuckBeside reports whether a service that must give way to r could not be stopped on a node.
func (s *State) stuckBeside(r *Record, id cluster.NodeID) bool {
	return slices.ContainsFunc(s.dependents(s.PolicyOf(r).Family()), func(o *Record) bool {
		return o.StopFailedOn == id && s.excludes(o, r)
	})
}

// cancelStartsBeside takes back the starts that wait on a node where r runs and will not give way: it could not be
// stopped there, or an heir has started it.
func (s *State) cancelStartsBeside(r *Record, id cluster.NodeID) {
	if !s.relations.inUse {
		return
	}
	for _, o := range s.OrderedRecords() {
		if o.Task == TaskStart && o.Owner == id && !s.OwnerLost(o) &&
			(s.excludes(o, r) || r.Owner == 0 && s.excludes(r, o)) {
			s.cause = r.Name + " is on " + s.NodeName(id)
			s.addDecision(Decision{
				Service: o.Name, From: o.State, To: api.ServiceRecoverable, Why: "the two must not run on one node",
			})
			s.leaveOwner(o)
		}
	}
}

// fenceOwner accepts the offer.
func (s *State) fenceOwner(r *Record) {
	n := s.Node(r.Owner)
	s.countFailure(r)
	s.noteFencing(r)
	n.Joined, s.out.SoleAffected, s.out.ToFence = false, nil, r
	if r.Task == NoTask {
		s.cause = "status check of " + r.Name + " failed" + s.agentReason
		s.log(0, platform.LevelCrit, r,
			"Service %s has failed on %s; that node is fenced, as its recovery policy says", r.Name, n.Name)
		s.addDecision(Decision{
			Service: r.Name, From: r.State, To: r.State, Why: "recovery policy fence: " + n.Name + " is fenced",
		})
		return
	}
	s.cause = "stop of " + r.Name + " failed" + s.agentReason
	s.log(0, platform.LevelCrit, r, "Service %s failed to stop on %s; that node is fenced, as hardrecovery says",
		r.Name, n.Name)
	s.addDecision(
		Decision{Service: r.Name, From: r.State, To: r.State, Why: "hardrecovery is set: " + n.Name + " is fenced"})
	s.replyToRequester(r, api.ResultFail)
}
