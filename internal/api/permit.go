// A fence agent may take long to reach its device, and the victim may have rejoined the cluster meanwhile. So our
// agents ask fenced for a "permit" just before each "order", which is a request to the device to switch the node off.

package api

import (
	"context"
	"time"
)

// permitLimit bounds the wait for a permit. Our choice: it is the usual limit of a fence agent, and fenced answers
// within seconds unless it has lost quorum.
const permitLimit = 5 * time.Minute

// PermitRequest is the question of a fence agent whether it may switch its node off now.
type PermitRequest struct {
	// Ticket identifies the attempt to fence that the agent belongs to. fenced passes it to the agent at its start.
	Ticket string `json:"ticket"`
	// Won says that the fence device has decided the fence race for this node, so that the order needs no turn.
	Won bool `json:"won,omitempty"`
}

// AwaitPermit waits until fenced permits an agent to send one order. After any error, the agent must not send it.
func (c Client) AwaitPermit(ctx context.Context, in PermitRequest) error {
	return send(ctx, c.WithLimit(permitLimit), Fenced, "/v1/permit", in)
}
