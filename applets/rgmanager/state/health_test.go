package state

import (
	"testing"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
)

func (d database) check(id cluster.NodeID, h resource.Health) { d.from(id, HealthMsg{pg, h, 0}) }

func TestHealth_Stall(t *testing.T) {
	t.Parallel()
	type stall struct {
		number        uint64
		standbyWrites bool
	}
	stalled, unfit := resource.Health{Stalled: "frozen"}, resource.Health{Unfit: "full"}
	after := func(then func(database)) func(database) any {
		return func(d database) any {
			d.check(nodeA, stalled)
			d.from(nodeB, HealthMsg{Service: pg, Stall: d.st.Pairs.Stall(d.r)})
			then(d)
			return stall{d.st.Pairs.Stall(d.r), d.st.Pairs.SyncStandbyWrites(d.r)}
		}
	}
	playCases(t, []databaseCase{
		{"none", stall{}, func(d database) any {
			return stall{d.st.Pairs.Stall(d.r), d.st.Pairs.SyncStandbyWrites(d.r)}
		}},
		{"the standby has answered", stall{number: 1, standbyWrites: true}, after(func(database) {})},
		{"other news keep the answer", stall{number: 1, standbyWrites: true}, after(func(d database) {
			d.check(nodeA, resource.Health{Stalled: "still"})
			d.check(nodeB, resource.Health{NotReplaying: true})
		})},
		{"the stall has ended", stall{}, after(func(d database) { d.check(nodeA, resource.Health{}) })},
		{"a new stall needs a new answer", stall{number: 2}, after(func(d database) {
			d.check(nodeA, resource.Health{})
			d.check(nodeA, stalled)
		})},
		{"so does one of the standby", stall{number: 2}, after(func(d database) {
			d.check(nodeB, stalled)
			d.check(nodeB, resource.Health{})
		})},
		{"the standby is unfit", stall{number: 1}, after(func(d database) { d.check(nodeB, unfit) })},
		{"the standby has no right", stall{number: 1}, after(func(d database) {
			d.from(nodeA, PairMsg{Op: PairRevoke, Pair: d.pair()})
		})},
		{"the standby is lost", stall{number: 1}, after(func(d database) { d.st.Node(nodeB).Member = false })},
		{"the standby has no instance", stall{number: 1}, after(func(d database) {
			delete(d.st.Records, d.instance(nodeB).Name)
			d.st.order = nil
		})},
		{"the primary has no instance", stall{}, after(func(d database) {
			delete(d.st.Records, d.instance(nodeA).Name)
			d.st.order = nil
		})},
		{"the primary is stopping", stall{}, after(func(d database) {
			d.from(nodeC, RequestMsg{ID: 1, Request: Disable{Service: d.r.Name}})
		})},
		{"a stalled standby is unfit", true, func(d database) any {
			d.check(nodeB, stalled)
			return d.st.Pairs.unfit(d.r, nodeB)
		}},
		{"a node without an instance is not", false, func(d database) any {
			d.check(nodeB, stalled)
			return d.st.Pairs.unfit(d.r, nodeC+1)
		}},
	})
}

func TestHealth_Readers(t *testing.T) {
	t.Parallel()
	needs := resource.Condition{Service: pg}
	apart := resource.Condition{Service: "service:db", Not: true}
	reader := ServicePolicy{Name: "service:read", Autostart: true,
		Relations: Relations{Constraints: resource.Constraints{Require: []resource.Condition{needs, apart}}}}
	paused := resource.Health{NotReplaying: true}
	// left lets both standbys become stale, and then calls cure.
	left := func(stale, cure func(database)) func(database) any {
		return func(d database) any {
			d.finish()
			read := d.st.Records[reader.Name]
			stale(d)
			d.finish()
			before := read.Summary()
			cure(d)
			all := d.st.RecentDecisions()
			return before + ", " + read.Summary() + " after " + all[len(all)-1].Cause
		}
	}
	type readers struct{ dependent, apart, instance, role, withoutInstance bool }
	playCases(t, []databaseCase{
		{"lag", "read stopped, read starting on 2 after the standbys of service:pg changed", left(
			func(d database) { d.observe([]string{"b", "c"}) }, func(d database) { d.observe([]string{"c"}) })},
		{"no replay", "read stopped, read starting on 3 after the health of service:pg@c changed", left(
			func(d database) { d.check(nodeB, paused); d.check(nodeC, paused) },
			func(d database) { d.check(nodeC, resource.Health{}) })},
		{"other news of an instance are none for its readers", "0", func(d database) any {
			d.st.from = d.st.Node(nodeB).Process()
			d.st.Pairs.applyHealth(HealthMsg{pg, resource.Health{Unfit: "full"}, 0})
			return len(d.st.dirty)
		}},
		{"who is a reader", readers{dependent: true}, func(d database) any {
			d.observe([]string{"b", "node 4"})
			read, not := d.st.Records[reader.Name], resource.Condition{Service: pg, Not: true}
			return readers{
				dependent:       d.st.Pairs.readsStale(read, needs, nodeB),
				apart:           d.st.Pairs.readsStale(read, not, nodeB),
				instance:        d.st.Pairs.readsStale(d.instance(nodeB), needs, nodeB),
				role:            d.st.Pairs.readsStale(d.r, needs, nodeB),
				withoutInstance: d.st.Pairs.readsStale(read, needs, nodeC+1),
			}
		}},
	}, reader)
}

func healthOf(unfit string) resource.Health { return resource.Health{Unfit: unfit} }
