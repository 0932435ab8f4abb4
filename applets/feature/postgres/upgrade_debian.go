package postgres

import (
	"context"
	"fmt"
	"path"
)

// debianConfigs is where Debian keeps the settings of each PostgreSQL instance, in VERSION/NAME. Its tools call an
// instance a "cluster" (pg_createcluster(1)), and so does this file.
const debianConfigs = "/etc/postgresql/"

// debianUpgrade is the upgradeMethod for one of Debian's clusters. It uses pg_upgradecluster, so that Debian's tools
// know the result. u.from and u.to are the major versions, and u.old is the existing server. u.Data and u.Config are
// the data folder and the postgresql.conf that the new version will have.
type debianUpgrade struct {
	*Upgrade
	// cluster is the NAME of the instance, such as "main".
	cluster string
}

// check fails unless the new version is installed and has no cluster of this name yet. convert needs no options.
func (u debianUpgrade) check(context.Context) (options []string, err error) {
	switch {
	case !u.old.call.Exists("/usr/lib/postgresql/" + u.to + "/bin/pg_upgrade"):
		return nil, fmt.Errorf("PostgreSQL %s is missing; install postgresql-%[1]s on all nodes", u.to)
	case u.old.call.Exists(u.Config):
		return nil, fmt.Errorf("this node already has a cluster %s/%s; if you do not need it, "+
			`run "pg_dropcluster --stop %[1]s %[2]s"`, u.to, u.cluster)
	}
	return nil, nil
}

// convert fills u.Data from the old server, which must be stopped. say gets each line of the tool's output.
func (u debianUpgrade) convert(ctx context.Context, _ []string, say func(string)) error {
	// The guard keeps everybody but haobox from starting the old server, and pg_upgradecluster has to start it.
	// Upgrade.Discard puts the guard back if the upgrade is abandoned.
	if err := newGuard(u.old.action).lift(); err != nil {
		return err
	}
	return u.runTool(ctx, say, "/", "pg_upgradecluster", "--method=upgrade", "-v", u.to, u.from, u.cluster,
		u.old.call.Env.FS.Path(u.Data))
}

// discard removes the new cluster, if convert has created one.
func (u debianUpgrade) discard(ctx context.Context, say func(string)) error {
	c := u.old.call
	if !c.Exists(path.Dir(u.Config)) {
		return nil
	}
	// pg_upgradecluster ends by moving the old cluster to another port, and psql would then look for it there. So the
	// resource's port is restored. A failure of that is only logged.
	c.Warn(u.runTool(ctx, say, "/", "pg_conftool", u.from, u.cluster, "set", "port", c.Param("port")))
	return u.runTool(ctx, say, "/", "pg_dropcluster", u.to, u.cluster)
}
