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

// The nodes are updated one by one, and then one goes back. Only the newer version notes how long a stop has taken.
func TestUpdate_Rolling(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 3, web)
	r.opt.Newest = state.Oldest
	r.boot(1, 2, 3)
	install := func(id cluster.NodeID, newest uint8) {
		r.fail(id)
		r.fence(id)
		r.opt.Newest = newest
		r.boot(id)
	}
	stop := func() {
		r.ask(1, "enable", "web", 0)
		r.ask(1, "disable", "web", 0)
	}
	want := func(when string, version uint8, stopSeconds uint32) {
		t.Helper()
		for _, p := range r.procs {
			got := p.st.Records["service:web"].StopSeconds
			if p.st.Version != version || got != stopSeconds || p.st.Checksum() != r.proc(1).st.Checksum() {
				t.Errorf("%s: node %d has version %d and a stop of %d s, want %d, %d s and the checksum of node 1",
					when, p.self.Node, p.st.Version, got, version, stopSeconds)
			}
		}
	}
	install(1, state.Version)
	install(2, state.Version)
	stop()
	want("beside an older node", state.Oldest, 0)
	install(3, state.Version)
	stop()
	want("with all updated", state.Version, 1)
	install(2, state.Version)
	want("after the new field came in a snapshot", state.Version, 1)
	install(3, state.Oldest)
	want("with one node back", state.Oldest, 0)
	install(3, state.Version)
	want("after all have forgotten the new field", state.Version, 0)
}
