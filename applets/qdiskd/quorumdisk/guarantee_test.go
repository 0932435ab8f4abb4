package quorumdisk

import (
	"testing"
	"time"
)

func TestGuarantee_Given(t *testing.T) {
	t.Parallel()
	start := func() *Core { c := fencer(); c.guarantee.given = false; return c }
	checkRules(t, start, reactionTo(Timer{}, Timer{}), []rule[string]{
		{"all is well", nil, "guarantee 15s [1 3], observers []"},
		{"quorum without one node", lowerQuorum, "guarantee 15s [1 3]"},
		{"without this one", func(c *Core) { c.cfg.NodeVotes[2] = 0 }, "guarantee 15s [1 3]"},
		{"a software watchdog", func(c *Core) { c.cfg.HardWatchdog = false }, ""},
		{"starting", func(c *Core) { c.phase = phaseRegister }, ""},
		{"no ring", func(c *Core) { c.haveRing = false }, ""},
		{"no block", unverified, ""},
		{"stopping", releasing, ""},
	})
	checkRules(t, start, (*Core).MustStayArmed, []rule[bool]{
		{"not yet", nil, false},
		{"given", func(c *Core) { react(c, Timer{}) }, true},
		{"no fence_qdisk", func(c *Core) { withoutFencing(c); react(c, Timer{}) }, false},
	})
}

func TestGuarantee_Signals(t *testing.T) {
	t.Parallel()
	for ev, want := range map[Heard]string{
		{1, Signal{Kind: SignalAsk}}:                               "guarantee 15s [1 3], observers []",
		{1, Signal{Kind: SignalGuarantee}}:                         "",
		{16, Signal{Kind: SignalGuarantee}}:                        "guarantee 15s [1 3 16], observers []",
		{0, Signal{Kind: SignalAsk}}:                               "",
		{17, Signal{Kind: SignalAsk}}:                              "",
		{2, Signal{Kind: SignalAsk, Run: 22}}:                      "",
		{2, Signal{Kind: SignalProbe, Run: 22}}:                    "QueryQuorum",
		{2, Signal{Kind: SignalProbe, Run: 21}}:                    "",
		{1, Signal{Kind: SignalAlive, Run: 11, Time: time.Second}}: "ack 11 1s",
		{1, Signal{Kind: 99, Run: 22, Time: 100 * time.Second}}:    "",
	} {
		if got := react(fencer(), ev); got != want {
			t.Errorf("%+v: %q, want %q", ev, got, want)
		}
	}
	checkRules(t, fencer, reactionTo(Heard{1, Signal{Kind: SignalAsk}}), []rule[string]{
		{"nothing to guarantee", func(c *Core) { unverified(c); c.guarantee.given = false }, "guarantee 0s [1 3]"},
		{"stopping", releasing, ""},
	})
}

// A guarantee counts only for its witnesses, and only if it is heard in its ring.
func TestGuarantee_Heard(t *testing.T) {
	t.Parallel()
	s := Signal{Kind: SignalGuarantee, Run: 11, Time: time.Minute, Witnesses: MaskOf(2), Ring: fencer().ring}
	checkRules(t, fencer, func(c *Core) bool {
		react(c, Heard{1, s})
		return c.victims[1].guarantee == s
	}, []rule[bool]{
		{"a witness", nil, true},
		{"another node", func(c *Core) { c.cfg.Node = 4 }, false},
		{"another ring", func(c *Core) { c.ring.Seq++ }, false},
		{"no fence_qdisk", withoutFencing, false},
	})
}

// While the disk hangs, a daemon stops when all witnesses have confirmed its release, or else with an armed watchdog.
func TestGuarantee_Release(t *testing.T) {
	t.Parallel()
	confirm := func(id int, run uint64) Event { return Heard{id, Signal{Kind: SignalReleased, Run: run}} }
	for _, tc := range []struct {
		after time.Duration
		ev    Event
		want  string
		armed bool
	}{
		{0, confirm(3, 22), "Unregister", false},
		{0, Heard{3, Signal{Kind: SignalRelease, Run: 33}}, "released 33, Unregister", false},
		{0, confirm(3, 21), "", true},
		{15 * time.Second, Stop{}, "", true},
		{15*time.Second + 1, Timer{}, "Unregister", true},
	} {
		c := fencing()
		if got := react(c, Stop{}, confirm(1, 22)); got != "release, "+errStopping.Error()+", WriteFence" {
			t.Fatalf("it begins with %q", got)
		}
		c.now.Mono += tc.after
		if got := react(c, tc.ev); got != tc.want || c.MustStayArmed() != tc.armed {
			t.Errorf("%+v: %q, armed: %v", tc, got, c.MustStayArmed())
		}
	}
}

// After its release, a node is neither fenced nor waited for.
func TestGuarantee_ReleaseOfAnother(t *testing.T) {
	t.Parallel()
	c := fencing()
	victimIsMember(c)
	c.acks.observers, c.acks.earlier, c.ringAt = MaskOf(3), MaskOf(3), c.now.Mono
	got := react(c, Heard{3, Signal{Kind: SignalRelease, Run: 33}}, Fence{3}, Counted{c.now.Mono, true})
	if want := errReleased.Error() + ", released 33, " + errNoGuarantee.Error() + ", Alive"; got != want {
		t.Errorf("it did %q, want %q", got, want)
	}
}

// Node 3 offers its answers twice, and says whether it waits for those of this node.
func TestAck_Offer(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		change   func(*Signal)
		want     string
		needsAck bool
	}{
		"it waits":         {func(*Signal) {}, "observers [3]", true},
		"for another node": {func(s *Signal) { s.Witnesses = MaskOf(1) }, "observers [3]", false},
		"another run":      {func(s *Signal) { s.Run++ }, "observers [3]", false},
		"another ring":     {func(s *Signal) { s.Ring.Seq++ }, "", false},
		"an unknown kind":  {func(s *Signal) { s.Kind = 99 }, "", false},
	} {
		c := fencer()
		ev := Heard{3, Signal{Kind: SignalObservers, Run: 33, Witnesses: MaskOf(2), Ring: c.ring}}
		tc.change(&ev.Signal)
		if got := react(c, ev, ev); got != tc.want || c.victims[3].evidence.needsAck != tc.needsAck {
			t.Errorf("%s: %q, %+v", name, got, c.victims[3].evidence)
		}
	}
}

// An observer that does not offer again is waited for during the first cycle of a ring.
func TestAck_NewRing(t *testing.T) {
	t.Parallel()
	for age, want := range map[time.Duration]string{time.Second - 1: "may I feed", time.Second: "Alive"} {
		c := fencer()
		c.acks.observers = MaskOf(1)
		react(c, Members{Nodes: c.members})
		c.now.Mono += age
		if got := react(c, Counted{c.now.Mono, true}); got != want {
			t.Errorf("after %v: %q, want %q", age, got, want)
		}
	}
}

// A new ring hears the release again, and not the guarantee.
func TestGuarantee_ReleaseInANewRing(t *testing.T) {
	t.Parallel()
	c := fencer()
	react(c, Stop{})
	if got := react(c, Members{Nodes: MaskOf(1, 2, 3)}); got != "release" {
		t.Errorf("it did %q", got)
	}
}
