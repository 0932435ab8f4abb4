// This file has the dampening of node attributes. A change of a dampened attribute takes effect only after the
// attribute has been steady for a delay, so that a value that flaps does not move services back and forth.

package api

import "context"

// MaxDampening is the longest delay of an attribute, in seconds. Our choice: a day.
const MaxDampening = 24 * 3600

// Dampen is the body of POST /v1/attributes/dampenings.
type Dampen struct {
	// Name is that of an attribute. With "" the waiting changes of all attributes count at once.
	Name string `json:"name" cbor:"1,keyasint,omitempty"`
	// Seconds is how long the attribute must be steady on all nodes before its changes count.
	Seconds int64 `json:"seconds" cbor:"2,keyasint,omitempty"`
}

// AttributeChange is a new value of an attribute on one node, or its removal.
type AttributeChange struct {
	Node   string `json:"node" cbor:"1,keyasint,omitempty"`
	Value  string `json:"value" cbor:"2,keyasint,omitempty"`
	Delete bool   `json:"delete,omitempty" cbor:"3,keyasint,omitempty"`
}

// Dampening is the delay of an attribute that lasts until a boot.
type Dampening struct {
	Dampen
	// Waiting are the changes that do not count yet. DueAt is when they will, in Unix seconds, unless more follow.
	Waiting []AttributeChange `json:"waiting,omitempty"`
	DueAt   int64             `json:"due_at,omitempty"`
}

// Dampenings returns the delays of attributes, sorted by name.
func (c Client) Dampenings(ctx context.Context) ([]Dampening, error) {
	return get[[]Dampening](ctx, c, RGManager, "/v1/attributes/dampenings")
}

// Dampen sets the delay of an attribute. If that is another one than before, the waiting changes count at once.
func (c Client) Dampen(ctx context.Context, d Dampen) (Answer, error) {
	return post[Answer](ctx, c, RGManager, "/v1/attributes/dampenings", d)
}
