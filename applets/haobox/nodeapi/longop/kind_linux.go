// This file has the kinds of long operations, and how a handler starts or resumes one. The process that runs the steps
// is the leader. It holds the cluster's lock, and copies its progress (the record) to all members. Each start or
// resume by an administrator is a new attempt; each change of the leader begins a new term.

package longop

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// Step is one step of an operation. Each function may be nil. It must bound its waits, and must be safe to repeat,
// because a leader can die at any point. rpc.Progress with its context adds a line to the record. Viewers can read
// the text of its error.
type Step struct {
	// Name identifies the step in the record, and completes "has stopped at": "the conversion of the data".
	Name string
	// Do makes the change. Its context ends if the operation is cancelled or taken over.
	Do func(context.Context) error
	// Check runs after Do, and waits for evidence that it has worked.
	Check func(context.Context) error
	// Undo reverses Do, however much of that has happened. After a failure or a cancel, the steps that have begun are
	// undone in reverse order. If that fails, the operation is interrupted.
	Undo func(context.Context) error
	// NoReturn makes the beginning of this step the point of no return. From then on nothing is undone or cancelled,
	// and a failure leaves the operation interrupted.
	NoReturn bool
}

// Plan is what a leader does.
type Plan struct {
	// Steps are run in order, except for those whose names are recorded as completed.
	Steps []Step
	// Suspend, if set, is called after a failure instead of undoing the steps. It makes the cluster safe for the time
	// until a person resumes or cancels the operation.
	Suspend func(ctx context.Context, fault error)
	// Audit, if set, replaces the line with which each node logs the start.
	Audit string
}

// Kind is a kind of long operation. S has its input and its state. It is recorded as JSON on all members, so secrets
// belong in unexported fields, which only the first leader has. Each Kind must be listed in nodeapi.LongOperations.
type Kind[S any] struct {
	Policy
	// Plan returns the steps, which may change the state. Each leader calls it once. It does no I/O.
	Plan func(run *Run, state *S) Plan
	// BeforeResume, if set, runs under the lock. It may refuse, ask, and change the state.
	BeforeResume func(ctx context.Context, node clusterops.Local, state *S) error
	// Unblock, if set, ends what keeps a lost leader from being fenced. Members with quorum call it again and again,
	// without the lock, while their takeover waits for that fencing.
	Unblock func(ctx context.Context, node clusterops.Local, leader string)
}

// AnyKind is a Kind with any state.
type AnyKind interface {
	policy() Policy
	// load gives a new leader its state and its plan.
	load(r *Run) error
	resume(ctx context.Context, node clusterops.Local) (api.Operation, error)
	unblock(ctx context.Context, node clusterops.Local, leader string)
}

var errNoQuorum = errors.New(`the cluster has no quorum or is not running on this node; see "haobox status"`)

// leastDemanding is the policy for work that is not a new operation. With it, admit ignores interrupted operations,
// and refuses only for a running one that is about to get a new leader.
var leastDemanding = Policy{Repeatable: true}

// lockKey is the context key under which the holder of the lock passes its *lock on to nested operations.
type lockKey struct{}

// Lock takes the lock for work that has no steps, such as fencing a node. title completes "... is in progress on n1".
// Operations that are started with the returned context, or with that of a step, share the lock.
func Lock(ctx context.Context, env platform.Env, title string) (locked context.Context, release func(), err error) {
	view, err := lockAndRefresh(ctx, env, title)
	if err != nil {
		return nil, nil, err
	}
	if err := view.admit(leastDemanding); err != nil {
		view.release()
		return nil, nil, err
	}
	return context.WithValue(ctx, lockKey{}, view.lock), view.release, nil
}

// lockedView is the lock, together with the record as the members had it when it was taken.
type lockedView struct {
	nodeView
	lock  *lock
	known record
	// nested says that the lock was found in the context. It belongs to an enclosing operation, which releases it.
	nested bool
}

// lockAndRefresh takes the lock, unless ctx shares it already, and asks the members for their record.
func lockAndRefresh(ctx context.Context, env platform.Env, title string) (view lockedView, err error) {
	view.lock, view.nested = ctx.Value(lockKey{}).(*lock)
	if view.nested {
		view.nodeView = locate(ctx, env)
	} else if view.lock, view.nodeView, err = acquire(ctx, env, title); err != nil {
		return view, err
	}
	if view.known, err = view.refresh(ctx); err != nil {
		view.release()
	}
	return view, err
}

func (view lockedView) release() {
	if !view.nested {
		view.lock.release()
	}
}

// admit returns why the known operations forbid new work with this policy, or nil. Nested work is always admitted,
// because it is a part of the work that holds the lock.
func (view lockedView) admit(p Policy) error {
	if view.nested {
		return nil
	}
	return view.known.admit(p, view.quorate)
}

// attempt returns o as a new attempt by the caller in ctx: led by this node, running, and without the faults of the
// last one.
func (view lockedView) attempt(ctx context.Context, o api.Operation) api.Operation {
	origin := rpc.OriginOf(ctx)
	o = nextTerm(o, view.local)
	o.By = api.CallerOf(origin).On(cmp.Or(view.local, "this machine"))
	if origin.Guest.IsValid() { // A machine that joins has no known user.
		o.By = "the machine at " + origin.Guest.Addr().Unmap().String()
	}
	o.State, o.Call = api.OperationRunning, origin.Call
	o.Attempt++
	o.Fault, o.Halt, o.Takeovers = "", 0, 0
	return o
}

// Start takes the lock and calls prepare, which has the checks and rpc.Confirm, and fills in the state. It then runs
// the steps, and returns when the operation has ended. The end of ctx stops only prepare, unless ctx shares the lock.
// title completes "... is in progress on n1". The state is returned in any case, and the error wraps a failed step's.
func (k Kind[S]) Start(
	ctx context.Context, node clusterops.Local, title string, prepare func(ctx context.Context, state *S) error,
) (*S, error) {
	state := new(S)
	view, err := lockAndRefresh(ctx, node.Env, title)
	if err != nil {
		return state, err
	}
	defer view.release()
	// We hold the lock, so an earlier operation of this kind has no leader, and no node would take it over. Count it
	// as failed in our copy of the record, so that it does not block its own repetition.
	if k.Repeatable && k.OnLoss == Wait {
		for i := range view.known {
			if view.known[i].Kind == k.Name {
				view.known[i].State = api.OperationFailed
			}
		}
	}
	if err := view.admit(k.Policy); err != nil {
		return state, err
	}
	if err := prepare(context.WithValue(ctx, lockKey{}, view.lock), state); err != nil {
		return state, err
	}
	now := node.Env.Clock.Now()
	_, err = k.begin(ctx, node, view, state, api.Operation{
		OperationSummary: api.OperationSummary{
			ID: strings.ToLower(rand.Text()[:8]), Kind: k.Name, Title: title, Began: now,
		},
		Version: k.Version, Cluster: view.cluster(), Permission: k.Permission,
		Generation: view.known.nextGeneration(now),
	})
	return state, err
}

// Resume is Start for the interrupted operation of this kind. prepare runs after BeforeResume.
func (k Kind[S]) Resume(
	ctx context.Context, node clusterops.Local, prepare func(ctx context.Context, state *S) error,
) (api.Operation, error) {
	o, _, err := k.Last(node.Env)
	if err != nil {
		return o, err
	}
	view, err := lockAndRefresh(ctx, node.Env, o.Title)
	if err != nil {
		return o, err
	}
	defer view.release()
	if o, err = view.reclaim(ctx, k.Policy, o); err != nil {
		return o, err
	}
	// A repeatable operation is started again instead of resumed. It is unfinished here only because its leader is
	// lost, and no member has noticed that yet.
	if k.Repeatable {
		return o, fmt.Errorf("%s cannot be resumed; cancel it, and repeat its command", o.Title)
	}
	state := new(S)
	err = k.decode(o, state)
	if err == nil && k.BeforeResume != nil {
		err = k.BeforeResume(ctx, node, state)
	}
	if err == nil {
		err = prepare(ctx, state)
	}
	if err != nil {
		return o, err
	}
	return k.begin(ctx, node, view, state, o)
}

// reclaim returns the latest version of an operation, if a person may resume or cancel it now.
func (view lockedView) reclaim(ctx context.Context, p Policy, wanted api.Operation) (api.Operation, error) {
	o := view.known.of(wanted.Kind)
	leftRunningElsewhere := o.State == api.OperationRunning && o.Leader != view.local
	switch {
	case o.ID != wanted.ID || !o.Unfinished():
		return o, errEnded(wanted)
	case !view.quorate && !p.Offline:
		return o, errNoQuorum
	case leftRunningElsewhere && unfenced(ctx, view.nodeView, o.Leader):
		return o, fmt.Errorf(`%s, which was running %s, has not been fenced yet; see "haobox status"`,
			o.Leader, o.Title)
	}
	// An operation that has begun since o, and is still running, comes first.
	newer := slices.DeleteFunc(slices.Clone(view.known), func(x api.Operation) bool { return compare(x, o) <= 0 })
	return o, newer.admit(leastDemanding, view.quorate)
}

func errEnded(o api.Operation) error {
	return fmt.Errorf(`%s has already ended; see "haobox cluster operation list"`, o.Title)
}

// begin leads a new attempt. If a step hands the operation over to another node, it follows the next leader for as
// long as the client is there.
func (k Kind[S]) begin(
	ctx context.Context, node clusterops.Local, view lockedView, state *S, o api.Operation,
) (api.Operation, error) {
	if !view.quorate && !k.Offline {
		return o, errNoQuorum
	}
	if ctx.Err() != nil {
		return o, ctx.Err()
	}
	r := newRun(node, view, k.Policy, view.attempt(ctx, o))
	r.state, r.plan = state, k.Plan(r, state)
	o, err := r.lead(ctx)
	if o.State != api.OperationRunning {
		return o, err
	}
	// The operation goes on without this process. Offered says that a step has handed it over to another node.
	// Otherwise this process has lost the lead, and err says why.
	if !o.Offered {
		return o, fmt.Errorf(`%w; "haobox cluster operation follow" on a member shows its progress`, err)
	}
	if o, err = Await(ctx, node.Env, o, func(line string) { rpc.Progress(ctx, line) }); err != nil {
		return o, err
	}
	*state = *new(S) // The caller gets the state as the last leader has recorded it.
	if err := k.decode(o, state); err != nil {
		return o, err
	}
	return o, Outcome(o.OperationSummary)
}

// Available says why an operation of this kind could not start now, according to this node's record. It takes no lock.
func (k Kind[S]) Available(env platform.Env) error {
	known, err := open(env).read()
	if err != nil {
		return err
	}
	const quorate = true // This is the stricter case, in which every running operation is in the way.
	return known.admit(k.Policy, quorate)
}

// Last returns the latest operation of this kind that this node knows of, and its state. The error is ErrNone if there
// has been none. The state is never nil, even with an error. Only the OperationSummary is fit for every viewer.
func (k Kind[S]) Last(env platform.Env) (api.Operation, *S, error) {
	state := new(S)
	o, err := open(env).find(Selection{k.Name})
	if err != nil {
		return o, state, err
	}
	return o, state, k.decode(o, state)
}

func (k Kind[S]) decode(o api.Operation, state *S) error {
	if o.Version != k.Version {
		return fmt.Errorf(`%s was started by another release of haobox; continue it on a node with that release, `+
			`or run "haobox cluster operation cancel --force"`, o.Title)
	}
	if err := json.Unmarshal(o.Data, state); err != nil {
		return fmt.Errorf("read the record of %s: %w", o.Title, err)
	}
	return nil
}

func (k Kind[S]) policy() Policy { return k.Policy }

func (k Kind[S]) load(r *Run) error {
	state := new(S)
	if err := k.decode(r.Operation(), state); err != nil {
		return err
	}
	r.state, r.plan = state, k.Plan(r, state)
	return nil
}

func (k Kind[S]) resume(ctx context.Context, node clusterops.Local) (api.Operation, error) {
	return k.Resume(ctx, node, func(context.Context, *S) error { return nil })
}

func (k Kind[S]) unblock(ctx context.Context, node clusterops.Local, leader string) {
	if k.Unblock != nil {
		k.Unblock(ctx, node, leader)
	}
}
