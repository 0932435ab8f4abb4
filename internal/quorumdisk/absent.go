package quorumdisk

// This file keeps the guarantees of absent nodes when a node joins, or when a daemon restarts. A guarantee is a node's
// word that its watchdog is armed (guarantee.go). Without it, a node that has failed could not be fenced.
//
// An absent node may have booted without qdiskd since it gave its guarantee. That matters only if it can then have had
// quorum, so all of this requires Config.needsAllNodes.

// origin says why this node may rely on a guarantee.
type origin int

const (
	// heard means that the node gave it to this daemon, and that nobody has joined in its absence.
	heard origin = iota
	// retained means that it has outlasted a join, or a restart of this daemon.
	retained
	// borrowed means that the node gave it to another member. It ends with the ring, because the two may then meet.
	borrowed
)

// handleJoined forgets the guarantees that may be out of date. A node that joins may have booted without its qdiskd.
// It may also have had quorum with an absent node that has done so.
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

// dropBorrowed follows a new membership.
func (c *Core) dropBorrowed() {
	for id := range c.victims {
		if v := &c.victims[id]; v.origin == borrowed {
			v.guarantee = Signal{}
			c.endFencing(id, errUnsteady)
		}
	}
}

// listAbsent puts the guarantees of absent nodes into this node's block. A daemon that is stopping adds none: a node
// that has heard its release owes it nothing.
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

// adoptGuarantees takes over what the last daemon of this boot, and the other members, have listed.
func (c *Core) adoptGuarantees() {
	d := &c.fenceDisk
	if c.cfg.Boot != 0 && d.former.Boot == c.cfg.Boot {
		c.adoptFrom(&d.former, retained)
	}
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
		confirmedOnDisk := b.Run == run && b.Watchdog != 0
		if c.victims[i+1].guarantee.Time == 0 && confirmedOnDisk {
			c.relyOn(i+1, Signal{Run: run, Boot: b.Boot, Time: b.Watchdog}, from)
		}
	}
}
