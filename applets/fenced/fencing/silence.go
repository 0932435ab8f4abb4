package fencing

import (
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Unless a hypervisor reports it, the first sign of a failure is that a member misses heartbeats. That member becomes
// a "suspect", and a "probe" asks its fence devices for its power status. The answer "off" lets its services be taken
// over before corosync's token timeout (early.go), and "on" changes nothing. A silent node may only be paused, so it
// is not switched off before that timeout has ended (timeout.go).
//
// A "proof" is the last test of a node's fence devices. A "voter" is a program that reports failed nodes.

const (
	// maxProbes is how often the devices are asked during one wait. The pause between two probes doubles from
	// probePause. Our choice: a guest is silent a moment before its logoff is complete, one that panics may be logged
	// off seconds later, and six probes cover a token timeout of 10 s.
	maxProbes  = 6
	probePause = 250 * time.Millisecond
	// quickProbes are added, without a doubling, when another node is switching the suspect off. Our choice: they
	// cover a logoff of 6 s.
	quickProbes = 8
	// silenceBudget is how many probes of silent members this node makes in budgetPeriod. Our choice: a hypervisor
	// that pauses its guests all the time is overloaded already.
	silenceBudget = 30
	budgetPeriod  = time.Minute
)

// VoteSilent is the verb of a [Vote] that the daemon makes itself: the node has missed heartbeats. The daemon repeats
// it while that lasts. Voters cannot send it.
const VoteSilent api.VoteVerb = "silent"

// Heartbeats is the event that says whether the daemon can see the heartbeats of the other members.
type Heartbeats struct{ Visible bool }

func (Heartbeats) event() {}

// probeSeries is the probes of one node's power during one wait. The zero value has made none.
type probeSeries struct {
	// run is the Run that is asking, or 0.
	run int
	// count is the number of probes that have begun.
	count int
	// nextAt is the earliest time for the next one.
	nextAt time.Time
	// last is the last answer: api.CodeStatusOn, api.CodeStatusOff, api.CodeStatusError, or 0 before the first.
	last api.FenceCode
	// quick is 0, or quickProbes once the node is expected to go off.
	quick int
}

// expectOff begins the series again, with short pauses, because another node is switching its node off.
func (p *probeSeries) expectOff() {
	if p.quick == 0 && p.last == api.CodeStatusOn {
		p.quick, p.count, p.nextAt = quickProbes, 1, time.Time{}
	}
}

// open reports whether another probe may follow. The devices are asked again only after the answer "on". A probe that
// has failed is not repeated, because its password may be wrong, and more tries could lock the account.
func (p *probeSeries) open() bool {
	if p.run != 0 || p.count >= maxProbes+p.quick {
		return false
	}
	return p.last == 0 || p.last == api.CodeStatusOn
}

// takeResult records the result of a run if it was the probe of this series, and reports whether it was.
func (p *probeSeries) takeResult(now time.Time, ev FenceEnded) bool {
	if p.run != ev.Run {
		return false
	}
	p.run, p.nextAt = 0, now.Add(probePause<<max(p.count-1-p.quick, 0))
	switch {
	case ev.Result.OK: // A status run succeeds only if the node is off.
		p.last = api.CodeStatusOff
	case slices.ContainsFunc(ev.Result.Entries, func(e DeviceResult) bool { return e.Code == api.CodeStatusOn }):
		p.last = api.CodeStatusOn
	default:
		p.last = api.CodeStatusError
	}
	return true
}

// probeIsDue reports whether the next probe of a series may begin now. If it may later, it asks for a Tick.
func (lk *link) probeIsDue(p *probeSeries) bool {
	if !p.open() {
		return false
	}
	if lk.now.Before(p.nextAt) {
		lk.wakeAt(p.nextAt)
		return false
	}
	return true
}

// These are the values of beginProbe's argument early.
const (
	ofMember = true
	ofVictim = false
)

// beginProbe asks the devices whether a node has power. early says that corosync still counts it as a member.
func (lk *link) beginProbe(p *probeSeries, id cluster.NodeID, early bool) {
	p.run = lk.newRun()
	p.count++
	lk.do(Fence{Run: p.run, Node: id, Name: lk.nodeName(id), Attempt: 1, StatusOnly: true, Probe: true, Early: early})
}

// probeBudget holds the times of this node's last probes of silent members, oldest first.
type probeBudget []time.Time

// spend takes one probe from the budget, and reports whether there was one left.
func (b *probeBudget) spend(now time.Time) bool {
	*b = slices.DeleteFunc(*b, func(t time.Time) bool { return now.Sub(t) >= budgetPeriod })
	if len(*b) >= silenceBudget {
		return false
	}
	*b = append(*b, now)
	return true
}

// statusIsProven reports whether the devices have lately said "on" of a node while it ran, with the present
// configuration. Without that, their "off" may be about another machine.
func (lk *link) statusIsProven(id cluster.NodeID) bool {
	n, p := lk.configuredNode(id), lk.state.Proofs.find(id)
	if !n.HasPowerStatus || p == nil {
		return false
	}
	outdated := p.Sum != n.Fingerprint || lk.clock.Now().Sub(p.Time) > api.ProofMaxAge
	if outdated {
		return false
	}
	// A proof also counts as working if the node was fenced, or was rightly called off while it was not a member.
	// Neither shows that the devices say "on" of the running node.
	if p.Authoritative || slices.ContainsFunc(p.Answers, api.DeviceAnswer.SaidOff) {
		return false
	}
	return p.Works() && p.Failure() == nil
}

// probeSilent asks the devices about a member that is silent while the ring stands still.
func (ef *earlyFencer) probeSilent(s *suspect) {
	if !s.silent || s.seenOff {
		return
	}
	// If a voter has reported the node too, the agents that run for that report tell as much as a probe would.
	agentRuns := s.statusRun != 0 || s.offRun != 0 || s.timeout.run != 0 && s.timeout.ordered
	checksFollow := !s.offAt.IsZero() && s.checks < maxStatusChecks
	if agentRuns || checksFollow {
		return
	}
	if !ef.probeIsDue(&s.probes) {
		return
	}
	name := ef.nodeName(s.node)
	// If a probe needs a password, only a few members may make it, so that a wrong one cannot lock the account.
	allowed := ef.mayProbe(s.node) && ef.budget.spend(ef.now)
	if !allowed {
		s.probes.count = maxProbes + quickProbes // This ends the series, so the message appears only once.
		ef.log(slog.LevelInfo, "%s has missed heartbeats, but its fence devices will not be queried again now; "+
			"waiting for the token timeout", name)
		return
	}
	if s.probes.count == 0 {
		ef.log(slog.LevelInfo, "%s has missed heartbeats; asking its fence devices whether it is off", name)
	}
	ef.beginProbe(&s.probes, s.node, ofMember)
}

// silenceProbed takes the answer to a probe of a silent member.
func (ef *earlyFencer) silenceProbed(s *suspect, r Result) {
	switch name := ef.nodeName(s.node); {
	case s.probes.last == api.CodeStatusOff:
		s.seenOff = true
		if s.offAt.IsZero() {
			s.offAt = s.aliveAt // The exact time is unknown, so its last sign of life stands in for it.
			ef.reportEarly(api.EventReported, s.node, "its fence device", "off")
		}
	case s.probes.last == api.CodeStatusError:
		ef.log(slog.LevelWarn, "cannot find out whether %s is off (%s); waiting for the token timeout",
			name, lastFault(r))
	case s.probes.count == 1 && s.probes.quick == 0:
		ef.log(slog.LevelInfo, "%s is powered on; waiting for the full token timeout", name)
	}
	if s.probes.last == api.CodeStatusOn {
		s.aliveAt = ef.now
	}
}

// silenceEnded notes that a member answers again. Unless its devices have said "on" meanwhile, they are tested
// again: the pause may have been a relocation to a host that they do not know.
func (ef *earlyFencer) silenceEnded(s *suspect) {
	if s.probes.count > 0 && s.probes.last != api.CodeStatusOn {
		ef.prover.proveAgain(s.node)
	}
	if s.stalled {
		ef.log(slog.LevelInfo, "%s is responding again", ef.nodeName(s.node))
	}
}
