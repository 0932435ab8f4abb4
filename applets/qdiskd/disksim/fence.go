package disksim

import (
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
)

// This file simulates fencing through the quorum disk (fence_qdisk), which relies on the victim's watchdog. The
// daemons use one fence block per node on the disk for that. Daemon.fenced checks that a reported success is true.

// ReadFence reads the fence blocks.
func (d *Daemon) ReadFence(done func(*quorumdisk.FenceBlocks, error)) {
	d.m.Port.ReadFence(func(b *quorumdisk.FenceBlocks, err error) { d.run(func() { done(b, err) }) })
}

// WriteFence writes the node's fence block.
func (d *Daemon) WriteFence(b quorumdisk.FenceBlock, done func(error)) {
	d.m.Port.WriteFence(int(d.m.ID), b, func(err error) { d.run(func() { done(err) }) })
}

// QueryQuorum reads the engine's status at once, but delivers it later: after a millisecond, or when the engine no
// longer hangs. So the daemon may get an outdated answer.
func (d *Daemon) QueryQuorum(_ time.Duration, done func(cluster.Status, error)) {
	st, err := d.engine.Status(context.Background())
	d.process.After(time.Millisecond, func() { d.whenEngineAnswers(func() { done(st, err) }) })
}

// expired reports whether a watchdog's time is over. Its machine executes nothing more, even if it is still frozen.
func (m *Member) expired(w *watchdog) bool {
	return w.armed && m.c.Sim.Now() >= w.fedAt+m.Setup.Watchdog
}

// closeWatchdog is called when the daemon ends. It feeds the watchdog once more, as Linux does when the last
// descriptor is closed, unless systemd keeps one open. Only fence_qdisk depends on that, so clusters without it
// (Setup.Fencing) leave it out.
func (d *Daemon) closeWatchdog() {
	fedOnClose := d.m.Setup.Fencing && !d.Setup().WatchdogKeptOpen
	if fedOnClose && !d.m.expired(&d.watchdog) {
		d.watchdog.fedAt = d.m.c.Sim.Now()
	}
}

// Fence asks the node's daemon to fence another node, as fence_qdisk does. The result goes to Cluster.Fenced.
func (m *Member) Fence(victim *Member) {
	d := m.Host.Daemon()
	if d == nil || !m.Host.Executes() {
		return
	}
	// The boot that must end is the victim's last one with quorum. It is read now, because a daemon that is paused
	// runs the closure later.
	boot := victim.quorateBoot
	d.run(func() {
		m.c.Trace("%s is to fence %s", m.Name, victim.Name)
		if _, asked := d.fencing[int(victim.ID)]; !asked {
			d.fencing[int(victim.ID)] = boot
		}
		d.Step(quorumdisk.Fence{Node: int(victim.ID)})
	})
}

// fenced checks the rule of fence_qdisk against the machines, whatever the daemons believe.
// Services run only with quorum. So after a success, the victim's last boot that had quorum at the time of the request
// must have ended.
func (d *Daemon) fenced(result quorumdisk.Fenced) {
	c, boot := d.m.c, d.fencing[result.Node]
	delete(d.fencing, result.Node)
	c.Fenced = append(c.Fenced, result)
	victim := c.Member(cluster.NodeID(result.Node))
	c.Trace("%s has tried to fence %s: %v", d.m.Name, victim.Name, result.Err)
	reset := slices.ContainsFunc(victim.watchdogs, func(w *watchdog) bool {
		return w.boot == boot && victim.expired(w)
	})
	sameBoot := boot != 0 && victim.Host.Boot() == boot // With 0, the victim has never had quorum.
	stillRuns := sameBoot && !reset
	if result.Err == nil && stillRuns {
		c.Violate("safety rule: %s says that %s is fenced, but it runs", d.m.Name, victim.Name)
	}
}
