package quorumdisk

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
)

func TestSetup_Sites(t *testing.T) {
	t.Parallel()
	const node = `<clusternode name="n%d" nodeid="%[1]d"><attribute name="site" value="%s"/></clusternode>`
	for _, tc := range []struct {
		first, second, disk string
		remote              bool
		site                Mask
	}{
		{"", "", "", false, 0}, {"", "", "C", true, 0}, {"A", "B", "", true, MaskOf(1)},
		{"A", "B", "A", true, MaskOf(1)}, {"A", "A", "", false, MaskOf(1, 2)}, {"A", "A", "A", false, MaskOf(1, 2)},
	} {
		doc, err := config.Parse("c", []byte(`<cluster><clusternodes>`+fmt.Sprintf(node, 1, tc.first)+
			fmt.Sprintf(node, 2, tc.second)+`</clusternodes><quorumd label="q" site="`+tc.disk+`"/></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		s, _, err := Prepare(config.Decode(doc), 1)
		if err != nil || s.Remote != tc.remote || s.Site != tc.site {
			t.Errorf("%+v: remote %v, site %v, %v", tc, s.Remote, s.Site, err)
		}
		s.Remote, s.Site = !s.Remote, MaskOf(9)
		c := New(s.Config)
		s, _, _ = s.Reloaded(config.Decode(doc))
		react(c, Reload{s.Config})
		if c.cfg.Remote != tc.remote || c.cfg.Site != tc.site {
			t.Errorf("%+v: after a reload, remote %v, site %v", tc, c.cfg.Remote, c.cfg.Site)
		}
	}
}

// TestRemote_LateWrite: the write in which a former master has hung does not depose its successor.
func TestRemote_LateWrite(t *testing.T) {
	t.Parallel()
	b := follow(t, func(c *Config) { c.Remote = true })
	delete(b.beats, 1)
	b.cycles(15)
	b.disk.Node(1).Status.Timestamp++
	b.cycles(1)
	if b.own().State != StateMaster || !b.voted.Cast || b.logged("eviction") {
		t.Errorf("state %v, vote %v: %q", b.own().State, b.voted.Cast, b.log)
	}
}

// TestRemote_RevivedMaster: the block of a former master gives no vote when a snapshot brings it back.
func TestRemote_RevivedMaster(t *testing.T) {
	t.Parallel()
	c := voter()
	p := &c.peers[1]
	block := func(s State, at uint64) Status {
		return Status{Updater: 1, State: s, Timestamp: at, MasterMask: MaskOf(1, 2)}
	}
	p.observe(c.now.Mono, 1, block(StateRunning, 50))
	for i, want := range []bool{false, true} {
		p.observe(c.now.Mono, 1, block(StateMaster, uint64(20+i)))
		if cast, _ := c.voteValue(); cast != want {
			t.Errorf("vote %v after %d blocks of the master", cast, i+1)
		}
	}
}

// TestRemote_MasterIsNotRevived: the vote is not delayed by a new master, nor by one whose clock is set back.
func TestRemote_MasterIsNotRevived(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]Status{
		"a new master":             {Updater: 1, State: StateRunning, Timestamp: 19},
		"a clock that is set back": {Updater: 1, State: StateMaster, Timestamp: 50},
	} {
		c := voter()
		c.peers[1].observe(c.now.Mono, 1, before)
		c.peers[1].observe(c.now.Mono, 1, Status{Updater: 1, State: StateMaster, Timestamp: 20, MasterMask: c.members})
		if cast, _ := c.voteValue(); !cast {
			t.Errorf("%s: no vote", name)
		}
	}
}

// TestRemote_Notice: a node obeys an eviction notice on a remote disk only if another one follows soon.
func TestRemote_Notice(t *testing.T) {
	t.Parallel()
	b := follow(t, func(c *Config) { c.Remote = true })
	for i, pause := range []int{20, 20, 2} {
		b.cycles(pause)
		b.disk.Node(2).Status = Status{Updater: 1, Node: 2, State: StateEvicted}
		b.cycles(1)
		if (b.reboot != "") != (i == 2) {
			t.Fatalf("notice %d: reboot %q", i, b.reboot)
		}
	}
}

// TestRank_StartingNodeIsHeld: a node whose acceptance is not awaited may still have the vote of its last daemon.
func TestRank_StartingNodeIsHeld(t *testing.T) {
	t.Parallel()
	c := voter()
	c.peers[9] = peer{everRead: true, state: StateInitializing, lastActiveAt: c.now.Mono,
		block: Status{State: StateInitializing, Rank: Rank{Standing: StandingRestarted}}}
	c.computeHold()
	if c.ballot.holdUntil <= c.now.Mono+c.cfg.VoteTimeout {
		t.Errorf("at %v, votes are held until %v", c.now.Mono, c.ballot.holdUntil)
	}
}

// TestRemote_Return: a node whose path is back votes only when its master has proved to be in office.
func TestRemote_Return(t *testing.T) {
	t.Parallel()
	b := follow(t, func(c *Config) { c.Remote = true })
	b.fail = true
	b.cycles(10)
	b.fail = false
	for i, want := range []bool{false, false, true} {
		b.cycles(1)
		if b.voted.Cast != want {
			t.Errorf("vote %v after %d heartbeats", b.voted.Cast, i+1)
		}
	}
}

// Only an eviction notice gets the benefit of the doubt.
func TestRemote_ForeignWrite(t *testing.T) {
	t.Parallel()
	c := voter()
	c.cfg.Remote = true
	if !c.checkOwnBlock(Status{Updater: 1, State: StateRunning}) {
		t.Error("the daemon goes on")
	}
}

// insider returns a node in that state whose services have that weight.
func insider(s State, weight uint16) peer {
	return peer{everRead: true, state: s, standing: StandingInside,
		block: Status{State: s, Rank: Rank{Standing: StandingInside, Weight: weight}}}
}

func TestRank_First(t *testing.T) {
	t.Parallel()
	for last, want := range []Standing{StandingOutside, StandingOutside, StandingRestarted, StandingRestarted} {
		if got := New(Config{LastStanding: Standing(last)}).own.Rank.Standing; got != want {
			t.Errorf("after the standing %d, it starts with %d, want %d", last, got, want)
		}
	}
}

// The weight of this node has changed from 1 to 5.
func TestRank_Update(t *testing.T) {
	t.Parallel()
	before, inside := Rank{Standing: StandingRestarted, Weight: 1}, Rank{StandingInside, 5, 1, 5}
	apart := func(c *Core) { c.members = MaskOf(2, 3) }
	excluded := func(c *Core) { apart(c); c.peers[1].block.MasterMask = MaskOf(1) }
	checkRules(t, voter, func(c *Core) Rank {
		c.own.Rank = before
		react(c, Weight{5})
		c.updateRank()
		return c.own.Rank
	}, []rule[Rank]{
		{"with the master", nil, inside},
		{"that is silent", func(c *Core) { c.peers[1].misses = 1 }, before},
		{"that has not noticed a split", apart, before},
		{"that has gone on", excluded, Rank{Standing: StandingOutside}},
		{"one of two has", func(c *Core) { c.peers[4] = c.peers[1]; excluded(c) }, Rank{Standing: StandingOutside}},
		{"a master itself", func(c *Core) { excluded(c); c.own.State = StateMaster }, inside},
		{"with quorum", func(c *Core) { excluded(c); react(c, Quorum{true}) }, Rank{StandingInside, 0, 0, 1}},
		{"the running members of its site count", func(c *Core) {
			c.cfg.Site, c.members = MaskOf(2, 3, 4, 5), MaskOf(1, 2, 3, 4)
			c.peers[3], c.peers[4] = insider(StateRunning, 10), insider(StateInitializing, 20)
			c.peers[5] = insider(StateRunning, 40)
		}, Rank{StandingInside, 15, 2, 5}},
	})
}

func TestRank_NeedsAGoodRead(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]uint16{nil: 5, errIO: 0} {
		b := follow(t, nil)
		b.disk.Node(9).Err = err
		b.tell(Weight{5})
		b.cycles(1)
		if got := b.own().Rank.Weight; got != want {
			t.Errorf("%v: the weight on the disk is %d, want %d", err, got, want)
		}
	}
}

// The last node has the best rank.
func TestRank_Best(t *testing.T) {
	t.Parallel()
	better := func(c *Core) { c.own.Rank = Rank{Standing: StandingInside, Weight: 2} }
	checkRules(t, voter, func(c *Core) int {
		c.peers[1], c.peers[MaxNodes] = peer{}, insider(StateRunning, 1)
		return c.best(c.candidates())
	}, []rule[int]{
		{"the best rank", nil, MaxNodes},
		{"a node without a rank comes last", func(c *Core) { c.peers[5].state = StateRunning }, MaxNodes},
		{"this node is better", better, 2},
		{"but unfit", together(better, func(c *Core) { c.own.State = StateNone }), MaxNodes},
	})
}

func TestRank_UnrankedNodeIsBetterThanNone(t *testing.T) {
	t.Parallel()
	if got := voter().best(MaskOf(1)); got != 1 {
		t.Errorf("the best node is %d", got)
	}
}

func TestRank_UnrankedDaemonIsReported(t *testing.T) {
	t.Parallel()
	for standing, want := range map[Standing]bool{StandingUnknown: true, StandingOutside: false} {
		b := newBed(t, testConfig(2))
		b.other(1, StateRunning, func(s *Status) { s.Rank.Standing = standing })
		b.run()
		b.cycles(4)
		if got := strings.Contains(strings.Join(b.log, "\n"), "incompatible qdiskd"); got != want {
			t.Errorf("standing %d: reported is %v", standing, got)
		}
	}
}

// A block without a rank is reported only if a live daemon has written it, and then not in each cycle.
func TestRank_OnlyLiveUnrankedDaemonsAreReported(t *testing.T) {
	t.Parallel()
	unranked := func(at uint64) Status { return Status{Updater: 4, State: StateRunning, Timestamp: at} }
	ranked := func(at uint64) Status {
		return Status{Updater: 4, State: StateRunning, Timestamp: at, Rank: Rank{Standing: StandingInside}}
	}
	for name, tc := range map[string]struct {
		reads []Status
		lines int
	}{
		"heartbeats":                  {[]Status{unranked(1), unranked(2), unranked(3), unranked(4)}, 1},
		"a block from before":         {[]Status{unranked(1), unranked(1)}, 0},
		"a block that was cleared":    {[]Status{ranked(1), ranked(2), {Updater: 4}}, 0},
		"another node has written it": {[]Status{ranked(1), ranked(2), {Updater: 1, State: StateRunning}}, 0},
	} {
		c := voter()
		for _, s := range tc.reads {
			c.observeBlocks(&Blocks{3: {Status: s}})
		}
		if got := strings.Count(fmt.Sprint(c.out), "incompatible qdiskd"); got != tc.lines {
			t.Errorf("%s: %d lines in the log, want %d", name, got, tc.lines)
		}
	}
}

// bidder is a voter without a standing whose bid has lasted long enough.
func bidder() *Core {
	c := voter()
	c.election, c.peers[1], c.own.Message = election{bidAge: 2}, peer{}, MessageBid
	return c
}

func TestRank_Bid(t *testing.T) {
	t.Parallel()
	silent := func(cycles int) func(*Core) {
		return func(c *Core) { c.peers[4] = peer{standing: StandingInside, standingAge: cycles} }
	}
	remote := func(c *Core) { c.cfg.Remote = true }
	inside := func(c *Core) { c.own.Rank.Standing = StandingInside }
	bids := func(s State) func(*Core) {
		return func(c *Core) { c.peers[3] = insider(s, 0); c.peers[3].block.Message = MessageBid }
	}
	starts := func(c *Core) {
		c.peers[3] = peer{state: StateInitializing, block: Status{State: StateInitializing, Rank: c.own.Rank}}
	}
	type block struct {
		state   State
		message Message
	}
	checkRules(t, bidder, func(c *Core) block {
		c.runForMaster()
		return block{state: c.own.State, message: c.own.Message}
	}, []rule[block]{
		{"the disk is reserved", silent(30), block{state: StateRunning, message: MessageNone}},
		{"no longer", silent(31), block{state: StateMaster, message: MessageNone}},
		{"a remote disk is", together(silent(60), remote), block{state: StateRunning, message: MessageNone}},
		{"not for ever", together(silent(61), remote), block{state: StateMaster, message: MessageNone}},
		{"not for an equal", together(silent(0), inside), block{state: StateMaster, message: MessageNone}},
		{"not for a member", func(c *Core) { silent(0)(c); c.members = MaskOf(2, 4) },
			block{state: StateMaster, message: MessageNone}},
		{"a better bid is accepted all the same", together(silent(0), bids(StateRunning)),
			block{state: StateRunning, message: MessageAck}},
		{"unless its node is down", bids(StateNone), block{state: StateMaster, message: MessageNone}},
		{"an equal is starting", starts, block{state: StateRunning, message: MessageBid}},
		{"a lower node is", together(starts, inside), block{state: StateMaster, message: MessageNone}},
		{"one without a rank is", func(c *Core) { starts(c); c.peers[3].block.Rank = Rank{} },
			block{state: StateRunning, message: MessageBid}},
	})
}

// A reservation is logged once, and runs out even if the block of its node is torn.
func TestRank_ReservationRunsOut(t *testing.T) {
	t.Parallel()
	for _, err := range []error{nil, ErrDataCRC} {
		c := bidder()
		c.cfg.MasterWins, c.ballot.cast, c.peers[4].standing = true, false, StandingInside
		reads := 0
		for ; !c.NextInLine() && reads < 100; reads++ {
			c.runForMaster()
			c.observeBlocks(&Blocks{3: {Err: err}})
		}
		if lines := strings.Count(fmt.Sprint(c.out), "Not bidding"); reads != 31 || lines != 1 {
			t.Errorf("%v: it is next in line after %d reads and %d log lines", err, reads, lines)
		}
	}
}
