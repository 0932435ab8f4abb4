package quorumdisk

import (
	"fmt"
	"time"
)

// This file reads and writes the fence blocks, through which fence_qdisk works (fence.go). Each node writes only its
// own block. That holds its notices, which tell other nodes to reboot, and its release, which says that its watchdog
// may be disarmed. A heartbeat may feed the watchdog only after this node has written its block, read it back, and
// found no notice for itself. So a node that can no longer see a notice cannot keep running on heartbeats.
//
// A "run" identifies one process of qdiskd. A notice is the run that must go down. A "guarantee" is a node's promise
// that its watchdog is armed. A "call" is one read or write of the blocks: the core emits it, and gets its result
// later as an event.

// fenceDisk is this node's use of the fence blocks. One call is under way at most.
//
// A cycle begins with a read of all blocks, and ends with a renewal: a write of this node's block with a new Sequence.
// In this order, a read shows whether the disk has lost anything since the last cycle.
type fenceDisk struct {
	// want is this node's block, as it is to be on the disk.
	want FenceBlock
	// writing is the block of the last write, which began at writingAt.
	writing   FenceBlock
	writingAt time.Duration
	// former is the block that this node's previous daemon has left on the disk.
	former FenceBlock
	// busy is true while a call is under way. The last read began at calledAt.
	busy     bool
	calledAt time.Duration
	// written is true if the notices and the release in want have been on the disk since writtenAt, as far as reads
	// have shown.
	written   bool
	writtenAt time.Duration
	// verified is true if a read has shown that too.
	verified bool
	// writeDue and readDue are true if that call is to begin as soon as possible. A failed one waits for the next
	// cycle.
	writeDue, readDue bool
	// blocks is the result of the last good read, which began at readAt. It is nil before the first one.
	blocks *FenceBlocks
	readAt time.Duration
	// renewed is the Sequence of the last write that was read back without a notice, or 0. That write began at
	// renewedAt.
	renewed   uint64
	renewedAt time.Duration
	// urgent is true if that write was too old to let the last heartbeat feed the watchdog, as on a slow disk. The
	// next renewal is then read back at once, and feeds the watchdog.
	urgent bool
	// exemptUntil is the end of the exemption that every fencer will find on the disk (maintenance.go).
	exemptUntil time.Duration
}

// scheduleWrite notes that want differs from what is on the disk, and has it written as soon as possible.
func (d *fenceDisk) scheduleWrite() { d.written, d.verified, d.writeDue = false, false, true }

// readFenceBlocks begins a read as soon as the disk has answered the last call. Without fence_qdisk (cfg.Fencing), no
// block is read.
func (c *Core) readFenceBlocks() {
	c.fenceDisk.readDue = c.cfg.Fencing
	c.callFenceDisk()
}

// renewFenceBlock is called after a heartbeat, and makes the next renewal due. It does so only if the last one has
// been read back, so a node that could not see a notice stops renewing its block.
func (c *Core) renewFenceBlock() {
	d := &c.fenceDisk
	readBack := d.verified && d.renewed == d.want.Sequence
	if readBack && c.phase != phaseLeaving {
		d.writeDue, d.urgent = true, !c.heartbeatFeeds()
		awaitsExemption := c.inMaintenance() && !c.isExempt()
		d.readDue = d.readDue || d.urgent || awaitsExemption
	}
}

// callFenceDisk begins the call that is due, unless one is under way. A write goes before a read.
func (c *Core) callFenceDisk() {
	switch d := &c.fenceDisk; {
	case d.busy:
		return
	case d.writeDue:
		d.want.Run, d.want.Boot = c.cfg.Run, c.cfg.Boot
		d.want.Watchdog, d.want.KeptOpen = c.cfg.Watchdog, c.cfg.WatchdogKeptOpen
		d.want.Sequence++
		c.listAbsent(&d.want)
		c.claimExemption()
		d.busy, d.writeDue, d.writing, d.writingAt = true, false, d.want, c.now.Mono
		c.emit(WriteFence{d.want})
	case d.readDue:
		d.busy, d.readDue, d.calledAt = true, false, c.now.Mono
		c.emit(ReadFence{})
	}
}

// handleFenceWrote takes the result of a write. After a failure, the next read has the block written again.
func (c *Core) handleFenceWrote(ev FenceWrote) {
	d := &c.fenceDisk
	d.busy = false
	switch {
	case ev.Err != nil:
		c.fault(faultOfFence, "Error writing the fence block: %v", ev.Err)
		d.written, d.verified = false, false
	case !d.written:
		// If a notice or the release was added to want during the write, the disk does not have it yet.
		d.written, d.writtenAt = d.writing == d.want, c.now.Mono
	}
}

// handleFenceRead takes the fence blocks of all nodes. It reboots this node if one of them has a notice for it.
// Otherwise it checks that the disk has kept this node's block, and looks for signs of life of the others.
func (c *Core) handleFenceRead(ev FenceRead) {
	d := &c.fenceDisk
	d.busy = false
	if ev.Err != nil {
		c.fault(faultOfFence, "Error reading the fence blocks: %v", ev.Err)
		return
	}
	for i := range ev.Blocks {
		if ev.Blocks[i].Notices[c.cfg.Node-1] == c.cfg.Run {
			c.logf(Emergency, "Fenced by node %d - REBOOTING", i+1)
			c.reboot(fmt.Sprintf("fenced by node %d", i+1))
			return
		}
	}
	own := ev.Blocks[c.cfg.Node-1]
	// This is the first read, so the block is that of this node's previous daemon.
	if d.blocks == nil {
		d.former, d.want.FormerBoot = own, own.bootBefore(c.cfg.Boot)
	}
	// The disk returns exactly what this daemon has last written, so that write counts as read back. Run is 0 in a
	// blank or torn block, which would otherwise equal d.writing before the first write.
	intact := own.Run != 0 && own == d.writing
	if intact {
		d.renewed, d.renewedAt = own.Sequence, d.writingAt
		d.exemptUntil = d.writingAt + own.exemption()
	}
	// The last heartbeat may have been unable to feed the watchdog for lack of this read. It does so now, if both the
	// renewal and the heartbeat are recent enough.
	mayFeed := c.heartbeatFeeds() && c.proofIsTimely(c.io.lastGoodWriteAt)
	if d.urgent && mayFeed {
		d.urgent = false
		c.feed(d.renewedAt)
	}
	// After a lost write or a long gap between two reads, the disk may have come back from a snapshot. Another node's
	// unchanged block then does not show that the node is dead.
	unbroken := intact && c.now.Mono-d.readAt <= c.cfg.evictionTimeout()
	d.blocks, d.readAt = ev.Blocks, d.calledAt
	d.verified = d.written && own == d.want
	if !d.verified {
		d.scheduleWrite()
	}
	c.adoptGuarantees() // The blocks list the guarantees of absent nodes: see absent.go.
	c.observeFenceBlocks(unbroken)
}
