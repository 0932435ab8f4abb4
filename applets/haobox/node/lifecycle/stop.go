//go:build linux

// This file stops the cluster on one node or on all, until somebody starts it again. The node that got the request
// leads: it checks, asks the user, and tells each node to leave. An extent says how far a node leaves: only the
// daemons (daemonsOnly), corosync too (untilBoot), or also after a boot (untilStart). A removal uses a fourth
// extent, forGood. job.hung says that this node's corosync does not answer.
//
// Two locks occur here. The cluster's lock keeps other long operations out, and needs corosync. The lock on the
// services keeps rgmanager from starting any.
//
// As the name of a node, the constant "here" stands for this one. j.lead takes the cluster's lock, calls its argument
// prepare, and then runs the steps. j.note records in the history who has asked for the stop.

package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// StopNode has a node hand over its services, leave in order, and stay out after a boot.
func (h Handlers) StopNode(ctx context.Context, in NodeRequest) (r Result, err error) {
	j, err := h.newJob(ctx, in.Waiting)
	if err == nil {
		in.Node, err = j.resolve(ctx, in.Node)
	}
	if err != nil {
		return r, err
	}
	if j.hung {
		return j.stopHung(ctx, in.Node, untilStart)
	}
	engine, member := membership(ctx, j.Env)
	switch {
	case !member && j.isHere(ctx, in.Node):
		return j.stopOutsider(ctx)
	case !member || j.conf.Node(in.Node) == nil:
		return r, fmt.Errorf("the cluster is not running on this node: run this on %s, or on another member", in.Node)
	case !slices.Contains(engine.Members(), j.idOf(in.Node)):
		return j.stopAbsent(ctx, engine, j.conf.Node(in.Node))
	}
	return j.stopMember(ctx, in, untilStart, "the stop of "+in.Node,
		fmt.Sprintf(`%s leaves the cluster, and stays out after a boot, until "haobox node start %[1]s".`, in.Node))
}

// RebootNode is StopNode until the next boot, followed by a reboot. It does not wait for the node to come back.
func (h Handlers) RebootNode(ctx context.Context, in NodeRequest) (r Result, err error) {
	j, err := h.newJob(ctx, in.Waiting)
	if err == nil {
		in.Node, err = j.resolve(ctx, in.Node)
	}
	if err == nil {
		err = j.checkKeysForBoot(in.Force)
	}
	if err != nil {
		return r, err
	}
	engine, member := cluster.Status{}, false
	if !j.hung {
		engine, member = membership(ctx, j.Env)
	}
	targetIsMember := member && j.conf.Node(in.Node) != nil && slices.Contains(engine.Members(), j.idOf(in.Node))
	switch {
	case j.hung && j.isHere(ctx, in.Node): // Otherwise the shutdown would wait for the daemons, and they for corosync.
		r, err = j.stopHung(ctx, in.Node, untilBoot)
	case targetIsMember:
		r, err = j.stopMember(ctx, in, untilBoot, "the reboot of "+in.Node, in.Node+" leaves the cluster and reboots.")
	case j.isHere(ctx, in.Node) && runningDaemon(j.Env) != "": // A reboot may be the only cure for that.
		if err := h.CheckStop(ctx); err != nil {
			return r, err
		}
		err = r.confirm(ctx, in.Node+" reboots. Warning: its daemons are running, but "+
			"corosync does not say that it is a member, so the effect on services and quorum is unknown.")
	case j.isHere(ctx, in.Node):
		err = r.confirm(ctx, in.Node+" reboots. The cluster is not running there.")
	default: // Only that node knows what is running there.
		// This RebootNode is the operation of the node API, which runs this handler on that node.
		r, err = RebootNode.Run(ctx, j.peers().Node(in.Node), in, rpc.Relay(ctx))
		if errors.Is(err, rpc.ErrUnreachable) {
			err = fmt.Errorf("%s is not a member, and cannot be reached: %w", in.Node, err)
		}
		return r, err
	}
	if err != nil && r.Changed {
		err = fmt.Errorf("%w; %s was not rebooted", err, in.Node)
	}
	if err != nil {
		return r, err
	}
	ctx = context.WithoutCancel(ctx)
	_, err = Reboot.Call(ctx, j.machine(ctx, in.Node), rpc.None{})
	if err != nil {
		return r, fmt.Errorf("the cluster is stopped on %s, but its reboot is not confirmed: %w", in.Node, err)
	}
	r.Changed, r.Text = true, in.Node+" is rebooting."
	return r, nil
}

// checkKeysForBoot fails during an unfinished change of corosync's key, because a node could then boot with a key that
// the others do not use. If the record of operations cannot tell, only force passes.
func (j job) checkKeysForBoot(force bool) error {
	unknown := api.CheckOperationsFile(j.Env.FS)
	switch {
	case unknown == nil:
		return api.CheckKeys(j.Env.FS, j.conf.Name)
	case force:
		return nil
	}
	return fmt.Errorf("cannot tell whether the cluster's key is being changed: %w", unknown)
}

// action names a departure in the history.
func (how extent) action() api.Action {
	if how == untilBoot {
		return api.ActionReboot
	}
	return api.ActionStop
}

// memberStop is the plan for the stop of one member.
type memberStop struct {
	moves moves
	// watchers are set only if this node stops itself. They are the members that it then asks how the moves are going.
	watchers []string
	// notes are for the result.
	notes []string
}

// planMemberStop checks that a member can stop, and predicts where its services go. self says that it is this node.
func (j job) planMemberStop(ctx context.Context, in NodeRequest, how extent, self bool) (p memberStop, err error) {
	d := departure{conf: j.conf, node: api.Node{ID: j.idOf(in.Node), Name: in.Node}}
	if d.engine, err = localnode.Status(ctx, j.Env); err != nil {
		return p, err
	}
	if p.moves, err = j.planStop(ctx, d, in.Force); err != nil {
		return p, err
	}
	// A drain moves the services before the node leaves, so that one that fails elsewhere can come back.
	p.moves.drains = p.moves.Services != nil && !in.Force
	if !self {
		_, err = j.rollCall(ctx, how, in.Node)
		return p, err
	}
	p.watchers = j.answering(ctx)
	if p.watchers == nil && p.moves.Services != nil {
		p.moves.Services = nil // The services still move, but awaitMoves does not wait for them.
		p.notes = []string{"This node cannot reach another member, " +
			`so it could not watch the services after it had left: see "haobox status" on a member.`}
	}
	return p, nil
}

// stopMember takes a member out of the cluster, and waits until its services work elsewhere. title names the long
// operation. outcome is the last sentence of the plan that the user confirms.
func (j job) stopMember(ctx context.Context, in NodeRequest, how extent, title, outcome string) (r Result, err error) {
	self := j.isHere(ctx, in.Node)
	var plan memberStop // It is made under the cluster's lock, which lead takes before it calls prepare.
	prepare := func(ctx context.Context) (err error) {
		if plan, err = j.planMemberStop(ctx, in, how, self); err != nil {
			return err
		}
		r.Notes = plan.notes
		return r.confirm(ctx, append(plan.moves.lines, outcome)...)
	}
	err = j.lead(ctx, Stopping, title, prepare, func(run *longop.Run) []longop.Step {
		return []longop.Step{{Name: "the departure of " + in.Node, Do: func(ctx context.Context) (err error) {
			j.note(ctx, run, how.action(), in.Node)
			undo, err := j.moveAway(ctx, plan.moves) // undo is never nil, and is needed after its error too.
			defer func() {
				if err != nil {
					undo()
				}
			}()
			if err != nil {
				return err
			}
			sayf(ctx, "Stopping the cluster on %s (up to %v).", in.Node, phrase.Duration(leaveLimit))
			r.Changed = true
			if self {
				return j.leaveSelf(ctx, run, how, &r.Notes)
			}
			return j.leaveAndAwait(ctx, how, &r.Notes, in.Node)
		}}}
	})
	if err != nil {
		return r, err
	}
	r.Text = "The cluster is stopped on " + in.Node + "."
	return r, j.awaitMoves(ctx, plan.moves, plan.watchers...)
}

// leave has nodes leave at the same time, and adds their notes. It returns an error or nil for each. A cancel does not
// end the wait, because the nodes go on, and the lock must be held until they have finished.
func (j job) leave(ctx context.Context, how extent, notes *[]string, nodes ...string) []error {
	ctx = context.WithoutCancel(ctx)
	results := make([]Result, len(nodes))
	errs := parallel.Run(len(nodes), func(i int) (err error) {
		results[i], err = Leave.Call(ctx, j.machine(ctx, nodes[i]), Departure{how})
		if err != nil {
			return fmt.Errorf("%s has not stopped: %w", nameOf(nodes[i]), err)
		}
		return nil
	})
	for i, r := range results {
		for _, note := range r.Notes {
			*notes = append(*notes, "on "+nameOf(nodes[i])+": "+note)
		}
	}
	return errs
}

// leaveHere is leave for this node alone.
func (j job) leaveHere(ctx context.Context, how extent, notes *[]string) error {
	return j.leave(ctx, how, notes, here)[0]
}

// leaveSelf has the leader's own node leave. It keeps the cluster's lock until only corosync is left to stop.
func (j job) leaveSelf(ctx context.Context, run *longop.Run, how extent, notes *[]string) error {
	ctx = context.WithoutCancel(ctx)
	if err := j.leaveHere(ctx, daemonsOnly, notes); err != nil {
		return err
	}
	run.LeaveCluster(ctx) // It gives up the cluster's lock.
	return j.leaveHere(ctx, how, notes)
}

// stopOutsider stops what is left of the cluster on a node that is not a member.
func (j job) stopOutsider(ctx context.Context) (r Result, err error) {
	r = Result{Changed: runningDaemon(j.Env) != "", Text: "The cluster is stopped on this node."}
	if r.Changed || checkOwnCorosync(j.Env) == nil { // Otherwise other software may use this corosync.
		err = j.leaveHere(ctx, untilStart, &r.Notes)
	}
	return r, err
}

// stopAbsent succeeds if another node that is not a member is known to run no services.
func (j job) stopAbsent(
	ctx context.Context, engine cluster.Status, node *config.Node,
) (r Result, err error) {
	domain, err := api.GetFenceDomain.Call(ctx, j.daemons())
	switch {
	case err != nil || !engine.Quorate:
		return r, fmt.Errorf("%s cannot be reached, and may still be running: run this on %[1]s", node.Name)
	case slices.Contains(domain.Victims, cluster.NodeID(node.ID)):
		return r, notFenced(node.Name)
	}
	r.Text = node.Name + " is not a member, so there is nothing to stop."
	return r, nil
}

// planStop returns what the stop of a member does to the services. It fails if the node must not stop now.
func (j job) planStop(ctx context.Context, d departure, force bool) (m moves, err error) {
	st, statusErr := j.Status(ctx)
	// Without a status, this node may still stop itself: a node whose rgmanager is broken must be able to stop. It
	// may stop another node only if the cluster cannot be running services.
	switch {
	case statusErr == nil:
		err = CheckMovable(st, d.node.Name)
	case j.mayRunServices(ctx, d.engine) && d.node.ID != d.engine.Local:
		err = fmt.Errorf("ask rgmanager what is running on %s: %w; or run this there", d.node.Name, statusErr)
	}
	switch loss := d.quorumLoss(ctx, j.Env); {
	case err != nil:
		return m, err
	case loss != "" && !force:
		return m, fmt.Errorf(`%s: start another node first, stop the whole cluster with "haobox cluster stop", `+
			"or use --force", loss)
	case loss != "":
		m.lines = []string{"Warning: " + loss + "."}
	case statusErr == nil:
		return j.predict(ctx, st, "leave", d.node.Name)
	}
	return m, nil
}

// CheckStop fails if this node would leave services running when its cluster stops. It is the part of StopNode that
// protects data. It does not check quorum, because the tools of RHEL 6 stop a whole cluster node by node, and so must
// be allowed to lose it.
func (h Handlers) CheckStop(ctx context.Context) error {
	st, err := h.Node.Status(ctx)
	if err != nil {
		return nil //nolint:nilerr // A node whose rgmanager is broken must be able to stop, as in planStop.
	}
	for _, n := range st.Nodes {
		if n.Local {
			return CheckMovable(st, n.Name)
		}
	}
	return nil
}

// mayRunServices reports whether the cluster is past its start, in which it waits for quorum and missing nodes.
func (j job) mayRunServices(ctx context.Context, engine cluster.Status) bool {
	domain, _ := api.GetFenceDomain.Call(ctx, j.daemons()) // Without fenced, no victim is known.
	return engine.Quorate && len(domain.Victims) == 0 && !j.conf.RM.Disabled
}

// quorumLoss says how the departure would cost the other members their quorum, or returns "". It makes two
// predictions. The first uses only corosync's votes, so it works while the daemons are broken. The second asks the
// daemons, which also know which nodes can use the quorum disk.
func (d departure) quorumLoss(ctx context.Context, env platform.Env) string {
	c := whatif.Cluster{Layout: d.conf.Layout(), States: map[string]whatif.State{}}
	c.Quorum, c.Arbiter.Votes = d.engine.Needed, d.deviceVotes()
	masterWins := d.conf.Quorumd != nil && d.conf.Quorumd.MasterWins
	if masterWins && len(d.remaining()) == 1 {
		c.Arbiter.Votes = d.conf.DeviceVotes() // The last node becomes the disk's master.
	}
	for _, n := range c.Nodes {
		c.States[n.Name] = whatif.State{Offline: !slices.Contains(d.engine.Members(), cluster.NodeID(n.ID))}
	}
	gap := whatif.Ask(c, whatif.Event{Kind: whatif.Leave, Nodes: []string{d.node.Name}}).Gap(whatif.OfQuorum)
	fromDaemons, _, err := status.WhatIf(ctx, env, "leave "+d.node.Name)
	if gap == nil && err == nil {
		gap = fromDaemons.Gap(whatif.OfQuorum)
	}
	if gap == nil || !d.engine.Quorate { // gap is nil if quorum stays. Without quorum, there is none to lose.
		return ""
	}
	return fmt.Sprintf("without %s %s, and all services would stop", d.node.Name, gap.Text)
}

// leaveAndAwait has other nodes leave, and waits until they are no longer members.
func (j job) leaveAndAwait(ctx context.Context, how extent, notes *[]string, nodes ...string) error {
	if err := cmp.Or(j.leave(ctx, how, notes, nodes...)...); err != nil {
		return err
	}
	return j.await(ctx, goneLimit, func() (string, error) {
		engine, member := membership(ctx, j.Env)
		if !member {
			return "corosync does not answer", nil
		}
		for _, name := range nodes {
			if slices.Contains(engine.Members(), j.idOf(name)) {
				return name + ` is still a member: run "systemctl stop corosync" there`, nil
			}
		}
		return "", nil
	})
}

// answering returns the other members that this node can call. CheckLeave without an extent serves as a ping.
func (j job) answering(ctx context.Context) (nodes []string) {
	for _, r := range peer.CallMembers(ctx, j.peers(), j.peers().Others(ctx), CheckLeave, Departure{}) {
		if r.Err == nil {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// attendance says which of some other nodes would leave, and which are not members.
type attendance struct {
	reached, absent []string
	// daemons says that a daemon is running on one of those that were reached.
	daemons bool
}

// rollCall fails if one of the nodes is a member that would not leave, and so would go on with the services.
func (j job) rollCall(ctx context.Context, how extent, nodes ...string) (a attendance, err error) {
	for _, r := range peer.CallMembers(ctx, j.peers(), nodes, CheckLeave, Departure{how}) {
		switch {
		case r.Err == nil:
			a.reached = append(a.reached, r.Node)
			a.daemons = a.daemons || r.Out.Daemons
		case errors.Is(r.Err, cluster.ErrNotMember):
			a.absent = append(a.absent, r.Node)
		case how == forGood:
			return a, fmt.Errorf(`%s cannot be told to leave: %w; or run "haobox cluster destroy --local" there first`,
				r.Node, r.Err)
		default:
			return a, fmt.Errorf(`%s cannot be told to stop: %w; run "haobox node stop" on it, `+
				`or "haobox node fence %[1]s" if it hangs`, r.Node, r.Err)
		}
	}
	return a, nil
}

// Stop stops the whole cluster. Each service stops where it is, and all votes stay until the last daemon has ended.
// So nothing moves, and nobody is fenced.
func (h Handlers) Stop(ctx context.Context, in ClusterRequest) (r Result, err error) {
	j, err := h.newJob(ctx, in.Waiting)
	if err != nil {
		return r, err
	}
	if j.hung {
		// A corosync that hangs gives neither the lock nor the members. It also holds the ports with which
		// stopFromOutside looks for other nodes, so it is stopped first.
		if r, err = j.stopHung(ctx, here, untilStart); err != nil {
			return r, err
		}
		return j.stopFromOutside(ctx, r)
	}
	engine, member := membership(ctx, j.Env)
	if !member {
		return j.stopFromOutside(ctx, r)
	}
	var others attendance
	prepare := func(ctx context.Context) (err error) {
		if others, err = j.rollCall(ctx, untilStart, j.peers().Others(ctx)...); err != nil {
			return err
		}
		return j.confirmStop(ctx, engine, others, &r)
	}
	err = j.lead(ctx, Stopping, "the stop of the cluster", prepare, func(run *longop.Run) []longop.Step {
		r.Changed = true
		return []longop.Step{
			{Name: "the stop of the services", Do: j.lockAndStopServices},
			{Name: "the stop of the daemons", NoReturn: true, Do: func(ctx context.Context) error {
				j.note(ctx, run, api.ActionStop, append([]string{j.ownName(ctx)}, others.reached...)...)
				sayf(ctx, "Stopping the daemons on all members (up to %v).", phrase.Duration(stopLimit))
				if err := cmp.Or(j.leave(ctx, daemonsOnly, &r.Notes, others.reached...)...); err != nil {
					return err
				}
				return j.leaveHere(ctx, daemonsOnly, &r.Notes)
			}},
			{Name: "the stop of corosync", Do: func(ctx context.Context) error {
				othersErr := j.leaveAndAwait(ctx, untilStart, &r.Notes, others.reached...)
				// This node must not stay behind, even if another one does.
				ownErr := j.leaveSelf(ctx, run, untilStart, &r.Notes)
				return cmp.Or(othersErr, ownErr)
			}},
		}
	})
	switch {
	case err != nil && r.Changed:
		return r, fmt.Errorf(`%w; then repeat this command, or go back with "haobox cluster start"`, err)
	case err != nil:
		return r, err
	case others.absent != nil && !engine.Quorate:
		return r, fmt.Errorf("this partition is stopped, but it had no quorum, so %s may still be running services: "+
			`run "haobox cluster stop" there`, strings.Join(others.absent, ", "))
	}
	r.Text = `The cluster is stopped. "haobox cluster start" starts it again.`
	return r, nil
}

// stopFromOutside is Stop on a node that is not a member. r is what has been done so far.
func (j job) stopFromOutside(ctx context.Context, r Result) (Result, error) {
	sayf(ctx, "The cluster is not running on this node. Looking for nodes where it is running.")
	found, err := j.Search(ctx, []configapply.KnownConfig{{Conf: j.conf, Key: localnode.SecretKey(j.Env, j.conf)}})
	if err == nil && found.Nodes != nil {
		err = errors.New("the cluster is running on " + strings.Join(found.Nodes, ", "))
	}
	if err != nil {
		return r, fmt.Errorf("%w; run this on a member", err)
	}
	if !r.Changed {
		r, err = j.stopOutsider(ctx)
	}
	r.Text = "The cluster is stopped on this node, and no other node answers."
	return r, err
}

// mustCheckServices reports whether the stop of the whole cluster has to reckon with running services.
func (j job) mustCheckServices(ctx context.Context, engine cluster.Status, others attendance) bool {
	if _, err := j.Status(ctx); err == nil {
		return true
	}
	if !others.daemons && runningDaemon(j.Env) == "" {
		return false // Only corosync is left, as after an earlier stop that has lost its leader.
	}
	return j.mayRunServices(ctx, engine) // rgmanager does not answer here, so judge by quorum and fencing.
}

// confirmStop checks that the whole cluster can stop, and asks the user.
func (j job) confirmStop(ctx context.Context, engine cluster.Status, others attendance, r *Result) (err error) {
	var running, plan []string
	if j.mustCheckServices(ctx, engine, others) {
		running, err = j.checkStoppable(ctx)
	}
	if err != nil {
		return err
	}
	if running != nil {
		plan = append(plan, "These services stop: "+strings.Join(running, ", ")+".")
	}
	members := slices.Sorted(slices.Values(append([]string{j.ownName(ctx)}, others.reached...)))
	plan = append(plan, "The cluster stops on "+strings.Join(members, ", ")+
		`, and stays stopped after a boot, until "haobox cluster start".`)
	if others.absent != nil {
		plan = append(plan, "Not in the cluster now, and left unchanged: "+strings.Join(others.absent, ", ")+".")
	}
	return r.confirm(ctx, plan...)
}

// lockAndStopServices stops all services without disabling them. The lock keeps each from starting elsewhere, and
// ends with the last rgmanager.
func (j job) lockAndStopServices(ctx context.Context) error {
	st, err := j.Status(ctx)
	working := err == nil && st.Quorate && st.Error == ""
	if !working {
		return nil //nolint:nilerr // confirmStop has seen that the cluster starts no service.
	}
	_, err = api.LockServices.Call(ctx, j.daemons(), api.Lock{Lock: new(true)})
	if err != nil {
		return fmt.Errorf("lock the services: %w", err)
	}
	return j.stopServices(ctx, "stop")
}

// A request that rgmanager wants repeated is sent every againPause, for againLimit. Our choice.
const againPause, againLimit = 200 * time.Millisecond, time.Second

// requestForEach sends a request for each service that runs, or is on its way. Clones come last, because other
// services use them.
func (j job) requestForEach(ctx context.Context, st *api.Status, action string) {
	client := j.daemons().WithLimit(j.limit)
	const atOnce = 16 // Our choice: rgmanager limits its clients.
	turns := make(chan struct{}, atOnce)
	for _, clones := range []bool{false, true} {
		var all sync.WaitGroup
		for _, s := range st.Services {
			if s.State == api.ServiceDisabled || (s.InstanceOf != "") != clones {
				continue
			}
			turns <- struct{}{}
			all.Go(func() {
				defer func() { <-turns }()
				// rgmanager drops a request that meets the join of a node. The caller checks all other results.
				for range platform.Poll(ctx, j.Env.Clock, againPause, againLimit) {
					a, _ := api.RequestService.Call(ctx, client, api.Request{Service: s.Name, Action: action})
					if a.Code != api.ResultAgain {
						return
					}
				}
			})
		}
		all.Wait()
	}
}
