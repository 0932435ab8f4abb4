package executor

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// With hardrecovery, a node that cannot stop a service has itself fenced. It asks with the
// report of the stop, and the state agrees if another node can take over. From then on it is
// a node that has failed: its services wait until it is off, or has joined again.

const (
	// fenceVersion is the first version of the protocol in which a node can ask for that.
	fenceVersion = 4
	// codeFence is the doneMsg.code that asks. No agent returns it.
	codeFence = -2
)

// wantsFencing reports whether this node offers to be fenced for a service that it cannot
// stop. The others need a fence method for that, and quorum without it.
func (c *Core) wantsFencing(l *local) bool {
	conf, n := c.conf.current.Config, c.conf.tree[l.name]
	if me := conf.NodeByID(int(c.self.Node)); n == nil || !n.HardRecovery() || me == nil || len(me.Methods) == 0 {
		return false
	}
	votes := conf.DeviceVotes()
	for _, x := range conf.Nodes {
		if id := cluster.NodeID(x.ID); id != c.self.Node && slices.Contains(c.engine.members, id) {
			votes += x.Votes
		}
	}
	return votes >= conf.Quorum(votes)
}

// fenceOwner takes that offer if it helps, and reports whether it did. It takes one at a
// time: the next node has counted on the vote of this one.
func (s *state) fenceOwner(r *record) bool {
	if s.version < fenceVersion || r.Task != taskStop || r.WasFailed || s.frozen(r) || s.locked ||
		slices.ContainsFunc(s.nodes, func(n *node) bool { return n.Member && !n.Joined }) {
		return false
	}
	stopped := record{
		Service: Service{Name: r.Name, State: api.ServiceStopped}, Tried: append(slices.Clone(r.Tried), r.Owner),
	}
	if next, _ := s.candidates(&stopped, nil); next == 0 {
		return false
	}
	n := s.node(r.Owner)
	n.Joined, s.only, s.doomed = false, nil, r
	s.cause = "stop of " + r.Name + " failed" + s.reason
	s.log(0, LevelCrit, r, "Service %s failed to stop on %s; that node is fenced, as hardrecovery says",
		r.Name, n.Name)
	s.decide(
		Decision{Service: r.Name, From: r.State, To: r.State, Why: "hardrecovery is set: " + n.Name + " is fenced"})
	s.answer(r, api.ResultFail)
	return true
}

// takeDoom notes if the last command has agreed to fence this node.
func (c *Core) takeDoom() {
	if r := c.st.doomed; c.owns(r) {
		c.doom = "service " + r.Name + " could not be stopped, and has hardrecovery"
	}
	c.st.doomed = nil
}

// goDown leaves the cluster as a node that has failed, so that fenced fences it.
func (c *Core) goDown() {
	c.log(LevelEmerg, "", "%s; this node goes down", c.doom)
	c.do(HardDown{Reason: c.doom, Fence: true})
	c.exited = true
}
