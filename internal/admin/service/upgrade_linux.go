// This file takes a replicated PostgreSQL to a new major version.

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/services/postgres"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// upgrading is one call of UpgradePostgres.
type upgrading struct {
	Operator
	replicated
	*postgres.Upgrade
	// node is this node, and before the state of the cluster at the beginning.
	node   string
	before *api.Status
}

// UpgradePostgres asks, stops a database whose primary is on this node, and starts it with a copy of its data for
// another major version. Then it rebuilds the standbys. If that copy cannot be made, the old version runs again.
func (o Operator) UpgradePostgres(ctx context.Context, env platform.Env, name, version string) (Result, error) {
	u, err := o.newUpgrading(ctx, env, name, version)
	if err != nil {
		return Result{}, err
	}
	name = shortName(u.role)
	err = o.Confirm(fmt.Sprintf("This stops %s on all nodes while pg_upgradecluster copies %s to %s. "+
		"Then it starts %[1]s with PostgreSQL %[4]s, and rebuilds the standbys. The old data are kept.\nUpgrade it?",
		name, u.server.Get("data"), u.Data, version))
	if err != nil {
		return Result{}, err
	}
	err = u.convert(ctx)
	steady := context.WithoutCancel(ctx) // From here on, an interruption would leave the database stopped.
	if err == nil {
		forced := o // What a standby lacks must not keep the primary down. Its rebuild reports that.
		forced.Options.Force = true
		_, err = forced.change(steady, new(Spec), false, u.edit)
	}
	if err != nil {
		return Result{}, u.goBack(steady, err)
	}
	if err := u.promoteNew(steady); err != nil {
		return Result{}, fmt.Errorf(`%w; then run "haobox promote %s %s --accept-loss", and rebuild the standbys`,
			err, name, u.node)
	}
	o.Progress(fmt.Sprintf("%s runs with PostgreSQL %s", name, version))
	if err := u.rebuildStandbys(ctx, api.NewClient(env.FS)); err != nil {
		return Result{}, err
	}
	return o.proveRunning(ctx, u.role, 0, true)
}

func (o Operator) newUpgrading(ctx context.Context, env platform.Env, name, version string) (*upgrading, error) {
	db, err := o.findReplicated(ctx, name)
	if err != nil {
		return nil, err
	}
	u := &upgrading{Operator: o, replicated: db}
	if u.node, err = api.NewClient(env.FS).NodeName(ctx); err != nil {
		return nil, err
	}
	st, role, err := o.lookRunning(ctx, db.role)
	if err != nil {
		return nil, err
	}
	if role.OwnerName != u.node {
		return nil, fmt.Errorf("the primary of %s is on %s; run this there", shortName(db.role), role.OwnerName)
	}
	for _, c := range st.Copies(db.copies) {
		if err := hindrance(st, &c, true); err != nil {
			return nil, err
		}
	}
	var params []agents.Param
	for _, name := range []string{"data", "user", "port", "bindir", "config_file"} {
		if v := db.server.Get(name); v != "" {
			params = append(params, agents.Param{Name: name, Value: v})
		}
	}
	m := agents.Machine{Kill: proc.Kill, AsUser: proc.As, IsRoot: os.Geteuid() == 0}
	u.before = st
	u.Upgrade, err = postgres.NewUpgrade(env, m, db.server.Get("name"), params, version)
	return u, err
}

// convert stops all servers, and makes the data of the new version.
func (u *upgrading) convert(ctx context.Context) error {
	for _, id := range []string{u.role, u.copies} {
		if _, err := u.stop(ctx, id); err != nil {
			return err
		}
	}
	_, role, err := u.look(ctx, u.role)
	if err != nil {
		return err
	}
	if role.Replication == nil || role.Replication.Primary != u.node {
		return errors.New("another node has become the primary meanwhile")
	}
	u.Progress("running pg_upgradecluster")
	return u.Run(ctx, u.Progress)
}

// goBack starts again what ran before.
func (u *upgrading) goBack(ctx context.Context, why error) error {
	name := shortName(u.role)
	u.Progress("starting " + name + " again with the old version")
	var err error
	for _, c := range u.before.Copies(u.copies) {
		if c.Up() {
			err = errors.Join(err, u.enable(ctx, c.Name, 0))
		}
	}
	// The former primary is only preferred. If the cluster refuses it, bringUp takes any node that has all data.
	_ = u.enable(ctx, u.role, u.before.Node(u.node).ID)
	if _, down := u.bringUp(ctx, u.role); down != nil {
		return fmt.Errorf("upgrade %s: %w; and with the old version: %w", name, why, cmp.Or(err, down))
	}
	return fmt.Errorf("upgrade %s: %w; it runs with the old version again", name, why)
}

// edit makes the resource name the new data.
func (u *upgrading) edit(doc *xmldoc.Document) error {
	copies, err := find(doc, u.copies)
	if err != nil {
		return err
	}
	for _, use := range copies.uses("postgres") {
		server := copies.resolve(use)
		server.SetAttr("data", u.Data)
		server.SetAttr("config_file", u.Config)
		server.RemoveAttr("bindir") // Debian's programs are found by the version of the data.
	}
	return nil
}

// promoteNew makes the new data the primary. They have a new system identifier, which takes a person's word.
func (u *upgrading) promoteNew(ctx context.Context) error {
	if _, err := u.bringUp(ctx, resource.CopyName(u.copies, u.node)); err != nil {
		return err
	}
	return (&restoration{Operator: u.Operator, role: u.role, node: u.node}).promoteRestored(ctx)
}

// rebuildStandbys rebuilds one standby after the other, and goes on after a failure.
func (u *upgrading) rebuildStandbys(ctx context.Context, attributes Attributes) (first error) {
	patient := u.Operator
	patient.Wait = max(u.Wait, RebuildWait)
	for _, c := range u.before.Copies(u.copies) {
		if c.CopyOn == u.node || u.before.Unneeded(&c) && u.before.Node(c.CopyOn).RGManager {
			continue
		}
		if err := (rebuilding{patient, u.replicated, attributes, c.CopyOn}).run(ctx); err != nil {
			err = fmt.Errorf(`%w; %s is upgraded; repair that, and run "haobox postgres rebuild %[2]s %s"`, err,
				shortName(u.role), c.CopyOn)
			if first != nil {
				u.Progress(err.Error())
			}
			first = cmp.Or(first, err)
		}
	}
	return first
}
