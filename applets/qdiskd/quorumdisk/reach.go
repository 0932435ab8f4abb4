package quorumdisk

import "slices"

// This file takes the master's role from a node that clients cannot reach. Otherwise that node would win the split
// that its own broken network causes.
//
// Each node writes its Reach into its heartbeat. A node is behind while the disk shows another one that has what it
// has lost. That other node is ahead. The node that is behind lowers its own rank (rank.go), so that elections need
// no new rule. If it is the master, it steps down:
//
//   - after a few cycles if the ring stands still, so that the others have a master when corosync gives them a ring
//     of their own;
//   - after the token timeout if the ring has split already. That costs its side quorum, and the ports of a switch do
//     not all come back at once.
//
// While the ring works, the ordinary handover follows the rank. None of this gives anybody a vote.
//
// The "ring" is corosync's membership, and Core.members has its nodes. A "cycle" is one round of heartbeats on the
// disk. A rank is compared first by its standing, which says whether the node is in the working part of the cluster,
// and then by weights, which measure the services that run on it. A "roll call" is a message through the ring. A
// master that clients cannot reach sends one in each cycle, and the ring "stands still" if none comes back.

// Reach says whether clients can reach a node, as far as the node can tell. The values are on the disk.
type Reach uint8

// These are the values of Reach.
const (
	// ReachUnknown is that of a node that knows no interface for its clients.
	ReachUnknown Reach = iota
	// ReachNoLink means that no interface for clients has a link.
	ReachNoLink
	// ReachSomeLinks means that the address of some service has no interface with a link, but another one has.
	ReachSomeLinks
	// ReachNoRouter means that the interfaces have their links, but their routers have stopped answering.
	ReachNoRouter
	// ReachLink means that they have their links, and that no router has ever answered.
	ReachLink
	// ReachRouter means that they have their links, and that a router answers.
	ReachRouter
)

// lost reports whether some or all clients cannot reach the node.
func (r Reach) lost() bool { return r == ReachNoLink || r == ReachSomeLinks || r == ReachNoRouter }

// beats reports whether a node with r has what a node with o has lost. ReachLink does not beat ReachNoRouter, because
// the router may be silent for all nodes.
func (r Reach) beats(o Reach) bool {
	switch o {
	case ReachNoLink:
		return r == ReachSomeLinks || r == ReachLink || r == ReachRouter
	case ReachSomeLinks:
		return r == ReachLink || r == ReachRouter
	}
	return o == ReachNoRouter && r == ReachRouter
}

// Network is the event with the result of a check of the interfaces for clients. It comes about once a second.
type Network struct {
	// Link is true if one of them has a link, and Lost is true if the address of some service has none with a link.
	// Both are false if the node knows no such interface.
	Link, Lost bool
	// Router is true if one of their routers has just answered.
	Router bool
}

func (Network) qdiskEvent() {}

const (
	// silentAfter is how many checks in a row without an answer make the routers count as silent. Our choice: a
	// router may drop the pings of one check, and three would leave too little of the default token timeout.
	silentAfter = 2
	// yieldAfter is for how many cycles a master must be behind. Our choice: if two nodes lose their links at once,
	// each needs up to three to read that of the other.
	yieldAfter = 4
)

// reachState is what a node remembers for its Reach.
type reachState struct {
	// routerKnown is true once a router has answered. routerMisses counts the unanswered checks since the last.
	routerKnown  bool
	routerMisses int
	// ahead holds the nodes that this one is behind, and behindCycles counts the cycles in a row with any.
	ahead        Mask
	behindCycles int
	// unheardCalls counts the roll calls of this master since the last one that has come through the ring.
	unheardCalls int
}

// handleNetwork sets this node's Reach. A lost link makes the routers count as silent at once, so that the node has
// ReachRouter again only after a new answer.
func (c *Core) handleNetwork(ev Network) {
	r, was := &c.reach, c.own.Reach
	r.routerMisses++
	if ev.Router {
		r.routerKnown, r.routerMisses = true, 0
	}
	switch {
	case ev.Lost && ev.Link:
		c.own.Reach, r.routerMisses = ReachSomeLinks, silentAfter
	case ev.Lost:
		c.own.Reach, r.routerMisses = ReachNoLink, silentAfter
	case !ev.Link:
		c.own.Reach = ReachUnknown
	case !r.routerKnown:
		c.own.Reach = ReachLink
	case r.routerMisses < silentAfter:
		c.own.Reach = ReachRouter
	default:
		c.own.Reach = ReachNoRouter
	}
	switch now := c.own.Reach; {
	case now == was:
		return
	case ev.Lost:
		c.logf(Warning, "Clients may not reach this node: an interface for them has no link")
	case now == ReachNoRouter:
		c.logf(Warning, "Clients may not reach this node: no router answers on the interfaces for them")
	case was.lost() && ev.Link:
		c.logf(Notice, "Clients can reach this node again")
	}
}

// isPresent reports whether the node could be master, and is not missing its heartbeats.
func (p *peer) isPresent() bool { return p.isRunning() && p.misses < callAfter }

// nodesAhead returns the nodes that have what this one has lost. There are none unless the nodes that clients may
// reach would have quorum with the disk.
func (c *Core) nodesAhead() (ahead Mask) {
	votes := c.cfg.Votes // These are the votes of the disk itself.
	for id := range c.peers {
		p := &c.peers[id]
		better := p.block.Reach.beats(c.own.Reach)
		mayServe := better || !p.block.Reach.lost()
		if p.isRunning() && mayServe {
			votes += c.cfg.NodeVotes[id]
		}
		if p.isPresent() && better {
			ahead = ahead.With(id)
		}
	}
	if votes < c.cfg.Quorum {
		return 0
	}
	return ahead
}

// tokenCycles returns the token timeout, which Config has as RebootDelay, in cycles.
func (c Config) tokenCycles() int { return int(c.RebootDelay / c.Interval) }

// isLeftBehind reports whether this node has been behind for the token timeout, and only behind nodes of other rings.
func (c *Core) isLeftBehind() bool {
	return c.reach.behindCycles > max(c.cfg.tokenCycles(), yieldAfter) && c.reach.ahead&c.members == 0
}

// rankByReach updates which nodes are ahead of this one, and corrects this cycle's rank. A node that is behind loses
// its weights, and after the token timeout in another ring also its standing. Nodes with StandingOutside have no
// weights to lose, so among them the node that is ahead takes the weight 1 instead.
func (c *Core) rankByReach() {
	r, rank := &c.reach, &c.own.Rank
	r.ahead, r.behindCycles = c.nodesAhead(), r.behindCycles+1
	if r.ahead == 0 {
		r.behindCycles = 0
	}
	beaten := func(p peer) bool { return p.isRunning() && c.own.Reach.beats(p.block.Reach) }
	switch {
	case c.isLeftBehind():
		*rank = Rank{Standing: StandingOutside}
	case r.ahead != 0:
		*rank = Rank{Standing: rank.Standing}
	case rank.Standing == StandingOutside && slices.ContainsFunc(c.peers[:], beaten):
		rank.Weight = 1
	}
}

// mustYield reports whether this node, as the master, has to step down for the sake of the clients.
func (c *Core) mustYield() bool {
	r := &c.reach
	if r.behindCycles < yieldAfter {
		return false
	}
	if c.best(c.candidates()) == c.cfg.Node {
		return false // It would be elected again.
	}
	if c.isLeftBehind() {
		return true
	}
	// A later election would not be over when corosync forms its rings, and both sides would lose quorum. It takes a
	// cycle to begin, MasterWait cycles for the bid, and a cycle until all know the result.
	electionCycles := 1 + c.cfg.MasterWait + 1
	inTime := r.unheardCalls <= max(c.cfg.tokenCycles()-electionCycles, yieldAfter)
	ringStandsStill := r.unheardCalls >= yieldAfter
	memberIsAhead := r.ahead&c.members != 0
	return memberIsAhead && ringStandsStill && inTime
}

// mustSpare reports whether this node must not fence a node through the disk: that node is alive on the other side of
// a split, and this node has no link for clients, or is behind it. Fencing through the disk needs no network, so
// without this check a node that can serve nobody could reset the one that can.
func (c *Core) mustSpare(id int) bool {
	if c.members.Has(id) || !c.peers[id].isPresent() {
		return false
	}
	return c.own.Reach == ReachNoLink || c.reach.ahead.Has(id)
}

// MembersWith returns the members that take part on the disk, and have one of these values of Reach.
func (c *Core) MembersWith(values ...Reach) (nodes Mask) {
	for _, id := range (c.candidates() & c.members).IDs() {
		reach := c.peers[id].block.Reach
		if id == c.cfg.Node {
			reach = c.own.Reach
		}
		if slices.Contains(values, reach) {
			nodes = nodes.With(id)
		}
	}
	return nodes
}
