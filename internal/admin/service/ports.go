// This file finds the ports of a new service.

package service

import (
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
)

// bindLimit is how long a new service without a check may take to listen before the command ends without its ports.
// Our choice: most servers need less than a second, and a service that never listens waits all of it.
const bindLimit = 5 * time.Second

// awaitPorts waits briefly until a service that has just started is seen to listen. If firewalld may keep clients from
// its address until its ports are known, it waits for the whole grace period.
func (o Operator) awaitPorts(ctx context.Context, top *resource.Node) error {
	st, err := o.status(ctx)
	if err != nil {
		return err
	}
	name, limit, told := shortName(top.ID()), bindLimit, false
	mayBeBlocked := hasFirewalld(st) && !o.NoFirewall && top.OpenPorts() == nil
	if mayBeBlocked && top.Addresses() != nil {
		limit = max(limit, top.HealthCheck().Grace)
	}
	limit = min(limit, o.Wait)
	for waited := range platform.Poll(ctx, o.Clock, lookPause, limit) {
		_, s, err := o.serviceStatus(ctx, top.ID())
		if err != nil {
			return err
		}
		mayStillBind := len(s.Health.Ports) == 0 && s.Up() && expectsPorts(top)
		if !mayStillBind {
			return nil
		}
		if waited > quietTime && !told {
			told = true
			o.Progress(fmt.Sprintf("waiting up to %.0f s for %s to listen on a port", limit.Seconds(), name))
		}
	}
	if mayBeBlocked {
		o.Progress(fmt.Sprintf("warning: %s listens on no TCP port yet, so none is opened in firewalld; "+
			`if it needs one, run "haobox service set %[1]s --open-port PORT"`, name))
	}
	return ctx.Err()
}

// expectsPorts reports whether it is worth waiting for a service to listen. One with a check has passed it already. A
// script or an OCF agent can be anything, so it counts as a server only beside an address.
func expectsPorts(top *resource.Node) (expects bool) {
	h := top.HealthCheck()
	top.All(func(n *resource.Node) {
		kind := n.Resource.Rule.Type
		generic := kind == "script" || kind == "ocf"
		isServer := h.Address.IsValid() || !generic
		if n.IsApplication() && isServer {
			expects = true
		}
	})
	return expects && h.Sockets && !h.Configured()
}
