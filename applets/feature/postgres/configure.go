// This file writes the settings that belong to the cluster, and checks the parameters of the resource.

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform/pgsql"
)

// settings writes the configuration of the server and makes a running server read it. There are two kinds: what the
// cluster sets for the role of the instance (this file), and what the administrator shares through cluster.conf
// (settings.go). It never starts or stops the server of the instance.
type settings struct {
	// action is the present call of the agent. It has the parameters (call), the machine (m), the data folder (data)
	// and the run-time folder (run).
	*action
	dir   dataDir
	procs processes
	sql   session
}

func newSettings(sql session) settings {
	a := sql.action
	return settings{action: a, dir: dataDir{a}, procs: processes{a}, sql: sql}
}

// validate checks the parameters, the data folder and the installation.
func (cf settings) validate(context.Context) error {
	for _, name := range []string{"data", "config_file", "bindir"} {
		v := cf.call.Param(name)
		belowRoot := path.IsAbs(v) && path.Clean(v) != "/"
		if v != "" && !belowRoot {
			return cf.call.Misconfigured("%s of %s is %q; it must be an absolute path", name, cf.call.Instance(), v)
		}
	}
	if n, err := strconv.ParseUint(cf.call.Param("port"), 10, 16); err != nil || n == 0 {
		return cf.call.Misconfigured("port of %s is %q; it must be a number from 1 to 65535", cf.call.Instance(),
			cf.call.Param("port"))
	}
	if v := cf.call.Param("min_copies"); v != "1" && v != "2" {
		return cf.call.Misconfigured("min_copies of %s is %q; it must be 1 or 2", cf.call.Instance(), v)
	}
	if _, _, err := cf.owner(); err != nil {
		return err
	}
	if err := cf.validateTLS(); err != nil {
		return err
	}
	// A rebuild replaces the data with a copy of the primary's.
	rebuildPending := cf.rebuildAsked() && !cf.call.Report.Rebuilt
	if rebuildPending {
		const filled = false // The rebuild will replace whatever the data folder has.
		return cf.dir.needConfig(filled)
	}
	filled, err := cf.dir.hasData()
	if err != nil {
		return err
	}
	version := cf.dir.version()
	number, _ := strconv.Atoi(version) // A version such as "9.6" gives 0, which is too old as well.
	switch {
	case !filled && !cf.mayRebuild():
		return agents.Fail(agents.NotInstalled,
			`%s is missing or empty; mount its disk, or set rebuild="1" to copy the primary's data`, cf.data)
	case filled && version == "":
		return agents.Fail(agents.NotInstalled,
			"%s is not a data directory that the user %s can read; correct the data or user parameter",
			cf.data, cf.call.Param("user"))
	case filled && number < oldestVersion:
		return agents.Fail(agents.NotInstalled, "%s was created by PostgreSQL %s; replication needs %d or later",
			cf.data, version, oldestVersion)
	}
	if _, err := cf.dir.binFolder(version); err != nil {
		return err
	}
	return cf.dir.needConfig(filled)
}

// validateTLS checks the TLS parameters with which a standby connects to the primary.
func (cf settings) validateTLS() error {
	if mode := cf.call.Param("sslmode"); !slices.Contains(sslModes, mode) {
		return cf.call.Misconfigured("sslmode of %s is %q; it must be one of %s", cf.call.Instance(), mode,
			strings.Join(sslModes, ", "))
	}
	for _, name := range []string{"sslrootcert", "sslcert", "sslkey"} {
		file := cf.call.Param(name)
		if file == "" {
			continue
		}
		// A rebuild would replace the node's certificate and key with those of the primary.
		lostInRebuild := name != "sslrootcert" && strings.HasPrefix(path.Clean(file), cf.data+"/")
		switch {
		case !path.IsAbs(file) || lostInRebuild:
			return cf.call.Misconfigured("%s of %s is %q; it must be an absolute path outside the data directory, "+
				"which a rebuild replaces", name, cf.call.Instance(), file)
		case !cf.call.Exists(file):
			return agents.Fail(agents.NotInstalled, "%s has no %s; put it there, or correct %s",
				cf.call.Instance(), file, name)
		}
	}
	return nil
}

// runSettings are the settings that change while a server runs.
type runSettings struct {
	// conninfo is primary_conninfo. It is "" for a server that follows no primary.
	conninfo string
	// standbys is synchronous_standby_names: the standby that commits wait for, or "".
	standbys string
}

func standbysLine(standbys string) string {
	return "synchronous_standby_names = " + confQuote(standbys) + "\n"
}

// confQuote returns a text as a value of postgresql.conf.
func confQuote(text string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, "'", "''", "\n", `\n`).Replace(text) + "'"
}

// reloadLimit is the time limit for the server to read its settings again. Our choice: it takes milliseconds.
const reloadLimit = 2 * time.Second

// configure writes the file that the server starts with. It is in the run-time folder, so it needs no room on a disk,
// and a boot leaves nothing of an old role.
func (cf settings) configure(set runSettings) error {
	slot := ""
	if set.conninfo != "" {
		slot = slotName(cf.meta("on_node"))
	}
	if err := cf.call.WriteText(cf.run+"/"+slotSyncFile, slotSyncLines(set), 0o644); err != nil {
		return err
	}
	return cf.call.WriteText(cf.confFile(), fmt.Sprintf(`# Written by haobox for %s; see postgres.sh(8).
# The included file may change these:
listen_addresses = '*'
max_slot_wal_keep_size = '10GB'
wal_keep_size = '512MB'
wal_sender_timeout = '10s'
wal_receiver_timeout = '10s'
wal_retrieve_retry_interval = '1s'
include %s
`+tlsInclude+sharedInclude+`# It cannot change these:
data_directory = %s
external_pid_file = %s
port = %s
hot_standby = on
wal_log_hints = on
restart_after_crash = off
recovery_min_apply_delay = 0
`+targetsOff+`recovery_target_timeline = 'latest'
primary_conninfo = %s
primary_slot_name = '%s'
include_if_exists '`+slotSyncSwitch+`'
%s`, cf.call.Instance(), confQuote(cf.call.Env.FS.Path(cf.dir.config())), confQuote(cf.call.Env.FS.Path(cf.data)),
		confQuote(cf.call.Env.FS.Path(cf.pidFile())), confQuote(cf.call.Param("port")), confQuote(set.conninfo), slot,
		standbysLine(set.standbys)), 0o644)
}

// reconfigure is configure for a running server. It returns when our own session has the settings.
func (cf settings) reconfigure(ctx context.Context, set runSettings) error {
	inForce := "current_setting('primary_conninfo') = " + pgsql.Literal(set.conninfo) +
		" AND current_setting('synchronous_standby_names') = " + pgsql.Literal(set.standbys)
	before := cf.call.ReadText(cf.confFile())
	if err := cf.configure(set); err != nil {
		return err
	}
	applied, _ := cf.sql.isTrue(ctx, inForce) // If the server cannot be asked, it is told to reload anyway.
	if applied && before == cf.call.ReadText(cf.confFile()) {
		return nil
	}
	// If the server has ended, its PID is 0, which Kill refuses.
	if err := cf.m.Kill(cf.procs.postmaster(), agents.SIGHUP); err != nil {
		return fmt.Errorf("reload the server in %s: %w", cf.data, err)
	}
	if ok, err := cf.sql.await(ctx, reloadLimit, inForce); ok || err != nil {
		return err
	}
	// Look for the cause: a faulty line, or an ALTER SYSTEM that overrides our file. It only improves the error.
	rows, _ := cf.sql.query(ctx, `SELECT format('%s, line %s: %s', sourcefile, sourceline,
		coalesce(error, name || ' belongs to the cluster; end it with ALTER SYSTEM RESET')) FROM pg_file_settings
		WHERE error IS NOT NULL OR sourcefile LIKE '%.auto.conf'
		AND name IN ('primary_conninfo', 'synchronous_standby_names')`)
	return fmt.Errorf("the server in %s did not apply the new settings: %s", cf.data,
		cmp.Or(strings.Join(slices.Concat(rows...), "; "), "see its log"))
}

// ownSettings matches the settings that only the cluster may make. In postgresql.auto.conf, which overrides our file,
// they would break the replication.
var ownSettings = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?im)^\s*(primary_conninfo|primary_slot_name|synchronous_standby_names|port|` +
		`recovery_target\w*|recovery_min_apply_delay|external_pid_file)\b`)
})
