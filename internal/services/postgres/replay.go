// This file makes a standby replay all of its WAL, and proves that a promotion has left nothing out.

package postgres

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/services/agents"
)

// These limits are our choice.
const (
	// queryGrace is how long queries may hold up a replay that somebody waits for.
	queryGrace = 50 * time.Millisecond
	// wakeWait is for the replay to notice that a session has ended.
	wakeWait = 30 * time.Millisecond
	// idleLimit is how long a standby may find no more WAL although its files go on.
	idleLimit = 2 * time.Second
)

// startupSQL selects the process that replays.
const startupSQL = " FROM pg_stat_activity WHERE backend_type = 'startup'"

// blockersSQL selects the sessions that the replay may be waiting for, the likeliest first. PostgreSQL names them only
// for a lock. A session outside a transaction has no snapshot and no pinned buffer, so it is never among them.
const blockersSQL = `SELECT a.pid FROM pg_stat_activity a, (SELECT *` + startupSQL + `) s
	WHERE a.backend_type = 'client backend' AND a.pid <> pg_backend_pid() AND CASE
		WHEN s.wait_event_type = 'Lock' THEN a.pid IN (SELECT held.pid FROM pg_locks held JOIN pg_locks wanted
			USING (database, relation) WHERE held.granted AND NOT wanted.granted AND wanted.pid = s.pid)
		WHEN s.wait_event = 'RecoveryConflictSnapshot' THEN a.backend_xmin IS NOT NULL
		WHEN s.wait_event IN ('BufferPin', 'BufferCleanup', 'RecoveryConflictTablespace')
			THEN a.backend_xmin IS NOT NULL OR a.xact_start IS NOT NULL END
	ORDER BY age(a.backend_xmin) DESC NULLS LAST, a.xact_start`

// endBlockers ends sessions until the replay no longer waits for one at its present record. Lowering
// max_standby_streaming_delay would not do: a replay that waits reads no settings.
func (p instance) endBlockers(ctx context.Context) {
	at, err := p.row(ctx, 1, "SELECT pg_last_wal_replay_lsn()")
	stuck := "pg_last_wal_replay_lsn() = '" + parseLSN(at[0]).String() + "'"
	const most = 1 << 18 // MAX_BACKENDS
	for batch := 1; err == nil && batch <= most; batch *= 2 {
		var rows [][]string
		rows, err = p.query(ctx, fmt.Sprintf("SELECT pid, pg_terminate_backend(pid) FROM (%s LIMIT %d) b WHERE %s",
			blockersSQL, batch, stuck))
		if len(rows) == 0 {
			return
		}
		p.Noticef("Ended %d of the sessions in %s, because they held up the replay", len(rows), p.data)
		var pids []string
		for _, row := range rows {
			pids = append(pids, row[0])
		}
		_, _ = p.await(ctx, restWait,
			"NOT EXISTS (SELECT FROM pg_stat_activity WHERE pid IN ("+strings.Join(pids, ",")+"))")
		_ = p.m.Kill(p.postmaster(), agents.SIGHUP) // it sleeps for up to a second between two looks
		if moved, _ := p.await(ctx, wakeWait, "NOT "+stuck); moved {
			return
		}
	}
}

var (
	// errTarget is the state of a server that was started with a recovery target. Only a restart clears that.
	errTarget = errors.New("it has stopped at a recovery target")
	// errDelay is the result of an ALTER SYSTEM. A promotion ends that wait.
	errDelay = errors.New("it waits for recovery_min_apply_delay")
)

// targetsOff empties all recovery targets. The server refuses to empty one while another one is set, but of several
// lines for one setting it applies only the last.
const targetsOff = `recovery_target = ''
recovery_target_lsn = ''
recovery_target_name = ''
recovery_target_time = ''
recovery_target_xid = ''
`

// urge removes what holds up the replay. It reports whether the standby finds no more WAL.
func (p instance) urge(ctx context.Context) (idle bool, err error) {
	row, _ := p.row(ctx, 2, "SELECT pg_is_wal_replay_paused(), (SELECT wait_event"+startupSQL+")")
	if row[1] == "RecoveryApplyDelay" {
		return false, errDelay
	}
	if row[0] != "t" {
		p.endBlockers(ctx)
		return row[1] == "RecoveryRetrieveRetryInterval", nil
	}
	// At a target, pg_wal_replay_resume would promote the server.
	free, err := p.is(ctx, "concat(current_setting('recovery_target'), current_setting('recovery_target_lsn'), "+
		"current_setting('recovery_target_name'), current_setting('recovery_target_time'), "+
		"current_setting('recovery_target_xid')) = ''")
	if err == nil && !free {
		return false, errTarget
	}
	if free {
		p.Noticef("Resuming the replay in %s, which was paused", p.data)
		_, _ = p.query(ctx, "SELECT pg_wal_replay_resume()") // the next look shows the result
	}
	return false, nil
}

// replayWatch follows a replay that somebody waits for.
type replayWatch struct {
	main int
	// end is where the WAL ends. promoting says that the server was told to promote, so that is what counts.
	end       lsn
	promoting bool
	// progress changes when the replay advances.
	progress                                string
	began, advanced, busy, reported, nudged time.Time
}

// awaitReplay waits until the standby has replayed up to end, or has ended its promotion, as long as it advances.
func (p instance) awaitReplay(ctx context.Context, end lsn, promoting bool) (err error) {
	now := p.Env.Clock.Now()
	w := replayWatch{p.postmaster(), end, promoting, "", now, now, now, now, now}
	for done := false; !done; {
		if ctx.Err() != nil || p.Env.Clock.Now().Sub(w.began) > agents.LongLimit {
			return fmt.Errorf("the server in %s has not ended its recovery in time", p.data)
		}
		// A short poll stays quick, for a replay that meets one query after another.
		done = p.poll(ctx, 2*nudgeInterval, func() (over bool) {
			over, err = p.watchReplay(ctx, &w)
			return over || err != nil
		})
	}
	return err
}

// watchReplay takes one look for awaitReplay.
func (p instance) watchReplay(ctx context.Context, w *replayWatch) (done bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	row, _ := p.row(ctx, 3, "SELECT pg_is_in_recovery(), pg_last_wal_replay_lsn(), pg_last_wal_receive_lsn()")
	replayed, now := parseLSN(row[1]), p.Env.Clock.Now()
	if row[0] == "" && agents.Alive(p.Call, w.main) {
		row[1] = p.startupTitle()
	}
	switch {
	case row[0] == "f" || !w.promoting && replayed >= w.end:
		return true, nil
	case !agents.Alive(p.Call, w.main):
		return false, fmt.Errorf("the server in %s has ended in its promotion: %s", p.data, p.lastWords("FATAL:"))
	case row[1] != w.progress:
		w.progress, w.advanced, w.busy = row[1], now, now
	case now.Sub(w.advanced) > promoteStall:
		return false, fmt.Errorf("the promotion of the server in %s hangs: it has replayed nothing for %v; "+
			"look at its disk and at %s", p.data, promoteStall, agents.OutputFile(p.Type, p.Name))
	case now.Sub(w.advanced) < time.Second && now.Sub(w.nudged) > nudgeInterval:
		// It may have gone to sleep for wal_retrieve_retry_interval.
		w.nudged = now
		_ = p.m.Kill(w.main, agents.SIGHUP)
	}
	left := max(w.end, parseLSN(row[2])).since(replayed)
	if now.Sub(w.reported) > reportInterval {
		w.reported = now
		p.Warnf("The promotion of the server in %s goes on; it must still replay %d bytes", p.data, left)
	}
	if row[0] == "" || left == 0 || now.Sub(w.began) < queryGrace {
		return false, nil
	}
	idle, err := p.urge(ctx)
	if w.promoting {
		return false, nil
	}
	if !idle {
		w.busy = now
	}
	if now.Sub(w.busy) > idleLimit {
		return false, fmt.Errorf("the server in %s has WAL up to %v, but cannot replay it beyond %v; promote "+
			"another copy, and see %s", p.data, w.end, replayed, agents.OutputFile(p.Type, p.Name))
	}
	return false, err
}

// readyForPromotion returns what a standby holds, once its promotion cannot acknowledge a commit without all of that.
// Usually it has replayed everything by then. If it cannot show that, its WAL is read instead, and held says that
// commits will wait until the caller applies set.
func (p instance) readyForPromotion(ctx context.Context, set runSettings) (own holding, held bool, err error) {
	why := p.awaitStandby(ctx)
	own, err = p.holds(ctx)
	if err == nil {
		err = p.intact(own)
	}
	if err != nil {
		return own, false, err
	}
	if why == nil {
		why = p.awaitReplay(ctx, own.end, false)
		if !errors.Is(why, errTarget) && !errors.Is(why, errDelay) {
			if why == nil {
				why = p.prepareForPromotion(ctx, set)
			}
			return own, false, why
		}
	}
	if err := p.readAll(ctx, own); err != nil {
		return own, false, err
	}
	return own, true, p.holdCommits(ctx, set, why)
}

// holdCommits makes the first commits after a promotion wait. why says why the replay is not known to be complete.
func (p instance) holdCommits(ctx context.Context, set runSettings, why error) error {
	hold := runSettings{standbys: `"` + noStandby + `"`}
	switch {
	case errors.Is(why, errDelay):
		return p.prepareForPromotion(ctx, hold)
	case errors.Is(why, errNotReady) && set.standbys == p.waitingFor(""):
		// No reload can be proven without a session. That is too little only if commits must go on waiting.
		if err := p.reconfigure(ctx, hold); !errors.Is(err, errNotReady) {
			return err
		}
		return nil
	}
	p.Noticef("Starting the server in %s again for its promotion: %v", p.data, why)
	if err := p.rest(ctx); err != nil {
		return err
	}
	if err := p.launch(ctx, hold); err != nil {
		return err
	}
	_ = p.awaitStandby(ctx) // the promotion shows whether it is ready
	return nil
}

// awaitStandby returns nil if the server answers. It waits for a recovery from a crash as long as that advances,
// because pg_ctl refuses to promote before that has read all of pg_wal.
func (p instance) awaitStandby(ctx context.Context) (err error) {
	title, advanced := "", p.Env.Clock.Now()
	p.Poll(ctx, pollInterval, agents.LongLimit, func() bool {
		_, err = p.is(ctx, "true")
		if !errors.Is(err, errNotReady) || p.postmaster() == 0 {
			return true
		}
		if now := p.startupTitle(); now != title {
			title, advanced = now, p.Env.Clock.Now()
		}
		control, _ := p.control(ctx)
		return control["Database cluster state"] == "in archive recovery" ||
			p.Env.Clock.Now().Sub(advanced) > promoteStall
	})
	return err
}

// readAll returns an error unless all records from the last checkpoint to the end of own are whole.
func (p instance) readAll(ctx context.Context, own holding) error {
	end, err := inData(ctx, p, agents.LongLimit, func(data fs.FS) (lsn, error) {
		c, err := readCheckpoint(data)
		r := walReader{walFormat: own.walFormat, history: own.history, data: data, err: err}
		defer r.close()
		last, _ := r.scan(c.at, noLimit, anyLink)
		return max(last.end, c.at), r.err
	})
	if err != nil {
		return fmt.Errorf("read the WAL in %s: %w", p.data, err)
	}
	own.received, own.end, own.damaged = own.end, end, end < own.end
	return p.intact(own)
}

// checkPromotion stops a new primary unless its history contains what it held before.
func (p instance) checkPromotion(ctx context.Context, before holding) error {
	after, err := p.readHolding(ctx, 0, noLimit) // a promotion flushes its first record
	if err == nil && !after.position().Contains(before.position()) {
		err = fmt.Errorf("the recovery of the server in %s has ended at %v, but it had WAL up to %v; "+
			"promote another copy, and see %s", p.data, after.history[len(after.history)-1].begin, before.position(),
			agents.OutputFile(p.Type, p.Name))
	}
	if main := p.postmaster(); err != nil && main != 0 {
		_ = p.m.Kill(main, agents.SIGQUIT) // the demote that follows proves the end
	}
	return err
}
