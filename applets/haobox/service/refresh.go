// This file has the commands that begin and end a time in which the cluster leaves services alone: freeze, thaw and
// maintenance mode. An administrator may have started or stopped a service by hand meanwhile. So the cluster then does
// a "refresh": it probes all nodes for the service, and takes over what it finds. A "role" is a service that promotes
// an instance of a clone, as for a replicated database.

package service

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/shell"
)

// withInstances returns a service, or all its instances if it is a clone. For a role, the instances that it promotes
// come first, because they start first. The result is never empty.
func withInstances(st *api.Status, s *api.Service) (all []api.Service) {
	all = st.Instances(s.Name)
	if all == nil {
		all = []api.Service{*s}
	}
	if x := all[0].Replication; x != nil {
		for _, clone := range x.Instances {
			all = slices.Concat(st.Instances(clone), all)
		}
	}
	return all
}

// Freeze makes the cluster leave a service as it is. A role takes its instances along.
func (h Handlers) Freeze(ctx context.Context, in Request) (Result, error) {
	const freeze = true
	return h.operator(ctx, in).setFrozen(ctx, in.Service, freeze)
}

// Thaw ends a Freeze, and waits until the cluster has taken over what it finds.
func (h Handlers) Thaw(ctx context.Context, in Request) (Result, error) {
	const freeze = false
	return h.operator(ctx, in).setFrozen(ctx, in.Service, freeze)
}

func (o Operator) setFrozen(ctx context.Context, name string, freeze bool) (Result, error) {
	st, s, err := o.ServiceStatus(ctx, name)
	if err != nil {
		return Result{}, err
	}
	all := withInstances(st, s)
	action, changed := "unfreeze", false
	if freeze { // The role is frozen first and thawed last, so it is never managed without its instances.
		action = "freeze"
		slices.Reverse(all)
	}
	for _, x := range all {
		if x.State == api.ServiceFailed {
			return Result{}, fmt.Errorf(`%s has failed; run "haobox service stop %s" first`,
				ShortName(x.Name), shell.Word(ShortName(x.Name)))
		}
	}
	for _, x := range all {
		isFrozen := x.Flags&api.FlagFrozen != 0
		if isFrozen == freeze {
			continue
		}
		if err := o.request(ctx, api.Request{Service: x.Name, Action: action}); err != nil {
			return Result{}, err
		}
		changed = true
	}
	if freeze {
		return Result{Name: ShortName(s.Name), Changed: changed, State: "frozen", Node: s.OwnerName}, nil
	}
	result, err := o.awaitRefresh(ctx, s.Name)
	result.Changed = changed
	return result, err
}

// Refresh has all nodes probe for a service, and waits until the cluster has taken over what they find.
func (h Handlers) Refresh(ctx context.Context, in Request) (Result, error) {
	return h.operator(ctx, in).refresh(ctx, in.Service)
}

func (o Operator) refresh(ctx context.Context, name string) (Result, error) {
	_, s, err := o.ServiceStatus(ctx, name)
	switch {
	case err != nil:
		return Result{}, err
	case s.State == api.ServiceDisabled || s.State == api.ServiceFailed:
		return Result{}, fmt.Errorf(`%s is %v, so the cluster does not probe it; run "haobox service start %s"`,
			ShortName(s.Name), s.State, shell.Word(ShortName(s.Name)))
	}
	o.Progress("checking all nodes for " + ShortName(s.Name))
	if err := o.request(ctx, api.Request{Service: s.Name, Action: "refresh"}); err != nil {
		return Result{}, err
	}
	result, err := o.awaitRefresh(ctx, s.Name)
	result.Changed = result.State != s.State.String() || result.Node != s.OwnerName
	return result, err
}

// RefreshAll is Refresh for all services that the cluster looks after.
func (h Handlers) RefreshAll(ctx context.Context, in clusterops.Waiting) (results []Result, err error) {
	o := h.operator(ctx, Request{Waiting: in})
	st, err := o.Status(ctx)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, s := range st.Services {
		managed := s.State != api.ServiceDisabled && s.State != api.ServiceFailed
		if !managed || st.Unneeded(&s) { // An unneeded instance is one that is meant to be stopped.
			continue
		}
		result, err := o.refresh(ctx, s.Name)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		results = append(results, result)
	}
	return results, errors.Join(errs...)
}

// awaitRefresh waits until a service and its instances are at rest. It fails if the cluster could not take one over,
// or if the service should run and does not.
func (o Operator) awaitRefresh(ctx context.Context, id string) (Result, error) {
	st, s, err := o.ServiceStatus(ctx, id)
	if err != nil {
		return Result{}, err
	}
	for _, x := range withInstances(st, s) {
		if s, err = o.await(ctx, x.Name, undecided); err != nil {
			return Result{}, err
		}
		if s.Wait.For == api.WaitForRefresh { // Because of what the probes have found, the cluster leaves it alone.
			return Result{}, fmt.Errorf("%s %s", ShortName(s.Name), s.Wait.Text)
		}
	}
	st, s, err = o.ServiceStatus(ctx, id)
	if err != nil {
		return Result{}, err
	}
	// A hindrance is maintenance mode, a freeze or the lock. The cluster starts nothing then.
	shouldRun := s.State != api.ServiceDisabled && Hindrance(st, s, WithStart) == nil
	switch {
	case shouldRun && s.State != api.ServiceStarted:
		return Result{}, NotRunning(s, s.Wait.Text)
	case verify.Check(s).State == verify.Unhealthy:
		return Result{}, unhealthy(s, "")
	}
	return resultOf(s, DidChange), nil
}

// Undecided returns an error for each service that is not frozen, and that the cluster has not taken over.
func (o Operator) Undecided(ctx context.Context) error {
	st, err := o.Cluster.Status(ctx)
	if err != nil {
		return nil //nolint:nilerr // Maintenance mode can end without rgmanager.
	}
	var errs []error
	for _, s := range st.Services {
		if s.Wait.For == api.WaitForRefresh && s.Flags&api.FlagFrozen == 0 {
			errs = append(errs, fmt.Errorf("%s %s", ShortName(s.Name), s.Wait.Text))
		}
	}
	return errors.Join(errs...)
}

// moving reports whether the cluster is stopping or starting a service. One that waits for a node or for quorum does
// not count, because that wait may have no end.
func moving(s api.Service) bool {
	if s.State == api.ServiceStarted || s.Busy() == "" {
		return false
	}
	notAwaited := []api.Obstacle{api.WaitForOwner, api.WaitForNode, api.WaitForQuorum, api.WaitForHealth}
	return !slices.Contains(notAwaited, s.Wait.For)
}

// AwaitMoves waits for the moves that maintenance mode lets finish. It fails if one of them leaves its service down.
func (o Operator) AwaitMoves(ctx context.Context) error {
	var moved []string
	for {
		st, err := o.Cluster.Status(ctx)
		if err != nil && moved == nil {
			return nil //nolint:nilerr // Maintenance mode can begin without rgmanager, and nothing moves then.
		}
		if err != nil {
			return err
		}
		i := slices.IndexFunc(st.Services, moving)
		if i < 0 {
			return leftDown(st, moved)
		}
		moved = append(moved, st.Services[i].Name)
		if _, err := o.Settle(ctx, st.Services[i].Name); err != nil {
			return err
		}
	}
}

// leftDown returns an error for each of the named services that is stopped or has failed. Nothing starts it until
// maintenance mode ends.
func leftDown(st *api.Status, names []string) error {
	var errs []error
	for _, s := range st.Services {
		down := s.State == api.ServiceFailed || s.State == api.ServiceStopped
		if down && slices.Contains(names, s.Name) {
			errs = append(errs, fmt.Errorf(`%s is %v, and stays down until "haobox cluster maintenance off"; `+
				`see "haobox why %s"`,
				ShortName(s.Name), s.State, shell.Word(ShortName(s.Name))))
		}
	}
	return errors.Join(errs...)
}
