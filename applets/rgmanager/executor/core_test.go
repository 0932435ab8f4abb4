package executor

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// Wake names the first time at which something is due, and no time that has passed for good.
func TestCore_Wake(t *testing.T) {
	t.Parallel()
	const never, soon = time.Duration(0), 5 * time.Second
	type change = func(c *Core, l *localService, at time.Time)
	var (
		due      change = func(_ *Core, l *localService, at time.Time) { l.setCheckDue(at) }
		shutdown change = func(c *Core, _ *localService, _ time.Time) { c.shutdown.requested = true }
		doubt    change = func(c *Core, _ *localService, _ time.Time) { c.pause.active = true }
		stale    change = func(c *Core, _ *localService, _ time.Time) { c.successors.needsReview = true }
		until    change = func(c *Core, _ *localService, at time.Time) {
			c.pause.until, c.successors.reviewAt = at, at
		}
		repeat change = func(c *Core, l *localService, at time.Time) {
			l.job = &job{runs: []*run{{}, {retries: retries{retryAt: at}}}}
			c.jobs.watchTime(l.job)
		}
	)
	for _, tc := range []struct {
		name    string
		checks  bool
		changes []change
		want    time.Duration
	}{
		{"at rest", true, []change{until}, never},
		{"a check", true, []change{due}, soon},
		{"not without checks", false, []change{due}, never},
		{"not if it is not started", true,
			[]change{due, func(_ *Core, l *localService, _ time.Time) { l.Degrade() }},
			never},
		{"not during a job", true, []change{due, func(_ *Core, l *localService, _ time.Time) { l.job = &job{} }},
			never},
		{"an agent is repeated", false, []change{repeat}, soon},
		{"a look",
			false, []change{func(c *Core, l *localService, _ time.Time) {
				l.job, l.probeStartedAt = &job{service: l, purpose: forProbe}, c.now
				c.jobs.watchTime(l.job)
			}},
			ProbeLimit},
		{"an emergency", false, []change{func(c *Core, _ *localService, _ time.Time) { c.stopper.begin("test") }},
			StopLimit + time.Second},
		{"a shutdown", false, []change{shutdown}, LeaveLimit},
		{"that no longer waits", false,
			[]change{shutdown, func(c *Core, _ *localService, _ time.Time) { c.leaver.alone = true }}, never},
		{"the votes of the disk after a pause", false, []change{doubt, until}, soon},
		{"a review of the successors", false, []change{stale, until}, soon},
		{"both wait for something else", false, []change{doubt, stale}, never},
		{"the end of maintenance mode", false,
			[]change{func(c *Core, _ *localService, at time.Time) { c.st.MaintenanceUntil = at.Unix() }},
			soon},
		{"a held request",
			false, []change{func(c *Core, _ *localService, at time.Time) {
				c.validator.held = []*heldRequest{{until: at}}
			}}, soon},
		{"a validation run", false,
			[]change{func(c *Core, _ *localService, at time.Time) {
				c.validator.runs = []*validationRun{{until: at}}
			}},
			soon},
		{"the first of three",
			true,
			[]change{shutdown, due, func(c *Core, _ *localService, at time.Time) {
				c.st.MaintenanceUntil = at.Unix() + 60
			}},
			soon},
		{"the first of two",
			false, []change{shutdown, func(c *Core, _ *localService, at time.Time) {
				c.st.MaintenanceUntil = at.Unix() + 60
			}},
			LeaveLimit},
	} {
		_, p, l, _ := owner(t, web)
		p.successors.needsReview, p.successors.reviewAt = false, time.Time{}
		l.EndJob()
		for _, f := range tc.changes {
			f(p.Core, l, p.now.Add(soon))
		}
		if at, found := p.Wake(tc.checks); found != (tc.want != never) || found && at.Sub(p.now) != tc.want {
			t.Errorf("%s: %v in %v, want %v", tc.name, found, at.Sub(p.now), tc.want)
		}
	}
}

// TestCore_WakeForJobs: Wake finds the jobs that have a time by itself, and forgets them at their end.
func TestCore_WakeForJobs(t *testing.T) {
	t.Parallel()
	_, p, l, _ := owner(t, webWithScripts)
	p.successors.needsReview, l.probeStartedAt = false, p.now
	endAgent := func(unknown bool) { p.jobs.runEnded(AgentEnded{ID: l.job.runs[0].id, Unknown: unknown}) }
	l.Tree().All((*resource.Node).Recheck)
	p.jobs.begin(l, resource.Status, forProbe, record.NoTask, "")
	if at, _ := p.Wake(false); at.Sub(p.now) != ProbeLimit {
		t.Errorf("a probe: in %v", at.Sub(p.now))
	}
	for l.job != nil {
		endAgent(false)
	}
	if at, found := p.Wake(false); found {
		t.Errorf("after the probe: in %v", at.Sub(p.now))
	}
	p.jobs.begin(l, resource.Stop, forInit, record.NoTask, "")
	for !l.job.repeating() { // An optional action is not repeated.
		endAgent(true)
	}
	if at, _ := p.Wake(false); at.Sub(p.now) != repeatPause {
		t.Errorf("a repeated agent: in %v", at.Sub(p.now))
	}
}

func TestCore_Close(t *testing.T) {
	t.Parallel()
	r, p, l, _ := owner(t, webWithScripts)
	r.slow["1: stop b"] = true
	r.ask(1, "stop", "web", 0)
	p.Close()
	if _, more := l.job.operation.Next(); more {
		t.Error("the job is still open")
	}
}

func TestCore_Log(t *testing.T) {
	t.Parallel()
	for _, debug := range []bool{false, true} {
		c := New(Options{Self: cluster.Member{Node: 1}, Debug: debug})
		c.logNode(2, platform.LevelInfo, "", "a")
		c.log(platform.LevelDebug, "", "b")
		c.logNode(0, platform.LevelDebug, "", "c")
		want := []Action{Log{platform.LevelInfo, "a", "", 2}, Log{platform.LevelDebug, "b", "", 1},
			Log{platform.LevelDebug, "c", "", 1}}
		if !debug {
			want = want[:1]
		}
		if !slices.Equal(c.out, want) {
			t.Errorf("debug %v: %+v", debug, c.out)
		}
	}
}

// Quorum is back, but the stops that its loss began are not over.
func TestCore_MayNotActInAnEmergency(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.slow["1: stop web"] = true
	r.loseQuorum(1)
	r.regainQuorum(1)
	if r.proc(1).MayAct() {
		t.Error("it may act")
	}
}

func TestCore_SendsNothingWithoutTheEngine(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.slow["1: stop web"], r.still = true, true
	r.send(1, Engine{cluster.Lost{}})
	if len(r.queue) > 0 {
		t.Error("it sends")
	}
}
