//go:build linux

// This file has what qdiskd does to its machine: it reboots it, stops corosync, gives itself real-time priority, and
// runs the heuristics, which are the administrator's tests of whether this node is fit. The type boot is the start of
// the daemon, and has its options.

package qdiskdhost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/probe"
	"github.com/haobox/haobox/platform/proc"
)

// errNoReboot takes the place of a reboot with --no-reboot, and where the nodes share this machine.
var errNoReboot = errors.New("reboot not wanted")

const (
	// leaveLimit bounds the attempt to leave the cluster. Our choice.
	leaveLimit = 10 * time.Second
	// rebootPause gives a person time to read why that has failed, before the node reboots (qdiskd(8)).
	rebootPause = 5 * time.Second
)

// highestPriority is the highest real-time priority, which corosync gives itself. While corosync waits for the vote
// of this daemon, and any program has sent it another request, it uses all the processor time that it gets. On the
// same processor, this daemon would then never vote with a lower priority. With the same one, it would wait 100 ms
// for its turn after each sleep. So this daemon takes the highest priority, and moves corosync to the next one.
const highestPriority = 99

// gcPercent lets the heap grow by a quarter between two collections. Our choice.
const gcPercent = 25

// hardware returns the operations on the real machine. sharedMachine says that all nodes run on this one machine,
// which must then be neither rebooted nor given real-time processes.
func (b *boot) hardware(sharedMachine bool, e cluster.Engine) hardware {
	env := daemon.Unconfined(b.d)
	m := hardware{reboot: host.Reboot, leave: leaveCorosync, run: func(ctx context.Context, program string) error {
		return heuristic(ctx, env, program)
	}}
	switch {
	case sharedMachine:
		// Only this node's cluster engine is ended. A reboot that returns has failed, so the error is never nil.
		// m.harden stays nil, which leaves memory and scheduling alone.
		m.reboot = func() error { return errors.Join(errNoReboot, killNode(e)) }
		m.leave = func(context.Context) error { return killNode(e) }
		return m
	case b.NoReboot:
		m.reboot = func() error { return errNoReboot }
	}
	lockOnce := sync.OnceFunc(b.lockMemory)
	m.harden = func(scheduler string, priority int) error {
		lockOnce()
		return b.schedule(scheduler, priority)
	}
	return m
}

// lockMemory keeps the daemon in memory, so that a heartbeat never waits for paging. The daemon also works without
// that, so a failure is only logged.
func (b *boot) lockMemory() {
	debug.SetGCPercent(gcPercent) // Locked memory is scarce, so a small heap is worth some processor time.
	if err := errors.Join(proc.TrimMemory(), proc.LockMemory()); err != nil {
		b.d.Warnf("%v", err)
	}
	b.d.StayResident()
}

// schedule applies the attributes scheduler and priority of quorumd. priority counts only for the scheduler "other",
// as a nice value. The real-time schedulers always use highestPriority.
func (b *boot) schedule(scheduler string, priority int) error {
	policy := proc.SchedRR
	switch scheduler {
	case "fifo":
		policy = proc.SchedFIFO
	case "other":
		return proc.Schedule(proc.SchedOther, priority)
	}
	if err := proc.Schedule(policy, highestPriority); err != nil || b.corosyncPID <= 0 {
		return err
	}
	return proc.Demote(b.corosyncPID, highestPriority-1)
}

// killNode ends the cluster engine of this node, if the engine can do that.
func killNode(e cluster.Engine) error {
	admin, is := e.(cluster.Admin)
	if !is {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), endLimit)
	defer cancel()
	return admin.Kill(ctx, e.Local().ID, "the quorum disk requires this node to reboot")
}

// leave carries out the option stop_cman of qdiskd(8): a node without its quorum disk leaves the cluster. If it cannot
// leave, it reboots.
func (b *boot) leave(ctx context.Context, m hardware) error {
	b.d.Errorf("Telling CMAN to leave the cluster; qdisk is not available")
	limited, cancel := context.WithTimeout(ctx, leaveLimit)
	defer cancel()
	err := m.leave(limited)
	if err == nil {
		return nil
	}
	b.d.Errorf("Could not leave the cluster - rebooting: %v", err)
	if err := b.d.Env.Clock.Sleep(ctx, rebootPause); err != nil {
		return err // Somebody has stopped the daemon meanwhile.
	}
	return errors.Join(err, m.reboot())
}

// leaveCorosync stops corosync on this node, whoever objects.
func leaveCorosync(ctx context.Context) error {
	c, err := corosync.DialCfg(ctx, corosync.Config{})
	if err != nil {
		return err
	}
	defer c.Close()
	return c.TryShutdown(ctx, corosync.ShutdownImmediate)
}

// heuristic does the check itself if the program has one of our forms, and runs the
// program in a shell otherwise:
//
//	ping:ADDR  link:IFACE  tcp:ADDR:PORT  file:PATH
//
// It returns nil if the check has passed. The error wraps quorumdisk.ErrUnclear if the failure may say nothing about
// the node.
func heuristic(ctx context.Context, env platform.Env, program string) error {
	kind, value, _ := strings.Cut(program, ":")
	switch kind {
	case "ping":
		at, err := netip.ParseAddr(value)
		if err != nil {
			return err
		}
		return probe.Client{}.Ping(ctx, at)
	case "tcp":
		return probe.Client{}.Connect(ctx, value)
	case "link":
		return carrier(env, value)
	case "file":
		return runAbandonable(ctx, func() error { _, err := env.FS.Stat(value); return err })
	}
	r, err := env.Runner.Run(ctx,
		platform.Cmd{Path: "/bin/sh", Args: []string{"sh", "-c", program}, Env: env.Environ()})
	switch {
	case platform.Unknown(err):
		return fmt.Errorf("%w: %w", quorumdisk.ErrUnclear, err)
	case err != nil:
		return err
	case r.TimedOut:
		return errors.New("took too long")
	case !r.OK() && r.Confined:
		return fmt.Errorf("%w: sh returned %d, maybe for lack of privileges: haobox-agents.service is not running",
			quorumdisk.ErrUnclear, r.ExitCode)
	case !r.OK():
		return fmt.Errorf("sh returned %d", r.ExitCode)
	}
	return nil
}

// carrier returns an error unless a network interface has a link (sysfs-class-net).
func carrier(env platform.Env, iface string) error {
	if slices.Contains([]string{"", ".", ".."}, iface) || strings.ContainsAny(iface, "/\x00") {
		return fmt.Errorf("interface '%s': %w", iface, fs.ErrInvalid)
	}
	b, err := env.FS.ReadFile("/sys/class/net/" + iface + "/carrier")
	if err != nil {
		return err // an interface that is down gives EINVAL
	}
	if strings.TrimSpace(string(b)) != "1" {
		return fmt.Errorf("%s has no carrier", iface)
	}
	return nil
}

// runAbandonable runs f, which may block in the kernel forever, as on a disk that hangs. When ctx ends, it returns and
// leaves the goroutine behind.
func runAbandonable(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
