package executor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// watcher is one node of a cluster in which web serves on port 80 of node 1. No other node reacts.
type watcher struct {
	*Core
	l *localService
	r *state.Record
}

// newWatcher takes the attributes of the health check.
func newWatcher(t *testing.T, id cluster.NodeID, check string) watcher {
	t.Helper()
	r, p, l, _ := owner(t,
		`<service name="web" domain="d"><ip address="192.0.2.9"/><healthcheck `+check+`/></service>`)
	watcher{Core: p.Core, l: l}.sees(api.HealthPassing)
	r.send(1, Tick{})
	p = r.proc(id)
	return watcher{p.Core, p.services.get(l.Name()), p.st.Records[l.Name()]}
}

// sees delivers a result of the newest watch.
func (w watcher) sees(health api.HealthState) {
	w.checks.takeReport(HealthChecked{w.checks.lastID, w.l.Name(),
		healthcheck.Report{State: health, Ports: []uint16{80}}})
}

// nextSeries makes the results void, as a message about web does.
func (w watcher) nextSeries() {
	w.r.HealthCheck.Series++
	w.checks.noteAffected(state.Effects{SoleAffected: w.r})
}

// did takes a step, and returns the actions since the last call.
func (w watcher) did() string {
	w.checks.advance()
	var did []string
	for _, a := range w.out {
		switch a := a.(type) {
		case WatchHealth:
			did = append(did, fmt.Sprint("watch ", a.Ports, a.Check.Grace, words(a.Peer, " as a peer")))
		case ForgetHealth:
			did = append(did, "forget")
		case Send:
			did = append(did, "send")
		}
	}
	w.out = nil
	return strings.Join(did, ", ")
}

func TestHealthWatch_Steps(t *testing.T) {
	t.Parallel()
	const watch, anew = "watch [80] 1m0s", "forget, watch [80] 1m0s"
	fails := func(w watcher) { w.sees(api.HealthFailing) }
	outlasts := func(w watcher) { w.r.Epoch++; w.l.outlastedIn = w.r.Epoch; w.nextSeries() }
	pageIsGood := func(w watcher) {
		w.checks.takeReport(HealthChecked{w.checks.lastID, w.l.Name(),
			healthcheck.Report{State: api.HealthPassing, Ports: []uint16{80}, PageOK: true}})
	}
	failsInOutage := func(requested bool) func(watcher) {
		return func(w watcher) {
			w.st.Node(1).Readiness.Outages = []api.Shortfall{{Service: w.l.Name(), Requested: requested}}
			fails(w)
		}
	}
	for _, tc := range []struct {
		name string
		node cluster.NodeID
		want string
		do   func(w watcher)
	}{
		{"news is sent", 1, "send", fails},
		{"nothing else", 1, "", func(w watcher) { w.sees(api.HealthPassing) }},
		{"not that of an old watch", 1, "", func(w watcher) {
			old := w.checks.lastID
			w.nextSeries()
			w.did()
			w.checks.takeReport(HealthChecked{old, w.l.Name(), healthcheck.Report{State: api.HealthFailing}})
		}},
		{"or of one that has ended", 1, "forget", func(w watcher) { w.checks.updateWatch(w.l.Name(), nil); fails(w) }},
		{"a watch ends only once", 1, "", func(w watcher) {
			w.checks.updateWatch(w.l.Name(), nil)
			w.did()
			w.checks.updateWatch(w.l.Name(), nil)
		}},
		{"a good page is news", 1, "send", pageIsGood},
		{"not before the join", 1, "", func(w watcher) { fails(w); w.join.phase = phaseJoining }},
		{"not after it has left", 1, "", func(w watcher) { fails(w); w.shutdown.left = true }},
		{"not after a pause", 1, "", func(w watcher) { fails(w); w.pause.active = true }},
		{"but when the doubt has ended", 1, "send", func(w watcher) {
			fails(w)
			w.pause.active = true
			w.did()
			w.pause.active = false
		}},
		{"what was lost is sent again", 1, "send", func(w watcher) {
			fails(w)
			w.did()
			replicaAdapter{w.Core}.Dropped(state.HealthCheckMsg{Service: w.l.Name()}.Encode(w.stamp()))
		}},
		{"an outage excuses a failure", 1, "", func(w watcher) { fails(w); w.l.outage.resource = "ip" }},
		{"but no other news", 1, "send", func(w watcher) { w.sees(api.HealthPending); w.l.outage.resource = "ip" }},
		{"and not for a peer", 2, "send", func(w watcher) { fails(w); w.l.outage.resource = "ip" }},
		{"even if it knows of the outage", 2, "send", failsInOutage(false)},
		{"unless the server was stopped on purpose", 2, "", failsInOutage(true)},
		{"an emergency ends the watch", 1, "forget", func(w watcher) { w.emergency.why = "no quorum" }},
		{"so does a removal", 1, "forget", func(w watcher) { w.st, w.checks.all = state.New(state.Version), true }},
		{"a new state begins a new one", 1, anew, func(w watcher) {
			w.replaceState(w.st, true)
			w.join.phase = phaseReady
		}},
		{"so does a new series", 1, anew, watcher.nextSeries},
		{"also during a check", 1, anew, func(w watcher) { w.nextSeries(); w.l.job = &job{purpose: forStatus} }},
		{"not during an update", 1, "forget", func(w watcher) { w.nextSeries(); w.l.job = &job{purpose: forUpdate} }},
		{"but after it", 1, watch, func(w watcher) {
			w.nextSeries()
			w.l.job = &job{purpose: forUpdate}
			w.did()
			w.l.job = nil
			w.worker.monitor(w.l, w.r)
		}},
		{"not during a repair", 1, "forget", func(w watcher) { w.nextSeries(); w.r.Task = record.TaskConvalesce }},
		{"not with old resources", 1, "forget", func(w watcher) { w.nextSeries(); w.l.setTree(new(*w.l.Tree())) }},
		{"or an old cluster.conf", 1, "forget", func(w watcher) { w.nextSeries(); w.conf.policy = &state.Policy{} }},
		{"or one without the service", 2, "forget", func(w watcher) { w.nextSeries(); clear(w.conf.tree) }},
		{"a peer follows the ports", 2, "forget, watch [81] 1m0s as a peer", func(w watcher) {
			w.r.HealthCheck.Report.Ports, w.checks.all = []uint16{81}, true
		}},
		{"an outage gives a server that has served a short grace period", 1, "forget, watch [80] 9s",
			func(w watcher) { fails(w); outlasts(w) }},
		{"only once", 1, anew, func(w watcher) { outlasts(w); w.did(); w.nextSeries() }},
		{"one that is still starting gets the whole", 1, anew, func(w watcher) {
			w.nextSeries()
			w.did()
			w.sees(api.HealthPending)
			outlasts(w)
		}},
		{"so does one that was restarted", 1, anew, func(w watcher) { w.r.Epoch++; w.nextSeries() }},
	} {
		w := newWatcher(t, tc.node, "")
		tc.do(w)
		if got := w.did(); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}

// A service gets its grace period from its last start, unless somebody has chosen one that has been enough.
func TestHealthWatch_LearnedGrace(t *testing.T) {
	t.Parallel()
	for check, want := range map[string]string{
		"": " 6m40s", `grace="5"`: " 5s", `url="tcp://:80"`: " 5m0s", `url="tcp://:80" grace="201"`: " 3m21s",
		`url="tcp://:80" grace="200"`: " 6m40s", `url="tcp://:80" grace="5"`: " 5m0s",
	} {
		w := newWatcher(t, 1, check)
		w.r.HealthCheck.StartSeconds = 200
		w.nextSeries()
		if got := w.did(); !strings.HasSuffix(got, want) {
			t.Errorf("%q: got %q, want%s", check, got, want)
		}
	}
}

func TestHealthWatch_TextsAreOneLine(t *testing.T) {
	t.Parallel()
	w := newWatcher(t, 1, "")
	w.checks.takeReport(HealthChecked{w.checks.lastID, w.l.Name(), healthcheck.Report{Text: "a\nb", Output: "c\nd"}})
	w.checks.advance()
	if got := w.sent()[0].(state.HealthCheckMsg).Report; strings.Contains(got.Text+got.Output, "\n") {
		t.Errorf("it has sent %+v", got)
	}
}

func TestHealthWatch_Ports(t *testing.T) {
	t.Parallel()
	for check, want := range map[string][]uint16{"": {80}, `url="tcp://:22"`: {22, 80}} {
		w := newWatcher(t, 2, check)
		if got := w.Ports(w.l.Name()); !slices.Equal(got, want) || w.Ports("service:unknown") != nil {
			t.Errorf("%q: got %v, want %v", check, got, want)
		}
	}
}

// The server of a promoted instance answers at the address of its role.
func TestHealthWatch_IncludesThePromotedInstance(t *testing.T) {
	t.Parallel()
	trees := func(change func(*bench)) func(*bench) any {
		return func(b *bench) any {
			change(b)
			b.checks.watch(b.r, &healthWatch{})
			return len(b.out[0].(WatchHealth).Trees)
		}
	}
	playBench(t, 1, 2, []benchCase{
		{"with an instance", "2", trees(func(*bench) {})},
		{"without one", "1", trees(func(b *bench) { b.self.Node = 9 })},
		{"with one that was removed", "1", trees(func(b *bench) { delete(b.conf.tree, b.l.Name()) })},
	})
}

// A start or a change must not make a good page worse. While the service is running, an administrator may.
func TestHealthWatch_WhenThePageMustBeGood(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name                   string
		startedAt              int64
		changed, wasGood, want bool
	}{
		{name: "after a start", startedAt: 1, wasGood: true, want: true},
		{name: "after a change", changed: true, wasGood: true, want: true},
		{name: "once it has passed", wasGood: true},
		{name: "if it was not good before", startedAt: 1},
	} {
		w := newWatcher(t, 1, "")
		h := &w.r.HealthCheck
		h.StartedAt, h.Changed, h.Report.PageOK = tc.startedAt, tc.changed, tc.wasGood
		w.checks.watch(w.r, &healthWatch{})
		if got := w.out[0].(WatchHealth).PageOK; got != tc.want {
			t.Errorf("%s: got %t", tc.name, got)
		}
	}
}
