// This file stops a server, even one that hangs, or whose disk or archiver hangs. The steps are:
//
//  1. A healthy primary writes a checkpoint, and waits for a running archive_command, while it still serves clients.
//  2. SIGINT asks for a fast shutdown, which may go on as long as it makes progress.
//  3. SIGQUIT asks for an immediate shutdown.
//  4. SIGKILL ends all processes that are left. On a disk that hangs, the stop begins here.
//  5. standby.signal is written, so that the next start is that of a standby.
//
// The errors of signals are dropped. A process may have ended already, and each step checks which ones are left.
//
// diskStall says why the disk counts as hanging, or is "". Shortage is an error if a lack of
// memory or descriptors may have made a list of processes incomplete, so that an empty list proves nothing. sv.watch
// outlives an action. Its tasks, mark and control, run work that may hang with the disk in the background; the result
// of such an attempt is its field state.

package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// These limits are our choice. If the server makes no progress, their sum is below rgmanager's timeout for a stop. Any
// progress restarts that timeout.
const (
	// checkpointLimit is how long the checkpoint that a stop asks for first may make no progress, and
	// longCheckpointLimit how long it may take in all. The primary cannot replace its standby meanwhile.
	checkpointLimit     = 10 * time.Second
	longCheckpointLimit = 5 * time.Minute
	// shutdownLimit is how long a fast shutdown may make no progress.
	shutdownLimit = 60 * time.Second
	// failedLimit is the time limit for the shutdown of a server that has failed its check. Clients are waiting.
	failedLimit = 2 * time.Second
	// archiverWait is how long the archiver may go on when all else has ended, and archiverLimit how long it may then
	// take for the file that it has begun. Half a file in the archive can block all later ones.
	archiverWait  = 500 * time.Millisecond
	archiverLimit = time.Second
	// abortLimit is the time limit for an immediate shutdown, and for each step after it. A process that can end takes
	// milliseconds.
	abortLimit = 500 * time.Millisecond
	// killLimit is the time limit for killed processes to go. Giving back much memory takes time.
	killLimit = 5 * time.Second
)

// halt ends all processes of the resource, and any other server in its data folder. If killed ones still wait for
// their disk, the error is platform.Unknown, so that rgmanager tries again.
func (sv server) halt(ctx context.Context) error {
	gone, err := sv.terminate(ctx)
	if gone || err != nil {
		return err
	}
	allExited := func() bool { return len(sv.procs.list().Members()) == 0 }
	if sv.monitor.diskStall() == "" && sv.poll(ctx, killLimit, allExited) {
		return sv.call.Shortage()
	}
	return platform.NoAnswer(fmt.Errorf("processes of %s did not exit after SIGKILL; check the disk of %s",
		sv.call.Instance(), sv.data))
}

// stopForDemotion is like halt, but does not wait until killed processes have exited. Such a process may be stuck in
// the kernel, but it never runs its own code again, so it cannot acknowledge a commit.
func (sv server) stopForDemotion(ctx context.Context) error {
	_, err := sv.terminate(ctx)
	return err
}

// dataMayChange reports whether the data cannot be read now, or a killed process may still complete a write to them.
func (sv server) dataMayChange() bool {
	return sv.monitor.diskStall() != "" || sv.watch.mark.running() != nil ||
		slices.ContainsFunc(sv.procs.list().InData(), sv.procs.isDying)
}

// terminate shuts the server down and kills what is left of the resource. gone is false if killed processes have not
// exited yet.
func (sv server) terminate(ctx context.Context) (gone bool, err error) {
	main := sv.procs.postmaster()
	ours := main != 0 // Otherwise somebody else may have started a server in the data folder.
	if !ours {
		main = sv.procs.list().Main()
	}
	// On a frozen disk, a shutdown would only get stuck.
	running := main != 0 && !sv.procs.isDying(main)
	if running && sv.monitor.diskStall() == "" {
		sv.shutDown(ctx, main, ours && sv.state() == statePromoted)
	}
	sv.sql.close()
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	if gone, err = sv.killAll(ctx); err != nil {
		return false, err
	}
	_ = sv.call.Env.FS.Remove(sv.pidFile()) // a server that ends in order removes it
	sv.watch.with(func() { sv.watch.observations = observations{halted: true} })
	// "pg_ctl restart" reuses the options of our last start, and so gets past the guard against starts by hand. Only
	// standby.signal keeps that server from being a primary.
	if main != 0 || sv.state() == statePromoted {
		sv.markStandbyInTime(ctx)
	}
	return gone, nil
}

// shutDown takes the steps 1 to 3 for the server whose postmaster has the process ID main. It stops waiting for the
// fast shutdown when the server or its disk hangs.
func (sv server) shutDown(ctx context.Context, main int, promoted bool) {
	alive, stop := sv.monitor.whileAlive(ctx, main)
	defer stop()
	var failed bool
	sv.watch.with(func() { failed = sv.watch.failed })
	overdue := 0
	if promoted && !failed {
		sv.prepareShutdown(alive)
		overdue = sv.awaitArchiveCommand(alive)
	}
	sv.sql.close()
	sv.call.Infof("Stopping the server in %s", sv.data)
	gone := func() bool { return !agents.Alive(sv.call, main) }
	_ = sv.m.Kill(main, agents.SIGINT)
	_ = sv.m.Kill(main, int(syscall.SIGCONT)) // A stopped process would not act on SIGINT.
	if sv.awaitShutdown(alive, failed, overdue, gone) {
		return
	}
	if ctx.Err() != nil || sv.monitor.diskStall() != "" {
		return
	}
	sv.call.Warnf("The server in %s has not finished its shutdown; aborting it", sv.data)
	_ = sv.m.Kill(main, agents.SIGQUIT)
	sv.poll(ctx, abortLimit, gone)
}

// awaitArchiveCommand gives an archive_command that is running the time that it would otherwise get at the end of the
// shutdown, when clients are waiting. It returns the process of that command if it has not ended, and otherwise 0.
func (sv server) awaitArchiveCommand(ctx context.Context) (overdue int) {
	command := sv.procs.archiveCommand()
	ended := func() bool { return !agents.Alive(sv.call, command) }
	if command == 0 || sv.poll(ctx, archiverWait+archiverLimit, ended) || ctx.Err() != nil {
		return 0
	}
	return command
}

// awaitShutdown reports whether a fast shutdown ends in time. It does not wait long for the archiver, and not at all
// if that is still waiting for the process overdue.
func (sv server) awaitShutdown(ctx context.Context, failed bool, overdue int, gone func() bool) bool {
	ctx, cancel := sv.procs.whileAdvancing(ctx, shutdownLimit)
	defer cancel()
	if failed {
		ctx, cancel = platform.WithLimit(ctx, failedLimit)
		defer cancel()
	}
	for !sv.poll(ctx, pollInterval, gone) {
		if ctx.Err() != nil {
			return false
		}
		sv.resumeStopped()
		archiver := sv.lastArchiver(ctx)
		if archiver == 0 {
			continue
		}
		hasHadItsTime := overdue != 0 && sv.procs.archiveCommand() == overdue
		if !hasHadItsTime && sv.awaitArchiver(ctx, archiver, gone) {
			return true
		}
		sv.call.Warnf("The archive_command of the server in %s is not finishing; its WAL stays in pg_wal", sv.data)
		_ = sv.m.Kill(-archiver, agents.SIGKILL) // it leads a process group, and the postmaster ends with it
		return sv.poll(ctx, abortLimit, gone)
	}
	return true
}

// awaitArchiver waits for an archiver that alone holds up the shutdown. It reports whether the server has ended.
func (sv server) awaitArchiver(ctx context.Context, archiver int, gone func() bool) bool {
	if sv.poll(ctx, archiverWait, gone) {
		return true
	}
	_ = sv.m.Kill(archiver, agents.SIGTERM) // it begins no further file, and their .ready files stay
	return sv.poll(ctx, archiverLimit, gone)
}

// resumeStopped continues the processes of the server that a signal has stopped. The shutdown would wait for them.
func (sv server) resumeStopped() {
	for _, pid := range sv.procs.list().InData() {
		if sv.procs.activityOf(pid).stopped() {
			_ = sv.m.Kill(pid, int(syscall.SIGCONT))
		}
	}
}

// lastArchiver returns the process ID of the archiver if the shutdown waits for nothing else, and otherwise 0. The WAL
// senders end by themselves once their standbys have the last checkpoint.
func (sv server) lastArchiver(ctx context.Context) int {
	archivers := sv.procs.titled("archiver")
	if len(archivers) != 1 || len(sv.procs.titled("walsender")) > 0 {
		return 0
	}
	// The control file says "shut down" once the last checkpoint is written.
	read := sv.watch.control.start(func(state *string) {
		if control, err := sv.dir.control(ctx); err == nil {
			*state = control["Database cluster state"]
		}
	})
	if !read.wait(ctx) || !strings.HasPrefix(read.state, "shut down") {
		return 0
	}
	return archivers[0]
}

// prepareShutdown shortens the shutdown of a primary. A shutdown writes a checkpoint and then waits for every
// connected standby, even one that does not respond. So we write the checkpoint while clients are still served, and
// disconnect the standbys that lag behind.
func (sv server) prepareShutdown(ctx context.Context) {
	ctx, cancel := platform.WithLimit(ctx, longCheckpointLimit)
	defer cancel()
	ctx, stop := sv.procs.whileAdvancing(ctx, checkpointLimit)
	defer stop()
	row, err := sv.sql.row(ctx, 1, "CHECKPOINT; SELECT pg_current_wal_flush_lsn()")
	if err != nil {
		return // The shutdown works without this preparation; it only takes longer.
	}
	// The standbys get stallLimit to flush the checkpoint. Those that are still behind then are disconnected.
	late := " FROM pg_stat_replication WHERE coalesce(flush_lsn, '0/0') < '" + parseLSN(row[0]).String() + "'"
	if ok, _ := sv.sql.await(ctx, stallLimit, "count(*) = 0"+late); !ok {
		_, err = sv.sql.query(ctx, "SELECT pg_terminate_backend(pid)"+late)
		sv.call.Warn(err)
	}
}

// killAll kills what is left of the resource, and what that starts meanwhile. It reports whether all are gone.
func (sv server) killAll(ctx context.Context) (gone bool, err error) {
	var left []int
	none := func() bool { left = sv.procs.list().Members(); return len(left) == 0 }
	if sv.poll(ctx, pollInterval, none) { // the logger ends just after the postmaster
		return true, sv.call.Shortage() // the list may lack a process
	}
	sv.call.Warnf("Killing %d processes of %s", len(left), sv.call.Instance())
	// A killed process cannot fork. So the list is complete once all its members had been killed before it was made.
	killed := map[int]bool{}
	complete := sv.poll(ctx, killLimit, func() bool {
		allKilled := true
		for _, pid := range sv.procs.list().Members() {
			allKilled = allKilled && killed[pid]
			_ = sv.m.Kill(pid, agents.SIGKILL)
			killed[pid] = sv.procs.isDying(pid)
		}
		return allKilled
	})
	if !complete {
		return false, fmt.Errorf("processes of %s cannot be killed; check those whose working directory is %s",
			sv.call.Instance(), sv.data)
	}
	return sv.poll(ctx, abortLimit, none), sv.call.Shortage()
}

// markStandbyInTime is like markStandby, but does not wait for a disk that hangs. The file is then written when the
// disk comes back.
func (sv server) markStandbyInTime(ctx context.Context) {
	write := sv.watch.mark.start(func(err *error) { *err = sv.dir.markStandby() })
	if sv.monitor.diskStall() != "" {
		return
	}
	ctx, cancel := platform.WithLimit(ctx, abortLimit)
	defer cancel()
	if write.wait(ctx) {
		sv.call.Warn(write.state)
	}
}

// awaitDisk refuses an action that changes the data while the disk is known to hang, because the action could not be
// interrupted there. It also waits until an earlier stop has written standby.signal.
func (sv server) awaitDisk(ctx context.Context) error {
	needDisk := []string{"start", resource.ActionPromote, resource.ActionFollow, resource.ActionReach}
	if !slices.Contains(needDisk, sv.call.Action) {
		return nil
	}
	ctx, cancel := platform.WithLimit(ctx, syncLimit)
	defer cancel()
	why := sv.monitor.diskStall()
	if why == "" {
		if mark := sv.watch.mark.running(); mark != nil && !mark.wait(ctx) {
			why = "the disk of " + sv.data + " has not completed a write yet"
		}
	}
	if why == "" {
		return nil
	}
	return platform.NoAnswer(fmt.Errorf("%s of %s must wait: %s", sv.call.Action, sv.call.Instance(), why))
}
