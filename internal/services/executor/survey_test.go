package executor

import (
	"bytes"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
)

// TestSurvey: a question reaches each node once, an answer only the node that asked, and the state stays as it is.
func TestSurvey(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	before := r.proc(3).st.Snapshot()
	question := Survey{Asker: r.proc(1).self, ID: 7}
	own, other := question, question
	own.From = 1
	other.From = 2
	other.Findings = []api.Finding{{Verdict: api.SeverityProblem, Text: "it runs", Fix: "stop it"}}
	r.tell(1, question)
	r.tell(1, own)
	r.tell(2, other)
	for id, want := range map[cluster.NodeID][]Survey{1: {question, own, other}, 2: {question}, 3: {question}} {
		if diff := cmp.Diff(want, r.proc(id).surveys); diff != "" {
			t.Errorf("node %d (-want +got):\n%s", id, diff)
		}
	}
	if got := r.proc(1).Surveyed(); !slices.Equal(got, []cluster.NodeID{1, 2, 3}) {
		t.Errorf("the question is said to reach %v", got)
	}
	if !bytes.Equal(before, r.proc(3).st.Snapshot()) {
		t.Error("the state changed")
	}
}

// TestSurvey_OlderRelease: it is not asked, and nobody waits for it.
func TestSurvey_OlderRelease(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 2, web)
	r.opt.Newest = state.SurveyVersion - 1
	r.boot(1, 2)
	r.tell(1, Survey{Asker: r.proc(1).self, ID: 7})
	if one, two := r.proc(1), r.proc(2); len(one.surveys) != 1 || len(two.surveys) != 0 || len(one.Surveyed()) != 1 {
		t.Errorf("node 1 got %v and waits for %v, node 2 got %v", one.surveys, one.Surveyed(), two.surveys)
	}
}
