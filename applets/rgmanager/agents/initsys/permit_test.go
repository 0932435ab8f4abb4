package initsys_test

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// watchedJobs calls look when a job begins.
type watchedJobs struct {
	agentstest.Systemd
	look func()
}

func (u *watchedJobs) Start(ctx context.Context, name string) error {
	u.look()
	return u.Systemd.Start(ctx, name)
}

func (u *watchedJobs) Stop(ctx context.Context, name string) error {
	u.look()
	return u.Systemd.Stop(ctx, name)
}

// A unit has its permit before it starts, and has lost it before it stops.
func TestPermit(t *testing.T) {
	t.Parallel()
	for param, newAgent := range map[string]func(agents.Units, agents.Kill) *agents.Agent{
		"unit=a": initsys.Systemd, "file=/etc/init.d/a": initsys.ScriptWithUnit,
	} {
		env := platformtest.NewEnv(t)
		var permitted []bool
		units := &watchedJobs{look: func() {
			granted, err := unitguard.Granted(env.FS)
			permitted = append(permitted, err == nil && granted["a.service"])
		}}
		units.Units = []platform.Unit{{Name: "a.service", Load: "loaded", Active: "inactive"}}
		agentstest.Write(t, env, "etc/init.d/a", "#!/bin/sh")
		env.Runner.Programs = map[string]platformtest.Program{"a": {
			Do: func(context.Context, platform.Cmd) (platform.Result, error) {
				units.look()
				return platform.Result{}, nil
			},
		}}
		for _, action := range []string{"start", "stop"} {
			exit := agentstest.Do(t, env, newAgent(units, units.Kill), agents.RGManager, action, 0, param)
			if exit != 0 {
				t.Fatalf("%s: %s has the status %d\n%s%s", param, action, exit, env.Stdout, env.Stderr)
			}
		}
		if diff := cmp.Diff([]bool{true, false}, permitted); diff != "" {
			t.Errorf("%s:\n%s", param, diff)
		}
	}
}
