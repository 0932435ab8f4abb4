// This file is "haobox service remove --data-to NODE". The service stays in the cluster until that node has a verified
// copy of its data, so any fault before leaves it on its shared disks.

package service

import (
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/applets/haobox/service/appdata"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
)

// departureOverhead is about how long the checks and the change take. Our choice.
const departureOverhead = 10 * time.Second

// removeWithData is the rest of Remove, after its edit has been checked. heir is the node that gets the data.
func (o Operator) removeWithData(ctx context.Context, r *removal, heir string) error {
	if _, err := nodeID(r.status, heir); err != nil {
		return fmt.Errorf("--data-to: %w", err)
	}
	s := r.status.Summary(r.id)
	if err := Hindrance(r.status, s, WithoutStart); err != nil {
		return err
	}
	if s == nil || !s.Up() && !appdata.IsAtRest(s) {
		return fmt.Errorf(`%s is neither running nor cleanly stopped; see "haobox status"`, ShortName(r.id))
	}
	d, err := appdata.PlanDeparture(ctx, o.Cluster.Env, config.Decode(r.before.doc), r.id, heir)
	if err != nil {
		return err
	}
	if d.Absent != nil && d.Units != nil && !o.Options.Force {
		return fmt.Errorf("%s is offline, and could start %s with stale files; bring it back, or add --force",
			phrase.Names(d.Absent), phrase.Names(d.Units))
	}
	plan := r.departurePlan(d, s, heir)
	if o.Options.Check {
		r.change.Interruptions = plan
		return nil
	}
	if err := o.Confirm(fmt.Sprintf("Take %s out of the cluster?", ShortName(r.id)), plan...); err != nil {
		return err
	}
	lasting := context.WithoutCancel(ctx)
	err = o.bringDataTo(ctx, d, s, heir)
	if err != nil {
		err = fmt.Errorf("bring the data to %s: %w; %s stays in the cluster, and its disks are unchanged",
			heir, err, ShortName(r.id))
	} else {
		r.change, err = o.Change(lasting, new(Spec), ApplyChange, r.edit)
	}
	if err != nil {
		err = o.startAgain(lasting, r.status, r.ids, err)
		d.Discard(lasting)
		return err
	}
	o.awaitRelease(lasting, r.status.Service(r.id), r.change.Version)
	return d.HandUnitsOver(lasting, o.Progress)
}

// bringDataTo stops the service s, and gives the heir its data. It is disabled afterwards.
func (o Operator) bringDataTo(ctx context.Context, d *appdata.Departure, s *api.Service, heir string) error {
	// Unlike a disabled service, a stopped one starts again when a node is lost, even if that is this node.
	if s.Up() {
		o.Progress(fmt.Sprintf("stopping %s on %s", ShortName(s.Name), s.OwnerName))
		if err := o.request(ctx, api.Request{Service: s.Name, Action: "stop"}); err != nil {
			return err
		}
	}
	if err := d.Fetch(ctx, o.Progress); err != nil {
		return err
	}
	o.Options.Force = false // A copy is worthless unless the service has really stopped.
	if _, err := o.StopNow(ctx, s.Name); err != nil {
		return err
	}
	notes, err := d.Install(context.WithoutCancel(ctx))
	for _, note := range notes {
		o.Progress(heir + ": " + note)
	}
	return err
}

// departurePlan says what stops and for how long, where the data goes, and what will be gone.
func (r *removal) departurePlan(d *appdata.Departure, s *api.Service, heir string) (plan []string) {
	name := ShortName(r.id)
	if s.Up() {
		what := name
		if d.Units != nil {
			what += " (" + phrase.Names(d.Units) + ")"
		}
		restart := time.Duration(s.StopSeconds+max(s.StartSeconds, s.Health.StartSeconds)) * time.Second
		outage := phrase.Duration((d.Estimate() + restart + departureOverhead).Round(departureOverhead))
		plan = append(plan, fmt.Sprintf("this stops %s on %s for about %v", what, s.OwnerName, outage))
	}
	for _, line := range d.Describe() {
		plan = append(plan, "this will "+line+"; the shared disk stays as it is, and the node's old files are kept")
	}
	if d.Units != nil {
		plan = append(plan, fmt.Sprintf("%s will then run only on %s, and be disabled on the other nodes",
			phrase.Names(d.Units), heir))
	}
	for _, use := range r.before.Uses() {
		e := r.before.Resolve(use)
		switch {
		case e.Name == "ip":
			plan = append(plan, fmt.Sprintf("the address %s will be gone; clients must use one of %s", keyOf(e), heir))
		case e.Name != "systemd" && e.Name != "lvm" && !e.Has("mountpoint"):
			plan = append(plan, fmt.Sprintf("%s:%s will stay stopped, unless one of those units runs it",
				e.Name, nameOf(e)))
		}
	}
	return append(plan, fmt.Sprintf("the failover and the health check will be gone: %s is down whenever %s is",
		name, heir))
}
