package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/record"
)

// A synchronous standby that has restarted has lost its right, because the primary may have gone on without it. This
// file proves, while that primary is absent, that it has not (rule 5 of pair.go).

// Witnesses is a promise of a primary: each commit is on the disk of Standby or of Fallback, until the withdrawal of
// this promise is on the disk of Standby, or on those of Need of the Nodes. The zero value promises nothing.
type Witnesses struct {
	// Standby is the synchronous standby. The pair may name none after the withdrawal.
	Standby string `json:"standby" cbor:"1,keyasint,omitempty"`
	// Nodes has the names of the witnesses, separated by blanks. Neither the primary nor Standby is among them.
	Nodes string `json:"nodes" cbor:"2,keyasint,omitempty"`
	// Need is at least 1, and at most the number of the Nodes.
	Need int `json:"need" cbor:"3,keyasint,omitempty"`
	// Fallback is the witness that confirms commits while a withdrawal cannot be delivered, or "".
	Fallback string `json:"fallback,omitempty" cbor:"4,keyasint,omitempty"`
	// Withdrawn says that the primary has taken the promise back, and keeps it only until that is saved.
	Withdrawn bool `json:"withdrawn,omitempty" cbor:"5,keyasint,omitempty"`
}

// None reports whether nothing is promised.
func (w Witnesses) None() bool { return w.Need <= 0 }

// Amend returns the next revision of a pair. It keeps the counter, so the standby keeps its right, and any pair that
// the standby makes at the same time wins.
func (p Pair) Amend(now int64, w Witnesses) Pair {
	p.Revision, p.Witnesses = max(now, p.Revision+1), w
	return p
}

// Withdraw returns the revision of a pair that takes back the promise to its witnesses.
func (p Pair) Withdraw(now int64) Pair {
	p.Witnesses.Withdrawn = true
	return p.Amend(now, p.Witnesses)
}

// WithoutStandby returns the pair with which the primary gives up its standby.
func (p Pair) WithoutStandby(now int64) Pair {
	if p.Witnesses.None() {
		return p.Next(now, p.Primary, "")
	}
	p.SyncStandby = ""
	return p.Withdraw(now)
}

// Claimant returns the standby that other nodes may regard as synchronous, or "".
func (p Pair) Claimant() string { return cmp.Or(p.SyncStandby, p.Witnesses.Standby) }

// Roles returns the services that promote a synchronous resource.
func (ps *Pairs) Roles() (all []*Record) {
	for _, clone := range ps.relations.promoted {
		if roles := ps.Promoters(clone); roles != nil && ps.PolicyOf(roles[0]).Synchronous() == clone {
			all = append(all, roles[0])
		}
	}
	return all
}

// FirstHand reports whether the pair comes from a primary that is present, and not only from the disk of some node.
func (ps *Pairs) FirstHand(r *Record) bool {
	n := ps.NodeNamed(ps.PairOf(r).Primary)
	return n.Alive() && r.Confirmed == n.ID && r.LentTo == 0
}

// StandbyRetained reports whether the primary is known not to have given up its standby. Either that standby has its
// right, or it has lost it only by a restart, and the primary is stopped.
func (ps *Pairs) StandbyRetained(r *Record) bool {
	if ps.SyncState(r) == record.Synced {
		return true
	}
	restarted := r.Sync == record.Unsynced && r.SyncCounter == ps.PairOf(r).Counter
	primaryStopped := r.Owner == 0 && ps.FirstHand(r)
	return restarted && primaryStopped
}

// receiptOf returns the receipt of a working member for any revision of the pair, or the zero value.
func (ps *Pairs) receiptOf(r *Record, node string) record.Receipt {
	n := ps.NodeNamed(node)
	if !n.Alive() || r.ReceiptOf(n.ID).Counter != ps.PairOf(r).Counter {
		return record.Receipt{}
	}
	return r.ReceiptOf(n.ID)
}

// hasSaved reports whether a working member has a receipt for the present revision of the pair.
func (ps *Pairs) hasSaved(r *Record, node string) bool {
	x := ps.receiptOf(r, node)
	return x.Node != 0 && x.Revision == ps.PairOf(r).Revision
}

// silentWitnesses returns the witnesses without such a receipt.
func (ps *Pairs) silentWitnesses(r *Record) []string {
	return slices.DeleteFunc(strings.Fields(ps.PairOf(r).Witnesses.Nodes),
		func(node string) bool { return ps.hasSaved(r, node) })
}

// WithdrawalSaved reports whether the primary is free of a promise that it has withdrawn.
func (ps *Pairs) WithdrawalSaved(r *Record) bool {
	w := ps.PairOf(r).Witnesses
	standby := ps.NodeNamed(w.Standby)
	switch {
	case !w.Withdrawn:
		return false
	case standby == nil || ps.isRemoved(standby): // Nobody is left who could use the promise.
		return true
	case ps.hasSaved(r, w.Standby):
		return true
	}
	return len(strings.Fields(w.Nodes))-len(ps.silentWitnesses(r)) >= w.Need
}

// Votes describes the quorum of the cluster.
type Votes struct {
	// Of returns the votes of a node.
	Of func(cluster.NodeID) int
	// Spare is how many votes the cluster can lose and still have quorum, with its quorum device.
	Spare int
}

// PlanWitnesses returns what the owner of a service should promise. It needs no more witnesses than it needs for
// quorum without its standby. So it has none in a cluster of two, or if a quorum device lets it work alone.
func (pl *Placer) PlanWitnesses(r *Record, votes Votes) Witnesses {
	pair := pl.pairs.PairOf(r)
	standby := pl.pairs.receiptOf(r, pair.SyncStandby).Node
	if standby == 0 {
		return Witnesses{}
	}
	var names []string
	var weights []int
	for _, n := range pl.Nodes {
		inPair := n.ID == r.Owner || n.ID == standby
		if inPair || n.Leaving {
			continue
		}
		if pl.pairs.receiptOf(r, n.Name).Node != 0 {
			names, weights = append(names, n.Name), append(weights, votes.Of(n.ID))
		}
	}
	need, spare := len(names), votes.Spare-votes.Of(standby)
	for _, weight := range slices.Sorted(slices.Values(weights)) {
		spare -= weight
		if spare >= 0 {
			need--
		}
	}
	if need == 0 {
		return Witnesses{}
	}
	// A majority with the standby has half of the nodes as witnesses, and it is enough that one of those knows.
	need = max(1, min(need, len(names)+1-len(pl.Policy.Nodes)/2))
	w := Witnesses{Standby: pair.SyncStandby, Nodes: strings.Join(names, " "), Need: need}
	if need == 1 { // Otherwise there are majorities without the fallback.
		w.Fallback = pl.planFallback(r, names)
	}
	return w
}

// planFallback returns the witness that would be the next synchronous standby, or "". The present one stays for as
// long as its instance runs: nodes do not lose their power in the same instant, and a change begins with a withdrawal.
func (pl *Placer) planFallback(r *Record, witnesses []string) string {
	for _, some := range [][]resource.Follower{{{Node: pl.pairs.PairOf(r).Witnesses.Fallback}}, r.Followers} {
		some = slices.DeleteFunc(slices.Clone(some),
			func(f resource.Follower) bool { return !slices.Contains(witnesses, f.Node) })
		switch all := pl.pairs.syncCandidates(r, some); {
		case len(all) == 1:
			return pl.NodeName(all[0])
		case len(all) > 1:
			return pl.NodeName(pl.PlanSyncStandby(r, some))
		}
	}
	return ""
}

// Successor returns the node that is proven to have every commit of an absent primary whose standby has lost its
// right. If there is none, it returns "" and what is missing. Like any service, the role also waits for the fencing.
func (ps *Pairs) Successor(r *Record) (string, api.Wait) {
	pair := ps.PairOf(r)
	w, primary := pair.Witnesses, ps.NodeNamed(pair.Primary)
	wait := ps.waitForInstance(r, pair.Primary, "which was promoted last and may be the only one with the newest data")
	switch {
	case primary != nil && primary.Member, pair.SyncStandby == "", ps.SyncState(r) != record.Unsynced:
		return "", wait
	case ps.receiptOf(r, pair.SyncStandby).Retained:
		return ps.furthest(r, "")
	case w.None() || w.Withdrawn:
		return "", wait
	case !ps.hasSaved(r, w.Standby):
		wait.Text += "; " + w.Standby + " has not confirmed that it was the synchronous standby"
		return "", wait
	}
	if silent := ps.silentWitnesses(r); len(silent) >= w.Need {
		wait.Text += "; there is no confirmation from " + strings.Join(silent, ", ") + " that " + w.Standby +
			" was synchronous to the end"
		return "", wait
	}
	return ps.furthest(r, w.Fallback)
}

// furthest is Successor once it is proven that each commit has reached the standby or the fallback, which may be "".
// It checks that they still have these data.
func (ps *Pairs) furthest(r *Record, fallback string) (string, api.Wait) {
	pair := ps.PairOf(r)
	best, last := pair.SyncStandby, ps.Settings.LastKnown(pair.Service)
	own, other := ps.positionOn(r, best), ps.positionOn(r, cmp.Or(fallback, best))
	promotedSince := func(p resource.Position) bool { return p.Timeline() != last.Timeline() }
	switch unread := ps.Unread(r); {
	case unread != "":
		return "", waitForPosition(unread)
	case own == nil:
		return "", ps.waitForInstance(r, best, "which was the synchronous standby")
	case other == nil:
		return "", ps.waitForInstance(r, fallback, "which may have confirmed the last commits")
	case !ps.containsLastKnown(r, own) || other.System != own.System,
		promotedSince(*own) || slices.ContainsFunc(ps.positionsAhead(r, *own), promotedSince):
		return "", ps.disagreement(r)
	case other.Contains(*own) && !own.Contains(*other):
		best = fallback
	}
	if ps.isRemote(r, best) {
		return "", ps.waitForInstance(r, pair.Primary, "because the instance on "+best+" is remote")
	}
	return best, api.Wait{}
}

// IsSuccessor reports whether a node is the result of Successor.
func (ps *Pairs) IsSuccessor(r *Record, id cluster.NodeID) bool {
	if r.State == api.ServiceStarted {
		return false // no instance has a position
	}
	node, _ := ps.Successor(r)
	return node == ps.NodeName(id)
}

// takeReceipt takes the receipt of the sender.
func (ps *Pairs) takeReceipt(r *Record, x record.Receipt) {
	if ps.sender().Alive() && x.Node == ps.from.Node {
		ps.withEvidence(r, func() { r.NoteReceipt(x) })
	}
}
