package executor

import (
	"cmp"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// This file lets a synchronous standby take over after it has restarted while its primary is absent, as after a power
// loss. The standby alone cannot tell whether the primary went on committing without it. Other nodes can:
//
//  1. The primary names some nodes as witnesses in the pair, which is the saved record of the primary and its standby.
//     It thereby promises that each commit is on the disk of the standby, or of one witness called the fallback.
//  2. Every node saves the pair, even one without an instance, and confirms that with a receipt.
//  3. To go on alone, the primary first withdraws its promise. It is free when the standby, or enough witnesses, have
//     sent receipts for the withdrawal. Until then, commits wait for the standby or for the fallback.
//
// So as long as too few nodes can have saved a withdrawal, the promise still holds. Pair.Claimant is the standby that
// other nodes may regard as synchronous. It differs from Pair.SyncStandby only during step 3. The rules that are cited
// by number are at the top of pair.go.
//
// Throughout the file, l is the instance of the database on this node, and r is the record of the service that
// promotes it. Pair.Counter grows with each new pair, and Pair.Revision with each change of its witnesses.

// fallbackAfter is how long a primary waits for the receipts of a withdrawal before it turns to the fallback. Ours:
// many times what a message and a save take.
const fallbackAfter = 500 * time.Millisecond

// tenure is what this process remembers of its time as the synchronous standby. A primary gives up a standby only when
// the standby has resigned, or when the standby's rgmanager has ended. So a process that has had the right, and has
// not resigned, knows that the primary has kept it. A later process cannot know that, which is why tenure is never
// saved.
type tenure struct {
	// retained is the counter of the last pair in which the primary was known to have kept this node as its standby.
	// resigned is that of the last pair from which this node has resigned.
	retained, resigned int64
}

// sendReceipt saves this node's receipt for the present pair if one is due, and sends the receipt once it is on the
// disk. r is the service that promotes the database.
func (rp *replicator) sendReceipt(r *state.Record) {
	pair := rp.st.Pairs.PairOf(r)
	if !rp.Ready() || rp.shutdown.left {
		return
	}
	if pair.Claimant() == "" {
		return // Without a standby, the primary has promised nothing.
	}
	// The receipt is saved as a setting, whose MadeAt is the counter of the pair. What is sent is the one that has
	// reached the disk, and only if it is for this pair and the replicated state lacks it.
	mark, due := rp.disk.receipt(r)
	if due && rp.disk.settings.Get(mark.What, mark.Name) != mark {
		rp.disk.save()
	}
	saved := rp.disk.onDisk.Get(mark.What, mark.Name)
	retained := false
	if l := rp.services.instanceOf(pair.Service); l != nil && pair.SyncStandby == rp.st.NodeName(rp.self.Node) {
		if rp.st.Pairs.StandbyRetained(r) {
			l.tenure.retained = pair.Counter
		}
		retained = l.tenure.retained == pair.Counter && l.tenure.resigned < pair.Counter
	}
	x := record.Receipt{Node: rp.self.Node, Counter: saved.MadeAt, Revision: saved.Revision, Retained: retained}
	if x.Counter == pair.Counter && x != r.ReceiptOf(x.Node) {
		rp.broadcast(state.PairMsg{Op: state.PairReceipt, Pair: state.Pair{Service: pair.Service}, Receipt: x})
	}
}

// updateWitnesses takes the next step toward the witnesses that a primary should have. It names new ones only when it
// is free of its last promise, and otherwise withdraws that promise first. The replicated state must already have the
// primary's newest pair.
func (rp *replicator) updateWitnesses(l *localService, r *state.Record) {
	pair, now := rp.disk.pair(l.clone), rp.clusterNow()
	free := pair.Witnesses.None() || rp.st.Pairs.WithdrawalSaved(r)
	// The primary has given up its standby, and the withdrawal is complete. The next pair has no claimant either. The
	// function ends at the next check then, because a pair without a standby is never Synced.
	if free && pair.SyncStandby != pair.Claimant() {
		rp.disk.savePair(rp.disk.nextPair(l, ""))
	}
	if rp.st.Pairs.SyncState(r) != record.Synced || r.State != api.ServiceStarted {
		return
	}
	switch want := rp.st.Placer.PlanWitnesses(r, votesOf(rp.conf.current.Config)); {
	case want == pair.Witnesses:
		return
	case free:
		rp.disk.savePair(pair.Amend(now, want))
	case !pair.Witnesses.Withdrawn:
		rp.disk.savePair(pair.Withdraw(now))
	}
}

// votesOf returns the votes of each node, and how many votes the cluster can lose without losing quorum.
func votesOf(c *config.Config) state.Votes {
	total := c.NodeVotes() + c.DeviceVotes()
	return state.Votes{Spare: total - c.Quorum(total), Of: func(id cluster.NodeID) int {
		if n := c.NodeByID(int(id)); n != nil {
			return n.Votes
		}
		return 0
	}}
}

// noteWithdrawal sets primary.withdrawnAt when the primary has given up its standby, and clears it when the withdrawal
// is complete.
func (rp *replicator) noteWithdrawal(l *localService) {
	l.withdrawnAt = cmp.Or(l.withdrawnAt, rp.now)
	if pair := rp.disk.pair(l.clone); pair.SyncStandby == pair.Claimant() {
		l.withdrawnAt = time.Time{}
	}
}

// fallbackDue reports whether commits should begin to wait for the fallback. If the standby is proven off, that is
// due at once: corosync delivers no receipt until it has given that node up.
func (rp *replicator) fallbackDue(l *localService) bool {
	w := rp.disk.pair(l.clone).Witnesses
	switch {
	case l.withdrawnAt.IsZero() || w.Fallback == "":
		return false
	case l.waitKnown && l.waitsFor == w.Fallback: // They wait for it already.
		return false
	case rp.now.Before(l.releaseAt): // The last attempt has just failed.
		return false
	}
	if standby := rp.st.NodeNamed(w.Standby); standby != nil && rp.provenOff(standby.ID) {
		return true
	}
	return rp.reached(l.withdrawnAt.Add(fallbackAfter))
}

// useFallback makes commits wait for the fallback. The pair does not change, so the fallback does not become the
// synchronous standby.
func (rp *replicator) useFallback(l *localService, service string) {
	w := rp.disk.pair(l.clone).Witnesses
	rp.sequences.add(rp.sequences.routine(l), func(seq *sequence) {
		l.waitKnown = false
		end := seq.call(l.synchronous(), resource.ActionSync,
			func(x *resource.Instance) { x.SyncStandby = w.Fallback })
		if seq.canceled || end.Exit != 0 {
			l.releaseAt = rp.now.Add(observeEvery)
			return
		}
		l.waitsFor, l.waitKnown = w.Fallback, true
		rp.log(platform.LevelNotice, service, "%s confirms the commits of %s in place of %s",
			w.Fallback, service, w.Standby)
	})
}

// unsavedWithdrawal is the problem of a primary whose witnesses do not answer.
func unsavedWithdrawal(w state.Witnesses) resource.Problem {
	return resource.Problem{Kind: "witness-missing",
		Text: "cannot replace its synchronous standby " + w.Standby + " until other nodes have recorded the change, " +
			"so commits may wait",
		Remedy: "check that rgmanager is running and can write " + api.SettingsFile + " on " + w.Standby + ", or " +
			"on " + strings.ReplaceAll(w.Nodes, " ", ", ")}
}

// yieldToFallback makes the fallback the primary of the pair once it has been given the service. The standby does
// that, because a primary that returns asks only the standby whether there is a newer pair (rule 4).
func (rp *replicator) yieldToFallback(l *localService, r *state.Record) {
	if r.State != api.ServiceStarting || r.Owner == rp.self.Node {
		return
	}
	if !rp.MayAct() || rp.disk.pairUnsent(r) {
		return
	}
	pair, owner := rp.disk.pair(l.clone), rp.st.NodeName(r.Owner)
	if pair.SyncStandby == rp.st.NodeName(rp.self.Node) && rp.st.Pairs.IsSuccessor(r, r.Owner) {
		rp.log(platform.LevelNotice, r.Name, "%s takes over %s, because it has more data than the synchronous standby",
			owner, r.Name)
		rp.disk.savePair(pair.Next(rp.clusterNow(), owner, "").Abandon(rp.st.Settings.LastKnown(l.clone)))
	}
}

// awaitYield holds up the promotion of a fallback until the standby has made it the primary of the pair
// (yieldToFallback). It fails after saveLimit. On any other node it succeeds at once.
func (rm *roleManager) awaitYield(seq *sequence) AgentEnded {
	l, self := seq.instance, rm.st.NodeName(rm.self.Node)
	old := rm.disk.pair(l.clone)
	if old.Witnesses.Fallback != self {
		return AgentEnded{}
	}
	yielded := func() bool { return rm.disk.pair(l.clone).Primary == self }
	if rm.awaitDisk(seq, yielded).Exit != 0 {
		return failure("%s did not record in %s within %v that this node is the primary; "+
			"free up space on that disk, or repair it", old.Claimant(), api.SettingsFile,
			phrase.Duration(rm.saveLimit()))
	}
	l.claimPair(old)
	return AgentEnded{}
}
