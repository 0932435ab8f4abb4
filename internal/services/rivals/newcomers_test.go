package rivals

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform/platformtest"
)

func TestInspectNew(t *testing.T) {
	t.Parallel()
	app := []Claim{{Resource: "systemd:a", Services: []string{"service:a"}, Units: []string{"app.service"}, Own: true}}
	boot := []string{"multi-user.target"}
	for name, c := range map[string]struct {
		units    units
		current  []Claim
		want     []Remedy
		findings int
	}{
		"as Debian leaves it": {
			units: units{{Name: "app.service", Active: "active", WantedBy: boot}},
			want:  []Remedy{{"stop", "app.service"}, {"disable", "app.service"}},
		},
		"what the cluster runs is never stopped": {
			units: units{{Name: "app.service", Active: "active"}}, current: app,
		},
		"a Quadlet cannot be disabled": {
			units:    units{{Name: "app.service", File: "generated", Source: "/etc/app.container", WantedBy: boot}},
			findings: 1,
		},
		"an init script can": {
			units: units{{Name: "app.service", File: "generated", Source: "/etc/rc.d/init.d/app", WantedBy: boot}},
			want:  []Remedy{{"disable", "app.service"}},
		},
		"another unit that wants it is only reported": {
			units: units{
				{Name: "app.service", WantedBy: []string{"other.service"}}, {Name: "other.service", WantedBy: boot},
			},
			findings: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := platformtest.NewEnv(t).Env
			if err := env.FS.MkdirAll("/run/systemd/system", 0o755); err != nil {
				t.Fatal(err)
			}
			remedies, found, err := Node{Name: "n1", Env: env, Units: c.units}.InspectNew(t.Context(), app, c.current)
			if diff := cmp.Diff(c.want, remedies); diff != "" || len(found) != c.findings || err != nil {
				t.Errorf("findings %v, error %v, remedies:\n%s", found, err, diff)
			}
		})
	}
}

// TestInspectNew_Autostart: the agent postgres turns off Debian's autostart, but not that of any other unit.
func TestInspectNew_Autostart(t *testing.T) {
	t.Parallel()
	const instance = "postgresql@15-main.service"
	claims := []Claim{{Resource: "postgres:p", Units: []string{instance}, EndsAutostart: true}}
	for wanter, want := range map[string]int{"postgresql.service": 0, "app.service": 1} {
		env := platformtest.NewEnv(t).Env
		if err := env.FS.MkdirAll("/run/systemd/system", 0o755); err != nil {
			t.Fatal(err)
		}
		all := units{
			{Name: instance, WantedBy: []string{wanter}}, {Name: wanter, WantedBy: []string{"multi-user.target"}},
		}
		_, found, err := Node{Name: "n1", Env: env, Units: all}.InspectNew(t.Context(), claims, nil)
		if len(found) != want || err != nil {
			t.Errorf("wanted by %s: findings %v, error %v; want %d findings", wanter, found, err, want)
		}
	}
}
