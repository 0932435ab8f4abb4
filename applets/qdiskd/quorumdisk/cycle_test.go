package quorumdisk

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// Only cycles with a working disk count for the start. Until its end, nobody relies on
// this node, so it does not reboot for a silent or slow disk.
func TestStart_WaitsForTheDisk(t *testing.T) {
	t.Parallel()
	cfg := testConfig(1)
	cfg.IOTimeout, cfg.Paranoid = true, true
	b := newBed(t, cfg)
	b.fail = true
	b.tell(Start{})
	b.cycles(6)
	b.fail = false
	b.hangInWrite()
	b.answerAfter(time.Minute)
	b.cycles(2)
	if b.own().State != StateInitializing || b.reboot != "" {
		t.Fatalf("after three good cycles: %v, reboot %q", b.own().State, b.reboot)
	}
}

// The cluster waits for a device that was registered, so the answer does not wait for the disk.
func TestStart_AnswersAtOnce(t *testing.T) {
	t.Parallel()
	b := newBed(t, testConfig(1))
	b.tell(Start{})
	b.cycles(3)
	b.did()
	b.cycles(1)
	b.wantDid("ReadDisk, Register, vote false, ReadDisk, write Running, Alive, vote false")
}

// While the engine does not register the device, the heartbeats go on and feed the watchdog. They tell the others
// not to count on this node. The answer may come in the middle of a cycle.
func TestStart_RegistersSlowly(t *testing.T) {
	t.Parallel()
	b := newBed(t, testConfig(1))
	b.engineHangs = true
	b.tell(Start{})
	b.cycles(4)
	b.did()
	b.tell(Timer{}) // The next cycle is not due yet.
	for range 20 {
		b.cycles(1)
		b.wantDid("ReadDisk, write None, Alive")
	}
	b.hang = true
	b.cycles(1)
	b.tell(Registered{})
	b.answerAfter(0)
	b.wantDid("ReadDisk, vote false, write Running, Alive, vote false")
}

// While the engine does not confirm that a vote is withdrawn, the heartbeats go on, but show no new decision.
func TestWithdrawal_SlowEngine(t *testing.T) {
	t.Parallel()
	unfit := func() *bed {
		cfg := testConfig(1)
		cfg.Reboot = false
		b := newBed(t, cfg)
		b.master()
		b.engineHangs = true
		b.tell(Score{0, 1})
		b.cycles(1)
		b.tell(Score{1, 1}) // It must not become master again by a bid that nobody can read.
		b.did()
		for range 9 {
			before := b.own().Timestamp
			b.cycles(1)
			b.wantDid("ReadDisk, write Master, Alive, vote false")
			if b.own().Timestamp == before || b.report.State != StateMaster {
				t.Fatalf("it wrote %+v, and reports %v", b.own(), b.report.State)
			}
		}
		return b
	}
	b := unfit()
	b.tell(Withdrawn{})
	b.cycles(1)
	b.wantDid("ReadDisk, write None, Alive, vote false")

	b = unfit()
	b.cycles(1)
	b.wantDid("ReadDisk, Unregister, Exit")
}

// A new vote ends the wait for the engine to confirm a withdrawal, so later decisions reach the disk.
func TestWithdrawal_EndsWithTheNextVote(t *testing.T) {
	t.Parallel()
	for _, votesAgain := range []bool{false, true} {
		c := voter()
		c.withdraw()
		if votesAgain {
			c.vote(afterWrite)
		}
		next := c.withdrawal.nextBlock(c.now.Mono, Status{Message: MessageAck})
		if written := next.Message == MessageAck; written != votesAgain {
			t.Errorf("it votes again: %v; the decision is written: %v", votesAgain, written)
		}
	}
}

// A node that has won the election does not vote before the others can read that it is master.
func TestWithdrawal_NoVoteWhileHeld(t *testing.T) {
	t.Parallel()
	b := newBed(t, testConfig(1))
	b.run()
	b.until(func() bool { return b.own().Message == MessageBid })
	b.engineHangs, b.c.withdrawal.pending = true, true
	b.cycles(6)
	if b.c.own.State != StateMaster || b.own().State != StateRunning || b.voted.Cast {
		t.Errorf("it is %v, has written %v, and its vote is %v", b.c.own.State, b.own().State, b.voted.Cast)
	}
}

// The score that a node needs is min_score, or more than half. With less, the node takes
// no part; with stop_cman it leaves the cluster at the start.
func TestScore_Needed(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		score, minScore int
		stopCman        bool
		want            State
		leaves          bool
	}{
		{3, 0, true, StateRunning, false},
		{2, 0, true, StateInitializing, true},
		{2, 0, false, StateNone, false},
		{1, 1, false, StateRunning, false},
		{3, 4, false, StateNone, false},
	} {
		cfg := testConfig(1)
		cfg.MinScore, cfg.StopCman = tc.minScore, tc.stopCman
		b := newBed(t, cfg)
		b.tell(Score{tc.score, 4})
		b.tell(Start{})
		b.cycles(5)
		if leaves := slices.Contains(b.all, Action(LeaveCluster{})); b.own().State != tc.want || leaves != tc.leaves {
			t.Errorf("%+v: %v, leaves %v", tc, b.own().State, leaves)
		}
	}
}

// The vote goes first, then the node; it writes nothing more.
func TestScore_Reboot(t *testing.T) {
	t.Parallel()
	b := follow(t, nil)
	b.did()
	b.tell(Score{0, 1})
	b.cycles(2)
	b.wantDid("ReadDisk, vote false, Reboot")
}

// A vote that is no longer due does not wait for a write, which may hang.
func TestVote_TakenBackBeforeTheWrite(t *testing.T) {
	t.Parallel()
	b := follow(t, nil)
	b.did()
	b.disk.Node(1).Status.MasterMask = MaskOf(1)
	b.hangInWrite()
	b.wantDid("ReadDisk, vote false, write Running")
}

// A ring that waits for the end of a hold gets its answer then. An earlier "no", because
// the disk is late for a moment, would cost quorum.
func TestVote_AtTheEndOfTheHold(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		left, silent time.Duration
		want         pollResult
	}{
		{1, 0, noPoll}, {1, 3 * time.Second, noPoll},
		{0, 0, voteCast}, {-1, 0, voteCast},
		{0, 3 * time.Second, voteDenied},
	} {
		c := voter()
		c.ring.Seq, c.cfg.SyncTimeout = 8, 5*time.Second
		c.ballot.holdUntil, c.io.lastGoodReadAt = c.now.Mono+tc.left, c.now.Mono-tc.silent
		c.Step(c.now, Timer{})
		if polls(c) != tc.want {
			t.Errorf("%+v: %s", tc, polls(c))
		}
	}
}

// A cycle is bad if its read or its write fails. It renews no vote, and only a heartbeat
// on the disk feeds the watchdog. A block with bad content is no fault of this node's disk.
func TestCycle_Faults(t *testing.T) {
	t.Parallel()
	const good = "ReadDisk, write Running, Alive, vote true"
	block := func(err error) func(*bed) { return func(b *bed) { b.disk.Node(9).Err = err } }
	for _, tc := range []struct {
		name  string
		fault func(*bed)
		want  string
	}{
		{"none", func(*bed) {}, good},
		{"a torn header", block(ErrHeaderCRC), good},
		{"torn data", block(ErrDataCRC), good},
		{"a foreign block", block(ErrMagic), good},
		{"the read", block(errIO), "ReadDisk, write Running, Alive"},
		{"the write", func(b *bed) { b.unwritable = 2 }, "ReadDisk, write Running"},
	} {
		b := follow(t, nil)
		b.did()
		tc.fault(b)
		b.cycles(1)
		if got := b.did(); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}

// A notice of eviction is not a heartbeat. If it cannot be written, the cycle is bad.
func TestCycle_Notice(t *testing.T) {
	t.Parallel()
	for _, id := range []int{1, MaxNodes} {
		for unwritable, want := range map[int]string{0: "Alive, vote true", id: "Alive"} {
			b := newBed(t, testConfig(2))
			b.master()
			b.other(id, StateRunning, nil)
			b.cycles(4)
			delete(b.beats, id)
			b.cycles(4)
			b.did()
			b.unwritable = unwritable
			b.cycles(1)
			b.wantDid("ReadDisk, write Evicted, write Master, " + want)
			if b.logged("Error writing the eviction notice") != (unwritable != 0) {
				t.Errorf("with node %d unwritable, the log has %q", unwritable, b.log)
			}
			b.cycles(2)
			for n := -1; n <= MaxNodes+1; n++ {
				if b.c.Evicted(n) != (n == id) {
					t.Errorf("node %d fell silent, and node %d is evicted: %v", id, n, b.c.Evicted(n))
				}
			}
		}
	}
}

// With io_timeout, a failing disk reboots the node. The daemon does not exit before that.
func TestCycle_IOTimeoutBeforeMaxErrorCycles(t *testing.T) {
	t.Parallel()
	b := follow(t, func(c *Config) { c.IOTimeout, c.MaxErrorCycles = true, 1 })
	b.fail = true
	b.cycles(4)
	if b.exit != nil || b.reboot == "" {
		t.Errorf("exit %v, reboot %q", b.exit, b.reboot)
	}
}

// A slow cycle is followed by a whole pause. With paranoid, one that takes longer than
// interval x tko reboots the node.
func TestCycle_Slow(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for _, tc := range []struct {
		took, pause      time.Duration
		paranoid, reboot bool
	}{
		{s / 4, 3 * s / 4, true, false}, {s, s, true, false}, {4 * s, s, true, false},
		{4*s + 1, s, false, false}, {4*s + 1, 0, true, true},
	} {
		b := follow(t, func(c *Config) { c.Paranoid = tc.paranoid })
		b.hangInWrite()
		b.answerAfter(tc.took)
		b.hang = true
		pause := b.until(func() bool { return b.reading || b.reboot != "" })
		if pause != tc.pause || (b.reboot != "") != tc.reboot {
			t.Errorf("%+v: a pause of %v, reboot %q", tc, pause, b.reboot)
		}
	}
}

// The others hear of a write that hangs after half of interval x tko. The vote ends
// exactly that long after the last heartbeat.
func TestCycle_WriteHangs(t *testing.T) {
	t.Parallel()
	b := follow(t, func(c *Config) { c.TKO = 5 })
	heartbeat := b.now.Mono
	b.hangInWrite()
	if d := b.until(func() bool {
		return slices.Contains(b.all, Action(Announce{CallWrite}))
	}); d != 2500*time.Millisecond {
		t.Errorf("the others hear of it after %v", d)
	}
	b.until(func() bool { return !b.voted.Cast })
	if b.now.Mono-heartbeat != 5*time.Second {
		t.Errorf("the vote ends after %v", b.now.Mono-heartbeat)
	}
}

// The heartbeat is the time of day. If the clock stands still, it counts on: one that
// flipped between two values would look dead to a node that reads half as often.
func TestClock_Heartbeat(t *testing.T) {
	t.Parallel()
	b := newBed(t, testConfig(1))
	b.tell(Start{})
	var got []uint64
	for _, wall := range []int64{100, 105, 105, 105, 107, 50} {
		b.now.Wall = wall - 1 // cycles adds one
		b.cycles(1)
		got = append(got, b.own().Timestamp)
	}
	if want := []uint64{100, 105, 106, 107, 108, 50}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// A block has the mean time of the writes before it, and the time of the last but one.
func TestTimes_OnTheDisk(t *testing.T) {
	t.Parallel()
	b := newBed(t, testConfig(1))
	b.now.Mono, b.hang = time.Hour, true
	b.tell(Start{})
	for _, tc := range []struct{ took, mean, before uint32 }{{100, 100, 0}, {300, 200, 100}, {800, 400, 300}} {
		b.answerAfter(time.Duration(tc.took) * time.Microsecond)
		b.hangInWrite()
		if s := b.writing[0].Status; s.AverageWrite.Micros != tc.mean || s.LastWrite != (Elapsed{0, tc.before}) {
			t.Errorf("%+v: %+v", tc, s)
		}
	}
}

// The report has the nodes that are heard, not what an old block says, and the ages
// of the last good calls.
func TestReport_WhatWasSeen(t *testing.T) {
	t.Parallel()
	b := newBed(t, testConfig(2))
	b.other(3, StateRunning, nil)
	b.other(4, StateInitializing, nil)
	delete(b.beats, 4)
	b.run()
	b.unwritable = 2
	b.hangInWrite()
	b.answerAfter(time.Second / 2)
	r := b.report
	if r.Visible != MaskOf(2, 3) || r.Initializing != 0 || r.LastRead != time.Second/2 ||
		r.LastWrite != 3*time.Second/2 {
		t.Errorf("%+v", r)
	}
}

// The daemon exits when its last block is on the disk, after the calls that were under way.
func TestStop_DuringACall(t *testing.T) {
	t.Parallel()
	b := follow(t, nil)
	b.hangInWrite()
	b.did()
	b.tell(Stop{})
	b.answerAfter(0)
	b.wantDid("Unregister, write None, Alive, Alive, Exit")

	// The last block gets the whole time, however long the disk was silent before.
	b = follow(t, nil)
	b.hang = true
	b.cycles(3)
	b.did()
	b.tell(Stop{})
	b.cycles(3)
	b.wantDid("Unregister")
	b.answerAfter(0)
	b.wantDid("write None, Alive, Exit")
}

// A disk that hangs holds the stop up for interval x tko. A second signal does not add to that.
func TestStop_HungDisk(t *testing.T) {
	t.Parallel()
	for _, b := range []*bed{leaving(t), follow(t, nil)} {
		b.hang = true
		b.tell(Stop{})
		b.cycles(1)
		b.tell(Stop{})
		if d := b.until(func() bool { return b.exit != nil }); d != 3*time.Second {
			t.Errorf("node %d exits %v after the second signal", b.cfg.Node, d)
		}
	}
	// The last block of a master that has found its successor gets the whole time too.
	b := leaving(t)
	b.other(2, StateMaster, nil)
	b.hangInWrite()
	if d := b.until(func() bool { return b.exit != nil }); d != 4*time.Second {
		t.Errorf("it waits %v for its last block", d)
	}
}

func TestStop_Early(t *testing.T) {
	t.Parallel()
	b := newBed(t, testConfig(1))
	b.tell(Stop{})
	b.wantDid("Exit")

	b = newBed(t, testConfig(1))
	b.tell(Start{})
	b.did()
	b.tell(Stop{})
	b.wantDid("write None, Alive, Exit")

	// A bid is taken back.
	b = newBed(t, testConfig(1))
	b.run()
	b.until(func() bool { return b.own().Message == MessageBid })
	b.tell(Stop{})
	if b.own().Message != MessageNone {
		t.Errorf("the last block is %+v", b.own())
	}
}

// A device that is registered while the last block is written does not undo the stop.
func TestStop_WhileItRegisters(t *testing.T) {
	t.Parallel()
	b := newBed(t, testConfig(1))
	b.tell(Start{})
	b.engineHangs = true
	b.cycles(4)
	b.hang = true
	b.did()
	b.tell(Stop{})
	b.tell(Registered{})
	b.answerAfter(0)
	b.wantDid("write None, Alive, Unregister, Exit")
}

// leaving returns a master that was told to stop, and waits for node 2 to take over.
func leaving(t *testing.T) *bed {
	t.Helper()
	b := newBed(t, testConfig(1))
	b.master()
	b.other(2, StateRunning, nil)
	b.cycles(4)
	b.tell(Stop{})
	return b
}

// A master waits for 2 x tko + upgrade_wait + master_wait cycles, also after a second signal.
func TestStop_NoSuccessor(t *testing.T) {
	t.Parallel()
	b := leaving(t)
	b.tell(Stop{})
	if d := b.until(func() bool { return b.exit != nil }); d != 13*time.Second {
		t.Errorf("it exits after %v", d)
	}
}

// While a former master stays on, its report says whether the slot is free. That decides
// about the watchdog.
func TestStop_Successor(t *testing.T) {
	t.Parallel()
	for unwritable, want := range []State{StateNone, StateExiting} {
		b := leaving(t)
		b.cycles(1)
		b.other(2, StateMaster, nil)
		b.unwritable = unwritable
		b.cycles(1)
		if did := b.did(); b.report.State != want || b.exit != nil ||
			!strings.Contains(did, "Unregister, write None") {
			t.Errorf("unwritable %d: it reports %v after %s", unwritable, b.report.State, did)
		}
	}
}
