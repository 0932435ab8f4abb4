//go:build linux

// This file answers "haobox plan", which predicts what an event would do. Two predictions are combined: package whatif
// says which nodes keep quorum and whether fencing works (the "promise"), and rgmanager says where the services go.

package clusterops

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/admin/monitor/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/whatif"
	"github.com/haobox/haobox/internal/util/rpc"
)

// GetPlan answers an event about nodes as status does, and adds rgmanager's decisions. Any other event only concerns
// rgmanager.
func (h Handlers) GetPlan(ctx context.Context, in api.PlanRequest) (api.Plan, error) {
	if in.Event == "" {
		return api.Plan{}, rpc.Errorf(rpc.Invalid, "specify an event, such as 'kill CNODE1'")
	}
	if in.Event == "maintenance off" {
		in.Event = "arm" // That is its name in the protocol.
	}
	if !whatif.IsEvent(in.Event) {
		return h.decisions(ctx, in.Event)
	}
	a, st, err := status.WhatIf(ctx, h.Node.Env, in.Event)
	if err != nil {
		return api.Plan{}, err
	}
	plan := allStop(st)
	if a.Survivors != nil {
		plan, err = h.decisions(ctx, departure(a, st))
	}
	plan.Event, plan.Promise, plan.Assumed = eventText(a), &a, assumption(a, plan.Assumed)
	return plan, err
}

func (h Handlers) decisions(ctx context.Context, event string) (api.Plan, error) {
	plan, err := h.Node.daemons().Plan(ctx, event)
	if err != nil {
		return plan, fmt.Errorf("ask rgmanager: %w", err)
	}
	return plan, nil
}

// allStop is the plan of a cluster that loses quorum.
func allStop(st *api.Status) api.Plan {
	plan := api.Plan{Decisions: []api.Decision{}, Assumed: "every stop succeeds"}
	for _, s := range st.Services {
		if s.Owner != 0 {
			stopped := api.Service{Name: s.Name, State: api.ServiceStopped}
			plan.Before, plan.After = append(plan.Before, s), append(plan.After, stopped)
		}
	}
	return plan
}

// departure returns the event of an answer as rgmanager sees it. After a cut, the side without quorum has failed.
func departure(a whatif.Answer, st *api.Status) string {
	words := []string{"kill"}
	if a.Event.Kind == whatif.Leave || a.Event.Kind == whatif.Standby {
		words[0] = string(a.Event.Kind)
	}
	for _, n := range st.Nodes {
		drained := a.Event.Kind == whatif.Standby && slices.Contains(a.Event.Nodes, n.Name)
		goes := drained || !slices.Contains(a.Survivors, n.Name)
		member := n.Online && !n.QDisk
		if member && goes {
			words = append(words, n.Name)
		}
	}
	if len(words) == 1 { // rgmanager says that they are not running.
		words = append(words, a.Event.Nodes...)
	}
	return strings.Join(words, " ")
}

// eventText completes "If".
func eventText(a whatif.Answer) string {
	verb, pluralVerb := " fails", " fails"
	switch a.Event.Kind { //nolint:exhaustive // Any other event is about one site, link or device.
	case whatif.NodeLoss:
		pluralVerb = " fail"
	case whatif.Leave:
		verb, pluralVerb = " shuts down cleanly", " shut down cleanly"
	case whatif.Standby:
		verb, pluralVerb = " is put on standby", " are put on standby"
	}
	if len(a.Event.Nodes) > 1 {
		return a.Subject + pluralVerb
	}
	return a.Subject + verb
}

// assumption corrects what rgmanager has assumed, which takes fencing for granted.
func assumption(a whatif.Answer, assumed string) string {
	switch {
	case a.Survivors == nil:
		return assumed
	case a.Gap(whatif.OfFencing) != nil:
		return "fencing works after all or an administrator confirms it, " + assumed
	case a.EitherSide:
		return "the side of " + a.Survivors[0] + " wins, " + assumed
	}
	return assumed
}
