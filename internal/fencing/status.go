package fencing

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Info returns what fence_tool ls shows.
func (c *Core) Info() api.FenceDomain {
	mine := c.localMember()
	in := api.FenceDomain{
		Joined: mine != nil, Established: mine != nil && mine.established && c.ready(), Wait: c.change.phase,
		Current: c.sync.usable && !c.exited, Stale: c.sync.stale,
	}
	in.Master = c.change.master
	if !in.Joined {
		in.Master = 0
	}
	if c.change.blocked && c.change.phase == api.PhaseFencing {
		in.Wait = api.PhaseQuorum
	}
	if c.disarmed() {
		in.DisarmedUntil, in.DisarmedBy = c.state.disarm.Until, c.state.disarm.By
	}
	in.Members = memberIDs(c.state.members)
	for _, v := range c.state.victims {
		in.Victims = append(in.Victims, v.node)
	}
	in.VictimNow, in.Racing = c.work.victimNow(), c.racing()
	for _, id := range c.knownNodes() {
		n := api.DomainNode{
			ID: id, Name: c.nodeName(id), Member: c.state.member(id) != nil, Victim: c.state.victim(id) != nil,
		}
		if r := c.findRecord(id); r != nil {
			n.LastMaster, n.LastHow, n.LastTime = r.fencedBy, r.how, r.endedAt
		}
		in.Nodes = append(in.Nodes, n)
	}
	return in
}

// Nodes returns every node as rgmanager sees it, sorted by id.
func (c *Core) Nodes() []api.FenceNode {
	out := make([]api.FenceNode, 0, len(c.cfg.Nodes))
	ring := c.engine.processedRing
	if !c.ready() {
		ring = 0
	}
	for _, id := range c.knownNodes() {
		out = append(out, c.nodeView(id, ring))
	}
	return out
}

// nodeView returns one node as of a ring.
func (c *Core) nodeView(id cluster.NodeID, ring uint64) api.FenceNode {
	n := api.FenceNode{ID: id, Name: c.nodeName(id), State: api.NodeUnknown, Ring: ring}
	r := c.findRecord(id)
	if r != nil {
		n.LastOffRing = r.offRing
	}
	if c.ready() {
		n.State, n.Instance = c.nodeState(id)
	}
	c.addEarlyStatus(&n)
	since, here := c.engine.joinedRing[id], c.engine.has(id)
	if n.State == api.NodeOff && ring >= since && (since > r.offRing || here && since == r.offRing) {
		// It came back, and its daemon did not: what is known is about its earlier
		// incarnation, even if it is gone again.
		n.Ring = since - 1
	}
	return n
}

// nodeState returns the state of a node, and the instance of its daemon if it is a member or a victim.
func (c *Core) nodeState(id cluster.NodeID) (api.FenceState, uint32) {
	m, v, r := c.state.member(id), c.state.victim(id), c.findRecord(id)
	switch {
	case m != nil && m.established:
		return api.NodeMember, m.instance
	case m != nil:
		return api.NodeUnknown, m.instance
	case v != nil:
		return api.NodeVictim, v.instance
	case r != nil && r.departure == departureOff:
		return api.NodeOff, 0
	case r != nil && r.departure == departureLeft:
		return api.NodeLeft, 0
	}
	return api.NodeUnknown, 0
}

// Inputs says what the daemon has to poll for the core. The input to the configured race policy must be known before
// a race. Whether a fence_check runs matters while there are victims; the daemon also sends CheckRunning before each
// event that may make one.
func (c *Core) Inputs() Inputs {
	return Inputs{
		Weight: c.cfg.Race == RaceServices, QuorumDisk: c.cfg.Race == RaceQdisk, Check: len(c.state.victims) > 0,
	}
}

// Domain returns the nodes that are in the domain or failed in it, sorted. The next
// daemon of this node has to know them, should no other one be left to tell. While
// this one does not know the domain it returns nil.
func (c *Core) Domain() []cluster.NodeID {
	if !c.ready() || c.localMember() == nil {
		return nil
	}
	ids := memberIDs(c.state.members)
	for i := range c.state.victims {
		if v := &c.state.victims[i]; !c.neverSeen(v) {
			ids = append(ids, v.node)
		}
	}
	slices.Sort(ids)
	return ids
}

// Stale reports whether this node was cut off from the domain: see Info.
func (c *Core) Stale() bool { return c.sync.stale }

// Transfers counts how often the state was taken over from others: what Nodes
// said before is void then.
func (c *Core) Transfers() uint64 { return c.sync.transfers }

// Repairs returns how often the members' states were found to differ, and were made equal.
func (c *Core) Repairs() int { return c.sync.repairs }

// Revision grows whenever Nodes, Info or History may say something else.
func (c *Core) Revision() uint64 { return c.revision }

// History returns the last HistorySize operations of the domain, oldest first.
// The slice is the caller's.
func (c *Core) History() []api.FenceOp {
	ops := slices.Clone(c.state.history)
	for i := range ops {
		if ops[i].Name == "" { // The node was fenced by hand, and the state does not have its name.
			ops[i].Name = c.nodeName(ops[i].Node)
		}
	}
	return ops
}

// knownNodes returns the IDs of all nodes of the configuration and of the state, sorted.
func (c *Core) knownNodes() []cluster.NodeID {
	ids := make([]cluster.NodeID, 0, len(c.cfg.Nodes)+len(c.state.members)+len(c.state.victims)+len(c.state.records))
	for _, n := range c.cfg.Nodes {
		ids = append(ids, n.ID)
	}
	for _, m := range c.state.members {
		ids = append(ids, m.node)
	}
	for _, v := range c.state.victims {
		ids = append(ids, v.node)
	}
	for _, r := range c.state.records {
		ids = append(ids, r.node)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (c *Core) findRecord(id cluster.NodeID) *nodeRecord {
	for i := range c.state.records {
		if c.state.records[i].node == id {
			return &c.state.records[i]
		}
	}
	return nil
}
