// This file offers operate.Cluster to luci, for its pages and its API. A new way to administer a cluster is a row
// here, and no function of its own.

package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
)

// typedCall is a client.Call as this node offers it.
type typedCall struct {
	function
	// describe says what the call acts on. It is nil for a call that changes nothing.
	describe func(ricci.Vars) string
}

func typedCalls() []typedCall {
	type local = operate.Local
	return []typedCall{
		offer(client.CallPage, withoutArgument(local.Page)),
		offerOwn(client.CallStore, (*Worker).storeStopped),
		offerOwn(client.CallRemove, (*Worker).removeNode),
		offerOwn(client.CallLifecycle, (*Worker).lifecycle),
	}
}

func callFunctions() (all []function) {
	for _, call := range typedCalls() {
		all = append(all, call.function)
	}
	return all
}

// describeCall is describeArguments for any function. Of a typed call it describes the argument itself, and not
// what the client says about it.
func describeCall(c ricci.Call) string {
	for _, call := range typedCalls() {
		if call.name == c.Function && call.describe != nil {
			return " name=" + quote(call.describe(c.Vars))
		}
	}
	return describeArguments(c.Vars)
}

func (w *Worker) local() operate.Local { return operate.Local{Node: w.Rollout} }

func (w *Worker) removeNode(ctx context.Context, o client.RemovalOrder) (client.Removal, error) {
	return w.Node.RemoveNode(ctx, o)
}

func (w *Worker) lifecycle(ctx context.Context, o operate.LifecycleOrder) (operate.LifecycleResult, error) {
	return w.Node.Lifecycle(ctx, o)
}

// storeStopped replaces cluster.conf where no daemon could carry out a change. The node uses it at its next start.
func (w *Worker) storeStopped(ctx context.Context, o client.StoreOrder) (none struct{}, err error) {
	doc, err := config.Parse("cluster.conf", o.Text)
	if err != nil {
		return none, err
	}
	_, err = w.daemons(QuestionLimit).FenceDomain(ctx)
	if !api.IsNotRunning(err) {
		return none, errors.New("the cluster is not stopped on this node; apply the change when the node is a member")
	}
	release, err := w.LockConfig(ctx)
	if err != nil {
		return none, err
	}
	defer release()
	options := rollout.StoreOptions{KeepNewer: true}
	if o.Replaces != 0 {
		options.Replaces = &o.Replaces
	}
	return none, w.Rollout.Store(ctx, doc, options)
}

func withoutArgument[Out any](
	method func(operate.Local, context.Context) (Out, error),
) func(operate.Local, context.Context, struct{}) (Out, error) {
	return func(l operate.Local, ctx context.Context, _ struct{}) (Out, error) { return method(l, ctx) }
}

// offer offers a method of operate.Local.
func offer[In, Out any](
	call client.Call[In, Out], method func(operate.Local, context.Context, In) (Out, error),
) typedCall {
	return offerOwn(call, func(w *Worker, ctx context.Context, in In) (Out, error) {
		return method(w.local(), ctx, in)
	})
}

// offerOwn offers a method of the worker.
func offerOwn[In, Out any](
	call client.Call[In, Out], method func(*Worker, context.Context, In) (Out, error),
) typedCall {
	read := func(vars ricci.Vars) (in In, err error) {
		err = json.Unmarshal([]byte(vars.String(client.Result)), &in)
		return in, err
	}
	f := typedCall{function: function{module: client.Module, name: call.Name, kind: readOnly, limit: shortLimit}}
	if call.Describe != nil {
		f.kind, f.limit = atMostOnce, serviceLimit
		f.describe = func(vars ricci.Vars) string {
			in, _ := read(vars) // Such a call is refused.
			return call.Describe(in)
		}
	}
	f.run = func(w *Worker, ctx context.Context, vars ricci.Vars) (ricci.Vars, error) {
		in, err := read(vars)
		if err != nil {
			return nil, fmt.Errorf("read the argument: %w", err)
		}
		out, err := method(w, ctx, in)
		reply := client.Reply[Out]{Value: out, Outdated: errors.Is(err, operate.ErrOutdated)}
		if err != nil {
			reply.Error = api.WithoutAnswers(err.Error()) // luci shows a failed task to all of its users.
		}
		if err != nil && call.Describe != nil { // The function has a result, so the log will call it done.
			w.Log.Infof("%s has failed: %s", call.Name, reply.Error)
		}
		result, err := asJSON(reply)
		if orFail, _ := vars.Bool(client.OrFail); orFail && err == nil {
			err = client.Failure(call.Name, result)
		}
		return result, err
	}
	return f
}
