package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
)

// These limits are our choice.
const (
	// startWait is how long a start waits for the first connection. A server may need longer, for its recovery or
	// for WAL that only a primary has. It counts as started all the same.
	startWait = 10 * time.Second
	// answerLimit is how long a server may take to answer a command of a person.
	answerLimit = 25 * time.Second
)

// Agent runs one copy of a PostgreSQL database with streaming replication (docs/adr/0102). It always
// starts as a standby. All actions run in rgmanager's process, and keep a session with the server.
func Agent(m agents.Machine) *agents.Agent {
	var idle sync.Map // the *memory of each resource on which no action runs
	var watches sync.Map
	with := func(do func(instance, context.Context) error) agents.Action {
		return func(ctx context.Context, c *agents.Call) error {
			if err := agents.CheckName(c); err != nil {
				if c.Action == "stop" {
					return agents.NeverStarted(c, err)
				}
				return err
			}
			p := newInstance(m, c)
			key := c.Env.FS.Path(p.run) + "\n" + p.data
			watched, _ := watches.LoadOrStore(key, p.watch)
			p.watch, _ = watched.(*watch)
			if kept, ok := idle.LoadAndDelete(key); ok {
				p.memory, _ = kept.(*memory)
			}
			defer func() {
				if _, other := idle.LoadOrStore(key, p.memory); other {
					p.hangUp()
				}
			}()
			if err := p.awaitDisk(ctx); err != nil {
				return err
			}
			return do(p, ctx)
		}
	}
	return &agents.Agent{
		Type: "postgres", InProcess: func(*agents.Call) bool { return true },
		Validate: with(instance.validateAll), Start: with(instance.start), Stop: with(instance.stop),
		Status: with(instance.status), Reload: with(instance.reload),
		More: []agents.NamedAction{
			{Name: resource.ActionPromote, Do: with(instance.promoteWithLimits)},
			{Name: resource.ActionDemote, Do: with(instance.demote)},
			{Name: resource.ActionFollow, Do: with(instance.follow)},
			{Name: resource.ActionFollowers, Do: with(instance.followers)},
			{Name: resource.ActionSync, Do: with(instance.sync)},
			{Name: resource.ActionReach, Do: with(instance.reach)},
		},
	}
}

func newInstance(m agents.Machine, c *agents.Call) instance {
	p := instance{Call: c, memory: &memory{}, watch: &watch{}, m: m, run: c.RunFolder()}
	if path.IsAbs(c.Param("data")) {
		p.data = path.Clean(c.Param("data"))
	}
	if m.IsRoot {
		c.Env.FS = agents.Confine(c.Env.FS, p.asOwner)
	}
	return p
}

func (p instance) validate(context.Context) error {
	for _, name := range []string{"data", "config_file", "bindir"} {
		if v := p.Param(name); v != "" && (!path.IsAbs(v) || path.Clean(v) == "/") {
			return p.Misconfigured("%s of %s is %q; it must be an absolute path", name, p.Instance(), v)
		}
	}
	if n, err := strconv.ParseUint(p.Param("port"), 10, 16); err != nil || n == 0 {
		return p.Misconfigured("port of %s is %q; it must be a number from 1 to 65535", p.Instance(), p.Param("port"))
	}
	if v := p.Param("min_copies"); v != "1" && v != "2" {
		return p.Misconfigured("min_copies of %s is %q; it must be 1 or 2", p.Instance(), v)
	}
	if _, _, err := p.owner(); err != nil {
		return err
	}
	if err := p.validateTLS(); err != nil {
		return err
	}
	if p.rebuildAsked() && !p.Report.Rebuilt {
		return p.needConfig(false)
	}
	filled, err := p.hasData()
	if err != nil {
		return err
	}
	version := p.version()
	number, _ := strconv.Atoi(version)
	switch {
	case !filled && !p.Bool("rebuild") && !p.rebuildAsked():
		return agents.Fail(agents.NotInstalled,
			`%s is missing or empty; mount its disk, or set rebuild="1" to copy the primary's data`, p.data)
	case filled && version == "":
		return agents.Fail(agents.NotInstalled,
			"%s is not a data folder that the user %s can read; correct data or user",
			p.data, p.Param("user"))
	case filled && number < oldestVersion:
		return agents.Fail(agents.NotInstalled, "%s is of PostgreSQL %s; replication needs %d or later", p.data,
			version, oldestVersion)
	}
	if _, err := p.binFolder(version); err != nil {
		return err
	}
	return p.needConfig(filled)
}

// needConfig fails without a postgresql.conf. One in the data folder may still come with the data.
func (p instance) needConfig(filled bool) error {
	if file := p.config(); !p.Exists(file) && (filled || path.Dir(file) != p.data) {
		return agents.Fail(agents.NotInstalled,
			"%s has no %s; copy the folder with the primary's settings to this node, "+
				"or correct config_file", p.Instance(), file)
	}
	return nil
}

func (p instance) start(ctx context.Context) error {
	if p.postmaster() != 0 {
		return nil
	}
	if err := p.halt(ctx); err != nil {
		return err
	}
	p.Warn(p.endAutostart(ctx))
	if why := p.unusable(); why != nil || p.rebuildAsked() {
		if !p.Bool("rebuild") && !p.rebuildAsked() {
			return why
		}
		p.Noticef("%s waits for a primary to copy its data from", p.Instance())
		return p.setState(stateResting)
	}
	return p.launch(ctx, runSettings{standbys: p.waitingFor("")})
}

// endAutostart keeps Debian's postgresql.service from starting this server, and leaves it the others
// (pg_createcluster(1), "start.conf").
func (p instance) endAutostart(ctx context.Context) error {
	file, changed := path.Dir(p.config())+"/start.conf", false
	err := p.asOwner(func() error {
		text, _ := agents.ReadLimited(p.Call, file, maxConf) // other systems have none
		manual := regexp.MustCompile(`(?m)^[ \t]*auto\b`).ReplaceAll(text, []byte("manual"))
		changed = len(manual) != len(text)
		if !changed {
			return nil
		}
		return p.Env.FS.WriteFile(file, manual, 0o644)
	})
	if err != nil || !changed {
		return err
	}
	p.Noticef("Wrote manual into %s, because the cluster starts this server", file)
	if !p.Exists("/run/systemd/system") {
		return nil
	}
	return p.ExecChecked(ctx, agents.QueryLimit, "systemctl", "daemon-reload")
}

// unusable returns why no server may start in the data folder, or nil.
func (p instance) unusable() error {
	switch filled, err := p.hasData(); {
	case err != nil:
		return err
	case !filled:
		return fmt.Errorf("%s has no data yet; it needs a primary to copy them from", p.data)
	case p.Exists(p.rewindMark()):
		return fmt.Errorf(`pg_rewind was broken off in %s, so its data are damaged; set rebuild="1" to copy the `+
			`primary's, or restore them and remove %s`, p.data, p.rewindMark())
	}
	return nil
}

// ownSettings finds those of our settings in postgresql.auto.conf that would break the replication.
var ownSettings = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?im)^\s*(primary_conninfo|primary_slot_name|synchronous_standby_names|port|` +
		`recovery_target\w*|recovery_min_apply_delay|external_pid_file)\b`)
})

// launchWith is one attempt of launch.
func (p instance) launchWith(ctx context.Context, set runSettings, options string) error {
	if m := ownSettings().FindStringSubmatch(p.readData("postgresql.auto.conf")); m != nil {
		return agents.Fail(agents.NotConfigured,
			"%s/postgresql.auto.conf sets %s, which belongs to the cluster; remove that line",
			p.data, m[1])
	}
	if err := p.prepareStart(set); err != nil {
		return fmt.Errorf("prepare the start of the server in %s: %w", p.data, err)
	}
	// pg_ctl makes the server a child of init, as rgmanager's watch of processes needs it. It hands -o to a shell.
	file := "'" + strings.ReplaceAll(p.Env.FS.Path(p.confFile()), "'", `'\''`) + "'"
	cmd, err := p.command(p.version(), "pg_ctl", "start", "-D", p.Env.FS.Path(path.Dir(p.config())),
		"-o", "-c config_file="+file+withoutRestoreCommand+options, "-t", strconv.Itoa(int(startWait.Seconds())))
	if err != nil {
		return err
	}
	_, gone, _, err := agents.StartInBackground(ctx, p.Call, cmd)
	if err != nil {
		return err
	}
	// The result of pg_ctl proves nothing: it succeeds for some standbys that have died.
	p.poll(ctx, agents.QueryLimit, gone)
	_, err = p.is(ctx, "true")
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case p.postmaster() == 0:
		return fmt.Errorf("the server in %s does not start: %s", p.data, p.lastWords("FATAL:"))
	case platform.Unknown(err):
		return agents.Fail(agents.NotConfigured, "%s", err.Error()) // without a session, it could never be promoted
	case err != nil:
		p.Noticef("The server in %s still recovers, and takes no connections yet", p.data)
	}
	return p.setState("")
}

func (p instance) prepareStart(set runSettings) error {
	if err := p.configure(set); err != nil {
		return err
	}
	if err := p.dropPlaceholders(); err != nil {
		return err
	}
	if err := p.makeFolder(path.Dir(p.passFile())); err != nil {
		return err
	}
	if p.m.IsRoot && !p.Exists(socketFolder) { // pg_ctlcluster(1) makes it too
		p.Warn(p.makeFolder(socketFolder))
		p.Warn(p.asOwner(func() error { return os.Chmod(p.Env.FS.Path(socketFolder), 0o755) }))
	}
	p.Warn(p.admitNodes(context.Background(), false))
	if err := p.asOwner(func() error { return p.processes().RemoveStaleLocks() }); err != nil {
		return err
	}
	return p.markStandby()
}

// markStandby makes the next start that of a standby, whoever does it.
func (p instance) markStandby() error {
	return p.asOwner(func() error {
		f, err := p.Env.FS.OpenFile(p.data+"/standby.signal", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		if err != nil {
			return err
		}
		return f.Close()
	})
}

// writePassword gives the password of our login to PostgreSQL's programs.
func (p instance) writePassword() error {
	password, err := secrets.Resolve(p.Env.FS, p.Param("password"))
	if err != nil {
		return err
	}
	if err := p.makeFolder(path.Dir(p.passFile())); err != nil {
		return err
	}
	line := "*:*:*:" + Login + ":" + strings.NewReplacer(`\`, `\\`, ":", `\:`).Replace(password) + "\n"
	return p.asOwner(func() error { return p.Env.FS.WriteFile(p.passFile(), []byte(line), 0o600) })
}

func (p instance) stop(ctx context.Context) error {
	if err := p.halt(ctx); err != nil {
		return err
	}
	if err := p.Env.FS.Remove(p.run + "/state"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	_ = p.Env.FS.Remove(p.passFile()) // only follow makes one
	return nil
}
