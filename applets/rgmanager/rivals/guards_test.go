package rivals

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// machine is a node whose systemd sees a guard only after a reload. The lab case unit-starts-only-on-its-owner has the
// real one.
type machine struct {
	Node
	t       *testing.T
	reloads int
	// exit is the exit status of a reload.
	exit int
}

func newMachine(t *testing.T, all units) *machine {
	env := platformtest.NewEnv(t)
	m := &machine{Node: Node{Name: "n1", Env: env.Env, Units: all}, t: t}
	env.Runner.Programs = map[string]platformtest.Program{"systemctl": {
		Do: func(context.Context, platform.Cmd) (platform.Result, error) {
			m.reloads++
			for i, u := range all {
				if m.exit == 0 && m.guards(unitguard.Lasting)[u.Name] != "" {
					all[i].Setup.DropIns = []string{unitguard.Lasting.File(u.Name)}
				}
			}
			return platform.Result{ExitCode: m.exit}, nil
		},
	}}
	m.must(env.FS.MkdirAll("/run/systemd/system", 0o755))
	return m
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) guards(place unitguard.Place) map[string]string {
	found, err := place.List(m.Env.FS)
	m.must(err)
	return found
}

func servicesOf(t *testing.T, text string) *resource.Set {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><clusternodes>
		<clusternode name="n1" nodeid="1"/></clusternodes><rm>`+text+`</rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc).Set(resource.Builtin().Clone())
}

func withUnits(service string, names ...string) string {
	text := `<service name="` + service + `">`
	for _, name := range names {
		text += `<systemd name="` + name + `" unit="` + name + `"/>`
	}
	return text + "</service>"
}

func TestGuard(t *testing.T) {
	t.Parallel()
	const a, b, part = "a.service", "b.service", "part.service"
	type guards = map[string]string
	for name, c := range map[string]struct {
		services string
		units    units
		want     guards
	}{
		"a unit with its parts and triggers": {
			withUnits("s", "a"),
			units{
				{Name: a, Parts: []string{part}, TriggeredBy: []string{"a.socket"}}, {Name: part}, {Name: "a.socket"},
			},
			guards{a: a, part: a, "a.socket": a},
		},
		"a package that is installed later": {withUnits("s", "a"), nil, guards{a: a}},
		"an init script": {
			`<service name="s"><script name="x" file="/etc/init.d/a"/></service>`, units{{Name: a}}, guards{a: a},
		},
		"the distribution's unit of a server with an agent": {
			`<service name="s"><apache name="x"/></service>`, nil,
			guards{"httpd.service": "httpd.service", "apache2.service": "apache2.service"},
		},
		"a part that is a resource itself": {
			withUnits("s", "a") + withUnits("t", "b"), units{{Name: a, Parts: []string{b}}, {Name: b}},
			guards{a: a, b: b},
		},
		"a part of two services": {
			withUnits("s", "a") + withUnits("t", "b"),
			units{{Name: a, Parts: []string{part}}, {Name: b, Parts: []string{part}}, {Name: part}},
			guards{a: a, b: b},
		},
		"what a node needs": {
			withUnits("s", "a", "ssh"), units{{Name: a, Parts: []string{"dbus.socket"}}, {Name: "ssh.service"}},
			guards{a: a},
		},
		"no name of a unit": {withUnits("s", "../a"), nil, guards{}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, claims := newMachine(t, c.units), Claims(servicesOf(t, c.services), "n1")
			for range 2 {
				m.must(m.Guard(t.Context(), unitguard.Lasting, claims))
				m.must(m.Unguard(t.Context(), unitguard.Lasting, claims))
			}
			if diff := cmp.Diff(c.want, m.guards(unitguard.Lasting)); diff != "" || m.reloads != min(len(c.want), 1) {
				t.Errorf("%d reloads\n%s", m.reloads, diff)
			}
			m.must(m.Unguard(t.Context(), unitguard.Lasting, nil))
			if left, _ := m.Env.FS.ReadDir(string(unitguard.Lasting)); len(left) > 0 {
				t.Errorf("without the service, %v is left", left)
			}
		})
	}
}

func TestGuard_Repairs(t *testing.T) {
	t.Parallel()
	const unit = "a.service"
	m := newMachine(t, units{{Name: unit, File: "enabled"}})
	claims := Claims(servicesOf(t, withUnits("s", "a")), "n1")
	m.must(m.Guard(t.Context(), unitguard.UntilBoot, claims))
	m.exit = 1
	if err := m.Guard(t.Context(), unitguard.Lasting, claims); err == nil || m.Unguarded(t.Context(), claims) == nil {
		t.Errorf("a guard that systemd has not read counts: %v", err)
	}
	if left := m.guards(unitguard.UntilBoot); len(left) > 0 {
		t.Errorf("the guard of the takeover would outlast the service: %v", left)
	}
	m.exit = 0
	m.must(m.Guard(t.Context(), unitguard.Lasting, claims))
	if found := m.Unguarded(t.Context(), claims); found != nil {
		t.Errorf("the reload was not repeated: %v", found)
	}
	m.must(m.Env.FS.WriteFile(unitguard.Lasting.File(unit), []byte("[Unit]\n"), 0o644))
	m.must(m.Guard(t.Context(), unitguard.Lasting, claims))
	if got := m.guards(unitguard.Lasting)[unit]; got != unit {
		t.Errorf("an edited guard has the permit %q", got)
	}
}

// Until a reload, systemd refuses to start a unit whose guard is gone.
func TestUnguard_RepeatsReload(t *testing.T) {
	t.Parallel()
	for _, place := range unitguard.Places() {
		m := newMachine(t, units{{Name: "a.service", File: "enabled"}})
		m.must(m.Guard(t.Context(), place, Claims(servicesOf(t, withUnits("s", "a")), "n1")))
		m.exit = 1
		// rgmanager's rounds are for Lasting, and make up for a takeover's reload too.
		for _, p := range []unitguard.Place{place, unitguard.Lasting} {
			if m.Unguard(t.Context(), p, nil) == nil {
				t.Errorf("%s: a removal that systemd has not read counts", place)
			}
		}
		m.exit, m.reloads = 0, 0
		m.must(m.Unguard(t.Context(), unitguard.Lasting, nil))
		m.must(m.Unguard(t.Context(), unitguard.Lasting, nil))
		if m.reloads != 1 {
			t.Errorf("%s: %d reloads once systemd works again, want 1", place, m.reloads)
		}
	}
}

func TestPermits_Align(t *testing.T) {
	t.Parallel()
	m := newMachine(t, nil)
	set := servicesOf(t, withUnits("adopted", "a")+withUnits("starting", "b")+withUnits("stopping", "c")+
		withUnits("gone", "d")+`<service name="web"><apache name="x"/></service>`)
	files := m.Env.FS
	m.must(errors.Join(unitguard.Grant(files, "b.service"), unitguard.Grant(files, "d.service")))
	m.must(PermitsOf(Claims(set, "n1")).Align(files, []api.SavedService{
		{Name: "service:adopted", Started: true}, {Name: "service:starting"}, {Name: "service:stopping"},
		{Name: "service:web", Started: true},
	}))
	granted, err := unitguard.Granted(files)
	m.must(err)
	if diff := cmp.Diff([]string{"a.service", "b.service"}, slices.Sorted(maps.Keys(granted))); diff != "" {
		t.Error(diff)
	}
}

func TestSiblingUnits(t *testing.T) {
	t.Parallel()
	top := servicesOf(t, `<service name="s"><ip address="192.0.2.1"/><systemd name="a" unit="a">
		<script name="b" file="/etc/init.d/b"/></systemd></service>`+withUnits("other", "c")).Tree[0]
	got := map[string][]string{}
	top.All(func(n *resource.Node) { got[n.ID()] = SiblingUnits(n) })
	both := []string{"a.service", "b.service"}
	want := map[string][]string{"service:s": nil, "ip:192.0.2.1": nil, "systemd:a": both, "script:b": both}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
