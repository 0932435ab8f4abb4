package state

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/api"
)

func offersFencing(kind ReportKind) step { return reports(kind, ReportMsg{Code: CodeFence}) }

func inVersion(version uint8) step { return func(w *world) { w.st.Version = version } }

func stopsOnTrial(w *world) {
	w.ask("relocate", 2)
	w.web.Serving.From.By = string(api.Requester("root").ForTrial())
}

func TestHardRecovery_WhenFencingHelps(t *testing.T) {
	stopFails := story(isStopping(record.AfterStopRelocate), offersFencing(ReportDone))
	fails := story(recovers(recoverFence), offersFencing(ReportCheckFailed))
	alone := func(steps ...step) step { return story(onlyOn(1), story(steps...)) }
	avoidsWeb := requires(apartFrom("web"))
	checkAnswers(t, func(w *world) any { return w.st.out.ToFence != nil }, []rule{
		{"a failed stop", stopFails, "true"},
		{"a person has stopped it", story(asks("stop", 0), offersFencing(ReportDone)), "false"},
		{"or disabled it", story(asks("disable", 0), offersFencing(ReportDone)), "false"},
		{"beside an older member", story(inVersion(9), asks("stop", 0), offersFencing(ReportDone)), "true"},
		{"or removed it", story(isRemoved, stopFails), "false"},
		{"or stopped what it needs", story(another("db", 0, isDisabled), needsDB, stopFails), "false"},
		{"what it needs is only down", story(another("db", 0), needsDB, stopFails), "true"},
		{"it has just been added", story(func(w *world) { w.web.NoteAdded(w.st.event()) }, stopFails), "false"},
		{"and has started since", story(func(w *world) { w.web.NoteAdded(w.st.event()) }, isStarting, ends(true),
			stopFails), "true"},
		{"it is on trial", story(stopsOnTrial, offersFencing(ReportDone)), "false"},
		{"its server hangs", story(hasCheck, isSilent, offersFencing(ReportDone)), "true"},
		{"beside an older member too", story(inVersion(9), hasCheck, isSilent, offersFencing(ReportDone)), "false"},
		{"its server has yet to pass", story(isUnproven, isSilent, offersFencing(ReportDone)), "false"},
		{"a failed start", story(isStarting, offersFencing(ReportDone)), "false"},
		{"a failed check", fails, "true"},
		{"with another policy", offersFencing(ReportCheckFailed), "false"},
		{"during a stop", story(isStopping(record.AfterStopStay), fails), "false"},
		{"another report", story(recovers(recoverFence), offersFencing(ReportHeld)), "false"},
		{"a person repeats a stop", story(isFailed, asks("disable", 0), offersFencing(ReportDone)), "false"},
		{"frozen", story(isFrozen, stopFails), "false"},
		{"the last move before maintenance", story(inMaintenance, isFinishing, stopFails), "false"},
		{"a lock", story(underLock, stopFails), "false"},
		{"one node at a time", story(notJoined(2), stopFails), "false"},
		{"one that has left does not count", story(nodeLeft(2), stopFails), "true"},
		{"nobody gains by the stop", alone(another("app", 1), stopFails), "false"},
		{"another service avoids it", alone(another("app", 2, avoidsWeb), stopFails), "true"},
		{"but is disabled", alone(another("app", 0, avoidsWeb, isDisabled), stopFails), "false"},
		{"or removed", alone(another("app", 2, avoidsWeb, isRemoved), stopFails), "false"},
		{"it avoids another", alone(another("app", 2), requires(apartFrom("app")), stopFails), "true"},
		{"or only itself", alone(avoidsWeb, stopFails), "false"},
		{"another stop waits", story(isStopping(record.AfterStopStay),
			another("app", 1, onlyOn(1), requires(beside("web")), stopFails)), "true"},
		{"nobody gains after the check", alone(another("app", 2), fails), "false"},
		{"a service on that node does", alone(another("app", 1), fails), "true"},
		{"not a frozen one", alone(another("app", 1, isFrozen), fails), "false"},
		{"not an instance", alone(dnsEverywhere, fails), "false"},
	})
}

func TestHardRecovery_Fencing(t *testing.T) {
	stopFails := story(asks("restart", 0), offersFencing(ReportDone))
	fails := story(recovers(recoverFence), offersFencing(ReportCheckFailed))
	type outcome struct {
		world     string
		lost      bool
		failures  uint32
		barred    nodeIDs
		saysAgain bool
	}
	// logs runs a step, and demands a text for the log or for "haobox why".
	logs := func(do step, text string) step {
		return func(w *world) {
			do(w)
			if !strings.Contains(w.said(), text) {
				t.Errorf("no %q in\n%s", text, w.said())
			}
		}
	}
	checkFields(t, func(w *world) outcome {
		return outcome{
			world: w.String(), lost: w.st.OwnerLost(w.web), failures: w.web.Failures, barred: w.web.BarredNodes(w.now),
			saysAgain: strings.Contains(w.said(), "fenced again"),
		}
	}, []ruleOf[outcome]{
		{"a stop", logs(stopFails, "stop of service:web failed: hardrecovery is set: lnx1 is fenced"),
			outcome{world: "web stopping on 1; = Failure", lost: true, failures: 1}},
		{"a check", logs(fails, "check of service:web failed: recovery policy fence: lnx1 is fenced"),
			outcome{world: webRuns, lost: true, failures: 1}},
		{"the second time", story(func(w *world) { w.web.NoteFencing(record.Event{Now: w.now}) }, fails),
			outcome{world: webRuns, lost: true, failures: 1, barred: nodeIDs{1}, saysAgain: true}},
	})
}

// Node 1 runs web, which will not give way.
func TestHardRecovery_StartsBeside(t *testing.T) {
	avoidsWeb, avoidsApp := requires(apartFrom("web")), requires(apartFrom("app"))
	checkAnswers(t, func(w *world) any {
		w.st.lifecycle.cancelStartsBeside(w.web, 1)
		return w.st.Records["service:app"].State
	}, []rule{
		{"one that avoids it", another("app", 1, avoidsWeb, isStarting),
			"recoverable | service:web is on lnx1: the two must not run on one node"},
		{"on another node", another("app", 2, avoidsWeb, isStarting), "starting"},
		{"with a lost owner", another("app", 1, avoidsWeb, isStarting, isLost), "starting"},
		{"with no start", another("app", 1, avoidsWeb), "started"},
		{"one that only names it", story(isFailed, another("app", 1, needsWeb, isStarting)), "starting"},
		{"one that it avoids, and can stop for", story(avoidsApp, another("app", 1, isStarting)), "starting"},
		{"or cannot", story(avoidsApp, isFailed, another("app", 1, isStarting)), "recoverable"},
	})
}
