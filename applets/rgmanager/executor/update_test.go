package executor

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
)

func TestUpdate_StatesDiffer(t *testing.T) {
	t.Parallel()
	r, p, _, _ := owner(t, web)
	r.proc(3).st.Locked = true
	r.wait(compareAfter + time.Second)
	if p.StateRepairs() != 1 || r.proc(3).st.Locked {
		t.Errorf("%d differences; node 3 keeps its own state: %v", p.StateRepairs(), r.proc(3).st.Locked)
	}
	r.wantLog(1, "1: The service state on n3 differs")
}

// States are compared soon after each change, and seldom at rest.
func TestUpdate_StatesDifferLater(t *testing.T) {
	t.Parallel()
	r, p, _, _ := owner(t, web)
	r.wait(time.Minute)
	r.proc(3).st.Locked = true
	r.wait(time.Minute)
	if p.StateRepairs() != 0 {
		t.Error("the states are compared although nothing has changed")
	}
	r.wait(compareEvery)
	if p.StateRepairs() != 1 {
		t.Errorf("%d differences were found at rest", p.StateRepairs())
	}
	r.ask(1, "freeze", "web", 0)
	r.proc(3).st.Locked = true
	r.wait(compareAfter + time.Second)
	if p.StateRepairs() != 2 {
		t.Errorf("%d differences were found after a change", p.StateRepairs())
	}
}

// Without a common version, a process still checks what is started here.
func TestUpdate_Watch(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(c *Core, l *localService){
		"":                  func(*Core, *localService) {},
		"no check is due":   func(c *Core, l *localService) { l.setCheckDue(c.now.Add(1)) },
		"it is not started": func(_ *Core, l *localService) { l.Degrade() },
		"a job runs":        func(_ *Core, l *localService) { l.job = &job{} },
		"it has no tree":    func(_ *Core, l *localService) { l.setTree(nil) },
	} {
		_, p, l, _ := owner(t, webWithScripts)
		l.Tree().Children[0].Recheck()
		p.group.agreed.Outside, p.agenda.touched = true, []*localService{l}
		l.setCheckDue(p.now)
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
