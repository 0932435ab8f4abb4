// This file has the part of a service's record that plans its next steps. The methods only note intentions, and
// package state acts on them.

package record

import (
	"slices"

	"github.com/haobox/haobox/internal/cluster"
)

// AfterStop says what happens to a service when its stop has succeeded.
type AfterStop uint8

// What may follow a stop.
const (
	AfterStopStay     AfterStop = iota // it stays stopped
	AfterStopDisable                   // it is disabled
	AfterStopEvaluate                  // it starts on the best node, if there is one
	AfterStopRecover                   // its recovery policy decides
	AfterStopRelocate                  // it starts on the next node that has not been tried
	AfterStopRestart                   // it starts on the same node
	AfterStopRemove                    // its record is dropped, because it has left the configuration
)

// Attempt is the search for a node that can start a service. It lasts from the first stop or start until a start
// succeeds or no node is left, and is zero otherwise.
type Attempt struct {
	// AfterStop says what follows the present stop, and decides nothing unless Task is TaskStop. Every stop sets it.
	AfterStop AfterStop `cbor:"1,keyasint,omitempty"`
	// RetriesFailedStop says that the present stop repeats one that failed, because a person disables the service.
	// The service is disabled even if it fails again.
	RetriesFailedStop bool `cbor:"2,keyasint,omitempty"`
	// OwnRecovery replaces the recovery policy after the present stop, or is "".
	OwnRecovery string `cbor:"3,keyasint,omitempty"`
	// Target is the node that a migration goes to, or that the attempt prefers. It is 0 if there is none.
	Target cluster.NodeID `cbor:"4,keyasint,omitempty"`
	// Origin is the node that the attempt falls back to when all others have failed: the one that a relocation has
	// left. It is 0 if there is none.
	Origin cluster.NodeID `cbor:"5,keyasint,omitempty"`
	// BackAtOrigin says that the attempt has fallen back. It does so only once.
	BackAtOrigin bool `cbor:"6,keyasint,omitempty"`
	// Tried are the nodes that the attempt does not use again. It is empty outside of an attempt.
	Tried []cluster.NodeID `cbor:"7,keyasint,omitempty"`
	// Forced is the node that a person has made promotable for this attempt, or 0.
	Forced cluster.NodeID `cbor:"8,keyasint,omitempty"`
	// Rescored says that the promotion score of a node has risen since this attempt tried it. The promotion is then
	// retried sooner. An agent gives that score to each instance of a replicated database.
	Rescored bool `cbor:"9,keyasint,omitempty"`
	// Revertible says that a health check has caused the present stop. If the stop fails, the owner keeps the service.
	// Every stop sets it.
	Revertible bool `cbor:"10,keyasint,omitempty"`
	// Hung says that the present stop is Revertible, but that the server has ceased to answer at all, so that a
	// fencing takes nothing from its clients. Every stop sets it.
	Hung bool `cbor:"11,keyasint,omitempty" since:"10"`
}

// GiveUpVersion is the first version of the members' protocol that has Attempt.Hung, Record.NeverStarted and
// HealthCheck.CannotStop. They stay zero while a member has an older one.
const GiveUpVersion = 10

// EndAttempt forgets the present attempt, if there is one.
func (r *Record) EndAttempt() { r.Attempt = Attempt{} }

// PlanRelocation begins an attempt that prefers target, which may be 0, and that comes back to origin last.
func (r *Record) PlanRelocation(origin, target cluster.NodeID) {
	r.Attempt = Attempt{Origin: origin, Target: target}
}

// PlanMoveForSubtrees prepares the move of a service that runs without some of its subtrees, which are groups of
// resources that may fail independently. The attempt leaves out the nodes in tried, and normally falls back to the
// present owner.
//
// The exception is a relocation that is under way, and whose origin is not in tried. That origin is then an ordinary
// candidate, so the one fallback counts as used.
func (r *Record) PlanMoveForSubtrees(tried []cluster.NodeID) {
	r.Tried = tried
	r.BackAtOrigin = r.Origin != 0 && !slices.Contains(tried, r.Origin)
	if !r.BackAtOrigin {
		r.Origin = r.Owner
	}
}

// Exclude leaves some nodes out of the rest of the attempt.
func (r *Record) Exclude(ids ...cluster.NodeID) { r.Tried = append(r.Tried, ids...) }

// FallBack makes the origin a candidate again, and reports whether it did. It does nothing if the attempt has no
// origin, or has fallen back before.
func (r *Record) FallBack() bool {
	if r.Origin == 0 || r.BackAtOrigin {
		return false
	}
	r.BackAtOrigin = true
	r.Tried = slices.DeleteFunc(r.Tried, func(id cluster.NodeID) bool { return id == r.Origin })
	return true
}

// ForcePromotion makes a node promotable for this attempt, on a person's word.
func (r *Record) ForcePromotion(id cluster.NodeID) { r.Forced = id }

// NoteRescored notes that the promotion score of a node has risen since the attempt tried it.
func (r *Record) NoteRescored() { r.Rescored = true }

// RetryLater has the service, or the subtrees that it lacks, tried again at a time in Unix seconds.
func (r *Record) RetryLater(at int64) { r.RetryAt = at }

// CancelRetry makes the service wait for an event instead of a time.
func (r *Record) CancelRetry() { r.RetryAt = 0 }

// MoveLater has the service move to a better node at a time in Unix seconds, unless something changes until then.
func (r *Record) MoveLater(at int64) { r.MoveAt = at }

// CancelMove undoes MoveLater.
func (r *Record) CancelMove() { r.MoveAt = 0 }

// DeferFailback remembers a preferred node to which the service should move back (fail back) once that node is fit.
func (r *Record) DeferFailback(id cluster.NodeID) { r.PendingFailback = id }

// BeginFailback notes that the service no longer waits for a better node.
func (r *Record) BeginFailback() { r.MoveAt, r.PendingFailback = 0, 0 }

// BeginDisplacing notes that a weaker exclusive service is being stopped for this one.
func (r *Record) BeginDisplacing() { r.Displacing = true }

// EndDisplacing notes that the service has got its node.
func (r *Record) EndDisplacing() { r.Displacing = false }

// BeginFinishing lets the service end its move although maintenance mode is on.
func (r *Record) BeginFinishing() { r.Finishing = true }

// EndFinishing undoes BeginFinishing.
func (r *Record) EndFinishing() { r.Finishing = false }
