package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/statuspage"
)

// This file tests the forecasts of "haobox status". A promise is such a forecast, for example that all services
// survive the loss of site A. Its gaps are its warnings of what will not survive.
//
// A trial records a promise and the services that clients can use. The caller then injects the fault, and awaitVerdict
// compares the outcome with the promise. An outcome that is worse than promised is a violation.

const (
	// promiseLimit is how long the cluster has to keep a promise. It allows for twice the limit of fence_qdisk with
	// the default timeouts, plus the pause before rgmanager retries a service (executor.RetryAfter).
	promiseLimit = 5 * time.Minute
	// lookEvery is how often the outcome is inspected.
	lookEvery = time.Second
	// lookMargin is added to a timeout, so that a few inspections follow its end.
	lookMargin = 3 * lookEvery
)

// The verdicts on a trial. Result.Counts has each after the kind of its event, as in "site: kept".
const (
	// verdictKept means that status has promised all services, and they run.
	verdictKept = "kept"
	// verdictWarned means that status has promised nothing, and something is down.
	verdictWarned = "warned"
	// verdictPartly means that status has warned of some services, and all others run.
	verdictPartly = "kept in part"
	// verdictBetter means that all services run although status has warned.
	verdictBetter = "better"
	// verdictBeyond means that the fault is not what the promise is about.
	verdictBeyond = "beyond"
	// verdictBroken means that the outcome is worse than promised.
	verdictBroken = "broken"
)

// coverage is how much of a promise applies to a fault.
type coverage uint8

const (
	// coversAll is for the very event of the promise: the services run, and the survivors are not reset.
	coversAll coverage = iota
	// coversServices is for a fault that is a part of the event, or that passes. Any side may win it.
	coversServices
	// coversNothing is for several faults, or one that the cluster could not know of. Only the safety rules hold.
	coversNothing
)

// trial is one promise that is put to the test.
type trial struct {
	w       *world
	promise whatif.Answer
	covers  coverage
	// seen says that the HMC and the SSI cluster see the failure, which some promises have as their condition.
	seen bool
	// patience is how long the cluster has to do better than it has promised.
	patience time.Duration
	// served names the services that clients could use before, and boots has each host's bootCount then.
	served []string
	boots  map[string]int
	// missing are the hosts that were not members then.
	missing []*host
	// down names the services of served that clients cannot use in the end. outage is how long it took until the last
	// of the other services came back.
	down   []string
	outage time.Duration
}

// facts returns what "haobox status" learns from the daemons of a host that is ready.
func (h *host) facts() statuspage.Facts {
	now, p, fenced := h.now(), h.rgmanager, h.fenced.Core()
	members, err := p.engine.Status(context.Background())
	if err != nil {
		panic(err) // The engine of a ready host answers. runProtected reports a panic as a failure of the simulation.
	}
	f := statuspage.Facts{
		Now: now, Status: p.Core().Report().Merge(members, h.w.conf()),
		Domain: fenced.Info(), Nodes: fenced.Nodes(), Proofs: fenced.ProofStatuses(now),
		Schedule: func(d whatif.Departure) whatif.Forecast { return p.Core().Depart(d, now) },
	}
	if h.qdiskd != nil {
		f.Disk = new(h.qdiskd.core.Status(h.w.conf()))
	}
	return f
}

// member reports whether the host is a working member with quorum.
func (h *host) member() bool { return h.ready() && h.rgmanager.quorate && h.fenced.running() }

// members returns the hosts that are working members with quorum.
func (w *world) members() []*host {
	return slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return !h.member() })
}

// promiseOf returns what the page of status says about an event. For one that is not on the page, such as a drain, it
// asks as "haobox plan" does.
func promiseOf(f statuspage.Facts, e whatif.Event) whatif.Answer {
	forecasts, schedule := map[string]whatif.Forecast{}, f.Schedule
	f.Schedule = func(d whatif.Departure) whatif.Forecast {
		forecasts[d.String()] = schedule(d)
		return forecasts[d.String()]
	}
	planned := whatif.Ask(f.Cluster(), e)
	f.Schedule = statuspage.Recorded(forecasts) // The other promises of the page need not be played.
	for _, a := range statuspage.Judge(f).Promises {
		if a.Event.Kind != e.Kind || a.Event.Name != e.Name {
			continue
		}
		// An event of a site, host or link is identified by its name, and any other by its nodes.
		if e.Name != "" || slices.Equal(a.Event.Nodes, e.Nodes) {
			return a
		}
	}
	return planned
}

// beginTrial records a promise, and what runs now.
func (w *world) beginTrial(promise whatif.Answer) *trial {
	t := &trial{w: w, promise: promise, patience: RecoveryLimit, served: w.served(), boots: map[string]int{}}
	for _, h := range w.hosts {
		t.boots[h.name] = h.bootCount
		if !h.member() {
			t.missing = append(t.missing, h)
		}
	}
	w.faults++
	w.disturbedAt = w.sim.Now()
	w.note("PROMISE (%s): %s %v", promise.Event.Kind, promise.Sentence(), promise.Effects)
	return t
}

// served names the services that clients can use now. One instance of a clone is enough, and a database must
// acknowledge commits.
func (w *world) served() (names []string) {
	for _, s := range w.services {
		h := w.host(s.node)
		if h == nil || slices.Contains(names, s.confName) {
			continue
		}
		withholdsCommits := func(r *replica) bool {
			return r.db.synchronous() && slices.Contains(s.Promotes, r.db.clone) && !r.commits()
		}
		if !slices.ContainsFunc(h.replicas, withholdsCommits) {
			names = append(names, s.confName)
		}
	}
	return names
}

// commits reports whether a client gets its commits acknowledged by this replica.
func (r *replica) commits() bool {
	if !r.servesAsPrimary() || r.frozen() {
		return false
	}
	if r.waitsFor == nil { // It has no synchronous standby.
		return !r.db.needsStandby
	}
	return r.waitsFor.streams(r)
}

// binds reports whether the promise says anything about the fault. It does if its conditions are true, and it warns of
// nothing but single services.
func (t *trial) binds() bool {
	return t.covered() && !slices.ContainsFunc(t.promise.Gaps, func(g whatif.Gap) bool { return g.Service == "" })
}

// covered reports whether the fault is one that the promise is about, and the conditions of the promise are true.
func (t *trial) covered() bool {
	if t.covers == coversNothing {
		return false
	}
	if t.needsNews() && !t.seen {
		return false
	}
	return !t.rivalled()
}

// needsNews reports whether the promise holds only if the HMC or the SSI cluster sees the failure.
func (t *trial) needsNews() bool {
	p := t.promise
	// The conditions of a promise are sentences, so they are recognized by these words.
	if strings.Contains(p.Condition(), "SSI") || strings.Contains(p.Condition(), "HMC") {
		return true
	}
	ofSiteHostOrLink := p.Event.Name != ""
	if p.Survives || !ofSiteHostOrLink {
		return false
	}
	// A promise with a gap does not name its conditions, but it names the methods. Of those, only fence_qdisk proves a
	// node off without such news.
	return slices.ContainsFunc(p.Fencings, func(f whatif.Fencing) bool { return f.Agent != config.AgentQdisk })
}

// bindsFully reports whether the promise binds, is about this very fault, and says which side survives it.
func (t *trial) bindsFully() bool { return t.binds() && t.covers == coversAll && !t.promise.EitherSide }

// rivalled reports whether the promise assumes that no missing node is running behind a broken link
// (whatif.IfNoRival), although such a node is running. The quorum device might prefer it to the survivors.
func (t *trial) rivalled() bool {
	p := t.promise
	implied := !p.Survives && t.w.qnetd != nil // A promise with a gap does not name its conditions.
	conditional := slices.Contains(p.Conditions, whatif.IfNoRival) || implied
	return conditional && slices.ContainsFunc(t.missing, (*host).running)
}

// owed returns the services that are down although they were promised.
func (t *trial) owed() []string {
	if !t.binds() {
		return nil
	}
	// If any side may win, then the warnings about one side say nothing about the other.
	anySideMayWin := t.promise.EitherSide || t.covers != coversAll
	if !t.promise.Survives && anySideMayWin {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.down), func(name string) bool {
		return slices.ContainsFunc(t.promise.Gaps, func(g whatif.Gap) bool { return g.Service == name })
	})
}

// steadyTime returns for how long an outcome must be stable before it counts. That is long enough for each node to
// notice the fault, for a simulated defect to undo a start (holdLimit), and for a watchdog that is no longer fed to
// expire.
func (w *world) steadyTime() time.Duration {
	totem := w.cfg.Conf.Totem
	longest := max(totem.Token+totem.Consensus, holdLimit)
	if w.disk != nil {
		longest = max(longest, w.disk.Members[0].Setup.Watchdog) // cluster.conf gives all nodes the same timeout.
	}
	return longest + lookMargin
}

// await runs the simulation until the outcome is known, and sets t.down and t.outage. A good outcome counts only after
// it has been stable for steadyTime. If time runs out, a service that was down within the last steadyTime counts as
// down.
func (t *trial) await() {
	w, hold := t.w, t.w.steadyTime()
	began, changedAt := w.sim.Now(), w.sim.Now()
	steadyAt := map[string]time.Duration{} // from when each service counts as up, if it does not fail again
	for w.goesOn() {
		w.run(w.elapsed() + lookEvery)
		now, served := w.sim.Now(), w.served()
		down := slices.DeleteFunc(slices.Clone(t.served), func(s string) bool { return slices.Contains(served, s) })
		if len(down) < len(t.down) {
			t.outage = now - began
		}
		changing := !slices.Equal(down, t.down) || now < w.faultEnd
		if changing || !w.atRest() {
			changedAt = now
		}
		for _, name := range down {
			steadyAt[name] = now + hold
		}
		t.down = down
		if len(t.owed()) == 0 && now-changedAt >= hold {
			return
		}
		since := now - max(began, w.faultEnd)
		outOfPatience := !t.binds() && since >= t.patience
		if since >= promiseLimit || outOfPatience {
			t.down = slices.DeleteFunc(slices.Clone(t.served), func(s string) bool { return now >= steadyAt[s] })
			return
		}
	}
}

// goesOn reports whether no rule is broken, and nobody has stopped the run.
func (w *world) goesOn() bool { return !w.violated() && !w.res.Stopped }

// atRest reports whether there are members, and they wait for no fencing.
func (w *world) atRest() bool {
	all := w.members()
	return len(all) > 0 && !slices.ContainsFunc(all, func(h *host) bool {
		return len(h.fenced.Core().Info().Victims) > 0
	})
}

// breach says how the outcome is worse than the promise, or returns "".
func (t *trial) breach() string {
	if owed := t.owed(); len(owed) > 0 {
		return "clients cannot use " + strings.Join(owed, ", ")
	}
	if !t.bindsFully() {
		return ""
	}
	for _, h := range t.w.hosts {
		switch {
		case !slices.Contains(t.promise.Survivors, h.name):
			continue
		case h.bootCount != t.boots[h.name]:
			return h.name + " was reset"
		case !h.member():
			return h.name + " is not a working member"
		}
	}
	return t.leftBehind()
}

// leftBehind names a service that is still on a drained node although it was to go, or returns "".
func (t *trial) leftBehind() string {
	if !t.promise.Survives || t.promise.Event.Kind != whatif.Standby {
		return ""
	}
	for _, s := range t.w.services {
		h := t.w.host(s.node)
		if h == nil || s.instanceNode != 0 { // It is not running, or is an instance of a clone, which cannot move.
			continue
		}
		stays := func(e whatif.Effect) bool {
			remains := e.Stays || e.To == h.name
			return e.Service == s.name && remains
		}
		if slices.Contains(t.promise.Event.Nodes, h.name) && !slices.ContainsFunc(t.promise.Effects, stays) {
			return s.name + " is still on " + h.name
		}
	}
	return ""
}

// awaitVerdict waits for the outcome, and counts the verdict. A broken promise is a violation.
func (t *trial) awaitVerdict() (verdict string) {
	t.await()
	switch breach := t.breach(); {
	case !t.w.goesOn():
		return verdictBroken // Another rule is broken, or the run was stopped, so no verdict is counted.
	case breach != "":
		verdict = verdictBroken
		t.w.violation("broken promise", "%s: status said %q, but %s", t.promise.Event.Kind, t.promise.Sentence(),
			breach)
	case t.covers == coversNothing, t.promise.Survives && !t.covered():
		verdict = verdictBeyond
	case t.promise.Survives:
		verdict = verdictKept
	case len(t.down) == 0:
		verdict = verdictBetter
	case t.bindsFully():
		verdict = verdictPartly
	default:
		verdict = verdictWarned
	}
	if verdict == verdictBetter && t.covers != coversAll {
		verdict = verdictBeyond // Less has happened than status has warned of.
	}
	t.w.note("VERDICT: %s; down: %q", verdict, t.down)
	t.w.count(fmt.Sprint(t.promise.Event.Kind, ": ", verdict))
	return verdict
}
