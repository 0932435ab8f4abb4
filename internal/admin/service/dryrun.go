package service

import (
	"context"
	"errors"

	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// CheckAction is the first half of --dry-run. The second is the plan.
var CheckAction = rpc.Operation[Action, rpc.None]{
	Name: "service.check-action", Permission: access.View, ReadOnly: true, Limit: rpc.WaitLimit,
	Summary: "Make the checks of a start, stop, restart or move, without doing it.",
}

// Action is the input of CheckAction.
type Action struct {
	Name
	// Verb is "start", "stop", "restart" or "move".
	Verb string `json:"verb"`
	// Node is where a start or a move is to bring the service. With "", the cluster chooses.
	Node string `json:"node,omitempty"`
}

// errWouldAct ends a dry run at its first request.
var errWouldAct = errors.New("this is a dry run")

// CheckAction runs the real command up to its first request, and returns the error with which that would refuse.
func (h Handlers) CheckAction(ctx context.Context, in Action) (_ rpc.None, err error) {
	o := h.operator(ctx, Request{})
	o.dryRun = true
	o.Wait = quietTime
	o.Progress = func(string) {}
	o.Confirm = func(string, ...string) error { return nil }
	switch in.Verb {
	case "start":
		_, err = o.Start(ctx, in.Service, in.Node)
	case "stop":
		_, err = o.Stop(ctx, in.Service)
	case "restart":
		_, err = o.Restart(ctx, in.Service)
	case "move":
		_, err = o.Move(ctx, in.Service, in.Node)
	default:
		err = rpc.Errorf(rpc.Invalid, "cannot check %q; the verb must be start, stop, restart or move", in.Verb)
	}
	if errors.Is(err, errWouldAct) || errors.Is(err, errStillBusy) { // The real command would wait longer.
		err = nil
	}
	return rpc.None{}, err
}
