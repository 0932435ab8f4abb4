package executor

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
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
	r.tell(1, Check{Service: "service:web"})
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
		if v, got := r.proc(1).Changeover(); v != version || strings.Join(got, " ") != services {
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
				Epoch: r.proc(1).local("service:web").epoch}.Encode(s)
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
		{"the service is renamed", `<service name="new">` + a + b + `</service>`,
			[]string{"1: stop b", "1: start new", "1: stop a", "1: stop web", "1: start a", "1: start b"}},
	} {
		r := newRig(t, 1, webWithScripts)
		r.slow["1: stop b"] = true
		r.configure(2, tc.conf, 1)
		r.wait(2 * time.Second)
		r.wantLog(1, "Service service:new waits until service:web has stopped script:")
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

	// While rgmanager is disarmed, the state does not ask for the stop of a removed guest.
	r.tell(1, Client{ID: 1, Request: state.Disarm{Until: r.now.Unix() + 60}})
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
