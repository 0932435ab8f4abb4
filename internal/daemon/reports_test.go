//go:build linux

package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/host"
)

// TestReports: status on one node shows the faults of another, and their repair.
func TestReports(t *testing.T) {
	t.Parallel()
	alert := filepath.Join(t.TempDir(), "alert")
	conf := `<cluster name="c" config_version="1"><cman expected_votes="3"/><fence_daemon post_join_delay="600"/>
<clusternodes><clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/></clusternodes>` +
		`<quorumd device="/disk"/>
<logging><alert name="mail" program="` + alert + `" events="service-failed"/></logging></cluster>`
	nodes := cmdtest.Nodes(t, conf, "a", "b")
	a, b := nodes[0], nodes[1]
	a.Start("fenced", "-D")
	b.Start("fenced", "-D")
	shows := func(text string) { t.Helper(); a.Await(text, "haobox", "status") }
	shows("the quorum disk is not voting on b: qdiskd is not running")
	shows("alert mail cannot be sent from b: " + alert + " does not exist")

	b.Write("alert", "#!/bin/sh\necho no mail; exit 1\n")
	if err := os.Symlink(b.Root+"/alert", alert); err != nil {
		t.Fatal(err)
	}
	if b.Command("haobox", "test-alert").Run() == nil {
		t.Fatal("the alert works")
	}
	b.Write("etc/cluster/cluster.conf", strings.Replace(conf, `version="1"`, `version="2"`, 1))
	shows("the last attempt of b to send alert mail failed: " + alert + " exited with status 1: no mail")
	shows("cluster.conf on b has version 2, which is not active")

	b.Write("alert", "#!/bin/sh\n")
	b.Must("haobox", "test-alert")
	b.Write("run/haobox/cluster.conf", strings.Replace(conf, `version="1"`, `version="2"`, 1))
	shows("a has version 1, b has version 2")
	cmdtest.Eventually(t, func() error {
		out, _ := a.Command("haobox", "status").Output() // it fails for the quorum disk
		text := string(out)
		if !strings.Contains(text, "voting on b") || strings.Contains(text, "last attempt") ||
			strings.Contains(text, "not active") {
			return fmt.Errorf("the repairs are not shown:\n%s", out)
		}
		return nil
	})
}

// TestWatchFile: neither a comment nor the steps of an activation are a fault.
func TestWatchFile(t *testing.T) {
	t.Parallel()
	env := newEnv(t, 1, "")
	conf, err := localnode.ReadConfig(env.Env, localnode.File(env.Env), localnode.Valid)
	if err != nil {
		t.Fatal(err)
	}
	in := inspector{env: env.Env, conf: conf}
	finds := func(after time.Duration, want api.ProblemKind) {
		t.Helper()
		var got api.ProblemKind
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
	finds(0, health.KindConfigNotInForce)
	if err := store(env.FS, rollout.NextPath, []byte("staged"), true); err != nil {
		t.Fatal(err)
	}
	finds(0, health.KindConfigActivating)
	finds(2*activationLimit, health.KindConfigNotInForce)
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
			c.problems(now, seen, func() ([]api.Problem, error) { runs++; return nil, nil })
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
