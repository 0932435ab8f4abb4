package fencing

import (
	"cmp"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// HistorySize is how many operations are remembered.
const HistorySize = 1000

// state is the replicated state of the fence domain. All fence daemons of the group hold the same one. Only the
// group's views and commands change it, in the agreed order.
type state struct {
	// version is the protocol version that the daemons have agreed on. It is 0 before the first agreement, and the
	// encoder then uses the newest.
	version uint8
	// changeSeq numbers the changes of the domain. Each join, leave and failure raises it. It is 0 until the first
	// join, and never falls.
	changeSeq uint64
	// joinPending is set by a join, and cleared when the master completes the newest change. While it is set,
	// post_join_delay applies in place of post_fail_delay.
	joinPending bool
	// raceVersion numbers the input to fence races. It rises with each join, with each change of a member's weight
	// or diskMaster, and when joinPending is cleared. It is at least 1 once the domain has had a member.
	raceVersion uint64
	// members are the nodes in the fence domain, sorted by node ID. No node is both a member and a victim.
	members []member
	// victims are the nodes that must be fenced, sorted by node ID, with at most one entry for a node.
	// No change is completed while there is one.
	victims []victim
	// records say how nodes have left the domain, sorted by node ID. A record is never removed.
	records []nodeRecord
	// history holds the last HistorySize operations, oldest first. Nothing is decided by it.
	history []api.FenceOp
	// disarm is the newest "haobox disarm" or "haobox arm". It is zero if there was none. Its At only rises.
	disarm DisarmDecision
	// loginTurn is the one daemon that may try a password at a fence device. It is zero if the turn is free.
	// It is cleared when that daemon gives the turn back or leaves the group.
	loginTurn cluster.Member
	// refusals are the passwords whose last login was refused. There are at most maxPasswords.
	refusals refusals
	// proofs hold the newest proof of each node, for at most maxProofs nodes. The time of a node's proof only rises.
	proofs Proofs

	// transitions are what has happened to the state since the core last logged it. They are not replicated.
	transitions []transition
}

// member is the replicated record of a node in the fence domain.
type member struct {
	// node is never 0.
	node cluster.NodeID
	// instance names the daemon that has joined. The commands of the node's other daemons do not count as a member's.
	instance uint32
	// established says that the member has been through a whole change, so that services on it may rely on fencing.
	// The master's kindComplete sets it, and nothing clears it. A victim that may rejoin keeps it.
	established bool
	// startedSeq is the newest change that the member has quorum for. Its kindStart raises it. It is 0 before the
	// first one, and never exceeds state.changeSeq.
	startedSeq uint64
	// joinRing is the ring in which the member joined. The node was booted before that ring. It never changes.
	joinRing uint64
	// weight is the weight of the member's services, as of its last kindRaceInput. It is 0 before the first one.
	weight uint32
	// diskMaster is the master of the quorum disk that the member sees, as of its last kindRaceInput, or 0.
	diskMaster cluster.NodeID
	// ackedRaceVersion is the newest race input that the member has confirmed with kindRaceAck. It is 0 before the
	// first confirmation, and never exceeds state.raceVersion.
	ackedRaceVersion uint64
}

// victim is the replicated record of a node that must be fenced. Only fenceIssued changes after it is made.
type victim struct {
	// node is never 0.
	node cluster.NodeID
	// name is set for a startup victim, which the other nodes' configurations may lack. Otherwise it is "".
	name string
	// instance names the daemon that has failed. It is 0 for a startup victim.
	instance uint32
	// wasEstablished says that services may have relied on that daemon. That very daemon is then not trusted again,
	// unless the cluster is disarmed. It is false for a startup victim.
	wasEstablished bool
	// reason says why the node is a victim. It is never 0.
	reason api.FenceReason
	// failureID is the state.changeSeq that made the victim. A node that comes back and fails again gets a higher
	// one. A command about the victim counts only if it carries this number.
	failureID uint64
	// failRing is the ring of the view that made the victim.
	failRing uint64
	// aliveRing is a ring in which the failed incarnation of the node was running: its joinRing, or failRing if it
	// was not a member. A fence_node that began before this ring has hit an earlier incarnation.
	aliveRing uint64
	// raceSettled says that all members had confirmed the newest race input when the node failed. It is true for
	// a victim that was not a member.
	raceSettled bool
	// raceWins has bit p set if the survivors win the fence race under the policy p: see decideRace.
	raceWins uint8
	// fenceIssued says that an agent may be switching the node off. That cannot be taken back, so the node stays a
	// victim even if it returns. The master sets it when it starts the agent, and clears it only if the node is back
	// and no attempt can take effect any longer.
	fenceIssued bool
}

// wasReliedOn reports whether a daemon of the victim's node is the very one that has failed, and services may have
// relied on it.
func (x *victim) wasReliedOn(daemon cluster.Member) bool {
	return x.instance == daemon.Instance && x.wasEstablished
}

// departure is what became of a node that is neither member nor victim.
type departure uint8

const (
	departureUnknown departure = iota // Nothing is known. Unknown is not off.
	departureOff                      // The node was fenced, and no daemon of it has spoken since.
	departureLeft                     // The node left in order, and runs no service.
	// departureRefused is as departureUnknown, but the node's daemon was refused and has not sent its greeting. Such a
	// daemon may leave the group in order while services are running.
	departureRefused
)

// runsNothing reports whether the node is known to run no service.
func (d departure) runsNothing() bool { return d == departureOff || d == departureLeft }

// nodeRecord is the replicated record of how a node has left the domain.
type nodeRecord struct {
	// node is never 0.
	node cluster.NodeID
	// departure counts only while the node is neither member nor victim. A new daemon of the node resets it to
	// departureUnknown.
	departure departure
	// offRing is the ring in which the node was last known to be off, or 0 if it never was. It survives the node's
	// return, so that a reader who has missed departureOff still learns of the fencing.
	offRing uint64
	// fencedBy is the node that ended the last victim. It is 0 if there was none, or if fence_node has ended it.
	fencedBy cluster.NodeID
	// how says what ended the last victim. It is api.HowNone if the node was never a victim.
	how api.FenceHow
	// endedAt is when the last victim ended, by the clock of the command's sender. It is zero with api.HowNone.
	endedAt time.Time
}

// transition is something that has happened to a node of the state.
type transition struct {
	kind transitionKind
	node cluster.NodeID
	how  api.FenceHow // It is set only for victimEnded.
}

type transitionKind uint8

const (
	memberJoined   transitionKind = iota // The node has joined the domain.
	memberLeft                           // It has left the domain in order.
	nodeFailed                           // It has failed as a whole.
	daemonFailed                         // Only its fence daemon has failed.
	victimAdded                          // It has become a victim.
	victimEnded                          // It is no longer a victim.
	outsiderFailed                       // It has failed while it was not in the domain.
)

func (s *state) addTransition(k transitionKind, node cluster.NodeID) {
	s.transitions = append(s.transitions, transition{kind: k, node: node})
}

func (s *state) member(id cluster.NodeID) *member {
	for i := range s.members {
		if s.members[i].node == id {
			return &s.members[i]
		}
	}
	return nil
}

func (s *state) victim(id cluster.NodeID) *victim {
	for i := range s.victims {
		if s.victims[i].node == id {
			return &s.victims[i]
		}
	}
	return nil
}

// record returns a node's record, and creates it if there is none.
func (s *state) record(id cluster.NodeID) *nodeRecord {
	i, ok := slices.BinarySearchFunc(s.records, id, func(r nodeRecord, id cluster.NodeID) int {
		return cmp.Compare(r.node, id)
	})
	if !ok {
		s.records = slices.Insert(s.records, i, nodeRecord{node: id})
	}
	return &s.records[i]
}

func (s *state) removeMember(id cluster.NodeID) {
	s.members = slices.DeleteFunc(s.members, func(m member) bool { return m.node == id })
}

func (s *state) addVictim(v victim) {
	if s.victim(v.node) != nil {
		return
	}
	i, _ := slices.BinarySearchFunc(s.victims, v.node, func(v victim, id cluster.NodeID) int {
		return cmp.Compare(v.node, id)
	})
	s.victims = slices.Insert(s.victims, i, v)
	s.addTransition(victimAdded, v.node)
}

// endVictim removes a victim, because its node is off or is back with a daemon that can be trusted.
func (s *state) endVictim(id cluster.NodeID, how api.FenceHow, by cluster.NodeID, at time.Time, ring uint64) {
	s.victims = slices.DeleteFunc(s.victims, func(v victim) bool { return v.node == id })
	r := s.record(id)
	r.fencedBy, r.how, r.endedAt = by, how, at
	r.departure = departureUnknown
	if how != api.HowMember {
		r.departure, r.offRing = departureOff, ring
	}
	s.transitions = append(s.transitions, transition{kind: victimEnded, node: id, how: how})
}

// hasEstablishedMember reports whether a member has been through a whole change. There is no startup fencing then.
func (s *state) hasEstablishedMember() bool {
	return slices.ContainsFunc(s.members, func(m member) bool { return m.established })
}

// master returns the node that fences: the lowest established member, or else the lowest member.
// It returns 0 if the domain is empty.
func (s *state) master() (id cluster.NodeID, established bool) {
	for _, m := range s.members {
		if m.established {
			return m.node, true
		}
	}
	if len(s.members) > 0 {
		return s.members[0].node, false
	}
	return 0, false
}

// applyView handles the daemons that have left the group in a view. Applying a view twice changes nothing.
func (s *state) applyView(v cluster.View) {
	var failed []cluster.NodeID
	gone := false
	for _, c := range v.Left {
		if c.Member == s.loginTurn {
			s.loginTurn = cluster.Member{}
		}
		m := s.member(c.Node)
		inDomain := m != nil && m.instance == c.Instance
		switch {
		case inDomain && c.Reason == cluster.Left:
			s.addTransition(memberLeft, c.Node)
			s.removeMember(c.Node)
			s.record(c.Node).departure = departureLeft
			gone = true
		case inDomain:
			failed = append(failed, c.Node)
		case m != nil || s.victim(c.Node) != nil:
			continue // It is an earlier daemon of a member or a victim.
		case s.record(c.Node).departure == departureRefused:
			continue
		case c.Reason == cluster.Left:
			if r := s.record(c.Node); r.departure == departureUnknown {
				r.departure = departureLeft
			}
		default:
			// The node was not in the domain. Nobody will fence it, and nobody knows what it did.
			s.record(c.Node).departure = departureUnknown
			s.addTransition(outsiderFailed, c.Node)
		}
	}
	if len(failed) == 0 && !gone {
		return
	}
	s.changeSeq++
	s.addFailedMembers(failed, v)
}

// addFailedMembers turns members of the domain that are missing from a view into victims.
func (s *state) addFailedMembers(failed []cluster.NodeID, v cluster.View) {
	settled, wins := s.decideRace(failed)
	for _, id := range failed {
		m := *s.member(id)
		vi := victim{
			node: id, instance: m.instance, wasEstablished: m.established, reason: api.ReasonNode,
			failureID: s.changeSeq, failRing: v.Ring.Seq, aliveRing: m.joinRing,
			raceSettled: settled, raceWins: wins,
		}
		if slices.ContainsFunc(v.Left, func(c cluster.Change) bool {
			return c.Node == id && c.Instance == m.instance && c.Reason == cluster.Died
		}) {
			vi.reason = api.ReasonProcess
			s.addTransition(daemonFailed, id)
		} else {
			s.addTransition(nodeFailed, id)
		}
		s.addVictim(vi)
	}
	for _, id := range failed {
		s.removeMember(id)
	}
}

// apply takes a command of a member of the group in the view v.
func (s *state) apply(from cluster.Member, v cluster.View, c command) {
	if !v.Has(from) {
		return
	}
	switch self := s.member(from.Node); {
	case c.kind == kindNewDaemon:
		s.admitDaemon(from, c.sentAt)
	case c.kind == kindLoginTurn, c.kind == kindLoginVerdict:
		s.applyLogin(from, c)
	case c.kind == kindProof:
		s.applyProof(c)
	case c.kind == kindSavedDisarm:
		if c.decidedAt.After(s.disarm.At) {
			s.disarm = DisarmDecision{c.disarmUntil, c.disarmedBy, c.decidedAt}
		}
	case self != nil && self.instance == from.Instance:
		s.applyMember(self, from, v, c)
	case c.kind == kindJoin:
		s.applyJoin(from, v, c)
	case c.kind == kindStale && s.victim(from.Node) == nil:
		// The daemon ran in a domain that this one has not heard of.
		s.changeSeq++
		s.addTransition(nodeFailed, from.Node)
		s.addVictim(victim{
			node: from.Node, instance: from.Instance, wasEstablished: true, reason: api.ReasonNode,
			failureID: s.changeSeq, failRing: v.Ring.Seq, aliveRing: v.Ring.Seq,
			raceSettled: true, raceWins: winsEveryRace,
		})
	}
}

// applyMember takes the commands that only members of the domain may send.
func (s *state) applyMember(self *member, from cluster.Member, v cluster.View, c command) {
	switch c.kind {
	case kindLeave, kindLeaveBusy:
		s.removeMember(from.Node)
		s.record(from.Node).departure = departureLeft
		if c.kind == kindLeaveBusy {
			s.record(from.Node).departure = departureUnknown
		}
		s.changeSeq++
		s.addTransition(memberLeft, from.Node)
	case kindExternal:
		s.applyExternal(self, v, c)
	case kindStart:
		if c.changeSeq <= s.changeSeq {
			self.startedSeq = max(self.startedSeq, c.changeSeq)
		}
	case kindComplete:
		s.applyComplete(c)
	case kindVictimDone, kindFenceIssued, kindOverride:
		s.applyVictim(from, v, c)
	case kindAttemptFailed:
		s.addToHistory(c.op)
	case kindRaceInput:
		if self.weight != c.weight || self.diskMaster != c.diskMaster {
			self.weight, self.diskMaster = c.weight, c.diskMaster
			s.raceVersion++
		}
	case kindDisarm:
		s.disarm.Until, s.disarm.By = c.disarmUntil, c.disarmedBy
		s.disarm.At = later(c.sentAt, s.disarm.At.Add(1))
	case kindRaceAck:
		if c.raceVersion <= s.raceVersion {
			self.ackedRaceVersion = max(self.ackedRaceVersion, c.raceVersion)
		}
	}
}

// applyComplete ends the newest change if it has no victims left.
func (s *state) applyComplete(c command) {
	if c.changeSeq != s.changeSeq || len(s.victims) > 0 {
		return
	}
	if s.joinPending {
		s.joinPending = false
		s.raceVersion++
	}
	for i := range s.members {
		m := &s.members[i]
		m.established = m.established || m.startedSeq == s.changeSeq
	}
}

// applyVictim takes a command about a victim, unless it refers to an earlier failure.
func (s *state) applyVictim(from cluster.Member, v cluster.View, c command) {
	x := s.victim(c.node)
	if x == nil || x.failureID != c.failureID {
		return
	}
	switch c.kind {
	case kindVictimDone:
		s.addToHistory(c.op)
		s.endVictim(c.node, c.how, from.Node, c.sentAt, max(v.Ring.Seq, x.failRing))
	case kindFenceIssued:
		x.fenceIssued = c.issued
	case kindOverride:
		s.addToHistory(api.FenceOp{
			Node: c.node, Name: x.name, Master: from.Node, How: api.HowOverride, OK: true,
			Start: c.sentAt, End: c.sentAt, Attempts: 1, Reason: x.reason,
		})
		s.endVictim(c.node, api.HowOverride, from.Node, c.sentAt, max(v.Ring.Seq, x.failRing))
	}
}

// mayRejoin reports whether a victim may come back without a restart. That is so while the cluster is disarmed and
// no agent has started: nobody has taken over from the node then.
func (s *state) mayRejoin(x *victim, now time.Time) bool {
	return !x.fenceIssued && now.Before(s.disarm.Until)
}

// admitDaemon ends the victim of a node that is back with a new fence daemon. It reports whether the daemon can be
// trusted. One that was in the domain when its node failed cannot.
func (s *state) admitDaemon(from cluster.Member, at time.Time) bool {
	x := s.victim(from.Node)
	if x != nil {
		mayBeSwitchedOff := x.fenceIssued && len(s.members) > 0
		if mayBeSwitchedOff || x.wasReliedOn(from) {
			return false
		}
		by, _ := s.master()
		s.endVictim(from.Node, api.HowMember, by, at, 0)
	}
	s.record(from.Node).departure = departureUnknown
	// If the node is still a member, its first daemon has failed, and the view that says so is on its way.
	return s.member(from.Node) == nil
}

// applyJoin lets a daemon into the domain if it can be trusted.
func (s *state) applyJoin(from cluster.Member, v cluster.View, c command) {
	x := s.victim(from.Node)
	rejoins := x != nil && x.wasReliedOn(from) && s.mayRejoin(x, c.sentAt)
	if rejoins {
		s.endVictim(from.Node, api.HowMember, from.Node, c.sentAt, 0)
	}
	trusted := s.admitDaemon(from, c.sentAt)
	if !trusted {
		return
	}
	s.addMember(from, v, c)
	s.member(from.Node).established = rejoins // What relied on the daemon before its failure still runs.
}

// addMember adds a daemon to the domain. If the domain is new, the nodes that are missing become victims.
func (s *state) addMember(from cluster.Member, v cluster.View, c command) {
	fresh := !s.hasEstablishedMember()
	i, _ := slices.BinarySearchFunc(s.members, from.Node, func(m member, id cluster.NodeID) int {
		return cmp.Compare(m.node, id)
	})
	s.members = slices.Insert(s.members, i, member{node: from.Node, instance: from.Instance, joinRing: v.Ring.Seq})
	s.changeSeq++
	s.joinPending = true
	s.raceVersion++
	s.addTransition(memberJoined, from.Node)
	if !fresh {
		return
	}
	for _, n := range c.startupVictims {
		if s.member(n.id) != nil || s.victim(n.id) != nil || s.record(n.id).departure.runsNothing() ||
			slices.ContainsFunc(v.Members, func(m cluster.Member) bool { return m.Node == n.id }) {
			continue
		}
		wins := uint8(0)
		if from.Node < n.id {
			wins = winsEveryRace
		}
		s.addVictim(victim{
			node: n.id, name: n.name, reason: api.ReasonStartup, failureID: s.changeSeq,
			failRing: v.Ring.Seq, aliveRing: v.Ring.Seq, raceSettled: true, raceWins: wins,
		})
	}
}

// applyExternal takes the news that fence_node has fenced a victim. The news counts only for the incarnation that
// was running when fence_node began. The sender must have been in this domain by then, because the rings of another
// domain are numbers of another sequence.
func (s *state) applyExternal(by *member, v cluster.View, c command) {
	x := s.victim(c.node)
	if x == nil {
		return
	}
	hitThisIncarnation := x.aliveRing <= c.externalRing
	ringOfThisDomain := by.joinRing <= c.externalRing
	if hitThisIncarnation && ringOfThisDomain {
		s.addToHistory(api.FenceOp{
			Node: c.node, Name: x.name, How: api.HowExternal, OK: true, Start: c.sentAt, End: c.sentAt, Attempts: 1,
			Reason: x.reason,
		})
		s.endVictim(c.node, api.HowExternal, 0, c.sentAt, max(v.Ring.Seq, x.failRing))
	}
}

// addToHistory adds an operation to the history. Failures in a row that differ in
// nothing but their times are one entry.
func (s *state) addToHistory(o api.FenceOp) {
	last := s.lastOp(o.Node)
	if last != nil && sameFailure(*last, o) {
		last.Attempts += o.Attempts
		last.End = o.End
		return
	}
	s.history = append(s.history, o)
	if n := len(s.history) - HistorySize; n > 0 {
		s.history = slices.Clone(s.history[n:])
	}
}

// lastOp returns the newest operation on a node in the history, or nil.
func (s *state) lastOp(id cluster.NodeID) *api.FenceOp {
	for i := range slices.Backward(s.history) {
		if s.history[i].Node == id {
			return &s.history[i]
		}
	}
	return nil
}

// sameFailure reports whether two operations on a node have both failed, and in the same way.
func sameFailure(a, b api.FenceOp) bool {
	return !a.OK && !b.OK && a.Master == b.Master && a.Method == b.Method && a.Device == b.Device &&
		a.Agent == b.Agent && a.Code == b.Code && a.Detail == b.Detail && a.Reason == b.Reason
}

// memberIDs returns the node IDs of members.
func memberIDs(list []member) []cluster.NodeID {
	var out []cluster.NodeID
	for _, m := range list {
		out = append(out, m.node)
	}
	return out
}
