package executor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// This file finds out what is running on this node, whoever has started it. While a service is frozen or maintenance
// mode is on, people may start, stop and promote it by hand. Afterwards the state asks for a refresh:
//
//  1. Every node probes the resources of the service, which means that it runs their status checks.
//  2. Each node sums up its probes in one answer, such as "whole", "part" or "nothing".
//  3. The state corrects the record of the service. It may first ask nodes to stop leftover (stray) resources.
//
// The adoption of services from another cluster manager uses the same probes before this node joins.
//
// An instance is the copy of a clone on one node, and a resource <promote> makes the local instance the primary. A
// sequence is a coroutine that calls agents. It takes turns with the core, so nothing here needs a lock. The epoch of
// a record grows with each task, and so tells the rounds of a refresh apart.

const (
	// RefreshLimit is how long a node may probe for a service, unless the timeouts of its checks add up to more. It
	// then answers that it does not know. Ours: more than the 20 s that OCF agents commonly advise for a check.
	RefreshLimit = 30 * time.Second
	// refreshWindow is how many services a node probes for at a time. Ours: half of the agents that the daemon runs at
	// a time, so that the others are still checked.
	refreshWindow = 32
)

// probeResults are the results of probes. A resource without one was not checked.
type probeResults map[*resource.Node]AgentEnded

// inventory sorts the resources of a service by what their probes have found.
type inventory struct {
	running, stopped []*resource.Node
	// unclear are those whose checks have failed or have found nothing out.
	unclear []*resource.Node
}

// probeRound is this node's work for one round of a refresh.
type probeRound struct {
	epoch     uint64 // the epoch of the record for which the round was begun
	found     probeResults
	sequences []*sequence        // those that have not ended
	until     time.Time          // when the answer is given, even if probes are still running
	seen      record.ProbeResult // the answer, once it has been given
}

// resourcesOf returns the resources of a service, without the service itself.
func resourcesOf(l *localService) (all []*resource.Node) {
	if l.Tree() != nil {
		l.Tree().All(func(n *resource.Node) {
			if n.Resource.Rule.Type != "service" {
				all = append(all, n)
			}
		})
	}
	return all
}

// probe checks a resource of which nobody knows whether it runs.
func (seq *sequence) probe(n *resource.Node) AgentEnded {
	call, has := n.CallFor("status")
	if !has {
		return failure("its agent has no status check")
	}
	call.Probe, call.Instance = true, seq.owner.services.describeInstance(seq.instance)
	if call.Instance != nil {
		call.Instance.Probe = true
	}
	return seq.run(call)
}

// foundOf returns the result of the check of a resource, with Unknown set if it was not checked. A <promote> has no
// check of its own: it counts as running if all promotable resources of the local instance are promoted.
func (pb *prober) foundOf(found probeResults, n *resource.Node) AgentEnded {
	if n.Promotes() == "" {
		end, checked := found[n]
		end.Unknown = end.Unknown || !checked
		return end
	}
	var all []*resource.Node
	if l := pb.services.instanceOf(n.Promotes()); l != nil {
		all = l.Tree().Promotables()
	}
	promoted := 0
	for _, x := range all {
		switch end := pb.foundOf(found, x); {
		case end.Unknown || end.Exit == resource.ExitFailedPromoted:
			return end
		case end.Exit == resource.ExitPromoted:
			promoted++
		}
	}
	switch promoted {
	case 0:
		return AgentEnded{Exit: resource.ExitNotRunning}
	case len(all):
		return AgentEnded{} // Exit status 0 means that it is running.
	}
	return failure("the instance is only partly promoted")
}

// takeInventory sorts some resources.
func (pb *prober) takeInventory(found probeResults, all []*resource.Node) (x inventory) {
	for _, n := range all {
		switch end := pb.foundOf(found, n); {
		case end.Unknown:
			x.unclear = append(x.unclear, n)
		case end.Exit == 0 || end.Exit == resource.ExitPromoted:
			x.running = append(x.running, n)
		case end.Exit == resource.ExitNotRunning || end.Exit == resource.ExitNotInstalled:
			x.stopped = append(x.stopped, n)
		default:
			x.unclear = append(x.unclear, n)
		}
	}
	return x
}

// describeFailure says how the probe of a resource has failed.
func (pb *prober) describeFailure(found probeResults, n *resource.Node) string {
	end := pb.foundOf(found, n)
	return fmt.Sprintf("the check of %s has failed (%s)", n.ID(),
		cmp.Or(state.OneLine(end.Reason), fmt.Sprint("status ", end.Exit)))
}

// runRefresh takes the next step toward the answer that a refresh waits for.
func (pb *prober) runRefresh(l *localService, r *state.Record) {
	switch s := l.probeRound; {
	case l.HasReport(): // The cluster has yet to take the last report.
		return
	case r.Refresh.Phase == record.RefreshClearing && l.ProbeEpoch() != r.Epoch:
		// This is a new request to stop stray resources. BeginProbe only notes its epoch, so that it is done once.
		l.BeginProbe(r.Epoch)
		pb.log(platform.LevelNotice, l.Name(), "Stopping leftover resources of service %s", l.Name())
		pb.jobs.begin(l, resource.Stop, forStray, record.NoTask, "")
	case l.ProbeEpoch() != r.Epoch: // This is a new request to probe.
		pb.beginProbing(l, r)
	case s == nil || s.epoch != r.Epoch: // No probes belong to this epoch, as during a stop of stray resources.
		return
	case len(s.sequences) == 0 || pb.reached(s.until):
		pb.endProbing(l)
		s.seen = pb.probeResult(l, s.found)
		pb.reports.reportProbeResult(l, s.seen)
	default:
		pb.agenda.dueBy(s.until)
	}
}

// beginProbing has all resources of a service checked. Those below a <promote> are checked as sequences of their
// instance.
func (pb *prober) beginProbing(l *localService, r *state.Record) {
	if len(pb.refreshing) >= refreshWindow {
		return // endProbing has the service looked at again when there is room.
	}
	s := &probeRound{epoch: r.Epoch, found: probeResults{}}
	l.BeginProbe(r.Epoch)
	l.probeRound = s
	pb.refreshing = append(pb.refreshing, l)
	var timeouts time.Duration
	// probe starts a sequence that checks some resources of holder, which is l or an instance that l promotes.
	probe := func(holder *localService, all []*resource.Node) {
		for _, n := range all {
			call, _ := n.CallFor("status") // A resource without a check adds no time.
			timeouts += call.Timeout
		}
		seq := &sequence{instance: holder, may: pb.MayAct}
		s.sequences = append(s.sequences, seq)
		pb.sequences.add(seq, func(seq *sequence) {
			pb.probeAll(seq, all, s.found)
			s.sequences = remove(s.sequences, seq)
			pb.agenda.touch(l)
		})
	}
	for _, n := range checkedResources(l) {
		if holder := pb.services.instanceOf(n.Promotes()); n.Promotes() != "" && holder != nil {
			probe(holder, holder.Tree().Promotables())
		}
	}
	probe(l, slices.DeleteFunc(checkedResources(l), func(n *resource.Node) bool { return n.Promotes() != "" }))
	s.until = pb.now.Add(max(RefreshLimit, timeouts))
	pb.agenda.touch(l)
}

// checkedResources returns the resources whose probes tell whether a service runs. A non-critical one that was left
// stopped does not.
func checkedResources(l *localService) []*resource.Node {
	return slices.DeleteFunc(resourcesOf(l), func(n *resource.Node) bool {
		_, has := n.CallFor("status")
		uncheckable := !has && n.Promotes() == ""
		leftStopped := n.State == resource.Disabled && l.Started()
		return uncheckable || leftStopped
	})
}

// probeAll checks some resources, each until it has found something out or the sequence is canceled.
func (pb *prober) probeAll(seq *sequence, all []*resource.Node, found probeResults) {
	l := seq.instance
	for _, n := range all {
		end := seq.probe(n)
		for end.Unknown && !seq.canceled {
			at := pb.now.Add(repeatPause)
			seq.await(func() bool { return pb.reached(at) })
			end = seq.probe(n)
		}
		if seq.canceled {
			return
		}
		found[n] = end
	}
	pb.learnRole(l, all, found)
}

// learnRole records whether an instance is promoted, from the probes of its resources in all. An administrator may
// have changed its role by hand. It does nothing if no service promotes the instance.
func (pb *prober) learnRole(l *localService, all []*resource.Node, found probeResults) {
	promotables := slices.DeleteFunc(slices.Clone(all), func(n *resource.Node) bool {
		return !slices.Contains(l.Tree().Promotables(), n)
	})
	if len(promotables) == 0 || len(pb.st.Promoters(l.clone)) == 0 {
		return
	}
	x := pb.takeInventory(found, promotables)
	promoted := slices.ContainsFunc(promotables, func(n *resource.Node) bool {
		return found[n].Exit == resource.ExitPromoted || found[n].Exit == resource.ExitFailedPromoted
	})
	if l.Promoted() && len(x.unclear) > 0 { // Only clear answers show that it was demoted.
		promoted = true
	}
	if promoted != l.Promoted() {
		l.FoundRole(promoted)
		l.roleChangedByHand()
	}
}

// endProbing breaks off the probes for a service, and lets those for another one begin.
func (pb *prober) endProbing(l *localService) {
	if slices.Contains(pb.refreshing, l) {
		pb.sequences.cancel(func(seq *sequence) bool { return slices.Contains(l.probeRound.sequences, seq) })
		// If the window was full, any service may be waiting for it, so all of them are looked at.
		pb.agenda.all = pb.agenda.all || len(pb.refreshing) >= refreshWindow
		pb.refreshing = remove(pb.refreshing, l)
	}
}

// dropOldRounds ends the probes that the state no longer waits for.
func (pb *prober) dropOldRounds() {
	for _, l := range slices.Clone(pb.refreshing) {
		r := pb.st.Records[l.Name()]
		sameRound := r != nil && r.Epoch == l.ProbeEpoch()
		if !sameRound || !slices.Contains(r.PendingProbes, pb.self.Node) {
			pb.endProbing(l)
		}
	}
}

// probeResult sums up the probes of a service's resources in one answer.
func (pb *prober) probeResult(l *localService, found probeResults) record.ProbeResult {
	all := checkedResources(l)
	x := pb.takeInventory(found, all)
	if i := slices.IndexFunc(x.unclear, func(n *resource.Node) bool { return pb.foundOf(found, n).Unknown }); i >= 0 {
		pb.log(platform.LevelErr, l.Name(),
			"Cannot tell whether %s of %s is running here: its status check does not answer",
			x.unclear[i].ID(), l.Name())
		return record.SeenUnknown
	}
	if !l.PossiblyRunning() {
		x = x.withoutWeakSigns(l)
	}
	promotes := func(n *resource.Node) bool { return n.Promotes() != "" }
	missing := slices.Concat(x.stopped, x.unclear)
	anySign := len(x.running) > 0 || l.Started() // A service may have no resource with a check.
	switch {
	case len(missing) == 0 && anySign: // Everything runs.
		return record.SeenWhole
	case slices.ContainsFunc(x.running, promotes) && !slices.ContainsFunc(missing, promotes):
		// Something is missing, but each instance that the service promotes is promoted here.
		return record.SeenPromoted
	case len(x.running) > 0 || slices.ContainsFunc(x.unclear, promotes):
		// Something runs, or an instance may be partly promoted.
		return record.SeenPart
	case len(x.unclear) > 0: // Nothing is known to run, but a check has failed.
		return record.SeenFault
	}
	return record.SeenNothing
}

// withoutWeakSigns returns the inventory of a service that this node has not started, without the findings that do not
// show that somebody else has started it:
//
//   - A shared resource may be running for another service.
//   - Only OCF agents and instances tell "failed" from "not running". Init scripts have no common exit status for the
//     difference, so any other failed check counts as "not running".
func (x inventory) withoutWeakSigns(l *localService) inventory {
	out := inventory{stopped: slices.Clone(x.stopped)}
	for _, n := range x.running {
		if n.Resource.Refs <= 1 {
			out.running = append(out.running, n)
		}
	}
	for _, n := range x.unclear {
		tellsFailure := n.Resource.Rule.Type == "ocf" || n.Promotes() != "" || l.clone != ""
		if tellsFailure {
			out.unclear = append(out.unclear, n)
		} else {
			out.stopped = append(out.stopped, n)
		}
	}
	return out
}

// strayStopped reports the end of the stop of a service that should not run here. As at the start of rgmanager, a
// failure counts only if something may be running.
func (pb *prober) strayStopped(j *job, ok bool) {
	l := j.service
	l.EndStrayStop()
	onlyFaults := l.probeRound != nil && l.probeRound.seen == record.SeenFault
	nothingRuns := onlyFaults && !l.PossiblyRunning()
	if ok || nothingRuns {
		pb.reports.reportProbeResult(l, record.SeenStopped)
		return
	}
	pb.log(platform.LevelErr, l.Name(), "Leftover resources of service %s could not be stopped: %s",
		l.Name(), j.reason)
	pb.reports.reportProbeResult(l, record.SeenUnstoppable)
}

// takeRefreshed brings what this node knows of a service in line with its corrected record.
func (pb *prober) takeRefreshed(r *state.Record) {
	l := pb.services.locals[r.Name]
	if l == nil {
		return
	}
	if l.probeRound == nil || l.Tree() == nil {
		return
	}
	pb.endProbing(l)
	seen := l.probeRound.seen
	startedByHand := seen == record.SeenWhole && !l.Started()
	adopted := pb.owns(r) && r.Task != record.TaskStart
	switch {
	case adopted && startedByHand:
		l.FoundRunning()
	case pb.owns(r): // Somebody may have repaired resources by hand, so all are checked again.
		l.Tree().All(func(n *resource.Node) {
			if n.State == resource.Failed { // the next check says whether it still needs a repair
				n.NeedStop, n.NeedStart, n.Quiesce = false, false, false
			}
			n.Recheck()
		})
		l.RequestCheck()
	case l.PossiblyRunning() && seen == record.SeenNothing: // It was stopped by hand.
		l.FoundStopped()
	}
	l.probeRound = nil
	pb.services.save()
}
