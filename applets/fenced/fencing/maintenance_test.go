package fencing

import (
	"testing"
	"time"
)

// Of the decisions that the nodes have saved, the newest counts. The next one replaces it, whatever the clocks say.
func TestMaintenance_NewestDecisionCounts(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.still = true
	r.tell(1, MaintenanceDecision{Until: r.now.Add(time.Hour), By: "newer", At: r.now.Add(time.Minute)})
	r.tell(2, MaintenanceDecision{By: "older", At: r.now})
	for len(r.queue) > 0 {
		r.deliver()
		if in := r.core(3).Info(); in.MaintenanceBy != "newer" {
			t.Fatalf("%+v", in)
		}
	}
	r.resume()
	r.fail(3)
	r.want()
	r.tell(2, SetMaintenance{By: "root"})
	r.want("1: fence 3")
	if saved := r.core(1).maintenance.savedDecision; saved.By != "root" {
		t.Errorf("node 1 has saved %+v", saved)
	}
}
