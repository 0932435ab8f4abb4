// This file takes a service out of the cluster.

package service

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Remove asks, stops a service, and takes it out of the configuration. A service that cannot be stopped stays in it.
func (h Handlers) Remove(ctx context.Context, in Removal) (Result, error) {
	o, name := NewOperator(ctx, h.Node, in.ChangeOptions, in.Waiting), in.Service
	if in.DataTo != "" {
		return Result{}, errors.New("this release cannot copy the data to a node")
	}
	st, err := o.status(ctx)
	if err != nil {
		return Result{}, err
	}
	// Each run of edit sets ids to the service and the clones that go with it, and left to the notes on what remains.
	var ids, left []string
	edit := func(doc *xmldoc.Document) error {
		d, err := find(doc, name)
		if err != nil {
			return err
		}
		name, left = d.id(), d.leftBehind()
		ids, err = d.remove()
		return err
	}
	change, err := o.change(ctx, new(Spec), checkOnly, edit)
	result := Result{Name: shortName(name), Changed: true, Change: &change}
	if err != nil || o.Options.Check {
		return result, err
	}
	s := st.Summary(name) // It is nil if rgmanager has left the service out for a fault.
	if err := hindrance(st, s, withoutStart); err != nil {
		return Result{}, err
	}
	question := fmt.Sprintf("Remove %s? Its data stays on the disks.", result.Name)
	if s != nil && s.OwnerName != "" {
		question = fmt.Sprintf("Stop %s on %s, and remove it? Its data stays on the disks.", result.Name, s.OwnerName)
	}
	for _, id := range ids[1:] { // The first is the service itself.
		question = fmt.Sprintf("The instances of %s are stopped and removed with it.\n%s", shortName(id), question)
	}
	if err := o.Confirm(question); err != nil {
		return Result{}, err
	}
	// Only the services that rgmanager knows can be stopped.
	stopped := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return st.Summary(id) == nil })
	unclean, err := o.stopForRemoval(ctx, stopped)
	if err != nil {
		return Result{}, err
	}
	change, err = o.change(ctx, new(Spec), applyChange, edit)
	if err != nil {
		err = o.startAgain(ctx, st, stopped, err)
	}
	if unclean {
		left = []string{"warning: " + result.Name + " could not be stopped, so its servers may still be running, " +
			"and its disks may still be mounted"}
	}
	if err == nil {
		o.awaitRelease(ctx, st.Service(name), change.Version)
		for _, line := range left {
			o.Progress(line)
		}
	}
	result.State = "removed"
	return result, err
}

// stopForRemoval stops services in order. With --force it goes on after a stop that has failed, and reports that as
// unclean. It never goes on while the cluster is still working on a stop.
func (o Operator) stopForRemoval(ctx context.Context, ids []string) (unclean bool, err error) {
	for _, id := range ids {
		_, err := o.stop(ctx, id)
		overruled := o.Options.Force && !errors.Is(err, errStillBusy)
		if err != nil && !overruled {
			return false, err
		}
		unclean = unclean || err != nil
	}
	return unclean, nil
}

// startAgain undoes stopForRemoval after the removal has failed with err. It starts the services that were running in
// the status before, and returns err with the errors of those starts.
func (o Operator) startAgain(ctx context.Context, before *api.Status, stopped []string, err error) error {
	for _, id := range slices.Backward(stopped) {
		if before.Summary(id).State.Running() {
			o.Progress("starting " + shortName(id) + " again")
			_, failure := o.bringUp(context.WithoutCancel(ctx), id)
			err = errors.Join(err, failure)
		}
	}
	return err
}

// awaitRelease waits until the nodes have handed a replicated database back to its administrator, after a version of
// the configuration has removed it. They also do that unasked, so a failure is only a warning. role is the removed
// service as it was before. If it is nil or not a replicated database, there is nothing to wait for.
func (o Operator) awaitRelease(ctx context.Context, role *api.Service, version int) {
	if role == nil || role.Replication == nil {
		return
	}
	answer, err := o.daemons().Preflight(ctx, api.PreflightRequest{GiveBack: version})
	if err == nil {
		err = answer.Err()
	}
	if err != nil {
		o.Progress("warning: " + err.Error())
	} else if primary := role.Replication.Primary; primary != "" {
		o.Progress("you can start the servers by hand again: " + primary + " as the primary, the others as standbys")
	}
}
