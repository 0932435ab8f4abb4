// This file changes a service that exists.

package service

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// revision is one call of Set.
type revision struct {
	Operator
	spec *Spec
	// service is its state at the beginning.
	service *api.Service
	// original is the service as the last edit has found it, and edited as that has left it.
	original, edited Definition
}

func (r *revision) edit(doc *xmldoc.Document) error {
	d, err := Find(doc, r.service.Name)
	if err != nil {
		return err
	}
	r.original, _ = Find(doc.Clone(), r.service.Name) // The copy has it too.
	err = r.spec.edit(d)
	r.edited = d
	return err
}

// Set changes a service. If that interrupts it, Set asks first. A service that ran runs afterwards, with its old
// settings if it does not start with the new ones. One that was stopped stays so.
func (h Handlers) Set(ctx context.Context, in Edit) (Result, error) {
	spec, err := parseSpec(in.Settings)
	if err != nil {
		return Result{}, err
	}
	if spec.IsEmpty() {
		return Result{}, rpc.Errorf(rpc.Invalid,
			"specify what to change, such as --ip 10.0.0.6/24; see 'haobox service set --help'")
	}
	o := h.Editor(ctx, in)
	spec.ResolveLocalNames(ctx, h.Node.Env, o.Progress)
	st, s, err := o.ServiceStatus(ctx, in.Service)
	if err == nil {
		s, err = o.Settle(ctx, s.Name)
	}
	if err != nil {
		return Result{}, err
	}
	r := &revision{Operator: o, spec: spec, service: s}
	plan, err := o.Change(ctx, spec, CheckOnly, r.edit)
	if err != nil {
		return Result{}, err
	}
	if len(spec.displaced) > 0 { // A service that is stopped gets no question, and would lose them unseen.
		o.Progress(fmt.Sprintf("this replaces %s; to keep what %s has, use --add",
			strings.Join(spec.displaced, ", "), ShortName(s.Name)))
	}
	if len(plan.Interruptions) > 0 {
		plan.Interruptions = append(plan.Interruptions, consequences(st, r.original, r.edited, plan.Interrupted)...)
	}
	if !plan.Changed && !o.Options.Check { // Another command, for which this one has waited, may have moved it.
		if s, err = o.Settle(ctx, s.Name); err != nil {
			return Result{}, err
		}
	}
	if !plan.Changed || o.Options.Check {
		result := resultOf(s, plan.Changed)
		result.Change = &plan
		return result, nil
	}
	if len(plan.Interruptions) > 0 {
		if err := Hindrance(st, s, WithStart); err != nil {
			return Result{}, err
		}
		if err := o.Confirm("Change "+ShortName(s.Name)+"?", plan.Interruptions...); err != nil {
			return Result{}, err
		}
	}
	// These are the ports that the service had before the change.
	before := slices.AppendSeq(learnedPorts(st, s.Name), maps.Keys(reportsOn(st, s.Name)))
	// A change can repair an unhealthy service only if it restarts something, or changes the health check.
	mayRepair := plan.Interruptions != nil || spec.health != nil
	result, change, err := r.carryOutWithPorts(ctx, mayRepair, before)
	mayChangePorts := mayRepair || spec.choosesPorts()
	if err == nil && mayChangePorts {
		err = o.offerPorts(ctx, r.edited, spec, before, &result)
	}
	change.Interruptions, change.Interrupted = plan.Interruptions, plan.Interrupted
	result.Change = &change
	return result, err
}

// carryOut makes the change, and waits for the service. If the service served before and does not with the change, the
// cluster rolls the change back. If it did not serve before, carryOut waits for its health only with mayRepair, which
// says that the change could have fixed it.
func (r *revision) carryOut(ctx context.Context, mayRepair bool) (result Result, change api.Change, err error) {
	change, err = r.Change(ctx, r.spec, ApplyChange, r.edit)
	if err != nil {
		return Result{}, change, err
	}
	was, wait := r.service, r.Settle
	served := was.Unhealthy() == "" && was.Unproven() == "" // Its health was neither failing nor undecided.
	mustServe := mayRepair || served
	if was.Up() && mustServe {
		wait = r.proveStarted
	}
	now, err := wait(ctx, was.Name)
	if err != nil {
		return Result{}, change, err
	}
	// spec.health is nil unless the command has an option for the health check.
	checkRemoved := now.Health.Check == "" && r.spec.health != nil
	notRepaired := mayRepair && now.Health.State == api.HealthFailing
	stoppedListening := was.Health.State == api.HealthPassing && now.Health.State == api.HealthUnknown
	switch {
	case notRepaired && !checkRemoved:
		return Result{}, change, fmt.Errorf("the change is active, but %w", unhealthy(now, ""))
	case stoppedListening && r.spec.health == nil:
		r.Progress("warning: " + ShortName(now.Name) +
			` no longer listens on any port; "haobox config undo" rolls the change back`)
	}
	return resultOf(now, DidChange), change, nil
}
