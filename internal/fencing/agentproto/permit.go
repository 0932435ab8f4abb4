package agentproto

import (
	"context"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// TicketVariable is the environment variable in which fenced names the attempt that an agent belongs to.
const TicketVariable = "HAOBOX_FENCE_TICKET"

// AwaitPermit must be called before each order that switches a node off, and the order must not be sent after an
// error. If fenced has started the agent, it checks again that the node must be fenced: reaching the device may have
// taken so long that the node is back. The result is a pointer, so compare it with nil before using it as an error.
func AwaitPermit(ctx context.Context, env platform.Env) *FaultError {
	ticket := env.Getenv(TicketVariable)
	if ticket == "" { // Somebody else has started the agent, so there is nobody to ask.
		return nil
	}
	if err := api.NewClient(env.FS).AwaitPermit(ctx, ticket); err != nil {
		return &FaultError{Detail: "the fence request was not sent, because fenced did not permit it: " + err.Error()}
	}
	return nil
}
