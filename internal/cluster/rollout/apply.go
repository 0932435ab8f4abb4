//go:build linux

// This file brings a configuration into force that is no node's cluster.conf yet; see docs/adr/0089.

package rollout

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/revision"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/util/severity"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// ProposeTopic is the topic of the members' channel for Apply. The request is a proposal as one line of JSON, which
// the file follows. The reply is a confchange.Receipt as JSON.
const ProposeTopic = "propose-conf"

// action is what a member is asked to do with a proposed file.
type action string

const (
	// actCheck changes nothing. actKeep also keeps the file for the steps of the activation, until actDrop.
	actCheck action = "check"
	actKeep  action = "keep"
	actDrop  action = "drop"
	// actTake activates the file on the embedded engine, whose daemons take no orders.
	actTake action = "take"
	// actSettle waits until the daemons and the services use the running configuration.
	actSettle action = "settle"
	// actEnd ends the change that has led to a version, with its result.
	actEnd action = "end"
	// actTakeOver announces that units are about to be taken over.
	actTakeOver action = "take-over"
	// actExpect names the services that have to run after the change, for members that could not ask their rgmanager.
	actExpect action = "expect"
	// actSecret adds the change of a secret to the history.
	actSecret action = "secret"
)

type proposal struct {
	Action action `json:"action"`
	confchange.Revision
	Terms *confchange.Terms `json:"terms,omitempty"`
	// Rollback lets the file replace an edit that is not in force. That stays as cluster.conf.old.
	Rollback bool `json:"rollback,omitempty"`
	// Added is Findings.Added, for actTakeOver.
	Added []Expectation `json:"added,omitempty"`
	// Services is Pending.Services, for actExpect.
	Services []Expectation `json:"services,omitempty"`
}

// Apply gives doc the next version, and has the cluster change to it. No cluster.conf is written before all members
// have agreed, so a refusal leaves nothing behind. A doc that says what is in force changes nothing, but completes an
// activation that was cut off. See ErrOutdated, ErrPendingEdit and ErrInterrupted.
func (n *Node) Apply(
	ctx context.Context, doc *xmldoc.Document, r confchange.Request, progress func(Notice),
) (confchange.Outcome, error) {
	r.File, r.Name = doc.Bytes(), doc.Name
	return n.submit(ctx, r, Options{Progress: progress})
}

// apply is the transaction for a file that no node has.
func (t *transaction) apply(ctx context.Context) error {
	doc, err := config.Parse(t.request.Name, t.request.File)
	if err != nil {
		return err
	}
	a, err := t.newActivation(ctx)
	if err != nil {
		return err
	}
	old, err := t.loadRunning()
	if err != nil {
		return fmt.Errorf("%w; start haobox-cluster.target on this node", err)
	}
	t.outcome.Old, a.from = old.Doc.Bytes(), config.Decode(doc).Version
	if t.request.Base != 0 && t.request.Base != old.Version {
		return ErrOutdated
	}
	if a.from <= old.Version && !confchange.Differs(old.Doc, doc) {
		return inPlainWords(t.confirm(ctx, a, old))
	}
	a.conf, a.terms = withVersion(doc, max(old.Version+1, a.from)), t.terms()
	t.outcome.New = a.conf.Doc.Bytes()
	err = a.firstFault(ctx, a.conf.Doc)
	if err == nil {
		err = a.checkJoined(ctx, a.origin.Node)
	}
	switch {
	case err != nil:
		return err
	case t.request.Check:
		t.outcome.Plan, err = a.propose(ctx, a.proposal(actCheck))
		if err != nil {
			return err
		}
		return t.preflight(ctx, old, a.conf)
	}
	err = a.keepAndThen(ctx, func() error {
		_, _, err := t.Daemons.Changeover(ctx)
		if errors.Is(err, ErrDaemonNotRunning) && a.verified && !a.origin.Forced {
			return fmt.Errorf("rgmanager does not run on %s, so it cannot see whether the services run with the "+
				`change: use another node, or run "haobox node start" there`, a.origin.Node)
		}
		err = t.preflight(ctx, old, a.conf)
		if err != nil {
			return err
		}
		a.notify(Stage, fmt.Sprintf("all members accept version %d; activating it, and waiting for the services",
			a.conf.Version))
		return t.carryOut(ctx, a, old)
	})
	t.outcome.Plan = a.plan
	return inPlainWords(err)
}

func (t *transaction) terms() *confchange.Terms {
	return &confchange.Terms{Wait: cmp.Or(t.request.Wait, DefaultWait)}
}

// confirm makes sure that all members use the running configuration.
func (t *transaction) confirm(ctx context.Context, a *activation, running *config.Config) (err error) {
	a.conf = running
	a.plan, err = a.propose(ctx, a.proposal(actCheck))
	t.outcome.Plan = a.plan
	switch {
	case err != nil || t.request.Check:
		return err
	case len(a.plan.Differences) == 0 && (!localnode.OnCorosync(a.Env) || a.behind(ctx, a.before) == nil):
		return a.settle(ctx, nil) // An earlier activation may have given up waiting.
	}
	a.infof("version %d is not active on all members yet; completing that", running.Version)
	return a.complete(context.WithoutCancel(ctx), running, nil)
}

// complete takes all members through the steps for this node's running configuration. steps are those of the
// activation that was cut off, or nil.
func (a *activation) complete(ctx context.Context, running *config.Config, steps []confchange.Step) error {
	r := revision.Get(a.Env.FS, running.Version)
	a.conf, a.origin, a.from = running, r.Origin, r.From
	return a.keepAndThen(ctx, func() error {
		if steps != nil {
			a.plan.Steps = steps
		}
		return a.bringIntoForce(ctx)
	})
}

func withVersion(doc *xmldoc.Document, version int) *config.Config {
	config.SetVersion(doc, version)
	return config.Decode(doc)
}

// inPlainWords replaces the errors that have the words of cman.
func inPlainWords(err error) error {
	refusal, refused := errors.AsType[*RefusedError](err)
	incomplete, begun := errors.AsType[*IncompleteError](err)
	switch {
	case refused && error(refusal) == err:
		return refusal.Reason // No node has a file to correct.
	case begun && error(incomplete) == err:
		return fmt.Errorf(`version %d is activated, but not in use everywhere: %w; see "haobox status"`,
			incomplete.Version, incomplete.Reason)
	}
	return err
}

func (a *activation) proposal(do action) proposal {
	r := confchange.Revision{Version: a.conf.Version, From: a.from, Origin: a.origin}
	return proposal{Action: do, Revision: r, Terms: a.terms, Rollback: a.rollback}
}

// keepAndThen has all members check and keep the file, and then calls next. They drop the file after a failure.
func (a *activation) keepAndThen(ctx context.Context, next func() error) (err error) {
	a.proposed = true
	a.plan, err = a.propose(ctx, a.proposal(actKeep))
	if err == nil {
		err = next()
	}
	if err != nil {
		_, _ = a.propose(context.WithoutCancel(ctx), a.proposal(actDrop)) // What stays is in /run, and expires.
	}
	return err
}

// bringIntoForce takes the members through the steps.
func (a *activation) bringIntoForce(ctx context.Context) error {
	if localnode.OnCorosync(a.Env) || !a.proposed {
		return a.lead(ctx)
	}
	if a.prepare != nil {
		err := a.prepare()
		if err != nil {
			return err
		}
	}
	_, err := a.propose(ctx, a.proposal(actTake))
	return a.settle(ctx, err)
}

// settle waits until all members use their running configuration. earlier is the error of the step before, or nil.
func (a *activation) settle(ctx context.Context, earlier error) error {
	_, err := a.propose(ctx, a.proposal(actSettle))
	a.slow = earlier == nil && err != nil
	err = cmp.Or(earlier, err)
	if err != nil {
		return &IncompleteError{Version: a.conf.Version, Reason: err}
	}
	return nil
}

// firstFault returns the first fault of a file, or nil.
func (n *Node) firstFault(ctx context.Context, doc *xmldoc.Document) error {
	o := config.Options{OCF: localnode.OCF(ctx, n.Env), Rules: localnode.Rules(ctx, n.Env, doc, nil)}
	faults := slices.DeleteFunc(config.Validate(doc, o).Issues, func(i config.Issue) bool {
		return i.Severity == severity.Warning
	})
	if len(faults) == 0 {
		return nil
	}
	text := config.RedactorOf(doc).Text(faults[0].String())
	if len(faults) > 1 {
		text += fmt.Sprintf(" (and %d more)", len(faults)-1)
	}
	return fmt.Errorf("%w: %s", ErrInvalid, text)
}

// propose has all members act, this one included. It returns this node's plan, or one that has more steps, or
// differences where this one has none.
func (a *activation) propose(ctx context.Context, p proposal) (plan confchange.Plan, err error) {
	request, err := json.Marshal(p)
	if err != nil {
		return plan, err
	}
	request = append(request, '\n')
	if p.Action == actCheck || p.Action == actKeep {
		request = append(request, a.conf.Doc.Bytes()...)
	}
	local, _ := a.before.Node(a.before.Local)
	hosts := []string{local.Name}
	for _, n := range a.before.Nodes {
		if n.State == cluster.NodeMember && n.ID != local.ID {
			hosts = append(hosts, n.Name)
		}
	}
	replies := a.tellMembers(ctx, hosts, ProposeTopic, request)
	checked := CheckResults{Hosts: hosts}
	for _, host := range hosts {
		receipt, fault := receiptOf(host, replies)
		checked.Plans, err = append(checked.Plans, receipt.Plan), cmp.Or(err, fault)
		a.verified = a.verified || receipt.Plan.Verifies
		longer := len(receipt.Plan.Steps) > len(plan.Steps)
		if longer || len(plan.Differences) == 0 && len(receipt.Plan.Differences) > 0 {
			plan = receipt.Plan
		}
	}
	return plan, cmp.Or(checked.Refusal(), err)
}

func receiptOf(host string, replies map[string]channel.Reply) (r confchange.Receipt, err error) {
	reply, asked := replies[host]
	switch {
	case !asked:
		return r, fmt.Errorf("node %s could not be asked: see \"haobox status\", and try again", host)
	case reply.Err != nil:
		return r, fmt.Errorf("node %s: %w", host, reply.Err)
	}
	err = json.Unmarshal(reply.Data, &r)
	switch {
	case err != nil:
		return r, fmt.Errorf("read the answer of node %s: %w", host, err)
	case errors.Is(codes[r.Code], ErrPendingEdit):
		return r, fmt.Errorf(`node %s %w: there, run "haobox apply %s" to activate it, or "cp %s %[3]s" to drop it`,
			host, ErrPendingEdit, config.Path, config.RunningPath)
	case r.Error != "":
		return r, fmt.Errorf("node %s: %s", host, r.Error)
	}
	return r, nil
}

// receiveProposal is a member's part in Apply.
func (n *Node) receiveProposal(ctx context.Context, request []byte) (plan confchange.Plan, err error) {
	var p proposal
	line, file, _ := bytes.Cut(request, []byte("\n"))
	err = json.Unmarshal(line, &p)
	if err != nil {
		return plan, fmt.Errorf("read the request: %w", err)
	}
	switch p.Action {
	case actCheck, actKeep:
		return n.checkProposal(ctx, p, file)
	case actDrop:
		n.withdraw(p.Version)
		return plan, nil
	case actEnd:
		n.record(p.Revision)
		return plan, nil
	case actTakeOver:
		return plan, n.amendPending(p.Version, func(own *Pending) { own.addTakeover(p.Added) })
	case actExpect:
		return plan, n.amendPending(p.Version, func(own *Pending) { own.expect(p.Services) })
	case actSecret:
		return plan, revision.Amend(n.Env.FS, p.Version, func(r *confchange.Revision) {
			r.Secrets = append(r.Secrets[max(0, len(r.Secrets)+1-revision.Most):], p.Origin)
		})
	case actTake, actSettle:
		if p.Action == actSettle || !localnode.OnCorosync(n.Env) {
			return plan, n.stepAlone(ctx, p)
		}
	}
	return plan, fmt.Errorf("its release of haobox does not know the action %q: update it", p.Action)
}

// checkProposal returns what the running cluster makes of a file, and keeps the file if that is wanted.
func (n *Node) checkProposal(ctx context.Context, p proposal, file []byte) (plan confchange.Plan, err error) {
	doc, err := config.Parse("cluster.conf", file)
	if err != nil {
		return plan, err
	}
	running, err := n.loadRunning()
	if err != nil {
		return plan, err
	}
	if p.Action == actCheck && confchange.Same(running.Doc, doc) {
		return plan, nil
	}
	if !p.Rollback { // The cluster has run with the faults of that file.
		err = n.firstFault(ctx, doc)
	}
	if err != nil {
		return plan, err
	}
	plan, err = n.Plan(ctx, doc)
	if err == nil && plan.Steps == nil {
		err = errors.New(`its corosync does not run this cluster: see "haobox doctor" there`)
	}
	// A check that has run out of time may have missed something.
	err = cmp.Or(err, ctx.Err())
	if err != nil || plan.Err() != nil {
		return plan, err
	}
	release, err := Lock(ctx, n.Env, config.Path)
	if err != nil {
		return plan, err
	}
	defer release()
	if !p.Rollback && n.hasPendingEdit(running, doc) {
		return plan, ErrPendingEdit
	}
	if p.Action == actCheck {
		return plan, nil
	}
	next := config.Decode(doc)
	err = n.saveNext(next, revision.Announcement{Revision: p.Revision, Proposed: true})
	if err != nil {
		return plan, err
	}
	err = n.agree(ctx, next, plan.Steps, p.Origin, p.Terms)
	own, _ := ReadPending(n.Env)
	plan.Verifies = own.Version == next.Version && (own.Services != nil || own.Incomplete)
	return plan, err
}

// hasPendingEdit reports whether next would replace something in cluster.conf that was never in force.
func (n *Node) hasPendingEdit(running *config.Config, next *xmldoc.Document) bool {
	stored, err := n.stored()
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	// Some tools keep no comments, so those are no edit.
	return stored.Version >= running.Version && confchange.SaysMore(running.Doc, stored.Doc) &&
		confchange.SaysMore(next, stored.Doc)
}

// stepAlone does a step that no order has asked for.
func (n *Node) stepAlone(ctx context.Context, p proposal) error {
	running, err := n.loadRunning()
	if err != nil {
		return err
	}
	if p.Action == actSettle {
		return n.awaitSettled(ctx, running)
	}
	next, err := n.load(NextPath, "checked configuration")
	if err != nil {
		return err
	}
	err = n.handToDaemons(ctx, running, next)
	n.unsettled(ctx, next) // That makes the daemons look.
	return err
}

// storeProposed makes next this node's cluster.conf, if Apply has brought it.
func (n *Node) storeProposed(ctx context.Context, next *config.Config) error {
	announced, _ := revision.Announced(n.Env.FS)
	if !announced.Proposed || announced.Version != next.Version {
		return nil
	}
	release, err := Lock(ctx, n.Env, config.Path)
	if err != nil {
		return err
	}
	defer release()
	return n.replace(next)
}
