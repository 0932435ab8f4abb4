package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/why"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/util/xmldoc"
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
	CallStatus   = Call[struct{}, *api.Status]{Name: "cluster_status"}
	CallPage     = Call[struct{}, *health.Page]{Name: "cluster_page"}
	CallWhy      = Call[string, why.Explanation]{Name: "cluster_why"}
	CallPlan     = Call[string, api.Plan]{Name: "cluster_plan"}
	CallConfig   = Call[struct{}, []byte]{Name: "get_cluster_config"}
	CallHistory  = Call[struct{}, []api.Revision]{Name: "cluster_history"}
	CallRevision = Call[int, []byte]{Name: "get_cluster_revision"}

	CallRequest = Call[api.Request, api.Answer]{"cluster_request", func(r api.Request) string {
		return strings.TrimSuffix(fmt.Sprintf("%s %s on node %d", r.Action, r.Service, r.Target), " on node 0")
	}}
	CallPromote = Call[api.Promote, api.Answer]{"cluster_promote", func(p api.Promote) string {
		return fmt.Sprintf("%s on %s, accept loss: %t", p.Service, p.Node, p.AcceptLoss)
	}}
	CallApply = Call[Application, api.Change]{"cluster_apply", func(a Application) string {
		return fmt.Sprintf("after version %d, check only: %t, force: %t",
			a.Options.Base, a.Options.Check, a.Options.Force)
	}}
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
	CallProofs  = Call[struct{}, []api.ProofStatus]{Name: "cluster_proofs"}
	CallProve   = Call[ProofOrder, []api.ProofStatus]{"cluster_prove", func(o ProofOrder) string { return o.Node }}
	CallStandby = Call[StandbyOrder, string]{"cluster_standby",
		func(o StandbyOrder) string { return fmt.Sprintf("%s, on: %t", o.Node, o.On) }}
)

// ProofOrder is the argument of CallProve.
type ProofOrder struct {
	Node   string `json:"node"`
	Insist bool   `json:"insist"`
}

// StandbyOrder is the argument of CallStandby.
type StandbyOrder struct {
	Node  string        `json:"node"`
	On    bool          `json:"on"`
	Limit time.Duration `json:"limit"`
}

// Application is the argument of CallApply.
type Application struct {
	Text    []byte           `json:"text"`
	Options api.ApplyOptions `json:"options"`
}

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
	// A change that is refused still says what it would have done.
	return step(text, Module, f.Name, append(f.arguments(in), ricci.Bool(OrFail, f.Name != CallApply.Name))...)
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
	case CallApply.Name:
		_, err = CallApply.Result(result)
	case CallRemove.Name:
		_, err = CallRemove.Result(result)
	case CallLifecycle.Name:
		_, err = CallLifecycle.Result(result)
	case CallStandby.Name:
		err = unlessSaved(CallStandby.Result(result))
	case CallRequest.Name:
		err = refusalOf(CallRequest.Result(result))
	}
	return err
}

func unlessSaved(unsaved string, err error) error {
	if unsaved != "" {
		return errors.New(shorten(unsaved))
	}
	return err
}

func refusalOf(a api.Answer, err error) error {
	if err == nil && a.Code != api.ResultOK && a.Code != api.ResultAlreadyRunning {
		err = errors.New(shorten(cmp.Or(a.Reason, a.Code.String())))
	}
	return unlessSaved(a.Unsaved, err)
}

// Store replaces the cluster.conf of a node where the cluster is stopped. replaces is as in StoreOrder.
func (c *Client) Store(ctx context.Context, doc *xmldoc.Document, replaces int) error {
	_, err := CallStore.On(ctx, c, StoreOrder{Text: doc.Bytes(), Replaces: replaces})
	if errors.Is(err, ErrUnsupported) { // It is the ricci of RHEL 6.
		return c.Run(ctx, SetConfig(doc, replaces))
	}
	return err
}
