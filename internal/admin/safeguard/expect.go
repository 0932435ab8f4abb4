//go:build linux

package safeguard

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/admin/explain"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
)

// storageTypes are the resources that hold the files of a server.
var storageTypes = []string{"lvm", "fs", "clusterfs", "netfs"}

// effect is what a change does to the resources of a service that both files have.
type effect struct {
	// changed says that a resource stops, starts or gets other parameters.
	changed bool
	// needsStop says that storage comes or goes while a server would go on running.
	needsStop bool
}

// effects returns the effect on each service, by its full name.
func effects(old, next *config.Config) map[string]effect {
	before, after := old.Set(resource.Builtin()), next.Set(resource.Builtin())
	resource.Delta(before, after)
	all := map[string]effect{}
	for _, was := range before.Tree {
		now := after.TopLevel(was.Resource.Rule.Type, was.Resource.Name())
		if now == nil {
			continue
		}
		var changed, storage, server bool
		isStorage := func(x *resource.Node) bool { return slices.Contains(storageTypes, x.Resource.Rule.Type) }
		was.All(func(x *resource.Node) {
			stops := false
			for above := x; above != nil; above = above.Parent {
				stops = stops || above.NeedStop
			}
			changed, storage = changed || stops, storage || stops && isStorage(x)
			server = server || !stops && x != was && !isStorage(x) && x.Resource.Rule.Type != "ip"
		})
		now.All(func(x *resource.Node) {
			changed = changed || x.NeedStart && x != now
			storage = storage || x.NeedStart && !x.Reconfig && isStorage(x)
		})
		all[was.ID()] = effect{changed, storage && server}
	}
	return all
}

// Interruptions describes, a line each, the services that a change restarts or stops.
func Interruptions(old, next *config.Config) []string {
	set := old.Set(resource.Builtin())
	lines := explain.Interrupted(set, next.Set(resource.Builtin()))
	if !touchesServices(old, next) {
		return lines
	}
	all := effects(old, next)
	for _, top := range set.Tree {
		if all[top.ID()].needsStop {
			lines = append(lines, fmt.Sprintf(
				"this restarts all of %s, perhaps on another node, because its storage changes", short(top.ID())))
		}
	}
	return lines
}

func short(id string) string { return strings.TrimPrefix(id, "service:") }

// Expect implements rollout.Safeguards.
func (Checks) Expect(
	ctx context.Context, env platform.Env, old, next *config.Config,
) (all []rollout.Expectation, err error) {
	if !touchesServices(old, next) {
		return nil, nil
	}
	byService := effects(old, next)
	st, err := api.NewClient(env.FS).WithLimit(rollout.AskLimit).Status(ctx)
	switch {
	case err != nil && !api.IsNotRunning(err) && len(byService) > 0:
		return nil, fmt.Errorf("find out which services are running: %w", err)
	case err != nil || !st.Quorate || st.Error != "" || !st.DisarmedUntil.IsZero():
		return nil, nil
	}
	for _, s := range st.Services {
		e, stays := byService[s.ConfiguredName()]
		if s.State == api.ServiceDisabled && !stays { // rgmanager forgets that with the service.
			all = append(all, rollout.Expectation{Service: s.Name, Disabled: true})
		}
		if s.State != api.ServiceStarted || s.Flags&api.FlagFrozen != 0 {
			continue
		}
		all = append(all, rollout.Expectation{
			Service: s.Name, Failures: s.Failures.Count, Partial: s.Flags&api.FlagPartial != 0,
			Changed: e.changed, NeedsStop: e.needsStop,
		})
	}
	if len(byService) == 0 {
		return all, nil
	}
	return all, checkKnown(st)
}

// checkKnown fails if a service may be running that a status does not show as started, because an rgmanager has yet to
// report it.
func checkKnown(st *api.Status) error {
	unreported := slices.ContainsFunc(st.Services, func(s api.Service) bool {
		return s.State != api.ServiceStarted && (s.Wait.For == api.WaitForNode || s.Wait.For == api.WaitForOwner)
	})
	for _, n := range st.Nodes {
		if isJoining(n) && (n.Local || unreported) {
			return fmt.Errorf("find out which services are running: rgmanager is still starting on %s", n.Name)
		}
	}
	return nil
}
