//go:build linux

// This file stops the cluster on one node or on all, until somebody starts it again. See docs/adr/0127.

package retire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// Membership returns the cluster as this node's engine sees it, and whether this node is a member.
func Membership(ctx context.Context, env platform.Env) (s cluster.Status, member bool) {
	s, err := localnode.Status(ctx, env)
	if err != nil || !slices.Contains(s.Members(), s.Local) {
		return s, false
	}
	conf, err := localnode.RunningConfig(env)
	return s, err == nil && (s.Cluster == "" || s.Cluster == conf.Name)
}

// StopNode stops the cluster on a node, or with "" on this one. The node hands its services over, leaves in order,
// and stays out after a boot. force accepts that the others lose quorum.
func (c Cluster) StopNode(ctx context.Context, name string, force bool) (r operate.LifecycleResult, err error) {
	conf, err := OwnConfig(c.Env)
	if err != nil {
		return r, err
	}
	local, _ := localnode.LocalName(ctx, c.Env, conf) // A machine that is not a node has no name.
	name = cmp.Or(name, local)
	engine, member := Membership(ctx, c.Env)
	if name == local && !member {
		return c.stopOutsider(ctx)
	}
	node, err := operate.FindNode(conf, name)
	switch {
	case err != nil:
		return r, err
	case !member:
		return r, fmt.Errorf("the cluster is not running on this node: run this on %s, or on another member", name)
	case !slices.Contains(engine.Members(), cluster.NodeID(node.ID)):
		return c.stopAbsent(ctx, engine, node)
	}
	release, err := channel.Exclusive(ctx, c.Env, conf, "the stop of "+name)
	if err != nil {
		return r, err
	}
	defer release()
	w, err := c.callToStop(ctx, conf)
	if err != nil {
		return r, err
	}
	defer w.close()
	_, plan, err := w.planStop(ctx, node, force)
	if err == nil {
		err = c.Confirm(plan)
	}
	if err != nil {
		return r, err
	}
	moves, _, err := w.planStop(ctx, node, force) // The question may have been open for long.
	if err != nil {
		return r, err
	}
	r.Changed, r.Text = true, "The cluster is stopped on "+name+"."
	c.progressf("Stopping the cluster on %s (at most %v).", name, reportLimit)
	if name == local {
		r.Notes, err = w.stopSelf(ctx, engine, moves, release)
	} else {
		r.Notes, err = w.stopOther(ctx, node, moves)
	}
	return r, err
}

// stopOutsider stops what is left of the cluster on a node that is not a member.
func (c Cluster) stopOutsider(ctx context.Context) (r operate.LifecycleResult, err error) {
	r.Changed = slices.ContainsFunc(daemons, func(name string) bool { return daemon.LockHolder(c.Env, name) != 0 })
	r.Text = "The cluster is stopped on this node."
	if !r.Changed && checkOwnCorosync(c.Env) != nil {
		return r, nil // Other software may use this corosync.
	}
	if c.Check {
		return r, nil
	}
	r.Notes, err = stopAndKeep(ctx, c.Env)
	if err != nil {
		return r, err
	}
	return r, stopCorosync(ctx, c.Env)
}

// stopAbsent succeeds if another node that is not a member is known to run no services.
func (c Cluster) stopAbsent(
	ctx context.Context, engine cluster.Status, node *config.Node,
) (r operate.LifecycleResult, err error) {
	domain, err := c.daemons().FenceDomain(ctx)
	switch {
	case err != nil || !engine.Quorate:
		return r, fmt.Errorf("%s cannot be reached, and may still be running: run this on %[1]s", node.Name)
	case slices.Contains(domain.Victims, cluster.NodeID(node.ID)):
		return r, notFenced(node.Name)
	}
	r.Text = node.Name + " is not a member, so there is nothing to stop."
	return r, nil
}

// planStop returns what the stop of a member does to the services, and the sentences for the question. It fails if
// the node must not stop now.
func (w *memberGroup) planStop(
	ctx context.Context, node *config.Node, force bool,
) (m moves, plan []string, err error) {
	d := departure{conf: w.conf, node: api.Node{ID: cluster.NodeID(node.ID), Name: node.Name}}
	d.engine, err = w.engine.Status(ctx)
	if err != nil {
		return m, nil, err
	}
	st, noStatus := w.Status(ctx)
	switch {
	case noStatus == nil:
		err = checkMovable(st, node.Name)
	case w.mayRunServices(ctx, d.engine) && d.node.ID != d.engine.Local:
		err = fmt.Errorf("ask rgmanager what runs on %s: %w; or run this there", node.Name, noStatus)
	}
	if err != nil {
		return m, nil, err
	}
	switch loss := d.quorumLoss(); {
	case loss != "" && !force:
		return m, nil, fmt.Errorf(`%s: start another node first, stop the whole cluster with "haobox stop", `+
			"or give --force", loss)
	case loss != "":
		plan = []string{"Warning: " + loss + "."}
	case noStatus == nil:
		m, err = w.predict(ctx, st, "leave", node.Name)
		plan = m.lines
	}
	if err == nil && d.node.ID != d.engine.Local {
		_, _, err = w.rollCallToStop(ctx, []string{node.Name})
	}
	return m, append(plan, fmt.Sprintf(`%s leaves the cluster, and stays out after a boot, `+
		`until "haobox node start %[1]s".`, node.Name)), err
}

// mayRunServices reports whether the cluster is past its start, in which it waits for quorum and missing nodes.
func (w *memberGroup) mayRunServices(ctx context.Context, engine cluster.Status) bool {
	domain, _ := w.daemons().FenceDomain(ctx) // Without fenced, no victim is known.
	return engine.Quorate && len(domain.Victims) == 0 && !w.conf.RM.Disabled
}

// checkMovable fails if a node would leave services running that nobody looks after.
func checkMovable(st *api.Status, node string) error {
	if !st.DisarmedUntil.IsZero() {
		return errors.New(`the cluster is disarmed, so it neither stops nor moves services: run "haobox arm" first`)
	}
	for _, s := range st.Services {
		if s.Owner != 0 && s.OwnerName == node && s.Flags&api.FlagFrozen != 0 {
			return fmt.Errorf(`%s is frozen on %s: run "haobox service thaw %[1]s" first`, status.Short(s.Name), node)
		}
	}
	return nil
}

// quorumLoss says how the departure costs other members their quorum, or returns "".
func (d departure) quorumLoss() string {
	votes := d.remainingVotes()
	if !d.engine.Quorate || len(d.remaining()) == 0 || votes >= d.engine.Needed {
		return ""
	}
	return fmt.Sprintf("without %s the others have %d of the %d votes that make quorum, and all services would stop",
		d.node.Name, votes, d.engine.Needed)
}

// stopSelf stops this node. Another member says when the services have arrived.
func (w *memberGroup) stopSelf(
	ctx context.Context, engine cluster.Status, m moves, release func(),
) (notes []string, err error) {
	notes, err = stopAndKeep(ctx, w.Env)
	if err != nil {
		return nil, fmt.Errorf("%w; then repeat this command", err)
	}
	var others []string
	for _, id := range engine.Members() {
		node := w.conf.NodeByID(int(id))
		if node != nil && id != engine.Local {
			others = append(others, node.Name)
		}
	}
	late := w.awaitMoves(ctx, m, func(m moves) ([]string, error) { return w.askPending(ctx, others, m) })
	release()
	w.close()
	return notes, cmp.Or(stopCorosync(context.WithoutCancel(ctx), w.Env), late)
}

// stopOther has another member stop, and waits until it has left and its services have arrived.
func (w *memberGroup) stopOther(ctx context.Context, node *config.Node, m moves) (notes []string, err error) {
	var r Result
	failures, err := w.retire(ctx, []string{node.Name}, &r)
	w.close()
	if err != nil {
		return nil, err
	}
	if len(failures) > 0 {
		return r.Notes, fmt.Errorf("%s has not stopped: %w", node.Name, failures[0].Err)
	}
	err = w.awaitGone(ctx, w.conf, []string{node.Name})
	if err != nil {
		return r.Notes, err
	}
	return r.Notes, w.awaitMoves(ctx, m, func(m moves) ([]string, error) { return m.pending(ctx, w.daemons()) })
}

// awaitGone waits until nodes that have stopped their daemons are no longer members.
func (c Cluster) awaitGone(ctx context.Context, conf *config.Config, nodes []string) error {
	return c.await(ctx, leaveLimit, func() string {
		engine, err := localnode.Status(ctx, c.Env)
		if err != nil {
			return "corosync does not answer"
		}
		for _, name := range nodes {
			if slices.Contains(engine.Members(), cluster.NodeID(conf.Node(name).ID)) {
				return name + ` is still a member: run "haobox node stop" there`
			}
		}
		return ""
	})
}

// callToStop returns a memberGroup whose orders stop nodes, and wipe none.
func (c Cluster) callToStop(ctx context.Context, conf *config.Config) (*memberGroup, error) {
	w, err := c.call(ctx, conf)
	if err == nil {
		w.topic = stopTopic
	}
	return w, err
}

// rollCallToStop returns those of some other nodes that would stop, and those that are not members.
func (w *memberGroup) rollCallToStop(ctx context.Context, nodes []string) (reached, absent []string, err error) {
	replies, err := w.send(ctx, order{Check: true}, nodes)
	if err != nil {
		return nil, nil, fmt.Errorf(`%w; or run "haobox node stop" on %s`, err, strings.Join(nodes, ", "))
	}
	for _, reply := range replies {
		switch {
		case reply.Err == nil:
			reached = append(reached, reply.Node)
		case errors.Is(reply.Err, channel.ErrNotMember):
			absent = append(absent, reply.Node)
		default:
			return nil, nil, fmt.Errorf(`%s cannot be told to stop: %w; stop the cluster on it by hand, `+
				`or run "haobox node fence %[1]s" if it hangs`, reply.Node, reply.Err)
		}
	}
	return reached, absent, nil
}

// Stop stops the whole cluster. Each service stops where it is, and all votes stay until the last daemon has ended.
// So nothing moves, and nobody is fenced.
func (c Cluster) Stop(ctx context.Context) (r operate.LifecycleResult, err error) {
	conf, err := OwnConfig(c.Env)
	if err != nil {
		return r, err
	}
	engine, member := Membership(ctx, c.Env)
	if !member {
		return c.stopFromOutside(ctx, conf)
	}
	release, err := channel.Exclusive(ctx, c.Env, conf, "the stop of the cluster")
	if err != nil {
		return r, err
	}
	defer release()
	w, err := c.callToStop(ctx, conf)
	if err != nil {
		return r, err
	}
	defer w.close()
	reached, absent, err := w.confirmStop(ctx, engine)
	if err != nil {
		return r, err
	}
	r.Changed = true
	r.Notes, err = w.stopMembers(ctx, reached)
	if err != nil {
		return r, fmt.Errorf(`%w; then repeat this command, or go back with "haobox start"`, err)
	}
	release()
	w.leaveGroup()
	ctx = context.WithoutCancel(ctx) // The others are leaving, and this node must not stay behind.
	late := c.awaitGone(ctx, conf, reached)
	w.close()
	err = cmp.Or(stopCorosync(ctx, c.Env), late)
	switch {
	case err != nil:
		return r, err
	case absent != nil && !engine.Quorate:
		return r, fmt.Errorf(`this part of the cluster is stopped, but it had no quorum, so %s may still run `+
			`services: run "haobox stop" there`, strings.Join(absent, ", "))
	}
	r.Text = `The cluster is stopped. "haobox start" starts it again.`
	return r, nil
}

// stopFromOutside is Stop on a node that is not a member.
func (c Cluster) stopFromOutside(ctx context.Context, conf *config.Config) (r operate.LifecycleResult, err error) {
	c.progressf("The cluster is not running on this node. Looking for nodes on which it is.")
	found, err := c.Search(ctx, []rollout.KnownConfig{{Conf: conf, Key: localnode.SecretKey(c.Env, conf)}})
	if err == nil && found.Nodes != nil {
		err = errors.New("the cluster is running on " + strings.Join(found.Nodes, ", "))
	}
	if err != nil {
		return r, fmt.Errorf("%w; run this on a member", err)
	}
	r, err = c.stopOutsider(ctx)
	r.Text = "The cluster is stopped on this node, and no other node answers."
	return r, err
}

// confirmStop checks that the whole cluster can stop, and asks. It returns the other members, and the other nodes.
func (w *memberGroup) confirmStop(ctx context.Context, engine cluster.Status) (reached, absent []string, err error) {
	local := w.engine.Local().Name
	reached, absent, err = w.rollCallToStop(ctx, w.othersThan(local))
	if err != nil {
		return nil, nil, err
	}
	var running, plan []string
	_, noStatus := w.Status(ctx)
	if noStatus == nil || w.mayRunServices(ctx, engine) {
		running, err = w.checkStoppable(ctx)
	}
	if err != nil {
		return nil, nil, err
	}
	if running != nil {
		plan = append(plan, "These services stop: "+strings.Join(running, ", ")+".")
	}
	members := slices.Sorted(slices.Values(append([]string{local}, reached...)))
	plan = append(plan, "The cluster stops on "+strings.Join(members, ", ")+
		`, and stays stopped after a boot, until "haobox start".`)
	if absent != nil {
		plan = append(plan, "Not in the cluster now, and left unchanged: "+strings.Join(absent, ", ")+".")
	}
	return reached, absent, w.Confirm(plan)
}

// stopMembers stops the services, and then the daemons of some other members and of this one.
func (w *memberGroup) stopMembers(ctx context.Context, others []string) (notes []string, err error) {
	err = w.lockAndStopServices(ctx)
	if err != nil {
		return nil, err
	}
	w.progressf("Stopping the daemons on all members (at most %v).", reportLimit)
	var r Result
	failures, err := w.retire(ctx, others, &r)
	if err != nil {
		return nil, err
	}
	if len(failures) > 0 {
		return r.Notes, fmt.Errorf("%s has not stopped: %w", failures[0].Node, failures[0].Err)
	}
	notes, err = stopAndKeep(ctx, w.Env)
	return append(r.Notes, notes...), err
}

// lockAndStopServices stops all services without disabling them. The lock keeps each from starting elsewhere, and
// ends with the last rgmanager.
func (c Cluster) lockAndStopServices(ctx context.Context) error {
	st, err := c.Status(ctx)
	if err != nil || !st.Quorate || st.Error != "" {
		return nil //nolint:nilerr // confirmStop has seen that the cluster starts no service.
	}
	_, err = c.daemons().Lock(ctx, api.Lock{Lock: new(true)})
	if err != nil {
		return fmt.Errorf("lock the services: %w", err)
	}
	return c.stopServices(ctx, "stop")
}

// requestForEach sends a request for each service that runs, or is on its way. Copies come last, because other
// services use them.
func (c Cluster) requestForEach(ctx context.Context, st *api.Status, action string) {
	client := c.daemons().WithLimit(c.MoveLimit)
	const atOnce = 16 // Our choice: rgmanager limits its clients.
	turns := make(chan struct{}, atOnce)
	for _, copies := range []bool{false, true} {
		var all sync.WaitGroup
		for _, s := range st.Services {
			if s.State == api.ServiceDisabled || (s.CopyOf != "") != copies {
				continue
			}
			turns <- struct{}{}
			all.Go(func() {
				_, _ = client.Request(ctx, api.Request{Service: s.Name, Action: action}) // The caller looks.
				<-turns
			})
		}
		all.Wait()
	}
}
