package executor

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestRelease_WithoutQuorum(t *testing.T) {
	t.Parallel()
	for _, leaver := range []cluster.NodeID{1, 2} { // the owner, and the successor
		r := withSuccessor(t, 4)
		r.fail(3, 4)
		r.send(leaver, Shutdown{})
		r.quit(leaver, cluster.Left)
		r.boot(3, 4)
		r.sendAll(NodeSafe{Node: leaver, Ring: r.ring.Seq, Left: true})
		if w := r.proc(3).st.Records["service:web"]; w.State != api.ServiceStarted || w.Owner == leaver ||
			w.Successor == leaver {
			t.Errorf("node %d has left: %s", leaver, w.Summary())
		}
	}
}

// A process that has never joined knows nothing of its node. Only a stop can tell.
func TestRelease_BeforeTheFirstJoin(t *testing.T) {
	t.Parallel()
	for fails, want := range map[bool]string{false: "web stopped", true: "web started on 1"} {
		r := newRig(t, 5, web)
		r.fail(1, 3, 4, 5)
		r.boot(1)
		r.fails["1: stop web"] = fails
		r.send(1, Shutdown{})
		r.want("1: stop web", "1: leave")
		r.wantState(2, want)
	}
}

func TestRelease_NotForWhatRuns(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.ask(3, "freeze", "web", 0)
	r.send(1, Shutdown{})
	r.want("1: leave")
	r.say(3, state.ReleaseMsg{"service:web", "service:gone"}.Encode)
	r.wantState(2, "web started on 1")
}

// cleanedByHand returns a cluster in which node 1 could not stop web, and a person has disabled it.
func cleanedByHand(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, 3, web)
	r.fails["1: stop web"] = true
	r.ask(3, "disable", "web", 0)
	r.ask(3, "disable", "web", 0)
	r.want("1: stop web", "1: stop web")
	r.cutPower(1) // for the rig, that is the same as a person who cleans up
	return r
}

func TestFailedStop_IsTriedAgain(t *testing.T) {
	t.Parallel()
	r := cleanedByHand(t)
	clear(r.fails)
	r.ask(3, "enable", "web", 3)
	r.want("1: stop web", "3: start web")
	r.watch()
	r.logOff(3)
	r.want("1: start web")
}

func TestFailedStop_SuccessorResignsAnyway(t *testing.T) {
	t.Parallel()
	r := cleanedByHand(t)
	r.ask(3, "enable", "web", 3)
	r.watch()
	r.wait(time.Second)
	r.wantState(3, "web started on 3, successor 1")
	r.ask(3, "relocate", "web", 2)
	r.want("1: stop web", "3: start web", "3: stop web", "2: start web")
	r.wantLog(1, "1: Service service:web still cannot be stopped here: it is broken")
}

func TestFailedStop_QuorumIsLost(t *testing.T) {
	t.Parallel()
	r := cleanedByHand(t)
	clear(r.fails)
	r.fail(2, 3)
	r.want("1: stop web")

	r = cleanedByHand(t)
	r.fail(2, 3)
	r.want("1: stop web", "1: reboot")
}

// Without that stop, the node would reboot for a service that a person has cleaned up.
func TestFailedStop_IsTriedBeforeAJoin(t *testing.T) {
	t.Parallel()
	r := cleanedByHand(t)
	r.ask(3, "enable", "web", 3)
	r.want("1: stop web", "3: start web")
	clear(r.fails)
	r.proc(1).join.phase = phaseWait
	r.send(1, Tick{})
	r.want("1: stop web")
}

// Node 1 is about to leave. The state says that it owns a guest and web, and it has started neither.
func TestRelease_OnlyWhatIsSurelyStopped(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, want string
		change     func(c *Core, vm *localService)
	}{
		{"the guest may have come unnoticed", "stops", func(*Core, *localService) {}},
		{"it was stopped", "sends, leaves", func(_ *Core, vm *localService) { vm.EndStop(true, true) }},
		{"it has a job", "", func(_ *Core, vm *localService) { vm.job = &job{} }},
		{"it is elsewhere", "sends, leaves", func(c *Core, vm *localService) { c.st.Records[vm.Name()].Owner = 2 }},
		{"it has no tree", "sends, leaves", func(_ *Core, vm *localService) { vm.setTree(nil) }},
		{"neither is known here", "leaves", func(c *Core, _ *localService) { clear(c.services.locals) }},
		{"the cluster does not answer", "sends, leaves", func(c *Core, _ *localService) { c.leaver.alone = true }},
		{"nor does the job end", "sends, leaves", func(c *Core, vm *localService) {
			c.leaver.alone, vm.job = true, &job{}
		}},
		{"the services are kept", "leaves", func(c *Core, _ *localService) { c.shutdown.keepServices = true }},
		{"without the engine", "leaves", func(c *Core, _ *localService) { c.engine.lost = true }},
		{"without a configuration", "leaves", func(c *Core, _ *localService) { c.conf.current = nil }},
		{"between two rings", "leaves", func(c *Core, _ *localService) { c.engine.view.Transitional = true }},
	} {
		p := newRig(t, 1, guest+web).proc(1)
		for _, l := range p.services.all() {
			l.setPossiblyRunning(false)
		}
		tc.change(p.Core, p.services.get("vm:guest"))
		leaves := p.leaver.sendRelease()
		sends := slices.ContainsFunc(p.out, func(a Action) bool { _, is := a.(Send); return is })
		if got := words(len(p.jobs.running) > 0, "stops", sends, "sends", leaves, "leaves"); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

// Without its resources, this node cannot know that a service is stopped.
func TestRelease_NotWithoutATree(t *testing.T) {
	t.Parallel()
	_, p, l, _ := owner(t, web)
	l.Abandon()
	p.leaver.sendRelease()
	if sent := p.sent(); len(sent) > 0 {
		t.Errorf("it sends %v", sent)
	}
}

// As long as the state has the service on this node, a person may be cleaning up.
func TestFailedStop_IsNotTriedWhileRecordedHere(t *testing.T) {
	t.Parallel()
	for name, w := range map[string]*state.Record{
		"as failed": {StopFailedOn: 1}, "as owned": {Service: record.Service{Owner: 1}},
	} {
		_, p, l, _ := owner(t, web)
		l.EndStop(false, false)
		l.LeaveToAdmin()
		p.worker.stopAgain(l, w)
		if l.job != nil {
			t.Errorf("%s: it is stopped again", name)
		}
	}
}

func TestFailedStop_OfADisabledServiceIsLeftToAPerson(t *testing.T) {
	t.Parallel()
	_, p, l, w := owner(t, web)
	w.Owner, w.State, w.StopFailedOn = 0, api.ServiceDisabled, 1
	l.EndStop(false, false)
	p.worker.disown(l, w)
	if !l.LeftToAdmin() {
		t.Error("the stop would never be tried again")
	}
}
