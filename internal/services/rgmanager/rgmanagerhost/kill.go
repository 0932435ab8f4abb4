//go:build linux

package rgmanagerhost

import (
	"context"
	"fmt"
	"net/http"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/services/catalog"
	"github.com/haobox/haobox/internal/services/resourceexec"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// serveKill serves a drill, in which an administrator tests the recovery of a service. It returns the processes and
// addresses of the service, and with in.Kill it also kills them. The core is not told: it must notice the damage by
// itself, as it would after a real crash.
func (h *daemonHost) serveKill(ctx context.Context, in *api.KillRequest) (any, error) {
	var resources []*agents.Call
	err := h.whenManaging(ctx, func() error {
		for _, g := range h.Core().Status().Services {
			startedHere := g.State == api.ServiceStarted && g.Owner == h.Self().Node
			undisturbed := startedHere && g.Flags == 0 // It is neither frozen nor partial.
			if g.Name == in.Service && undisturbed {
				resources = h.ownResources(g.Name)
				return nil
			}
		}
		return fmt.Errorf("%.80s is not running on %s", in.Service, h.Name())
	})
	if err != nil {
		return nil, unixhttp.Refuse(http.StatusConflict, err)
	}
	node, done := resourceexec.AgentMachine(false)
	defer done()
	targets, err := catalog.FindTargets(ctx, node, resources)
	if err == nil && in.Kill {
		h.d.Warnf("a drill is killing %s", in.Service)
		err = catalog.KillTargets(node, targets)
	}
	return targets, err
}

// ownResources leaves out the resources that other services share, and those that a service goes on without.
func (h *daemonHost) ownResources(service string) (all []*agents.Call) {
	var visit func(n *resource.Node)
	visit = func(n *resource.Node) {
		if n.NonCritical {
			return
		}
		if n.Resource.Refs <= 1 {
			j := resourceexec.FromCall(resource.Call{Node: n}, resource.AgentDir)
			all = append(all,
				&agents.Call{Env: h.d.Env, Dialect: agents.InProcess, Type: j.Type, Name: j.Name, Params: j.Params})
		}
		for _, child := range n.Children {
			visit(child)
		}
	}
	for _, top := range h.Resources().Tree {
		if top.ID() == service {
			visit(top)
		}
	}
	return all
}
