// This file answers questions about the fence domain, the nodes whose fence daemons share one replicated state.
//
//   - A victim is a node that must be fenced, and the master is the member that fences.
//   - A member is established once the services on it may rely on fencing.
//   - A ring is one membership of corosync. Their numbers grow.
//   - A daemon is ready if it knows the state and may act on it. After a split it may be rejoining instead, or stale,
//     which lasts until it is restarted.
//   - A proof is a harmless test that a node's fence devices work.
//   - A voter is a source of reports that a guest has ended, such as z/VM. It has nothing to do with quorum.
//   - A suspect is a member that a voter has reported, or that has missed heartbeats. It is stalled once the ring has
//     stopped too, and proven once it is known to be off.

package fencing

import (
	"cmp"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// reporter answers questions between two steps of the Core. It changes nothing, and adds no action. Core embeds it, so
// other packages see its exported methods as those of Core.
type reporter struct {
	*link
	prover      *prover
	relocations *relocationTracker
	early       *earlyFencer
	joiner      *joiner
	fencer      *fencer
	change      *changeProgress
}

// Info returns what fence_tool ls shows.
func (rr *reporter) Info() api.FenceDomain {
	in := api.FenceDomain{
		Joined: rr.localMember() != nil, Established: rr.isEstablished() && rr.ready(), Wait: rr.change.phase,
		Current: rr.group.usable && !rr.group.rejoining && !rr.exited, Stale: rr.group.stale,
	}
	in.Master = rr.change.master
	if !in.Joined {
		in.Master = 0
	}
	if rr.change.blocked && rr.change.phase == api.PhaseFencing { // The master has no quorum to fence.
		in.Wait = api.PhaseQuorum
	}
	if rr.inMaintenance() {
		in.ClockOffset = rr.clock.Offset()
		in.MaintenanceUntil, in.MaintenanceBy = rr.shownEnd(rr.state.Maintenance.Until), rr.state.Maintenance.By
	}
	in.Members = memberIDs(rr.state.Members)
	for _, v := range rr.state.Victims {
		in.Victims = append(in.Victims, v.Node)
	}
	in.VictimNow, in.Racing = rr.fencer.victimNow(), rr.fencer.racing()
	in.RaceWay = rr.raceWay()
	for _, id := range rr.knownNodes() {
		n := api.DomainNode{
			ID: id, Name: rr.nodeName(id), Member: rr.state.member(id) != nil, Victim: rr.state.victim(id) != nil,
		}
		if r := rr.findRecord(id); r != nil {
			n.LastMaster, n.LastHow, n.LastTime = r.FencedBy, r.How, r.EndedAt
		}
		in.Nodes = append(in.Nodes, n)
	}
	return in
}

// raceWay returns what would decide a fence race of this pair.
func (rr *reporter) raceWay() api.RaceWay {
	switch {
	case !rr.cfg.TwoNode || rr.cfg.Race == RaceNone || len(rr.state.Members) < 2:
		return ""
	case rr.state.flagsDecide():
		return api.RaceByFlags
	case rr.cfg.mayUseFlags():
		return api.RaceLacksFlags
	}
	return api.RaceByTurns
}

// Nodes returns every node as rgmanager sees it, sorted by id.
func (rr *reporter) Nodes() []api.FenceNode {
	out := make([]api.FenceNode, 0, len(rr.cfg.Nodes))
	ring := rr.engine.processedRing
	if !rr.ready() {
		ring = 0
	}
	for _, id := range rr.knownNodes() {
		out = append(out, rr.nodeView(id, ring))
	}
	return out
}

// nodeView returns one node as of a ring, which is 0 if this daemon is not ready.
func (rr *reporter) nodeView(id cluster.NodeID, ring uint64) api.FenceNode {
	n := api.FenceNode{ID: id, Name: rr.nodeName(id), State: api.NodeUnknown, Ring: ring}
	r := rr.findRecord(id)
	if r != nil {
		n.LastOffRing = r.OffRing
	}
	if rr.ready() {
		n.State, n.Instance = rr.nodeState(id)
	}
	if n.State == api.NodeMember {
		n.IdleRing = rr.state.member(id).IdleRing
	}
	rr.addEarlyStatus(&n)
	if n.State != api.NodeOff {
		return n
	}
	// The state has the node as off, so it has a record, and r is not nil. OffRing is the last ring in which it was
	// known to be off. If it has joined in that very ring, it is back only if corosync has it now.
	since := rr.engine.joinedRing[id]
	cameBack := since > r.OffRing
	if since == r.OffRing {
		cameBack = rr.engine.has(id)
	}
	if cameBack && ring >= since {
		// The node has joined the cluster again since it was fenced, but its fence daemon has not spoken. So "off" is
		// true only of the rings before that join, even if the node is gone again.
		n.Ring = since - 1
	}
	return n
}

// nodeState returns the state of a node, and the instance of its daemon if it is a member or a victim.
func (rr *reporter) nodeState(id cluster.NodeID) (api.FenceState, uint32) {
	m, v, r := rr.state.member(id), rr.state.victim(id), rr.findRecord(id)
	switch {
	case m != nil && m.Established:
		return api.NodeMember, m.Instance
	case m != nil:
		return api.NodeUnknown, m.Instance
	case v != nil:
		return api.NodeVictim, v.Instance
	case r != nil && r.Departure == departureOff:
		return api.NodeOff, 0
	case r != nil && r.Departure == departureLeft:
		return api.NodeLeft, 0
	}
	return api.NodeUnknown, 0
}

// Inputs says what the daemon has to poll for the core. The input to the configured race policy must be known before
// a race. Whether a fence_check runs matters while there are victims; the daemon also sends CheckRunning before each
// event that may make one.
func (rr *reporter) Inputs() Inputs {
	return Inputs{
		Weight: rr.cfg.Race == RaceServices, QuorumDisk: rr.cfg.Race == RaceQdisk, Check: len(rr.state.Victims) > 0,
	}
}

// Domain returns the nodes that are in the domain or have failed in it, sorted. They are saved for the next daemon of
// this node, in case no other one is left to tell it. Domain returns nil while this daemon does not know the domain. A
// daemon is refused if the others use a version that it does not know. It then returns only its own node, if that was
// a member.
func (rr *reporter) Domain() []cluster.NodeID {
	if rr.group.refused {
		return rr.joiner.previousDomain // stateMachine.Refused has removed all other nodes from it.
	}
	if !rr.ready() || rr.localMember() == nil {
		return nil
	}
	ids := memberIDs(rr.state.Members)
	for i := range rr.state.Victims {
		if v := &rr.state.Victims[i]; !rr.joiner.neverSeen(v) {
			ids = append(ids, v.Node)
		}
	}
	slices.Sort(ids)
	return ids
}

// Stale reports whether this daemon was cut off from the domain, and cannot be readmitted.
func (rr *reporter) Stale() bool { return rr.group.stale }

// Transfers counts how often the state was taken over from others: what Nodes
// said before is void then.
func (rr *reporter) Transfers() uint64 { return rr.group.transfers }

// Repairs returns how often the members' states were found to differ, and were made equal.
func (rr *reporter) Repairs() int { return rr.group.repairs }

// Revision grows whenever Nodes, Info or History may say something else.
func (rr *reporter) Revision() uint64 { return rr.revision }

// History returns the last HistorySize operations of the domain, oldest first.
// The slice is the caller's.
func (rr *reporter) History() []api.FenceOp {
	ops := slices.Clone(rr.state.History)
	for i := range ops {
		if ops[i].Name == "" { // The node was fenced by hand, and the state does not have its name.
			ops[i].Name = rr.nodeName(ops[i].Node)
		}
	}
	return ops
}

// knownNodes returns the IDs of all nodes of the configuration and of the state, sorted.
func (rr *reporter) knownNodes() []cluster.NodeID {
	ids := make([]cluster.NodeID, 0, len(rr.cfg.Nodes))
	add := func(id cluster.NodeID) {
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	for i := range rr.cfg.Nodes {
		add(rr.cfg.Nodes[i].ID)
	}
	for i := range rr.state.Members {
		add(rr.state.Members[i].Node)
	}
	for i := range rr.state.Victims {
		add(rr.state.Victims[i].Node)
	}
	for i := range rr.state.Records {
		add(rr.state.Records[i].Node)
	}
	slices.Sort(ids)
	return ids
}

func (rr *reporter) visibleStatus() visibleStatus {
	return visibleStatus{
		ready: rr.ready(), blocked: rr.change.blocked, watched: rr.isWatched(), voter: rr.HasVoter(),
		racing: rr.fencer.racing(), wait: rr.change.phase, master: rr.change.master,
		ring: rr.engine.processedRing, unfencing: rr.Unfencing(),
	}
}

// addEarlyStatus adds to the view of a node what is known before corosync notices a failure. A suspect counts only in
// the ring in which it became one.
func (rr *reporter) addEarlyStatus(n *api.FenceNode) {
	n.Watched = n.ID == rr.self.Node && rr.isWatched()
	n.Moving = rr.relocations.moving.has(n.ID)
	if s := rr.early.suspect(n.ID); s != nil && n.Ring == rr.early.ring {
		n.Silent = s.stalled
		if s.stalled || s.proven {
			n.HeardAt = s.heardAt.UnixMilli()
		}
		if s.proven {
			n.ProvenOffAt = s.offAt.UnixMilli()
		}
	}
}

// Unfencing returns why this node still waits to be unfenced (to have its fence devices let it in again) before it
// joins the fence domain. It returns "" if it does not wait for that.
func (rr *reporter) Unfencing() string {
	needsUnfencing := rr.cfg.Unfence && rr.joiner.unfence != unfenceDone
	if !rr.joiner.joinWanted || !needsUnfencing {
		return ""
	}
	if rr.joiner.unfence == unfenceRunning {
		return cmp.Or(rr.joiner.unfenceFault, "its agent has not finished yet")
	}
	return rr.joiner.unfenceFault
}

// MayProve reports whether this node may ask fence devices for a proof now: nobody is to be fenced, is reported as
// failed, or is moving.
func (rr *reporter) MayProve() bool {
	if !rr.cfg.Prove {
		return false
	}
	if rr.CheckProof() != nil || rr.localMember() == nil {
		return false
	}
	if len(rr.state.Victims) > 0 || len(rr.relocations.moving) > 0 {
		return false
	}
	return !slices.ContainsFunc(rr.early.suspects, func(s *suspect) bool { return s.voter != "" || s.stalled })
}

// NextProof returns the node that this one is to prove next, and when. The node is 0 if there is none.
func (rr *reporter) NextProof() (next cluster.NodeID, due time.Time) { return rr.prover.nextProof() }

// ProofIsBrief reports whether the proof that has just begun for a node only repeats one that has worked. Such a proof
// need not ask what seldom changes.
func (rr *reporter) ProofIsBrief(id cluster.NodeID) bool { return rr.prover.attempts[id].brief }

// ProofInFlight reports whether a Proof of this node is on its way to all nodes.
func (rr *reporter) ProofInFlight() bool { return rr.sent.proofs > 0 }

// ProofStatuses says for each node of the configuration how far its fencing is proven.
func (rr *reporter) ProofStatuses(now time.Time) (all []api.ProofStatus) {
	for _, n := range rr.cfg.Nodes {
		s := api.ProofStatus{Name: n.Name, HasMethods: n.HasMethods, Member: rr.state.member(n.ID) != nil,
			Postponed: n.Postponed, Hypervisor: string(n.Hypervisor), Hosts: n.Hosts}
		switch err := rr.CheckProof(); {
		case err != nil:
			s.WaitReason = err.Error()
		case !rr.cfg.Prove:
			s.WaitReason = `cluster.conf has fence_proof="0"`
		case len(rr.state.Victims) > 0:
			s.WaitReason = "a node must be fenced first"
		case len(rr.relocations.moving) > 0:
			s.WaitReason = rr.nodeName(rr.relocations.moving[0].node) + " is moving to another host"
		case rr.prover.proverOf(n.ID) == 0:
			s.WaitReason = "no other node is in the fence domain"
		}
		if p := rr.state.Proofs.find(n.ID); p != nil {
			s.Proof = new(*p)
			s.Proof.Time, s.Proof.Since = rr.clock.TimeOfDay(p.Time), rr.clock.TimeOfDay(p.Since)
			s.By = rr.nodeName(p.By)
			s.ConfigChanged = p.Sum != n.Fingerprint
			isRepeated := rr.prover.proverOf(n.ID) != 0 && !n.SendsInClear
			s.Proof.Routine = p.Routine && isRepeated
			age := rr.clock.At(now).Sub(p.Time)
			s.Expired, s.Unrenewed = age > s.Proof.MaxAge(), n.SendsInClear && age > api.RoutineProofMaxAge
			s.SelfChecked = rr.prover.isSelfProof(*p)
		}
		all = append(all, s)
	}
	return all
}

// isWatched reports whether the others would learn of this node's failure before the token timeout.
func (rr *reporter) isWatched() bool {
	if rr.configuredNode(rr.self.Node).UntrustedAgent != "" {
		return false
	}
	if rr.HasVoter() {
		return true
	}
	noticesSilence := rr.cfg.Events && rr.early.heartbeatsVisible
	return noticesSilence && rr.statusIsProven(rr.self.Node)
}

// HasVoter reports whether a voter has promised to report failures.
func (rr *reporter) HasVoter() bool { return !rr.early.watchedUntil.IsZero() }

// visibleStatus is what Info and Nodes show beside the replicated state. The Core compares it before and after each
// step, and raises the Revision if it differs.
type visibleStatus struct {
	ready, blocked bool
	watched, voter bool
	racing         bool
	wait           api.DomainPhase
	master         cluster.NodeID
	ring           uint64
	unfencing      string
}
