package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
)

// Service is the part of a Record that users see. Every change of it goes through State.update, and is published
// as a ServiceChange.
type Service struct {
	// Name is "type:name". It never changes, and is the key in State.Records.
	Name string `cbor:"1,keyasint,omitempty"`
	// State is what clustat shows. It is between api.ServiceStopped and api.ServiceMigrating.
	State api.ServiceState `cbor:"2,keyasint,omitempty"`
	// Owner is the one node that may run the service, or 0. A start, an adoption, a migration or the claim of an
	// heir sets it. So does the repetition of a failed stop. It returns to 0 when the stop has ended, or the node is
	// off or no longer has the service. A failed migration that may have done harm clears it too: markFailed then
	// keeps the node in Record.StopFailedOn. Record lists the states that have an owner.
	Owner cluster.NodeID `cbor:"3,keyasint,omitempty"`
	// LastOwner is the owner before the present one. It is 0 if the service has had none.
	LastOwner cluster.NodeID `cbor:"4,keyasint,omitempty"`
	// Restarts counts the starts in a row that followed a failure. Any other start resets it to 0.
	Restarts uint32 `cbor:"5,keyasint,omitempty"`
	// Failures counts the failed checks, starts and stops since FailingSince; see failure.go.
	Failures uint32 `cbor:"6,keyasint,omitempty"`
	// StateChangedAt is when State last changed, in Unix seconds. It is 0 while it has never changed; see isNew.
	StateChangedAt int64 `cbor:"7,keyasint,omitempty"`
	// Flags has api.FlagFrozen as a person has set it, and api.FlagPartial while the owner runs the service without
	// some independent subtrees.
	Flags api.ServiceFlags `cbor:"8,keyasint,omitempty"`
}

// Task is what a service needs to have done next.
type Task uint8

// The tasks. All but TaskProbe are for the owner.
const (
	NoTask Task = iota
	TaskStart
	TaskStop
	TaskMigrate
	TaskConvalesce
	TaskProbe // the nodes in Record.PendingProbes check whether they run the service
	taskCount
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
	afterStopCount
)

// Record is all that the cluster knows about a service. Only Apply changes it.
//
// Between two messages, State, Task and Owner occur in these combinations only:
//
//	State              Task            Owner  Meaning
//	stopped, disabled  NoTask          0      it is at rest
//	stopped, disabled  TaskProbe       0      a virtual machine is looked for before its start
//	recovering         TaskProbe       0      the same, during a recovery
//	starting           TaskStart       set
//	started            NoTask          set    it is at rest
//	started            TaskConvalesce  set    the owner repairs subtrees, as Repair says
//	started            TaskProbe       set    a virtual machine is looked for after a failed check
//	started, stopped   TaskProbe       any    the record is refreshed
//	migrating          TaskMigrate     set    Owner is the source, and Target the destination
//	stopping           TaskStop        set
//	recoverable        TaskStop        set    the stop follows a failed start or check
//	failed             NoTask          0      it may still be running on StopFailedOn
//
// The loss of the owner changes none of the three by itself; see State.OwnerLost.
//
// Some fields describe an attempt: the search for a node that can start the service, from the first stop or start
// until a start succeeds or no node is left. resetAttempt clears them.
type Record struct {
	Service          `cbor:"1,keyasint,omitempty"`
	Appointment      `cbor:"2,keyasint,omitempty"`
	ReplicationState `cbor:"3,keyasint,omitempty"`
	// Data and Checkup are those of a started copy with a synchronous resource.
	Data           PositionReport `cbor:"4,keyasint,omitempty"`
	LastCheck      `cbor:"5,keyasint,omitempty"`
	FailureHistory `cbor:"6,keyasint,omitempty"`
	// Lack is what the owner runs the service without. It is zero without api.FlagPartial.
	Lack resource.Lack `cbor:"7,keyasint,omitempty"`
	// Repair says what TaskConvalesce is for.
	Repair Repair `cbor:"8,keyasint,omitempty"`
	// OwnRecovery replaces the recovery policy after the present stop, or is "".
	OwnRecovery string `cbor:"9,keyasint,omitempty"`

	// OwnerInstance is the process of rgmanager that Owner had when it got the service. If the node has another
	// process now, the owner counts as lost until that one has joined. It means nothing while Owner is 0.
	OwnerInstance uint32 `cbor:"10,keyasint,omitempty"`
	// LocationKnown says that the service runs nowhere but where this record says. It is false for a new record,
	// and becomes false for one without an owner when a node fails. While it is false and State.UnknownNodes is not
	// empty, the service is not started.
	LocationKnown bool `cbor:"11,keyasint,omitempty"`
	// StopFailedOn is the node on which a stop has failed, so that the service may still be running there. It stays
	// if the service is then disabled or removed, and only a lenient request starts the service meanwhile. It returns
	// to 0 with that start, when a stop succeeds there, when the node is off, or with Disable.Force.
	StopFailedOn cluster.NodeID `cbor:"12,keyasint,omitempty"`
	// Removed says that the service is not in the policy. Such a record stays only while the service may be running.
	Removed bool `cbor:"13,keyasint,omitempty"`
	// FailureReason is why the service failed last, in the words of an agent: "CNODE2: [fs] no such device". It is ""
	// once the service has started again or a person has stopped it. Nothing is decided on it.
	FailureReason string `cbor:"14,keyasint,omitempty"`

	// Task is the one piece of work that is under way, or NoTask. Requests wait in Queue until it has ended.
	Task Task `cbor:"15,keyasint,omitempty"`
	// Epoch grows with each task and each migration, and never falls. A report counts only if it has this epoch.
	Epoch uint64 `cbor:"16,keyasint,omitempty"`
	// TaskCause is the cause of the decision that set Task. The decisions that follow from the result inherit it.
	// Nothing is decided on it.
	TaskCause string `cbor:"17,keyasint,omitempty"`
	// AfterStop says what follows the present stop, and decides nothing unless Task is TaskStop. Every stop sets it.
	// An attempt also sets it to AfterStopRelocate before a start. It is AfterStopStay outside of an attempt.
	AfterStop AfterStop `cbor:"18,keyasint,omitempty"`
	// RetriesFailedStop says that the present stop repeats one that failed, because a person disables the service.
	// The service is disabled even if it fails again.
	RetriesFailedStop bool `cbor:"19,keyasint,omitempty"`

	// Target is the node that a migration goes to, or that the attempt prefers. It is 0 if there is none.
	Target cluster.NodeID `cbor:"20,keyasint,omitempty"`
	// Origin is the node that the attempt falls back to when all others have failed: the one that a relocation has
	// left. It is 0 if there is none.
	Origin cluster.NodeID `cbor:"21,keyasint,omitempty"`
	// BackAtOrigin says that the attempt has fallen back. It does so only once.
	BackAtOrigin bool `cbor:"22,keyasint,omitempty"`
	// Tried are the nodes that the attempt does not use again. It is empty outside of an attempt.
	Tried []cluster.NodeID `cbor:"23,keyasint,omitempty"`
	// RetryAt is when a stopped service that could not start is considered again, in Unix seconds. It is 0 if the
	// service waits for an event instead. For a started service, it is when the subtrees that were left out are tried
	// again. A start clears it.
	RetryAt int64 `cbor:"24,keyasint,omitempty"`
	// MoveAt is when a started service moves to a better node if nothing changes until then, in Unix seconds, or 0.
	MoveAt int64 `cbor:"25,keyasint,omitempty"`
	// PendingFailback is a node that the failover domain prefers, and whose conditions or data were not ready when it
	// came. A start clears it.
	PendingFailback cluster.NodeID `cbor:"26,keyasint,omitempty"`
	// Forced is the node that a person has made promotable for this attempt, or 0.
	Forced cluster.NodeID `cbor:"27,keyasint,omitempty"`
	// Rescored says that the promotion score of a node has risen since this attempt tried it; see noteRise.
	Rescored bool `cbor:"28,keyasint,omitempty"`
	// StoppedByHand says that a person has stopped the service. News of other services do not start it; see
	// reconsider.
	StoppedByHand bool `cbor:"29,keyasint,omitempty"`
	// Displacing says that a weaker exclusive service was told to stop for this one, which has not started since.
	// Only central processing sets it.
	Displacing bool `cbor:"30,keyasint,omitempty"`
	// StartSerial is State.startCount as of the last start that succeeded. It is 0 before the first one. Nothing is
	// decided on it, but it is part of the snapshot.
	StartSerial uint64 `cbor:"31,keyasint,omitempty"`
	// RestartTimes are the restarts that count against max_restarts, in Unix seconds, oldest first. It stays empty
	// without that limit, and is cleared when the service is disabled or its recovery policy relocates it.
	RestartTimes []int64 `cbor:"32,keyasint,omitempty"`

	// PendingProbes are the nodes that have yet to say whether they run the service, sorted. It is empty
	// unless Task is TaskProbe.
	PendingProbes []cluster.NodeID `cbor:"33,keyasint,omitempty"`
	// StartAfterProbes is the node that starts the virtual machine if no probe finds it. It is 0 if the probes follow
	// a failed check, and unless Task is TaskProbe.
	StartAfterProbes cluster.NodeID `cbor:"34,keyasint,omitempty"`
	// Probed says that all probes have just failed to find the virtual machine, so that the next start needs none.
	// It outlasts a message only during the stop that follows a failed check.
	Probed bool `cbor:"35,keyasint,omitempty"`

	// Refresh is the state of the probes that follow a time in which nobody has looked at the service.
	Refresh RefreshState `cbor:"36,keyasint,omitempty"`
	// Finishing says that the service may still be started although the cluster is disarmed; see letMovesFinish.
	Finishing bool `cbor:"37,keyasint,omitempty"`

	// Serving is the request that gets its reply when the work under way has ended. It is zero if there is none.
	Serving pendingRequest `cbor:"38,keyasint,omitempty"`
	// Queue holds the requests that came during a task, oldest first, and at most maxQueue.
	Queue []pendingRequest `cbor:"39,keyasint,omitempty"`

	// FailedAttempts exists only in TestVersion; see retryDelay. In every other version it is 0.
	FailedAttempts uint32 `cbor:"255,keyasint,omitempty" since:"9"`

	// policyIndex is where PolicyOf last found the service in the policy. It is a hint, and is not replicated.
	policyIndex int `cbor:"-"`
}

// requester says where the reply to a request goes. It is zero for the orders of event scripts.
type requester struct {
	cluster.Member `cbor:"1,keyasint,omitempty"`
	// ID is RequestMsg.ID.
	ID uint64 `cbor:"2,keyasint,omitempty"`
}

// pendingRequest is a request about a service that has no reply yet.
type pendingRequest struct {
	From    requester      `cbor:"1,keyasint,omitempty"`
	Request ServiceRequest `cbor:"2,keyasint,omitempty"`
}

// isNew reports whether the service is still in the state in which it came into the configuration.
func (r *Record) isNew() bool { return r.StateChangedAt == 0 }

// stopsForGood reports whether a stop is under way after which the service stays stopped or is disabled.
func (r *Record) stopsForGood() bool {
	return r.Task == TaskStop && (r.AfterStop == AfterStopStay || r.AfterStop == AfterStopDisable)
}

// DueAt returns when a RetryMsg is due for the service, in Unix seconds, or 0.
func (r *Record) DueAt() int64 {
	switch {
	case r.Refresh.Phase == RefreshUndecided:
		return r.Refresh.RetryAt
	case r.Task == NoTask && r.State == api.ServiceStopped:
		return r.RetryAt
	case r.Task == NoTask && r.Lack.Retried && r.RetryAt != 0 && (r.MoveAt == 0 || r.RetryAt < r.MoveAt):
		return r.RetryAt
	case r.Task == NoTask && r.State == api.ServiceStarted:
		return r.MoveAt
	}
	return 0
}

// host returns the node in whose load the service counts, or 0: its owner, or the node that starts it after the probes.
func (r *Record) host() cluster.NodeID { return cmp.Or(r.Owner, r.StartAfterProbes) }

// AssignedTo reports whether a node owns the service or has to probe for it.
func (r *Record) AssignedTo(id cluster.NodeID) bool {
	return r.Owner == id || slices.Contains(r.PendingProbes, id)
}

// resetAttempt clears the fields of an attempt that has ended.
func (r *Record) resetAttempt() {
	r.Target = 0
	r.Forced, r.Rescored = 0, false
	r.Origin = 0
	r.BackAtOrigin = false
	r.Tried = nil
	r.RetriesFailedStop, r.OwnRecovery = false, ""
	r.AfterStop = AfterStopStay
}

// Summary returns a text such as "web started on 1, heir 2 revoked", for the messages of tests.
func (r *Record) Summary() string {
	text := fmt.Sprint(r.Name[strings.Index(r.Name, ":")+1:], " ", r.State)
	if r.Owner != 0 {
		text += fmt.Sprint(" on ", r.Owner)
	}
	if r.Heir != 0 {
		text += fmt.Sprint(", heir ", r.Heir)
	}
	if r.Revoked {
		text += " revoked"
	}
	return text
}
