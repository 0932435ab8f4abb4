// This file uses these terms:
//
//   - A record is what the cluster has agreed on about a service. Its epoch grows with each task, such as a start.
//   - A part is one of the types that make up Core, such as jobRunner or worker.
//   - In a step, Core takes one event, and collects actions for the daemon in tb.out. The action Save writes to disk.
//   - A job is an operation on the tree of a service's resources that is under way on this node.
//   - The agenda lists the services that the present step has to look at.
//   - A successor is a node that was chosen in advance to take a service over.

package executor

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor/local"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// serviceTable holds what this node knows about the services on its own host, as opposed to what the cluster has
// agreed on.
//
//   - An entry stays, if only under another name, so other parts may keep pointers to it.
//   - A service is marked as possibly running before its first agent starts, and the Save that records the mark comes
//     before that agent among the actions. So the next process on this node knows of everything that this one may have
//     started.
type serviceTable struct {
	*node

	locals map[string]*localService
	sorted []*localService // This caches the result of all. It is nil when it has to be made again.

	saved   []api.SavedService // These are the services of the last Save.
	unsaved bool               // The present step may need a Save.
	saveAt  int                // This is the index of that Save among the actions.

	// instances are this node's instances, and dependents are the services that need others on this node. Both keep
	// those that have left the configuration.
	instances, dependents []*localService
	// formerHolders are the services that may still run a resource which the configuration has taken from them, by
	// the ID of the resource. Each list is in the order in which they lost it, which is the order of their turns.
	formerHolders map[string][]*localService
	// inOutage are the services that are waiting out a fault.
	inOutage []*localService
}

// localService is what this node knows about a service on its own host. The fields that several parts change are in
// local.Service and localInstance, and change only through the methods of those. Each other field belongs to the part
// that its comment names: all parts may read it, and only that one writes it.
type localService struct {
	local.Service
	localInstance // instance.go

	needs          []string    // serviceTable: the services that must run here as long as this one does
	fingerprint    uint64      // reconfigurer: that of its newest tree
	leftOutFor     string      // reportQueue: the agent's reason for a subtree that a start has left out
	hold           deadline    // reportQueue: from when on good checks prove that a start or a repair has held
	catchUp        deadline    // replicator: how long a stop waits for the next synchronous standby
	notified       notified    // notifier
	job            *job        // jobRunner: the operation under way, or nil
	justStarted    bool        // jobRunner: the last job has begun a grace period
	unchecked      unchecked   // jobRunner
	outage         outage      // jobRunner
	verdict        verdict     // worker: the last failure of the whole service
	outlastedIn    uint64      // worker: the epoch that began when the last outage ended
	repairedIn     uint64      // worker: the epoch that began with a repair, until that has held
	probeStartedAt time.Time   // prober: when the last probe for a virtual machine began
	probeRound     *probeRound // prober: the last probes for a refresh, or nil
	takeover       *takeover   // successors: the start that this node has made as a successor, or nil
	successorHint  deadline    // successors: when to log that a task still waits for one; zero once that is done
	joinProbe      joinProbe   // joiner
	handover       handover    // inspector
}

// deadline is a time that is set once for each epoch of a record.
type deadline struct {
	epoch uint64
	at    time.Time
}

// setOnce sets the time, unless that was done for this epoch, and returns the time that counts.
func (d *deadline) setOnce(epoch uint64, at time.Time) time.Time {
	if d.epoch != epoch {
		*d = deadline{epoch, at}
	}
	return d.at
}

// get returns what this node knows about a service, and adds an entry if there is none.
func (tb *serviceTable) get(name string) *localService {
	l := tb.locals[name]
	if l == nil {
		l = &localService{Service: local.New(name)}
		tb.locals[name] = l
		tb.sorted = nil
	}
	return l
}

// all returns all local services in the order of their names.
func (tb *serviceTable) all() []*localService {
	if tb.sorted == nil {
		tb.sorted = slices.SortedFunc(maps.Values(tb.locals), func(a, b *localService) int {
			return strings.Compare(a.Name(), b.Name())
		})
	}
	return tb.sorted
}

// isGuest reports whether the service is a virtual machine, which may come to this node without a start.
func (l *localService) isGuest() bool { return l.Tree() != nil && l.Tree().KeepOnAdd() }

// stepFor returns the agent call that the service's job is waiting for, or the first of several. It returns nil unless
// the job has one of the purposes. l may be nil.
func (l *localService) stepFor(purposes ...purpose) *resource.Step {
	if l == nil || !l.job.isFor(purposes...) {
		return nil
	}
	if len(l.job.runs) == 0 {
		return nil
	}
	return l.job.runs[0].step
}

// recordRemoved forgets what refers to the epochs of a record. If the service is added again, they begin at 0.
func (l *localService) recordRemoved() {
	l.ForgetTasks()
	l.handover, l.notified, l.catchUp = handover{}, notified{}, deadline{}
}

// save asks for a Save of the services that may be running here, ahead of the actions that follow. insertSave adds it.
func (tb *serviceTable) save() {
	if !tb.unsaved {
		tb.unsaved, tb.saveAt = true, len(tb.out)
	}
}

// insertSave adds one Save for all calls of save in a step, at the place of the first call. It records the condition
// at the end of the step. That is safe: a service that the step starts is already marked, and one that is no longer
// marked had stopped before the step began.
func (tb *serviceTable) insertSave() {
	if !tb.unsaved {
		return
	}
	tb.unsaved = false
	var kept []api.SavedService
	for _, l := range tb.all() {
		if l.PossiblyRunning() {
			changing := l.job.isFor(forUpdate) // A new configuration has some of its resources stopped.
			kept = append(kept, api.SavedService{
				Name: l.Name(), Started: l.Started() && !changing, Epoch: l.Epoch(), Fingerprint: l.fingerprint,
			})
		}
	}
	if !slices.Equal(kept, tb.saved) {
		tb.saved = kept
		tb.out = slices.Insert(tb.out, tb.saveAt, Action(Save{Services: slices.Clone(kept)}))
	}
}

// nextCheck adds the times of the status checks to next.
func (tb *serviceTable) nextCheck(next *earliest) {
	for _, l := range tb.all() {
		idle := l.Started() && l.job == nil
		if idle && !l.CheckDueAt().IsZero() {
			next.add(l.CheckDueAt())
		}
	}
}

// anyPossiblyRunning reports whether any service may be running here.
func (tb *serviceTable) anyPossiblyRunning() bool {
	return slices.ContainsFunc(tb.all(), func(l *localService) bool { return l.PossiblyRunning() })
}

// involved reports whether this node has, or had until now, anything to do with a service.
func (tb *serviceTable) involved(r *state.Record) bool {
	return r.AssignedTo(tb.self.Node) || r.Successor == tb.self.Node || tb.locals[r.Name].active()
}

// idleInterval stands for "never" where a time is needed but nothing is due, as for a service without checks.
const idleInterval = 24 * time.Hour

// scheduleCheck sets the time of the next status check when one has ended.
func (tb *serviceTable) scheduleCheck(l *localService) {
	// A check may skip a resource, which is then due at once. The least pause keeps that from becoming a busy loop.
	d, found := l.Tree().Due(tb.now)
	if !found {
		d = idleInterval
	}
	least := time.Second
	if rm := tb.conf.current.Config.RM; rm.StatusPollSet {
		least = max(least, rm.StatusPollInterval)
	}
	l.ScheduleCheck(tb.now.Add(max(d, least)))
}

// check makes a status check due at once, because a watcher saw a change.
func (tb *serviceTable) check(ev Check) {
	l := tb.locals[ev.Service]
	if l == nil {
		return
	}
	if !l.Started() || l.Tree() == nil {
		return
	}
	l.Tree().All(func(n *resource.Node) {
		if ev.Resource == "" || n.ID() == ev.Resource {
			n.Recheck()
			l.RequestCheck()
		}
	})
	tb.agenda.touch(l)
}

// noteAffected puts the services on the agenda that a message may have given this node work for.
func (tb *serviceTable) noteAffected(effects state.Effects) {
	r := effects.SoleAffected
	switch {
	case effects.NoneAffected: // The only exceptions are the services whose successors have resigned.
		for _, r := range effects.Resigned {
			if tb.involved(r) {
				tb.agenda.touch(tb.get(r.Name))
			}
		}
	case r == nil: // Any service may be affected.
		tb.agenda.all = true
	case tb.involved(r): // It has no relations, so no other service waits for it.
		tb.agenda.touch(tb.get(r.Name))
		if r.Successor != 0 {
			tb.agenda.successors = true
		}
	}
}

func (tb *serviceTable) takingOver(service string) bool {
	l := tb.locals[service]
	return l != nil && l.takeover != nil
}

// active reports whether the service may be running here or has a report pending. l may be nil.
func (l *localService) active() bool {
	if l == nil {
		return false
	}
	return l.PossiblyRunning() || l.HasReport()
}

// noteFormerHolders finds the resources that have left a service which may be running here.
// Shared ones do not count: they may run in several services.
func (tb *serviceTable) noteFormerHolders() {
	if tb.formerHolders == nil {
		tb.formerHolders = map[string][]*localService{}
	}
	for id, all := range tb.formerHolders {
		tb.formerHolders[id] = slices.DeleteFunc(all, func(l *localService) bool {
			return !l.holds(id) || treeHas(tb.conf.tree[l.Name()], id)
		})
	}
	maps.DeleteFunc(tb.formerHolders, func(_ string, all []*localService) bool { return len(all) == 0 })
	for _, l := range tb.all() {
		for _, top := range []*resource.Node{l.Tree(), l.NextTree()} {
			if top == nil || !l.PossiblyRunning() {
				continue
			}
			top.All(func(x *resource.Node) {
				id := x.ID()
				if x.Resource.Refs > 1 || treeHas(tb.conf.tree[l.Name()], id) {
					return // It is shared, or the service keeps it.
				}
				if !slices.Contains(tb.formerHolders[id], l) {
					tb.formerHolders[id] = append(tb.formerHolders[id], l)
				}
			})
		}
	}
}

// formerHolder returns the service that has to stop a resource before another one starts it, or nil.
func (tb *serviceTable) formerHolder(n *resource.Node) *localService {
	for _, l := range tb.formerHolders[n.ID()] {
		if l.holds(n.ID()) {
			return l
		}
	}
	return nil
}

// holds reports whether the service may be running a resource here.
func (l *localService) holds(id string) bool {
	if !l.PossiblyRunning() {
		return false
	}
	return treeHas(l.Tree(), id) || treeHas(l.NextTree(), id)
}

// treeHas reports whether a resource is in a tree, which may be nil.
func treeHas(top *resource.Node, id string) (found bool) {
	if top != nil {
		top.All(func(x *resource.Node) { found = found || x.ID() == id })
	}
	return found
}
