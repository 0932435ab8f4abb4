package quorumdisk

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

// TestRollCall: node 2 stops writing heartbeats. It is spared for as long as it is a member that does not answer.
func TestRollCall(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		// events follow the cycle with so many misses.
		events  map[int][]Event
		evicted bool
	}{
		"its daemon hangs":            {events: map[int][]Event{2: {RollCall{}, Answered{3}}}},
		"it has answered in the past": {events: map[int][]Event{-1: {Answered{2}}, 2: {RollCall{}}}},
		"it is paused, and goes on":   {events: map[int][]Event{8: {RollCall{}, Answered{2}}}},
		"it has lost its disk":        {events: map[int][]Event{2: {RollCall{}}, 3: {Answered{2}}}, evicted: true},
		"it answers late, and again":  {events: map[int][]Event{5: {Answered{2}}, 8: {Answered{2}}}, evicted: true},
		"the whole node hangs": {evicted: true, events: map[int][]Event{
			8: {Members{Ring: cluster.RingID{Node: 1, Seq: 8}, Nodes: MaskOf(1, 3)}},
		}},
		"it has left the ring since": {evicted: true, events: map[int][]Event{
			2: {RollCall{}}, 3: {Members{Ring: cluster.RingID{Node: 1, Seq: 8}, Nodes: MaskOf(1, 3)}},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, testConfig(1))
			b.othersHang = true
			b.master()
			b.other(2, StateRunning, nil)
			b.cycles(5)
			for misses := -1; misses < 11; misses++ {
				if misses == 0 {
					delete(b.beats, 2)
				}
				for _, ev := range tc.events[misses] {
					b.tell(ev)
				}
				b.cycles(1)
			}
			if !slices.Contains(b.all, Action(RollCall{})) {
				t.Error("it has sent no roll call")
			}
			if evicted := b.disk.Node(2).Status.State == StateEvicted; evicted != tc.evicted {
				t.Fatalf("evicted is %v: %q", evicted, b.log)
			}
			if tc.evicted {
				return
			}
			if b.own().Online.Has(2) || !slices.Contains(b.all, Action(Answer{})) {
				t.Errorf("node 2 still counts, or this node has not answered: %+v", b.own())
			}
			b.beats[2] = true // The same daemon goes on.
			b.cycles(5)
			if !b.own().Online.Has(2) || slices.Contains(b.all, Action(Kill{2})) {
				t.Errorf("node 2 is not back: %q", b.log)
			}
		})
	}
}

// The last node is a member, and has missed two heartbeats.
func TestRollCall_Needed(t *testing.T) {
	t.Parallel()
	checkRules(t, func() *Core {
		c := voter()
		c.members, c.peers[MaxNodes] = MaskOf(2, MaxNodes), peer{state: StateRunning}
		return c
	}, func(c *Core) string {
		c.peers[MaxNodes].misses = 2
		c.callRoll()
		return describeActions(c.out)
	}, []rule[string]{
		{"nodes without a slot answer", func(c *Core) { react(c, Answered{-1}, Answered{MaxNodes + 1}) }, "RollCall"},
		{"it answers", func(c *Core) { react(c, Answered{MaxNodes}) }, ""},
		{"it reports a hung call", func(c *Core) { react(c, PeerHung{MaxNodes, CallRead}) }, ""},
		{"it is down", func(c *Core) { c.peers[MaxNodes].state = StateNone }, ""},
	})
}

// Node 4 has been spared, and has left the ring since.
func TestRollCall_SparedNode(t *testing.T) {
	t.Parallel()
	start := func() *Core {
		c := voter()
		c.peers[4] = peer{everRead: true, spared: true, misses: 5, block: Status{State: StateRunning}}
		return c
	}
	checkRules(t, start, func(c *Core) bool { c.updateSpared(4); return c.Evicted(4) }, []rule[bool]{
		{"it stays silent", nil, true},
		{"on a remote disk", func(c *Core) { c.cfg.Remote = true }, true},
		{"not for long enough", func(c *Core) { c.peers[4].misses = 4 }, false},
		{"it had quorum last", func(c *Core) { c.peers[4].standing = StandingInside }, false},
		{"it has a notice already", func(c *Core) { c.peers[4].observe(0, 4, Status{Updater: 1}) }, false},
		{"it joins after its eviction", func(c *Core) { c.updateSpared(4); c.members = MaskOf(2, 4) }, true},
	})
	p := start().peers[4]
	p.observe(0, 4, Status{Updater: 4, State: StateRunning, Timestamp: 1})
	if !p.countsInElection(4) {
		t.Error("an election ignores it after a new heartbeat")
	}
}

// TestEviction_ThroughTheRing: only the daemon that is named reboots, and not the next one of its node.
func TestEviction_ThroughTheRing(t *testing.T) {
	t.Parallel()
	own := testConfig(2).Incarnation
	for ev, want := range map[Eviction]string{
		{1, 2, own}: "evicted by node 1", {1, 2, own - 1}: "", {1, 3, own}: "",
	} {
		b := follow(t, nil)
		b.tell(ev)
		if b.reboot != want {
			t.Errorf("%+v: it reboots for %q, want %q", ev, b.reboot, want)
		}
	}
}
