package configapply

import (
	"errors"
	"fmt"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Scripts and the clients of ricci read these errors, so they keep the words and capitals of cman, the cluster manager
// that haobox replaces. That includes the misspelled "retrive".
//
//nolint:staticcheck // the capitals are those of cman
var (
	// ErrAlreadyInForce means that all members use the file, and that there was nothing to activate.
	ErrAlreadyInForce = errors.New("Not reloading, " + confchange.NotNewer)
	// ErrInvalid means that the file has faults. They have been reported through Options.Progress.
	ErrInvalid = errors.New("configuration is not valid")
	// ErrNotSent means that a member did not get the file. The reason has been reported through Options.Progress.
	ErrNotSent = errors.New("ccs_sync failed.\nIf you have distributed the config file yourself, " +
		"try re-running with -S")
	// ErrAlreadyActive means that corosync is running already.
	ErrAlreadyActive = errors.New("Node is already active")

	errNoVersion       = errors.New("Unable to retrive the new config version")
	errCorosyncRefuses = errors.New("Not joining, corosync cannot run with this configuration")
	errNodeNotFound    = errors.New("Cannot find node name in cluster.conf")
	errLongClusterName = errors.New("Invalid cluster name")
	errNotReloading    = errors.New("Not reloading")
	errNotJoining      = errors.New("Not joining")
	errLoading         = errors.New("Error loading configuration in corosync/cman")
)

// These errors have no counterpart in cman.
var (
	// ErrOutdated means that somebody else has changed the configuration since it was read.
	ErrOutdated = rpc.Errorf("outdated", "somebody else has changed the configuration in the meantime")
	// ErrPendingEdit means that Apply would replace an edit of a node's cluster.conf, which would be lost. Its
	// text follows the name of that node.
	ErrPendingEdit = errors.New("has changes in cluster.conf that are not active")
	// ErrInterrupted means that the caller has stopped waiting.
	ErrInterrupted = errors.New("interrupted; " + goesOn)

	// errUnknownFile is a member's answer to an order about a file that it does not have.
	errUnknownFile = errors.New("it does not have that file")
)

// goesOn ends the message for a user whose command returns before the change has a result.
const goesOn = "the cluster will finish the change if it has begun, and roll it back if a service does not start: " +
	`see "haobox config history" for the result, or revert it with "haobox config undo"`

// codes lists the errors that errors.Is must still recognize after they have come from another process: the worker
// that carries out a change, or another member. Such an error travels as its text and its key in this map.
var codes = map[string]error{
	"outdated": ErrOutdated, "in force": ErrAlreadyInForce, "pending edit": ErrPendingEdit, "invalid": ErrInvalid,
	"not running": cluster.ErrNotRunning, "unknown file": errUnknownFile,
}

// codeOf returns the key in codes of the error that err wraps, or "" if there is none.
func codeOf(err error) string {
	for code, known := range codes {
		if errors.Is(err, known) {
			return code
		}
	}
	return ""
}

// errorOf returns the error of an outcome, or nil.
func errorOf(o confchange.Outcome) error {
	if o.Error == "" {
		return nil
	}
	return reportedError{text: o.Error, kind: codes[o.Code]}
}

// reportedError is the error of another process. kind is its entry in codes, or nil.
type reportedError struct {
	text string
	kind error
}

func (e reportedError) Error() string { return e.text }

func (e reportedError) Unwrap() error { return e.kind }

// notReloading is the error of an activation that has not begun.
func notReloading(reason error) error { return fmt.Errorf("%w, %w", errNotReloading, reason) }

// RefusedError means that the cluster does not take a file, and runs as before.
type RefusedError struct {
	File   string
	Reason error
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("Not reloading, %v. Correct %s on each node that has it, or copy %s over it: "+
		"the cluster would use it after a restart", e.Reason, e.File, config.RunningPath)
}

func (e *RefusedError) Unwrap() error { return e.Reason }

// IncompleteError means that an activation has failed after the last step that can be undone.
type IncompleteError struct {
	Version int
	Reason  error
}

func (e *IncompleteError) Error() string {
	return fmt.Sprintf("%v: version %d is not active everywhere: %v", errLoading, e.Version, e.Reason)
}

func (e *IncompleteError) Unwrap() error { return e.Reason }
