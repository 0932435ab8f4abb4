package quorumdisk

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// voter returns node 2 a moment after a good cycle, at second 100. It has the votes of the
// disk, and node 1 is its master.
func voter() *Core {
	c := New(testConfig(2))
	ring := cluster.RingID{Node: 1, Seq: 4}
	c.now.Mono, c.phase, c.own.State = 100*time.Second, phaseRun, StateRunning
	c.ring, c.members, c.haveRing = ring, MaskOf(1, 2, 3), true
	c.io.lastGoodReadAt, c.io.lastGoodWriteAt = c.now.Mono, c.now.Mono
	c.ballot = ballot{registered: true, cast: true, ring: ring, castAt: c.now.Mono, holdMaster: 1}
	c.election.master, c.election.masterCount = 1, 1
	c.peers[1] = peer{everRead: true, state: StateMaster, block: Status{State: StateMaster, MasterMask: MaskOf(1, 2)}}
	return c
}

// pollResult is what a core has told the cluster about the votes of the disk.
type pollResult string

const (
	voteCast   pollResult = "cast"
	voteDenied pollResult = "denied"
	noPoll     pollResult = "no poll"
)

// polls returns the first poll of the last step.
func polls(c *Core) pollResult {
	for _, a := range c.out {
		if p, is := a.(Poll); is {
			return map[bool]pollResult{true: voteCast, false: voteDenied}[p.Cast]
		}
	}
	return noPoll
}

// Each case wants three answers: before the write, after it, and for a new ring.
func TestRules_Vote(t *testing.T) {
	t.Parallel()
	const s = time.Second
	silent := func(d time.Duration) func(*Core) { return func(c *Core) { c.io.lastGoodReadAt -= d } }
	election := func(c *Core) { c.election.master, c.election.masterCount = 0, 0 }
	heldInNewRing := func(d time.Duration) func(*Core) {
		return func(c *Core) { c.ring.Seq, c.ballot.holdUntil, c.cfg.SyncTimeout = 8, c.now.Mono+d, 5*s }
	}
	type answers struct{ beforeWrite, afterWrite, newRing pollResult }
	var (
		casts     = answers{beforeWrite: noPoll, afterWrite: voteCast, newRing: voteCast}
		keeps     = answers{beforeWrite: noPoll, afterWrite: noPoll, newRing: voteDenied}
		waits     = answers{beforeWrite: noPoll, afterWrite: noPoll, newRing: noPoll}
		withdraws = answers{beforeWrite: voteDenied, afterWrite: voteDenied, newRing: voteDenied}
		denies    = answers{beforeWrite: noPoll, afterWrite: voteDenied, newRing: voteDenied}
		usesLease = answers{beforeWrite: voteCast, afterWrite: voteCast, newRing: voteCast}
	)
	for _, tc := range []struct {
		name   string
		change func(c *Core)
		want   answers
	}{
		{"a follower", func(*Core) {}, casts},
		{"that has no vote yet", func(c *Core) { c.ballot.cast = false }, casts},
		{"the master", func(c *Core) { c.own.State, c.cfg.MasterWins = StateMaster, true }, casts},
		{"a master that leaves", func(c *Core) { c.own.State = StateExiting }, keeps},
		{"not at work", func(c *Core) { c.phase = phaseLeaving }, waits},
		{"not registered", func(c *Core) { c.ballot.registered = false }, waits},
		{"in no ring", func(c *Core) { c.haveRing = false }, waits},
		{"two masters", func(c *Core) { c.election.masterCount = 2 }, withdraws},
		{"a low score", func(c *Core) { c.score = 0 }, withdraws},
		{"a low score, and no vote", func(c *Core) { c.score, c.ballot.cast = 0, false }, denies},
		{"not running", func(c *Core) { c.own.State = StateNone }, withdraws},
		{"only the master wins", func(c *Core) { c.cfg.MasterWins = true }, withdraws},
		{"the master is not up yet", func(c *Core) { c.peers[1].state = StateRunning }, withdraws},
		{"it does not name this node", func(c *Core) { c.peers[1].block.MasterMask = MaskOf(1) }, withdraws},
		{"it is in another ring", func(c *Core) { c.members = MaskOf(2, 3) }, withdraws},
		{"an election", election, keeps},
		{"without a vote", func(c *Core) { election(c); c.ballot.cast = false }, denies},
		{"with that of another ring", func(c *Core) { election(c); c.ring.Seq++ }, withdraws},
		{"with one that lasts another cycle", func(c *Core) { election(c); c.ballot.castAt -= 9*s - 1 }, keeps},
		{"with one that does not", func(c *Core) { election(c); c.ballot.castAt -= 9 * s }, withdraws},
		{"and a bad cycle", func(c *Core) { election(c); c.cycle.failed = true }, keeps},
		{"a bad cycle", func(c *Core) { c.cycle.failed = true }, keeps},
		{"a bad cycle and a low score", func(c *Core) { c.cycle.failed, c.score = true, 0 }, withdraws},
		{"a late cycle", silent(2 * s), casts},
		{"a later one", silent(2*s + 1), keeps},
		{"a silent disk", silent(4 * s), withdraws},
		{"with a lease", func(c *Core) { silent(4 * s)(c); c.pause.leaseEnd = 101 * s }, usesLease},
		{"a lease that it does not need", func(c *Core) { c.pause.leaseEnd = 101 * s }, casts},
		{"a lease in another ring", func(c *Core) { c.peers[4].leasedUntil = 101 * s }, withdraws},
		{"that has run out", func(c *Core) { c.peers[4].leasedUntil = 100 * s }, casts},
		{"a lease in this ring", func(c *Core) { c.peers[3].leasedUntil = 101 * s }, casts},
		{"the master's disk pauses", func(c *Core) { c.peers[1].paused = true }, keeps},
		{"while its predecessor leaves", func(c *Core) { c.peers[1].paused, c.own.State = true, StateExiting }, keeps},
		{"the hold is over", heldInNewRing(0), casts},
		{"the ring can wait for its end", heldInNewRing(5*s - 1), waits},
		{"it cannot", heldInNewRing(5 * s), withdraws},
		{"a lease waits for it too", func(c *Core) {
			heldInNewRing(s)(c)
			silent(4 * s)(c)
			c.pause.leaseEnd = 110 * s
		}, waits},
		{"it need not", func(c *Core) { heldInNewRing(s)(c); c.score = 0 }, withdraws},
		{"it has its answer", func(c *Core) { heldInNewRing(s)(c); c.ring.Seq, c.ballot.cast = 4, false }, denies},
	} {
		at := func(m voteMoment) pollResult {
			c := voter()
			tc.change(c)
			c.vote(m)
			return polls(c)
		}
		got := answers{beforeWrite: at(beforeWrite), afterWrite: at(afterWrite), newRing: at(newRing)}
		if got != tc.want {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
}

func TestRules_Withdraw(t *testing.T) {
	t.Parallel()
	for i, change := range []func(*Core){func(*Core) {}, func(c *Core) { c.ballot.registered = false },
		func(c *Core) { c.haveRing = false }, func(c *Core) { c.ballot.cast = false }} {
		c := voter()
		change(c)
		c.withdraw()
		if (polls(c) == voteDenied) != (i == 0) {
			t.Errorf("case %d: %s", i, polls(c))
		}
	}
}

// Node 4 was last active at second 90. Its vote lasts 10 s, and may have been renewed for 2 s.
func TestRules_Hold(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(c *Core, p *peer){
		"":                   func(*Core, *peer) {},
		"it was never read":  func(_ *Core, p *peer) { p.everRead = false },
		"it is in this ring": func(c *Core, _ *peer) { c.members = c.members.With(4) },
		"it is up":           func(_ *Core, p *peer) { p.state = StateRunning },
		"it has left":        func(_ *Core, p *peer) { p.block.State = StateNone },
	} {
		c := voter()
		c.ballot.holdUntil = time.Hour
		c.peers[4] = peer{everRead: true, block: Status{State: StateRunning}, lastActiveAt: 90 * time.Second}
		change(c, &c.peers[4])
		for _, master := range []int{1, 0} {
			c.election.master = master
			c.noteNewMaster()
		}
		if c.ballot.holdUntil != time.Hour {
			t.Errorf("%q: without a new master the hold becomes %v", name, c.ballot.holdUntil)
		}
		c.election.master = 3
		c.noteNewMaster()
		if c.ballot.holdUntil != map[string]time.Duration{"": 102 * time.Second}[name] || c.ballot.holdMaster != 3 {
			t.Errorf("%q: %+v", name, c.ballot)
		}
	}
}

// Node 3 is in its life 7.
func TestRules_Peer(t *testing.T) {
	t.Parallel()
	const none, evicted, initializing, running, master, exiting = StateNone, StateEvicted, StateInitializing,
		StateRunning, StateMaster, StateExiting
	type after struct {
		state                           State
		incarnation, evictedIncarnation uint64
		heartbeats                      int
	}
	for _, tc := range []struct {
		name         string
		state, block State
		p            peer
		news         peerChange
		want         after
		alive        bool
	}{
		{"it runs", running, running, peer{incarnation: 7, misses: 4}, peerUnchanged,
			after{state: running, incarnation: 7}, true},
		{"its life was not known", running, running, peer{}, peerUnchanged,
			after{state: running, incarnation: 7}, true},
		{"it becomes master", running, master, peer{incarnation: 7}, peerBecameMaster,
			after{state: master, incarnation: 7}, true},
		{"it is master", master, master, peer{incarnation: 7}, peerUnchanged,
			after{state: master, incarnation: 7}, true},
		{"it is about to leave", exiting, exiting, peer{incarnation: 7, heartbeatChanges: 1}, peerLeaving,
			after{state: none, incarnation: 7}, false},
		{"it has left", running, none, peer{incarnation: 7, evictedIncarnation: 6, heartbeats: 3, heartbeatChanges: 1},
			peerLeft, after{state: none}, false},
		{"it has a new life", running, running, peer{incarnation: 6, heartbeatChanges: 1}, peerLeft,
			after{state: none}, false},
		{"it has a notice", evicted, evicted, peer{incarnation: 7, evictedIncarnation: 7}, peerEvicted,
			after{state: none, evictedIncarnation: 7}, false},
		{"it falls silent", running, running, peer{incarnation: 7, misses: 5, heartbeats: 3}, peerDown,
			after{state: evicted, incarnation: 7, evictedIncarnation: 7}, false},
		{"while it initializes", initializing, initializing, peer{incarnation: 7, misses: 5}, peerDown,
			after{state: evicted, incarnation: 7, evictedIncarnation: 7}, false},
		{"it stays silent", evicted, running, peer{incarnation: 7, evictedIncarnation: 7, misses: 6, heartbeats: 1},
			peerStillSilent, after{state: evicted, incarnation: 7, evictedIncarnation: 7, heartbeats: 1}, false},
		{"it was never up", none, running, peer{misses: 5, heartbeatChanges: 1}, peerUnchanged,
			after{state: none}, false},
		{"it writes on", none, initializing, peer{evictedIncarnation: 7, heartbeatChanges: 1}, peerUndead,
			after{state: none, evictedIncarnation: 7}, false},
		{"it has written, and is silent", none, running, peer{evictedIncarnation: 7, misses: 1, heartbeats: 3},
			peerUnchanged, after{state: none, evictedIncarnation: 7, heartbeats: 3}, false},
		{"it has written its last block", none, none, peer{evictedIncarnation: 7}, peerUnchanged,
			after{state: none, evictedIncarnation: 7}, false},
		{"its block is old", none, running, peer{heartbeats: 1}, peerUnchanged,
			after{state: none, heartbeats: 1}, false},
		{"it is heard", none, initializing, peer{heartbeats: 2, heartbeatChanges: 1, misses: 4}, peerUnchanged,
			after{state: none, heartbeats: 2}, true},
		{"it comes up", none, master, peer{evictedIncarnation: 6, heartbeats: 3}, peerUp,
			after{state: running, incarnation: 7, heartbeats: 3}, true},
		{"not while it leaves", none, exiting, peer{heartbeats: 3, heartbeatChanges: 1}, peerUnchanged,
			after{state: none, heartbeats: 3}, false},
		{"it is up", initializing, initializing, peer{incarnation: 7, heartbeats: 3}, peerUnchanged,
			after{state: initializing, incarnation: 7, heartbeats: 3}, true},
	} {
		p, cfg := tc.p, testConfig(2)
		p.state, p.block = tc.state, Status{State: tc.block, Updater: 3, Incarnation: 7}
		what := p.step(3, &cfg)
		got := after{p.state, p.incarnation, p.evictedIncarnation, p.heartbeats}
		if what != tc.news || got != tc.want || p.countsInElection(cfg.TKO) != tc.alive {
			t.Errorf("%s: news %d, entry %+v, alive %v", tc.name, what, got, p.countsInElection(cfg.TKO))
		}
	}
}

// The last heartbeat of node 3 was 1, and it has missed one.
func TestRules_Heartbeat(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		known bool
		b     Status
		beats bool
		want  peer
	}{
		{"the first look", false, Status{Updater: 3, State: StateInitializing, Timestamp: 2}, true,
			peer{lastHeartbeat: 2, misses: 1, heartbeats: 1, lastActiveAt: 9}},
		{"at an empty block", false, Status{}, true, peer{misses: 1, lastActiveAt: 9}},
		{"a notice", true, Status{Updater: 1, State: StateEvicted, Timestamp: 2}, true,
			peer{lastHeartbeat: 1, misses: 1}},
		{"a low score", true, Status{Updater: 3, Timestamp: 2}, true, peer{lastHeartbeat: 2, misses: 1}},
		{"the same heartbeat", true, Status{Updater: 3, State: StateInitializing, Timestamp: 1}, false,
			peer{lastHeartbeat: 1, misses: 1}},
		{"a new one", true, Status{Updater: 3, State: StateInitializing, Timestamp: 2}, true,
			peer{lastHeartbeat: 2, heartbeats: 1, heartbeatChanges: 1}},
		{"with a vote", true, Status{Updater: 3, State: StateRunning, Timestamp: 2}, true,
			peer{lastHeartbeat: 2, heartbeats: 1, heartbeatChanges: 1, lastActiveAt: 9}},
	} {
		p := peer{everRead: tc.known, lastHeartbeat: 1, misses: 1}
		tc.want.everRead, tc.want.block = true, tc.b
		if beats := p.observe(9, 3, tc.b); beats != tc.beats || p != tc.want {
			t.Errorf("%s: %v, %+v", tc.name, beats, p)
		}
	}
}

// Node 2 has bid long enough, with the sequence 9.
func TestRules_Bid(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		change func(c *Core, p *peer)
		state  State
		says   Message
	}{
		{"accepted", func(*Core, *peer) {}, StateMaster, MessageNone},
		{"too early", func(c *Core, _ *peer) { c.election.bidAge-- }, StateRunning, MessageBid},
		{"refused", func(_ *Core, p *peer) { p.block.Message = MessageNack }, StateRunning, MessageNone},
		{"another node's bid is accepted", func(_ *Core, p *peer) { p.block.Argument = 1 }, StateRunning, MessageBid},
		{"an earlier bid is", func(_ *Core, p *peer) { p.block.Sequence-- }, StateRunning, MessageBid},
		{"by a node that is not running", func(_ *Core, p *peer) { p.state = StateInitializing },
			StateRunning, MessageBid},
	} {
		c := voter()
		c.election, c.peers[1], c.own.Message, c.own.Sequence = election{bidAge: 2}, peer{}, MessageBid, 9
		c.peers[3] = peer{
			state: StateRunning, block: Status{State: StateRunning, Message: MessageAck, Argument: 2, Sequence: 9},
		}
		tc.change(c, &c.peers[3])
		c.runForMaster()
		if c.own.State != tc.state || c.own.Message != tc.says ||
			(c.election.master == 2) != (tc.state == StateMaster) {
			t.Errorf("%s: %+v, %+v", tc.name, c.own, c.election)
		}
	}
}

// stance is what a core is, what its next block tells the others, and what it has told the cluster.
type stance struct {
	state    State
	message  Message
	argument uint32
	sequence uint16
	master   int
	poll     pollResult
}

func stanceOf(c *Core) stance {
	return stance{
		state: c.own.State, message: c.own.Message, argument: c.own.Argument, sequence: c.own.Sequence,
		master: c.election.master, poll: polls(c),
	}
}

func TestRules_Election(t *testing.T) {
	t.Parallel()
	acks := func(c *Core) { c.own.Message, c.own.Argument = MessageAck, 1 }
	oneRuns := func(c *Core) {
		c.peers[1].state, c.peers[1].block.State, c.peers[1].block.Rank = StateRunning, StateRunning, c.own.Rank
	}
	oneBids := func(c *Core) { oneRuns(c); c.peers[1].block.Message, c.peers[1].block.Sequence = MessageBid, 7 }
	alone := func(c *Core) { c.peers[1] = peer{} }
	master := func(c *Core) { c.own.State = StateMaster }
	type all = []func(*Core)
	for _, tc := range []struct {
		name    string
		changes all
		want    stance
	}{
		{"there is a master", nil, stance{state: StateRunning, master: 1, poll: noPoll}},
		{"the election is over", all{acks}, stance{state: StateRunning, sequence: 1, master: 1, poll: noPoll}},
		{"the bid is gone", all{oneRuns, acks}, stance{state: StateRunning, poll: noPoll}},
		{"a bid", all{oneBids, func(c *Core) { c.peers[1].misses = 4 }},
			stance{state: StateRunning, message: MessageAck, argument: 1, sequence: 7, poll: noPoll}},
		{"of a silent node", all{oneBids, func(c *Core) { c.peers[1].misses = 5 }},
			stance{state: StateRunning, poll: noPoll}},
		{"of one that is not up",
			all{oneBids, func(c *Core) { c.peers[1].state, c.election.cyclesUntilBid = StateNone, 1 }},
			stance{state: StateRunning, poll: noPoll}},
		{"a low score accepts none", all{oneBids, func(c *Core) { c.own.State = StateNone }},
			stance{state: StateNone, poll: noPoll}},
		{"the lowest node bids", all{alone},
			stance{state: StateRunning, message: MessageBid, sequence: 1, poll: noPoll}},
		{"it gives way to a lower one",
			all{oneBids, func(c *Core) { c.peers[1].state, c.own.Message = StateExiting, MessageBid }},
			stance{state: StateRunning, message: MessageAck, argument: 1, sequence: 7, poll: noPoll}},
		{"a second master", all{master}, stance{state: StateRunning, sequence: 1, master: 1, poll: voteDenied}},
		{"a master without its disk",
			all{alone, master, func(c *Core) { c.io.lastGoodReadAt -= c.cfg.evictionTimeout() }},
			stance{state: StateRunning, sequence: 1, poll: voteDenied}},
	} {
		c := voter()
		for _, change := range tc.changes {
			change(c)
		}
		c.elect()
		if got := stanceOf(c); got != tc.want {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
}

func TestRules_LowScore(t *testing.T) {
	t.Parallel()
	c := voter()
	c.score, c.cfg.Reboot, c.own.Message = 0, false, MessageBid
	c.checkScore()
	want := stance{state: StateNone, sequence: 1, master: 1, poll: voteDenied}
	if got := stanceOf(c); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestRules_Successor(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		state, block State
		left         int
	}{{StateMaster, StateMaster, 0}, {StateRunning, StateMaster, 4}, {StateMaster, StateRunning, 4}} {
		c := voter()
		c.own.MasterMask = MaskOf(2)
		c.handoverCyclesLeft = 5
		c.peers[1].state = tc.state
		c.peers[1].block.State = tc.block
		c.awaitSuccessor()
		if c.handoverCyclesLeft != tc.left || c.own.MasterMask != 0 {
			t.Errorf("%+v: %d cycles are left, the mask is %v", tc, c.handoverCyclesLeft, c.own.MasterMask)
		}
	}
}

func TestRules_Absent(t *testing.T) {
	t.Parallel()
	c := voter()
	c.members = MaskOf(1, 2, 3, MaxNodes, MaxNodes+1)
	c.peers[1].misses, c.peers[3] = 9, peer{block: Status{State: StateInitializing}, misses: c.cfg.TKO}
	c.logAbsentMembers()
	if len(c.out) != 1 || c.faults[faultOfAbsent+MaxNodes].text == "" {
		t.Errorf("the log has %v, want a line about the last node", c.out)
	}
}

func TestRules_PeerStates(t *testing.T) {
	t.Parallel()
	if (&peer{state: StateExiting}).isUp() || !(&peer{state: StateMaster}).isRunning() ||
		(&peer{}).isEvictedIncarnation() {
		t.Error("a node that leaves is up, a master does not run, or a blank block is dead")
	}
	if (&peer{block: Status{State: StateRunning, Updater: 1}}).stillWrites(3) {
		t.Error("the block of another writer is a heartbeat")
	}
	for _, tc := range []struct {
		state, block  State
		before, after int
		logged        bool
	}{{StateNone, StateNone, 1, 1, false}, {StateNone, StateInitializing, 1, 2, false},
		{StateRunning, StateNone, 0, 1, false}, {StateRunning, StateRunning, 1, 2, true}} {
		c := voter()
		c.peers[3] = peer{state: tc.state, block: Status{State: tc.block}, misses: tc.before}
		c.countMiss(3)
		if c.peers[3].misses != tc.after || (len(c.out) > 0) != tc.logged {
			t.Errorf("%+v: %d misses, the log has %v", tc, c.peers[3].misses, c.out)
		}
	}
}

func TestRules_Blocks(t *testing.T) {
	t.Parallel()
	var all Blocks
	c := voter()
	if c.observeBlocks(&all) || !c.peers[MaxNodes].everRead {
		t.Error("the last block is not read")
	}
	all.Node(2).Status = (Status{Updater: 1, State: StateEvicted})
	if !c.observeBlocks(&all) {
		t.Error("it goes on after its eviction")
	}
	c = voter()
	c.handleUnreadable(2, errIO, true)
	if len(c.out) > 0 {
		t.Errorf("a second line about the same fault: %v", c.out)
	}
}

// A "no" renews no vote.
func TestRules_AgeOfAVote(t *testing.T) {
	t.Parallel()
	c := voter()
	c.now.Mono += time.Second
	c.poll(false)
	if c.ballot.castAt != 100*time.Second {
		t.Errorf("the last vote was at %v", c.ballot.castAt)
	}
}

func TestRules_NextInLine(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		change func(*Core)
		want   bool
	}{
		"a master without the vote": {func(c *Core) { c.own.State = StateMaster }, true},
		"a master that leaves":      {func(c *Core) { c.own.State = StateExiting }, false},
		"a daemon that has ended":   {func(c *Core) { c.phase = phaseEnd }, false},
		"a late cycle":              {func(c *Core) { c.now.Mono += 2 * time.Second }, true},
		"a later one":               {func(c *Core) { c.now.Mono += 2*time.Second + 1 }, false},
	} {
		c := voter()
		c.cfg.MasterWins, c.ballot.cast = true, false
		tc.change(c)
		if c.NextInLine() != tc.want {
			t.Errorf("%s: next in line: %v", name, !tc.want)
		}
	}
}

// TestRules_Abandoned: fenced may switch such a member off before corosync has dropped it.
func TestRules_Abandoned(t *testing.T) {
	t.Parallel()
	start := func() *Core {
		c := voter()
		c.cfg.MaxPause = time.Minute
		c.peers[3] = peer{everRead: true, block: Status{State: StateRunning}, misses: c.cfg.TKO + 1}
		return c
	}
	checkRules(t, start, (*Core).Abandoned, []rule[Mask]{
		{"a silent member", nil, MaskOf(3)},
		{"it is only late", func(c *Core) { c.peers[3].misses-- }, 0},
		{"its daemon was stopped", func(c *Core) { c.peers[3].block.State = StateNone }, 0},
		{"it is no member", func(c *Core) { c.members = MaskOf(1, 2) }, 0},
		{"it has a lease", func(c *Core) { c.peers[3].leasedUntil = c.now.Mono + 1 }, 0},
		{"this node has not voted", func(c *Core) { c.ballot.cast = false }, 0},
		{"there is no master", func(c *Core) { c.election.master = 0 }, 0},
		{"the disk is silent here", func(c *Core) { c.now.Mono += c.cfg.renewWindow() + 1 }, 0},
		{"the disk has just returned", func(c *Core) { c.pause.lostAt = c.now.Mono - time.Second }, 0},
		{"this node has lost its link", func(c *Core) { c.own.Reach = ReachNoLink }, 0},
	})
}

// A rule says what follows from one change of a core. The change may be nil.
type rule[T comparable] struct {
	name   string
	change func(c *Core)
	want   T
}

// checkRules applies each change to a new core, and compares the result.
func checkRules[T comparable](t *testing.T, start func() *Core, result func(*Core) T, rules []rule[T]) {
	t.Helper()
	for _, r := range rules {
		c := start()
		if r.change != nil {
			r.change(c)
		}
		if got := result(c); got != r.want {
			t.Errorf("%s: got %+v, want %+v", r.name, got, r.want)
		}
	}
}

// react passes events to a core, and describes what it does for fencing, roll calls and its end.
func react(c *Core, events ...Event) string {
	var all []Action
	for _, ev := range events {
		all = append(all, c.Step(c.now, ev)...)
	}
	return describeActions(all)
}

// reactionTo is react as a result for checkRules.
func reactionTo(events ...Event) func(*Core) string {
	return func(c *Core) string { return react(c, events...) }
}

func describeActions(actions []Action) string {
	var all []string
	for _, a := range actions {
		switch a := a.(type) {
		case Signal:
			all = append(all, map[SignalKind]string{
				SignalGuarantee: fmt.Sprint("guarantee ", a.Time, a.Witnesses.IDs()),
				SignalObservers: fmt.Sprint("observers ", a.Witnesses.IDs()),
				SignalAsk:       "ask", SignalProbe: "probe", SignalAlive: "may I feed", SignalRelease: "release",
				SignalReleased: fmt.Sprint("released ", a.Run), SignalAck: fmt.Sprint("ack ", a.Run, a.Time),
			}[a.Kind])
		case Fenced:
			if a.Err != nil {
				all = append(all, a.Err.Error())
			} else {
				all = append(all, "fenced")
			}
		case Reboot:
			all = append(all, "reboot: "+a.Reason)
		case ReadDisk, ReadFence, WriteFence, QueryQuorum, Alive, RollCall, Unregister:
			all = append(all, strings.TrimPrefix(fmt.Sprintf("%T", a), "quorumdisk."))
		}
	}
	return strings.Join(all, ", ")
}

// No part of a decision reaches the disk before the vote is withdrawn.
func TestRules_HeldDecision(t *testing.T) {
	t.Parallel()
	for _, own := range []Status{
		{State: StateMaster}, {MasterMask: 1}, {Message: MessageAck}, {Argument: 1}, {Sequence: 1},
	} {
		w := withdrawal{pending: true}
		if got := w.nextBlock(0, own); got != (Status{}) {
			t.Errorf("it writes %+v", got)
		}
	}
}

// An unconfirmed withdrawal that holds up no decision does not end the daemon.
func TestRules_NothingHeld(t *testing.T) {
	t.Parallel()
	c := voter()
	c.withdrawal.pending, c.io.reading = true, true
	if got := react(c, Read{&Blocks{}}); got != "" {
		t.Errorf("it did %q", got)
	}
}

func TestRules_Erased(t *testing.T) {
	t.Parallel()
	c := voter()
	for id := 1; id <= MaxNodes; id++ {
		c.handleUnreadable(id, ErrMagic, false)
		c.publish()
		if r := c.out[len(c.out)-1].(Publish).Report; r.Erased != (id > 8) || r.State != StateRunning {
			t.Errorf("with %d damaged blocks, it reports %+v", id, r)
		}
	}
}

// During a lease, no other ring can have replaced the master.
func TestRules_DoubtAfterSilence(t *testing.T) {
	t.Parallel()
	checkRules(t, voter, func(c *Core) int {
		c.io.lastGoodReadAt = 0
		c.doubtAfterSilence()
		return c.peers[1].heartbeatsOwed
	}, []rule[int]{{"no lease", nil, 3}, {"a lease", func(c *Core) { c.pause.leaseEnd = time.Hour }, 0}})
}

func TestRules_NoCallNoHang(t *testing.T) {
	t.Parallel()
	c := voter()
	c.checkHungCall()
	if len(c.out) > 0 {
		t.Errorf("without a call of the disk, it does %v", c.out)
	}
}

// A node with a low score reboots only after the whole delay.
func TestRules_RebootDelay(t *testing.T) {
	t.Parallel()
	c := voter()
	c.score, c.cfg.RebootDelay = 0, 2*time.Second
	for i, want := range []bool{false, false, true} {
		if c.checkScore() != want {
			t.Errorf("cycle %d: it reboots: %v", i+1, !want)
		}
	}
}
