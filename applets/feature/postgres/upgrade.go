// This file converts the data of a stopped server for a new major version of PostgreSQL. The result goes into a new
// folder, so the old data stay usable.
//
// Two things keep data at rest from being started as a second primary. standby.signal makes the next start that of a
// standby, and the "guard" makes any start with the administrator's postgresql.conf fail. The upgrade tools must start
// the old server, so both are put back afterwards.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// Upgrade is the major upgrade of the server of a resource on this node.
type Upgrade struct {
	// Data, Config and Bin are the parameters data, config_file and bindir for the new version, or "".
	Data, Config, Bin string

	// old and next give access to the data and the server of each version, and from and to are the version numbers.
	old, next instance
	from, to  string
	method    upgradeMethod
}

// upgradeMethod is the part of an upgrade that depends on how PostgreSQL was installed.
type upgradeMethod interface {
	// check runs while the old server does. Its result is for convert.
	check(ctx context.Context) (options []string, err error)
	// convert fills the empty folder Data from the stopped server.
	convert(ctx context.Context, options []string, say func(string)) error
	// discard removes what convert has made outside that folder.
	discard(ctx context.Context, say func(string)) error
}

// NewUpgrade returns the upgrade of a resource to a major version. It changes nothing.
func NewUpgrade(
	env platform.Env, m agents.Machine, name string, params []agents.Param, version string,
) (*Upgrade, error) {
	old, err := openInstance(env, m, name, params)
	if err != nil {
		return nil, err
	}
	u := &Upgrade{old: old, from: old.dir.version(), to: version}
	if u.from == "" {
		return nil, fmt.Errorf("%s has no database; check that its disk is mounted", old.data)
	}
	u.Data = upgradedData(old.data, u.from, u.to)
	config := old.dir.config()
	cluster := path.Base(path.Dir(config)) // Debian calls each instance a cluster, and names its folder after it.
	debianLayout := config == debianConfigs+u.from+"/"+cluster+"/postgresql.conf"
	if debianLayout {
		u.method, u.Config = debianUpgrade{u, cluster}, debianConfigs+u.to+"/"+cluster+"/postgresql.conf"
	} else {
		u.method, u.Bin = plainUpgrade{u}, upgradedBin(old.call.Param("bindir"), u.from, u.to)
		u.Config = strings.Replace(old.call.Param("config_file"), old.data+"/", u.Data+"/", 1)
	}
	// The tools run under a name of their own, so that Discard finds them, and spares the cluster's server.
	u.next, err = openInstance(env, m, name+"-upgrade", []agents.Param{
		{Name: "data", Value: u.Data}, {Name: "user", Value: old.call.Param("user")},
		{Name: "config_file", Value: u.Config}, {Name: "bindir", Value: u.Bin},
	})
	return u, err
}

// upgradedData returns the data folder for another major version. From 15 to 16, /srv/15/main becomes /srv/16/main,
// and both /srv/data and /srv/data-15 become /srv/data-16.
func upgradedData(data, from, to string) string {
	if at := strings.LastIndex(data, "/"+from+"/"); at >= 0 {
		return data[:at] + "/" + to + data[at+len("/"+from):]
	}
	return strings.TrimSuffix(data, "-"+from) + "-" + to
}

// upgradedBin returns the bindir for another major version, or "" if the old one does not name its version.
// For example, /usr/pgsql-15/bin becomes /usr/pgsql-16/bin.
func upgradedBin(bin, from, to string) string {
	m := regexp.MustCompile(`^(.*[^\d.])` + regexp.QuoteMeta(from) + `(/.*)?$`).FindStringSubmatch(bin)
	if m == nil {
		return ""
	}
	before, after := m[1], m[2]
	return before + to + after
}

// Check returns the options for Run, or why the upgrade would fail. The old server must be running. If Check succeeds,
// all that Discard can remove later comes from Run.
func (u *Upgrade) Check(ctx context.Context) ([]string, error) {
	from, _ := strconv.ParseUint(u.from, 10, 16) // The agent runs no version with a dot.
	if to, err := strconv.ParseUint(u.to, 10, 16); err != nil || to <= from {
		return nil, fmt.Errorf("%s was created by PostgreSQL %s; name a later major version, not '%s'",
			u.old.data, u.from, u.to)
	}
	options, err := u.method.check(ctx)
	if err != nil {
		return nil, err
	}
	filled, err := u.next.dir.hasData()
	if filled {
		err = fmt.Errorf("%s is not empty; move it away", u.Data)
	}
	return options, err
}

// Run copies the data of the stopped server to Data, and leaves no server running. The old data stay usable. say gets
// the output.
func (u *Upgrade) Run(ctx context.Context, options []string, say func(line string)) error {
	if err := u.next.dir.makeFolder(u.Data); err != nil {
		return err
	}
	// pg_upgrade refuses a standby.
	if err := u.old.call.Env.FS.Remove(u.old.data + "/standby.signal"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	err := u.method.convert(ctx, options, say)
	err = cmp.Or(ctx.Err(), err)
	// The tools start both servers, and may leave one running. Each of these steps must be tried after any failure, or
	// the old data could be left as those of an unguarded primary.
	ctx = context.WithoutCancel(ctx)
	oldErr := u.old.server.halt(ctx)
	newErr := u.next.server.halt(ctx)
	markErr := u.old.dir.markStandby()
	guardErr := newGuard(u.old.action).install()
	return cmp.Or(err, oldErr, newErr, markErr, guardErr)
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
	err := u.next.server.halt(ctx)
	if err == nil && u.old.procs.postmaster() == 0 { // Otherwise the cluster is running the old version again.
		haltErr := u.old.server.halt(ctx)
		markErr := u.old.dir.markStandby() // Even if a process is left, the next start must be that of a standby.
		err = cmp.Or(haltErr, markErr)
		u.old.call.Warn(newGuard(u.old.action).install())
	}
	if err == nil {
		err = u.method.discard(ctx, say)
	}
	if err != nil {
		return err
	}
	if !u.old.call.Exists(u.Data) || u.next.dir.isBare() { // A bare folder belongs to root, and has no database.
		return nil
	}
	return u.next.swap.clearStages(u.Data, nil) // This empties the folder.
}

// runTool runs a program in a folder, as the server's user, who controls the files that it reads.
func (u *Upgrade) runTool(ctx context.Context, say func(string), dir string, args ...string) (err error) {
	cmd, err := u.next.shell("exec "+shell.Join(args), dir, copyLimit)
	if err != nil {
		return err
	}
	cmd = u.next.call.InGroup(cmd)
	if cmd.Path, err = u.next.call.Find(cmd.Path); err != nil {
		return err
	}
	why := "" // This becomes the first error message in the output.
	output := &agents.LineWriter{Line: func(line string) {
		say(line)
		_, rest, _ := strings.Cut(strings.Replace(line, "Error: ", "error: ", 1), "error: ")
		why = cmp.Or(why, rest)
	}}
	cmd.Stdout, cmd.Stderr = output, output
	result, err := u.next.call.Env.Runner.Run(ctx, cmd)
	output.Close()
	if err == nil && !result.OK() {
		err = fmt.Errorf("%s has failed: %s", path.Base(args[0]), cmp.Or(why, "see its output"))
	}
	return err
}
