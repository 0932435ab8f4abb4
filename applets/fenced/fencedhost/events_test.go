//go:build linux

package fencedhost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/daemon/alert"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

const threeNodes = `<cluster name="z" config_version="1"><logging>%s</logging><clusternodes>
<clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/><clusternode name="n3" nodeid="3"/>
</clusternodes></cluster>`

// testFinder is an eventFinder whose events are collected.
type testFinder struct {
	eventFinder
	events []api.Event
}

func newTestFinder(t *testing.T, self cluster.NodeID) *testFinder {
	t.Helper()
	doc, err := config.Parse("cluster.conf", fmt.Appendf(nil, threeNodes, ""))
	if err != nil {
		t.Fatal(err)
	}
	conf, f := config.Decode(doc), &testFinder{}
	f.eventFinder = eventFinder{
		self: self, conf: func() *config.Config { return conf }, now: time.Now,
		detectionDelay: func(*config.Config) time.Duration { return 0 },
		publish:        func(events ...api.Event) { f.events = append(f.events, events...) },
	}
	return f
}

// found returns the events that step publishes.
func (f *testFinder) found(step func()) []api.Event {
	f.events = nil
	step()
	return f.events
}

func viewOf(ids ...cluster.NodeID) (v cluster.View) {
	for _, id := range ids {
		v.Members = append(v.Members, cluster.Member{Node: id})
	}
	return v
}

// checkAlerts checks what three nodes send together.
func checkAlerts(t *testing.T, what, want string, of func(cluster.NodeID) []api.Event) {
	t.Helper()
	got := ""
	for id := cluster.NodeID(1); id <= 3; id++ {
		for _, e := range of(id) {
			if alert.Due(e) {
				n := alert.Describe(e)
				got += fmt.Sprintf("%d %s: %s", id, n.Kind, n.Text)
			}
		}
	}
	if got != want {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// A fencing on request would otherwise seem to have hit a node that had failed long before.
func TestEvents_LossBeginsWithTheLastHeartbeat(t *testing.T) {
	t.Parallel()
	for silence, want := range map[time.Duration]time.Duration{3: 3, 60: 10} {
		f, now := newTestFinder(t, 1), time.Unix(1000, 0)
		f.now = func() time.Time { return now }
		f.detectionDelay = func(*config.Config) time.Duration { return 10 * time.Second }
		f.noteSilence(2, silence*time.Second)
		f.nodeEvent(fencing.NodeEvent{Kind: api.EventLost, Name: "n2"})
		if got := now.Sub(f.events[0].LastHeardAt); got != want*time.Second {
			t.Errorf("after a silence of %d s, it was last heard %v ago", silence, got)
		}
	}
}

func TestEvents_Members(t *testing.T) {
	t.Parallel()
	without1 := func(why cluster.Reason, transitional bool, rest ...cluster.NodeID) cluster.View {
		v := viewOf(rest...)
		v.Left, v.Transitional = []cluster.Change{{Member: cluster.Member{Node: 1}, Reason: why}}, transitional
		return v
	}
	for _, tc := range []struct {
		name   string
		events []cluster.Event
		want   string // of the last event
	}{
		{"a failure", []cluster.Event{without1(cluster.Failed, false, 2, 3)}, "2 node-lost: n2 lost contact with n1"},
		{"a restart of fenced", []cluster.Event{without1(cluster.Died, false, 2, 3)}, ""},
		{"the end of a pause", []cluster.Event{without1(cluster.Failed, true, 3)}, ""},
		{"no quorum at the start", []cluster.Event{cluster.Quorum{}}, ""},
		{"quorum goes", []cluster.Event{cluster.Quorum{Quorate: true}, cluster.Quorum{}},
			"2 quorum-lost: n2, n3 lost quorum and cannot run services"},
		{"and comes back",
			[]cluster.Event{cluster.Quorum{Quorate: true}, cluster.Quorum{}, cluster.Quorum{Quorate: true}},
			"2 quorum-regained: n2 has quorum again"},
	} {
		checkAlerts(t, tc.name, tc.want, func(id cluster.NodeID) (last []api.Event) {
			f := newTestFinder(t, id)
			for _, ev := range append(
				[]cluster.Event{viewOf(1, 2, 3), cluster.Membership{Members: []cluster.NodeID{2, 3}}}, tc.events...) {
				last = f.found(func() { f.engineEvent(ev, func(cluster.Event) {}) })
			}
			return last
		})
	}
}

func TestEvents_Domain(t *testing.T) {
	t.Parallel()
	var nodes [4]*testFinder
	for id := range cluster.NodeID(4) {
		nodes[id] = newTestFinder(t, id)
		nodes[id].admitted = id != 3
	}
	var ops []api.FenceOp
	failure, victim := &api.FenceOp{Master: 2, Detail: "bad password"}, []cluster.NodeID{4}
	const failed = "2 fence-failed: n2 cannot fence n4, whose services must wait: bad password"
	for i, step := range []struct {
		name    string
		op      *api.FenceOp
		victims []cluster.NodeID
		want    string
	}{
		{"old history, and two restarted daemons", &api.FenceOp{Master: 2, OK: true}, nil,
			"3 node-joined: n3 joined the cluster"},
		{"a failure", failure, victim, failed},
		{"the next attempt", failure, victim, ""},
		{"the victim returns", nil, nil, ""},
		{"it fails again", failure, victim, failed},
		{"success", &api.FenceOp{Master: 2, OK: true, Reason: api.ReasonNode}, nil,
			"2 fence-succeeded: n2 fenced n4 (node failed)"},
		{"nothing new", nil, nil, ""},
		{"fence_node", &api.FenceOp{OK: true, How: api.HowExternal}, nil,
			"1 fence-succeeded: n4 was fenced with fence_node"},
	} {
		if op := step.op; op != nil {
			op.Node, op.Name, op.End = 4, "n4", time.Unix(int64(i), 0)
			ops = append(ops, *op)
		}
		in := api.FenceDomain{Current: true, Joined: true, Established: true, Master: 1, Victims: step.victims}
		checkAlerts(t, step.name, step.want, func(id cluster.NodeID) []api.Event {
			return nodes[id].found(func() { nodes[id].domainChanged(in, ops) })
		})
	}
}

// TestEvents_OneEventForEachLoss: the loss that the core witnesses is also the one that is reported.
func TestEvents_OneEventForEachLoss(t *testing.T) {
	t.Parallel()
	view := viewOf(2, 3)
	view.Left = []cluster.Change{{Member: cluster.Member{Node: 1}, Reason: cluster.Failed}}
	checkAlerts(t, "a loss", "2 node-lost: n2 lost contact with n1", func(id cluster.NodeID) []api.Event {
		f := newTestFinder(t, id)
		f.engineEvent(viewOf(1, 2, 3), func(cluster.Event) {})
		f.engineEvent(view, func(cluster.Event) {
			f.nodeEvent(fencing.NodeEvent{Kind: api.EventLost, Name: "n1", By: f.name(id)})
		})
		if len(f.events) != 1 || f.events[0].Kind != api.EventLost {
			t.Errorf("node %d published %+v", id, f.events)
		}
		return f.events
	})
}

// TestEvents_LeaveAndMaintenance: a node reports its own leave, and the master reports maintenance.
func TestEvents_LeaveAndMaintenance(t *testing.T) {
	t.Parallel()
	member := api.FenceDomain{Current: true, Joined: true, Established: true, Master: 1}
	inMaintenance := member
	inMaintenance.MaintenanceUntil, inMaintenance.MaintenanceBy = time.Unix(0, 0), "root"
	leave := func(f *testFinder) { f.nodeEvent(fencing.NodeEvent{Kind: api.EventLeft, Name: "n3"}) }
	for want, step := range map[string]func(*testFinder){
		"3 node-left: n3 left the cluster cleanly": leave,
		"1 cluster-disarmed: no fencing and no recovery until 1970-01-01T00:00:00Z (root)": func(f *testFinder) {
			f.domainChanged(inMaintenance, nil)
		},
	} {
		checkAlerts(t, "after the admission", want, func(id cluster.NodeID) []api.Event {
			f := newTestFinder(t, id)
			f.domainChanged(member, nil)
			return f.found(func() { step(f); step(f) })
		})
	}
}

func TestEvents_TimeOfTheEndOfMaintenance(t *testing.T) {
	t.Parallel()
	until := time.Unix(1_700_000_000, 0)
	for name, tc := range map[string]struct {
		offset        int64
		noticed, want time.Duration
	}{
		"its time has run out unnoticed": {0, time.Minute, 0},
		"with a clock that was set":      {3600, time.Minute, 0},
		"somebody has ended it early":    {0, -time.Minute, -time.Minute},
	} {
		f := newTestFinder(t, 1)
		f.now = func() time.Time { return until.Add(tc.noticed) }
		f.publishMaintenance(api.FenceDomain{MaintenanceUntil: until, ClockOffset: tc.offset})
		got := f.found(func() { f.publishMaintenance(api.FenceDomain{ClockOffset: tc.offset}) })
		if len(got) != 1 || got[0].Kind != api.EventMaintenanceOff || !got[0].Time.Equal(until.Add(tc.want)) {
			t.Errorf("%s: got %+v, want its end at %v", name, got, until.Add(tc.want))
		}
	}
}

// TestEvents_DropAndReturn: a node that was cut off in maintenance mode takes over a domain that it is not in,
// and joins again. The others have reported its loss, so the administrator must hear of its return.
func TestEvents_DropAndReturn(t *testing.T) {
	t.Parallel()
	member := api.FenceDomain{Current: true, Joined: true, Established: true, Master: 1}
	f := newTestFinder(t, 3)
	f.domainChanged(member, nil)
	for _, step := range []struct {
		name   string
		leaves bool
		domain api.FenceDomain
		want   []string
	}{
		{"dropped", false, api.FenceDomain{Current: true}, []string{"node-left"}},
		{"back", false, member, []string{"node-joined"}},
		{"a leave in order", true, api.FenceDomain{Current: true}, []string{"node-left"}},
		{"back again", false, member, []string{"node-joined"}},
		{"stale", false, api.FenceDomain{Current: true, Stale: true}, nil},
	} {
		var got []string
		for _, e := range f.found(func() {
			if step.leaves {
				f.nodeEvent(fencing.NodeEvent{Kind: api.EventLeft, Name: "n3"})
			}
			f.domainChanged(step.domain, nil)
		}) {
			if alert.Due(e) {
				got = append(got, string(alert.KindOf(e)))
			}
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("%s: got the alerts %q, want %q", step.name, got, step.want)
		}
	}
}

// TestEvents_ReachAllSubscribers: one fencing reaches the history, the timeline, a webhook and the metrics, while
// another subscriber hangs.
func TestEvents_ReachAllSubscribers(t *testing.T) {
	t.Parallel()
	notified := make(chan alert.Notification, 1)
	webhook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var n alert.Notification
		_ = json.NewDecoder(r.Body).Decode(&n) // the test compares it
		notified <- n
	}))
	t.Cleanup(webhook.Close)
	m, past := startEventsOnly(t, fmt.Sprintf(`<alert name="chat" url=%q/>`, webhook.URL))
	m.d.Events.Subscribe(daemon.StartLoop(t.Context(), m.d.Env.Clock), func(api.Event) bool { return true },
		func([]api.Event) { <-t.Context().Done() })

	domain := api.FenceDomain{Current: true, Master: 1, Nodes: []api.DomainNode{{ID: 2, Name: "n2"}}}
	op := api.FenceOp{Node: 2, Name: "n2", Master: 1, How: api.HowAgent, OK: true, Reason: api.ReasonNode,
		Start: time.Unix(100, 0), End: time.Unix(101, 0)}
	var page string
	for _, step := range []func(){
		func() { m.finder.domainChanged(domain, nil) },
		func() {
			m.Do(fenced.Attempted{Fence: fencing.Fence{Node: 2, Early: true}, Result: fencing.Result{OK: true}})
		},
		func() { m.finder.domainChanged(domain, []api.FenceOp{op}) },
		func() { page = metrics(domain, m.attempts).String() },
	} {
		err := m.d.Loop.Do(t.Context(), step)
		if err != nil {
			t.Fatal(err)
		}
	}

	events, err := past.Events(t.Context(), api.EventQuery{})
	if err != nil || len(events) != 1 || events[0].Kind != api.EventFenced {
		t.Fatalf("the history has %+v, %v", events, err)
	}
	timeline := status.Timeline(time.Time{}, events, nil, m.d.Conf())
	if last := timeline[len(timeline)-1]; last.Kind != status.Fenced || last.Node != "n2" {
		t.Errorf("the timeline is %+v", timeline)
	}
	if n := <-notified; n.Text != "z: n1 fenced n2 (node failed)" {
		t.Errorf("the webhook got %+v", n)
	}
	if !strings.Contains(page, `haobox_fence_attempts_total{node="n2",result="success"} 1`) {
		t.Errorf("the metrics are\n%s", page)
	}
}

func TestAlerts_NameWhoHasAskedForAFencing(t *testing.T) {
	t.Parallel()
	notified := make(chan alert.Notification, 1)
	webhook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var n alert.Notification
		_ = json.NewDecoder(r.Body).Decode(&n) // the test compares it
		notified <- n
	}))
	t.Cleanup(webhook.Close)
	m, _ := startEventsOnly(t, fmt.Sprintf(`<alert name="chat" url=%q/>`, webhook.URL))
	domain := api.FenceDomain{Current: true, Master: 1, Nodes: []api.DomainNode{{ID: 2, Name: "n2"}}}
	err := m.d.Loop.Do(t.Context(), func() {
		m.finder.domainChanged(domain, nil)
		m.finder.requested(api.Origin{Cause: api.CauseRequest, Action: api.ActionFence, Node: "n2", By: "ann"})
		now := m.Now().Add(time.Second)
		m.finder.domainChanged(domain, []api.FenceOp{
			{Node: 2, Name: "n2", Master: 1, How: api.HowAgent, OK: true, Start: now, End: now},
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	if n := <-notified; n.Text != "z: n1 fenced n2 (requested by ann)" {
		t.Errorf("the webhook got %+v", n)
	}
}

// startEventsOnly runs fenced's event stream with its subscribers on n1, without a core, until the test ends.
func startEventsOnly(t *testing.T, logging string) (*daemonHost, *daemon.History) {
	t.Helper()
	env := platformtest.NewEnv(t).Env
	env.Clock, env.FS = platform.SystemClock{}, host.NewFS(platformtest.ShortDir(t))
	err := errors.Join(env.FS.MkdirAll("/etc/cluster", 0o755),
		env.FS.WriteFile(config.Path, fmt.Appendf(nil, threeNodes, logging), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	e, err := engine.OpenLocal(t.Context(), engine.LocalConfig{
		Dir: platformtest.ShortDir(t), Cluster: "z", Node: 1, Token: time.Minute,
		Nodes: []engine.LocalNode{{Node: cluster.Node{ID: 1, Name: "n1"}, Votes: 1}},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e.Close() })
	m := &daemonHost{engine: e, agentEnv: env, attempts: attempts{}}
	started, ended := make(chan *daemon.History, 1), make(chan error, 1)
	go func() {
		cfg := daemon.Config{Name: Name, Foreground: true, Signals: make(chan os.Signal)}
		ended <- daemon.Run(t.Context(), env, cfg, func(_ context.Context, d *daemon.Daemon) error {
			m.d = d
			past := d.OpenHistory()
			m.startEvents(false)
			started <- past
			return nil
		})
	}()
	select {
	case past := <-started:
		t.Cleanup(func() { <-ended })
		return m, past
	case err := <-ended:
		t.Fatal(err)
		return nil, nil
	}
}
