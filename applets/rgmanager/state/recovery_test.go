package state

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
)

func TestRecovery_FailedCheck(t *testing.T) {
	check := func(m ReportMsg) step { return reports(ReportCheckFailed, m) }
	repaired, hopeless := check(ReportMsg{Code: CodeRecovered, Reason: "down"}), check(ReportMsg{Code: CodeGiveUp})
	restart := story(checkFails, ends(true, true))
	third := story(restart, restart, checkFails, ends(true))
	checkAnswers(t, func(w *world) any { return fmt.Sprint(w.web.Failures, ": ", w) }, []rule{
		{"it is repaired in place", repaired,
			"1: " + webRuns + " | service:web failed: down: it was recovered in place"},
		{"that report counts once", func(w *world) {
			m := sends(1,
				ReportMsg{Kind: ReportCheckFailed, Service: w.web.Name, Epoch: w.web.Epoch, Code: CodeRecovered})
			story(m, m)(w)
		}, "1: " + webRuns},
		{"too often", story(repaired, repaired, repaired), "3: web recoverable on 1, lnx1: down"},
		{"each resource has its own count",
			story(repaired, repaired, check(ReportMsg{Code: CodeRecovered, Resource: "ip:a"})), "3: " + webRuns},
		{"an outage that has passed is no failure", check(ReportMsg{Code: CodeOutlasted, Reason: "no link"}),
			"0: " + webRuns + " | no link: the fault has cleared"},
		{"nor is a restart on request", check(ReportMsg{Code: CodeOutlasted, Requested: true, Resource: "systemd:a"}),
			"0: " + webRuns + " | systemd:a was stopped or restarted on request: it is running again"},
		{"unless it has not come back", check(ReportMsg{Requested: true}), "1: web recoverable on 1"},
		{"only a subtree has failed", check(ReportMsg{Lack: subtree(1)}), "1: " + webRuns + ", busy"},
		{"it is repaired", story(check(ReportMsg{Lack: subtree(1), Reason: "down"}), ends(true)), "1: " + webRuns},
		{"an instance is restarted", story(isInstance, checkFails), "1: web recoverable on 1"},
		{"unless that is hopeless", story(isInstance, hopeless),
			"1: web recoverable on 1, tried [1] | it will be retried later"},
		{"or it is a sensor", story(isInstance, isSensor, checkFails), "1: web recoverable on 1, tried [1]"},
		{"another service is anyway", hopeless, "1: web recoverable on 1"},
		{"a guest is missed", story(isGuest, checkFails, func(w *world) { w.notOn(2, 3) }),
			"1: web recoverable on 1, is nowhere else"},
		{"the stop fails too", story(checkFails, ends(false)), "2: web failed, may run on 1 | #12"},
		{"that after a start", story(checkFails, ends(true, false, false)), "3: web failed, may run on 1 | #13"},
		{"the resource has its own policy", story(check(ReportMsg{Recovery: "disable"}), ends(true)),
			"1: web disabled"},
		{"the third failure moves it", story(brokenOn(3), third), "3: web starting on 2, tried [3 1]"},
		{"also if fencing would not help", story(recovers(recoverFence), third), "3: web starting on 3, tried [1]"},
		{"or disables it", story(recovers(recoverRestartDisable), third), "3: web disabled | (failure 3)\n"},
		{"relocate", story(recovers(recoverRelocate), checkFails, ends(true)), "1: web starting on 3, tried [1]"},
		{"with central processing it may come back",
			story(isCentral, recovers(recoverRelocate), checkFails, ends(true)),
			"1: web starting on 3, from 1, tried [1]"},
		{"without a time, restarts never expire",
			story(func(w *world) { w.pol().MaxRestarts = 1 }, restart, checkFails, ends(true)),
			"2: web starting on 3, tried [1]"},
	})
}

func TestRecovery_NoNodeStartsIt(t *testing.T) {
	fails := story(checkFails, ends(true, false, true))
	back := story(onlyOn(1, 2), asks("relocate", 2), ends(true, false, true))
	blocked := story(asks("relocate", 3), brokenOn(2), underLock, ends(true))
	checkRules(t, []rule{
		{"the first pause is short", story(onlyOn(1), fails), "web stopped, again in 10 | no node could start it"},
		{"a service says that it moves", fails, "web starting on 3, tried [1] | #71"},
		{"an instance of a clone stays", story(isInstance, fails),
			"web stopped, again in 10 | an instance of a clone cannot move"},
		{"a lock is no round", blocked, "web stopped, again in 60; = Temporary failure; try again"},
		{"a relocation goes back", story(back, ends(true)),
			webRuns + "; = Failed; service running on original owner"},
		{"only once", story(back, ends(false, true)), "web stopped, again in 10; = Failure"},
		{"also with the policy disable", story(recovers(recoverDisable), back),
			"web starting on 1, from 1, to 2, tried [2]"},
		{"which then applies", story(recovers(recoverDisable), back, ends(false, true)), "web disabled; = Failure"},
		{"like restart-disable", story(recovers(recoverRestartDisable), back, ends(false, true)),
			"web disabled; = Failure"},
		{"a move outlasts maintenance mode",
			story(asks("relocate", 2), orders(BeginMaintenance{Until: 2000}), ends(true)),
			"web starting on 2, from 1, to 2, tried [1]; = Success"},
	})
}

// Web has failed on node 2, and has had node 3 fenced.
func TestRecovery_NewChance(t *testing.T) {
	past := func(steps ...step) step { return story(brokenOn(2), barredFrom(3), story(steps...)) }
	boot := func(n uint64) step { return joins(2, JoinMsg{Boot: n}) }
	type avoided struct {
		broken, barred nodeIDs
	}
	checkFields(t, func(w *world) avoided {
		return avoided{broken: w.web.BrokenNodes(), barred: w.web.BarredNodes(w.st.now)}
	}, []ruleOf[avoided]{
		{"it has held", past(reports(ReportHeld, ReportMsg{})), avoided{barred: nodeIDs{3}}},
		{"a person stops it", past(asks("stop", 0), ends(true)), avoided{barred: nodeIDs{3}}},
		{"moves it", past(asks("relocate", 0)), avoided{}},
		{"or enables it", past(isStopped, asks("enable", 0)), avoided{}},
		{"a restart is none", past(asks("restart", 0)), avoided{broken: nodeIDs{2}, barred: nodeIDs{3}}},
		{"nor is an event script", past(func(w *world) {
			w.st.requests.request(record.Requester{}, Relocate{Service: w.web.Name})
		}), avoided{broken: nodeIDs{2}, barred: nodeIDs{3}}},
		{"a change of the service", past(isStopped, changes(newResources)), avoided{barred: nodeIDs{3}}},
		{"not while it runs", past(changes(newResources)), avoided{broken: nodeIDs{2}, barred: nodeIDs{3}}},
		{"nor any other change", past(isStopped, reconfigured), avoided{broken: nodeIDs{2}, barred: nodeIDs{3}}},
		{"the node boots", past(boot(7), boot(8)), avoided{barred: nodeIDs{3}}},
		{"it only joins again", past(boot(7), boot(7)), avoided{broken: nodeIDs{2}, barred: nodeIDs{3}}},
		{"what is stopping has not held", past(asks("restart", 0), reports(ReportHeld, ReportMsg{})),
			avoided{broken: nodeIDs{2}, barred: nodeIDs{3}}},
	})
}

func TestRecovery_Outage(t *testing.T) {
	outage := reports(ReportCheckFailed, ReportMsg{Outage: true})
	stranded, changing := story(unreadyOn(2), unreadyOn(3)), func(w *world) { w.view.Members = members(1, 3) }
	checkAnswers(t, summary, []rule{
		{"another node may do better", outage, "web recoverable on 1"},
		{"none would", story(stranded, outage), webRuns + " | no other node could do better"},
		{"nobody knows which are left", story(changing, outage), webRuns},
		{"other faults are recovered anyway", story(stranded, changing, checkFails), "web recoverable on 1"},
	})
}

func TestRecovery_Canceled(t *testing.T) {
	stays := reports(ReportDone, ReportMsg{Code: CodeStays})
	meanwhile := func(steps ...step) step {
		return story(reports(ReportCheckFailed, ReportMsg{Reason: "down"}), story(steps...), stays)
	}
	checkRules(t, []rule{
		{"the check passes again", meanwhile(), webRuns + " | so it is not stopped"},
		{"another node has become better", meanwhile(prefersNode2), webRuns + ", moves in 6"},
		{"a dependent has stopped", meanwhile(another("app", 0, needsWeb, byHand)), webRuns + "; app starting on 3"},
		{"maintenance mode has begun", meanwhile(onStandby(1), inMaintenance), webRuns},
		{"only the report of the stop cancels it", story(checkFails, reports(ReportHeld, ReportMsg{Code: CodeStays})),
			"web recoverable on 1"},
	})
}

func TestRecovery_WhichMayBeCanceled(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.st.RecoveryMayBeCanceled(w.web) }, []rule{
		{"the first", checkFails, "true"},
		{"the second", story(checkFails, ends(true, true), checkFails), "false"},
		{"that of a role", story(hasScoredRole, checkFails), "false"},
		{"that of a start", story(asks("restart", 0), ends(true, false)), "false"},
	})
}
