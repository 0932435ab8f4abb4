package executor

import (
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestWeight(t *testing.T) {
	t.Parallel()
	for attributes, want := range map[string]int{
		``: 1, `priority="0"`: 1, `priority="1"`: 99, `priority="60"`: 40, `priority="100"`: 1, `autostart="0"`: 0,
	} {
		r := newRig(t, 2, web+`<service name="db" domain="only2"/><service name="x" domain="only1" `+attributes+`/>`)
		if one, two := r.proc(1).Weight(), r.proc(2).Weight(); one != 1+want || two != 1 {
			t.Errorf("with %s the nodes weigh %d and %d, want %d and 1", attributes, one, two, 1+want)
		}
	}
}

// A service that is on its way out is no reason to win a fence race.
func TestWeight_WhileItStops(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, web)
	r.slow["1: stop web"] = true
	r.ask(1, "disable", "web", 0)
	r.wantState(1, "web stopping on 1")
	if got := r.proc(1).Weight(); got != 0 {
		t.Errorf("the weight is %d, want 0", got)
	}
}

func TestStatus_NodesThatServicesWaitFor(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 5, web+`<service name="db" domain="only2"/>`)
	want := func(when string, names ...string) {
		t.Helper()
		var got []string
		for _, n := range r.proc(2).Status().Nodes {
			if n.Waiting {
				got = append(got, n.Name)
			}
		}
		if !slices.Equal(got, names) {
			t.Errorf("%s: the services wait for %q, want %q", when, got, names)
		}
	}
	r.boot(1, 2, 3, 4)
	want("at the start", "n5")
	r.boot(5)
	want("with all nodes")
	r.fail(1, 3)
	want("after two failures", "n1", "n3")
	r.fence(1)
	want("after fencing", "n3")
	r.fence(3)
	r.send(4, Shutdown{})
	r.quit(4, cluster.Left)
	want("after an idle node has left")
	r.boot(1)
	r.ask(2, "relocate", "web", 1)
	r.send(1, Shutdown{Keep: true})
	r.quit(1, cluster.Left)
	want("after a node has left its service running", "n1")
}

func TestReady(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		happens func(*rig)
		want    bool
	}{
		"as a member":                        {func(*rig) {}, true},
		"without quorum":                     {func(r *rig) { r.loseQuorum(1) }, false},
		"with the quorum of an earlier ring": {func(r *rig) { r.proc(1).engine.quorum.Ring.Seq-- }, false},
		"between two rings": {func(r *rig) {
			v := r.view().(Engine).Event.(cluster.View)
			v.Transitional = true
			r.send(1, Engine{v})
		}, false},
	} {
		r := emptyRig(t, 3, web)
		r.boot(1, 2)
		tc.happens(r)
		if r.proc(1).Ready() != tc.want {
			t.Errorf("%s: ready is %t", name, !tc.want)
		}
	}
}

func TestDump(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, web+`<service name="db" autostart="0"/>`)
	r.slow["1: stop web"] = true
	r.ask(1, "disable", "web", 0)
	dump := r.proc(1).Dump()
	for _, want := range []string{"config 1 of 1\n", "\nnode 2.", "\nservice service:web stopping owner 1.",
		"\nlocal service:web mayRun true", "running true kill false\n"} {
		if !strings.Contains(dump, want) {
			t.Errorf("want %q in the dump:\n%s", want, dump)
		}
	}
	if dump := New(Options{}).Dump(); !strings.Contains(dump, "config 0 of 0\n") {
		t.Errorf("the dump before the first configuration is:\n%s", dump)
	}
}

func TestStatus_Times(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		failed bool
		state  api.ServiceState
		at     int64
		want   string
	}{
		{"it waits after a failure", true, api.ServiceStopped, 2000, "retry, transition"},
		{"it has not failed", false, api.ServiceStopped, 2000, "transition"},
		{"it is disabled", true, api.ServiceDisabled, 2000, "transition"},
		{"it has no times", true, api.ServiceStopped, 0, ""},
	} {
		r, _, _, w := owner(t, webWithScripts)
		if tc.failed {
			r.once("a")
		}
		w.State, w.RetryAt, w.StateChangedAt = tc.state, tc.at, tc.at
		g := r.shownAs("web")
		if got := words(!g.RetryAt.IsZero(), "retry", !g.Transition.IsZero(), "transition"); got != tc.want {
			t.Errorf("%s: it shows %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestStatus_IsGoneOrLeaving(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.fail(3)
	r.send(2, Shutdown{})
	for id, want := range map[cluster.NodeID]bool{1: false, 2: true, 3: true} {
		if r.proc(1).IsGoneOrLeaving(id) != want {
			t.Errorf("node %d: want %t", id, want)
		}
	}
}

func TestStatus_Instances(t *testing.T) {
	t.Parallel()
	p := newRig(t, 2, twoAgents+web).proc(1)
	for name, want := range map[string]string{"service:data": "service:data@n1 service:data@n2", "service:web": ""} {
		if got := strings.Join(p.Instances(name), " "); got != want {
			t.Errorf("the instances of %s are %q, want %q", name, got, want)
		}
	}
}

func TestStatus_AwaitsPosition(t *testing.T) {
	t.Parallel()
	// The role is stopped, its old primary is node 2, and the first nodes have said where their data end.
	awaits := func(owner cluster.NodeID, ends ...uint64) func(*bench) any {
		return func(b *bench) any {
			b.give(owner, api.ServiceStopped)
			for i, x := range b.st.RecordsOf(pgClone) {
				x.Data = record.PositionReport{}
				if i < len(ends) {
					x.Data = record.PositionReport{Read: true, Position: at(ends[i])}
				}
			}
			return b.AwaitsPosition(b.r.Name)
		}
	}
	playBench(t, 2, 1, []benchCase{
		{"the primary is behind, and an answer is missing", "true", awaits(0, 6, 5)},
		{"the role has an owner", "false", awaits(3, 6, 5)},
		{"all have answered", "false", awaits(0, 6, 5, 5)},
		{"the primary has all data", "false", awaits(0, 5, 5)},
		{"an unknown service", "false", func(b *bench) any { return b.AwaitsPosition("service:none") }},
	})
}

func TestStatus_Readiness(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, web+`<service name="pinned" domain="only1"/><service name="db" domain="d"/>`)
	r.ask(1, "freeze", "db", 0)
	if got := r.proc(2).ServicesToCheck(); !slices.Equal(got, []string{"service:web"}) {
		t.Errorf("node 2 checks %q", got)
	}
	r.send(2, ReadinessChecked{Shortfalls: []api.Shortfall{{Service: "service:web", Text: "it is missing"}}})
	for name, want := range map[string]int{"service:web": 1, "service:none": 0} {
		if got := r.proc(1).Unready(name); len(got) != want {
			t.Errorf("%s lacks %q", name, got)
		}
	}
}

func TestStatus_Refreshing(t *testing.T) {
	t.Parallel()
	r, p, _, w := owner(t, webWithScripts+`<service name="db"/>`)
	r.slow["2: status a"] = true
	r.request(1, state.Refresh{Service: w.Name})
	for name, want := range map[string]bool{"": true, "service:web": true, "service:db": false} {
		if p.Refreshing(name) != want {
			t.Errorf("%q: want %t", name, want)
		}
	}
	w.OwnerInstance++
	if p.Refreshing("") {
		t.Error("a client would wait for a service whose owner is lost")
	}
}

func TestStatus_Merge(t *testing.T) {
	t.Parallel()
	conf := newRig(t, 3, web).proc(1).Config()
	st := Status{Locked: true, Services: make([]api.Service, 1), Nodes: []NodeStatus{
		{ID: 1, Joining: true},
		{ID: 2, RGManager: true, Standby: true},
		{ID: 3, RGManager: true, Readiness: state.Readiness{
			Shortfalls: make([]api.Shortfall, 1), Firewall: api.Firewall{Running: true},
		}},
	}}
	for _, tc := range []struct {
		central bool
		until   int64
		want    []string
	}{
		{false, 0, []string{"locked, services", "joining", "standby", "lacks, firewall"}},
		{true, 9, []string{"locked, services, maintenance", "joining", "standby, master", "lacks, firewall, worker"}},
	} {
		conf.RM.CentralProcessing, st.MaintenanceUntil = tc.central, tc.until
		s := st.Merge(cluster.Status{}, conf)
		got := []string{
			words(s.Locked, "locked", len(s.Services) == 1, "services", !s.MaintenanceUntil.IsZero(), "maintenance"),
		}
		for _, n := range s.Nodes {
			got = append(got, words(n.Joining, "joining", n.Standby, "standby", len(n.Lacks) > 0, "lacks",
				n.Firewall.Running, "firewall", n.Master, "master", n.Worker, "worker"))
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

func TestStatus_StopFailed(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, web+`<service name="db"/>`)
	r.fails["1: stop web"] = true
	r.ask(1, "stop", "web", 0)
	for name, want := range map[string]bool{"service:web": true, "service:db": false, "service:none": false} {
		if r.proc(2).StopFailed(name) != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
}

func TestStatus_CheckRecords(t *testing.T) {
	t.Parallel()
	_, p, _, w := owner(t, `<service name="db"/>`+web)
	w.Owner = 0
	if p.CheckRecords() == nil {
		t.Error("a started service may have no owner")
	}
}

// The service keeps its old resources, because their stop hangs.
func TestStatus_StaleDisks(t *testing.T) {
	t.Parallel()
	const old = `<service name="web" domain="d"><fs name="x" device="/dev/x" mountpoint="/mnt"/></service>`
	for services, want := range map[string]int{
		strings.Replace(old, "/dev/x", "/dev/y", 1): 1, strings.Replace(old, "/mnt", "/srv", 1): 0, "": 1,
	} {
		r := newRig(t, 2, old)
		r.slow["1: stop x"] = true
		r.configure(2, services, 1, 2)
		if here, there := r.proc(1).StaleDisks(), r.proc(2).StaleDisks(); len(here) != want || there != nil {
			t.Errorf("%q: the owner has %q, and the other node %q", services, here, there)
		}
	}
}

// The fencing has cleared the failures, but people must still see when the service is tried again.
func TestStatus_RetryAfterABan(t *testing.T) {
	t.Parallel()
	r, _, _, w := owner(t, web)
	w.State, w.RetryAt, w.Fencings = api.ServiceStopped, 2000, []record.Fencing{{Node: 1, Again: true}}
	if got := r.shownAs("web").RetryAt; got.Unix() != 2000 {
		t.Errorf("the next attempt is shown at %v", got)
	}
}

func TestStatus_RecoveringFrom(t *testing.T) {
	t.Parallel()
	_, p, _, w := owner(t, web)
	w.FailureReason = "it is broken"
	for _, tc := range []struct{ service, cause, want string }{
		{"service:web", "status check of service:web failed", "it is broken"},
		{"service:web", "restart requested by anna", ""},
		{"service:none", "", ""},
	} {
		w.TaskCause = tc.cause
		if got := p.RecoveringFrom(tc.service); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

// Only the oldest member sends alerts, so that each one arrives once.
func TestStatus_WhoSendsAlerts(t *testing.T) {
	t.Parallel()
	conf := newRig(t, 1, web).proc(1).Config()
	for _, oldest := range []bool{false, true} {
		s := Status{OldestMember: oldest}.Merge(cluster.Status{}, conf)
		if !s.GroupMember || s.SendsAlerts != oldest {
			t.Errorf("oldest %t: it is a member: %t; it sends alerts: %t", oldest, s.GroupMember, s.SendsAlerts)
		}
	}
}

func TestStatus_NeverRanOn(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.send(2, NeverRan{"service:web"})
	if got := r.shownAs("web").NeverRanOn; !slices.Equal(got, []string{"n2"}) {
		t.Errorf("it has never run on %q", got)
	}
}
