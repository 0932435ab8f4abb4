// This file has the handlers that work for long operations of all kinds: list, follow, resume, cancel and interrupt.
//
// One node, the leader, runs the steps of an operation while it holds the cluster's lock. Every member keeps a copy of
// the record, which has the latest operation of each kind. open returns access to this node's copy; locate also finds
// the members, so that refresh can fetch their news and announce can send them a change. A console is a client that is
// not root on a node, such as luci.

package longop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// ErrNone means that the record has no such operation.
var ErrNone = &rpc.Error{Code: "no_operation", Text: `there is no such operation; see "haobox cluster operation list"`}

// Member is a node's part in the operations of all kinds.
type Member struct {
	Node  clusterops.Local
	Kinds []AnyKind
}

// Exchange merges the operations that another member offers into this node's record, and returns those of which this
// node knows more.
func (m Member) Exchange(_ context.Context, in Offer) (Holding, error) {
	return open(m.Node.Env).answer(in)
}

// kind returns the code for the steps of an operation. It fails for a kind that this release does not have.
func (m Member) kind(o api.Operation) (AnyKind, error) {
	for _, k := range m.Kinds {
		if k.policy().Name == o.Kind {
			return k, nil
		}
	}
	return nil, fmt.Errorf("this release of haobox cannot continue %s; run the command on %s", o.Title, o.Leader)
}

// policy returns the zero value for a kind of another release.
func (m Member) policy(o api.Operation) Policy {
	if k, err := m.kind(o); err == nil {
		return k.policy()
	}
	return Policy{}
}

// find returns the selected operation from this node's record, or ErrNone.
func (s nodeView) find(which Selection) (api.Operation, error) {
	known, err := s.read()
	known = slices.DeleteFunc(known, func(o api.Operation) bool {
		selected := which.ID == "" || which.ID == o.ID || which.ID == o.Kind
		return !selected
	})
	if err == nil && len(known) == 0 {
		err = ErrNone
	}
	return known.current(), err
}

// List is the handler of the operation List.
func (m Member) List(ctx context.Context, _ rpc.None) (Listing, error) {
	known, err := locate(ctx, m.Node.Env).refresh(ctx)
	out := Listing{Operations: []api.OperationSummary{}}
	for _, o := range known {
		out.Operations = append(out.Operations, o.OperationSummary)
	}
	return out, err
}

// Find returns an operation, after it has asked the members for what this node has missed.
func Find(ctx context.Context, env platform.Env, which Selection) (api.Operation, error) {
	here := locate(ctx, env)
	if _, err := here.refresh(ctx); err != nil {
		return api.Operation{}, err
	}
	return here.find(which)
}

// Follow is the handler of the operation Follow. Any viewer of a console may call it, so a console does not get the
// progress of an operation that only root or an administrator may start.
func (m Member) Follow(ctx context.Context, in Selection) (api.OperationSummary, error) {
	o, err := Find(ctx, m.Node.Env, in)
	if err != nil {
		return o.OperationSummary, err
	}
	restricted := rootOnly(o) || o.Permission == access.Administer
	hidden := restricted && rpc.OriginOf(ctx).Console != ""
	o.Log = nil // This makes Await begin with the oldest line that the record still has.
	o, err = Await(ctx, m.Node.Env, o, func(line string) {
		if !hidden {
			rpc.Progress(ctx, line)
		}
	})
	if err != nil {
		return o.OperationSummary, err
	}
	return o.OperationSummary, Outcome(o.OperationSummary)
}

// Await calls each with the lines of progress that come after those of o, until the operation is no longer running.
// It returns the last version that it has seen. It reads this node's record, so it outlasts a restart of the worker.
func Await(ctx context.Context, env platform.Env, o api.Operation, each func(line string)) (api.Operation, error) {
	file := reader{env: env}
	// said counts lines from the start of the operation. Log has only the last ones, and Dropped counts the rest.
	said := o.Dropped + len(o.Log)
	for range platform.Poll(ctx, env.Clock, readEvery, platform.NoLimit) {
		known, err := file.read()
		if err != nil {
			return o, err
		}
		if known.of(o.Kind).ID != o.ID {
			return o, errEnded(o) // A newer operation of the kind has replaced it.
		}
		o = known.of(o.Kind)
		for said = max(said, o.Dropped); said < o.Dropped+len(o.Log); said++ {
			each(o.Log[said-o.Dropped])
		}
		if o.State != api.OperationRunning {
			return o, nil
		}
	}
	return o, Outcome(o.OperationSummary) // ctx has ended. The error says how to go on following the operation.
}

// rootOnly reports whether only root may start the operation, which is so if it names no permission.
func rootOnly(o api.Operation) bool { return cmp.Or(o.Permission, access.Root) == access.Root }

// choose returns an unfinished operation that the client may resume or cancel. If only its last leader can run its
// steps, and that is another node, owner is the endpoint of that node.
func (m Member) choose(ctx context.Context, in Selection) (o api.Operation, owner rpc.Endpoint, err error) {
	o, err = Find(ctx, m.Node.Env, in)
	here := locate(ctx, m.Node.Env)
	switch {
	case err != nil:
		return o, nil, err
	case !o.Unfinished():
		return o, nil, errEnded(o)
	case rootOnly(o) && rpc.OriginOf(ctx).Console != "":
		return o, nil, rpc.Errorf(rpc.Forbidden, "only root on a node may resume or cancel %s", o.Title)
	case o.Leader == here.local:
		return o, nil, nil
	case m.policy(o).Pinned || o.Unlocked: // Its kind is tied to that node, or it began there outside the cluster.
		return o, here.peers().Node(o.Leader), nil
	}
	return o, nil, nil
}

// forward passes a request on to the only node that can run the steps.
func forward[In any](
	ctx context.Context, op rpc.Operation[In, api.OperationSummary], to rpc.Endpoint, in In, o api.Operation,
) (api.OperationSummary, error) {
	out, err := op.Run(ctx, to, in, rpc.Relay(ctx))
	if errors.Is(err, rpc.ErrUnreachable) {
		return o.OperationSummary, fmt.Errorf("only %s can continue or undo %s: %w; bring it back, "+
			`or abandon it with "haobox cluster operation cancel --force"`, o.Leader, o.Title, err)
	}
	return out, err
}

// Resume is the handler of the operation Resume.
func (m Member) Resume(ctx context.Context, in Selection) (api.OperationSummary, error) {
	o, owner, err := m.choose(ctx, in)
	if err != nil {
		return o.OperationSummary, err
	}
	if owner != nil {
		return forward(ctx, Resume, owner, Selection{o.ID}, o)
	}
	kind, err := m.kind(o)
	if err == nil {
		err = rpc.Confirm(ctx, rpc.Question{ID: "resume-" + o.ID, Text: "Resume " + o.Title + "?"})
	}
	if err == nil {
		o, err = kind.resume(ctx, m.Node)
	}
	return o.OperationSummary, err
}

// Cancel is the handler of the operation Cancel.
func (m Member) Cancel(ctx context.Context, in CancelRequest) (api.OperationSummary, error) {
	o, owner, err := m.choose(ctx, in.Selection)
	q := rpc.Question{ID: "cancel-" + o.ID, Text: "Cancel " + o.Title + ", and undo what can be undone?"}
	switch {
	case err != nil:
		return o.OperationSummary, err
	case in.Force: // Abandoning runs no steps, so any node may do it, even past the point of no return.
		q = rpc.Question{ID: "abandon-" + o.ID, Text: "Abandon " + o.Title + ", and leave everything as it is now?"}
	case o.Committed:
		return o.OperationSummary, errCommitted(o)
	case owner != nil:
		return forward(ctx, Cancel, owner, CancelRequest{Selection: Selection{o.ID}}, o)
	}
	err = rpc.Confirm(ctx, q)
	if err == nil {
		o, err = m.Abort(ctx, o, in.Force)
	}
	return o.OperationSummary, err
}

func errCommitted(o api.Operation) error {
	if o.State == api.OperationRunning {
		return fmt.Errorf("%s is past its point of no return; %s", o.Title, o.Remedy())
	}
	return fmt.Errorf(`%s is past its point of no return; finish it with "haobox cluster operation resume", `+
		"or use --force to leave everything as it is", o.Title)
}

// Abort cancels an operation without asking, and returns nil once it is undone. If its leader still holds the lock,
// that leader is told to undo it. Otherwise this process takes the lock, and leads an attempt that only undoes.
//
// With force, the operation is recorded as cancelled and nothing is undone. That fails while the lock is held.
func (m Member) Abort(ctx context.Context, o api.Operation, force bool) (api.Operation, error) {
	locked, err := lockAndRefresh(ctx, m.Node.Env, o.Title)
	leaderAtWork := errors.Is(err, ErrBusy) && o.State == api.OperationRunning
	if leaderAtWork && !force {
		return m.stopLeader(ctx, o)
	}
	if err != nil {
		return o, err
	}
	defer locked.release()
	// reclaim returns the latest version of o, and fails if it may not be taken over now.
	if o, err = locked.reclaim(ctx, m.policy(o), o); err != nil {
		return o, err
	}
	next := locked.attempt(ctx, o)
	next.Halt, next.Fault = api.HaltCancel, ErrCancelled.Error()
	if force {
		next.State = api.OperationCancelled
		return m.lead(ctx, locked, next) // For an operation that is not running, lead only records the state.
	}
	if o.Committed {
		return o, errCommitted(o)
	}
	o, err = m.lead(ctx, locked, next)
	if o.State != api.OperationCancelled {
		return o, err
	}
	return o, nil // The error of lead only says that the operation is cancelled, which was the aim.
}

// stopLeader has the leader cancel its operation.
func (m Member) stopLeader(ctx context.Context, o api.Operation) (api.Operation, error) {
	o.Halt = api.HaltCancel
	if err := locate(ctx, m.Node.Env).announce(ctx, o); err != nil {
		return o, err
	}
	rpc.Progress(ctx, fmt.Sprintf("Waiting for %s to stop %s.", o.Leader, o.Title))
	o, err := Await(ctx, m.Node.Env, o, func(line string) { rpc.Progress(ctx, line) })
	if err != nil || o.State == api.OperationCancelled {
		return o, err
	}
	if err := Outcome(o.OperationSummary); err != nil {
		return o, err
	}
	return o, fmt.Errorf("%s finished before it could be cancelled", o.Title)
}

// Interrupt passes on the Ctrl-C of a client. It asks each running operation that the client's call has started to
// stop, and does not wait for that.
func (m Member) Interrupt(ctx context.Context, in InterruptRequest) (out Interruption, err error) {
	here := locate(ctx, m.Node.Env)
	known, err := here.read()
	for _, o := range known {
		startedByCall := in.Call != "" && o.Call == in.Call
		if startedByCall && o.State == api.OperationRunning {
			o.Halt = api.HaltInterrupt
			out.Found = true
			announceErr := here.announce(ctx, o) // Each of them is told, even after an error.
			err = cmp.Or(err, announceErr)
		}
	}
	return out, err
}
