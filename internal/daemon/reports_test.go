//go:build linux

package daemon

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform/host"
)

// TestWatchFile: neither a comment nor the steps of an activation are a fault.
func TestWatchFile(t *testing.T) {
	t.Parallel()
	env := newEnv(t, 1, "")
	conf, err := localnode.ReadConfig(env.Env, localnode.File(env.Env), localnode.Valid)
	if err != nil {
		t.Fatal(err)
	}
	in := inspector{env: env.Env, conf: conf}
	finds := func(after time.Duration, want finding.Kind) {
		t.Helper()
		var got finding.Kind
		for _, x := range in.watchFile(time.Now().Add(after), true) {
			got += x.Kind
		}
		if got != want {
			t.Errorf("found %q, want %q", got, want)
		}
	}
	write(t, env, 1, "<!-- a comment -->")
	finds(0, "")
	write(t, env, 2, "")
	finds(0, statuspage.KindConfigNotInForce)
	next := statefile.File{Path: configapply.NextPath, Mode: statefile.Private}
	if err := next.Write(env.FS, []byte("staged")); err != nil {
		t.Fatal(err)
	}
	finds(0, statuspage.KindConfigActivating)
	finds(2*activationLimit, statuspage.KindConfigNotInForce)
}

// TestReplaced has a /proc of files; the lab case update-leaves-old-daemons has the kernel's.
func TestReplaced(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	for pid, p := range map[string]struct{ exe, space, args string }{
		"self": {"/sbin/haobox", "ours", "fenced"},
		"1":    {"/sbin/haobox (deleted)", "ours", "/sbin/ricci --worker"},
		"2":    {"/sbin/haobox.old", "ours", "/sbin/haobox agents"},
		"3":    {"/sbin/haobox (deleted)", "ours", "haobox status --watch"},
		"4":    {"/sbin/haobox (deleted)", "a container", "luci"},
		"5":    {"/sbin/haobox2 (deleted)", "ours", "qdiskd"},
		"6":    {"/sbin/haobox (deleted)", "ours", ""},
	} {
		dir := filepath.Join(root, "proc", pid)
		for _, err := range []error{os.MkdirAll(dir+"/ns", 0o755), os.Symlink(p.exe, dir+"/exe"),
			os.Symlink(p.space, dir+"/ns/pid"),
			os.WriteFile(dir+"/cmdline", []byte(strings.ReplaceAll(p.args, " ", "\x00")), 0o644)} {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	if got, want := replaced(host.NewFS(root), "/sbin/haobox", ""),
		[]string{"haobox agents", "ricci --worker"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := replaced(host.NewFS(root), "/sbin/haobox", "/another/node"); got != nil {
		t.Errorf("another node has %q", got)
	}
}

// TestCostly: a costly check runs once a minute at rest, and at once after a change.
func TestCostly(t *testing.T) {
	t.Parallel()
	var c costlyCheck
	now, runs := time.Unix(0, 0), 0
	pass := func(d time.Duration, seen any) int {
		runs = 0
		for end := now.Add(d); now.Before(end); now = now.Add(cluster.Beat) {
			c.problems(now, seen, func() ([]finding.Finding, error) { runs++; return nil, nil })
		}
		return runs
	}
	if first := pass(time.Minute, 1); first != 1 {
		t.Errorf("%d runs in the first minute", first)
	}
	if rest, change := pass(time.Hour, 1), pass(3*cluster.Beat, 2); rest != 60 || change != 3 {
		t.Errorf("%d runs in an hour at rest, and %d in three looks after a change", rest, change)
	}
}

// losingEngine loses each group before Join has returned it.
type losingEngine struct {
	cluster.Engine
	joins int
}

func (e *losingEngine) Join(_ string, deliver func(cluster.Event)) (cluster.Group, error) {
	e.joins++
	deliver(cluster.Lost{Err: cluster.ErrLost})
	return struct{ cluster.Group }{}, nil
}

func TestReporter_LostWhileJoining(t *testing.T) {
	t.Parallel()
	env, e := newEnv(t, 1, "").Env, &losingEngine{}
	r := &reporter{d: &Daemon{Env: env}, engine: e, loop: StartLoop(t.Context(), env.Clock)}
	for range 2 {
		if err := r.loop.Do(t.Context(), r.join); err != nil {
			t.Fatal(err)
		}
	}
	if e.joins != 2 {
		t.Errorf("it has joined %d times, want 2", e.joins)
	}
}
