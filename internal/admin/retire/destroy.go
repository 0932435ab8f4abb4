//go:build linux

// This file ends a whole cluster.

package retire

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/channel"
)

// Destroy stops all services, and has all members leave in order and wipe themselves. It calls backup before it
// changes anything. Result.Left names the nodes that it could not wipe.
func (c Cluster) Destroy(ctx context.Context, backup func() error) (Result, error) {
	r := Result{Wiped: []string{}}
	conf, release, err := c.begin(ctx, "the end of the cluster")
	if err != nil {
		return r, fmt.Errorf(`%w; "haobox destroy --local" wipes only this machine`, err)
	}
	release = sync.OnceFunc(release)
	defer release()
	w, err := c.call(ctx, conf)
	if err != nil {
		return r, err
	}
	defer w.close()
	local := w.engine.Local().Name
	reached, missed, err := w.rollCall(ctx, local)
	if err != nil {
		return r, err
	}
	running, err := c.checkStoppable(ctx)
	if err != nil {
		return r, err
	}
	var plan []string
	if running != nil {
		plan = append(plan, "These services stop: "+strings.Join(running, ", ")+". Their data stays.")
	}
	plan = append(plan, fmt.Sprintf("Cluster %s ends on %s. Its configuration, key, secrets and history are "+
		"removed there. A backup stays on this machine.", conf.Name, strings.Join(append(reached, local), ", ")))
	for _, m := range missed {
		plan = append(plan, fmt.Sprintf("%s cannot be reached, and keeps everything: %v.", m.Node, m.Err))
	}
	err = c.Confirm(plan)
	if err == nil {
		err = backup()
	}
	if err != nil {
		return r, err
	}
	r.Changed = true
	err = c.stopServices(ctx, "disable")
	if err != nil {
		return r, fmt.Errorf("%w; nothing was removed, and the services that have stopped stay disabled", err)
	}
	if reached != nil {
		c.progressf("Stopping the cluster on %s, and wiping it (at most %v).",
			strings.Join(reached, ", "), reportLimit)
		failures, err := w.retire(ctx, reached, &r)
		if err != nil {
			return r, err
		}
		missed = append(missed, failures...)
	}
	for _, m := range missed {
		r.Left = append(r.Left, fmt.Sprintf(`%s was not wiped (%v): run "haobox destroy --local" there; `+
			"until then it can fence the other machines", m.Node, m.Err))
	}
	c.progressf("Stopping the cluster on %s, and wiping it (at most %v).", local, stopLimit)
	left, err := stopAndWipe(ctx, c.Env)
	r.Notes = append(r.Notes, left...)
	release()
	w.close()
	if err == nil {
		err = stopCorosync(ctx, c.Env)
	}
	if err != nil {
		r.Left = append(r.Left, fmt.Sprintf(`%s is not done (%v): run "haobox destroy --local" here`, local, err))
		return r, nil
	}
	r.Wiped = append(r.Wiped, local)
	slices.Sort(r.Wiped)
	return r, nil
}

// rollCall returns the other nodes that would retire, and why the rest would not. It fails for a member among the
// rest: that one would go on with the services of the cluster.
func (w *memberGroup) rollCall(
	ctx context.Context, local string,
) (reached []string, missed []channel.Reply, err error) {
	replies, err := w.send(ctx, order{Check: true}, w.othersThan(local))
	for _, reply := range replies {
		switch {
		case reply.Err == nil:
			reached = append(reached, reply.Node)
		case errors.Is(reply.Err, channel.ErrNotMember):
			missed = append(missed, reply)
		default:
			return nil, nil, fmt.Errorf(`%s is a member, but cannot be told to leave: %w; `+
				`or run "haobox destroy --local" there first`, reply.Node, reply.Err)
		}
	}
	if err == nil {
		err = checkOwnCorosync(w.Env)
	}
	return reached, missed, err
}

// checkStoppable returns the services that run, or why the cluster cannot stop them all and end.
func (c Cluster) checkStoppable(ctx context.Context) (running []string, err error) {
	st, err := c.status(ctx)
	if err != nil {
		return nil, err
	}
	if !st.DisarmedUntil.IsZero() {
		return nil, errors.New(`the cluster is disarmed, so it stops no service: run "haobox arm" first`)
	}
	domain, err := c.daemons().FenceDomain(ctx)
	if err == nil && st.Quorate && len(domain.Victims) > 0 {
		return nil, notFenced(st.NodeName(domain.Victims[0]))
	}
	for _, s := range st.Services {
		name := status.Short(s.Name)
		switch {
		case s.Owner != 0 && s.Flags&api.FlagFrozen != 0:
			return nil, fmt.Errorf(`%s is frozen, and would go on running: run "haobox service thaw %[1]s" first`,
				name)
		case s.StopFailed():
			return nil, fmt.Errorf(`%s has failed, and part of it may still run: `+
				`clean up, then run "haobox service stop %[1]s"`, name)
		case s.Owner != 0:
			running = append(running, name)
		}
	}
	return running, nil
}

// stopServices stops all services with the action "disable" or "stop", so that none moves from one node that ends to
// the next. Without quorum, rgmanager has stopped them already.
func (c Cluster) stopServices(ctx context.Context, action string) error {
	running, err := c.checkStoppable(ctx)
	if err != nil || running == nil {
		return err
	}
	st, err := c.status(ctx)
	if err != nil || !st.Quorate {
		return err
	}
	c.progressf("Stopping %s (at most %v).", strings.Join(running, ", "), c.MoveLimit)
	c.requestForEach(ctx, st, action)
	running, err = c.checkStoppable(ctx)
	if err == nil && running != nil {
		err = fmt.Errorf(`%s did not stop: "haobox why %s" tells more`, strings.Join(running, ", "), running[0])
	}
	return err
}
