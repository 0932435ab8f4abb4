package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// imagine returns a cluster of two nodes. The services app and db run on n2, where they would not start by themselves.
func imagine(t *testing.T, services string) *State {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><clusternodes>
<clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/></clusternodes><rm>`+services+`</rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	conf := config.Decode(doc)
	s, err := Simulate(NewPolicy(conf, conf.Set(resource.Builtin())), Scenario{Running: map[string][]string{
		"n1": {"service:fs@n1", "service:web@n1"},
		"n2": {"service:fs@n2", "service:web@n2", "service:app", "service:db"},
	}}, 1000)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestNotice_Recovery: before an ordered role is demoted for the restart of its instance, the agent hears that the
// same node will be promoted. It makes no difference whose check has found the failure.
func TestNotice_Recovery(t *testing.T) {
	t.Parallel()
	type notice struct{ demote, promote names }
	for _, tc := range []struct {
		mode, failed string
		want         notice
	}{
		{"hard", "service:fs@n2", notice{demote: names{"n2"}}},
		{"hard", "service:db", notice{demote: names{"n2"}}},
		{"ordered", "service:fs@n2", notice{demote: names{"n2"}, promote: names{"n2"}}},
		{"ordered", "service:db", notice{demote: names{"n2"}, promote: names{"n2"}}},
	} {
		s := imagine(t, `<service name="fs" copies="all"><ocf name="pg" agent="heartbeat:pgsqlms"/></service>
<service name="db" depend_mode="`+tc.mode+`"><promote service="fs"/></service>`)
		r := s.Records[tc.failed]
		view := cluster.View{Members: []cluster.Member{s.Node(1).Process(), s.Node(2).Process()}}
		failed := ReportMsg{Kind: ReportCheckFailed, Service: r.Name, Epoch: r.Epoch}
		if _, err := s.Apply(s.Node(2).Process(), view, failed.Encode(at(1000))); err != nil {
			t.Fatal(err)
		}
		var got notice
		for _, n := range s.out.Notices {
			if n.Operation == "demote" {
				got = notice{demote: n.Demote, promote: n.Promote}
			}
		}
		if diff := diffFields(tc.want, got); diff != "" {
			t.Errorf("%s, and %s fails (-want +got):\n%s", tc.mode, tc.failed, diff)
		}
	}
}

// TestImagine_Failure plays events, and looks where the services end up.
func TestImagine_Failure(t *testing.T) {
	t.Parallel()
	const clone = `<service name="fs" copies="all" RECOVERY/><service name="web" copies="all" depend="fs" MODE/>
<service name="app" require="service:web" MODE/>`
	for _, tc := range []struct{ name, services, recovery, mode, event, want string }{
		{"a service moves at once", clone, "", "", "fail fs@n2", "app started on n1"},
		{"an ordered one follows the restart", clone, "", "ordered", "fail fs@n2", "app started on n2"},
		{"it moves if the instance gives up", clone, "relocate", "ordered", "fail fs@n2", "app started on n1"},
		{
			"it stops before its dependency", `<service name="db"/><service name="app" depend="db" MODE/>`,
			"", "ordered", "disable db", "app stopped, db disabled",
		},
		{
			"it stops on standby", `<service name="db" require="!service:fs" on_standby="stop"/>
<service name="app" on_standby="stop"/><service name="fs" copies="all" domain="one"/>
<failoverdomains><failoverdomain name="one" restricted="1"><failoverdomainnode name="n1"/></failoverdomain>
</failoverdomains>`, "", "", "standby n2", "db stopped, app started on n1",
		},
		{
			"a node is fenced", `<service name="db" RECOVERY/><service name="app"/>`, "fence", "",
			"fail db", "db started on n1, app started on n1",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			words := strings.NewReplacer("RECOVERY", `recovery="`+tc.recovery+`"`, "MODE", `depend_mode="`+tc.mode+`"`)
			s := imagine(t, words.Replace(tc.services))
			f, err := s.Forecast(tc.event, 1, 1000)
			if err != nil {
				t.Fatal(err)
			}
			var ends []string // where the last decision about each service has left it, in their order
			for i, d := range f.Decisions {
				last := true
				for _, later := range f.Decisions[i+1:] {
					last = last && (later.Service != d.Service || later.From == later.To)
				}
				if r := f.After.Records[d.Service]; last && d.From != d.To && !strings.Contains(d.Service, "@") {
					end := fmt.Sprint(strings.TrimPrefix(r.Name, "service:"), " ", r.State)
					if r.State == api.ServiceStarted {
						end += " on " + f.After.NodeName(r.Owner)
					}
					ends = append(ends, end)
				}
			}
			if got := strings.Join(ends, ", "); got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

// TestForecast_Others: a plan names the running services that stop, restart or move with its subject, and no others.
func TestForecast_Others(t *testing.T) {
	t.Parallel()
	const clone = `<service name="fs" copies="all"><ocf name="x" agent="heartbeat:x"/></service>`
	for _, tc := range []struct{ services, event, want string }{
		{`<service name="db"/><service name="app"/>`, "disable db", "[]"},
		{`<service name="db"/><service name="app" depend="service:db"/>`, "disable app", "[]"},
		{`<service name="db"/><service name="app" depend="service:db"/>`, "disable db", "[app stops on n2]"},
		{`<service name="db"/><service name="app" depend="service:db" depend_mode="soft"/>`, "stop db", "[]"},
		{`<service name="db"/><service name="app" require="service:db"/>`, "restart db", "[app restarts on n2]"},
		{`<service name="db"/><service name="app" require="service:db"/>`, "relocate db n1",
			"[app moves from n2 to n1]"},
		{`<service name="db"/><service name="app" require="service:db"/>`, "standby n2", "[]"},
		{clone + `<service name="app" require="service:fs"/>`, "disable fs", "[app stops on n2]"},
		{clone + `<service name="app" require="service:fs"/>`, "disable fs@n1", "[]"},
		{`<service name="db"/><service name="app" prefer="#uname=n1"/>`, "restart db", "[]"},
	} {
		f, err := imagine(t, tc.services).Forecast(tc.event, 1, 1000)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(f.Others); got != tc.want {
			t.Errorf("%s with %s: got %s, want %s", tc.event, tc.services, got, tc.want)
		}
	}
}

// TestRename: what is recorded under the name of a node follows it, also against the old copy that the node
// brings.
func TestRename(t *testing.T) {
	t.Parallel()
	s := imagine(t, `<service name="fs" copies="all"><ocf name="x" agent="heartbeat:x"/></service>`)
	saved := Settings{
		chosen("n2", SettingStandby, true, 1), chosen("service:fs@n2", SettingDisabled, true, 1),
		{Name: "n2/site", What: SettingAttribute, On: true, MadeAt: 1, Value: "east"},
		Pair{Service: "service:fs", Counter: 1, Primary: "n2", SyncStandby: "n1"}.Setting(),
	}
	s.Settings.Merge(saved...)
	next := *s.Policy
	next.Version, next.Nodes, next.Services = 2, slices.Clone(next.Nodes), slices.Clone(next.Services)
	next.Nodes[1].Name, next.Services[1].Name = "x2", "service:fs@x2"
	s.applyConfig(&next)
	s.overrides.mergeSettings(saved)
	site, _ := s.Attributes.Value(2, "site")
	type kept struct {
		standby, oldNameOnStandby bool
		site, primary             string
		instance                  api.ServiceState
	}
	got := kept{
		standby: s.Node(2).Standby, oldNameOnStandby: s.Settings.Get(SettingStandby, "n2").On, site: site,
		primary: s.Settings.Pair("service:fs").Primary, instance: s.Records["service:fs@x2"].State,
	}
	want := kept{standby: true, site: "east", primary: "x2", instance: api.ServiceDisabled}
	if diff := diffFields(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
