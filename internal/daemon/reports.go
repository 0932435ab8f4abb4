//go:build linux

// This file has each node tell the others what is wrong with it, so that "haobox status" on any node shows all of it.
// fenced inspects its node every few seconds, and sends the report to a group when it has changed. Unchanged reports
// are repeated now and then, to show that they are still true. selfcheck.Board decides when.

package daemon

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	reportGroup = "haobox:reports"
	// reportPauseWithProblems is the pause between two inspections while something is wrong, so that a repair shows
	// soon. Our choice.
	reportPauseWithProblems = time.Second
)

// reporter inspects this node, and holds the reports of all nodes. An inspection may be slow, so it runs in a loop (a
// goroutine with timers) of its own, and not in the daemon's. Requests for the reports take only mu, and so wait for
// no loop.
type reporter struct {
	d      *Daemon
	engine cluster.Engine
	loop   *Loop
	ctx    context.Context

	// Only functions that run in loop use these. stopTimer cancels the next inspection.
	inspector inspector
	ages      selfcheck.Ages
	stopTimer func()

	// repeats is a separate loop for the repetitions. All nodes repeat at the same moment, so a repetition must not
	// wait for an inspection.
	repeats *Loop
	// stopRepeat cancels the next repetition. Only functions that run in repeats use it.
	stopRepeat func()

	// mu guards the fields below.
	mu sync.Mutex
	// group is nil while this node is not in the group.
	group cluster.Group
	board selfcheck.Board
	// repeatAt is when the timer of repeats is due, or zero.
	repeatAt time.Time
}

// ReportOnNode starts the reports of this node, and serves those of all nodes. devices returns
// what the daemon knows of z/VM, and own the problems that it has found itself. Any goroutine may call them.
func (d *Daemon) ReportOnNode(e cluster.Engine, devices func() []selfcheck.Device, own func() []finding.Finding) {
	ctx, cancel := context.WithCancel(context.Background())
	r := &reporter{d: d, engine: e, ctx: ctx, loop: StartLoop(ctx, d.Env.Clock), stopTimer: func() {}}
	r.repeats, r.stopRepeat = StartLoop(ctx, d.Env.Clock), func() {}
	r.board.Node = e.Local().ID
	r.inspector = inspector{
		env: d.Env, node: e.Local(), devices: devices, own: own, loop: d.Loop,
		links: linkWatch{stats: engine.NewLinks(corosync.Config{Limit: inspectLimit})},
		cmap:  engine.NewConfigCache(corosync.Config{Limit: inspectLimit}),
	}
	r.loop.Post(r.report)
	d.OnReload(func(*config.Config) { r.loop.Post(r.report) })
	// The connections to corosync are closed in the background, so that a silent corosync cannot delay the end.
	d.OnStop(func() { cancel(); go r.inspector.links.stats.Close(); go r.inspector.cmap.Close() })
	d.record("that the cluster is running", d.cfg.ConfigApply.NoteRunning)
	d.OnStop(func() { d.record("that the cluster has stopped", d.cfg.ConfigApply.NoteStopped) })
	d.Handle(api.GetNodeReports.Handle(func(context.Context) ([]api.NodeReport, error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.board.Reports(d.Env.Clock.Now()), nil
	}))
}

// report inspects this node, sends the report if it is new, and schedules the next inspection.
func (r *reporter) report() {
	r.stopTimer()
	r.join()
	r.mu.Lock()
	r.board.BeginLook(r.d.Env.Clock.Now())
	r.mu.Unlock()
	report := r.inspector.inspect(r.ctx, r.d.Conf())
	report.Problems = append(report.Problems, r.d.outsiders()...) // These are old or removed machines.
	r.ages.Date(r.d.Env.Clock.Now(), &report)
	r.mu.Lock()
	r.send(r.board.Offer(r.d.Env.Clock.Now(), report))
	r.mu.Unlock()
	pause := cluster.UntilBeat(r.d.Env.Clock.Now())
	hasProblem := slices.ContainsFunc(report.Problems, func(x finding.Finding) bool { return x.Level != finding.Good })
	if len(report.Links) > 0 || hasProblem {
		pause = min(pause, reportPauseWithProblems)
		r.d.Loop.Post(r.d.Refresh) // The repair may be a new configuration, so the daemon looks for one.
	}
	r.stopTimer = r.loop.After(pause, r.report)
}

// join joins the group, unless this node is in it. step may get events before r.group is set. A message that it
// cannot send then goes out with the next report.
func (r *reporter) join() {
	r.mu.Lock()
	member := r.group != nil
	r.mu.Unlock()
	if member {
		return
	}
	g, err := r.engine.Join(reportGroup, r.step)
	if err != nil {
		r.d.Debugf("cannot report on this node: %v; trying again", err)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.group = g
}

// forgetGroup has the next report join again. It runs in the loop, so it cannot overtake the join that it undoes.
func (r *reporter) forgetGroup() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.group = nil
}

// step takes an event of the group, in a goroutine of the engine. It updates the board, and then saves on disk which
// nodes report that sbd does not guard them. fence_sbd reads that when such a node can no longer be asked.
func (r *reporter) step(ev cluster.Event) {
	r.mu.Lock()
	now := r.d.Env.Clock.Now()
	r.send(r.board.Step(now, ev))
	if _, lost := ev.(cluster.Lost); lost {
		r.loop.Post(r.forgetGroup)
	}
	news := r.board.Reports(now)
	r.mu.Unlock() // A disk that hangs must not hold up the questions.
	if v, is := ev.(cluster.View); is {
		r.loop.Post(func() { r.inspector.links.forgetLosses(slices.Concat(v.Joined, v.Left)) })
	}
	// A message changes only its sender's report, so the files of the other nodes need no check.
	if m, is := ev.(cluster.Message); is {
		news = slices.DeleteFunc(news, func(x api.NodeReport) bool { return x.ID != m.From.Node })
	}
	err := noteUnguarded(r.d.Env.FS, news)
	if err != nil {
		r.d.Errorf("record which nodes run without sbd: %v", err)
	}
}

// send sends a message, unless it is nil, and plans the next repetition. It needs the lock.
func (r *reporter) send(message []byte) {
	if message != nil {
		sent := r.group != nil && r.group.Send(message) == nil
		if !sent {
			r.board.NotSent() // The next report tries again.
		}
	}
	at, planned := r.board.NextRepeat(r.d.Env.Clock.Now())
	if !planned || at.Equal(r.repeatAt) {
		return
	}
	r.repeatAt = at
	r.repeats.Post(func() {
		r.stopRepeat()
		r.stopRepeat = r.repeats.After(at.Sub(r.d.Env.Clock.Now()), r.repeat)
	})
}

func (r *reporter) repeat() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.repeatAt = time.Time{}
	r.send(r.board.Repeat(r.d.Env.Clock.Now()))
}

// AskReports returns the reports that fenced of this node has. It returns nil if fenced is not
// running, and an empty list if it does not answer.
func AskReports(ctx context.Context, env platform.Env, limit time.Duration) []api.NodeReport {
	all, err := api.GetNodeReports.Call(ctx, api.NewClient(env.FS).WithLimit(limit))
	if api.IsNotRunning(err) {
		return nil
	}
	if err != nil {
		return []api.NodeReport{}
	}
	return all
}

// recordLimit bounds the wait for a write to the system disk, which may hang. Our choice.
const recordLimit = time.Second

// record runs a write without which the daemon can work.
func (d *Daemon) record(what string, write func() error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := write(); err != nil {
			d.Log.Warnf("record %s: %v", what, err)
		}
	}()
	select {
	case <-done:
	case <-time.After(recordLimit):
	}
}
