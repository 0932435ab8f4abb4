//go:build linux && (integration || system)

package server

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// member returns a node on which the services web and db are running.
func member(t *testing.T) *nodetest.Node {
	n := nodetest.New(t).Add("n1", `<cluster name="c" config_version="1"><logging to_syslog="no"/>
<clusternodes><clusternode name="n1" nodeid="1"/></clusternodes><rm>
<service name="web"><script name="web" file="/etc/init.d/web"/></service>
<service name="db"><script name="db" file="/etc/init.d/db"/></service>
</rm></cluster>`)
	n.Join()
	n.Run("haobox", "status", "--wait-for", "web=started")
	n.Run("haobox", "status", "--wait-for", "db=started")
	return n
}

// loadOn loads a worker that has the files and daemons of the node, beside the node's own worker.
func loadOn(ctx context.Context, t *testing.T, env *platformtest.Env, n *nodetest.Node) *Worker {
	env.FS = host.NewFS(n.Root)
	w := newWorker(t, env)
	check(t, w.Load(ctx))
	return w
}

func disable(service string) ricci.Module {
	return ricci.Task("cluster", "stop_service", ricci.String("servicename", service))
}

func fence() ricci.Module { return ricci.Task("cluster", "fence_node", ricci.String("nodename", "n2")) }

func queue(w *Worker, steps ...ricci.Module) *job { return must(w.add(ricci.Batch{Modules: steps})) }

func finish(t *testing.T, w *Worker, id int) *ricci.Batch {
	t.Helper()
	w.mu.Lock()
	j := w.jobs[id]
	w.mu.Unlock()
	if j == nil {
		t.Fatalf("batch %d is gone", id)
	}
	<-j.done
	return w.takeReport(id).Batch
}

// TestWorker_RebootsOnce takes a batch through a reboot: it goes on after the boot,
// and neither the next start of ricci nor anything else reboots the machine again, also
// if systemctl was ended before it could answer.
func TestWorker_RebootsOnce(t *testing.T) {
	t.Parallel()
	t.Run("answered", func(t *testing.T) { t.Parallel(); rebootsOnce(t, platform.Result{}) })
	t.Run("ended", func(t *testing.T) { t.Parallel(); rebootsOnce(t, platform.Result{ExitCode: -1, TimedOut: true}) })
}

func rebootsOnce(t *testing.T, systemctl platform.Result) {
	env, n := platformtest.NewEnv(t), member(t)
	ctx, powerOff := context.WithCancel(t.Context())
	env.Runner.Programs = map[string]platformtest.Program{"systemctl": {
		Do: func(context.Context, platform.Cmd) (platform.Result, error) {
			powerOff()
			return systemctl, nil
		}}}
	w := loadOn(ctx, t, env, n)
	j := queue(w, disable("web"), ricci.Task("reboot", "reboot_now"), disable("db"))
	w.run(ctx, j)
	if n.Runs("web") || !n.Runs("db") {
		t.Errorf("before the boot, only db should run:\n%s", n.Run("clustat"))
	}
	n.Run("clusvcadm", "-e", "web")

	b := finish(t, loadOn(t.Context(), t, env, n), j.batch.ID)
	if _, err := b.Response(); err != nil || b.Status != ricci.Done {
		t.Errorf("the batch: %v, %v", b.Status, err)
	}
	if !n.Runs("web") || n.Runs("db") {
		t.Errorf("after the boot, only web should run:\n%s", n.Run("clustat"))
	}
	if calls := env.Runner.Started(); len(calls) != 1 {
		t.Errorf("systemctl was called %q", calls)
	}
	if files, _ := env.FS.ReadDir(truststore.QueueDir); len(files) != 0 {
		t.Errorf("the queue still has %v", files)
	}
}

// TestWorker_CannotStore: what must not be done twice is not done if the queue cannot
// say that it was begun.
func TestWorker_CannotStore(t *testing.T) {
	t.Parallel()
	env, n := platformtest.NewEnv(t), member(t)
	w := loadOn(t.Context(), t, env, n)
	restart := queue(w, ricci.Task("cluster", "restart_service", ricci.String("servicename", "web")))
	stop := queue(w, disable("db"))
	check(t, env.FS.Rename(truststore.QueueDir, truststore.QueueDir+".away"))
	w.run(t.Context(), restart)
	w.run(t.Context(), stop)
	if n.Starts("web") != 1 || n.Runs("db") {
		t.Errorf("web was started %d times, want 1; db is running: %t", n.Starts("web"), n.Runs("db"))
	}
}

// TestWorker_Interrupted ends ricci while something runs that must not be done
// twice: what came of it is unknown, and the rest of the batch is not run.
func TestWorker_Interrupted(t *testing.T) {
	t.Parallel()
	env, n := platformtest.NewEnv(t), member(t)
	ctx, end := context.WithCancel(t.Context())
	w := loadOn(ctx, t, env, n)
	w.Fence = func(context.Context, string) error { end(); return nil }
	j := queue(w, fence(), disable("web"))
	w.run(ctx, j)

	after := newWorker(t, env) // which fails the test if it fences
	check(t, after.Load(t.Context()))
	b := finish(t, after, j.batch.ID)
	if _, err := b.Response(); err == nil || !strings.Contains(err.Error(), "the result is unknown") {
		t.Errorf("the fencing: %v", err)
	}
	if b.Status != ricci.Failed || b.Modules[1].Status != ricci.Removed || !n.Runs("web") {
		t.Errorf("the batch is %+v; web is running: %t", b, n.Runs("web"))
	}
}

// TestWorker_ServiceErrors: a client gets the words that the command ends with.
func TestWorker_ServiceErrors(t *testing.T) {
	t.Parallel()
	n := member(t)
	w := loadOn(t.Context(), t, platformtest.NewEnv(t), n)
	service := func(name string) ricci.Var { return ricci.String("servicename", name) }
	node := ricci.String("nodename", "zz")
	compare := func(run handler, in ricci.Vars, args ...string) {
		t.Helper()
		out, _ := n.Command(t.Context(), args...).CombinedOutput() // It is meant to fail.
		want := regexp.MustCompile("^"+args[0]+"[a-z ]*: ").ReplaceAllString(lastLine(string(out)), "")
		if _, err := run(w, t.Context(), in); err == nil || err.Error() != want {
			t.Errorf("%q: got %v, want %s", args, err, want)
		}
	}
	compare(onService(stopService), ricci.Vars{service("ghost")}, "haobox", "service", "stop", "ghost")
	compare(onService(startService), ricci.Vars{service("web")}, "haobox", "service", "move", "web")
	compare(onService(startService), ricci.Vars{service("web"), node}, "clusvcadm", "-r", "web", "-m", "zz")
	n.Run("clusvcadm", "-l")
	compare(onService(restartService), ricci.Vars{service("web")}, "haobox", "service", "restart", "web")
}
