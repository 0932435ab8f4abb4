// This file adapts the service functions of RHEL 6's ricci ("the original") to package service, which also implements
// "haobox service".

package server

import (
	"context"
	"errors"
	"strings"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/api"
)

// serviceVerb is a function for one service. node is "" or the whole name of a node.
type serviceVerb func(ctx context.Context, o service.Operator, name, node string) (service.Result, error)

// onService returns the handler for a verb. It checks and waits as "haobox service" does. The original's clients
// cannot answer a request for confirmation, so the handler answers each with yes.
func onService(verb serviceVerb) handler {
	return func(w *Worker, ctx context.Context, in ricci.Vars) (_ ricci.Vars, err error) {
		var r clusterops.ServiceRequest
		r.Service, err = name(in, "servicename")
		if err == nil && in.String("nodename") != "" {
			r.Node, err = name(in, "nodename")
		}
		if err != nil {
			return nil, err
		}
		given := r.Service // Resolve rewrites both names. Only that of the node is needed in its complete form.
		local := clusterops.Local{Node: w.ConfigApply}
		o := service.NewOperator(ctx, local, clusterops.ChangeOptions{}, clusterops.Waiting{})
		o.Wait, o.Confirm = serviceLimit, func(string, ...string) error { return nil }
		st, err := o.Cluster.Status(ctx)
		if err == nil {
			_, err = r.Resolve(st) // As for clusvcadm, the beginning of a node's name is enough.
		}
		if err == nil {
			_, err = verb(ctx, o, given, r.Node)
		}
		// An error may quote what an application has answered. Remove that, because the error is logged, and users who
		// may only view the cluster can read the log.
		if err != nil && !errors.As(err, new(missingError)) {
			err = errors.New(api.WithoutAnswers(err.Error()))
		}
		return nil, err
	}
}

// startService relocates a service that is running, because the original's clients have no other way to ask for that.
func startService(ctx context.Context, o service.Operator, name, node string) (service.Result, error) {
	st, err := o.Cluster.Status(ctx)
	if err != nil {
		return service.Result{}, err
	}
	s := st.Service(st.FullName(name))
	if s == nil || s.InstanceOf != "" { // An instance of a clone never moves.
		return o.Start(ctx, name, node)
	}
	if s.State.Running() || s.State == api.ServiceMigrating {
		o.NoMigration = true // A virtual machine is stopped and started. Clients ask for a migration separately.
		return o.Move(ctx, name, node)
	}
	return o.Start(ctx, name, node)
}

func stopService(ctx context.Context, o service.Operator, name, _ string) (service.Result, error) {
	return o.Stop(ctx, name)
}

func restartService(ctx context.Context, o service.Operator, name, _ string) (service.Result, error) {
	return o.Restart(ctx, name)
}

func migrateService(ctx context.Context, o service.Operator, name, node string) (service.Result, error) {
	if node == "" {
		return service.Result{}, missingError("nodename")
	}
	return o.Move(ctx, "vm:"+strings.TrimPrefix(name, "vm:"), node)
}
