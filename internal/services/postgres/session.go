// This file has the SQL session with the local server.

package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
)

// sessionState is what this process remembers of a resource from one action to the next. All of it is forgotten when
// the session is closed, because the next session may reach a server that has been restarted. Forgetting is always
// safe, and only costs time.
type sessionState struct {
	// conn is the open connection, or nil.
	conn *pgsql.Conn
	// Each of these belongs to one part: replication, nodeAccess, checker and passwordKeeper.
	replicationState replicationState
	accessState      accessState
	slotState        slotState
	passwordState    passwordState
}

// session is the connection to the local server. It is opened by the first query, and kept between actions. Only one
// goroutine may use a session; work in the background takes its own with fork.
type session struct {
	*action
	cache *sessionState
	// watch learns from the session where the server listens. It also bounds the reads of postmaster.pid.
	watch *livenessState
}

// newSession returns a session that has no past, for a command of an administrator.
func newSession(a *action) session {
	return session{action: a, cache: &sessionState{}, watch: &livenessState{}}
}

// fork returns another session with the same server, which is not open yet. The caller must close it.
func (se session) fork(a *action) session {
	return session{action: a, cache: &sessionState{}, watch: se.watch}
}

func (se session) isOpen() bool { return se.cache.conn != nil }

// dial opens a session on the socket that the server names itself.
func (se session) dial(ctx context.Context) (conn *pgsql.Conn, err error) {
	lock, err := se.readLock(ctx)
	if err != nil {
		return nil, err
	}
	if len(lock) <= lockState || strings.TrimSpace(lock[lockState]) == "starting" {
		return nil, errNotReady // a question would only fill its log
	}
	if lock[lockSockets] == "" {
		return nil, fmt.Errorf("the server in %s has no socket; set unix_socket_directories", se.data)
	}
	socket := lock[lockSockets] + "/.s.PGSQL." + strings.TrimSpace(lock[lockPort])
	se.watch.socket.Store(&socket)
	err = se.asOwner(func() error {
		conn, err = pgsql.Dial(ctx, socket, map[string]string{
			"user": se.call.Param("user"), "database": "postgres", "application_name": "haobox agent",
			"search_path": "pg_catalog", "statement_timeout": "0", "default_transaction_read_only": "off",
			"default_transaction_isolation": "read committed", "log_statement": "none", "jit": "off",
		})
		return err
	})
	var refusal *pgsql.Error
	switch refused := errors.As(err, &refusal); {
	case refused && refusal.Code == "57P03": // cannot_connect_now
		return nil, errNotReady
	case refused && strings.HasPrefix(refusal.Code, "28"), errors.Is(err, pgsql.ErrPassword):
		return nil, platform.NoAnswer(fmt.Errorf(`log in to the server in %s: %w; pg_hba.conf needs "local postgres `+
			`%s peer"`, se.data, err, se.call.Param("user")))
	case refused:
		return nil, platform.NoAnswer(fmt.Errorf("log in to the server in %s: %w", se.data, err))
	}
	return conn, err
}

// query runs SQL in the session, and opens one if necessary. It retries once if an old connection has broken, so the
// statements must be safe to repeat.
func (se session) query(ctx context.Context, sql string) (rows [][]string, err error) {
	for old := se.cache.conn != nil; ; old = false {
		if se.cache.conn == nil {
			if se.cache.conn, err = se.dial(ctx); err != nil {
				return nil, err
			}
		}
		rows, err = se.cache.conn.Query(ctx, sql)
		if pgsql.Usable(err) {
			return rows, err
		}
		se.close()
		if !old || ctx.Err() != nil {
			return nil, err
		}
	}
}

// row runs a query that returns one row. The result has the given number of columns even after an error, so the caller
// can always index it.
func (se session) row(ctx context.Context, columns int, sql string) ([]string, error) {
	rows, err := se.query(ctx, sql)
	if err == nil && (len(rows) != 1 || len(rows[0]) != columns) {
		err = fmt.Errorf("the server in %s has answered with %d rows", se.data, len(rows))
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
	*se.cache = sessionState{}
}

var errNotReady = errors.New("the server takes no connections yet")

// lockFile has the lines of postmaster.pid.
type lockFile struct {
	lines []string
	err   error
}

// readLock returns the lines of postmaster.pid, or none if there is no such file. It ends with ctx.
func (se session) readLock(ctx context.Context) ([]string, error) {
	a := se.watch.lock.start(func(l *lockFile) {
		l.err = se.asOwner(func() error {
			text, err := agents.ReadLimited(se.call, se.data+"/postmaster.pid", maxConf)
			l.lines = strings.Split(string(text), "\n")
			return err
		})
	})
	switch {
	case !a.wait(ctx):
		return nil, fmt.Errorf("read %s/postmaster.pid: %w", se.data, ctx.Err())
	case platform.Unknown(a.state.err):
		return nil, a.state.err
	}
	return a.state.lines, nil
}
