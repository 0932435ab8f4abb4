package cluster

import (
	"errors"
	"fmt"
)

// Absence is the reason why the cluster engine, such as corosync, gives no Status. None of its values says anything
// about the other nodes, nor that the services of this one have ended.
type Absence int

// These are the values of Absence.
const (
	// Fault is anything else; the error says more.
	Fault Absence = iota
	// NotRunning means that this node is not a member, because its engine does not run.
	NotRunning
	// Denied means that the engine runs and does not talk to this user.
	Denied
	// Silent means that the engine runs and does not answer within the limit. It may be
	// stopped, and the others may have gone on without this node.
	Silent
	// Gone means that the engine ended while it was asked. This node is not a member.
	Gone
)

// AbsenceOf classifies an error of opening an engine or of asking it.
func AbsenceOf(err error) Absence {
	switch {
	case errors.Is(err, ErrNotRunning):
		return NotRunning
	case errors.Is(err, ErrDenied):
		return Denied
	case errors.Is(err, ErrSilent): // Such an error wraps ErrLost too, so it is tested first.
		return Silent
	case errors.Is(err, ErrLost):
		return Gone
	}
	return Fault
}

// StartAdvice tells an administrator how to start the engine.
const StartAdvice = `run "haobox node start", "haobox cluster start" if all nodes are stopped, ` +
	`or "cman_tool join" for corosync alone`

// StatusAdvice is the advice of a message about a cluster that is waiting. Only package statuspage has the facts to
// say more, such as whether it is safe to continue without a node.
const StatusAdvice = `"haobox status" shows how to continue`

// Unavailable is the error of asking for the status of the cluster: one line
// for people, and the cause for errors.Is.
type Unavailable struct {
	Why Absence
	Err error
}

// NewUnavailable classifies err with AbsenceOf.
func NewUnavailable(err error) *Unavailable { return &Unavailable{AbsenceOf(err), err} }

func (u *Unavailable) Unwrap() error { return u.Err }

func (u *Unavailable) Error() string {
	switch u.Why {
	case NotRunning:
		return "the cluster engine is not running on this node; " + StartAdvice
	case Denied:
		return "the cluster engine refuses this user; " +
			"run the command as root, or name the user in uidgid of its configuration"
	case Silent:
		return "the cluster engine does not answer; it may be suspended, so the cluster's state is unknown: " +
			"check its process and its log"
	case Gone:
		return "the cluster engine exited during the request; this node is no longer a member: see its log"
	}
	return fmt.Sprintf("ask the cluster engine: %v", u.Err)
}
