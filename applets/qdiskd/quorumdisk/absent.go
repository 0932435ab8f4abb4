package quorumdisk

// This file keeps the guarantees of absent nodes when a node joins, or when a daemon restarts. A guarantee is a
// node's promise that its watchdog is armed (guarantee.go). fence_qdisk cannot fence a failed node without it.
//
// The danger, with the nodes A, B and C:
//  1. C gives its guarantee to A, and then fails.
//  2. While A is apart from B, C boots without qdiskd, so its watchdog is not armed.
//  3. B and C get quorum together, and C starts services.
//  4. B joins A. If A still relied on the old guarantee, it would wait for a reset that never comes, and then call C
//     off.
//
// Step 3 is impossible if the nodes have quorum only all together, unless they have the disk's votes: A is missing,
// and C gets no votes from the disk without qdiskd. Config.needsAllNodes tests that condition, and guarantees are
// kept only while it holds.
//
// A fence block is the part of the quorum disk that one node writes for fence_qdisk. A run identifies one life of a
// daemon. A guarantee's Time is the timeout of the watchdog, and is 0 if there is no guarantee. Core.victims has an
// entry for every node, failed or not, at the index of its ID; entry 0 never has a guarantee. The lists on the disk
// have node N at the index N-1.

// origin says why this node may rely on a guarantee.
type origin int

const (
	// heard means that the node gave it to this daemon, and that nobody has joined in its absence.
	heard origin = iota
	// retained means that it has outlasted a join, or a restart of this daemon.
	retained
	// borrowed means that the absent node gave it to another member, and that this daemon has read it from the fence
	// block of that member. It is valid only in the present ring. In a later one, the absent node may meet that
	// member, take the guarantee back and disarm its watchdog, and this node would not hear of it.
	borrowed
)

// handleJoined decides which guarantees are still valid after nodes have joined:
//   - That of a node that has joined is dropped, because the node may have booted without qdiskd.
//   - That of an absent node is kept if quorum needs all nodes, and dropped otherwise: see the top of this file.
//
// A borrowed guarantee never becomes a retained one here. Each Joined event follows a Members event, for which
// dropBorrowed has run.
func (c *Core) handleJoined(ev Joined) {
	for id := range c.victims {
		switch v, absent := &c.victims[id], !c.members.Has(id); {
		case absent && c.cfg.needsAllNodes(c.cfg.Quorum):
			v.origin = retained
		case absent, ev.Nodes.Has(id):
			v.guarantee = Signal{}
		}
	}
}

// dropBorrowed forgets the borrowed guarantees, and fails each fencing that relies on one. It runs for each new
// membership.
func (c *Core) dropBorrowed() {
	for id := range c.victims {
		if v := &c.victims[id]; v.origin == borrowed {
			v.guarantee = Signal{}
			c.endFencing(id, errUnsteady)
		}
	}
}

// listAbsent puts the guarantees of absent nodes into this node's fence block, where the other members and this
// node's next daemon find them. A daemon that is stopping leaves the list as it is. It has sent SignalRelease, and a
// node that has heard that signal may disarm its watchdog without waiting for this daemon's consent.
func (c *Core) listAbsent(b *FenceBlock) {
	if c.guarantee.releasing || !c.cfg.needsAllNodes(c.cfg.Quorum) {
		return
	}
	b.Ring, b.Absent = c.ring, [MaxNodes]uint64{}
	for id := range c.victims {
		v := &c.victims[id]
		firstHand := v.guarantee.Time != 0 && v.origin != borrowed
		if firstHand && !c.members.Has(id) {
			b.Absent[id-1] = v.guarantee.Run
		}
	}
}

// adoptGuarantees takes over the guarantees of absent nodes from the fence blocks: from the block that the previous
// daemon of this boot has left, and from the blocks of the other members.
func (c *Core) adoptGuarantees() {
	d := &c.fenceDisk
	if c.cfg.Boot != 0 && d.former.Boot == c.cfg.Boot {
		c.adoptFrom(&d.former, retained)
	}
	// A member's block counts only if it was written by the daemon whose guarantee this node has, and not an older
	// one.
	for i := range d.blocks {
		if b := &d.blocks[i]; c.members.Has(i+1) && b.Run == c.victims[i+1].guarantee.Run {
			c.adoptFrom(b, borrowed)
		}
	}
}

// adoptFrom takes the list in a block if it is about this ring, so that none of its nodes has been back since.
func (c *Core) adoptFrom(list *FenceBlock, from origin) {
	if !c.haveRing || list.Ring != c.ring {
		return
	}
	for i, run := range list.Absent {
		b := &c.fenceDisk.blocks[i]
		// The absent node's own block must be from the listed run, and name its watchdog's timeout.
		confirmedOnDisk := b.Run == run && b.Watchdog != 0
		if c.victims[i+1].guarantee.Time == 0 && confirmedOnDisk {
			c.relyOn(i+1, Signal{Run: run, Boot: b.Boot, Time: b.Watchdog}, from)
		}
	}
}
