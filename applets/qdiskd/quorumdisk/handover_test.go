package quorumdisk

import (
	"testing"
	"time"
)

// outranked is a voter that is the master, although node 3 has the services.
func outranked() *Core {
	c := voter()
	c.own.State, c.own.Rank.Standing, c.election.master = StateMaster, StandingInside, 2
	c.peers[1], c.peers[3] = insider(StateRunning, 0), insider(StateRunning, 5)
	return c
}

func steppedDown(c *Core) { c.own.State, c.election.master = StateRunning, 0 }
func equalRanks(c *Core)  { c.own.Rank = c.peers[3].block.Rank }

func TestHandover_Successor(t *testing.T) {
	t.Parallel()
	called := func(c *Core) { react(c, RollCall{}) }
	after := func(d time.Duration) func(*Core) { return func(c *Core) { c.now.Mono += d; c.advanceHandover() } }
	checkRules(t, outranked, (*Core).Successor, []rule[int]{
		{"a better rank", nil, 3},
		{"no longer", together(called, equalRanks), 0},
		{"a member without the disk", func(c *Core) { c.peers[1].state = StateNone }, 0},
		{"quorum needs the disk", func(c *Core) { c.cfg.Quorum = 4 }, 0},
		{"a master in another ring", func(c *Core) { c.election.master = 4 }, 0},
		{"an unplanned election", together(steppedDown, called), 0},
		{"a planned one", together(called, steppedDown), 3},
		{"that takes long", together(called, steppedDown, after(4*time.Second-1), after(4*time.Second-1)), 3},
		{"long after the call", together(called, after(time.Second), steppedDown, after(3*time.Second)), 0},
	})
}

// Each cycle gives a letter: c for a roll call, s if the master steps down, and a dot for neither. A change applies to
// the fifth cycle alone.
func TestHandover_StepsDown(t *testing.T) {
	t.Parallel()
	for _, r := range []rule[string]{
		{"all is well", func(*Core) {}, "...cs"},
		{"a member does not answer", func(c *Core) { c.handover.answers = MaskOf(2, 3) }, "...ccs"},
		{"it misses a heartbeat", func(c *Core) { c.peers[1].misses = 1 }, "...ccs"},
		{"an absent node does", func(c *Core) { c.peers[4].misses = 1 }, "...cs"},
		{"a bad cycle", func(c *Core) { c.cycle.failed = true }, "...c....cs"},
		{"the services move back", equalRanks, "...c....cs"},
		{"another master", func(c *Core) { steppedDown(c); c.peers[1] = insider(StateMaster, 0) }, "...c....cs"},
		{"a stop", func(c *Core) { react(c, RollCall{}, Stop{}) }, "...c......"},
	} {
		got, last := "", outranked()
		for cycle := 1; cycle <= 10 && last.election.master != 0; cycle++ {
			c := outranked()
			c.handover, last = last.handover, c
			react(c, Answered{1}, Answered{2}, Answered{3})
			if cycle == 5 {
				r.change(c)
			}
			c.elect()
			switch {
			case describeActions(c.out) == "RollCall" && c.handover.answers == 0:
				got += "c"
			case c.own.State == StateRunning && c.election.master == 0 && c.Successor() == 3:
				got += "s"
			default:
				got += "."
			}
		}
		if got != r.want {
			t.Errorf("%s: %s, want %s", r.name, got, r.want)
		}
	}
}

// A stop waits for some seconds while a handover may be under way, and for a limited time during its election.
func TestHandover_DelaysAStop(t *testing.T) {
	t.Parallel()
	checkRules(t, func() *Core { c := outranked(); react(c, RollCall{}); return c }, func(c *Core) (waited int) {
		for react(c, Stop{}); c.phase == phaseRun && !c.stopping && waited < 100; waited++ {
			c.now.Mono += time.Second
			react(c, Timer{})
			c.advanceHandover()
		}
		return waited
	}, []rule[int]{{"nothing follows the call", nil, 4}, {"the election does not end", steppedDown, 13}})
}
