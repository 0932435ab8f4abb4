package postgres

import (
	"context"
	"fmt"
	"path"
)

// debianConfigs has the settings of Debian's clusters, in VERSION/NAME (pg_createcluster(1)).
const debianConfigs = "/etc/postgresql/"

// debianUpgrade converts one of Debian's clusters with pg_upgradecluster, so that Debian's tools know the result.
type debianUpgrade struct {
	*Upgrade
	cluster string
}

func (u debianUpgrade) check(context.Context) ([]string, error) {
	switch {
	case !u.old.call.Exists("/usr/lib/postgresql/" + u.to + "/bin/pg_upgrade"):
		return nil, fmt.Errorf("PostgreSQL %s is missing; install postgresql-%[1]s on all nodes", u.to)
	case u.old.call.Exists(u.Config):
		return nil, fmt.Errorf("this node already has a cluster %s/%s; if you do not need it, "+
			`run "pg_dropcluster --stop %[1]s %s"`, u.to, u.cluster)
	}
	return nil, nil
}

func (u debianUpgrade) convert(ctx context.Context, _ []string, say func(string)) error {
	if err := newGuard(u.old.action).lift(); err != nil { // The tool starts the server with its plain settings.
		return err
	}
	return u.runTool(ctx, say, "/", "pg_upgradecluster", "--method=upgrade", "-v", u.to, u.from, u.cluster,
		u.old.call.Env.FS.Path(u.Data))
}

func (u debianUpgrade) discard(ctx context.Context, say func(string)) error {
	c := u.old.call
	if !c.Exists(path.Dir(u.Config)) {
		return nil
	}
	// pg_upgradecluster ends by giving the old version another port, where psql would look for it.
	c.Warn(u.runTool(ctx, say, "/", "pg_conftool", u.from, u.cluster, "set", "port", c.Param("port")))
	return u.runTool(ctx, say, "/", "pg_dropcluster", u.to, u.cluster)
}
