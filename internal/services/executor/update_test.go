package executor

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
)

func TestUpdate_StatesDiffer(t *testing.T) {
	t.Parallel()
	r, p, _, _ := owner(t, web)
	r.proc(3).st.Locked = true
	r.wait(CompareEvery + time.Second)
	if p.StateRepairs() != 1 || r.proc(3).st.Locked {
		t.Errorf("%d differences; node 3 keeps its own state: %v", p.StateRepairs(), r.proc(3).st.Locked)
	}
	r.wantLog(1, "1: The services as rgmanager of n3 knows them differ")
}

// Without a common version, a process still checks what is started here.
func TestUpdate_Watch(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(c *Core, l *localService){
		"":                  func(*Core, *localService) {},
		"no check is due":   func(c *Core, l *localService) { l.checkDueAt = c.now.Add(1) },
		"it is not started": func(_ *Core, l *localService) { l.started = false },
		"a job runs":        func(_ *Core, l *localService) { l.job = &job{} },
		"it has no tree":    func(_ *Core, l *localService) { l.tree = nil },
	} {
		_, p, l, _ := owner(t, webWithScripts)
		l.tree.Children[0].Recheck()
		l.checkDueAt, p.group.agreed.Outside, p.agenda.touched = p.now, true, []*localService{l}
		change(p.Core, l)
		p.worker.monitorWithoutCluster()
		if (len(p.jobs.running) > 0) != (name == "") || slices.Contains(p.agenda.touched, l) {
			t.Errorf("%q: %d checks run; left to do: %v", name, len(p.jobs.running), p.agenda.touched)
		}
	}
}

// The nodes are updated one by one to state.TestVersion, and then one goes back. That version halves the first delay
// after a failed start, and counts the failures in a new field.
func TestUpdate_Rolling(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, `<service name="web" domain="only1"/>`)
	r.fails["1: start web"] = true
	install := func(id cluster.NodeID, newest uint8) {
		r.ask(1, "disable", "web", 0) // so that only want begins an attempt
		r.fail(id)
		r.fence(id)
		r.opt.Newest = newest
		r.boot(id)
	}
	want := func(when string, version uint8, delay time.Duration) {
		t.Helper()
		r.ask(1, "enable", "web", 0)
		for _, p := range r.procs {
			got := time.Unix(p.st.Records["service:web"].RetryAt, 0).Sub(r.now)
			if p.st.Version != version || got != delay || p.st.Checksum() != r.proc(1).st.Checksum() {
				t.Errorf("%s: node %d has version %d and waits %v, want %d and %v, and the checksum of node 1",
					when, p.self.Node, p.st.Version, got, version, delay)
			}
		}
	}
	const firstPause = 10 * time.Second
	install(1, state.TestVersion)
	install(2, state.TestVersion)
	want("beside an older node", state.Version, firstPause)
	install(3, state.TestVersion)
	want("with all updated", state.TestVersion, firstPause/2)
	install(2, state.TestVersion)
	want("after the new field came in a snapshot", state.TestVersion, firstPause)
	install(3, state.Version)
	want("with one node back", state.Version, firstPause)
	install(3, state.TestVersion)
	want("after all have forgotten the new field", state.TestVersion, firstPause/2)
}

// besideAnOldNode returns a cluster of three in which node 3 has release 0.1.0.
func besideAnOldNode(t *testing.T, services string) *rig {
	t.Helper()
	r := emptyRig(t, 3, services)
	r.opt.Newest = state.RolesVersion - 1
	r.boot(3)
	r.opt.Newest = state.Version
	r.boot(1, 2)
	r.did, r.log = nil, nil
	return r
}

// The old protocol has only lenient requests, so the node that gets a request applies the safeguards.
func TestUpdate_SafeguardsBesideAnOldNode(t *testing.T) {
	t.Parallel()
	r := besideAnOldNode(t, web)
	r.ask(1, "relocate", "web", 1)
	r.request(1, state.Standby{Node: 3})
	r.did = nil
	r.request(2, state.Relocate{Service: "service:web", Node: 3})
	r.want()

	r.fails["1: stop web"] = true
	r.ask(2, "disable", "web", 0)
	r.ask(2, "disable", "web", 0)
	r.request(2, state.Enable{Service: "service:web", Node: 2})
	r.want("1: stop web", "1: stop web")
	r.cutPower(1)
	r.ask(2, "enable", "web", 2)
	r.wantState(3, "web started on 2")
}

func TestUpdate_CopiesWaitForAllNodes(t *testing.T) {
	t.Parallel()
	r := besideAnOldNode(t, web)
	r.configure(2, webWithScripts, 1)
	r.configure(3, webWithScripts+twoAgents, 1)
	r.wait(time.Second)
	r.wantLog(1, "configuration 3 is not taken yet")
	if got := r.proc(1).st.Policy.Version; got != 2 {
		t.Errorf("the cluster has configuration %d", got)
	}
}

// An old node would run a service with copies only once.
func TestUpdate_CopiesKeepOldNodesOut(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, twoAgents)
	fromFile, fromState := r.newProc(1).Core, New(Options{})
	fromState.st = r.proc(1).st
	for name, c := range map[string]*Core{"its cluster.conf": fromFile, "the state": fromState} {
		if oldest, _ := (replicaAdapter{c}).Versions(); oldest != state.RolesVersion {
			t.Errorf("with copies in %s it offers version %d", name, oldest)
		}
	}
}

func TestUpdate_RepairBesideAnOldNode(t *testing.T) {
	t.Parallel()
	r := besideAnOldNode(t, chain("", "", critical))
	r.once("exporter")
	r.want("1: status exporter", "1: stop exporter", "1: start exporter")

	r = besideAnOldNode(t, chain("", "", nonCritical))
	for _, want := range []string{"", "partial"} {
		r.wait(2 * time.Second)
		if got := words(r.shownAs("web").Flags == api.FlagPartial, "partial"); got != want {
			t.Errorf("it is %q, want %q", got, want)
		}
		r.failing("1: status exporter")
	}
}
