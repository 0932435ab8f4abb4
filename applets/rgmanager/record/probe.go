package record

import (
	"slices"

	"github.com/haobox/haobox/internal/cluster"
)

// In a probe, nodes check whether they run a service that the record does not place there. It has two uses. A virtual
// machine is probed for before its start, because it may have been migrated by hand. And any service is probed for
// after a freeze or maintenance mode, and its record is then corrected; that is a refresh. A preview is a refresh
// during maintenance mode whose answers correct nothing.
//
// A Record is the replicated state of one service, and its task is the one piece of work that the service needs next.
// The Event that many methods take describes the message that causes the change.

// ProbeResult is what a node has found of a service. It is ReportMsg.Code of the answer to a refresh.
type ProbeResult uint8

// These are the results. Those from SeenFault to SeenWhole say that something may be running, each more than the one
// before.
const (
	SeenUnknown     ProbeResult = iota // a check has found nothing out in time, or the node was not asked
	SeenNothing                        // no resource runs
	SeenFault                          // no resource is known to run, but a check has failed
	SeenPart                           // some resources run
	SeenPromoted                       // some resources run, and each <promote> is among them
	SeenWhole                          // all resources run
	SeenStopped                        // the node was told to stop what it had found, and has done so
	SeenUnstoppable                    // that stop has failed
)

// RefreshPhase says how far the refresh of a record has come.
type RefreshPhase uint8

// The phases.
const (
	NoRefresh        RefreshPhase = iota
	RefreshDue                    // it begins when the service has no task, and no owner that is lost
	RefreshProbing                // it waits for Record.PendingProbes to answer, or for related services
	RefreshClearing               // it waits for Record.PendingProbes to stop what they should not run
	RefreshUndecided              // the answers allow no safe decision, so the nodes are asked again later
)

// RefreshState is the part of a Record that its refresh uses.
type RefreshState struct {
	Phase RefreshPhase `cbor:"1,keyasint,omitempty"`
	// Doubt says why the last refresh has left the record as it was, or is "". No decision depends on it.
	Doubt string `cbor:"2,keyasint,omitempty"`
	// Preview says that the answers are only stored, and do not correct the record.
	Preview bool `cbor:"3,keyasint,omitempty"`
	// RetryAt is when RefreshUndecided ends, in Unix seconds.
	RetryAt int64 `cbor:"4,keyasint,omitempty"`
	// Seen has the answers, in the order of their arrival. After a preview they stay.
	Seen []NodeResult `cbor:"5,keyasint,omitempty"`
}

// NodeResult is the answer of one node.
type NodeResult struct {
	Node cluster.NodeID `cbor:"1,keyasint,omitempty"`
	What ProbeResult    `cbor:"2,keyasint,omitempty"`
}

// Asking reports whether the task of the record is the TaskProbe of a refresh.
func (x *RefreshState) Asking() bool { return x.Phase == RefreshProbing || x.Phase == RefreshClearing }

// On returns what a node has found.
func (x *RefreshState) On(id cluster.NodeID) ProbeResult {
	if i := slices.IndexFunc(x.Seen, func(y NodeResult) bool { return y.Node == id }); i >= 0 {
		return x.Seen[i].What
	}
	return SeenUnknown
}

// Unasked reports whether a node has given no answer.
func (x *RefreshState) Unasked(id cluster.NodeID) bool {
	return !slices.ContainsFunc(x.Seen, func(y NodeResult) bool { return y.Node == id })
}

// Where returns the nodes whose answers lie between the results least and most, inclusive. They are sorted by id.
func (x *RefreshState) Where(least, most ProbeResult) (ids []cluster.NodeID) {
	for _, y := range x.Seen {
		if least <= y.What && y.What <= most {
			ids = append(ids, y.Node)
		}
	}
	slices.Sort(ids)
	return ids
}

// BeginProbes asks some nodes whether they run the service. next is the node that starts it if none does, or 0.
func (r *Record) BeginProbes(ev Event, ids []cluster.NodeID, next cluster.NodeID) {
	defer r.publish(ev, r.Service, r.Host()) // The arguments are the old values, with which publish compares.
	r.PendingProbes, r.StartAfterProbes = slices.Sorted(slices.Values(ids)), next
	r.assign(ev, TaskProbe)
}

// DropProbes stops waiting for the nodes for which done is true.
func (r *Record) DropProbes(done func(cluster.NodeID) bool) {
	r.PendingProbes = slices.DeleteFunc(r.PendingProbes, done)
}

// MarkProbed notes that no probe has found the virtual machine, so that the next start needs none.
func (r *Record) MarkProbed() { r.Probed = true }

// ExpireProbes undoes MarkProbed, because the answers have been used or are too old.
func (r *Record) ExpireProbes() { r.Probed = false }

// RequestRefresh makes a refresh due, and discards earlier answers. With preview, the new answers are only kept, and
// do not correct the record.
func (r *Record) RequestRefresh(ev Event, preview bool) {
	if r.Refresh.Asking() {
		r.EndTask(ev)
	}
	r.Refresh = RefreshState{Phase: RefreshDue, Doubt: r.Refresh.Doubt, Preview: preview}
}

// ForgetDoubt drops the outcome of the last refresh, because somebody waits for new answers.
func (r *Record) ForgetDoubt() { r.Refresh.Doubt = "" }

// BeginRefresh asks some nodes what they run of the service.
func (r *Record) BeginRefresh(ev Event, ids []cluster.NodeID) {
	r.Refresh.Phase, r.Refresh.Seen = RefreshProbing, nil
	r.BeginProbes(ev, ids, 0)
}

// BeginClearing tells some nodes to stop what the refresh has found there.
func (r *Record) BeginClearing(ev Event, ids []cluster.NodeID) {
	r.Refresh.Phase = RefreshClearing
	r.BeginProbes(ev, ids, 0)
}

// NoteAnswer keeps the answer of a node to a refresh. A code that is no ProbeResult counts as SeenUnknown.
func (r *Record) NoteAnswer(id cluster.NodeID, code int32) {
	answer := NodeResult{Node: id}
	if code > 0 && code <= int32(SeenUnstoppable) {
		answer.What = ProbeResult(code)
	}
	others := slices.DeleteFunc(r.Refresh.Seen, func(y NodeResult) bool { return y.Node == id })
	r.Refresh.Seen = append(others, answer)
}

// EndPreview ends a preview, and keeps its answers.
func (r *Record) EndPreview(ev Event) {
	r.EndTask(ev)
	r.Refresh.Phase = NoRefresh
}

// LeaveUndecided ends a refresh whose answers allow no safe decision. With retry, the service stays unmanaged, and the
// nodes are asked again after RetryAfter.
func (r *Record) LeaveUndecided(ev Event, doubt string, retry bool) {
	x := &r.Refresh
	x.Phase, x.Doubt, x.RetryAt = NoRefresh, doubt, 0
	if retry {
		x.Phase, x.RetryAt = RefreshUndecided, ev.Now+int64(RetryAfter.Seconds())
	}
}

// EndRefresh ends a refresh that has been decided, or is no longer needed.
func (r *Record) EndRefresh() { r.Refresh = RefreshState{} }
