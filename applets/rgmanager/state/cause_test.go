package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// origins has the cause of each decision, with its node and action, and then the answers to requests.
func origins(w *world) any {
	var all []string
	for _, d := range w.st.history {
		o := d.Origin
		all = append(all, strings.Join(strings.Fields(fmt.Sprint(o.Cause, " ", o.Node, " ", o.Action)), " "))
	}
	for _, a := range w.st.out.Answers {
		first := w.st.history[0].Origin
		all = append(all, fmt.Sprint("ok=", a.Outcome.OK, " same=", a.Origin == first && first.Request != ""))
	}
	return strings.Join(all, "; ")
}

func TestCauses(t *testing.T) {
	checkAnswers(t, origins, []rule{
		{"a move belongs to its request up to the answer", func(w *world) { w.ask("relocate", 2); w.done(true, true) },
			"request relocate; request relocate; ok=true same=true"},
		{"a move that is under way has no answer", func(w *world) { w.ask("relocate", 2) }, "request relocate"},
		{"a start that fails on the way is a cause of its own, within the request",
			func(w *world) { w.ask("relocate", 2); w.done(true, false, true) },
			"request relocate; request relocate; start-failed lnx2 relocate"},
		{"a move that ends on another node has failed",
			func(w *world) { w.ask("relocate", 2); w.done(true, false, true, true) },
			"request relocate; request relocate; start-failed lnx2 relocate; ok=false same=true"},
		{"a request that ends at once", func(w *world) { w.ask("freeze", 0) }, "request freeze; ok=true same=true"},
		{"a refusal", func(w *world) { w.beginMaintenance(); w.ask("restart", 0) },
			"request restart; ok=false same=true"},
		{"a failed check", func(w *world) { w.checkFails(); w.done(true) }, "check-failed lnx1"},
		{"a lost node", func(w *world) { w.goes(1, cluster.Failed) }, "node-lost lnx1"},
		{"a saved setting is not blamed on the news that has it restored", func(w *world) {
			w.stopped()
			w.st.Settings.Merge(Setting{Name: w.web.Name, What: SettingDisabled, On: true, MadeAt: 1})
			w.has(2)
		}, string(api.CauseSetting)},
	})
}

func TestCauses_EndWithTheirMessage(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.checkFails()
	w.from(2, HeartbeatMsg{}.Encode)
	if w.st.cause.Cause != "" {
		t.Errorf("the next message has the cause %+v", w.st.cause)
	}
}

// While a member has gone and no view says which, the scheduler refuses every node. That is no verdict on them.
func TestDecision_WhileTheViewIsPending(t *testing.T) {
	verdicts := func(w *world) any {
		d := w.st.history[len(w.st.history)-1]
		return fmt.Sprint(d.Why, ", candidates: ", len(d.Candidates))
	}
	checkAnswers(t, verdicts, []rule{
		{"a member has gone", func(w *world) { w.ask("relocate", 2); w.view.Members = members(1, 2); w.done(true) },
			"no node could start it until the cluster knows which member has gone, candidates: 0"},
		{"all are there", func(w *world) { w.ask("relocate", 2); w.done(true) }, "next node, candidates: 3"},
	})
}
