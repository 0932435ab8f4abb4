package configapply

import (
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Scripts and the clients of ricci read these errors, so they keep the words and capitals of cman.
//
//nolint:staticcheck // the capitals are those of cman
var (
	// ErrAlreadyInForce means that all members use the file, and that there was nothing to activate.
	ErrAlreadyInForce = errors.New("Not reloading, " + confchange.NotNewer)
	// ErrInvalid means that the file has faults. Options.Progress has got them.
	ErrInvalid = errors.New("configuration is not valid")
	// ErrNotSent means that a member did not get the file. Options.Progress has got the reason.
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

var (
	// ErrOutdated means that somebody else has changed the configuration since it was read.
	ErrOutdated = rpc.Errorf("outdated", "somebody else has changed the configuration in the meantime")
	// ErrPendingEdit means that Apply would replace an edit of a node's cluster.conf, which would be lost.
	ErrPendingEdit = errors.New("has changes in cluster.conf that are not active")
	// ErrInterrupted means that the caller has stopped waiting.
	ErrInterrupted = errors.New("interrupted; " + goesOn)

	errUnknownFile = errors.New("it does not have that file")
)

const goesOn = "the cluster will finish the change if it has begun, and roll it back if a service does not start: " +
	`see "haobox config history" for the result, or revert it with "haobox config undo"`

// codes are the errors that keep their identity on the way from the worker, by the Code of a confchange.Outcome
// or Answer.
var codes = map[string]error{
	"outdated": ErrOutdated, "in force": ErrAlreadyInForce, "pending edit": ErrPendingEdit, "invalid": ErrInvalid,
	"not running": cluster.ErrNotRunning, "unknown file": errUnknownFile,
}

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
	return reportedError{o.Error, codes[o.Code]}
}

// reportedError is the error of another process. kind may be nil.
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
