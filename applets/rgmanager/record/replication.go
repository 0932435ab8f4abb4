package record

import (
	"slices"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
)

// This file keeps what is known about a replicated database. Two kinds of record take part: each node has one for its
// instance, and the service that promotes an instance (the role) has a ReplicationState.
//
// The pair (state.Pair) names the primary and its synchronous standby, and a counter orders the pairs. A standby
// "has the right" if it may be promoted without an administrator. To resign is to give up that right, after which the
// primary may commit without the standby. A follower is any standby that streams from the primary. The owner is the
// node that runs the role. A stall is a time in which writes to an instance's disk do not complete.

// SyncState says what the standby of a pair may do.
type SyncState uint8

// These are the states of a standby. It goes through them in the order Synced, Unsynced, Revoked, Resigned, and may
// skip some. That is not the order of their values.
const (
	// Unsynced has no right, but may not know that yet.
	Unsynced SyncState = iota
	// Synced has every acknowledged commit, and may be promoted.
	Synced
	// Resigned has said that it knows that it has no right.
	Resigned
	// Revoked has no right, and was asked to resign.
	Revoked
)

// ReplicationState is what the record of a service that promotes a synchronous resource knows besides the Pair.
type ReplicationState struct {
	// Sync is the state of the standby in the pair whose counter is SyncCounter. That of any other pair is Unsynced.
	Sync        SyncState `cbor:"1,keyasint,omitempty"`
	SyncCounter int64     `cbor:"2,keyasint,omitempty"`
	// Confirmed is the primary of the pair, if the running cluster has itself seen that node get the service. If the
	// pair is only known from a disk, Confirmed is 0 or an earlier primary. Continuous is the same node for as long as
	// its instance keeps running, so that its data cannot have been replaced, and 0 afterwards.
	Confirmed  cluster.NodeID `cbor:"3,keyasint,omitempty"`
	Continuous cluster.NodeID `cbor:"4,keyasint,omitempty"`
	// LentTo is a node other than the primary that has been given the service since. It may have saved a newer pair
	// that no other node knows. LentTo returns to 0 when that node reports its stop, because it sends its pair first.
	LentTo cluster.NodeID `cbor:"5,keyasint,omitempty"`
	// Followers are the standbys that the owner has last reported. A start clears them.
	Followers []resource.Follower `cbor:"6,keyasint,omitempty"`
	// Lagging are the nodes whose instances have been cut off or far behind for a while, as the last owner has seen
	// it.
	Lagging []string `cbor:"7,keyasint,omitempty"`
	// Stalls counts how often the disk of any instance has begun to stall.
	Stalls uint64 `cbor:"8,keyasint,omitempty"`
	// Receipts has the last receipt of each node that has sent one since it joined.
	Receipts []Receipt `cbor:"9,keyasint,omitempty"`
}

// Receipt says that a node has saved a revision of a pair while its primary was present, and still has that record.
type Receipt struct {
	Node     cluster.NodeID `cbor:"1,keyasint,omitempty"`
	Counter  int64          `cbor:"2,keyasint,omitempty"`
	Revision int64          `cbor:"3,keyasint,omitempty"`
	// Retained says that the node is the standby of that pair, and that the primary cannot have given it up.
	Retained bool `cbor:"4,keyasint,omitempty"`
}

// ReceiptOf returns the receipt of a node, or the zero value.
func (r *Record) ReceiptOf(id cluster.NodeID) Receipt {
	if i := slices.IndexFunc(r.Receipts, func(x Receipt) bool { return x.Node == id }); i >= 0 {
		return r.Receipts[i]
	}
	return Receipt{}
}

// NoteReceipt replaces the receipt of a node. One without a counter only removes it.
func (r *Record) NoteReceipt(x Receipt) {
	var all []Receipt
	for _, old := range r.Receipts {
		if old.Node != x.Node {
			all = append(all, old)
		}
	}
	if x.Counter != 0 {
		all = append(all, x)
	}
	r.Receipts = all
}

// PositionReport is what the node of an instance has read from its data while there is no primary.
type PositionReport struct {
	// Read says that the node has answered. Position is nil if it has not, or could not read the data in time.
	Read     bool               `cbor:"1,keyasint,omitempty"`
	Position *resource.Position `cbor:"2,keyasint,omitempty"`
}

// Unreadable reports whether the node has answered that it cannot read its data.
func (h PositionReport) Unreadable() bool { return h.Read && h.Position == nil }

// Equal reports whether two answers are the same.
func (h PositionReport) Equal(other PositionReport) bool {
	if h.Position == nil || other.Position == nil {
		return h == other
	}
	return h.Position.Equal(*other.Position)
}

// LastCheck is the result of the last check of a started instance.
type LastCheck struct {
	Health resource.Health `cbor:"1,keyasint,omitempty"`
	// WrittenIn is the number (see Stalls) of the last stall of the primary's disk during which this instance has
	// written to its own disk, or 0.
	WrittenIn uint64 `cbor:"2,keyasint,omitempty"`
}

// ConfirmPrimary notes that the owner is the primary of the newest pair.
func (r *Record) ConfirmPrimary() { r.Confirmed, r.Continuous, r.LentTo = r.Owner, r.Owner, 0 }

// Lend notes that the service was given to a node that is not the primary of the pair. LentTo has room for one such
// node. If it is set already, the primary no longer counts as confirmed.
func (r *Record) Lend() {
	if r.LentTo != 0 {
		r.Confirmed = 0
	} else {
		r.LentTo = r.Owner
	}
}

// DoubtPrimary withdraws the confirmation of the primary if a node that joins may have made a newer pair.
func (r *Record) DoubtPrimary(joiner cluster.NodeID) {
	if r.Confirmed == joiner || r.LentTo == joiner {
		r.Confirmed = 0
	}
}

// DoubtInstance notes that the instance on a node may have other data from now on. If it is the sync standby, its
// right ends.
func (r *Record) DoubtInstance(on cluster.NodeID, syncStandby bool) {
	if syncStandby && r.Sync == Synced {
		r.Sync = Unsynced
	}
	if r.Continuous == on {
		r.Continuous = 0
	}
}

// NoteSync notes what the standby may do in the pair with a given counter.
func (r *Record) NoteSync(to SyncState, counter int64) { r.Sync, r.SyncCounter = to, counter }

// NoteFollowers keeps what the primary has seen of its standbys.
func (r *Record) NoteFollowers(all []resource.Follower, lagging []string) {
	r.Followers, r.Lagging = all, lagging
}

// NotePosition keeps what the node of an instance has read from its data. With the zero value, that node reads the
// position again.
func (r *Record) NotePosition(p PositionReport) { r.Data = p }

// NoteHealth keeps the result of an instance's check. stall is the number of the primary's stall during which the
// check has run, or 0. If the instance's own disk has just stalled, NoteHealth counts that in role, which is the
// record of the service that promotes the instance.
func (r *Record) NoteHealth(role *Record, h resource.Health, stall uint64) {
	if r.Health.Stalled == "" && h.Stalled != "" {
		role.Stalls++
	}
	r.LastCheck = LastCheck{Health: h, WrittenIn: max(r.WrittenIn, stall)}
}

// ForgetData drops the position and the health of an instance.
func (r *Record) ForgetData() { r.Data, r.LastCheck = PositionReport{}, LastCheck{} }
