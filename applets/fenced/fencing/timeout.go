// This file fences a member that hangs when its token timeout ends. corosync would need its consensus timeout too, and
// nothing can be agreed on meanwhile. So the one node that acts must know that no other node is fencing it in turn:
//
//   - In a pair, the flag guests decide (flag.go).
//   - Otherwise the nodes that miss the member as well must have quorum by their own votes. If only the link between
//     two nodes has failed, neither finds such witnesses, and both leave the decision to corosync.
//   - A quorum disk adds its votes if the member is silent there too, and the disk's master is among those nodes. The
//     disk votes only in a ring with its master, so no ring with the member can have quorum.
//
// The agent starts a little earlier, so that only its order is left to do. That gets its permit in a step that has
// just reported the silence, so a node that has returned is not hit, even if this one was paused.

package fencing

import (
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

const (
	// agentLead is how long before its order the agent starts. Our choice: five calls to z/VM. The side that is to win
	// a fence race starts twice as early.
	agentLead = 3 * time.Second
	// witnessEvery is the time between two questions to the other nodes, and witnessLife how long an answer counts
	// from its question on. Our choices.
	witnessEvery, witnessLife = 500 * time.Millisecond, 2 * time.Second
)

// AskWitnesses is the action that asks the other members whether they miss a node in a ring too. Witnessed answers it.
type AskWitnesses struct {
	Node cluster.NodeID
	Ring uint64
	// Of are the members to ask.
	Of []cluster.NodeID
}

// Witnessed is the event with the votes of the members that do.
type Witnessed struct {
	Node  cluster.NodeID
	Ring  uint64
	Votes int
	// DiskMaster is the master of the quorum disk if the node is silent there too, and otherwise 0.
	DiskMaster cluster.NodeID
}

// Adopt is the action that makes an early attempt the regular one, because its node has become a victim meanwhile.
type Adopt struct{ Fence }

func (AskWitnesses) action() {}
func (Witnessed) event()     {}

// timeout is the fencing of one silent suspect.
type timeout struct {
	// silentFor is the least length of the silence, as of its last report at reportedAt.
	silentFor  time.Duration
	reportedAt time.Time
	// tried says that the one attempt has begun. run is its Run until it ends.
	tried     bool
	run       int
	startedAt time.Time
	// awaitsPermit says that its agent is ready to send an order, and ordered that it was allowed to.
	awaitsPermit, ordered bool
	// asking says that the question to the witnesses, which was sent to asked at askedAt, has no answer yet.
	asking  bool
	asked   []cluster.NodeID
	askedAt time.Time
	// witnessedUntil is how long the last answer with enough votes counts.
	witnessedUntil time.Time
}

// openOrder is an early attempt that had sent its order when its ring ended.
type openOrder struct {
	daemon    cluster.Member
	run       int
	startedAt time.Time
}

// silenceLimit returns how long a node may be silent.
func (ef *earlyFencer) silenceLimit(id cluster.NodeID) time.Duration {
	return ef.cfg.Token + ef.configuredNode(id).Delay
}

// fencesAtTimeout reports whether some node may fence a suspect before corosync has dropped it. A delay after a
// failure is meant to leave time for a dump, and the one after a join is not over before the change is complete.
func (ef *earlyFencer) fencesAtTimeout(s *suspect) bool {
	isSettled := !ef.state.JoinPending && len(ef.state.Victims) == 0
	if !s.silent || ef.cfg.PostFailDelay != 0 || !isSettled {
		return false
	}
	if ef.cfg.TwoNode {
		return ef.state.flagsDecide()
	}
	return ef.hasQuorumWith(ef.votesOf(ef.witnesses()) + ef.cfg.DiskVotes)
}

func (ef *earlyFencer) votesOf(ids []cluster.NodeID) (votes int) {
	for _, id := range ids {
		votes += ef.configuredNode(id).Votes
	}
	return votes
}

// witnesses returns the other members that are no suspects.
func (ef *earlyFencer) witnesses() (ids []cluster.NodeID) {
	for _, m := range ef.state.Members {
		if m.Node != ef.self.Node && ef.suspect(m.Node) == nil {
			ids = append(ids, m.Node)
		}
	}
	return ids
}

func (ef *earlyFencer) hasQuorumWith(votes int) bool {
	return ef.configuredNode(ef.self.Node).Votes+votes >= ef.cfg.Quorum
}

// advanceTimeout begins the attempt at a silent suspect, and permits its order. The ring has stalled, and the others
// would keep quorum.
func (ef *earlyFencer) advanceTimeout(s *suspect) {
	t := &s.timeout
	left := ef.silenceLimit(s.node) - t.silentFor
	handledByReport := s.offTried || !s.offAt.IsZero()
	switch {
	case s.proven, handledByReport && !t.ordered:
		ef.cancelRun(&t.run)
	case !ef.fencesAtTimeout(s):
		return
	case !ef.isEarlyMaster():
		if left <= 0 {
			s.probes.expectOff()
		}
	case !t.tried:
		ef.beginTimeout(s, left)
	case t.run != 0:
		ef.askWitnesses(s)
		mayOrder := ef.cfg.TwoNode || ef.now.Before(t.witnessedUntil)
		stillSilent := left <= 0 && t.reportedAt.Equal(ef.now)
		if t.awaitsPermit && mayOrder && stillSilent {
			ef.permitTimeout(s)
		}
	}
}

// beginTimeout starts the agent if so little of the token timeout is left.
func (ef *earlyFencer) beginTimeout(s *suspect, left time.Duration) {
	lead, contest := min(agentLead, ef.cfg.Token*3/10), Contest{}
	if ef.cfg.TwoNode {
		v := victim{Reason: api.ReasonNode, RaceFlags: true}
		v.RaceSettled, v.RaceWins = ef.state.decideRace([]cluster.NodeID{s.node})
		if ef.cfg.rank(&v) == 0 {
			lead *= 2
		}
		contest = ef.cfg.contest(&v)
	}
	if left > lead {
		return // The next report of the silence comes within a heartbeat.
	}
	t := &s.timeout
	t.tried, t.run, t.startedAt = true, ef.newRun(), ef.now
	ef.flagUsed = ef.flagUsed || contest.Flags
	ef.do(Fence{
		Run: t.run, Node: s.node, Name: ef.nodeName(s.node), Attempt: 1, Early: true, Silent: true, Contest: contest,
	})
	ef.askWitnesses(s)
}

func (ef *earlyFencer) askWitnesses(s *suspect) {
	t := &s.timeout
	if !ef.cfg.TwoNode && !t.asking && ef.now.Sub(t.askedAt) >= witnessEvery {
		t.asking, t.asked, t.askedAt = true, ef.witnesses(), ef.now
		ef.do(AskWitnesses{Node: s.node, Ring: ef.ring, Of: t.asked})
	}
}

// takeWitnesses takes the answer to AskWitnesses.
func (ef *earlyFencer) takeWitnesses(ev Witnessed) {
	s := ef.suspect(ev.Node)
	if s == nil || ev.Ring != ef.ring || !s.timeout.asking {
		return
	}
	s.timeout.asking, s.timeout.witnessedUntil = false, time.Time{}
	if ef.hasQuorumWith(ev.Votes + ef.diskVotes(s.timeout.asked, ev)) {
		s.timeout.witnessedUntil = s.timeout.askedAt.Add(witnessLife)
	}
}

// diskVotes returns what the quorum disk adds to an answer of the members asked. The answer is only a sum, so the
// disk's master is known to miss the node only if all of them do.
func (ef *earlyFencer) diskVotes(asked []cluster.NodeID, ev Witnessed) int {
	masterIsOurs := ev.DiskMaster == ef.self.Node || slices.Contains(asked, ev.DiskMaster)
	if !masterIsOurs || ev.Votes < ef.votesOf(asked) {
		return 0
	}
	return ef.cfg.DiskVotes
}

// permitTimeout lets the agent send its order.
func (ef *earlyFencer) permitTimeout(s *suspect) {
	t := &s.timeout
	if !t.ordered {
		ef.log(slog.LevelInfo, "%s has been silent for the token timeout; switching it off", ef.nodeName(s.node))
		ef.noteEarlyOrder(s)
	}
	t.awaitsPermit, t.ordered, ef.lastOrderAt = false, true, ef.now
	ef.do(Permit{Run: t.run})
}

// orderDue takes an agent's request for a permit, and reports whether that belongs to a suspect. In a pair, only an
// agent that has won the race may order. Any other one has to wait for the turns, which count from the new ring.
func (ef *earlyFencer) orderDue(ev OrderDue) bool {
	for _, s := range ef.suspects {
		t := &s.timeout
		switch {
		case t.run != ev.Run:
			continue
		case ev.Won || !ef.cfg.TwoNode:
			t.awaitsPermit = true
		case t.ordered:
			ef.do(Permit{Run: t.run, Withheld: true})
		default:
			ef.cancelRun(&t.run)
		}
		return true
	}
	return false
}

// timeoutEnded takes the result of the attempt. Its success is the same proof as that of a regular fencing.
func (ef *earlyFencer) timeoutEnded(s *suspect, r Result) {
	s.timeout.run, s.timeout.awaitsPermit = 0, false
	if !r.OK {
		ef.log(slog.LevelWarn, "cannot switch %s off yet (%s); waiting for corosync to drop it",
			ef.nodeName(s.node), lastFault(r))
		return
	}
	s.seenOff = true
	if s.offAt.IsZero() {
		s.offAt = ef.now
	}
}

// leaveTimeout ends the attempt at a suspect whose ring has ended. One that only waits for the effect of its order
// goes on, so that the regular fencing need not begin anew.
func (ef *earlyFencer) leaveTimeout(s *suspect) {
	t := &s.timeout
	if t.run == 0 || !t.ordered || t.awaitsPermit {
		ef.cancelRun(&t.run)
		return
	}
	for _, daemon := range ef.ordered {
		if daemon.Node == s.node {
			ef.openOrders = append(ef.openOrders, openOrder{daemon, t.run, t.startedAt})
		}
	}
}

// adoptOpenOrder makes such an attempt the first one of a new job.
func (fc *fencer) adoptOpenOrder(j *job, v *victim) {
	for _, o := range fc.openOrders {
		if o.daemon == v.daemon() {
			j.attempt, j.running, j.run, j.startedAt = 1, true, o.run, o.startedAt
			j.ordered, j.reached, j.leavesOff = true, true, true
			fc.log(slog.LevelInfo, "fencing node %s", fc.nodeName(j.node))
			fc.do(Adopt{Fence{Run: o.run, Node: j.node, Name: fc.nodeName(j.node), Attempt: 1}})
		}
	}
	fc.forgetOpenOrder(j.run)
}

// forgetOpenOrder is called when an attempt has ended, was canceled, or belongs to a job.
func (lk *link) forgetOpenOrder(run int) {
	lk.openOrders = slices.DeleteFunc(lk.openOrders, func(o openOrder) bool { return o.run == run })
}
