package confchange

import "time"

// Order is what the member that leads an activation asks of another one. Without a step, it asks who listens.
type Order struct {
	Step Step `json:"step,omitempty"`
	// Version is the config_version of the new file.
	Version int `json:"version,omitempty"`
	// Sum is a keyed checksum of the new file. Only Check uses it.
	Sum []byte `json:"sum,omitempty"`
	// Origin says who activates the file. Only Check uses it.
	Origin Origin `json:"origin,omitzero"`
	// Terms is nil unless the step is Check.
	Terms *Terms `json:"terms,omitempty"`
	// Plan has the Steps and Absent of the leader. It is nil unless the step is Check.
	Plan *Plan `json:"plan,omitempty"`
	// Unchecked lets an invalid file pass (cman_tool -D).
	Unchecked bool `json:"unchecked,omitempty"`
	// Limit bounds the step.
	Limit time.Duration `json:"limit,omitempty"`
}

// Answer is the result of an Order.
type Answer struct {
	// Error is "" if the step is done.
	Error string `json:"error,omitempty"`
}

// Receipt is a member's reply to a file that it was asked to check or to store.
type Receipt struct {
	// Plan is the result of a check.
	Plan Plan `json:"plan"`
	// Error is "" if the member has checked or stored the file.
	Error string `json:"error,omitempty"`
	// Code names the kind of Error, if programs act on it.
	Code string `json:"code,omitempty"`
}
