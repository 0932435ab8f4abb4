package unitguard_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestRelease(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		clusterGoesOn bool
		fails         string
		want          []string
		guards        int
	}{
		"the cluster ends":    {want: []string{"daemon-reload"}},
		"the cluster goes on": {clusterGoesOn: true, want: []string{"disable -- on.service", "daemon-reload"}},
		"a boot would run it too": {
			clusterGoesOn: true, fails: "disable", want: []string{"disable -- on.service"}, guards: 2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := platformtest.NewEnv(t)
			var calls []string
			env.Runner.Programs = map[string]platformtest.Program{"systemctl": {
				Do: func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
					call := strings.Join(cmd.Args[1:], " ")
					switch call {
					case "is-enabled -- on.service":
						_, err := io.WriteString(cmd.Stdout, "enabled\n")
						return platform.Result{}, err
					case "is-enabled -- off.service":
						_, err := io.WriteString(cmd.Stdout, "disabled\n")
						return platform.Result{ExitCode: 1}, err
					}
					calls = append(calls, call)
					if cmd.Args[1] == c.fails {
						return platform.Result{ExitCode: 1}, nil
					}
					return platform.Result{}, nil
				},
			}}
			const own = "/etc/systemd/system.control/on.service.d/50-MemoryMax.conf"
			err := errors.Join(unitguard.Lasting.Write(env.FS, "on.service", "on.service"),
				unitguard.Lasting.Write(env.FS, "off.service", "on.service"), env.FS.WriteFile(own, nil, 0o644))
			if err != nil {
				t.Fatal(err)
			}
			_, err = unitguard.Release(t.Context(), env.Env, c.clusterGoesOn)
			if diff := cmp.Diff(c.want, calls); diff != "" || (err != nil) != (c.fails != "") {
				t.Errorf("error %v, calls:\n%s", err, diff)
			}
			left, err := unitguard.Lasting.List(env.FS)
			if _, lost := env.FS.Stat(own); len(left) != c.guards || err != nil || lost != nil {
				t.Errorf("guards %v, %v; the other drop-in: %v", left, err, lost)
			}
		})
	}
}
