package state

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// scored makes the role one of an OCF agent, with these scores from a on. It runs on a.
func (d database) scored(scores ...string) database {
	*d.role() = Role{Of: pg, Scores: []string{"s"}}
	d.st.relations = newRelationIndex(d.st.Policy)
	d.st.Settings = nil
	for i, score := range scores {
		d.score(cluster.NodeID(i+1), score)
	}
	return d
}

// score sets a promotion score, or deletes it with "".
func (d database) score(id cluster.NodeID, value string) {
	d.from(id, RequestMsg{ID: 1, Request: SetAttribute{Delete: value == "", Attribute: api.Attribute{
		Node: d.st.NodeName(id), Name: "s", Value: value, Lifetime: api.UntilReboot,
	}}})
}

func TestRole_Scores(t *testing.T) {
	t.Parallel()
	falls := func(to string, scores ...string) func(database) any {
		return func(d database) any {
			d.scored(scores...).r.Tried = []cluster.NodeID{nodeC}
			d.score(nodeA, to)
			all := d.st.RecentDecisions()
			return fmt.Sprint(d.r.State, " to ", d.r.Target, " ", d.r.Tried, ": ", all[len(all)-1].Why)
		}
	}
	rises := func(id cluster.NodeID, before int64) func(database) any {
		return func(d database) any {
			d.scored("5", "5", "5").r.Tried = []cluster.NodeID{nodeA, nodeB}
			d.st.Promotion.noteRise(d.r, id, before)
			return d.r.Rescored
		}
	}
	// second adds a role in front of the synchronous one, whose score no node has.
	second := func(d database) {
		p := d.st.PolicyOf(d.r)
		p.Roles = []Role{{Of: pg, Scores: []string{"none"}}, p.Roles[0]}
	}
	type scores struct{ a, b, c int64 }
	type choice struct {
		eligible   string
		verdictOnB scheduler.Verdict
	}
	type forced struct {
		eligible         string
		pairs, positions int
	}
	playCases(t, []databaseCase{
		{"what counts as a score", scores{a: 1000000, b: 0, c: -1}, func(d database) any {
			d.scored("+INFINITY", "0", "-5")
			of := d.st.Promotion.scoreOf
			return scores{a: of(d.r, nodeA), b: of(d.r, nodeB), c: of(d.r, nodeC)}
		}},
		{"each role must agree", choice{eligible: "", verdictOnB: scheduler.NotPromotable}, func(d database) any {
			second(d)
			return choice{eligible: d.eligible(), verdictOnB: d.st.Placer.refusal(d.r, nodeB)}
		}},
		{"and each score", "", func(d database) any {
			d.scored("1").role().Scores = []string{"none", "s"}
			return d.eligible()
		}},
		{"a person's word is for one node, and makes no record", forced{eligible: "c"}, func(d database) any {
			d.scored().stop().from(nodeC,
				RequestMsg{ID: 1, Request: Promote{Service: d.r.Name, Node: nodeC, AcceptLoss: true}})
			return forced{
				eligible: d.eligible(), pairs: d.st.Settings.count(SettingPair),
				positions: d.st.Settings.count(SettingPosition),
			}
		}},
		{"without a score, a person must accept the loss", "false", func(d database) any {
			return d.st.Promotion.forcePromotion(d.scored().stop().r, Promote{Service: d.r.Name, Node: nodeC})
		}},
		{"it falls below another", "stopping to 2 []: the promotion score of a has fallen below that of b",
			falls("0", "5", "1")},
		{"it falls to another", "started to 0 [3]", falls("1", "5", "1")},
		{"it falls to 0, alone", "started to 0 [3]", falls("0", "5")},
		{"it is deleted", "stopping to 0 []: its agent has withdrawn the promotion score of a", falls("", "5")},
		{"while the role is frozen", "started", func(d database) any {
			d.scored("5", "1").ask("freeze", d.r)
			d.score(nodeA, "")
			return d.r.State
		}},
		{"the score of a node that was tried rises", "true", rises(nodeB, 4)},
		{"it stays", "false", rises(nodeB, 5)},
		{"that of the owner", "false", rises(nodeA, 4)},
		{"that of a node that was not tried", "false", rises(nodeC, 4)},
	})
}

// TestRole_Shown: what people are told of a role and its instances.
func TestRole_Shown(t *testing.T) {
	t.Parallel()
	shown := func(change func(database)) func(database) any {
		return func(d database) any {
			change(d)
			x := d.st.Replication(d.r)
			return fmt.Sprint(x.Instances, x.Eligible, " ", x.Primary, "/", x.SyncStandby, " ", len(x.Data), ".")
		}
	}
	wait := func(change func(database)) func(database) any {
		return func(d database) any {
			change(d)
			w := d.st.Placer.WaitForPlace(d.r, d.st.Placer.Place(d.r, 0).Candidates)
			return fmt.Sprint(w.For, " ", w.On)
		}
	}
	lose := func(d database, id cluster.NodeID) { d.st.Node(id).Member, d.st.Node(id).Joined = false, false }
	type flaws struct{ lostIsShown, emptyIsComplete bool }
	playCases(t, []databaseCase{
		{"all is well", "[service:pg] [b] a/b 3.", shown(func(database) {})},
		{"the standby is lost", "[service:pg] [] a/ 3.", shown(func(d database) { lose(d, nodeB) })},
		{"an OCF role", "[service:pg] [b] / 0.", shown(func(d database) {
			d.scored("1", "1", "1").ask("disable", d.instance(nodeC))
		})},
		{"what a lost instance has said is not shown, and one without data is not complete", flaws{},
			func(d database) any {
				d.check(nodeC, healthOf("full"))
				d.st.Pairs.mergePair(d.pair().Next(d.now, "", ""))
				lose(d, nodeC)
				d.stop().hold(atNothing, atNothing)
				x := d.st.Replication(d.r)
				return flaws{lostIsShown: x.On("c").Health.Unfit != "", emptyIsComplete: x.On("a").Complete}
			}},
		{"the roles of instances", "promoted/unpromoted//.", func(d database) any {
			d.ask("disable", d.instance(nodeC))
			return d.st.Promotion.Role(d.instance(nodeA)) + "/" + d.st.Promotion.Role(d.instance(nodeB)) + "/" +
				d.st.Promotion.Role(d.instance(nodeC)) + "/" +
				d.st.Promotion.Role(d.r) + "."
		}},
		{"an instance whose role is stopping", "unpromoted", func(d database) any {
			d.from(nodeC, RequestMsg{ID: 1, Request: Disable{Service: d.r.Name}})
			return d.st.Promotion.Role(d.instance(nodeA))
		}},
		{"the owner needs no switchover", "false", func(d database) any {
			d.check(nodeA, healthOf("full"))
			_, notPromotable := d.st.Promotion.promotionScore(d.r, nodeA, true)
			return notPromotable
		}},
		{"an eligible node is on standby", "standby a", wait(func(d database) {
			d.alone()
			d.stop().st.Node(nodeA).Standby = true
		})},
		{"an eligible node is lost", "eligible a", wait(func(d database) { d.alone(); lose(d.stop(), nodeA) })},
		{"the primary has all data, but another role has no score", "eligible a", wait(func(d database) {
			d.alone()
			p := d.stop().st.PolicyOf(d.r)
			p.Roles = append(p.Roles, Role{Of: pg, Scores: []string{"none"}})
		})},
		{"the primary is no node", "eligible x",
			wait(func(d database) { d.stop().st.Pairs.mergePair(d.pair().Next(d.now, "x", "")) })},
		{"the instance with a score is stopped", "eligible ", wait(func(d database) {
			d.scored("1").stop().ask("disable", d.instance(nodeA))
		})},
		{"the standby has all data, but another role has no score", "eligible b", wait(func(d database) {
			d.witnessed().stop().restartInstance(nodeB)
			lose(d, nodeA)
			d.hold("-", atRecord, atRecord)
			p := d.st.PolicyOf(d.r)
			p.Roles = append(p.Roles, Role{Of: pg, Scores: []string{"none"}})
		})},
	})
}
