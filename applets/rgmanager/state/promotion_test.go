package state

import (
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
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
	type reaction struct {
		state      api.ServiceState
		target     cluster.NodeID
		tried      nodeIDs
		whyItStops string
	}
	falls := func(to string, scores ...string) func(database) any {
		return func(d database) any {
			d.scored(scores...).r.Tried = []cluster.NodeID{nodeC}
			d.score(nodeA, to)
			got := reaction{state: d.r.State, target: d.r.Target, tried: d.r.Tried}
			if all := d.st.RecentDecisions(); got.state == api.ServiceStopping {
				got.whyItStops = all[len(all)-1].Why
			}
			return got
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
		eligible   names
		verdictOnB scheduler.Verdict
	}
	type forced struct {
		eligible         names
		pairs, positions int
	}
	playCases(t, []databaseCase{
		{"what counts as a score", scores{a: 1000000, b: 0, c: -1}, func(d database) any {
			d.scored("+INFINITY", "0", "-5")
			of := d.st.Promotion.scoreOf
			return scores{a: of(d.r, nodeA), b: of(d.r, nodeB), c: of(d.r, nodeC)}
		}},
		{"each role must agree", choice{eligible: nil, verdictOnB: scheduler.NotPromotable}, func(d database) any {
			second(d)
			return choice{eligible: d.eligible(), verdictOnB: d.st.Placer.refusal(d.r, nodeB)}
		}},
		{"and each score", names{}, func(d database) any {
			d.scored("1").role().Scores = []string{"none", "s"}
			return d.eligible()
		}},
		{"a person's word is for one node, and makes no record", forced{eligible: names{"c"}}, func(d database) any {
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
		{"it falls below another", reaction{
			state: api.ServiceStopping, target: nodeB,
			whyItStops: "the promotion score of a has fallen below that of b",
		}, falls("0", "5", "1")},
		{"it falls to another", reaction{state: api.ServiceStarted, tried: nodeIDs{nodeC}}, falls("1", "5", "1")},
		{"it falls to 0, alone", reaction{state: api.ServiceStarted, tried: nodeIDs{nodeC}}, falls("0", "5")},
		{"it is deleted", reaction{
			state: api.ServiceStopping, whyItStops: "its agent has withdrawn the promotion score of a",
		}, falls("", "5")},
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
	type replication struct {
		instances, eligible names
		primary, standby    string
		data                int
	}
	type roles struct{ onA, onB, onC, ofService string }
	shown := func(change func(database)) func(database) any {
		return func(d database) any {
			change(d)
			x := d.st.Replication(d.r)
			return replication{
				instances: x.Instances, eligible: x.Eligible, primary: x.Primary, standby: x.SyncStandby,
				data: len(x.Data),
			}
		}
	}
	wait := func(change func(database)) func(database) any {
		return func(d database) any {
			change(d)
			w := d.st.Placer.WaitForPlace(d.r, d.st.Placer.Place(d.r, 0).Candidates)
			return api.Wait{For: w.For, On: w.On}
		}
	}
	lose := func(d database, id cluster.NodeID) { d.st.Node(id).Member, d.st.Node(id).Joined = false, false }
	type flaws struct{ lostIsShown, emptyIsComplete bool }
	playCases(t, []databaseCase{
		{"all is well", replication{instances: names{pg}, eligible: names{"b"}, primary: "a", standby: "b", data: 3},
			shown(func(database) {})},
		{"the standby is lost", replication{instances: names{pg}, primary: "a", data: 3},
			shown(func(d database) { lose(d, nodeB) })},
		{"an OCF role", replication{instances: names{pg}, eligible: names{"b"}}, shown(func(d database) {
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
		{"the roles of instances", roles{onA: api.RolePromoted, onB: api.RoleUnpromoted}, func(d database) any {
			d.ask("disable", d.instance(nodeC))
			of := d.st.Promotion.Role
			return roles{
				onA: of(d.instance(nodeA)), onB: of(d.instance(nodeB)), onC: of(d.instance(nodeC)), ofService: of(d.r),
			}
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
		{"an eligible node is on standby", api.Wait{For: api.WaitForStandby, On: "a"}, wait(func(d database) {
			d.alone()
			d.stop().st.Node(nodeA).Standby = true
		})},
		{"an eligible node is lost", api.Wait{For: api.WaitForPromotable, On: "a"},
			wait(func(d database) { d.alone(); lose(d.stop(), nodeA) })},
		{"the primary has all data, but another role has no score", api.Wait{For: api.WaitForPromotable, On: "a"},
			wait(func(d database) {
				d.alone()
				p := d.stop().st.PolicyOf(d.r)
				p.Roles = append(p.Roles, Role{Of: pg, Scores: []string{"none"}})
			})},
		{"the primary is no node", api.Wait{For: api.WaitForPromotable, On: "x"},
			wait(func(d database) { d.stop().st.Pairs.mergePair(d.pair().Next(d.now, "x", "")) })},
		{"the instance with a score is stopped", api.Wait{For: api.WaitForPromotable}, wait(func(d database) {
			d.scored("1").stop().ask("disable", d.instance(nodeA))
		})},
		{"the standby has all data, but another role has no score", api.Wait{For: api.WaitForPromotable, On: "b"},
			wait(func(d database) {
				d.witnessed().stop().restartInstance(nodeB)
				lose(d, nodeA)
				d.hold("-", atRecord, atRecord)
				p := d.st.PolicyOf(d.r)
				p.Roles = append(p.Roles, Role{Of: pg, Scores: []string{"none"}})
			})},
	})
}
