package statuspage

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// TestClones: a role is green only with a synchronous standby, and an instance that nobody needs is no problem.
func TestClones(t *testing.T) {
	t.Parallel()
	type parts struct {
		*Facts
		db, primary, standby *api.Service
	}
	alone := func(p parts) { p.db.Replication.SyncStandby, p.db.Replication.Followers = "", nil }
	stop := func(g *api.Service, wait api.Obstacle, on string) {
		g.State, g.Owner, g.Role, g.Wait = api.ServiceStopped, 0, "", api.Wait{For: wait, On: on, Text: "waits"}
	}
	ocf := func(p parts) { *p.db.Replication = api.Replication{Instances: []string{"service:pg"}} }
	seen := func(primary, standby api.InstanceData) func(parts) {
		primary.Node, standby.Node = "CNODE1", "CNODE2"
		return func(p parts) { p.db.Replication.Data = []api.InstanceData{primary, standby} }
	}
	sick := func(h resource.Health) api.InstanceData { return api.InstanceData{Health: h} }
	settings := func(all ...resource.Digest) api.InstanceData { return sick(resource.Health{Digests: all}) }
	finds := func(kind, atRisk string) api.InstanceData {
		return sick(resource.Health{Problems: []resource.Problem{{Kind: kind, AtRisk: atRisk, Minor: true}}})
	}
	same, none := resource.Digest{Name: "fsync", Sum: 1}, api.InstanceData{}
	for _, tc := range []struct {
		name     string
		change   func(parts)
		problems []gist
		text     string
	}{
		{"all is well", func(parts) {}, nil, "CNODE1 promoted; CNODE2 synchronous standby (lag 20 KiB)"},
		{"it does not stream", alone, []gist{bad("no-failover", "db"), bad("not-streaming", "pg@CNODE2")},
			"a failover is not possible now"},
		{"it has just started", func(p parts) { alone(p); p.standby.Transition = now },
			[]gist{busy("no-failover", "db"), busy("not-streaming", "pg@CNODE2")}, "a failover is not possible now"},
		{"its node is on standby", func(p parts) {
			alone(p)
			stop(p.standby, api.WaitForStandby, "CNODE2")
			p.Status.Nodes[1].Standby = true
		}, []gist{bad("no-failover", "db"), busy("node-standby", "CNODE2")}, "CNODE2 stopped"},
		{"a spare instance", func(p parts) { ocf(p); stop(p.standby, api.WaitForVacancy, "") },
			nil, "no other instance"},
		{"an attempt does not end the problem", func(p parts) {
			ocf(p)
			p.standby.State, p.standby.Role, p.standby.Reason = api.ServiceStarting, "", "no host answers"
		}, []gist{bad("wait-retry", "pg@CNODE2")}, "no host answers"},
		{"no instance may run", func(p parts) {
			stop(p.db, api.WaitForInstance, "CNODE1")
			stop(p.primary, api.WaitForCondition, "site=east")
			stop(p.standby, api.WaitForCondition, "site=east")
			p.primary.Wait.Remedy = "make site=east true for a node"
		}, []gist{bad("wait-place", "pg@CNODE1"), busy("wait-dependency", "db")}, "make site=east true"},
		{"none is eligible", func(p parts) { stop(p.db, api.WaitForPromotable, "CNODE1") },
			[]gist{bad("wait-eligible", "db")}, "haobox service promote db NODE --accept-loss"},
		{"data and record disagree", func(p parts) { stop(p.db, api.WaitForDecision, "CNODE1") },
			[]gist{bad("wait-decision", "db")}, "haobox service promote db NODE --accept-loss"},
		{"one instance holds everything", func(p parts) {
			stop(p.db, api.WaitForDecision, "CNODE1")
			seen(none, api.InstanceData{Complete: true})(p)
		}, []gist{bad("wait-decision", "db")}, `"haobox service promote db CNODE2"`},
		{"the standby is unfit", seen(none, sick(resource.Health{Unfit: "full"})),
			[]gist{bad("standby-unfit", "pg@CNODE2")},
			"a failover to CNODE2 would fail now"},
		{"its node is ready for nothing", func(p parts) { p.Status.Nodes[1].Lacks = []api.Shortfall{{Text: "full"}} },
			[]gist{bad("node-not-ready", "CNODE2")}, "a failover to CNODE2 would fail now"},
		{"its node cannot start the role", func(p parts) {
			p.Status.Nodes[1].Lacks = []api.Shortfall{{Service: p.db.Name}}
		}, []gist{bad("node-not-ready", "CNODE2")}, "a failover to CNODE2 would fail now"},
		{"its node cannot start another service", func(p parts) {
			p.Status.Nodes[1].Lacks = []api.Shortfall{{Service: "service:other"}}
		}, []gist{bad("node-not-ready", "CNODE2")}, "lose no commit"},
		{"the standby is stalled", seen(none, sick(resource.Health{Stalled: "frozen"})),
			[]gist{bad("disk-stalled", "pg@CNODE2")},
			"a failover to CNODE2 would fail now"},
		{"the standby is stale", seen(none, api.InstanceData{Stale: true}),
			[]gist{busy("standby-stale", "pg@CNODE2")}, "lose no commit"},
		{"the agent has problems", seen(sick(resource.Health{Problems: []resource.Problem{
			{Kind: "archive", Text: "it fails", Remedy: "repair"}, {Kind: "slot", Text: "one", Minor: true},
		}}), none), []gist{bad("archive", "pg@CNODE1"), busy("slot", "pg@CNODE1")}, "pg@CNODE1: it fails"},
		{"some commits do not wait", seen(finds("async", "commits of role a"), none),
			[]gist{busy("async", "pg@CNODE1")},
			"a failover to CNODE2 may lose commits of role a"},
		{"the standby does not flush", seen(none, finds("fsync", "some")), []gist{busy("fsync", "pg@CNODE2")},
			"may lose some"},
		{"the primary could not be asked", seen(finds(resource.ProblemUnchecked, ""), none),
			[]gist{busy("failover-unchecked", "pg@CNODE1")}, "it is unknown whether"},
		{"the standby is bypassed", func(p parts) { alone(p); seen(finds(resource.ProblemBypassed, ""), none)(p) },
			[]gist{bad("no-failover", "db"), busy("standby-bypassed", "pg@CNODE1")}, "a failover is not possible now"},
		{"the standby lacks a slot", seen(sick(resource.Health{Slots: []string{"a", "b"}}),
			sick(resource.Health{Slots: []string{"a", "c"}})), []gist{busy("logical-slot", "pg@CNODE2")},
			"may lose them: b;"},
		{"the settings differ", seen(settings(same, resource.Digest{Name: "b", Sum: 1}),
			settings(resource.Digest{Name: "a"}, same, resource.Digest{Name: "b", Sum: 2})),
			[]gist{busy("settings-differ", "pg@CNODE2")}, "differs from the primary in a, b;"},
		{"they admit other clients", seen(settings(resource.Digest{Name: resource.ClientsDigest}),
			settings(resource.Digest{Name: resource.ClientsDigest, Sum: 1})),
			[]gist{bad("client-rules-differ", "pg@CNODE2")}, "may refuse clients"},
		{"one does not say whom it admits",
			seen(settings(same), settings(same, resource.Digest{Name: resource.ClientsDigest})), nil,
			"lose no commit"},
		{"the agent names the kind of a stall", seen(sick(resource.Health{Stalled: "full",
			Problems: []resource.Problem{{Kind: "disk-full", Text: "full", Remedy: "free"}}}), none),
			[]gist{bad("disk-full", "pg@CNODE1")}, "pg@CNODE1: full"},
		{"one has not reported its settings", seen(settings(same), none), nil, "lose no commit"},
	} {
		f, old := well(), now.Add(-time.Hour)
		f.Status.Services = []api.Service{
			{Name: "service:db", State: api.ServiceStarted, Owner: 1, OwnerName: "CNODE1", Transition: old,
				Replication: &api.Replication{Instances: []string{"service:pg"},
					Synchronous: true, SyncStandby: "CNODE2",
					Followers: []resource.Follower{{Node: "CNODE2", Lag: 20 << 10}}}},
			{Name: "service:pg@CNODE1", State: api.ServiceStarted, Owner: 1, Transition: old,
				InstanceOf: "service:pg", InstanceOn: "CNODE1", Role: api.RolePromoted},
			{Name: "service:pg@CNODE2", State: api.ServiceStarted, Owner: 2, Transition: old,
				InstanceOf: "service:pg", InstanceOn: "CNODE2", Role: api.RoleUnpromoted},
		}
		all := f.Status.Services
		tc.change(parts{&f, &all[0], &all[1], &all[2]})
		p := Judge(f)
		if diff := cmp.Diff(tc.problems, gistsOf(p.Problems)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
		text := p.Text(View{Now: now})
		if len(p.Services) != 2 || !strings.Contains(text, tc.text) {
			t.Errorf("%s: want two services and %q in\n%s", tc.name, tc.text, text)
		}
	}
}
