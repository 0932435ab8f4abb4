// This file has the status check. It finds out what a client of the server would meet, and has two kinds of result.
//
// The exit status says whether the server is stopped, a standby, a primary, or has failed. Report.Health has what does
// not fail the check: the problems that the inspections find, why a standby is unfit for a promotion, and a stall,
// which means that the disk or the WAL takes no writes. rgmanager decides whether a failover would cure a stall.
//
// The check has two stages. First, monitor probes the disk and tries a login. Its result v says why commits cannot end
// (stalled), why no client can connect (hung), or why the disk refuses writes (broken). v.err and the server's role
// are from the last login that has ended, and v.answered says that it ended during this check. Then, if the server
// responds, the "inspections" look for lesser problems. ck.watch keeps results from one check to the next.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
)

// These limits are our choice.
const (
	// slowLimit is how long a check waits for a server or a disk that makes progress. No other action runs meanwhile.
	slowLimit = 2 * time.Second
	// stuckLimit is how long WAL may wait at one position, for its flush or for its replay.
	stuckLimit = 10 * time.Second
	// inspectLimit is the time limit for all inspections together.
	inspectLimit = 2 * time.Second
)

// These are kinds of resource.Problem.
const (
	problemLogin     = "agent-cannot-log-in"
	problemSlowLogin = "logins-wait"
)

// checker runs the status check. It turns what monitor has observed into an exit status, and collects the results of
// the inspections in Report.Health. It never starts, stops or promotes the server.
type checker struct {
	*action
	watch   *livenessState
	wal     walDir
	procs   processes
	sql     session
	monitor monitor
	access  nodeAccess
	conf    settings
	archive archive
	login   passwordKeeper

	replication replication
}

func newChecker(sql session) checker {
	a := sql.action
	return checker{
		action: a, watch: sql.watch, wal: newWALDir(a), procs: processes{a},
		sql: sql, monitor: newMonitor(sql), access: newNodeAccess(sql),
		conf: newSettings(sql), archive: newArchive(sql), login: newPasswordKeeper(sql),
		replication: newReplication(sql),
	}
}

func (ck checker) status(ctx context.Context) error {
	if ck.user.err != nil && len(ck.procs.list().All()) > 0 { // Without its user, nothing can be said about a server.
		return platform.NoAnswer(ck.user.err)
	}
	state, postmaster := ck.state(), ck.procs.postmaster()
	if postmaster == 0 {
		return ck.statusWithoutServer(ctx, state)
	}
	ck.conf.includeTLS()
	v := ck.monitor.examine(ctx, postmaster)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case ck.procs.postmaster() == 0: // The server has ended during the probes.
		return ck.statusWithoutServer(ctx, state)
	}
	if v.answered && v.stopping {
		ck.sql.close() // A smart shutdown would wait for the agent's session.
	}
	if v.locked { // A lock on a system catalog keeps logins waiting.
		ck.monitor.endAbandonedLogins()
	}
	v.stalled = cmp.Or(v.stalled, v.broken, ck.monitor.trackFlush(v))
	failure := ck.failure(v, state)
	knownToFail := failure != nil && !platform.Unknown(failure)
	ck.watch.with(func() { ck.watch.failed = v.stalled != "" || knownToFail })
	if failure != nil && v.stalled == "" { // A stall may have caused the failure, and rgmanager judges stalls.
		return failure
	}
	// Without a new answer, the server is promoted if we or the last answer say so.
	primary := v.saysPrimary() || state == statePromoted
	ck.reportHealth(ctx, v, !primary)
	if primary {
		return agents.Quiet(resource.ExitPromoted)
	}
	replayPaused := v.answered && v.paused
	if replayPaused && v.stalled == "" {
		// A standby pauses its replay if one of its limits is below the primary's. Then it fails, to get a restart.
		return ck.conf.checkLimits(ctx)
	}
	return nil
}

// failure returns why the check of a server fails, or nil. state is what the agent has last made of the server, and
// v.known says that the probe has found out whether it really is a standby.
func (ck checker) failure(v liveness, state string) error {
	code := agents.Generic
	if state == statePromoted || v.saysPrimary() {
		code = resource.ExitFailedPromoted
	}
	var refusal *pgsql.Error
	refused := errors.As(v.err, &refusal)
	refusedOnFullDisk := refused && slices.ContainsFunc(v.disks, freeSpace.stopsTables)
	noAnswer := !refused && platform.Unknown(v.err) && !errors.Is(v.err, pgsql.ErrPassword)
	why := ""
	switch {
	case v.hung != "":
		why = v.hung
	case !v.answered, errors.Is(v.err, errBlocked):
		return nil // The server is only slow, or a lock holds the login up.
	case v.stopping:
		why = "it is being shut down outside the cluster"
	case errors.Is(v.err, errNotReady) && state != statePromoted:
		return nil // a standby in its recovery
	case errors.Is(v.err, errNotReady), errors.Is(v.err, syscall.ECONNREFUSED):
		why = v.err.Error()
	case refusedOnFullDisk && v.known:
		return nil // A login may have to write a file. That is a stall, because the standby's disk may be full too.
	case refused && meetsEveryClient(refusal):
		why = refusal.Message
	case noAnswer: // The probe has found nothing out, for example for lack of memory.
		return v.err
	case !v.known: // The login has failed, and the files do not tell the role of the server.
		return platform.NoAnswer(v.err)
	case v.standby && state == statePromoted:
		why = "it has not finished its promotion"
	default:
		return nil // The server works, or refuses only the agent, which reportHealth reports.
	}
	return agents.Fail(code, "the server in %s serves no clients: %s", ck.data, why)
}

// meetsEveryClient reports whether a refusal is of the class "system error" or "internal error".
func meetsEveryClient(refusal *pgsql.Error) bool {
	return strings.HasPrefix(refusal.Code, "58") || strings.HasPrefix(refusal.Code, "XX")
}

// reportHealth sets Report.Health. If the server is too slow to be inspected, it reports the results of the last
// inspection.
func (ck checker) reportHealth(ctx context.Context, v liveness, standby bool) {
	const noPosition = 0 // A wait for a lock has no position in the WAL.
	lockedForLong := ck.monitor.trackWaiting(&ck.watch.locked, noPosition, v.locked)
	lockedOut := ck.isLockedOut(v) // The inspections may open or close the session, so this comes first.
	responsive := v.answered && v.stalled == ""
	canQuery := v.err == nil || ck.sql.isOpen()
	if responsive && canQuery {
		ck.inspectInTime(ctx, standby)
	}
	var found resource.Health
	var loginWait time.Duration
	ck.watch.with(func() { found, loginWait = ck.watch.health, ck.watch.waited })
	found.Stalled, found.Problems = v.stalled, slices.Clone(found.Problems)
	if !standby {
		found.Unfit, found.NotReplaying = "", false
	}
	switch {
	case standby && v.stalled != "":
		found.Unfit = v.stalled
	case standby && lockedOut:
		found.Unfit = "the agent cannot log in: " + v.err.Error()
	case lockedOut:
		found.Problems = append(found.Problems, resource.Problem{Kind: problemLogin,
			Text:   "refuses the agent's login: " + v.err.Error(),
			Remedy: "correct that; until then it cannot change its synchronous standby"})
	case loginWait >= stuckLimit && v.stalled == "":
		found.Problems = append(found.Problems, resource.Problem{Kind: problemSlowLogin,
			Text: "keeps new connections waiting", Remedy: "check the node's load and pg_locks"})
	case lockedForLong:
		found.Problems = append(found.Problems, resource.Problem{Kind: problemSlowLogin,
			Text:   "a locked system catalog keeps new connections to the database postgres waiting",
			Remedy: "connect to another database of the primary, and look at pg_locks"})
	}
	ck.reportClientView(v, standby, &found)
	ck.replication.reportPromise(standby, &found)
	ck.call.Report.Health = &found
}

// isLockedOut reports whether the agent has no way into a server that has finished its start.
func (ck checker) isLockedOut(v liveness) bool {
	loginFailed := v.answered && v.err != nil && !errors.Is(v.err, errNotReady)
	// While clients use all connections, the agent goes on with the session that it has.
	keepsItsSession := isFull(v.err) && ck.sql.isOpen()
	return loginFailed && !keepsItsSession
}

// isFull reports whether the server has refused a login because all of its connections are in use.
func isFull(err error) bool {
	refusal, refused := errors.AsType[*pgsql.Error](err)
	return refused && refusal.Code == "53300" // too_many_connections
}

// inspected is the result of the inspections.
type inspected struct {
	// health is nil if they did not end in time.
	health *resource.Health
}

// inspectInTime runs the inspections, but does not wait for one that hangs on the disk. It hands the session to their
// goroutine, and takes it back only if they end in time.
func (ck checker) inspectInTime(ctx context.Context, standby bool) {
	if ck.watch.inspection.running() != nil {
		return
	}
	lent := ck.sql.fork(ck.detached())
	*lent.cache, *ck.sql.cache = *ck.sql.cache, sessionState{}
	inspector := newChecker(lent)
	inspection := ck.watch.inspection.start(func(result *inspected) {
		ctx, cancel := platform.WithLimit(ctx, inspectLimit)
		defer cancel()
		inspector.inspect(ctx, standby)
		if ctx.Err() == nil {
			result.health = inspector.call.Report.Health
		}
	})
	// The extra round, half a second, lets inspections that obey their limit end and give the session back.
	limited, cancel := platform.WithLimit(ctx, inspectLimit+round)
	defer cancel()
	if !inspection.wait(limited) {
		go func() { <-inspection.done; inspector.sql.close() }()
		return
	}
	*ck.sql.cache = *lent.cache
	if inspection.state.health != nil {
		ck.watch.with(func() { ck.watch.health = *inspection.state.health })
	}
}

// statusWithoutServer is the check of an instance that has no postmaster. Any process that is left fails it.
func (ck checker) statusWithoutServer(ctx context.Context, state string) error {
	ck.procs.awaitCollector()
	left := slices.DeleteFunc(ck.procs.list().All(), ck.procs.isDying)
	if len(left) > 0 {
		stray := fmt.Sprintf("process %d works in %s, but is not part of a server that the cluster manages",
			left[0], ck.data)
		// On a busy machine, the children of a killed server outlive it for a moment.
		if state != stateTemporarilyStopped && ck.call.Exists(ck.run+"/state") {
			stray += "; that server has ended: " + ck.procs.exitReason()
		}
		mayBePrimary := state == statePromoted || !ck.call.Exists(ck.data+"/standby.signal")
		if mayBePrimary {
			return agents.Fail(resource.ExitFailedPromoted, "%s", stray)
		}
		return agents.Fail(agents.Generic, "%s", stray)
	}
	switch {
	case state == stateTemporarilyStopped:
		ck.reportStoppedHealth(ctx)
		return nil
	case ck.call.Exists(ck.run + "/state"):
		return agents.Fail(agents.NotRunning, "the server in %s has ended: %s", ck.data, ck.procs.exitReason())
	}
	return agents.Quiet(agents.NotRunning)
}

// reportStoppedHealth sets Report.Health of an instance whose server is stopped on purpose. Clients wait for the first
// check after a demotion, so that one does not write to the disk.
func (ck checker) reportStoppedHealth(ctx context.Context) {
	why, firstSinceStop := ck.monitor.diskStall(), false
	ck.watch.with(func() { firstSinceStop, ck.watch.halted = ck.watch.halted, false })
	if why == "" && !firstSinceStop {
		const noPostmaster = 0 // Only the disk is probed.
		v := ck.monitor.examine(ctx, noPostmaster)
		why = cmp.Or(v.stalled, v.broken)
	}
	ck.call.Report.Health = &resource.Health{Stalled: why, Unfit: why}
}
