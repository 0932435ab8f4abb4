package api

import "time"

// EventKind says what an event is. Kinds of later releases are kept, and not shown.
type EventKind string

// The kinds of fenced. The first ones are those of fencing.Witnessed.
const (
	EventJoined      EventKind = "joined"
	EventLeft        EventKind = "left"
	EventLost        EventKind = "lost"
	EventDaemonEnded EventKind = "daemon-ended"
	EventReported    EventKind = "reported"
	EventRefuted     EventKind = "refuted"
	EventSwitchedOff EventKind = "switched-off"
	// EventFenced and FenceFailed have an Op.
	EventFenced      EventKind = "fenced"
	EventFenceFailed EventKind = "fence-failed"
)

// The kinds of rgmanager.
const (
	// EventDecided has a Decision.
	EventDecided EventKind = "decided"
	// EventMoved says that a service of a node that had failed or was leaving runs again.
	EventMoved EventKind = "moved"
)

// Event is something that has happened to a node or a service.
type Event struct {
	Time time.Time `json:"time"`
	Kind EventKind `json:"kind"`
	// ID is the same on all nodes that have seen the event, whatever their clocks say.
	ID string `json:"id"`
	// Node and Service are those that it happened to, or "".
	Node    string `json:"node,omitempty"`
	Service string `json:"service,omitempty"`
	// By is the node that did it or saw it, or the voter that reported it.
	By string `json:"by,omitempty"`
	// To is the node where a service has moved.
	To     string `json:"to,omitempty"`
	Detail string `json:"detail,omitempty"`
	// Instance is as in fencing.Witnessed.
	Instance uint32 `json:"instance,omitempty"`
	// Heard is about when a lost node was last heard; zero if that is not known.
	Heard time.Time `json:"heard,omitzero"`
	// Method and Device are the names that those of Op had then.
	Method   string    `json:"method,omitempty"`
	Device   string    `json:"device,omitempty"`
	Op       *FenceOp  `json:"op,omitempty"`
	Decision *Decision `json:"decision,omitempty"`
}

// EventQuery selects events. An empty field selects all.
type EventQuery struct {
	Kind          EventKind
	Node, Service string
}
