package quorumdisk

import (
	"cmp"
	"math"
)

// This file decides which node should be the master, whose side wins a split. Each node writes its rank into its
// heartbeat, so all nodes compare the same values. A rank only chooses the bidder, who still needs the others to
// accept its bid.
//
// A node's ring is its corosync membership, c.members. A block is what a node has written into its slot on the disk,
// and c.own is this node's. A cycle is one round of reading and writing. "The original" is the qdiskd of RHEL 6.

// Standing says whether a node belongs to the part of the cluster that is at work.
type Standing uint8

// These are the standings, from the lowest to the highest.
const (
	// StandingUnknown is that of a block that its node has not written.
	StandingUnknown Standing = iota
	// StandingOutside means that the node is new, or that the cluster has gone on without it.
	StandingOutside
	// StandingRestarted means that the node was inside when its last daemon ended.
	StandingRestarted
	// StandingInside means that the node has had quorum, or the master in its ring, and has not seen a master go on
	// without it since.
	StandingInside
)

// Rank is a node's claim to be the master. The fields count in their order, and then the lowest id wins.
type Rank struct {
	Standing Standing
	// SiteWeight is the sum of the weights in the node's site, and SiteNodes is how many members run there.
	SiteWeight uint16
	SiteNodes  uint8
	// Weight is that of the node's own services.
	Weight uint16
}

func (r Rank) compare(o Rank) int {
	return cmp.Or(cmp.Compare(r.Standing, o.Standing), cmp.Compare(r.SiteWeight, o.SiteWeight),
		cmp.Compare(r.SiteNodes, o.SiteNodes), cmp.Compare(r.Weight, o.Weight))
}

type (
	// Quorum is the event that says whether this node has quorum.
	Quorum struct{ Quorate bool }
	// Weight is the event that says what this node's services count, as in a fence race.
	Weight struct{ Weight int }
)

func (Quorum) qdiskEvent() {}
func (Weight) qdiskEvent() {}

// firstRank returns the rank with which a daemon starts.
func (c Config) firstRank() Rank {
	if c.LastStanding >= StandingRestarted {
		return Rank{Standing: StandingRestarted}
	}
	return Rank{Standing: StandingOutside}
}

// updateRank computes this node's rank after each successful read of the disk. The node is inside if it is the master,
// or if the master is in its ring. It is excluded if a master has left it out of MasterMask, the nodes that may cast
// the disk's votes. Without a sign of either, and without quorum, the rank stays as it was.
func (c *Core) updateRank() {
	inside, excluded := c.own.State == StateMaster, false
	for id := range c.peers {
		// Only a master with a new heartbeat counts. The block of a silent one may describe an earlier membership.
		if p := &c.peers[id]; p.isMaster(c.cfg.TKO) && p.misses == 0 {
			inside = inside || c.members.Has(id)
			excluded = excluded || !p.block.MasterMask.Has(c.cfg.Node)
		}
	}
	switch {
	case inside:
		c.own.Rank = c.rankInside()
	case c.election.quorate:
		// The node has quorum, but its ring has no master yet. The weights stay as they are, because a change of them
		// would restart the election.
		c.own.Rank.Standing = StandingInside
	case excluded:
		c.own.Rank = Rank{Standing: StandingOutside}
	}
	c.rankByReach() // This lowers the rank of a node that has worse connectivity than another one.
}

// rankInside returns the rank of this node as a member of the master's ring.
func (c *Core) rankInside() Rank {
	sum, nodes := c.election.weight, uint8(1)
	for id := range c.peers {
		if p := &c.peers[id]; (c.cfg.Site & c.members).Has(id) && p.isRunning() {
			sum += int(p.block.Rank.Weight)
			nodes++
		}
	}
	return Rank{Standing: StandingInside, SiteWeight: uint16(min(sum, math.MaxUint16)), SiteNodes: nodes,
		Weight: uint16(min(c.election.weight, math.MaxUint16))}
}

func (c *Core) rankOf(id int) Rank {
	if id == c.cfg.Node {
		return c.own.Rank
	}
	return c.peers[id].block.Rank
}

// reportUnranked logs a daemon that writes heartbeats without a rank, as the original does. Both sides may then wait
// for the other to accept a bid, so the disk may stay without a master, but it never gets two.
func (c *Core) reportUnranked(id int) {
	p := &c.peers[id]
	// Only a live daemon counts. The block may also be an old one, or another node's eviction notice.
	writesItself := p.heartbeatChanges > 0 && p.block.Updater == uint32(id)
	if !writesItself || p.block.Rank.Standing != StandingUnknown {
		return
	}
	if _, due := c.faults.note(c.now.Mono, faultOfRank, "unranked"); due {
		c.logf(Critical, "Node %d runs an incompatible qdiskd, so an election may never end; stop it there", id)
	}
}

// outranks reports whether a node has a higher rank than another one.
func (c *Core) outranks(id, other int) bool {
	return c.rankOf(id).compare(c.rankOf(other)) > 0
}

// best returns the node of a set that should be the master, or 0 if the set is empty.
func (c *Core) best(nodes Mask) (best int) {
	for id := 1; id <= MaxNodes; id++ {
		if !nodes.Has(id) {
			continue
		}
		if best == 0 || c.outranks(id, best) {
			best = id
		}
	}
	return best
}

// candidates returns the nodes that could be the master.
func (c *Core) candidates() (nodes Mask) {
	for id := range c.peers {
		if c.peers[id].isRunning() {
			nodes = nodes.With(id)
		}
	}
	if c.isRunning() {
		nodes = nodes.With(c.cfg.Node)
	}
	return nodes
}

// isRunning reports whether this node could be master.
func (c *Core) isRunning() bool { return c.own.State == StateRunning || c.own.State == StateMaster }

// reservedCycles returns for how long the disk stays reserved for a node that has fallen silent, so that its daemon
// can restart. Our choice: three vote timeouts, which are 30 s by default, and twice that for a remote disk.
func (c Config) reservedCycles() int {
	cycles := int(3 * c.VoteTimeout / c.Interval)
	if c.Remote {
		return 2 * cycles
	}
	return cycles
}

// reservedFor returns the node for which the disk is reserved, or 0. That is a node of another ring whose last
// heartbeat had a higher standing than this node has, and is at most reservedCycles old.
func (c *Core) reservedFor() int {
	for id := range c.peers {
		p := &c.peers[id]
		if c.members.Has(id) {
			continue
		}
		wasHigher := p.standing > c.own.Rank.Standing && p.standingAge <= c.cfg.reservedCycles()
		if wasHigher {
			return id
		}
	}
	return 0
}

// startsBelow reports whether a node is still initializing, with a lower standing than this one. An election does not
// wait for it, which could cost quorum: it casts no vote, and will have read this node's bid before it can make one.
func (c *Core) startsBelow(p *peer) bool {
	return p.isStarting() && p.block.Rank.Standing < c.own.Rank.Standing
}
