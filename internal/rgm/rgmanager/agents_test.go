package rgmanager

import (
	"testing"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/restree"
	"github.com/haobox/haobox/internal/rgm"
)

// TestAgents_WaitForLeave: a start that waits for its turn does not begin while the
// node does not know that it belongs to the cluster; a stop does.
func TestAgents_WaitForLeave(t *testing.T) {
	t.Parallel()
	d := New(nil, rgm.Options{})
	d.core = rgm.New(rgm.Options{Self: cluster.Member{Node: 1, Instance: 1}, Name: "n1"})
	if d.core.MayAct() {
		t.Fatal("a node that is not a member may act")
	}
	began := ""
	for i, action := range []string{"start", "stop", "migrate", "promote"} {
		d.agents.add(rgm.RunAgent{ID: uint64(i), Call: restree.Call{Action: action}}, func(func(rgm.AgentEnded)) func() {
			began += action + " "
			return func() {}
		})
	}
	d.begin()
	if began != "stop " || len(d.agents.waiting) != 3 {
		t.Errorf("began: %s; %d wait", began, len(d.agents.waiting))
	}
}
