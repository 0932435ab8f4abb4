// This file starts the server, always as a standby. halt.go stops it.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// server starts and stops the PostgreSQL server of the instance. Every start is that of a standby, and every stop
// marks the data folder so that the next start is one too, whoever does it. Promotion is left to the type
// named primary.
//
// The embedded action is the present call of the resource agent. It has the data folder (data) and the machine (m).
// call.Warn logs an error that does not fail the action, and does nothing for nil.
type server struct {
	*action
	watch   *livenessState
	dir     dataDir
	wal     walDir
	procs   processes
	sql     session
	monitor monitor
	access  nodeAccess
	conf    settings
}

func newServer(sql session) server {
	a := sql.action
	return server{
		action: a, watch: sql.watch, dir: dataDir{a}, wal: newWALDir(a), procs: processes{a}, sql: sql,
		monitor: newMonitor(sql), access: newNodeAccess(sql), conf: newSettings(sql),
	}
}

// launch starts the server as a standby. No process of the resource may be running.
func (sv server) launch(ctx context.Context, set runSettings) error {
	sv.conf.applyShared(ctx)
	sv.call.Warn(sv.conf.noteLogical())
	options := sv.conf.launchOptions(ctx)
	for {
		err := sv.launchWith(ctx, set, options)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil || sv.procs.postmaster() != 0 { // Only a server that has ended gets another attempt.
			return err
		}
		// The server ends if it replays WAL from a primary with higher limits, such as max_connections. The control
		// file then has those limits, so another attempt can start with them.
		tried := options
		options = sv.conf.launchOptions(ctx)
		if options == tried {
			return err
		}
		if err := sv.halt(ctx); err != nil {
			return err
		}
	}
}

// launchWith is one attempt of launch.
func (sv server) launchWith(ctx context.Context, set runSettings, options string) error {
	conflict := ownSettings().FindStringSubmatch(sv.dir.readData("postgresql.auto.conf"))
	if conflict != nil {
		return agents.Fail(agents.NotConfigured,
			"%s/postgresql.auto.conf sets %s, which is managed by the cluster; remove that line",
			sv.data, conflict[1])
	}
	if err := sv.prepareStart(set); err != nil {
		return fmt.Errorf("prepare the start of the server in %s: %w", sv.data, err)
	}
	// pg_ctl makes the server a child of init, as rgmanager's watch of processes needs it. It hands -o to a shell.
	file := shell.Quote(sv.call.Env.FS.Path(sv.confFile()))
	cmd, err := sv.dir.command(sv.dir.version(), "pg_ctl", "start", "-D",
		sv.call.Env.FS.Path(path.Dir(sv.dir.config())),
		"-o", "-c config_file="+file+withoutRestoreCommand+options, "-t", strconv.Itoa(int(startWait.Seconds())))
	if err != nil {
		return err
	}
	_, pgCtlEnded, _, err := agents.StartInBackground(ctx, sv.call, cmd)
	if err != nil {
		return err
	}
	// The result of pg_ctl proves nothing: it succeeds for some standbys that have died. So wait a while for
	// its end, and then send the server a trivial query.
	sv.poll(ctx, agents.QueryLimit, pgCtlEnded)
	_, err = sv.sql.isTrue(ctx, "true")
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case sv.procs.postmaster() == 0:
		return fmt.Errorf("the server in %s failed to start: %s", sv.data, sv.procs.exitReason("FATAL:"))
	case platform.Unknown(err):
		// The server runs, but the agent cannot query it. Without a session, it could never be promoted.
		return agents.Fail(agents.NotConfigured, "%s", err.Error())
	case err != nil:
		sv.call.Noticef("The server in %s is still recovering, and is not accepting connections yet", sv.data)
	}
	return sv.setState("") // This ends stateTemporarilyStopped.
}

// prepareStart writes the settings of a standby, and clears away what an earlier server has left behind.
func (sv server) prepareStart(set runSettings) error {
	if err := sv.conf.configure(set); err != nil {
		return err
	}
	if err := sv.wal.dropPlaceholders(); err != nil {
		return err
	}
	if err := sv.dir.makeFolder(path.Dir(sv.passFile())); err != nil {
		return err
	}
	if sv.m.IsRoot && !sv.call.Exists(socketFolder) { // pg_ctlcluster(1) makes it too
		sv.call.Warn(sv.dir.makeFolder(socketFolder))
		sv.call.Warn(sv.asOwner(func() error { return os.Chmod(sv.call.Env.FS.Path(socketFolder), 0o755) }))
	}
	sv.call.Warn(serverLog{sv.action}.forget())
	_, err := sv.conf.provideTLS() // Each check tries again, and reports a failure.
	sv.call.Warn(err)
	sv.call.Warn(sv.access.admitNodes(context.Background(), resolveNew))
	if err := sv.asOwner(func() error { return sv.procs.list().RemoveStaleLocks() }); err != nil {
		return err
	}
	// The guard makes starts from outside the cluster fail. claim installs it, and marks this start as ours.
	if err := newGuard(sv.action).claim(); err != nil {
		return err
	}
	return sv.dir.markStandby()
}

// replicate makes the server run as a standby with conninfo as its primary_conninfo, which is "" for no primary. If
// its data are not usable, the server stays stopped, which is no error.
func (sv server) replicate(ctx context.Context, conninfo string) error {
	set := runSettings{conninfo: conninfo, standbys: sv.waitingFor("")}
	if sv.procs.postmaster() != 0 {
		if err := sv.conf.reconfigure(ctx, set); !errors.Is(err, errNotReady) {
			return err
		}
		return nil // The server accepts no connections yet, but it has got the signal to reload.
	}
	if err := sv.stopTemporarily(ctx); err != nil {
		return err
	}
	if sv.dir.unusable() == nil {
		return sv.launch(ctx, set)
	}
	return nil
}

// stopTemporarily stops the server, and any program left running by an earlier action "follow". The instance still
// counts as started, so its status check succeeds.
func (sv server) stopTemporarily(ctx context.Context) error {
	if err := sv.setState(stateTemporarilyStopped); err != nil {
		return err
	}
	return sv.halt(ctx)
}

// stopReceiving leaves a running standby without a primary, so that its WAL stays as it is.
func (sv server) stopReceiving(ctx context.Context) error {
	if sv.procs.postmaster() == 0 {
		return nil
	}
	limited, cancel := platform.WithLimit(ctx, reloadLimit+syncLimit)
	defer cancel()
	err := sv.replicate(limited, "")
	// If the query fails, the search below still finds the receiver.
	receiverGone, _ := sv.sql.await(limited, reactionWait, "NOT EXISTS (SELECT FROM pg_stat_wal_receiver)")
	if receiverGone {
		return err
	}
	// A replay that is paused, or waits for a query, does not end the receiver. It starts no new one either.
	for _, pid := range sv.procs.list().InData() {
		if strings.Contains(sv.call.ReadText(agents.ProcFile(pid, "cmdline")), ": walreceiver") {
			_ = sv.m.Kill(pid, agents.SIGTERM) // The poll below shows whether it has worked.
			if !sv.poll(ctx, syncLimit, func() bool { return !agents.Alive(sv.call, pid) }) {
				stillReceiving := retryLater("the server in %s does not stop receiving WAL", sv.data)
				return cmp.Or(err, stillReceiving)
			}
		}
	}
	return err
}
