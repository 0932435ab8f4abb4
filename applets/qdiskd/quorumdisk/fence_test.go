package quorumdisk

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
)

func withFencing(c *Config) {
	c.Fencing, c.HardWatchdog, c.Watchdog, c.Run = true, true, 15*time.Second, 22
}

// guaranteed returns node 2 with fence_qdisk. It has exchanged guarantees with node 3, whose run is 33.
func guaranteed(t *testing.T) *bed {
	t.Helper()
	b := follow(t, withFencing)
	b.fence[2] = FenceBlock{Run: 33, Watchdog: b.cfg.Watchdog}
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

// Without renewals, a block that stays the same is no sign that the victim's watchdog starves.
func TestFence_VictimWithoutRenewals(t *testing.T) {
	t.Parallel()
	b := follow(t, withDefaultVotes)
	b.fence[2] = FenceBlock{Run: 33, Sequence: 5}
	b.tell(Heard{3, Signal{Kind: SignalAsk, Run: 33, Time: b.cfg.Watchdog, Witnesses: MaskOf(2), Ring: b.c.ring}})
	b.cycles(40)
	if err := b.c.CheckFence(3); !errors.Is(err, errNoRenewals) {
		t.Errorf("the check gives %v", err)
	}
	b.tell(Members{Ring: cluster.RingID{Seq: 99}, Nodes: MaskOf(1, 2)})
	b.tell(Fence{3})
	b.cycles(100)
	if !slices.Contains(b.all, Action(Fenced{3, errNoRenewals})) {
		t.Error("the fencing was not refused")
	}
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

// fencer is voter with fence_qdisk, in a ring with node 1. It has given its guarantee to nodes 1 and 3, and has just
// read the fence blocks. Node 3 has given its guarantee too, and has been silent for exactly as long as the wait.
func fencer() *Core {
	c := voter()
	withDefaultVotes(&c.cfg)
	c.cfg.Boot, c.members = 20, MaskOf(1, 2)
	c.guarantee = guaranteeState{given: true, witnesses: MaskOf(1, 3)}
	own := FenceBlock{Run: 22, Boot: 20, Sequence: 7, Watchdog: c.cfg.Watchdog, Ring: c.ring}
	other := FenceBlock{Run: 33, Boot: 30, Sequence: 5, Watchdog: c.cfg.Watchdog, KeptOpen: true}
	c.fenceDisk = fenceDisk{
		want: own, writing: own, writingAt: 99 * time.Second, renewed: 7, renewedAt: 99 * time.Second,
		written: true, writtenAt: 91 * time.Second, verified: true,
		blocks: &FenceBlocks{1: own, 2: other}, calledAt: c.now.Mono, readAt: c.now.Mono,
	}
	c.victims[3] = victim{
		guarantee: Signal{Run: 33, Boot: 30, Time: c.cfg.Watchdog},
		evidence:  evidence{run: 33, boot: 30, block: other, onDisk: true, aliveAt: 77500 * time.Millisecond},
	}
	return c
}

// fencing is a fencer that began to fence node 3 at second 90, and only lacks the last probe.
func fencing() *Core {
	c := fencer()
	c.victims[3].job = &fenceJob{
		guarantee: c.victims[3].guarantee, startedAt: 90 * time.Second, noticed: true, boundAt: c.fenceDisk.writtenAt,
	}
	c.nextProbeAt = c.now.Mono
	return c
}

// These are changes of a fencer.
func withoutFencing(c *Core)   { c.cfg.Fencing = false }
func withoutGuarantee(c *Core) { c.victims[3].guarantee = Signal{} }
func lowerQuorum(c *Core)      { c.cfg.Quorum = 2 }
func victimIsMember(c *Core)   { c.members = c.members.With(3) }
func releasing(c *Core)        { c.guarantee.releasing = true }
func unverified(c *Core)       { c.fenceDisk.verified = false }
func unnoticed(c *Core)        { c.victims[3].job.noticed = false }
func unbound(c *Core)          { c.victims[3].job.boundAt = 0 }

// together combines changes.
func together(changes ...func(*Core)) func(*Core) {
	return func(c *Core) {
		for _, change := range changes {
			change(c)
		}
	}
}

func TestFence_Check(t *testing.T) {
	t.Parallel()
	type verdict struct {
		refusal     string // of a request to fence node 3
		unfenceable Mask
	}
	notReady := func(err error) string { return "not ready: " + err.Error() }
	checkRules(t, func() *Core { c := fencer(); c.members = MaskOf(2, 3); return c }, func(c *Core) (v verdict) {
		if err := c.CheckFence(3); err != nil {
			v.refusal = err.Error()
		}
		ids := c.Unfenceable()
		if v.unfenceable = MaskOf(ids...); !slices.Equal(ids, v.unfenceable.IDs()) {
			t.Errorf("the nodes %v are not in order", ids)
		}
		return v
	}, []rule[verdict]{
		{"all is well", nil, verdict{}},
		{"no fence_qdisk", withoutFencing, verdict{refusal: errNotFencing.Error(), unfenceable: MaskOf(2, 3)}},
		{"stopping", releasing, verdict{refusal: errStopping.Error(), unfenceable: MaskOf(2, 3)}},
		{"absent", func(c *Core) { c.members = MaskOf(2) }, verdict{refusal: errAbsent.Error()}},
		{"starting", func(c *Core) { *c = *New(c.cfg) }, verdict{refusal: notReady(errNoNotice)}},
		{"own block not read back", unverified, verdict{refusal: notReady(errNoNotice), unfenceable: MaskOf(2, 3)}},
		{"an old read", func(c *Core) { c.now.Mono += 4 * time.Second }, verdict{}},
		{"an older one", func(c *Core) { c.now.Mono += 4*time.Second + 1 },
			verdict{refusal: notReady(errNoNotice), unfenceable: MaskOf(2, 3)}},
		{"no own guarantee", func(c *Core) { c.guarantee.given = false }, verdict{unfenceable: MaskOf(2)}},
		{"none of the victim", withoutGuarantee, verdict{refusal: notReady(errNoGuarantee), unfenceable: MaskOf(3)}},
		{"another run on the disk", func(c *Core) { c.fenceDisk.blocks[2].Run++ },
			verdict{refusal: notReady(errNoBlock), unfenceable: MaskOf(3)}},
	})
}

func TestFence_Request(t *testing.T) {
	t.Parallel()
	const noSlot = "a quorum disk has no slot for the node id "
	for id, want := range map[int]string{
		0: noSlot + "0", 1: errNoGuarantee.Error(), 2: "a node does not fence itself", 3: "probe",
		16: errNoGuarantee.Error(), 17: noSlot + "17",
	} {
		c := fencer()
		c.nextProbeAt = c.now.Mono + 1
		if got := react(c, Fence{id}); got != want {
			t.Errorf("node %d: %q, want %q", id, got, want)
		}
	}
	if got := react(fencer(), Fence{3}, Fence{3}); got != "probe" {
		t.Errorf("two requests: %q", got)
	}
}

// The result is reported and logged once.
func TestFence_Result(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]string{nil: "Node 3 is fenced", errIO: "Could not fence node 3"} {
		c := fencing()
		c.endFencing(3, err)
		c.endFencing(3, err)
		if len(c.out) != 2 || !strings.HasPrefix(c.out[0].(Log).Text, want) {
			t.Errorf("%v: %v", err, c.out)
		}
	}
}

// The last probe is sent only when nothing else is missing. At the limit, the error says what is.
func TestFence_Progress(t *testing.T) {
	t.Parallel()
	block := func(b FenceBlock) func(*Core) { return func(c *Core) { c.fenceDisk.blocks[2] = b } }
	released, blank := block(FenceBlock{Run: 33, Released: true}), block(FenceBlock{})
	newBoot := block(FenceBlock{Run: 34, Boot: 31})
	rebooted := func(c *Core) { newBoot(c); c.victims[3].evidence.rebooted = true }
	atLimit := func(c *Core) { c.now.Mono = 165 * time.Second }
	readAt := func(d time.Duration) func(*Core) { return func(c *Core) { c.fenceDisk.readAt = d } }
	checkRules(t, fencing, reactionTo(Timer{}, Timer{}), []rule[string]{
		{"the wait is over", nil, "probe"},
		{"the last read began before that", readAt(100*time.Second - 1), ""},
		{"no quorum was seen", together(atLimit, unnoticed, unverified), errUnsteady.Error()},
		{"no notice", together(atLimit, unverified), errNoNotice.Error()},
		{"no block", together(atLimit, unbound, blank), errNoBlock.Error()},
		{"a member", together(atLimit, victimIsMember), errMember.Error()},
		{"no reply", atLimit, errUnsteady.Error()},
		{"a release", together(released, readAt(90*time.Second)), errReleased.Error()},
		{"read before the request", together(released, readAt(90*time.Second-1)), ""},
		{"read before the notice", together(released, unnoticed), "probe"},
		{"read without the notice", together(released, unverified), ""},
		{"a new daemon in the same boot", block(FenceBlock{Run: 34, Boot: 30}), errReleased.Error()},
		{"in another boot", newBoot, "probe"},
		{"maybe before the notice", together(newBoot, unbound), errReleased.Error()},
		{"in an unknown boot",
			together(block(FenceBlock{Run: 34}), func(c *Core) { c.victims[3].job.guarantee.Boot = 0 }), "probe"},
		{"a proven reboot", rebooted, "fenced"},
		{"before quorum was seen", together(rebooted, unnoticed), "probe"},
		{"with a master elsewhere", func(c *Core) { rebooted(c); c.victims[3].evidence.contested = true }, "probe"},
		{"that may have had quorum", together(rebooted, unbound), errReleased.Error()},
		{"that cannot", func(c *Core) { rebooted(c); unbound(c); c.victims[3].job.needsAllNodes = true }, "fenced"},
	})
}

func TestFence_QuorumReply(t *testing.T) {
	t.Parallel()
	reply := QuorumReply{Sent: 100 * time.Second, Ring: fencer().ring, Quorate: true, Needed: 3}
	kept := func(c *Core) { c.victims[3].origin = retained }
	began := func(d time.Duration) func(*Core) { return func(c *Core) { c.victims[3].job.startedAt = d } }
	checkRules(t, fencing, func(c *Core) string {
		c.handleQuorumReply(reply)
		c.callFenceDisk()
		return describeActions(c.out)
	}, []rule[string]{
		{"the last one", nil, "fenced"},
		{"of another ring", func(c *Core) { c.ring.Seq++ }, ""},
		{"the victim is back", victimIsMember, ""},
		{"sent during the wait", func(c *Core) { c.victims[3].evidence.aliveAt++; c.fenceDisk.readAt++ }, ""},
		{"the first one", together(unnoticed, began(reply.Sent)), "WriteFence"},
		{"sent before the request", together(unnoticed, began(reply.Sent+1)), ""},
		{"the notice is there already", func(c *Core) { unnoticed(c); c.fenceDisk.want.Notices[2] = 33 }, ""},
		{"a retained guarantee", together(unnoticed, kept), "WriteFence"},
		{"with a lower quorum", together(unnoticed, kept, lowerQuorum), errNoGuarantee.Error()},
		{"that came after the notice", together(kept, lowerQuorum), "fenced"},
	})
	reply.Quorate = false
	if got := react(fencing(), reply); got != errNoQuorum.Error() {
		t.Errorf("without quorum: %q", got)
	}
}

// A guarantee of the victim proves a reboot only if both boots are known.
func TestFence_VictimSpeaks(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		run, oldBoot, boot uint64
		want               string
	}{
		{33, 30, 30, ""}, {34, 30, 31, "fenced"}, {34, 30, 30, errReleased.Error()},
		{34, 30, 0, errReleased.Error()}, {34, 0, 31, errReleased.Error()},
	} {
		c := fencing()
		c.victims[3].job.guarantee.Boot = tc.oldBoot
		c.handleGuarantee(3, Signal{Run: tc.run, Boot: tc.boot, Ring: c.ring, Witnesses: MaskOf(2)})
		if got := describeActions(c.out); got != tc.want {
			t.Errorf("%+v: %q", tc, got)
		}
	}
}
