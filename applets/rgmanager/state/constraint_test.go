package state

import (
	"reflect"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func dependsOn(names ...string) step {
	return func(w *world) {
		for _, name := range names {
			w.pol().Depend = append(w.pol().Depend, "service:"+name)
		}
		w.st.setPolicy(w.st.Policy)
	}
}

func dependsSoftly(w *world) { w.pol().DependSoft = true }
func ranOnNode1(w *world)    { w.web.LastOwner = 1 }
func hasPairRole(w *world)   { relates(Relations{Roles: []Role{{Of: dns, Synchronous: true}}})(w) }

// ratings returns the question for a part of how the three nodes are rated for web.
func ratings(o assumptions, part func(scheduler.Rating) any) func(*world) any {
	return func(w *world) any {
		rate := w.st.Constraints.rater(w.web, o)
		if rate == nil {
			return "none"
		}
		earlier := []scheduler.Placement{{Service: "service:placed", Node: 1}}
		return []any{part(rate(1, earlier)), part(rate(2, earlier)), part(rate(3, earlier))}
	}
}

func nameOrNone(r *Record) string {
	if r == nil {
		return "none"
	}
	return r.ShortName()
}

// needsSickInstance makes web require dns, whose health check fails on node 1 and passes on node 2.
func needsSickInstance(w *world) {
	story(requires(beside("dns")), dnsEverywhere, about("dns@lnx1", isUnhealthy), about("dns@lnx2", isHealthy))(w)
}

// Node 3 is taken to be lost.
func TestConstraint_Require(t *testing.T) {
	with, without := requires(beside("db")), requires(apartFrom("db"))
	migrates := func(w *world) { w.web.State = api.ServiceMigrating }
	checkAnswers(t, ratings(assumptions{lost: 3}, func(x scheduler.Rating) any { return x.Unmet }), []rule{
		{"nothing", story(), "none"},
		{"an unknown service", with, "[1 1 1]"},
		{"its absence", without, "[0 0 0]"},
		{"a started one", story(with, another("db", 2)), "[1 0 1]"},
		{"a migrating one", story(with, another("db", 2, migrates)), "[1 0 1]"},
		{"a starting one", story(with, another("db", 2, isStarting)), "[1 1 1]"},
		{"its absence", story(without, another("db", 2, isStarting)), "[0 1 0]"},
		{"that of a failed one", story(without, another("db", 0, isFailed)), "[1 0 0]"},
		{"one that goes to its successor", story(with, another("db", 3, successorIs(2))), "[1 0 1]"},
		{"its absence", story(without, another("db", 3, successorIs(2))), "[0 1 0]"},
		{"one that has a new place", story(requires(beside("placed")), another("placed", 3, successorIs(2))),
			"[0 1 1]"},
		{"an instance goes nowhere", story(requires(beside("dns")), dnsEverywhere), "[0 0 0]"},
		{"an unhealthy one", needsSickInstance, "[1 0 0]"},
		{"the first that is false", requires(append(onNode("lnx2"), beside("db")...)), "[1 2 1]"},
	})
}

func TestConstraint_Prefer(t *testing.T) {
	prefers := func(all []resource.Condition) step { return constrained(resource.Constraints{Prefer: all}) }
	with := prefers(beside("db"))
	checkAnswers(t, ratings(assumptions{}, func(x scheduler.Rating) any { return x.Prefer >> 30 }), []rule{
		{"the first counts most", prefers(append(onNode("lnx3"), onNode("lnx1")...)), "[1 0 2]"},
		{"a starting service", story(with, another("db", 2, isStarting)), "[0 2 0]"},
		{"a stopping one", story(with, another("db", 2, isStopping(record.AfterStopStay))), "[0 0 0]"},
		{"a stopped one with a successor", story(with, another("db", 0, successorIs(2))), "[0 0 0]"},
		{"a starting instance", story(prefers(beside("dns")), dnsEverywhere, about("dns@lnx2", isStarting)),
			"[2 0 2]"},
	})
}

func TestConstraint_Capacity(t *testing.T) {
	uses := constrained(resource.Constraints{Uses: slot()})
	kinds := []resource.Amount{{Name: "ram", Count: 1}, {Name: "slots", Count: 3}}
	free := func(x scheduler.Rating) any { return int(x.Free[0]) }
	type room struct {
		withReservations, without []any // what is free on each node
	}
	checkFields(t, func(w *world) room {
		story(withSlots, uses)(w)
		return room{
			withReservations: ratings(assumptions{}, free)(w).([]any),
			without:          ratings(assumptions{unreserved: true}, free)(w).([]any),
		}
	}, []ruleOf[room]{
		{"its own use", story(), room{withReservations: []any{1, 1, 1}, without: []any{1, 1, 1}}},
		{"an owner and a successor", another("db", 2, uses, successorIs(3)),
			room{withReservations: []any{1, 0, 0}, without: []any{1, 0, 1}}},
		{"a failed stop", another("db", 0, uses, isFailed),
			room{withReservations: []any{0, 1, 1}, without: []any{0, 1, 1}}},
		{"several kinds", another("db", 2, constrained(resource.Constraints{Uses: kinds})),
			room{withReservations: []any{1, -2, 1}, without: []any{1, -2, 1}}},
		{"no record", another("db", 2, uses, func(w *world) { delete(w.st.Records, w.web.Name) }),
			room{withReservations: []any{1, 1, 1}, without: []any{1, 1, 1}}},
	})
}

func TestConstraint_Dependents(t *testing.T) {
	follows := requires(beside("web"))
	checkAnswers(t, ratings(assumptions{}, func(x scheduler.Rating) any { return x.Dependents }), []rule{
		{"one gives way", another("app", 2, requires(apartFrom("web"))), "[0 -1 0]"},
		{"one follows", another("app", 1, follows), "[1 1 1]"},
		{"unless it is disabled", another("app", 0, follows, isDisabled), "[0 0 0]"},
		{"within its domain", another("app", 1, follows, onlyOn(1, 3)), "[1 0 1]"},
		{"and its conditions", another("app", 0, requires(append(beside("web"), onNode("lnx2")...))), "[0 1 0]"},
		{"an instance has one node", story(dnsEverywhere, about("dns@lnx2", alsoRequires("web"))), "[0 1 0]"},
	})
}

func alsoRequires(name string) step {
	return func(w *world) {
		w.pol().Require = append(w.pol().Require, beside(name)...)
		w.st.setPolicy(w.st.Policy)
	}
}

func TestConstraint_Crowded(t *testing.T) {
	t.Parallel()
	avoids := requires(apartFrom("web"))
	crowded := func(w *world, o assumptions) (ids []cluster.NodeID) {
		rate := w.st.Constraints.rater(w.web, o)
		for _, n := range w.st.Nodes {
			if rate(n.ID, nil).Crowded {
				ids = append(ids, n.ID)
			}
		}
		return ids
	}
	type answer struct {
		crowded, crowdedForSuccessor []cluster.NodeID
		excluding                    []string
	}
	first, second, a := []cluster.NodeID{1}, []cluster.NodeID{2}, []string{"service:a"}
	for _, tc := range []struct {
		name string
		do   step
		want answer
	}{
		{"only for a successor", another("a", 2, avoids), answer{crowdedForSuccessor: second, excluding: a}},
		{"a failed stop", another("a", 0, avoids, isFailed),
			answer{crowded: first, crowdedForSuccessor: first, excluding: a}},
		{"of one that may stay", another("a", 0, needsWeb, isFailed), answer{}},
	} {
		w := newWorld(t)
		tc.do(w)
		got := answer{crowded(w, assumptions{}), crowded(w, assumptions{asSuccessor: true}),
			w.st.Constraints.Excluding(w.web)}
		if !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%s: got %+v, want %+v", tc.name, got, tc.want)
		}
	}
}

func TestConstraint_NoLongerMet(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.st.Constraints.unmetCondition(w.web) }, []rule{
		{"a hard one", requires(beside("db")), "the condition service:db no longer holds on lnx1"},
		{"an unhealthy instance", needsSickInstance, "service:dns is not passing its health check on lnx1"},
		{"a soft one", requires([]resource.Condition{{Service: "service:db", Soft: true}}), ""},
	})
}

func TestConstraint_Blocker(t *testing.T) {
	stops, first := isStopping(record.AfterStopStay), func(w *world) { w.pol().StopsFirst = true }
	avoids, follows := requires(apartFrom("web")), requires(beside("web"))
	stuck := func(w *world) { w.web.HealthCheck.StopRetryAt = w.now + stopRetryPause }
	checkAnswers(t, func(w *world) any { return nameOrNone(w.st.Constraints.Blocker(w.web)) }, []rule{
		{"a start waits for room", story(isStarting, another("app", 1, avoids)), "app"},
		{"only on its node", story(isStarting, another("app", 2, avoids)), "none"},
		{"not for a follower", story(isStarting, another("app", 1, follows)), "none"},
		{"a repair does not wait", story(isBusy, another("app", 1, avoids)), "none"},
		{"a stop waits for a follower", story(stops, another("app", 1, follows)), "app"},
		{"only on its node", story(stops, another("app", 2, follows)), "none"},
		{"not for a lost one", story(stops, another("app", 1, follows, isLost)), "none"},
		{"not for a frozen one", story(stops, another("app", 1, follows, isFrozen)), "none"},
		{"unless that is stopping", story(stops, another("app", 1, follows, isFrozen, stops)), "app"},
		{"never for itself", story(stops, follows), "none"},
		{"a plain dependency", story(stops, another("app", 1, needsWeb)), "none"},
		{"an ordered one", story(stops, another("app", 2, needsWeb, first)), "app"},
		{"that has stopped", story(stops, another("app", 0, needsWeb, first)), "none"},
		{"that is soft", story(stops, another("app", 2, needsWeb, first, dependsSoftly)), "none"},
		{"on another service", story(stops, another("app", 2, avoids, needsDB, first)), "none"},
		{"a stop does not wait for one that has just failed", story(stops, another("app", 1, follows, stuck)), "none"},
		{"a start still does", story(isStarting, another("app", 1, avoids, stuck)), "app"},
	})
}

func predecessorOfApp(w *world) any {
	return nameOrNone(w.st.Constraints.Predecessor(w.st.Records["service:app"]))
}

func TestConstraint_After(t *testing.T) {
	behind := func(name string) step {
		return another("app", 0, constrained(resource.Constraints{After: []string{"service:" + name}}))
	}
	app, restarts := behind("web"), isStopping(record.AfterStopRestart)
	probed := func(w *world) { w.web.Task = record.TaskProbe }
	instanceStarts := story(dnsEverywhere, about("dns@lnx2", isStarting))
	checkAnswers(t, predecessorOfApp, []rule{
		{"a started service", app, "none"},
		{"a stopped one", story(isStopped, app), "none"},
		{"a starting one", story(isStarting, ranOnNode1, app), "web"},
		{"on a lost node", story(isStarting, isLost, app), "none"},
		{"a new sensor", story(isStarting, isSensor, func(w *world) { w.web.LastOwner = 0 }, app), "web"},
		{"one that has run", story(isStarting, isSensor, ranOnNode1, app), "none"},
		{"probes before a start", story(isStopped, probed, app), "web"},
		{"other probes", story(probed, app), "none"},
		{"a restart", story(restarts, app), "web"},
		{"a stop", story(isStopping(record.AfterStopStay), app), "none"},
		{"the restart of an instance", story(dnsEverywhere, about("dns@lnx2", restarts), behind("dns")), "none"},
		{"never itself", story(behind("app"), about("app", probed)), "none"},
		{"an instance may get the best score", story(instanceStarts, another("app", 0, hasScoredRole)), "dns@lnx2"},
		{"a pair needs none", story(instanceStarts, another("app", 0, hasPairRole)), "none"},
	})
}

func TestConstraint_FirstStartOfAnInstance(t *testing.T) {
	app := func(steps ...step) step {
		return story(dnsEverywhere, about("dns@lnx2", isStarting), another("app", 0, steps...))
	}
	prefers := func(name string) step { return constrained(resource.Constraints{Prefer: beside(name)}) }
	needs := story(alsoRequires("dns"), inDomain(2, 1))
	checkAnswers(t, predecessorOfApp, []rule{
		{"a preference waits", app(prefers("dns")), "dns@lnx2"},
		{"also behind others", app(constrained(resource.Constraints{
			After: []string{"service:web"}, Prefer: beside("web"), PreferAtStart: beside("dns"),
		})), "dns@lnx2"},
		{"not for a later start", story(app(prefers("dns")), about("dns@lnx2", ranOnNode1)), "none"},
		{"only for an instance", story(another("db", 2, isStarting), app(prefers("db"))), "none"},
		{"a requirement does not", app(alsoRequires("dns")), "none"},
		{"except with an ordered domain", app(needs), "dns@lnx2"},
		{"an unordered one", app(needs, func(w *world) { w.st.Policy.Domains[0].Ordered = false }), "none"},
		{"it has run before", app(needs, ranOnNode1), "none"},
		{"it is an instance", app(relates(Relations{InstanceOf: "service:apps", InstanceOn: 1}), needs), "none"},
		{"it is a role", app(hasPairRole, needs), "none"},
	})
}

func TestConstraint_RestartBelow(t *testing.T) {
	ordered := func(w *world) { w.pol().Ordered = true }
	app := func(name string) step { return another("app", 0, alsoRequires(name), ordered, ranOnNode1) }
	below := func(steps ...step) step { return story(dnsEverywhere, about("dns@lnx1", steps...)) }
	between := func(steps ...step) step {
		return another("fs@lnx1", 1, relates(Relations{InstanceOf: "service:fs", InstanceOn: 1}), story(steps...))
	}
	checkAnswers(t, predecessorOfApp, []rule{
		{"a start", story(below(isStarting), app("dns")), "dns@lnx1"},
		{"a recovery", story(below(isStopping(record.AfterStopRecover)), app("dns")), "dns@lnx1"},
		{"that is over", story(below(isStopping(record.AfterStopRecover), isBusy), app("dns")), "none"},
		{"another stop", story(below(isStopping(record.AfterStopStay)), app("dns")), "none"},
		{"a sensor", story(below(isStarting, isSensor), app("dns")), "none"},
		{"a lost instance", story(below(isStarting, isLost), app("dns")), "none"},
		{"a node on standby", story(below(isStarting), app("dns"), onStandby(1)), "none"},
		{"no instance", story(isStarting, app("web")), "none"},
		{"an unknown service", app("dns"), "none"},
		{"one that comes later", story(app("dns"), below(isStarting)), "none"},
		{"two levels below", story(below(isStarting), between(alsoRequires("dns"), ordered), app("fs")), "dns@lnx1"},
		{"without an order", story(below(isStarting), between(alsoRequires("dns")), app("fs")), "none"},
		{"the second of two", story(below(isStarting), between(), app("fs"), about("app", alsoRequires("dns"))),
			"dns@lnx1"},
		{"a cycle", story(between(alsoRequires("fs"), ordered), app("fs")), "none"},
	})
}

func TestConstraint_Dependency(t *testing.T) {
	unseen := func(w *world) { w.web.LocationKnown, w.st.Node(3).ServicesKnown = false, false }
	checkAnswers(t, func(w *world) any {
		dependsOn("a", "b")(w)
		worst, name := w.st.Constraints.Dependency(w.web)
		return []string{"met", "unknown ", "down "}[worst] + name
	}, []rule{
		{"started", another("b", 2, unseen), "met"},
		{"lost", story(another("a", 2, isLost), another("b", 2, isLost)), "unknown service:a"},
		{"lost during its start", another("a", 2, isLost, isStarting), "down service:a"},
		{"the worst counts", story(another("a", 2, isLost), another("b", 0)), "down service:b"},
		{"never seen", another("a", 0, unseen), "unknown service:a"},
		{"seen to stop", another("a", 0, unseen, ranOnNode1), "down service:a"},
	})
}

func TestConstraint_Needed(t *testing.T) {
	chain := story(dependsOn("a"), another("a", 2, dependsOn("b")), another("b", 2))
	needed := func(s *State, r *Record) bool { return s.Constraints.neededBy(s.Records["service:web"])[r] }
	checkAnswers(t, servicesWhere(needed), []rule{
		{"a chain", chain, "[a b]"},
		{"a start needs a soft dependency", story(chain, dependsSoftly), "[a b]"},
		{"a running service does not", story(chain, about("a", dependsSoftly)), "[a]"},
		{"a cycle", story(chain, about("b", dependsOn("a"))), "[a b]"},
	})
}
