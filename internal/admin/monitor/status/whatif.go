//go:build linux

package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/whatif"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// WhatIf answers an event of whatif.Cluster.Parse for the running cluster. It also returns the status that the answer
// is based on.
func WhatIf(ctx context.Context, env platform.Env, event string) (whatif.Answer, *api.Status, error) {
	f, err := Facts(ctx, env, pageLimit)
	if err != nil || f.RGManager != nil {
		return whatif.Answer{}, nil, fmt.Errorf("ask rgmanager: %w", cmp.Or(f.RGManager, err))
	}
	e, err := f.Cluster().Parse(event)
	if err != nil {
		return whatif.Answer{}, nil, fmt.Errorf("%q: %w", event, err)
	}
	a := daemon.WhatIf(ctx, env, f, e)
	if f.Status.Layout == nil && a.Survivors != nil {
		plan, err := api.NewClient(env.FS).Plan(ctx, event)
		if err != nil {
			return a, nil, fmt.Errorf("ask rgmanager: %w", err)
		}
		a.Effects = effectsOf(plan, f.Status, e)
	}
	return a, f.Status, nil
}

// effectsOf reads the plan of an older rgmanager, which is still running after an update of the package.
func effectsOf(plan api.Plan, st *api.Status, e whatif.Event) (all []whatif.Effect) {
	for _, g := range st.Services {
		if g.Owner == 0 || !slices.Contains(e.Nodes, g.OwnerName) {
			continue
		}
		x := whatif.Effect{Service: g.Name, From: g.OwnerName, IsInstance: g.InstanceOf != ""}
		if after := cmp.Or((&api.Status{Services: plan.After}).Service(g.Name), &g); after.State.Running() {
			x.To, x.Stays = after.OwnerName, after.Owner == g.Owner
		}
		all = append(all, x)
	}
	for _, x := range plan.Others {
		all = append(all, whatif.Effect{Service: x.Service, From: x.From, To: x.To, Indirect: true})
	}
	return all
}
