package quorumdisk

import (
	"slices"
	"testing"
	"time"
)

func TestReach_FollowsTheNetwork(t *testing.T) {
	t.Parallel()
	link, router, down := Network{Link: true}, Network{Link: true, Router: true}, Network{Lost: true}
	for _, tc := range []struct {
		name  string
		looks []Network
		want  Reach
		// lines is how many lines the log gets.
		lines int
	}{
		{"no interface", []Network{link, {}}, ReachUnknown, 0},
		{"a router that has never answered", []Network{link, link, link}, ReachLink, 0},
		{"single pings are lost", []Network{router, link, router, link}, ReachRouter, 0},
		{"the router falls silent", []Network{router, link, link, link}, ReachNoRouter, 1},
		{"the router is back", []Network{router, link, link, router}, ReachRouter, 2},
		{"no link", []Network{router, down, down}, ReachNoLink, 1},
		{"one link of two", []Network{router, {Link: true, Lost: true}}, ReachSomeLinks, 1},
		{"the link is back, but the switch forwards nothing yet", []Network{router, down, link}, ReachNoRouter, 2},
		{"the link is back without a router", []Network{down, link}, ReachLink, 2},
	} {
		c, lines := voter(), 0
		for _, ev := range tc.looks {
			for _, a := range c.Step(c.now, ev) {
				if _, is := a.(Log); is {
					lines++
				}
			}
		}
		if c.own.Reach != tc.want || lines != tc.lines {
			t.Errorf("%s: reach %d with %d lines, want %d with %d", tc.name, c.own.Reach, lines, tc.want, tc.lines)
		}
	}
}

// TestReach_Beats also has a value of a later release, which counts for nothing.
func TestReach_Beats(t *testing.T) {
	t.Parallel()
	want := map[Reach][]Reach{
		ReachSomeLinks: {ReachNoLink},
		ReachLink:      {ReachNoLink, ReachSomeLinks},
		ReachRouter:    {ReachNoLink, ReachSomeLinks, ReachNoRouter},
	}
	for r := range ReachRouter + 2 {
		for o := range ReachRouter + 2 {
			if r.beats(o) != slices.Contains(want[r], o) {
				t.Errorf("%d beats %d: %v", r, o, r.beats(o))
			}
		}
	}
}

// TestReach_Members: only members that take part are listed, and one that does not look has no reach.
func TestReach_Members(t *testing.T) {
	t.Parallel()
	c := voter()
	c.own.Reach, c.peers[4] = ReachLink, insider(StateRunning, 0)
	if old, link := c.MembersWith(ReachUnknown), c.MembersWith(ReachLink); old != MaskOf(1) || link != MaskOf(2) {
		t.Errorf("unknown %v, link %v", old.IDs(), link.IDs())
	}
}

// TestReach_SparesNoMember: a person may fence a member through the disk, whatever this node's links are.
func TestReach_SparesNoMember(t *testing.T) {
	t.Parallel()
	c := voter()
	c.own.Reach, c.peers[4] = ReachNoLink, insider(StateRunning, 0)
	if c.mustSpare(1) || !c.mustSpare(4) {
		t.Errorf("spared: the member %v, the other node %v", c.mustSpare(1), c.mustSpare(4))
	}
}

// TestReach_CutOffNodeDoesNotFence: node 3 is alive on the other side of a split.
func TestReach_CutOffNodeDoesNotFence(t *testing.T) {
	t.Parallel()
	for reach, want := range map[Reach]bool{ReachNoLink: true, ReachLink: false} {
		c := fencer()
		c.own.Reach, c.peers[3] = reach, insider(StateRunning, 0)
		refused := slices.Contains(c.Step(c.now, Fence{3}), Action(Fenced{3, errCutOff}))
		if begun := c.victims[3].job != nil; refused != want || begun == want {
			t.Errorf("with the reach %d, the fencing is refused: %v, and has begun: %v", reach, refused, begun)
		}
	}
}

// TestReach_MasterYields: the master loses its link for clients, while node 2 has one.
func TestReach_MasterYields(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		ringWorks, lostBefore, yields bool
	}{
		"the ring stands still":            {yields: true},
		"an earlier outage does not count": {lostBefore: true, yields: true},
		"the ring works":                   {ringWorks: true},
	} {
		cfg := testConfig(1)
		cfg.RebootDelay = 10 * time.Second // This is the token timeout.
		b := newBed(t, cfg)
		b.othersHang = true // That rules out an ordinary handover.
		b.master()
		b.other(2, StateRunning, func(s *Status) {
			s.Reach, s.Rank = ReachLink, Rank{Standing: StandingInside, SiteNodes: 1}
		})
		b.cycles(5)
		if tc.lostBefore {
			b.tell(Network{Lost: true})
			b.cycles(yieldAfter - 1)
			b.tell(Network{Link: true})
			b.cycles(1)
		}
		b.tell(Network{Lost: true})
		for cycle := range yieldAfter {
			b.all = nil
			if b.own().State != StateMaster {
				t.Fatalf("%s: it has stepped down after only %d cycles", name, cycle)
			}
			b.cycles(1)
			if !slices.Contains(b.all, Action(RollCall{})) {
				t.Errorf("%s: cycle %d has no roll call", name, cycle)
			}
			if tc.ringWorks {
				b.tell(RollCall{})
			}
		}
		yielded := b.own().State == StateRunning
		if yielded != tc.yields || b.logged("Giving the master role up to node 2") != tc.yields {
			t.Errorf("%s: it is %v: %q", name, b.own().State, b.log)
		}
	}
}

// TestReach_YieldingNeedsAGoodRead: this master has long been behind node 4, which is in another ring.
func TestReach_YieldingNeedsAGoodRead(t *testing.T) {
	t.Parallel()
	checkRules(t, voter, func(c *Core) State {
		c.own.State, c.peers[1], c.peers[4] = StateMaster, peer{}, insider(StateRunning, 0)
		c.reach = reachState{ahead: MaskOf(4), behindCycles: 20}
		c.advanceHandover()
		return c.own.State
	}, []rule[State]{
		{"a good cycle", nil, StateRunning},
		{"a bad cycle", func(c *Core) { c.cycle.failed = true }, StateMaster},
	})
}

// TestReach_OnlyTheMasterCalls: another node that clients cannot reach has no need to test the ring.
func TestReach_OnlyTheMasterCalls(t *testing.T) {
	t.Parallel()
	b := follow(t, nil)
	b.tell(Network{Lost: true})
	b.cycles(yieldAfter)
	if slices.Contains(b.all, Action(RollCall{})) {
		t.Error("it has sent a roll call")
	}
}
