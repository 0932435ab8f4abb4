package executor

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
)

// serviceTable holds what this node knows about the services on its own machine, as opposed to what the cluster has
// agreed on.
//
//   - An entry is never removed, so other parts may keep pointers to it.
//   - A service is marked as possibly running before its first agent starts, and the Save that records the mark comes
//     before that agent among the actions. So the next process on this node knows of everything that this one may have
//     started.
type serviceTable struct {
	*node

	locals map[string]*localService
	sorted []*localService // It caches all, and is nil when it has to be made again.

	saved   []api.SavedService // They are those of the last Save.
	unsaved bool               // The present step may need a Save.
	saveAt  int                // It is the place of that Save among the actions.

	// copies are this node's copies, and dependents are the services that need others on this node. Both keep those
	// that have left the configuration.
	copies, dependents []*localService
	// formerHolders are the services that may still run a resource which the configuration has taken from them, by
	// the ID of the resource. Each list is in the order in which they lost it, which is the order of their turns.
	formerHolders map[string][]*localService
}

// localService is what this node knows about a service on its own machine.
type localService struct {
	name     string         // "type:name"
	tree     *resource.Node // the tree that the service was started with; nil if the configuration lacks it
	nextTree *resource.Node // the tree that replaces tree once the changed resources have stopped, or nil
	job      *job           // the operation under way, or nil
	epoch    uint64         // Record.Epoch when the last task began here

	possiblyRunning    bool   // parts of the service may be running here
	started            bool   // all parts are running here
	initDone           bool   // the service was stopped or adopted once since this process began
	stopFailed         bool   // the last stop here has failed
	leftToAdmin        bool   // the cluster knows of that failure, and has left it to a person
	stopRetriedAtJoin  uint32 // the join during which that stop was last tried again
	stoppedForShutdown bool   // a stop has ended since this node was asked to shut down

	report         state.ReportMsg // what the cluster has yet to take from this node; its Kind is NoReport if nothing
	reportInFlight bool            // that report is on its way
	checkFailed    bool            // a check has failed, and the state does not show it yet
	checkFailedAt  time.Time       // when that check failed

	checkNow       bool       // a watcher wants a check at once
	checkDueAt     time.Time  // when the next check is due; zero if that has to be worked out
	leftOutFor     string     // what the agent said whose start has left a subtree out
	hold           holdPeriod // repair.go
	unchecked      string     // the resource whose checks find nothing out, or ""
	uncheckedSince time.Time  // when that began
	alarmed        bool       // the log has an alert about it

	localCopy              // copy.go
	needs        []string  // the services that must run here as long as this one does
	notified     notified  // notify.go
	catchUpEpoch uint64    // the stop that last had to wait for the next synchronous standby
	catchUpBy    time.Time // when that wait ends

	handover   handover  // the last stop on another node that has led straight to a start here
	takeover   *takeover // the start that this node has made as an heir, or nil
	heirEpoch  uint64    // the task that last had to wait for an heir
	heirHintAt time.Time // when to log that it still waits; zero once that is done

	probedAtJoin   uint32      // the join during which this node last probed for the virtual machine
	probeFailed    bool        // that probe failed, so the machine is stopped before the join
	stopOnLoss     bool        // it migrated here unnoticed, and must be stopped because quorum was lost
	probeEpoch     uint64      // Record.Epoch of the last probe that the cluster has asked for
	probeStartedAt time.Time   // when that probe began
	probeRound     *probeRound // the last probes for a refresh, or nil
}

// get returns what this node knows about a service, and adds an entry if there is none.
func (tb *serviceTable) get(name string) *localService {
	l := tb.locals[name]
	if l == nil {
		l = &localService{name: name}
		tb.locals[name] = l
		tb.sorted = nil
	}
	return l
}

// all returns all local services in the order of their names.
func (tb *serviceTable) all() []*localService {
	if tb.sorted == nil {
		tb.sorted = slices.SortedFunc(maps.Values(tb.locals), func(a, b *localService) int {
			return strings.Compare(a.name, b.name)
		})
	}
	return tb.sorted
}

// forgetTasks makes this node take every task for a new one, even if it has done one with the same epoch.
func (l *localService) forgetTasks() {
	l.report.Kind, l.checkFailed, l.epoch, l.probeEpoch, l.handover = state.NoReport, false, 0, 0, handover{}
	l.notified, l.catchUpEpoch = notified{}, 0
}

// reported notes that a report has come back or was dropped. It is sent again if
// the state still waits for it.
func (l *localService) reported(kind state.ReportKind, epoch uint64) {
	want := l.epoch
	if kind == state.ReportProbed {
		want = l.probeEpoch
	}
	if l.report.Kind == kind && epoch == want {
		l.reportInFlight = false
	}
}

// save records which services may be running here, before the actions that follow.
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
		if l.possiblyRunning {
			changing := l.job != nil && l.job.purpose == forUpdate // parts of it are stopped
			kept = append(kept, api.SavedService{Name: l.name, Started: l.started && !changing, Epoch: l.epoch})
		}
	}
	if !slices.Equal(kept, tb.saved) {
		tb.saved = kept
		tb.out = slices.Insert(tb.out, tb.saveAt, Action(Save{Services: slices.Clone(kept)}))
	}
}

// nextDue adds the times at which the service needs attention.
func (l *localService) nextDue(next *earliest, now time.Time, checks bool) {
	if checks && l.started && l.job == nil && !l.checkDueAt.IsZero() {
		next.add(l.checkDueAt)
	}
	if l.job == nil {
		return
	}
	for _, r := range l.job.runs {
		if r.id == 0 && r.retryAt.After(now) {
			next.add(r.retryAt)
		}
	}
	if l.job.purpose == forProbe {
		next.add(l.probeStartedAt.Add(ProbeLimit))
	}
}

// anyPossiblyRunning reports whether any service may be running here.
func (tb *serviceTable) anyPossiblyRunning() bool {
	return slices.ContainsFunc(tb.all(), func(l *localService) bool { return l.possiblyRunning })
}

// involved reports whether this node has, or had until now, anything to do with a service.
func (tb *serviceTable) involved(r *state.Record) bool {
	return r.AssignedTo(tb.self.Node) || r.Heir == tb.self.Node || tb.locals[r.Name].active()
}

// scheduleCheck sets the time of the next status check when one has ended.
func (tb *serviceTable) scheduleCheck(l *localService) {
	// A check may skip a resource, which is then due at once. The least pause keeps that from becoming a busy loop.
	d, found := l.tree.Due(tb.now)
	if !found {
		d = 24 * time.Hour
	}
	least := time.Second
	if rm := tb.conf.current.Config.RM; rm.StatusPollSet {
		least = max(least, rm.StatusPollInterval)
	}
	l.checkDueAt = tb.now.Add(max(d, least))
}

// check makes a status check due at once, because a watcher saw a change.
func (tb *serviceTable) check(ev Check) {
	l := tb.locals[ev.Service]
	if l == nil || !l.started || l.tree == nil {
		return
	}
	l.tree.All(func(n *resource.Node) {
		if ev.Resource == "" || n.ID() == ev.Resource {
			n.Recheck()
			l.checkNow = true
		}
	})
	tb.agenda.touch(l)
}

// noteAffected puts the services on the agenda that a message may have given this node work for.
func (tb *serviceTable) noteAffected(effects state.Effects, own bool) {
	r := effects.SoleAffected
	switch {
	case effects.NoneAffected:
		for _, r := range effects.Resigned {
			if tb.involved(r) {
				tb.agenda.touch(tb.get(r.Name))
			}
		}
	case own && tb.atRest(r):
		tb.agenda.touch(tb.get(r.Name))
	case own || r == nil || tb.involved(r):
		tb.agenda.all = true
	}
}

func (tb *serviceTable) takingOver(service string) bool {
	l := tb.locals[service]
	return l != nil && l.takeover != nil
}

// active reports whether the service may be running here or has a report pending. l may be nil.
func (l *localService) active() bool {
	return l != nil && (l.possiblyRunning || l.report.Kind != state.NoReport)
}

// noteFormerHolders finds the resources that have left a service which may be running here.
// Shared ones do not count: they may run in several services.
func (tb *serviceTable) noteFormerHolders() {
	if tb.formerHolders == nil {
		tb.formerHolders = map[string][]*localService{}
	}
	for id, all := range tb.formerHolders {
		tb.formerHolders[id] = slices.DeleteFunc(all, func(l *localService) bool {
			return !l.holds(id) || has(tb.conf.tree[l.name], id)
		})
	}
	maps.DeleteFunc(tb.formerHolders, func(_ string, all []*localService) bool { return len(all) == 0 })
	for _, l := range tb.all() {
		for _, top := range []*resource.Node{l.tree, l.nextTree} {
			if top == nil || !l.possiblyRunning {
				continue
			}
			top.All(func(x *resource.Node) {
				if id := x.ID(); x.Resource.Refs <= 1 && !slices.Contains(tb.formerHolders[id], l) &&
					!has(tb.conf.tree[l.name], id) {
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
	return l.possiblyRunning && (has(l.tree, id) || has(l.nextTree, id))
}

// has reports whether a resource is in a tree, which may be nil.
func has(top *resource.Node, id string) (found bool) {
	if top != nil {
		top.All(func(x *resource.Node) { found = found || x.ID() == id })
	}
	return found
}
