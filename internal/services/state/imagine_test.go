package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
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
	s, err := Imagine(NewPolicy(conf, conf.Set(resource.Builtin())), Scene{Running: map[string][]string{
		"n1": {"service:fs@n1", "service:web@n1"},
		"n2": {"service:fs@n2", "service:web@n2", "service:app", "service:db"},
	}}, 1000)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestNotice_Recovery: before an ordered role is demoted for the restart of its copy, the agent hears that the same
// node will be promoted.
func TestNotice_Recovery(t *testing.T) {
	t.Parallel()
	for mode, want := range map[string]string{"hard": "[n2] []", "ordered": "[n2] [n2]"} {
		s := imagine(t, `<service name="fs" copies="all"><ocf name="pg" agent="heartbeat:pgsqlms"/></service>
<service name="db" depend_mode="`+mode+`"><promote service="fs"/></service>`)
		r := s.Records["service:fs@n2"]
		view := cluster.View{Members: []cluster.Member{s.Node(1).Process(), s.Node(2).Process()}}
		failed := ReportMsg{Kind: ReportCheckFailed, Service: r.Name, Epoch: r.Epoch}
		if _, err := s.Apply(s.Node(2).Process(), view, failed.Encode(at(1000))); err != nil {
			t.Fatal(err)
		}
		got := "no notice"
		for _, n := range s.out.Notices {
			if n.Operation == "demote" {
				got = fmt.Sprint(n.Demote, n.Promote)
			}
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", mode, got, want)
		}
	}
}

// TestImagine_Failure plays events, and looks where the services end up.
func TestImagine_Failure(t *testing.T) {
	t.Parallel()
	const copies = `<service name="fs" copies="all" RECOVERY/><service name="web" copies="all" depend="fs" MODE/>
<service name="app" require="service:web" MODE/>`
	for _, tc := range []struct{ name, services, recovery, mode, event, want string }{
		{"a service moves at once", copies, "", "", "fail fs@n2", "app started on n1"},
		{"an ordered one follows the restart", copies, "", "ordered", "fail fs@n2", "app started on n2"},
		{"it moves if the copy gives up", copies, "relocate", "ordered", "fail fs@n2", "app started on n1"},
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
