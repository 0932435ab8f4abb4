package longop

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// The tests of package roll have real workers, whose leaders and callers are killed.

var errBroken = errors.New("broken")

// bench is a cluster of one node on the embedded engine, and a kind with the steps a, b and c.
type bench struct {
	Member
	kind Kind[[]string]
	// hooks run inside the action of their name, such as "undo a".
	hooks map[string]func(context.Context, *Run) error
}

func newBench(t *testing.T, p Policy, noReturn, moreNodes string) *bench {
	t.Helper()
	env, dir := platformtest.NewEnv(t).Env, platformtest.ShortDir(t)
	vars := map[string]string{localnode.NodeVariable: "n1", localnode.EngineVariable: "local:" + dir + "/bus"}
	env.FS, env.Clock, env.Getenv = host.NewFS(dir), host.Env().Clock, func(key string) string { return vars[key] }
	err := errors.Join(env.FS.MkdirAll("/etc/cluster", 0o755), env.FS.WriteFile(config.Path, []byte(
		`<cluster name="c" config_version="1"><clusternodes><clusternode name="n1" nodeid="1"/>`+moreNodes+
			`</clusternodes></cluster>`), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	e, err := localnode.OpenEngine(t.Context(), env, open(env).conf, corosync.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e.Close() })
	b := &bench{hooks: map[string]func(context.Context, *Run) error{}}
	p.Name = "k"
	b.kind = Kind[[]string]{Policy: p, Plan: func(run *Run, story *[]string) (plan Plan) {
		act := func(what string) func(context.Context) error {
			return func(ctx context.Context) error {
				*story = append(*story, what)
				rpc.Progress(ctx, what)
				if hook := b.hooks[what]; hook != nil {
					return hook(ctx, run)
				}
				return nil
			}
		}
		for _, n := range []string{"a", "b", "c"} {
			plan.Steps = append(plan.Steps, Step{Name: n, Do: act(n), Undo: act("undo " + n), NoReturn: n == noReturn})
		}
		plan.Steps[1].Check = act("check b")
		return plan
	}}
	b.Member = Member{clusterops.Local{Node: &configapply.Node{Env: env}}, []AnyKind{b.kind}}
	return b
}

func (b *bench) start(ctx context.Context) (string, error) {
	story, err := b.kind.Start(ctx, b.Node, "the test", func(context.Context, *[]string) error { return nil })
	return strings.Join(*story, ", "), err
}

func (b *bench) expect(t *testing.T, want string) api.Operation {
	t.Helper()
	o, story, err := b.kind.Last(b.Node.Env)
	if got := string(o.State) + ": " + strings.Join(*story, ", "); got != want || err != nil {
		t.Fatalf("the record has %q (%v), want %q", got, err, want)
	}
	return o
}

func fail(context.Context, *Run) error { return errBroken }

// foreign returns a hook that changes the record as another node would.
func foreign(e edit) func(context.Context, *Run) error {
	return func(_ context.Context, run *Run) error {
		o := run.Operation()
		e(&o)
		_, err := open(run.Node.Env).store(o)
		return err
	}
}

func TestSteps(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		policy                             Policy
		broken                             []string
		noReturn, cancelled, want, resumed string
	}{
		"all is well":   {want: "done: a, b, check b, c"},
		"a check fails": {broken: []string{"check b"}, want: "failed: a, b, check b, undo b, undo a"},
		"an undo fails": {
			broken: []string{"b", "undo a"}, want: "interrupted: a, b, undo b, undo a",
			resumed: "done: a, b, undo b, undo a, a, b, check b, c",
		},
		"no return": {
			broken: []string{"b"}, noReturn: "b", want: "interrupted: a, b", resumed: "done: a, b, b, check b, c",
		},
		"repeatable": {
			policy: Policy{Repeatable: true}, broken: []string{"b"}, noReturn: "b", want: "failed: a, b",
		},
		"a cancel in time": {cancelled: "a", noReturn: "b", want: "cancelled: a, undo a"},
		"a late cancel":    {cancelled: "b", noReturn: "b", want: "done: a, b, check b, c"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t, c.policy, c.noReturn, "")
			b.hooks[c.cancelled] = foreign(halted)
			for _, action := range c.broken {
				b.hooks[action] = fail
			}
			_, err := b.start(t.Context())
			o := b.expect(t, c.want)
			if errors.Is(err, errBroken) != (c.broken != nil) || (err == nil) != (o.State == api.OperationDone) {
				t.Errorf("the error is %v", err)
			}
			if c.resumed == "" {
				return
			}
			clear(b.hooks)
			if _, err := b.start(t.Context()); !errors.Is(err, ErrBusy) {
				t.Errorf("a second one is not refused: %v", err)
			}
			if _, err := b.kind.resume(t.Context(), b.Node); err != nil {
				t.Error(err)
			}
			b.expect(t, c.resumed)
		})
	}
}

func TestDeposedLeaderStops(t *testing.T) {
	t.Parallel()
	b := newBench(t, Policy{}, "", "")
	var token Token
	b.hooks["a"] = foreign(func(o *api.Operation) { token, *o = TokenOf(*o), nextTerm(*o, "n2") })
	if story, err := b.start(t.Context()); story != "a" || !errors.Is(err, errDeposed) || !token.Outdated(b.Node.Env) {
		t.Errorf("it did %q, and ended with %v", story, err)
	}
}

func TestRepeatableIsNotResumed(t *testing.T) {
	t.Parallel()
	b := newBench(t, Policy{Repeatable: true}, "", "")
	b.hooks["b"] = foreign(func(o *api.Operation) { *o = nextTerm(*o, "n1") })
	_, _ = b.start(t.Context()) // It leaves the operation without a leader.
	clear(b.hooks)
	if _, err := b.kind.resume(t.Context(), b.Node); err == nil {
		t.Error("it was resumed")
	}
	if _, err := b.Abort(t.Context(), b.expect(t, "running: a"), false); err != nil {
		t.Error(err)
	}
	b.expect(t, "cancelled: a, undo b, undo a")
}

func TestQuorum(t *testing.T) {
	t.Parallel()
	for offline, want := range map[bool]error{false: errNoQuorum, true: nil} {
		b := newBench(t, Policy{Offline: offline}, "",
			`<clusternode name="n2" nodeid="2"/><clusternode name="n3" nodeid="3"/>`)
		if story, err := b.start(t.Context()); !errors.Is(err, want) || (story != "") != offline {
			t.Errorf("offline %v: it did %q, and ended with %v", offline, story, err)
		}
	}
}

func TestLock_UnknownIsNotOffline(t *testing.T) {
	t.Parallel()
	for engine, runs := range map[string]bool{"local:" + platformtest.ShortDir(t): true, "unusable": false} {
		b := newBench(t, Policy{Offline: true}, "", "")
		vars := map[string]string{localnode.NodeVariable: "n1", localnode.EngineVariable: engine}
		b.Node.Env.Getenv = func(key string) string { return vars[key] }
		if story, err := b.start(t.Context()); (story != "") != runs {
			t.Errorf("with the engine %s it did %q, and ended with %v", engine, story, err)
		}
	}
}

func TestLock_IsSharedOnlyWithSteps(t *testing.T) {
	t.Parallel()
	b := newBench(t, Policy{}, "", "")
	b.hooks["a"] = func(ctx context.Context, _ *Run) error {
		_, release, err := Lock(ctx, b.Node.Env, "a part")
		if err != nil {
			return err
		}
		release()
		_, _, err = Lock(t.Context(), b.Node.Env, "another one")
		if !errors.Is(err, ErrBusy) || !strings.HasPrefix(err.Error(), "the test is in progress on n1:") {
			t.Errorf("another caller got %v", err)
		}
		return nil
	}
	if _, err := b.start(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestLock_WaitsOnlyForUnaskedWork(t *testing.T) {
	t.Parallel()
	env := newBench(t, Policy{}, "", "").Node.Env
	for title, want := range map[string]error{"a person's change": ErrBusy, Unasked + "change": nil} {
		_, release, err := Lock(t.Context(), env, title)
		if err != nil {
			t.Fatal(err)
		}
		waiter := env
		waiter.Clock = releasingClock{env.Clock, release}
		_, releaseSecond, err := Lock(t.Context(), waiter, "another change")
		if !errors.Is(err, want) {
			t.Fatalf("during %s: got %v, want %v", title, err, want)
		}
		if err == nil {
			release = releaseSecond
		}
		release()
	}
}

// releasingClock ends the hold of the lock when somebody begins to wait.
type releasingClock struct {
	platform.Clock
	release func()
}

func (c releasingClock) Sleep(context.Context, time.Duration) error {
	c.release()
	return nil
}

func TestQueue(t *testing.T) {
	t.Parallel()
	holder, self, later := cluster.Member{Node: 3}, cluster.Member{Node: 2}, cluster.Member{Node: 1}
	var q queue
	if q.advance(self, cluster.View{Members: []cluster.Member{self}, Transitional: true}) ||
		q.advance(self, cluster.View{Members: []cluster.Member{self, holder}}) {
		t.Error("it has got the lock beside its holder")
	}
	merged := q
	merged.ahead = slices.Clone(q.ahead)
	if merged.advance(self, cluster.View{Members: []cluster.Member{later, self}, Ring: cluster.RingID{Seq: 4}}) {
		t.Error("it has got the lock beside a process of another partition")
	}
	if !q.advance(self, cluster.View{Members: []cluster.Member{later, self}}) {
		t.Error("it waits for one who waits for it")
	}
}

func TestConsolesAndRootOperations(t *testing.T) {
	t.Parallel()
	b := newBench(t, Policy{}, "b", "")
	b.hooks["b"] = fail
	_, _ = b.start(t.Context())
	yes := rpc.Answers{Yes: true}
	table := rpc.Table{Follow.Handle(b.Follow), Resume.Handle(b.Resume), Cancel.Handle(b.Cancel)}
	for _, row := range table {
		q := rpc.Request{Operation: row.Name, Origin: rpc.Origin{Console: "luci"}, Answers: yes}
		reply, _ := table.Call(t.Context(), q, func(line string) { t.Errorf("%s shows %q", row.Name, line) })
		if !row.ReadOnly && (reply.Error == nil || reply.Error.Code != rpc.Forbidden) {
			t.Errorf("%s is not forbidden: %v", row.Name, reply.Error)
		}
	}
	for _, force := range []bool{false, true} {
		b.expect(t, "interrupted: a, b")
		_, err := Cancel.Run(t.Context(), table, CancelRequest{Force: force}, rpc.Dialog{Answers: yes})
		if (err == nil) != force {
			t.Errorf("a cancel after the point of no return, with force %v: %v", force, err)
		}
	}
	b.expect(t, "cancelled: a, b")
}
