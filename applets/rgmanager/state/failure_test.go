package state

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// failedBefore adds the failures of web on a node in an earlier round.
func failedBefore(x record.NodeFailures) step {
	return func(w *world) { w.web.FailedOn, w.web.Failures = append(w.web.FailedOn, x), w.web.Failures+1 }
}

func TestFailures_Shown(t *testing.T) {
	disabled := story(recovers(recoverDisable), checkFails, ends(true))
	checkFailedHere := failedBefore(record.NodeFailures{Node: 1, Streak: 1})
	lapsedOn := func(id cluster.NodeID) step { return failedBefore(record.NodeFailures{Node: id, Lapsed: true}) }
	checkAnswers(t, func(w *world) any {
		f := w.st.Failures.FailuresOf(w.web, w.now)
		return fmt.Sprintf("repeating %v, disabled %v", f.Repeating, f.Disabled)
	}, []rule{
		{"its policy has disabled it", disabled, "repeating false, disabled true"},
		{"a start is refused", story(disabled, underLock, asks("enable", 0)), "repeating false, disabled true"},
		{"a person leaves it so", story(disabled, asks("disable", 0)), "repeating false, disabled false"},
		{"one check has failed", checkFailedHere, "repeating false, disabled false"},
		{"a recovery here has not held", lapsedOn(1), "repeating true, disabled false"},
		{"nothing speaks against a new node", lapsedOn(2), "repeating false, disabled false"},
		{"but against one where it has failed", story(lapsedOn(2), checkFailedHere), "repeating true, disabled false"},
	})
}

func TestFailures_RefusedRequest(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.web.BrokenNodes() }, []rule{
		{"a disabled service keeps its failures", story(brokenOn(2), isDisabled, underLock, asks("enable", 0)), "[2]"},
		{"a stopped one gets its new chance later", story(brokenOn(2), isStopped, underLock, asks("enable", 0)), "[]"},
	})
}

// A subtree of web has failed for the third time on node 1. In an earlier round, web has failed on node 2.
func TestFailures_SubtreeAfterARound(t *testing.T) {
	fails := reports(ReportCheckFailed, ReportMsg{Lack: subtree(1)})
	after := func(size uint16, streak uint8) step {
		return story(onlyOn(1, 2), failedBefore(record.NodeFailures{Node: 2, Size: size, Streak: streak}),
			fails, ends(true), fails, ends(true), fails)
	}
	checkAnswers(t, func(w *world) any { return w.web.Summary() }, []rule{
		{"more has not held there", after(record.WholeService, usualStreak),
			"web started on 1 | stops only script:extra"},
		{"more has failed there, but not often", after(record.WholeService, usualStreak-1), "web recoverable on 1"},
		{"as much has not held there", after(1, usualStreak), "web recoverable on 1"},
	})
}

func TestFailures_HowLongShown(t *testing.T) {
	ago := func(seconds int64) step { return func(w *world) { w.web.FailedAt = w.now - seconds } }
	once := failedBefore(record.NodeFailures{Node: 1})
	lapsed := failedBefore(record.NodeFailures{Node: 1, Lapsed: true})
	checkAnswers(t, func(w *world) any { return w.st.Failures.FailuresOf(w.web, w.now) != api.Failures{} }, []rule{
		{"there was none", story(), "false"},
		{"for an hour", story(once, ago(3599)), "true"},
		{"and no longer", story(once, ago(3600)), "false"},
		{"unless it has disabled the service", story(once, isDisabled, ago(3600)), "true"},
		{"or repeats", story(lapsed, ago(3600)), "true"},
		{"which is normal for a sensor", story(lapsed, isSensor, ago(3600)), "false"},
	})
}

func TestFailures_RepairsInPlace(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		for w.web.Failures < 20 && !w.st.Failures.LastChance(w.web.Name, "ip") {
			w.web.CountFailedCheck(w.st.event(), "ip", 1)
		}
		return w.web.Failures
	}, []rule{
		{"by default", story(), "2"},
		{"max_restarts", func(w *world) { w.pol().MaxRestarts = 5 }, "5"},
		{"__max_restarts", func(w *world) { w.pol().OwnRestarts = 4 }, "4"},
		{"at most", func(w *world) { w.pol().MaxRestarts = 50 }, "9"},
		{"a service that is gone has no limit", func(w *world) { delete(w.st.Records, w.web.Name) }, "20"},
	})
}
