// This file makes the data for a new major version, with the tools of Debian.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
)

// debianConfigs has the settings of Debian's clusters, in VERSION/NAME (pg_createcluster(1)).
const debianConfigs = "/etc/postgresql/"

// Upgrade is the major upgrade of the server of a resource on this node.
type Upgrade struct {
	// Data and Config are the data folder and the postgresql.conf of the new version.
	Data, Config string

	old, next         instance
	from, to, cluster string
}

// NewUpgrade returns the upgrade of a resource to a major version. It changes nothing.
func NewUpgrade(
	env platform.Env, m agents.Machine, name string, params []agents.Param, version string,
) (*Upgrade, error) {
	open := func(name string, params []agents.Param) (instance, error) {
		c, err := Agent(m).NewCallFor(env, "status", 0, name, params)
		if err != nil {
			return instance{}, err
		}
		c.Log = func(slog.Level, string) {}
		return newInstance(newSession(newAction(m, c))), nil
	}
	p, err := open(name, params)
	if err != nil {
		return nil, err
	}
	u := &Upgrade{old: p, from: p.dir.version(), to: version, cluster: path.Base(path.Dir(p.dir.config()))}
	u.Config = debianConfigs + version + "/" + u.cluster + "/postgresql.conf"
	u.Data = p.data + "-" + version
	if at := strings.LastIndex(p.data, "/"+u.from+"/"); at >= 0 {
		u.Data = p.data[:at] + "/" + version + p.data[at+len("/"+u.from):]
	}
	// Debian's tools run under a name of their own, so that Discard finds them, and spares the cluster's server.
	u.next, err = open(name+"-upgrade",
		[]agents.Param{{Name: "data", Value: u.Data}, {Name: "user", Value: p.call.Param("user")}})
	if u.from == "" {
		err = fmt.Errorf("%s has no database; check that its disk is mounted", p.data)
	}
	return u, err
}

// Check returns why the upgrade would fail. If it returns nil, all that Discard can remove later comes from Run.
func (u *Upgrade) Check() error {
	p := u.old
	from, _ := strconv.Atoi(u.from) // Data without a version are not Debian's.
	to, err := strconv.Atoi(u.to)
	filled, unknown := u.next.dir.hasData()
	switch {
	case err != nil || to <= from:
		return fmt.Errorf("%s is of PostgreSQL %s; name a later major version, not '%s'", p.data, u.from, u.to)
	case p.dir.config() != debianConfigs+u.from+"/"+u.cluster+"/postgresql.conf":
		return fmt.Errorf("the settings of %s are not in %s%s, so pg_upgradecluster cannot upgrade it; "+
			"postgres.sh(8) has the steps with pg_upgrade", p.data, debianConfigs, u.from)
	case !p.call.Exists("/usr/lib/postgresql/" + u.to + "/bin/pg_upgrade"):
		return fmt.Errorf("PostgreSQL %s is missing; install postgresql-%[1]s on all nodes", u.to)
	case p.call.Exists(u.Config):
		return fmt.Errorf(`this node has a cluster %s/%s already; if you do not need it, run `+
			`"pg_dropcluster --stop %[1]s %s"`, u.to, u.cluster)
	case filled:
		return fmt.Errorf("%s is not empty; move it away", u.Data)
	}
	return unknown
}

// Run copies the data of the stopped server to Data, and leaves no server running. The old data stay usable. say gets
// the output.
func (u *Upgrade) Run(ctx context.Context, say func(line string)) error {
	p := u.old
	if err := u.next.dir.makeFolder(u.Data); err != nil {
		return err
	}
	// pg_upgrade refuses a standby.
	if err := p.call.Env.FS.Remove(p.data + "/standby.signal"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	err := u.debian(ctx, say, "pg_upgradecluster", "--method=upgrade", "-v", u.to, u.from, u.cluster,
		p.call.Env.FS.Path(u.Data))
	err = cmp.Or(ctx.Err(), err)
	// It starts the new server for its hooks, and the old one after a failure.
	ctx = context.WithoutCancel(ctx)
	return cmp.Or(err, p.server.halt(ctx), u.next.server.halt(ctx), p.dir.markStandby())
}

// Checkpoints identify the state of the old and the new data. Each changes when a server runs there.
type Checkpoints struct {
	Old string `json:"old"`
	New string `json:"new"`
}

// Checkpoints reads both control files.
func (u *Upgrade) Checkpoints(ctx context.Context) (Checkpoints, error) {
	mark := func(c map[string]string) string {
		return c["Database cluster state"] + " at " + c["Latest checkpoint location"]
	}
	old, err1 := u.old.dir.control(ctx)
	next, err2 := u.next.dir.control(ctx)
	if err := cmp.Or(err1, err2); err != nil {
		return Checkpoints{}, err
	}
	return Checkpoints{mark(old), mark(next)}, nil
}

// Discard ends and removes whatever Run has left, even in a process that was killed.
func (u *Upgrade) Discard(ctx context.Context, say func(line string)) error {
	p := u.old
	err := u.next.server.halt(ctx)
	if err == nil && p.procs.postmaster() == 0 { // Otherwise the cluster is running the old version again.
		err = cmp.Or(p.server.halt(ctx), p.dir.markStandby())
	}
	if err == nil && p.call.Exists(path.Dir(u.Config)) {
		// pg_upgradecluster ends by giving the old version another port, where psql would look for it.
		p.call.Warn(u.debian(ctx, say, "pg_conftool", u.from, u.cluster, "set", "port", p.call.Param("port")))
		err = u.debian(ctx, say, "pg_dropcluster", u.to, u.cluster)
	}
	if err != nil || !p.call.Exists(u.Data) || u.next.dir.isBare() {
		return err
	}
	return u.next.swap.clearStages(u.Data, nil)
}

// debian runs one of Debian's tools as the server's user, who controls the files that it reads.
func (u *Upgrade) debian(ctx context.Context, say func(string), args ...string) error {
	p, tool := u.old, args[0]
	if p.m.IsRoot {
		args = append([]string{"runuser", "-u", p.call.Param("user"), "--"}, args...)
	}
	program, err := p.call.Find(args[0])
	if err != nil {
		return err
	}
	why := ""
	output := &agents.LineWriter{Line: func(line string) {
		say(line)
		if rest, found := strings.CutPrefix(line, "Error: "); found {
			why = cmp.Or(why, rest)
		}
	}}
	cmd := u.next.call.InGroup(p.call.Command(program))
	cmd.Args, cmd.Stdout, cmd.Stderr, cmd.Limit = args, output, output, copyLimit
	result, err := p.call.Env.Runner.Run(ctx, cmd)
	output.Close()
	if err == nil && !result.OK() {
		err = fmt.Errorf("%s has failed: %s", tool, cmp.Or(why, "see its output"))
	}
	return err
}
