//go:build linux

// This file keeps systemd from starting the cluster's units on a node that does not run their services.

package rgmanagerhost

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
)

// guardLimit bounds one round of keepGuards. Our choice: it may have systemd reload twice.
const guardLimit = 3 * time.Minute

// unitGuards is what this node knows of its guards and permits.
type unitGuards struct {
	// permits are those of resources, and here is the last list of the services that may be running on this node.
	// The three belong to the loop.
	resources *resource.Set
	permits   rivals.Permits
	here      []api.SavedService

	// mu lets one round of keepGuards run at a time, and guards the fields below, which come from conf.
	mu   sync.Mutex
	conf *config.Config
	// local are the claims of the services that may run on this node, and all those of every service.
	local, all []rivals.Claim
}

// alignPermits is called in the loop, so that no agent can start between its look at the services and its effect.
func (h *daemonHost) alignPermits() {
	g := &h.guards
	if resources := h.Resources(); resources != g.resources && resources != nil {
		// The first list names the instances of clones. The second has the services that may have to leave this node.
		claims := append(rivals.Claims(resources, h.Name()), rivals.Claims(resources, "")...)
		g.resources, g.permits = resources, rivals.PermitsOf(claims)
	}
	if len(g.permits) == 0 {
		return
	}
	if err := g.permits.Align(h.d.Env.FS, executor.UnderNamesOf(g.resources, h.Name(), g.here)); err != nil {
		h.d.Warnf("%v", err)
	}
}

// permitSiblings comes before the start of a resource with a unit. That unit may require another one of its service,
// which systemd then starts first. The stop of each resource revokes its own permit.
func (h *daemonHost) permitSiblings(a executor.RunAgent) {
	if a.Call.Action != "start" || len(h.guards.permits) < 2 {
		return
	}
	for _, unit := range rivals.SiblingUnits(a.Call.Node) {
		if err := unitguard.Grant(h.d.Env.FS, unit); err != nil {
			h.d.Warnf("%v", err)
		}
	}
}

// keepGuards gives the units of the present configuration their guards, and takes them from all others. A node that
// may no longer run a service keeps its guards, because its units are still enabled. It must not run in the loop.
func (h *daemonHost) keepGuards(ctx context.Context, node rivals.Node) []finding.Finding {
	if !node.HasUnits() {
		return nil
	}
	g := &h.guards
	g.mu.Lock()
	defer g.mu.Unlock()
	// The configuration is read under the lock, so that a slow round cannot undo a later one. It includes the services
	// that rgmanager has left out for an error.
	if conf := h.d.Conf(); conf != g.conf {
		set := conf.Set(h.rules.Clone())
		g.conf, g.local, g.all = conf, rivals.Claims(set, node.Name), rivals.Claims(set, "")
	}
	ctx, cancel := platform.WithLimit(ctx, guardLimit)
	defer cancel()
	err := errors.Join(node.Guard(ctx, unitguard.Lasting, g.local), node.Unguard(ctx, unitguard.Lasting, g.all))
	if err == nil {
		return nil
	}
	verdict := finding.Bad
	if platform.Unknown(err) {
		verdict = finding.Unknown
	}
	return []finding.Finding{{
		Level: verdict, Remedy: "fix that on " + node.Name + "; rgmanager keeps trying",
		Text: fmt.Sprintf("cannot tell systemd on %s which units only the cluster may start: %v", node.Name, err),
	}}
}
