package state

import (
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

func TestObstacle_Start(t *testing.T) {
	manual := func(w *world) { w.pol().Autostart = false }
	unseen := func(w *world) { w.web.LocationKnown = false }
	rounds := func(n uint8) step { return story(isStopped, retryIn(1), func(w *world) { w.web.Rounds = n }) }
	hopeless := story(rounds(backoffRounds), brokenOn(1, 2, 3))
	names := map[startObstacle]string{
		noObstacle: "none", autostartOff: "autostart", configPending: "configuration", backingOff: "pause",
	}
	checkAnswers(t, func(w *world) any { return names[w.st.Placer.startObstacle(w.web)] }, []rule{
		{"a new service without autostart", story(isNew, manual, unseen), "autostart"},
		{"an old one", story(isStopped, manual, unseen), "none"},
		{"a new one with conditions waits for all nodes", story(isNew, prefersNode2, outdated(3)), "configuration"},
		{"unless they do not work", story(isNew, prefersNode2, outdated(3), notJoined(3)), "none"},
		{"one without does not", story(isNew, outdated(3)), "none"},
		{"nor an instance that runs everywhere", story(isNew, isInstance, inDomain(1, 3), outdated(3)), "none"},
		{"it has failed everywhere again and again", hopeless, "pause"},
		{"its pause is over", story(hopeless, retryIn(0)), "none"},
		{"it is a sensor", story(hopeless, isSensor), "none"},
		{"not that often", story(rounds(backoffRounds-1), brokenOn(1, 2, 3)), "none"},
		{"not everywhere", story(rounds(backoffRounds), brokenOn(1, 2)), "none"},
	})
}

func TestObstacle_NextOwner(t *testing.T) {
	t.Parallel()
	const web = "service:web"
	move := Relocate{Service: web}
	for _, tc := range []struct {
		name    string
		request ServiceRequest
		do      step
		want    cluster.NodeID
	}{
		{"a relocation", move, story(), 3},
		{"to a node", Relocate{Service: web, Node: 2}, story(), 2},
		{"to its owner", Relocate{Service: web, Node: 1}, story(), 0},
		{"of an unknown service", Relocate{Service: "service:none"}, story(), 0},
		{"a stopped one", Relocate{Service: web, Node: 2}, isStopped, 0},
		{"a busy one", move, isBusy, 0},
		{"a removed one", move, isRemoved, 0},
		{"a frozen one", move, isFrozen, 0},
		{"a lost one", move, isLost, 0},
		{"during a lock", move, underLock, 0},
		{"a member has just gone", move, func(w *world) { w.st.viewPending = true }, 0},
		{"a failback", Failback{web, 2}, inDomain(2, 1), 2},
		{"to a worse node", Failback{web, 2}, inDomain(1, 2), 0},
		{"a restart", Restart{Service: web}, story(), 1},
		{"it ignores the named node", Restart{Service: web, Node: 2}, onStandby(1), 3},
	} {
		w := newWorld(t)
		tc.do(w)
		if got, stops := w.st.Placer.NextOwner(tc.request, nil); got != tc.want || stops != (tc.want != 0) {
			t.Errorf("%s: node %d, stops: %t", tc.name, got, stops)
		}
	}
}
