package quorumdisk

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
)

func withFencing(c *Config) {
	c.Fencing, c.HardWatchdog, c.Watchdog, c.Run = true, true, 15*time.Second, 22
}

// guaranteed returns node 2 with fence_qdisk. It has exchanged guarantees with node 3, whose run is 33.
func guaranteed(t *testing.T) *bed {
	t.Helper()
	b := follow(t, withFencing)
	b.fence[2].Run = 33
	b.tell(Heard{3, Signal{Kind: SignalAsk, Run: 33, Time: b.cfg.Watchdog, Witnesses: MaskOf(2), Ring: b.c.ring}})
	b.cycles(1)
	if err := errors.Join(b.c.CheckFence(2), b.c.CheckFence(3)); err != nil {
		t.Fatal(err)
	}
	b.all = nil
	return b
}

func TestFence_WaitsForTheWatchdog(t *testing.T) {
	t.Parallel()
	b := guaranteed(t)
	b.tell(Members{Ring: cluster.RingID{Seq: 8}, Nodes: MaskOf(1, 2)})
	b.tell(Fence{3})
	waited := b.until(func() bool { return slices.Contains(b.all, Action(Fenced{Node: 3})) })
	if waited < config.QdiskFenceWait(b.cfg.Watchdog, false) || b.fence[1].Notices[2] != 33 {
		t.Errorf("it is fenced after %v, with the notices %v", waited, b.fence[1].Notices)
	}
}

// A node that joins may have booted without its watchdog, so it is asked for a new guarantee.
func TestFence_NewMember(t *testing.T) {
	t.Parallel()
	b := guaranteed(t)
	b.tell(Members{Ring: cluster.RingID{Seq: 8}, Nodes: MaskOf(1, 2, 3)})
	b.tell(Joined{MaskOf(3)})
	asks := slices.ContainsFunc(b.all, func(a Action) bool { s, is := a.(Signal); return is && s.Kind == SignalAsk })
	if err := b.c.CheckFence(3); !asks || !errors.Is(err, errNoGuarantee) {
		t.Errorf("it asks: %v; the check says %v", asks, err)
	}
}

// A node that could not read its notice must not feed its watchdog by heartbeats.
func TestFence_UnreadableNotices(t *testing.T) {
	t.Parallel()
	b := guaranteed(t)
	b.fenceErr = errIO
	b.cycles(5)
	b.did()
	b.cycles(1)
	b.wantDid("ReadDisk, write Running, vote true")
}

func TestFence_StopTakesTheGuaranteeBack(t *testing.T) {
	t.Parallel()
	b := guaranteed(t)
	b.tell(Stop{})
	b.until(func() bool { return b.exit != nil })
	if !b.fence[1].Released || b.c.MustStayArmed() {
		t.Errorf("its block is %+v; the watchdog stays armed: %v", b.fence[1], b.c.MustStayArmed())
	}
}

// withDefaultVotes is withFencing for three nodes that have quorum only all together, or with the disk.
func withDefaultVotes(c *Config) {
	withFencing(c)
	c.NodeVotes, c.Quorum = [MaxNodes + 1]int{1: 1, 2: 1, 3: 1}, 3
}

// TestFence_StartOfTheWait has a victim that has been silent for long. Each row gives one reason to wait all the same.
func TestFence_StartOfTheWait(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		before func(b *bed)
		atOnce bool
	}{
		"none":                        {func(*bed) {}, true},
		"a renewal":                   {func(b *bed) { b.fence[2].Sequence++ }, false},
		"an older block":              {func(b *bed) { b.fence[2].Sequence-- }, false},
		"a heartbeat":                 {func(b *bed) { b.c.victims[3].evidence.heartbeat++ }, false},
		"a message":                   {func(b *bed) { b.tell(Heard{3, Signal{Kind: SignalAlive, Run: 33}}) }, false},
		"the disk has lost our write": {func(b *bed) { b.fence[1].Sequence-- }, false},
		"we have not read for long":   {func(b *bed) { b.fenceErr = errIO; b.cycles(5); b.fenceErr = nil }, false},
		"the quorum was lowered":      {func(b *bed) { b.cfg.Quorum = 2 }, false},
		"an older release":            {func(b *bed) { b.fence[2].Watchdog = 0; b.cycles(40) }, false},
		"a ring without its promise": {func(b *bed) {
			b.tell(Members{Ring: cluster.RingID{Seq: 98}, Nodes: MaskOf(1, 2, 3)})
		}, false},
	} {
		b := follow(t, withDefaultVotes)
		b.fence[2] = FenceBlock{Run: 33, Sequence: 5, Watchdog: b.cfg.Watchdog, KeptOpen: true}
		for _, kind := range []SignalKind{SignalAsk, SignalObservers} {
			b.tell(Heard{3, Signal{Kind: kind, Run: 33, Time: b.cfg.Watchdog, Witnesses: MaskOf(2), Ring: b.c.ring}})
		}
		b.cycles(40)
		tc.before(b)
		b.cycles(1)
		b.tell(Members{Ring: cluster.RingID{Seq: 99}, Nodes: MaskOf(1, 2)})
		b.tell(Fence{3})
		waited := b.until(func() bool { return slices.Contains(b.all, Action(Fenced{Node: 3})) })
		if atOnce := waited+b.cfg.Interval < config.QdiskFenceWait(b.cfg.Watchdog, true); atOnce != tc.atOnce {
			t.Errorf("%s: it is fenced after %v", name, waited)
		}
	}
}

// TestFence_RingFeedsAfterAcks checks that a proof of quorum needs a timely answer from each observer.
func TestFence_RingFeedsAfterAcks(t *testing.T) {
	t.Parallel()
	b := follow(t, withDefaultVotes)
	for _, id := range []int{1, 3} {
		b.tell(Heard{id, Signal{Kind: SignalObservers, Ring: b.c.ring}})
	}
	b.tell(Members{Ring: cluster.RingID{Seq: 99}, Nodes: MaskOf(1, 2, 3)})
	now := b.now.Mono
	ack := func(id int, run uint64, sent time.Duration) Event {
		return Heard{id, Signal{Kind: SignalAck, Run: run, Time: sent}}
	}
	steps := []Event{
		Counted{now, true}, ack(1, 22, now), ack(3, 21, now), ack(3, 22, now-b.cfg.ProofLimit()-1), ack(3, 22, now),
	}
	for i, ev := range steps {
		if feeds := slices.Contains(b.c.Step(b.now, ev), Action(Alive{})); feeds != (i == len(steps)-1) {
			t.Errorf("after %+v, it feeds: %v", ev, feeds)
		}
	}
}

// TestFence_LateRelease has a victim that has missed its notice, because it read during a renewal of that block.
func TestFence_LateRelease(t *testing.T) {
	t.Parallel()
	b := guaranteed(t)
	b.tell(Fence{3})
	b.cycles(3)
	b.fence[2].Released = true
	b.cycles(1)
	if !slices.Contains(b.all, Action(Fenced{3, errReleased})) {
		t.Error("the fencer goes on waiting")
	}
}

// TestFence_SlowDiskFeeds has the shortest timeout, for which the last cycle's renewal is soon too old.
func TestFence_SlowDiskFeeds(t *testing.T) {
	t.Parallel()
	b := follow(t, func(c *Config) { withFencing(c); c.Watchdog = config.MinWatchdog(c.Interval, c.TKO) })
	b.hangInWrite()
	b.did()
	b.answerAfter(b.cfg.ProofLimit())
	b.wantDid("vote true, Alive")
}
