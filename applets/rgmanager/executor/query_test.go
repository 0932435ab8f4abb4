package executor

import (
	"bytes"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// TestQuery: a question reaches each node once, an answer only the node that asked, and the state stays as it is.
func TestQuery(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	before := r.proc(3).st.Snapshot()
	question := Query{Asker: r.proc(1).self, ID: 7}
	own, other := question, question
	own.From = 1
	other.From = 2
	other.Findings = []api.AnswerItem{{Verdict: "problem", Text: "it runs", Fix: "stop it"}}
	r.send(1, question)
	r.send(1, own)
	r.send(2, other)
	for id, want := range map[cluster.NodeID][]Query{1: {question, own, other}, 2: {question}, 3: {question}} {
		if diff := cmp.Diff(want, r.proc(id).queries); diff != "" {
			t.Errorf("node %d (-want +got):\n%s", id, diff)
		}
	}
	if got := r.proc(1).QueryTargets(); !slices.Equal(got, []cluster.NodeID{1, 2, 3}) {
		t.Errorf("the question is said to reach %v", got)
	}
	if !bytes.Equal(before, r.proc(3).st.Snapshot()) {
		t.Error("the state changed")
	}
}
