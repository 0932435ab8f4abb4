package client

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/daemon/health"
)

// Call is the one typed way to administer a cluster through ricci: a method of operate.Cluster, or the work of
// another command of haobox, as a function of Module. Its argument and its result travel as JSON.
type Call[In, Out any] struct {
	// Name is that of the function.
	Name string
	// Describe returns what the call acts on, for the node's log. It is nil for a call that changes nothing.
	Describe func(In) string
}

// These are the calls. "get_" makes the node log who has asked.
var (
	CallPage = Call[struct{}, *health.Page]{Name: "cluster_page"}

	CallStore = Call[StoreOrder, struct{}]{"cluster_store",
		func(o StoreOrder) string { return fmt.Sprint("after version ", o.Replaces) }}
	CallRemove = Call[RemovalOrder, Removal]{"cluster_remove", func(o RemovalOrder) string {
		return fmt.Sprintf("%s, check only: %t, force: %t", o.Node, o.Options.Check, o.Options.Force)
	}}
	// CallLifecycle starts, stops or fences. The client has asked its user, or only wants the plan.
	CallLifecycle = Call[operate.LifecycleOrder, operate.LifecycleResult]{"cluster_lifecycle",
		func(o operate.LifecycleOrder) string {
			return fmt.Sprintf("%s %s, check only: %t, force: %t, off: %v", o.Action, o.Node, o.Check, o.Force, o.Off)
		}}
)

// StoreOrder is the argument of CallStore, which replaces the cluster.conf of a node where the cluster is stopped.
type StoreOrder struct {
	Text []byte `json:"text"`
	// Replaces is the version that the node must have. With 0 it may have any that is not newer.
	Replaces int `json:"replaces,omitempty"`
}

// RemovalOrder is the argument of CallRemove, which is "haobox node remove". With Options.Check, it ends where that
// command asks its question.
type RemovalOrder struct {
	Node    string           `json:"node"`
	Options api.ApplyOptions `json:"options"`
}

// Removal is the result of CallRemove.
type Removal struct {
	// Plan says in sentences what the removal does.
	Plan []string `json:"plan,omitempty"`
	// Wiped says that the node has removed the cluster's files.
	Wiped bool `json:"wiped,omitempty"`
	// Done says how the trust has ended, Notes what a person should know, and Left what a person still has to do.
	Done  []string `json:"done,omitempty"`
	Notes []string `json:"notes,omitempty"`
	Left  []string `json:"left,omitempty"`
	// Passwords names those that the node has known, without their values.
	Passwords []string `json:"passwords,omitempty"`
}

// Reply is the result of a Call. A method may return a value together with an error.
type Reply[Out any] struct {
	Value Out    `json:"value"`
	Error string `json:"error,omitempty"`
	// Outdated says that the error is operate.ErrOutdated.
	Outdated bool `json:"outdated,omitempty"`
}

// Refusal is the error that the method of a Call has returned. Any other error leaves its result unknown.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// On has a node carry out the call, and waits for its result.
func (f Call[In, Out]) On(ctx context.Context, c *Client, in In) (out Out, err error) {
	var vars ricci.Vars
	if f.Describe == nil {
		vars, err = c.ask(ctx, Module, f.Name, f.arguments(in)...)
	} else {
		vars, err = c.call(ctx, runLimit, ricci.Run(Module, f.Name, f.arguments(in)...))
	}
	if err != nil {
		return out, err
	}
	return f.Result(vars)
}

// Over is On for a Session.
func (f Call[In, Out]) Over(s *Session, in In) (out Out, err error) {
	vars, err := s.call(Module, f.Name, f.arguments(in)...)
	if err != nil {
		return out, err
	}
	return f.Result(vars)
}

func (f Call[In, Out]) arguments(in In) []ricci.Var {
	text, _ := json.Marshal(in) // The arguments have nothing that cannot be encoded.
	return []ricci.Var{ricci.String(Result, string(text))}
}

// OrFail is an argument of a Call. If it is true, a call that has a Failure ends its batch, and loses its value.
const OrFail = "or_fail"

// Step returns the call as a step of a batch, which outlives the connection. text says what it does.
func (f Call[In, Out]) Step(text string, in In) Step {
	return step(text, Module, f.Name, append(f.arguments(in), ricci.Bool(OrFail, true))...)
}

// Result reads what a node has answered to the call.
func (f Call[In, Out]) Result(vars ricci.Vars) (out Out, err error) {
	var reply Reply[Out]
	b, named := budgets[f.Name]
	if !named {
		b = budget{perNode: maxAnswer}
	}
	err = b.decode(vars, &reply)
	switch {
	case err != nil:
		return out, err
	case reply.Outdated:
		return reply.Value, operate.ErrOutdated
	case reply.Error != "":
		return reply.Value, Refusal(shorten(reply.Error))
	}
	return reply.Value, nil
}

// Failure returns why a step has not worked although its function has a result, or nil. Only a Call can fail so.
func Failure(function string, result ricci.Vars) (err error) {
	switch function {
	case CallRemove.Name:
		_, err = CallRemove.Result(result)
	case CallLifecycle.Name:
		_, err = CallLifecycle.Result(result)
	}
	return err
}
