package service

import (
	"context"
	"errors"

	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// CheckAction tells --dry-run whether a command would be refused. What the command would do is a separate question,
// which the plan of rgmanager answers.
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

// errWouldAct is what an Operator with dryRun returns in place of its first request to rgmanager. It means that all
// checks have passed.
var errWouldAct = errors.New("this is a dry run")

// CheckAction runs the real command up to the point where it would change something. It returns the error with which
// the command would refuse, or nil.
func (h Handlers) CheckAction(ctx context.Context, in Action) (_ rpc.None, err error) {
	o := h.operator(ctx, Request{})
	o.dryRun = true
	o.Wait = quietTime // A dry run waits only briefly for a cluster that is busy.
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
	// errStillBusy only means that o.Wait has expired. That is no refusal, because the real command waits longer.
	if errors.Is(err, errWouldAct) || errors.Is(err, errStillBusy) {
		err = nil
	}
	return rpc.None{}, err
}
