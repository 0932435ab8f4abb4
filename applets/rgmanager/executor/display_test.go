package executor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// TestReport_Waits looks at the service web of three nodes. It begins on node 1.
func TestReport_Waits(t *testing.T) {
	t.Parallel()
	const only1 = `<service name="web" domain="only1"/>`
	const early = "recovering n1 [owner n1] waiting for the cluster to notice that n1 is off; its successor n2 "
	slowStart := func(r *rig) {
		r.slow["1: start web"] = true
		r.ask(1, "restart", "web", 0)
	}
	for _, tc := range []struct {
		name, services string
		happens        func(*rig)
		on             cluster.NodeID
		want           string
	}{
		{"it runs", web, func(*rig) {}, 2, "started n1 [ ]"},
		{"a person stops it", web, func(r *rig) { r.ask(1, "stop", "web", 0) }, 2, "stopped  [ ]"},
		{"its node fails", web, func(r *rig) { r.fail(1) }, 2,
			"recovering n1 [owner n1] waiting for confirmation that n1 is off"},
		{"and is fenced", web, func(r *rig) { r.fail(1); r.fence(1) }, 3, "started n2 [ ]"},
		{"its node is off before the token", web, func(r *rig) { r.logOff(1) }, 3,
			"recovering n1 [owner n1] waiting for the cluster to"},
		{"its successor has taken over", web, func(r *rig) { r.watch(); r.logOff(1) }, 2,
			early + "is already running it"},
		{"which the others cannot know", web, func(r *rig) { r.watch(); r.logOff(1) }, 3,
			early + "may already be running it"},
		{"its rgmanager dies", web, func(r *rig) { r.quit(1, cluster.Died) }, 2,
			"started n1 [owner n1] waiting for rgmanager on n1"},
		{"its node loses quorum", web, func(r *rig) { r.fail(2, 3) }, 1, "stopped  [quorum ]"},
		{"and is slow to stop it", web, func(r *rig) { r.slow["1: stop web"] = true; r.fail(2, 3) }, 1,
			"stopping n1 [quorum ]"},
		{"or is in maintenance mode", web, func(r *rig) {
			r.send(1, Client{ID: 99, Request: state.BeginMaintenance{Until: r.now.Unix() + 60}})
			r.fail(2, 3)
		}, 1, "started n1 [quorum ]"},
		{"another node loses quorum", web, func(r *rig) { r.fail(1, 3) }, 2, "recovering n1 [quorum ]"},
		{"it is locked", web, func(r *rig) { r.request(1, state.Lock{}); r.fail(1); r.fence(1) }, 2,
			"stopped  [lock ]"},
		{"it is frozen", web, func(r *rig) { r.ask(1, "freeze", "web", 0); r.fail(1); r.fence(1) }, 2,
			"stopped  [frozen ]"},
		{"its domain is empty", only1, func(r *rig) { r.fail(1); r.fence(1) }, 2,
			"stopped  [domain n1] no node may run it (n1: rgmanager is not running there; the others: " +
				"not in the restricted"},
		{"its domain is on standby", only1, func(r *rig) {
			r.request(1, state.Standby{Node: 1})
			r.fail(1)
			r.fence(1)
			r.boot(1)
		}, 2, "stopped  [standby n1]"},
		{"its node is taken", `<service name="x" domain="only1" exclusive="1"/>` + only1, func(*rig) {}, 2,
			"stopped  [exclusive n1]"},
		{"it needs another", `<service name="db" autostart="0"/><service name="web" depend="service:db"/>`,
			func(*rig) {}, 2,
			"stopped  [dependency service:db] needs service:db"},
		{"its start fails", only1, func(r *rig) { r.fails["1: start web"] = true; r.ask(1, "restart", "web", 0) }, 2,
			"stopped  [retry ]"},
		{"its agent is slow", web, slowStart, 1, "starting n1 [agent n1] waiting for the start of service:web on n1"},
		{"seen from another node", web, slowStart, 2, "starting n1 [agent n1] waiting for its agents on n1"},
		{"it changes over", webWithC, func(r *rig) {
			r.slow["1: stop c"] = true
			r.configure(2, strings.Replace(webWithC, "/c", "/d", 1), 1, 2, 3)
		}, 1, "started n1 [agent n1] applying the new configuration: waiting for the stop of script:c"},
		{"its successor is silent", web, func(r *rig) { r.watch(); r.fail(2); r.ask(1, "relocate", "web", 3) }, 3,
			"stopping n1 [lease n2]"},
	} {
		r := newRig(t, 3, tc.services)
		tc.happens(r)
		if got := shownWeb(r, tc.on); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}

func shownWeb(r *rig, on cluster.NodeID) string {
	all := r.proc(on).Report().Services
	g := all[slices.IndexFunc(all, func(g api.Service) bool { return g.Name == "service:web" })]
	return fmt.Sprintf("%v %s [%s %s] %s", g.State, g.OwnerName, g.Wait.For, g.Wait.On, g.Wait.Text)
}

func TestReport_NodeThatWasNeverSeen(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 3, web)
	r.boot(1, 2)
	if got, want := shownWeb(r, 1), "stopped  [node n3] waiting for confirmation that n3 is off"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestReport_Strands compares the forecast for node 1 with what happens when it fails.
func TestReport_Strands(t *testing.T) {
	t.Parallel()
	const exclusive = `<service name="web" domain="d" exclusive="1"/><service name="b" domain="only2"/>`
	for _, tc := range []struct {
		name, services string
		happens        func(*rig)
		want           string
	}{
		{"it can move", web, func(*rig) {}, ""},
		{"a restricted domain", `<service name="web" domain="only1"/>`, func(*rig) {},
			"no other node may run service:web"},
		{"standby", web, func(r *rig) { r.request(1, state.Standby{Node: 2}); r.request(1, state.Standby{Node: 3}) },
			"no other node may run service:web"},
		{"frozen", web, func(r *rig) { r.ask(1, "freeze", "web", 0) }, "service:web is frozen"},
		{"an empty node", exclusive, func(*rig) {}, ""},
		{"no empty node", exclusive + `<service name="c" domain="only3"/>`, func(*rig) {},
			"no other node may run service:web"},
		{"a stopped service takes the empty node", `<service name="c" domain="only3"/>` + exclusive,
			func(r *rig) { r.ask(1, "stop", "c", 0) }, "no other node may run service:web"},
		{"a soft dependency is gone",
			`<service name="db" domain="only2"/>` +
				`<service name="web" domain="d" depend="service:db" depend_mode="soft"/>`,
			func(r *rig) { r.ask(1, "disable", "db", 0) }, "service:web needs service:db, which is not started"},
	} {
		r := newRig(t, 3, tc.services)
		tc.happens(r)
		got, before := r.proc(2).GapOfLoss("n1"), shownWeb(r, 2)
		r.fail(1)
		r.fence(1)
		after := shownWeb(r, 2)
		if got != tc.want || !strings.HasPrefix(before, "started n1") ||
			strings.HasPrefix(after, "started") != (got == "") {
			t.Errorf("%s: the forecast is %q, want %q; web was %q and is %q", tc.name, got, tc.want, before, after)
		}
	}
}

func TestReport_MemberShutsDown(t *testing.T) {
	t.Parallel()
	core := newRig(t, 3, web).proc(2)
	core.st.Node(3).Leaving = true
	if n2, n3 := core.GapOfLoss("n2"), core.GapOfLoss("n3"); n2 != "n3 is shutting down" || n3 != "" {
		t.Errorf("n2 strands %q and n3 %q, want that only n3 may be lost", n2, n3)
	}
}

// DepartNow is Depart at the time of the last step.
func (rr *reporter) DepartNow(d whatif.Departure) whatif.Forecast { return rr.Depart(d, rr.now) }

// GapOfLoss returns the first gap in the forecast for the loss of some nodes, or "".
func (rr *reporter) GapOfLoss(nodes ...string) string {
	return whatif.Answer{Gaps: rr.Depart(whatif.Departure{Kind: whatif.NodeLoss, Nodes: nodes}, rr.now).Gaps}.Why()
}

func TestReport_OldestMember(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	want := func(when string, ids ...cluster.NodeID) {
		t.Helper()
		var got []cluster.NodeID
		for _, p := range r.procs {
			if p.Report().OldestMember {
				got = append(got, p.self.Node)
			}
		}
		if !slices.Equal(got, ids) {
			t.Errorf("%s: the oldest members are %v, want %v", when, got, ids)
		}
	}
	want("at the start", 1)
	r.fail(1)
	r.fence(1)
	want("without the first", 2)
	r.boot(1)
	want("when that is back", 2)
	r.fail(1, 3)
	want("without quorum")
}

// A node shows what corosync and fenced have told it, before the state has that.
func TestReport_AheadOfTheState(t *testing.T) {
	t.Parallel()
	off := MemberProvenOff{Node: 2, Ring: 4}
	for name, tc := range map[string]struct {
		events []Event
		want   api.ServiceState
	}{
		"the owner is proven off": {[]Event{off}, api.ServiceRecovering},
		"that is taken back":      {[]Event{off, MemberProvenOff{Node: 2}}, api.ServiceStarted},
		"corosync has lost it":    {[]Event{ringOf(8, 1, 3)}, api.ServiceRecovering},
		"corosync has ended":      {[]Event{Engine{cluster.Lost{}}}, api.ServiceRecovering},
	} {
		r := newRig(t, 3, `<service name="db" domain="only2"/>`)
		for _, ev := range tc.events {
			r.step(r.proc(1), ev)
		}
		if got := r.shownAs("db").State; got != tc.want {
			t.Errorf("%s: it is %v, want %v", name, got, tc.want)
		}
	}
}
