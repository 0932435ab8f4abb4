//go:build linux

package corosync

import (
	"errors"
	"fmt"
)

// What can happen to a connection. Answers of the daemon itself are of type
// Error.
var (
	// ErrNotRunning means that nobody listens on the service's socket.
	ErrNotRunning = errors.New("corosync is not running")
	// ErrNotReady means that the daemon runs but did not let clients in within the limit
	// (its first synchronisation is not over).
	ErrNotReady = errors.New("corosync is not ready for clients")
	// ErrNotAllowed means that the daemon refuses this user. It lets in uid 0, gid 0 and
	// those named in a uidgid section of its configuration.
	ErrNotAllowed = errors.New("corosync refuses this user")
	// ErrNotDaemon means that the process that listens runs under another user than root
	// or this process's own, so it is not trusted with file names.
	ErrNotDaemon = errors.New("the listener is not corosync")
	// ErrNoService means that the daemon does not offer this service.
	ErrNoService = errors.New("corosync does not offer the service")
	// ErrLost means that the daemon is gone, or dropped the connection.
	ErrLost = errors.New("connection to corosync lost")
	// ErrTimeout means that no answer came within the limit. The connection remains usable.
	ErrTimeout = errors.New("corosync did not respond in time")
	// ErrProtocol means that something was received that no corosync 3 sends.
	ErrProtocol = errors.New("not the protocol of corosync 3")
	// ErrOverrun means that events were not read and exceeded Config.QueueLimit.
	ErrOverrun = errors.New("events of corosync were not read")
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("connection to corosync closed")
	// ErrTooBig means that a message or name exceeds its limit. Nothing was sent.
	ErrTooBig = errors.New("too big for corosync")
)

// Error is an answer of the daemon: a cs_error_t of corotypes.h other than
// CS_OK. Compare with errors.Is.
type Error int32

// The answers that occur. The numbers are those of corotypes.h.
const (
	ok               Error = 1
	ErrLibrary       Error = 2
	ErrVersion       Error = 3
	ErrInit          Error = 4
	ErrTimedOut      Error = 5
	ErrTryAgain      Error = 6
	ErrInvalidParam  Error = 7
	ErrNoMemory      Error = 8
	ErrBadHandle     Error = 9
	ErrBusy          Error = 10
	ErrAccess        Error = 11
	ErrNotExist      Error = 12
	ErrNameTooLong   Error = 13
	ErrExist         Error = 14
	ErrNoSpace       Error = 15
	ErrInterrupt     Error = 16
	ErrNameNotFound  Error = 17
	ErrNoResources   Error = 18
	ErrNotSupported  Error = 19
	ErrBadOperation  Error = 20
	ErrFailed        Error = 21
	ErrMessage       Error = 22
	ErrQueueFull     Error = 23
	ErrQueueMissing  Error = 24
	ErrBadFlags      Error = 25
	ErrMessageTooBig Error = 26
	ErrNoSections    Error = 27
	ErrNoContext     Error = 28
	ErrTooManyGroups Error = 30
	ErrSecurity      Error = 100
)

func (e Error) Error() string {
	texts := [...]string{
		ErrLibrary:       "library error",
		ErrVersion:       "wrong version",
		ErrInit:          "initialisation error",
		ErrTimedOut:      "timed out",
		ErrTryAgain:      "try again",
		ErrInvalidParam:  "invalid argument",
		ErrNoMemory:      "out of memory",
		ErrBadHandle:     "bad handle",
		ErrBusy:          "busy",
		ErrAccess:        "access denied",
		ErrNotExist:      "does not exist",
		ErrNameTooLong:   "name too long",
		ErrExist:         "already exists",
		ErrNoSpace:       "no space",
		ErrInterrupt:     "interrupted",
		ErrNameNotFound:  "name not found",
		ErrNoResources:   "no resources",
		ErrNotSupported:  "not supported",
		ErrBadOperation:  "bad operation",
		ErrFailed:        "operation failed",
		ErrMessage:       "message error",
		ErrQueueFull:     "queue full",
		ErrQueueMissing:  "no queue",
		ErrBadFlags:      "bad flags",
		ErrMessageTooBig: "too big",
		ErrNoSections:    "no more entries",
		ErrNoContext:     "no such context",
		ErrTooManyGroups: "too many groups",
		ErrSecurity:      "security error",
	}
	inTable := e >= 0 && int(e) < len(texts)
	if inTable && texts[e] != "" {
		return "corosync: " + texts[e]
	}
	return fmt.Sprintf("corosync: error %d", int32(e))
}
