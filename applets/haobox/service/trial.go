// This file tries a new service on each node that may run it. It moves the service to each of them and back, so that a
// node which lacks something shows up now, and not during a failover. On each node, the server must have the footprint
// that it had on the first: the same ports, and the same data.

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/drain"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/shell"
)

// trialHold is how long an application must keep running on a node if neither a check nor a port shows that it serves.
// Our choice: a server that cannot read its settings or its data exits sooner.
const trialHold = 2 * time.Second

// Outcome is the result of a Trial.
type Outcome string

// These are the outcomes.
const (
	TrialPassed  Outcome = "passed"
	TrialFailed  Outcome = "failed"
	TrialSkipped Outcome = "skipped"
	// TrialUnproven says that the service has run on the node, but has not shown that it serves its data.
	TrialUnproven Outcome = "unproven"
)

// Trial says how a new service has done on one node.
type Trial struct {
	Node    string  `json:"node"`
	Outcome Outcome `json:"outcome"`
	// Detail says what has proven the service, why it has failed or is unproven, or why the node was left out.
	Detail string `json:"detail"`
}

// Describe returns a sentence about the trial of a service, without a final stop.
func (t Trial) Describe(service string) string {
	verb := map[Outcome]string{
		TrialPassed: "works", TrialFailed: "does not work", TrialSkipped: "was not tried",
		TrialUnproven: "is unproven",
	}
	return fmt.Sprintf("%s %s on %s: %s", service, verb[t.Outcome], t.Node, t.Detail)
}

// observer takes the footprints of one service; see appdata.Observer.
type observer interface {
	Look(ctx context.Context, node string) (verify.Footprint, error)
	LookAll(ctx context.Context, nodes []string) map[string]verify.Footprint
	Await(ctx context.Context, s *api.Service, want verify.Footprint, progress func(string)) (verify.Footprint, error)
}

// footprints has those of a server by node.
type footprints map[string]verify.Footprint

// of returns the footprint on a node if the server is running there, and otherwise that on any node where it is.
func (all footprints) of(node string) verify.Footprint {
	for _, name := range append([]string{node}, slices.Sorted(maps.Keys(all))...) {
		if all[name].Running {
			return all[name]
		}
	}
	return verify.Footprint{}
}

// withoutFiles is for a service that does not start on the files that its server had.
func (all footprints) withoutFiles() footprints {
	for node, f := range all {
		f.Files, f.HostNamed = nil, nil
		all[node] = f
	}
	return all
}

// trialRun is the trial of one service on all its nodes.
type trialRun struct {
	Operator
	server observer
	// first is the service on the node where it has started, and to which it returns.
	first *api.Service
	// reference is its footprint there, unless unseen says why that is not known.
	reference verify.Footprint
	unseen    error
	// unreached says that the trial passes even if other nodes cannot reach the service's address.
	unreached bool
}

// attempt is a Trial, with the mismatch for which it has failed, if any.
type attempt struct {
	Trial
	mismatch verify.Mismatch
}

func mismatched(node string, m verify.Mismatch) attempt {
	return attempt{Trial: Trial{Node: node, Outcome: TrialFailed, Detail: m.String()}, mismatch: m}
}

// tryOnEachNode moves a new service to each other node that may run it, and back. before has its server from before
// the change. It sets result.Trials, and fails if the service does not work on one of them. The service stays in the
// configuration then, because it works where it is, and may have taken data from clients.
func (o Operator) tryOnEachNode(ctx context.Context, d Definition, before footprints, result *Result) error {
	st, s, err := o.ServiceStatus(ctx, d.ID())
	if err != nil {
		return err
	}
	nodes := nodesToTry(st, s, d)
	if len(nodes) == 0 {
		return nil
	}
	asked := ctx
	ctx = api.WithRequester(ctx, api.RequesterOf(ctx).ForTrial())
	// Other nodes need not reach the service if they cannot do so now, or if the user has yet to answer an offer to
	// open its ports in the firewall.
	unreached := verify.Since(s).Unreached || result.Offer != nil
	r := trialRun{Operator: o, server: o.observe(d), first: s, unreached: unreached}
	report := func(t Trial) {
		result.Trials = append(result.Trials, t)
		o.Progress(t.Describe(result.Name))
	}
	r.reference, r.unseen = r.server.Look(ctx, s.OwnerName)
	report(conclude(s, before.of(s.OwnerName), r.reference, r.unseen))
	var failed []attempt
	var failure error
	for _, node := range nodes {
		a := r.try(ctx, node)
		if ctx.Err() != nil {
			failure = fmt.Errorf("%s was added, but its trial was interrupted", result.Name)
			break
		}
		report(a.Trial)
		if a.Outcome != TrialFailed {
			continue
		}
		failed = append(failed, a)
		// The next node must get a service that works. Data by host name would make it one more empty server.
		if a.mismatch.ByHost || r.goBack(ctx) != nil {
			break
		}
	}
	failure = errors.Join(failure, r.goHome(ctx))
	return errors.Join(r.keepOff(context.WithoutCancel(asked), d, failed), failure)
}

// plannedTrial says how the trial of a new service will interrupt it, if it will have one. A service that has copies
// on several nodes, or a role that is promoted, has none, as nodesToTry explains.
func (in Edit) plannedTrial(d Definition) []string {
	moves := len(allowedNodes(d))
	hasInstances := d.Info().Attributes["copies"] != "" || d.Uses("promote") != nil
	if in.NoTrial || moves < 2 || hasInstances || !d.settings().Autostart {
		return nil
	}
	return []string{fmt.Sprintf("this will then move %s to each other node that may run it, and back, as a trial: "+
		"%d more interruptions, each for a stop and a start (--no-trial leaves them out)", in.Service, moves)}
}

// allowedNodes returns the nodes that may run a service, the preferred ones first.
func allowedNodes(d Definition) []string {
	info := d.Info()
	// Only says that the failover domain is restricted, and Prefers lists its nodes.
	names := slices.Clone(info.Prefers)
	for _, n := range config.Decode(d.doc).Nodes {
		if !info.Only && !slices.Contains(names, n.Name) {
			names = append(names, n.Name)
		}
	}
	return names
}

// nodesToTry returns the other nodes that may run a service. A clone has been started on its nodes already, and the
// move of a promoted role would be a switchover of a database that is in use.
func nodesToTry(st *api.Status, s *api.Service, d Definition) []string {
	hasInstances := st.Instances(s.Name) != nil || s.Replication != nil
	if !s.Up() || hasInstances {
		return nil
	}
	return slices.DeleteFunc(allowedNodes(d), func(node string) bool { return node == s.OwnerName })
}

// conclude returns the trial of a service that has not failed on its node: it has passed, or is unproven. want and
// seen are the footprints of an earlier run and of this one, unless unseen says why one of them is not known.
func conclude(s *api.Service, want, seen verify.Footprint, unseen error) Trial {
	t := Trial{Node: s.OwnerName, Outcome: TrialPassed}
	missing := want.MissingPorts(seen)
	unproven := func(why string) Trial { return Trial{Node: s.OwnerName, Outcome: TrialUnproven, Detail: why} }
	switch {
	case !s.Application && s.Health.Check == "":
		t.Detail = "its resources have started" // Their agents prove that they work.
		return t
	case unseen != nil:
		return unproven("it is running, but was not compared with its earlier run: " + unseen.Error())
	case len(missing) > 0:
		return unproven("it is running, but no longer listens on " + verify.PortNames(missing))
	case !want.FindsData(seen):
		return unproven("it is running, but has not opened the data that it used before")
	case s.Health.Check != "":
		t.Detail = "it passes its health check"
	case len(seen.Ports) > 0:
		t.Detail = "it listens on " + verify.PortNames(seen.Ports)
	case s.Health.State == api.HealthPassing:
		t.Detail = "it accepts connections"
	default:
		return unproven("it keeps running, but no health check or port shows that it serves")
	}
	if want.HasData() {
		t.Detail += ", and uses the same data"
	}
	return t
}

// try moves the service to a node, and waits until it works there. It skips a node to which the move is not expected
// to succeed, or would interrupt other services.
func (r *trialRun) try(ctx context.Context, node string) attempt {
	ended := func(outcome Outcome, err error) attempt {
		return attempt{Trial: Trial{Node: node, Outcome: outcome, Detail: withoutNode(err.Error(), node)}}
	}
	_, s, err := r.ServiceStatus(ctx, r.first.Name)
	if err == nil {
		err = r.checkHarmless(ctx, node)
	}
	if err != nil {
		return attempt{Trial: Trial{Node: node, Outcome: TrialSkipped, Detail: err.Error()}}
	}
	idle, _ := r.server.Look(ctx, node) // Without it, nothing is foreseen, and the move shows it.
	if m := r.reference.Foresee(idle); m.ByHost {
		return mismatched(node, m)
	}
	r.Progress(fmt.Sprintf("trying %s on %s", ShortName(s.Name), node))
	// Any new failure fails the trial, even if the cluster recovers from it.
	terms := verify.Terms{Failures: s.Failures, Strict: true}
	if s.Application && s.Health.State != api.HealthPassing {
		terms.Hold = trialHold
	}
	if err := r.moveTo(ctx, node, terms); err != nil {
		return ended(TrialFailed, err)
	}
	_, there, err := r.ServiceStatus(ctx, s.Name)
	if err != nil {
		return ended(TrialUnproven, err)
	}
	s.OwnerName = node // With the failures from before the move, so that none is missed.
	seen, err := r.server.Await(ctx, s, r.reference, r.Progress)
	if errors.As(err, new(verify.FailedError)) {
		return ended(TrialFailed, err)
	}
	if unseen := cmp.Or(r.unseen, err); unseen != nil {
		return attempt{Trial: conclude(there, r.reference, seen, unseen)}
	}
	m := r.reference.Compare(seen)
	if m.String() != "" && !m.ByHost {
		r.narrowReference(ctx)
		m = r.reference.Compare(seen)
	}
	if m.String() == "" {
		return attempt{Trial: conclude(there, r.reference, seen, nil)}
	}
	if m.Other != "" {
		r.Progress(fmt.Sprintf("warning: anything that clients have written on %s is only in %s", node, m.Other))
	}
	return mismatched(node, m)
}

// narrowReference runs the service on its first node again, and keeps only what both runs there have. The rest differs
// from start to start, so no node is to blame for it. If that fails, the whole reference stays in force.
func (r *trialRun) narrowReference(ctx context.Context) {
	if r.goBack(ctx) != nil { // The trial repeats that, and reports the error.
		return
	}
	_, s, err := r.ServiceStatus(ctx, r.first.Name)
	if err != nil {
		return
	}
	if again, err := r.server.Await(ctx, s, r.reference, r.Progress); err == nil {
		r.reference = r.reference.Steady(again)
	}
}

// withoutNode takes the name of the node out of the reason for a failure there, because a Trial has it.
func withoutNode(reason, node string) string {
	reason = strings.TrimPrefix(strings.TrimPrefix(reason, "it has failed: "), node+": ")
	return strings.Replace(reason, " on "+node+": ", ": ", 1)
}

// checkHarmless fails unless rgmanager predicts that a move to the node succeeds, and interrupts no other service.
func (r *trialRun) checkHarmless(ctx context.Context, node string) error {
	plan, err := api.GetPlan.Call(ctx, r.Daemons(), api.PlanRequest{Event: "relocate " + r.first.Name + " " + node})
	warning := api.WarningOf(plan, err) // An error becomes a warning too.
	if warning != "" {
		return errors.New(warning)
	}
	if !plan.Starts(r.first.Name, node) {
		return errors.New(cmp.Or(plan.Reason, fmt.Sprintf(`that node cannot take it now; "haobox why %s" says why`,
			shell.Word(ShortName(r.first.Name)))))
	}
	return nil
}

// moveTo moves the service to a node, and waits until it meets the terms there. MoveBack does that for any node.
func (r *trialRun) moveTo(ctx context.Context, node string, terms verify.Terms) error {
	terms.Unreached = r.unreached
	mover := drain.Drainer{Daemons: r.Daemons(), Clock: r.Clock, Limit: r.Wait}
	return mover.MoveBack(ctx, drain.Return{Service: r.first.Name, Nodes: []string{node}, Terms: terms})
}

// goBack returns the service to its first node, even if the command has been interrupted.
func (r *trialRun) goBack(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	name, home := ShortName(r.first.Name), r.first.OwnerName
	s, err := r.Settle(ctx, r.first.Name)
	if err != nil {
		return err
	}
	if s.OwnerName != home {
		r.Progress(fmt.Sprintf("moving %s back to %s", name, home))
	}
	if s.DownAfterFailure() { // Its recovery policy may have disabled it.
		return r.Enable(ctx, s.Name, r.first.Owner)
	}
	if err := r.moveTo(ctx, home, verify.Terms{}); err != nil {
		return fmt.Errorf(`move %s back to %s after its trial: %w; see "haobox why %s"`,
			name, home, err, shell.Word(name))
	}
	return nil
}

// goHome ends the trial. It is goBack, and also waits until the server listens again.
func (r *trialRun) goHome(ctx context.Context) error {
	if err := r.goBack(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	_, s, err := r.ServiceStatus(ctx, r.first.Name)
	if err != nil {
		return err
	}
	want := verify.Footprint{Host: r.reference.Host, Ports: r.reference.Ports}
	seen, err := r.server.Await(ctx, s, want, r.Progress)
	switch {
	case errors.As(err, new(verify.FailedError)):
		return fmt.Errorf("%s has failed after its trial: %w", ShortName(s.Name), err)
	case err == nil && want.Awaits(seen) != "":
		return fmt.Errorf(`%s is back on %s after its trial, but has yet %s; see "haobox why %s"`,
			ShortName(s.Name), s.OwnerName, want.Awaits(seen), shell.Word(ShortName(s.Name)))
	}
	return nil // Without a footprint, the status has shown all that can be shown.
}
