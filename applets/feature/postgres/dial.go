// This file logs in to the local server, and notices when a lock holds the login up. A login reads the system
// catalogs, so a transaction that has locked one of them blocks it. The agent then tries a spare database, template1.
// If that is blocked too, phase can still tell from the server's files whether it is a primary.
//
// readLock returns the lines of postmaster.pid, PostgreSQL's lock file, which has nothing to do with those locks.
// session.watch outlasts a session. Each of its tasks runs in a goroutine, which concurrent callers share.

package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
	"github.com/haobox/haobox/platform/volume"
)

// These limits are our choice.
const (
	// lockWait is how long the agent waits for a lock, in a statement or in a login.
	lockWait = 200 * time.Millisecond
	// idleLoginLimit is how long a login may wait in an idle server before it counts as blocked, although no process
	// title says so. The titles can be turned off.
	idleLoginLimit = 10 * time.Second
)

// A database is one that the agent logs in to.
type database int

const (
	mainDatabase database = iota
	// spareDatabase is used while the catalogs of mainDatabase are locked. No session stays there between actions,
	// because it would hold up CREATE DATABASE.
	spareDatabase
	// databases is their number.
	databases
)

func (db database) String() string { return [databases]string{"postgres", "template1"}[db] }

var (
	errNotReady = errors.New("the server is not accepting connections yet")
	// errBlocked is a kind of errNotReady. A standby keeps the locks of the primary's open transactions until its
	// promotion, so that wait may never end by itself.
	errBlocked = fmt.Errorf("%w, because a system catalog is locked", errNotReady)
)

// pendingLogin is the state of a login that is under way.
type pendingLogin struct {
	blocked atomic.Bool
	// idle is for how long it has been seen to wait in an idle server, in nanoseconds.
	idle atomic.Int64
}

// dial opens a new connection, which the caller must close. It is to spareDatabase if mainDatabase is blocked.
func (se session) dial(ctx context.Context) (*pgsql.Conn, error) {
	conn, err := se.dialDatabase(ctx, mainDatabase)
	if errors.Is(err, errBlocked) {
		return se.dialSpare(ctx)
	}
	return conn, err
}

// dialSpare logs in to spareDatabase. If that fails for any reason, the agent is still blocked.
func (se session) dialSpare(ctx context.Context) (*pgsql.Conn, error) {
	conn, err := se.dialDatabase(ctx, spareDatabase)
	if err != nil {
		return nil, errBlocked
	}
	return conn, nil
}

// dialDatabase logs in on the socket that the server names itself.
func (se session) dialDatabase(ctx context.Context, db database) (*pgsql.Conn, error) {
	socket, _, err := se.findSocket(ctx)
	if err != nil {
		return nil, err
	}
	if !se.avoidsLocks {
		return se.logIn(ctx, socket, db)
	}
	return se.logInUnlessBlocked(ctx, socket, db)
}

// findSocket returns the socket of a server that has finished its start, and whether it is shutting down.
func (se session) findSocket(ctx context.Context) (socket string, stopping bool, err error) {
	lock, err := se.readLock(ctx)
	if err != nil {
		return "", false, err
	}
	if len(lock) <= lockState || strings.TrimSpace(lock[lockState]) == "starting" {
		return "", false, errNotReady // An attempt to log in would only add an error to its log.
	}
	if lock[lockSockets] == "" {
		return "", false, fmt.Errorf("the server in %s has no socket; set unix_socket_directories", se.data)
	}
	socket = lock[lockSockets] + "/.s.PGSQL." + strings.TrimSpace(lock[lockPort])
	se.watch.socket.Store(new(socket))
	return socket, strings.TrimSpace(lock[lockState]) == "stopping", nil
}

// logInUnlessBlocked is logIn, but returns errBlocked instead of waiting for a lock. lock_timeout does not apply yet
// when a login reads the catalogs, and the server does not notice that we have hung up. Abandoned logins would thus
// use up the clients' connections, so only one for each database is under way at a time.
func (se session) logInUnlessBlocked(ctx context.Context, socket string, db database) (*pgsql.Conn, error) {
	var conn *pgsql.Conn
	// ended passes the result of our login to this call, which reads conn only after that. left is closed when this
	// call returns. background is a copy of the session that another goroutine may use.
	ended, left, background := make(chan error), make(chan struct{}), se.fork(se.detached())
	defer close(left)
	// The login may outlive the caller. It then closes the connection that nobody takes.
	logIn := func(*pendingLogin) {
		ctx, cancel := platform.WithLimit(context.WithoutCancel(ctx), agents.ActionLimit)
		defer cancel()
		var err error
		conn, err = background.logIn(ctx, socket, db)
		select {
		case ended <- err:
			return
		case <-left:
			if err == nil {
				conn.Close()
			}
		}
	}
	ticker := time.NewTicker(lockWait)
	defer ticker.Stop()
	for {
		// start returns the login that is under way, which may be an earlier caller's, and begins ours only if there
		// is none. So each round waits for the end of that login, or checks every lockWait whether it is blocked.
		login := se.watch.logins[db].start(logIn)
		if login.state.blocked.Load() {
			return nil, errBlocked
		}
		select {
		case err := <-ended:
			return conn, err
		case <-ctx.Done():
			return nil, fmt.Errorf("log in to the server in %s: %w", se.data, ctx.Err())
		case <-login.done: // It was another caller's, so the next round begins ours.
			login.wait(ctx) // This returns at once, but passes on a panic of that login.
		case <-ticker.C:
			login.state.blocked.Store(login.state.checkBlocked(processes{se.action}, db))
		}
	}
}

// checkBlocked is called once for each lockWait that the login has taken. It reports whether a lock holds it up.
func (l *pendingLogin) checkBlocked(procs processes, db database) bool {
	if procs.loginWaitsForLock(db) {
		return true
	}
	if procs.isBusy() { // The load may explain the wait, so this time does not count.
		return false
	}
	return l.idle.Add(int64(lockWait)) >= int64(idleLoginLimit)
}

// logIn connects as the server's user, and overrides the settings that could disturb the agent's statements. A refusal
// shows that the server is running, but not in what state, so it is marked with platform.NoAnswer and not as a
// failure.
func (se session) logIn(ctx context.Context, socket string, db database) (conn *pgsql.Conn, err error) {
	set := map[string]string{
		"user": se.call.Param("user"), "database": db.String(), "application_name": "haobox agent",
		"search_path": "pg_catalog", "statement_timeout": "0", "default_transaction_read_only": "off",
		"default_transaction_isolation": "read committed", "log_statement": "none", "jit": "off",
	}
	if se.avoidsLocks {
		set["lock_timeout"] = lockWait.String()
	}
	err = se.asOwner(func() error {
		conn, err = pgsql.Dial(ctx, socket, set)
		return err
	})
	var refusal *pgsql.Error
	switch refused := errors.As(err, &refusal); {
	case refused && refusal.Code == "57P03": // cannot_connect_now
		return nil, errNotReady
	case se.avoidsLocks && isLockTimeout(err):
		return nil, errBlocked
	case refused && strings.HasPrefix(refusal.Code, "28"), errors.Is(err, pgsql.ErrPassword): // invalid authorization
		return nil, platform.NoAnswer(fmt.Errorf(`log in to the server in %s: %w; pg_hba.conf needs "local postgres `+
			`%s peer"`, se.data, err, se.call.Param("user")))
	case refused && se.diskIsFull(): // Some versions only say "could not write init file".
		return nil, platform.NoAnswer(fmt.Errorf("log in to the server in %s: %w; its disk is full", se.data, err))
	case refused:
		return nil, platform.NoAnswer(fmt.Errorf("log in to the server in %s: %w", se.data, err))
	}
	return conn, err
}

func (se session) diskIsFull() bool {
	room, err := volume.Room(se.call.Env.FS.Path(se.data))
	return err == nil && room < fullBelow
}

func isLockTimeout(err error) bool {
	refusal, refused := errors.AsType[*pgsql.Error](err)
	return refused && refusal.Code == "55P03" // lock_not_available
}

// loginWaitsForLock reports whether the title of a process shows that a login like ours waits for a lock.
func (ps processes) loginWaitsForLock(db database) bool {
	ours := fmt.Sprintf(" %s %v [local] ", ps.call.Param("user"), db)
	for _, pid := range ps.list().InData() {
		title := ps.call.ReadText(agents.ProcFile(pid, "cmdline"))
		if strings.Contains(title, ours+"startup waiting") || strings.Contains(title, ours+"authentication waiting") {
			return true
		}
	}
	return false
}

// These are the offset of the state in pg_control, and two of its values (DBState in PostgreSQL's pg_control.h).
const controlState, inArchiveRecovery, inProduction = 16, 5, 6

// phase is what the files of a running server say about it. No lock can hide that.
type phase struct {
	// postmaster is "starting", "standby", "ready" or "stopping", and control is the state in pg_control. Each is
	// zero if it is not known.
	postmaster string
	control    uint32
}

// isPrimary needs both files, because pg_control still says "in production" at the beginning of a crash recovery.
func (p phase) isPrimary() bool { return p.postmaster == "ready" && p.control == inProduction }

// phase reads postmaster.pid and pg_control. What cannot be read before ctx ends stays zero.
func (se session) phase(ctx context.Context) (p phase) {
	if lock, _ := se.readLock(ctx); len(lock) > lockState {
		p.postmaster = strings.TrimSpace(lock[lockState])
	}
	read := se.watch.controlFile.start(func(state *uint32) {
		file := []byte(dataDir{se.action}.readData("global/pg_control"))
		if _, err := parseControl(file[:min(len(file), controlSize)]); err == nil {
			*state = native.Uint32(file[controlState:])
		}
	})
	if read.wait(ctx) {
		p.control = read.state
	}
	return p
}
