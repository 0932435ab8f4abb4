//go:build linux

package qdiskdhost

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// memoryDisk is a disk in memory.
type memoryDisk []byte

func (memoryDisk) SectorSize() int                    { return 512 }
func (m memoryDisk) ReadAt(b []byte, at int64) error  { copy(b, m[at:]); return nil }
func (m memoryDisk) WriteAt(b []byte, at int64) error { copy(m[at:], b); return nil }

// node is a whole daemon, alone in its cluster, on a clock that the test moves.
type node struct {
	*shell
	t     *testing.T
	env   *platformtest.Env
	sig   chan os.Signal
	ended chan struct{}
	err   error // of its end
}

func startNode(t *testing.T, e cluster.Engine, setup quorumdisk.Setup, m hardware) *node {
	t.Helper()
	n := &node{t: t, env: platformtest.NewEnv(t), sig: make(chan os.Signal), ended: make(chan struct{})}
	n.env.Env.FS = host.NewFS(platformtest.ShortDir(t))
	disk := make(memoryDisk, quorumdisk.MinSize(512))
	if err := quorumdisk.Format(disk, quorumdisk.Header{}, 1, nil); err != nil {
		t.Fatal(err)
	}
	up := make(chan struct{})
	go func() {
		defer close(n.ended)
		cfg := daemon.Config{Name: name, Signals: n.sig, NoConfig: true}
		n.err = daemon.Run(t.Context(), n.env.Env, cfg, func(ctx context.Context, d *daemon.Daemon) (err error) {
			defer close(up)
			n.shell, err = newShell(ctx, d, e, setup, disk, m)
			return err
		})
	}()
	t.Cleanup(func() { <-n.ended })
	select {
	case <-up:
	case <-n.ended:
	}
	return n
}

// do runs f in the daemon's loop, unless that has ended.
func (n *node) do(f func()) { _ = n.d.Loop.Do(n.t.Context(), f) }

// cycle runs one cycle, and waits for its calls of the disk.
func (n *node) cycle() {
	n.do(func() { n.env.Clock.Advance(time.Second); n.Step(quorumdisk.Timer{}) })
	for range 3 {
		_ = n.io.Do(n.t.Context(), func() {})
		n.do(func() {})
	}
}

// until runs cycles until done returns true.
func (n *node) until(what string, done func() bool) {
	n.t.Helper()
	platformtest.Eventually(n.t, what, func() error {
		for range 15 {
			n.cycle()
			if done() {
				return nil
			}
		}
		return fmt.Errorf("the log is %q", logged(n.shell))
	})
}

// end runs cycles until the daemon has ended.
func (n *node) end() {
	n.t.Helper()
	n.until("it ends", func() bool { return n.ctx.Err() != nil })
	<-n.ended
}

func (n *node) master() *node {
	n.t.Helper()
	n.until("it votes as master", func() (cast bool) { n.do(func() { cast = n.Report().Cast }); return cast })
	return n
}

// exitStatus waits for the end.
func (n *node) exitStatus() int {
	<-n.ended
	if exit, is := errors.AsType[*exit.Error](n.err); is {
		return exit.Code
	}
	return 0
}

// TestStartAndStop: systemd hears that the daemon is ready. After a stop, the log has no
// complaint, and nothing uses the disk or the status file. It is not parallel: it sets a variable.
func TestStartAndStop(t *testing.T) {
	socket := platformtest.ShortDir(t) + "/notify"
	systemd, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", socket)
	n := startNode(t, &engineStub{}, oneNode(), hardware{watchdog: &dog{}}).master()
	n.sig <- os.Interrupt
	n.end()
	_ = systemd.SetReadDeadline(time.Now().Add(platformtest.Patience))
	for b, size := make([]byte, 100), 0; string(b[:size]) != "READY=1"; {
		if size, _, err = systemd.ReadFrom(b); err != nil {
			platformtest.TimedOut(t, "systemd hears READY=1: %v", err)
		}
	}
	if log := logged(n.shell); strings.Contains(log, "watchdog") || strings.Contains(log, "status file") {
		t.Errorf("the log is %q", log)
	}
	if n.io.Do(t.Context(), func() {}) == nil {
		t.Error("calls of the disk are still made")
	}
	select {
	case <-n.status: // closed
	default:
		t.Error("the writer of the status file was not told to end")
	}
}

// TestWatchdog: it is disarmed only when the daemon is stopped (qdiskd(8), -w).
func TestWatchdog(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name      string
		happens   func(*node, *engineStub)
		status    int
		says, log string
	}{
		{"stopped", func(n *node, _ *engineStub) { n.sig <- os.Interrupt }, 0, "<nil>", "exiting: stopped"},
		{"the engine is gone", func(_ *node, e *engineStub) { e.watch(cluster.Lost{Err: errBroken}) },
			255, "the cluster manager is gone: broken", "its watchdog will reset it"},
		{"a vote is refused", func(_ *node, e *engineStub) { e.fail(errBroken) },
			255, "vote of the quorum device: broken", "its watchdog will reset it"},
		{"the reboot fails", func(n *node, _ *engineStub) {
			n.do(func() { n.Do(quorumdisk.Reboot{Reason: "evicted"}) })
		},
			255, "has to go down (evicted), but is still running: " + errNoReboot.Error(), ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			e, w := &engineStub{}, &dog{}
			n := startNode(t, e, oneNode(), hardware{watchdog: w, reboot: func() error { return errNoReboot }}).
				master()
			tc.happens(n, e)
			n.end()
			status, log := n.exitStatus(), logged(n.shell)
			if status != tc.status || !strings.Contains(fmt.Sprint(n.err), tc.says) || !strings.Contains(log, tc.log) {
				t.Errorf("status %d: %v; the log is %q", status, n.err, log)
			}
			if disarm := tc.status ==
				0; w.fed.Load() == 0 || w.stopped.Load() != disarm || w.abandoned.Load() == disarm {
				t.Errorf("fed %d times, disarmed %v, abandoned %v", w.fed.Load(), w.stopped.Load(), w.abandoned.Load())
			}
			if !strings.Contains(e.answered(), "close") {
				t.Error("the engine was not closed")
			}
		})
	}
}

// TestWatchdog_EarlyReboot: it stays armed even if the node has to go down before it takes part.
func TestWatchdog_EarlyReboot(t *testing.T) {
	t.Parallel()
	w := &dog{}
	n := startNode(t, &engineStub{}, oneNode(), hardware{watchdog: w, reboot: func() error { return errNoReboot }})
	n.do(func() { n.Do(quorumdisk.Reboot{}) })
	if n.exitStatus() != 255 || w.stopped.Load() || !w.abandoned.Load() {
		t.Errorf("%v; disarmed %v, abandoned %v", n.err, w.stopped.Load(), w.abandoned.Load())
	}
}

// TestWatchdog_FailedStart: a daemon that cannot join its group does not reset the node.
func TestWatchdog_FailedStart(t *testing.T) {
	t.Parallel()
	w := &dog{}
	n := startNode(t, &engineStub{err: errBroken}, oneNode(), hardware{watchdog: w})
	if n.shell != nil || n.exitStatus() == 0 || !w.stopped.Load() {
		t.Errorf("disarmed %v", w.stopped.Load())
	}
}

// TestWatchdog_Faults are logged.
func TestWatchdog_Faults(t *testing.T) {
	t.Parallel()
	n := startNode(t, &engineStub{}, oneNode(), hardware{watchdog: &dog{err: errBroken}}).master()
	n.sig <- os.Interrupt
	n.end()
	if log := logged(n.shell); !strings.Contains(log, "; broken;") ||
		!strings.Contains(log, "stop the watchdog: broken") {
		t.Errorf("the log is %q", log)
	}
}

// TestEngineWithoutDevice: the daemon still elects a master, and says that the disk has no votes.
func TestEngineWithoutDevice(t *testing.T) {
	t.Parallel()
	n := startNode(t, struct{ cluster.Engine }{&engineStub{}}, oneNode(), hardware{}).master()
	n.do(func() { n.Do(quorumdisk.Kill{Node: 2}) })
	n.sig <- os.Interrupt
	n.end()
	if n.err != nil || !strings.Contains(logged(n.shell), "mastership only") {
		t.Errorf("%v; the log is %q", n.err, logged(n.shell))
	}
}

// TestControlSocket has the status and the metrics, and switches debug lines on and off.
func TestControlSocket(t *testing.T) {
	t.Parallel()
	n := startNode(t, &engineStub{}, oneNode(), hardware{}).master()
	c := api.NewClient(n.env.FS).WithLimit(platformtest.Patience)
	a, err := api.GetDiskStatus.Call(t.Context(), c)
	if err != nil || a.Master != 1 || !a.Vote {
		t.Errorf("the status is %+v, %v", a, err)
	}
	page, err := api.GetMetrics(api.Qdiskd).Call(t.Context(), c)
	if err != nil || !strings.Contains(string(page), "haobox_qdisk_read_age_seconds 0\n") {
		t.Errorf("%v; the metrics are:\n%s", err, page)
	}
	for _, want := range []bool{true, false} {
		got, err := api.ToggleDiskDebug.Call(t.Context(), c)
		line := fmt.Sprint("debug ", want)
		n.do(func() { n.Log(quorumdisk.Debug, line) })
		if err != nil || got.Debug != want || strings.Contains(logged(n.shell), line) != want {
			t.Errorf("debug is %v, want %v: %v; the log is %q", got, want, err, logged(n.shell))
		}
	}
}

// TestEverySecond: the daemon runs its heuristics again and again, keeps its priority, and takes
// over a configuration that another program has activated.
func TestEverySecond(t *testing.T) {
	t.Parallel()
	var runs, hardened atomic.Int64
	setup := oneNode()
	setup.Heuristics = []quorumdisk.Heuristic{{Program: "check", Score: 1, Interval: time.Second, TKO: 1}}
	n := startNode(t, &engineStub{}, setup, hardware{
		run:    func(context.Context, string) error { runs.Add(1); return nil },
		harden: func(string, int) error { hardened.Add(1); return nil }})
	n.until("the heuristic runs again", func() bool { return runs.Load() > 3 && hardened.Load() > 3 })
	n.activateConf()
	n.until("the status file is written", func() bool { _, err := n.env.Env.FS.Stat("/status"); return err == nil })
}

// activateConf activates a configuration with the nodes a and b and a status file, as another program would.
func (n *node) activateConf() {
	n.t.Helper()
	conf := `<cluster name="c" config_version="2"><quorumd label="q" status_file="/status"/>
		<clusternodes><clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/></clusternodes></cluster>`
	files := n.env.Env.FS
	err := files.MkdirAll(path.Dir(config.RunningPath), 0o755)
	if err = errors.Join(err, files.WriteFile(config.RunningPath, []byte(conf), 0o600)); err != nil {
		n.t.Fatal(err)
	}
}

// TestControlSocket_Fence: fence_qdisk hears why the daemon cannot fence a node.
func TestControlSocket_Fence(t *testing.T) {
	t.Parallel()
	n := startNode(t, &engineStub{}, oneNode(), hardware{}).master()
	n.activateConf()
	n.until("it has the configuration", func() bool { return n.d.Conf() != nil })
	c := api.NewClient(n.env.FS).WithLimit(platformtest.Patience)
	for _, err := range []error{
		api.CheckFenceByDisk.Call(t.Context(), c, api.DiskFence{Node: "b"}),
		api.FenceByDisk.Call(t.Context(), c, api.DiskFence{Node: "b"}),
	} {
		if err == nil || !strings.Contains(err.Error(), "started without fence_qdisk") {
			t.Errorf("the answer is %v", err)
		}
	}
}
