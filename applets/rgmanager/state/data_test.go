package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// TestData_AfterABoot: the record comes from a disk, and the instances say what they hold.
func TestData_AfterABoot(t *testing.T) {
	t.Parallel()
	alone := func(d database) { d.alone() }
	noPosition := func(d database) { d.st.Pairs.setLastKnown(pg, resource.Position{}) }
	abandoned := func(d database) { d.st.Pairs.mergePair(d.pair().Abandon(positionOf(atNew)).Next(d.now, "a", "")) }
	noRecord := func(d database) { noPosition(d); d.st.Pairs.mergePair(d.pair().Next(d.now, "", "")) }
	remote := func(d database) { d.alone(); d.role().Remote = []string{"c"} }
	for _, tc := range []struct {
		name    string
		record  func(database)
		a, b, c string
		wait    api.Obstacle
		waitOn  string
		allowed names // allowed are the nodes that a person may promote without accepting a loss
	}{
		{"all agree", nil, atRecord, atRecord, atOld, "", "", names{"a", "b"}},
		{"one has not answered", nil, atRecord, atRecord, "-", api.WaitForAgent, "c", nil},
		{"a third instance is unreadable", nil, atRecord, atRecord, "?", "", "", nil},
		{"the primary is unreadable", nil, "?", atRecord, atRecord, api.WaitForPromotable, "a", nil},
		{"the standby is unreadable", nil, atRecord, "?", atRecord, api.WaitForPromotable, "b", nil},
		{"the primary has old data", nil, atOld, atRecord, atOld, api.WaitForDecision, "a", names{"b"}},
		{"all have old data", alone, atOld, atOld, atOld, api.WaitForDecision, "a", nil},
		{"a primary that was alone has old data", alone, atOld, atRecord, atOld, api.WaitForDecision, "a", nil},
		{"the primary has no data", nil, atNothing, atRecord, atRecord, api.WaitForDecision, "a", names{"b", "c"}},
		{"the primary has another database", nil, atForeign, atRecord, atOld, api.WaitForDecision, "a", names{"b"}},
		{"the standby has old data", nil, atRecord, atOld, atOld, api.WaitForDecision, "a", nil},
		{"the standby was promoted", nil, atNew, atChild, atNew, api.WaitForDecision, "a", names{"b"}},
		{"a third instance is ahead", nil, atRecord, atRecord, atNew, api.WaitForDecision, "a", names{"c"}},
		{"a third instance has another database", nil, atRecord, atRecord, atForeign, "", "", names{"a", "b"}},
		{"an instance is ahead on an abandoned timeline", abandoned, atRecord, atNew, atOld, "", "", names{"a", "b"}},
		{"the data are newer than the record", alone, atChild, atNew, "?", api.WaitForPromotable, "c", nil},
		{"a remote instance need not be seen", remote, atChild, atNew, "?", "", "", names{"a"}},
		{"no position and no data", func(d database) { alone(d); noPosition(d) }, atNothing, atNothing, atNothing,
			api.WaitForDecision, "a", nil},
		{"no position and an empty standby", noPosition, atNew, atNothing, atNew, api.WaitForDecision, "a", nil},
		{"no record", noRecord, atNothing, atNew, atForeign, api.WaitForPromotable, "", names{"b", "c"}},
		{"no record, and one has not answered", noRecord, atNew, atNew, "-", api.WaitForPromotable, "", nil},
		{"no record, and one is unreadable", noRecord, atNew, atOld, "?", api.WaitForPromotable, "", names{"a"}},
	} {
		d := newDatabase(t)
		if tc.record != nil {
			tc.record(d)
		}
		d.stop()
		d.rejoin(nodeA)
		d.rejoin(nodeB)
		d.hold(tc.a, tc.b, tc.c)
		var w api.Wait
		if !slices.Equal(d.eligible(), names{"a"}) {
			w = d.st.Promotion.waitForPromotable(d.r)
		}
		allowed := d.where(func(n *Node) bool { return d.st.Pairs.hasCompleteData(d.r, n.Name) })
		if diff := diffFields(tc.allowed, allowed); diff != "" {
			t.Errorf("%s: the nodes with complete data (-want +got):\n%s", tc.name, diff)
		}
		if w.For != tc.wait || w.On != tc.waitOn || w.For != "" && len(d.eligible()) > 0 {
			t.Errorf("%s: %q are eligible, and it waits for %+v", tc.name, d.eligible(), w)
		}
		unreadable := map[string]string{"a": tc.a, "b": tc.b, "c": tc.c}[w.On] == "?"
		if strings.Contains(w.Text, "cannot read its data") != unreadable {
			t.Errorf("%s: the reason is %q", tc.name, w.Text)
		}
	}
}

func TestData_Primary(t *testing.T) {
	t.Parallel()
	// lend begins a switchover to b.
	lend := func(d database) {
		d.from(nodeC, RequestMsg{ID: 1, Request: Relocate{Service: d.r.Name, Node: nodeB}})
		d.done(d.r, true)
	}
	retry := func(d database) { // a's promotion fails, and so does that of every other node
		d.alone()
		d.ask("restart", d.r)
		d.done(d.r, false)
		d.done(d.r, true)
	}
	type known struct{ ownAfterStart, otherAfterStart, otherAfterSuccess bool }
	playCases(t, []databaseCase{
		{"an instance that has kept running waits for nobody", names{"a", "b"},
			func(d database) any { return d.stop().eligible() }},
		{"but not against one that is ahead", names{"b"}, func(d database) any {
			d.stop().hold(atRecord, "-", atNew)
			return d.eligible()
		}},
		{"after its restart it must be read", names{"b"}, func(d database) any {
			d.stop().restartInstance(nodeA)
			return d.eligible()
		}},
		{"a standby need not confirm a pair that this state has seen", names{"a", "b"}, func(d database) any {
			d.stop().restartInstance(nodeA)
			d.hold(atRecord, "?", "?")
			return d.eligible()
		}},
		{"the restart of another instance does not matter", names{"a", "b"}, func(d database) any {
			d.stop().restartInstance(nodeC)
			d.rejoin(nodeC)
			return d.eligible()
		}},
		{"an instance that starts is waited for", "c", func(d database) any {
			d.stop().ask("disable", d.instance(nodeC))
			d.hold(atRecord, atRecord)
			d.from(nodeC, RequestMsg{ID: 1, Request: Enable{Service: d.instance(nodeC).Name}})
			return d.st.Pairs.Unread(d.r)
		}},
		{"what a lost node has said does not count", "<nil>", func(d database) any {
			d.stop().hold("-", "-", atNew)
			d.st.Node(nodeC).Member = false
			return d.st.Pairs.positionOn(d.r, "c")
		}},
		{"a primary that joins with the service stays confirmed", names{"a", "b"}, func(d database) any {
			d.rejoin(nodeA)
			return d.stop().eligible()
		}},
		{"while another node has the service, it may be the primary", names{"b"}, func(d database) any {
			lend(d)
			return d.eligible()
		}},
		{"after that node's report, it is not", "db starting on 1", func(d database) any {
			lend(d)
			d.done(d.r, false)
			d.done(d.r, true)
			return d.r.Summary()
		}},
		{"unless it has joined since", "0", func(d database) any {
			lend(d)
			d.from(nodeB, JoinMsg{Serial: 2, ConfigVersion: 1})
			return d.r.Confirmed
		}},
		{"an old pair that the owner tells confirms nothing", "1", func(d database) any {
			lend(d)
			d.from(nodeB, PairMsg{Op: PairSaved, Pair: Pair{Service: pg, Counter: 1, Primary: "b"}})
			return d.r.Confirmed
		}},
		{"or a further node has got the service", "0", func(d database) any {
			lend(d)
			d.r.BeginStart(d.st.event(), d.st.Node(nodeC).Process())
			return d.r.Confirmed
		}},
		{"a node that has made the pair knows that it is the newest", names{"b"}, func(d database) any {
			lend(d)
			d.from(nodeB, PairMsg{Op: PairSaved, Pair: d.pair().Next(d.now, "b", "")})
			return d.eligible()
		}},
		{"a node that gives it away does not", "1", func(d database) any {
			lend(d)
			d.from(nodeB, PairMsg{Op: PairSaved, Pair: d.pair().Next(d.now, "a", "")})
			return d.r.Confirmed
		}},
		{"an answer does not repeat a promotion that has failed", "db stopped", func(d database) any {
			retry(d)
			d.hold(atRecord, atRecord, atRecord)
			return d.r.Summary()
		}},
		{"nor does one that leaves the primary in doubt", "0", func(d database) any {
			d.stop().restartInstance(nodeA)
			d.st.from = d.st.Node(nodeA).Process()
			d.st.Pairs.applyPosition(PositionMsg{pg, record.PositionReport{Read: true}})
			return len(d.st.dirty)
		}},
		{"unless it was missing", "db starting on 1 after c reported its replication position", func(d database) any {
			retry(d)
			d.restartInstance(nodeA)
			d.hold(atRecord, atRecord, atRecord)
			all := d.st.RecentDecisions()
			return d.r.Summary() + " after " + all[len(all)-1].Cause
		}},
		{"an instance that stops is no longer waited for", "db starting on 1", func(d database) any {
			d.alone()
			d.stop().restartInstance(nodeA)
			d.ask("enable", d.r)
			d.hold(atRecord, atRecord)
			d.from(nodeC, RequestMsg{ID: 1, Request: Disable{Service: d.instance(nodeC).Name}})
			return d.r.Summary()
		}},
		{"a start ends what its node has said, and its success what all have", known{otherAfterStart: true},
			func(d database) any {
				d.alone()
				d.stop().hold(atRecord, atRecord, atRecord)
				d.from(nodeC, RequestMsg{ID: 1, Request: Enable{Service: d.r.Name}})
				d.done(d.r, false)
				has := func(node string) bool { return d.st.Pairs.positionOn(d.r, node) != nil }
				got := known{ownAfterStart: has("a"), otherAfterStart: has("b")}
				d.done(d.r, true)
				d.ask("enable", d.r)
				got.otherAfterSuccess = has("b")
				return got
			}},
		{"a text without a position", "disagree: the cluster recorded a as the last primary; a holds no data",
			func(d database) any {
				d.st.Pairs.setLastKnown(pg, resource.Position{})
				d.stop().hold(atNothing)
				return d.st.Pairs.disagreement(d.r).Text
			}},
	})
}

func TestData_Holding(t *testing.T) {
	t.Parallel()
	read := func(d database) any { return d.instance(nodeB).Data.Read }
	type equal struct{ noneToSome, someToNone, noneToNone bool }
	playCases(t, []databaseCase{
		{"not beside a primary", "false", func(d database) any { d.hold("-", atNew); return read(d) }},
		{"not from an instance that is stopping", "false", func(d database) any {
			d.stop().from(nodeC, RequestMsg{ID: 1, Request: Disable{Service: d.instance(nodeB).Name}})
			d.hold("-", atNew)
			return read(d)
		}},
		{"not from another process", "false", func(d database) any {
			d.stop().instance(nodeB).OwnerInstance++
			d.hold("-", atNew)
			return read(d)
		}},
		{"not for a service that nothing promotes", "false", func(d database) any {
			d.from(nodeA, PositionMsg{"service:none", record.PositionReport{Read: true}})
			d.from(nodeA, HealthMsg{Service: "service:none"})
			d.from(nodeA, PositionMsg{d.r.Name, record.PositionReport{Read: true}})
			return d.r.Data.Read
		}},
		{"an answer differs from none", equal{noneToNone: true}, func(d database) any {
			some, none := record.PositionReport{Read: true, Position: new(positionOf(atNew))},
				record.PositionReport{Read: true}
			return equal{noneToSome: none.Equal(some), someToNone: some.Equal(none), noneToNone: none.Equal(none)}
		}},
		{"a position has one form", `position "7 0 1 1:0"`, func(d database) any {
			odd := resource.Position{System: "7 0", End: 1, History: []resource.Timeline{{ID: 1}}}
			_, _, err := d.st.Decode(PositionMsg{pg,
				record.PositionReport{Read: true, Position: &odd}}.Encode(d.stamp()))
			return err
		}},
	})
}

func TestData_Record(t *testing.T) {
	t.Parallel()
	stamp := func(d database) int64 { return d.st.Settings.Get(SettingPosition, pg).MadeAt }
	type goal struct {
		position   string
		switchover bool
	}
	reach := func(d database) any {
		p, switchover := d.st.PositionToReach(d.r)
		return goal{position: p.String(), switchover: switchover}
	}
	switchover := func(end string) func(database) any {
		return func(d database) any {
			d.from(nodeC, RequestMsg{ID: 1, Request: Relocate{Service: d.r.Name, Node: nodeB}})
			d.hold(end)
			d.done(d.r, true)
			return reach(d)
		}
	}
	rollback := func(old, own string) func(database) any {
		return func(d database) any {
			d.stop().hold(old)
			return d.st.Pairs.RollbackTo(d.r, d.pair(), positionOf(own))
		}
	}
	last := goal{position: "0/C8 on timeline 2"}
	type saves struct{ ofSame, ofNone int64 }
	type remembered struct {
		count  int
		oldest resource.Timeline
	}
	type loss struct {
		abandoned []resource.Timeline
		lastKnown string
		eligible  names
	}
	type kept struct {
		pair, lastKnown string
		on              bool
		counter         int64
	}
	playCases(t, []databaseCase{
		{"the same position is not saved again, and none always is", saves{ofSame: 0, ofNone: 2},
			func(d database) any {
				before := stamp(d)
				d.observe(nil, "b", "c")
				same := stamp(d) - before
				d.st.Pairs.setLastKnown(pg, resource.Position{})
				d.st.Pairs.setLastKnown(pg, resource.Position{})
				return saves{ofSame: same, ofNone: stamp(d) - before}
			}},
		{"an observation without one changes nothing", "0/C8 on timeline 2", func(d database) any {
			d.from(nodeA, PairMsg{Op: PairObserve, Pair: d.pair()})
			return d.st.Settings.LastKnown(pg)
		}},
		{"a timeline is abandoned once", []resource.Timeline{{ID: 2, Begin: 100}}, func(database) any {
			return Pair{}.Abandon(positionOf(atNew), resource.Position{}, positionOf(atOld)).Abandoned()
		}},
		{"the oldest ones are forgotten", remembered{count: 16, oldest: resource.Timeline{ID: 2}}, func(database) any {
			var p Pair
			for id := range maxAbandoned + 1 {
				p = p.Abandon(positionOf(fmt.Sprint("7 1 ", id+1, ":0")))
			}
			return remembered{count: len(p.Abandoned()), oldest: p.Abandoned()[0]}
		}},
		{"a loss abandons all that is known", loss{
			abandoned: []resource.Timeline{{ID: 3, Begin: 250}, {ID: 1}, {ID: 2, Begin: 100}},
			lastKnown: "no data", eligible: names{"b"},
		}, func(d database) any {
			d.stop().hold("-", "7 50 1:0", atChild)
			d.from(nodeC, RequestMsg{ID: 1, Request: Promote{Service: d.r.Name, Node: nodeC + 1}})
			d.restartInstance(nodeB)
			d.hold("-", "7 50 1:0")
			d.from(nodeC, RequestMsg{ID: 1, Request: Promote{Service: d.r.Name, Node: nodeB, AcceptLoss: true}})
			return loss{
				abandoned: d.pair().Abandoned(), lastKnown: d.st.Settings.LastKnown(pg).String(),
				eligible: d.eligible(),
			}
		}},
		{"a person's word holds against an old answer", names{"c"}, func(d database) any {
			d.stop().hold("-", "-", atNothing)
			d.from(nodeC, RequestMsg{ID: 1, Request: Promote{Service: d.r.Name, Node: nodeC, AcceptLoss: true}})
			return d.eligible()
		}},
		{"a switchover reaches the old primary's end", goal{position: "0/FA on timeline 2", switchover: true},
			switchover(atNew)},
		{"or the record, if that is unreadable", last, switchover("?")},
		{"or is behind it", last, switchover(atOld)},
		{"or cannot take the service back", last, func(d database) any {
			switchover(atNew)(d)
			d.st.Node(nodeA).Leaving = true
			return reach(d)
		}},
		{"the way back is no switchover", last, func(d database) any {
			switchover(atNew)(d)
			d.done(d.r, false)
			d.done(d.r, true)
			return reach(d)
		}},
		{"a rollback", "a", rollback(atNew, atRecord)},
		{"none for an instance that has left recovery", "", rollback(atNew, atChild)},
		{"none to an instance that is unreadable", "", rollback("?", atRecord)},
		{"none from old data", "", rollback(atNew, atOld)},
		{"none from no data", "", rollback(atNew, atNothing)},
		{"a new policy keeps the record", "a b", func(d database) any {
			p := databasePolicy()
			p.Version++
			d.from(nodeA, ConfigMsg{p})
			return d.pair().Setting().Value
		}},
		{"a service added again has none", kept{lastKnown: "no data"}, func(d database) any {
			old := d.st.Settings
			d.st = New(Version)
			d.st.Settings = old
			d.st.setPolicy(databasePolicy(ServicePolicy{Name: "service:web"}))
			d.st.Pairs.forgetData()
			c := d.st.Settings.Get(SettingPair, pg)
			return kept{
				pair: c.Value, on: c.On, lastKnown: d.st.Settings.LastKnown(pg).String(),
				counter: d.st.Settings.Pair("").Counter,
			}
		}},
	})
}
