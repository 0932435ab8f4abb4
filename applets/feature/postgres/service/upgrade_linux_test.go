package service

import (
	"context"
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/feature/postgres"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// Somebody starts a server by hand while the upgrade is interrupted. No step may give its commits up.
func TestUpgrade_NoticesAServer(t *testing.T) {
	t.Parallel()
	env := host.Env()
	env.FS = host.NewFS(t.TempDir())
	write := func(file, text string) {
		if err := env.FS.MkdirAll(path.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := platformtest.WriteFile(env.FS.Path(file), text, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	const control = "Database cluster state: shut down\nLatest checkpoint location: 0/1\n"
	write("/usr/bin/pg_ctl", "")
	write("/usr/bin/pg_controldata", "#!/bin/sh\ncat \"$1/control\"\n")
	for _, version := range []string{"15", "17"} {
		write("/"+version+"/main/PG_VERSION", version)
		write("/"+version+"/main/control", control)
	}
	u := new(upgrading)
	u.Run = &longop.Run{Node: clusterops.Local{Node: daemon.NewConfigApply(env)}}
	m := agents.Machine{AsUser: func(_ platform.Rights, f func() error) error { return f() }}
	files, err := postgres.NewUpgrade(env, m, "db", []agents.Param{{Name: "data", Value: "/15/main"}}, "17")
	if err == nil {
		u.Converted, err = files.Checkpoints(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		step    func(context.Context, *postgres.Upgrade) error
		givesUp string
	}{"configure": {u.configureNew, "15"}, "promote": {u.promote, "15"}, "undo": {u.configureOld, "17"}} {
		for _, edit := range [][2]string{{"shut down", "in production"}, {"0/1", "0/2"}, {}} {
			write("/"+c.givesUp+"/main/control", strings.Replace(control, edit[0], edit[1], 1))
			err := c.step(t.Context(), files) // No cluster is running, so it fails in any case.
			if strings.Contains(fmt.Sprint(err), "a server has run") != (edit[0] != "") {
				t.Errorf("%s after %q: %v", name, edit[1], err)
			}
		}
	}
}
