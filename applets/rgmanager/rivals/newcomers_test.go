package rivals

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestInspectNew(t *testing.T) {
	t.Parallel()
	app := []Claim{{Resource: "systemd:a", Services: []string{"service:a"}, Units: []string{"app.service"}, Own: true}}
	boot := []string{"multi-user.target"}
	for name, c := range map[string]struct {
		units   units
		current []Claim
		want    []string
	}{
		"as Debian leaves it": {
			units: units{{Name: "app.service", Active: "active", WantedBy: boot}}, want: []string{"app.service"},
		},
		"what the cluster runs is never stopped": {
			units: units{{Name: "app.service", Active: "active"}}, current: app,
		},
		"a Quadlet needs no edit": {
			units: units{{Name: "app.service", File: "generated", Source: "/etc/app.container", WantedBy: boot}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			running, found, err := newMachine(t, c.units).InspectNew(t.Context(), app, c.current)
			if diff := cmp.Diff(c.want, running); diff != "" || found != nil || err != nil {
				t.Errorf("findings %v, error %v, units to stop:\n%s", found, err, diff)
			}
		})
	}
}
