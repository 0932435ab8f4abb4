package state

import (
	"math/rand/v2"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/api"
)

// failsOffering reports that the task or a status check has failed, and offers to be fenced for that.
func failsOffering(kind ReportKind) step { return reports(kind, ReportMsg{Code: CodeFence}) }

// Whatever the agents of a service and of its dependent do after a check has stopped them, nothing needs a person.
// Only the node of a server that hangs and cannot be stopped is fenced.
func TestDisruption_NeverDisabledFailedOrFenced(t *testing.T) {
	t.Parallel()
	const steps = 60
	for seed := range uint64(400) {
		random, w := rand.New(rand.NewPCG(seed, 0)), newWorld(t)
		policy := func(w *world) {
			w.pol().Recovery, w.pol().MaxRestarts = recovery(random.IntN(len(recoveries))), random.IntN(3)
		}
		story(hasCheck, policy, another("app", 2, needsWeb, policy), isSilent)(w)
		if w.web.Task == record.NoTask {
			continue // Its policy is disable.
		}
		for range steps {
			x := &world{w.planner, t, w.st.OrderedRecords()[random.IntN(2)]}
			anyFault(x.web, random)(x)
			if w.st.out.ToFence == w.web && w.web.Hung {
				break
			}
			for _, r := range w.st.OrderedRecords() {
				if r.State == api.ServiceDisabled || r.State == api.ServiceFailed || w.st.out.ToFence != nil {
					t.Fatalf("seed %d: %s; a node is fenced: %v", seed, r.Summary(), w.st.out.ToFence != nil)
				}
			}
		}
	}
}

// anyFault draws what may happen next to a service that does not come to work.
func anyFault(r *Record, random *rand.Rand) step {
	choices := []step{later(10), later(70)}
	switch {
	case r.Task != record.NoTask:
		choices = []step{ends(true), ends(false), failsOffering(ReportDone)}
	case r.State == api.ServiceStarted:
		choices = append(choices, isSilent, checkFails, failsOffering(ReportCheckFailed))
	}
	return choices[random.IntN(len(choices))]
}

func TestDisruption(t *testing.T) {
	const failed = "web failed"
	stopping := story(hasCheck, isSilent)
	restarted := story(recovers(recoverRestartDisable), stopping, ends(true, true))
	reverted := story(stopping, ends(false, true))
	oneRestart := func(w *world) { w.pol().MaxRestarts = 1 }
	usesUpRestarts := func(w *world) { w.pol().MaxRestarts = 1; w.web.CountRestart(w.now) }
	checkAnswers(t, summary, []rule{
		{"a failed stop is reverted", story(stopping, ends(false)),
			"web starting on 1 | stop of service:web on lnx1 failed: parts of it may still be running"},
		{"so is that of a move that goes back",
			story(hasCheck, asks("relocate", 2), ends(true, true), rejects, ends(false)), "web starting on 2"},
		{"not if the node leaves",
			story(stopping, func(w *world) { w.st.Node(1).Leaving = true }, ends(false)), failed},
		{"or the service was removed", story(stopping, isRemoved, ends(false)), failed},
		{"or is a role that the scheduler refuses there",
			story(stopping, relates(Relations{Roles: []Role{{Of: dns}}}), onlyOn(2), ends(false)), failed},
		{"unlike one that it accepts", story(stopping, relates(Relations{Roles: []Role{{Of: dns}}}), ends(false)),
			"web starting on 1"},
		{"the refusal stops no other service", story(stopping, onlyOn(2), ends(false)), "web starting on 1"},
		{"nor the next stop by a person", story(reverted, asks("stop", 0), ends(false)), failed},
		{"nor any after a pass", story(reverted, serves, later(stopRetryPause), checkFails, ends(false)), failed},
		{"a failed start is followed by no stop", story(stopping, ends(false, false)), webRuns + " | neither stopped"},
		{"however long it has taken", story(stopping, ends(false), later(stopRetryPause), ends(false)), webRuns},
		{"nor is a failed status check", story(reverted, later(stopRetryPause-1), checkFails), webRuns},
		{"until the pause is over", story(reverted, later(stopRetryPause), checkFails), "web recoverable on 1"},
		{"a fault of the storage is its own",
			story(reverted, reports(ReportCheckFailed, ReportMsg{Storage: true}), ends(false)), failed},
		{"no event script disables it", story(func(w *world) { w.event(true, whenWeb(api.ServiceRecovering), "web") },
			stopping, ends(true)), "web starting on 1"},
		{"the policy applies after a pass", story(restarted, serves, usesUpRestarts, checkFails, ends(true)),
			"web disabled"},
		{"the restart of the check is not counted",
			story(oneRestart, restarted, serves, checkFails, ends(true)), "web starting on 1"},
		{"unless the limit only moves the service",
			story(oneRestart, stopping, ends(true, true), serves, checkFails, ends(true)), "web starting on 3"},
		{"any other restart is", story(oneRestart, recovers(recoverRestartDisable), checkFails, ends(true, true),
			checkFails, ends(true)), "web disabled"},
		{"the policy relocate still applies",
			story(recovers(recoverRelocate), stopping, ends(true, true), checkFails, ends(true)), "web starting on 2"},
		{"a check that has stopped nothing changes no policy",
			story(recovers(recoverDisable), stopping, checkFails, ends(true)), "web disabled"},
	})
}

// The owner goes on with its status checks only in a new epoch.
func TestDisruption_IgnoredFailureIsAcknowledged(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	story(hasCheck, isSilent, ends(false, true))(w)
	epoch := w.web.Epoch
	w.checkFails()
	if !w.web.StartedAtRest() || w.web.Epoch != epoch+1 {
		t.Errorf("%s, in epoch %d after %d", w, w.web.Epoch, epoch)
	}
}

func TestDisruption_Dependents(t *testing.T) {
	app := func(steps ...step) step {
		return story(another("app", 2, needsWeb, recovers(recoverDisable)), hasCheck, isSilent, about("app", steps...))
	}
	checkAnswers(t, func(w *world) any { return w.st.Records["service:app"].Summary() }, []rule{
		{"a dependent that cannot stop stays", app(ends(false, true)), "app started on 2"},
		{"and is stopped again later", app(ends(false, true), later(stopRetryPause)), "app stopping on 2"},
		{"its policy applies when it has held", story(app(ends(false, true)), ends(true, true), later(stopRetryPause),
			about("app", reports(ReportHeld, ReportMsg{OK: true}), checkFails, ends(true))), "app disabled"},
		{"a stop for another reason is not reverted",
			story(another("app", 2, needsWeb), checkFails, about("app", ends(false))), "app failed"},
		{"it starts beside a service that can be neither stopped nor started",
			story(hasCheck, isSilent, another("app", 0, needsWeb, byHand), ends(false, false)), "app starting on 3"},
	})
}

// web requires an instance of dns on its node. It is stopped for a condition, and that stop fails.
func TestDisruption_WhichPrerequisitesCount(t *testing.T) {
	const reverted, failed = "web starting on 1", "web failed"
	stopFails := func(own, other step) step { return story(instances(own, other), timerFires, ends(false)) }
	needsDNS, fine := requires(beside("dns")), story()
	checkAnswers(t, summary, []rule{
		{"its instance fails the check", story(needsDNS, stopFails(isUnhealthy, isHealthy)), reverted},
		{"a person has disabled it since", story(needsDNS, stopFails(story(isUnhealthy, isDisabled), fine)), failed},
		{"only that of another node fails", story(needsDNS, stopFails(isDisabled, isUnhealthy)), failed},
		{"another condition is false",
			story(requires(append(beside("dns"), onNode("lnx2")...)), stopFails(fine, fine)), failed},
	})
}

// web promotes dns, and its stop for a health check fails.
func TestDisruption_InstanceBelowARole(t *testing.T) {
	below := func(steps ...step) step {
		return story(dnsEverywhere, relates(Relations{Roles: []Role{{Of: dns}}}), hasCheck, isSilent,
			about("dns@lnx1", steps...), ends(false))
	}
	checkAnswers(t, func(w *world) any { return w.st.RecordOn(dns, 1).State }, []rule{
		{"its stop for a check is reverted too", below(hasCheck, isSilent), "starting"},
		{"not that by a person", below(asks("stop", 0)), "stopping"},
		{"nor one that is over", below(func(w *world) { w.web.Revertible = true }), "started"},
	})
}
