// This file has the decisions about long operations, such as a rolling update. It does no I/O and reads no clock.
//
// One process, the leader, runs the steps of an operation while it holds the cluster's lock. Every member keeps a copy
// of the record, which has the latest operation of each kind, so that another node can take over from a lost leader.
// Three counters say which copy is newer: Generation grows with each operation, Term with each leader, and Serial with
// each change. An "interrupted" operation waits until an administrator resumes or cancels it, which begins a
// new Attempt.
//
// An operation is Unlocked if its leader works without the lock, because the cluster is not running on its node. It is
// Offered if its leader has handed it over, and the node that is now named as Leader has not begun yet.

package longop

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

const (
	// maxLog is how many lines of progress an operation keeps. Our choice: enough for a roll of 16 nodes.
	maxLog = 400
	// maxTakeovers ends a series of leaders that fail. Our choice.
	maxTakeovers = 3
	// restartGrace is how long the others leave a lost operation to the leader's node. Our choice: systemd restarts
	// a worker after one second.
	restartGrace = 5 * time.Second
	// silenceLimit is how long a leader that does not hold the lock may be missing. Our choice.
	silenceLimit = 30 * time.Second
)

// ErrBusy means that another operation is in the way.
var ErrBusy = &rpc.Error{Code: "operation_in_progress", Text: "try again when it has finished"}

// Recovery says what happens to an operation whose leader is lost.
type Recovery int

const (
	// Wait runs nothing more. The operation is interrupted.
	Wait Recovery = iota
	// Fail has a new leader treat the loss as a failure of the step. After the point of no return, it repeats the
	// step and goes on.
	Fail
)

// Policy describes a kind of operation, apart from its steps.
type Policy struct {
	// Name is a word such as "roll". The record keeps the latest operation of each name.
	Name string
	// Version must grow when a release can no longer continue the operations of the one before.
	Version int
	// Permission is what a user needs to start it. With access.Root no console may resume or cancel it, and with
	// access.Root or access.Administer no console sees its progress in the record.
	Permission access.Permission
	// OnLoss says what happens if the leader dies.
	OnLoss Recovery
	// Pinned says that only the node on which it started can run its steps. If the worker there does not come back at
	// once, the operation is interrupted. Other nodes forward a resume or a cancel to that node.
	Pinned bool
	// Repeatable says that running the command again is the repair. Such an operation fails where another one would be
	// interrupted, and it may start while another one is interrupted.
	Repeatable bool
	// Offline says that it needs no quorum, no running cluster and no disk space for the record. Where the cluster is
	// not running, the lock covers only this node.
	Offline bool
	// Graceful says that the caller's Ctrl-C does not cancel it. Its steps ask Run.Interrupted instead.
	Graceful bool
}

// stuck returns the state of an operation that can go neither forward nor back.
func (p Policy) stuck() api.OperationState {
	if p.Repeatable {
		return api.OperationFailed
	}
	return api.OperationInterrupted
}

// cancels reports whether a request to halt (Ctrl-C or a cancel) ends the running step. After the point of no return
// (Committed), none does.
func (p Policy) cancels(o api.Operation) bool {
	if o.Committed {
		return false
	}
	if o.Halt == api.HaltInterrupt {
		return !p.Graceful
	}
	return o.Halt == api.HaltCancel
}

// compare orders two versions of the same kind by age. If two nodes have taken the same term, all choose the same one.
func compare(a, b api.Operation) int {
	return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Term, b.Term),
		cmp.Compare(a.Leader, b.Leader), cmp.Compare(a.Serial, b.Serial), cmp.Compare(a.State, b.State))
}

// record has the latest operation of each kind, the newest first.
type record []api.Operation

// of returns the operation of a kind, or the zero value.
func (r record) of(kind string) api.Operation {
	if i := slices.IndexFunc(r, func(o api.Operation) bool { return o.Kind == kind }); i >= 0 {
		return r[i]
	}
	return api.Operation{}
}

// current returns the newest operation that is running, or else interrupted, or else the newest or the zero value.
func (r record) current() api.Operation {
	for _, state := range []api.OperationState{api.OperationRunning, api.OperationInterrupted} {
		for _, o := range r {
			if o.State == state {
				return o
			}
		}
	}
	if len(r) > 0 {
		return r[0]
	}
	return api.Operation{}
}

// merge returns the newer version of each kind, with the stronger request to halt. The order of merges is irrelevant.
func (r record) merge(offered ...api.Operation) (merged record, changed bool) {
	merged = slices.Clone(r)
	for _, o := range offered {
		own := merged.of(o.Kind)
		newer := slices.MaxFunc([]api.Operation{own, o}, compare)
		if own.ID == o.ID && own.Attempt == o.Attempt { // A request to halt applies only to its own attempt.
			newer.Halt = max(own.Halt, o.Halt)
		}
		if compare(newer, own) != 0 || newer.Halt != own.Halt {
			others := slices.DeleteFunc(merged, func(x api.Operation) bool { return x.Kind == o.Kind })
			merged, changed = slices.Insert(others, 0, newer), true
		}
	}
	slices.SortFunc(merged, func(a, b api.Operation) int { return compare(b, a) })
	return merged, changed
}

// nextGeneration returns the generation of a new operation. It is based on the time, and not only on the record. A
// node that was down may have missed operations, and may start one while it is alone; a plain counter would then make
// its new operation look older than those.
func (r record) nextGeneration(now time.Time) int64 {
	if len(r) == 0 {
		return now.UnixMilli()
	}
	return max(now.UnixMilli(), r[0].Generation+1)
}

// admit returns an error if a recorded operation keeps the holder of the lock from starting one with policy p.
//
// The caller has the lock, so an operation that is recorded as running has no leader at the moment. With quorum it
// will get a new one, and has priority. Without quorum it will not, so it must not block a Repeatable operation, such
// as stopping or starting the cluster.
func (r record) admit(p Policy, quorate bool) error {
	for _, o := range r {
		getsLeader := quorate && !o.Unlocked
		inTheWay := getsLeader || !p.Repeatable
		switch {
		case o.State == api.OperationRunning && inTheWay:
			return fmt.Errorf(`%s is in progress on %s (see "haobox cluster operation list"): %w`,
				o.Title, o.Leader, ErrBusy)
		case o.State == api.OperationInterrupted && !p.Repeatable:
			return rpc.Errorf(ErrBusy.Code, "%v", Outcome(o.OperationSummary))
		}
	}
	return nil
}

// nextTerm returns an operation as a new leader has it.
func nextTerm(o api.Operation, leader string) api.Operation {
	o.Term++
	o.Serial = 0
	o.Leader = leader
	o.Offered = false
	return o
}

// absence is what a node knows about a leader that does not confirm that it is at work.
type absence struct {
	// local is the name of this node, and quorate says that it has quorum.
	local   string
	quorate bool
	// member says that the leader's node is a member, and unfenced that it may be waiting to be fenced.
	member, unfenced bool
	// lasted is for how long the leader has been silent.
	lasted time.Duration
}

// mayTakeOver reports whether this node should try to get the lock for a running operation.
func (a absence) mayTakeOver(o api.Operation) bool {
	switch {
	case o.Leader == a.local: // The leader was a process of this node, so no other machine can still be at work.
		return a.quorate || o.Unlocked
	case !a.quorate || a.unfenced: // The leader may still be at work on the other side of a split.
		return false
	case o.Unlocked: // Its leader holds no lock that would show that it is at work.
		return a.lasted >= silenceLimit
	case o.Offered && a.member: // The next leader may not have taken the lock yet.
		return a.lasted >= silenceLimit
	}
	return !a.member || a.lasted >= restartGrace // A member gets time to restart its worker and take over itself.
}

// takeOver returns the next term of a running operation that has no leader. p is this release's policy for the
// operation's kind. If the result is still running, local leads it; a Fault then tells local that the step has failed.
func takeOver(o api.Operation, p Policy, local string) api.Operation {
	next := nextTerm(o, local)
	known := p.Name == o.Kind && p.Version == o.Version
	handedOver := o.Offered && o.Leader == local
	if known && handedOver {
		return next // The old leader has asked this node to go on, so nothing has failed.
	}
	next.Takeovers++
	fault := fmt.Sprintf("%s, which was running it, has failed or does not answer", o.Leader)
	switch {
	case !known:
		fault = "the release of haobox on " + local + " cannot continue it"
	case p.allowsTakeover(o, local) && next.Takeovers <= maxTakeovers:
		if !o.Committed { // After the point of no return, the new leader repeats the step instead.
			next.Fault = cmp.Or(o.Fault, fault)
		}
		return next
	}
	// Nobody goes on. The record keeps the name of the lost leader, to which a pinned operation has to return.
	next.State, next.Leader, next.Fault = p.stuck(), o.Leader, cmp.Or(o.Fault, fault)
	return next
}

// allowsTakeover reports whether the node local may run the steps of an operation whose leader is lost.
func (p Policy) allowsTakeover(o api.Operation, local string) bool {
	switch {
	case p.OnLoss == Wait:
		return false
	case o.Unlocked: // The leader has worked outside the running cluster, without the cluster's lock.
		return false
	}
	return !p.Pinned || o.Leader == local
}

// Outcome returns nil for an operation that is done. Otherwise it says why not, and how to go on.
func Outcome(o api.OperationSummary) error {
	switch o.State {
	case api.OperationDone:
		return nil
	case api.OperationFailed, api.OperationCancelled:
		return errors.New(o.Describe())
	}
	return fmt.Errorf("%s; %s", o.Describe(), o.Remedy())
}
