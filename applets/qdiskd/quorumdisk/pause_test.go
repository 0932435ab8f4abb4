package quorumdisk

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
)

// TestHeuristics_Pause: only a heuristic that may read a disk gets the pause on top of its limit.
func TestHeuristics_Pause(t *testing.T) {
	t.Parallel()
	for program, limit := range map[string]time.Duration{
		"ping:10.0.0.1": 3 * time.Second, "file:/srv/ok": 63 * time.Second, "ping -w1 10.0.0.1": 63 * time.Second,
	} {
		h := NewHeuristics([]Heuristic{{Program: program, Score: 1, Interval: time.Second, TKO: 1}}, time.Second, 4)
		h.MaxPause = time.Minute
		ends := func(at time.Duration) bool { return slices.Contains(h.Tick(at), HeuristicAction(EndHeuristic{})) }
		if ends(0) || ends(limit) || !ends(limit+time.Second) {
			t.Errorf("%s is not ended after %v", program, limit)
		}
	}
}

// TestLease_OnDisk: the simulation passes blocks as they are, so it does not see their bytes.
func TestLease_OnDisk(t *testing.T) {
	t.Parallel()
	want := Status{Updater: 1, Node: 1, State: StateMaster, Lease: Lease{608, MaskOf(1, MaxNodes)}}
	sector, err := EncodeStatus(want, 512)
	if err != nil {
		t.Fatal(err)
	}
	got, err := DecodeStatus(sector)
	if err != nil || got != want {
		t.Errorf("%+v, %v", got, err)
	}
}

// withPause lets the storage pause for 20 s, in a cluster of five whose four members need the disk's votes.
func withPause(c *Config) {
	c.MaxPause, c.NodeVotes, c.Quorum = 20*time.Second, [MaxNodes + 1]int{0, 1, 1, 1, 1, 1}, 5
}

// leaseHolder returns a master that has learned of max_pause while it ran, and has taken a lease of 28 s. Of
// the other members, only node 2 writes heartbeats.
func leaseHolder(t *testing.T) *bed {
	t.Helper()
	b := newBed(t, testConfig(1))
	b.master()
	b.other(2, StateRunning, nil)
	b.cycles(3)
	withPause(&b.cfg)
	b.tell(Reload{b.cfg})
	b.cycles(2)
	if want := (Lease{28, MaskOf(1, 2)}); b.own().Lease != want {
		t.Fatalf("its lease is %+v, want %+v", b.own().Lease, want)
	}
	b.all = nil
	return b
}

func TestLease_MasterOutlastsAPause(t *testing.T) {
	t.Parallel()
	b := leaseHolder(t)
	b.hang = true
	b.cycles(20)
	b.answerAfter(0)
	if slices.Contains(b.all, Action(Poll{b.c.ring, false})) || b.own().State != StateMaster {
		t.Errorf("it did %s", b.did())
	}
}

func newRingOf(ids ...int) func(*bed) {
	return func(b *bed) { b.tell(Members{cluster.RingID{Seq: b.c.ring.Seq + 4}, MaskOf(ids...)}) }
}

// TestLease_WhileAnOfferHangs: the disk may have the old offer or the new one, so the nodes of both must stay.
func TestLease_WhileAnOfferHangs(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		old  Mask
		ring Mask
		want bool
	}{
		"all stay":                       {MaskOf(2, 3), MaskOf(1, 2, 3), true},
		"a node of the old offer leaves": {MaskOf(1, 2, 3), MaskOf(1, 2), false},
		"a node of the new one leaves":   {MaskOf(2, 3), MaskOf(2, 3), false},
	} {
		c := voter()
		withPause(&c.cfg)
		c.own.Lease = Lease{28, tc.old}
		c.takeLease()
		c.offerLease() // It names the nodes 1 and 2.
		c.members = tc.ring
		c.checkLeaseMembers()
		if holds := c.pause.leaseEnd > c.now.Mono; holds != tc.want {
			t.Errorf("%s: it holds: %v", name, holds)
		}
	}
}

// TestLease_Ends: for how long does a node keep the votes after its disk has failed?
func TestLease_Ends(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		before func(*bed)
		want   time.Duration
	}{
		"by itself":                 {func(*bed) {}, 28 * time.Second},
		"when a named node leaves":  {newRingOf(1, 3, 4), 4 * time.Second},
		"even if it returns":        {func(b *bed) { newRingOf(1)(b); newRingOf(1, 2)(b) }, 4 * time.Second},
		"not when the others leave": {newRingOf(1, 2), 28 * time.Second},
		"with a new master": {func(b *bed) {
			b.c.ballot.holdMaster = 2
			b.c.noteNewMaster()
		}, 4 * time.Second},
		"with the vote": {func(b *bed) { b.c.withdraw(); b.c.vote(newRing) }, 4 * time.Second},
		"with quorum":   {func(b *bed) { b.c.cfg.Quorum = 2; b.cycles(1) }, 4 * time.Second},
	} {
		b := leaseHolder(t)
		tc.before(b)
		b.fail = true
		if got := b.until(func() bool { return !b.voted.Cast }); got != tc.want {
			t.Errorf("%s: after %v, want %v", name, got, tc.want)
		}
	}
}

// TestLease_Held: a lease that has outlasted its ring gives no vote while an absent node may still have one.
func TestLease_Held(t *testing.T) {
	t.Parallel()
	checkRules(t, voter, func(c *Core) pollResult {
		withPause(&c.cfg)
		c.now.Mono, c.pause.leaseEnd = c.now.Mono+3*time.Second, time.Hour
		c.outlastPause()
		return polls(c)
	}, []rule[pollResult]{
		{"nothing holds it", nil, voteCast},
		{"the hold is not over", func(c *Core) { c.ballot.holdUntil = 104 * time.Second }, noPoll},
	})
}

// TestLease_OfAnAbsentNode: there are no votes while node 5 may have them: its lease of 28 s, and a margin of 20 s.
func TestLease_OfAnAbsentNode(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		block Block
		want  time.Duration
	}{
		"its block is torn":     {Block{Err: ErrDataCRC}, 48 * time.Second},
		"its block has a lease": {Block{Status: Status{Updater: 5, Lease: Lease{28, MaskOf(5)}}}, 49 * time.Second},
		"it has none":           {Block{}, 9 * time.Second},
	} {
		cfg := testConfig(1)
		withPause(&cfg)
		b := newBed(t, cfg)
		*b.disk.Node(5) = tc.block
		b.tell(Start{})
		if got := b.until(b.c.Voting); got != tc.want {
			t.Errorf("%s: it votes after %v, want %v", name, got, tc.want)
		}
	}
}

// TestPause_Limits: io_timeout and max_error_cycles allow for the pause on top.
func TestPause_Limits(t *testing.T) {
	t.Parallel()
	for want, limit := range map[time.Duration]func(*Config){
		24 * time.Second: func(c *Config) { c.IOTimeout = true },
		22 * time.Second: func(c *Config) { c.MaxErrorCycles = 2 },
	} {
		b := follow(t, func(c *Config) { withPause(c); limit(c) })
		b.fail = true
		if got := b.until(func() bool { return b.exit != nil || b.reboot != "" }); got != want {
			t.Errorf("it gives up after %v, want %v", got, want)
		}
	}
}

// TestPause_OfTheMaster: with max_pause, the mask of a master whose disk is silent renews no vote.
func TestPause_OfTheMaster(t *testing.T) {
	t.Parallel()
	for pause, vote := range map[time.Duration]string{0: ", vote true", time.Minute: ""} {
		b := follow(t, func(c *Config) { c.MaxPause = pause })
		delete(b.beats, 1)
		b.tell(PeerHung{1, CallRead})
		b.did()
		b.cycles(1)
		b.wantDid("ReadDisk, write Running, Alive" + vote)
	}
}

func TestPause_Setup(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><storage max_pause="90"/>
		<quorumd label="q" votes="4"/><clusternodes><clusternode name="a" nodeid="1"/>
		<clusternode name="b" nodeid="16" votes="2"/><clusternode name="c" nodeid="17"/>
		<clusternode name="d" nodeid="0"/></clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	conf := config.Decode(doc)
	s, _, err := Prepare(conf, 1)
	if err != nil || s.MaxPause != 90*time.Second || s.HeuristicPause != s.MaxPause || s.Quorum != 5 ||
		s.NodeVotes != [MaxNodes + 1]int{1: 1, 16: 2} {
		t.Errorf("%+v, %v", s, err)
	}
	conf.Storage.MaxPause = 0
	if next, _, _ := s.Reloaded(conf); next.MaxPause != time.Minute || next.HeuristicPause != 0 {
		t.Errorf("without max_pause: %+v", next)
	}
	for _, limit := range []config.Quorumd{{IOTimeout: true}, {Paranoid: true}, {MaxErrorCycles: 3}} {
		q := conf.Quorumd
		q.IOTimeout, q.Paranoid, q.MaxErrorCycles = limit.IOTimeout, limit.Paranoid, limit.MaxErrorCycles
		if next, _, _ := s.Reloaded(conf); next.MaxPause != 0 {
			t.Errorf("with a limit of RHEL 6: %+v", next)
		}
	}
}

// TestPause_Announcements: the others hear of a silent disk in each cycle from the second, until max_pause is over.
func TestPause_Announcements(t *testing.T) {
	t.Parallel()
	for pause, want := range map[time.Duration][]int{0: nil, 2 * time.Second: {2, 3, 4, 5}} {
		b := follow(t, func(c *Config) { c.MaxPause = pause })
		b.fail = true
		var got []int
		for cycle := 1; cycle < 9; cycle++ {
			b.all = nil
			b.cycles(1)
			for _, a := range b.all {
				if a == (Announce{CallRead}) {
					got = append(got, cycle)
				}
			}
		}
		if !slices.Equal(got, want) || b.voted.Cast {
			t.Errorf("max_pause %v: in the cycles %v, want %v; it votes: %v", pause, got, want, b.voted.Cast)
		}
	}
}

// TestPause_AnnouncedCall: an announcement names the call that hangs, and a read if the calls fail at once.
func TestPause_AnnouncedCall(t *testing.T) {
	t.Parallel()
	checkRules(t, voter, func(c *Core) Action {
		c.cfg.MaxPause = time.Minute
		c.now.Mono += 3 * time.Second
		c.outlastPause()
		return c.out[len(c.out)-1]
	}, []rule[Action]{
		{"no call hangs", nil, Announce{CallRead}},
		{"a write hangs", (*Core).heartbeat, Announce{CallWrite}},
	})
}

func TestLease_Offer(t *testing.T) {
	t.Parallel()
	lastSlot := func(misses int) func(*Core) {
		return func(c *Core) {
			c.members, c.cfg.NodeVotes[16] = MaskOf(2, 16, 17), 4
			c.peers[16] = peer{block: Status{State: StateRunning}, misses: misses}
		}
	}
	for name, tc := range map[string]struct {
		change func(*Core)
		want   uint16
	}{
		"it is rounded up":            {func(c *Core) { c.cfg.MaxPause++ }, 29},
		"without max_pause":           {func(c *Core) { c.cfg.MaxPause = 0 }, 0},
		"without the vote":            {func(c *Core) { c.ballot.cast = false }, 0},
		"the last slot brings quorum": {lastSlot(0), 0},
		"unless its node is silent":   {lastSlot(callAfter), 28},
	} {
		c := voter()
		withPause(&c.cfg)
		tc.change(c)
		c.offerLease()
		if got := c.own.Lease.Seconds; got != tc.want {
			t.Errorf("%s: %d s, want %d", name, got, tc.want)
		}
	}
}

func TestLease_Holds(t *testing.T) {
	t.Parallel()
	const s = time.Second
	diskBackFor := func(d time.Duration) func(*Core) {
		return func(c *Core) {
			c.now.Mono += 4 * s
			c.outlastPause()
			c.now.Mono += d
			c.ballot.castAt = c.now.Mono
		}
	}
	for name, tc := range map[string]struct {
		change func(*Core)
		want   bool
	}{
		"it was written in another ring": {func(c *Core) { c.members = MaskOf(1, 2) }, false},
		"the notices were not read":      {func(c *Core) { c.cfg.Fencing = true }, false},
		"the score is too low":           {func(c *Core) { c.score = 0 }, false},
		"another ring may have one":      {func(c *Core) { c.peers[4].leasedUntil = time.Hour }, false},
		"the daemon is late":             {func(c *Core) { c.now.Mono += 4*s - 1 }, true},
		"it is too late":                 {func(c *Core) { c.now.Mono += 4 * s }, false},
		"an eviction notice may hide it": {diskBackFor(8*s - 1), false},
		"it no longer can":               {diskBackFor(8 * s), true},
	} {
		c := voter()
		c.own.Lease = Lease{28, c.members}
		tc.change(c)
		c.takeLease()
		if c.leaseHolds() != tc.want {
			t.Errorf("%s: it holds: %v", name, !tc.want)
		}
	}
}

// TestLease_InABlock: node 4 may have had votes until second 130. At second 100, its block is read.
func TestLease_InABlock(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		everRead bool
		block    Status
		want     time.Duration
	}{
		"a heartbeat without a lease": {true, Status{Updater: 4, Timestamp: 8}, 0},
		"one that has this node":      {true, Status{Updater: 4, Timestamp: 8, Lease: Lease{28, MaskOf(2, 4)}}, 0},
		"a notice without a lease":    {true, Status{Updater: 1}, 130 * time.Second},
		"a notice with one":           {true, Status{Updater: 1, Lease: Lease{28, MaskOf(4)}}, 148 * time.Second},
		"an older heartbeat":          {true, Status{Updater: 4, Timestamp: 6}, 130 * time.Second},
		"an old notice":               {false, Status{Updater: 1}, 0},
	} {
		c := voter()
		c.peers[4] = peer{everRead: tc.everRead, lastHeartbeat: 7, leasedUntil: 130 * time.Second}
		c.noteLease(4, tc.block)
		if got := c.peers[4].leasedUntil; got != tc.want {
			t.Errorf("%s: until %v, want %v", name, got, tc.want)
		}
	}
}

// TestLease_Assumed: only the other nodes of a cluster with max_pause may have one at the start.
func TestLease_Assumed(t *testing.T) {
	t.Parallel()
	for pause, want := range map[time.Duration]Mask{0: 0, time.Minute: MaskOf(1, 3, 4, 5)} {
		c := voter()
		withPause(&c.cfg)
		c.cfg.MaxPause = pause
		c.assumeLeases()
		for id := range c.peers {
			if until := c.peers[id].leasedUntil; (until > c.now.Mono) != want.Has(id) {
				t.Errorf("max_pause %v: node %d has one until %v", pause, id, until)
			}
		}
	}
}

// TestLease_Log: a node says why it has no votes, but not in each cycle.
func TestLease_Log(t *testing.T) {
	t.Parallel()
	b := follow(t, withPause)
	b.disk.Node(5).Status = Status{Updater: 5, Lease: Lease{28, MaskOf(5)}}
	for _, want := range []bool{true, false} {
		b.log = nil
		b.cycles(1)
		if b.logged("Node 5 may be waiting for paused storage") != want {
			t.Errorf("the log has %q", b.log)
		}
	}
}
