// This file has the operations that show the state of the cluster.

package clusterops

import (
	"context"
	"strings"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/monitor/why"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/history"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// These operations show the state of the cluster.
var (
	GetHealth = rpc.Operation[HealthQuery, statuspage.Page]{
		Name: "cluster.health", Permission: access.View, ReadOnly: true, Limit: ReadLimit,
		Summary: "Get the problems, nodes and services of the status page.",
	}
	GetStatus = rpc.Operation[rpc.None, *api.Status]{
		Name: "cluster.status", Permission: access.View, ReadOnly: true, Limit: ReadLimit,
		Summary: "Get the nodes and services as rgmanager knows them.",
	}
	GetWhy = rpc.Operation[WhyQuery, why.Explanation]{
		Name: "cluster.why", Permission: access.View, ReadOnly: true, Limit: ReadLimit,
		Summary: "Show why a service is where it is, or what has happened to a node.",
	}
	GetPlan = rpc.Operation[api.PlanRequest, api.Plan]{
		Name: "cluster.plan", Permission: access.View, ReadOnly: true, Limit: ReadLimit,
		Summary: "Show what would happen after an event, without doing it.",
	}
)

// HealthQuery is the input of GetHealth.
type HealthQuery struct {
	// Quick does not ask all nodes again what starts their resources outside the cluster, and does not search
	// for signs that missing nodes are alive.
	Quick bool `json:"quick,omitempty"`
}

// GetHealth judges the answers of this node's daemons.
func (h Handlers) GetHealth(ctx context.Context, in HealthQuery) (statuspage.Page, error) {
	page, err := status.Page(ctx, h.Node.Env, !in.Quick)
	if err != nil {
		return statuspage.Page{}, err
	}
	return *page, nil
}

// GetStatus asks rgmanager.
func (h Handlers) GetStatus(ctx context.Context, _ rpc.None) (*api.Status, error) {
	return h.Node.Status(ctx)
}

// WhyQuery is the input of GetWhy.
type WhyQuery struct {
	// Subject is the name of a service or a node. "node:NAME" always means the node.
	Subject string `json:"subject"`
}

// GetWhy asks the daemons, or reads their history files.
func (h Handlers) GetWhy(ctx context.Context, in WhyQuery) (e why.Explanation, err error) {
	if strings.TrimPrefix(in.Subject, "node:") == "" {
		return e, rpc.Errorf(rpc.Invalid, "specify one service or node")
	}
	env := h.Node.Env
	var hint strings.Builder
	env.Stderr = &hint // Explain says there if the name is that of both a service and a node.
	asker := why.NewAsker(ctx, env, func() *config.Config { return status.Conf(env) })
	answer, err := asker.Explain(ctx, in.Subject)
	// The answer has one of these two types, and the other field stays nil.
	e.Service, _ = answer.(*api.Why)
	e.Node, _ = answer.(*history.Story)
	e.Hint = strings.TrimSpace(hint.String())
	return e, err
}
