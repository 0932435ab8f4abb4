package fencing

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Info returns what fence_tool ls shows.
func (c *Core) Info() api.FenceDomain {
	mine := c.mine()
	in := api.FenceDomain{
		Joined: mine != nil, Complete: mine != nil && mine.complete && c.ready(), Wait: c.change.wait,
		Current: c.sync.usable && !c.over, Stale: c.sync.stale,
	}
	in.Master = c.change.master
	if !in.Joined {
		in.Master = 0
	}
	if c.change.blocked && c.change.wait == api.PhaseFencing {
		in.Wait = api.PhaseQuorum
	}
	if c.disarmed() {
		in.DisarmedUntil, in.Disarmed = c.st.decision.Until, c.st.decision.By
	}
	in.Members = nodes(c.st.domain)
	for _, v := range c.st.victims {
		in.Victims = append(in.Victims, v.node)
	}
	in.VictimNow = c.work.victimNow()
	for _, id := range c.known() {
		n := api.DomainNode{ID: id, Name: c.name(id), Member: c.st.member(id) != nil, Victim: c.st.victim(id) != nil}
		if r := c.find(id); r != nil {
			n.LastMaster, n.LastHow, n.LastTime = r.master, r.how, r.time
		}
		in.Nodes = append(in.Nodes, n)
	}
	return in
}

// Nodes returns every node as rgmanager sees it, sorted by id.
func (c *Core) Nodes() []api.FenceNode {
	out := make([]api.FenceNode, 0, len(c.cfg.Nodes))
	ring := c.engine.ring
	if !c.ready() {
		ring = 0
	}
	for _, id := range c.known() {
		out = append(out, c.nodeView(id, ring))
	}
	return out
}

// nodeView returns one node as of a ring.
func (c *Core) nodeView(id cluster.NodeID, ring uint64) api.FenceNode {
	n := api.FenceNode{ID: id, Name: c.name(id), State: api.NodeUnknown, Ring: ring}
	r := c.find(id)
	if r != nil {
		n.Off = r.off
	}
	switch {
	case !c.ready():
	case c.st.member(id) != nil:
		m := c.st.member(id)
		n.Instance = m.instance
		if m.complete {
			n.State = api.NodeMember
		}
	case c.st.victim(id) != nil:
		n.State, n.Instance = api.NodeVictim, c.st.victim(id).instance
	case r != nil && r.fate == fateOff:
		n.State = api.NodeOff
	case r != nil && r.fate == fateLeft:
		n.State = api.NodeLeft
	}
	c.showEarly(&n)
	since, here := c.engine.since[id], c.engine.has(id)
	if n.State == api.NodeOff && ring >= since && (since > r.off || here && since == r.off) {
		// It came back, and its daemon did not: what is known is of the life
		// before, also when it is gone again.
		n.Ring = since - 1
	}
	return n
}

// Feeds says what the core has to be told again and again: what decides races by
// the policy of the configuration, which has to be known before there is one, and
// while somebody is to be fenced whether a fence_check runs. Beyond that a
// fence_check has to be told of, by Check, before what may make a victim.
func (c *Core) Feeds() Feeds {
	return Feeds{Weight: c.cfg.Race == RaceServices, QuorumDisk: c.cfg.Race == RaceQdisk, Check: len(c.st.victims) > 0}
}

// Domain returns the nodes that are in the domain or failed in it, sorted. The next
// daemon of this node has to know them, should no other one be left to tell. While
// this one does not know the domain it returns nil.
func (c *Core) Domain() []cluster.NodeID {
	if !c.ready() || c.mine() == nil {
		return nil
	}
	ids := nodes(c.st.domain)
	for i := range c.st.victims {
		if v := &c.st.victims[i]; !c.neverSeen(v) {
			ids = append(ids, v.node)
		}
	}
	slices.Sort(ids)
	return ids
}

// Stale says that this node was cut off from the domain: see Info.
func (c *Core) Stale() bool { return c.sync.stale }

// Transfers counts how often the state was taken over from others: what Nodes
// said before is void then.
func (c *Core) Transfers() uint64 { return c.sync.transfers }

// Differed is how often the states of members were found to differ, and made equal.
func (c *Core) Differed() int { return c.sync.differed }

// Revision grows whenever Nodes, Info or History may say something else.
func (c *Core) Revision() uint64 { return c.revision }

// History returns the last HistorySize operations of the domain, oldest first.
// The slice is the caller's.
func (c *Core) History() []api.FenceOp {
	ops := slices.Clone(c.st.history)
	for i := range ops {
		if ops[i].Name == "" { // fenced by hand: the state has no names of configured nodes
			ops[i].Name = c.name(ops[i].Node)
		}
	}
	return ops
}

// known are the ids of all nodes of the configuration and of the state, sorted.
func (c *Core) known() []cluster.NodeID {
	ids := make([]cluster.NodeID, 0, len(c.cfg.Nodes)+len(c.st.domain)+len(c.st.victims)+len(c.st.records))
	for _, n := range c.cfg.Nodes {
		ids = append(ids, n.ID)
	}
	for _, m := range c.st.domain {
		ids = append(ids, m.node)
	}
	for _, v := range c.st.victims {
		ids = append(ids, v.node)
	}
	for _, r := range c.st.records {
		ids = append(ids, r.node)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (c *Core) find(id cluster.NodeID) *record {
	for i := range c.st.records {
		if c.st.records[i].node == id {
			return &c.st.records[i]
		}
	}
	return nil
}
