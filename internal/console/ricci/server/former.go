package server

import (
	"context"
	"errors"

	"github.com/haobox/haobox/internal/admin/maintenance"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
)

// This file has the names by which luci of release 0.1.0 asks for what the typed calls do. They only translate
// arguments and results. Nothing in this release sends them, and they go when 0.1.0 is no longer supported.

func formerFunctions() []function {
	const m = client.Module
	return []function{
		{m, "why", readOnly, shortLimit, formerWhy},
		{m, "plan", readOnly, shortLimit, formerPlan},
		{m, "fence_proofs", readOnly, shortLimit, formerProofs},
		{m, "fence_check", idempotent, slowLimit, formerProve},
		{m, "standby", idempotent, serviceLimit, formerStandby},
		{m, "relocate_service", idempotent, serviceLimit, formerRelocate},
		{m, "freeze_service", idempotent, shortLimit, formerFreeze},
		{m, "convalesce_service", idempotent, serviceLimit, serviceAction("convalesce")},
	}
}

func formerWhy(w *Worker, ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	e, err := w.local().Why(ctx, in.String("servicename"))
	return relay(e.Service, err)
}

func formerPlan(w *Worker, ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	return relay(w.local().Predict(ctx, in.String("event")))
}

func formerProofs(w *Worker, ctx context.Context, _ ricci.Vars) (ricci.Vars, error) {
	all, err := w.local().Proofs(ctx)
	return relay(client.DeviceProofs(all), err)
}

func formerProve(w *Worker, ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	insist, _ := in.Bool("insist")
	_, err := w.local().ProveFencing(ctx, "", insist)
	return nil, err
}

func formerStandby(w *Worker, ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	node, err := name(in, "nodename")
	if err != nil {
		return nil, err
	}
	on, _ := in.Bool("on")
	unsaved, err := w.local().Standby(ctx, node, on, maintenance.DefaultMoveLimit)
	if unsaved != "" {
		err = errors.New(unsaved)
	}
	return nil, asCommand("haobox: haobox standby", err)
}

func formerRelocate(w *Worker, ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	r, err := readPlacement("relocate", in)
	if err != nil {
		return nil, err
	}
	return nil, w.request(ctx, r)
}

func formerFreeze(w *Worker, ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	if on, _ := in.Bool("on"); on {
		return serviceAction("freeze")(w, ctx, in)
	}
	return serviceAction("unfreeze")(w, ctx, in)
}
