// This file declares the calls of the node API behind "haobox cluster operation", and the one between members.
//
// A long operation has steps, and its leader holds the cluster's one lock while they run. Its kind says what it does,
// such as a roll or the removal of a node. Each member keeps a record with the latest operation of each kind, so that
// it can take over if the leader is lost.

package longop

import (
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// exchangeLimit is how long a node gets to store the record. Our choice: its worker may have to start first.
const exchangeLimit = 10 * time.Second

// These are the operations of the node API that work for all kinds of long operations.
var (
	List = rpc.Operation[rpc.None, Listing]{
		Name: "operation.list", Summary: "List the latest long operation of each kind.",
		Permission: access.View, ReadOnly: true,
	}
	Follow = rpc.Operation[Selection, api.OperationSummary]{
		Name: "operation.follow", Summary: "Show the progress of a long operation, and wait for its result.",
		Permission: access.View, ReadOnly: true, Limit: rpc.WaitLimit,
	}
	Resume = rpc.Operation[Selection, api.OperationSummary]{
		Name: "operation.resume", Summary: "Resume an interrupted operation, and wait for its result.",
		Permission: access.Administer, Limit: rpc.WaitLimit,
	}
	Cancel = rpc.Operation[CancelRequest, api.OperationSummary]{
		Name: "operation.cancel", Summary: "Stop a long operation, and undo its steps.",
		Permission: access.Administer, Limit: rpc.WaitLimit,
	}
	Interrupt = rpc.Operation[InterruptRequest, Interruption]{
		Name: "operation.interrupt", Summary: "Pass Ctrl-C on to the operation that this client started.",
		Permission: access.RunServices,
	}
	Exchange = rpc.Operation[Offer, Holding]{
		Name: "operation.exchange", Summary: "Merge a member's record of long operations with this node's.",
		Permission: access.Root, Limit: exchangeLimit,
	}
)

// Listing is the output of List.
type Listing struct {
	// Operations are the latest of each kind, the newest first.
	Operations []api.OperationSummary `json:"operations"`
}

// Selection names an operation.
type Selection struct {
	// ID is an operation's ID or kind. The default is the newest that is unfinished, or else the newest.
	ID string `json:"id,omitempty"`
}

// Target implements rpc.Targeted.
func (s Selection) Target() string { return s.ID }

// CancelRequest is the input of Cancel.
type CancelRequest struct {
	Selection
	// Force gives up an interrupted operation without undoing anything.
	Force bool `json:"force,omitempty"`
}

// InterruptRequest is the input of Interrupt.
type InterruptRequest struct {
	// Call is the token that the client sent with the call that started the operation.
	Call string `json:"call"`
}

// Target implements rpc.Targeted. It hides the token, because whoever knows that can interrupt the operation.
func (InterruptRequest) Target() string { return "" }

// Interruption is the output of Interrupt.
type Interruption struct {
	// Found is false if the call has started no operation that is running.
	Found bool `json:"found"`
}

// Offer is the input of Exchange.
type Offer struct {
	// Operations are what the caller knows. The node merges them into its record.
	Operations record `json:"operations,omitempty"`
	// Kind limits the answer to one kind.
	Kind string `json:"kind,omitempty"`
}

// Target implements rpc.Targeted.
func (o Offer) Target() string { return o.Kind }

// Holding is the output of Exchange: what the node holds that the caller may not know of.
type Holding struct {
	// Operations are those that would change the record that was offered.
	Operations record `json:"operations,omitempty"`
	// Busy says that a process on the node holds the lock for long operations.
	Busy bool `json:"busy,omitempty"`
}
