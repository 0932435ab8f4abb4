// This file passes requests about services on to rgmanager.

package server

import (
	"cmp"
	"context"
	"errors"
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
	a, err := w.daemons(serviceLimit).Request(ctx, request)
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

// startService starts a service. One that has failed is disabled first, which says that somebody has looked after
// it. One that runs is relocated, because the original's clients have no other way to ask for that.
func (w *Worker) startService(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	r, err := readPlacement("enable", in)
	if err != nil {
		return nil, err
	}
	if copies := w.copies(ctx, r.Service); copies != nil {
		return nil, w.startCopies(ctx, r, copies)
	}
	view, err := w.View(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range view.ChildrenNamed("service") {
		if strings.TrimPrefix(s.Get("name"), "service:") != strings.TrimPrefix(r.Service, "service:") {
			continue
		}
		if s.Get("failed") == "true" {
			if err := w.request(ctx, operate.ServiceRequest{Action: "disable", Service: r.Service}); err != nil {
				return nil, err
			}
		} else if s.Get("running") == "true" {
			r.Action = "relocate"
		}
	}
	return nil, w.request(ctx, r)
}

// copies returns the copies that a name stands for. It is nil for other services, and if rgmanager does not answer.
func (w *Worker) copies(ctx context.Context, name string) []api.Service {
	st, err := w.daemons(rgmanagerLimit).Status(ctx)
	if err != nil {
		return nil
	}
	if s := st.Service(st.FullName(name)); s != nil && s.CopyOf != "" {
		return []api.Service{*s}
	}
	return st.Copies(st.FullName(name))
}

// startCopies is startService for copies, which never move. Only those that have failed are disabled first.
func (w *Worker) startCopies(ctx context.Context, r operate.ServiceRequest, copies []api.Service) error {
	for _, c := range copies {
		if c.State != api.ServiceFailed {
			continue
		}
		if err := w.request(ctx, operate.ServiceRequest{Action: "disable", Service: c.Name}); err != nil {
			return err
		}
	}
	return w.request(ctx, r)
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
