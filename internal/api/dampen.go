// This file has the dampening of node attributes. A change of a dampened attribute takes effect only after the
// attribute has been steady for a delay, so that a value that flaps does not move services back and forth. Only
// transient attributes, which last until their node boots, are dampened.

package api

// MaxDampening is the longest delay of an attribute, in seconds. Our choice: a day.
const MaxDampening = 24 * 3600

// Dampen is the body of POST /v1/attributes/dampenings.
type Dampen struct {
	// Name is the name of an attribute. With "" no delay is set, and all waiting changes take effect at once.
	Name string `json:"name" cbor:"1,keyasint,omitempty"`
	// Seconds is how long the attribute must be steady on all nodes before its changes take effect.
	Seconds int64 `json:"seconds" cbor:"2,keyasint,omitempty"`
}

// AttributeChange is a new value of an attribute on one node, or its removal.
type AttributeChange struct {
	Node   string `json:"node" cbor:"1,keyasint,omitempty"`
	Value  string `json:"value" cbor:"2,keyasint,omitempty"`
	Delete bool   `json:"delete,omitempty" cbor:"3,keyasint,omitempty"`
}

// Dampening is the delay of an attribute, together with the changes that wait for it.
type Dampening struct {
	Dampen
	// Waiting are the changes that have not taken effect yet. DueAt is when they will, in Unix seconds, unless more
	// follow.
	Waiting []AttributeChange `json:"waiting,omitempty"`
	DueAt   int64             `json:"due_at,omitempty"`
}
