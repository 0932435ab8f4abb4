package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// TestPair_Right: only the messages of the right node, about the present pair, give or take the right of a standby.
func TestPair_Right(t *testing.T) {
	t.Parallel()
	const unsynced, synced, resigned, asked = record.Unsynced, record.Synced, record.Resigned, record.Revoked
	after := func(do func(database)) func(database) any {
		return func(d database) any { do(d); return d.st.Pairs.SyncState(d.r) }
	}
	says := func(id cluster.NodeID, op PairOp, age int64) func(database) {
		return func(d database) {
			m := PairMsg{Op: op, Pair: d.pair(), Incarnation: d.st.Pairs.IncarnationOf(pg, d.st.Node(nodeB))}
			m.Pair.Counter -= age
			d.from(id, m)
		}
	}
	revoked := func(then func(database)) func(database) {
		return func(d database) { says(nodeA, PairRevoke, 0)(d); then(d) }
	}
	appointsAfter := func(meanwhile func(database)) func(database) {
		return func(d database) { m := d.appointment(nodeC); meanwhile(d); d.from(nodeA, m) }
	}
	type counters struct{ clockBehind, clockAhead int64 }
	playCases(t, []databaseCase{
		{"a revocation", asked, after(says(nodeA, PairRevoke, 0))},
		{"of an old pair", synced, after(says(nodeA, PairRevoke, 1))},
		{"of a pair that nobody has saved", synced, after(says(nodeA, PairRevoke, -1))},
		{"from another node", synced, after(says(nodeC, PairRevoke, 0))},
		{"from another process", synced, after(func(d database) {
			d.r.OwnerInstance++
			says(nodeA, PairRevoke, 0)(d)
		})},
		{"after the resignation", resigned, after(func(d database) {
			says(nodeB, PairResign, 0)(d)
			says(nodeA, PairRevoke, 0)(d)
		})},
		{"a resignation of an old pair", synced, after(says(nodeB, PairResign, 1))},
		{"from another node", synced, after(says(nodeC, PairResign, 0))},
		{"from a stranger, of a pair without a standby", unsynced, after(func(d database) {
			d.alone()
			d.send(&Node{ID: 9}, PairMsg{Op: PairResign, Pair: d.pair()}.Encode(d.stamp()))
		})},
		{"another message of the standby", synced, after(says(nodeB, PairSaved, 0))},
		{"another message of the owner", synced, after(says(nodeA, PairSaved, 0))},
		{"a new pair", unsynced, after(says(nodeA, PairSaved, -1))},
		{"an appointment that comes again", asked, after(revoked(says(nodeA, PairAppoint, 0)))},
		{"an appointment from another node", unsynced, after(says(nodeC, PairAppoint, -1))},
		{"an appointment", synced, after(appointsAfter(func(database) {}))},
		{"of a node that has joined since", unsynced, after(appointsAfter(func(d database) { d.rejoin(nodeC) }))},
		{"of a node that is lost", unsynced,
			after(appointsAfter(func(d database) { d.st.Node(nodeC).Member = false }))},
		{"of an instance that has restarted", unsynced,
			after(appointsAfter(func(d database) { d.restartInstance(nodeC) }))},
		{"of an instance that was stopped all the time", unsynced, after(func(d database) {
			d.ask("disable", d.instance(nodeC))
			d.from(nodeA, d.appointment(nodeC))
		})},
		{"the standby joins", unsynced, after(func(d database) { d.rejoin(nodeB) })},
		{"its instance restarts", unsynced, after(func(d database) { d.restartInstance(nodeB) })},
		{"a resignation outlasts that", resigned, after(func(d database) {
			says(nodeB, PairResign, 0)(d)
			d.restartInstance(nodeB)
		})},
		{"a flag of its instance changes", synced, after(func(d database) { d.ask("freeze", d.instance(nodeB)) })},
		{"another instance restarts", synced, after(func(d database) { d.restartInstance(nodeC) })},
		{"a standby that has become remote has no right", names{"a"}, func(d database) any {
			d.role().Remote = []string{"b"}
			return d.eligible()
		}},
		{"a node without an instance has no life", Incarnation{}, func(d database) any {
			return d.st.Pairs.IncarnationOf("service:none", d.st.Node(nodeB))
		}},
		{"a saved pair appoints nobody", unsynced, after(func(d database) {
			m := d.appointment(nodeC)
			m.Op = PairSaved
			m.Pair.Primary = "b"
			d.from(nodeA, m)
		})},
		{"only an observation changes the followers", "2", func(d database) any {
			says(nodeA, PairAppoint, 0)(d)
			return len(d.r.Followers)
		}},
		{"a counter grows whatever the clock says", counters{clockBehind: 5001, clockAhead: 6000}, func(database) any {
			return counters{
				clockBehind: Pair{Counter: 5000}.Next(1, "", "").Counter,
				clockAhead:  Pair{}.Next(6000, "", "").Counter,
			}
		}},
	})
}

// TestPair_Released: commits go on without a standby only if it cannot use its right.
func TestPair_Released(t *testing.T) {
	t.Parallel()
	with := func(change func(d database, b *Node)) func(database) any {
		return func(d database) any { change(d, d.st.Node(nodeB)); return d.st.Pairs.SyncStandbyReleased(d.r) }
	}
	gone := func(why cluster.Reason, safe bool) func(database) any {
		return with(func(_ database, b *Node) { b.Member, b.GoneReason, b.Safe = false, why, safe })
	}
	playCases(t, []databaseCase{
		{"it works", "false", with(func(database, *Node) {})},
		{"it is revoked", "false", with(func(d database, _ *Node) {
			d.from(nodeA, PairMsg{Op: PairRevoke, Pair: d.pair()})
		})},
		{"it has resigned", "true", with(func(d database, _ *Node) {
			d.from(nodeB, PairMsg{Op: PairResign, Pair: d.pair()})
		})},
		{"it has failed, and is not fenced", "false", gone(cluster.Failed, false)},
		{"it is fenced", "true", gone(cluster.Failed, true)},
		{"its rgmanager has ended", "true", gone(cluster.Died, false)},
		{"it is not known", "true", with(func(_ database, b *Node) { b.Name = "other" })},
		{"it is removed", "true", with(func(d database, b *Node) {
			d.ask("disable", d.instance(nodeB))
			b.Member, b.GoneReason, b.Safe = false, cluster.Failed, false
			d.st.Policy.Nodes = append(d.st.Policy.Nodes[:1], d.st.Policy.Nodes[2])
		})},
	})
}

func TestPair_PlanStandby(t *testing.T) {
	t.Parallel()
	plan := func(followers string, change func(database)) func(database) any {
		return func(d database) any {
			change(d)
			var all []resource.Follower
			for node := range strings.FieldsSeq(followers) {
				all = append(all, resource.Follower{Node: node})
			}
			return d.st.Placer.PlanSyncStandby(d.r, all)
		}
	}
	same, unfit := func(database) {}, resource.Health{Unfit: "full"}
	standby := func(d database) { d.st.Node(nodeB).Standby, d.st.Node(nodeC).Standby = true, true }
	sites := func(a, b, c string, change func(database)) func(database) {
		return func(d database) {
			all := d.st.Policy.Nodes
			all[0].Site, all[1].Site, all[2].Site = a, b, c
			change(d)
		}
	}
	far := func(change func(database)) func(database) { return sites("A", "A", "B", change) }
	playCases(t, []databaseCase{
		{"another site comes before the present one", "3", plan("b c", far(same))},
		{"and before the failover domain", "3", plan("b c", far(func(d database) {
			d.st.PolicyOf(d.r).Domain = "d"
			d.st.Policy.Domains = []scheduler.Domain{{Name: "d", Ordered: true,
				Nodes: []scheduler.DomainNode{{ID: nodeA, Priority: 1}, {ID: nodeB, Priority: 2}}}}
		}))},
		{"but not before a switchover", "2", plan("b c", far(func(d database) { d.r.Target = nodeB }))},
		{"even if the present one is there", "3",
			plan("b c", sites("A", "B", "A", func(d database) { d.r.Target = nodeC }))},
		{"nobody follows there", "2", plan("b", far(same))},
		{"the instance there is unfit", "2", plan("b c", far(func(d database) { d.check(nodeC, unfit) }))},
		{"or remote", "2", plan("b c", far(func(d database) { d.role().Remote = []string{"c"} }))},
		{"or could not take over", "2", plan("b c", far(func(d database) { d.st.Node(nodeC).Standby = true }))},
		{"if none could, the data are safer there", "3", plan("b c", far(standby))},
		{"an unknown site is not another one", "2", plan("b c", sites("A", "A", "", same))},
		{"nobody follows", "0", plan("", same)},
		{"the owner and strangers are none", "0", plan("a x", same)},
		{"the present one stays", "3", plan("b c", func(d database) { d.from(nodeA, d.appointment(nodeC)) })},
		{"it does not follow", "3", plan("c", same)},
		{"the target of a switchover", "3", plan("b c", func(d database) { d.r.Target = nodeC })},
		{"also with an old configuration", "3", plan("b c", func(d database) {
			d.r.Target, d.st.Node(nodeC).ConfigVersion = nodeC, 0
		})},
		{"it is leaving", "0", plan("b", func(d database) { d.st.Node(nodeB).Leaving = true })},
		{"it is remote", "0", plan("b", func(d database) { d.role().Remote = []string{"b"} })},
		{"it is unfit", "3", plan("b c", func(d database) { d.check(nodeB, unfit) })},
		{"a stall changes nothing", "2", plan("b c",
			func(d database) { d.check(nodeB, resource.Health{Stalled: "x"}) })},
		{"but the only one", "2", plan("b", func(d database) { d.check(nodeB, unfit) })},
		{"none could run the service", "2", plan("c b", standby)},
		{"and the present one does not follow", "3", plan("c", standby)},
	})
}

func TestPair_Switchover(t *testing.T) {
	t.Parallel()
	awaits := func(target cluster.NodeID, change func(database)) func(database) any {
		return func(d database) any {
			d.from(nodeC, RequestMsg{ID: 1, Request: Relocate{Service: d.r.Name, Node: target}})
			change(d)
			return d.st.Pairs.AwaitsSyncStandby(d.r)
		}
	}
	same := func(database) {}
	refusal := func(target cluster.NodeID, change func(database)) func(database) any {
		return func(d database) any { change(d); return d.st.Placer.refusal(d.r, target) == scheduler.NotPromotable }
	}
	type isNews struct{ follower, repeated, revoke bool }
	playCases(t, []databaseCase{
		{"to the synchronous standby", "false", awaits(nodeB, same)},
		{"to any node", "false", awaits(0, same)},
		{"to a follower", "true", awaits(nodeC, same)},
		{"the standby has lost its right", "true", awaits(nodeB, func(d database) { d.rejoin(nodeB) })},
		{"its stop is done", "false", awaits(nodeC, func(d database) { d.r.Task = record.NoTask })},
		{"a recovery", "false", awaits(nodeC, func(d database) { d.r.State = api.ServiceRecoverable })},
		{"a plain stop", "false", awaits(nodeC, func(d database) { d.r.AfterStop = record.AfterStopStay })},
		{"an OCF role", "false", awaits(nodeC, func(d database) { d.role().Synchronous = false })},
		{"not to a node that does not follow", "true", refusal(nodeC, func(d database) { d.observe(nil, "b") })},
		{"unless it has all data", "false", refusal(nodeB, func(d database) { d.observe(nil) })},
		{"a follower is not eligible for a start", "true", refusal(nodeC, func(d database) { d.stop() })},
		{"a new follower or standby is news, and new numbers are none", isNews{follower: true, revoke: true},
			func(d database) any {
				news := func(m PairMsg) bool {
					d.st.from = d.st.Node(nodeA).Process()
					d.st.dirty = nil
					d.st.Pairs.applyPair(m)
					return len(d.st.dirty) > 0
				}
				seen := PairMsg{Op: PairObserve, Observation: Observation{Followers: []resource.Follower{{Node: "b"}}}}
				seen.Pair = d.pair()
				revoke := PairMsg{Op: PairRevoke, Pair: d.pair()}
				return isNews{follower: news(seen), repeated: news(seen), revoke: news(revoke)}
			}},
		{"a start forgets the followers", "[]", func(d database) any {
			d.ask("restart", d.r)
			return d.r.Followers
		}},
	})
}

func TestPair_Wire(t *testing.T) {
	t.Parallel()
	half := strings.Repeat("n", maxName/2)
	decode := func(m PairMsg) func(database) any {
		return func(d database) any { _, _, err := d.st.Decode(m.Encode(d.stamp())); return err != nil }
	}
	playCases(t, []databaseCase{
		{"an unknown operation", "true", decode(PairMsg{Op: pairOpCount})},
		{"names that fit into a setting", "false", decode(PairMsg{Pair: Pair{Primary: half, SyncStandby: half[1:]}})},
		{"names that do not", "true", decode(PairMsg{Pair: Pair{Primary: half, SyncStandby: half}})},
	})
}

// TestRole_Promote: a person's word makes a node promotable, and nothing else.
func TestRole_Promote(t *testing.T) {
	t.Parallel()
	type underWay struct {
		summary  string
		disabled bool
		tried    nodeIDs
	}
	promote := func(id cluster.NodeID, change func(database)) func(database) any {
		return func(d database) any {
			change(d)
			d.replies = nil
			d.from(nodeA, RequestMsg{ID: 1, Request: Promote{Service: d.r.Name, Node: id, AcceptLoss: true}})
			if len(d.replies) == 0 {
				return underWay{summary: d.r.Summary(), disabled: d.st.lifecycle.disabled(d.r), tried: d.r.Tried}
			}
			return int(d.replies[0].Result)
		}
	}
	stopped := func(change func(database)) func(database) {
		return func(d database) { change(d.stop()) }
	}
	is := func(r api.Result) string { return fmt.Sprint(int(r)) }
	same := func(database) {}
	playCases(t, []databaseCase{
		{"the owner", is(api.ResultOK), promote(nodeA, same)},
		{"another node", is(api.ResultAlreadyRunning), promote(nodeC, same)},
		{"no node", is(api.ResultNoNode), promote(0, stopped(same))},
		{"no role", is(api.ResultInvalid), promote(nodeC, func(d database) { d.st.PolicyOf(d.r).Roles = nil })},
		{"it has failed", is(api.ResultFail),
			promote(nodeC, stopped(func(d database) { d.r.State = api.ServiceFailed }))},
		{"a stop has failed", is(api.ResultFail),
			promote(nodeC, stopped(func(d database) { d.r.StopFailedOn = nodeA }))},
		{"locked", is(api.ResultAgain), promote(nodeC, stopped(func(d database) { d.st.Locked = true }))},
		{"an unfenced node may run the primary", is(api.ResultFencePending), promote(nodeC, stopped(func(d database) {
			d.r.LocationKnown, d.st.Node(nodeB).ServicesKnown = false, false
		}))},
		{"the node is leaving", is(api.ResultNoNode), promote(nodeC, stopped(func(d database) {
			d.st.Node(nodeC).Leaving = true
		}))},
		{"its instance is stopped", is(api.ResultDepend), promote(nodeC, stopped(func(d database) {
			d.ask("disable", d.instance(nodeC))
		}))},
		{"a dependency is stopped", is(api.ResultDepend), promote(nodeC, stopped(func(d database) {
			d.ask("disable", d.instance(nodeB))
			d.st.PolicyOf(d.r).Depend = []string{d.instance(nodeB).Name}
		}))},
		{"all is well", underWay{summary: "db starting on 3"}, promote(nodeC, stopped(func(d database) {
			d.r.Tried = []cluster.NodeID{nodeB}
		}))},
		{"an eligible node needs no word", "a b", func(d database) any {
			promote(nodeA, stopped(same))(d)
			return d.pair().Setting().Value
		}},
		{"another one does", is(api.ResultNo), func(d database) any {
			d.stop().from(nodeA, RequestMsg{ID: 1, Request: Promote{Service: d.r.Name, Node: nodeC}})
			return int(d.replies[len(d.replies)-1].Result)
		}},
		{"the answer follows the start", "1", func(d database) any {
			promote(nodeA, stopped(same))(d)
			d.done(d.r, true)
			return len(d.replies)
		}},
		{"a person accepts what was promoted by hand", is(api.ResultOK), promote(nodeC, func(d database) {
			seen := []record.NodeResult{{Node: nodeA, What: record.SeenNothing},
				{Node: nodeB, What: record.SeenNothing},
				{Node: nodeC, What: record.SeenWhole}}
			d.r.Refresh = record.RefreshState{Phase: record.RefreshUndecided, Seen: seen}
		})},
	})
}

func TestPair_NodeIsRenamed(t *testing.T) {
	t.Parallel()
	rename := func(d database, was string) string {
		d.st.overrides.renameSettings(was, "new")
		return d.pair().Setting().Value
	}
	playCases(t, []databaseCase{
		{"the standby", "a new", func(d database) any { return rename(d.stop(), "b") }},
		{"another node", "a b", func(d database) any { return rename(d.stop(), "c") }},
		{"a running primary makes its own pair", "a b", func(d database) any { return rename(d, "b") }},
	})
}

func TestPair_Shutdown(t *testing.T) {
	t.Parallel()
	awaits := func(change func(database)) func(database) any {
		return func(d database) any {
			d.alone()
			d.role().Remote = []string{"c"}
			change(d)
			d.from(nodeA, LeavingMsg{})
			return d.st.Pairs.AwaitsSyncStandby(d.r)
		}
	}
	playCases(t, []databaseCase{
		{"a standby can catch up", "true", awaits(func(database) {})},
		{"it is leaving too", "false",
			awaits(func(d database) { d.ask("freeze", d.instance(nodeB)); d.from(nodeB, LeavingMsg{}) })},
		{"the role is being disabled", "false",
			awaits(func(d database) { d.from(nodeC, RequestMsg{ID: 1, Request: Disable{Service: d.r.Name}}) })},
	})
}

func TestPair_Questions(t *testing.T) {
	t.Parallel()
	deletes := func(value string) func(database) any {
		return func(d database) any {
			d.from(nodeA, RequestMsg{Request: setting("b", resource.RebuildAttribute(pg), value, api.UntilReboot)})
			return d.st.Pairs.RebuildDeletesOld(pg, "b")
		}
	}
	playCases(t, []databaseCase{
		{"a rebuild keeps the old data", "false", deletes("1")},
		{"unless it is told otherwise", "true", deletes(resource.RebuildDeletingOld)},
		{"an unfenced standby blocks commits", "true", func(d database) any {
			b := d.st.Node(nodeB)
			b.Member, b.Safe, b.GoneReason = false, false, cluster.Failed
			return d.st.Pairs.BlockingStandby(d.r) == b
		}},
		{"only data that were read can be unreadable", names{"c"}, func(d database) any {
			d.stop().hold(atRecord, "-", "?")
			return d.where(func(n *Node) bool {
				return strings.Contains(d.st.Pairs.waitForInstance(d.r, n.Name, "").Text, "cannot read")
			})
		}},
		{"a lost node is not said to be running", "false", func(d database) any {
			d.stop().hold("?")
			d.st.Node(nodeA).Joined = false
			return strings.Contains(d.st.Pairs.waitForInstance(d.r, "a", "").Text, "is running")
		}},
	})
}
