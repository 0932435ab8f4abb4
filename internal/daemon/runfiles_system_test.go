//go:build linux && system

package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform/platformtest"
)

// smallRun gives a node a small /run.
func smallRun(t *testing.T) *platformtest.Env {
	t.Helper()
	env := newEnv(t, 1, "")
	run := env.FS.Path("/run")
	err := errors.Join(os.MkdirAll(run, 0o755), syscall.Mount("none", run, "tmpfs", 0, "size=4m,nr_inodes=100"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(run, syscall.MNT_DETACH) })
	return env
}

// fillRun takes all blocks of /run, and perhaps all inodes.
func fillRun(env *platformtest.Env, inodes bool) {
	if f, err := os.OpenFile(env.FS.Path("/run/fill"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600); err == nil {
		_, _ = f.Write(make([]byte, 4<<20)) // it ends with ENOSPC
		f.Close()
	}
	for inodes {
		f, err := os.CreateTemp(env.FS.Path("/run"), "fill")
		if err != nil {
			return
		}
		f.Close()
	}
}

func startDaemon(t *testing.T, env *platformtest.Env) (d *Daemon, stop func()) {
	t.Helper()
	signals, ended := launch(t, env, Config{}, func(_ context.Context, started *Daemon) error {
		d = started
		return nil
	})
	if d == nil {
		t.Fatalf("the daemon does not start: %v", <-ended)
	}
	return d, func() { signals <- syscall.SIGTERM; <-ended }
}

// TestRun_FullRun: with its reserve, a daemon starts and keeps its records, although another program takes all
// that becomes free.
func TestRun_FullRun(t *testing.T) {
	t.Parallel()
	env := smallRun(t)
	_, stop := startDaemon(t, env)
	stop()
	fillRun(env, true)
	d, stop := startDaemon(t, env)
	defer stop()
	for version := 2; version < 50; version++ {
		fillRun(env, true)
		write(t, env, version, "")
		if err := errors.Join(d.Reload(), SaveServices(env.FS, fmt.Appendf(nil, "[%d]", version))); err != nil {
			t.Fatalf("version %d: %v", version, err)
		}
	}
}

// TestRun_FullRunWithoutReserve: /run is full before the first daemon starts.
func TestRun_FullRunWithoutReserve(t *testing.T) {
	t.Parallel()
	env := smallRun(t)
	fillRun(env, false)
	d, stop := startDaemon(t, env)
	defer stop()
	if said := string(d.Dump()); !strings.Contains(said, "free some space in /run") {
		t.Errorf("it says %s", said)
	}
	if SaveServices(env.FS, []byte("[1]")) == nil || !AnyServiceSaved(env.FS) {
		t.Error("a list that could not be saved counts as empty")
	}

	if err := env.FS.Remove("/run/fill"); err != nil {
		t.Fatal(err)
	}
	d.Refresh()
	if _, err := env.FS.Stat(config.RunningPath); err != nil {
		t.Errorf("with room again: %v", err)
	}
	if err := SaveServices(env.FS, []byte("[]")); err != nil || AnyServiceSaved(env.FS) {
		t.Errorf("with room again, the list is still outdated: %v", err)
	}
}
