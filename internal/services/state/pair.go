package state

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// No acknowledged commit of a synchronous resource is lost, because of four rules. This file is their replicated part,
// executor/pair.go is what the nodes do, and docs/adr/0101 says why they are enough.
//
//  1. Catch up first. A standby gets its right only when commits wait for it, and it has all earlier ones.
//  2. Resign first. Commits stop waiting for it only when it has resigned, or can no longer use its right.
//  3. The right ends with the life of the node. A node that joins has none.
//  4. Both must answer. A pair is on the primary's disk before it acts on it. A primary that has lost its state is
//     promoted again only when its standby has said that there is no newer pair.

// Pair names the last primary of a service with copies, and the standby that its commits wait for. It is a Setting,
// so every node saves it, and the highest counter wins.
type Pair struct {
	// Service is the service with copies.
	Service string
	// Counter is Setting.MadeAt. It is 0 before the first promotion.
	Counter int64
	// Primary and SyncStandby are names of nodes. SyncStandby is "" if the primary goes on alone.
	Primary, SyncStandby string
}

// Pair returns the pair of a service with copies.
func (t Settings) Pair(service string) Pair {
	c := t.Get(SettingPair, service)
	primary, standby, _ := strings.Cut(c.Value, " ")
	return Pair{service, c.MadeAt, primary, standby}
}

// Setting returns the pair in the form in which it is saved.
func (p Pair) Setting() Setting {
	value := strings.TrimSpace(p.Primary + " " + p.SyncStandby)
	return Setting{Name: p.Service, What: SettingPair, On: true, MadeAt: p.Counter, Value: value}
}

// Next returns the pair that follows p. now is in Unix seconds. It matters only after "haobox promote", whose pair
// should win against those that an absent node knows.
func (p Pair) Next(now int64, primary, standby string) Pair {
	return Pair{p.Service, max(now, p.Counter+1), primary, standby}
}

// SyncState says what the standby of a pair may do.
type SyncState uint8

// The states of a standby. It goes through them in the order Synced, Unsynced, Resigned, and may skip the first.
const (
	// Unsynced has no right, but may not know that yet.
	Unsynced SyncState = iota
	// Synced has every acknowledged commit, and may be promoted.
	Synced
	// Resigned has said that it knows that it has no right.
	Resigned
	syncStateCount
)

// Mirroring is what the record of a service that promotes a synchronous resource knows besides the Pair.
type Mirroring struct {
	// sync is the state of the standby in the pair whose counter is syncCounter. That of any other pair is Unsynced.
	sync        SyncState
	syncCounter int64
	// confirmed says that the primary of the pair has run the service, and that no other node has had it since.
	confirmed bool
	// Followers are the standbys that the owner has last reported. A start clears them.
	Followers []resource.Follower
	// Position is where the data ended at the last demote, or "". A start that succeeds clears it. The record of
	// a copy has it too: there it is where the data of that copy end while there is no primary.
	Position string
}

// PairOp is what a PairMsg says.
type PairOp uint8

// The operations. All but PairSaved, PairResign and PairRests come from the owner.
const (
	PairSaved   PairOp = iota // the sender has this pair on its disk
	PairAppoint               // the same, and its standby has caught up
	PairRevoke                // the standby of this pair is to resign
	PairResign                // the sender is the standby of this pair, and will not be promoted
	PairObserve               // Followers is set
	PairDemoted               // Position is set
	PairRests                 // the sender's copy follows nobody, and Position is set
	pairOpCount
)

// PairMsg is about the pair of a service with copies.
type PairMsg struct {
	Op   PairOp
	Pair Pair
	// JoinSerial and Instance say, for PairAppoint, which life of the standby has caught up.
	JoinSerial, Instance uint32
	Followers            []resource.Follower
	Position             string
}

// PairOf returns the pair below a service that promotes a synchronous resource.
func (s *State) PairOf(r *Record) Pair { return s.Settings.Pair(s.PolicyOf(r).Synchronous()) }

// SyncState returns the state of the standby in PairOf.
func (s *State) SyncState(r *Record) SyncState {
	if r.syncCounter != s.PairOf(r).Counter {
		return Unsynced
	}
	return r.sync
}

// NodeNamed returns a node by its name, or nil.
func (s *State) NodeNamed(name string) *Node {
	if i := slices.IndexFunc(s.Nodes, func(n *Node) bool { return n.Name == name }); i >= 0 {
		return s.Nodes[i]
	}
	return nil
}

// hasAllData reports whether a node is known to have every acknowledged commit.
func (s *State) hasAllData(r *Record, id cluster.NodeID) bool {
	switch pair := s.PairOf(r); s.NodeName(id) {
	case pair.SyncStandby:
		return s.SyncState(r) == Synced
	case pair.Primary:
		return pair.SyncStandby == "" || r.confirmed || s.NodeNamed(pair.SyncStandby).Alive() // rule 4
	}
	return false
}

// Follows reports whether the owner of a service has reported a node as its follower.
func (s *State) Follows(r *Record, id cluster.NodeID) bool {
	name := s.NodeName(id)
	return slices.ContainsFunc(r.Followers, func(f resource.Follower) bool { return f.Node == name })
}

// StandbyReleased reports whether commits may stop waiting for the standby of the pair (rule 2). It has resigned, or
// its rgmanager has ended, and a new one has no right (rule 3).
func (s *State) StandbyReleased(r *Record) bool {
	n := s.NodeNamed(s.PairOf(r).SyncStandby)
	return s.SyncState(r) == Resigned || n == nil || s.isRemoved(n) ||
		!n.Member && (n.Safe || n.GoneReason != cluster.Failed)
}

// PlanStandby returns the one of some followers that commits should wait for, or 0: the target of a switchover, or
// else the node that would get the service. It keeps the present standby unless another node is better.
func (s *State) PlanStandby(r *Record, followers []resource.Follower) cluster.NodeID {
	family := s.PolicyOf(r).Synchronous()
	var fit []cluster.NodeID
	for _, f := range followers {
		n := s.NodeNamed(f.Node)
		if n.Alive() && n.ID != r.Owner && !n.Leaving {
			if x := s.On(family, n.ID); x != nil && x.State == api.ServiceStarted && !s.OwnerLost(x) {
				fit = append(fit, n.ID)
			}
		}
	}
	service := s.configured(r, outlook{lost: r.Owner})
	standing := service.Standing
	service.Standing = func(id cluster.NodeID, earlier []scheduler.Placement) scheduler.Standing {
		x := standing(id, earlier)
		x.Ineligible = !slices.Contains(fit, id)
		return x
	}
	if n := s.NodeNamed(s.PairOf(r).SyncStandby); n != nil {
		service.Heir = n.ID
	}
	service.Preferred = r.Target
	nodes := s.schedulerNodesWithout(r.Owner)
	for i := range nodes {
		nodes[i].UpToDate = true // a new configuration is no reason to be without a standby
	}
	switch best := scheduler.Place(nodes, service, s.running()).Node; {
	case best != 0 || len(fit) == 0:
		return best
	case slices.Contains(fit, service.Heir): // it cannot run the service now, but it keeps the data safe
		return service.Heir
	}
	return fit[0]
}

// AwaitsStandby reports whether the owner must put off the stop of a relocation, because the next node has not caught
// up yet.
func (s *State) AwaitsStandby(r *Record) bool {
	if r.Task != TaskStop || r.State != api.ServiceStopping || r.AfterStop != AfterStopRelocate ||
		s.PolicyOf(r).Synchronous() == "" {
		return false
	}
	return s.SyncState(r) != Synced || r.Target != 0 && s.PairOf(r).SyncStandby != s.NodeName(r.Target)
}

// PositionToReach returns what the owner must have before it is promoted, or "". That is the end of the last
// primary's data, if a switchover can still go back there.
func (s *State) PositionToReach(r *Record) string {
	if r.origin == 0 || r.origin == r.Owner || !s.usable(s.Node(r.origin)) {
		return ""
	}
	return r.Position
}

// mergePair takes a pair if it is newer, and reports whether it was.
func (s *State) mergePair(p Pair) bool {
	old := s.Settings.Pair(p.Service)
	s.Settings.Merge(p.Setting())
	if s.Settings.Pair(p.Service) == old {
		return false
	}
	s.out.SettingsChanged = true
	s.tell(changed, s.Promoters(p.Service)...)
	return true
}

// applyPair takes a PairMsg.
func (s *State) applyPair(m PairMsg) {
	s.cause = "the standbys of " + m.Pair.Service + " changed"
	newer := m.Op <= PairAppoint && s.mergePair(m.Pair)
	for _, r := range s.Promoters(m.Pair.Service) {
		current := s.PairOf(r) == m.Pair
		fromOwner := r.Owner == s.from.Node && r.OwnerInstance == s.from.Instance
		standby := s.NodeNamed(m.Pair.SyncStandby)
		set := func(to SyncState) {
			r.sync, r.syncCounter = to, m.Pair.Counter
			s.tell(changed, r)
		}
		switch {
		case m.Op == PairResign && current && standby != nil && standby == s.sender():
			set(Resigned)
		case m.Op == PairRests:
			if x := s.On(m.Pair.Service, s.from.Node); x != nil && r.Owner == 0 {
				x.Position = m.Position
			}
		case !fromOwner:
			continue
		case m.Op == PairAppoint && newer && standby.Alive() && standby.Instance == m.Instance &&
			standby.JoinSerial == m.JoinSerial:
			set(Synced)
		case m.Op == PairRevoke && current && s.SyncState(r) == Synced:
			set(Unsynced)
		case m.Op == PairObserve:
			sameNode := func(a, b resource.Follower) bool { return a.Node == b.Node }
			if !slices.EqualFunc(r.Followers, m.Followers, sameNode) {
				s.tell(changed, r)
			}
			r.Followers = m.Followers
		case m.Op == PairDemoted:
			r.Position = m.Position
		}
	}
}

// forgetLife takes back what was granted to an earlier life of a node that joins (rule 3).
func (s *State) forgetLife(r *Record, n *Node) {
	if s.PolicyOf(r).Synchronous() == "" {
		return
	}
	switch pair := s.PairOf(r); n.Name {
	case pair.SyncStandby:
		r.sync = Unsynced
	case pair.Primary:
		r.confirmed = false
	}
}

// followOwner keeps Mirroring in step with a change of the service.
func (s *State) followOwner(r *Record, old Service) {
	if old.State == r.State && old.Owner == r.Owner {
		return
	}
	family := s.PolicyOf(r).Synchronous()
	if family == "" {
		r.Position = ""
		return
	}
	switch r.State {
	case api.ServiceStarting:
		for _, x := range s.records(s.relations.copies[family]) {
			x.Position = ""
		}
		r.Followers = nil
		r.confirmed = r.confirmed && s.NodeName(r.Owner) == s.PairOf(r).Primary
	case api.ServiceStarted:
		r.Position, r.confirmed = "", s.NodeName(r.Owner) == s.PairOf(r).Primary
	}
}

// Encode implements Message.
func (m PairMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdPair, s)
	w.U8(uint8(m.Op))
	w.Text(m.Pair.Service)
	w.I64(m.Pair.Counter)
	w.Text(m.Pair.Primary)
	w.Text(m.Pair.SyncStandby)
	w.U32(m.JoinSerial)
	w.U32(m.Instance)
	w.followers(m.Followers)
	w.Text(m.Position)
	return w.Bytes()
}

func (r *reader) pairMsg() PairMsg {
	m := PairMsg{PairOp(r.U8()), Pair{r.Text(), r.I64(), r.Text(), r.Text()}, r.U32(), r.U32(),
		r.followers(), r.Text()}
	if m.Op >= pairOpCount || len(m.Pair.Primary)+len(m.Pair.SyncStandby) >= maxName {
		r.Fail("operation %d of a pair", m.Op)
	}
	return m
}

func (w *writer) followers(all []resource.Follower) {
	w.Count(len(all))
	for _, f := range all {
		w.Text(f.Node)
		w.U64(f.Lag)
		w.U64(f.Backlog)
	}
}

func (r *reader) followers() (all []resource.Follower) {
	for range r.Count(maxNodes, 18) {
		all = append(all, resource.Follower{Node: r.Text(), Lag: r.U64(), Backlog: r.U64()})
	}
	return all
}
