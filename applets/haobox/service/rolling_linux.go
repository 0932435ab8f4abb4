// This file restarts all servers of a replicated database one at a time, so that it stays available. The servers are
// the instances of a clone, and the "role" is the service that promotes one of them to the primary. An instance is
// "pending" if one of its settings still needs a restart. A "limit" is a setting such as max_connections, which
// PostgreSQL does not allow to be lower on a standby than on the primary.

package service

import (
	"context"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/shell"
)

// rollingRestart is one restart of all instances of a clone.
type rollingRestart struct {
	Operator
	// id is the clone, and role the service that promotes it. The role has a <promote>, so its status has a
	// Replication.
	id, role string
}

// RestartKind is the rolling restart as a long operation. If a limit is being lowered, the standbys keep the old value
// at their first restart, and need a second one after the primary's. Nothing has to be undone: each restart is one
// request, which rgmanager completes by itself.
var RestartKind = longop.Kind[Procedure]{
	Policy: longop.Policy{
		Name: "rolling-restart", Permission: Restart.Permission, OnLoss: longop.Fail, Repeatable: true,
	},
	Plan: func(run *longop.Run, p *Procedure) longop.Plan {
		p.Run = run
		return longop.Plan{Steps: []longop.Step{
			{Name: "the restart of the standbys", Do: rollingStep(p, rollingRestart.restartAllStandbys)},
			{Name: "the restart of the primary", Do: rollingStep(p, rollingRestart.restartPrimary)},
			{
				Name:  "the second restart of the standbys",
				Do:    rollingStep(p, rollingRestart.restartPendingStandbys),
				Check: rollingStep(p, rollingRestart.proveNothingPending),
			},
		}}
	},
}

// rollingStep makes a step of the long operation from a method of rollingRestart. p is the saved state of that
// operation, which is read only when the step runs.
func rollingStep(p *Procedure, method func(rollingRestart, context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		return method(rollingRestart{Operator: p.Operator(ctx), id: p.Clone, role: p.Role}, ctx)
	}
}

// restartRolling restarts the instances that a role promotes.
func (o Operator) restartRolling(ctx context.Context, clone, role string) error {
	_, err := RestartKind.Start(ctx, o.Cluster, "the rolling restart of "+ShortName(clone),
		func(_ context.Context, p *Procedure) error {
			*p = o.NewProcedure(role, clone)
			return nil
		})
	return err
}

// These are the values for the parameter second of restartStandbys.
const firstRound, secondRound = false, true

func (r rollingRestart) restartAllStandbys(ctx context.Context) error {
	return r.restartStandbys(ctx, firstRound)
}

func (r rollingRestart) restartPendingStandbys(ctx context.Context) error {
	return r.restartStandbys(ctx, secondRound)
}

// restartPrimary restarts the primary's instance, which causes a switchover. If a standby is still pending after its
// restart, a limit is being lowered. A switchover would not help then, so the role is restarted in place.
func (r rollingRestart) restartPrimary(ctx context.Context) error {
	st, err := r.awaitStandby(ctx)
	if err != nil {
		return err
	}
	doc, err := r.Cluster.Config(ctx)
	if err != nil {
		return err
	}
	d, err := Find(doc, r.id)
	if err != nil {
		return err
	}
	lowers := slices.ContainsFunc(st.Instances(r.id), func(c api.Service) bool {
		return c.Role != api.RolePromoted && pending(st, &c)
	})
	// With a lowered limit, the restart of the role below restarts the server. The instance then needs a restart of
	// its own only if it has further resources.
	hasOtherResources := len(d.Uses()) > 1
	if !lowers || hasOtherResources {
		if st, err = r.restart(ctx, r.primaryInstance(st)); err != nil {
			return err
		}
	}
	// The role is also restarted if the instance that is the primary now still needs a restart.
	if lowers || pending(st, st.Service(r.primaryInstance(st))) {
		_, err = r.restart(ctx, r.role)
	}
	return err
}

// primaryInstance returns the name of the instance on the node that runs the role. The role must be in st, as it is in
// each status that awaitStandby returns without an error.
func (r rollingRestart) primaryInstance(st *api.Status) string {
	return resource.InstanceName(r.id, st.Service(r.role).OwnerName)
}

// pending reports whether the last check of an instance has found a setting that needs a restart. c may be nil.
func pending(st *api.Status, c *api.Service) bool {
	return c != nil && ProblemOf(CheckOf(st, c), agents.PendingRestart).Text != ""
}

// restartStandbys restarts one after the other. The synchronous one is last, so that another can take its place.
// second says that this is the round after the restart of the primary, which takes only those that are still pending.
func (r rollingRestart) restartStandbys(ctx context.Context, second bool) error {
	st, role, err := r.ServiceStatus(ctx, r.role)
	if err != nil {
		return err
	}
	for _, synchronous := range []bool{false, true} {
		for _, c := range st.Instances(r.id) {
			isStandby := c.Up() && c.Role != api.RolePromoted
			if !isStandby {
				continue
			}
			if second && !pending(st, &c) {
				continue
			}
			if (c.InstanceOn == role.Replication.SyncStandby) != synchronous {
				continue
			}
			if err := r.restartStandby(ctx, c, second); err != nil {
				return err
			}
		}
	}
	return nil
}

// restartStandby restarts one standby. Before its second restart, a standby must have replayed the lowered limit that
// the primary wrote at its start. Otherwise it would keep the old value once more.
func (r rollingRestart) restartStandby(ctx context.Context, c api.Service, second bool) error {
	if second {
		if err := r.awaitReplay(ctx, c.InstanceOn); err != nil {
			return err
		}
	}
	_, err := r.restart(ctx, c.Name)
	return err
}

// awaitReplay waits until a standby has replayed what the primary wrote at its start.
func (r rollingRestart) awaitReplay(ctx context.Context, node string) error {
	_, err := r.awaitStatus(ctx, r.role, "is waiting for its standby on "+node, func(st *api.Status) bool {
		role := st.Service(r.role)
		return role != nil && slices.ContainsFunc(role.Replication.Followers,
			func(f resource.Follower) bool { return f.Node == node && f.Lag+f.Backlog < replayedLag })
	})
	return err
}

// replayedLag is how many bytes a standby may be behind and count as up to date: one file of WAL. Our choice.
const replayedLag = 16 << 20

// restart restarts an instance or the role, and returns when a failover is possible again.
func (r rollingRestart) restart(ctx context.Context, id string) (*api.Status, error) {
	_, s, err := r.LookRunning(ctx, id)
	if err == nil {
		_, err = r.restartOne(ctx, s)
	}
	if err != nil {
		return nil, err
	}
	return r.awaitStandby(ctx)
}

// awaitStandby waits until the primary runs, has a synchronous standby if any instance can be one, and all
// instances have been checked. It returns the status of that moment.
func (r rollingRestart) awaitStandby(ctx context.Context) (*api.Status, error) {
	told := false
	_, err := r.awaitStatus(ctx, r.role, "has no synchronous standby, so the restart stops here",
		func(st *api.Status) bool {
			ready := r.ready(st)
			if !ready && !told {
				r.Progress(ShortName(r.role) + " is waiting for a synchronous standby")
			}
			told = true // Only a wait that does not end at the first look is announced.
			return ready
		})
	if err != nil {
		return nil, err
	}
	st, err := r.AwaitChecks(ctx, r.id, "has not been checked yet", func(resource.Health) bool { return true })
	if err == nil && !r.ready(st) {
		err = fmt.Errorf(`%s has failed during the restart; see "haobox why %s"`,
			ShortName(r.role), shell.Word(ShortName(r.role)))
	}
	return st, err
}

// ready reports whether the next restart may begin: the primary runs, and its synchronous standby streams. A primary
// without one is ready only if no running instance could become that; a remote instance never does.
func (r rollingRestart) ready(st *api.Status) bool {
	role := st.Service(r.role)
	if role == nil {
		return false
	}
	promoted := role.State == api.ServiceStarted && role.Replication != nil
	if !promoted {
		return false
	}
	node := role.Replication.SyncStandby
	if node != "" {
		return Streams(role, node)
	}
	return !slices.ContainsFunc(st.Instances(r.id), func(c api.Service) bool {
		return c.State.Running() && c.InstanceOn != role.OwnerName && !role.Replication.On(c.InstanceOn).Remote
	})
}

// proveNothingPending fails if an instance still needs a restart after all of them have had theirs.
func (r rollingRestart) proveNothingPending(ctx context.Context) error {
	st, err := r.awaitStandby(ctx)
	if err != nil {
		return err
	}
	for _, c := range st.Instances(r.id) {
		if p := ProblemOf(CheckOf(st, &c), agents.PendingRestart); p.Text != "" {
			return fmt.Errorf("all instances were restarted, but %s %s; run CHECKPOINT on the primary, "+
				"and repeat this", ShortName(c.Name), p.Text)
		}
	}
	return nil
}
