package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func hasCheck(w *world) { w.pol().Health = HealthPolicy{Check: "tcp", Port: 80, Peer: true} }

// sees lets a node report on the health of web, or its owner for 0.
func sees(id cluster.NodeID, report healthcheck.Report) step {
	return func(w *world) {
		w.from(cmp.Or(id, w.web.Owner), HealthCheckMsg{w.web.Name, w.web.HealthCheck.Series, report}.Encode)
	}
}

var (
	passReport    = healthcheck.Report{State: api.HealthPassing}
	failReport    = healthcheck.Report{State: api.HealthFailing, Text: "x"}
	unclearReport = healthcheck.Report{State: api.HealthFailing, Text: "x", Inconclusive: true}

	serves, isSilent, isUnclear = sees(0, passReport), sees(0, failReport), sees(0, unclearReport)

	rejects = sees(0, healthcheck.Report{State: api.HealthFailing, Text: "x", Rejected: true})
	listens = sees(0, healthcheck.Report{State: api.HealthPassing, Ports: []uint16{443}})

	// restarted and migrated end where the check has yet to pass.
	restarted = story(hasCheck, asks("restart", 0), ends(true, true))
	migrated  = story(hasCheck, isGuest, asks("migrate", 2), ends(true))
)

func later(seconds int64) step { return func(w *world) { w.after(seconds) } }
func isUnproven(w *world)      { hasCheck(w); w.web.HealthCheck.Start.Waiting = true }
func isUnhealthy(w *world)     { w.web.HealthCheck.Recovery.Active = true }
func isHealthy(w *world)       { w.web.HealthState = api.HealthPassing }
func needsDB(w *world)         { w.pol().Depend = []string{"service:db"}; w.st.setPolicy(w.st.Policy) }
func summary(w *world) any     { return w.web.Summary() }

func unhealthyOn(ids ...cluster.NodeID) step {
	return func(w *world) { w.web.FailedAt, w.web.HealthCheck.Recovery.Tried = w.now, slices.Clone(ids) }
}

// changedTo sends a configuration in which web has another checksum.
func changedTo(sum uint32) step {
	return func(w *world) {
		p := *w.pol()
		p.Health.Sum = sum
		w.configure(w.st.Policy.Version+1, p)
	}
}

func TestHealthCheck_WhichResultsCount(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.web.HealthState }, []rule{
		{"the owner's", serves, "passing"},
		{"not of an earlier series", sends(1, HealthCheckMsg{"service:web", 0, passReport}), ""},
		{"of an unknown service", sends(1, HealthCheckMsg{Service: "service:x"}), ""},
		{"of an earlier process", story(isLost, func(w *world) { w.st.Node(1).Instance++ }, serves), ""},
		{"of a lost owner", story(notJoined(1), serves), ""},
		{"during a stop", story(asks("stop", 0), serves), ""},
		{"or after the removal", story(isRemoved, isBusy, serves), ""},
		{"a freeze makes it void", story(serves, asks("freeze", 0)), ""},
		{"so does an outage", story(serves, reports(ReportCheckFailed, ReportMsg{Code: CodeOutlasted})), ""},
		{"and a change of the service", story(serves, changedTo(7)), ""},
		{"but no other change", story(serves, reconfigured), "passing"},
	})
}

// A member that has just got a snapshot settles once more than the others.
func TestHealthCheck_FrozenServiceRests(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	story(serves, asks("freeze", 0))(w)
	before := w.st.Checksum()
	w.st.settle()
	if w.st.Checksum() != before {
		t.Error("settling again has changed the state")
	}
}

func TestHealthCheck_WhoIsAffected(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.st.out.SoleAffected == w.web }, []rule{
		{"only the service", serves, "true"},
		{"or others too", story(another("app", 2, needsWeb), serves), "false"},
	})
}

func TestHealthCheck_Shown(t *testing.T) {
	type shown struct {
		state      api.HealthState
		since      int64
		recovering bool
	}
	checkFields(t, func(w *world) shown {
		h := w.st.HealthChecks.Of(w.web)
		return shown{state: h.State, since: max(h.Since.Unix(), 0), recovering: h.Recovering}
	}, []ruleOf[shown]{
		{"ports", story(later(5), listens), shown{state: api.HealthPassing, since: 1005}},
		{"that are ignored", story(listens, func(w *world) { w.pol().Health.IgnoreSockets = true }), shown{}},
		{"a recovery", story(hasCheck, isUnhealthy), shown{state: api.HealthPending, since: 1000, recovering: true}},
		{"a frozen service has none", story(isUnhealthy, isFrozen), shown{}},
		{"nor a stopped one", story(isUnhealthy, isStopped), shown{}},
	})
}

func TestHealthCheck_StartTimeIsShown(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.st.HealthChecks.Of(w.web).StartSeconds }, []rule{
		{"from the start to the first pass", story(restarted, later(7), serves), "7"},
	})
}

// A restart for the check has helped. The service is told to be backing off only if a recovery will follow.
func TestHealthCheck_BackOffIsShown(t *testing.T) {
	helped := story(hasCheck, isSilent, ends(true, true), serves)
	type shown struct {
		inStatus, inWhy bool
	}
	checkFields(t, func(w *world) shown {
		return shown{
			inStatus: w.st.HealthChecks.Of(w.web).BackingOff, inWhy: strings.Contains(w.said(), "to pass by itself"),
		}
	}, []ruleOf[shown]{
		{"it fails again", story(helped, isSilent), shown{inStatus: true, inWhy: true}},
		{"after the back-off", story(helped, later(30), isSilent), shown{}},
		{"the check has no result", story(helped, isUnclear), shown{}},
	})
}

// The server answers with errors.
func TestHealthCheck_SaysThatNothingIsDone(t *testing.T) {
	checkAnswers(t, func(w *world) any { rejects(w); return strings.Contains(w.said(), "is not restarted") }, []rule{
		{"as a rule", hasCheck, "true"},
		{"not if a move is taken back", story(hasCheck, asks("relocate", 2), ends(true, true)), "false"},
		{"or a migration", migrated, "false"},
	})
}

func TestHealthCheck_PageMayChange(t *testing.T) {
	answers := sees(0, healthcheck.Report{State: api.HealthPassing, PageOK: true})
	checkAnswers(t, func(w *world) any { return w.web.HealthCheck.Report.PageOK }, []rule{
		{"a recovery must bring the old answer back", story(answers, checkFails, ends(true)), "true"},
		{"a disable forgets it", story(answers, asks("disable", 0), ends(true)), "false"},
	})
}

func TestHealthCheck_Peers(t *testing.T) {
	up := story(hasCheck, serves)
	cutOff := story(up, sees(2, failReport), sees(3, failReport))
	checkAnswers(t, func(w *world) any {
		hc := w.st.HealthChecks
		return fmt.Sprintf("%v %s, %d logged", hc.Peers(w.web), hc.Of(w.web).Peer, len(w.st.out.Logs))
	}, []rule{
		{"two are enough", story(up, func(w *world) { n := w.st.ensureNode(4); n.Member, n.Joined = true, true }),
			"[2 3] pending, 0 logged"},
		{"only working members", story(up, notJoined(2)), "[3] pending, 0 logged"},
		{"of its domain", story(up, onlyOn(1, 2)), "[2] pending, 0 logged"},
		{"it has no port", story(up, func(w *world) { w.pol().Health.Port = 0 }), "[] , 0 logged"},
		{"an earlier process is not heard", story(up, func(w *world) { w.st.Node(2).Instance++ }, sees(2, passReport)),
			"[2 3] pending, 0 logged"},
		{"they cannot tell", story(up, sees(2, unclearReport), sees(3, unclearReport)), "[2 3] , 0 logged"},
		{"a failure is logged once", story(cutOff, sees(3, failReport)), "[2 3] failing, 1 logged"},
		{"and so is its end", story(cutOff, sees(3, passReport)), "[2 3] passing, 2 logged"},
		{"doubt is no end", story(up, sees(2, unclearReport), sees(3, failReport), sees(3, unclearReport)),
			"[2 3] , 1 logged"},
		{"the firewall is named", story(func(w *world) {
			w.st.Node(1).Readiness.Firewall.Ports = []api.FirewallPort{
				{Service: w.web.Name, Port: 80, Access: api.PortClosed}}
		}, cutOff), "[2 3] failing, 1 logged | the firewall blocks port 80"},
	})
}

func TestHealthCheck_Remedies(t *testing.T) {
	const inPlace, elsewhere = "web starting on 1", "web starting on 3"
	fails := func(steps ...step) step { return story(hasCheck, story(steps...), isSilent, ends(true)) }
	held := story(hasCheck, underLock, isSilent, orders(Unlock{}))
	stuck := func(report step, seconds int64) step { // A restart has helped for a moment.
		return story(fails(onlyOn(1)), ends(true), serves, report, later(seconds))
	}
	backend := func(steps ...step) step { return story(another("db", 2, steps...), needsDB) }
	checkAnswers(t, summary, []rule{
		{"a restart comes first", fails(), inPlace},
		{"not after a start", fails(isUnproven), elsewhere},
		{"where nothing holds", fails(func(w *world) {
			w.web.FailedOn = []record.NodeFailures{{Node: 1, Streak: usualStreak}}
		}, onlyOn(1)), webRuns},
		{"or where it could not start", fails(outdated(1), onlyOn(1)), webRuns + " | it keeps running on lnx1"},
		{"relocate without another node", fails(recovers(recoverRelocate), onlyOn(1)), inPlace},
		{"a repair is under way", fails(isBusy), webRuns},
		{"it could not start again", fails(needsDisabled, func(w *world) { w.pol().DependSoft = true }), webRuns},
		{"it was changed", fails(changedTo(7)), webRuns},
		{"the review is not due", story(held, later(reviewEvery-1)), webRuns},
		{"now it is", story(held, later(reviewEvery), ends(true)), inPlace + " | on lnx1: x: a restart after"},
		{"its cause is not that of others", story(held, another("db", 0, retryIn(1)), later(reviewEvery)),
			"web recoverable on 1 | a retry was due: best node"},
		{"the owner is lost", story(held, notJoined(1), later(reviewEvery)), webRuns},
		{"a second recovery waits", stuck(isSilent, 29), webRuns + " | it gets 30 s to pass by itself"},
		{"for the back-off", stuck(isSilent, 30), "web recoverable on 1"},
		{"a server that answers is not recovered", stuck(rejects, 3600), webRuns + " | so it is not restarted"},
		{"unless the check is one of liveness",
			story(hasCheck, func(w *world) { w.pol().Health.Liveness = true }, rejects, ends(true)), inPlace},
		{"a backend without a check does not count", fails(backend(isSilent)), inPlace},
		{"its backend fails", fails(backend(isUnhealthy)), webRuns},
		{"but is frozen", fails(backend(isUnhealthy, isFrozen)), inPlace},
		{"or was changed", fails(backend(isUnhealthy, func(w *world) { w.web.HealthCheck.Changed = true })), inPlace},
		{"or cannot be checked", fails(backend(hasCheck, isUnclear)), inPlace},
		{"the backend is just back", fails(backend(serves)), webRuns},
		{"that has not helped", story(fails(backend(serves)), later(reviewEvery), ends(true)), inPlace},
		{"it was back before", fails(backend(serves), later(1)), inPlace},
		{"a migration is taken back", story(migrated, isSilent), "web migrating on 2 | is rolled back"},
		{"only once", story(migrated, isSilent, ends(true), onlyOn(1, 2), isSilent), webRuns},
		{"and not without a result", story(migrated, isUnclear), "web started on 2"},
		{"a move is taken back after a failed status check",
			story(hasCheck, asks("relocate", 2), ends(true, true), checkFails, ends(true)), inPlace},
		{"back at its origin, it goes on",
			fails(asks("relocate", 2), onStandby(3), ends(true, false, true, true), orders(EndStandby{3})), elsewhere},
	})
}

func TestHealthCheck_Answers(t *testing.T) {
	const reason = ", lnx1: the health check (tcp) failed: x"
	checkRules(t, []rule{
		{"a start waits", restarted, webRuns},
		{"until it passes", story(restarted, serves), webRuns + "; = Success"},
		{"fails", story(restarted, isUnclear), webRuns + reason + "; = Failure"},
		{"or has no check any more",
			story(restarted, sees(0, healthcheck.Report{Ports: []uint16{80}}),
				func(w *world) { w.pol().Health.Check = "" }, timerFires), webRuns + "; = Success"},
		{"a migration waits", migrated, "web started on 2"},
		{"without a check, none is suspended", story(isGuest, asks("migrate", 2), inMaintenance, ends(true)),
			"web started on 2; = Success"},
		{"a pass ends the reason", story(hasCheck, isUnclear, serves), webRuns},
		{"unless a subtree is missing", story(hasCheck, lacksSubtree, isUnclear, serves),
			webRuns + ", partial" + reason},
		{"the backend is named", story(hasCheck, another("db", 2, isUnhealthy), needsDB, isSilent),
			webRuns + reason + "; its recovery is waiting for service:db; db started on 2"},
		{"a move begins the count of restarts again",
			story(isUnproven, func(w *world) { w.web.CountRestart(w.now) }, isSilent),
			"web recoverable on 1, from 1, to 3, tried [1]" + reason},
		{"a pass starts what depends on it", story(restarted, another("app", 0, needsWeb, byHand), serves),
			webRuns + "; app starting on 3; = Success"},
		{"nobody waits for a suspended check",
			story(isUnproven, another("app", 0, requires(beside("web"))), isFrozen, timerFires),
			webRuns + ", frozen; app starting on 1"},
		{"even if it comes first",
			story(isStopped, requires(beside("db")), another("db", 2, isUnproven, isFrozen), timerFires),
			"web starting on 2; db started on 2, frozen"},
	})
}

func TestHealthCheck_News(t *testing.T) {
	waits := another("app", 0, needsWeb, retryIn(9))
	checkAnswers(t, func(w *world) any { return w.st.Records["service:app"].State }, []rule{
		{"a pass ends the pause of a dependent", story(hasCheck, waits, serves), "starting"},
		{"a second one does not", story(hasCheck, serves, waits, listens), "stopped"},
		{"nor do ports", story(waits, listens), "stopped"},
	})
}

func TestHealthCheck_NewChance(t *testing.T) {
	past := func(steps ...step) step { return story(hasCheck, unhealthyOn(1, 2), story(steps...)) }
	hold := later(int64(HoldTime.Seconds()))
	checkAnswers(t, func(w *world) any { return w.web.HealthCheck.Recovery.Tried }, []rule{
		{"the node on which it holds", past(serves, hold, listens), "[2]"},
		{"all nodes for the next fault", past(serves, hold, isUnclear), "[]"},
		{"a node that has booted", past(joins(2, JoinMsg{Boot: 7}), joins(2, JoinMsg{Boot: 8})), "[1]"},
		{"a person moves it", past(asks("relocate", 0)), "[]"},
		{"migrates it", past(isGuest, asks("migrate", 2)), "[]"},
		{"or stops it", past(asks("stop", 0), ends(true)), "[]"},
		{"or disables it", past(asks("disable", 0), ends(true)), "[]"},
		{"a restart is none", past(asks("restart", 0), ends(true)), "[1 2]"},
		{"nor the standby of another node", past(orders(Standby{Node: 3})), "[1 2]"},
		{"nor the return from a node where it has failed",
			story(hasCheck, asks("relocate", 2), ends(true, true), isSilent), "[2]"},
	})
}

func TestHealthCheck_WhatAStartProves(t *testing.T) {
	restart := story(suspectOn(1), asks("restart", 0), ends(true, true))
	type learned struct {
		suspects     nodeIDs
		startSeconds uint32
		relearn      bool
	}
	checkFields(t, func(w *world) learned {
		h := w.web.HealthCheck
		return learned{suspects: w.web.Suspects, startSeconds: h.StartSeconds, relearn: h.Relearn}
	}, []ruleOf[learned]{
		{"without a check", restart, learned{relearn: true}},
		{"with one", story(hasCheck, restart), learned{suspects: nodeIDs{1}, relearn: true}},
		{"during a recovery", story(isUnhealthy, restart), learned{suspects: nodeIDs{1}, relearn: true}},
		{"the ports tell how long it took", story(restart, later(7), listens), learned{startSeconds: 7}},
		{"with known ports", story(listens, restart), learned{suspects: nodeIDs{1}, relearn: true}},
		{"that are ignored", story(listens, func(w *world) { w.pol().Health.IgnoreSockets = true }, restart),
			learned{relearn: true}},
	})
}

func TestHealthCheck_Placement(t *testing.T) {
	const moves = webRuns + "; move service:web"
	drained := story(onStandby(1), node2Comes)
	checkRules(t, []rule{
		{"no failback to where it has failed", story(inDomain(2, 1), unhealthyOn(2), node2Comes), webRuns},
		{"nor for the role of an agent",
			story(relates(Relations{Roles: []Role{{Of: dns}}}), inDomain(2, 1), unhealthyOn(2), node2Comes),
			webRuns + ", awaits 2"},
		{"standby does not repeat a failed move",
			story(isDisabled, another("db", 2, unhealthyOn(1)), onStandby(2), func(w *world) { w.has(3) }),
			"web disabled; db started on 2 | its health check has failed on lnx1"},
		{"a failure on the owner is none", story(unhealthyOn(1), drained), moves},
		{"it must not stay", story(unhealthyOn(2), relates(Relations{StopsOnStandby: true}), drained), moves},
	})
}

func TestHealthCheck_LastChoice(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.st.Placer.unreadyNodes(w.web) }, []rule{
		{"nodes that it has left", unhealthyOn(1, 2), "[2]"},
		{"not the one that it is sent to", story(hasCheck, unhealthyOn(1, 2), isSilent), "[2]"},
	})
}

// instances starts dns on all nodes, and does something to it on the first two.
func instances(first, second step) step {
	return story(hasInstances(resource.AllInstances, 3), about("dns@lnx2", second), about("dns@lnx1", first))
}

func TestHealthCheck_InstancesTakeTurns(t *testing.T) {
	fails, busy := story(hasCheck, rejects), story(isUnhealthy, isBusy)
	checkAnswers(t, func(w *world) any {
		return strings.Contains(w.st.RecordOn(dns, 1).FailureReason, "is waiting for")
	}, []rule{
		{"another is being restarted", instances(fails, busy), "true"},
		{"for another reason", instances(fails, isBusy), "false"},
		{"on a lost node", instances(fails, story(busy, isLost)), "false"},
		{"this one is silent", instances(story(hasCheck, isSilent), busy), "false"},
		{"has never served", instances(story(isUnproven, fails), busy), "false"},
		{"or has had its turn", instances(story(unhealthyOn(1), fails), busy), "false"},
		{"none waits for itself", instances(story(isBusy, fails), story()), "false"},
	})
}

func TestHealthCheck_Prerequisites(t *testing.T) {
	follows := func(r Relations) step { r.After = []string{dns, "service:db"}; return relates(r) }
	plain, local := follows(Relations{}), follows(Relations{InstanceOf: "service:x", InstanceOn: 1})
	checkAnswers(t, func(w *world) any { return w.st.Constraints.Predecessor(w.web) != nil }, []rule{
		{"it has yet to pass", story(plain, another("db", 2, isUnproven)), "true"},
		{"it is frozen", story(plain, another("db", 2, isUnproven, isFrozen)), "false"},
		{"or being recovered", story(plain, another("db", 2, isUnproven, isUnhealthy)), "false"},
		{"one instance is enough", story(plain, instances(isHealthy, isUnproven)), "false"},
		{"an instance waits for its neighbour", story(local, instances(isUnproven, isHealthy)), "true"},
		{"and for a service anywhere", story(local, another("db", 2, isUnproven)), "true"},
		{"a role does not", story(follows(Relations{Roles: []Role{{Of: dns}}}), instances(isUnproven, story())),
			"false"},
	})
}

func TestHealthCheck_FollowsAHealthyInstance(t *testing.T) {
	with := func(first step, more ...step) step {
		return story(requires(beside("dns")), instances(first, isHealthy), story(more...))
	}
	checkAnswers(t, func(w *world) any {
		return w.st.Constraints.needsUnhealthyInstance(w.web, w.pol().Require[0], 1)
	}, []rule{
		{"its own fails", with(isUnhealthy), "true"},
		{"or has yet to pass", with(isUnproven), "true"},
		{"the other node is on standby", with(isUnhealthy, onStandby(2)), "false"},
		{"outside of its domain", with(isUnhealthy, onlyOn(1)), "false"},
		{"or ruled out", with(isUnhealthy, requires(append(beside("dns"), onNode("lnx1")...))), "false"},
		{"its own has just passed", with(story(isUnproven, isHealthy), onStandby(2)), "false"},
		{"an instance cannot move", with(isUnhealthy, func(w *world) { w.pol().InstanceOf = "service:x" }), "false"},
	})
}

func TestHealthCheck_Switchover(t *testing.T) {
	t.Parallel()
	type reaction struct {
		target  cluster.NodeID
		tried   nodeIDs
		saysWhy bool
	}
	fails := func(id cluster.NodeID, change step) func(database) any {
		return func(d database) any {
			x := d.instance(id)
			d.instance(nodeB).HealthState = api.HealthPassing
			story(hasCheck, unhealthyOn(id))(&world{d.planner, t, x})
			d.observe(nil, "b")
			d.from(id, HealthCheckMsg{x.Name, x.HealthCheck.Series, failReport})
			w := &world{d.planner, t, d.r}
			change(w)
			w.after(reviewEvery)
			return reaction{
				target: d.r.Target, tried: x.HealthCheck.Recovery.Tried,
				saysWhy: strings.Contains(w.said(), "pg@b passes"),
			}
		}
	}
	stays := reaction{tried: nodeIDs{nodeA}}
	playCases(t, []databaseCase{
		{"the primary fails", reaction{target: nodeB, tried: nodeIDs{nodeA, nodeB}, saysWhy: true},
			fails(nodeA, story())},
		{"and cannot be demoted", "db starting on 1", func(d database) any {
			fails(nodeA, story())(d)
			d.done(d.r, false)
			return d.r.Summary()
		}},
		{"a standby fails", reaction{tried: nodeIDs{nodeC}}, fails(nodeC, story())},
		{"no other passes", stays, fails(nodeA, about("pg@b", func(w *world) { w.web.HealthState = "" }))},
		{"the role is busy", stays, fails(nodeA, isBusy)},
		{"or frozen", stays, fails(nodeA, isFrozen)},
		{"or could not start again", stays, fails(nodeA, func(w *world) {
			w.pol().Depend, w.pol().DependSoft = []string{"service:off"}, true
		})},
		{"agents choose", stays,
			fails(nodeA, story(onlyOn(1, 2), func(w *world) { w.pol().Roles[0].Synchronous = false }))},
	}, ServicePolicy{Name: "service:off"})
}
