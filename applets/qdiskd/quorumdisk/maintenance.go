package quorumdisk

import "time"

// In maintenance mode, a person works on the network or the storage. The master then evicts nobody, no node reboots
// for its disk or its score, and a daemon that is running feeds its watchdog. The votes follow their usual rules.
//
// A node that is cut off does not learn that the others have ended the mode, and fence_qdisk relies on its watchdog.
// So the node must first be exempt from its guarantee:
//  1. It writes into its fence block for how long the mode lasts.
//  2. It reads the block back, and finds no notice. A fencer reads that block after it has written its notice, so
//     every later fencer finds the exemption.
//  3. A fencer waits until the exemption is over, and only then for the watchdog.

// longestMaintenance bounds what one Maintenance event counts for, so that it fits a fence block. Our choice: the
// limit of "haobox cluster maintenance on". Only an adoption lasts longer, and the event is repeated.
const longestMaintenance = 7 * 24 * time.Hour

// clockTolerance says that the clocks of two nodes differ by at most one part in so many. Our choice: twice what
// adjtimex(2) may correct.
const clockTolerance = 1000

func (c *Core) inMaintenance() bool { return c.now.Mono < c.maintenanceEnd }

func (c *Core) handleMaintenance(ev Maintenance) {
	if ev.Left > 0 && !c.inMaintenance() {
		c.logf(Notice, "Maintenance mode is on: no node is evicted or reset for a lost disk or a lost quorum")
	}
	c.maintenanceEnd = c.now.Mono + min(max(ev.Left, 0), longestMaintenance)
}

// isExempt reports whether this node may feed its watchdog without any proof.
func (c *Core) isExempt() bool {
	return c.inMaintenance() && (!c.MustStayArmed() || c.now.Mono < c.fenceDisk.exemptUntil)
}

// claimExemption puts the rest of maintenance mode into the fence block that is about to be written. A fencer may
// read that block at once, so a shorter exemption counts from now on.
func (c *Core) claimExemption() {
	d := &c.fenceDisk
	d.want.Exempt = uint32(wholeSeconds(max(c.maintenanceEnd-c.now.Mono, 0)))
	d.exemptUntil = min(d.exemptUntil, c.now.Mono+d.want.exemption())
}

// noteExemption takes a fence block b that differs from the last one. Only a renewal can shorten an exemption, because
// an older block comes from a snapshot of the disk.
func (e *evidence) noteExemption(now time.Duration, b *FenceBlock) {
	var until time.Duration
	if b.Exempt > 0 {
		until = now + b.exemption() + b.exemption()/clockTolerance
	}
	if b.Sequence <= e.block.Sequence {
		until = max(until, e.exemptUntil)
	}
	e.exemptUntil = until
}

// staysExempt reports whether a node's exemption outlasts maintenance mode, because it has stopped writing its block.
// One that still writes hears of the mode's end within a few cycles, which is no fault.
func (c *Core) staysExempt(id int) bool {
	e := &c.victims[id].evidence
	return !c.inMaintenance() && c.now.Mono < e.exemptUntil && c.now.Mono-e.aliveAt > c.cfg.evictionTimeout()
}

// NotExempt returns the members that their watchdogs would reset if they lost both the disk and quorum, as far as
// this node can tell. Soon after maintenance mode has begun, there are none.
func (c *Core) NotExempt() (nodes Mask) {
	if c.cfg.Watchdog != 0 && !c.isExempt() {
		nodes = MaskOf(c.cfg.Node)
	}
	for id := range c.victims {
		v := &c.victims[id]
		if c.members.Has(id) && v.guarantee.Time != 0 && c.now.Mono >= v.evidence.exemptUntil {
			nodes = nodes.With(id)
		}
	}
	return nodes
}
