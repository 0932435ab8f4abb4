//go:build linux

package membership

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// LeaveOptions are the options of Leave.
type LeaveOptions struct {
	// Remove lowers the quorum of the other members by the votes of this node.
	Remove bool
	// Force leaves even if a client of corosync refuses.
	Force bool
	// Retry keeps trying while a client refuses.
	Retry bool
	// Timeout bounds the attempts and the wait for corosync's exit, unless it is 0.
	Timeout time.Duration
	// OnRetry is called once, if a client refuses and Leave keeps trying. It may be nil.
	OnRetry func()
	// OnVotesLost is called if the node stays after Remove, and has not got its votes back. It may be nil.
	OnVotesLost func(votes, expected int, err error)
}

// LeaveError means that this node stays in the cluster. Err is the error of corosync.
type LeaveError struct{ Err error }

func (e *LeaveError) Error() string { return "leave the cluster: " + e.Err.Error() }

func (e *LeaveError) Unwrap() error { return e.Err }

// Leave stops corosync in order, and waits until it has exited. Clients that have services running may refuse.
// The error is a *LeaveError, a *localnode.ConnectError or localnode.ErrTimedOut.
func Leave(ctx context.Context, env platform.Env, o LeaveOptions) error {
	e, err := localnode.Connect(ctx, env)
	if err != nil {
		return err
	}
	defer e.Close()
	restoreVotes := func() {} // It is called whenever this node stays in the cluster.
	if o.Remove {
		restoreVotes, err = giveUpVotes(ctx, e, o)
		if err != nil {
			return &LeaveError{err}
		}
	}
	how := corosync.ShutdownRequest
	if o.Force {
		how = corosync.ShutdownRegardless
	}
	ctx, cancel := withTimeout(ctx, o.Timeout)
	defer cancel()
	pid := 0
	for range platform.Poll(ctx, env.Clock, pollEvery, platform.NoLimit) {
		askedPID, err := localnode.RequestShutdown(ctx, how)
		pid = cmp.Or(askedPID, pid) // It is 0 if corosync has exited since an earlier attempt.
		exited := errors.Is(err, corosync.ErrLost) || errors.Is(err, corosync.ErrNotRunning)
		if err == nil || exited {
			return localnode.AwaitExit(ctx, env, pid)
		}
		// ErrBusy means that a client has said no, and ErrExist that corosync is still deciding another request.
		refused := errors.Is(err, corosync.ErrBusy) || errors.Is(err, corosync.ErrExist)
		triesAgain := refused && o.Retry
		if ctx.Err() == nil && !triesAgain { // If ctx has ended, so does the loop, and the error is ErrTimedOut.
			restoreVotes()
			return &LeaveError{err}
		}
		if refused && o.OnRetry != nil {
			o.OnRetry()
			o.OnRetry = nil // It is called only once. o is a copy.
		}
	}
	restoreVotes()
	return localnode.ErrTimedOut
}

// giveUpVotes sets this node's votes to 0 and lowers the expected votes, so that the others need only the quorum of a
// cluster without this node. restore undoes that, for a node that stays after all.
func giveUpVotes(ctx context.Context, e cluster.Engine, o LeaveOptions) (restore func(), err error) {
	s, err := e.Status(ctx)
	if err != nil {
		return nil, err
	}
	if len(s.Members()) < 2 {
		return func() {}, nil // There are no others.
	}
	// If the status lacks this node, it counts as having no votes.
	own, _ := s.Node(s.Local)
	admin := e.(cluster.Admin) // Both corosync and the embedded engine implement it.
	restore = func() {
		ctx := context.WithoutCancel(ctx) // The votes must also come back after an interrupt.
		err := admin.SetVotes(ctx, s.Local, own.Votes)
		if err == nil {
			err = admin.SetExpected(ctx, s.Expected)
		}
		if err != nil && o.OnVotesLost != nil {
			o.OnVotesLost(own.Votes, s.Expected, err)
		}
	}
	err = admin.SetVotes(ctx, s.Local, 0)
	if err != nil {
		return nil, err
	}
	err = admin.SetExpected(ctx, max(s.Total-own.Votes, 1))
	if err != nil {
		restore()
		return nil, err
	}
	return restore, nil
}
