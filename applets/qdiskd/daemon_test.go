package qdiskd_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
)

var errBroken = errors.New("broken")

// TestStart: the first heartbeat and the heuristics begin at once, but not without an engine.
func TestStart(t *testing.T) {
	t.Parallel()
	for call, want := range map[string]string{"": "write Initializing; run check", "join": "", "watch": ""} {
		w := newWorld(t, nil)
		w.fails[call] = errBroken
		if err := w.d.Start(); errors.Is(err, errBroken) != (call != "") || w.story() != want {
			t.Errorf("%q fails: %v; the daemon did %q, want %q", call, err, w.story(), want)
		}
	}
}

// TestCycle: the watchdog is fed and the vote renewed after the heartbeat, and the report is shown.
func TestCycle(t *testing.T) {
	t.Parallel()
	w := newWorld(t, func(s *quorumdisk.Setup) { s.Heuristics = nil }).master()
	w.run(time.Second)
	if want := "write Master; Alive; vote true"; w.story() != want {
		t.Errorf("the daemon did %q, want %q", w.story(), want)
	}
	if !w.logged("Assuming master role") || !w.logged("report: Master") {
		t.Errorf("the log: %q", w.log)
	}
	if len(w.timers) != 2 {
		t.Errorf("%d timers, want one for the cycle and one for the heuristics", len(w.timers))
	}
}

// TestStatus_RouterFallsSilent: a router that no longer answers pings shows no cut, so status has to say so.
func TestStatus_RouterFallsSilent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, func(s *quorumdisk.Setup) { s.Heuristics = nil }).master()
	for i, look := range []struct{ router, linkOnly bool }{{true, false}, {false, false}, {false, true}} {
		w.d.Step(quorumdisk.Network{Link: true, Router: look.router})
		if got := w.d.Status(&config.Config{}).LinkOnly; (len(got) > 0) != look.linkOnly {
			t.Errorf("after look %d, the nodes %v can tell only by their links", i+1, got)
		}
	}
}

// TestVote_BeforeTheHeartbeat: a node says that it gives up only when the engine knows that
// the vote is gone. If the engine does not answer, it never says so.
func TestVote_BeforeTheHeartbeat(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]string{
		nil:               "vote false; write Master; vote false; write None; vote false",
		cluster.ErrSilent: "vote false; write Master; vote false; write Master; vote false",
		errBroken:         "vote false; write Master; end 255",
	} {
		w := newWorld(t, func(s *quorumdisk.Setup) { s.Heuristics = nil }).master()
		w.fails["vote"] = err
		w.d.Step(quorumdisk.Score{Score: 0, Max: 1})
		w.run(2 * time.Second)
		if got := w.story("vote", "write", "end"); got != want {
			t.Errorf("the engine answers %v: the daemon did %q, want %q", err, got, want)
		}
	}
}

// TestVote_OldConfirmation: the engine's answer to a vote from before the last cast one confirms no withdrawal.
func TestVote_OldConfirmation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, func(s *quorumdisk.Setup) { s.Heuristics = nil })
	w.fails["vote"] = cluster.ErrSilent
	w.master().d.Step(quorumdisk.Score{Score: 0, Max: 1})
	old := w.unanswered
	w.run(time.Second)
	for _, done := range old {
		done(nil)
	}
	w.run(time.Second)
	if got := w.story("write"); got != "write Master; write Master" {
		t.Errorf("the daemon did %q", got)
	}
}

// TestEnd: how a master ends, and whether its watchdog may be disarmed (qdiskd(8), -w).
func TestEnd(t *testing.T) {
	t.Parallel()
	overwrite := func(w *world, s quorumdisk.State) {
		w.disk.Node(2).Status = quorumdisk.Status{Updater: 3, Node: 2, State: s}
	}
	for _, tc := range []struct {
		name      string
		happens   func(*world)
		want, log string
		left      bool
	}{
		{"it is stopped", func(w *world) { w.d.Step(quorumdisk.Stop{}) }, "Unregister; end 0", "end: stopped", true},
		{"the disk is removed from cluster.conf", func(w *world) { w.d.Reload(&config.Config{}) },
			"Unregister; end 0", "Quorum device removed from the configuration", true},
		{"it fails while it stops", func(w *world) {
			w.d.Step(quorumdisk.Stop{})
			overwrite(w, quorumdisk.StateRunning)
		},
			"Unregister; end 255", "end: node 3 wrote state 5", false},
		{"the disk fails", func(w *world) { w.fails["write"] = errBroken },
			"Unregister; end 0", "end: too many I/O errors", false},
		{"the engine is gone", func(w *world) { w.toWatch(cluster.Lost{Err: errBroken}) },
			"end 255", "end: the cluster manager is gone: broken", false},
		{"the engine refuses a vote", func(w *world) { w.fails["vote"] = errBroken },
			"end 255", "end: the cluster manager is gone: broken", false},
		{"it is evicted", func(w *world) { overwrite(w, quorumdisk.StateEvicted) }, "Reboot",
			"Evicted by node 3", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, func(s *quorumdisk.Setup) { s.MasterWins, s.MaxErrorCycles = true, 2 }).master()
			tc.happens(w)
			w.run(3 * time.Second)
			if got := w.story("Unregister", "Reboot", "end"); got != tc.want || !w.logged(tc.log) {
				t.Errorf("the daemon did %q, want %q; its log needs %q: %q", got, tc.want, tc.log, w.log)
			}
			w.did, w.log = nil, nil
			w.toGroup(cluster.Lost{Err: errBroken})
			w.d.Step(quorumdisk.Stop{})
			w.run(3 * time.Second)
			if w.did != nil || w.log != nil {
				t.Errorf("after its end the daemon did %q and logged %q", w.story(), w.log)
			}
			if w.d.Left() != tc.left {
				t.Errorf("left is %v", w.d.Left())
			}
		})
	}
}

// TestLeft_ByState: the others evict only a node that takes part, so only that one needs its watchdog.
func TestLeft_ByState(t *testing.T) {
	t.Parallel()
	for after, state := range map[time.Duration]quorumdisk.State{
		2: quorumdisk.StateInitializing, 5: quorumdisk.StateRunning,
	} {
		w := newWorld(t, nil).start()
		w.run(after * time.Second)
		w.d.Lost(errBroken)
		if got := w.d.Report().State; got != state || w.d.Left() != (state == quorumdisk.StateInitializing) {
			t.Errorf("the state is %v, want %v; left is %v", got, state, w.d.Left())
		}
	}
}

// TestRegister: the daemon tries for a minute, unless the engine's answer is final. With stop_cman
// a node without the disk's votes leaves the cluster, and reboots if it cannot.
func TestRegister(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name            string
		stopCman        bool
		register, leave error
		attempts        int
		last, want      string
	}{
		{"at once", true, nil, nil, 1, "1m0s", ""},
		{"refused", false, cluster.ErrRefused, nil, 1, "1m0s", "end 255"},
		{"the engine is gone", false, cluster.ErrLost, nil, 1, "1m0s", "end 255"},
		{"the engine stays busy", false, errBroken, nil, 300, "200ms", "end 255"},
		{"the engine is slow", false, errors.Join(cluster.ErrLost, cluster.ErrSilent), nil, 300, "200ms", "end 255"},
		{"stop_cman", true, cluster.ErrRefused, nil, 1, "1m0s", "leave; end 255"},
		{"stop_cman fails", true, cluster.ErrRefused, errBroken, 1, "1m0s", "leave; Reboot"},
	} {
		w := newWorld(t, func(s *quorumdisk.Setup) { s.StopCman = tc.stopCman }).start()
		w.fails["register"], w.fails["leave"] = tc.register, tc.leave
		w.run(70 * time.Second)
		attempts := strings.Split(w.story("register"), "; ")
		if last := attempts[len(attempts)-1]; len(attempts) != tc.attempts || last != "register within "+tc.last {
			t.Errorf("%s: %d attempts, the last one is %q", tc.name, len(attempts), last)
		}
		if got := w.story("leave", "Reboot", "end"); got != tc.want || w.d.Core().Voting() != (tc.register == nil) {
			t.Errorf("%s: the daemon did %q, want %q; voting is %v", tc.name, got, tc.want, w.d.Core().Voting())
		}
	}
}

// TestRegister_AfterTheEnd: a daemon that was stopped does not take its node out of the cluster.
func TestRegister_AfterTheEnd(t *testing.T) {
	t.Parallel()
	w := newWorld(t, func(s *quorumdisk.Setup) { s.StopCman = true }).start()
	w.fails["register"] = errBroken
	w.run(5 * time.Second)
	w.d.Step(quorumdisk.Stop{})
	w.run(70 * time.Second)
	if got := w.story("leave", "end"); got != "end 0" {
		t.Errorf("the daemon did %q", got)
	}
}

// TestStopCman_LowScore: a node whose score is too low at the start leaves the cluster, or reboots.
func TestStopCman_LowScore(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]string{nil: "leave; end 255", errBroken: "leave; Reboot"} {
		w := newWorld(t, func(s *quorumdisk.Setup) { s.StopCman = true })
		w.fails["heuristic"], w.fails["leave"] = errBroken, err
		w.start().run(5 * time.Second)
		if got := w.story("leave", "Reboot", "end"); got != want {
			t.Errorf("the daemon did %q, want %q", got, want)
		}
	}
}

// TestHungCalls: a daemon tells the others that its disk hangs, and they understand it.
func TestHungCalls(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil).master()
	w.diskHangs = true
	w.run(3 * time.Second)
	if got := fmt.Sprint(w.sent); got != "[[0 0 0 1]]" {
		t.Fatalf("it sent %s", got)
	}
	for _, payload := range [][]byte{nil, {0, 0, 0, 1, 0}, w.sent[0]} {
		w.toGroup(cluster.Message{From: cluster.Member{Node: 3}, Payload: payload})
		if heard := w.logged("qdiskd on node 3 reports hung read()"); heard != (len(payload) == 4) {
			t.Errorf("the message %v: heard is %v", payload, heard)
		}
	}
}

// TestPing: without the disk, the daemon's own message and then an answer of the engine feed the watchdog.
func TestPing(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		from   cluster.Member
		status error
		want   string
	}{
		{cluster.Member{Node: 2, Instance: 7}, nil, "Alive"},
		{cluster.Member{Node: 2, Instance: 7}, cluster.ErrSilent, ""},
		{cluster.Member{Node: 2, Instance: 6}, nil, ""},
		{cluster.Member{Node: 3, Instance: 7}, nil, ""},
	} {
		w := newWorld(t, func(s *quorumdisk.Setup) { s.Watchdog = 15 * time.Second }).master()
		w.fails["write"], w.fails["status"] = errBroken, tc.status
		w.run(2 * time.Second)
		if len(w.sent) != 1 {
			t.Fatalf("it sent %v", w.sent)
		}
		w.toGroup(cluster.Message{From: tc.from, Payload: w.sent[0]})
		w.run(0)
		if w.story("Alive") != tc.want {
			t.Errorf("%+v: the daemon did %q", tc, w.story())
		}
	}
}

// TestMembership: a new ring is answered at once, and the node of the last slot is a member too.
func TestMembership(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil).master()
	w.toWatch(cluster.Membership{Ring: cluster.RingID{Seq: 8}, Members: []cluster.NodeID{2, 16, 17}})
	if w.story() != "vote true" {
		t.Errorf("the daemon did %q", w.story())
	}
	w.run(time.Second)
	if !w.logged("node 16 is up but not running qdiskd") {
		t.Errorf("the log: %q", w.log)
	}
}

// TestReload: new settings count at once.
func TestReload(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil).master()
	w.d.Reload(&config.Config{Quorumd: &config.Quorumd{Label: "q", IOTimeout: true, StatusFile: "-"}})
	w.diskHangs = true
	w.run(4 * time.Second)
	if got := w.story("Reboot", "end"); got != "Reboot" || w.d.Setup().StatusFile != "-" {
		t.Errorf("with io_timeout the daemon did %q; its status file is %q", got, w.d.Setup().StatusFile)
	}
}

// TestHeuristics: one that fails or hangs costs the vote; one that cannot tell does not.
func TestHeuristics(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		err         error
		voting      bool
		killed, log string
	}{
		{nil, true, "", "'check' UP"},
		{errBroken, false, "", "'check' DOWN (1/1)"},
		{quorumdisk.ErrUnclear, true, "", "'check': cannot tell"},
		{context.DeadlineExceeded, false, "kill check", "'check' DOWN - Exceeded timeout"},
	} {
		w := newWorld(t, nil).master()
		w.fails["heuristic"] = tc.err
		w.run(6 * time.Second)
		if w.d.Core().Voting() != tc.voting || w.story("kill") != tc.killed || !w.logged(tc.log) {
			t.Errorf("%v: voting is %v; the daemon did %q and logged %q",
				tc.err, w.d.Core().Voting(), w.story(), w.log)
		}
	}
}

// TestClose: no heuristic outlives the daemon, and it can end before the first one has run.
func TestClose(t *testing.T) {
	t.Parallel()
	newWorld(t, nil).d.Close()
	w := newWorld(t, nil)
	w.fails["heuristic"] = context.DeadlineExceeded
	w.start().d.Lost(errBroken)
	if got := w.story("kill", "end"); got != "kill check; end 255" {
		t.Errorf("the daemon did %q", got)
	}
}

// TestHeuristics_Pause: max_pause adds to their limit, from the start and after a reload.
func TestHeuristics_Pause(t *testing.T) {
	t.Parallel()
	d := newWorld(t, func(s *quorumdisk.Setup) { s.HeuristicPause = time.Minute }).d
	with := d.Scores().LimitOf(0)
	d.Reload(&config.Config{Quorumd: &config.Quorumd{Label: "q"}})
	if without := d.Scores().LimitOf(0); with != without+time.Minute {
		t.Errorf("the limit is %v with max_pause, and %v without", with, without)
	}
}

// TestPing_OtherLength: not every message of the daemon itself is an echo.
func TestPing_OtherLength(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil).start()
	w.fails["write"] = errBroken
	w.toGroup(cluster.Message{From: w.Self(), Payload: make([]byte, 9)})
	w.run(0)
	if w.story("Alive") != "" {
		t.Errorf("the daemon did %q", w.story())
	}
}

// guaranteed returns a master with fence_qdisk that has exchanged guarantees with node 3.
func guaranteed(t *testing.T) *world {
	t.Helper()
	w := newWorld(t, func(s *quorumdisk.Setup) {
		s.Fencing, s.HardWatchdog, s.Watchdog, s.Run = true, true, 15*time.Second, 22
		s.WatchdogKeptOpen = true
	}).master()
	w.toGroup(cluster.Message{From: cluster.Member{Node: 3}, Payload: quorumdisk.Signal{Kind: quorumdisk.SignalAsk,
		Run: 33, Time: 15 * time.Second, Witnesses: quorumdisk.MaskOf(2), Ring: cluster.RingID{Seq: 4}}.Encode()})
	return w
}

// TestFence_Notice: it is written only with quorum, and only if no node has joined since the victim's guarantee.
func TestFence_Notice(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		joined  []cluster.NodeID
		quorate bool
		total   int
		err     error
		want    uint64
	}{
		"just enough votes":  {nil, true, 2, nil, 33},
		"too few":            {nil, true, 1, nil, 0},
		"no quorum":          {nil, false, 2, nil, 0},
		"the engine fails":   {nil, true, 2, errBroken, 0},
		"another node joins": {[]cluster.NodeID{4}, true, 2, nil, 0},
	} {
		w, ring := guaranteed(t), cluster.RingID{Seq: 8}
		w.status = cluster.Status{Ring: ring, Quorate: tc.quorate, Total: tc.total, Needed: 2}
		w.fails["status"] = tc.err
		members := append([]cluster.NodeID{2}, tc.joined...)
		w.toWatch(cluster.Membership{Ring: ring, Members: members, Joined: tc.joined})
		w.d.Step(quorumdisk.Fence{Node: 3})
		w.toGroup(cluster.Message{From: w.Self(), Payload: w.sent[len(w.sent)-1]})
		w.run(0)
		if got := w.fence[1].Notices[2]; got != tc.want {
			t.Errorf("%s: the notice is %d, want %d", name, got, tc.want)
		}
	}
}

// TestLeft_WithAGuarantee: the watchdog stays armed after a stop if the guarantee could not be taken back.
func TestLeft_WithAGuarantee(t *testing.T) {
	t.Parallel()
	for _, err := range []error{nil, errBroken} {
		w := guaranteed(t)
		w.fails["fence"] = err
		w.d.Step(quorumdisk.Stop{})
		w.run(20 * time.Second)
		if w.story("end") != "end 0" || w.d.Left() != (err == nil) {
			t.Errorf("the disk answers %v: the daemon did %q; left is %v", err, w.story("end"), w.d.Left())
		}
	}
}

// TestFence_LateFeeding checks that a node reboots if a stall may have put off its reset beyond a fencer's wait.
func TestFence_LateFeeding(t *testing.T) {
	t.Parallel()
	for stall, want := range map[time.Duration]string{4 * time.Second: "", 6 * time.Second: "Reboot"} {
		w := guaranteed(t)
		w.feedTakes = stall
		w.run(time.Second)
		if w.story("Reboot") != want || !strings.HasSuffix(w.story(), want) {
			t.Errorf("after a stall of %v, the daemon did %q", stall, w.story())
		}
	}
}

// TestRollCall: a silent member is evicted if its daemon answers the call or leaves in order, but not if it fails.
func TestRollCall(t *testing.T) {
	t.Parallel()
	other := cluster.Member{Node: 3}
	for name, tc := range map[string]struct {
		event   cluster.Event
		sent    string
		evicted bool
	}{
		"it answers":   {cluster.Message{From: other, Payload: []byte("!")}, "?", true},
		"it calls too": {cluster.Message{From: other, Payload: []byte("?")}, "?!", false},
		"it leaves":    {cluster.View{Left: []cluster.Change{{Member: other, Reason: cluster.Left}}}, "?", true},
		"it fails":     {cluster.View{Left: []cluster.Change{{Member: other, Reason: cluster.Failed}}}, "?", false},
	} {
		w := newWorld(t, nil).master()
		for beat := range uint64(5) {
			w.disk.Node(3).Status = quorumdisk.Status{
				Updater: 3, Node: 3, State: quorumdisk.StateRunning, Incarnation: 3, Timestamp: beat,
			}
			w.run(time.Second)
		}
		w.run(2 * time.Second)
		w.toGroup(tc.event)
		sent := string(bytes.Join(w.sent, nil))
		w.run(5 * time.Second)
		if evicted := w.d.Core().Evicted(3); sent != tc.sent || evicted != tc.evicted {
			t.Errorf("%s: the daemon sent %q; evicted is %v", name, sent, evicted)
		}
	}
}

// TestQuorum: a node that has quorum says so in its heartbeat, even before there is a master.
func TestQuorum(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil).start()
	w.toWatch(cluster.Quorum{Quorate: true})
	w.run(time.Second)
	if w.written.Rank.Standing != quorumdisk.StandingInside {
		t.Errorf("its rank is %+v", w.written.Rank)
	}
}

// TestVote_SlowConfirmation: the answer to a withdrawal counts although the daemon has repeated it since.
func TestVote_SlowConfirmation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, func(s *quorumdisk.Setup) { s.Heuristics = nil }).master()
	w.fails["vote"] = cluster.ErrSilent
	w.d.Step(quorumdisk.Score{Score: 0, Max: 1})
	w.run(time.Second)
	w.unanswered[0](nil)
	w.run(time.Second)
	if got := w.story("write"); got != "write Master; write None" {
		t.Errorf("the daemon did %q", got)
	}
}
