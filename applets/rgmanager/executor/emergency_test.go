package executor

import (
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

const guest = `<vm name="guest" domain="d"/>`

// loseQuorum tells one node that it has no quorum. Its messages do not come back.
func (r *rig) loseQuorum(id cluster.NodeID) {
	r.t.Helper()
	r.still = true
	r.send(id, Engine{cluster.Quorum{Ring: r.ring}})
}

func (r *rig) regainQuorum(id cluster.NodeID) {
	r.t.Helper()
	r.send(id, Engine{cluster.Quorum{Ring: r.ring, Quorate: true}})
}

func TestEmergency_EngineLost(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		node   cluster.NodeID
		before Event
		want   []string
	}{
		{"with a service", 1, Tick{}, []string{"1: stop web", "1: exit 1"}},
		{"without one", 2, Tick{}, []string{"2: exit 1"}},
		{"on its way out", 2, Shutdown{}, []string{"2: leave", "2: exit 0"}},
		{"on its way out, with a service that it leaves running", 1, Shutdown{Keep: true},
			[]string{"1: leave", "1: stop web", "1: exit 1"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 3, web)
			r.send(tc.node, tc.before)
			r.send(tc.node, Engine{cluster.Lost{}})
			r.want(tc.want...)
		})
	}
}

// The limit counts from the first reason to stop everything.
func TestEmergency_Limit(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.slow["1: stop web"] = true
	r.loseQuorum(1)
	r.wait(time.Minute)
	r.send(1, Engine{cluster.Lost{}})
	r.send(1, Engine{cluster.Lost{}})
	r.wantLog(1, "Shutting down uncleanly")
	r.wait(StopLimit - time.Minute)
	r.want("1: stop web")
	r.wait(1)
	r.want("1: reboot")
}

// A database may need longer than the limit to write its buffers.
func TestEmergency_ProgressExtendsTheLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.slow["1: stop web"] = true
	r.loseQuorum(1)
	for range 5 {
		r.wait(StopLimit - time.Second)
		r.send(1, StopProgressed{})
	}
	r.wait(StopLimit)
	r.want("1: stop web")
	r.wait(1)
	r.want("1: reboot")
}

func TestEmergency_LateEndIsNoReasonToReboot(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	p := r.proc(2)
	p.emergency = emergency{why: "quorum was lost", since: p.runTime().Add(-2 * StopLimit)}
	r.send(2, Tick{})
	r.want()
}

func TestEmergency_PauseDoesNotCount(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.slow["1: stop web"] = true
	r.loseQuorum(1)
	r.pause(2 * StopLimit)
	r.send(1, Tick{})
	r.wait(StopLimit)
	r.want("1: stop web")
	r.wait(1)
	r.want("1: reboot")
}

func TestEmergency_LateStopIsNoReasonToReboot(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.slow["1: stop web"] = true
	r.loseQuorum(1)
	r.pause(StopLimit + time.Second)
	r.end("1: stop web")
	r.want("1: stop web")
}

func TestEmergency_StopFails(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.fails["1: stop web"] = true
	r.loseQuorum(1)
	r.want("1: stop web", "1: reboot")
	r.wantLog(1, "could not be stopped after quorum was lost")
	if r.proc(1).Step(r.now, Shutdown{}) != nil {
		t.Error("it goes on after the reboot")
	}
}

func TestEmergency_EndsAStart(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.slow["1: start web"], r.slow["1: kill"] = true, true
	r.ask(1, "restart", "web", 0)
	r.loseQuorum(1)
	r.wait(time.Second)
	r.want("1: stop web", "1: start web", "1: kill start web")
	r.end("1: kill")
	r.want("1: stop web")
}

func TestEmergency_WaitsForEveryService(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, `<service name="db" domain="d"/>`+web)
	r.slow["1: stop db"] = true
	r.send(1, Engine{cluster.Lost{}})
	r.want("1: stop db", "1: stop web")
	r.end("1: stop db")
	r.want("1: exit 1")
}

// A stop that waited for the answer to a ping begins without it.
func TestEmergency_AfterAPause(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, `<service name="web" domain="d"><script name="a" file="/a"/></service>`)
	r.slow["1: stop a"] = true
	r.ask(1, "stop", "web", 0)
	r.pause(time.Minute)
	r.still = true
	r.end("1: stop a")
	r.want("1: stop a")
	r.loseQuorum(1)
	r.want("1: stop web")
}

// The last process has left web running.
func TestEmergency_AtTheStart(t *testing.T) {
	t.Parallel()
	for _, quorate := range []bool{true, false} {
		r := emptyRig(t, 3, web)
		p := &proc{
			Core: New(
				Options{
					Self: cluster.Member{Node: 1}, Saved: []api.SavedService{{Name: "service:web", Started: true}},
				}),
		}
		r.step(p, parse(t, r.conf))
		r.want()
		r.step(p, Engine{cluster.Quorum{Ring: cluster.RingID{Seq: 4}, Quorate: quorate}})
		if !quorate {
			r.want("1: stop web")
		}
		r.want()
		r.wantLog(0, "Quorum")
	}
	// It cannot stop anything before it has its configuration, and must not end before.
	r := emptyRig(t, 3, web)
	p := &proc{
		Core: New(
			Options{Self: cluster.Member{Node: 1}, Saved: []api.SavedService{{Name: "service:web", Started: true}}}),
	}
	r.step(p, Engine{cluster.Quorum{Ring: cluster.RingID{Seq: 4}}})
	r.step(p, Engine{cluster.Lost{}})
	r.want()
	r.step(p, parse(t, r.conf))
	r.want("1: stop web", "1: exit 1")
}

func TestEmergency_Maintenance(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		then func(r *rig)
		want []string
	}{
		{"quorum returns", func(r *rig) { r.regainQuorum(1); r.resume(); r.wait(10 * time.Minute) }, nil},
		{"timed out", func(r *rig) { r.wait(5*time.Minute - time.Second) }, []string{"1: stop web"}},
		{"the engine goes", func(r *rig) { r.send(1, Engine{cluster.Lost{}}) }, []string{"1: stop web"}},
		{"a shutdown", func(r *rig) { r.send(1, Shutdown{}) }, []string{"1: stop web"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 3, web)
			r.send(1, Client{ID: 1, Request: state.BeginMaintenance{Until: r.now.Add(5 * time.Minute).Unix()}})
			r.slow["1: stop web"] = true
			r.loseQuorum(1)
			r.wait(time.Second)
			r.want()
			tc.then(r)
			r.want(tc.want...)
		})
	}
}

// A guest has migrated to node 2, which has had no time to look at it.
func TestEmergency_GuestThatCame(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(l *localService, w *state.Record){
		"": func(*localService, *state.Record) {},
		"it was stopped already": func(l *localService, _ *state.Record) {
			l.ClaimForEmergency()
			l.EndStop(true, false)
		},
		"it is being stopped": func(l *localService, _ *state.Record) { l.job = &job{} },
		"it is known":         func(l *localService, _ *state.Record) { l.BeginStart() },
		"it has no tree":      func(l *localService, _ *state.Record) { l.setTree(nil) },
		"it is elsewhere":     func(_ *localService, w *state.Record) { w.Owner = 3 },
		"it is not started":   func(_ *localService, w *state.Record) { w.State = api.ServiceStarting },
	} {
		r := emptyRig(t, 3, guest+web)
		r.fails["1: status guest"], r.fails["2: status guest"], r.fails["3: status guest"] = true, true, true
		r.boot(1, 2, 3)
		p := r.proc(2)
		p.st.Records["service:unknown"] = &state.Record{Service: record.Service{Name: "service:unknown"}}
		for _, w := range p.st.Records {
			w.Owner, w.OwnerInstance, w.State = 2, p.self.Instance, api.ServiceStarted
		}
		l := p.services.get("vm:guest")
		change(l, p.st.Records[l.Name()])
		p.stopper.claimMigrated()
		if l.Started() != (name == "") || p.services.get("service:web").PossiblyRunning() {
			t.Errorf("%q: the guest is to be stopped: %v; web: %v",
				name, l.Started(), p.services.get("service:web").PossiblyRunning())
		}
	}
}

// The answer to the ping of one pause does not count for the next one.
func TestPause_Twice(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.still = true
	r.pause(DefaultPause)
	r.send(1, Tick{})
	if !r.proc(1).MayAct() {
		t.Error("the limit itself is a pause")
	}
	for range 2 {
		r.pause(DefaultPause + 1)
		r.send(1, Tick{})
	}
	if len(r.queue) != 2 {
		t.Fatalf("%d pings after two pauses", len(r.queue))
	}
	r.deliver()
	if r.proc(1).MayAct() {
		t.Error("it may act after the first answer")
	}
	r.deliver()
	if !r.proc(1).MayAct() {
		t.Error("it may not act after the second answer")
	}
}

func TestPause_Limits(t *testing.T) {
	t.Parallel()
	if got := PauseFor(&config.Config{Quorumd: &config.Quorumd{}}); got != DefaultPause {
		t.Errorf("without any times the limit is %v", got)
	}
	for _, awake := range []bool{false, true} {
		c := New(Options{Awake: func() bool { return awake }})
		c.Step(time.Unix(1000, 0), Tick{})
		c.Step(time.Unix(2000, 0), Tick{})
		if c.pause.active == awake {
			t.Errorf("awake %v, in doubt %v", awake, c.pause.active)
		}
	}
}

// The state does not know yet that the service was stopped. It must not count as running.
func TestEmergency_QuorumIsBackAtOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.loseQuorum(1)
	r.loseQuorum(1)
	r.wantLog(0, "Quorum Regained")
	r.regainQuorum(1)
	if len(r.proc(1).kept) > 0 {
		t.Errorf("it takes %+v to be running", r.proc(1).kept)
	}
	r.resume()
	r.want("1: stop web", "1: start web")
}

func TestEmergency_WithoutAConfiguration(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 3, web)
	r.step(&proc{Core: New(Options{Self: cluster.Member{Node: 1}})}, Engine{cluster.Lost{}})
	r.want("1: exit 1")

	// A service that is no longer configured has nothing to stop.
	r.step(r.newProc(1, api.SavedService{Name: "service:gone"}), Engine{cluster.Lost{}})
	r.want("1: exit 1")

	p := &proc{
		Core: New(
			Options{Self: cluster.Member{Node: 1}, Saved: []api.SavedService{{Name: "service:web", Started: true}}}),
	}
	r.step(p, Engine{cluster.Quorum{Ring: cluster.RingID{Seq: 4}}})
	r.step(p, Engine{cluster.Quorum{Ring: cluster.RingID{Seq: 8}, Quorate: true}})
	r.step(p, parse(t, r.conf))
	r.want()
}

func TestEmergency_StopsAGuestThatCame(t *testing.T) {
	t.Parallel()
	r := withGuest(t)
	w := r.proc(2).st.Records["vm:guest"]
	w.Owner, w.OwnerInstance = 2, r.proc(2).self.Instance
	r.loseQuorum(2)
	r.want("2: stop guest")
}

func TestEmergency_EndsARefresh(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, webWithScripts)
	r.slow["2: status a"] = true
	r.request(1, state.Refresh{Service: "service:web"})
	r.loseQuorum(2)
	r.want("2: status a", "2: kill status a")
}
