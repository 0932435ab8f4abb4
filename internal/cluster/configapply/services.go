//go:build linux

// This file keeps a change from escaping its verification. A service that is frozen, for example, would get its new
// settings only when it is thawed. If they were wrong, it would fail then, when nothing rolls the change back. So such
// a change is refused.

package configapply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

// checkServices refuses a change whose effect on a service would have to wait. Every member makes this check, so a
// member whose rgmanager does not answer can leave it to the others.
func (n *Node) checkServices(ctx context.Context, old, next *config.Config, forced bool) error {
	if confchange.SameElement(old, next, "rm") { // All services are defined in <rm>.
		return nil
	}
	_, active, _ := n.Daemons.ActiveServices(ctx) // The leader refuses what it cannot verify: see expectServices.
	// Hold says why the cluster cannot restart a service now. StaleDisk says that the service still uses a disk which
	// an earlier change has taken from it.
	mayBlockChange := func(s confchange.Service) bool { return s.Hold != "" || s.StaleDisk }
	if !slices.ContainsFunc(active, mayBlockChange) && len(confchange.Renames(old, next)) == 0 {
		return nil
	}
	return n.compareServices(ctx, old, next).Check(active, forced)
}

// safeguarded returns the running configuration, so that the safeguards (the checks and forecasts for services) can
// compare next with it. It returns nil if there are no safeguards, or no readable configuration of the same cluster.
func (n *Node) safeguarded(next *config.Config) *config.Config {
	if n.Safeguards == nil {
		return nil
	}
	old, err := n.loadRunning()
	if err != nil || old.Name != next.Name {
		return nil
	}
	return old
}

// Forecast says what next would do to the services. It is empty if no cluster has run on this node.
func (n *Node) Forecast(ctx context.Context, next *config.Config) confchange.Forecast {
	old := n.safeguarded(next)
	if old == nil {
		return confchange.Forecast{}
	}
	return n.Safeguards.Forecast(ctx, n.Env, old, next)
}

// errReload refuses a reload on corosync. One node cannot verify a change or roll it back, and as long as it alone had
// the file, no service could fail over to the others.
var errReload = errors.New(`a reload reaches only this node, and could not roll back the change: use ` +
	`"haobox config apply" or "cman_tool version -r"`)

// checkAlone returns why a daemon must not reload a file by itself, without the other members, or nil. member says
// that this node is in a running cluster. A member on corosync may only catch up with a version that the cluster
// already has. On the embedded engine, a reload stands in for "cman_tool version -r", so only its effect on services
// counts.
func (n *Node) checkAlone(ctx context.Context, old, next *config.Config, member bool) error {
	var refusal error
	if member && !localnode.StackOf(n.Env).ReloadsAlone() {
		refusal = errReload
	}
	if refusal == nil && confchange.SameElement(old, next, "rm") {
		return nil
	}
	// version is the config_version by which the cluster manages its services.
	version, active, err := n.Daemons.ActiveServices(ctx)
	switch {
	case err != nil && !errors.Is(err, ErrDaemonNotRunning):
		return cmp.Or(refusal, fmt.Errorf("find out which services are running: %w", err))
	case version >= next.Version:
		return nil // Another node has made the change, and this one has to follow.
	case version == 0:
		// rgmanager is not working here, but services keep running without it. So any of them may be active.
		for _, top := range old.Outline().Tree {
			active = append(active, confchange.Service{ID: top.ID()})
		}
	}
	return cmp.Or(n.compareServices(ctx, old, next).CheckAlone(active), refusal)
}

// compareServices compares the services of two configurations. It loads the resource types that next uses, unless old
// has one that is not among them.
func (n *Node) compareServices(ctx context.Context, old, next *config.Config) confchange.ServiceChange {
	rules := localnode.Rules(ctx, n.Env, next.Doc, nil)
	if len(config.UnknownTypes(old.Doc, rules)) > 0 { // The change removes the last resource of a type.
		rules = localnode.Rules(ctx, n.Env, old.Doc, nil)
	}
	return confchange.CompareServices(old, next, rules)
}

// stopDonors stops the services whose disk the activation may give to another service. The nodes switch to the new
// file at different times, so both services could otherwise mount the disk. Force does not skip this step.
func (t *transaction) stopDonors(ctx context.Context, a *activation) error {
	if a.old == nil || t.Safeguards == nil {
		return nil
	}
	if confchange.SameElement(a.old, a.conf, "rm") {
		return nil
	}
	v := t.verification(withNewConfig)
	v.Services, v.Limit = nil, cmp.Or(v.Limit, DefaultWait)
	next := confchange.UnderOldNames(a.old, a.conf)
	for _, id := range confchange.Donors(a.old.Set(resource.Builtin()), next.Set(resource.Builtin())) {
		v.Services = append(v.Services, Expectation{Service: id, Impact: Impact{NeedsStop: true}})
	}
	return t.Safeguards.Stop(ctx, t.Env, v)
}
