package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// After a power loss, the synchronous standby of a database may come back while the primary stays away. The standby
// must not be promoted if the primary had continued without it, because it would lack those commits. This file proves
// that the primary has not done so (rule 5 of pair.go):
//
//  1. The primary names some other nodes as witnesses. It promises not to commit without its standby until the
//     standby, or Need of the witnesses, have saved the withdrawal of this promise.
//  2. Each node saves each revision of the pair (the record of primary and standby), and confirms that with a receipt.
//  3. After the power loss, the nodes that are back send their receipts again. If the standby and all but fewer than
//     Need witnesses still have the promise, too few nodes can have saved a withdrawal. The promise then still holds.
//
// The fallback is a witness that confirms commits in the standby's place until the withdrawal is saved. The result of
// the proof is called the successor here. It has nothing to do with Record.Successor.
//
// A standby's "right" is the right to be promoted without an administrator (record.Synced). It ends when the standby
// restarts. A "role" is the service that promotes the database, and r is always its record. Each new pair has a higher
// Counter; the revisions of one pair share it. A position says how much data an instance of the database has.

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

// Amend returns the next revision of a pair. It keeps the counter, so the standby may still be promoted. If the
// standby is promoted at the same time, its new pair has a higher counter, and wins.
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

// Roles returns the services that promote a synchronous resource, one for each such resource. Promoters returns
// several records only for the instances of one clone, so the first can stand for all.
func (ps *Pairs) Roles() (all []*Record) {
	for _, clone := range ps.relations.promoted {
		if roles := ps.Promoters(clone); roles != nil && ps.PolicyOf(roles[0]).Synchronous() == clone {
			all = append(all, roles[0])
		}
	}
	return all
}

// FirstHand reports whether the pair comes from a primary that is present, and not only from the disk of some node.
// The running cluster must have seen that primary get the role (Confirmed). No other node may have got the role since
// (LentTo), because that node could have saved a newer pair.
func (ps *Pairs) FirstHand(r *Record) bool {
	n := ps.NodeNamed(ps.PairOf(r).Primary)
	return n.Alive() && r.Confirmed == n.ID && r.LentTo == 0
}

// StandbyRetained reports whether the primary is known not to have continued without its standby. Either the standby
// may still be promoted, or it has lost that right only by its own restart while the primary is stopped.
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

// silentWitnesses returns the witnesses that are not known to have saved the present revision of the pair.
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

// PlanWitnesses returns what the primary, which is the owner of r, should promise. Need is never more than the number
// of witnesses that the primary needs for quorum without its standby. So a primary that has quorum can always get its
// withdrawal saved. There are no witnesses in a cluster of two, or if a quorum device lets the primary work alone.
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
	// Count the witnesses that are left if the cluster loses the standby, and then as many others as quorum allows.
	// Those with the fewest votes go first, because that loses the most of them.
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
	// Need may be lower still, as long as the proof can succeed after a power loss. A majority of all N nodes that has
	// the standby also has N/2 witnesses, rounded down. So at most len(names)-N/2 witnesses are silent, and the proof
	// requires Need to be greater than that.
	need = max(1, min(need, len(names)+1-len(pl.Policy.Nodes)/2))
	w := Witnesses{Standby: pair.SyncStandby, Nodes: strings.Join(names, " "), Need: need}
	// The proof needs the data of the fallback. With a higher Need, a majority could lack that node.
	if need == 1 {
		w.Fallback = pl.planFallback(r, names)
	}
	return w
}

// planFallback returns the witness that would be the next synchronous standby, or "". The present fallback is kept for
// as long as its instance runs, even if it no longer follows. Nodes do not lose power in the same instant, and a
// change of the fallback begins with a withdrawal. So a change during a power loss would void the promise just when it
// is needed.
func (pl *Placer) planFallback(r *Record, witnesses []string) string {
	present := []resource.Follower{{Node: pl.pairs.PairOf(r).Witnesses.Fallback}}
	if name, found := pl.bestWitness(r, present, witnesses); found {
		return name
	}
	name, _ := pl.bestWitness(r, r.Followers, witnesses)
	return name
}

// bestWitness chooses among the followers that are witnesses, and returns the one that would be the best synchronous
// standby. A follower is a standby that streams from the primary.
func (pl *Placer) bestWitness(r *Record, followers []resource.Follower, witnesses []string) (name string, found bool) {
	followers = slices.DeleteFunc(slices.Clone(followers),
		func(f resource.Follower) bool { return !slices.Contains(witnesses, f.Node) })
	switch all := pl.pairs.syncCandidates(r, followers); len(all) {
	case 0:
		return "", false
	case 1:
		return pl.NodeName(all[0]), true
	}
	return pl.NodeName(pl.PlanSyncStandby(r, followers)), true
}

// Successor returns the node that is proven to have every commit of an absent primary whose standby has lost its
// right. If there is none, it returns "" and what is missing. Like any service, the role also waits for the fencing.
func (ps *Pairs) Successor(r *Record) (string, api.Wait) {
	pair := ps.PairOf(r)
	w, primary := pair.Witnesses, ps.NodeNamed(pair.Primary)
	wait := ps.waitForInstance(r, pair.Primary, "which was promoted last and may be the only one with the newest data")
	switch {
	case primary != nil && primary.Member: // The primary is present, and has the newest data itself.
		return "", wait
	case pair.SyncStandby == "", ps.SyncState(r) != record.Unsynced:
		return "", wait // There is no standby, or it still has its right, or the primary has revoked that.
	case ps.receiptOf(r, pair.SyncStandby).Retained:
		// The standby's rgmanager has been running all the time, and has not resigned. So no witness is needed.
		return ps.furthest(r, "")
	case w.None() || w.Withdrawn: // Without a promise, the primary may have committed alone.
		return "", wait
	case !ps.hasSaved(r, w.Standby): // The standby may have saved a withdrawal, and lost it since.
		wait.Text += "; " + w.Standby + " has not confirmed that it was the synchronous standby"
		return "", wait
	}
	// The silent witnesses may have saved a withdrawal, so they must be too few to have freed the primary.
	if silent := ps.silentWitnesses(r); len(silent) >= w.Need {
		wait.Text += "; there is no confirmation from " + strings.Join(silent, ", ") + " that " + w.Standby +
			" was synchronous to the end"
		return "", wait
	}
	return ps.furthest(r, w.Fallback)
}

// furthest returns whichever of the standby and the fallback has more data. fallback may be "". The caller has proven
// that each commit has reached one of the two. furthest checks that both still have their data, and that no instance
// was promoted since. Otherwise it returns "" and what is missing.
func (ps *Pairs) furthest(r *Record, fallback string) (string, api.Wait) {
	pair := ps.PairOf(r)
	best, last := pair.SyncStandby, ps.Settings.LastKnown(pair.Service)
	// own is the position of the standby, and other that of the fallback. Without a fallback, both are the standby's.
	own, other := ps.positionOn(r, best), ps.positionOn(r, cmp.Or(fallback, best))
	promotedSince := func(p resource.Position) bool { return p.Timeline() != last.Timeline() }
	switch unread := ps.Unread(r); {
	case unread != "":
		return "", waitForPosition(unread)
	case own == nil:
		return "", ps.waitForInstance(r, best, "which was the synchronous standby")
	case other == nil:
		return "", ps.waitForInstance(r, fallback, "which may have confirmed the last commits")
	case !ps.containsLastKnown(r, own) || other.System != own.System: // The data of one of them were replaced.
		return "", ps.disagreement(r)
	case promotedSince(*own) || slices.ContainsFunc(ps.positionsAhead(r, *own), promotedSince):
		return "", ps.disagreement(r) // Each promotion begins a new timeline, which the record does not know.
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
		return false // Positions are unknown while a primary is running, so nothing can be proven.
	}
	node, _ := ps.Successor(r)
	return node == ps.NodeName(id)
}

// takeReceipt records a receipt from the message that is being applied. It counts only if its sender is a working
// member, and speaks for itself.
func (ps *Pairs) takeReceipt(r *Record, x record.Receipt) {
	if ps.sender().Alive() && x.Node == ps.from.Node {
		ps.withEvidence(r, func() { r.NoteReceipt(x) })
	}
}
