package state

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/record"
)

func damaged(lack resource.Lack) step { return reports(ReportCheckFailed, ReportMsg{Lack: lack}) }

func endsWithout(lack resource.Lack) step {
	return reports(ReportDone, ReportMsg{OK: true, Lack: lack})
}

// failsThrice ends with the check after which a critical subtree is no longer restarted in place.
func failsThrice(lack resource.Lack) step {
	return story(damaged(lack), ends(true), damaged(lack), ends(true), damaged(lack))
}

func TestSubtree_FailedCheck(t *testing.T) {
	essential, optional := subtree(1), resource.Lack{Subtrees: "ip"}
	essential.Essential = true
	checkAnswers(t, func(w *world) any {
		r := w.web
		if r.Task != record.TaskConvalesce {
			return w
		}
		what := map[record.Repair]string{record.RepairFailed: "repair", record.RepairLeaveOut: "leave out"}[r.Repair]
		return fmt.Sprintf("%s, streak %d, broken %v, new grace %t", what, r.StreakOn(1), r.BrokenNodes(),
			r.HealthCheck.Since != 0)
	}, []rule{
		{"a critical one", damaged(subtree(1)),
			"repair, streak 1, broken [], new grace true | restarts only script:extra\n"},
		{"again", story(damaged(subtree(1)), ends(true), damaged(subtree(1))),
			"repair, streak 2, broken [], new grace true | restarts only script:extra (failure 2)"},
		{"a non-critical one", damaged(optional), "repair, streak 0, broken [], new grace false | stops only ip"},
		{"what was left out does not count again", story(failedBefore(record.NodeFailures{Node: 1, Streak: 3}),
			func(w *world) { w.web.Lack = subtree(1) }, damaged(subtree(1))),
			"repair, streak 3, broken [], new grace false"},
		{"it moves", failsThrice(subtree(1)), "web recoverable on 1, from 1, tried [1 1] | " +
			"service:web has failed 3 times in a row on lnx1: another node may run script:extra"},
		{"it cannot move", story(onlyOn(1), failsThrice(subtree(1))),
			"leave out, streak 3, broken [1], new grace true | Service service:web has failed 3 times"},
		{"the rest is of no use", story(onlyOn(1), failsThrice(essential)), "web recoverable on 1"},
	})
}

func TestSubtree_RepairEnds(t *testing.T) {
	const failed, partly = " | repair of service:web on lnx1 failed: ", webRuns + ", partial"
	asked, repairs := story(lacksSubtree, asks("convalesce", 0)), damaged(subtree(1))
	changed := func(lack resource.Lack) step { return reports(ReportPartial, ReportMsg{Lack: lack}) }
	checkAnswers(t, func(w *world) any { return fmt.Sprint(w.web.Failures, ": ", w) }, []rule{
		{"with success", story(asked, ends(true)), "0: " + webRuns + "; = Success"},
		{"which the health check must confirm", story(asked, isUnproven, ends(true)), "0: " + webRuns},
		{"a failure needs no confirmation", story(asked, isUnproven, endsWithout(resource.Lack{Subtrees: "ip"})),
			"0: " + partly + "; = Failure"},
		{"a request moves nothing", story(asked, endsWithout(subtree(1))),
			"1: " + partly + ", again in 10; = Failure" + failed + "runs without script:extra"},
		{"unless the whole service fails", story(asked, ends(false, true)),
			"1: web starting on 3, tried [1]; = Failure" + failed},
		{"and is managed", story(asked, inMaintenance, ends(false)), "0: " + partly + "; = Failure"},
		{"another node may do better", story(repairs, endsWithout(subtree(1))),
			"2: web recoverable on 1, from 1, tried [1 1]" + failed},
		{"there is none", story(onlyOn(1), repairs, endsWithout(subtree(1))),
			"2: " + partly + ", again in 10 | is running without script:extra; retrying in 10 s"},
		{"leaving out is no failure", story(onlyOn(1), failsThrice(subtree(1)), endsWithout(subtree(1))),
			"3: " + partly + ", again in 10 | in a row on lnx1: runs without"},
		{"a new subtree does not start", changed(subtree(1)),
			"1: " + partly + ", again in 10 | start of script:extra on lnx1 failed"},
		{"a missing one is removed", story(lacksSubtree, changed(resource.Lack{})), "0: " + webRuns},
	})
}

func TestSubtree_SuccessIsNoCause(t *testing.T) {
	checkAnswers(t, func(w *world) any { return fmt.Sprint(w.st.cause, ": ", lastDecision(w)) }, []rule{
		{"a repair", story(damaged(subtree(1)), ends(true)),
			"status check of service:web failed: restarts only script:extra"},
	})
}

// Two critical resources of web do not start on node 1.
func TestSubtree_NextNode(t *testing.T) {
	lacked := func(id cluster.NodeID, size uint16) step {
		return failedBefore(record.NodeFailures{Node: id, Size: size, Broken: true})
	}
	cameFrom := func(id cluster.NodeID) step {
		return func(w *world) { w.web.Origin, w.web.Tried = id, []cluster.NodeID{2, 3} }
	}
	checkAnswers(t, func(w *world) any {
		if w.st.lifecycle.moveForSubtrees(w.web, subtree(0)) {
			return "it moves for a non-critical subtree"
		}
		if !w.st.lifecycle.moveForSubtrees(w.web, subtree(2)) {
			return "none"
		}
		w.done(true)
		return w.web.Owner
	}, []rule{
		{"the best", story(), "3"},
		{"one where nothing has failed", lacked(3, 1), "2"},
		{"one where less has failed", story(lacked(2, 1), lacked(3, 2)), "2"},
		{"none is better", story(lacked(2, 3), lacked(3, 2)), "none"},
		{"back to where it ran", cameFrom(2), "2"},
		{"unless it has failed there", story(cameFrom(2), lacked(2, 2)), "none"},
		{"other nodes are tried once", cameFrom(0), "none"},
		{"a lock", underLock, "none"},
		{"frozen", isFrozen, "none"},
		{"its policy would disable it", recovers(recoverDisable), "none"},
		{"it could not start again", needsDisabled, "none"},
	})
}

func TestSubtree_Retry(t *testing.T) {
	const putOff = webRuns + ", partial, again in 60"
	pauses := story(damaged(subtree(0)), endsWithout(subtree(0)))
	due := story(lacksSubtree, retryIn(0), timerFires)
	checkRules(t, []rule{
		{"it is due", due, webRuns + ", partial, busy"},
		{"maintenance mode", story(inMaintenance, due), putOff},
		{"a lock", story(underLock, due), putOff},
		{"the owner is lost", story(isLost, due), putOff},
		{"a person has stopped the service", story(pauses, asks("stop", 0), ends(true), later(60)),
			"web stopped, by hand; = Success"},
		{"a stop for another reason keeps the time", story(pauses, needsDisabled, timerFires, ends(true)),
			"web stopped, again in 10; db disabled"},
	})
}
