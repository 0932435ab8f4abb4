// A fence agent may take long to reach its device, and the victim may have rejoined the cluster meanwhile. So our
// agents ask fenced for a "permit" just before each "order", which is a request to the device to switch the node off.

package api

// PermitRequest is the question of a fence agent whether it may switch its node off now.
type PermitRequest struct {
	// Ticket identifies the attempt to fence that the agent belongs to. fenced passes it to the agent at its start.
	Ticket string `json:"ticket"`
	// Won says that the fence device has decided the fence race for this node, so that the order needs no turn.
	Won bool `json:"won,omitempty"`
}
