package state

import (
	"testing"
)

func TestMaintenance_LeftAlone(t *testing.T) {
	twoFrozen := story(dnsEverywhere, hasScoredRole, about("dns@lnx1", isFrozen), about("dns@lnx2", isFrozen))
	checkAnswers(t, func(w *world) any { return w.st.LeftAlone(w.web) }, []rule{
		{"a stopped service", story(inMaintenance, isStopped), "true"},
		{"one that is moving", story(inMaintenance, isStopped, isFinishing), "false"},
		{"one that has arrived", story(inMaintenance, isFinishing), "true"},
		{"a role without instances", hasScoredRole, "false"},
		{"some of its instances are frozen", twoFrozen, "false"},
		{"all of them", story(twoFrozen, about("dns@lnx3", isFrozen)), "true"},
		{"one has no record", story(twoFrozen, func(w *world) { delete(w.st.Records, dns+"@lnx3") }), "false"},
	})
}

func TestMaintenance_WhichMovesFinish(t *testing.T) {
	beginMaintenance := orders(BeginMaintenance{Until: 2000})
	moving := func(steps ...step) step { return story(isStarting, story(steps...), beginMaintenance) }
	checkAnswers(t, servicesWhere(func(_ *State, r *Record) bool { return r.Finishing }), []rule{
		{"all that wait for it", moving(another("db", 0, needsWeb), another("app", 0, needsDB)), "[web db app]"},
		{"also in a cycle", moving(another("db", 0, dependsOn("web", "app")), another("app", 0, needsDB)),
			"[web db app]"},
		{"not one that a person has stopped", moving(another("app", 0, needsWeb, byHand)), "[web]"},
		{"or disabled", moving(another("app", 0, needsWeb, isDisabled)), "[web]"},
		{"or one that is at rest", moving(another("app", 0)), "[web]"},
		{"a repair is no move", moving(another("app", 2, isBusy)), "[web]"},
		{"nor is a refresh", moving(another("app", 0, isRefreshed)), "[web]"},
		{"nor what waits for fencing", moving(another("app", 2, isStarting, isLost)), "[web]"},
		{"a repair does not prolong it", story(moving(another("app", 2, isBusy)), ends(true)), "[]"},
	})
}
