// This file takes a replicated PostgreSQL to a new major version. It stops all servers, converts a copy of the
// primary's data on this node, points cluster.conf at the copy, promotes that, and rebuilds the standbys from it. The
// "role" is the service that makes one server the primary, and the leader is the process that runs the steps.

package service

import (
	"cmp"
	"context"
	"fmt"

	"github.com/haobox/haobox/internal/admin/nodeapi/longop"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/postgres"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// upgrading is the recorded state of an upgrade. While it is interrupted, an administrator may start either version by
// hand, and clients may commit to it. So the new data is promoted only if the old data is unchanged since the
// conversion, and the new data is removed only if it is itself unchanged.
type upgrading struct {
	downtime
	Version string `json:"version"`
	// Old has the name and the upgradeParams of the resource, as they were before.
	Old map[string]string `json:"old"`
	// Options are what the conversion needs to know of the running server.
	Options []string `json:"options,omitempty"`
	// Standbys are the nodes to rebuild.
	Standbys []string `json:"standbys,omitempty"`
	// Converted is how the conversion has left the data. It is zero unless the new data are complete.
	Converted postgres.Checkpoints `json:"converted,omitzero"`
}

var upgradeParams = []string{"data", "user", "port", "bindir", "config_file"}

// UpgradeKind is the upgrade as a long operation. Until the promotion, a failure starts the old version again.
var UpgradeKind = longop.Kind[upgrading]{
	Policy: longop.Policy{
		Name: "postgres-upgrade", Permission: PostgresUpgrade.Permission, OnLoss: longop.Fail, Pinned: true,
	},
	Plan: func(run *longop.Run, u *upgrading) longop.Plan {
		u.run = run
		return longop.Plan{Steps: []longop.Step{
			u.stopStep(u.Clone, nil),
			{Name: "the conversion of the data", Do: u.with(u.convert), Undo: u.with(u.discard)},
			{
				Name: "the change of cluster.conf",
				Do:   u.with(u.configureNew), Check: u.with(u.checkCurrent), Undo: u.with(u.configureOld),
			},
			{Name: "the start of the new version", NoReturn: true, Do: u.with(u.promote)},
			{Name: "the rebuild of the standbys", Do: u.rebuildStandbys, Check: u.proveRole},
		}}
	},
}

// PostgresUpgrade asks, and upgrades a database whose primary is on this node.
func (h Handlers) PostgresUpgrade(ctx context.Context, in UpgradeRequest) (Result, error) {
	o := h.operator(ctx, Request{Waiting: in.Waiting})
	u, err := UpgradeKind.Start(ctx, h.Node, "the upgrade of "+shortName(in.Service),
		func(ctx context.Context, u *upgrading) error { return u.prepare(ctx, o, h.Node.Env, in) })
	// Start always returns the state. It has a run only if the steps have begun.
	undone := err != nil && u.run != nil && !u.run.Operation().Unfinished()
	if undone {
		err = fmt.Errorf("upgrade %s: %w; it is running with the old version again", u.name(), err)
	}
	return u.result, err
}

func (u *upgrading) prepare(ctx context.Context, o Operator, env platform.Env, in UpgradeRequest) error {
	db, err := o.findReplicated(ctx, in.Service)
	if err != nil {
		return err
	}
	st, role, err := o.lookRunning(ctx, db.role)
	if err != nil {
		return err
	}
	u.procedure = o.newProcedure(db.role, db.clone)
	u.Node, u.Version = st.NodeName(st.Local), in.Version
	if role.OwnerName != u.Node {
		return fmt.Errorf("the primary of %s is on %s; run this there", u.name(), role.OwnerName)
	}
	for _, c := range st.Instances(db.clone) {
		if err := hindrance(st, &c, withStart); err != nil {
			return err
		}
		if c.InstanceOn == u.Node {
			continue
		}
		// An instance that is stopped by design, such as one on a node on standby, is left out. If its node has no
		// rgmanager, the instance is kept in the list, so that the last step reports that it is not upgraded.
		if !st.Unneeded(&c) || !st.Node(c.InstanceOn).RGManager {
			u.Standbys = append(u.Standbys, c.InstanceOn)
		}
	}
	u.Old = map[string]string{"name": db.server.Get("name")}
	for _, name := range upgradeParams {
		u.Old[name] = db.server.Get(name)
	}
	files, err := u.open(env)
	if err == nil {
		u.Options, err = files.Check(ctx)
	}
	if err != nil {
		return err
	}
	return o.Confirm(fmt.Sprintf("This stops %s on all nodes while pg_upgrade copies %s to %s. "+
		"Then it starts %[1]s with PostgreSQL %[4]s, and rebuilds the standbys. The old data is kept.\nUpgrade it?",
		u.name(), u.Old["data"], files.Data, u.Version))
}

func (u *upgrading) open(env platform.Env) (*postgres.Upgrade, error) {
	params := paramsOf(func(name string) string { return u.Old[name] }, upgradeParams...)
	return postgres.NewUpgrade(env, thisMachine(), u.Old["name"], params, u.Version)
}

// with gives a step the files of this node.
func (u *upgrading) with(step func(context.Context, *postgres.Upgrade) error) func(context.Context) error {
	return func(ctx context.Context) error {
		files, err := u.open(u.run.Node.Env)
		if err != nil {
			return err
		}
		return step(ctx, files)
	}
}

// lookStopped returns this node's instance, if that is still disabled and has all commits.
func (u *upgrading) lookStopped(ctx context.Context) (*api.Service, error) {
	_, own, err := u.operator(ctx).serviceStatus(ctx, u.ownInstance())
	if err == nil && own.State != api.ServiceDisabled {
		err = fmt.Errorf("%s was started in the meantime", shortName(own.Name))
	}
	if primaryErr := u.checkPrimary(ctx, u.Node); primaryErr != nil {
		return own, primaryErr
	}
	return own, err
}

// convert makes the data of the new version. It does not trust what an earlier leader has left.
func (u *upgrading) convert(ctx context.Context, files *postgres.Upgrade) error {
	before, err := u.lookStopped(ctx)
	if err == nil {
		err = u.discard(ctx, files)
	}
	if err != nil {
		return err
	}
	say := u.operator(ctx).Progress
	say("converting the data")
	if err := files.Run(ctx, u.Options, say); err != nil {
		return err
	}
	if u.Converted, err = files.Checkpoints(ctx); err != nil {
		return err
	}
	after, err := u.lookStopped(ctx)
	if err == nil && !after.ChangedAt().Equal(before.ChangedAt()) {
		err = fmt.Errorf("%s was started in the meantime", shortName(after.Name))
	}
	return err
}

// checkCurrent fails if the old version may have commits that the new data lack.
func (u *upgrading) checkCurrent(ctx context.Context, files *postgres.Upgrade) error {
	now, err := files.Checkpoints(ctx)
	if err != nil {
		return err
	}
	if now.Old != u.Converted.Old {
		return fmt.Errorf("a server has run in %s since the conversion, and its commits would be lost", u.Old["data"])
	}
	return u.checkPrimary(ctx, u.Node)
}

// checkUnused fails if the new data may have commits that the old ones lack.
func (u *upgrading) checkUnused(ctx context.Context, files *postgres.Upgrade) error {
	if u.Converted.New == "" {
		return nil
	}
	now, err := files.Checkpoints(ctx)
	if err == nil && now.New != u.Converted.New {
		err = fmt.Errorf("a server has run in %s, and its commits would be lost; %s", files.Data, giveUp)
	}
	return err
}

// discard undoes convert.
func (u *upgrading) discard(ctx context.Context, files *postgres.Upgrade) error {
	o := u.operator(ctx)
	db, err := o.findReplicated(ctx, u.Role)
	if err != nil {
		return err
	}
	if db.server.Get("data") != u.Old["data"] {
		return fmt.Errorf("cluster.conf names %s, so nothing is removed; %s", db.server.Get("data"), giveUp)
	}
	if err := u.checkUnused(ctx, files); err != nil {
		return err
	}
	u.Converted = postgres.Checkpoints{}
	if err := u.run.Save(ctx); err != nil {
		return err
	}
	return files.Discard(ctx, o.Progress)
}

func (u *upgrading) configureNew(ctx context.Context, files *postgres.Upgrade) error {
	if err := u.checkCurrent(ctx, files); err != nil {
		return err
	}
	return u.configure(ctx, map[string]string{"data": files.Data, "config_file": files.Config, "bindir": files.Bin})
}

func (u *upgrading) configureOld(ctx context.Context, files *postgres.Upgrade) error {
	if err := u.checkUnused(ctx, files); err != nil {
		return err
	}
	return u.configure(ctx, u.Old)
}

// configure makes the resource name the files of one version.
func (u *upgrading) configure(ctx context.Context, values map[string]string) error {
	o := u.operator(ctx)
	o.Options.Force = true // What a standby lacks must not keep the primary down. Its rebuild reports that.
	_, err := o.change(ctx, new(Spec), applyChange, func(doc *xmldoc.Document) error {
		clone, use, err := sharedServer(doc, u.Clone)
		if err != nil {
			return err
		}
		for _, name := range []string{"data", "config_file", "bindir"} {
			if values[name] == "" {
				clone.resolve(use).RemoveAttr(name)
			} else {
				clone.resolve(use).SetAttr(name, values[name])
			}
		}
		return nil
	})
	return err
}

// promote makes the new data the primary's. The new data has another system identifier, so the cluster would not
// promote it by itself; promoteOwn forces that.
func (u *upgrading) promote(ctx context.Context, files *postgres.Upgrade) error {
	if err := u.checkCurrent(ctx, files); err != nil {
		return fmt.Errorf("%w; %s", err, giveUp)
	}
	if err := u.promoteOwn(ctx, u.Node); err != nil {
		return err
	}
	u.run.Sayf("%s is running with PostgreSQL %s", u.name(), u.Version)
	return nil
}

// rebuildStandbys rebuilds those that do not follow the new primary yet, and goes on after a failure.
func (u *upgrading) rebuildStandbys(ctx context.Context) (first error) {
	o := u.operator(ctx)
	db, err := o.findReplicated(ctx, u.Role)
	if err != nil {
		return err
	}
	o.Wait = max(o.Wait, RebuildWait)
	for _, node := range u.Standbys {
		st, role, err := u.lookAtRole(ctx)
		if err != nil {
			return err
		}
		c := st.Service(resource.InstanceName(u.Clone, node))
		if c == nil {
			continue
		}
		upgraded := node == role.OwnerName || streams(role, node)
		if c.Up() && upgraded {
			continue
		}
		if err := (rebuilding{Operator: o, replicated: db, node: node}).run(ctx); err != nil {
			err = fmt.Errorf("%s is upgraded, but its standby on %s is not: %w", u.name(), node, err)
			if first != nil {
				o.Progress(err.Error())
			}
			first = cmp.Or(first, err)
		}
	}
	return first
}
