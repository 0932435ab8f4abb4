package quorumdisk

import (
	"time"

	"github.com/haobox/haobox/conf/config"
)

// This file collects signs of life of the other nodes, for fence_qdisk (fence.go). A node counts as off when its
// watchdog must have expired, and that time counts from its last sign of life. In doubt, a sign of life is assumed,
// which only makes the wait longer.
//
// Each node has two blocks on the quorum disk: a status block with its heartbeat, and a fence block. A run is one life
// of a daemon (Config.Run). A guarantee is its promise that its watchdog is armed. A renewal is the write of its fence
// block in each cycle. c.victims and c.peers are indexed by node ID, and c.victims has every node that this one might
// have to fence.

// evidence is what this node has seen of one run of another node's daemon. It is collected all the time, so that the
// wait for a watchdog can begin at the last sign of life, long before anybody asks for it.
type evidence struct {
	// run and boot identify the daemon that has given the guarantee, and its node's boot. run is 0 without a
	// guarantee.
	run, boot uint64
	// block is the last fence block of that run. onDisk is true if the last read found it.
	block  FenceBlock
	onDisk bool
	// heartbeat is the last Timestamp that the node has written.
	heartbeat uint64
	// aliveAt is when this node last saw a sign of life, or could have missed one.
	aliveAt time.Duration
	// exemptUntil is until when the node may feed its watchdog without a sign of life (maintenance.go).
	exemptUntil time.Duration
	// needsAck is true if the node said, when both were last in one ring, that it waits for this node's SignalAck.
	needsAck bool
	// rebooted is true if a later boot has replaced the block.
	rebooted bool
	// contested is true if the disk may have given its votes to another ring since the node's last renewal. A new
	// boot of the node may then have had quorum and started services, so that boot does not end a fencing.
	contested bool
}

// observe processes the node's fence block as it was just read. Any difference is a sign of life, because a torn or
// older block may hide a renewal.
func (e *evidence) observe(now time.Duration, b *FenceBlock) {
	found := b.Run == e.run
	changed := found && *b != e.block
	if found != e.onDisk || changed {
		e.aliveAt = now
	}
	if changed {
		e.noteExemption(now, b)
	}
	e.onDisk = found
	if found {
		// A higher sequence number is a renewal, and contested is only about the time since the last one.
		e.contested = e.contested && b.Sequence <= e.block.Sequence
		e.block, e.rebooted = *b, false
	} else if e.boot != 0 && b.FormerBoot == e.boot {
		e.rebooted = true
	}
}

// observeFenceBlocks is called after each read of the fence blocks. unbroken says that the read came soon after the
// last one, and that the disk has kept this node's block. Otherwise the disk may have come back from a snapshot, and
// an unchanged block means nothing.
func (c *Core) observeFenceBlocks(unbroken bool) {
	for id := range c.victims {
		e := &c.victims[id].evidence
		if e.run == 0 {
			continue
		}
		e.observe(c.now.Mono, &c.fenceDisk.blocks[id-1])
		if !unbroken {
			e.aliveAt, e.contested = c.now.Mono, true
		}
	}
}

// observeHeartbeats is called after each read of the status blocks, and looks for two more signs of life. One is a
// heartbeat, which may come from a boot that cannot write its fence block. The other is a lease, with which a node
// feeds its watchdog without any write while the storage pauses.
func (c *Core) observeHeartbeats() {
	// masters are the nodes that claim to be the master, and whose heartbeat is current.
	var masters Mask
	for id := range c.peers {
		if p := &c.peers[id]; p.block.State == StateMaster && p.misses == 0 {
			masters = masters.With(id)
		}
	}
	for id := range c.victims {
		e, p := &c.victims[id].evidence, &c.peers[id]
		newHeartbeat := e.onDisk && p.lastHeartbeat != e.heartbeat
		if newHeartbeat || p.leasedUntil > c.now.Mono {
			e.aliveAt = c.now.Mono
		}
		e.heartbeat = p.lastHeartbeat
		// The disk gives its votes to the master's ring. c.members is the ring of this node.
		masterElsewhere := masters&^c.members != 0
		newBootIsMaster := e.rebooted && masters.Has(id)
		if masterElsewhere || newBootIsMaster {
			e.contested = true
		}
	}
}

// needsAllNodes reports whether, without the disk's votes, it takes all nodes to reach quorum votes. That is so if the
// disk has its default votes. A ring that lacks this node can then have quorum only with the disk.
func (c Config) needsAllNodes(quorum int) bool {
	return c.NodeVotes[c.Node] > 0 && config.QuorumNeedsAll(c.NodeVotes[:], min(quorum, c.Quorum))
}
