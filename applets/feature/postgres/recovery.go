// This file recovers a backup in a folder of its own, with a server that no client reaches.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/servers"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

const (
	// recoveryStall is how long the server may make no progress. Our choice: its start syncs all files.
	recoveryStall = 10 * time.Minute
	// recoveryPause is the time between two checks of it. Our choice.
	recoveryPause = 200 * time.Millisecond
	// restoredSettings is the postgresql.auto.conf of a backup, while the server must not read it.
	restoredSettings = "haobox_restored.conf"
	autoConf         = "postgresql.auto.conf"
)

// settingsFiles are the configuration files that a data folder may have. Those of a backup are out of date.
var settingsFiles = []string{autoConf, "postgresql.conf", "pg_hba.conf", "pg_ident.conf"}

// recovery replays a backup in a folder beside the data of an instance, with a server that no client can reach. It
// only reads the live data.
type recovery struct {
	// action is the agent's call, with the folder of the backup as its data. dir, wal, procs and sql give access to
	// the files, the WAL, the processes and the server of that folder.
	*action
	dir   dataDir
	wal   walDir
	procs processes
	sql   session
	// live is the data folder of the instance, and remote reaches the primary with the instance's login.
	live   dataDir
	remote primaryClient
	// main is the PID of its server's postmaster. It is 0 if start has found none.
	main int
}

// newRecovery returns the recovery of the backup in dir. Its server counts as a process of the resource of owner.
func newRecovery(owner session, dir string, live *action) *recovery {
	a := &action{call: owner.call, m: owner.m, user: owner.user, data: dir, run: owner.run + "/recovery"}
	return &recovery{
		action: a, dir: dataDir{a}, wal: newWALDir(a), procs: processes{a}, sql: owner.fork(a),
		live: dataDir{live}, remote: newPrimaryClient(live),
	}
}

// restore runs a command of the backup tool. In it, %p stands for the folder of the recovery. replace has further
// placeholders, each followed by its value.
func (r *recovery) restore(ctx context.Context, command string, replace ...string) error {
	replace = append(replace, "%%", "%", "%p", shell.Quote(r.call.Env.FS.Path(r.data)))
	cmd, err := r.shell(strings.NewReplacer(replace...).Replace(command), "/", copyLimit)
	if err != nil {
		return err
	}
	o, err := r.call.Run(ctx, r.call.InGroup(cmd))
	if err == nil && !o.OK() {
		why := o.Summary()
		for _, line := range o.Lines() {
			if _, text, found := strings.Cut(line, "ERROR: "); found {
				why = text
				break
			}
		}
		err = fmt.Errorf("the command that restores a backup to %s has failed: %s", r.data, why)
	}
	return cmp.Or(ctx.Err(), err)
}

// examine returns the lines of the backup's pg_controldata by their labels. It fails if the recovery would write to a
// folder of the live data.
func (r *recovery) examine(ctx context.Context) (control map[string]string, err error) {
	if r.dir.version() == "" {
		return nil, fmt.Errorf("%s has no database that the user %s can read", r.data, r.call.Param("user"))
	}
	if r.dir.readData("tablespace_map") != "" {
		return nil, fmt.Errorf("%s/tablespace_map points to the current tablespaces; "+
			"restore them to other directories, link those in pg_tblspc, and remove that file", r.data)
	}
	err = r.asOwner(func() error {
		// If the backup lacks a tablespace, replaying its WAL would create that again, on top of the live one.
		for _, link := range append(r.live.tablespaceLinks(), walFolder) {
			present, presentErr := r.call.Env.FS.Stat(r.live.data + "/" + link)
			own, err := r.call.Env.FS.Stat(r.data + "/" + link)
			if presentErr != nil {
				continue // The present data lack this folder, so the recovery cannot change it.
			}
			if err != nil || os.SameFile(present, own) {
				return fmt.Errorf("the backup in %s has no %s of its own, "+
					"so its recovery would change the current one; restore that to another directory", r.data, link)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return r.dir.control(ctx)
}

// putSettingsAside renames the backup's postgresql.auto.conf to restoredSettings, and returns the restore_command for
// the recovery. A command that the backup tool has written there comes first, because it may name the folder.
func (r *recovery) putSettingsAside() (command string, err error) {
	err = r.asOwner(func() error {
		err := r.call.Env.FS.Rename(r.data+"/"+autoConf, r.data+"/"+restoredSettings)
		command = servers.PostgresSetting(r.call, r.data+"/"+restoredSettings, "restore_command")
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		return err
	})
	return cmp.Or(command, r.live.restoreCommand()), err
}

// recoverySettings finds the lines that a backup tool adds to postgresql.auto.conf.
var recoverySettings = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?im)^[ \t]*(restore_command|recovery_\w+|primary_\w+|archive_cleanup_command)\b.*\n?`)
})

// finish makes the recovered folder that of a standby. present returns one of settingsFiles as it is now, or "".
func (r *recovery) finish(present func(name string) string) error {
	settingsErr := r.replaceSettings(present)
	// Even after a failure, the recovered data must not start as a primary.
	markErr := r.dir.markStandby()
	return cmp.Or(settingsErr, markErr)
}

// replaceSettings writes settingsFiles, and then removes what only the recovery has needed. restoredSettings must
// stay after a failed write, because it is the only copy of the backup's own settings.
func (r *recovery) replaceSettings(present func(name string) string) error {
	for _, name := range settingsFiles {
		text := present(name)
		if text == "" && name == autoConf {
			text = recoverySettings().ReplaceAllString(r.dir.readData(restoredSettings), "")
		}
		if text == "" {
			continue
		}
		if err := r.dir.writeData(name, text); err != nil {
			return err
		}
	}
	for _, name := range []string{restoredSettings, "recovery.signal", "postmaster.opts"} {
		if err := r.dir.writeData(name, ""); err != nil { // An empty text removes the file.
			return err
		}
	}
	return nil
}

// settings returns the postgresql.conf of the server. control is the result of examine. The server loads no libraries
// and runs no subscription, which could act on the world, and it archives nothing. Without hot_standby, the limits in
// the WAL do not matter.
func (r *recovery) settings(control map[string]string) string {
	private := r.call.Env.FS.Path(path.Dir(r.pidFile()))
	text := fmt.Sprintf(`data_directory = %s
external_pid_file = %s
hba_file = %s
ident_file = '/dev/null'
unix_socket_directories = %s
listen_addresses = ''
hot_standby = off
autovacuum = off
max_logical_replication_workers = 0
restart_after_crash = off
wal_log_hints = on
wal_keep_size = '512MB'
wal_retrieve_retry_interval = '1s'
`, confQuote(r.call.Env.FS.Path(r.data)), confQuote(r.call.Env.FS.Path(r.pidFile())),
		confQuote(private+"/pg_hba.conf"), confQuote(`"`+private+`"`))
	// These must fit the data. They come from the live settings, or else from that label in the control file. The
	// control file has no max_replication_slots, so its empty label finds nothing.
	for _, s := range []struct{ name, label string }{
		{"wal_level", "wal_level"}, {"track_commit_timestamp", "track_commit_timestamp"},
		{"max_prepared_transactions", "max_prepared_xacts"}, {"max_locks_per_transaction", "max_locks_per_xact"},
		{"max_replication_slots", ""},
	} {
		if value := cmp.Or(r.live.adminSetting(s.name), control[s.label+" setting"]); value != "" {
			text += s.name + " = " + confQuote(value) + "\n"
		}
	}
	return text
}

// start starts the server. signal is "recovery.signal" or "standby.signal", and settings is its postgresql.conf. A
// server that exits at once is not an error here: await reports that. The caller must call stop, also after an error.
func (r *recovery) start(ctx context.Context, signal, settings string) error {
	private := path.Dir(r.pidFile())
	if err := r.dir.makeFolder(private); err != nil {
		return err
	}
	if err := r.prepareStart(private, signal, settings); err != nil {
		return fmt.Errorf("prepare the recovery in %s: %w", r.data, err)
	}
	r.call.Warn(serverLog{r.action}.forget()) // Otherwise an earlier server's log could be taken for this one's.
	// pg_ctl waits for one second at most, and its exit status is ignored. The recovery usually takes much longer.
	cmd, err := r.dir.command(r.dir.version(), "pg_ctl", "start", "-D", r.call.Env.FS.Path(r.data), "-t", "1",
		"-o", "-c config_file="+shell.Quote(r.call.Env.FS.Path(private+"/postgresql.conf")))
	if err != nil {
		return err
	}
	_, pgCtlEnded, _, err := agents.StartInBackground(ctx, r.call, cmd)
	if err != nil {
		return err
	}
	// Wait for pg_ctl even if ctx has ended. Otherwise stop could miss a server that is still being started.
	r.poll(context.WithoutCancel(ctx), agents.QueryLimit, pgCtlEnded)
	r.poll(ctx, time.Second, func() bool { r.main = r.procs.postmaster(); return r.main != 0 })
	return nil
}

// prepareStart writes the server's settings into the folder private, and replaces standby.signal with signal.
func (r *recovery) prepareStart(private, signal, settings string) error {
	err := r.asOwner(func() error {
		if err := os.Chmod(r.call.Env.FS.Path(r.data), 0o700); err != nil {
			return err
		}
		if err := r.procs.list().RemoveStaleLocks(); err != nil {
			return err
		}
		if err := r.call.Env.FS.WriteFile(private+"/postgresql.conf", []byte(settings), 0o600); err != nil {
			return err
		}
		return r.call.Env.FS.WriteFile(private+"/pg_hba.conf", []byte("local all all peer\n"), 0o600)
	})
	if err != nil {
		return err
	}
	if err := r.dir.writeData("standby.signal", ""); err != nil {
		return err
	}
	return r.dir.writeData(signal, "\n")
}

// segmentInTitle finds the name of a WAL file in the title of the process that replays it.
var segmentInTitle = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[0-9A-F]{24}`) })

// await polls done until it returns true or an error. It fails if the server ends, or stalls for recoveryStall.
func (r *recovery) await(ctx context.Context, done func() (bool, error)) error {
	watch := platform.StartStopwatch(r.call.Env.Clock, recoveryStall)
	defer watch.Stop()
	progress := r.procs.watchProgress(ctx)
	defer progress.stop()
	for segment, reportedAt := "", watch.Now(); ; {
		if !agents.Alive(r.call, r.main) {
			return fmt.Errorf("the recovery in %s has failed: %s", r.data, r.procs.exitReason("FATAL:"))
		}
		if ok, err := done(); ok || err != nil {
			return err
		}
		now := watch.Now()
		segment = cmp.Or(segmentInTitle().FindString(r.procs.startupTitle()), segment)
		if progress.quiet() > recoveryStall {
			return fmt.Errorf("the recovery in %s has not advanced for %v; see %s", r.data,
				phrase.Duration(recoveryStall),
				agents.OutputFile(r.call.Type, r.call.Name))
		}
		if now.Sub(reportedAt) > reportInterval {
			reportedAt = now
			r.call.Noticef("The recovery in %s is still running, at the WAL file %s",
				r.data, cmp.Or(segment, "of the backup"))
		}
		if err := r.call.Sleep(ctx, recoveryPause); err != nil {
			return err
		}
	}
}

// stop ends every server in the folder, even after ctx has ended. It fails unless a fast shutdown was enough.
func (r *recovery) stop(ctx context.Context) error {
	r.sql.close()
	ctx = context.WithoutCancel(ctx)
	gone := func() bool { return len(r.procs.list().InData()) == 0 }
	if main := r.procs.postmaster(); main != 0 && !gone() {
		_ = r.m.Kill(main, agents.SIGINT) // what counts is whether it ends
		advancing, cancel := r.procs.whileAdvancing(ctx, shutdownLimit)
		defer cancel()
		r.poll(advancing, progressLimit, gone)
	}
	if gone() {
		return nil
	}
	for _, pid := range r.procs.list().InData() {
		_ = r.m.Kill(pid, agents.SIGKILL) // It may have just ended, and stop fails either way.
	}
	r.poll(ctx, abortLimit, gone)
	return fmt.Errorf("the server in %s did not shut down cleanly", r.data)
}
