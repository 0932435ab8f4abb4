// Package permit lets a fence agent ask fenced whether it may still switch its node off.
package permit

import (
	"context"

	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// Await must be called before each order that switches a node off, and the order must not be sent after an
// error. If fenced has started the agent, it checks again that the node must be fenced: reaching the device may have
// taken so long that the node is back. The result is a pointer, so compare it with nil before using it as an error.
func Await(ctx context.Context, env platform.Env) *agentproto.FaultError {
	return AwaitInRace(ctx, env, false)
}

// AwaitInRace is Await for an agent whose device can decide a fence race. If that is won, the order need not
// wait for a turn.
func AwaitInRace(ctx context.Context, env platform.Env, won bool) *agentproto.FaultError {
	ticket := env.Getenv(agentproto.TicketVariable)
	if ticket == "" { // Somebody else has started the agent, so there is nobody to ask.
		return nil
	}
	err := api.AwaitPermit.Call(ctx, api.NewClient(env.FS), api.PermitRequest{Ticket: ticket, Won: won})
	if err != nil {
		return &agentproto.FaultError{
			Detail: "the fence request was not sent, because fenced did not permit it: " + err.Error(),
		}
	}
	return nil
}
