// This file has the record of a long operation, such as a rolling update ("roll") or a drill. One node, the leader,
// runs its steps, and every member keeps a copy of the record. If the leader fails, another member takes over, which
// begins a new "term". If a person resumes or cancels an interrupted operation, that begins a new "attempt".

package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform"
)

// OperationsFile is this node's copy of the record of long operations: the latest Operation of each kind, as a list
// in JSON. Package admin/nodeapi/longop writes it. It can contain command lines, so only root may read it.
const OperationsFile = "/var/lib/haobox/operations.json"

// OperationState says how far a long operation has come.
type OperationState string

// These are the states of an operation. An interrupted one waits for a person to resume or cancel it.
const (
	OperationRunning     OperationState = "running"
	OperationInterrupted OperationState = "interrupted"
	OperationDone        OperationState = "done"
	OperationFailed      OperationState = "failed"
	OperationCancelled   OperationState = "cancelled"
)

// OperationSummary is the part of an Operation that every viewer may see.
type OperationSummary struct {
	// ID stays the same when the operation is resumed.
	ID string `json:"id"`
	// Kind is a word such as "roll".
	Kind string `json:"kind"`
	// Title names the operation within a sentence: "a drill of web".
	Title string         `json:"title"`
	State OperationState `json:"state"`
	// By names the person who last started, resumed or cancelled it, and the node.
	By    string    `json:"by"`
	Began time.Time `json:"began"`
	// Leader is the node that runs the steps, or that ran them last.
	Leader string `json:"leader"`
	// Step has begun, and is neither completed nor undone. It is "" if there is no such step.
	Step string `json:"step,omitempty"`
	// Detail says more about the step.
	Detail string `json:"detail,omitempty"`
	// Fault says why the operation is stopping or has stopped.
	Fault string `json:"fault,omitempty"`
}

// Unfinished reports whether the operation is running or interrupted.
func (o OperationSummary) Unfinished() bool {
	return o.State == OperationRunning || o.State == OperationInterrupted
}

// Describe says where the operation is, or how it has ended.
func (o OperationSummary) Describe() string {
	at := ""
	if o.Step != "" {
		at = " at " + o.Step
	}
	switch {
	case o.State == OperationDone:
		return o.Title + " is done"
	case o.State == OperationCancelled:
		return o.Title + " was cancelled"
	case o.State == OperationFailed:
		return o.Title + " has failed: " + o.Fault
	case o.State == OperationInterrupted:
		return fmt.Sprintf("%s has stopped%s: %s", o.Title, at, o.Fault)
	case o.Fault != "":
		return fmt.Sprintf("%s is stopping%s: %s", o.Title, at, o.Fault)
	case o.Detail != "":
		return fmt.Sprintf("%s is in progress: %s (started by %s)", o.Title, o.Detail, o.By)
	}
	return fmt.Sprintf("%s is in progress%s (started by %s)", o.Title, at, o.By)
}

// RollKind is the Kind of "haobox roll", which has its own options and alerts.
const RollKind = "roll"

// Remedy names the commands for an unfinished operation.
func (o OperationSummary) Remedy() string {
	follow, resume, cancel := "cluster operation follow", "cluster operation resume", "cluster operation cancel"
	if o.Kind == RollKind {
		follow, resume, cancel = "roll --wait", "roll --resume", "roll --abort"
	}
	if o.State == OperationRunning {
		return fmt.Sprintf(`"haobox %s" shows its progress`, follow)
	}
	return fmt.Sprintf(`continue with "haobox %s", or cancel with "haobox %s"`, resume, cancel)
}

// Halt is a request to stop an operation. A higher value overrides a lower one.
type Halt int

// HaltInterrupt is the Ctrl-C of the caller, and HaltCancel is "haobox cluster operation cancel".
const (
	HaltInterrupt Halt = iota + 1
	HaltCancel
)

// Operation is a long operation, such as a roll. Nodes of different releases exchange it, so a field keeps its name
// and its meaning. Only the process that has begun a term changes it during that term, except for Halt.
type Operation struct {
	OperationSummary
	// Version is the version of this kind's steps and of its Data. A program with another one does not continue the
	// operation.
	Version int `json:"version"`
	// Cluster is the name of the only cluster in which the operation counts.
	Cluster string `json:"cluster"`
	// Permission is what a user needs to start the operation.
	Permission access.Permission `json:"permission"`

	// Generation grows with each new operation of the kind, Term with each new leader, and Serial with each change.
	Generation int64  `json:"generation"`
	Term       uint64 `json:"term"`
	Serial     uint64 `json:"serial"`
	// Attempt grows when a person resumes or cancels the interrupted operation.
	Attempt int `json:"attempt"`
	// Call identifies the call that has begun this attempt.
	Call string `json:"call,omitempty"`
	// Halt is what has been asked of this attempt. Any node may raise it.
	Halt Halt `json:"halt,omitempty"`
	// Takeovers counts the leaders that this attempt has lost.
	Takeovers int `json:"takeovers,omitempty"`
	// Offered says that Leader has been asked to take over, and has not begun yet.
	Offered bool `json:"offered,omitempty"`
	// Unlocked says that the leader works without the cluster's lock, because the cluster is not running on its node.
	Unlocked bool `json:"unlocked,omitempty"`

	// Completed are the steps that are done and not undone.
	Completed []string `json:"completed,omitempty"`
	// Committed says that the point of no return has been reached. It never becomes false again.
	Committed bool `json:"committed,omitempty"`
	// Audit is the line with which each node logs the beginning of an attempt.
	Audit string `json:"audit,omitempty"`
	// Data is the input and the state of the steps. Only the kind can read it.
	Data json.RawMessage `json:"data,omitempty"`
	// Log has the last lines of the progress, and Dropped counts those before them.
	Log     []string `json:"log,omitempty"`
	Dropped int      `json:"dropped,omitempty"`
}

// ReadOperations returns the operations of a cluster from OperationsFile, the newest first. A file that is missing or
// damaged has none: the other members have copies.
func ReadOperations(files platform.FS, cluster string) (all []Operation, err error) {
	all, err = decodeOperations(files)
	if errors.Is(err, statefile.ErrDamaged) {
		return nil, nil
	}
	return slices.DeleteFunc(all, func(o Operation) bool { return o.Cluster != cluster }), err
}

// CheckOperationsFile fails if OperationsFile exists, but is unreadable or damaged. The error says what to do.
func CheckOperationsFile(files platform.FS) error {
	_, err := decodeOperations(files)
	return err
}

var operationsFile = statefile.JSON[[]Operation]{Path: OperationsFile, Mode: statefile.Private}

// WriteOperations replaces OperationsFile.
func WriteOperations(files platform.FS, all []Operation) error {
	return operationsFile.Write(files, all)
}

// decodeOperations returns all that OperationsFile has. A missing file is not an error.
func decodeOperations(files platform.FS) ([]Operation, error) {
	all, err := operationsFile.Read(files)
	if err != nil {
		return nil, fmt.Errorf("read the record of operations: %w; repair or remove %s", err, OperationsFile)
	}
	return all, nil
}

// KeyOperation is the kind of operation that changes the cluster's key.
const KeyOperation = "key"

// KeysChangingError is the refusal of CheckKeys while the change is running, so that it may end without a person.
type KeysChangingError struct{ error }

// CheckKeys fails while the members may have different key files. A corosync that read its file now would be cut off.
// A damaged record counts as a missing one, because a refusal would last until the next operation rewrites the file.
func CheckKeys(files platform.FS, cluster string) error {
	all, err := ReadOperations(files, cluster)
	if errors.Is(err, fs.ErrPermission) { // Whoever may not read the record may not reload corosync either.
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot tell whether the cluster's key is being changed: %w", err)
	}
	for _, o := range all {
		pastNoReturn := o.Committed && o.Unfinished()
		if o.Kind != KeyOperation || !pastNoReturn {
			continue
		}
		err := fmt.Errorf("the nodes may have different keys, because %s; %s", o.Describe(), o.Remedy())
		if o.State == OperationRunning {
			return KeysChangingError{err}
		}
		return err
	}
	return nil
}
