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

	checkNow       bool      // a watcher wants a check at once
	checkDueAt     time.Time // when the next check is due; zero if that has to be worked out
	leftOutFor     string    // what the agent said whose start has left a subtree out
	proof          proof     // repair.go
	unchecked      string    // the resource whose checks find nothing out, or ""
	uncheckedSince time.Time // when that began
	alarmed        bool      // the log has an alert about it

	localCopy              // copy.go
	needs        []string  // the services that must run here as long as this one does
	notified     notified  // notify.go
	catchUpEpoch uint64    // the stop that last had to wait for the next synchronous standby
	catchUpBy    time.Time // when that wait ends

	handover   handover  // the last stop on another node that has led straight to a start here
	takeover   *takeover // the start that this node has made as an heir, or nil
	heirEpoch  uint64    // the task that last had to wait for an heir
	heirHintAt time.Time // when to log that it still waits; zero once that is done

	probedAtJoin   uint32    // the join during which this node last probed for the virtual machine
	probeFailed    bool      // that probe failed, so the machine is stopped before the join
	stopOnLoss     bool      // it migrated here unnoticed, and must be stopped because quorum was lost
	probeEpoch     uint64    // Record.Epoch of the last probe that the cluster has asked for
	probeStartedAt time.Time // when that probe began
	search         *search   // the last probes for a refresh, or nil
}

// local returns what this node knows about a service, and adds an entry if there is none.
func (c *Core) local(name string) *localService {
	l := c.locals[name]
	if l == nil {
		l = &localService{name: name}
		c.locals[name] = l
		c.sorted = nil
	}
	return l
}

// sortedLocals returns all local services in the order of their names.
func (c *Core) sortedLocals() []*localService {
	if c.sorted == nil {
		c.sorted = slices.SortedFunc(maps.Values(c.locals), func(a, b *localService) int {
			return strings.Compare(a.name, b.name)
		})
	}
	return c.sorted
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
func (c *Core) save() {
	if !c.unsaved {
		c.unsaved, c.saveAt = true, len(c.out)
	}
}

// insertSave makes one Save for all calls of save in a step, in the place of the first:
// what is to be begun is in it, and what has ended is so already.
func (c *Core) insertSave() {
	if !c.unsaved {
		return
	}
	c.unsaved = false
	var kept []api.SavedService
	for _, l := range c.sortedLocals() {
		if l.possiblyRunning {
			changing := l.job != nil && l.job.purpose == forUpdate // parts of it are stopped
			kept = append(kept, api.SavedService{Name: l.name, Started: l.started && !changing, Epoch: l.epoch})
		}
	}
	if !slices.Equal(kept, c.saved) {
		c.saved = kept
		c.out = slices.Insert(c.out, c.saveAt, Action(Save{Services: slices.Clone(kept)}))
	}
}

// reportCheckFailed tells the cluster that a check failed.
func (c *Core) reportCheckFailed(l *localService, reason string) {
	l.checkFailed, l.checkFailedAt = true, c.now
	c.queueReport(l, state.ReportCheckFailed, l.epoch, false, 0)
	l.report.Reason = reason
}

// reportFailure tells the cluster that a service needs its recovery policy, or that of one of its resources.
func (c *Core) reportFailure(l *localService, reason, recovery string) {
	c.reportCheckFailed(l, reason)
	l.report.Recovery = recovery
	if r := c.st.Records[l.name]; r != nil && c.st.PolicyOf(r).FencesOnFailure(recovery) && c.mayBeFenced() {
		l.report.Code = state.CodeFence
	}
}

func (c *Core) queueReport(l *localService, kind state.ReportKind, epoch uint64, ok bool, code int) {
	l.reportInFlight = false
	l.report = state.ReportMsg{Kind: kind, Service: l.name, Epoch: epoch, OK: ok, Code: int32(code)}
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
func (c *Core) anyPossiblyRunning() bool {
	return slices.ContainsFunc(c.sortedLocals(), func(l *localService) bool { return l.possiblyRunning })
}

// saveSettings saves the settings if they have changed. Once this node has joined, the state has all that it knows.
func (c *Core) saveSettings() {
	all := slices.Clone(c.st.Settings)
	if c.join.phase != phaseReady {
		all.Merge(c.settings...)
	}
	for _, x := range c.settings {
		if x.What == state.SettingPair { // it is saved before the others hear of it
			all.Merge(x)
		}
	}
	if !slices.Equal(all, c.settings) {
		c.do(SaveSettings{Settings: all, Background: slices.EqualFunc(all, c.settings, sameButForPosition)})
		c.settings = all
	}
}

func sameButForPosition(a, b state.Setting) bool {
	return a == b || a.What == state.SettingPosition && b.What == state.SettingPosition && a.On && b.On
}
