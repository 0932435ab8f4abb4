package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// news is the question which services are to be reconsidered.
func news(w *world) any {
	var all []string
	for _, r := range w.st.OrderedRecords() {
		if what := w.st.dirty[r]; what != 0 {
			words := []string{mayBeUnblocked: " freed", inputsChanged: " changed"}
			all = append(all, strings.TrimPrefix(r.Name, "service:")+words[what])
		}
	}
	return strings.Join(all, ", ")
}

func TestJournal_WhoHearsOfAChange(t *testing.T) {
	becomes := func(state api.ServiceState, owner cluster.NodeID) step {
		return func(w *world) {
			clear(w.st.dirty)
			old := w.web.Service
			w.web.State, w.web.Owner = state, owner
			w.st.changed(w.web, old, old.Owner)
		}
	}
	app, takesSlot := another("app", 0, requires(beside("web"))), constrained(resource.Constraints{Uses: slot()})
	rival := another("rival", 0, takesSlot)
	stopping, stopped := becomes(api.ServiceStopping, 1), becomes(api.ServiceStopped, 0)
	checkAnswers(t, news, []rule{
		{"it goes down", story(app, stopping), "app changed"},
		{"its stop ends", story(app, stopping, stopped), "app freed"},
		{"it begins to migrate", story(app, becomes(api.ServiceMigrating, 1)), "app freed"},
		{"it is found elsewhere", story(app, becomes(api.ServiceStarted, 2)), "app changed"},
		{"a flag changes", story(app, func(w *world) { w.st.overrides.setFrozen(w.web, true) }), ""},
		{"it frees capacity", story(takesSlot, rival, stopped), "rival freed"},
		{"not yet", story(takesSlot, rival, stopping), ""},
		{"not twice", story(takesSlot, rival, stopped, becomes(api.ServiceDisabled, 0)), ""},
		{"it has used none", story(rival, stopped), ""},
		{"one of two instances stops", story(hasInstances(2, 2), about("dns@lnx1", stopped)),
			"dns@lnx1 freed, dns@lnx2 freed, dns@lnx3 freed"},
		{"one that no other replaces", story(hasInstances(resource.AllInstances, 2), about("dns@lnx1", stopped)), ""},
	})
}

func TestJournal_FailingSensorIsQuiet(t *testing.T) {
	failing := func(w *world) { w.web.FailureReason = "no answer" }
	type levels struct {
		ofWarning, ofError string
		linesLeft          int
	}
	checkFields(t, func(w *world) levels {
		w.st.log(0, platform.LevelWarning, w.web, "a warning")
		w.st.log(0, platform.LevelErr, w.web, "an error")
		logs := w.st.TakeEffects().Logs
		return levels{
			ofWarning: logs[0].Level.String(), ofError: logs[1].Level.String(),
			linesLeft: len(w.st.TakeEffects().Logs),
		}
	}, []ruleOf[levels]{
		{"but for errors", story(isSensor, failing, isStopped), levels{ofWarning: "DEBUG", ofError: "ERROR"}},
		{"another service is not", story(failing, isStopped), levels{ofWarning: "WARN", ofError: "ERROR"}},
		{"nor one that has not failed", story(isSensor, isStopped), levels{ofWarning: "WARN", ofError: "ERROR"}},
		{"nor one that runs", story(isSensor, failing), levels{ofWarning: "WARN", ofError: "ERROR"}},
	})
}

func TestJournal_Replies(t *testing.T) {
	fails := reports(ReportDone, ReportMsg{Reason: "no disk"})
	checkAnswers(t, func(w *world) any {
		var all []string
		for _, a := range w.st.out.Replies {
			all = append(all, fmt.Sprintf("owner %d %q", a.Owner, a.Reason))
		}
		return all
	}, []rule{
		{"a failure has its reason", story(asks("stop", 0), fails), `[owner 0 "lnx1: no disk"]`},
		{"a success has none", story(asks("relocate", 2), ends(true), fails, ends(true, true)), `[owner 3 ""]`},
		{"nobody has asked", story(checkFails, ends(true, true)), "[]"},
		{"an answer at once", asks("enable", 0), `[owner 1 ""]`},
		{"a refresh is undecided", story(isUndecided, asks("stop", 0)), `[owner 1 "it is in doubt"]`},
		{"that does not hinder a freeze", story(isUndecided, asks("freeze", 0)), `[owner 1 ""]`},
		{"it is frozen", story(isFrozen, asks("stop", 0)), `[owner 1 ""]`},
		{"it is unknown", orders(Stop{"service:none"}), `[owner 0 ""]`},
	})
}

func TestJournal_LackEndsWithTheService(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.web.Lack.Subtrees }, []rule{
		{"it is frozen", story(lacksSubtree, asks("freeze", 0)), "script:extra"},
		{"it is stopped", story(lacksSubtree, asks("stop", 0), ends(true)), ""},
	})
}

func TestJournal_ProbeIsNoChange(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	story(isGuest, isStopped, node2Comes)(w)
	if w.web.Host() == 0 || w.st.out.Changes != nil {
		t.Errorf("%s; the changes are %v", w, w.st.out.Changes)
	}
}
