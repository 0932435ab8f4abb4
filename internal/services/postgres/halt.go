// This file stops a server, also one that hangs, or whose disk or archiver does (docs/adr/0102).

package postgres

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
)

// These limits are our choice. Together they are below the timeout of stop.
const (
	// checkpointLimit is how long a stop waits for the checkpoint that it asks for first.
	checkpointLimit = 10 * time.Second
	// shutdownLimit is for a fast shutdown.
	shutdownLimit = 60 * time.Second
	// failedLimit is for that of a server which has failed its check. Its clients are waiting already.
	failedLimit = 2 * time.Second
	// archiverWait is how long the archiver may go on when all else has ended, and archiverLimit how long it may then
	// take for the file that it has begun. Half a file in the archive can block all later ones.
	archiverWait  = 300 * time.Millisecond
	archiverLimit = time.Second
	// abortLimit is for an immediate shutdown, and for each step after it. A process that can end takes milliseconds.
	abortLimit = 500 * time.Millisecond
	// killLimit is for killed processes to go. Giving back much memory takes time.
	killLimit = 5 * time.Second
)

// halt ends all processes of the resource, and any other server in its data folder. If killed ones still wait for
// their disk, the error is platform.Unknown, so that rgmanager tries again.
func (p instance) halt(ctx context.Context) error {
	gone, err := p.end(ctx)
	if gone || err != nil {
		return err
	}
	if p.stalled() == "" && p.poll(ctx, killLimit, func() bool { return len(p.processes().Members()) == 0 }) {
		return p.Shortage()
	}
	return platform.NoAnswer(fmt.Errorf("killed processes of %s do not end; look at the disk of %s",
		p.Instance(), p.data))
}

// silence is halt for a demotion. A killed process may still wait in the kernel. It never runs another instruction of
// its own, so it cannot acknowledge a commit.
func (p instance) silence(ctx context.Context) error {
	_, err := p.end(ctx)
	return err
}

// unsettled reports whether the data cannot be read now, or a killed process may still complete a write to them.
func (p instance) unsettled() bool {
	return p.stalled() != "" || p.watch.mark.running() != nil || slices.ContainsFunc(p.processes().InData(), p.dying)
}

// end leaves all processes of the resource gone or killed, and reports whether they are gone.
func (p instance) end(ctx context.Context) (gone bool, err error) {
	main := p.postmaster()
	ours := main != 0
	if !ours {
		main = p.processes().Main()
	}
	if main != 0 && !p.dying(main) && p.stalled() == "" { // on a frozen disk, a shutdown would only get stuck
		p.shutDown(ctx, main, ours && p.state() == statePromoted)
	}
	p.hangUp()
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	if gone, err = p.killAll(ctx); err != nil {
		return false, err
	}
	_ = p.Env.FS.Remove(p.pidFile()) // a server that ends in order removes it
	p.watch.with(func() { p.watch.serverSigns = serverSigns{halted: true} })
	if main != 0 {
		p.markStandbyInTime(ctx)
	}
	return gone, nil
}

// shutDown asks a server to end, and waits as long as that makes sense.
func (p instance) shutDown(ctx context.Context, main int, promoted bool) {
	alive, stop := p.whileAlive(ctx, main)
	defer stop()
	limit := shutdownLimit
	p.watch.with(func() {
		if p.watch.failed {
			limit = failedLimit
		}
	})
	if promoted && limit == shutdownLimit {
		p.windDown(alive)
	}
	p.hangUp()
	p.Infof("Stopping the server in %s", p.data)
	gone := func() bool { return !agents.Alive(p.Call, main) }
	_ = p.m.Kill(main, agents.SIGINT) // what counts is whether it ends
	_ = p.m.Kill(main, int(syscall.SIGCONT))
	if p.awaitShutdown(alive, limit, main, gone) || ctx.Err() != nil || p.stalled() != "" {
		return
	}
	p.Warnf("The server in %s has not finished its shutdown; aborting it", p.data)
	_ = p.m.Kill(main, agents.SIGQUIT)
	p.poll(ctx, abortLimit, gone)
}

// awaitShutdown reports whether a fast shutdown ends within the limit. It does not wait long for the archiver.
func (p instance) awaitShutdown(ctx context.Context, limit time.Duration, main int, gone func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for archiver := 0; !p.poll(ctx, archiverWait, gone); archiver = p.lastArchiver(ctx, main) {
		if ctx.Err() != nil {
			return false
		}
		if archiver == 0 {
			continue
		}
		_ = p.m.Kill(archiver, agents.SIGTERM) // it begins no further file, and their .ready files stay
		if !p.poll(ctx, archiverLimit, gone) {
			p.Warnf("The archive_command of the server in %s does not end; its WAL stays in pg_wal", p.data)
			_ = p.m.Kill(-archiver, agents.SIGKILL) // it leads a process group, and the postmaster ends with it
		}
		return p.poll(ctx, abortLimit, gone)
	}
	return true
}

// lastArchiver returns the archiver if a shutdown waits for nothing else, or 0. The senders end when their standbys
// have the last checkpoint. It also wakes the processes that somebody has stopped.
func (p instance) lastArchiver(ctx context.Context, main int) (archiver int) {
	senders := false
	for _, pid := range p.processes().InData() {
		if p.activityOf(pid).stopped() {
			_ = p.m.Kill(pid, int(syscall.SIGCONT))
		}
		words := strings.Fields(strings.ReplaceAll(p.ReadText(agents.ProcFile(pid, "cmdline")), "\x00", " "))
		senders = senders || slices.Contains(words, "walsender")
		if slices.Contains(words, "archiver") && pid != main {
			archiver = pid
		}
	}
	if archiver == 0 || senders {
		return 0
	}
	a := p.watch.control.start(func(state *string) {
		control, _ := p.control(ctx)
		*state = control["Database cluster state"]
	})
	if !a.wait(ctx) || !strings.HasPrefix(a.state, "shut down") {
		return 0
	}
	return archiver
}

// windDown makes the shutdown of a primary short. That writes a checkpoint, and waits for every standby that is
// connected, even if it does not answer.
func (p instance) windDown(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, checkpointLimit)
	defer cancel()
	row, err := p.row(ctx, 1, "CHECKPOINT; SELECT pg_current_wal_flush_lsn()")
	if err != nil {
		return // the shutdown will have to do
	}
	late := " FROM pg_stat_replication WHERE coalesce(flush_lsn, '0/0') < '" + parseLSN(row[0]).String() + "'"
	if ok, _ := p.await(ctx, stallLimit, "count(*) = 0"+late); !ok {
		_, err = p.query(ctx, "SELECT pg_terminate_backend(pid)"+late)
		p.Warn(err)
	}
}

// killAll kills what is left of the resource, and what that starts meanwhile. It reports whether all are gone.
func (p instance) killAll(ctx context.Context) (gone bool, err error) {
	var left []int
	none := func() bool { left = p.processes().Members(); return len(left) == 0 }
	if p.poll(ctx, pollInterval, none) { // the logger ends just after the postmaster
		return true, p.Shortage() // the list may lack a process
	}
	p.Warnf("Killing %d processes of %s", len(left), p.Instance())
	// A killed process starts no other. So a list is complete if all its members were killed before it was made.
	killed := map[int]bool{}
	complete := p.poll(ctx, killLimit, func() bool {
		known := true
		for _, pid := range p.processes().Members() {
			known = known && killed[pid]
			_ = p.m.Kill(pid, agents.SIGKILL)
			killed[pid] = p.dying(pid)
		}
		return known
	})
	if !complete {
		return false, fmt.Errorf("processes of %s cannot be killed; look at those that work in %s",
			p.Instance(), p.data)
	}
	return p.poll(ctx, abortLimit, none), p.Shortage()
}

// dying reports whether a process has SIGKILL pending, or has begun to exit (proc_pid_status(5), and PF_EXITING in the
// flags of proc_pid_stat(5)).
func (p instance) dying(pid int) bool {
	const flags, exiting = 6, 0x4
	if f := platform.StatFields(p.ReadText(agents.ProcFile(pid, "stat"))); len(f) > flags {
		if bits, _ := strconv.ParseUint(f[flags], 10, 64); bits&exiting != 0 {
			return true
		}
	}
	pending, _ := strconv.ParseUint(p.ProcStatus(pid, "ShdPnd"), 16, 64)
	return pending&(1<<(agents.SIGKILL-1)) != 0
}

// markStandbyInTime is markStandby for a disk that may hang. The mark is then made when the disk is back.
func (p instance) markStandbyInTime(ctx context.Context) {
	a := p.watch.mark.start(func(err *error) { *err = p.markStandby() })
	if p.stalled() != "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, abortLimit)
	defer cancel()
	if a.wait(ctx) {
		p.Warn(a.state)
	}
}

// awaitDisk keeps an action that changes the data away from a disk that is known to hang. It could not be broken off
// there. It also lets the mark of an earlier halt be made first.
func (p instance) awaitDisk(ctx context.Context) error {
	needDisk := []string{"start", resource.ActionPromote, resource.ActionFollow, resource.ActionReach}
	if !slices.Contains(needDisk, p.Action) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, syncLimit)
	defer cancel()
	why := p.stalled()
	if mark := p.watch.mark.running(); why == "" && mark != nil && !mark.wait(ctx) {
		why = "the disk of " + p.data + " has not completed a write yet"
	}
	if why == "" {
		return nil
	}
	return platform.NoAnswer(fmt.Errorf("%s of %s must wait: %s", p.Action, p.Instance(), why))
}
