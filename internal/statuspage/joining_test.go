package statuspage

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

// TestUnfencing: the page says what the node waits for, and gives no advice that would not help.
func TestUnfencing(t *testing.T) {
	t.Parallel()
	waits := Unfencing("n1", "fence_scsi: no disk")
	waits[0].Level = finding.Warning // as in a young report
	page := Judge(Facts{
		Status: &api.Status{Quorate: true, ConfigVersion: 1, Local: 2, Nodes: []api.Node{
			{ID: 1, Name: "n1", Online: true}, {ID: 2, Name: "n2", Online: true, Local: true, RGManager: true},
		}},
		Domain:  api.FenceDomain{Joined: true},
		Nodes:   []api.FenceNode{{ID: 1, Name: "n1", State: api.NodeOff}, {ID: 2, Name: "n2", State: api.NodeMember}},
		Reports: []api.NodeReport{{ID: 1, Node: "n1", Problems: waits}, {ID: 2, Node: "n2"}},
	})
	var got []finding.Finding
	for _, x := range page.Problems {
		if x.Object == "n1" {
			got = append(got, x)
		}
	}
	if len(got) != 1 || got[0].Level != finding.Bad || !strings.Contains(got[0].Text, "no disk") {
		t.Errorf("%+v", got)
	}
}

// TestIncompatible: on the refused node, the page names the cause in place of the daemons that wait.
func TestIncompatible(t *testing.T) {
	t.Parallel()
	page := Judge(Facts{
		Status:  &api.Status{Quorate: true, Local: 1, Nodes: []api.Node{{ID: 1, Name: "n1", Online: true}}},
		Reports: []api.NodeReport{{ID: 1, Node: "n1", Problems: Incompatible([]string{"n1"})}},
	})
	if got := page.Problems; len(got) != 1 || got[0].Kind != KindIncompatible || page.Level != finding.Bad {
		t.Errorf("%+v", got)
	}
}
