package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
)

// saved lets nodes send their receipts for the pair.
func (d database) saved(ids ...cluster.NodeID) {
	for _, id := range ids {
		d.from(id, PairMsg{Op: PairReceipt, Pair: d.pair(),
			Receipt: record.Receipt{Node: id, Counter: d.pair().Counter, Revision: d.pair().Revision}})
	}
}

// witnessed makes c the witness and the fallback.
func (d database) witnessed() database {
	d.from(nodeA, PairMsg{Pair: d.pair().Amend(d.now, Witnesses{Standby: "b", Nodes: "c", Need: 1, Fallback: "c"})})
	d.saved(nodeB, nodeC)
	return d
}

func TestWitness_Successor(t *testing.T) {
	t.Parallel()
	with := func(b, c string, change func(database)) func(database) any {
		return func(d database) any {
			d.witnessed().stop().restartInstance(nodeB)
			a := d.st.Node(nodeA)
			a.Member, a.Joined, a.Quorate, d.r.Confirmed = false, false, false, 0
			change(d)
			d.hold("-", b, c)
			return d.eligible()
		}
	}
	after := func(change func(database)) func(database) any { return with(atRecord, atRecord, change) }
	same := func(database) {}
	amend := func(d database, w Witnesses) { d.st.Pairs.mergePair(d.pair().Amend(d.now, w)) }
	plain := Witnesses{Standby: "b", Nodes: "c", Need: 1}
	noFallback := func(d database) { amend(d, plain); d.saved(nodeB, nodeC) }
	retained := func(d database) {
		amend(d, Witnesses{})
		d.r.NoteReceipt(record.Receipt{Node: nodeB, Counter: d.pair().Counter, Retained: true})
	}
	playCases(t, []databaseCase{
		{"both confirm the pair", names{"b"}, after(same)},
		{"the fallback is behind", names{"b"}, with(atRecord, atOld, same)},
		{"it is ahead", names{"c"}, with(atRecord, atNew, same)},
		{"and remote", names{}, with(atRecord, atNew, func(d database) { d.role().Remote = []string{"c"} })},
		{"it is unreadable", names{}, with(atRecord, "?", same)},
		{"it has no data", names{}, with(atRecord, atNothing, same)},
		{"another instance may be ahead", names{"b"}, with(atRecord, atNew, noFallback)},
		{"or unreadable", names{"b"}, with(atRecord, "?", noFallback)},
		{"but must have answered", names{}, with(atRecord, "-", noFallback)},
		{"and not have been promoted", names{}, with(atRecord, atChild, noFallback)},
		{"the standby is unreadable", names{}, with("?", atRecord, same)},
		{"it has old data", names{}, with(atOld, atRecord, same)},
		{"its data are newer than the record", names{}, with(atChild, atRecord, same)},
		{"it has no receipt", names{}, after(func(d database) { d.rejoin(nodeB) })},
		{"the witness has none", names{}, after(func(d database) { d.rejoin(nodeC) })},
		{"or an old one", names{}, after(func(d database) { amend(d, plain); d.saved(nodeB) })},
		{"or is gone", names{}, after(func(d database) { noFallback(d); d.st.Node(nodeC).Joined = false })},
		{"the promise is withdrawn", names{}, after(func(d database) {
			d.st.Pairs.mergePair(d.pair().Withdraw(d.now))
			d.saved(nodeB, nodeC)
		})},
		{"the primary is joining", names{}, after(func(d database) { d.st.Node(nodeA).Member = true })},
		{"a retained standby needs no witness", names{"b"}, after(retained)},
		{"unless it was revoked", names{},
			after(func(d database) { retained(d); d.r.NoteSync(record.Revoked, d.pair().Counter) })},
	})
}

func TestWitness_Primary(t *testing.T) {
	t.Parallel()
	release := func(d database) { d.from(nodeA, PairMsg{Pair: d.witnessed().pair().WithoutStandby(d.now)}) }
	free := func(ids ...cluster.NodeID) func(database) any {
		return func(d database) any { release(d); d.saved(ids...); return d.st.Pairs.WithdrawalSaved(d.r) }
	}
	boots := func(b, c string, before func(database)) func(database) any {
		return func(d database) any {
			before(d)
			d.stop().rejoin(nodeA)
			d.hold(atRecord, b, c)
			return d.st.Pairs.PrimaryPromotable(d.r)
		}
	}
	retained := func(before func(database)) func(database) any {
		return func(d database) any { before(d); d.rejoin(nodeB); return d.st.Pairs.StandbyRetained(d.r) }
	}
	playCases(t, []databaseCase{
		{"nobody has saved the withdrawal", "false", free()},
		{"the standby has", "true", free(nodeB)},
		{"the witness has", "true", free(nodeC)},
		{"until then, the old standby must be seen after a boot", "false", boots("?", atRecord, release)},
		{"it may be behind", "true", boots(atOld, atRecord, release)},
		{"the fallback need not be seen", "true", boots(atRecord, "?", func(d database) { d.witnessed() })},
		{"unless the standby has lost its record", "false",
			boots(atRecord, "?", func(d database) { d.witnessed().rejoin(nodeB) })},
		{"then its data decide", "true", boots(atRecord, atRecord, func(d database) { d.witnessed().rejoin(nodeB) })},
		{"nobody waits for an unknown standby", "true",
			func(d database) any { d.st.Node(nodeB).Name = "other"; return free()(d) }},
		{"or a removed one", "true", func(d database) any {
			d.ask("disable", d.instance(nodeB))
			d.st.Node(nodeB).Member, d.st.Policy.Nodes = false, slices.Delete(d.st.Policy.Nodes, 1, 2)
			return free()(d)
		}},
		{"without a promise, a new pair gives the standby up", "true",
			func(d database) any { return d.pair().WithoutStandby(d.now) == d.pair().Next(d.now, "a", "") }},
		{"a stopped primary retains its standby", "true", retained(func(d database) { d.stop() })},
		{"a running one may not", "false", retained(func(database) {})},
		{"nor one that is away", "false", retained(func(d database) { d.stop().st.Node(nodeA).Joined = false })},
		{"or has lent the role", "false", retained(func(d database) { d.stop().r.LentTo = nodeC })},
		{"or has revoked the right", "false", retained(func(d database) { d.stop().r.Sync = record.Revoked })},
		{"or has made another pair", "false", retained(func(d database) { d.rejoin(nodeB); d.alone(); d.stop() })},
		{"nor one that was away", "false", retained(func(d database) { d.stop().rejoin(nodeA) })},
	})
}

func TestWitness_Plan(t *testing.T) {
	t.Parallel()
	// plan has a cluster in which the first nodes are present.
	plan := func(nodes, present cluster.NodeID, spare int) func(database) any {
		return func(d database) any {
			for id := nodeC + 1; id <= nodes; id++ {
				n := d.st.ensureNode(id)
				n.Name, n.Member, n.Joined, n.Quorate = fmt.Sprint(id), true, true, true
				d.st.Policy.Nodes = append(d.st.Policy.Nodes, policyNode{ID: id, Name: n.Name})
			}
			for id := nodeA; id <= present; id++ {
				d.r.NoteReceipt(record.Receipt{Node: id, Counter: d.pair().Counter})
			}
			w := d.st.Placer.PlanWitnesses(d.r, Votes{Spare: spare, Of: func(cluster.NodeID) int { return 1 }})
			return Witnesses{Need: w.Need, Nodes: w.Nodes, Fallback: w.Fallback}
		}
	}
	playCases(t, []databaseCase{
		{"three nodes", Witnesses{Need: 1, Nodes: "c", Fallback: "c"}, plan(3, 3, 1)},
		{"one is absent", Witnesses{}, plan(3, 2, 1)},
		{"or leaving", Witnesses{}, func(d database) any { d.st.Node(nodeC).Leaving = true; return plan(3, 3, 1)(d) }},
		{"there is no standby", Witnesses{}, func(d database) any { d.alone(); return plan(3, 3, 1)(d) }},
		{"the better of two followers is the fallback", Witnesses{Need: 1, Nodes: "c 4", Fallback: "4"},
			func(d database) any {
				plan(4, 4, 1)(d)
				w := &world{d.planner, t, d.r}
				w.add("pg@4", 4, ServicePolicy{Relations: Relations{InstanceOf: pg, InstanceOn: 4}})
				d.st.Node(4).Instance, d.r.Followers = 4, append(d.r.Followers, resource.Follower{Node: "4"})
				d.st.Policy.Nodes = d.st.Policy.Nodes[:3]
				w.prefers(4)
				return plan(4, 4, 1)(d)
			}},
		{"a quorum disk lets one node work alone", Witnesses{}, plan(3, 3, 2)},
		{"four nodes", Witnesses{Need: 1, Nodes: "c 4", Fallback: "c"}, plan(4, 4, 1)},
		{"with a quorum device", Witnesses{Need: 1, Nodes: "c 4", Fallback: "c"}, plan(4, 4, 2)},
		{"five nodes", Witnesses{Need: 2, Nodes: "c 4 5"}, plan(5, 5, 2)},
		{"one is absent", Witnesses{Need: 1, Nodes: "c 4", Fallback: "c"}, plan(5, 4, 2)},
	})
}

func TestWitness_Evidence(t *testing.T) {
	t.Parallel()
	orphan := func(d database) {
		d.stop().restartInstance(nodeB)
		a := d.st.Node(nodeA)
		a.Member, a.Joined, a.Quorate, d.r.Confirmed = false, false, false, 0
	}
	missing := func(b string, change func(database)) func(database) any {
		return func(d database) any {
			orphan(d.witnessed())
			change(d)
			d.hold("-", b, atRecord)
			_, wait := d.st.Pairs.Successor(d.r)
			return wait.Text + "."
		}
	}
	receipt := func(from, of cluster.NodeID) func(database) any {
		return func(d database) any {
			d.st.Node(nodeC).Joined = false
			d.from(from, PairMsg{Op: PairReceipt, Pair: d.pair(), Receipt: record.Receipt{Node: of, Counter: 1}})
			return len(d.r.Receipts)
		}
	}
	type isNews struct{ first, repeated, unreadable bool }
	playCases(t, []databaseCase{
		{"the standby's receipt", "b has not confirmed", missing(atRecord, func(d database) { d.rejoin(nodeB) })},
		{"one for the present pair", "no confirmation from c", missing(atRecord, func(d database) {
			d.r.NoteReceipt(record.Receipt{Node: nodeC, Counter: 1, Revision: d.pair().Revision})
		})},
		{"its data", "on b, which was the synchronous standby", missing("?", func(database) {})},
		{"without a promise, only the primary", "with the newest data.",
			missing(atRecord, func(d database) { d.st.Pairs.mergePair(d.pair().Amend(d.now, Witnesses{})) })},
		{"a receipt counts", "1", receipt(nodeB, nodeB)},
		{"not for another node", "0", receipt(nodeA, nodeB)},
		{"nor before the join", "0", receipt(nodeC, nodeC)},
		{"none is not one for the first revision", "false",
			func(d database) any { return d.st.Pairs.hasSaved(d.r, "b") }},
		{"a fallback on an abandoned timeline is not ahead", names{"b"}, func(d database) any {
			const fork = "7 300 1:0 2:100 3:150"
			d.st.Pairs.mergePair(d.pair().Abandon(positionOf(fork)).Amend(d.now, Witnesses{}))
			orphan(d.witnessed())
			d.hold("-", atRecord, fork)
			return d.eligible()
		}},
		{"only a new successor is news", isNews{first: true}, func(d database) any {
			orphan(d.witnessed())
			d.hold("-", atRecord)
			news := func(p *resource.Position) bool {
				d.st.from, d.st.dirty = d.st.Node(nodeC).Process(), nil
				d.st.Pairs.applyPosition(PositionMsg{pg, record.PositionReport{Read: true, Position: p}})
				return len(d.st.dirty) > 0
			}
			p := positionOf(atRecord)
			return isNews{first: news(&p), repeated: news(&p), unreadable: news(nil)}
		}},
		{"the role of an agent has no witnesses", "0",
			func(d database) any { d.role().Synchronous = false; return len(d.st.Pairs.Roles()) }},
	})
}
