// This file tries a new service on each node that may run it. It moves the service to each of them and back, so that a
// node which lacks something shows up now, and not during a failover.

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/drain"
	"github.com/haobox/haobox/internal/services/verify"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// trialHold is how long an application must keep running on a node if neither a check nor a port shows that it serves.
// Our choice: a server that cannot read its settings or its data exits sooner.
const trialHold = 2 * time.Second

// restartsInPlace is how often rgmanager starts a service that keeps failing on one node before it tries the next.
const restartsInPlace = 3

// Outcome is the result of a Trial.
type Outcome string

// These are the outcomes.
const (
	TrialPassed  Outcome = "passed"
	TrialFailed  Outcome = "failed"
	TrialSkipped Outcome = "skipped"
)

// Trial says how a new service has done on one node.
type Trial struct {
	Node    string  `json:"node"`
	Outcome Outcome `json:"outcome"`
	// Detail says what has proven the service, why it has failed, or why the node was left out.
	Detail string `json:"detail"`
}

// Describe returns a sentence about the trial of a service, without a final stop.
func (t Trial) Describe(service string) string {
	verb := map[Outcome]string{TrialPassed: "works", TrialFailed: "does not work", TrialSkipped: "was not tried"}
	return fmt.Sprintf("%s %s on %s: %s", service, verb[t.Outcome], t.Node, t.Detail)
}

// trialRun is the trial of one service on all its nodes.
type trialRun struct {
	Operator
	// first is the service on the node where it has started, and to which it returns.
	first *api.Service
	// unreached says that the trial passes even if other nodes cannot reach the service's address.
	unreached bool
}

// tryOnEachNode moves a new service to each other node that may run it, and back. It sets result.Trials, and fails if
// the service does not work on one of them. The service stays in the configuration then, because it works where it is.
func (o Operator) tryOnEachNode(ctx context.Context, d definition, result *Result) error {
	st, s, err := o.serviceStatus(ctx, d.id())
	if err != nil {
		return err
	}
	nodes := nodesToTry(st, s, d)
	if len(nodes) == 0 {
		return nil
	}
	ctx = api.WithRequester(ctx, api.RequesterOf(ctx).ForTrial())
	// Other nodes need not reach the service if they cannot do so now, or if the user has yet to answer an offer to
	// open its ports in the firewall.
	unreached := verify.Since(s).Unreached || result.Offer != nil
	r := trialRun{Operator: o, first: s, unreached: unreached}
	report := func(t Trial) {
		result.Trials = append(result.Trials, t)
		o.Progress(t.Describe(result.Name))
	}
	report(Trial{Node: s.OwnerName, Outcome: TrialPassed, Detail: evidence(s)})
	var failures []error
	for _, node := range nodes {
		t := r.try(ctx, node)
		if ctx.Err() != nil {
			failures = append(failures, fmt.Errorf("%s was added, but its trial was interrupted", result.Name))
			break
		}
		report(t)
		if t.Outcome != TrialFailed {
			continue
		}
		failures = append(failures, fmt.Errorf(`%s was added, but cannot fail over to %s: %s; fix that there, `+
			`and try again with "haobox service move %s %[2]s"`, result.Name, node, t.Detail, shell.Word(result.Name)))
		if err := r.goBack(ctx); err != nil { // The next node must get a service that works.
			return errors.Join(append(failures, err)...)
		}
	}
	return errors.Join(append(failures, r.goBack(ctx))...)
}

// plannedTrial returns the line of a dry run about the trial of a new service, if it will have one. A service
// that has copies on several nodes, or a role that is promoted, has none, as nodesToTry explains.
func (in Edit) plannedTrial(change api.Change, d definition) []string {
	if in.NoTrial || !change.Changed {
		return nil
	}
	hasInstances := d.info().Attributes["copies"] != "" || d.uses("promote") != nil
	if hasInstances || !d.settings().Autostart {
		return nil
	}
	return []string{"this will move " + in.Service + " to each other node that may run it, and back, as a trial"}
}

// nodesToTry returns the other nodes that may run a service. A clone has been started on its nodes already, and the
// move of a promoted role would be a switchover of a database that is in use.
func nodesToTry(st *api.Status, s *api.Service, d definition) (names []string) {
	hasInstances := st.Instances(s.Name) != nil || s.Replication != nil
	if !s.Up() || hasInstances {
		return nil
	}
	info := d.info()
	for _, n := range st.Nodes {
		if n.QDisk || n.ID == s.Owner { // The status lists the quorum disk among the nodes.
			continue
		}
		// Only says that the failover domain is restricted, and Prefers lists its nodes.
		if !info.Only || slices.Contains(info.Prefers, n.Name) {
			names = append(names, n.Name)
		}
	}
	return names
}

// evidence says what shows that a running service works.
func evidence(s *api.Service) string {
	switch {
	case s.Health.Check != "":
		return "it passes its health check"
	case s.Health.State == api.HealthPassing:
		return "it accepts connections"
	case s.Application:
		return "it keeps running, but no health check or TCP port shows that it serves"
	}
	return "its resources have started"
}

// try moves the service to a node, and waits until it works there. It skips a node to which the move is not expected
// to succeed, or would interrupt other services.
func (r trialRun) try(ctx context.Context, node string) Trial {
	_, s, err := r.serviceStatus(ctx, r.first.Name)
	if err == nil {
		err = r.checkHarmless(ctx, node)
	}
	if err != nil {
		return Trial{Node: node, Outcome: TrialSkipped, Detail: err.Error()}
	}
	r.Progress(fmt.Sprintf("trying %s on %s", shortName(s.Name), node))
	// Any new failure fails the trial, even if the cluster recovers from it.
	terms := verify.Terms{Failures: s.Failures, Strict: true}
	if s.Application && s.Health.State != api.HealthPassing {
		terms.Hold = trialHold
	}
	if err := r.moveTo(ctx, node, terms); err != nil {
		r.awaitRecovery(ctx, node, restartsInPlace*terms.Hold)
		return Trial{Node: node, Outcome: TrialFailed, Detail: withoutNode(err.Error(), node)}
	}
	return Trial{Node: node, Outcome: TrialPassed, Detail: evidence(s)}
}

// awaitRecovery waits up to limit while the cluster restarts the service on a node where it has failed. Without a
// check or a port, only repeated failures make the cluster stop counting on that node.
func (r trialRun) awaitRecovery(ctx context.Context, node string, limit time.Duration) {
	for range platform.Poll(ctx, r.Clock, lookPause, limit) {
		_, s, err := r.serviceStatus(ctx, r.first.Name)
		if err != nil || s.OwnerName != node {
			return
		}
	}
}

// withoutNode takes the name of the node out of the reason for a failure there, because a Trial has it.
func withoutNode(reason, node string) string {
	reason = strings.TrimPrefix(strings.TrimPrefix(reason, "it has failed: "), node+": ")
	return strings.Replace(reason, " on "+node+": ", ": ", 1)
}

// checkHarmless fails unless rgmanager predicts that a move to the node succeeds, and interrupts no other service.
func (r trialRun) checkHarmless(ctx context.Context, node string) error {
	plan, err := r.daemons().Plan(ctx, "relocate "+r.first.Name+" "+node)
	warning := api.WarningOf(plan, err) // An error becomes a warning too.
	if warning != "" {
		return errors.New(warning)
	}
	if !plan.Starts(r.first.Name, node) {
		return errors.New(cmp.Or(plan.Reason, fmt.Sprintf(`that node cannot take it now; "haobox why %s" says why`,
			shell.Word(shortName(r.first.Name)))))
	}
	return nil
}

// moveTo moves the service to a node, and waits until it meets the terms there. MoveBack does that for any node.
func (r trialRun) moveTo(ctx context.Context, node string, terms verify.Terms) error {
	terms.Unreached = r.unreached
	mover := drain.Drainer{Daemons: r.daemons(), Clock: r.Clock, Limit: r.Wait}
	return mover.MoveBack(ctx, drain.Return{Service: r.first.Name, Nodes: []string{node}, Terms: terms})
}

// goBack returns the service to its first node, even if the command has been interrupted.
func (r trialRun) goBack(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	name, home := shortName(r.first.Name), r.first.OwnerName
	s, err := r.settle(ctx, r.first.Name)
	if err != nil {
		return err
	}
	if s.OwnerName != home {
		r.Progress(fmt.Sprintf("moving %s back to %s", name, home))
	}
	if s.DownAfterFailure() { // Its recovery policy may have disabled it.
		return r.enable(ctx, s.Name, r.first.Owner)
	}
	if err := r.moveTo(ctx, home, verify.Terms{}); err != nil {
		return fmt.Errorf(`move %s back to %s after its trial: %w; see "haobox why %s"`,
			name, home, err, shell.Word(name))
	}
	return nil
}
