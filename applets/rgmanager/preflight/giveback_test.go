package preflight

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// oneUnit stands in for systemd. The lab case service-commands has the real one.
type oneUnit struct {
	// guarded says that it had a guard at the last reload.
	active, guarded bool
	// ignores is a verb of systemctl that succeeds without effect.
	ignores string
}

func (*oneUnit) Running() bool { return true }

func (u *oneUnit) Describe(_ context.Context, names ...string) (out []platform.Unit, _ error) {
	for _, name := range names {
		x := platform.Unit{Name: name, Load: "loaded", Active: "inactive", File: "enabled"}
		if u.active {
			x.Active = "active"
		}
		out = append(out, x)
	}
	return out, nil
}

func (u *oneUnit) systemctl(files platform.FS) platformtest.Program {
	return platformtest.Program{Do: func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
		switch verb := cmd.Args[1]; {
		case verb == "daemon-reload":
			_, err := files.Stat(unitguard.UntilBoot.File("app.service"))
			u.guarded = err == nil
		case verb != u.ignores:
			u.active = verb == "start" && !u.guarded
		}
		return platform.Result{}, nil
	}}
}

func TestNode_GivesUnitsBack(t *testing.T) {
	t.Parallel()
	const service = `<service name="new"><systemd name="app" unit="app"/></service>`
	running, taken := oneUnit{active: true}, oneUnit{guarded: true}
	for name, c := range map[string]struct {
		before, after oneUnit
		version       int
		inForce       string
		want          []string
	}{
		"it was running": {
			before: running, after: running, version: 2, want: []string{"started app.service on n1 again"},
		},
		"it was running on another node": {version: 2},
		"the takeover has failed half way": {
			before: oneUnit{active: true, ignores: "stop"}, after: oneUnit{active: true, ignores: "stop"}, version: 2,
		},
		"the start has no effect": {
			before: oneUnit{active: true, ignores: "start"}, after: oneUnit{ignores: "start"}, version: 2,
			want: []string{"cannot start app.service on n1 again: systemctl had no effect"},
		},
		"another version":        {before: running, after: taken, version: 3},
		"the cluster has it now": {before: running, after: taken, version: 2, inForce: service},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env, unit := platformtest.NewEnv(t), c.before
			env.Runner.Programs = map[string]platformtest.Program{"systemctl": unit.systemctl(env.FS)}
			err := errors.Join(env.FS.MkdirAll("/run/systemd/system", 0o755), env.FS.MkdirAll("/run/haobox", 0o755))
			if err != nil {
				t.Fatal(err)
			}
			n := Node{Node: rivals.Node{Name: "n1", Env: env.Env, Units: &unit}, Rules: resource.Builtin()}
			n.Current = confWith(t, "").Set(resource.Builtin())
			next := confWith(t, service)
			set := next.Set(resource.Builtin())
			added := describe(next, set, set.ByID("service:new"))
			found := n.Answer(t.Context(), TakeOver{Services: []Service{added}, Version: 2})
			if !unit.guarded || unit.active && unit.ignores != "stop" {
				t.Fatalf("after the takeover: %+v, %v", unit, found)
			}
			n.Current = confWith(t, c.inForce).Set(resource.Builtin())
			var got []string
			q := Undo{c.version}
			for _, f := range slices.Concat(n.Answer(t.Context(), q).Findings, n.Answer(t.Context(), q).Findings) {
				got = append(got, f.Text)
			}
			if diff := cmp.Diff(c.want, got); diff != "" || unit != c.after {
				t.Errorf("%+v after %s\n%s", unit, strings.Join(got, "; "), diff)
			}
		})
	}
}
