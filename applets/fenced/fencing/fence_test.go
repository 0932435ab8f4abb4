package fencing

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func delays(fail, join time.Duration) func(*Config) {
	return func(c *Config) { c.PostFailDelay, c.PostJoinDelay = fail, join }
}

func byLowest(c *Config) { c.Race = RaceLowest }

// fencing3 returns three nodes, of which node 1 has begun to fence node 3.
func fencing3(t *testing.T, change ...func(*Config)) *rig {
	t.Helper()
	r := newRig(t, 3, change...)
	r.fail(3)
	r.want("1: fence 3")
	return r
}

func TestChange_MasterLeaves(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5)
	r.fail(4, 5)
	r.end("1: fence 4", false)
	r.tell(1, Leave{})
	r.tell(1, Tick{})
	r.want("1: fence 4", "1: fence 5", "1: cancel fence 5", "2: fence 4", "2: fence 5")
	if in := r.core(1).
		Info(); in.Wait != api.PhaseIdle || in.Master != 0 || in.Nodes[0].Member || !in.Nodes[1].Member ||
		in.Nodes[1].Victim || !in.Nodes[3].Victim {
		t.Errorf("%+v", in)
	}
	r.quit(3, cluster.Died) // a node outside the domain shows that too
	r.wantNodes(1, "left member victim victim victim")
}

func TestChange_LowerNodeBecomesMaster(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 5)
	r.boot(2, 3, 4)
	r.want("2: look 1", "2: look 5")
	r.boot(1)
	r.want("2: cancel look 1", "1: look 5", "2: cancel look 5")
}

func TestChange_LostMessagesAreSentAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, delays(time.Second, 0))
	r.stall(r.failure(3)...)
	r.drop()
	r.still = true
	r.after(time.Second, "1: fence 3")
	r.wantQueue(1) // the others must hear at once that it is being fenced
	r.core(1).state.Maintenance.Until = r.now.Add(time.Hour)
	r.drop()
	if !r.core(2).state.victim(3).FenceIssued {
		t.Error("the others do not know that it is being fenced")
	}
	r.still = true
	r.end("1: fence 3", true)
	r.tell(1, Tick{})
	r.wantQueue(2)
	if r.open[r.core(1)] {
		t.Error("the FIFO is open after a success")
	}
	r.drop()
	r.wantNodes(2, "member member off")
	if h := r.core(2).
		History(); h[0].Reason != api.ReasonNode || r.core(1).Info().Wait != api.PhaseIdle ||
		!r.core(2).Next().IsZero() {
		t.Errorf("history %+v, %+v, next Tick at %v", h, r.core(1).Info(), r.core(2).Next())
	}
	r.wantLog(0, "was lost")
}

func TestChange_LostReports(t *testing.T) {
	t.Parallel()
	for _, ev := range []Event{Ack{Name: "n3"}, ExternalFence{Node: 3, Ring: 12}} {
		r := fencing3(t)
		r.still = true
		r.tell(2, ev)
		r.drop()
		r.wantLog(1, "2: the report about n3 was lost")
	}
}

func TestChange_WaitsForQuorum(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	events := r.failure(3)
	r.tellAll(events[0], events[2])
	r.wait(time.Minute)
	r.want()
	r.tellAll(events[1])
	r.want("1: fence 3")

	r = newRig(t, 3, delays(0, 6*time.Second))
	r.fail(2, 3)
	r.tell(1, Tick{})
	if n := strings.Count(strings.Join(r.debug, "\n"), "check_quorum not quorate"); n != 1 {
		t.Errorf("the log says %d times that there is no quorum", n)
	}
	r.setRing([]cluster.NodeID{1, 2}) // new quorum is like a join
	r.after(6*time.Second, "1: fence 3")
	r.after(processGrace-6*time.Second, "1: fence 2") // It is a member, so its daemon may still come.
}

// The members of a new ring may be known before the view of the group.
func TestFence_WaitsForTheView(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name          string
		members, left []cluster.NodeID
		waits         bool
	}{
		{"a daemon is missing", []cluster.NodeID{1, 2, 4}, nil, true},
		{"its node has gone and come", []cluster.NodeID{1, 2, 3, 4}, []cluster.NodeID{3}, true},
		{"a node without a daemon has gone", []cluster.NodeID{1, 2, 3}, []cluster.NodeID{4}, false},
	} {
		r := newRig(t, 5, delays(time.Second, 0))
		r.quit(4, cluster.Left)
		r.fail(5)
		quorum := r.nextRing(tc.members)[1]
		r.tellAll(Cluster{cluster.Membership{Ring: r.ring, Members: tc.members, Left: tc.left}}, quorum)
		r.wait(time.Second)
		if in := r.core(1).Info(); (len(r.did) == 0) != tc.waits || (in.Wait == api.PhaseQuorum) != tc.waits {
			t.Errorf("%s: the cores did %q; %+v", tc.name, r.did, in)
		}
	}
}

func TestDelay_BeginsAgainWithEachChange(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5, delays(4*time.Second, 6*time.Second))
	r.fail(5)
	r.wait(3 * time.Second)
	if r.open[r.core(1)] {
		t.Error("the FIFO is open before an attempt")
	}
	r.fail(4)
	r.after(4*time.Second, "1: fence 4", "1: fence 5")

	r = newRig(t, 5, delays(4*time.Second, 6*time.Second))
	r.tell(4, Leave{})
	r.fail(5)
	r.tell(4, Join{})
	r.after(6*time.Second, "1: fence 5")
}

func TestDelay_OneComesBack(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for _, tc := range []struct{ fail, join, want time.Duration }{{4 * s, 6 * s, 6 * s}, {6 * s, 4 * s, 6 * s},
		{4 * s, Forever, 0}, {Forever, 6 * s, 0}} {
		r := newRig(t, 5, delays(tc.fail, tc.join))
		r.fail(4, 5)
		r.wait(3 * s)
		r.nojoin = true
		r.boot(5)
		if tc.want == 0 {
			r.after(time.Minute)
		} else {
			r.after(tc.want, "1: fence 4")
		}
		r.wantNodes(1, "member member member victim unknown")
	}
}

func TestDelay_OfOneNode(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5, delays(4*time.Second, 0), func(c *Config) { c.Nodes[3].Delay = 10 * time.Second })
	r.fail(4)
	r.wait(5 * time.Second)
	r.fail(5)
	r.after(4*time.Second, "1: fence 5")
	r.after(5*time.Second, "1: fence 4")
}

func TestDelay_FenceCheck(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5, func(c *Config) { c.CheckDelay = 4 * time.Second })
	r.tell(1, CheckRunning{PID: 42})
	r.fail(5)
	r.after(4*time.Second, "1: stopcheck", "1: fence 5")
	r.fail(4)
	r.want("1: fence 4")
}

func TestDelay_MaintenanceMode(t *testing.T) {
	t.Parallel()
	for _, d := range []time.Duration{4 * time.Second, 8 * time.Second} {
		r := newRig(t, 2, byLowest) // A turn lasts 12 s, and the first one begins when the mode ends.
		until := r.now.Add(d)
		r.tell(1, SetMaintenance{Until: until, By: "root"})
		if in := r.core(1).Info(); !in.MaintenanceUntil.Equal(until) || in.MaintenanceBy != "root" {
			t.Errorf("%+v", in)
		}
		r.fail(2)
		r.after(d, "1: fence 2")
		r.wantLog(0, "the other side goes first")
		if in := r.core(1).Info(); in.MaintenanceBy != "" {
			t.Errorf("%+v", in)
		}
	}
}

func TestDelay_AfterAPause(t *testing.T) {
	t.Parallel()
	for _, gap := range []time.Duration{2 * time.Second, 7 * time.Second} {
		r := newRig(t, 3, delays(time.Second, 0), func(c *Config) { c.PauseLimit = 2 * time.Second })
		r.fail(3)
		r.pause(gap)
		r.tell(1, Tick{})
		r.after(gap, "1: fence 3")
	}
}

// A node that returns with its old daemon, and cannot rejoin, gets no time to bring a new one.
func TestDelay_NoGraceForTheOldDaemon(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, delays(time.Second, 0))
	old := r.core(3)
	r.fail(3)
	r.dlm = true
	r.setRing([]cluster.NodeID{1, 2, 3}, r.add(old, cluster.Merged))
	r.after(time.Second, "1: kill 3", "1: fence 3")
	if in := old.Info(); !in.Stale || old.Nodes()[0].Ring != 0 || old.Domain() != nil {
		t.Errorf("%+v\n%+v", in, old.Nodes())
	}
	r.tell(3, Cluster{cluster.Lost{}})
	r.tell(3, Cluster{cluster.Lost{}})
	r.want("3: exit")
}

// The nodes split while the input to the race changes.
func TestRace_Unsettled(t *testing.T) {
	t.Parallel()
	split := func(change ...func(*Config)) *rig {
		r := newRig(t, 2, append(change, delays(0, 6*time.Second))...)
		r.still = true
		r.tell(2, Weight{Weight: 5})
		r.deliver()
		r.fail(2)
		return r
	}
	split().want("1: fence 2")
	r := split(byLowest)
	const turn = 12 * time.Second
	r.after(6*time.Second+2*turn, "1: fence 2")
	r.wantLog(1, "by node id (lowest was just changing)")
	r.wait(turn)
	r.end("1: fence 2", false)
	r.after(turn, "1: fence 2")
}

func TestRace_InputIsSentOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.still = true
	for i, ev := range []Event{Weight{Weight: 5}, Weight{Weight: 6}, QuorumDisk{Master: 2}} {
		r.tell(2, ev)
		r.tell(2, Tick{})
		r.wantQueue(i + 1)
	}
	r.resume()
	r.still = true
	r.tell(2, Leave{})
	r.tell(2, Tick{})
	r.wantQueue(1)
	r.resume()
	r.tell(2, Join{})
	if r.core(1).state.member(2).Weight != 6 {
		t.Error("a node that joins again has lost its weight")
	}
}

func TestRace_NoneAgainstADaemon(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, byLowest)
	r.quit(1, cluster.Died)
	r.after(processGrace, "2: kill 1", "2: fence 1")
	r.wait(8 * time.Second)
	r.end("2: fence 1", false)
	r.after(defaultOverrideTime, "2: fence 1")
	if n := r.cfg.rank(&victim{Reason: api.ReasonProcess}) + (&Config{}).rank(&victim{}); n != 0 {
		t.Errorf("without a race the rank is %d", n)
	}
}

func TestFence_Kill(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5)
	r.quit(3, cluster.Died)
	r.quit(4, cluster.Died)
	r.quit(5, cluster.Died)
	r.setRing([]cluster.NodeID{1, 2, 3, 4})
	r.want("1: fence 5")
	r.wait(time.Minute)
	r.want("1: kill 3", "1: fence 3", "1: kill 4", "1: fence 4")
}

func TestFence_Retries(t *testing.T) {
	t.Parallel()
	r := fencing3(t)
	for _, pause := range []time.Duration{3, 6, 12, 24, 30, 30} {
		r.end("1: fence 3", false)
		r.end("1: fence 3", true) // a run ends once
		r.after(pause*time.Second, "1: fence 3")
	}
	r.wantLog(0, "still retrying")
	r.end("1: fence 3", false)
	r.tell(1, Cluster{cluster.Lost{}})
	if r.open[r.core(1)] {
		t.Error("the FIFO stays open")
	}
}

func TestFence_Override(t *testing.T) {
	t.Parallel()
	r := fencing3(t)
	r.still = true
	r.tell(2, Ack{Name: "n3"})
	r.tell(2, Ack{Name: "n3"})
	r.resume()
	r.want("1: cancel fence 3")
	r.wantLog(1, "1: fence n3 overridden")

	// The victim is another one by the time the word arrives.
	r = fencing3(t)
	r.still = true
	r.tell(2, Ack{Name: "n3"})
	r.core(1).state.victim(3).FailureID++
	r.resume()
	r.want("1: cancel fence 3", "1: fence 3")
	r.wantLog(0, "1: fence n3 overridden")

	// The agent ends while the master waits for the others.
	r = newRig(t, 5)
	r.fail(5)
	r.still = true
	r.tell(2, Ack{Name: "n5"})
	r.stall(r.failure(4)...)
	r.deliver()
	r.end("1: fence 5", true)
	r.wantNodes(1, "member member member victim off")
}

// slowComeback returns a rig in which node 3 has a new daemon whose join waits in the queue,
// and behind it the word that node 1 has begun to fence it.
func slowComeback(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, 5, delays(time.Second, 0))
	r.fail(3)
	three := r.newCore(3)
	r.step(three, Join{})
	r.stall(r.nextRing([]cluster.NodeID{1, 2, 3, 4, 5}, r.add(three, cluster.Joined))...)
	for !three.ready() {
		r.deliver()
	}
	r.after(processGrace, "1: fence 3")
	r.wantQueue(3 + 4) // Each member has sent a kindPresent too.
	return r
}

func TestFence_ComesBackAsTheAgentBegins(t *testing.T) {
	t.Parallel()
	r := slowComeback(t)
	r.resume()
	r.wantNodes(1, "member member member member member")
	r.want() // the agent must go on, to switch the node on again
	r.fail(3, 4)
	r.after(time.Second, "1: fence 4")
	r.end("1: fence 4", true)
	r.want()
	r.end("1: fence 3", true)
	r.want("1: fence 3")

	r = slowComeback(t)
	r.queue = append(r.queue[2:], r.queue[:2]...)
	r.resume()
	r.wantNodes(1, "member member victim member member")
	r.end("1: fence 3", false)
	r.wantNodes(1, "member member member member member")
}

// An attempt that may have reached z/VM can switch the node off for another minute.
func TestFence_LateOff(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		stop func(r *rig)
		want string
	}{
		"the attempt took its time": {func(r *rig) { r.wait(defaultOffTime); r.end("1: fence 3", false) },
			"member member member"},
		"there is a new master": {func(r *rig) { r.tell(1, Leave{}) }, "left member member"},
		"nobody is left":        {func(r *rig) { r.tell(2, Leave{}); r.tell(1, Leave{}) }, "left left member"},
		"nobody is left again": {func(r *rig) {
			r.tell(2, Leave{})
			r.tell(1, Leave{})
			r.tell(1, Join{})
			r.wait(10 * time.Second)
			r.tell(1, Leave{})
		}, "left left member"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := fencing3(t)
			r.boot(3)
			tc.stop(r)
			r.wait(time.Second)
			r.tell(3, Tick{})
			r.wait(r.core(2).cfg.lateOffLimit() - time.Second - 1)
			if r.core(2).state.victim(3) == nil {
				t.Fatal("it is back too early")
			}
			r.wait(1)
			r.wantNodes(2, tc.want)
		})
	}
	r := newRig(t, 3, delays(time.Hour, 0))
	r.fail(3)
	r.tellAll(Leave{})
	r.boot(3)
	r.wantNodes(2, "left left member") // nobody has tried to fence it
}

// If no member is left to finish its fencing, a node waits the full time, even if that has happened to it before.
func TestFence_LateOffTwice(t *testing.T) {
	t.Parallel()
	r := fencing3(t)
	r.nojoin = true
	r.boot(3)
	r.tell(2, Leave{})
	r.tell(1, Leave{})
	abandoned := r.core(1).state.encode()
	for range 2 {
		r.wait(r.core(3).cfg.lateOffLimit() - 1)
		if r.core(1).state.victim(3) == nil {
			t.Fatal("it is back too early")
		}
		r.wait(1)
		if r.core(1).state.victim(3) != nil {
			t.Fatal("it is still a victim")
		}
		for _, c := range r.cores {
			(*stateMachine)(c).Restore(abandoned, false)
		}
		r.tellAll(Tick{})
	}
}

// The agent of a new master must not switch the node on while an order of the previous master may still arrive.
func TestFence_NewMasterKnowsOfTheOrder(t *testing.T) {
	t.Parallel()
	r := fencing3(t)
	if got := r.lastFence.OpenOff; got != 0 {
		t.Errorf("the first master expects another order for %v", got)
	}
	r.tell(1, Leave{})
	r.want("1: cancel fence 3", "2: fence 3")
	if got, want := r.lastFence.OpenOff, r.core(2).cfg.lateOffLimit(); got != want {
		t.Errorf("the new master expects that order for %v, want %v", got, want)
	}
}

// An attempt in which no device was tried fails like any other.
func TestFence_NoDeviceWasTried(t *testing.T) {
	t.Parallel()
	r := fencing3(t)
	r.endWith("1: fence 3", Result{})
	if ops := r.core(2).History(); len(ops) != 1 || ops[0].OK || ops[0].Agent != "" {
		t.Errorf("the history is %+v", ops)
	}
	r.after(defaultOverrideTime, "1: fence 3")
}

// z/VM may refuse the second request just because it is still working on the first.
func TestFence_LateOffOutlastsARefusal(t *testing.T) {
	t.Parallel()
	r := fencing3(t)
	r.wait(defaultOffTime)
	r.end("1: fence 3", false)
	r.after(defaultOverrideTime, "1: fence 3")
	r.end("1: fence 3", false)
	r.boot(3)
	r.wait(r.core(2).cfg.lateOffLimit() - defaultOverrideTime - 1)
	r.wantNodes(2, "member member victim")
	r.wait(1)
	r.wantNodes(2, "member member member")
}

func TestFence_VictimNow(t *testing.T) {
	t.Parallel()
	w := fencer{
		jobs: []*job{{node: 1}, {node: 2, attempt: 1, success: &api.FenceOp{}}, {node: 3, attempt: 1},
			{node: 4, attempt: 1, running: true}},
	}
	for _, want := range []cluster.NodeID{4, 3, 0} {
		if got := w.victimNow(); got != want {
			t.Errorf("the victim is node %d, want %d", got, want)
		}
		w.jobs = w.jobs[:len(w.jobs)-1]
	}
}

func TestJoin_LeaveWhileBusy(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.tell(2, Leave{Busy: true})
	r.wantNodes(1, "member unknown member")
}

func TestJoin_Unfence(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 1, func(c *Config) { c.Unfence = true })
	one := r.newCore(1)
	r.step(one, Join{})
	r.tell(r.add(one, cluster.Joined).Node, Unfenced{Result{OK: true}}) // nobody has asked for this
	events := r.nextRing([]cluster.NodeID{1}, cluster.Change{Member: one.self, Reason: cluster.Joined})
	r.tellAll(events[2])
	r.want() // it does not know yet who is missing
	r.tellAll(events[:2]...)
	r.want("1: unfence")
	r.tell(1,
		Unfenced{Result{
			Entries: []DeviceResult{{Agent: "good", Code: api.CodeSuccess}, {Agent: "bad", Code: api.CodeAgent}},
		}})
	r.wantLog(0, "good")
	r.wantLog(1, "agent bad")
}

func TestManual_OnlyInTheDomain(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(r *rig){
		"it has left": func(r *rig) { r.tell(2, Leave{}) },
		"it is stale": func(r *rig) { r.core(2).group.stale, r.core(2).sent.stale = true, true },
		"its last daemon is still in": func(r *rig) {
			r.core(2).state.member(2).Instance++
			r.core(2).joiner.joinWanted = false
		},
	} {
		r := fencing3(t)
		prepare(r)
		r.still = true
		r.tell(2, Ack{Name: "n3"})
		r.wantLog(1, "2: override of n3 ignored: this node is not in the fence domain")
		if r.core(2).CheckMaintenance() == nil || r.core(2).Info().Established || r.core(2).Domain() != nil {
			t.Errorf("%s, and counts as a member: %+v", name, r.core(2).Info())
		}
	}
}

func TestManual_FenceNode(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.tell(2, ExternalFence{Node: 3, Ring: r.ring.Seq})
	r.fail(3)
	r.want()
	if h := r.core(1).History(); len(h) != 1 || h[0].How != api.HowExternal {
		t.Errorf("%+v", h)
	}

	r = fencing3(t)
	r.tell(2, Leave{})
	r.tell(2, ExternalFence{Node: 3, Ring: r.ring.Seq})
	r.tell(2, Join{})
	r.wantNodes(1, "member member off")
}

func TestStartup_Looks(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 3, delays(0, time.Second))
	r.boot(1, 2)
	r.after(time.Second, "1: look 3")
	if got := r.core(1).Domain(); !slices.Equal(got, []cluster.NodeID{1, 2}) {
		t.Errorf("the next daemon hears of %v", got)
	}
	for i, linked := range []bool{true, false, true, true} {
		r.wantLog(0, "is reachable")
		r.endWith("1: look 3", Result{Linked: linked, Entries: []DeviceResult{{Code: api.CodeStatusError}}})
		r.after(defaultOverrideTime<<i, "1: look 3")
	}
	r.wantLog(1, "it is not known to be off")
	r.wait(retryLogEvery)
	r.endWith("1: look 3", Result{Linked: true})
	r.wantLog(2, "is reachable")
	r.tellAll(r.nextRing([]cluster.NodeID{1, 2, 3})[:2]...)
	r.wantNodes(2, "member member unknown")
}

func TestStartup_Candidates(t *testing.T) {
	t.Parallel()
	for skip, want := range map[bool][]namedNode{false: {{3, "n3"}, {4, "n4"}}, true: {{4, "n4"}}} {
		c := emptyRig(t, 4, func(c *Config) { c.SkipUndefined, c.Nodes[2].HasMethods = skip, false }).newCore(1)
		c.membersChanged(cluster.Membership{Members: []cluster.NodeID{1, 2}})
		if got := c.joiner.startupVictims(); !slices.Equal(got, want) {
			t.Errorf("skip_undefined %v: %v", skip, got)
		}
	}
}

func TestStatus_NodesOutsideTheConfiguration(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 6)
	r.boot(1, 2, 3, 4, 5)
	r.tell(5, Leave{})
	r.fail(2)
	r.core(1).state.Records = r.core(1).state.Records[4:5]
	r.tell(1, Reconfigured{Config{Nodes: r.cfg.Nodes[:1]}})
	var names []string
	for _, n := range r.core(1).Nodes() {
		names = append(names, n.Name)
	}
	if got := strings.Join(names, " "); got != "n1 node2 node3 node4 node5 n6" {
		t.Errorf("the nodes are %s", got)
	}
	if got := r.core(1).Domain(); !slices.Equal(got, []cluster.NodeID{1, 2, 3, 4}) {
		t.Errorf("the domain is %v", got)
	}
}

// Node 3 is in the cluster since ring 8, or was.
func TestStatus_OffAsOfWhichRing(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		off, ring uint64
		here      bool
		want      uint64
	}{{4, 12, true, 7}, {4, 12, false, 7}, {4, 4, true, 4}, {8, 12, true, 7}, {8, 12, false, 12}, {12, 12, true, 12}} {
		c := New(Config{}, cluster.Member{Node: 1})
		c.group.usable, c.state.Records = true, []nodeRecord{{Node: 3, Departure: departureOff, OffRing: tc.off}}
		c.membersChanged(cluster.Membership{Ring: cluster.RingID{Seq: 8}, Members: []cluster.NodeID{1, 3}})
		if !tc.here {
			c.membersChanged(cluster.Membership{Ring: cluster.RingID{Seq: 12}, Members: []cluster.NodeID{1}})
		}
		if got := c.nodeView(3, tc.ring).Ring; got != tc.want {
			t.Errorf("%+v: it is off as of ring %d", tc, got)
		}
	}
}

// The quorum of a ring may be known before its members, and is like a join all the same.
func TestDelay_QuorumComesFirst(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, delays(0, 6*time.Second))
	r.tellAll(Cluster{cluster.Quorum{Ring: r.ring}})
	events := r.failure(3)
	r.tellAll(events[1], events[0], events[2])
	r.after(6*time.Second, "1: fence 3")
}

// A node that has outlived fence_node for a minute was not hit by it.
func TestManual_FenceNodeExpires(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.tell(2, ExternalFence{Node: 3, Ring: r.ring.Seq})
	r.wait(externalLimit)
	r.fail(3)
	r.want("1: fence 3")
}

// The log and the history name the answer that has decided, not that of a later method.
func TestStartup_DecidingAnswer(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 3)
	r.boot(1, 2)
	unclear := DeviceResult{Method: 1, Code: api.CodeStatusError}
	r.endWith("1: look 3", Result{Entries: []DeviceResult{{Code: api.CodeStatusOn}, unclear}})
	r.wantLog(1, "it is on: start the cluster there")
	r.wait(defaultOverrideTime)
	r.endWith("1: look 3", Result{OK: true, Entries: []DeviceResult{{Code: api.CodeStatusOff}, unclear}})
	if h := r.core(2).History(); len(h) != 1 || h[0].Code != api.CodeStatusOff {
		t.Errorf("%+v", h)
	}
}

func TestStatus_Unfencing(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 1, func(c *Config) { c.Unfence = true })
	r.nojoin = true
	r.boot(1)
	const fault = "fence_scsi: no disk"
	failed := Unfenced{Result{Entries: []DeviceResult{{Agent: "fence_scsi", Code: api.CodeAgent, Detail: "no disk"}}}}
	without := r.cfg
	without.Unfence = false
	for i, step := range []struct {
		ev   Event
		want string
	}{
		{Join{}, "its agent has not finished yet"}, {failed, fault}, {Leave{}, ""}, {Join{}, fault}, {failed, fault},
		{Reconfigured{without}, ""},
	} {
		r.tell(1, step.ev)
		if got := r.core(1).Unfencing(); got != step.want {
			t.Errorf("after step %d it waits for %q, want %q", i, got, step.want)
		}
	}
	r.wantLog(1, "agent fence_scsi result")

	c := r.newCore(1)
	c.Step(r.now, Join{})
	if got := c.Unfencing(); got != "" {
		t.Errorf("before the first attempt it waits for %q", got)
	}
}

// Nothing is known of a node that is still joining, even if it had left in order.
func TestStatus_WhileANodeJoins(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.tell(2, Leave{})
	r.still = true
	r.tell(2, Join{})
	r.deliver()
	if n := r.core(1).Nodes()[1]; n.State != api.NodeUnknown || n.Instance != r.core(2).self.Instance {
		t.Errorf("%+v", n)
	}
}
