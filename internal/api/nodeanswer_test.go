package api

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/finding"
)

// TestNodeAnswer_Items: the nodes of release 0.4.1 send and expect these items.
func TestNodeAnswer_Items(t *testing.T) {
	t.Parallel()
	answer := NodeAnswer{
		Inventories: []Inventory{{Service: "service:a"}}, FileSystems: []FileSystem{{Device: "/dev/a", UUID: "1"}},
		Findings: []finding.Finding{
			{Level: finding.Bad, Object: "n1", Text: "it runs", Remedy: "stop it"},
			{Level: finding.Unknown, Text: "no answer"}, {Kind: KindStep, Text: "stop u"},
		},
	}
	items := []AnswerItem{
		{Verdict: "inventory", Inventory: &Inventory{Service: "service:a"}},
		{Verdict: "problem", Node: "n1", Text: "it runs", Fix: "stop it"},
		{Verdict: "unknown", Text: "no answer"}, {Verdict: "step", Text: "stop u"},
		{Verdict: "identity", Text: "/dev/a", UUID: "1"},
	}
	if diff := cmp.Diff(items, answer.Items()) + cmp.Diff(answer, AnswerOf(items)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
