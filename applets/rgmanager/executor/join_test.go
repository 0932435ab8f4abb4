package executor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
)

func TestJoin_Phases(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name     string
		from, to phase
		change   func(c *Core)
	}{
		{"its join has arrived", phaseJoining, phaseReady, func(*Core) {}},
		{"an earlier one has", phaseJoining, phaseJoining, func(c *Core) { c.join.serial++ }},
		{"it is void already", phaseJoining, phaseJoining, func(c *Core) { c.me().Joined = false }},
		{"the state says that it must join again", phaseReady, phaseJoining, func(c *Core) { c.me().Joined = false }},
		{"the state does not know it", phaseReady, phaseWait, func(c *Core) { c.me().Instance++ }},
		{"it is no member", phaseWait, phaseWait, func(c *Core) { c.me().Member = false }},
		{"an emergency", phaseWait, phaseWait, func(c *Core) { c.stopper.begin("test") }},
		{"a pause", phaseWait, phaseWait, func(c *Core) { c.pause.active = true }},
		{"it leaves its services running", phaseWait, phaseWait, func(c *Core) { c.shutdown.keepServices = true }},
		{"it ends before its first join", phaseWait, phaseWait, func(c *Core) {
			c.shutdown.requested, c.join.initialized = true, false
		}},
		{"it joins again to hand over", phaseWait, phaseJoining, func(c *Core) { c.shutdown.requested = true }},
		{"it has gone down", phaseInit, phaseInit, func(c *Core) { c.exited = true }},
	} {
		_, p, _, _ := owner(t, web)
		p.join.phase, p.now = tc.from, p.now.Add(time.Second)
		tc.change(p.Core)
		p.joiner.advance()
		if p.join.phase != tc.to {
			t.Errorf("%s: %+v", tc.name, p.join)
		}
	}
}

// What was begun in the last join ends, except for a stop.
func TestJoin_Again(t *testing.T) {
	t.Parallel()
	for op, want := range map[string][]string{
		"stop": {"1: stop web"}, "start": {"1: stop web", "1: start web", "1: kill start web", "1: stop web"},
	} {
		r := emptyRig(t, 3, web)
		r.boot(1, 2, 3)
		r.did, r.slow["1: "+op+" web"] = nil, true
		r.ask(1, "restart", "web", 0)
		p := r.proc(1)
		r.still, p.join.phase, p.successors.resigning["service:web"] = true, phaseWait, true
		r.send(1, Tick{})
		r.want(want...)
		if p.join.serial != 2 || len(p.successors.resigning) > 0 {
			t.Errorf("%+v, resigning %v", p.join, p.successors.resigning)
		}
		r.wantLog(1, "1: Initializing Services")
		r.wantLog(1, "1: Services Initialized")
	}
}

// Each case says what node 1 does first about a service before it joins.
func TestJoin_Settle(t *testing.T) {
	t.Parallel()
	type change = func(c *Core, l *localService, r *state.Record)
	var (
		first change = func(c *Core, l *localService, _ *state.Record) { c.join.initialized = false }
		idle  change = func(_ *Core, l *localService, _ *state.Record) {
			l.setPossiblyRunning(false)
		}
		others  change = func(_ *Core, _ *localService, r *state.Record) { r.Owner = 2 }
		unknown change = func(c *Core, _ *localService, r *state.Record) { delete(c.st.Records, r.Name) }
		noTree  change = func(_ *Core, l *localService, _ *state.Record) { l.setTree(nil) }
		looked  change = func(c *Core, l *localService, _ *state.Record) { l.joinProbe.serial = c.join.serial }
		sick    change = func(_ *Core, l *localService, _ *state.Record) { l.joinProbe.failed = true }
		skip    change = func(c *Core, _ *localService, _ *state.Record) { c.opt.SkipInit = true }
	)
	const check, stop = "status, kept", "stop, kept"
	for _, tc := range []struct {
		name    string
		guest   bool
		changes []change
		want    string
	}{
		{"it has run all the time", false, nil, ", kept"},
		{"the last process left it", false, []change{first}, check},
		{"and the state does not have it", false, []change{first, unknown}, check},
		{"and the configuration does not", false, []change{first, noTree}, ", kept"},
		{"and another node has it", false, []change{first, others}, stop},
		{"it is known to be stopped", false, []change{func(_ *Core, _ *localService, r *state.Record) { r.Owner = 0 }},
			stop},
		{"its stop has failed", false,
			[]change{others, func(_ *Core, l *localService, _ *state.Record) { l.EndStop(false, false) }},
			", kept"},
		{"the first stop", false, []change{first, idle}, "stop"},
		{"not with -N", false, []change{first, idle, skip}, ""},
		{"not without a tree", false, []change{first, idle, noTree}, ""},
		{"not at a later join", false, []change{idle, sick}, ""},
		{"a guest of this node", true, []change{idle}, check},
		{"of another one", true, []change{idle, others}, "status"},
		{"of none", true, []change{idle, unknown}, "status"},
		{"a guest that was not found", true, []change{first, idle, looked}, ""},
		{"one that was not well", true, []change{idle, looked, sick}, "stop"},
	} {
		r, name := newRig(t, 3, webWithScripts), "service:web"
		if tc.guest {
			r, name = withGuest(t), "vm:guest"
		}
		p := r.proc(1)
		l, w := p.services.get(name), p.st.Records[name]
		l.joinProbe.serial, l.joinProbe.failed = 0, false
		l.uninitialize()
		for _, f := range tc.changes {
			f(p.Core, l, w)
		}
		p.services.save()
		p.services.insertSave()
		p.joiner.settleBeforeJoin(l)
		p.services.insertSave()
		got := ""
		if l.job != nil {
			got = map[resource.Op]string{resource.Status: "status", resource.Stop: "stop"}[l.job.op]
		}
		if len(p.services.saved) > 0 {
			got += ", kept"
		}
		if got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestJoin_NothingBeginsAfterAPause(t *testing.T) {
	t.Parallel()
	_, p, l, w := owner(t, web)
	w.Owner, p.pause.active = 2, true
	p.joiner.initAndJoin()
	if l.job != nil {
		t.Error("a stop has begun")
	}
}

// A pause keeps the stop of a half started service from beginning. That must not count as a stop that has failed.
func TestJoin_WaitsForTheEndOfAPause(t *testing.T) {
	t.Parallel()
	_, p, l, w := owner(t, web)
	l.Degrade()
	w.Owner, p.join.phase, p.pause.active = 2, phaseInit, true
	p.joiner.initAndJoin()
	if p.exited || p.join.phase != phaseInit {
		t.Fatalf("during the pause: gone down %v, %+v", p.exited, p.join)
	}
	p.pause.active = false
	p.joiner.initAndJoin()
	if !l.job.isFor(forDisowned) {
		t.Error("no stop has begun after the pause")
	}
}

func TestJoin_CheckFails(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ mayRun, skip, sick bool }{{false, false, true}, {true, false, false},
		{false, true, false}} {
		l := &localService{}
		l.setPossiblyRunning(tc.mayRun)
		New(Options{SkipInit: tc.skip}).joiner.adoptDone(l, false)
		if l.joinProbe.failed != tc.sick {
			t.Errorf("%+v: sick is %v", tc, l.joinProbe.failed)
		}
	}
}

// An adopted service counts as a user of a resource that it shares with another one.
func TestJoin_AdoptsSharedResources(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 1, `<resources><script name="s" file="/s"/></resources>
		<service name="db"><script ref="s"/></service><service name="web"><script ref="s"/></service>`)
	p := r.newProc(1)
	l := p.services.get("service:web")
	l.Tree().Children[0].State = resource.Started
	p.joiner.adoptDone(l, true)
	if p.services.get("service:db").Tree().Children[0].Others() != 1 {
		t.Error("the other service does not know of it")
	}
}

// A server that an earlier process has started may be paused just now. Only its check gets the tolerance for that.
func TestJoin_AdoptionToleratesAPause(t *testing.T) {
	t.Parallel()
	const check = "1: status a"
	r := newRig(t, 1, webWithScripts)
	kept := r.proc(1).kept
	r.remove(cluster.Left, 1)
	r.slow[check] = true
	r.sendAll(r.nextRing([]cluster.NodeID{1}, r.add(r.newProc(1, kept...), cluster.Joined))...)
	if !r.calls[check].Adopting {
		t.Errorf("the first check is %+v", r.calls[check])
	}
}

func TestJoin_Declare(t *testing.T) {
	t.Parallel()
	stuck := func(l *localService, r *state.Record) { r.Owner = 2; l.EndStop(false, false) }
	for _, tc := range []struct {
		name   string
		change func(c *Core, l *localService, r *state.Record)
		want   string
	}{
		{"it runs", func(*Core, *localService, *state.Record) {}, "1 running, 0 partial, 0 failed, reboot false"},
		{"without a tree", func(_ *Core, l *localService, _ *state.Record) { l.setTree(nil) },
			"1 running, 0 partial, 0 failed, reboot false"},
		{"it is said to be here, but its stop has failed",
			func(_ *Core, l *localService, _ *state.Record) { l.EndStop(false, false); l.PresumeMigrated() },
			"0 running, 0 partial, 1 failed, reboot false"},
		{"in part", func(_ *Core, l *localService, _ *state.Record) { l.Tree().Children[0].State = resource.Disabled },
			"1 running, 1 partial, 0 failed, reboot false"},
		{"it is stuck, and runs elsewhere", func(_ *Core, l *localService, r *state.Record) { stuck(l, r) },
			"0 running, 0 partial, 1 failed, reboot true"},
		{"nobody knows where it runs", func(_ *Core, l *localService, r *state.Record) {
			stuck(l, r)
			r.LocationKnown = false
		},
			"0 running, 0 partial, 1 failed, reboot false"},
		{"the state does not have it", func(c *Core, l *localService, r *state.Record) {
			stuck(l, r)
			delete(c.st.Records, r.Name)
		},
			"0 running, 0 partial, 1 failed, reboot false"},
	} {
		_, p, l, w := owner(t, webWithScripts)
		tc.change(p.Core, l, w)
		var m state.JoinMsg
		p.joiner.declare(l, &m)
		got := fmt.Sprintf("%d running, %d partial, %d failed, reboot %v",
			len(m.Running), len(m.Partial), len(m.Failed), p.exited)
		if got != tc.want {
			t.Errorf("%s: %s", tc.name, got)
		}
	}
}

func TestJoin_Window(t *testing.T) {
	t.Parallel()
	var services strings.Builder
	for i := range initWindow + 1 {
		fmt.Fprintf(&services, `<service name="s%d" autostart="0"/>`, i)
	}
	p := newRig(t, 1, services.String()+`<service name="z"/>`).proc(1)
	p.join.initialized, p.lastRunID = false, 0
	for _, l := range p.services.locals {
		l.uninitialize()
		l.Degrade()
	}
	// The window is full, and what may be running is stopped nevertheless.
	p.joiner.initAndJoin()
	if len(p.jobs.running) != initWindow+1 {
		t.Fatalf("%d agents run", len(p.jobs.running))
	}
	for id := uint64(1); len(p.jobs.running) > initWindow/2; id++ {
		p.joiner.initAndJoin()
		if p.lastRunID != initWindow+1 {
			t.Fatalf("the next agent begins beside %d others", len(p.jobs.running))
		}
		delete(p.jobs.running, id)
	}
	p.joiner.initAndJoin()
	if p.lastRunID != initWindow+2 {
		t.Error("the last agent does not begin")
	}
}

func TestMembership_NoteLeft(t *testing.T) {
	t.Parallel()
	e := New(Options{}).engine
	for i := range uint32(100) {
		e.noteLeft([]cluster.Change{{Member: cluster.Member{Instance: i}}})
	}
	if len(e.gone) != 64 {
		t.Errorf("it remembers %d departures", len(e.gone))
	}
}

func TestMembership_SaysNothing(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(c *Core){
		"":                            func(*Core) {},
		"the node is in the group":    func(c *Core) { c.st.Node(3).Member = true },
		"the state is of an old ring": func(c *Core) { c.st.Ring-- },
		"fenced has said nothing":     func(c *Core) { clear(c.safeNodes); c.st.Node(3).GoneRing = 0 },
	} {
		r, p, _, _ := owner(t, web)
		r.fail(3)
		p.safeNodes[3] = NodeSafe{Node: 3, Ring: r.ring.Seq}
		change(p.Core)
		p.sendSafeNodes()
		if (len(p.out) > 0) != (name == "") {
			t.Errorf("%q: it says that node 3 is off: %v", name, len(p.out) > 0)
		}
	}
	_, p, _, _ := owner(t, web)
	p.engine.view.Members = p.engine.view.Members[1:]
	p.sendView()
	if len(p.out) > 0 {
		t.Error("it reports a view without itself")
	}
}

// A node that has left the fence domain stays in the ring.
func TestMembership_WordOutlivesARing(t *testing.T) {
	t.Parallel()
	r, p, _, _ := owner(t, web)
	r.send(1, NodeSafe{Node: 3, Ring: r.ring.Seq, Left: true})
	r.sendAll(r.nextRing(r.in)...)
	if !p.safeNodes[3].Left {
		t.Error("it is forgotten")
	}
}

func TestMembership_AfterTheEngineIsLost(t *testing.T) {
	t.Parallel()
	r, p, _, _ := owner(t, web)
	r.slow["1: stop web"] = true
	r.send(1, Engine{cluster.Lost{}})
	r.quit(3, cluster.Died)
	if p.quorate() || !slices.Contains(p.engine.view.Members, cluster.Member{Node: 3, Instance: 3}) {
		t.Errorf("it still believes the engine: %+v", p.engine)
	}
}

func TestJoin_StopsWhatAnotherNodeOwns(t *testing.T) {
	t.Parallel()
	_, p, l, w := owner(t, web)
	w.Owner, w.LocationKnown = 2, false
	p.joiner.settleBeforeJoin(l)
	if l.job == nil || l.job.op != resource.Stop {
		t.Error("it is not stopped")
	}
}

// A frozen service is adopted although its check has failed, so the stop of another one must spare what both use.
func TestJoin_AdoptsSharedResourcesOfAFrozenService(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 1, `<resources><script name="s" file="/s"/></resources>
		<service name="db"><script ref="s"/></service><service name="web"><script ref="s"/></service>`)
	r.choices[1] = state.Settings{{What: state.SettingFrozen, Name: "service:web", On: true, MadeAt: 1}}
	p := r.newProc(1)
	l := p.services.get("service:web")
	l.EndStart(true)
	l.Tree().Children[0].State = resource.Started
	p.joiner.adoptDone(l, false)
	if p.services.get("service:db").Tree().Children[0].Others() != 1 {
		t.Error("the other service does not know of it")
	}
}

// A node that is added to the cluster comes with a cluster.conf that the others do not have yet.
func TestJoin_NodeThatTheStateLacks(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, web)
	r.size = 3
	r.conf = r.confText(2, web)
	r.boot(3)
	if !r.proc(1).st.Node(3).Alive() {
		t.Errorf("it has not joined:\n%s", r.proc(1).Dump())
	}
}
