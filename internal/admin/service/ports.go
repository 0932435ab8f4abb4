// This file waits until a new service listens, so that its ports are known and can be opened in the firewall.

package service

import (
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// bindLimit is how long the command waits for a new service without a health check to listen. Our choice: most servers
// need less than a second, and a service that never listens delays the command by the whole limit.
const bindLimit = 5 * time.Second

// awaitPorts waits briefly until a service that has just started is seen to listen. top is the root of its
// resource tree. If firewalld may keep clients from its address until its ports are known, it waits for as long as the
// service may take to start, which is the grace period of its health check. It is no error if the service never
// listens.
func (o Operator) awaitPorts(ctx context.Context, top *resource.Node) error {
	st, err := o.status(ctx)
	if err != nil {
		return err
	}
	name, limit, told := shortName(top.ID()), bindLimit, false
	// cluster.conf names no ports to open, and the user has not declined to open any.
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
			`if it needs one, run "haobox service set %s --open-port PORT"`, name, shell.Word(name)))
	}
	return ctx.Err()
}

// expectsPorts reports whether it is worth waiting for a service to listen. The service must have an application, and
// its sockets must be watched. One with a configured health check has passed that already, and needs no wait. A script
// or an OCF agent can be anything, so it counts as a server only if the service also has an IP address.
func expectsPorts(top *resource.Node) (expects bool) {
	check := top.HealthCheck()
	top.All(func(n *resource.Node) {
		kind := n.Resource.Rule.Type
		generic := kind == "script" || kind == "ocf"
		isServer := check.Address.IsValid() || !generic
		if n.IsApplication() && isServer {
			expects = true
		}
	})
	return expects && check.Sockets && !check.Configured()
}
