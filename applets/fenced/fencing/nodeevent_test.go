package fencing

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// TestWitnessed: each thing that happens to a node is one event, under one ID on all witnesses.
func TestWitnessed(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		do   func(r *rig)
		want []string
	}{
		"a node fails":    {func(r *rig) { r.fail(3) }, []string{"lost n3"}},
		"its daemon ends": {func(r *rig) { r.quit(3, cluster.Died) }, []string{"daemon-ended n3"}},
		"it stops":        {func(r *rig) { r.quit(3, cluster.Left) }, []string{"left n3"}},
		"it leaves and joins": {func(r *rig) { r.tell(3, Leave{}); r.wait(time.Second); r.tell(3, Join{}) },
			[]string{"left n3", "joined n3"}},
		"a false report": {func(r *rig) { r.report(api.VoteFailed, 3, 1, 2) },
			[]string{"reported n3 failed", "refuted n3"}},
		"a true report": {func(r *rig) { r.still = true; r.report(api.VoteFailed, 3, 1, 2); r.wait(stallTime) },
			[]string{"reported n3 failed", "switched-off n3"}},
		"the logoff of a victim": {func(r *rig) { r.fail(3); r.report(api.VoteOff, 3, 1, 2) }, []string{"lost n3"}},
		"a split ends": {func(r *rig) { r.asks = true; r.merge(r.cutOff(3)) }, []string{
			"lost n1", "lost n3", "joined n3", "joined n1 after a split", "joined n2 after a split",
		}},
		"this node was paused": {func(r *rig) {
			c := r.core(1)
			r.step(c,
				Cluster{cluster.View{Group: Group, Ring: r.ring, Transitional: true, Members: []cluster.Member{c.self},
					Left: []cluster.Change{{Member: r.core(2).self, Reason: cluster.Failed},
						{Member: r.core(3).self, Reason: cluster.Failed}}}})
		}, nil},
	} {
		r := newRig(t, 3)
		r.seen = nil
		tc.do(r)
		var got []string
		for i, w := range r.seen {
			if slices.ContainsFunc(r.seen[:i], func(o NodeEvent) bool { return o.Kind == w.Kind && o.ID == w.ID }) {
				continue
			}
			line := fmt.Sprint(w.Kind, " ", w.Name)
			if w.Detail != "" {
				line += " " + w.Detail
			}
			got = append(got, line)
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got)\n%s", name, diff)
		}
	}
}

func TestHistory_NamesANodeThatWasFencedByHand(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.fail(3)
	r.tell(2, Ack{"n3"})
	if ops := r.core(1).History(); len(ops) != 1 || ops[0].Name != "n3" || ops[0].How != api.HowOverride {
		t.Errorf("%+v", ops)
	}
}

func TestHistory_NamesANodeThatWasRemoved(t *testing.T) {
	t.Parallel()
	r := fencing3(t)
	r.end("1: fence 3", true)
	r.tell(1, Reconfigured{Config{Nodes: r.cfg.Nodes[:2]}})
	if ops := r.core(1).History(); len(ops) != 1 || ops[0].Name != "n3" {
		t.Errorf("%+v", ops)
	}
}
