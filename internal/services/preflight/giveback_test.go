package preflight

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/rivals"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// oneUnit stands in for systemd. The lab case service-commands has the real one.
type oneUnit struct {
	active, enabled bool
	// ignores is a verb of systemctl that succeeds without effect.
	ignores string
}

func (*oneUnit) Running() bool { return true }

func (u *oneUnit) Describe(_ context.Context, names ...string) (out []platform.Unit, _ error) {
	for _, name := range names {
		x := platform.Unit{Name: name, Load: "loaded", Active: "inactive", File: "disabled"}
		if u.active {
			x.Active = "active"
		}
		if u.enabled {
			x.File, x.WantedBy = "enabled", []string{"multi-user.target"}
		}
		out = append(out, x)
	}
	return out, nil
}

func (u *oneUnit) systemctl(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
	switch verb := cmd.Args[1]; {
	case verb != u.ignores && (verb == "start" || verb == "stop"):
		u.active = verb == "start"
	case verb != u.ignores:
		u.enabled = verb == "enable"
	}
	return platform.Result{}, nil
}

func TestNode_GivesUnitsBack(t *testing.T) {
	t.Parallel()
	const service = `<service name="new"><systemd name="app" unit="app"/></service>`
	both := oneUnit{active: true, enabled: true}
	for name, c := range map[string]struct {
		before, after oneUnit
		version       int
		inForce       string
		want          []string
	}{
		"as Debian leaves it": {
			before: both, after: both, version: 2,
			want: []string{"enabled app.service on n1 again", "started app.service on n1 again"},
		},
		"only running": {
			before: oneUnit{active: true}, after: oneUnit{active: true}, version: 2,
			want: []string{"started app.service on n1 again"},
		},
		"the takeover has failed half way": {
			before: oneUnit{true, true, "stop"}, after: oneUnit{true, true, "stop"}, version: 2,
			want: []string{"enabled app.service on n1 again"},
		},
		"the start has no effect": {
			before: oneUnit{active: true, ignores: "start"}, after: oneUnit{ignores: "start"}, version: 2,
			want: []string{"cannot start app.service on n1 again: systemctl had no effect"},
		},
		"another version":        {before: both, version: 3},
		"the cluster has it now": {before: both, version: 2, inForce: service},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env, unit := platformtest.NewEnv(t), c.before
			env.Runner.Programs = map[string]platformtest.Program{"systemctl": {Do: unit.systemctl}}
			err := errors.Join(env.FS.MkdirAll("/run/systemd/system", 0o755), env.FS.MkdirAll("/run/haobox", 0o755))
			if err != nil {
				t.Fatal(err)
			}
			n := Node{Node: rivals.Node{Name: "n1", Env: env.Env, Units: &unit}, Rules: resource.Builtin()}
			n.Current = confWith(t, "").Set(resource.Builtin())
			next := confWith(t, service)
			set := next.Set(resource.Builtin())
			added := describe(next, set, set.ByID("service:new"))
			found := n.Answer(t.Context(), Question{Services: []Service{added}, TakeOver: true, Version: 2})
			if unit.enabled || unit.active && unit.ignores != "stop" {
				t.Fatalf("after the takeover: %+v, %v", unit, found)
			}
			n.Current = confWith(t, c.inForce).Set(resource.Builtin())
			var got []string
			for _, f := range slices.Concat(n.Answer(t.Context(), Question{GiveBack: true, Version: c.version}),
				n.Answer(t.Context(), Question{GiveBack: true, Version: c.version})) {
				got = append(got, f.Text)
			}
			if diff := cmp.Diff(c.want, got); diff != "" || unit != c.after {
				t.Errorf("%+v after %s\n%s", unit, strings.Join(got, "; "), diff)
			}
		})
	}
}
