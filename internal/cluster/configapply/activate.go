//go:build linux

// This file takes all members through the steps of a new configuration. The node that does so is the leader. It sends
// an "order" for each step, and waits for the answers of all members before the next one. The steps up to writing
// corosync.conf can be undone, so a failure there refuses the change. After that the leader goes on despite failures,
// so that as many members as possible use the same file.
//
// A file is either "stored", which means that each member has it as its cluster.conf already, or "proposed", which
// means that the leader sends it (apply.go). To "keep" a file is to save a checked copy for the later steps.
//
// A transaction is one change from its request to its outcome. Its preflight checks beforehand what the change would
// do. Of the later steps, Take hands the file to the daemons, and Settle waits until they and the services use it.

package configapply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	// stepLimit bounds a step on a member, beyond two token timeouts for the quorum disk to elect
	// a master. Our choice: most services stop and start within it.
	stepLimit = 2 * time.Minute
	// loadLimit bounds the wait for corosync on all members after a reload, which takes milliseconds.
	loadLimit = 30 * time.Second
)

// Activate has the cluster change to this node's cluster.conf. It returns nil when corosync, the daemons and the
// services of all members use the file.
//
// The steps up to and including confchange.Write are reversible: after a failure there, they are undone, and the
// cluster runs as before. See ErrAlreadyInForce, ErrInvalid, ErrNotSent and ErrInterrupted. After the failure of a
// later step, only some members may use the file.
func (n *Node) Activate(ctx context.Context, o ActivateOptions) error {
	// Unchecked lets an invalid file pass. It implies Forced, which overrides the preflight and rules out a rollback.
	r := confchange.Request{Stored: true, Origin: o.Origin, Unchecked: o.Validation != RefuseFaults}
	r.Origin.Forced = r.Origin.Forced || r.Unchecked
	r.File, _ = config.Read(n.Env.FS, n.file()) // The transaction says what is wrong with the file.
	if o.SendWith != nil || o.Validation == ReportFaults {
		// A first pass checks the file, reports what it finds, and sends it to the other nodes, but activates nothing.
		// That pass runs in this process, which alone can ask the user for a password, and has ricci's certificate.
		op := n.begin(o.Options)
		op.sendWith, r.Check = o.SendWith, true
		_, err := op.transact(ctx, r)
		if err != nil {
			return err
		}
		// The second pass activates the file. Announced keeps it from printing again what the change interrupts.
		r.Check, r.Announced = false, true
	}
	if o.Validation == ReportFaults {
		o.Validation = IgnoreFaults // They have been reported.
	}
	outcome, err := n.submit(ctx, r, o.Options)
	for _, line := range outcome.Notes {
		n.begin(o.Options).notify(Info, line)
	}
	return err
}

// activateStored is the transaction for a file that the members have as their cluster.conf.
func (t *transaction) activateStored(ctx context.Context) error {
	a, err := t.newActivation(ctx)
	if err != nil {
		return err
	}
	err = a.makePlan(ctx)
	if err != nil {
		return err
	}
	// t.request.File is cluster.conf as Activate has read it, before the wait for other changes. makePlan has read it
	// again, so a difference means that it was replaced meanwhile. If the first read has failed, there is nothing to
	// compare.
	wanted, err := config.Parse(a.file(), t.request.File)
	if err == nil && !confchange.Same(wanted, a.conf.Doc) {
		return notReloading(fmt.Errorf("%w, and replaced %s: make your change again", ErrOutdated, a.file()))
	}
	if len(a.plan.Differences) == 0 && len(a.behind(ctx, a.before)) == 0 {
		a.plan.Steps = []confchange.Step{confchange.Settle} // An earlier activation may have given up waiting.
		if err := a.lead(ctx); err != nil {
			return err
		}
		return ErrAlreadyInForce
	}
	err = a.checkJoined(ctx, a.origin.Node)
	if err != nil {
		return a.refuse(err)
	}
	// This only checks that a corosync.conf can be made of the file. Each member writes its own in the step Write.
	_, err = a.translate(ctx, a.conf, a.origin.Node, localnode.Crypto(a.Env))
	if err != nil {
		return err
	}
	old, _ := a.loadRunning() // It is nil if no daemon has run yet.
	err = t.preflight(ctx, old, a.conf)
	if err != nil {
		return a.refuse(err)
	}
	if !t.request.Announced {
		a.announce(t.outcome.Forecast)
	}
	switch {
	case t.sendWith != nil: // This is the first pass of Activate, which alone sets sendWith.
		return a.send(ctx, t.sendWith)
	case t.request.Check:
		return nil
	}
	a.terms = t.terms()
	return t.carryOut(ctx, a, old)
}

// activation takes the members to one version. A transaction has two if it rolls back. transaction.newActivation sets
// old, before and origin, and its caller sets the fields that describe the new file. commit sets onlyUnsettled.
type activation struct {
	*operation
	// conf is the new configuration, and plan what this node makes of it.
	conf *config.Config
	plan confchange.Plan
	// old is the running configuration at the beginning. It is nil if no daemon has run yet.
	old *config.Config
	// before is the state of the cluster at the beginning.
	before cluster.Status
	origin confchange.Origin
	// from is the config_version of the file from which conf was made, or 0.
	from int
	// terms say how the change is verified. It is nil if the activation belongs to a change that is pending already.
	terms *confchange.Terms
	// rollback says that conf is the old content, which comes back after a failed change.
	rollback bool
	// proposed says that the members have checked and kept the file before the first order.
	proposed bool
	// onlyUnsettled says that no step has failed but the last, which waits for the daemons and the services.
	onlyUnsettled bool

	// agreed has the answers of the members that have checked and kept the file.
	agreed map[cluster.NodeID]Answer

	// members is nil before the first order.
	members *members
	// nodes are the members that take orders, this one included.
	nodes []cluster.NodeID
}

// isNewChange reports whether the activation begins a change. Otherwise it completes one, or rolls one back.
func (a *activation) isNewChange() bool { return a.terms != nil }

func (a *activation) refuse(reason error) error { return &RefusedError{File: a.file(), Reason: reason} }

// makePlan reads cluster.conf and checks it against the running cluster.
func (a *activation) makePlan(ctx context.Context) (err error) {
	a.conf, err = a.loadOwn()
	if err != nil {
		return err
	}
	version, running := a.conf.Version, int(a.before.ConfigVersion)
	if version <= 0 {
		return errNoVersion
	}
	if version < running && !localnode.KeepsCorosyncConf(a.Env) {
		return a.refuse(fmt.Errorf("%s: the file %s", confchange.NotNewer, confchange.Raise(version, running)))
	}
	a.plan, err = a.check(ctx, a.conf, notReloading(ErrInvalid))
	if err != nil {
		return err
	}
	err = a.plan.Err()
	if err != nil {
		return a.refuse(err)
	}
	return nil
}

// checkJoined fails if a cluster runs that this node has not joined, because this node would then activate the file
// alone. Without a running configuration, it does not know which nodes to ask, and passes.
func (a *activation) checkJoined(ctx context.Context, local string) error {
	running, err := a.loadRunning()
	if a.before.Quorate || err != nil {
		return nil
	}
	for _, peer := range a.quoratePeers(ctx, running, local) {
		// With a quorum disk, a member can have quorum while this node has none. running.Node finds each peer, because
		// only the nodes of running were asked.
		node, _ := a.before.Node(cluster.NodeID(running.Node(peer.Node).ID))
		if node.State != cluster.NodeMember {
			return fmt.Errorf("the cluster has quorum without this node: "+
				"activate the file on %s, or wait until this node has joined", peer.Node)
		}
	}
	return nil
}

// announce says what the new configuration interrupts, before any node has it.
func (a *activation) announce(f confchange.Forecast) {
	for _, line := range append(a.plan.Notes(), f.Lines()...) {
		a.notify(Info, line)
	}
}

// send gives the file to all other nodes. It fails if a member does not get it, and only reports any other node.
func (a *activation) send(ctx context.Context, transport TransportFactory) error {
	var members, absent []string
	for _, n := range a.conf.Nodes {
		node, _ := a.before.Node(cluster.NodeID(n.ID))
		switch {
		case node.State != cluster.NodeMember:
			absent = append(absent, n.Name)
		case node.ID != a.before.Local:
			members = append(members, n.Name)
		}
	}
	if members != nil {
		_, err := a.Send(ctx, SendOptions{Hosts: members, RequireAll: true, Transport: transport})
		if err != nil {
			a.notify(Finding, err.Error())
			return ErrNotSent
		}
	}
	if absent != nil {
		_, err := a.Send(ctx, SendOptions{Hosts: absent, Transport: transport})
		if err != nil {
			a.notify(Finding, err.Error())
		}
	}
	return nil
}

// callMembers finds out which members take orders now.
func (a *activation) callMembers(ctx context.Context) (err error) {
	if a.orders == nil {
		a.orders, err = joinGroup(context.WithoutCancel(ctx), a.engine, group) // Some steps outlast ctx.
		if err != nil {
			return fmt.Errorf("call the other members: %w", err)
		}
	}
	a.members, err = callMembers(ctx, a.orders)
	if err != nil {
		return err
	}
	a.nodes = nil
	for _, n := range a.before.Nodes {
		if n.ID == a.before.Local || a.members.listens(n.ID) {
			a.nodes = append(a.nodes, n.ID)
		}
	}
	return nil
}

// order returns the order for a step of this activation.
func (a *activation) order(step confchange.Step) Order {
	return Order{
		Step: step, Version: a.conf.Version, Limit: stepLimit + 2*a.conf.Totem.Token, Origin: a.origin, From: a.from,
		Terms: a.terms, Unchecked: a.Validation != RefuseFaults, Rollback: a.rollback,
	}
}

// lead has all members check the file, and then do the steps.
func (a *activation) lead(ctx context.Context) error {
	return a.prepareAndLead(ctx, func() error { return nil })
}

// prepareAndLead is lead with a call of prepare between the members' agreement and the first step. An error of prepare
// refuses the change. A plan without reversible steps needs no agreement, so prepare is not called for it.
func (a *activation) prepareAndLead(ctx context.Context, prepare func() error) error {
	err := a.callMembers(ctx)
	if err != nil {
		return notReloading(err)
	}
	err = a.checkAttendance()
	if err != nil {
		return a.refuse(err)
	}
	// Up to Write nothing is in force, so a failure can be undone. Without that step, reversible is 0.
	reversible := slices.Index(a.plan.Steps, confchange.Write) + 1
	if reversible > 0 {
		err = a.makeReady(ctx, prepare, a.plan.Steps[:reversible])
		if err != nil {
			a.undoAll(ctx)
			return a.refuse(err)
		}
	}
	err = a.commit(ctx, a.plan.Steps[reversible:])
	if err != nil {
		return &IncompleteError{Version: a.conf.Version, Reason: err}
	}
	return nil
}

// checkAttendance fails if the change needs all members, and one of them has no daemon that takes orders. It also
// fails if members were lost after a new change was checked: they may be the part of the cluster that has quorum.
func (a *activation) checkAttendance() error {
	var silent []string
	for _, n := range a.before.Nodes {
		if n.State == cluster.NodeMember && !slices.Contains(a.nodes, n.ID) {
			silent = append(silent, n.Name)
		}
	}
	hasNewMembership := a.orders.view.Ring.Seq > a.before.Ring.Seq
	if silent != nil && hasNewMembership && a.isNewChange() {
		return fmt.Errorf("the membership has changed since the file was checked, and no daemon answers on "+
			`%s: see "haobox status", and try again`, strings.Join(silent, ", "))
	}
	needsSteps := func(d confchange.Difference) bool { return d.Class == confchange.Steps }
	isNewProposal := a.proposed && a.isNewChange()
	// A stored file that needs no special steps may be activated although some members have no daemon. The commands of
	// RHEL 6 allow that, and an administrator then activates it on one node after the other.
	needsAllMembers := isNewProposal || slices.ContainsFunc(a.plan.Differences, needsSteps)
	if silent != nil && needsAllMembers {
		return fmt.Errorf("the change needs steps on all members, and no daemon answers on %s: "+
			"start haobox-fenced there", strings.Join(silent, ", "))
	}
	return nil
}

// makeReady has the other members check the file, calls prepare, and does the steps that can be undone.
func (a *activation) makeReady(ctx context.Context, prepare func() error, steps []confchange.Step) error {
	if !a.proposed {
		if err := a.checkStored(ctx); err != nil {
			return err
		}
	}
	if err := prepare(); err != nil {
		return err
	}
	for _, step := range steps {
		if err := a.do(ctx, step, a.nodes...); err != nil {
			return err
		}
	}
	return nil
}

// checkStored keeps this node's cluster.conf for the later steps, and has the other members check and keep theirs.
func (a *activation) checkStored(ctx context.Context) error {
	check := a.order(confchange.Check)
	check.Sum = a.sum(a.conf)
	check.Plan = &confchange.Plan{Steps: a.plan.Steps, Absent: a.plan.Absent}
	saveErr := a.keepStored(ctx, a.conf, a.plan, check)
	a.agreed = a.ask(ctx, check, a.withoutLocal(a.nodes)...)
	if saveErr != nil {
		return saveErr
	}
	return a.failures(confchange.Check, a.agreed)
}

// undoAll has all members take back the reversible steps. It only reports a failure, because the caller returns the
// error that has led here.
func (a *activation) undoAll(ctx context.Context) {
	err := a.do(ctx, confchange.Undo, a.nodes...)
	if err != nil {
		a.notify(Info, err.Error())
	}
}

// commit does the remaining steps. It goes on after a failure, so that as many members as possible agree.
func (a *activation) commit(ctx context.Context, steps []confchange.Step) (err error) {
	for _, step := range steps {
		// After a failed step, a member may go back to its old quorum device. The other members must then keep their
		// votes too, so the steps that change votes are skipped.
		votesMustStay := err != nil && a.plan.ChangesQdevice()
		leavesVotesAlone := step == confchange.Take || step == confchange.Settle
		if votesMustStay && !leavesVotesAlone {
			continue
		}
		var stepErr error
		switch step {
		case confchange.Reload:
			stepErr = a.reloadCorosync(ctx)
		case confchange.RestartDisk:
			stepErr = a.restartDisk(ctx)
		default:
			stepErr = a.do(ctx, step, a.nodes...)
		}
		a.onlyUnsettled = step == confchange.Settle && err == nil && stepErr != nil
		err = cmp.Or(err, stepErr) // The first failure is reported.
	}
	after, statusErr := a.status(ctx)
	behind := a.behind(ctx, after)
	if err == nil && len(behind) > 0 {
		err = fmt.Errorf(`no daemon could be notified on %s: run "cman_tool version -r -S" there`,
			strings.Join(behind, ", "))
	}
	return cmp.Or(err, statusErr)
}

func (a *activation) withoutLocal(nodes []cluster.NodeID) []cluster.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(id cluster.NodeID) bool { return id == a.before.Local })
}

// do has nodes do a step at the same time. The error names those where it has failed.
func (a *activation) do(ctx context.Context, step confchange.Step, nodes ...cluster.NodeID) error {
	return a.failures(step, a.ask(ctx, a.order(step), nodes...))
}

// broadcast gives all members an order whose failure does no harm, and ignores the answers. A member that misses it
// still has its record of the unfinished change (Pending), and completes the change by itself later (Supervise).
func (a *activation) broadcast(ctx context.Context, order Order) {
	ctx = context.WithoutCancel(ctx)
	order.Limit = callLimit
	if a.members == nil {
		if err := a.callMembers(ctx); err != nil { // The others cannot be reached, so only this node gets the order.
			a.step(ctx, StepRequest{Order: order}, a.Overrides)
			return
		}
	}
	a.ask(ctx, order, a.nodes...)
}

// ask gives an order to nodes at the same time, and returns the answer of each. This node carries out its own order
// directly, with a.step.
func (a *activation) ask(ctx context.Context, order Order, nodes ...cluster.NodeID) map[cluster.NodeID]Answer {
	if !slices.Contains(nodes, a.before.Local) {
		return a.members.ask(ctx, order, nodes)
	}
	local, _ := a.before.Node(a.before.Local)
	own := make(chan Answer)
	go func() { own <- a.step(ctx, StepRequest{Order: order, Local: local.Name}, a.Overrides) }()
	answers := a.members.ask(ctx, order, a.withoutLocal(nodes))
	answers[local.ID] = <-own
	return answers
}

// failures returns an error that names the nodes where a step has failed, or nil.
func (a *activation) failures(step confchange.Step, answers map[cluster.NodeID]Answer) error {
	var faults []string
	for _, n := range a.before.Nodes {
		if answers[n.ID].Error != "" {
			faults = append(faults, fmt.Sprintf("node %s (%s): %s", n.Name, step, answers[n.ID].Error))
		}
	}
	if faults == nil {
		return nil
	}
	return errors.New(strings.Join(faults, "; "))
}

// restartDisk restarts qdiskd on one member after the other. It stops at the first failure, because the same
// would happen to the next member. A restarted member waits only until it sees the others, which may see it one
// cycle later, so all members wait once more at the end.
func (a *activation) restartDisk(ctx context.Context) error {
	wasUnfenceable := a.old != nil && a.GuaranteeMissing(ctx, a.old, a.before) != ""
	for _, id := range a.nodes {
		err := a.do(ctx, confchange.RestartDisk, id)
		if err != nil {
			return fmt.Errorf("%w; correct that, then restart haobox-qdiskd on one member at a time", err)
		}
	}
	if !wasUnfenceable {
		return a.do(ctx, confchange.AwaitDisk, a.nodes...)
	}
	// The change may cure that fault, which takes a few cycles of the disk. If it does not, it has not failed.
	order := a.order(confchange.AwaitDisk)
	order.Limit = a.conf.Totem.Token
	if err := a.failures(order.Step, a.ask(ctx, order, a.nodes...)); err != nil {
		a.notify(Info, "warning: as before the change, the quorum disk does not work on all members: "+err.Error())
	}
	return nil
}

// reloadCorosync reloads corosync on all members, and waits for those that have written its file.
func (a *activation) reloadCorosync(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, loadLimit)
	defer cancel()
	if !a.managesCorosync() {
		return nil
	}
	err := a.reload(ctx, cmp.Or(a.old, a.conf), a.conf, a.plan.Steps)
	if err != nil {
		return err
	}
	written := a.before
	written.Nodes = slices.DeleteFunc(slices.Clone(written.Nodes), func(n cluster.NodeStatus) bool {
		return !slices.Contains(a.nodes, n.ID)
	})
	return await(ctx, a.Env.Clock, func() string {
		behind := a.behind(ctx, written)
		if len(behind) > 0 {
			return "corosync has not loaded it on " + strings.Join(behind, ", ") + "; see its log there"
		}
		return ""
	})
}

// behind returns the members of s whose corosync is not known to have the new version.
func (a *activation) behind(ctx context.Context, s cluster.Status) (names []string) {
	if !a.managesCorosync() {
		return nil // corosync's versions are then unrelated to those of cluster.conf.
	}
	// If corosync cannot be asked, all versions stay 0, so every member counts as behind.
	cmap, err := corosync.DialCMap(ctx, corosync.Config{Limit: localnode.CallLimit})
	if err == nil {
		defer cmap.Close()
	}
	for _, n := range s.Nodes {
		key, version := fmt.Sprintf("runtime.members.%d.config_version", n.ID), uint64(0)
		if n.ID == s.Local {
			key = "totem.config_version"
		}
		if err == nil {
			version, _ = cmap.Uint(ctx, key) // Unknown counts as behind.
		}
		if n.State == cluster.NodeMember && version < uint64(a.conf.Version) {
			names = append(names, n.Name)
		}
	}
	return names
}
