package executor

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
)

// local is a service on this node.
type local struct {
	name string
	// node is its place in the tree: the one it was started from.
	node *resource.Node
	// mayRun: parts of the service may be running here. started: all parts are.
	mayRun, started bool
	// stuck: its stop failed here.
	stuck bool
	// excused says that the cluster knows of that failure, and has left it to a person.
	// retried is the life in which the stop was last tried again.
	excused bool
	retried uint32
	// swept says that a stop has ended since this node was asked to shut down.
	swept bool
	// epoch is what the state said when the last task began here.
	epoch uint64
	job   *job
	// handover is the last one to this node.
	handover handover
	// takeover is nil unless this node has started it as its heir. heirHintAt is when
	// to log that the task of heirEpoch waits for another heir.
	takeover   *takeover
	heirEpoch  uint64
	heirHintAt time.Time
	message    state.ReportMsg
	reportOut  bool
	// failed: a check failed, and the state does not show it yet. failedAt is when.
	failed   bool
	failedAt time.Time
	// update is the tree that replaces node when the changed resources have stopped.
	update *resource.Node
	// initDone: it was stopped once, checked is when the last check began.
	initDone bool
	// looked is the life in which a guest was looked for; sick says that its check
	// failed then. left says that an emergency has claimed it in order to stop it.
	looked     uint32
	sick, left bool
	// lookEpoch is what was looked for last, lookSince when that began.
	lookEpoch uint64
	lookSince time.Time
	check     bool
	due       time.Time // of the next check; zero if it has to be found out
	partial   resource.Result
	// unchecked is the resource whose check finds nothing out, "" for none;
	// alarmed: somebody was told that this takes long.
	unchecked      string
	uncheckedSince time.Time
	alarmed        bool
}

func (c *Core) local(name string) *local {
	l := c.locals[name]
	if l == nil {
		l = &local{name: name}
		c.locals[name] = l
		c.sorted = nil
	}
	return l
}

// sortedLocals returns all local services in the order of their names.
func (c *Core) sortedLocals() []*local {
	if c.sorted == nil {
		c.sorted = slices.SortedFunc(maps.Values(c.locals), func(a, b *local) int {
			return strings.Compare(a.name, b.name)
		})
	}
	return c.sorted
}

// forgetTasks makes this node take every task for a new one, even if it has done one with the same epoch.
func (l *local) forgetTasks() {
	l.message.Kind, l.failed, l.epoch, l.lookEpoch, l.handover = state.NoReport, false, 0, 0, handover{}
}

// reported notes that a report has come back or was dropped. It is sent again if
// the state still waits for it.
func (l *local) reported(kind state.ReportKind, epoch uint64) {
	want := l.epoch
	if kind == state.ReportProbed {
		want = l.lookEpoch
	}
	if l.message.Kind == kind && epoch == want {
		l.reportOut = false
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
	var kept []SavedService
	for _, l := range c.sortedLocals() {
		if l.mayRun {
			changing := l.job != nil && l.job.why == forUpdate // parts of it are stopped
			kept = append(kept, SavedService{Name: l.name, Started: l.started && !changing, Epoch: l.epoch})
		}
	}
	if !slices.Equal(kept, c.saved) {
		c.saved = kept
		c.out = slices.Insert(c.out, c.saveAt, Action(Save{Services: slices.Clone(kept)}))
	}
}

// failure tells the cluster that a check failed.
func (c *Core) failure(l *local, reason string) {
	l.failed, l.failedAt = true, c.now
	c.report(l, state.ReportCheckFailed, l.epoch, false, 0)
	l.message.Reason = reason
}

func (c *Core) report(l *local, kind state.ReportKind, epoch uint64, ok bool, code int) {
	l.reportOut = false
	l.message = state.ReportMsg{Kind: kind, Service: l.name, Epoch: epoch, OK: ok, Code: int32(code)}
}

// nextDue adds the times at which the service needs attention.
func (l *local) nextDue(next *earliest, now time.Time, checks bool) {
	if checks && l.started && l.job == nil && !l.due.IsZero() {
		next.add(l.due)
	}
	if l.job == nil {
		return
	}
	for _, r := range l.job.runs {
		if r.id == 0 && r.again.After(now) {
			next.add(r.again)
		}
	}
	if l.job.why == forLook {
		next.add(l.lookSince.Add(LookLimit))
	}
}

// anyMayRun reports whether any service may be running here.
func (c *Core) anyMayRun() bool {
	return slices.ContainsFunc(c.sortedLocals(), func(l *local) bool { return l.mayRun })
}

// remember saves the settings if they have changed. Once this node has joined, the state has all that it knows.
func (c *Core) remember() {
	all := slices.Clone(c.st.Settings)
	if c.join.phase != phaseReady {
		all.Merge(c.choices...)
	}
	if !slices.Equal(all, c.choices) {
		c.choices = all
		c.do(SaveSettings{Settings: all})
	}
}
