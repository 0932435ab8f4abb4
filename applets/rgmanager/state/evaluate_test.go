package state

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestEvaluate_InTurn(t *testing.T) {
	comes := func(steps ...step) step { return story(story(steps...), node2Comes) }
	const moves = webRuns + "; move service:web"
	checkRules(t, []rule{
		{"a change of members ends a stop by hand", story(isStopped, byHand, onlyOn(), nodeLeft(2)), "web stopped"},
		{"not in maintenance mode", story(isStopped, byHand, inMaintenance, nodeLeft(2)), "web stopped, by hand"},
		{"nor does another change", comes(isStopped, byHand), "web stopped, by hand"},
		{"except beside an older member", comes(inVersion(9), isStopped, byHand, onlyOn()), "web stopped"},
		{"a stopped service starts", comes(isStopped), "web starting on 3"},
		{"one leaves a node on standby", comes(onStandby(1), inDomain(3, 2), isGuest), "web migrating on 1, to 3"},
		{"not a busy one", comes(onStandby(1), isBusy), webRuns + ", busy"},
		{"nor a frozen one", comes(onStandby(1), isFrozen), webRuns + ", frozen"},
		{"not when a node goes", story(onStandby(1), nodeLeft(2)), webRuns},
		{"one fails back", comes(inDomain(2, 1)), moves},
		{"an instance does not", comes(isInstance, inDomain(2, 1)), webRuns},
		{"a preferred node comes", comes(prefersNode2), moves},
		{"it came during a lock", story(prefersNode2, underLock, orders(Unlock{})),
			webRuns + ", moves in 6; = Success"},
		{"an undecided refresh is repeated", comes(isUndecided), webRuns + ", asks [1 2 3]"},
	})
}

func TestEvaluate_Unwanted(t *testing.T) {
	unmet, stops := requires(beside("db")), relates(Relations{StopsOnStandby: true})
	const stopping = "web stopping on 1"
	checkAnswers(t, func(w *world) any { timerFires(w); return w }, []rule{
		{"a condition is false", unmet, stopping + " | the condition service:db no longer holds on lnx1"},
		{"but it is frozen", story(unmet, isFrozen), webRuns + ", frozen"},
		{"its owner leaves, but it is frozen", story(isFrozen, sends(1, LeavingMsg{})), webRuns + ", frozen"},
		{"its dependency is missing", needsDisabled, stopping + "; db disabled | needs service:db"},
		{"an instance on standby", story(isInstance, onStandby(1)), stopping + " | node lnx1 is on standby"},
		{"a service that stops on standby", story(stops, onStandby(1, 2, 3)), stopping},
		{"it can move", story(stops, onStandby(1)), webRuns},
		{"its node is not on standby", story(stops, outdated(1), onStandby(2, 3)), webRuns},
		{"another service stays", story(prefersNode2, onStandby(1, 2, 3)), webRuns},
		{"and so does an instance that it needs", story(hasInstances(1, 1), requires(beside("dns")),
			onStandby(1), about("dns@lnx1", func(w *world) { w.pol().StopsOnStandby = true })),
			webRuns + "; dns@lnx1 started on 1; dns@lnx2 stopped; dns@lnx3 stopped"},
		{"too many instances", hasInstances(1, 2),
			webRuns + "; dns@lnx1 started on 1; dns@lnx2 stopping on 2; dns@lnx3 stopped | it has too many instances"},
	})
}

func TestEvaluate_News(t *testing.T) {
	room := func(w *world) { w.st.markDirty(mayBeUnblocked, w.web) }
	checkAnswers(t, func(w *world) any { w.from(3, HeartbeatMsg{}.Encode); return w }, []rule{
		{"they start a service", story(isStopped, retryIn(1), hasNews), "web starting on 3"},
		{"unless a person has stopped it", story(isStopped, byHand, prefersNode2, hasNews), "web stopped, by hand"},
		{"room does not end a pause", story(isStopped, retryIn(1), room), "web stopped, again in 1"},
		{"but counts after it", story(isStopped, retryIn(0), room), "web starting on 3"},
		{"they plan a move", story(prefersNode2, hasNews), webRuns + ", moves in 6"},
		{"room does not", story(prefersNode2, room), webRuns},
		{"not of a busy service", story(prefersNode2, isBusy, hasNews), webRuns + ", busy"},
		{"a frozen one", story(prefersNode2, isFrozen, hasNews), webRuns + ", frozen"},
		{"or a lost one", story(prefersNode2, isLost, hasNews), webRuns},
		{"they call a move off", story(moveIn(3), hasNews), webRuns},
		{"they free a node on standby", story(onStandby(1), hasNews), webRuns + "; move service:web"},
	})
}

func TestEvaluate_OrderedInstancePassesNewsOn(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		story(another("app", 0, requires(beside("dns"))), isStopped, onStandby(1), hasNews)(w)
		w.st.evaluator.reconsider(w.web)
		return news(w)
	}, []rule{
		{"although it cannot start", story(isInstance, func(w *world) { w.pol().Ordered = true }), "app freed"},
		{"another instance does not", isInstance, ""},
	})
}

func TestEvaluate_StoppedServices(t *testing.T) {
	licensed := requires([]resource.Condition{{Attribute: "licence"}})
	checkRules(t, []rule{
		{"nothing changes while no node is usable",
			story(isStopped, byHand, onStandby(1, 3), nodeLeft(2)), "web stopped, by hand"},
		{"without events, central processing starts them", story(isCentral, isStopped, node2Comes),
			"web starting on 3"},
		{"guests are spread although none has a node yet",
			story(isGuest, isStopped, another("db", 0, isGuest), node2Comes),
			"web stopped, asks [1 2]; db stopped, asks [1 3]"},
		{"one says what it waits for", story(isStopped, needsDisabled, node2Comes),
			"web stopped; db disabled | needs service:db"},
		{"an attribute lets one start",
			story(isStopped, licensed, orders(setting("lnx2", "licence", "1", api.Forever))),
			"web starting on 2; = Success"},
	})
}

// The attempt has tried b.
func TestEvaluate_ScoreOfAnotherNode(t *testing.T) {
	t.Parallel()
	becomes := func(id cluster.NodeID, score string) func(database) any {
		return func(d database) any {
			d.scored("5", "5", "5").r.Tried = []cluster.NodeID{nodeB}
			d.score(id, score)
			return fmt.Sprint(d.r.State, ", rescored ", d.r.Rescored)
		}
	}
	playCases(t, []databaseCase{
		{"a rise moves nothing", "started, rescored false", becomes(nodeC, "9")},
		{"that of b is noted", "started, rescored true", becomes(nodeB, "9")},
		{"a fall is not", "started, rescored false", becomes(nodeB, "4")},
	})
}

func TestEvaluate_Dependency(t *testing.T) {
	needs := func(name string) step {
		return func(w *world) { w.pol().Depend = []string{"service:" + name}; w.st.setPolicy(w.st.Policy) }
	}
	unseen := story(another("db", 0), needs("db"), nodeFails(2))
	restart := story(asks("restart", 0), ends(true, true))
	checkRules(t, []rule{
		{"one that may be running on a missing node stops nothing", unseen, webRuns + "; db stopped, not known"},
		{"its start ends a stop by hand, as in rgmanager", story(another("app", 0, needs("web"), byHand), restart),
			webRuns + "; app starting on 3; = Success"},
		{"but not for other relations", story(another("app", 0, requires(beside("web")), byHand), restart),
			webRuns + "; app stopped, by hand; = Success"},
	})
}
