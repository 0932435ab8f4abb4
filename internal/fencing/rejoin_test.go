package fencing

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// cutOff takes a node out of the ring, and lets its core find itself alone.
func (r *rig) cutOff(id cluster.NodeID) *Core {
	r.t.Helper()
	c := r.core(id)
	alone := cluster.View{Group: Group, Ring: cluster.RingID{Node: id, Seq: r.ring.Seq + 2},
		Members: []cluster.Member{c.self}}
	for _, o := range r.cores {
		if o != c {
			alone.Left = append(alone.Left, cluster.Change{Member: o.self, Reason: cluster.Failed})
		}
	}
	r.step(c, Cluster{alone})
	r.fail(id)
	return c
}

// merge brings such a core back.
func (r *rig) merge(c *Core) {
	r.t.Helper()
	events := r.nextRing(append(r.in[:len(r.in):len(r.in)], c.self.Node), r.add(c, cluster.Merged))
	r.tellAll(events...)
}

// ask is the agent of the last attempt of node 1 at node 3, which has reached its device.
func (r *rig) ask() {
	r.t.Helper()
	r.tell(1, OrderDue{Run: r.runs["1: fence 3"], Reached: true})
}

// askingRig has three nodes. Node 3 is cut off, and the agent of node 1 has not asked for a permit yet.
func askingRig(t *testing.T) (r *rig, away *Core) {
	r = newRig(t, 3)
	r.asks = true
	away = r.cutOff(3)
	r.want("1: fence 3")
	return r, away
}

// TestPermit: the master looks again before each order.
func TestPermit(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]func(r *rig){
		"a prompt agent does not wait": func(r *rig) {
			r.wait(promptLimit)
			r.ask()
			r.want("1: permit")
		},
		"a late one waits for corosync": func(r *rig) {
			r.wait(promptLimit + 1)
			r.ask()
			r.after(mergeTime, "1: permit")
		},
		"so does a prompt one after a silence, but only once": func(r *rig) {
			r.end("1: fence 3", false)
			r.after(defaultOverrideTime, "1: fence 3")
			r.ask()
			r.end("1: fence 3", false) // Its own limit is shorter than the wait.
			r.after(2*defaultOverrideTime, "1: fence 3")
			r.ask()
			r.want("1: permit")
		},
		"the cluster was disarmed": func(r *rig) {
			r.tell(2, Disarm{Until: r.now.Add(time.Hour)})
			r.ask()
			r.want("1: cancel fence 3")
		},
		"the node is moving": func(r *rig) {
			r.report(api.VoteMoving, 3, 1)
			r.ask()
			r.want("1: cancel fence 3")
		},
		"quorum is lost": func(r *rig) {
			r.fail(2)
			r.ask()
			r.wait(time.Minute)
			r.want()
		},
		"an attempt that has sent an order is finished without quorum": func(r *rig) {
			r.ask()
			r.fail(2)
			r.ask()
			r.want("1: permit", "1: permit")
		},
		"but not right after a pause of the master": func(r *rig) {
			r.ask()
			r.pause(time.Minute)
			r.ask()
			r.want("1: permit", "1: no permit")
		},
		"the node boots, and its daemon does not come": func(r *rig) {
			r.wait(time.Minute)
			r.setRing([]cluster.NodeID{1, 2, 3})
			r.ask()
			r.want("1: cancel fence 3")
			r.after(returnGrace, "1: fence 3")
			r.ask()
			r.want("1: permit")
		},
		"an order is not repeated for the next boot": func(r *rig) {
			r.ask()
			r.boot(3)
			r.ask()
			r.want("1: permit", "1: no permit")
			r.tell(1, OrderDue{Run: r.runs["1: fence 3"]}) // The next method has a third-party agent.
			r.want("1: cancel fence 3")
			r.wait(r.core(2).cfg.lateOffLimit() - 1)
			r.wantNodes(1, "member member victim")
			r.wait(time.Second)
			r.wantNodes(1, "member member member")
		},
		"without an order, the next boot joins at once": func(r *rig) {
			r.wait(time.Minute)
			r.boot(3)
			r.want("1: cancel fence 3")
			r.wantNodes(1, "member member member")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, _ := askingRig(t)
			story(r)
		})
	}
}

// TestRejoin: a node rejoins while no order has gone out.
func TestRejoin(t *testing.T) {
	t.Parallel()
	r, away := askingRig(t)
	r.merge(away)
	r.want("1: cancel fence 3")
	r.wantNodes(1, "member member member")
	r.wantNodes(3, "member member member")
	r.wantLog(3, "n3 rejoins without fencing")
}

// TestRejoin_AfterAnOrder: it does not, even if the order has failed.
func TestRejoin_AfterAnOrder(t *testing.T) {
	t.Parallel()
	r, away := askingRig(t)
	r.ask()
	r.end("1: fence 3", false)
	r.merge(away)
	r.want("1: permit", "1: kill 3", "1: fence 3")
	r.wantNodes(1, "member member victim")
	if !away.Stale() {
		t.Error("node 3 is not stale")
	}
}

// TestRejoin_OfferEndsWithTheRing: a daemon that was away again since its offer may have done anything.
func TestRejoin_OfferEndsWithTheRing(t *testing.T) {
	t.Parallel()
	x := victim{Node: 3, Instance: 7, FailureID: 5}
	master := cluster.Member{Node: 1, Instance: 1}
	s := &state{Members: []member{{Node: 1, Instance: 1, Established: true}}, Victims: []victim{x}}
	both := cluster.View{Members: []cluster.Member{master, x.daemon()}}
	s.apply(x.daemon(), both, command{Kind: kindOfferRejoin, FailureID: 5})
	s.applyView(cluster.View{Left: []cluster.Change{{Member: x.daemon(), Reason: cluster.Failed}}})
	s.apply(master, both, command{Kind: kindReadmit, Node: 3, FailureID: 5})
	if s.member(3) != nil {
		t.Error("an old offer was accepted")
	}
}

// TestPermit_InTurn: both nodes of a pair may be waiting for a slow device. When it answers, only one may go on.
func TestPermit_InTurn(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, func(c *Config) { c.Race = RaceLowest })
	r.asks = true
	r.cutOff(2)
	r.want("1: fence 2")
	turn := r.core(1).cfg.Turn()
	r.wait(turn)
	r.tell(1, OrderDue{Run: r.runs["1: fence 2"], Reached: true})
	r.after(turn, "1: permit")

	// The device refuses the order, and the agent repeats it.
	r.tell(1, OrderDue{Run: r.runs["1: fence 2"], Reached: true})
	r.want("1: permit")
	r.wait(turn)
	r.tell(1, OrderDue{Run: r.runs["1: fence 2"], Reached: true})
	r.after(turn, "1: permit")
}

// TestRejoin_AfterAnEarlyOrder: an early order bars its node, but only if an agent has run.
func TestRejoin_AfterAnEarlyOrder(t *testing.T) {
	t.Parallel()
	for want, entries := range map[string][]DeviceResult{
		"member member member": nil, "member member victim": {{Code: api.CodeAgent}},
	} {
		r := shotEarly(t)
		r.asks = true
		r.endWith("1: off 3", Result{Entries: entries})
		r.merge(r.cutOff(3))
		r.wantNodes(1, want)
	}
}

// TestLimits_FollowTheTolerance: the waits for a node that is back last as long as anything may pause, and a pause of
// the master does not count.
func TestLimits_FollowTheTolerance(t *testing.T) {
	t.Parallel()
	const tolerance = 5 * time.Minute
	begin := func() *rig {
		r := newRig(t, 3, func(c *Config) { c.Tolerance = tolerance })
		r.asks = true
		r.cutOff(3)
		r.want("1: fence 3")
		return r
	}
	r := begin()
	r.ask()
	r.wait(defaultOffTime)
	r.end("1: fence 3", false)
	r.boot(3)
	r.pause(time.Hour)
	r.wait(tolerance)
	r.wantNodes(1, "member member victim")
	r.wait(slowestLogoff)
	r.wantNodes(1, "member member member")

	r = begin()
	r.setRing([]cluster.NodeID{1, 2, 3})
	r.ask()
	r.pause(time.Hour)
	r.wait(tolerance - time.Minute)
	r.want("1: cancel fence 3")
	r.wait(time.Minute)
	r.want("1: fence 3")
}
