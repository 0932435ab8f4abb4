// This file takes a replicated PostgreSQL to a new major version. It stops all servers, converts a copy of the
// primary's data on this node, points cluster.conf at the copy, promotes that, and rebuilds the standbys from it. The
// "role" is the service that makes one server the primary, and the "clone" is the service whose instances are the
// servers. The leader is the process that runs the steps. If it dies, another one may repeat or undo them.

package service

import (
	"cmp"
	"context"
	"fmt"

	"github.com/haobox/haobox/applets/feature/postgres"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// upgrading is the recorded state of an upgrade. While it is interrupted, an administrator may start either version by
// hand, and clients may commit to it. So the new data is promoted only if the old data is unchanged since the
// conversion, and the new data is removed only if it is itself unchanged.
type upgrading struct {
	// downtime has the names of the role and the clone, this node's name, and the current run of the steps.
	downtime
	// Version is the new major version.
	Version string `json:"version"`
	// Old has the name and the upgradeParams of the resource, as they were before.
	Old map[string]string `json:"old"`
	// Options are what the conversion needs to know of the running server.
	Options []string `json:"options,omitempty"`
	// Standbys are the nodes to rebuild.
	Standbys []string `json:"standbys,omitempty"`
	// Converted has the checkpoints of the old and the new data right after the conversion. Each changes when a server
	// runs on that data. It is zero unless the new data is complete.
	Converted postgres.Checkpoints `json:"converted,omitzero"`
}

// upgradeParams are the parameters of the postgres resource that say where a server is and how to run it.
var upgradeParams = []string{"data", "user", "port", "bindir", "config_file"}

// UpgradeKind is the upgrade as a long operation. Until the promotion, a failure starts the old version again. A
// step's Check runs after its Do. The operation is pinned to its node, because the files are there.
var UpgradeKind = longop.Kind[upgrading]{
	Policy: longop.Policy{
		Name: "postgres-upgrade", Permission: PostgresUpgrade.Permission, OnLoss: longop.Fail, Pinned: true,
	},
	Plan: func(run *longop.Run, u *upgrading) longop.Plan {
		u.Run = run
		return longop.Plan{Steps: []longop.Step{
			u.stopStep(u.Clone, nil),
			{Name: "the conversion of the data", Do: u.withFiles(u.convert), Undo: u.withFiles(u.discard)},
			{
				Name:  "the change of cluster.conf",
				Do:    u.withFiles(u.configureNew),
				Check: u.withFiles(u.checkCurrent),
				Undo:  u.withFiles(u.configureOld),
			},
			{Name: "the start of the new version", NoReturn: true, Do: u.withFiles(u.promote)},
			{Name: "the rebuild of the standbys", Do: u.rebuildStandbys, Check: u.proveRole},
		}}
	},
}

// PostgresUpgrade upgrades a database whose primary is on this node, after the user has confirmed that.
func (h Handlers) PostgresUpgrade(ctx context.Context, in UpgradeRequest) (service.Result, error) {
	o := h.operator(ctx, in.Waiting)
	u, err := UpgradeKind.Start(ctx, h.Node, "the upgrade of "+service.ShortName(in.Service),
		func(ctx context.Context, u *upgrading) error { return u.prepare(ctx, o, h.Node.Env, in) })
	// Start always returns the state. It has a run only if the steps have begun. A failure past the point of no
	// return, or in an Undo, leaves the operation unfinished. So one that has failed and is finished has been undone.
	undone := err != nil && u.Run != nil && !u.Run.Operation().Unfinished()
	if undone {
		err = fmt.Errorf("upgrade %s: %w; it is running with the old version again", u.Name(), err)
	}
	return u.result, err
}

// prepare checks that the upgrade is possible, fills in u, and asks the user to confirm. It stops nothing yet.
func (u *upgrading) prepare(ctx context.Context, o service.Operator, env platform.Env, in UpgradeRequest) error {
	db, err := findReplicated(ctx, o, in.Service)
	if err != nil {
		return err
	}
	st, role, err := o.LookRunning(ctx, db.role)
	if err != nil {
		return err
	}
	u.Procedure = o.NewProcedure(db.role, db.clone)
	u.Node, u.Version = st.NodeName(st.Local), in.Version
	if role.OwnerName != u.Node {
		return fmt.Errorf("the primary of %s is on %s; run this there", u.Name(), role.OwnerName)
	}
	for _, instance := range st.Instances(db.clone) {
		// The cluster must be free to stop and start it: not in maintenance mode, locked or frozen.
		if err := service.Hindrance(st, &instance, service.WithStart); err != nil {
			return err
		}
		if instance.InstanceOn == u.Node {
			continue
		}
		// An instance that is stopped by design, such as one on a node on standby, is left out. If its node has no
		// rgmanager, the instance is kept in the list, so that the last step reports that it is not upgraded.
		if !st.Unneeded(&instance) || !st.Node(instance.InstanceOn).RGManager {
			u.Standbys = append(u.Standbys, instance.InstanceOn)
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
		u.Name(), u.Old["data"], files.Data, u.Version))
}

// open returns the folders and programs of both versions on this node.
func (u *upgrading) open(env platform.Env) (*postgres.Upgrade, error) {
	params := paramsOf(func(name string) string { return u.Old[name] }, upgradeParams...)
	return postgres.NewUpgrade(env, thisMachine(), u.Old["name"], params, u.Version)
}

// withFiles adapts a step that needs the result of open.
func (u *upgrading) withFiles(step func(context.Context, *postgres.Upgrade) error) func(context.Context) error {
	return func(ctx context.Context) error {
		files, err := u.open(u.Run.Node.Env)
		if err != nil {
			return err
		}
		return step(ctx, files)
	}
}

// stoppedInstance returns the status of this node's instance. It fails if that is no longer disabled, or if another
// node has become the primary. The second error takes precedence, because it means that commits would be lost.
func (u *upgrading) stoppedInstance(ctx context.Context) (*api.Service, error) {
	_, own, err := u.Operator(ctx).ServiceStatus(ctx, u.ownInstance())
	if err == nil && own.State != api.ServiceDisabled {
		err = fmt.Errorf("%s was started in the meantime", service.ShortName(own.Name))
	}
	if primaryErr := u.checkPrimary(ctx, u.Node); primaryErr != nil {
		return own, primaryErr
	}
	return own, err
}

// convert makes the data of the new version. It does not trust what an earlier leader has left.
func (u *upgrading) convert(ctx context.Context, files *postgres.Upgrade) error {
	before, err := u.stoppedInstance(ctx)
	if err == nil {
		err = u.discard(ctx, files)
	}
	if err != nil {
		return err
	}
	say := u.Operator(ctx).Progress
	say("converting the data")
	if err := files.Run(ctx, u.Options, say); err != nil {
		return err
	}
	if u.Converted, err = files.Checkpoints(ctx); err != nil {
		return err
	}
	after, err := u.stoppedInstance(ctx)
	// The instance may have been started and disabled again during the conversion.
	if err == nil && !after.ChangedAt().Equal(before.ChangedAt()) {
		err = fmt.Errorf("%s was started in the meantime", service.ShortName(after.Name))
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
		return nil // There is no complete new data on which a server could have run.
	}
	now, err := files.Checkpoints(ctx)
	if err == nil && now.New != u.Converted.New {
		err = fmt.Errorf("a server has run in %s, and its commits would be lost; %s", files.Data, giveUp)
	}
	return err
}

// discard undoes convert.
func (u *upgrading) discard(ctx context.Context, files *postgres.Upgrade) error {
	o := u.Operator(ctx)
	db, err := findReplicated(ctx, o, u.Role)
	if err != nil {
		return err
	}
	if db.server.Get("data") != u.Old["data"] {
		return fmt.Errorf("cluster.conf names %s, so nothing is removed; %s", db.server.Get("data"), giveUp)
	}
	if err := u.checkUnused(ctx, files); err != nil {
		return err
	}
	// Save this first, so that a later leader does not take half-removed data for complete.
	u.Converted = postgres.Checkpoints{}
	if err := u.Run.Save(ctx); err != nil {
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
	o := u.Operator(ctx)
	// Force the change even if a standby's node lacks something, so that the primary does not stay down. The rebuild
	// of that standby reports what is missing.
	o.Options.Force = true
	_, err := o.Change(ctx, new(service.Spec), service.ApplyChange, func(doc *xmldoc.Document) error {
		clone, use, err := sharedServer(doc, u.Clone)
		if err != nil {
			return err
		}
		for _, name := range []string{"data", "config_file", "bindir"} {
			if values[name] == "" {
				clone.Resolve(use).RemoveAttr(name)
			} else {
				clone.Resolve(use).SetAttr(name, values[name])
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
	u.Run.Sayf("%s is running with PostgreSQL %s", u.Name(), u.Version)
	return nil
}

// rebuildStandbys rebuilds those that do not follow the new primary yet, and goes on after a failure. It returns the
// first failure, and reports later ones as progress.
func (u *upgrading) rebuildStandbys(ctx context.Context) (first error) {
	o := u.Operator(ctx)
	db, err := findReplicated(ctx, o, u.Role)
	if err != nil {
		return err
	}
	o.Wait = max(o.Wait, RebuildWait)
	for _, node := range u.Standbys {
		st, role, err := u.lookAtRole(ctx)
		if err != nil {
			return err
		}
		instance := st.Service(resource.InstanceName(u.Clone, node))
		if instance == nil {
			continue // It has been removed from the configuration.
		}
		upgraded := node == role.OwnerName || service.Streams(role, node)
		if instance.Up() && upgraded {
			continue
		}
		if err := (rebuilding{Operator: o, replicated: db, node: node}).run(ctx); err != nil {
			err = fmt.Errorf("%s is upgraded, but its standby on %s is not: %w", u.Name(), node, err)
			if first != nil {
				o.Progress(err.Error())
			}
			first = cmp.Or(first, err)
		}
	}
	return first
}
