// This file finds the ports of a new service.

package service

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
)

// bindLimit is how long a new service without a check may take to listen before the command ends without its ports.
// Our choice: most servers need less than a second, and a service that never listens waits all of it.
const bindLimit = 5 * time.Second

// awaitPorts waits briefly until a service that has just started is seen to listen, and returns its status.
func (o Operator) awaitPorts(ctx context.Context, top *resource.Node) (s *api.Service, err error) {
	told := false
	for waited := range platform.Poll(ctx, o.Clock, lookPause, min(bindLimit, o.Wait)) {
		_, s, err = o.look(ctx, top.ID())
		if err != nil || len(s.Health.Ports) > 0 || !s.Up() || !expectsPorts(top) {
			return s, err
		}
		if waited > quietTime && !told {
			told = true
			o.Progress("waiting a few seconds for " + shortName(s.Name) + " to listen on a port")
		}
	}
	return s, ctx.Err()
}

// expectsPorts reports whether it is worth waiting for a service to listen. One with a check has passed it already. A
// script or an OCF agent can be anything, so it counts as a server only beside an address.
func expectsPorts(top *resource.Node) (expects bool) {
	h := top.HealthCheck()
	top.All(func(n *resource.Node) {
		kind := n.Resource.Rule.Type
		expects = expects || n.IsApplication() && (h.Address.IsValid() || kind != "script" && kind != "ocf")
	})
	return expects && h.Sockets && !h.Configured()
}
