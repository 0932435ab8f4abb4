// This file waits until a new service listens, so that its ports are known for its check, its trial and the
// firewall.

package service

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/shell"
)

// bindLimit is how long the command waits for a port of a new service that is not known to be starting. Our choice:
// most servers need less than a second, and a service that never listens delays the command by the whole limit.
const bindLimit = 5 * time.Second

// learnLimit is how long the cluster may take to report a port that is open. A further one needs two scans.
const learnLimit = 2*healthcheck.WatchInterval + time.Second

// patience says how long to wait for the ports of a new service.
type patience struct {
	// forSlowServer says that the command needs them, and so gives a server its grace period.
	forSlowServer bool
	// before has the server on each node from before the change.
	before footprints
}

// awaitPorts waits until the cluster knows the TCP ports of a service that has just started. top is the root of its
// resource tree. A server that has no port yet gets the grace period of its health check, unless it has done without
// one before. It is an error if the service fails meanwhile, but not if it never listens.
func (o Operator) awaitPorts(ctx context.Context, top *resource.Node, server observer, p patience) error {
	st, started, err := o.ServiceStatus(ctx, top.ID())
	if err != nil || !expectsPorts(top, started) {
		return err
	}
	name, grace := ShortName(top.ID()), top.HealthCheck().Grace
	node := firstOwner(started)
	// cluster.conf names no ports to open, and the user has not declined to open any.
	mayBeBlocked := isServer(top) && hasFirewalld(st) && !o.NoFirewall && top.OpenPorts() == nil
	needsNone := p.before.of(node).NeedsNoPort(grace)
	w := portWait{grace: grace, server: isServer(top), patient: p.forSlowServer && !needsNone}
	w.needsTCP = mayBeBlocked && top.Addresses() != nil
	told := false
	for waited := range o.Poll(ctx) {
		seen, _ := server.Look(ctx, node) // Without it, the status alone decides.
		_, s, err := o.ServiceStatus(ctx, top.ID())
		if err != nil {
			return err
		}
		if verify.Since(started).HasFailed(s) {
			return fmt.Errorf("%s was added, but has failed during its start: %w", name, verify.StillRuns(started, s))
		}
		limit := w.limit(waited, seen, s.Health.Ports)
		over := waited >= limit
		if !s.Up() || over && len(s.Health.Ports) > 0 {
			return nil
		}
		if over {
			break
		}
		if waited > quietTime && !told && len(seen.Ports) == 0 {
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

// portWait decides how long awaitPorts waits.
type portWait struct {
	grace time.Duration
	// server is the result of isServer.
	server bool
	// patient says that a server without any port gets the grace period. needsTCP says that any service does until it
	// has a TCP port, because firewalld would keep clients from one that comes later.
	patient, needsTCP bool
	// closedAt is when the server was last seen without a TCP port for its clients.
	closedAt time.Duration
}

// limit returns for how long the wait lasts in all, given one look. learned are the ports that the cluster knows.
func (w *portWait) limit(waited time.Duration, seen verify.Footprint, learned []uint16) time.Duration {
	open := slices.DeleteFunc(slices.Clone(seen.Ports), func(p verify.Port) bool { return p.UDP || p.Loopback })
	if len(open) == 0 {
		w.closedAt = waited
	}
	starting := seen.Running && len(seen.Ports) == 0
	switch {
	// The cluster never learns a port that is bound to the node's own address, so this needs a limit too.
	case slices.ContainsFunc(open, func(p verify.Port) bool { return !slices.Contains(learned, p.Number) }):
		return w.closedAt + learnLimit
	case len(learned) > 0, !w.server && !starting:
		return 0
	case w.needsTCP, w.server && w.patient && starting:
		return max(bindLimit, w.grace)
	}
	return bindLimit
}

// expectsPorts reports whether it is worth waiting for a service to listen. Its sockets must be watched. One with a
// configured health check has passed that already, and needs no wait.
func expectsPorts(top *resource.Node, s *api.Service) bool {
	check := top.HealthCheck()
	return s.Up() && top.HasApplication() && check.Sockets && !check.Configured()
}

// isServer reports whether a service has an application that is meant for clients. A script or an OCF agent can be
// anything, so it counts only if the service also has an IP address.
func isServer(top *resource.Node) (found bool) {
	top.All(func(n *resource.Node) {
		kind := n.Resource.Rule.Type
		generic := kind == "script" || kind == "ocf"
		if n.IsApplication() && (!generic || top.Addresses() != nil) {
			found = true
		}
	})
	return found
}
