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
		want     []Cure
		findings int
	}{
		"as Debian leaves it": {
			units: units{{Name: "app.service", Active: "active", WantedBy: boot}},
			want:  []Cure{{"stop", "app.service"}, {"disable", "app.service"}},
		},
		"what the cluster runs is never stopped": {
			units: units{{Name: "app.service", Active: "active"}}, current: app,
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
			cures, found, err := Node{Name: "n1", Env: env, Units: c.units}.InspectNew(t.Context(), app, c.current)
			if diff := cmp.Diff(c.want, cures); diff != "" || len(found) != c.findings || err != nil {
				t.Errorf("findings %v, error %v, cures:\n%s", found, err, diff)
			}
		})
	}
}
