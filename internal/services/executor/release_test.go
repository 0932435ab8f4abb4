package executor

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
)

func TestRelease_WithoutQuorum(t *testing.T) {
	t.Parallel()
	for _, leaver := range []cluster.NodeID{1, 2} { // the owner, and the heir
		r := withHeir(t, 4)
		r.fail(3, 4)
		r.tell(leaver, Shutdown{})
		r.quit(leaver, cluster.Left)
		r.boot(3, 4)
		r.tellAll(NodeSafe{Node: leaver, Ring: r.ring.Seq, Left: true})
		if w := r.proc(3).st.Records["service:web"]; w.State != api.ServiceStarted || w.Owner == leaver ||
			w.Heir == leaver {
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
		r.tell(1, Shutdown{})
		r.want("1: stop web", "1: leave")
		r.wantState(2, want)
	}
}

func TestRelease_NotForWhatRuns(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.ask(3, "freeze", "web", 0)
	r.tell(1, Shutdown{})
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

func TestFailedStop_HeirResignsAnyway(t *testing.T) {
	t.Parallel()
	r := cleanedByHand(t)
	r.ask(3, "enable", "web", 3)
	r.watch()
	r.wait(time.Second)
	r.wantState(3, "web started on 3, heir 1")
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
