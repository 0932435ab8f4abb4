//go:build linux

package rgmanagerhost

import (
	"context"
	"fmt"
	"net/http"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/catalog"
	"github.com/haobox/haobox/applets/rgmanager/resourceexec"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// serveKill serves a drill, in which an administrator tests the recovery of a service. It returns the processes and
// addresses of the service, and with in.Kill it also kills them. The core is not told: it must notice the damage by
// itself, as it would after a real crash.
func (h *daemonHost) serveKill(ctx context.Context, in api.KillRequest) (api.KillTargets, error) {
	var resources []*agents.Call
	err := h.whenManaging(ctx, func() error {
		for _, service := range h.Core().Status().Services {
			startedHere := service.State == api.ServiceStarted && service.Owner == h.Self().Node
			undisturbed := startedHere && service.Flags == 0 // It is neither frozen nor partial.
			if service.Name == in.Service && undisturbed {
				resources = h.ownResources(service.Name)
				return nil
			}
		}
		return fmt.Errorf("%.80s is not running on %s", in.Service, h.Name()) // The name is unchecked input.
	})
	if err != nil {
		return api.KillTargets{}, unixhttp.Refuse(http.StatusConflict, err)
	}
	const watchInterfaces = false // The machine serves only this request, so it needs no cache.
	machine, done := resourceexec.AgentMachine(watchInterfaces)
	defer done()
	targets, err := catalog.FindTargets(ctx, machine, resources)
	if err == nil && in.Kill {
		h.d.Warnf("a drill is killing %s", in.Service)
		err = catalog.KillTargets(machine, targets)
	}
	return targets, err
}

// ownResources returns the resources of a service that a drill may kill, each as a call of its agent. It leaves out
// those that other services share, and the non-critical subtrees, without which the service keeps running.
func (h *daemonHost) ownResources(service string) (all []*agents.Call) {
	var visit func(n *resource.Node)
	visit = func(n *resource.Node) {
		if n.NonCritical {
			return
		}
		shared := n.Resource.Refs > 1
		if !shared {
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
