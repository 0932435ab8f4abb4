package state

import (
	"testing"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestPlace_Wait(t *testing.T) {
	checkFields(t, func(w *world) api.Wait {
		x := w.st.Placer.WaitForPlace(w.web, w.st.Placer.Place(w.web, 0).Candidates)
		return api.Wait{For: x.For, On: x.On}
	}, []ruleOf[api.Wait]{
		{"the first node of its domain", story(onlyOn(2, 3), notJoined(2), notJoined(3)),
			api.Wait{For: api.WaitForDomain, On: "lnx2"}},
		{"standby is the easiest to end", story(outdated(1), onStandby(2), outdated(3)),
			api.Wait{For: api.WaitForStandby, On: "lnx2"}},
		{"a configuration", story(notJoined(1), outdated(2), notJoined(3)),
			api.Wait{For: api.WaitForConfig, On: "lnx2"}},
		{"the end of a ban", story(notJoined(1), barredFrom(2), notJoined(3)), api.Wait{For: api.WaitForRetry}},
		{"an exclusive service", story(onlyOn(2), another("db", 2, isExclusive)),
			api.Wait{For: api.WaitForExclusive, On: "lnx2"}},
		{"an instance", story(onlyOn(2), hasInstances(1, 0), requires(beside("dns"))),
			api.Wait{For: api.WaitForInstance, On: "lnx2"}},
		{"a condition", requires(beside("db")), api.Wait{For: api.WaitForCondition, On: "service:db"}},
		{"capacity", constrained(resource.Constraints{Uses: slot()}), api.Wait{For: api.WaitForCapacity}},
		{"an instance waits only for its own node", story(isInstance, outdated(1), onStandby(2)),
			api.Wait{For: api.WaitForConfig, On: "lnx1"}},
	})
}

func TestPlace_Remedy(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		return w.st.Placer.WaitForPlace(w.web, w.st.Placer.Place(w.web, 0).Candidates).Remedy
	}, []rule{
		{"an empty domain", onlyOn(), "add a node to its failover domain"},
		{"an absent node", story(onlyOn(2), notJoined(2)),
			`run "haobox node start lnx2", or add a node to its failover domain`},
		{"standby", story(onlyOn(2), onStandby(2)), `"haobox node standby --off lnx2" gives it a node`},
		{"a configuration", story(onlyOn(2), outdated(2)), `"cman_tool version -r" gives lnx2 the configuration`},
		{"a ban", story(onlyOn(2), barredFrom(2)),
			`fix the cause, then run "haobox service start web" to retry at once`},
		{"an exclusive service", story(onlyOn(2), another("db", 2, isExclusive)),
			`make room on lnx2: "haobox service move" or "haobox service stop"`},
		{"a condition", requires(beside("db")),
			`make service:db true for a node, or change the list with "haobox service set web require=..."`},
	})
}

func TestPlace_WaitNamesEachNode(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		w.standby(1, 2, 3)
		return w.st.Placer.WaitForPlace(w.web, w.st.Placer.Place(w.web, 0).Candidates).Text
	}, []rule{
		{"of an instance", isInstance, "no node may run it (lnx1: is on standby)"},
		{"of a domain", onlyOn(2),
			"no node may run it (lnx2: is on standby; the others: not in the restricted failover domain)"},
	})
}

// web would start on node 2, beside db.
func TestPlace_NamesThePreference(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		story(isStopped, another("db", 2))(w)
		placement := w.st.Placer.Place(w.web, 0)
		return w.st.Placer.verdictText(w.web, placement.Candidate(3))
	}, []rule{
		{"a lasting one", constrained(resource.Constraints{Prefer: beside("db")}),
			"does not meet the preference service:db"},
		{"one for the start", constrained(resource.Constraints{PreferAtStart: beside("db")}),
			"does not meet the start preference service:db"},
	})
}

func firstGap(w *world, kind whatif.Kind, nodes ...string) string {
	return whatif.Answer{Gaps: w.st.Depart(whatif.Departure{Kind: kind, Nodes: nodes}, w.st.now).Gaps}.Why()
}

// Node 1 is about to be lost.
func TestPlace_Stranded(t *testing.T) {
	leaves := func(id cluster.NodeID) step { return func(w *world) { w.st.Node(id).Leaving = true } }
	// In these stories web comes first, and may take the last node from db.
	last := story(onStandby(2), another("db", 1, isExclusive))
	checking := sends(2, Readiness{Checking: true})
	const noNode = "no other node may run service:db"
	checkAnswers(t, func(w *world) any { return firstGap(w, whatif.NodeLoss, "lnx1") }, []rule{
		{"all is well", story(), ""},
		{"another node leaves", leaves(2), "lnx2 is shutting down"},
		{"one that does not work", story(leaves(2), notJoined(2)), ""},
		{"that node leaves", leaves(1), ""},
		{"a node is in doubt", nodeFails(2), "its services would wait for lnx2"},
		{"but nothing runs", story(nodeFails(2), isStopped), ""},
		{"it is frozen", isFrozen, "service:web is frozen"},
		{"and removed", story(isFrozen, isRemoved), ""},
		{"its dependency is missing", needsDisabled, "service:web needs service:db, which is not started"},
		{"instances end with their node", hasInstances(resource.AllInstances, 3), ""},
		{"what is down already does not count", another("db", 0, onlyOn(1)), ""},
		{"a stopped service takes the last node", story(isStopped, last), noNode},
		{"not one that waits for another", story(isStopped, last, func(w *world) {
			w.pol().Depend = []string{"service:off"}
		}, another("off", 0, isDisabled)), ""},
		{"a disabled one does not", story(isDisabled, last), ""},
		{"nor a frozen one", story(isStopped, isFrozen, last), ""},
		{"nor one of another node", story(func(w *world) { w.web.Owner = 2 }, last), ""},
		{"the next node is not ready", story(checking, onStandby(3)),
			"lnx2 is still checking whether it could start the services"},
		{"another node is not", checking, ""},
		{"the second service is frozen", another("db", 1, isFrozen), "service:db is frozen"},
	})
}

func TestPlace_Again(t *testing.T) {
	ranOn := func(id cluster.NodeID) step { return func(w *world) { w.stopped(); w.web.LastOwner = id } }
	ordered := relates(Relations{Ordered: true, StopsFirst: true})
	second := story(isStopped, inDomain(1, 2, 3), barredFrom(1))
	checkAnswers(t, func(w *world) any { return w.st.Placer.placeAgain(w.web).Node }, []rule{
		{"on the best node", ranOn(1), "3"},
		{"a new one too", isNew, "3"},
		{"an ordered service on its last one", story(ordered, ranOn(1)), "1"},
		{"if it has had one", story(ordered, ranOn(0)), "3"},
		{"unless it prefers another", story(relates(Relations{Ordered: true,
			Constraints: resource.Constraints{Prefer: onNode("lnx2")}}), ranOn(1)),
			"2"},
		{"not on one that lacks something", story(isStopped, unreadyOn(3)), "2"},
		{"the second of its domain follows the first", second, "2"},
		{"an instance beside an exclusive service", story(isStopped, isInstance, another("db", 1, isExclusive)), "1"},
		{"a domain without a name binds nobody", story(isStopped, onlyOn(1), func(w *world) {
			w.pol().Domain, w.st.Policy.Domains[0].Name = "", ""
		}), "3"},
	})
}

func TestPlace_BetterNode(t *testing.T) {
	nearDB := constrained(resource.Constraints{Prefer: beside("db")})
	checkAnswers(t, func(w *world) any { return w.st.Placer.betterNode(w.web) }, []rule{
		{"there is none", story(), "0"},
		{"a preferred one", story(nearDB, another("db", 2)), "2"},
		{"the service there is busy", story(nearDB, another("db", 2, isBusy)), "0"},
		{"or lost", story(nearDB, another("db", 2, isLost)), "0"},
		{"it has failed there", story(prefersNode2, brokenOn(2)), "0"},
		{"all are alike", nearDB, "0"},
		{"a failback is pending", story(inDomain(2, 1), awaits(2)), "2"},
		{"and not ready yet", story(inDomain(2, 1), awaits(2), unreadyOn(2)), "0"},
		{"or the service has stopped", story(inDomain(2, 1), awaits(2), isStopped), "0"},
	})
}

func TestPlace_RunsElsewhere(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.st.Placer.runsElsewhere(w.web) }, []rule{
		{"another node may run it", story(), "true"},
		{"none may", onlyOn(1), "false"},
	})
}
