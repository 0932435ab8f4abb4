//go:build linux

// Package qdiskdhost runs qdiskd, the daemon of the quorum disk, on a real machine. qdiskd writes this node's
// heartbeat on a disk that all nodes share, finds out who is there, and gives the disk's votes to the part of the
// cluster that has the master.
//
// The order of its end: the votes are taken back, the slot on the disk is
// released, then the watchdog is disarmed, the engine closed, and the log
// written. A disk that hangs is left behind.
package qdiskdhost

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/blockdev"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	name = "qdiskd"
	// ExitFailed is the status after any failure to start or to go on.
	ExitFailed = 255
	// fileSectorSize is the sector size of a file that stands in for the disk, in bytes.
	fileSectorSize = 512
)

// Options are what the command line says.
type Options struct {
	// Foreground keeps the daemon in the foreground, with its log on standard error as well.
	Foreground bool
	// Debug logs debug lines from the start.
	Debug bool
	// NoReboot makes the daemon exit where it would reboot the node.
	NoReboot bool
	// Watchdog is the device to use instead of that of cluster.conf, or "".
	Watchdog string
	// ConfigApply is the node's part in a change of the configuration.
	ConfigApply *configapply.Node
}

// Serve runs the daemon until it ends. args is the whole command line. An error carries the exit status.
func Serve(ctx context.Context, env platform.Env, args []string, o Options) error {
	if daemon.LockHolder(env, name) != 0 {
		fmt.Fprintln(env.Stdout, "QDisk services already running")
		return nil
	}
	toggle := make(chan os.Signal, 1)
	signal.Notify(toggle, syscall.SIGUSR1)
	defer signal.Stop(toggle)
	cfg := daemon.Config{
		Name: name, LogName: "QDISKD", Args: args, Foreground: o.Foreground, Debug: o.Debug,
		ConfigApply: o.ConfigApply,
	}
	err := daemon.Run(ctx, env, cfg, func(ctx context.Context, d *daemon.Daemon) error {
		if d.Conf().Quorumd == nil {
			d.TakeNext() // A change that adds the disk may be under way. Load its cluster.conf ahead of the others.
		}
		if d.Conf().Quorumd == nil {
			return exit.Errorf(ExitFailed, "%s: there is no quorumd in cluster.conf", name)
		}
		d.Started()
		b := &boot{d: d, Options: o, toggle: toggle, routesAdded: d.DeferRoutes()}
		go b.run(ctx)
		return nil
	})
	// daemon.Run gives its own failures the general status 1. qdiskd exits with ExitFailed instead.
	var ended *exit.Error
	hasOwnStatus := errors.As(err, &ended) && ended.Code != 1
	if err != nil && !hasOwnStatus {
		return exit.Errorf(ExitFailed, "%w", err)
	}
	return err
}

// boot starts the daemon in a goroutine of its own: it waits for the engine (corosync, or the embedded one), opens the
// disk, and then makes the shell. The shell is the running daemon with its access to this machine.
type boot struct {
	Options
	d *daemon.Daemon
	// toggle gets SIGUSR1, which switches the debug lines on or off.
	toggle <-chan os.Signal
	// routesAdded is called when the shell answers requests.
	routesAdded func()
	// corosyncPID is the process id of corosync, or 0 if that is not known.
	corosyncPID int
	// diskPath is the device that openDisk has found.
	diskPath string
}

func (b *boot) run(ctx context.Context) {
	if err := b.begin(ctx); err != nil && ctx.Err() == nil {
		b.d.Errorf("%v", err)
		b.d.Stop(exit.Errorf(ExitFailed, "%s: %w", name, err))
	}
}

// begin waits until the node may start, opens the disk, and has the loop arm the watchdog and start the shell.
func (b *boot) begin(ctx context.Context) error {
	// If the last qdiskd has left its watchdog armed, opening the watchdog now would call off the node's reset.
	if err := awaitReset(ctx, b.d); err != nil {
		return err
	}
	e, err := b.d.Admit(ctx, b.d.AwaitEngine) // It waits for an engine that has the cluster of cluster.conf.
	if err != nil {
		return err
	}
	handedOver := false // Once the disk is open, the loop owns the engine. Each earlier return closes it.
	defer func() {
		if !handedOver {
			e.Close()
		}
	}()
	conf := b.d.Conf()
	setup, logs, err := quorumdisk.Prepare(conf, int(e.Local().ID))
	for _, l := range logs {
		b.d.Line(l.Level, l.Text)
	}
	if err != nil {
		return originalErrorf("Configuration failed: %v", err)
	}
	b.d.Debugf("Run Flags: %08x", setup.RunFlags)
	setup.Incarnation = quorumdisk.Incarnation(b.d.Env.Clock.Now().Unix())
	// The lowest bit is set because Run must not be 0.
	setup.Run, setup.Boot = rand.Uint64()|1, bootID(b.d.Env.FS, b.d.Env.Getenv("QDISKD_BOOT_ID"))
	stack, onCorosync := localnode.StackOf(b.d.Env), localnode.OnCorosync(b.d.Env)
	sharedMachine := !stack.OwnsMachine()
	if onCorosync {
		b.checkCorosync(ctx, &setup)
	}
	m := b.hardware(sharedMachine, e)
	disk, err := b.openDisk(&setup, sharedMachine)
	if err != nil {
		if setup.StopCman { // With stop_cman, a node without its disk leaves the cluster.
			err = errors.Join(err, b.leave(ctx, m))
		}
		return err
	}
	handedOver = true
	if onCorosync {
		go b.keepMark(ctx, e) // It records on the disk with which configuration the cluster last had quorum.
	}
	b.d.Loop.Post(func() {
		if path := b.watchdogPath(&setup, sharedMachine); path != "" {
			// The watchdog is armed only here, in the loop. A daemon that was stopped meanwhile never gets here, and
			// would not disarm a watchdog that was armed earlier.
			if m.watchdog, err = arm(b.d, path, &setup, openWatchdog); err != nil {
				e.Close()
				b.d.Errorf("%v", err)
				b.d.Stop(exit.Errorf(ExitFailed, "%s: %w", name, err))
				return
			}
		}
		s, err := newShell(ctx, b.d, e, setup, disk, m) // Even if it fails, it has the engine closed at the end.
		if err != nil {
			b.d.Stop(exit.Errorf(ExitFailed, "%s: %w", name, err))
			return
		}
		b.routesAdded()
		go s.followWeight(ctx)
		go s.followMaintenance(ctx)
		go s.followOffProofs(ctx)
		askRouters := stack.HasNetwork() && len(setup.Heuristics) == 0
		go s.followNetwork(ctx, askRouters)
		s.debug = b.Debug
		if now := b.d.Conf(); now != conf { // The configuration has changed while the disk was opened.
			s.Reload(now)
		}
		go b.toggleDebug(ctx, s)
	})
	return nil
}

// toggleDebug switches the debug lines on or off at each SIGUSR1, until ctx ends.
func (b *boot) toggleDebug(ctx context.Context, s *shell) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.toggle:
			b.d.Loop.Post(func() { s.debug = !s.debug })
		}
	}
}

// checkCorosync fits setup to what corosync runs with, which need not come from cluster.conf. It warns of differences
// that matter.
func (b *boot) checkCorosync(ctx context.Context, setup *quorumdisk.Setup) {
	c, err := corosync.DialCMap(ctx, corosync.Config{})
	if err != nil {
		b.d.Warnf("read corosync's configuration: %v", err)
		return
	}
	defer c.Close()
	b.corosyncPID = c.DaemonPID()
	// Assume the worst of corosync's two timeouts: votes that are not renewed last for the longer one (VoteTimeout),
	// and a new membership waits for this daemon only for the shorter one (SyncTimeout).
	for _, key := range []string{"quorum.device.timeout", "quorum.device.sync_timeout"} {
		if ms, err := c.Uint(ctx, key); err == nil {
			setup.VoteTimeout = max(setup.VoteTimeout, time.Duration(ms)*time.Millisecond)
			setup.SyncTimeout = min(setup.SyncTimeout, time.Duration(ms)*time.Millisecond)
		}
	}
	if v, err := c.Uint(ctx, "quorum.device.votes"); err == nil && int(v) != setup.Votes {
		b.d.Warnf("corosync counts %d votes for the disk, cluster.conf has %d: "+
			"run cman_tool join, or change quorum.device.votes", v, setup.Votes)
	}
	recovery := setup.Interval * time.Duration(setup.TKO+setup.MasterWait+setup.UpgradeWait)
	ms, err := c.Uint(ctx, "runtime.config.totem.token")
	if err == nil && time.Duration(ms)*time.Millisecond <= recovery {
		b.d.Warnf("corosync's token timeout is %d ms, and a new master takes up to %d ms: "+
			"one side of a split may lose quorum during that time", ms, recovery.Milliseconds())
	}
}

// openDisk finds and opens the disk. It completes setup with what it learns: Device, Name and LastStanding.
// sharedMachine says that all nodes run on this one machine.
func (b *boot) openDisk(setup *quorumdisk.Setup, sharedMachine bool) (quorumdisk.Disk, error) {
	env := b.d.Env
	o := blockdev.Options{Write: true}
	path := env.FS.Path(setup.Device)
	if setup.Label != "" {
		var err error
		if path, err = b.findByLabel(setup.Label); err != nil {
			return nil, err
		}
		setup.Device = path
		b.d.Infof("Quorum Partition: %s Label: %s", setup.Device, setup.Label)
	} else if sharedMachine {
		// All nodes are on this machine, so a file is as good as a disk.
		o.File = fileSectorSize
	}
	b.diskPath = path
	d, err := blockdev.Open(path, o)
	if err != nil {
		return nil, err
	}
	err = checkDisk(d, setup.Device)
	need := quorumdisk.MinFenceSize(d.SectorSize())
	lacksFenceBlocks := setup.Fencing && d.Size() < need
	if err == nil && lacksFenceBlocks {
		err = fmt.Errorf("%s is too small for fence_qdisk: use a disk of at least %d KiB", setup.Device, need>>10)
	}
	if err != nil {
		go d.Close() // A disk that hangs must not keep the error from being reported.
		return nil, err
	}
	last, _ := quorumdisk.ReadStatus(blockdev.Limit(d, device.ProbeLimit), setup.Node) // Without it, the node is new.
	setup.LastStanding = last.Rank.Standing
	if setup.Name == "" {
		setup.Name = setup.Device
	}
	return d, nil
}

// findByLabel returns the path of the first quorum disk that has a label.
func (b *boot) findByLabel(label string) (string, error) {
	var unread []string
	found, err := device.LabelledDisk(blockdev.SystemRoots(b.d.Env.FS.Path), label, func(path string, err error) {
		if !device.NotQuorumDisk(err) {
			unread = append(unread, fmt.Sprintf("%s: %v", path, err))
		}
	})
	switch {
	case err != nil:
		return "", err
	case len(found) == 0:
		for _, line := range unread { // The disk may be one of those that could not be read.
			b.d.Warnf("%s", line)
		}
		return "", originalErrorf("Unable to match label '%s' to any device", label)
	case len(found) > 1:
		b.d.Warnf("%d matches found for label '%s'; please use 'device=' instead!", len(found), label)
	}
	return found[0].Path(), nil
}

// checkDisk returns why an open device cannot be used as the quorum disk, or nil.
func checkDisk(d *blockdev.Device, name string) error {
	h, err := quorumdisk.Probe(blockdev.Limit(d, device.ProbeLimit))
	switch {
	case device.NotQuorumDisk(err):
		return originalErrorf("Specified partition %s does not have a qdisk label", name)
	case err != nil:
		return err
	case h.Check(d.SectorSize()) != nil:
		return originalErrorf("Specified device %s does not match kernel's reported sector size (%d != %d)",
			name, h.SectorSize, d.SectorSize())
	case d.Size() < quorumdisk.MinSize(d.SectorSize()):
		return fmt.Errorf("%s is too small for a quorum disk", name)
	}
	return nil
}

// originalError is an error in the words of the original qdiskd, which begin with a capital letter.
type originalError string

func (t originalError) Error() string { return string(t) }

func originalErrorf(format string, args ...any) error {
	return originalError(fmt.Sprintf(format, args...))
}
