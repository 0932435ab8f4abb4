package state

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// These are what a node answers to a refresh.
const (
	seesAll     = record.SeenWhole
	seesPart    = record.SeenPart
	seesNone    = record.SeenNothing
	seesUnclear = record.SeenUnknown
	noAnswer    = record.ProbeResult(255)
)

// finds lets the nodes answer a refresh, from the first on.
func finds(answers ...record.ProbeResult) step {
	return func(w *world) {
		for i, code := range answers {
			if code != noAnswer {
				w.says(cluster.NodeID(i+1), ReportProbed, ReportMsg{Code: int32(code)})
			}
		}
	}
}

func foundAs(answers ...record.ProbeResult) step { return story(isRefreshed, finds(answers...)) }

func isRefreshed(w *world)   { w.st.refresher.refresh(w.web); timerFires(w) }
func hasScoredRole(w *world) { relates(Relations{Roles: []Role{{Of: dns, Scores: []string{"s"}}}})(w) }

func TestVerdict_Outcome(t *testing.T) {
	const missed = "web recoverable on 1"
	because := func(cause string) step { return story(isRefreshed, func(w *world) { w.web.TaskCause = cause }) }
	follower := another("app", 0, constrained(resource.Constraints{After: []string{"service:web"}}))
	both := story(because("first"), another("app", 2, needsWeb, because("second")),
		finds(seesNone, seesNone, seesNone), about("app", finds(seesNone, seesNone, seesNone)))
	checkRules(t, []rule{
		{"a part is missing", foundAs(seesPart, seesNone, seesNone), webRuns + " | part of it is not running on lnx1"},
		{"all of it", foundAs(seesNone, seesNone, seesNone), missed},
		{"a guest is not looked for again", story(isGuest, foundAs(seesNone, seesNone, seesNone)),
			missed + ", is nowhere else"},
		{"the owner keeps it outside of its domain", story(onlyOn(2), foundAs(seesAll, seesNone, seesNone)), webRuns},
		{"what is left is stopped first", story(because("asked"), timerFires, finds(seesNone, seesAll, seesPart)),
			webRuns + ", asks [1 3] | asked: it was found on lnx2, so what is left on lnx1, lnx3 is stopped"},
		{"a part elsewhere is completed", story(foundAs(seesNone, seesPart, seesNone), func(w *world) {
			w.says(1, ReportProbed, ReportMsg{Code: int32(record.SeenStopped)})
		}), "web starting on 2"},
		{"the old owner is free while a guest is looked for",
			story(isGuest, foundAs(seesNone, seesPart, seesNone), func(w *world) {
				w.says(1, ReportProbed, ReportMsg{Code: int32(record.SeenStopped)})
			}), "web stopped, asks [1 3]"},
		{"a part of a role is not promoted", story(isStopped, hasScoredRole, foundAs(seesNone, seesPart, seesNone)),
			"web stopped, asks [2]"},
		{"a promotion by hand needs no score", story(isStopped, hasScoredRole, foundAs(seesNone, seesAll, seesNone)),
			"web started on 2"},
		{"a node that has joined since is asked",
			story(notJoined(3), foundAs(seesNone), joins(3, JoinMsg{}), finds(noAnswer, seesNone)),
			webRuns + ", asks [1 2 3]"},
		{"each service keeps its cause", both, missed + "; app recoverable on 2 | first: it is no longer running"},
		{"the second one too", both, missed + "; app recoverable on 2 | second: it is no longer running"},
		{"a move that was put off", story(prefersNode2, foundAs(seesAll, seesNone, seesNone)),
			webRuns + ", moves in 6"},
		{"not under a lock", story(prefersNode2, underLock, foundAs(seesAll, seesNone, seesNone)), webRuns},
		{"also after an adoption", story(isStopped, prefersNode2, foundAs(seesAll, seesNone, seesNone)),
			webRuns + ", moves in 6"},
		{"which starts dependents",
			story(isStopped, another("app", 0, needsWeb, byHand), foundAs(seesAll, seesNone, seesNone)),
			webRuns + "; app starting on 3"},
		{"stopped services start in their order",
			story(isStopped, follower, about("app", isRefreshed), foundAs(seesNone, seesNone, seesNone),
				about("app", finds(seesNone, seesNone, seesNone))),
			"web starting on 3; app stopped"},
		{"others have waited for the answers",
			story(isStopped, byHand, follower, foundAs(seesNone, seesNone, seesNone)),
			"web stopped, by hand; app starting on 3"},
	})
}

func TestVerdict_Doubts(t *testing.T) {
	frozen := func(answers ...record.ProbeResult) step { return story(isFrozen, foundAs(answers...)) }
	const silent, moves = "may be running on lnx2", "was found on lnx2 | and will move there"
	checkAnswers(t, func(w *world) any { doubt, _, _ := strings.Cut(w.web.Refresh.Doubt, ","); return doubt }, []rule{
		{"a node is joining", story(notJoined(2), foundAs(seesNone, noAnswer, seesNone)),
			silent + " | : it may be running"},
		{"one has left", story(nodeLeft(2), foundAs(seesNone, noAnswer, seesNone)), ""},
		{"with services", story(another("db", 2), nodeLeft(2), foundAs(seesNone, noAnswer, seesNone)), silent},
		{"or after it has found this one",
			story(isStopped, foundAs(seesNone, seesAll), nodeLeft(2), finds(noAnswer, noAnswer, seesNone)),
			"was found on lnx2 | has since exited"},
		{"frozen, with a rest on the owner", frozen(seesPart, seesAll, seesNone), moves},
		{"in part elsewhere", frozen(seesNone, seesPart, seesNone), moves},
		{"with a rest elsewhere", frozen(seesAll, seesPart, seesNone),
			"was found on lnx2 | and will be stopped there"},
		{"not checked", frozen(seesUnclear, seesNone, seesNone), ""},
	})
}

func TestVerdict_SaysItOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.st.Node(2).Name = strings.Repeat("n", maxReason)
	story(foundAs(seesNone, seesUnclear, seesNone), later(60), finds(seesNone, seesUnclear, seesNone))(w)
	if doubt := w.web.Refresh.Doubt; len(w.st.out.Logs) != 1 || len(doubt) > maxReason {
		t.Errorf("the doubt is %q, and the log has %v", doubt, w.st.out.Logs)
	}
}

func TestVerdict_WaitsForRelatedServices(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	story(another("app", 2, needsWeb, isRefreshed), foundAs(seesNone, seesNone, seesNone))(w)
	if !w.web.Refresh.Asking() || !w.st.settled {
		t.Errorf("%s; settled is %v", w, w.st.settled)
	}
}

func TestVerdict_LimitedClone(t *testing.T) {
	answers := func(second ...record.ProbeResult) step {
		return story(about("dns@lnx1", foundAs(seesNone)), about("dns@lnx2", finds(second...)))
	}
	one := story(hasInstances(1, 1), about("dns@lnx3", isDisabled))
	checkAnswers(t, func(w *world) any { return w.st.RecordOn(dns, 1).State }, []rule{
		{"no instance runs", story(one, answers(noAnswer, seesNone)), "recoverable"},
		{"a node has none", story(one, func(w *world) { w.st.ensureNode(4) }, answers(noAnswer, seesNone)),
			"recoverable"},
		{"another may run", story(one, answers(noAnswer, seesUnclear)), "started | may be running on lnx2"},
		{"another does", story(one, answers(noAnswer, seesAll)),
			"stopping | another instance is running in its place"},
	})
}

func TestVerdict_AcceptsOnlyWhatWasPromoted(t *testing.T) {
	t.Parallel()
	accept := func(found, named cluster.NodeID, synchronous bool) func(database) any {
		return func(d database) any {
			d.role().Synchronous = synchronous
			d.r.Refresh = record.RefreshState{Phase: record.RefreshUndecided,
				Seen: []record.NodeResult{{Node: found, What: record.SeenWhole}}}
			d.from(nodeA, RequestMsg{ID: 1, Request: Promote{Service: d.r.Name, Node: named}})
			return d.replies[len(d.replies)-1].Result
		}
	}
	refused := api.ResultFrozen.String()
	playCases(t, []databaseCase{
		{"the synchronous standby", "Success", accept(nodeB, nodeB, true)},
		{"another node was found", refused, accept(nodeC, nodeB, true)},
		{"the owner", refused, accept(nodeA, nodeA, true)},
		{"no node", refused, accept(0, 0, true)},
		{"the role of an agent", refused, accept(nodeB, nodeB, false)},
	})
}
