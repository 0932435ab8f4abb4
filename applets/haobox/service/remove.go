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

// removal is one call of Remove.
type removal struct {
	// status is that at the beginning.
	status *api.Status
	// id is the name as the user has given it. Each run of edit sets it to the full name, and the other fields too.
	id string
	// before is the service in a copy of the file that still has it.
	before Definition
	// ids are the service and the clones that go with it.
	ids []string
	// change is what has changed in the configuration, or would.
	change api.Change
}

func (r *removal) edit(doc *xmldoc.Document) error {
	d, err := Find(doc, r.id)
	if err != nil {
		return err
	}
	r.id = d.ID()
	r.before, _ = Find(doc.Clone(), r.id) // It has just been found.
	r.ids, err = d.remove()
	return err
}

// Remove asks, stops a service, and takes it out of the configuration. A service that cannot be stopped stays in it.
func (h Handlers) Remove(ctx context.Context, in Removal) (Result, error) {
	o := NewOperator(ctx, h.Node, in.ChangeOptions, in.Waiting)
	st, err := o.Status(ctx)
	if err != nil {
		return Result{}, err
	}
	r := &removal{status: st, id: in.Service}
	r.change, err = o.Change(ctx, new(Spec), CheckOnly, r.edit)
	switch {
	case err == nil && in.DataTo != "":
		err = o.removeWithData(ctx, r, in.DataTo)
	case err == nil && !o.Options.Check:
		err = o.remove(ctx, r)
	}
	result := Result{Name: ShortName(r.id), Changed: true, Change: &r.change}
	if err == nil && !o.Options.Check {
		result.State = "removed"
	}
	return result, err
}

// remove is the rest of Remove for a service whose data stays on its disks.
func (o Operator) remove(ctx context.Context, r *removal) error {
	st, name := r.status, ShortName(r.id)
	s := st.Summary(r.id) // It is nil if rgmanager has left the service out for a fault.
	if err := Hindrance(st, s, WithoutStart); err != nil {
		return err
	}
	question := fmt.Sprintf("Remove %s? Its data stays on the disks.", name)
	if s != nil && s.OwnerName != "" {
		question = fmt.Sprintf("Stop %s on %s, and remove it? Its data stays on the disks.", name, s.OwnerName)
	}
	for _, id := range r.ids[1:] { // The first is the service itself.
		question = fmt.Sprintf("The instances of %s are stopped and removed with it.\n%s", ShortName(id), question)
	}
	if err := o.Confirm(question); err != nil {
		return err
	}
	// Only the services that rgmanager knows can be stopped.
	stopped := slices.DeleteFunc(slices.Clone(r.ids), func(id string) bool { return st.Summary(id) == nil })
	unclean, err := o.stopForRemoval(ctx, stopped)
	if err != nil {
		return err
	}
	r.change, err = o.Change(ctx, new(Spec), ApplyChange, r.edit)
	if err != nil {
		return o.startAgain(ctx, st, stopped, err)
	}
	left := r.before.leftBehind()
	if unclean {
		left = []string{"warning: " + name + " could not be stopped, so its servers may still be running, " +
			"and its disks may still be mounted"}
	}
	o.awaitRelease(ctx, st.Service(r.id), r.change.Version)
	for _, line := range left {
		o.Progress(line)
	}
	return nil
}

// stopForRemoval stops services in order. With --force it goes on after a stop that has failed, and reports that as
// unclean. It never goes on while the cluster is still working on a stop.
func (o Operator) stopForRemoval(ctx context.Context, ids []string) (unclean bool, err error) {
	for _, id := range ids {
		_, err := o.StopNow(ctx, id)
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
		was := before.Summary(id)
		if !was.State.Running() {
			continue
		}
		o.Progress("starting " + ShortName(id) + " again")
		if before.Instances(id) == nil && len(stopped) == 1 {
			_ = o.Enable(context.WithoutCancel(ctx), id, was.Owner) // If that node is lost, BringUp finds another.
		}
		_, failure := o.BringUp(context.WithoutCancel(ctx), id)
		err = errors.Join(err, failure)
	}
	return err
}

// awaitRelease waits until the nodes no longer guard the units of a service, or the data of a replicated database,
// after a version of the configuration has removed it. They also do that unasked, so a failure is only a warning. role
// is the removed service as it was before, or nil if rgmanager did not know it.
func (o Operator) awaitRelease(ctx context.Context, role *api.Service, version int) {
	if role == nil {
		return
	}
	answer, err := api.Preflight.Call(ctx, o.Daemons(), api.PreflightRequest{GiveBack: version})
	if err == nil {
		err = answer.Err()
	}
	if err != nil {
		o.Progress("warning: " + err.Error())
	} else if r := role.Replication; r != nil && r.Primary != "" {
		o.Progress("you can start the servers by hand again: " + r.Primary + " as the primary, the others as standbys")
	}
}
