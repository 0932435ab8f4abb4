// Package rpc is the mechanism of the node API: typed operations, a table of their handlers, and one wire format. It
// knows nothing of clusters. The operations themselves are listed in package admin/nodeapi.
//
//	var Standby = rpc.Operation[StandbyRequest, StandbyResult]{Name: "node.standby", Permission: access.RunNodes}
//
//	table := rpc.Table{Standby.Handle(standby)}             // on the node
//	result, err := Standby.Call(ctx, node, StandbyRequest{}) // in any client
//
// A handler reports progress with [Progress], and asks with [Confirm]. A question ends the call. The client asks its
// user and calls again, so the handler repeats its checks, and holds no lock while a person thinks.
package rpc

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/util/access"
)

const (
	// DefaultLimit bounds an operation that has no Limit. Our choice: enough to read and write some small files on a
	// busy machine.
	DefaultLimit = 30 * time.Second
	// WaitLimit is for an operation whose input says how long to wait. Our choice: longer than any agent runs.
	WaitLimit = 12 * time.Hour
	// ReplyMargin is how much longer than an operation's limit a client waits for the reply. Our choice.
	ReplyMargin = 10 * time.Second
)

// None is the input or the output of an operation that has none.
type None = struct{}

// Spec describes an operation, apart from its types.
type Spec struct {
	// Name is a noun and a verb, such as "node.standby".
	Name string
	// Summary is one sentence for the OpenAPI document.
	Summary string
	// Permission is what a user of luci needs. A node refuses access.Root to every console, which is any client other
	// than root on a node, such as luci.
	Permission access.Permission
	// Guests says that the operation is for guests: clients that the node does not trust yet, such as a machine that
	// wants to join. Guests may call no other operation. The handler must authenticate them.
	Guests bool
	// ReadOnly says that the operation changes nothing, so a client may repeat it on another node.
	ReadOnly bool
	// Limit bounds the handler. 0 means DefaultLimit.
	Limit time.Duration
}

// TimeLimit returns Limit or its default.
func (s Spec) TimeLimit() time.Duration { return cmp.Or(s.Limit, DefaultLimit) }

// Operation is a Spec with the types of its input and output, which travel as JSON.
type Operation[In, Out any] Spec

// Targeted is implemented by an input that names what it acts on, such as a service or a node. Audit logs record the
// target, and luci checks a grant for one service against it. It must not contain a secret.
type Targeted interface{ Target() string }

// Request is one call of an operation.
type Request struct {
	Operation string          `json:"operation"`
	Input     json.RawMessage `json:"input,omitempty"`
	// Cluster is the name of the cluster that the client means. A node of another one refuses. "" means any.
	Cluster string `json:"cluster,omitempty"`
	Origin
	Answers
}

// Origin says who has sent a request.
type Origin struct {
	// User is the person who asks, as the client states it. It is not verified.
	User string `json:"user,omitempty"`
	// Node is the member that asks, as that member states it. It is "" for other clients.
	Node string `json:"node,omitempty"`
	// Console names a client that is not root on a cluster node. The listener sets it, whatever the client says.
	Console string `json:"console,omitempty"`
	// Call is a random ID that the client chooses, so that a later request can refer to this one. It may be empty.
	Call string `json:"call,omitempty"`
	// Guest is the address of a client without any trust, such as a machine that wants to join. The listener sets it.
	Guest netip.AddrPort `json:"guest,omitzero"`
}

// Reply is the end of a call. It can have an output together with an error.
type Reply struct {
	Output json.RawMessage `json:"output,omitempty"`
	Error  *Error          `json:"error,omitempty"`
}

// Endpoint carries out requests. It is a Table, or a way to one.
type Endpoint interface {
	// Call waits for the reply, and passes each line of progress on meanwhile; progress must not be nil. An error
	// means that no reply has come. The outcome is then unknown, unless the error wraps ErrUnreachable.
	Call(ctx context.Context, r Request, progress func(line string)) (Reply, error)
}

// Dialog is the user's side of a call. Its zero value drops the progress, and returns a question as an *Error.
type Dialog struct {
	// User is the person who asks.
	User string
	// Call becomes Origin.Call.
	Call string
	// Answers are given in advance.
	Answers
	// Progress gets a line for each thing that takes time. It may be nil.
	Progress func(line string)
	// Ask returns nil if the user agrees. Its error ends the call. It may be nil.
	Ask func(Question) error
}

// Call carries out the operation without a user. See Run for the errors.
func (o Operation[In, Out]) Call(ctx context.Context, to Endpoint, in In) (Out, error) {
	return o.Run(ctx, to, in, Dialog{})
}

// Run carries out the operation, and puts its questions to a user. An error of the handler is an *Error, and may come
// with an output. Other errors are those of Endpoint.Call and Dialog.Ask.
func (o Operation[In, Out]) Run(ctx context.Context, to Endpoint, in In, d Dialog) (out Out, err error) {
	r := Request{Operation: o.Name, Origin: Origin{User: d.User, Call: d.Call}, Answers: d.Answers}
	if r.Input, err = json.Marshal(in); err != nil {
		return out, fmt.Errorf("encode the input of %s: %w", o.Name, err)
	}
	reply, err := d.converse(ctx, to, r, Spec(o).TimeLimit()+ReplyMargin)
	if err != nil {
		return out, err
	}
	if reply.Output != nil {
		if err := json.Unmarshal(reply.Output, &out); err != nil {
			return *new(Out), fmt.Errorf("read the output of %s: %w", o.Name, err)
		}
	}
	if reply.Error != nil {
		return out, reply.Error
	}
	return out, nil
}

// maxRemembered bounds the lines of progress that a client keeps in order not to show them twice. Our choice.
const maxRemembered = 64

// converse repeats a request until its reply is not a new question.
func (d Dialog) converse(ctx context.Context, to Endpoint, r Request, limit time.Duration) (Reply, error) {
	var shown []string
	for {
		// After an answer the handler starts over, and sends the same lines of progress up to its question.
		// repeated has those that are still to come, so that the user does not see them twice.
		repeated := shown
		attempt, cancel := context.WithTimeout(ctx, limit)
		reply, err := to.Call(attempt, r, func(line string) {
			if len(repeated) > 0 && repeated[0] == line {
				repeated = repeated[1:]
				return
			}
			repeated = nil
			if len(shown) < maxRemembered {
				shown = append(shown, line)
			}
			if d.Progress != nil {
				d.Progress(line)
			}
		})
		cancel()
		if err != nil {
			return reply, err
		}
		if reply.Error == nil || d.Ask == nil {
			return reply, nil
		}
		q := reply.Error.Question
		if q == nil || slices.Contains(r.Confirmed, q.ID) {
			return reply, nil
		}
		if err := d.Ask(*q); err != nil {
			return Reply{}, err
		}
		r.Confirmed = append(slices.Clip(r.Confirmed), q.ID)
	}
}
