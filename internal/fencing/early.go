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

// A hypervisor knows that a node is down long before corosync does. This file acts
// on such reports while the ring is broken and nothing can be agreed on. It changes
// nothing in the fence domain: the node becomes a victim as usual when corosync has
// noticed, and is switched on again then. See docs/adr/0045.

const (
	// WatchLease is how long api.VoteWatch counts. Ours: three heartbeats of a voter.
	WatchLease = 90 * time.Second
	// stallTime is how long the ring must stand still before a report is believed.
	// Ours: a message goes round in a few milliseconds.
	stallTime = 150 * time.Millisecond
	// echoesToRefute is how many messages in a row must come back to refute a report. The node
	// that holds the token can deliver one without the others.
	echoesToRefute = 2
	// maxStatusChecks is how often the devices are asked after a report, statusCheckPause apart. Ours.
	maxStatusChecks  = 3
	statusCheckPause = 250 * time.Millisecond
	// maxSwitchOns is how often a node is switched on again, switchOnPause apart. Ours:
	// long enough for SMAPI to restart.
	maxSwitchOns  = 10
	switchOnPause = 30 * time.Second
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
	// SilentFor is how long the node has been silent, with VoteSilent.
	SilentFor time.Duration
}

func (Vote) event() {}

// earlyState holds the reports about the members of one ring.
type earlyState struct {
	// watchedUntil is how long a voter has promised to report this node's failure. It is zero if none has.
	watchedUntil time.Time
	// heartbeatsVisible is the last Heartbeats event.
	heartbeatsVisible bool
	budget            probeBudget
	// ring is the ring that the suspects belong to.
	ring uint64
	// spareVotes is how many votes the cluster could lose at the last report, and keep quorum.
	spareVotes int
	suspects   []*suspect
	// leftOff are the nodes that this node has tried to switch off in the ring.
	leftOff []cluster.NodeID
	// switchOns are the nodes of an earlier ring that must still be switched on.
	switchOns []*switchOn
	// echoesSent counts the messages that this node has sent to see whether the ring still turns.
	echoesSent int
	// echoesReturned counts those that have come back. It is echoesSent, or one less.
	echoesReturned int
}

// switchOn is a node that was switched off early, and that the cluster needs for quorum.
type switchOn struct {
	node    cluster.NodeID
	run     int // It is 0 between two tries.
	tries   int
	retryAt time.Time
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
	// probes are the questions about a silent node.
	probes probeSeries
	// refutedBy is the echo whose return shows that the node passes the token on.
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

func (e *earlyState) suspect(id cluster.NodeID) *suspect {
	for _, s := range e.suspects {
		if s.node == id {
			return s
		}
	}
	return nil
}

// mayActEarly reports whether this node may use reports: it is an established member of an armed, quorate domain.
func (c *Core) mayActEarly() bool {
	mine := c.localMember()
	return c.cfg.Events && c.ready() && mine != nil && mine.established && c.ringsAgree() &&
		c.engine.quorate() && !c.disarmed()
}

// vote takes a report.
func (c *Core) vote(v Vote) {
	e := &c.early
	switch v.Verb {
	case api.VoteWatch:
		if v.Node == c.self.Node {
			e.watchedUntil = c.now.Add(cmp.Or(v.Lease, WatchLease))
		}
	case api.VoteMoving, api.VoteArrived:
		c.reportRelocation(v)
	case VoteSilent:
		c.suspect(v)
	default:
		c.reportVote(v)
		c.suspect(v)
	}
}

// suspect takes a report of a failure or of silence.
func (c *Core) suspect(v Vote) {
	if v.Node == c.self.Node || c.state.member(v.Node) == nil || !c.mayActEarly() {
		return
	}
	e := &c.early
	s := e.suspect(v.Node)
	if s == nil {
		s = &suspect{
			node: v.Node, refutedBy: e.echoesSent + echoesToRefute, stallAt: c.now.Add(stallTime),
			aliveAt: c.now.Add(-v.SilentFor),
		}
		e.suspects = append(e.suspects, s)
	}
	e.ring, e.spareVotes = c.engine.members.Ring.Seq, v.Spare
	if v.Verb == VoteSilent {
		s.silent = c.statusIsProven(v.Node)
		return
	}
	if s.voter == "" {
		c.log(slog.LevelInfo, "%s reports %s as %s", v.Voter, c.nodeName(v.Node), v.Verb)
		s.voter = v.Voter
	}
	switch {
	case v.Verb == api.VoteFailed:
		s.failed = true
	case s.offAt.IsZero():
		s.offAt = c.now
	}
}

// advanceEarly does what is due about the suspects.
func (c *Core) advanceEarly() {
	e := &c.early
	if c.cfg.Events && c.now.Before(e.watchedUntil) {
		c.wakeAt(e.watchedUntil)
	} else {
		e.watchedUntil = time.Time{}
	}
	c.dropSuspects()
	c.switchOnAgain()
	if len(e.suspects) == 0 {
		return
	}
	if e.echoesReturned == e.echoesSent {
		c.sendEcho()
	}
	quorate := c.quorateWithoutSuspects()
	for _, s := range e.suspects {
		c.awaitStall(s)
		if c.moving.has(s.node) && !s.proven {
			c.forgetAnswers(s)
			continue
		}
		c.checkSuspect(s)
		if s.stalled && quorate {
			c.actOnReport(s)
			c.probeSilent(s)
		} else if s.stalled && !s.quorumLogged {
			s.quorumLogged = true
			c.log(slog.LevelWarn, "the cluster would have no quorum without %s; waiting for the token timeout",
				c.nodeName(s.node))
		}
	}
}

// forgetAnswers discards what the devices have said of a suspect, or are about to say.
func (c *Core) forgetAnswers(s *suspect) {
	c.cancelEarly(&s.statusRun)
	c.cancelEarly(&s.probes.run)
	s.seenOff, s.probes = false, probeSeries{}
}

// sendEcho sends a message whose return shows that the ring still turns. An echo has no kind of its own on the
// wire: it is a kindRaceAck of race version 0, which changes nothing in the state.
func (c *Core) sendEcho() {
	c.early.echoesSent++
	c.send(command{kind: kindRaceAck})
}

// isEcho reports whether sendEcho has made the command.
func (c command) isEcho() bool { return c.kind == kindRaceAck && c.raceVersion == 0 }

// echoReturned notes that an echo of this node has come back.
func (e *earlyState) echoReturned() { e.echoesReturned = min(e.echoesReturned+1, e.echoesSent) }

// dropSuspects forgets the reports that are refuted, and all when their ring has ended.
func (c *Core) dropSuspects() {
	e := &c.early
	over := len(e.suspects) > 0 && (e.ring != c.engine.members.Ring.Seq || !c.mayActEarly())
	if over {
		e.echoesReturned = e.echoesSent // The echo may never come.
	}
	var remaining []*suspect
	for _, s := range e.suspects {
		if !over && e.echoesReturned < s.refutedBy {
			remaining = append(remaining, s)
			continue
		}
		if !over {
			c.refute(s)
		}
		c.cancelEarly(&s.offRun)
		c.forgetAnswers(s)
		c.revision++
	}
	e.suspects = remaining
}

// refute notes that a suspect still answers in the cluster.
func (c *Core) refute(s *suspect) {
	if s.voter == "" {
		c.silenceEnded(s)
		return
	}
	c.log(slog.LevelWarn, "ignoring the report of %s: %s still answers in the cluster", s.voter, c.nodeName(s.node))
	c.reportEarly(api.EventRefuted, s.node, s.voter, "")
}

// switchOnAgain finishes early attempts if the next ring has no quorum. Nobody fences
// then, so nobody would switch on the nodes that the cluster needs.
func (c *Core) switchOnAgain() {
	e, ring := &c.early, c.engine.members.Ring
	if e.ring == ring.Seq || c.engine.quorum.Ring != ring || c.exited {
		return
	}
	for _, id := range e.leftOff {
		e.switchOns = append(e.switchOns, &switchOn{node: id})
	}
	e.leftOff = nil
	e.switchOns = slices.DeleteFunc(e.switchOns, func(s *switchOn) bool {
		return c.engine.quorate() || c.engine.has(s.node)
	})
	for _, s := range e.switchOns {
		if s.run != 0 {
			continue
		}
		switch {
		case c.now.Before(s.retryAt):
			c.wakeAt(s.retryAt)
		default:
			c.log(slog.LevelWarn, "switching %s on again: the cluster has lost quorum", c.nodeName(s.node))
			c.work.lastRun++
			s.run, s.tries = c.work.lastRun, s.tries+1
			c.actions = append(c.actions,
				Fence{
					Run: s.run, Node: s.node, Name: c.nodeName(s.node), Attempt: s.tries, Early: true, SwitchOn: true,
				})
		}
	}
}

// switchOnEnded takes the end of a run of switchOnAgain.
func (c *Core) switchOnEnded(ev FenceEnded) {
	var remaining []*switchOn
	for _, s := range c.early.switchOns {
		done := ev.Result.OK || len(ev.Result.Entries) == 0 // Without entries, its methods leave it off.
		switch {
		case s.run != ev.Run:
			remaining = append(remaining, s)
		case done:
			continue
		case s.tries == maxSwitchOns:
			c.log(slog.LevelError, "cannot switch %s on (%s); switch it on by hand",
				c.nodeName(s.node), lastFault(ev.Result))
		default:
			s.run, s.retryAt = 0, c.now.Add(switchOnPause)
			remaining = append(remaining, s)
		}
	}
	c.early.switchOns = remaining
}

func (c *Core) quorateWithoutSuspects() bool {
	spare := c.early.spareVotes
	for _, n := range c.cfg.Nodes {
		if c.early.suspect(n.ID) != nil {
			spare -= n.Votes
		}
	}
	return spare >= 0
}

// awaitStall gives the ring its time to refute a report.
func (c *Core) awaitStall(s *suspect) {
	if s.stalled {
		return
	}
	if c.now.Sub(s.stallAt) > stallTime { // This node was paused: the echo may be waiting.
		s.stallAt = c.now.Add(stallTime)
	}
	s.stalled = !c.now.Before(s.stallAt)
	if !s.stalled {
		c.wakeAt(s.stallAt)
	}
}

// checkSuspect asks the fence devices about a node that is said to be off.
func (c *Core) checkSuspect(s *suspect) {
	if s.offAt.IsZero() || s.seenOff || s.statusRun != 0 || s.checks == maxStatusChecks {
		return
	}
	if c.now.Before(s.nextCheckAt) {
		c.wakeAt(s.nextCheckAt)
		return
	}
	s.checks++
	s.statusRun = c.startEarlyRun(s, true)
}

// actOnReport acts on a report that the stalled ring confirms. post_fail_delay asks that a
// failed node is left alone for a while, for a dump.
func (c *Core) actOnReport(s *suspect) {
	switch {
	case s.seenOff && !s.proven:
		s.proven = true
		c.revision++
		c.cancelEarly(&s.offRun) // Somebody may switch it on from now on.
		c.log(slog.LevelInfo, "%s is off; its services need not wait for the token timeout", c.nodeName(s.node))
	case s.failed && s.offAt.IsZero() && !s.offTried && c.cfg.PostFailDelay == 0 && c.isEarlyMaster():
		c.log(slog.LevelInfo, "switching %s off without waiting for the token timeout", c.nodeName(s.node))
		c.reportEarly(api.EventSwitchedOff, s.node, c.nodeName(c.self.Node), "")
		s.offTried, s.offRun = true, c.startEarlyRun(s, false)
		c.early.leftOff = append(c.early.leftOff, s.node)
	}
}

// isEarlyMaster reports whether this node would be the master without the suspects.
func (c *Core) isEarlyMaster() bool {
	i := slices.IndexFunc(c.state.members, func(m member) bool {
		return m.established && c.early.suspect(m.node) == nil
	})
	return i >= 0 && c.state.members[i].node == c.self.Node
}

func (c *Core) startEarlyRun(s *suspect, statusOnly bool) (run int) {
	c.work.lastRun++
	c.actions = append(c.actions,
		Fence{
			Run: c.work.lastRun, Node: s.node, Name: c.nodeName(s.node), Attempt: 1,
			StatusOnly: statusOnly, Early: true,
		})
	return c.work.lastRun
}

func (c *Core) cancelEarly(run *int) {
	if *run != 0 {
		c.actions = append(c.actions, Cancel{*run})
		*run = 0
	}
}

// earlyRunEnded takes the end of a run. Only a status check proves that a node is off.
func (c *Core) earlyRunEnded(ev FenceEnded) {
	for _, s := range c.early.suspects {
		if s.probes.ended(c.now, ev) {
			c.silenceProbed(s, ev.Result)
			return
		}
		last := false
		switch ev.Run {
		case s.offRun:
			s.offRun, last = 0, true
			if ev.Result.OK && s.offAt.IsZero() {
				s.offAt = c.now
			}
			if len(ev.Result.Entries) == 0 { // No agent has run.
				c.early.leftOff = slices.DeleteFunc(c.early.leftOff, func(id cluster.NodeID) bool {
					return id == s.node
				})
			}
		case s.statusRun:
			s.statusRun, s.seenOff, s.nextCheckAt = 0, s.seenOff || ev.Result.OK, c.now.Add(statusCheckPause)
			last = s.checks == maxStatusChecks
		}
		if last && !ev.Result.OK {
			c.log(slog.LevelWarn, "cannot prove that %s is off (%s); waiting for the token timeout",
				c.nodeName(s.node), lastFault(ev.Result))
		}
	}
}

// lastFault says why an early run failed.
func lastFault(r Result) string {
	if len(r.Entries) == 0 {
		return "its first fence method does not control its power"
	}
	e := r.Entries[len(r.Entries)-1]
	return strings.TrimSuffix(e.Code.String()+": "+e.Detail, ": ")
}

// addEarlyStatus adds what is known from voters to the view of a node.
func (c *Core) addEarlyStatus(n *api.FenceNode) {
	n.Watched = n.ID == c.self.Node && c.isWatched()
	n.Moving = c.moving.has(n.ID)
	if s := c.early.suspect(n.ID); s != nil && s.proven && n.Ring == c.early.ring {
		n.ProvenOffAt = s.offAt.UnixMilli()
	}
}
