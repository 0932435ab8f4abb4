package haobox

import (
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestMembershipDoubt(t *testing.T) {
	t.Parallel()
	member := api.FenceDomain{Established: true, Current: true}
	if doubt := membershipDoubt(true, member); doubt != "" {
		t.Errorf("a member may not unfence itself: %s", doubt)
	}
	if membershipDoubt(false, member) == "" {
		t.Error("a node without quorum may unfence itself")
	}
	for name, d := range map[string]api.FenceDomain{
		"joining":            {Current: true},
		"rejoining":          {Established: true},
		"back after a split": {Established: true, Current: true, Stale: true},
		"half of a pair":     {Established: true, Current: true, Victims: []cluster.NodeID{2}},
		"in a change":        {Established: true, Current: true, Wait: api.PhaseMessages},
	} {
		if membershipDoubt(true, d) == "" {
			t.Errorf("a node that is %s may unfence itself", name)
		}
	}
}
