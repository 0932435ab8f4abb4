package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/internal/cluster"
)

// proposes sends an edited policy that no member has loaded yet. Its first service is web.
func proposes(edits ...func(*Policy)) step {
	return func(w *world) {
		p := *w.st.Policy
		p.Version, p.Services, p.Domains = p.Version+1, slices.Clone(p.Services), slices.Clone(p.Domains)
		for _, edit := range edits {
			edit(&p)
		}
		w.from(3, ConfigMsg{Policy: &p}.Encode)
	}
}

func loads(ids ...cluster.NodeID) step {
	return func(w *world) {
		for _, id := range ids {
			w.from(id, ConfigLoadedMsg{Version: w.st.Policy.Version}.Encode)
		}
	}
}

// changes is proposes, after which all members load the policy.
func changes(edits ...func(*Policy)) step { return story(proposes(edits...), loads(1, 2, 3)) }

func newResources(p *Policy) { p.Services[0].Health.Sum++ }

func newDomain(ids ...cluster.NodeID) func(*Policy) {
	return func(p *Policy) {
		d := scheduler.Domain{Name: "renamed", Ordered: true}
		for i, id := range ids {
			d.Nodes = append(d.Nodes, scheduler.DomainNode{ID: id, Priority: i + 1})
		}
		p.Domains, p.Services[0].Domain = []scheduler.Domain{d}, d.Name
	}
}

func passes(seconds int64) step { return func(w *world) { w.now += seconds; timerFires(w) } }

func TestReconfigure_RunningServices(t *testing.T) {
	const moves = webRuns + "; move service:web"
	const refused = webRuns + "; = Failed; service running on original owner"
	away := inDomain(2, 1)
	startsEarly := story(away, isStopped, proposes(), loads(1), hasNews, timerFires, ends(true))
	checkRules(t, []rule{
		{"an unrelated change", story(away, changes()), webRuns},
		{"new resources", story(away, changes(newResources)), webRuns},
		{"a new name for the domain", story(away, changes(newDomain(2, 1))), webRuns},
		{"a new node in it", story(away, changes(newDomain(2, 1, 4))), webRuns},
		{"other numbers for the same order", story(away, changes(newDomain(2, 4, 1))), webRuns},
		{"other priorities", story(inDomain(1, 2), changes(newDomain(2, 1))), moves},
		{"which wait for all members", story(proposes(newDomain(2, 1)), loads(1, 2)), webRuns + ", moves in 6"},
		{"but not for long", story(proposes(newDomain(2, 1)), loads(1, 2), passes(6)), moves},
		{"a frozen service", story(isFrozen, changes(newDomain(2, 1))), webRuns + ", frozen"},
		{"no move is left for later", story(away, unreadyOn(2), changes()), webRuns},
		{"a node on standby", story(onStandby(1), changes()), webRuns},
		{"a standby during the change", story(proposes(), orders(Standby{Node: 1}), loads(2)),
			webRuns + "; = Success; move service:web"},
		{"a better node returns during it", story(away, onStandby(2), proposes(), orders(EndStandby{Node: 2}),
			loads(1, 2, 3)), webRuns + "; = Success; move service:web"},
		{"a preference changes during it", story(prefersNode2, proposes(), hasNews, timerFires, loads(1, 2, 3)),
			webRuns + ", moves in 6"},
		{"a planned move is due during it", story(prefersNode2, moveIn(3), proposes(), passes(3), loads(1, 2, 3)),
			webRuns + ", moves in 6"},
		{"news do not prolong the wait for a member",
			story(proposes(newDomain(2, 1)), loads(1, 2), hasNews, timerFires, passes(6)), moves},
		{"a start during it is followed by a failback", story(startsEarly, loads(2, 3)), moves},
		{"not that of an instance", story(isInstance, startsEarly, loads(2, 3)), webRuns},
		{"nor a restart after it", story(away, changes(), reports(ReportChanged, ReportMsg{}), ends(true, true)),
			webRuns},
		{"the move off a node on standby is asked for again",
			story(onStandby(1), proposes(), asks("relocate", 0), loads(2)), refused + "; move service:web"},
		{"another move is not", story(prefersNode2, proposes(), asks("relocate", 0), loads(1, 2, 3)), refused},
		{"a request waits for the failback of a guest",
			story(isGuest, isBusy, changes(newDomain(2, 1)), asks("stop", 0), ends(true)), "web migrating on 1, to 2"},
	})
}

// The standby of node 2 ends while the members load a new configuration.
func TestReconfigure_WhichFailbacksWait(t *testing.T) {
	returns := func(loaded ...cluster.NodeID) step {
		return story(onStandby(2), proposes(), loads(loaded...), orders(EndStandby{Node: 2}))
	}
	better := inDomain(2, 1)
	checkAnswers(t, func(w *world) any { return w.web.Reevaluate.Failback }, []rule{
		{"its domain prefers that node", story(better, returns(3)), "true"},
		{"its conditions may", story(prefersNode2, returns(3)), "true"},
		{"nothing does", returns(3), "false"},
		{"the node lacks something else", story(better, unreadyOn(2), returns(2)), "false"},
		{"the service is disabled", story(better, isDisabled, returns(3)), "false"},
	})
}

func TestReconfigure_StoppedServices(t *testing.T) {
	pausing := story(isStopped, retryIn(40))
	checkAnswers(t, func(w *world) any { return w.web.Summary() }, []rule{
		{"stopped by hand", story(isStopped, byHand, changes()), "web stopped"},
		{"with new rules", story(isStopped, byHand, changes(newDomain(2, 1))), "web stopped"},
		{"stopped for new storage",
			story(isStopped, byHand, changes(newDomain(2), newResources)), "web starting on 2"},
		{"which leaves it on its node",
			story(inDomain(2, 1), asks("stop", 0), ends(true), changes(newResources)), "web starting on 1"},
		{"unless the rules change too", story(inDomain(1, 2), asks("stop", 0), ends(true),
			changes(newDomain(2, 1), newResources)), "web starting on 2"},
		{"or the node is on standby", story(inDomain(2, 1), asks("stop", 0), ends(true), onStandby(1),
			changes(newResources)), "web starting on 2"},
		{"in its pause", story(pausing, changes()), "web stopped"},
		{"a repair ends the pause", story(pausing, changes(newDomain(2), newResources)), "web starting on 2"},
		{"so does a new attribute", story(pausing, inDomain(2), func(w *world) { w.pol().AttributeSum = 1 },
			changes(func(p *Policy) { p.Services[0].AttributeSum++ })), "web starting on 2"},
		{"but not the first policy of version 9", story(pausing,
			changes(func(p *Policy) { p.Services[0].AttributeSum++ })), "web stopped"},
		{"the change makes room", story(isStopped, onlyOn(2), another("db", 2, isExclusive),
			changes(func(p *Policy) { p.Services[1].Exclusive = 0 })), "web starting on 2"},
		{"a crash during the change", story(inDomain(2), proposes(), checkFails, ends(true), loads(2)),
			"web starting on 2 | configuration 2 was applied on lnx2: best node"},
		{"a node leaves during it", story(isStopped, byHand, inDomain(2), proposes(), nodeLeft(1), loads(2)),
			"web starting on 2"},
	})
}

// web prefers node 2, but has been put on another node.
func TestReconfigure_PassedOver(t *testing.T) {
	moved := story(prefersNode2, asks("relocate", 3), ends(true, true))
	news := story(hasNews, timerFires)
	prefers := func(node string) step { return func(w *world) { w.pol().Prefer = onNode(node) } }
	checkAnswers(t, func(w *world) any { return w.web.MoveAt != 0 }, []rule{
		{"news of another service", story(moved, news), "false"},
		{"another node is better", story(moved, prefers("lnx1"), news), "true"},
		{"the condition goes and comes", story(moved, prefers("lnx3"), news, prefers("lnx2"), news), "true"},
		{"a person has migrated it", story(isGuest, prefersNode2, asks("migrate", 3), ends(true), news), "false"},
		{"its start has failed on node 2", story(prefersNode2, isStopped, node2Comes, ends(false, true, true),
			reports(ReportHeld, ReportMsg{}), news), "false"},
		{"a change has restarted it in place",
			story(prefersNode2, reports(ReportChanged, ReportMsg{}), ends(true, true), news), "false"},
	})
}

// web may run only on node 1, and has had it fenced twice.
func TestBan_Retry(t *testing.T) {
	banned := story(isStopped, onlyOn(1), barredFrom(1), node2Comes)
	clone := story(isInstance, banned)
	checkRules(t, []rule{
		{"it waits for the end", banned, "web stopped, again in 3600"},
		{"and then starts", story(banned, passes(3600)), "web starting on 1"},
		{"an instance of a clone", story(clone, passes(3600)), "web starting on 1"},
		{"no sooner after a change", story(clone, changes(newResources), passes(10)), "web stopped, again in 3590"},
		{"a person ends it", story(clone, asks("enable", 0)), "web starting on 1"},
		{"room elsewhere does not wait", story(banned, onlyOn(1, 2),
			func(w *world) { w.st.markDirty(mayBeUnblocked, w.web) },
			timerFires), "web starting on 2"},
		{"an earlier retry stays", story(retryIn(9), banned), "web stopped, again in 9"},
		{"a later one is brought forward", story(retryIn(4000), banned), "web stopped, again in 3600"},
		{"one that is due now is not the last", story(retryIn(0), banned), "web stopped, again in 3600"},
		{"a guest that has found a node needs none", story(isGuest, isStopped, barredFrom(1), node2Comes),
			"web stopped, asks [1 2]"},
		{"nor a service that must stay disabled", story(isStopped, barredFrom(1),
			hasSettings(chosen("service:web", SettingDisabled, true, 1)), node2Comes), "web disabled"},
	})
}

func TestBan_Status(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		wait := w.st.Placer.WaitForPlace(w.web, w.st.Placer.Place(w.web, 0).Candidates)
		return wait.Text + "; " + wait.Remedy
	}, []rule{{"until when, and how to end it", story(isStopped, onlyOn(1), barredFrom(1), node2Comes),
		"no node may run it (lnx1: was fenced for it repeatedly, and is banned until 1970-01-01 01:16:40 UTC; " +
			`the others: not in the restricted failover domain); fix the cause, then run "haobox service start web" ` +
			"to retry at once"}})
}

func TestBan_Verdict(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		placement := w.st.Placer.Place(w.web, 0)
		return w.st.Placer.verdictText(w.web, placement.Candidate(2))
	}, []rule{
		{"the end is this node's time of day", story(barredFrom(2), func(w *world) { w.st.ClockOffset = 60 }),
			"was fenced for it repeatedly, and is banned until 1970-01-01 01:17:40 UTC"},
		{"another obstacle has no end", story(barredFrom(2), onStandby(2)), "is on standby"},
	})
}

func TestBan_Doubles(t *testing.T) {
	const hour = 3600
	event := func(w *world) record.Event { return record.Event{Now: w.now, Version: w.st.Version} }
	held := func(w *world) { w.web.MarkHeld(event(w)) }
	fencedAfter := func(seconds int64) step { return func(w *world) { w.now += seconds; w.web.NoteFencing(event(w)) } }
	banned := story(fencedAfter(0), fencedAfter(60))
	checkAnswers(t, func(w *world) any {
		return fmt.Sprintf("ban: %d h, awaits proof: %t",
			max(w.web.BanEnd(1, w.now)-w.now, 0)/hour, w.web.AwaitsProof())
	}, []rule{
		{"the first ban", banned, "ban: 1 h, awaits proof: true"},
		{"the second", story(banned, fencedAfter(hour)), "ban: 2 h, awaits proof: true"},
		{"the longest", story(banned, story(slices.Repeat([]step{fencedAfter(200 * hour)}, 10)...)),
			"ban: 128 h, awaits proof: true"},
		{"it has held", story(banned, held), "ban: 1 h, awaits proof: false"},
		{"but only briefly", story(banned, held, fencedAfter(hour+600)), "ban: 2 h, awaits proof: true"},
		{"for as long as the ban", story(banned, held, fencedAfter(2*hour)), "ban: 0 h, awaits proof: true"},
	})
}
