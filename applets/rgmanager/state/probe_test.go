package state

import (
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/cluster"
)

func TestProbe_Rules(t *testing.T) {
	notOn := func(ids ...cluster.NodeID) step { return func(w *world) { w.notOn(ids...) } }
	missed := story(isGuest, checkFails)
	checkRules(t, []rule{
		{"a node that has not joined is not asked", story(notJoined(2), missed), webRuns + ", asks [3]"},
		{"one that has failed is waited for", story(nodeFails(2), missed),
			webRuns + ", asks [2 3] | it may be running on lnx2"},
		{"even if no member can be asked", story(nodeFails(2), notJoined(3), missed), webRuns + ", asks [2]"},
		{"a guest is found", story(missed, func(w *world) { w.says(2, ReportProbed, ReportMsg{OK: true}) }),
			"web started on 2 | the nodes were probed for service:web: it is already running there"},
		{"a new one is nowhere", story(isGuest, isStopped, func(w *world) { w.web.LocationKnown = false },
			asks("enable", 1), timerFires, notOn(2, 3)),
			"web starting on 1, not known | enable requested by lnx3: no other member is running it"},
		{"a refresh that is broken off begins again",
			story(asks("refresh", 0), notOn(2), joins(1, JoinMsg{Running: []string{"service:web"}})),
			webRuns + ", asks [1 2 3]; = Success"},
		{"it is no failure if the last node leaves without an answer", story(asks("refresh", 0), func(w *world) {
			w.says(1, ReportProbed, ReportMsg{Code: int32(record.SeenWhole)})
			w.says(3, ReportProbed, ReportMsg{Code: int32(record.SeenNothing)})
		}, nodeLeft(2)), webRuns},
	})
}

// Otherwise it would be decided on the answers of some nodes only.
func TestProbe_UnfinishedRefreshIsDueAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.ask("refresh", 0)
	w.st.lifecycle.endTask(w.web)
	if w.web.Refresh.Phase != record.RefreshDue {
		t.Errorf("its phase is %d", w.web.Refresh.Phase)
	}
}

func TestProbe_FoundGuestStartsDependents(t *testing.T) {
	checkRules(t, []rule{
		{"even one that was stopped", story(isGuest, checkFails, another("app", 0, needsWeb, byHand),
			func(w *world) { w.says(2, ReportProbed, ReportMsg{OK: true}) }), "web started on 2; app starting on 3"},
	})
}

// A fencing can take long enough for somebody to start the guest by hand.
func TestProbe_AnswersEndWithTheStop(t *testing.T) {
	missed := story(isGuest, checkFails, func(w *world) { w.notOn(2, 3) })
	fenced := story(nodeFails(1), sends(3, SafeMsg{Node: 1, Ring: 8}))
	checkRules(t, []rule{
		{"the owner fails", story(missed, fenced), "web stopped, asks [2]"},
		{"it could not stop the guest", story(missed, joins(1, JoinMsg{Failed: []string{"service:web"}}), fenced),
			"web stopped, asks [2], not known"},
	})
}
