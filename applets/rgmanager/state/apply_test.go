package state

import (
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/api"
)

func TestApply_Timer(t *testing.T) {
	due := story(prefersNode2, moveIn(0))
	checkAnswers(t, func(w *world) any { timerFires(w); return w }, []rule{
		{"a move is due", due, webRuns + "; move service:web"},
		{"not yet", story(due, moveIn(1)), webRuns + ", moves in 1"},
		{"none is planned", prefersNode2, webRuns},
		{"it is busy", story(due, isBusy), webRuns + ", busy, moves in 0"},
		{"it has stopped", story(due, isStopped), "web stopped, moves in 0"},
		{"it is frozen", story(due, isFrozen), webRuns + ", frozen"},
		{"there is a lock", story(due, underLock), webRuns},
		{"a subtree is due", story(lacksSubtree, retryIn(0)), webRuns + ", partial, busy"},
		{"not yet, either", story(lacksSubtree, retryIn(1)), webRuns + ", partial, again in 1"},
		{"it has no time", lacksSubtree, webRuns + ", partial"},
		{"the service is stopping", story(lacksSubtree, retryIn(0), asks("stop", 0)),
			"web stopping on 1, partial, again in 0"},
		{"a refresh is due", story(isUndecided, func(w *world) { w.now += 9 }), webRuns + ", asks [1 2 3]"},
		{"the better node has failed it since", story(due, brokenOn(2)), webRuns},
	})
}

func TestApply_Reports(t *testing.T) {
	offer := reports(ReportDone, ReportMsg{Code: CodeFence})
	checkRules(t, []rule{
		{"the owner offers to be fenced", story(asks("restart", 0), offer),
			"web stopping on 1; = Failure | hardrecovery is set"},
		{"that would not help", story(onlyOn(1), asks("restart", 0), offer), "web failed, may run on 1; = Failure"},
		{"only a primary may refuse a stop", story(asks("stop", 0), reports(ReportDone, ReportMsg{Code: CodeStays})),
			"web failed, may run on 1; = Failure"},
		{"and a service whose check passes again",
			story(checkFails, reports(ReportDone, ReportMsg{Code: CodeStays})), webRuns + " | passes again"},
		{"but no instance", story(isInstance, checkFails, reports(ReportDone, ReportMsg{Code: CodeStays})),
			"web failed, may run on 1"},
		{"a new subtree has not started", reports(ReportPartial, ReportMsg{OK: true, Lack: subtree(0), Reason: "no"}),
			webRuns + ", partial, again in 10, lnx1: no"},
		{"a repair will tell", story(isBusy, reports(ReportPartial, partial)), webRuns + ", busy"},
		{"a frozen service is not restarted", story(isFrozen, reports(ReportChanged, ReportMsg{})),
			webRuns + ", frozen"},
		{"a success is no reason of a failure", reports(ReportChanged, ReportMsg{OK: true, Reason: "new"}),
			"web stopping on 1"},
		{"a request during an adoption", story(isAdopting, asks("freeze", 0)),
			webRuns + "; = Temporary failure; try again"},
	})
}

func TestApply_ReasonEndsWithItsReport(t *testing.T) {
	noDisk := reports(ReportCheckFailed, ReportMsg{Reason: "no disk"})
	checkAnswers(t, func(w *world) any { return w.web.TaskCause }, []rule{
		{"a failure quotes its agent", noDisk, "status check of service:web failed: no disk"},
		{"the next one does not", story(noDisk, ends(true, true), checkFails), "status check of service:web failed"},
	})
}

func TestApply_PrimaryStays(t *testing.T) {
	t.Parallel()
	services := func(w *world) any { return w }
	report := func(kind ReportKind, stopped bool, question func(*world) any) func(database) any {
		return func(d database) any {
			d.from(nodeC, RequestMsg{ID: 1, Request: Relocate{Service: d.r.Name, Node: nodeB}})
			if stopped {
				d.done(d.r, true)
			}
			d.replies = nil
			d.from(d.r.Owner,
				ReportMsg{Kind: kind, Service: d.r.Name, Epoch: d.r.Epoch, Code: CodeStays, Reason: "lag"})
			w := &world{d.planner, t, d.r}
			w.st.out.Replies = d.replies
			return question(w)
		}
	}
	playCases(t, []databaseCase{
		{"it has not begun its stop", "db started on 1; = Failed; service running on original owner",
			report(ReportDone, false, services)},
		{"the reason is noted", "the target node did not catch up", report(ReportDone, false, lastDecision)},
		{"a check cannot say so", "db stopping on 1", report(ReportCheckFailed, false, services)},
		{"nor can a start", "db recoverable on 2", report(ReportDone, true, services)},
	})
}

func TestApply_Validated(t *testing.T) {
	checkAnswers(t, lastDecision, []rule{
		{"a refusal is noted", sends(2, ValidatedMsg{Service: "service:web", Reason: "no disk"}),
			"lnx2 cannot run it: no disk | the next node was checked before"},
		{"consent is not", sends(2, ValidatedMsg{Service: "service:web", OK: true}), ""},
	})
}

func TestApply_WhoIsAffected(t *testing.T) {
	held, ping := reports(ReportHeld, ReportMsg{}), sends(3, PingMsg{})
	stop := func(w *world) { w.ask("stop", 0) }
	failback := func(w *world) { w.request(Failback{Service: "service:web", Node: 2}) }
	older := func(w *world) { w.st.Version = Oldest }
	type affected struct {
		none, sole bool
		resigned   names
	}
	all, onlyWeb := affected{}, affected{sole: true}
	checkFields(t, func(w *world) affected {
		if w.st.out.NoneAffected {
			return affected{none: true, resigned: namesOf(w.st.out.Resigned)}
		}
		return affected{sole: w.st.out.SoleAffected != nil}
	}, []ruleOf[affected]{
		{"a report", held, onlyWeb},
		{"the next message", story(held, ping), all},
		{"another service depends on it", story(another("app", 2, needsWeb), held), all},
		{"or names it", story(another("app", 1, requires(beside("web"))), held), all},
		{"it has conditions", story(prefersNode2, held), all},
		{"it is being refreshed", story(isUndecided, held), all},
		{"a stop", stop, onlyWeb},
		{"of a service that another one needs", story(another("app", 2, needsWeb), stop), all},
		{"a stop of no service", func(w *world) { w.request(Stop{Service: "service:none"}) }, all},
		{"a move", func(w *world) { w.ask("relocate", 2) }, all},
		{"a failback", failback, onlyWeb},
		{"of a service that another one names", story(another("app", 1, requires(beside("web"))), failback), all},
		{"a validation", sends(1, ValidateMsg{Service: "service:web"}), affected{none: true}},
		{"its answer", sends(2, ValidatedMsg{Service: "service:web"}), affected{none: true}},
		{"a failback beside an older release", story(older, failback), all},
		{"a validation beside an older release", story(older, sends(1, ValidateMsg{Service: "service:web"})), all},
		{"its answer beside an older release", story(older, sends(2, ValidatedMsg{Service: "service:web"})), all},
		{"a heartbeat", sends(3, HeartbeatMsg{}), affected{none: true}},
		{"a successor resigns", story(successorIs(2), sends(2, successorMsgFor(OpResign, 0))),
			affected{none: true, resigned: names{"web"}}},
		{"one is appointed", sends(1, successorMsgFor(OpAppoint, 2)), all},
	})
}

func TestApply_NewAndRemovedServicesArePublished(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.stopped()
	w.configure(2, ServicePolicy{Name: "service:db"})
	if c := w.st.out.Changes; len(c) != 2 || c[0].New.Name != "service:db" || c[1].Old.Name != w.web.Name {
		t.Errorf("%+v", c)
	}
}

func TestApply_ErrorNamesTheSender(t *testing.T) {
	t.Parallel()
	w, good := newWorld(t), RetryMsg{}.Encode(at(1000))
	for message, named := range map[string]bool{
		string(good[:4]): true, string(good[:3]): false, string(RetryMsg{}.Encode(Stamp{Version: 99})): false,
	} {
		_, err := w.st.Apply(members(2)[0], w.view, []byte(message))
		if err == nil || strings.Contains(err.Error(), "of node 2") != named {
			t.Errorf("%q: %v", message, err)
		}
	}
}

// All members must stop at the same point, and keep nothing that a snapshot lacks.
func TestApply_WorkOfOneMessageIsBounded(t *testing.T) {
	type work struct {
		served int
		news   any
	}
	checkFields(t, func(w *world) work {
		w.web.Queue = slices.Repeat([]record.Pending{{Request: Freeze{w.web.Name}}}, 30)
		story(hasNews, timerFires)(w)
		return work{served: len(w.st.out.Replies), news: news(w)}
	}, []ruleOf[work]{
		{"a long queue", story(), work{served: 28, news: ""}},
	})
}

func TestApply_ConsequencesHaveConsequences(t *testing.T) {
	startDisablesDB := func(w *world) {
		w.add("db", 2, ServicePolicy{})
		w.event(true, trigger{Class: classService, Service: w.web.Name, ServiceState: int(api.ServiceStarting)}, "db")
	}
	checkRules(t, []rule{
		{"news lead to an event", story(isStopped, startDisablesDB, hasNews, timerFires),
			"web starting on 3; db stopping on 2"},
		{"so does the first of two events", story(asks("restart", 0),
			another("x", 0, func(w *world) { w.pol().Exclusive = 2 }, startDisablesDB), ends(true)),
			"web starting on 1; x starting on 3; db stopping on 2"},
		{"a refresh ends if nobody can be asked", story(isInstance, isStopped, notJoined(1), asks("refresh", 0)),
			"web stopped; = Success"},
		{"an event runs its script only once", story(another("db", 2), func(w *world) {
			w.event(true, whenWeb(api.ServiceRecoverable), "")
			w.st.Policy.Triggers[0].Orders = []ServiceRequest{Restart{Service: "service:db"}}
		}, checkFails, about("db", ends(true, true))), "web recoverable on 1; db started on 2"},
	})
}

func TestApply_RemovalOfAnIdleNodeStartsNothing(t *testing.T) {
	checkRules(t, []rule{{"a person has stopped web", story(nodeLeft(2), isStopped, func(w *world) {
		w.st.Policy.Nodes, w.st.Node(3).ConfigVersion = slices.Delete(w.st.Policy.Nodes, 1, 2), 2
	}, reconfigured), "web stopped"}})
}

func TestApply_NewDatabaseHasNoPrimary(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.st.Settings.Merge(Pair{Service: pg, Counter: 1, Primary: "lnx1"}.Setting())
	w.configure(2, databasePolicy().Services...)
	if got := w.st.Settings.Pair(pg).Primary; got != "" {
		t.Errorf("it has inherited the primary %s from an earlier one of its name", got)
	}
}
