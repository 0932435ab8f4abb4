// Package pgsql sends SQL to a PostgreSQL server on this machine. It logs in by "peer" or "trust", so it needs neither
// passwords nor TLS, whose libraries would slow down the start of every applet.
package pgsql

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

// maxMessage is the longest message of a server, in bytes. Our choice.
const maxMessage = 1 << 20

// Error is the server's refusal of a login or a statement.
type Error struct {
	// Code is the SQLSTATE (PostgreSQL documentation, "Error Codes").
	Code    string
	Message string
	// Fatal says that the server has closed the connection.
	Fatal bool
}

func (e *Error) Error() string { return e.Message }

// ErrPassword means that the server wants more than the name of the user.
var ErrPassword = errors.New("the server asks for a password")

// Conn is a session. It belongs to one goroutine.
type Conn struct {
	// PID is the server's process for this session.
	PID int

	socket net.Conn
	wire   *pgproto3.Frontend
	// prepared has the name of each statement that the server keeps for this session.
	prepared map[string]string
}

// Dial connects to a unix socket, and logs in. It connects from the calling goroutine, so that "peer" authentication
// sees the user that the caller's thread has switched to. settings has "user", "database" and any settings of the
// session.
func Dial(ctx context.Context, socket string, settings map[string]string) (*Conn, error) {
	s, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	c := &Conn{socket: s, wire: pgproto3.NewFrontend(s, s)}
	c.wire.SetMaxBodyLen(maxMessage)
	_, err = c.exchange(ctx, &pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30,
		Parameters: settings})
	if err != nil {
		_ = s.Close()
		return nil, err
	}
	return c, nil
}

// Query runs statements and returns the rows of all of them, with "" for NULL. The session is still usable after an
// error only if Usable says so. The server goes on with a statement when ctx ends.
func (c *Conn) Query(ctx context.Context, sql string) ([][]string, error) {
	return c.exchange(ctx, &pgproto3.Query{String: sql})
}

// QueryPrepared is like Query for a few constant statements that are repeated often. The server keeps the plan of each
// SELECT until the session ends, because planning takes it longer than running a simple one.
func (c *Conn) QueryPrepared(ctx context.Context, statements ...string) ([][]string, error) {
	if c.prepared == nil {
		c.prepared = map[string]string{}
	}
	var all []string
	for _, sql := range statements {
		if !strings.HasPrefix(sql, "SELECT ") {
			all = append(all, sql)
			continue
		}
		if c.prepared[sql] == "" {
			name := fmt.Sprint("q", len(c.prepared))
			if _, err := c.Query(ctx, "PREPARE "+name+" AS "+sql); err != nil {
				return nil, err
			}
			c.prepared[sql] = name
		}
		all = append(all, "EXECUTE "+c.prepared[sql])
	}
	return c.Query(ctx, strings.Join(all, "; "))
}

// Usable reports whether a session goes on after this result of Query.
func Usable(err error) bool {
	if err == nil {
		return true
	}
	var refusal *Error
	return errors.As(err, &refusal) && !refusal.Fatal
}

// exchange sends a request, and reads the replies until the server is ready for the next one. An error that only ends
// the statement is therefore kept in err until then. If ctx ends, the socket is closed, which ends the session.
func (c *Conn) exchange(ctx context.Context, request pgproto3.FrontendMessage) (rows [][]string, err error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	stopWatching := context.AfterFunc(ctx, func() { _ = c.socket.Close() })
	defer stopWatching()
	c.wire.Send(request)
	ioErr := c.wire.Flush()
	for ioErr == nil {
		var m pgproto3.BackendMessage
		m, ioErr = c.wire.Receive()
		switch m := m.(type) {
		case *pgproto3.ReadyForQuery:
			return rows, err
		case *pgproto3.BackendKeyData:
			c.PID = int(m.ProcessID)
		case *pgproto3.DataRow:
			row := make([]string, len(m.Values))
			for i, v := range m.Values {
				row[i] = string(v)
			}
			rows = append(rows, row)
		case *pgproto3.ErrorResponse:
			refusal := &Error{Code: m.Code, Message: m.Message, Fatal: m.SeverityUnlocalized != "ERROR"}
			if refusal.Fatal {
				return nil, refusal
			}
			err = refusal
		case *pgproto3.AuthenticationSASL, *pgproto3.AuthenticationMD5Password, *pgproto3.AuthenticationGSS,
			*pgproto3.AuthenticationCleartextPassword:
			return nil, ErrPassword
		}
	}
	if ctx.Err() != nil {
		ioErr = ctx.Err()
	}
	return nil, fmt.Errorf("no answer from PostgreSQL: %w", ioErr)
}

// goodbyeLimit bounds the last message, which only spares the server's log a line. Our choice.
const goodbyeLimit = 100 * time.Millisecond

// Close ends the session.
func (c *Conn) Close() {
	_ = c.socket.SetDeadline(time.Now().Add(goodbyeLimit))
	c.wire.Send(&pgproto3.Terminate{})
	_ = c.wire.Flush()
	_ = c.socket.Close()
}

// Literal returns a text as a constant of SQL.
func Literal(text string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, "'", "''").Replace(text) + "'"
}
