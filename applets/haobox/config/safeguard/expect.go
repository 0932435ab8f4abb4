//go:build linux

// This file works out, before a change, what each service has to do after it. An Expectation records how the service
// is doing now and what the change does to it. Verify later checks the service against that, so a service that was
// failing before does not count against the change.
//
// resource.Delta compares the two files, and sets NeedStop and NeedStart on the resources that differ. A donor is a
// service that loses a disk while another service gets one.

package safeguard

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/service/appdata"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/platform"
)

// effect is what a change does to the resources of a service that both files have.
type effect struct {
	// changed says that a resource stops, starts or gets other parameters.
	changed bool
	// needsStop says that the whole service must stop before the change. Either storage is added or removed while a
	// server would keep running on it, or the service is a donor.
	needsStop bool
	// extendsDisk says that one of its disks gets another directory, which also needs such a stop.
	extendsDisk bool
	// startsProcesses says that a resource starts which may run processes, and startsUnit that it is a unit.
	startsProcesses, startsUnit bool
	// checkChanged says that the health check is new or differs.
	checkChanged bool
	// checkPort is the port that the health check asks if that is new, or else 0.
	checkPort uint16
	// grace is the longer one of the health check's old and new grace period: a rollback needs the old one.
	grace time.Duration
}

// noteStarts sets startsProcesses and startsUnit for a subtree. starts says that all of it starts.
func (e *effect) noteStarts(x *resource.Node, starts bool) {
	if x.NeedStart && !x.Reconfig { // With Reconfig, it takes its new parameters without a restart.
		starts = true
	}
	if starts {
		e.startsProcesses = e.startsProcesses || x.IsApplication()
		e.startsUnit = e.startsUnit || x.Resource.Rule.Type == "systemd"
	}
	for _, child := range x.Children {
		e.noteStarts(child, starts)
	}
}

// expectation returns what a service that is up has to do after the change.
func (e effect) expectation(s *api.Service) configapply.Expectation {
	h := s.Health
	// If the check has no result yet and nothing restarts, a later failure cannot be blamed on the change.
	undecided := h.State == api.HealthPending && !e.changed
	// Watching a restarted server is useful only if its end would be noticed in time. That is so for a unit. The
	// process of a script needs a health check or a port.
	watched := e.startsUnit || e.checkChanged || h.State != api.HealthUnknown
	// If other nodes reach the service now, they must reach it afterwards. They try only the port of the health check.
	// A new port may be closed to them on purpose, so that is not demanded then, unless it is the service's only port.
	samePort := e.checkPort == 0 || slices.Equal(h.Ports, []uint16{e.checkPort})
	unhealthy := h.State == api.HealthFailing || h.Recovering || undecided
	// rgmanager, too, allows twice the time that a start is known to need.
	learnedGrace := 2 * time.Duration(h.StartSeconds) * time.Second
	return configapply.Expectation{
		Service: s.Name,
		Baseline: configapply.Baseline{
			Failures:  s.Failures.Count,
			Partial:   s.Flags&api.FlagPartial != 0,
			Unhealthy: unhealthy || s.State != api.ServiceStarted,
			Reached:   h.Peer == api.HealthPassing && samePort,
		},
		Impact: configapply.Impact{
			Changed: e.changed, NeedsStop: e.needsStop, CheckChanged: e.checkChanged, ExtendsDisk: e.extendsDisk,
		},
		Demands: configapply.Demands{
			Grace:    max(e.grace, learnedGrace),
			MustHold: e.changed && e.startsProcesses && watched,
		},
	}
}

// addedWithChecks returns the new services that have a health check, and that the cluster starts by itself.
func addedWithChecks(old, next *config.Config) (added []configapply.Expectation) {
	before, after := old.Set(resource.Builtin()), next.Set(resource.Builtin())
	for _, top := range after.Tree {
		if h := top.HealthCheck(); h.Configured() && startsAsNew(before, after, top) {
			added = append(added, configapply.Expectation{
				Service: top.ID(),
				Impact:  configapply.Impact{New: true, CheckChanged: true},
				Demands: configapply.Demands{MayWait: true, Grace: h.Grace},
			})
		}
	}
	return added
}

// effects returns the effect on each service, by its full name.
func effects(old, next *config.Config) map[string]effect {
	before, after := old.Set(resource.Builtin()), next.Set(resource.Builtin())
	resource.Delta(before, after)
	all, donors := map[string]effect{}, confchange.Donors(before, after)
	for _, was := range before.Tree {
		now := after.TopLevel(was.Resource.Rule.Type, was.Resource.Name())
		if now == nil {
			continue
		}
		e := effectOn(was, now)
		e.needsStop = e.needsStop || slices.Contains(donors, was.ID())
		e.noteStarts(now, e.needsStop)
		all[was.ID()] = e
	}
	return all
}

// effectOn compares the old and the new tree of one service, which resource.Delta has marked. It leaves donors and
// effect.noteStarts to the caller.
func effectOn(was, now *resource.Node) (e effect) {
	// A server is anything that may use storage: all resources but storage, addresses and the service itself.
	var storageChanges, serverKeepsRunning bool
	was.All(func(x *resource.Node) {
		switch {
		case willStop(x):
			e.changed = true
			storageChanges = storageChanges || x.IsStorage()
		case x != was && !x.IsStorage():
			serverKeepsRunning = serverKeepsRunning || x.Resource.Rule.Type != "ip"
		}
	})
	now.All(func(x *resource.Node) {
		if !x.NeedStart {
			return
		}
		e.changed = e.changed || x != now // A mark on the service element alone changes no resource.
		if !x.Reconfig && x.IsStorage() {
			storageChanges = true
		}
	})
	e.extendsDisk = appdata.ExtendsDisk(was, now)
	e.needsStop = storageChanges && serverKeepsRunning || e.extendsDisk
	e.noteCheck(was.HealthCheck(), now.HealthCheck())
	return e
}

// willStop reports whether a resource, or one above it, is marked to stop.
func willStop(x *resource.Node) bool {
	if x == nil {
		return false
	}
	return x.NeedStop || willStop(x.Parent)
}

// noteCheck sets checkChanged, grace and checkPort from the old and the new health check.
func (e *effect) noteCheck(old, next resource.HealthCheck) {
	old.Address = next.Address // Another address alone does not count as another check.
	e.checkChanged = next.Configured() && next != old
	e.grace = max(next.Grace, old.Grace)
	if next.Port() != old.Port() {
		e.checkPort = next.Port()
	}
}

func short(id string) string { return strings.TrimPrefix(id, "service:") }

// Expect implements configapply.Safeguards. It expects nothing if rgmanager is not running, has no quorum, reports an
// error, or is in maintenance mode, because then the result of the change cannot be watched.
func (Checks) Expect(
	ctx context.Context, env platform.Env, old, next *config.Config,
) (all []configapply.Expectation, err error) {
	if !touchesServices(old, next) {
		return nil, nil
	}
	next = confchange.UnderOldNames(old, next)
	byService := effects(old, next)
	st, err := api.GetStatus.Call(ctx, api.NewClient(env.FS).WithLimit(configapply.AskLimit))
	unknown := err != nil && !api.IsNotRunning(err)
	switch {
	case unknown && len(byService) > 0: // rgmanager may be running services that the change could break.
		return nil, fmt.Errorf("find out which services are running: %w", err)
	case err != nil, !isWorking(st), !st.MaintenanceUntil.IsZero():
		return nil, nil
	}
	donors := confchange.Donors(old.Set(resource.Builtin()), next.Set(resource.Builtin()))
	for _, s := range st.Services {
		// A service that the change removes has the zero effect. It may be a donor too, which effects has not marked.
		e, stays := byService[s.ConfiguredName()]
		e.needsStop = e.needsStop || slices.Contains(donors, s.ConfiguredName())
		// rgmanager forgets that a removed service was disabled. Record it, so that a rollback disables it again.
		if s.State == api.ServiceDisabled && !stays {
			all = append(all, configapply.Expectation{Service: s.Name, Baseline: configapply.Baseline{Disabled: true}})
		}
		if e.mustVerify(st, &s) {
			all = append(all, e.expectation(&s))
		}
	}
	all = append(all, addedWithChecks(old, next)...)
	if len(byService) == 0 {
		return all, nil // No service stays, so it does not matter whether the status shows all that are running.
	}
	return all, checkKnown(st)
}

// mustVerify reports whether a service is to be checked after the change.
func (e effect) mustVerify(st *api.Status, s *api.Service) bool {
	if !s.Up() || s.Flags&api.FlagFrozen != 0 {
		return false
	}
	if e.changed || e.checkChanged {
		return true
	}
	// The state of a service is unknown while rgmanager is not running on its owner. Such a service would always fail
	// the check, although the change does not touch it.
	owner := st.Node(s.OwnerName)
	ownerSilent := owner != nil && !owner.RGManager && !isJoining(*owner)
	return !ownerSilent
}

// checkKnown fails if a service may be running that a status does not show as started, because an rgmanager has yet to
// report it.
func checkKnown(st *api.Status) error {
	unreported := slices.ContainsFunc(st.Services, func(s api.Service) bool {
		awaitsReport := s.Wait.For == api.WaitForNode || s.Wait.For == api.WaitForOwner
		return s.State != api.ServiceStarted && awaitsReport
	})
	for _, n := range st.Nodes {
		mayHideServices := n.Local || unreported
		if isJoining(n) && mayHideServices {
			return fmt.Errorf("find out which services are running: rgmanager is still starting on %s", n.Name)
		}
	}
	return nil
}
