package fencing

import (
	"cmp"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// state is what all fence daemons of the group have alike. It changes by the
// group's views and by commands, in the agreed order, and by nothing else.
type state struct {
	// version is the one that the members agreed on; 0 stands for the newest.
	version uint8
	// changeSeq is the number of the newest change of the domain.
	changeSeq uint64
	// joinPending says that a node joined since a change was complete.
	joinPending bool
	// raceVersion counts the changes of what decides races: weights, the quorum
	// disk, and which delay goes before fencing.
	raceVersion uint64
	members     []member // sorted by node, as all lists here
	victims     []victim
	records     []nodeRecord
	history     []api.FenceOp // oldest first
	decision    DisarmDecision
	// loginTurn is the daemon that may log in at a fence device: see login.go.
	loginTurn cluster.Member
	refusals  refusals
	proofs    Proofs

	// transitions are what happened, for the log and for the core; not part of the
	// state.
	transitions []transition
}

// member is a node in the domain.
type member struct {
	node     cluster.NodeID
	instance uint32
	// complete: it has been through a whole change before.
	complete bool
	// startedSeq is the newest change it is ready for.
	startedSeq uint64
	// joinRing is the one in which it joined: its life began before.
	joinRing uint64
	// weight of its services, and disk, the master of the quorum disk as it
	// sees it, are the input to fence races; known is the newest version of all
	// nodes' input that it is known to have.
	weight           uint32
	diskMaster       cluster.NodeID
	ackedRaceVersion uint64
}

// victim is a node to be fenced.
type victim struct {
	node        cluster.NodeID
	name        string // "" if the configuration names it
	instance    uint32
	wasComplete bool
	reason      api.FenceReason
	// failureID names this fate of the node: a number of a change.
	failureID uint64
	// failRing is the one in which it failed; life is one in which it lived, or may
	// have: that of ring for a node that was never seen.
	failRing, aliveRing uint64
	// raceSettled and wins are the outcome of the fence race against it: see
	// race.go.
	raceSettled bool
	raceWins    uint8
	// fenceIssued: it is being fenced. What was asked of a hypervisor cannot be taken back,
	// so the node stays a victim although it comes back.
	fenceIssued bool
}

// departure is what became of a node that is neither member nor victim.
type departure uint8

const (
	departureUnknown departure = iota
	departureOff
	departureLeft
)

// nodeRecord is what is remembered of a node.
type nodeRecord struct {
	node      cluster.NodeID
	departure departure
	// offRing is the ring in which it was last known to be off.
	offRing  uint64
	fencedBy cluster.NodeID
	how      api.FenceHow
	endedAt  time.Time
}

// transition is something that happened to the state.
type transition struct {
	kind transitionKind
	node cluster.NodeID
	how  api.FenceHow
	by   cluster.NodeID
}

type transitionKind uint8

const (
	memberJoined transitionKind = iota // to the domain
	memberLeft
	nodeFailed   // its node failed
	daemonFailed // its daemon failed
	victimAdded
	victimEnded
	outsiderFailed // failed while not in the domain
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

// record returns a node's record, made if it is not there.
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

// endVictim takes a victim away: its node is off, or a clean member again.
func (s *state) endVictim(id cluster.NodeID, how api.FenceHow, by cluster.NodeID, at time.Time, ring uint64) {
	s.victims = slices.DeleteFunc(s.victims, func(v victim) bool { return v.node == id })
	r := s.record(id)
	r.fencedBy, r.how, r.endedAt = by, how, at
	r.departure = departureUnknown
	if how != api.HowMember {
		r.departure, r.offRing = departureOff, ring
	}
	s.transitions = append(s.transitions, transition{kind: victimEnded, node: id, how: how, by: by})
}

// established says that a member of the domain has been through a whole change:
// there is nobody to be fenced at the start.
func (s *state) established() bool {
	return slices.ContainsFunc(s.members, func(m member) bool { return m.complete })
}

// master is the node that fences: the lowest that is complete, else the lowest;
// 0 if the domain is empty.
func (s *state) master() (id cluster.NodeID, complete bool) {
	for _, m := range s.members {
		if m.complete {
			return m.node, true
		}
	}
	if len(s.members) > 0 {
		return s.members[0].node, false
	}
	return 0, false
}

// applyView takes the departures of a view. Taking it twice changes nothing.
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
			// An old life of a node that is known of.
		case c.Reason == cluster.Left:
			if r := s.record(c.Node); r.departure == departureUnknown {
				r.departure = departureLeft
			}
		default:
			// Not in the domain: nobody will fence it, and nobody knows what
			// it did.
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
			node: id, instance: m.instance, wasComplete: m.complete, reason: api.ReasonNode, failureID: s.changeSeq,
			failRing:  v.Ring.Seq,
			aliveRing: m.joinRing, raceSettled: settled, raceWins: wins,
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
		if c.decidedAt.After(s.decision.At) {
			s.decision = DisarmDecision{c.disarmUntil, c.disarmedBy, c.decidedAt}
		}
	case self != nil && self.instance == from.Instance:
		s.applyMember(self, from, v, c)
	case c.kind == kindJoin:
		x := s.victim(from.Node)
		again := x != nil && x.instance == from.Instance && x.wasComplete && s.mayRejoin(x, c.sentAt)
		if again {
			s.endVictim(from.Node, api.HowMember, from.Node, c.sentAt, 0)
		}
		if s.admitDaemon(from, c.sentAt) {
			s.applyJoin(from, v, c)
			// What was relied on before its failure runs on.
			s.member(from.Node).complete = again
		}
	case c.kind == kindStale && s.victim(from.Node) == nil:
		// It ran in a domain that this one has not heard of.
		s.changeSeq++
		s.addTransition(nodeFailed, from.Node)
		s.addVictim(
			victim{node: from.Node, instance: from.Instance, wasComplete: true, reason: api.ReasonNode, failureID: s.changeSeq,
				failRing:  v.Ring.Seq,
				aliveRing: v.Ring.Seq, raceSettled: true, raceWins: 1<<RaceServices | 1<<RaceLowest | 1<<RaceQdisk})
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
		s.decision.Until, s.decision.By = c.disarmUntil, c.disarmedBy
		s.decision.At = later(c.sentAt, s.decision.At.Add(1))
	case kindRaceAck:
		if c.changeSeq <= s.raceVersion {
			self.ackedRaceVersion = max(self.ackedRaceVersion, c.changeSeq)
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
		m.complete = m.complete || m.startedSeq == s.changeSeq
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
		x.fenceIssued = c.on
	case kindOverride:
		s.addToHistory(api.FenceOp{
			Node: c.node, Name: x.name, Master: from.Node, How: api.HowOverride, OK: true, Start: c.sentAt, End: c.sentAt,
			Attempts: 1, Reason: x.reason,
		})
		s.endVictim(c.node, api.HowOverride, from.Node, c.sentAt, max(v.Ring.Seq, x.failRing))
	}
}

// mayRejoin: a victim may come back as if it had been restarted. While nobody was
// fenced nobody has taken over from it either.
func (s *state) mayRejoin(x *victim, now time.Time) bool {
	return !x.fenceIssued && now.Before(s.decision.Until)
}

// admitDaemon lets a node go that is back with a new fence daemon. It reports whether
// the daemon is to be trusted: one that was in the domain when it failed is not.
func (s *state) admitDaemon(from cluster.Member, at time.Time) bool {
	x := s.victim(from.Node)
	if x != nil && (x.fenceIssued && len(s.members) > 0 || x.instance == from.Instance && x.wasComplete) {
		return false
	}
	if x != nil {
		by, _ := s.master()
		s.endVictim(from.Node, api.HowMember, by, at, 0)
	}
	s.record(from.Node).departure = departureUnknown
	if s.member(from.Node) != nil {
		// A second daemon of one node cannot be; the first one failed, and its
		// view is on its way.
		return false
	}
	return true
}

func (s *state) applyJoin(from cluster.Member, v cluster.View, c command) {
	fresh := !s.established()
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
		if s.member(n.id) != nil || s.victim(n.id) != nil || s.record(n.id).departure != departureUnknown ||
			slices.ContainsFunc(v.Members, func(m cluster.Member) bool { return m.Node == n.id }) {
			continue
		}
		wins := uint8(0)
		if from.Node < n.id {
			wins = 1<<RaceServices | 1<<RaceLowest | 1<<RaceQdisk
		}
		s.addVictim(victim{
			node: n.id, name: n.name, reason: api.ReasonStartup, failureID: s.changeSeq, failRing: v.Ring.Seq, aliveRing: v.Ring.Seq,
			raceSettled: true, raceWins: wins,
		})
	}
}

// applyExternal takes the news that a victim was fenced by fence_node. It counts for
// the life of the node that was known before that began, and for no other. The
// member that says so must have been in this domain by then: rings of another
// one are numbers of another sequence.
func (s *state) applyExternal(by *member, v cluster.View, c command) {
	if x := s.victim(c.node); x != nil && x.aliveRing <= c.externalRing && by.joinRing <= c.externalRing {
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
	if n := len(s.history); !o.OK {
		for i := n - 1; i >= 0; i-- {
			last := &s.history[i]
			if last.Node != o.Node {
				continue
			}
			if !last.OK && last.Master == o.Master && last.Method == o.Method && last.Device == o.Device &&
				last.Agent == o.Agent &&
				last.Code == o.Code && last.Detail == o.Detail && last.Reason == o.Reason {
				last.Attempts += o.Attempts
				last.End = o.End
				return
			}
			break
		}
	}
	s.history = append(s.history, o)
	if n := len(s.history) - HistorySize; n > 0 {
		s.history = slices.Clone(s.history[n:])
	}
}

// memberIDs are the ids of members.
func memberIDs(list []member) []cluster.NodeID {
	var out []cluster.NodeID
	for _, m := range list {
		out = append(out, m.node)
	}
	return out
}
