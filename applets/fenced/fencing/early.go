package fencing

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// A hypervisor knows that a node is down long before corosync does. This file acts on such reports while the ring is
// broken and nothing can be agreed on:
//  1. A voter, such as a hypervisor's watcher, reports a member. That member becomes a suspect.
//  2. This node sends echoes, messages to itself through the ring. If they come back, the suspect still passes the
//     token on, and the report is refuted. If they do not within stallTime, the ring has stalled.
//  3. If the report says that the node has failed but is still on, one node switches it off. So it does if the
//     node stays silent for the token timeout (timeout.go).
//  4. The suspect is proven off when its fence devices say "off", the ring has stalled, and the others keep quorum.
//
// Nothing changes in the fence domain: the node becomes a victim as usual when corosync has noticed, and is switched
// on again then. See "Failover before the token timeout" in docs/design.md.
//
// The ring is corosync's membership, and the engine is corosync itself. The fence domain is the group of all fence
// daemons, whose master does the regular fencing. A Run is the number that matches the result of an agent to its
// request. ef.revision is raised to tell the daemon that something it publishes has changed.

const (
	// WatchLease is how long api.VoteWatch counts. Our choice: three heartbeats of a voter.
	WatchLease = 90 * time.Second
	// stallTime is how long the ring must stand still before a report is believed.
	// Our choice: a message goes round in a few milliseconds.
	stallTime = 150 * time.Millisecond
	// echoesToRefute is how many messages in a row must come back to refute a report. The node
	// that holds the token can deliver one without the others.
	echoesToRefute = 2
	// maxStatusChecks is how often the devices are asked after a report, statusCheckPause apart. Our choice.
	maxStatusChecks  = 3
	statusCheckPause = 250 * time.Millisecond
)

// Vote is the event of a voter's report about a node. It is not a vote of quorum: see api.VoteVerb.
type Vote struct {
	Verb api.VoteVerb
	Node cluster.NodeID
	// Voter is a name for the log.
	Voter string
	// Event is what the voter has seen, for the history: "logoff". "" stands for the verb.
	Event string
	// Device is the fence device whose hypervisor has named Guest in its report, which shows that this guest
	// exists. Both are "" for a report of another voter.
	Device, Guest string
	// Spare is how many votes of quorum the cluster can lose and keep quorum.
	Spare int
	// Lease takes the place of WatchLease if it is not 0.
	Lease time.Duration
	// SilentFor is the time since the node's last heartbeat, with VoteSilent. It may have run for one more Interval,
	// which is the time between two heartbeats.
	SilentFor, Interval time.Duration
}

func (Vote) event() {}

// earlyFencer acts on the reports about the members of one ring, before corosync has noticed a failure.
//
//   - A report is only a hint. It is acted on only if the ring has stalled, and the others would keep quorum.
//   - Only a status check or a probe of the fence devices proves that a node is off.
//   - All suspects are dropped when their ring ends. The replicated state is never changed.
type earlyFencer struct {
	*link
	prover      *prover
	relocations *relocationTracker
	logons      *logons

	// watchedUntil is how long a voter has promised to report this node's failure. It is zero if none has.
	watchedUntil time.Time
	// heartbeatsVisible says that the daemon can see the heartbeats of the other members.
	heartbeatsVisible bool
	// budget limits the probes of silent nodes.
	budget probeBudget
	// ring is the ring that the suspects belong to.
	ring uint64
	// spareVotes is how many votes the cluster could lose at the last report, and keep quorum.
	spareVotes int
	suspects   []*suspect
	// leftOff are the nodes that this node has tried to switch off in the ring.
	leftOff []cluster.NodeID
	// echoesSent counts the messages that this node has sent to see whether the ring still turns.
	echoesSent int
	// echoesReturned counts those that have come back. It is echoesSent, or one less.
	echoesReturned int
}

// suspect is a member that a voter has reported, or that has missed heartbeats.
type suspect struct {
	node cluster.NodeID
	// voter is the first that has reported the node. It is empty if none has.
	voter string
	// failed says that a voter has reported api.VoteFailed. Only then is the node switched off early.
	failed bool
	// silent says that the node has missed heartbeats, and that its devices can be asked about that.
	silent bool
	// aliveAt is about the last time at which a silent node had power. It only serves the history.
	aliveAt time.Time
	// heardAt is the time of its last heartbeat, or else of the first report. It only serves the history too.
	heardAt time.Time
	// probes are the questions about a silent node.
	probes probeSeries
	// timeout is its fencing, if the silence lasts.
	timeout timeout
	// refutedBy is the value of echoesReturned that shows that the node passes the token on.
	refutedBy int
	// stallAt is when the ring counts as stalled, unless an echo has refuted the report.
	stallAt time.Time
	// stalled says that stallAt has passed.
	stalled bool
	// offRun is the Run that is switching the node off, or 0.
	offRun int
	// offTried says that such a run has begun. There is at most one.
	offTried bool
	// offAt is when the node was reported off or switched off, and zero before. The status checks begin then.
	offAt time.Time
	// statusRun is the Run that is asking for the node's status, or 0.
	statusRun int
	// checks counts the status checks, up to maxStatusChecks.
	checks int
	// nextCheckAt is the earliest time for the next one.
	nextCheckAt time.Time
	// seenOff says that a status check has found the node off.
	seenOff bool
	// proven says that the node is off, the ring has stalled, and the others would keep quorum.
	proven bool
	// quorumLogged says that the log has warned that they would not.
	quorumLogged bool
}

func (ef *earlyFencer) suspect(id cluster.NodeID) *suspect {
	for _, s := range ef.suspects {
		if s.node == id {
			return s
		}
	}
	return nil
}

// mayActEarly reports whether this node may use reports: it is an established member of a quorate domain that is not
// in maintenance mode.
func (ef *earlyFencer) mayActEarly() bool {
	if !ef.cfg.Events || ef.inMaintenance() {
		return false
	}
	if !ef.ready() || !ef.isEstablished() {
		return false
	}
	return ef.ringsAgree() && ef.engine.quorate()
}

// takeVote takes a report.
func (ef *earlyFencer) takeVote(v Vote) {
	switch v.Verb {
	case api.VoteWatch:
		if v.Node == ef.self.Node {
			ef.watchedUntil = ef.now.Add(cmp.Or(v.Lease, WatchLease))
		}
	case api.VoteMoving, api.VoteArrived:
		ef.relocations.reportRelocation(v)
	case VoteSilent:
		ef.addSuspect(v)
	default:
		ef.reportVote(v)
		ef.addSuspect(v)
	}
}

// addSuspect takes a report of a failure or of silence.
func (ef *earlyFencer) addSuspect(v Vote) {
	isOtherMember := v.Node != ef.self.Node && ef.state.member(v.Node) != nil
	if !isOtherMember || !ef.mayActEarly() {
		return
	}
	s := ef.suspect(v.Node)
	if s == nil {
		s = &suspect{
			node: v.Node, refutedBy: ef.echoesSent + echoesToRefute, stallAt: ef.now.Add(stallTime),
			aliveAt: ef.now.Add(-v.SilentFor), heardAt: ef.now.Add(-v.SilentFor),
		}
		ef.suspects = append(ef.suspects, s)
	}
	ef.ring, ef.spareVotes = ef.engine.members.Ring.Seq, v.Spare
	if ef.configuredNode(v.Node).UntrustedAgent != "" {
		// The answers of a third-party agent prove nothing here, so nothing is done about this node. It stays a
		// suspect, because the others cannot count on its votes.
		return
	}
	if v.Verb == VoteSilent {
		// An "off" can be believed only from devices that have lately called this running node "on".
		s.silent = ef.statusIsProven(v.Node)
		s.timeout.silentFor, s.timeout.reportedAt = v.SilentFor-v.Interval, ef.now
		return
	}
	if s.voter == "" {
		ef.log(slog.LevelInfo, "%s reports %s as %s", v.Voter, ef.nodeName(v.Node), v.Verb)
		s.voter = v.Voter
	}
	switch {
	case v.Verb == api.VoteFailed:
		s.failed = true
	case s.offAt.IsZero(): // Any other report says that the node is off.
		s.offAt = ef.now
	}
}

// advance does what is due about the suspects.
func (ef *earlyFencer) advance() {
	if ef.cfg.Events && ef.now.Before(ef.watchedUntil) {
		ef.wakeAt(ef.watchedUntil)
	} else {
		ef.watchedUntil = time.Time{}
	}
	ef.dropSuspects()
	ef.switchOnAgain()
	if len(ef.suspects) == 0 {
		return
	}
	if ef.echoesReturned == ef.echoesSent {
		ef.sendEcho()
	}
	quorate := ef.quorateWithoutSuspects()
	for _, s := range ef.suspects {
		ef.awaitStall(s)
		// A host may call a guest off that has only moved to another host, so no answer counts during a relocation.
		if ef.relocations.moving.has(s.node) && !s.proven {
			ef.forgetAnswers(s)
			continue
		}
		ef.checkSuspect(s)
		if s.stalled && quorate {
			ef.actOnReport(s)
			ef.advanceTimeout(s)
			ef.probeSilent(s)
		} else if s.stalled && !s.quorumLogged {
			s.quorumLogged = true
			ef.log(slog.LevelWarn, "the cluster would have no quorum without %s; waiting for the token timeout",
				ef.nodeName(s.node))
		}
	}
}

// forgetAnswers discards what the devices have said of a suspect, or are about to say.
func (ef *earlyFencer) forgetAnswers(s *suspect) {
	ef.cancelRun(&s.statusRun)
	ef.cancelRun(&s.probes.run)
	s.seenOff, s.probes = false, probeSeries{}
}

// sendEcho sends a message whose return shows that the ring still turns. An echo has no kind of its own on the
// wire: it is a kindRaceAck of race version 0, which changes nothing in the state.
func (ef *earlyFencer) sendEcho() {
	ef.echoesSent++
	ef.send(raceAckMsg{})
}

// echoReturned notes that an echo of this node has come back.
func (ef *earlyFencer) echoReturned() { ef.echoesReturned = min(ef.echoesReturned+1, ef.echoesSent) }

// dropSuspects forgets the reports that are refuted, and all when their ring has ended.
func (ef *earlyFencer) dropSuspects() {
	if len(ef.suspects) == 0 {
		return
	}
	over := ef.ring != ef.engine.members.Ring.Seq || !ef.mayActEarly()
	if over {
		ef.echoesReturned = ef.echoesSent // The echo may never come.
	}
	var remaining []*suspect
	for _, s := range ef.suspects {
		if !over && ef.echoesReturned < s.refutedBy {
			remaining = append(remaining, s)
			continue
		}
		if !over {
			ef.refute(s)
			ef.cancelRun(&s.timeout.run)
		}
		ef.leaveTimeout(s)
		ef.cancelRun(&s.offRun)
		ef.forgetAnswers(s)
		ef.revision++
	}
	ef.suspects = remaining
}

// refute notes that a suspect still answers in the cluster.
func (ef *earlyFencer) refute(s *suspect) {
	if s.voter == "" {
		ef.silenceEnded(s)
		return
	}
	ef.log(slog.LevelWarn, "ignoring the report of %s: %s still answers in the cluster", s.voter, ef.nodeName(s.node))
	ef.reportEarly(api.EventRefuted, s.node, s.voter, "")
}

// switchOnAgain switches on the nodes that were switched off early, if the next ring has no quorum. Normally the
// regular fencing does that. But without quorum nobody fences, so the nodes that the cluster needs would stay off.
func (ef *earlyFencer) switchOnAgain() {
	ring := ef.engine.members.Ring
	nextRingIsKnown := ef.ring != ring.Seq && ef.engine.quorum.Ring == ring
	if !nextRingIsKnown || ef.exited {
		return
	}
	for _, id := range ef.leftOff {
		if !ef.engine.quorate() {
			ef.logons.owe(owedLogon{node: id, forQuorum: true})
		}
	}
	ef.leftOff = nil
}

// quorateWithoutSuspects reports whether the cluster would keep quorum if all suspects were off.
func (ef *earlyFencer) quorateWithoutSuspects() bool {
	spare := ef.spareVotes
	for _, n := range ef.cfg.Nodes {
		if ef.suspect(n.ID) != nil {
			spare -= n.Votes
		}
	}
	return spare >= 0
}

// awaitStall waits stallTime for an echo that refutes a report, and then marks the ring as stalled.
func (ef *earlyFencer) awaitStall(s *suspect) {
	if s.stalled {
		return
	}
	// If this call comes much too late, this node was paused. The echo may be waiting in a queue, so wait again.
	if ef.now.Sub(s.stallAt) > stallTime {
		s.stallAt = ef.now.Add(stallTime)
	}
	s.stalled = !ef.now.Before(s.stallAt)
	if !s.stalled {
		ef.wakeAt(s.stallAt)
		return
	}
	ef.revision++
}

// checkSuspect asks the fence devices about a node that is said to be off.
func (ef *earlyFencer) checkSuspect(s *suspect) {
	needsCheck := !s.offAt.IsZero() && !s.seenOff
	if !needsCheck {
		return
	}
	if s.statusRun != 0 || s.checks == maxStatusChecks {
		return
	}
	if ef.now.Before(s.nextCheckAt) {
		ef.wakeAt(s.nextCheckAt)
		return
	}
	s.checks++
	s.statusRun = ef.startEarlyRun(s, askStatus)
}

// actOnReport acts on a report that the stalled ring confirms: it declares the node proven off, or switches it off.
func (ef *earlyFencer) actOnReport(s *suspect) {
	switch {
	case s.seenOff && !s.proven:
		s.proven = true
		ef.revision++
		ef.cancelRun(&s.offRun) // Somebody may switch the node on now, and a late order would hit the new boot.
		ef.log(slog.LevelInfo, "%s is off; its services need not wait for the token timeout", ef.nodeName(s.node))
	case ef.maySwitchOff(s):
		ef.log(slog.LevelInfo, "switching %s off without waiting for the token timeout", ef.nodeName(s.node))
		ef.noteEarlyOrder(s)
		s.offTried = true
		s.offRun = ef.startEarlyRun(s, switchOff)
	}
}

// noteEarlyOrder records that this node is switching a suspect off.
func (ef *earlyFencer) noteEarlyOrder(s *suspect) {
	ef.reportEarly(api.EventSwitchedOff, s.node, ef.nodeName(ef.self.Node), "")
	ef.leftOff = append(ef.leftOff, s.node)
	ef.lastOrderAt = ef.now
	if m := ef.state.member(s.node); m != nil {
		ef.noteOrder(cluster.Member{Node: m.Node, Instance: m.Instance})
	}
}

// maySwitchOff reports whether this node is to switch a suspect off before the token timeout.
func (ef *earlyFencer) maySwitchOff(s *suspect) bool {
	failedButOn := s.failed && s.offAt.IsZero()
	if !failedButOn || s.offTried || s.timeout.ordered {
		return false
	}
	if ef.cfg.PostFailDelay != 0 {
		return false // That delay is meant to leave time for a dump.
	}
	return ef.isEarlyMaster()
}

// isEarlyMaster reports whether this node would be the master without the suspects.
func (ef *earlyFencer) isEarlyMaster() bool {
	i := slices.IndexFunc(ef.state.Members, func(m member) bool {
		return m.Established && ef.suspect(m.Node) == nil
	})
	return i >= 0 && ef.state.Members[i].Node == ef.self.Node
}

// These are the values of startEarlyRun's argument statusOnly.
const (
	askStatus = true
	switchOff = false
)

// startEarlyRun asks the daemon for the status of a suspect, or to switch it off, and returns the Run.
func (ef *earlyFencer) startEarlyRun(s *suspect, statusOnly bool) (run int) {
	run = ef.newRun()
	ef.do(Fence{Run: run, Node: s.node, Name: ef.nodeName(s.node), Attempt: 1, StatusOnly: statusOnly, Early: true})
	return run
}

// earlyRunEnded takes the end of a run, and ignores one that is not about a suspect. Runs count from 1, so ev.Run
// never matches a field that holds no run.
func (ef *earlyFencer) earlyRunEnded(ev FenceEnded) {
	for _, s := range ef.suspects {
		answered := s.probes.takeResult(ef.now, ev)
		if answered {
			ef.silenceProbed(s, ev.Result)
			return
		}
		switch ev.Run {
		case s.offRun:
			ef.switchOffEnded(s, ev.Result)
		case s.timeout.run:
			ef.timeoutEnded(s, ev.Result)
		case s.statusRun:
			ef.statusCheckEnded(s, ev.Result)
		}
	}
}

// switchOffEnded takes the result of the run that was to switch a suspect off. After a success, status checks begin.
func (ef *earlyFencer) switchOffEnded(s *suspect, r Result) {
	s.offRun = 0
	if r.OK && s.offAt.IsZero() {
		s.offAt = ef.now
	}
	if len(r.Entries) == 0 { // No agent has run, so no order has gone out, and the node need not be switched on.
		ef.leftOff = slices.DeleteFunc(ef.leftOff, func(id cluster.NodeID) bool { return id == s.node })
		ef.ordered = slices.DeleteFunc(ef.ordered, func(m cluster.Member) bool { return m.Node == s.node })
	}
	if !r.OK {
		ef.logUnproven(s, r)
	}
}

// statusCheckEnded takes the result of a status check. r.OK means that the suspect is off.
func (ef *earlyFencer) statusCheckEnded(s *suspect, r Result) {
	s.statusRun = 0
	s.nextCheckAt = ef.now.Add(statusCheckPause)
	switch {
	case r.OK:
		s.seenOff = true
	case s.checks == maxStatusChecks:
		ef.logUnproven(s, r)
	}
}

// logUnproven says that the last try to prove a suspect off has failed.
func (ef *earlyFencer) logUnproven(s *suspect, r Result) {
	ef.log(slog.LevelWarn, "cannot prove that %s is off (%s); waiting for the token timeout",
		ef.nodeName(s.node), lastFault(r))
}

// lastFault says why an early run failed.
func lastFault(r Result) string {
	if len(r.Entries) == 0 {
		return "its first fence method does not control its power, or has a third-party agent"
	}
	e := r.Entries[len(r.Entries)-1]
	return strings.TrimSuffix(e.Code.String()+": "+e.Detail, ": ")
}
