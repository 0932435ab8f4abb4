package rivals

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

func TestAccidents(t *testing.T) {
	t.Parallel()
	started := []string{"a.service"}
	for _, tc := range []struct {
		name, timer string
		activity    Activity
		want        string
	}{
		{"a person", "inactive", Activity{Started: started}, "[]"},
		{"a package", "inactive", Activity{started, "rpm"}, "[{stop a.service} {disable a.service}]"},
		{"it was running before", "inactive", Activity{Transaction: "rpm"}, "[{disable a.service}]"},
		{"a timer", "active", Activity{Started: started}, "[{stop a.service} {stop a.timer}]"},
	} {
		n := Node{Name: "n1", Env: platformtest.NewEnv(t).Env, Units: units{
			{Name: "a.service", Active: "active", File: "enabled", TriggeredBy: []string{"a.timer"}},
			{Name: "a.timer", Active: tc.timer},
		}}
		if err := n.Env.FS.MkdirAll("/run/systemd/system", 0o755); err != nil {
			t.Fatal(err)
		}
		got, err := n.Accidents(t.Context(), Claim{Units: started, Own: true, Required: true}, tc.activity)
		if err != nil || fmt.Sprint(got) != tc.want {
			t.Errorf("%s: %v, %v; want %s", tc.name, got, err, tc.want)
		}
	}
}
