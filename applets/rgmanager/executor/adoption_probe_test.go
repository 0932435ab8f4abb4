package executor

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// These tests are about what a node makes of its checks in an adoption. The scenarios have the whole procedure.

const (
	twoScripts = `<service name="web"><script name="a" file="/a"><script name="b" file="/b"/></script></service>`
	twoAgents  = `<service name="data" copies="all"><ocf name="a" agent="x:y"/><ocf name="b" agent="x:y"/></service>`
	promoter   = `<service name="db"><promote service="data"/></service>`
)

var (
	foundRunning  = AgentEnded{}
	foundStopped  = AgentEnded{Exit: resource.ExitNotRunning}
	foundPromoted = AgentEnded{Exit: resource.ExitPromoted}
)

// inAdoption returns nodes that have not booted yet. The checks of the resources a and b wait for the test.
func inAdoption(t *testing.T, n int, services string) *rig {
	r := emptyRig(t, n, services)
	for id := range cluster.NodeID(n) {
		r.choices[id+1] = state.Settings{{What: state.SettingMaintenance, On: true, MadeAt: 1, Until: api.AdoptionEnd}}
		for _, name := range []string{"a", "b"} {
			r.slow[string(rune('1'+id))+": status "+name] = true
		}
	}
	return r
}

// find ends the checks of a and b on a node.
func (r *rig) find(id cluster.NodeID, a, b AgentEnded) {
	r.t.Helper()
	for i, end := range []AgentEnded{a, b} {
		line := string(rune('0'+id)) + ": status " + "ab"[i:i+1]
		if end.ID = r.running[line]; end.ID == 0 {
			r.t.Fatalf("%q is not running: %q", line, r.did)
		}
		delete(r.running, line)
		r.send(id, end)
	}
	r.did = nil
}

func TestAdoption_Checks(t *testing.T) {
	t.Parallel()
	whole, part := []api.SavedService{{Name: "service:web", Started: true}}, []api.SavedService{{Name: "service:web"}}
	for name, c := range map[string]struct {
		a, b      AgentEnded
		saved     []api.SavedService
		leftAlone string
	}{
		"running":             {foundRunning, foundRunning, whole, ""},
		"stopped":             {foundStopped, AgentEnded{Exit: resource.ExitNotInstalled}, nil, ""},
		"only partly started": {foundRunning, foundStopped, part, "it is only partly started"},
		"maybe running":       {foundRunning, AgentEnded{Unknown: true}, part, "script:b has failed"},
		"maybe stopped": {
			foundStopped, AgentEnded{Exit: resource.ExitNotRunning, Unknown: true}, part, "script:b has failed",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := inAdoption(t, 1, twoScripts)
			r.boot(1)
			r.find(1, c.a, c.b)
			p := r.proc(1)
			if diff := cmp.Diff(c.saved, p.kept, cmpopts.IgnoreFields(api.SavedService{}, "Fingerprint")); diff != "" {
				t.Errorf("saved (-want +got):\n%s", diff)
			}
			why := p.adopter.leftAlone["service:web"]
			if p.me().Joined != (c.leftAlone == "") || !strings.Contains(why, c.leftAlone) {
				t.Errorf("joined: %t, left alone: %q", p.me().Joined, why)
			}
			for _, n := range resourcesOf(p.services.get("service:web")) {
				if (n.State == resource.Started) != (name == "running") {
					t.Errorf("%s is %v", n.ID(), n.State)
				}
			}
		})
	}
}

// What ran at the search may have failed by the time that maintenance mode ends.
func TestAdoption_ChecksAgainAfterMaintenance(t *testing.T) {
	t.Parallel()
	r := inAdoption(t, 1, twoScripts)
	r.boot(1)
	r.find(1, foundRunning, foundRunning)
	r.request(1, state.EndMaintenance{})
	r.want("1: status a")
}

func TestAdoption_CountsTheUsersOfASharedResource(t *testing.T) {
	t.Parallel()
	r := inAdoption(t, 1, `<resources><clusterfs name="fs" device="/dev/x" mountpoint="/x"/></resources>`+
		`<service name="one"><clusterfs ref="fs"/></service><service name="two"><clusterfs ref="fs"/></service>`)
	r.boot(1)
	if others := resourcesOf(r.proc(1).services.get("service:one"))[0].Others(); others != 1 {
		t.Errorf("its agent would hear of %d other users", others)
	}
}

func TestAdoption_ServiceWithoutResourcesIsNotFound(t *testing.T) {
	t.Parallel()
	r := inAdoption(t, 1, web)
	r.boot(1)
	if l := r.proc(1).services.get("service:web"); l.Started() || !r.proc(1).me().Joined {
		t.Errorf("started: %t; the log: %q", l.Started(), r.log)
	}
}

func TestAdoption_ServiceOfAnotherNodeIsNoObstacle(t *testing.T) {
	t.Parallel()
	r := inAdoption(t, 3, twoScripts)
	r.boot(1, 2)
	r.find(1, foundRunning, foundRunning)
	r.find(2, foundStopped, foundStopped)
	if !r.proc(2).me().Joined {
		t.Errorf("node 2 has not joined: %q", r.log)
	}
}

// An instance that may be promoted is demoted before it is stopped.
func TestAdoption_Roles(t *testing.T) {
	t.Parallel()
	r := inAdoption(t, 1, twoAgents+promoter)
	r.boot(1)
	for _, c := range []struct {
		name     string
		a, b     AgentEnded
		promoted bool
	}{
		{name: "a part is promoted", a: foundPromoted, b: foundRunning, promoted: true},
		{name: "a person has demoted it", a: foundRunning, b: foundRunning},
	} {
		if !r.calls["1: status a"].Call.Instance.Probe {
			t.Errorf("%s: the agent is not told that this is a probe", c.name)
		}
		r.find(1, c.a, c.b)
		if got := r.proc(1).services.instanceOf("service:data").Promoted(); got != c.promoted {
			t.Errorf("%s: promoted is %t", c.name, got)
		}
		r.wait(lookAgainAfter)
	}
	if got := slices.Sorted(maps.Keys(r.calls)); !slices.Equal(got, []string{"1: status a", "1: status b"}) {
		t.Errorf("these agents have run: %q", got)
	}

	r = inAdoption(t, 1, twoAgents)
	r.boot(1)
	r.find(1, foundPromoted, foundPromoted)
	if r.proc(1).services.instanceOf("service:data").Promoted() {
		t.Error("a role without a <promote> is taken for the cluster's")
	}
}

// The checks of an earlier attempt to join end when the next search has begun, and must not count for it.
func TestAdoption_SearchBeginsAgain(t *testing.T) {
	t.Parallel()
	r := inAdoption(t, 3, twoScripts)
	r.boot(1, 2)
	r.fail(2)
	r.boot(2)
	r.wantLog(0, "left alone")
	r.find(1, foundRunning, foundRunning)
	r.wantState(1, "web started on 1")
}

func TestAdoption_WhatCannotBeChecked(t *testing.T) {
	t.Parallel()
	r := inAdoption(t, 1, twoAgents+promoter)
	r.sendAll(r.nextRing([]cluster.NodeID{1}, r.add(r.newProc(1, api.SavedService{Name: "service:gone"}),
		cluster.Joined))...)
	p := r.proc(1)
	n := *resourcesOf(p.services.instanceOf("service:data"))[0]
	if !p.prober.foundOf(nil, &n).Unknown {
		t.Error("a resource that came after the search began counts as checked")
	}
	n.Actions = nil
	if end := (&sequence{owner: p.sequences}).probe(&n); end.Reason != "its agent has no status check" {
		t.Errorf("a resource without a check: %+v", end)
	}
	p.services.instances = nil
	if end := p.prober.foundOf(nil,
		resourcesOf(p.services.get("service:db"))[0]); end.Exit != resource.ExitNotRunning {
		t.Errorf("a <promote> on a node without the instance: %+v", end)
	}
}

// An attribute that the cluster has is newer than the one that Pacemaker had.
func TestAdoption_Attributes(t *testing.T) {
	t.Parallel()
	have := api.Attribute{Node: "n1", Name: "x", Value: "new", Lifetime: api.UntilReboot}
	others := []api.Attribute{
		{Node: "n1", Name: "x", Value: "old", Lifetime: api.Forever},
		{Node: "n1", Name: "y", Value: "old", Lifetime: api.UntilReboot},
		{Node: "n2", Name: "x", Value: "old", Lifetime: api.UntilReboot},
	}
	want := append([]api.Attribute{have}, others...)
	r := inAdoption(t, 3, twoScripts)
	r.opt.Attributes = []api.Attribute{have}
	r.boot(1, 2)
	r.opt.Attributes = append([]api.Attribute{{Node: "n1", Name: "x", Value: "old", Lifetime: have.Lifetime}},
		others...)
	r.boot(3)
	if diff := cmp.Diff(want, r.proc(1).st.Attributes.All()); diff != "" {
		t.Errorf("attributes (-want +got):\n%s", diff)
	}
}

// The state does not know of the adoption before a node has joined.
func TestAdoption_QuorumIsLostBeforeTheJoin(t *testing.T) {
	t.Parallel()
	r := inAdoption(t, 1, twoScripts)
	r.boot(1)
	r.find(1, foundRunning, foundStopped)
	r.loseQuorum(1)
	r.wait(StopLimit + time.Second)
	r.want()
}

func TestAdoption_NothingIsLeftAloneAfterItsEnd(t *testing.T) {
	t.Parallel()
	r := inAdoption(t, 1, twoScripts)
	r.boot(1)
	r.find(1, foundRunning, foundStopped)
	r.proc(1).disk.settings = nil
	r.wait(time.Second)
	if g := r.shownAs("web"); g.State != api.ServiceStarted || g.Wait != (api.Wait{}) {
		t.Errorf("it is %v, and %q", g.State, g.Wait.Text)
	}
}

// No job can run in an adoption, so the join neither begins one nor waits for one.
func TestAdoption_Join(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, want string
		change     func(c *Core, l *localService)
	}{
		{"the state takes the service for stopped", "joins", func(c *Core, l *localService) {
			c.st.Records[l.Name()].LocationKnown = true
		}},
		{"a job is held", "joins, has a job", func(c *Core, l *localService) {
			c.jobs.begin(l, resource.Stop, forInit, record.NoTask, "")
		}},
		{"the state does not know this process", "", func(c *Core, _ *localService) { c.me().Instance++ }},
	} {
		r := inAdoption(t, 1, twoScripts)
		r.boot(1)
		p, l := r.proc(1), r.proc(1).services.get("service:web")
		r.still = true
		tc.change(p.Core, l)
		r.find(1, foundRunning, foundRunning)
		if got := words(p.inFlight["join"], "joins", l.job != nil, "has a job"); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}
