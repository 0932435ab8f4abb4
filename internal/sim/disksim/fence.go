package disksim

import (
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/quorumdisk"
)

// ReadFence reads the fence blocks.
func (d *Daemon) ReadFence(done func(*quorumdisk.FenceBlocks, error)) {
	d.m.Port.ReadFence(func(b *quorumdisk.FenceBlocks, err error) { d.run(func() { done(b, err) }) })
}

// WriteFence writes the node's fence block.
func (d *Daemon) WriteFence(b quorumdisk.FenceBlock, done func(error)) {
	d.m.Port.WriteFence(int(d.m.ID), b, func(err error) { d.run(func() { done(err) }) })
}

// Survey asks the engine. The answer is old if it is delayed.
func (d *Daemon) Survey(_ time.Duration, done func(cluster.Status, error)) {
	st, err := d.engine.Status(context.Background())
	d.process.After(time.Millisecond, func() { d.whenEngineAnswers(func() { done(st, err) }) })
}

// expired reports whether a watchdog's time is over. Its machine executes nothing more, even if it is still frozen.
func (m *Member) expired(w *watchdog) bool {
	return w.armed && m.c.Sim.Now() >= w.fedAt+m.Setup.Watchdog
}

// closeWatchdog feeds the watchdog once more, as Linux does when a process ends without disarming it. Only
// fence_qdisk depends on that.
func (d *Daemon) closeWatchdog() {
	if d.m.Setup.Fencing && !d.m.expired(&d.watchdog) {
		d.watchdog.fedAt = d.m.c.Sim.Now()
	}
}

// Fence asks the node's daemon to fence another node, as fence_qdisk does. The result goes to World.Fenced.
func (n *Node) Fence(victim *Node) {
	d := n.daemon
	if d == nil || !n.Executes() {
		return
	}
	d.run(func() {
		n.w.Trace("%s is to fence %s", n.Name, victim.Name)
		if _, asked := d.fencing[int(victim.ID)]; !asked {
			d.fencing[int(victim.ID)] = victim.quorateBoot
		}
		d.Step(quorumdisk.Fence{Node: int(victim.ID)})
	})
}

func (d *Daemon) fenced(result quorumdisk.Fenced) {
	boot := d.fencing[result.Node]
	delete(d.fencing, result.Node)
	d.m.c.fenced(d.m, result, boot)
}

// checkFenced checks the rule of fence_qdisk against the machines, whatever the daemons believe (docs/adr/0094).
// Services run only with quorum. So after a success, the victim's last boot that had quorum at the time of the request
// must have ended.
func (w *World) checkFenced(by *Member, result quorumdisk.Fenced, boot uint64) {
	w.Fenced = append(w.Fenced, result)
	v := w.Nodes[result.Node-1]
	w.Trace("%s has tried to fence %s: %v", by.Name, v.Name, result.Err)
	if result.Err == nil && v.up && v.boot == boot && !slices.ContainsFunc(v.watchdogs, v.expired) {
		w.Violate("safety rule: %s says that %s is fenced, but it runs", by.Name, v.Name)
	}
}
