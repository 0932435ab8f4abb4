//go:build linux

// This file lets a part of the cluster go on without the missing nodes. If a missing node were still running, both
// sides would run the same services and destroy their data. So the order is:
//  1. Start this node, and give the others time to join.
//  2. Refuse if a missing node shows that it is at work. A "sign" is such evidence of life, like an answer on the
//     network. It is Answering if the machine answers, and Active if the cluster or a service runs there. A sign whose
//     Node is "" cannot be traced to one node, so it does not contradict a report that a certain node is off.
//  3. Make sure that each missing node is off: its fence device says so, it is fenced, or an administrator confirms
//     it.
//  4. Only then lower the expected votes, which gives this part quorum, and tell fenced which nodes are off.

package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
)

// signLimit is how long a missing node gets to say that it is running. Our choice: it is short, because such a node is
// usually off.
const signLimit = 3 * time.Second

// evidence says how a missing node is known to be off.
type evidence int

const (
	foundOff evidence = iota // Its fence device said so.
	fencedByUs
	confirmedByAdmin
)

// StartAlone starts this node, makes sure that the missing nodes are off, and goes on without them.
func (h Handlers) StartAlone(ctx context.Context, in AloneRequest) (r Result, err error) {
	j, err := h.newJob(ctx, in.Waiting)
	if err != nil {
		return r, err
	}
	// Check first that this machine really is the node. A cloned guest must not get the advice of the later errors,
	// which would lead it to fence the nodes of the original cluster.
	if err := machineid.Check(j.Env.FS, j.conf, j.ownName(ctx)).Err(); err != nil {
		return r, err
	}
	var missing []string
	prepare := func(ctx context.Context) (err error) {
		missing, err = j.confirmAlone(ctx, in, &r)
		return err
	}
	err = j.lead(ctx, Starting, "the start without the missing nodes", prepare, func(*longop.Run) []longop.Step {
		r.Changed = missing != nil
		return j.aloneSteps(in, missing, &r)
	})
	r.Text = "The cluster and its services are running."
	return r, err
}

// aloneSteps returns the steps of StartAlone. They fence only nodes in missing, which the administrator has agreed to.
func (j job) aloneSteps(in AloneRequest, missing []string, r *Result) []longop.Step {
	var engine cluster.Status // This is the cluster as the first step has left it.
	off := map[string]evidence{}
	startHere := func(ctx context.Context) (err error) {
		engine, err = j.startAndAwaitOthers(ctx)
		return err
	}
	fenceMissing := func(ctx context.Context) (err error) {
		awaited := j.awaited(ctx, engine)
		if slices.ContainsFunc(awaited, func(name string) bool { return !slices.Contains(missing, name) }) {
			return errChanged
		}
		if err := j.refuseActive(ctx, awaited, status.SignsOf(ctx, j.Env, awaited...)); err != nil {
			return err
		}
		for _, name := range awaited {
			if off[name], err = j.ensureOff(ctx, name, in); err != nil {
				return err
			}
		}
		return nil
	}
	lowerVotes := func(ctx context.Context) error {
		// A node that was fenced may have booted meanwhile.
		if err := status.RefuseDiskMaster(ctx, j.Env, j.awaited(ctx, engine)...); err != nil {
			return fmt.Errorf("nothing was started: %w", err)
		}
		lowered, err := j.claimQuorum(ctx, engine)
		if lowered {
			r.Notes = append(r.Notes, "A missing node joins as usual when it starts. If this node boots before "+
				`that, repeat this command. "haobox node remove" removes a node permanently.`)
		}
		return err
	}
	awaitReady := func(ctx context.Context) error {
		return j.await(ctx, j.limit, func() (string, error) { return j.reportOff(ctx, engine.Ring.Seq, off) })
	}
	startServices := func(ctx context.Context) error { return j.awaitServices(ctx, unlockIfLocked, r) }
	return []longop.Step{
		{Name: "the start of this node", Do: startHere},
		{Name: "the fencing of the missing nodes", Do: fenceMissing},
		{Name: "the change of the expected votes", Do: lowerVotes, Check: awaitReady},
		{Name: "the start of the services", Do: startServices},
	}
}

var errChanged = errors.New(`the members have changed in the meantime: see "haobox status", and repeat this command`)

// confirmAlone returns the nodes that may have to be fenced, after the person has agreed to that.
func (j job) confirmAlone(ctx context.Context, in AloneRequest, r *Result) (missing []string, err error) {
	for _, name := range in.Off {
		_, err = clusterops.FindNode(j.conf, name)
		if err != nil {
			return nil, err
		}
	}
	engine, member := membership(ctx, j.Env)
	if !member {
		engine = cluster.Status{}
	}
	missing = j.awaited(ctx, engine)
	if missing == nil {
		return nil, nil
	}
	// Pass no signs of life yet. A running node may just be waiting for this one, and join once it has started.
	if err := j.refuseActive(ctx, missing, statuspage.Signs{}); err != nil {
		return nil, err
	}
	names := strings.Join(missing, ", ")
	return missing, r.confirm(ctx,
		"The cluster continues without "+names+", and starts all services here.",
		"Each of those nodes is fenced first, unless it is off. If only the network has failed, "+
			"that kills the services that are running there.")
}

// refuseActive fails if the cluster may be at work on one of the missing nodes. It refuses if such a node:
//   - is the master of the quorum disk, or answers that it has quorum;
//   - answers that its fence devices control another machine;
//   - does not answer, but shows another sign of cluster activity.
//
// A nil result only allows fencing. It does not prove that a node is off.
func (j job) refuseActive(ctx context.Context, missing []string, signs statuspage.Signs) error {
	if err := status.RefuseDiskMaster(ctx, j.Env, missing...); err != nil {
		return fmt.Errorf("no node was fenced: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, signLimit)
	defer cancel()
	return cmp.Or(parallel.Run(len(missing), func(i int) error {
		name := missing[i]
		page, err := j.pageOf(ctx, name)
		if err == nil {
			return refuseByPage(name, page)
		}
		sign := signs.Strongest(name)
		// A machine that answers with another key may run a cluster, and this node cannot ask it whether it does.
		if errors.Is(err, peer.ErrOtherSecret) && sign.Liveness == statuspage.Answering {
			sign = statuspage.Sign{Node: name, Liveness: statuspage.Active, Text: name + " uses a different key"}
		}
		if sign.Liveness == statuspage.Active {
			return errors.New("no node was fenced: " + sign.Advice(strings.Join(missing, ", ")))
		}
		return nil
	})...)
}

// refuseByPage fails if the status page that a missing node has sent forbids its fencing.
func refuseByPage(name string, page *statuspage.Page) error {
	wrongMachine := func(p finding.Finding) bool { return p.Kind == statuspage.KindWrongMachine }
	switch {
	case page.Quorate:
		return fmt.Errorf(`%s is running the cluster, with quorum: run "haobox node start" to join it, `+
			"and check the network if that fails", name)
	case slices.ContainsFunc(page.Problems, wrongMachine):
		return fmt.Errorf("no node was fenced, because %s reports: %s", name,
			problemOf(page, statuspage.KindStaysOut, statuspage.KindWrongMachine))
	}
	return nil
}

// awaited returns the other nodes that must be known to be off. With quorum, these are the nodes that fenced has yet
// to fence. Without quorum they are all missing nodes, because one that left cleanly may have started again since.
func (j job) awaited(ctx context.Context, engine cluster.Status) (names []string) {
	// If fenced does not answer, no missing node is accounted for.
	domain, _ := api.GetFenceDomain.Call(ctx, j.daemons())
	for _, n := range j.conf.Nodes {
		id := cluster.NodeID(n.ID)
		accountedFor := engine.Quorate && domain.Established && !slices.Contains(domain.Victims, id)
		if accountedFor || slices.Contains(engine.Members(), id) {
			continue
		}
		if !j.isHere(ctx, n.Name) {
			names = append(names, n.Name)
		}
	}
	return names
}

// startAndAwaitOthers starts the cluster on this node. If it was stopped, the others get some time to join. It is no
// error if they do not (errLate).
func (j job) startAndAwaitOthers(ctx context.Context) (engine cluster.Status, err error) {
	_, member := membership(ctx, j.Env)
	err = j.launch(ctx, here)
	if err == nil && !member {
		rpc.Progress(ctx, fmt.Sprintf("The cluster is starting on this node. The others have %v to join.",
			phrase.Duration(joinLimit)))
		err = j.await(ctx, joinLimit, func() (string, error) {
			engine, _ = membership(ctx, j.Env)
			if len(engine.Members()) < len(j.conf.Nodes) {
				return "not all nodes are members", nil
			}
			return "", nil
		})
	}
	if err != nil && !errors.Is(err, errLate) {
		return engine, err
	}
	engine, member = membership(ctx, j.Env)
	if !member {
		return engine, errors.New(`corosync has not started: "haobox doctor" shows why`)
	}
	return engine, nil
}

// ensureOff makes sure that a node is off. One that is off already is not fenced, which might switch it on.
func (j job) ensureOff(ctx context.Context, name string, in AloneRequest) (evidence, error) {
	rpc.Progress(ctx, "Asking the fence devices whether "+name+" is off.")
	ask := ondemand.NodeRequest{Node: name, Mode: method.ModeStatus, Drivers: hypervisor.Drivers()}
	answer, err := ondemand.RunNode(ctx, j.Env, ask)
	if errors.As(err, new(*stayout.Reason)) {
		return 0, err // This machine must stay out of the cluster, and no confirmation changes that.
	}
	reportedOff := err == nil && answer.Result.OK && answer.Off
	if reportedOff {
		if answer.PoweredOff() {
			return j.believeOff(ctx, name, in)
		}
		// The node is only cut off from its disks, so a sign of life would not contradict the device.
		rpc.Progress(ctx, name+" is off.")
		return foundOff, nil
	}
	rpc.Progress(ctx, "Fencing "+name+".")
	err = runFence(ctx, j.Env, name)
	if err == nil || ctx.Err() != nil {
		return fencedByUs, err
	}
	rpc.Progress(ctx, "Warning: "+err.Error())
	if err := j.refuteOff(ctx, name); err != nil {
		return 0, fmt.Errorf("nothing was started: %w", err)
	}
	if err := confirmOff(ctx, name, in, err); err != nil {
		return 0, err
	}
	j.Env.Log.Warn("an administrator confirms that " + name + " is off")
	return confirmedByAdmin, nil
}

// believeOff checks a fence device's report that a node is off against the node's signs of life. If the cluster is
// active there, the report is wrong. If only the node's address answers, another machine may have taken that address,
// as after a new installation; an administrator then has to confirm the report.
func (j job) believeOff(ctx context.Context, name string, in AloneRequest) (evidence, error) {
	switch sign := status.SignsOf(ctx, j.Env, name).Strongest(name); {
	case sign.Node == "" || sign.Liveness < statuspage.Answering:
		rpc.Progress(ctx, name+" is off.")
		return foundOff, nil
	case sign.Liveness > statuspage.Answering:
		return 0, fmt.Errorf("the fence device says that %s is off, but %s", name, sign.Advice(name))
	default:
		doubt := fmt.Errorf("the fence device says that %s is off, but %s", name, sign.Text)
		rpc.Progress(ctx, "Warning: "+doubt.Error())
		if err := confirmOff(ctx, name, in, doubt); err != nil {
			return 0, err
		}
		j.Env.Log.Warn("an administrator confirms that " + name + " is off, and that another machine has its address")
		return confirmedByAdmin, nil
	}
}

// refuteOff fails if a node shows a sign of life. Nobody may then confirm that it is off.
func (j job) refuteOff(ctx context.Context, name string) error {
	sign := status.SignsOf(ctx, j.Env, name).Strongest(name)
	if sign.Liveness >= statuspage.Answering && sign.Node != "" {
		return errors.New(sign.Advice(name))
	}
	return nil
}

// confirmOff returns nil if a person says that a node is off, which is not proven. After the answer, the operation
// starts over, so the evidence about the other nodes is gathered again.
func confirmOff(ctx context.Context, name string, in AloneRequest, failure error) error {
	switch {
	case slices.Contains(in.Off, name):
		return nil
	case !in.AskOff:
		return fmt.Errorf("%w, so it may still be running, and nothing was started; "+
			"switch it off yourself, and only then repeat this with --confirm-off %s", failure, name)
	}
	return rpc.Confirm(ctx, rpc.Question{Plan: []string{
		"If " + name + " is still running, its services will run twice and destroy their data.",
		"A node that does not answer may still be running.",
	}, Text: "If you have seen that " + name + " is off, type its name:", Word: name})
}

// claimQuorum lowers the expected votes to those of the members, unless they have quorum. before is the cluster at
// the time when the missing nodes were chosen.
func (j job) claimQuorum(ctx context.Context, before cluster.Status) (lowered bool, err error) {
	e, err := localnode.Connect(ctx, j.Env)
	if err != nil {
		return false, err
	}
	defer e.Close()
	now, err := e.Status(ctx)
	switch {
	case err != nil || now.Quorate:
		return false, err
	case now.Ring.Seq != before.Ring.Seq:
		return false, errChanged
	}
	votes := max(now.Total, 1)
	err = e.(cluster.Admin).SetExpected(ctx, votes) // Both corosync and the embedded engine implement Admin.
	if err != nil {
		return false, fmt.Errorf("set the expected votes to %d: %w", votes, err)
	}
	j.Env.Log.Warn(fmt.Sprintf("expected votes set to %d by hand, to continue without the missing nodes", votes))
	return true, nil
}

// reportOff tells the daemon fenced which of the nodes that it waits for were fenced by us, or confirmed to be off.
// That evidence holds only for the membership ring in which it was gathered. fenced needs no report about a node that
// was found off, because it sees that itself. The result says what this node is still waiting for, or is "".
func (j job) reportOff(ctx context.Context, ring uint64, off map[string]evidence) (what string, err error) {
	domain, _ := api.GetFenceDomain.Call(ctx, j.daemons()) // If fenced is down, whyNotReady reports that below.
	engine, _ := membership(ctx, j.Env)
	for name, how := range off {
		// A node that has been a member since then may have started services.
		if !slices.Contains(domain.Victims, j.idOf(name)) || engine.Ring.Seq != ring {
			continue
		}
		what = "fenced waits for " + name
		switch how { // If a call fails, the node stays a victim, and the caller's next poll repeats the call.
		case fencedByUs:
			_ = api.ReportFenced.Call(ctx, j.daemons(), api.ExternalFence{Node: j.idOf(name), Ring: ring})
		case confirmedByAdmin:
			_ = api.AckFenced.Call(ctx, j.daemons(), api.Ack{Name: name})
		}
	}
	if what != "" {
		return what, nil
	}
	page, _ := j.localPage(ctx) // After an error, page is nil, and counts as not ready.
	return j.whyNotReady(page, here), nil
}
