package rgm

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/restree"
)

// webWithC is webWithScripts with the script c in the place of b.
const webWithC = `<service name="web" domain="d"><script name="a" file="/a"/><script name="c" file="/c"/></service>`

// configure gives some nodes a new configuration.
func (r *rig) configure(version int, services string, ids ...cluster.NodeID) {
	r.t.Helper()
	for _, id := range ids {
		r.tell(id, parse(r.t, r.confText(version, services)))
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
			[]string{"1: stop b", "1: start c", "1: stop c", "1: stop a", "1: stop web", "1: start web", "1: start a", "1: start c",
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
	r.ask(1, Freeze, "web", 0) // so no check follows the change
	r.slow["1: stop b"] = true
	r.configure(2, webWithC, 1)
	r.wantKept(1, "service:web?")
	r.end("1: stop b")
	r.wantKept(1, "service:web")
	r.ask(1, Unfreeze, "web", 0)

	r.configure(3, webWithC+`<service name="db"/>`, 1)
	r.wait(2 * time.Second)
	r.slow["1: status a"] = true
	r.tell(1, Check{Service: "service:web"})
	r.wantKept(1, "service:db", "service:web")
	r.ask(1, UserStop, "db", 0)
	r.wantKept(1, "service:web")
}

func TestConfig_WaitsForJobs(t *testing.T) {
	t.Parallel()
	const db = `<service name="db" domain="d"/>`
	r := newRig(t, 1, webWithScripts+db)
	r.slow["1: stop db"], r.slow["1: status a"] = true, true
	r.ask(1, UserStop, "db", 0)
	r.configure(2, webWithC+db, 1)
	r.tell(1, Check{Service: "service:web"})
	r.want("1: stop db") // and no new job begins

	for _, started := range []bool{true, false} {
		p, l := r.proc(1), &local{takeover: &takeover{}, started: started}
		if p.resultPending(l) != started {
			t.Errorf("it waits for a takeover that has started (%v): %v", started, !started)
		}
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
	r.wantLog(1, "1: configuration 2 is not taken")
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

func TestConfig_Guests(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, "")
	r.configure(2, guest, 1)
	r.wait(2 * time.Second)
	r.want("1: start guest") // without a stop before it

	// While rgmanager is disarmed, the state does not ask for the stop of a removed guest.
	r.tell(1, Client{ID: 1, Request: Request{Kind: Disarm, Until: r.now.Unix() + 60}})
	r.configure(3, "", 1)
	r.wantKept(1)
	r.want()
}

// What may be running is stopped with the tree that has started it.
func TestConfig_NewTree(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		change func(c *Core, l *local, r *record)
		want   string
	}{
		{"it is started", func(*Core, *local, *record) {}, "update"},
		{"the service itself has changed", func(_ *Core, l *local, _ *record) { l.node.Resource.NeedStop = true }, "restart"},
		{"it does not run here", func(_ *Core, l *local, _ *record) { l.mayRun = false }, "new tree"},
		{"it has failed", func(_ *Core, _ *local, r *record) { r.State = Failed }, ""},
		{"the state does not have it", func(c *Core, _ *local, r *record) { c.st.drop(r) }, ""},
		{"it has no old tree", func(_ *Core, l *local, _ *record) { l.node = nil }, ""},
	} {
		_, p, l, w := owner(t, web)
		tc.change(p.Core, l, w)
		fresh := &restree.Node{}
		p.replaceTree(l, fresh)
		if got := words(l.update == fresh, "update", l.report == cmdChanged, "restart", l.node == fresh, "new tree"); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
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

// A node has the new configuration only when each service has it, or is about to be stopped.
func TestConfig_EndOfTheChange(t *testing.T) {
	t.Parallel()
	only := func(why purpose) func(*Core, *local, *record) {
		return func(_ *Core, l *local, _ *record) { l.update, l.job = nil, &job{why: why} }
	}
	for _, tc := range []struct {
		name   string
		change func(c *Core, l *local, r *record)
		want   string
	}{
		{"the service has yet to change", func(*Core, *local, *record) {}, "waits"},
		{"it is changing", only(forUpdate), "waits"},
		{"a new one is being stopped", only(forInit), "waits"},
		{"another job runs", only(forTask), ""},
		{"it is being stopped", func(_ *Core, l *local, r *record) { r.Task, l.job = taskStop, &job{} }, "waits"},
		{"it is to be stopped", func(_ *Core, _ *local, r *record) { r.Task = taskStop }, ""},
		{"it has failed", func(_ *Core, _ *local, r *record) { r.State = Failed }, ""},
		{"the state does not have it", func(c *Core, _ *local, r *record) { c.st.drop(r) }, ""},
		{"it has moved", func(_ *Core, l *local, r *record) { r.Owner, l.mayRun = 2, false }, "new tree"},
		{"it has moved, and has not changed",
			func(_ *Core, l *local, r *record) { r.Owner, l.mayRun, l.update = 2, false, nil }, ""},
	} {
		_, p, l, w := owner(t, web)
		old := l.node
		p.conf.updating, l.update = true, &restree.Node{}
		tc.change(p.Core, l, w)
		p.finishUpdate()
		if got := words(p.conf.updating, "waits", l.node != old, "new tree"); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}
