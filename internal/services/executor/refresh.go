package executor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// This file finds out what runs on this node, whoever has started it. An adoption does that before the join, and a
// refresh whenever the state asks for it; see state/refresh.go.

const (
	// RefreshLimit is how long a node may probe for a service, unless the timeouts of its checks add up to more. It
	// then answers that it does not know. Ours: more than the 20 s that OCF agents commonly advise for a check.
	RefreshLimit = 30 * time.Second
	// refreshWindow is how many services a node probes for at a time. Ours: half of the agents that the daemon runs at
	// a time, so that the others are still checked.
	refreshWindow = 32
)

// findings are the results of probes. A resource without one was not checked.
type findings map[*resource.Node]AgentEnded

// inventory sorts the resources of a service by what their probes have found.
type inventory struct {
	running, stopped []*resource.Node
	// unclear are those whose checks have failed or have found nothing out.
	unclear []*resource.Node
}

// search is this node's work for one round of a refresh.
type search struct {
	epoch   uint64 // of the record
	found   findings
	errands []*errand // those that have not ended
	until   time.Time
	seen    state.Sighting // the answer, once it has been given
}

// resourcesOf returns the resources of a service, without the service itself.
func resourcesOf(l *localService) (all []*resource.Node) {
	if l.tree != nil {
		l.tree.All(func(n *resource.Node) {
			if n.Resource.Rule.Type != "service" {
				all = append(all, n)
			}
		})
	}
	return all
}

// probe checks a resource of which nobody knows whether it runs.
func (e *errand) probe(n *resource.Node) AgentEnded {
	call, has := n.CallFor("status")
	if !has {
		return failure("its agent has no check")
	}
	call.Probe, call.Copy = true, e.core.describeCopy(e.copy)
	if call.Copy != nil {
		call.Copy.Probe = true
	}
	return e.run(call)
}

// foundOf returns the result of the check of a resource. A <promote> runs if the local copy is promoted.
func (c *Core) foundOf(found findings, n *resource.Node) AgentEnded {
	if n.Promotes() == "" {
		end, checked := found[n]
		end.Unknown = end.Unknown || !checked
		return end
	}
	var all []*resource.Node
	if l := c.copyOf(n.Promotes()); l != nil {
		all = l.tree.Promotables()
	}
	promoted := 0
	for _, x := range all {
		switch end := c.foundOf(found, x); {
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
		return AgentEnded{}
	}
	return failure("only a part of the copy is promoted")
}

// takeInventory sorts some resources.
func (c *Core) takeInventory(found findings, all []*resource.Node) (x inventory) {
	for _, n := range all {
		switch end := c.foundOf(found, n); {
		case !end.Unknown && (end.Exit == 0 || end.Exit == resource.ExitPromoted):
			x.running = append(x.running, n)
		case !end.Unknown && (end.Exit == resource.ExitNotRunning || end.Exit == resource.ExitNotInstalled):
			x.stopped = append(x.stopped, n)
		default:
			x.unclear = append(x.unclear, n)
		}
	}
	return x
}

// describeFailure says how the probe of a resource has failed.
func (c *Core) describeFailure(found findings, n *resource.Node) string {
	end := c.foundOf(found, n)
	return fmt.Sprintf("the check of %s has failed (%s)", n.ID(),
		cmp.Or(state.OneLine(end.Reason), fmt.Sprint("status ", end.Exit)))
}

// takeOver counts a service that somebody else has started as started here.
func (l *localService) takeOver() {
	l.possiblyRunning, l.started, l.checkNow = true, true, true
	l.tree.All(func(n *resource.Node) { n.State = resource.Started; n.Recheck() })
	l.tree.Adopt()
}

// runRefresh takes the next step toward the answer that a refresh waits for.
func (c *Core) runRefresh(l *localService, r *state.Record) {
	switch s := l.search; {
	case l.report.Kind != state.NoReport:
		return
	case r.Refresh.Phase == state.RefreshClearing && l.probeEpoch != r.Epoch:
		l.probeEpoch = r.Epoch
		c.log(platform.LevelNotice, l.name, "Stopping what was found of service %s", l.name)
		c.begin(l, resource.Stop, forStray, state.NoTask, "")
	case l.probeEpoch != r.Epoch:
		c.beginProbing(l, r)
	case s == nil || s.epoch != r.Epoch:
		return
	case len(s.errands) == 0 || c.reached(s.until):
		c.endProbing(l)
		s.seen = c.sighting(l, s.found)
		c.reportSighting(l, s.seen)
	default:
		c.agenda.dueBy(s.until)
	}
}

// beginProbing has all resources of a service checked. Those below a <promote> are checked as errands of their copy.
func (c *Core) beginProbing(l *localService, r *state.Record) {
	if len(c.agenda.searching) >= refreshWindow {
		return
	}
	s := &search{epoch: r.Epoch, found: findings{}}
	l.search, l.probeEpoch, c.agenda.searching = s, r.Epoch, append(c.agenda.searching, l)
	var timeouts time.Duration
	probe := func(holder *localService, all []*resource.Node) {
		for _, n := range all {
			call, _ := n.CallFor("status")
			timeouts += call.Timeout
		}
		e := &errand{copy: holder, may: c.MayAct}
		s.errands = append(s.errands, e)
		c.addErrand(e, func(e *errand) {
			e.probeAll(all, s.found)
			s.errands, c.agenda.touched = remove(s.errands, e), append(c.agenda.touched, l)
		})
	}
	for _, n := range checkedResources(l) {
		if holder := c.copyOf(n.Promotes()); n.Promotes() != "" && holder != nil {
			probe(holder, holder.tree.Promotables())
		}
	}
	probe(l, slices.DeleteFunc(checkedResources(l), func(n *resource.Node) bool { return n.Promotes() != "" }))
	s.until = c.now.Add(max(RefreshLimit, timeouts))
	c.agenda.touched = append(c.agenda.touched, l)
}

// checkedResources returns the resources whose probes tell whether a service runs. A non-critical one that was left
// stopped does not.
func checkedResources(l *localService) []*resource.Node {
	return slices.DeleteFunc(resourcesOf(l), func(n *resource.Node) bool {
		_, has := n.CallFor("status")
		return !has && n.Promotes() == "" || n.State == resource.Disabled && l.started
	})
}

// probeAll checks some resources, each until it has found something out or the errand is canceled.
func (e *errand) probeAll(all []*resource.Node, found findings) {
	c, l := e.core, e.copy
	for _, n := range all {
		end := e.probe(n)
		for end.Unknown && !e.canceled {
			at := c.now.Add(repeatPause)
			e.await(func() bool { return c.reached(at) })
			end = e.probe(n)
		}
		if e.canceled {
			return
		}
		found[n] = end
	}
	promotables := slices.DeleteFunc(slices.Clone(all), func(n *resource.Node) bool {
		return !slices.Contains(l.tree.Promotables(), n)
	})
	if len(promotables) == 0 || len(c.st.Promoters(l.family)) == 0 {
		return
	}
	x := c.takeInventory(found, promotables)
	promoted := slices.ContainsFunc(promotables, func(n *resource.Node) bool {
		return found[n].Exit == resource.ExitPromoted || found[n].Exit == resource.ExitFailedPromoted
	})
	promoted = promoted || l.promoted && len(x.unclear) > 0
	if promoted != l.promoted {
		l.promoted, l.mirror, l.rollback = promoted, mirror{}, nil
	}
}

// endProbing breaks off the probes for a service, and lets those for another one begin.
func (c *Core) endProbing(l *localService) {
	if slices.Contains(c.agenda.searching, l) {
		c.cancelErrands(func(e *errand) bool { return slices.Contains(l.search.errands, e) })
		c.agenda.all = c.agenda.all || len(c.agenda.searching) >= refreshWindow
		c.agenda.searching = remove(c.agenda.searching, l)
	}
}

// dropOldSearches ends the probes that the state no longer waits for.
func (c *Core) dropOldSearches() {
	for _, l := range slices.Clone(c.agenda.searching) {
		r := c.st.Records[l.name]
		if r == nil || r.Epoch != l.probeEpoch || !slices.Contains(r.PendingProbes, c.self.Node) {
			c.endProbing(l)
		}
	}
}

// sighting sums up the probes for a service.
func (c *Core) sighting(l *localService, found findings) state.Sighting {
	all := checkedResources(l)
	x := c.takeInventory(found, all)
	if i := slices.IndexFunc(x.unclear, func(n *resource.Node) bool { return c.foundOf(found, n).Unknown }); i >= 0 {
		c.log(platform.LevelErr, l.name, "Cannot find out whether %s of %s runs here: its check does not answer",
			x.unclear[i].ID(), l.name)
		return state.SeenUnknown
	}
	if !l.possiblyRunning {
		// Another service may have started a resource that they share. And only OCF agents tell "failed" from "not
		// running": an init script has no status for the difference that all of them keep to.
		x.running = slices.DeleteFunc(x.running, func(n *resource.Node) bool { return n.Resource.Refs > 1 })
		x.unclear = slices.DeleteFunc(x.unclear, func(n *resource.Node) bool {
			lenient := n.Resource.Rule.Type != "ocf" && n.Promotes() == "" && l.family == ""
			if lenient {
				x.stopped = append(x.stopped, n)
			}
			return lenient
		})
	}
	promotes := func(n *resource.Node) bool { return n.Promotes() != "" }
	missing := slices.Concat(x.stopped, x.unclear)
	switch {
	case len(missing) == 0 && (len(x.running) > 0 || l.started):
		return state.SeenWhole
	case slices.ContainsFunc(x.running, promotes) && !slices.ContainsFunc(missing, promotes):
		return state.SeenPromoted
	case len(x.running) > 0 || slices.ContainsFunc(x.unclear, promotes):
		return state.SeenPart
	case len(x.unclear) > 0:
		return state.SeenFault
	}
	return state.SeenNothing
}

func (c *Core) reportSighting(l *localService, seen state.Sighting) {
	c.queueReport(l, state.ReportProbed, l.probeEpoch, false, int(seen))
	c.agenda.touched = append(c.agenda.touched, l)
}

// strayStopped reports the end of the stop of a service that should not run here. As at the start of rgmanager, a
// failure counts only if something may be running.
func (c *Core) strayStopped(j *job, ok bool) {
	l := j.service
	l.stopFailed = false // the state keeps the service unmanaged instead
	if ok || !l.possiblyRunning && l.search != nil && l.search.seen == state.SeenFault {
		c.reportSighting(l, state.SeenStopped)
		return
	}
	c.log(platform.LevelErr, l.name, "What was found of service %s could not be stopped: %s", l.name, j.reason)
	c.reportSighting(l, state.SeenUnstoppable)
}

// takeRefreshed brings what this node knows of a service in line with its corrected record.
func (c *Core) takeRefreshed(r *state.Record) {
	l := c.locals[r.Name]
	if l == nil || l.search == nil || l.tree == nil {
		return
	}
	c.endProbing(l)
	switch seen := l.search.seen; {
	case c.owns(r) && !l.started && seen == state.SeenWhole && r.Task != state.TaskStart:
		l.takeOver()
	case c.owns(r):
		l.tree.All(func(n *resource.Node) {
			if n.State == resource.Failed { // the next check says whether it still needs a repair
				n.NeedStop, n.NeedStart, n.Quiesce = false, false, false
			}
			n.Recheck()
		})
		l.checkNow = true
	case l.possiblyRunning && seen == state.SeenNothing:
		l.possiblyRunning, l.started = false, false
		l.tree.Release()
	}
	l.search = nil
	c.save()
}

// Refreshing reports whether the nodes are asked about a service, or for "" about any.
func (c *Core) Refreshing(service string) bool {
	return slices.ContainsFunc(c.st.OrderedRecords(), func(r *state.Record) bool {
		return r.Refresh.Asking() && !c.st.OwnerLost(r) && (service == "" || r.Name == service)
	})
}
