package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/record"
	"github.com/haobox/haobox/internal/services/scheduler"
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
	away := inDomain(2, 1)
	checkRules(t, []rule{
		{"an unrelated change", story(away, changes()), webRuns},
		{"in version 8", story(oldRelease, away, changes()), moves},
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
			"web starting on 2"},
		{"a node leaves during it", story(isStopped, byHand, inDomain(2), proposes(), nodeLeft(1), loads(2)),
			"web starting on 2"},
	})
}

// web prefers node 2, and a person has moved it to node 3.
func TestReconfigure_PassedOver(t *testing.T) {
	moved := story(prefersNode2, asks("relocate", 3), ends(true, true))
	news := story(hasNews, timerFires)
	prefers := func(node string) step { return func(w *world) { w.pol().Prefer = onNode(node) } }
	checkAnswers(t, func(w *world) any { return w.web.MoveAt != 0 }, []rule{
		{"news of another service", story(moved, news), "false"},
		{"in version 8", story(oldRelease, moved, news), "true"},
		{"another node is better", story(moved, prefers("lnx1"), news), "true"},
		{"the condition goes and comes", story(moved, prefers("lnx3"), news, prefers("lnx2"), news), "true"},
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
		{"in version 8", story(oldRelease, banned), "web stopped"},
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
		{"in version 8", story(oldRelease, banned, fencedAfter(hour)), "ban: 0 h, awaits proof: true"},
	})
}
