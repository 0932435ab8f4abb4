package executor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// webWithC is webWithScripts with the script c in the place of b.
const webWithC = `<service name="web" domain="d"><script name="a" file="/a"/><script name="c" file="/c"/></service>`

// configure gives some nodes a new configuration.
func (r *rig) configure(version int, services string, ids ...cluster.NodeID) {
	r.t.Helper()
	for _, id := range ids {
		r.send(id, parse(r.t, r.confText(version, services)))
	}
}

func TestConfig_Change(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, fails string
		want        []string
		state       string
	}{
		{"only what has changed is touched", "", []string{"1: stop b", "1: start c"}, "web started on 1"},
		{"a new resource does not start", "1: start c",
			[]string{"1: stop b", "1: start c", "1: stop c", "1: stop a", "1: stop web", "1: start web",
				"1: start a", "1: start c",
				"1: stop c", "1: stop a", "1: stop web"}, "web stopped"},
		{"an old one does not stop, so the service may start nowhere", "1: stop b",
			[]string{"1: stop b", "1: stop b", "1: stop a", "1: stop web"}, "web failed"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 1, webWithScripts)
			r.fails[tc.fails] = true
			r.configure(2, webWithC, 1)
			r.wait(2 * time.Second)
			r.want(tc.want...)
			r.wantState(1, tc.state)
		})
	}
}

func TestConfig_AddressChanges(t *testing.T) {
	t.Parallel()
	const web = `<service name="web" domain="d"><ip address="192.0.2.1"/><apache name="a"/></service>`
	r := newRig(t, 1, web)
	r.configure(2, strings.Replace(web, "192.0.2.1", "192.0.2.2", 1), 1)
	r.wait(2 * time.Second)
	r.want("1: stop a", "1: stop 192.0.2.1", "1: start 192.0.2.2", "1: start a")
	r.wantLog(1, "Restarting apache:a: the addresses of service:web have changed")
	r.wantState(1, "web started on 1")
}

func TestConfig_OldResourceStopsAtTheSecondTry(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, webWithScripts)
	r.fails["1: stop b"], r.slow["1: stop b"] = true, true
	r.configure(2, webWithC, 1)
	r.still = true
	r.end("1: stop b")
	clear(r.fails)
	r.resume()
	r.wait(2 * time.Second)
	r.want("1: stop b", "1: stop b", "1: stop a", "1: stop web", "1: start web", "1: start a", "1: start c")
}

// The next process must not adopt a service whose resources are being changed.
func TestConfig_Saved(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, webWithScripts)
	r.slow["1: stop b"] = true
	r.configure(2, webWithC, 1)
	r.wantKept(1, "service:web?")
	r.end("1: stop b")
	r.wantKept(1, "service:web")

	r.configure(3, webWithC+`<service name="db"/>`, 1)
	r.wait(2 * time.Second)
	r.slow["1: status a"] = true
	r.send(1, Check{Service: "service:web"})
	r.wantKept(1, "service:db", "service:web")
	r.ask(1, "stop", "db", 0)
	r.wantKept(1, "service:web")
}

// A busy service holds up no other one, and skips the configurations that it has missed.
func TestConfig_ServiceByService(t *testing.T) {
	t.Parallel()
	db := func(script string) string {
		return `<service name="db" domain="d"><script name="` + script + `" file="/` + script + `"/></service>`
	}
	r := newRig(t, 1, webWithScripts+db("x"))
	r.slow["1: start x"] = true
	r.ask(1, "restart", "db", 0)
	r.did = nil
	r.configure(2, webWithC+db("y")+`<service name="new"/>`, 1)
	r.want("1: stop new", "1: stop b", "1: start c", "1: start new")
	r.configure(3, webWithC+db("z")+`<service name="new"/>`, 1)
	r.want()
	r.end("1: start x")
	r.want("1: stop x", "1: start z")
}

// Only a service whose resources differ holds up the end of a change.
func TestConfig_Changeover(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, webWithScripts)
	want := func(version int, services string) {
		t.Helper()
		if v, got := r.proc(1).ConfigProgress(); v != version || strings.Join(got, " ") != services {
			t.Errorf("version %d and %q, want %d and %q", v, got, version, services)
		}
	}
	r.slow["1: start b"] = true
	r.ask(1, "restart", "web", 0)
	r.configure(2, webWithScripts, 1)
	want(2, "")
	r.slow["1: start c"] = true
	r.configure(3, webWithC, 1)
	want(3, "service:web")
	r.end("1: start b")
	want(3, "service:web")
	r.end("1: start c")
	want(3, "")
	r.ask(1, "freeze", "web", 0)
	r.configure(4, webWithScripts, 1)
	want(4, "")
}

func TestConfig_Frozen(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		conf string
		want []string
	}{
		{webWithC, []string{"1: stop b", "1: start c"}},
		{`<service name="web" domain="d" nfslock="1"/>`,
			[]string{"1: stop b", "1: stop a", "1: stop web", "1: start web"}},
	} {
		r := newRig(t, 1, webWithScripts)
		r.ask(1, "freeze", "web", 0)
		r.configure(2, tc.conf, 1)
		r.wait(2 * time.Second)
		r.say(1, func(s state.Stamp) []byte { // sent just before the freeze
			return state.ReportMsg{Kind: state.ReportChanged, Service: "service:web",
				Epoch: r.proc(1).services.get("service:web").Epoch()}.Encode(s)
		})
		r.want()
		r.wantLog(1, "service:web is frozen: it gets the new configuration when it is unfrozen")
		r.ask(1, "unfreeze", "web", 0)
		r.want(tc.want...)
	}
}

// A resource that goes to another service starts there when it has stopped in the first.
func TestConfig_ResourceMoves(t *testing.T) {
	t.Parallel()
	const a, b = `<script name="a" file="/a"/>`, `<script name="b" file="/b"/>`
	for _, tc := range []struct {
		name, conf string
		want       []string
	}{
		{"to a new service",
			`<service name="web" domain="d">` + a + `</service><service name="new">` + b + `</service>`,
			[]string{"1: stop b", "1: start new", "1: start b"}},
		{"the service is replaced", `<service name="new">` + a + b + `<action name="stop"/></service>`,
			[]string{"1: stop b", "1: start new", "1: stop a", "1: stop web", "1: start a", "1: start b"}},
	} {
		r := newRig(t, 1, webWithScripts)
		r.slow["1: stop b"] = true
		r.configure(2, tc.conf, 1)
		r.wait(2 * time.Second)
		r.wantLog(1, "Service service:new is waiting for service:web to stop script:")
		if r.calls["1: start b"].Service == "service:new" {
			t.Errorf("%s: it starts before it has stopped", tc.name)
		}
		r.end("1: stop b")
		r.want(tc.want...)
	}
}

func TestConfig_TwoOfOneVersion(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, webWithScripts)
	r.configure(2, webWithScripts+`<service name="db" domain="none" autostart="0"/>`, 2)
	r.wantLog(1, "Domain 'none' specified")
	r.did = nil
	r.configure(2, webWithC, 1)
	r.wait(2 * time.Second)
	r.want()
	r.wantLog(1, "1: ignoring configuration version 2")
}

func TestConfig_VersionZero(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 1, web)
	r.conf = r.confText(0, web)
	r.boot(1)
	r.wantState(1, "web started on 1")
}

func TestConfig_BackDuringItsStop(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, web)
	r.slow["1: stop web"] = true
	r.configure(2, "", 1)
	r.configure(3, web, 1)
	r.end("1: stop web")
	r.wait(2 * time.Second)
	r.wantState(1, "web started on 1")
}

// A service that is added again counts its tasks from the beginning. No node may take one of them for a task that it
// has done.
func TestConfig_RemovedAndAddedAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.fail(1)
	r.fence(1)
	r.wait(2 * time.Second)
	r.boot(1)
	r.wait(2 * time.Second)
	r.wantState(2, "web started on 2")
	r.configure(2, "", 1, 2, 3) // the stop on node 2 is the third task
	r.wait(2 * time.Second)
	r.wantState(2)
	r.configure(3, web, 1, 2, 3)
	r.wait(2 * time.Second)
	r.wantState(2, "web started on 1")
	r.ask(1, "relocate", "web", 2) // and so is the start there
	r.wait(2 * time.Second)
	r.wantState(2, "web started on 2")
}

func TestConfig_Guests(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, "")
	r.configure(2, guest, 1)
	r.wait(2 * time.Second)
	r.want("1: start guest") // without a stop before it

	// While maintenance mode is on, the state does not ask for the stop of a removed guest.
	r.send(1, Client{ID: 1, Request: state.BeginMaintenance{Until: r.now.Unix() + 60}})
	r.configure(3, "", 1)
	r.wantKept(1)
	r.want()
}

// words takes pairs of a condition and a word, and returns the words whose conditions hold.
func words(pairs ...any) string {
	var out []string
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i].(bool) {
			out = append(out, pairs[i+1].(string))
		}
	}
	return strings.Join(out, ", ")
}

func TestConfig_InUse(t *testing.T) {
	t.Parallel()
	if New(Options{}).Config() != nil {
		t.Error("a new process has a configuration")
	}
	r := newRig(t, 2, webWithScripts)
	next := parse(t, r.confText(2, webWithC))
	r.send(2, next)
	if p := r.proc(2); p.Config() != next.Config || !treeHas(p.services.get("service:web").Tree(), "script:c") {
		t.Error("a node that runs nothing keeps the old configuration")
	}
}

func TestConfig_NothingIsSentAfterLeaving(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, web)
	r.still = true
	r.configure(2, web, 1)
	r.send(1, Shutdown{Keep: true})
	r.deliver()
	if len(r.queue) > 0 {
		t.Error("it sends")
	}
}

func TestConfig_InstancesOfOtherNodesAreNotTouched(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, "")
	r.configure(2, `<service name="far" copies="all" domain="only1"/>`, 1, 2)
	r.want("1: stop far", "1: start far")
}

func TestConfig_WhileAnUnknownServiceStops(t *testing.T) {
	t.Parallel()
	r, p, l, _ := owner(t, web)
	r.configure(2, web, 2)
	delete(p.st.Records, l.Name())
	r.still, r.slow["1: stop web"] = true, true
	r.configure(2, web, 1)
	r.want("1: stop web")
}

func TestConfig_GuestIsRemovedWhileItMigrates(t *testing.T) {
	t.Parallel()
	r := withGuest(t)
	r.slow["1: migrate guest"] = true
	r.request(1, state.Migrate{Service: "vm:guest", Node: 2})
	r.configure(2, "", 1, 2, 3)
	r.wantKept(1, "vm:guest")
	r.end("1: migrate guest")
	r.wantKept(1)
}

func TestConfig_SavedBeforeTheNextCheck(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, webWithScripts)
	r.slow["1: status a"] = true
	r.configure(2, webWithC, 1)
	r.wantKept(1, "service:web")
}

func TestConfig_StartsWhatWasLeftOut(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, webWithPart(critical))
	r.failing("1: start a")
	r.ask(1, "restart", "web", 0)
	clear(r.fails)
	r.did = nil
	r.configure(2, webWithPart(critical), 1)
	r.want("1: start a")
}

// A synchronous instance follows its primary again, and a check tells whether its new settings are in force.
func TestConfig_SynchronousInstance(t *testing.T) {
	t.Parallel()
	b := newBench(t, 2, 1)
	b.l.followedAt = b.now
	b.l.BeginCheck(time.Time{})
	b.jobs.begin(b.l, resource.CondStart, forUpdate, record.NoTask, "")
	if !b.l.followedAt.IsZero() || !b.l.CheckRequested() {
		t.Errorf("it has followed at %v; it is checked: %t", b.l.followedAt, b.l.CheckRequested())
	}
}

// A service holds its new resources only as long as it may still start them.
func TestConfig_ChangeIsGivenUp(t *testing.T) {
	t.Parallel()
	for name, giveUp := range map[string]func(r *rig){
		"a failed stop":      func(r *rig) { r.failing("1: stop b"); r.end("1: stop b") },
		"the loss of quorum": func(r *rig) { r.loseQuorum(1) },
	} {
		r, _, l, _ := owner(t, webWithScripts)
		r.slow["1: stop b"] = true
		r.configure(2, webWithC, 1)
		before := l.holds("script:c")
		giveUp(r)
		if after := l.holds("script:c"); !before || after {
			t.Errorf("it holds the resource before %s: %t, and after it: %t", name, before, after)
		}
	}
}

// A resource moves from web to db and on to app, while web is frozen. No two run it at the same time.
func TestConfig_ResourceMovesTwice(t *testing.T) {
	t.Parallel()
	bIn := func(holder string) (services string) {
		for _, name := range []string{"web", "db", "app"} {
			services += `<service name="` + name + `" domain="d">`
			if name == holder {
				services += `<script name="b" file="/b"/>`
			}
			services += `</service>`
		}
		return services
	}
	r := newRig(t, 1, bIn("web"))
	r.ask(1, "freeze", "web", 0)
	r.configure(2, bIn("db"), 1)
	r.wait(2 * time.Second)
	r.configure(3, bIn("app"), 1)
	r.wait(2 * time.Second)
	r.want()
	r.ask(1, "unfreeze", "web", 0)
	r.wait(2 * time.Second)
	r.want("1: stop b", "1: start b", "1: stop b", "1: start b")
	if last := r.calls["1: start b"].Service; last != "service:app" {
		t.Errorf("%s has started it last", last)
	}
}

// The services db and web both have the script b in their old trees. Which one must stop it before another starts it?
func TestConfig_FormerHolder(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, running, was, want string
		stays, shared            bool
	}{
		{name: "the one that runs", running: "web", want: "web"},
		{name: "the last holder has stopped", running: "web", was: "db", want: "web"},
		{name: "db still waits for web", running: "db web", was: "web", want: "web"},
		{name: "web still waits for db", running: "db web", was: "db", want: "db"},
		{name: "it has come back", running: "web", was: "web", stays: true},
		{name: "it is shared", running: "web", shared: true},
	} {
		_, p, l, _ := owner(t, webWithScripts)
		b, all := l.Tree().Children[1], map[string]*localService{"web": l, "db": p.services.get("service:db")}
		for name, x := range all {
			x.setTree(l.Tree())
			x.setPossiblyRunning(strings.Contains(tc.running, name))
		}
		if tc.was != "" {
			p.services.formerHolders = map[string][]*localService{b.ID(): {all[tc.was]}}
		}
		if tc.shared {
			b.Resource.Refs = 2
		}
		if !tc.stays {
			clear(p.conf.tree)
		}
		p.services.noteFormerHolders()
		if p.services.formerHolder(b) != all[tc.want] {
			t.Errorf("%s: the holder is not %q", tc.name, tc.want)
		}
	}
}

// A service that has stopped loses its turn. Otherwise it would be first in line when it gets the resource back.
func TestConfig_FormerHoldersAreForgotten(t *testing.T) {
	t.Parallel()
	_, p, l, _ := owner(t, webWithScripts)
	clear(p.conf.tree)
	p.services.noteFormerHolders()
	p.services.noteFormerHolders()
	if all := p.services.formerHolders[l.Tree().Children[1].ID()]; len(all) != 1 {
		t.Errorf("one service is listed %d times", len(all))
	}
	l.setPossiblyRunning(false)
	p.services.noteFormerHolders()
	if left := p.services.formerHolders; len(left) > 0 {
		t.Errorf("a stopped service still holds %v", left)
	}
}

func TestConfig_OnlyTheStartOfAnotherServiceWaits(t *testing.T) {
	t.Parallel()
	_, p, l, _ := owner(t, webWithScripts)
	clear(p.conf.tree)
	p.services.noteFormerHolders()
	for _, x := range []*localService{l, p.services.get("service:db")} {
		for _, action := range []string{"start", "stop"} {
			step := &resource.Step{Call: resource.Call{Node: l.Tree().Children[0], Action: action}}
			waits := p.jobs.awaitsFormerHolder(&run{job: &job{service: x}, step: step})
			if waits != (x != l && action == "start") {
				t.Errorf("the %s in %s waits: %t", action, x.Name(), waits)
			}
		}
	}
}

// The epochs of a service that is added again begin anew, and its tasks must not inherit limits that have run out.
func TestConfig_RemovalEndsOldWaits(t *testing.T) {
	t.Parallel()
	r, _, l, _ := owner(t, web)
	l.notified.epoch, l.catchUp.epoch = 1, 1
	r.configure(2, "", 1, 2, 3)
	if l.notified.epoch != 0 || l.catchUp.epoch != 0 {
		t.Errorf("it remembers the waits of the epochs %d and %d", l.notified.epoch, l.catchUp.epoch)
	}
}

// The configuration has another file for a script of web, which still has its old tree.
func TestConfig_Progress(t *testing.T) {
	t.Parallel()
	const waits, done, unknown = "1 [service:web]", "1 []", "0 []"
	for _, tc := range []struct {
		name, want string
		change     func(c *Core, l *localService, r *state.Record)
	}{
		{"it runs", waits, func(*Core, *localService, *state.Record) {}},
		{"it is removed", waits, func(c *Core, _ *localService, _ *state.Record) { clear(c.conf.tree) }},
		{"it had no tree", waits, func(_ *Core, l *localService, _ *state.Record) { l.setTree(nil) }},
		{"and gets none", done, func(c *Core, l *localService, _ *state.Record) {
			l.setTree(nil)
			clear(c.conf.tree)
		}},
		{"it may have to fail back", waits, func(c *Core, l *localService, r *state.Record) {
			c.conf.tree[l.Name()] = l.Tree()
			r.ReconsiderFailback()
		}},
		{"its failback is being validated", waits, func(c *Core, l *localService, _ *state.Record) {
			c.conf.tree[l.Name()] = l.Tree()
			c.validator.held = []*heldRequest{newHeldRequest(0, state.Failback{Service: l.Name(), Node: 2})}
		}},
		{"only a type differs", waits, func(c *Core, l *localService, _ *state.Record) {
			other := parse(t, emptyRig(t, 1, guest).conf).Set.Tree[0]
			other.Resource.Attrs, other.Children, c.conf.tree[l.Name()] =
				l.Tree().Resource.Attrs, l.Tree().Children, other
		}},
		{"it is being initialized", waits, func(_ *Core, l *localService, _ *state.Record) {
			l.job = &job{purpose: forInit}
			l.setPossiblyRunning(false)
		}},
		{"it does not run", done, func(_ *Core, l *localService, _ *state.Record) { l.setPossiblyRunning(false) }},
		{"it has another owner", done, func(_ *Core, _ *localService, r *state.Record) { r.Owner = 2 }},
		{"it has failed", done, func(_ *Core, _ *localService, r *state.Record) { r.State = api.ServiceFailed }},
		{"the node joins", unknown, func(c *Core, _ *localService, _ *state.Record) { c.join.phase = phaseInit }},
		{"it is not known", unknown, func(c *Core, _ *localService, _ *state.Record) { c.me().Instance++ }},
	} {
		r, p, l, w := owner(t, webWithScripts)
		p.conf.tree[l.Name()] = parse(t, strings.Replace(r.conf, `"/b"`, `"/c"`, 1)).Set.Tree[0]
		tc.change(p.Core, l, w)
		if got := fmt.Sprint(p.ConfigProgress()); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}

func TestConfig_TakenAfterAStop(t *testing.T) {
	t.Parallel()
	r, _, l, _ := owner(t, webWithScripts)
	r.slow["1: stop b"] = true
	r.ask(1, "disable", "web", 0)
	r.configure(2, webWithC, 1)
	r.end("1: stop b")
	if !treeHas(l.Tree(), "script:c") {
		t.Error("it keeps its old tree")
	}
}

// A stop of a new service must not hit the resource that it is to get from another one.
func TestConfig_NewHolderCountsAsStopped(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, webWithC)
	r.configure(2, web+`<service name="db" autostart="0"><script name="c" file="/c"/></service>`, 1)
	if !r.proc(1).services.get("service:db").stoppedForSure() || r.count("1: stop db") > 0 {
		t.Errorf("it is not known to be stopped, or was stopped: %q", r.did)
	}
}

// No other service has to wait for a resource that an update has never started.
func TestConfig_FailedUpdateHoldsNothingNew(t *testing.T) {
	t.Parallel()
	r, _, l, _ := owner(t, webWithScripts)
	r.slow["1: stop b"], r.fails["1: stop b"] = true, true
	r.configure(2, webWithC, 1, 2, 3)
	r.still = true
	r.end("1: stop b")
	if !l.holds("script:b") || l.holds("script:c") {
		t.Errorf("it holds the old script: %t; the new one: %t", l.holds("script:b"), l.holds("script:c"))
	}
}
