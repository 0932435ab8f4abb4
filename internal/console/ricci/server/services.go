// This file passes requests about services on to rgmanager.

package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/console/ricci"
)

// request has rgmanager carry out a request, and waits for the result.
func (w *Worker) request(ctx context.Context, r operate.ServiceRequest) (err error) {
	defer func() { err = asCommand("clusvcadm", err) }()
	before, err := w.daemons(rgmanagerLimit).Status(ctx)
	if err != nil {
		return err
	}
	request, err := r.Resolve(before)
	if err != nil {
		return err
	}
	a, err := w.daemons(serviceLimit).Request(ctx, request.Verified(before))
	switch {
	case err != nil:
		return err
	case a.Unsaved != "":
		return errors.New(a.Unsaved)
	case a.Code == api.ResultOK, a.Code == api.ResultAlreadyRunning:
		return nil
	}
	return errors.New(cmp.Or(operate.Reason(a, before), r.Attempt()+a.Code.String()))
}

// serviceAction returns the function for an action that needs nothing but the name of a service.
func serviceAction(action string) handler {
	return func(w *Worker, ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
		service, err := name(in, "servicename")
		if err != nil {
			return nil, err
		}
		return nil, w.request(ctx, operate.ServiceRequest{Action: action, Service: service})
	}
}

// readPlacement reads a request that names a service, and may name a node for it.
func readPlacement(action string, in ricci.Vars) (r operate.ServiceRequest, err error) {
	r.Action = action
	r.Service, err = name(in, "servicename")
	if err == nil && in.String("nodename") != "" {
		r.Node, err = name(in, "nodename")
	}
	return r, err
}

// startService starts a service or its copies. A stop that has failed is repeated first. A service that runs is
// relocated, because the original's clients have no other way to ask for that.
func (w *Worker) startService(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	r, err := readPlacement("enable", in)
	if err != nil {
		return nil, err
	}
	st, err := w.daemons(rgmanagerLimit).Status(ctx)
	if err != nil {
		return nil, asCommand("clusvcadm", err)
	}
	id := st.FullName(r.Service)
	for _, s := range st.Services {
		switch {
		case s.Name != id && s.CopyOf != id:
			continue
		case s.StopFailed():
			if err := w.request(ctx, operate.ServiceRequest{Action: "disable", Service: s.Name}); err != nil {
				return nil, fmt.Errorf("%s could not be stopped, and may still be running on %s: %w",
					strings.TrimPrefix(s.Name, "service:"), s.LastOwnerName, err)
			}
		case s.CopyOf == "" && (s.State.Running() || s.State == api.ServiceMigrating):
			r.Action = "relocate"
		}
	}
	return nil, w.request(ctx, r)
}

func (w *Worker) migrateService(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	r, err := readPlacement("migrate", in)
	if err != nil {
		return nil, err
	}
	if r.Node == "" {
		return nil, missingError("nodename")
	}
	r.Service = "vm:" + strings.TrimPrefix(r.Service, "vm:")
	return nil, w.request(ctx, r)
}
