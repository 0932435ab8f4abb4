//go:build linux

// This file connects the core of qdiskd, a state machine without I/O, to a real machine: the quorum disk, the cluster
// engine, the watchdog and the control socket. The core runs in the daemon's event loop (the "loop"), which writes the
// heartbeat and so must not block. Slow work runs in goroutines, which post their results to the loop.

package qdiskdhost

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/qdiskd"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/exit"
)

// endLimit bounds what is done on the way out.
const endLimit = 2 * time.Second

// hardware is what the shell does to the machine; tests have their own.
type hardware struct {
	// reboot takes the machine down at once; it returns only if that fails.
	reboot func() error
	// harden is called at the start and in each cycle: locked memory,
	// scheduling (quorumd's scheduler and priority).
	harden func(scheduler string, priority int) error
	// leave stops the cluster manager of this node.
	leave func(ctx context.Context) error
	// watchdog is fed when the core says Alive; nil for none.
	watchdog watchdog
	// run runs a heuristic.
	run func(ctx context.Context, program string) error
}

// shell is the World of qdiskd on a real host, with the daemon that lives in it.
// All fields belong to the loop, except those of the goroutine that does the I/O.
type shell struct {
	*qdiskd.Daemon
	d         *daemon.Daemon
	startedAt time.Time // the origin of Now().Mono
	hardware  hardware
	engine    cluster.Engine
	device    cluster.Device // nil if the engine has no quorum devices, and so is voter
	voter     *voter
	debug     bool
	// publishedAt is when the last report came, by Now().Mono.
	publishedAt time.Duration
	// fencers has, by the victim's id, those who wait for the result of fencing it.
	fencers map[int][]chan<- error

	// io uses disk and buf, one call at a time. It hangs for as long as the disk does.
	io    *daemon.Loop
	endIO context.CancelFunc
	disk  quorumdisk.Disk
	buf   []byte

	status  chan statusFile // holds the newest report for writeStatus
	written chan struct{}   // closed when writeStatus has ended
	// loggedHardenError is the fault of harden that is in the log.
	loggedHardenError string
	// refreshing says that the goroutine of everySecond is still reading the configuration.
	refreshing atomic.Bool
	ctx        context.Context
}

// newShell begins to work on a disk that is open. It is called in the loop.
func newShell(
	ctx context.Context, d *daemon.Daemon, e cluster.Engine, setup quorumdisk.Setup, disk quorumdisk.Disk, m hardware,
) (*shell, error) {
	s := &shell{d: d, startedAt: d.Env.Clock.Now(), hardware: m, engine: e, ctx: ctx,
		disk: disk, buf: make([]byte, quorumdisk.ReadAllSize(disk.SectorSize())),
		status: make(chan statusFile, 1), written: make(chan struct{}), fencers: map[int][]chan<- error{}}
	untilClose, endIO := context.WithCancel(context.Background())
	s.io, s.endIO = daemon.StartLoop(untilClose, d.Env.Clock), endIO
	s.Daemon = qdiskd.New(s, setup)
	if device, is := e.(cluster.Device); is {
		s.device = device
		s.voter = newVoter(device, setup.Name, s.pollLimit())
		go s.voter.run(ctx)
	}
	// Whatever hangs behind a file must not hang the heartbeat.
	go s.writeStatus()
	d.OnStop(s.close)
	d.OnSignal(func(os.Signal) { s.Step(quorumdisk.Stop{}) })
	d.OnReload(s.Reload)
	d.Handle(
		api.GetDiskStatus.Handle(s.serveStatus),
		api.GetMetrics(api.Qdiskd).Handle(s.serveMetrics),
		api.FenceByDisk.Handle(s.serveFence),
		api.CheckFenceByDisk.Handle(s.serveFenceCheck),
		api.ToggleDiskDebug.Handle(s.toggleDebug),
	)
	s.harden()
	if err := s.Start(); err != nil {
		return nil, err
	}
	d.Loop.After(time.Second, s.everySecond)
	return s, nil
}

// harden locks the process's memory, and sets the scheduling priority of its threads.
func (s *shell) harden() {
	if s.hardware.harden == nil {
		return
	}
	text := ""
	if err := s.hardware.harden(s.Setup().Scheduler, s.Setup().Priority); err != nil {
		text = fmt.Sprintf("set_priority failed: %v", err)
	}
	// This runs in each cycle, so an error is logged only when it changes.
	if text != "" && text != s.loggedHardenError {
		s.Log(quorumdisk.Warning, text)
	}
	s.loggedHardenError = text
}

// Now returns the monotonic time and the time of day.
func (s *shell) Now() quorumdisk.Time {
	now := s.d.Env.Clock.Now()
	return quorumdisk.Time{Mono: now.Sub(s.startedAt), Wall: now.Unix()}
}

// After has do called in the loop.
func (s *shell) After(d time.Duration, do func()) (cancel func()) { return s.d.Loop.After(d, do) }

// Engine is the engine, with events that come in the loop.
func (s *shell) Engine() cluster.Engine {
	return cluster.Via{Engine: s.engine, Pass: func(ev cluster.Event, deliver func(cluster.Event)) {
		s.d.Loop.Post(func() { deliver(ev) })
	}}
}

// Log writes a line.
func (s *shell) Log(l slog.Level, text string) {
	if l > quorumdisk.Debug || s.debug {
		s.d.Line(l, text)
	}
}

// Read reads the disk, however long that takes.
func (s *shell) Read(done func(*quorumdisk.Blocks)) {
	s.io.Post(func() {
		b := quorumdisk.ReadAll(s.disk, s.buf)
		s.d.Loop.Post(func() { done(b) })
	})
}

// Write writes a block, after all reads and writes that were asked for before.
func (s *shell) Write(w quorumdisk.WriteBlock, done func(error)) {
	s.io.Post(func() {
		err := quorumdisk.WriteStatus(s.disk, w.Node, w.Status)
		s.d.Loop.Post(func() { done(err) })
	})
}

// pollLimit bounds a call of the cluster engine. It is half the time after which the others evict a silent node, which
// is TKO cycles.
func (s *shell) pollLimit() time.Duration {
	return s.Setup().Interval * time.Duration(s.Setup().TKO) / 2
}

// Vote passes the disk's votes to the voter, the goroutine that reports them to the engine.
func (s *shell) Vote(p quorumdisk.Poll, done func(error)) {
	answer := func(err error) { s.d.Loop.Post(func() { done(err) }) }
	if s.voter == nil {
		answer(nil)
		return
	}
	s.voter.vote(ballot{p, answer})
}

// Register has corosync count the device.
func (s *shell) Register(limit time.Duration, done func(error)) {
	device := s.Setup().Name
	go func() {
		var err error
		if s.device == nil {
			s.d.Warnf("the cluster engine counts no votes of a quorum device: mastership only")
		} else {
			ctx, cancel := context.WithTimeout(s.ctx, limit)
			err = s.device.RegisterDevice(ctx, device)
			cancel()
		}
		s.d.Loop.Post(func() { done(err) })
	}()
}

// quorumCounter is an engine that can say with one call whether the nodes have quorum. Its Status takes
// dozens, and on a busy machine they would not end within the limit that NodeQuorum gets.
type quorumCounter interface {
	NodeQuorum(ctx context.Context) (bool, error)
}

// NodeQuorum asks the engine, which may hang, whether the nodes have quorum without the disk.
func (s *shell) NodeQuorum(limit time.Duration, done func(bool, error)) {
	ask := func(ctx context.Context) (bool, error) {
		st, err := s.engine.Status(ctx)
		return quorumdisk.NodeQuorum(st), err
	}
	if c, is := s.engine.(quorumCounter); is {
		ask = c.NodeQuorum
	}
	go func() {
		ctx, cancel := context.WithTimeout(s.ctx, limit)
		defer cancel()
		quorate, err := ask(ctx)
		s.d.Loop.Post(func() { done(quorate, err) })
	}()
}

// Run runs a heuristic. The core kills it when limit has passed, so the longer timeout here is only a safeguard.
func (s *shell) Run(program string, limit time.Duration, ended func(error)) (kill func()) {
	ctx, cancel := context.WithTimeout(s.ctx, limit+endLimit)
	go func() {
		err := s.hardware.run(ctx, program)
		cancel()
		s.d.Loop.Post(func() { ended(err) })
	}()
	return cancel
}

// Leave stops the cluster manager of this node.
func (s *shell) Leave() error {
	if s.hardware.leave == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, s.pollLimit())
	defer cancel()
	return s.hardware.leave(ctx)
}

// Do carries out the actions that only a real host can.
func (s *shell) Do(a quorumdisk.Action) {
	switch a := a.(type) {
	case quorumdisk.Publish:
		s.publish(a.Report)
	case quorumdisk.Alive:
		if s.hardware.watchdog != nil {
			if err := s.hardware.watchdog.Feed(); err != nil {
				s.Log(quorumdisk.Error, err.Error())
			}
		}
	case quorumdisk.Kill:
		if admin, is := s.engine.(cluster.Admin); is {
			go s.kill(admin, a.Node, s.pollLimit())
		}
	case quorumdisk.Fenced:
		for _, result := range s.fencers[a.Node] {
			result <- a.Err // Each channel has room for its one result.
		}
		delete(s.fencers, a.Node)
	case quorumdisk.Unregister:
		s.unregister()
	case quorumdisk.Reboot:
		s.reboot(a.Reason)
	}
}

// kill has the engine stop the cluster manager of an evicted node, unless that node leaves the ring first. It runs in
// a goroutine of its own.
func (s *shell) kill(admin cluster.Admin, node int, limit time.Duration) {
	if s.leavesBeforeNextRing(cluster.NodeID(node)) {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, limit)
	defer cancel()
	if err := admin.Kill(ctx, cluster.NodeID(node), "evicted from the quorum disk"); err != nil {
		s.d.Warnf("kill the cluster manager of node %d: %v", node, err)
	}
}

// ringLimit is how long a kill waits for a broken ring. Ours: token and consensus
// timeouts of a minute each.
const ringLimit = 2 * time.Minute

// leavesBeforeNextRing waits until the ring carries messages, and reports whether a node has left it
// by then. corosync delivers a kill that was sent in a broken ring in the next one,
// where it would hit a node that has rebooted meanwhile.
func (s *shell) leavesBeforeNextRing(id cluster.NodeID) bool {
	ctx, cancel := context.WithTimeout(s.ctx, ringLimit)
	defer cancel()
	events := make(chan cluster.Event, 64) // Watch delivers the first ones before it returns
	deliver := func(ev cluster.Event) {
		select {
		case events <- ev:
		case <-ctx.Done():
		}
	}
	stop, err := s.engine.Watch(deliver)
	if err != nil {
		return false
	}
	// The group only serves as a probe: its first view arrives once the ring carries messages again.
	group, err := s.engine.Join(fmt.Sprint("haobox:evict-", id), deliver)
	left := err == nil && leftBeforeJoin(ctx, events, id)
	cancel()
	stop()
	if err == nil {
		_ = group.Leave() // it also ends with the engine
	}
	return left
}

// leftBeforeJoin reads events until the membership is that of the group's first view, and reports whether a node has
// left meanwhile. The first Membership only describes the present members, so it is not a change.
func leftBeforeJoin(ctx context.Context, events <-chan cluster.Event, id cluster.NodeID) bool {
	var members *cluster.Membership
	var view *cluster.View
	caughtUp := func() bool { return members != nil && view != nil && members.Ring.Seq >= view.Ring.Seq }
	for !caughtUp() {
		select {
		case <-ctx.Done():
			return false
		case ev := <-events:
			switch ev := ev.(type) {
			case cluster.View:
				view = &ev
			case cluster.Membership:
				if members != nil && slices.Contains(ev.Left, id) {
					return true
				}
				members = &ev
			}
		}
	}
	return false
}

func (s *shell) unregister() {
	if s.device == nil {
		return
	}
	s.voter.end()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), endLimit)
	defer cancel()
	if err := s.device.UnregisterDevice(ctx, s.Setup().Name); err != nil {
		s.d.Errorf("unregister the quorum device: %v", err)
	}
}

// reboot takes the machine down. The rest runs only if that fails: it leaves the watchdog armed and unfed, so that
// the watchdog resets the machine, and ends the daemon.
func (s *shell) reboot(reason string) {
	err := s.hardware.reboot()
	if s.hardware.watchdog != nil {
		s.hardware.watchdog.Abandon()
		s.hardware.watchdog = nil
	}
	s.End(ExitFailed, fmt.Sprintf("this node has to go down (%s), but is still running: %v", reason, err))
}

// End ends the process.
func (s *shell) End(status int, reason string) {
	if status == 0 {
		s.d.Stop(nil)
		return
	}
	s.d.Stop(exit.Errorf(status, "%s: %s", name, reason))
}

// publish shows a report.
func (s *shell) publish(r quorumdisk.Report) {
	s.publishedAt = s.Now().Mono
	s.harden() // the Go run time may have new threads
	// The daemon is ready once its heartbeat is on the disk. A program that needs quorum has to wait for that itself.
	s.d.Ready(fmt.Sprintf("%s, master %d, score %d/%d", r.State, r.Master, r.Score, r.Max))
	if s.Setup().StatusFile == "" {
		return
	}
	select {
	case <-s.status: // This drops an unwritten report. Only the loop sends, so the send below cannot block.
	default:
	}
	s.status <- statusFile{s.Setup().StatusFile, r}
}

// statusFile is what is to be in the status file, and where that is; "-" is
// standard output.
type statusFile struct {
	path   string
	report quorumdisk.Report
}

// writeStatus rewrites the status file.
func (s *shell) writeStatus() {
	defer close(s.written)
	for f := range s.status {
		text := f.report.Status(func(at int64) string { return time.Unix(at, 0).Local().Format(time.ANSIC) })
		if f.path == "-" {
			fmt.Fprint(s.d.Env.Stdout, text)
			continue
		}
		if err := s.d.Env.FS.WriteFile(f.path, []byte(text), 0o644); err != nil {
			s.d.Debugf("write the status file: %v", err)
		}
	}
}

// everySecond advances the heuristics, and looks for a new configuration that another daemon or cman_tool has
// activated. That reads files, so it runs in a goroutine and cannot hold up the heartbeat.
func (s *shell) everySecond() {
	if s.refreshing.CompareAndSwap(false, true) {
		go func() {
			s.d.Refresh()
			s.refreshing.Store(false)
		}()
	}
	s.Tick()
	s.d.Loop.After(time.Second, s.everySecond)
}

func (s *shell) serveStatus(ctx context.Context) (api.DiskStatus, error) {
	return daemon.Ask(ctx, s.d.Loop, func() api.DiskStatus { return s.Status(s.d.Conf()) })
}

func (s *shell) toggleDebug(ctx context.Context) (api.DiskDebug, error) {
	return daemon.Ask(ctx, s.d.Loop, func() api.DiskDebug {
		s.debug = !s.debug
		return api.DiskDebug{Debug: s.debug}
	})
}

// close ends what newShell began. The disk may hang: it is left behind.
func (s *shell) close() {
	s.Close()
	if s.hardware.watchdog != nil {
		s.releaseWatchdog()
	}
	s.endIO()
	s.engine.Close()
	close(s.status)
	select {
	case <-s.written:
	case <-time.After(endLimit):
	}
}

// releaseWatchdog disarms the watchdog if this node has left the disk cleanly, and otherwise lets it reset the node.
func (s *shell) releaseWatchdog() {
	if !s.Left() {
		// The others take this node for running, and will evict it.
		s.Log(quorumdisk.Critical, "this node did not leave the disk cleanly: its watchdog will reset it")
		s.hardware.watchdog.Abandon()
		return
	}
	err := s.hardware.watchdog.Stop()
	if err != nil {
		s.Log(quorumdisk.Error, fmt.Sprintf("stop the watchdog: %v", err))
	}
}
