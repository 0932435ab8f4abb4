// This file has the SQL session with the local server. An action is one call of the resource agent, such as start or
// status. The agent works in mainDatabase (postgres), and turns to spareDatabase (template1) while the catalogs of the
// former are locked.

package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
	"github.com/haobox/haobox/platform/sizelimit"
)

// sessionState is what this process remembers of a resource from one action to the next. All of it is forgotten when
// the session is closed, because the next session may reach a server that has been restarted. Forgetting is always
// safe, and only costs time.
type sessionState struct {
	// conn is the open connection, or nil.
	conn *pgsql.Conn
	// spare is a connection to spareDatabase that stands in for conn until the end of the action, or nil.
	spare *pgsql.Conn
	// probedLoad is the pg_conf_load_time of conn at the last probe.
	probedLoad string
	// Each of these belongs to one part: replication, nodeAccess, passwordKeeper and settings.
	replicationState replicationState
	accessState      accessState
	passwordState    passwordState
	driftState       driftState
}

// session is the connection to the local server. It is opened by the first query, and kept between actions. Only one
// goroutine may use a session; work in the background takes its own with fork.
type session struct {
	*action
	cache *sessionState
	// watch is the state that outlasts a session: where the server listens, the timer of watchShutdown, and the read
	// of postmaster.pid that may be under way.
	watch *livenessState
	// avoidsLocks lets the session turn to spareDatabase. It is set for the actions of rgmanager, whose statements
	// must therefore work in any database.
	avoidsLocks bool
}

// newSession returns a session that shares no state with earlier actions, for a command of an administrator.
func newSession(a *action) session {
	return session{action: a, cache: &sessionState{}, watch: &livenessState{}}
}

// fork returns another session with the same server, which is not open yet. The caller must close it.
func (se session) fork(a *action) session {
	return session{action: a, cache: &sessionState{}, watch: se.watch, avoidsLocks: se.avoidsLocks}
}

func (se session) isOpen() bool { return se.cache.conn != nil }

// query runs SQL in the session, and opens one if necessary. It retries once if an old connection has broken or a
// catalog is locked, so the statements must be safe to repeat.
func (se session) query(ctx context.Context, sql string) ([][]string, error) {
	return se.exchange(ctx, func(c *pgsql.Conn) ([][]string, error) { return c.Query(ctx, sql) })
}

// routine is like query, for the constant statements that an idle cluster repeats. The server plans them only once.
func (se session) routine(ctx context.Context, statements ...string) ([][]string, error) {
	return se.exchange(ctx, prepared(ctx, statements...))
}

// A request sends SQL over a connection.
type request func(*pgsql.Conn) ([][]string, error)

func prepared(ctx context.Context, statements ...string) request {
	return func(c *pgsql.Conn) ([][]string, error) { return c.QueryPrepared(ctx, statements...) }
}

// exchange sends a request to mainDatabase. If a lock is in the way and avoidsLocks is set, it sends this request and
// the later ones of the action to spareDatabase.
func (se session) exchange(ctx context.Context, send request) (rows [][]string, err error) {
	if se.cache.spare == nil {
		rows, err = se.exchangeMain(ctx, send)
		metLock := errors.Is(err, errBlocked) || isLockTimeout(err)
		if !se.avoidsLocks || !metLock {
			return rows, err
		}
		if se.cache.spare, err = se.dialSpare(ctx); err != nil {
			return nil, err
		}
	}
	rows, err = send(se.cache.spare)
	if !pgsql.Usable(err) {
		se.closeSpare()
	}
	if isLockTimeout(err) {
		return nil, errBlocked
	}
	return rows, err
}

// exchangeMain sends a request to mainDatabase. A connection that was already open may have broken since its last use,
// so the request is then repeated once on a new one.
func (se session) exchangeMain(ctx context.Context, send request) (rows [][]string, err error) {
	if se.isOpen() {
		rows, err = se.exchangeOpen(send)
		if se.isOpen() || ctx.Err() != nil {
			return rows, err
		}
	}
	if se.cache.conn, err = se.dialDatabase(ctx, mainDatabase); err != nil {
		return nil, err
	}
	return se.exchangeOpen(send)
}

// exchangeOpen sends a request in a session that is open, and closes it if it has broken.
func (se session) exchangeOpen(send request) ([][]string, error) {
	rows, err := send(se.cache.conn)
	if !pgsql.Usable(err) {
		se.close()
	}
	return rows, err
}

// row runs a query that returns one row. The result has the given number of columns even after an error, so the caller
// can always index it.
func (se session) row(ctx context.Context, columns int, sql string) ([]string, error) {
	rows, err := se.query(ctx, sql)
	return se.onlyRow(columns, rows, err)
}

// routineRow is to row as routine is to query.
func (se session) routineRow(ctx context.Context, columns int, sql string) ([]string, error) {
	rows, err := se.routine(ctx, sql)
	return se.onlyRow(columns, rows, err)
}

func (se session) onlyRow(columns int, rows [][]string, err error) ([]string, error) {
	wellFormed := len(rows) == 1 && len(rows[0]) == columns
	if err == nil && !wellFormed {
		err = fmt.Errorf("the server in %s returned %d rows", se.data, len(rows))
	}
	if err != nil {
		return make([]string, columns), err
	}
	return rows[0], nil
}

// isTrue evaluates a boolean SQL expression.
func (se session) isTrue(ctx context.Context, expression string) (bool, error) {
	row, err := se.row(ctx, 1, "SELECT "+expression)
	return row[0] == "t", err
}

// await evaluates a boolean SQL expression until it is true, and reports whether that happened within the limit.
func (se session) await(ctx context.Context, limit time.Duration, expression string) (ok bool, err error) {
	se.poll(ctx, limit, func() bool { ok, err = se.isTrue(ctx, expression); return ok || err != nil })
	return ok, err
}

// close closes the connection, and forgets all that was known about the server.
func (se session) close() {
	if se.cache.conn != nil {
		se.cache.conn.Close()
	}
	se.closeSpare()
	*se.cache = sessionState{}
}

func (se session) closeSpare() {
	if se.cache.spare != nil {
		se.cache.spare.Close()
		se.cache.spare = nil
	}
}

// shutdownInterval is how often watchShutdown looks while there are no checks. Our choice.
const shutdownInterval = 10 * time.Second

// watchShutdown calls release while the server is shutting down, because a smart shutdown waits for our session. A
// status check sees that by itself and postpones the next look, but a frozen service gets no checks. It does not
// block: the looks run on a timer, until the server has ended.
func (se session) watchShutdown(release func()) {
	w := se.watch                 // w.with runs a function under the mutex that guards shutdownTimer.
	own := se.fork(se.detached()) // The timer outlives this action.
	look := func() {
		ctx, cancel := platform.WithLimit(context.Background(), slowLimit)
		defer cancel()
		if _, stopping, _ := own.findSocket(ctx); stopping { // After an error, the next look tells.
			release()
		}
		ended := processes{own.action}.postmaster() == 0
		w.with(func() {
			if ended {
				w.shutdownTimer = nil
			} else if w.shutdownTimer != nil {
				w.shutdownTimer.Reset(shutdownInterval)
			}
		})
	}
	w.with(func() {
		if w.shutdownTimer == nil {
			w.shutdownTimer = time.AfterFunc(shutdownInterval, look)
		} else if se.call.Action == "status" {
			w.shutdownTimer.Reset(shutdownInterval)
		}
	})
}

// lockFile has the lines of postmaster.pid.
type lockFile struct {
	lines []string
	err   error
}

// readLock returns the lines of postmaster.pid. A file that is missing or unreadable counts as empty, unless the error
// leaves that open (platform.Unknown). The read may hang on a frozen disk, so it runs in a goroutine, which concurrent
// callers share, and readLock returns when ctx ends.
func (se session) readLock(ctx context.Context) ([]string, error) {
	read := se.watch.lock.start(func(l *lockFile) {
		l.err = se.asOwner(func() error {
			text, err := agents.ReadLimited(se.call, se.data+"/postmaster.pid", sizelimit.ServerConfig)
			l.lines = strings.Split(string(text), "\n")
			return err
		})
	})
	switch {
	case !read.wait(ctx):
		return nil, fmt.Errorf("read %s/postmaster.pid: %w", se.data, ctx.Err())
	case platform.Unknown(read.state.err):
		return nil, read.state.err
	}
	return read.state.lines, nil
}
