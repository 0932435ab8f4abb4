// This file distinguishes a server or disk that hangs from one that is only slow. A hang leads to a failover, so only
// time without any sign of progress counts against a limit.
//
// A check runs two probes in the background: a write to each disk, and a login to the server. It waits for them in
// rounds of half a second. After a round without an answer, it compares the counters in /proc with those from before
// the round. The postmaster (PostgreSQL's main process) is silent if it did not wake up for a new connection. The
// server is idle if none of its processes was running or waiting for a disk. A stall is a disk or a WAL flush that
// does not advance.
//
// Throughout this file, main is the process ID of the postmaster, or 0 if none is running. A task runs an access in
// the background, one attempt at a time. If an attempt hangs, later rounds and checks wait for that same attempt.

package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
	"github.com/haobox/haobox/platform/volume"
)

// These limits are our choice. They are counted in whole rounds and not by the clock, so a pause of our own process
// cannot make a healthy server look hung.
const (
	// round is the time between two checks for progress.
	round = 500 * time.Millisecond
	// hangLimit is how long the postmaster may ignore connections, and how long a disk may complete no write.
	hangLimit = resource.StallLimit
	// writeLimit is how long our write may wait while the disk completes others. One disk of an array may be dead.
	writeLimit = 2 * time.Minute
	// loginLimit is how long a login may wait while no process of the server works. It may be waiting for a lock.
	loginLimit = 20 * time.Second
	// tick is the unit of times in /proc/PID/stat (proc_pid_stat(5), USER_HZ).
	tick = 10 * time.Millisecond
)

// loginInterval is how long checks go without a login while nothing is unusual. Our choice.
const loginInterval = 15 * time.Second

// livenessState is what this process knows about the liveness of a resource. Unlike sessionState, it survives the end
// of a session. Its tasks are the accesses that can hang on a frozen disk: lock reads postmaster.pid, mark writes
// standby.signal, control runs pg_controldata, and controlFile reads pg_control directly.
type livenessState struct {
	probe       task[diskProbe]
	login       task[loginResult]
	lock        task[lockFile]
	mark        task[error]
	control     task[string]
	inspection  task[inspected]
	logins      [databases]task[pendingLogin]
	controlFile task[uint32]
	// socket is where the server has last listened, or nil.
	socket atomic.Pointer[string]
	// admitted has the addresses of the nodes as they were last looked up, or is nil.
	admitted atomic.Pointer[[]source]

	// mu guards the rest, and the counters of a probe.
	mu sync.Mutex
	// shutdownTimer belongs to watchShutdown, and is nil if that is not watching.
	shutdownTimer *time.Timer
	observations
}

// observations is the part of livenessState that is reset when the server is stopped.
type observations struct {
	// silent is how long the postmaster has ignored connections, and idle how long a login has waited in a server
	// that did nothing. waited is how long it has waited in all.
	silent, idle, waited time.Duration
	// loginDue is when the next check must log in. It is zero unless the last login has found no fault.
	loginDue time.Time
	// seen is the result of the last probe of the server, and health that of the last inspections.
	seen    loginResult
	health  resource.Health
	promise promiseState
	// flush and replay say since when the WAL has been waiting at a position.
	flush, replay standstill
	// commit says since when the oldest commit has been waiting for a standby, slots since when no connection has been
	// free, and locked since when a lock has kept logins out of mainDatabase.
	commit, slots, locked standstill
	// idleAt is the end of the WAL at the time when idle began to count.
	idleAt lsn
	// silentAt is the end of the WAL at the time when excuseSilence last found new WAL.
	silentAt lsn
	// blockedSenders has the logins of standbys that wait for a lock, by process ID.
	blockedSenders map[int]standstill
	// served has the addresses of the service, once the server has been seen to listen on all of them.
	served []string
	// failed says that the last check found the server hung, stalled or shutting down.
	failed bool
	// halted is true from a stop of the server until the first check after it.
	halted bool
}

// with calls f while it holds w.mu.
func (w *livenessState) with(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// diskProbe is a write to each file system of the server. It uses no transaction and writes no WAL, so it never waits
// for a standby, and an idle database stays idle.
type diskProbe struct {
	// at is where it writes now.
	at atomic.Pointer[probeTarget]
	// broken is why a file system refuses all writes, or nil.
	broken error
	disks  []freeSpace
	// quiet is how long it has waited since the last sign of progress, and waited how long in all.
	quiet, waited time.Duration
}

// probeTarget is a folder and its device.
type probeTarget struct{ dir, device string }

// monitor decides whether the server or its disk hangs. It probes both in rounds, and counts in watch how long they
// have made no progress. The probes run in the background, so a frozen disk never blocks the caller.
type monitor struct {
	*action
	watch *livenessState
	procs processes
	sql   session
}

func newMonitor(sql session) monitor {
	a := sql.action
	return monitor{action: a, watch: sql.watch, procs: processes{a}, sql: sql}
}

// startDiskProbe writes to the file systems of the data, the tablespaces and the WAL in the background.
func (mo monitor) startDiskProbe() *attempt[diskProbe] {
	return mo.watch.probe.start(func(x *diskProbe) {
		// This fails only if the probe cannot act as the server's user, which says nothing about the disk.
		_ = mo.asOwner(func() error {
			mo.probeDisks(x)
			return nil
		})
	})
}

// probeDisks is the work of a disk probe. It writes once to each device, and puts the results into x.
func (mo monitor) probeDisks(x *diskProbe) {
	done := map[string]bool{}
	touch := func(dir string) {
		x.at.Store(&probeTarget{dir: dir}) // Finding the device may hang already.
		device := volume.Device(mo.call.Env.FS.Path(dir))
		x.at.Store(&probeTarget{dir, device})
		if done[device] {
			return
		}
		if room, err := volume.Room(mo.call.Env.FS.Path(dir)); err == nil {
			x.disks = append(x.disks, freeSpace{dir, room, dir == mo.data+"/pg_wal"})
		}
		err := volume.Touch(mo.call.Env.FS.Path(dir))
		done[device] = err == nil
		if volume.Broken(err) && x.broken == nil { // any other error is an answer of the disk
			x.broken = fmt.Errorf("%s cannot be written: %w", dir, errors.Unwrap(err))
		}
	}
	touch(mo.data)
	tablespaces, _ := mo.call.Env.FS.ReadDir(mo.data + "/pg_tblspc") // The rest is probed anyway.
	for _, e := range tablespaces {
		touch(mo.data + "/pg_tblspc/" + e.Name())
	}
	touch(mo.data + "/pg_wal")
}

// targetOf returns where a probe is writing. Before its first write, that is the data directory.
func (mo monitor) targetOf(x *diskProbe) probeTarget {
	if at := x.at.Load(); at != nil {
		return *at
	}
	return probeTarget{dir: mo.data}
}

// diskStall returns why a probe that is under way counts as hanging, or "".
func (mo monitor) diskStall() (why string) {
	if a := mo.watch.probe.running(); a != nil {
		mo.watch.with(func() {
			if a.state.quiet >= hangLimit || a.state.waited >= writeLimit {
				why = "the disk of " + mo.targetOf(&a.state).dir + " is not completing writes"
			}
		})
	}
	return why
}

// sample holds the counters at the beginning of a round. Any change by its end is a sign of progress.
type sample struct {
	postmaster activity
	// connected is true if we have opened a connection, which the postmaster must wake up to accept.
	connected bool
	diskstats string
	flushed   lsn
}

// beginRound takes a sample. It also connects to the postmaster, because an idle one would show no progress either.
func (mo monitor) beginRound(ctx context.Context, main int) sample {
	s := sample{postmaster: mo.procs.activityOf(main), diskstats: mo.call.ReadText("/proc/diskstats")}
	mo.watch.with(func() { s.flushed = mo.watch.seen.flushed })
	if socket := mo.watch.socket.Load(); socket != nil && main != 0 {
		err := mo.asOwner(func() error {
			conn, err := (&net.Dialer{}).DialContext(ctx, "unix", *socket)
			if err != nil {
				return err
			}
			return conn.Close() // the server does not log a connection that says nothing
		})
		s.connected = err == nil || queueIsFull(err)
	}
	return s
}

// queueIsFull reports whether a connection has failed because too many others wait for the postmaster (connect(2)).
func queueIsFull(err error) bool { return errors.Is(err, syscall.EAGAIN) && !platform.Unknown(err) }

// evaluateDisk ends a round for a probe of the disk. It adds the round to the times that diskStall judges, and reports
// whether the disk has made progress.
func (mo monitor) evaluateDisk(a *attempt[diskProbe], before sample) (advances bool) {
	if a.ended() {
		return true
	}
	x := &a.state
	device := mo.targetOf(x).device
	was, is := volume.Writes(before.diskstats, device), volume.Writes(mo.call.ReadText("/proc/diskstats"), device)
	mo.watch.with(func() {
		// Some file systems have no counters in /proc/diskstats. There, only the WAL shows progress.
		walAdvances := is == "" && mo.watch.seen.flushed > before.flushed
		advances = was != is || walAdvances
		x.quiet, x.waited = x.quiet+round, x.waited+round
		if advances {
			x.quiet = 0
		}
	})
	return advances
}

// evaluatePostmaster ends a round in which the postmaster has not answered. silent is true if neither a slow disk nor
// a lack of processor time explains that, and hung is true if this has lasted for hangLimit.
func (mo monitor) evaluatePostmaster(main int, before sample, diskAnswers bool) (silent, hung bool) {
	now, lost := mo.procs.activityOf(main), time.Duration(0)
	switch {
	case now.stopped():
		lost = round
	case now.state == "", !before.connected: // Nothing is known, or it had no reason to wake up.
		return false, false
	case !diskAnswers, now.steps != before.postmaster.steps: // It may be waiting for the disk, or it works.
		return false, false
	case now.state == "R": // only the time counts in which it had a processor
		lost = min(round, now.used-before.postmaster.used)
	default:
		lost = round
	}
	mo.watch.with(func() {
		mo.watch.silent += lost
		hung = mo.watch.silent >= hangLimit
	})
	return lost > round/2, hung
}

// whileAlive returns a context that ends when the disk or the postmaster hangs.
func (mo monitor) whileAlive(ctx context.Context, main int) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer cancel()
		if mo.call.Sleep(ctx, round) != nil {
			return
		}
		for {
			before, probe := mo.beginRound(ctx, main), mo.startDiskProbe()
			if mo.call.Sleep(ctx, round) != nil {
				return
			}
			mo.evaluateDisk(probe, before)
			_, hung := mo.evaluatePostmaster(main, before, probe.ended())
			if hung || mo.diskStall() != "" {
				return
			}
		}
	}()
	return ctx, func() { cancel(); <-ended }
}

// loginResult is the result of a login probe, which opens a new connection as a client would, or of probeWithoutLogin.
type loginResult struct {
	err error
	// known says that standby is set, although there may be an error.
	known, standby, paused bool
	// stopping says that the server is shutting down.
	stopping bool
	// flushed is the end of the WAL on its disk, and flushAwaited says that a process waits for a write of WAL.
	flushed      lsn
	flushAwaited bool
	// waitingCommit is the oldest transaction that waits for standbys, which is synchronous_standby_names. It is "0"
	// if the next one would wait, and otherwise "".
	waitingCommit, standbys string
	// usedUp says that no connection is free for a client. locked says that a lock keeps them out of mainDatabase.
	usedUp, locked bool
}

// saysPrimary reports whether the probe has found the server to be a primary.
func (v loginResult) saysPrimary() bool { return v.known && !v.standby }

// probeColumns is how many columns probeSQL has.
const probeColumns = 8

// probeSQL returns the columns that parseProbe names, and then the time of the last reload of the settings.
const probeSQL = `SELECT r, CASE WHEN r THEN pg_is_wal_replay_paused() END,
	CASE WHEN r THEN pg_last_wal_receive_lsn() ELSE pg_current_wal_flush_lsn() END, flushing,
	CASE WHEN names <> '' AND NOT EXISTS (SELECT FROM pg_stat_get_wal_senders() WHERE sync_priority > 0) THEN 0
		ELSE waiting END, names,
	current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
		- coalesce(current_setting('reserved_connections', true)::int, 0) - clients, pg_conf_load_time()
	FROM pg_is_in_recovery() r, current_setting('synchronous_standby_names') names, (SELECT
		bool_or(wait_event_type IN ('LWLock', 'IO') AND wait_event ~* '^wal(write|sync|insert|buf|init)') AS flushing,
		min(backend_xid::text::int8) FILTER (WHERE wait_event = 'SyncRep') AS waiting,
		count(*) FILTER (WHERE backend_type = 'client backend') AS clients FROM pg_stat_get_activity(NULL)) a`

// These are the numbers of connections that exist only for a probe.
const (
	onNewConnection  = 1
	onOpenConnection = 0
)

// parseProbe reads a row of probeSQL. temporary is how many connections exist only for this query.
func parseProbe(row []string, temporary int) loginResult {
	inRecovery, paused, flushed, flushing := row[0], row[1], row[2], row[3]
	waitingCommit, standbys, freeConnections := row[4], row[5], row[6]
	free, err := strconv.Atoi(freeConnections)
	usedUp := err == nil && free+temporary <= 0
	return loginResult{known: true, standby: inRecovery == "t", paused: paused == "t", flushed: parseLSN(flushed),
		flushAwaited: flushing == "t", waitingCommit: waitingCommit, standbys: standbys, usedUp: usedUp}
}

// liveness is what a check has found out about the liveness of a server.
type liveness struct {
	// loginResult is that of the last login probe that has ended. answered is true if it ended during this check.
	loginResult
	answered bool
	// stalled is why commits cannot end, hung why no client can connect, and broken why the disk refuses writes.
	stalled, hung, broken string
	disks                 []freeSpace
}

// startLogin starts a login probe. It may outlive the check, and does not end while all logins are blocked.
func (mo monitor) startLogin(ctx context.Context, main int) *attempt[loginResult] {
	// The probe needs a session of its own, because it may outlive this action. mo is a copy, so the caller keeps its
	// session.
	mo.sql = mo.sql.fork(mo.detached())
	return mo.watch.login.start(func(v *loginResult) {
		ctx, cancel := platform.WithLimit(context.WithoutCancel(ctx), agents.ActionLimit)
		defer cancel()
		defer mo.sql.close()
		*v = mo.logIn(ctx, main)
	})
}

// logIn is the work of a login probe.
func (mo monitor) logIn(ctx context.Context, main int) loginResult {
	row, err := mo.queryPatiently(ctx, main)
	v := parseProbe(row, onNewConnection) // After an error, row still has all its columns, but they are empty.
	v.err, v.known = err, err == nil
	v.usedUp = v.usedUp || isFull(err)
	// The session connects to a spare database only when a lock keeps it out of mainDatabase.
	v.locked = mo.sql.cache.spare != nil || errors.Is(err, errBlocked)
	switch {
	case errors.Is(err, errBlocked): // A lock keeps the probe out, but the files tell the role of the server.
		p := mo.sql.phase(ctx)
		v.known, v.standby = p.isPrimary() || p.control == inArchiveRecovery, !p.isPrimary()
	case errors.Is(err, errNotReady):
		_, v.stopping, _ = mo.sql.findSocket(ctx) // An error does not say that it is stopping.
	case err != nil: // A promotion removes this file before the first write, so the file tells the role.
		_, statErr := mo.call.Env.FS.Stat(mo.data + "/standby.signal")
		v.known, v.standby = statErr == nil || errors.Is(statErr, syscall.ENOENT), statErr == nil
	}
	return v
}

// queryPatiently runs probeSQL. After a failure it tries once more, because an administrator may have been terminating
// all sessions. It goes on trying while the postmaster's queue is full, or while locks block all logins.
func (mo monitor) queryPatiently(ctx context.Context, main int) ([]string, error) {
	row, err := mo.sql.row(ctx, probeColumns, probeSQL)
	if err == nil {
		return row, nil
	}
	for agents.Alive(mo.call, main) {
		row, err = mo.sql.row(ctx, probeColumns, probeSQL)
		allBlocked := errors.Is(err, errBlocked) && mo.watch.logins[spareDatabase].running() != nil
		mustWait := queueIsFull(err) || allBlocked
		if !mustWait || mo.call.Sleep(ctx, pollInterval) != nil {
			break
		}
	}
	return row, err
}

// examine probes the server and its disk until both have answered, show progress, or count as hung. If main is 0, it
// probes only the disk.
//
// The first round only waits, because a healthy server answers within it. Each later round takes a sample first. If
// an answer is still missing at its end, the round is counted against the disk or the server. Those counts are kept
// in mo.watch, so they add up over several checks.
func (mo monitor) examine(ctx context.Context, main int) (v liveness) {
	defer mo.watch.with(func() { v.loginResult = mo.watch.seen }) // Each return gets the latest result of a login.
	for waited := time.Duration(0); ctx.Err() == nil; waited += round {
		var before sample
		if waited > 0 {
			before = mo.beginRound(ctx, main)
		}
		probe, answered := mo.runRound(ctx, main)
		v.answered = v.answered || answered
		if probe.ended() && probe.state.broken == nil {
			v.disks = probe.state.disks
		}
		if probe.ended() && probe.state.broken != nil {
			v.broken = probe.state.broken.Error()
		}
		bothAnswered := probe.ended() && answered
		if bothAnswered || ctx.Err() != nil {
			return v
		}
		if waited == 0 {
			continue
		}
		progress := mo.evaluateDisk(probe, before)
		if !answered {
			var silent bool
			silent, v.hung = mo.evaluateLogin(ctx, main, before, probe.ended())
			progress = progress && !silent
		}
		v.stalled = mo.diskStall()
		if v.stalled != "" || v.hung != "" {
			return v
		}
		if progress && waited+round >= slowLimit { // It is only slow, and other actions may be waiting.
			return v
		}
	}
	return v
}

// runRound waits for a probe of the disk and one of the server, for one round at most. Both start at the same time, so
// a disk that has only just stalled is not mistaken for a hung server.
func (mo monitor) runRound(ctx context.Context, main int) (probe *attempt[diskProbe], answered bool) {
	limited, cancel := platform.WithLimit(ctx, round)
	defer cancel()
	probe = mo.startDiskProbe()
	defer probe.wait(limited)
	if main == 0 {
		return probe, true
	}
	seen, answered := mo.probeWithoutLogin(ctx, limited)
	if !answered {
		seen, answered = mo.probeWithLogin(limited, main)
	}
	if answered {
		mo.watch.with(func() { mo.watch.seen, mo.watch.silent, mo.watch.idle, mo.watch.waited = seen, 0, 0, 0 })
	}
	return probe, answered
}

// probeWithLogin waits for a login probe. If that finds no fault, the checks of the next loginInterval need no login.
func (mo monitor) probeWithLogin(ctx context.Context, main int) (v loginResult, answered bool) {
	mo.watch.with(func() { mo.watch.loginDue = time.Time{} })
	visit := mo.startLogin(ctx, main)
	if !visit.wait(ctx) {
		return v, false
	}
	v = visit.state
	if v.err == nil && !v.locked {
		mo.watch.with(func() { mo.watch.loginDue = mo.call.Env.Clock.Now().Add(loginInterval) })
	}
	return v, true
}

// loginLocksSQL has to wait if a login would. It takes the weakest lock on the catalogs that a new session reads.
const loginLocksSQL = `LOCK pg_authid, pg_auth_members, pg_database, pg_db_role_setting, pg_namespace, pg_class,
	pg_attribute, pg_index, pg_type, pg_proc IN ACCESS SHARE MODE`

// probeWithoutLogin costs the server a fraction of a login. The postmaster must answer a connection
// before thisRound ends, and the open session says the rest. It never finds a fault: if anything is unusual, ok is
// false, and a login decides.
func (mo monitor) probeWithoutLogin(ctx, thisRound context.Context) (v loginResult, ok bool) {
	var due time.Time
	mo.watch.with(func() { due = mo.watch.loginDue })
	if !mo.sql.isOpen() || !mo.call.Env.Clock.Now().Before(due) {
		return v, false
	}
	socket, stopping, err := mo.sql.findSocket(thisRound)
	if err != nil || stopping {
		return v, false
	}
	if err := mo.asOwner(func() error { return pgsql.Ping(thisRound, socket) }); err != nil {
		return v, false
	}
	// A limit that expires closes the session, so a server that is only slow gets more than a round.
	ctx, cancel := platform.WithLimit(ctx, slowLimit)
	defer cancel()
	rows, err := mo.sql.exchangeOpen(prepared(ctx, loginLocksSQL, probeSQL))
	row, err := mo.sql.onlyRow(probeColumns, rows, err)
	if err != nil {
		return v, false
	}
	// A reload may have changed who can log in.
	before := mo.sql.cache.probedLoad
	mo.sql.cache.probedLoad = row[probeColumns-1]
	return parseProbe(row, onOpenConnection), before == mo.sql.cache.probedLoad
}

// evaluateLogin ends a round in which a login probe has not ended. It reports whether the postmaster was silent, and
// why the server counts as hung.
func (mo monitor) evaluateLogin(ctx context.Context, main int, before sample, diskAnswers bool) (bool, string) {
	silent, tooLong := mo.evaluatePostmaster(main, before, diskAnswers)
	suspect := silent || tooLong // A round that counts only in part can also reach the limit.
	if suspect && mo.excuseSilence(ctx, main) {
		silent, tooLong = false, false
	}
	if tooLong {
		return true, fmt.Sprintf("its main process %d is hung", main)
	}
	mo.watch.with(func() { mo.watch.waited += round })
	// A standby has its locks from the WAL, so it would have them again after a restart.
	replayedLock := mo.state() != statePromoted && mo.procs.loginWaitsForLock(mainDatabase)
	waitExplained := !diskAnswers || replayedLock || mo.procs.isBusy()
	if waitExplained {
		return silent, ""
	}
	// If the server's user comes from a directory service that is down, only our own logins hang, and no client's.
	if mo.countIdleRound(ctx) && !mo.directoryIsDown(ctx) {
		return silent, "logins hang, although it is idle"
	}
	return silent, ""
}

// excuseSilence resets the time of silence if a primary has written WAL since the last look, because its clients
// are then still being served. It reports whether it has done so. A postmaster that a signal has stopped is not
// excused, because it never continues by itself.
func (mo monitor) excuseSilence(ctx context.Context, main int) bool {
	if mo.state() != statePromoted || mo.procs.activityOf(main).stopped() {
		return false
	}
	ctx, cancel := platform.WithLimit(ctx, slowLimit)
	defer cancel()
	var from lsn
	mo.watch.with(func() { from = max(mo.watch.silentAt, mo.watch.seen.flushed) })
	own, err := newWALDir(mo.action).readExtent(ctx, 0, noLimit)
	if err != nil || own.end <= from {
		return false
	}
	mo.watch.with(func() { mo.watch.silent, mo.watch.silentAt = 0, own.end })
	return true
}

// countIdleRound counts a round in which no process has been seen to work. It reports whether that has lasted for
// loginLimit, and no WAL was written meanwhile. The WAL is needed because short transactions are rarely seen at work.
// It is read in the first idle round and at the limit. If it has grown, or cannot be read, the count begins again.
func (mo monitor) countIdleRound(ctx context.Context) (long bool) {
	var idle time.Duration
	mo.watch.with(func() { mo.watch.idle += round; idle = mo.watch.idle })
	if idle > round && idle < loginLimit {
		return false
	}
	own, err := newWALDir(mo.action).readExtent(ctx, 0, noLimit)
	mo.watch.with(func() {
		long = err == nil && idle >= loginLimit && own.end == mo.watch.idleAt
		if !long {
			mo.watch.idle, mo.watch.idleAt = round, own.end
		}
	})
	return long
}

// trackFlush returns why the commits of a primary do not end although its disk answers, or "".
func (mo monitor) trackFlush(v liveness) (why string) {
	commitsWait := v.answered && v.flushAwaited && !v.standby
	awaited := commitsWait && mo.watch.probe.running() == nil
	if mo.trackWaiting(&mo.watch.flush, v.flushed, awaited) {
		return "the server in " + mo.data + " has stopped writing its WAL"
	}
	return ""
}

// trackWaiting records in last whether work is waiting at a position. It reports whether all checks for stuckLimit
// have found work waiting at the same position.
func (mo monitor) trackWaiting(last *standstill, at lsn, waiting bool) bool {
	return mo.trackWaitingFor(stuckLimit, last, at, waiting)
}

// trackWaitingFor is trackWaiting with another limit. It updates last, so each check must call it.
func (mo monitor) trackWaitingFor(limit time.Duration, last *standstill, at lsn, waiting bool) (long bool) {
	mo.watch.with(func() {
		if !waiting {
			*last = standstill{}
			return
		}
		*last = last.waitingAt(at, mo.call.Env.Clock, limit)
		long = last.tooLong()
	})
	return long
}

// standstill measures for how long WAL has been waiting at one position, without the pauses of this process. The zero
// value means that nothing waits.
type standstill struct {
	at      lsn
	expired <-chan time.Time
}

// waitingAt returns s if the position is the same, and otherwise begins to count again.
func (s standstill) waitingAt(at lsn, clock platform.Clock, limit time.Duration) standstill {
	if s.expired != nil && s.at == at {
		return s
	}
	expired, _ := platform.AfterLimit(clock, limit) // It ends by itself.
	return standstill{at, expired}
}

// tooLong reports whether the limit has expired. It leaves the value in the buffered channel, so the result stays
// true.
func (s standstill) tooLong() bool { return len(s.expired) > 0 }
