package qdiskd_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/qdiskd"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
)

// world is the World of node 2, in virtual time. It is also the engine and the group.
// Unlike a machine, it goes on after the daemon's end, to show what the daemon would still do.
type world struct {
	cluster.Group
	t      *testing.T
	d      *qdiskd.Daemon
	now    time.Duration
	timers []*timer
	disk   quorumdisk.Blocks
	fence  quorumdisk.FenceBlocks
	status cluster.Status
	did    []string // what the daemon did, without its reads, reports and log
	log    []string

	toGroup, toWatch func(cluster.Event)
	sent             [][]byte
	written          quorumdisk.Status
	feedTakes        time.Duration
	diskHangs        bool
	// unanswered has the votes that a silent engine has not confirmed.
	unanswered []func(error)
	// fails has the errors by call: join, watch, register, vote, write, fence, status, leave and heuristic.
	fails map[string]error
}

type timer struct {
	at time.Duration
	do func()
}

// newWorld makes a daemon that is master 10 s after its start. change may be nil.
func newWorld(t *testing.T, change func(*quorumdisk.Setup)) *world {
	s := quorumdisk.Setup{Heuristics: []quorumdisk.Heuristic{
		{Program: "check", Score: 1, Interval: time.Second, TKO: 1},
	},
		Config: quorumdisk.Config{Node: 2, Interval: time.Second, TKO: 4, TKOUp: 2, UpgradeWait: 1, MasterWait: 3,
			VoteTimeout: 10 * time.Second, Incarnation: 1}}
	if change != nil {
		change(&s)
	}
	w := &world{t: t, fails: map[string]error{}}
	w.d = qdiskd.New(w, s)
	return w
}

// start starts the daemon in a ring with node 3.
func (w *world) start() *world {
	w.t.Helper()
	if err := w.d.Start(); err != nil {
		w.t.Fatal(err)
	}
	w.toWatch(cluster.Membership{Ring: cluster.RingID{Seq: 4}, Members: []cluster.NodeID{2, 3}})
	var tick func()
	tick = func() { w.d.Tick(); w.After(time.Second, tick) }
	w.After(time.Second, tick)
	return w
}

// master starts the daemon, waits until it votes as master, and forgets what it did.
func (w *world) master() *world {
	w.t.Helper()
	w.start().run(10 * time.Second)
	if r := w.d.Report(); r.State != quorumdisk.StateMaster || !r.Cast {
		w.t.Fatalf("no master that votes: %+v", r)
	}
	w.did = nil
	return w
}

func (w *world) run(d time.Duration) {
	end := w.now + d
	for len(w.timers) > 0 && w.timers[0].at <= end {
		next := w.timers[0]
		w.now, w.timers = next.at, w.timers[1:]
		next.do()
	}
	w.now = end
}

func (w *world) note(format string, args ...any) { w.did = append(w.did, fmt.Sprintf(format, args...)) }

// story is what the daemon did. If there are prefixes, it has only the steps that begin with one.
func (w *world) story(prefixes ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(w.did), func(step string) bool {
		return len(prefixes) > 0 &&
			!slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(step, p) })
	}), "; ")
}

func (w *world) logged(text string) bool {
	return slices.ContainsFunc(w.log, func(line string) bool { return strings.Contains(line, text) })
}

func (w *world) Now() quorumdisk.Time {
	return quorumdisk.Time{Mono: w.now, Wall: int64(w.now / time.Second)}
}

func (w *world) After(d time.Duration, do func()) func() {
	x := &timer{w.now + d, do}
	w.timers = append(w.timers, x)
	slices.SortStableFunc(w.timers, func(a, b *timer) int { return cmp.Compare(a.at, b.at) })
	return func() { w.timers = slices.DeleteFunc(w.timers, func(y *timer) bool { return x == y }) }
}

func (w *world) Read(done func(*quorumdisk.Blocks)) {
	if !w.diskHangs {
		w.After(0, func() { done(&w.disk) })
	}
}

func (w *world) Write(b quorumdisk.WriteBlock, done func(error)) {
	w.note("write %v", b.Status.State)
	w.written = b.Status
	w.After(0, func() { done(w.fails["write"]) })
}

func (w *world) Register(limit time.Duration, done func(error)) {
	w.note("register within %v", limit)
	w.After(0, func() { done(w.fails["register"]) })
}

func (w *world) Vote(p quorumdisk.Poll, done func(error)) {
	w.note("vote %v", p.Cast)
	if err := w.fails["vote"]; err == cluster.ErrSilent {
		w.unanswered = append(w.unanswered, done)
	} else {
		w.After(0, func() { done(err) })
	}
}

// Run runs a heuristic. One that fails with context.DeadlineExceeded hangs until it is killed.
func (w *world) Run(program string, _ time.Duration, ended func(error)) func() {
	w.note("run %s", program)
	err := w.fails["heuristic"]
	end := func() { w.After(0, func() { ended(err) }) }
	if err != context.DeadlineExceeded {
		end()
		return func() {}
	}
	return func() { w.note("kill %s", program); end() }
}

func (w *world) Leave() error {
	w.note("leave")
	return w.fails["leave"]
}

func (w *world) Log(_ slog.Level, text string) { w.log = append(w.log, text) }

func (w *world) Do(a quorumdisk.Action) {
	if a == (quorumdisk.Alive{}) {
		w.now += w.feedTakes
	}
	if p, is := a.(quorumdisk.Publish); is {
		w.log = append(w.log, "report: "+p.Report.State.String())
		return
	}
	w.note("%s", strings.TrimPrefix(fmt.Sprintf("%T", a), "quorumdisk."))
}

func (w *world) End(status int, reason string) {
	w.note("end %d", status)
	w.log = append(w.log, "end: "+reason)
}

func (w *world) Send(payload []byte) error {
	w.sent = append(w.sent, payload)
	return nil
}

func (w *world) Self() cluster.Member { return cluster.Member{Node: 2, Instance: 7} }

func (w *world) NodeQuorum(_ time.Duration, done func(bool, error)) {
	w.After(0, func() { done(true, w.fails["status"]) })
}

func (w *world) Engine() cluster.Engine { return engine{w: w} }

type engine struct {
	cluster.Engine
	w *world
}

func (e engine) Join(_ string, deliver func(cluster.Event)) (cluster.Group, error) {
	e.w.toGroup = deliver
	return e.w, e.w.fails["join"]
}

func (e engine) Watch(deliver func(cluster.Event)) (func(), error) {
	e.w.toWatch = deliver
	return func() {}, e.w.fails["watch"]
}

func (w *world) ReadFence(done func(*quorumdisk.FenceBlocks, error)) {
	if !w.d.Setup().Fencing {
		w.t.Error("it reads the fence blocks without fence_qdisk")
	}
	w.After(0, func() { done(new(w.fence), w.fails["fence"]) })
}

func (w *world) WriteFence(b quorumdisk.FenceBlock, done func(error)) {
	if !w.d.Setup().Fencing {
		w.t.Error("it writes a fence block without fence_qdisk")
	}
	w.fence[1] = b
	w.After(0, func() { done(w.fails["fence"]) })
}

func (w *world) QueryQuorum(_ time.Duration, done func(cluster.Status, error)) {
	w.After(0, func() { done(w.status, w.fails["status"]) })
}
