package sim

import (
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/applets/rgmanager"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// This file simulates the resource agent of a replicated database, on top of the model in data.go. A replica is the
// database on one host; a role is the service that promotes it. There are two kinds of database. A synchronous one has
// data. An OCF one has no data, and tells rgmanager a promotion score instead.
//
// Below, w is the simulated world, h one of its hosts, p the rgmanager on that host, and r a replica. A story is one
// run of the simulation. p.After schedules a call in simulated time, and w.upTo and w.chance draw random numbers.

// syncLimit is how long the action sync waits for a standby that does not catch up.
const syncLimit = 2 * time.Second

// dataAgent returns the agent for an action of a promotable resource, or nil if the ordinary agent handles the action.
func (p *rgmanagerProcess) dataAgent(a executor.RunAgent) rgmanager.Agent {
	h, w, action := p.h, p.h.w, a.Call.Action
	if a.Call.Instance == nil || !slices.Contains(dataActions, action) {
		return nil
	}
	r, facts := h.replica(a.Service+"/"+a.Call.Node.ID()), *a.Call.Instance
	if r == nil {
		return nil
	}
	quiet := w.idleClients && !w.cfg.hasDefects()
	asksPrimary := action == resource.ActionFollowers && r.servesAsPrimary()
	if quiet && asksPrimary {
		return (&followersQuery{p: p, r: r, facts: &facts}).start
	}
	run := &dataAgentRun{p: p, r: r, request: a, facts: &facts, flow: w.replicateData}
	if w.idleClients && action == "status" { // Idle clients commit only around changes, and a check is none.
		run.flow = func() {}
	}
	return run.start
}

// dataAgentRun is one run of the agent. It has two halves, each of a random length, and has its effect between them.
// So an agent that fails or is killed may already have had its effect.
type dataAgentRun struct {
	p       *rgmanagerProcess
	r       *replica
	request executor.RunAgent
	// facts is what rgmanager has told the agent about the clone.
	facts *resource.Instance
	// flow lets the clients commit and the data move. It is called just before and after the effect.
	flow func()

	// halfLimit is how long each half takes at most.
	halfLimit time.Duration
	// fails says that the agent reports a failure, and acts that it has its effect. Both may be true.
	fails, acts bool
	// flaw is the injected defect that strikes this action. It is empty if there is none.
	flaw *defect

	result executor.AgentEnded
	ended  func(executor.AgentEnded)
	// over is true once ended has been called.
	over bool
}

// start is the rgmanager.Agent. It decides how the run goes, and begins its first half.
func (run *dataAgentRun) start(ended func(executor.AgentEnded)) (kill func()) {
	p, r, action := run.p, run.r, run.request.Call.Action
	h, w := p.h, p.h.w
	run.ended, run.result = ended, executor.AgentEnded{Exit: 1}
	p.runningAgents++
	if w.sim.Now() < max(h.shortageUntil[""], h.shortageUntil[r.key]) { // The key "" stands for all resources.
		run.result.Unknown = true // The node lacks the means to run the agent.
		p.After(10*time.Millisecond, run.end)
		return run.kill
	}
	role := w.roleOn(h, r.db.clone)
	if action == resource.ActionPromote && role != nil { // The checker treats a promotion as a start of the role.
		w.check.checkStart(p, role)
		role.mayRunOn[h.id] = true
	}
	run.halfLimit, run.fails = r.troubles(run.request.Service, action)
	run.flaw = h.beginAction(run.request)
	attempted := !run.fails || w.chance(50) // Half of the failing agents have had their effect all the same.
	run.acts = attempted && run.flaw.Manner.hasEffect()
	p.After(w.upTo(run.halfLimit), run.takeEffect)
	return run.kill
}

// takeEffect ends the first half, and begins the second.
func (run *dataAgentRun) takeEffect() {
	if run.over {
		return
	}
	p, r, action := run.p, run.r, run.request.Call.Action
	h, w := p.h, p.h.w
	run.flow()
	if run.acts {
		run.result = r.applyAction(p, action, run.facts)
		run.flow()
		h.undoLater(run.flaw, w.service(run.request.Service), r.key, r.undo(action)) // Some defects revert the effect.
	}
	run.result.Exit = run.flaw.exit(run.result.Exit)
	switch {
	case run.fails:
		run.result = executor.AgentEnded{Exit: 1}
	case action == resource.ActionFollowers:
		run.end() // This query has no second half.
		return
	case action == resource.ActionSync && run.result.Exit != 0:
		run.halfLimit = syncLimit // The agent waits in vain for the standby.
	}
	p.After(w.upTo(run.halfLimit), run.end)
}

func (run *dataAgentRun) kill() {
	run.p.After(run.p.h.w.upTo(100*time.Millisecond), func() {
		run.result = executor.AgentEnded{Exit: 1}
		run.end()
	})
}

// end reports the result, unless that has been done.
func (run *dataAgentRun) end() {
	if run.over {
		return
	}
	run.over = true
	run.p.runningAgents--
	run.ended(withReason(run.result))
}

// A followersQuery looks for news as often as rgmanager would ask, and ends well within the timeout of its action.
const queryEvery, queryLimit = 500 * time.Millisecond, 4 * time.Second

// followersQuery is the action "followers" while clients are idle. It holds back an answer that has no news, until
// rgmanager does anything else. Otherwise most of the processor time of a story would go into that question.
type followersQuery struct {
	p     *rgmanagerProcess
	r     *replica
	facts *resource.Instance
	// ended is nil once it has been called.
	ended func(executor.AgentEnded)
}

func (q *followersQuery) start(ended func(executor.AgentEnded)) (kill func()) {
	q.ended = ended
	q.p.After(time.Millisecond, func() { q.poll(queryLimit) })
	return q.hurry
}

func (q *followersQuery) poll(left time.Duration) {
	r := q.r
	if q.ended == nil || left <= 0 {
		q.answer()
		return
	}
	if !r.commits() || !slices.Equal(r.followers(), r.reported) { // There is news.
		q.answer()
		return
	}
	q.p.query = q // rgmanager's next step calls hurry.
	q.p.After(queryEvery, func() { q.poll(left - queryEvery) })
}

func (q *followersQuery) hurry() { q.p.After(time.Millisecond, q.answer) }

func (q *followersQuery) answer() {
	ended := q.ended
	if ended == nil {
		return
	}
	q.r.send()
	result := q.r.applyAction(q.p, resource.ActionFollowers, q.facts)
	q.ended, q.p.query, q.r.reported = nil, nil, result.Report.Followers
	ended(withReason(result))
}

// dataActions are the actions of dataAgent.
var dataActions = []string{
	resource.ActionFollowers, "status", resource.ActionFollow, resource.ActionSync, resource.ActionPromote,
	resource.ActionDemote, resource.ActionReach,
}

// troubles returns how long each half of an action takes at most, and whether it fails.
func (r *replica) troubles(service, action string) (d time.Duration, fails bool) {
	h, w := r.h, r.h.w
	during := func(until map[string]time.Duration) bool {
		if w.sim.Now() < until[service] {
			return true
		}
		role := w.roleOn(h, r.db.clone)
		return role != nil && w.sim.Now() < until[role.name]
	}
	switch action {
	case "status":
		return 15 * time.Millisecond, false
	case resource.ActionFollowers:
		startsFail := len(h.startFailsUntil) > 0 && during(h.startFailsUntil)
		return 15 * time.Millisecond, startsFail && w.chance(10)
	case resource.ActionDemote:
		fails = during(h.stopFailsUntil)
	default:
		fails = during(h.startFailsUntil) && w.chance(70)
	}
	if during(h.slowUntil) {
		return 10 * time.Second, fails
	}
	return 200 * time.Millisecond, fails
}

// applyAction carries out an action on the replica, and returns the agent's result. facts is what rgmanager has told
// the agent about the clone.
func (r *replica) applyAction(p *rgmanagerProcess, action string, facts *resource.Instance) (end executor.AgentEnded) {
	d, ok := r.db, true
	switch {
	case action == "status":
		return r.applyStatus(p)
	case !r.runs():
		ok = action == resource.ActionDemote // A server that is down is not promoted, so only a demotion succeeds.
	case action == resource.ActionPromote && r.diskPreventsPromotion():
		ok, r.source = false, nil
	case action == resource.ActionPromote:
		r.promote(d.on(facts.SyncStandby))
	case action == resource.ActionDemote:
		r.demote()
		if d.synchronous() {
			r.source, end.Report.Position = nil, r.report(r.log)
		}
	case action == resource.ActionFollow:
		end.Report, ok = r.follow(facts)
	case action == resource.ActionReach:
		end.Report.Position = r.report(r.log)
		ok = end.Report.Position.Contains(facts.Position)
	case !r.promoted: // The remaining actions need a primary.
		ok = false
	case action == resource.ActionFollowers:
		end.Report.Followers, end.Report.Position = r.followers(), r.safePosition(d.on(facts.SyncStandby))
	case action == resource.ActionSync:
		ok = r.applySync(facts.SyncStandby)
	}
	if !ok {
		end.Exit = 1
	}
	return end
}

// applyStatus is the action "status". Like a real OCF agent, it also sets the promotion score if that is missing.
func (r *replica) applyStatus(p *rgmanagerProcess) (end executor.AgentEnded) {
	if !r.runs() {
		return executor.AgentEnded{Exit: resource.ExitNotRunning}
	}
	if r.relapsed && r.holdsRole(p) {
		// The server had promoted itself, and rgmanager has since started its role here, which makes that right.
		r.promote(nil)
	}
	if r.promoted || r.relapsed {
		end.Exit = resource.ExitPromoted
	}
	switch {
	case r.db.synchronous():
		end.Report.Health = r.health()
	case !hasScore(p.Core(), r):
		r.setScore(p, runningScore)
	}
	return end
}

// applySync makes the commits of a primary wait for the standby on a node, or for nobody if the name is "". It returns
// false if that standby does not receive the log.
func (r *replica) applySync(standby string) bool {
	d := r.db
	r.h.note("commits of %s on %s wait for %q", d.clone, r.h.name, standby)
	r.waitsFor = d.on(standby)
	// A fault may be waiting for this moment: the new standby stalls, and the primary dies soon after.
	ambushDue := d.ambush && !d.w.faultsOver
	if ambushDue && r.waitsFor != nil {
		d.ambush = false
		r.waitsFor.stall()
		d.w.soon(syncLimit+time.Second, r.h.dies)
	}
	r.send()
	return r.waitsFor == nil || r.waitsFor.streams(r)
}

// diskPreventsPromotion reports whether the server is not promoted yet, and its disk is full or frozen.
func (r *replica) diskPreventsPromotion() bool {
	return !r.promoted && r.db.w.sim.Now() < max(r.fullUntil, r.frozenUntil)
}

// holdsRole reports whether rgmanager has started the role of an OCF resource on the host of this instance.
func (r *replica) holdsRole(p *rgmanagerProcess) bool {
	role := r.h.w.roleOn(r.h, r.db.clone)
	if role == nil || r.db.synchronous() {
		return false
	}
	return slices.ContainsFunc(p.Core().Status().Services, func(x api.Service) bool {
		return x.Name == role.name && x.State == api.ServiceStarted && x.Owner == r.h.id
	})
}

// runningScore is the promotion score that an OCF agent sets for a server that runs.
const runningScore = 5

// setScore writes the promotion score of an OCF resource. 0 deletes it.
func (r *replica) setScore(p *rgmanagerProcess, score int) {
	p.Submit(state.SetAttribute{Delete: score == 0, Attribute: api.Attribute{
		Node: r.h.name, Name: r.db.score, Value: strconv.Itoa(score), Lifetime: api.UntilReboot,
	}}, func(executor.Reply) {})
}

func hasScore(c *executor.Core, r *replica) bool {
	return slices.ContainsFunc(c.Attributes(), func(a api.Attribute) bool {
		return a.Node == r.h.name && a.Name == r.db.score
	})
}

// changed records a new condition of the server. A server that has just started or stopped is not promoted.
func (r *replica) changed(c condition) {
	r.promoted, r.relapsed = false, false
	r.showRole()
	p := r.h.rgmanager
	if p == nil || r.db.synchronous() {
		return
	}
	switch c {
	case up:
		p.After(0, func() { r.setScore(p, runningScore) })
	case down:
		p.After(0, func() { r.setScore(p, 0) })
	}
}

// saveSettings simulates rgmanager's write of its settings to the disk. The settings about replicated data (isOfData)
// take time to write, and are lost if the process ends first. All others are saved at once, because the simulation's
// check that an administrator's decisions hold (the rule "decided") assumes a disk that works.
func (p *rgmanagerProcess) saveSettings(all []state.Setting) {
	h, w := p.h, p.h.w
	if len(w.databases) == 0 {
		h.savedSettings = all
		p.Step(executor.SettingsSaved{Settings: all})
		return
	}
	// Until the write ends, the disk has the old settings about data, and the new ones about all else.
	isOther := func(c state.Setting) bool { return !isOfData(c) }
	var onDisk state.Settings
	onDisk.Merge(slices.DeleteFunc(slices.Clone(all), isOfData)...)
	onDisk.Merge(slices.DeleteFunc(slices.Clone(h.savedSettings), isOther)...)
	h.savedSettings, p.unsaved = onDisk, all
	if p.saving {
		return // The write that is under way takes p.unsaved.
	}
	p.saving = true
	var write func()
	write = func() {
		if left := h.diskFailsUntil - w.sim.Now(); left > 0 {
			p.After(min(left, time.Second), write)
			return
		}
		p.saving, h.savedSettings = false, p.unsaved
		p.Step(executor.SettingsSaved{Settings: p.unsaved})
	}
	p.After(w.upTo(60*time.Millisecond), write)
}

// isOfData reports whether a setting is about replicated data, such as the record of the primary and its standby.
func isOfData(c state.Setting) bool {
	return c.What == state.SettingPair || c.What == state.SettingPosition || c.What == state.SettingReceipt
}
