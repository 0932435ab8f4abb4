package sim

import (
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/executor"
	"github.com/haobox/haobox/internal/services/rgmanager"
	"github.com/haobox/haobox/internal/services/state"
)

// This file simulates the resource agent of a replicated database, on top of the model in data.go. A replica is the
// database on one host; a role is the service that promotes it. There are two kinds of database. A synchronous one has
// data. An OCF one has no data, and tells rgmanager a promotion score instead.

// syncLimit is how long the action sync waits for a standby that does not catch up.
const syncLimit = 2 * time.Second

// dataAgent returns the agent for an action of a promotable resource, or nil if the ordinary agent handles the action.
//
// The agent runs in two halves, each of a random length, and has its effect between them. So an agent that fails or is
// killed may already have had its effect.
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
	// flow lets the clients commit and the data move, just before and after the effect. Idle clients commit only
	// around changes, and a check is none.
	flow := w.replicateData
	if w.idleClients && action == "status" {
		flow = func() {}
	}
	return func(ended func(executor.AgentEnded)) (kill func()) {
		over, result := false, executor.AgentEnded{Exit: 1}
		p.runningAgents++
		end := func() {
			if !over {
				over = true
				p.runningAgents--
				ended(withReason(result))
			}
		}
		kill = func() {
			p.After(w.upTo(100*time.Millisecond), func() { result = executor.AgentEnded{Exit: 1}; end() })
		}
		if w.sim.Now() < max(h.shortageUntil[""], h.shortageUntil[r.key]) {
			result.Unknown = true // The node lacks the means to run the agent (see shortage).
			p.After(10*time.Millisecond, end)
			return kill
		}
		if role := w.roleOn(h, r.db.clone); action == resource.ActionPromote && role != nil {
			w.check.checkStart(p, role)
			role.mayRunOn[h.id] = true
		}
		d, fails := r.troubles(a.Service, action)
		flaw := h.beginAction(a)
		attempted := !fails || w.chance(50) // Half of the failing agents have had their effect all the same.
		acts := attempted && flaw.Manner.hasEffect()
		p.After(w.upTo(d), func() {
			if over {
				return
			}
			flow()
			if acts {
				result = r.applyAction(p, action, &facts)
				flow()
				h.undoLater(flaw, w.service(a.Service), r.key, r.undo(action))
			}
			result.Exit = flaw.exit(result.Exit)
			switch {
			case fails:
				result = executor.AgentEnded{Exit: 1}
			case action == resource.ActionFollowers:
				end() // This query has no second half.
				return
			case action == resource.ActionSync && result.Exit != 0:
				d = syncLimit // The agent waits in vain for the standby.
			}
			p.After(w.upTo(d), end)
		})
		return kill
	}
}

// A followersQuery looks as often as rgmanager would ask, and ends well within the timeout of its action.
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
	q.p.query = q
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

// changed records a new condition of the server. One that starts is never promoted.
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
// take time to write, and are lost if the process ends first. All others are saved at once, because the rule "decided"
// assumes a disk that works.
func (p *rgmanagerProcess) saveSettings(all []state.Setting) {
	h, w := p.h, p.h.w
	if len(w.databases) == 0 {
		h.savedSettings = all
		p.Step(executor.SettingsSaved{Settings: all})
		return
	}
	var now state.Settings
	now.Merge(slices.DeleteFunc(slices.Clone(all), isOfData)...)
	now.Merge(slices.DeleteFunc(slices.Clone(h.savedSettings), func(c state.Setting) bool { return !isOfData(c) })...)
	h.savedSettings, p.unsaved = now, all
	if p.saving {
		return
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
