package state

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
	"github.com/haobox/haobox/platform"
)

// Guests can be moved without rgmanager being asked. Before one is started,
// and before one that failed a check is given up, all other members probe
// whether it runs there: it is adopted where it is (rgmanager 3.2 asks them one
// by one). The state of the service stays what it was meanwhile, and its task
// is TaskProbe.

// nodesToProbe returns the working members but one if the service is a virtual machine, and otherwise nil.
func (lc *lifecycle) nodesToProbe(r *Record, but cluster.NodeID) (out []cluster.NodeID) {
	if !lc.PolicyOf(r).Migratory {
		return nil
	}
	for _, n := range lc.Nodes {
		if n.Alive() && n.Quorate && n.ID != but {
			out = append(out, n.ID)
		}
	}
	return out
}

// beginProbes asks the members whether they run a virtual machine, and reports whether there is anybody to wait for.
// target is the node that starts it if none does, or 0 if it has failed on its owner.
func (lc *lifecycle) beginProbes(r *Record, target cluster.NodeID) bool {
	but := target
	if but == 0 {
		but = r.Owner
	}
	who := lc.nodesToProbe(r, but)
	var unfenced []cluster.NodeID
	if target == 0 && lc.PolicyOf(r).Migratory {
		// What is missed here may be where nobody can look now: dropLostProbes waits
		// for these.
		unfenced = lc.unfencedNodes()
	}
	if r.Probed || len(who)+len(unfenced) == 0 {
		r.Probed = false
		return false
	}
	if len(unfenced) > 0 {
		lc.log(r.Owner, platform.LevelNotice, r, "Service %s waits until %s is known to be off, where it may run",
			r.Name, lc.NodeNames(unfenced))
		lc.addDecision(Decision{
			Service: r.Name, From: r.State, To: r.State,
			Why: "it may run on " + lc.NodeNames(unfenced) + ", and waits until that is known to be off",
		})
	}
	lc.update(r, func() { r.PendingProbes, r.StartAfterProbes = append(who, unfenced...), target })
	slices.Sort(r.PendingProbes)
	lc.assignTask(r, TaskProbe)
	return true
}

// applyProbed takes the result of a probe.
func (s *State) applyProbed(m ReportMsg) {
	r, n := s.Records[m.Service], s.Node(s.from.Node)
	if r == nil || r.Task != TaskProbe || r.Epoch != m.Epoch || !slices.Contains(r.PendingProbes, s.from.Node) ||
		!n.Alive() ||
		n.Instance != s.from.Instance {
		return
	}
	r.PendingProbes = slices.DeleteFunc(r.PendingProbes, func(id cluster.NodeID) bool { return id == n.ID })
	switch {
	case r.Refresh.Asking():
		s.refresher.takeProbeResult(r, n.ID, m.Code)
	case m.OK:
		s.cause = r.Name + " was looked for"
		s.lifecycle.endProbes(r)
		s.lifecycle.adopt(r, n)
		s.lifecycle.startDependents(r)
	default:
		s.lifecycle.continueAfterProbes(r)
	}
}

// adopt makes the node on which a probe has found a service its owner.
func (lc *lifecycle) adopt(r *Record, n *Node) {
	was := r.State
	lc.log(n.ID, platform.LevelNotice, r, "Service %s is found running on member %d", r.Name, n.ID)
	lc.update(r, func() { r.setOwner(n.ID, api.ServiceStarted) })
	lc.startCount++
	r.OwnerInstance, r.LocationKnown, r.RetryAt, r.StopFailedOn, r.StartSerial = n.Instance, true, 0, 0, lc.startCount
	lc.addDecision(Decision{
		Service: r.Name, From: was, To: api.ServiceStarted, Node: n.ID,
		Why: "it runs there already, though rgmanager did not start it",
	})
	lc.replyToRequester(r, api.ResultOK)
	r.resetAttempt()
}

// continueAfterProbes starts or recovers a virtual machine once all probes have failed to find it.
func (lc *lifecycle) continueAfterProbes(r *Record) {
	if len(r.PendingProbes) > 0 {
		return
	}
	target := r.StartAfterProbes
	lc.cause = r.TaskCause
	lc.endProbes(r)
	r.Probed = true
	defer func() { r.Probed = r.Probed && r.State == api.ServiceRecoverable }()
	if target == 0 && lc.OwnerLost(r) {
		return
	}
	switch {
	case target == 0:
		// What follows its stop need not look again.
		lc.failures.countFailedCheck(r, r.Name, wholeService)
		lc.stop(r, AfterStopRecover, api.ServiceRecoverable)
	case r.Removed:
		lc.dropRecord(r)
	case lc.Locked, lc.Unmanaged(r):
		lc.giveUpStart(r, api.ResultAgain, "services are locked", nil)
	case !r.LocationKnown && len(lc.UnknownNodes()) > 0:
		lc.giveUpStart(r, api.ResultFencePending,
			"it is not known whether it runs on "+lc.NodeNames(lc.UnknownNodes()),
			nil)
	case !lc.constraints.DependencyMet(r):
		lc.giveUpStart(r, api.ResultDepend, lc.constraints.MissingDependency(r), nil)
	case lc.placer.refusal(r, target) == scheduler.Fits:
		lc.startOn(r, target, "no other member runs it")
	default:
		r.Probed = false // the target was not asked, and the guest may have migrated there
		lc.startOnNextNode(r)
	}
}

// endProbes ends a TaskProbe. A refresh that is broken off begins again.
func (lc *lifecycle) endProbes(r *Record) {
	lc.update(r, func() { r.Task, r.PendingProbes, r.StartAfterProbes = NoTask, nil, 0 })
	if r.Refresh.Asking() {
		r.Refresh.Phase = RefreshDue
	}
}

// dropLostProbes stops waiting for the probes of nodes that have gone. One that has failed may run the virtual machine
// until it is known to be off or joins again. For one that has left in order, or whose rgmanager has ended, the answer
// is no.
func (lc *lifecycle) dropLostProbes() {
	for _, r := range lc.OrderedRecords() {
		if r.Task != TaskProbe || r.Refresh.Asking() {
			continue
		}
		before := len(r.PendingProbes)
		r.PendingProbes = slices.DeleteFunc(r.PendingProbes, func(id cluster.NodeID) bool {
			n := lc.Node(id)
			return n == nil || !n.Member && (n.Safe || n.GoneReason != cluster.Failed)
		})
		if len(r.PendingProbes) < before && !lc.OwnerLost(r) {
			lc.continueAfterProbes(r)
		}
	}
}
