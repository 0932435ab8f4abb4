package api

// Condition is what one node has seen of a service. The values are saved on disk, so they never change.
type Condition string

// These are the conditions. Where two nodes disagree, the one that is listed later wins.
const (
	// PresumedDown means that the service seems down to a node that cannot be sure: it may itself be cut off, or it
	// has missed what came before.
	PresumedDown Condition = "presumed-down"
	// SeenUnchecked means that the cluster does not know whether the service serves.
	SeenUnchecked Condition = "unchecked"
	SeenUp        Condition = "up"
	// SeenStopped means that an administrator wants the service to be stopped.
	SeenStopped Condition = "stopped"
	SeenDown    Condition = "down"
	// UncheckedOnSuccessor and UpOnSuccessor are recorded by the successor, which is the node that takes a service
	// over as soon as its owner is proven off. It has started the service before the other nodes know that. The values
	// have "heir", an older word for successor.
	UncheckedOnSuccessor Condition = "unchecked-on-heir"
	UpOnSuccessor        Condition = "up-on-heir"
)

// Span is a time during which a node has seen a service in one condition.
type Span struct {
	// From and To are in Unix milliseconds.
	From      int64     `json:"from"`
	To        int64     `json:"to"`
	Condition Condition `json:"condition"`
	Cause     string    `json:"cause,omitempty"`
}

// Observations is all that one node has seen of a service.
type Observations struct {
	// Now is the time on the node's clock, in Unix milliseconds.
	Now int64 `json:"now,omitempty"`
	// AddedAt is when the service was added, in Unix milliseconds. It is 0 if the node has not seen that.
	AddedAt int64 `json:"added_at,omitempty"`
	// NeverRan says that the service has never worked on this node.
	NeverRan bool `json:"never_ran,omitempty"`
	// Spans leave out the time in which the node was not watching.
	Spans []Span `json:"spans"`
}
