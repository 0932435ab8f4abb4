package agentproto

import (
	"context"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// TicketVariable is the environment variable in which fenced names the attempt that an agent belongs to.
const TicketVariable = "HAOBOX_FENCE_TICKET"

// These are the options by which fenced tells an agent that the other node of a pair may be fencing this one.
const (
	// RaceGuest is this node's own guest.
	RaceGuest = "race_guest"
	// RaceFlags says that flag guests decide the race.
	RaceFlags = "race_flags"
	// RaceYields says whether this node gives way in a tie. Without it, the guests' names decide.
	RaceYields = "race_yields"
	// TestFlag turns the action status into a test of this node's flag guest. "Off" says that there is none.
	TestFlag = "test_flag"
)

// AwaitPermit must be called before each order that switches a node off, and the order must not be sent after an
// error. If fenced has started the agent, it checks again that the node must be fenced: reaching the device may have
// taken so long that the node is back. The result is a pointer, so compare it with nil before using it as an error.
func AwaitPermit(ctx context.Context, env platform.Env) *FaultError {
	return AwaitRacePermit(ctx, env, false)
}

// AwaitRacePermit is AwaitPermit for an agent whose device can decide a fence race. If that is won, the order need not
// wait for a turn.
func AwaitRacePermit(ctx context.Context, env platform.Env, won bool) *FaultError {
	ticket := env.Getenv(TicketVariable)
	if ticket == "" { // Somebody else has started the agent, so there is nobody to ask.
		return nil
	}
	if err := api.NewClient(env.FS).AwaitPermit(ctx, api.PermitRequest{Ticket: ticket, Won: won}); err != nil {
		return &FaultError{Detail: "the fence request was not sent, because fenced did not permit it: " + err.Error()}
	}
	return nil
}
