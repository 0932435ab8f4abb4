// This file is "labtool write": clients that write numbered rows into PostgreSQL while the lab injects faults. They
// record each attempt and each acknowledgement in a file, the history, which "labtool rows" checks afterwards.

package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// The writer leaves a silent machine quickly, so that a pause is that of the database and not that of its client. But
// it waits for a slow server. Each login that it abandoned would still cost that server a process, and a stream of
// them keeps a busy server from ever catching up.
const (
	// usualPace is the time between two writes of one client, and between two attempts to connect.
	usualPace = 20 * time.Millisecond
	// silenceLimit is how long a machine may leave a TCP segment unacknowledged. Linux delays that by up to 200 ms.
	silenceLimit = 250 * time.Millisecond
	dialLimit    = time.Second
	// answerLimit is for a login or a write on a machine that is not silent. After it, a write's fate is unknown.
	answerLimit = 30 * time.Second
	// hostLimit is libpq's connect_timeout: after it, a client with several hosts tries the next one.
	hostLimit = 2 * time.Second
	// sessionLife is how long such a client uses a session before it chooses a host again.
	sessionLife = time.Second
	// lockLimit keeps server processes from piling up behind a commit that waits for a standby.
	lockLimit = "150ms"
)

// Each write adds a row. It also puts its number into the only row of the table head, and returns the number that was
// there. So the history shows the order in which the writes took effect.
const (
	createTables = `create table rows (id bigint); create table head as select 0::bigint id, 0::bigint previous`
	writeRow     = `with r as (insert into rows values (%[1]d)) ` +
		`update head set previous = id, id = %[1]d returning previous`
	undefinedTable = "C42P01" // the SQLSTATE, as a field of an error
)

// A session is a connection of the user postgres, whom the server must trust. It speaks the protocol itself, because
// a driver cancels a statement at its limit. That would end the wait for the standby, which the writer is to see.
type session struct {
	*net.TCPConn
	in *bufio.Reader
	// deadline is that of the current exchange.
	deadline time.Time
}

// A refusal is an error of the server after which the session goes on.
type refusal string

func (r refusal) Error() string { return string(r) }

func connect(addr string, limit time.Duration) (*session, error) {
	c, err := net.DialTimeout("tcp", addr, limit)
	if err != nil {
		return nil, err
	}
	return login(c, limit)
}

// login closes the connection if it fails.
func login(c net.Conn, limit time.Duration) (*session, error) {
	s := &session{TCPConn: c.(*net.TCPConn)}
	s.in = bufio.NewReader(s)
	// This is the startup message of protocol 3.0. Without log_min_messages, a standby would log each refused write.
	hello := "\x00\x03\x00\x00user\x00postgres\x00lock_timeout\x00" + lockLimit + "\x00log_min_messages\x00fatal\x00"
	if _, err := s.exchange("", hello, limit); err != nil {
		c.Close()
		return nil, err
	}
	return s, nil
}

// Read waits for the server as long as its machine acknowledges TCP segments. It tests that with Flush messages, which
// have no effect. A machine that has taken the address over answers them with a reset.
func (s *session) Read(p []byte) (int, error) {
	for sent := time.Now(); ; {
		_ = s.SetReadDeadline(time.Now().Add(usualPace))
		n, err := s.TCPConn.Read(p)
		now := time.Now()
		switch {
		case !errors.Is(err, os.ErrDeadlineExceeded) || now.After(s.deadline):
			return n, err
		case s.delivered():
			_, _ = s.Write([]byte("H\x00\x00\x00\x04")) // If this fails, so does the next read.
			sent = time.Now()
		case now.Sub(sent) > silenceLimit:
			return 0, errors.New("the server's machine is silent")
		}
	}
}

// delivered reports whether the server's machine has acknowledged all that was sent.
func (s *session) delivered() (all bool) {
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			queued, err := unix.IoctlGetInt(int(fd), unix.TIOCOUTQ)
			all = err == nil && queued == 0
		})
	}
	return all
}

// query returns the values of a statement with one column. Without an error, the server has acknowledged the commit.
func (s *session) query(text string, limit time.Duration) ([]string, error) {
	return s.exchange("Q", text, limit)
}

// exchange sends a message, and reads the replies until the server is ready again. kind is the type of the message,
// or "" for the startup message, which has none.
func (s *session) exchange(kind, body string, limit time.Duration) (values []string, failed error) {
	s.deadline = time.Now().Add(limit)
	_ = s.SetWriteDeadline(s.deadline)
	// The length counts its own four bytes, and the zero byte after the body.
	message := binary.BigEndian.AppendUint32([]byte(kind), uint32(len(body)+5))
	if _, err := s.Write(append(message, body+"\x00"...)); err != nil {
		return nil, err
	}
	var serverError string
	for {
		var head struct {
			Kind   byte
			Length uint32
		}
		if err := binary.Read(s.in, binary.BigEndian, &head); err != nil {
			return nil, fmt.Errorf("%w %s", err, serverError)
		}
		data, err := io.ReadAll(io.LimitReader(s.in, int64(head.Length)-4))
		if err != nil {
			return nil, err
		}
		switch head.Kind {
		case 'D': // DataRow: the value follows the number of columns (2 bytes) and its own length (4 bytes).
			values = append(values, string(data[min(6, len(data)):]))
		case 'E': // ErrorResponse
			serverError = strings.ReplaceAll(string(data), "\x00", " ")
			failed = refusal(serverError)
		case 'Z': // ReadyForQuery
			return values, failed
		}
	}
}

// dial returns the first connection that it gets. It begins a new attempt at each pace without waiting for the
// earlier ones, because an attempt that reaches no machine lasts until dialLimit.
func dial(ctx context.Context, addr string, pace time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	made := make(chan net.Conn)
	attempt := func() {
		c, err := (&net.Dialer{Timeout: dialLimit}).DialContext(ctx, "tcp", addr)
		if err != nil {
			return
		}
		select {
		case made <- c:
		case <-ctx.Done():
			c.Close()
		}
	}
	for tick := time.Tick(pace); ctx.Err() == nil; {
		go attempt()
		select {
		case c := <-made:
			return c, nil
		case <-tick:
			continue
		}
	}
	return nil, ctx.Err()
}

// findWritable chooses a host as libpq does with target_session_attrs=read-write.
func findWritable(hosts []string) (*session, error) {
	for _, host := range hosts {
		s, err := connect(host, hostLimit)
		if err != nil {
			continue
		}
		if values, _ := s.query("show transaction_read_only", hostLimit); slices.Contains(values, "off") {
			return s, nil
		}
		s.Close()
	}
	return nil, errors.New("no host takes writes")
}

// A writer is a client with one session at a time.
type writer struct {
	number int
	hosts  []string
	pace   time.Duration
	// lastRow and note are shared by all writers. note adds a line to the history.
	lastRow *atomic.Int64
	note    func(words ...any)
}

// run writes until ctx ends, and opens a new session whenever one is lost.
func (w writer) run(ctx context.Context) {
	for tick := time.Tick(w.pace); ctx.Err() == nil; <-tick {
		s, err := w.open(ctx)
		w.hosts = slices.Concat(w.hosts[1:], w.hosts[:1]) // Each host is the first in turn.
		if err != nil {
			continue
		}
		opened := time.Now()
		for ctx.Err() == nil && w.writeOne(s) {
			if len(w.hosts) > 1 && time.Since(opened) >= sessionLife {
				break
			}
			<-tick
		}
		s.Close()
	}
}

func (w writer) open(ctx context.Context) (*session, error) {
	if len(w.hosts) > 1 {
		s, err := findWritable(w.hosts)
		if err != nil {
			time.Sleep(silenceLimit) // Each search costs every standby a process.
		}
		return s, err
	}
	c, err := dial(ctx, w.hosts[0], w.pace)
	if err != nil {
		return nil, err
	}
	return login(c, answerLimit)
}

// writeOne reports whether the session can go on.
func (w writer) writeOne(s *session) bool {
	row := w.lastRow.Add(1)
	w.note("call", row, time.Now().UnixMicro())
	values, err := s.query(fmt.Sprintf(writeRow, row), answerLimit)
	if err == nil && len(values) == 1 {
		w.note("ok", row, time.Now().UnixMicro(), values[0], w.number)
	}
	if err != nil && strings.Contains(err.Error(), undefinedTable) {
		_, err = s.query(createTables, answerLimit)
	}
	return err == nil || errors.As(err, new(refusal))
}

// write runs one writer for each address, or list of them with commas, until the process is ended. It appends
// "call ROW TIME" to the file before each write, and "ok ROW TIME PREVIOUS WRITER" after one that was acknowledged.
// Times are microseconds since 1970, and the writers are numbered from 1. addrs must not be empty, and may begin with
// a duration that replaces usualPace.
func write(file string, addrs []string) error {
	pace := usualPace
	if d, err := time.ParseDuration(addrs[0]); err == nil {
		pace, addrs = d, addrs[1:]
	}
	log, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	var last atomic.Int64
	last.Store(time.Now().UnixMicro()) // above the rows of an earlier writer
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	note := func(words ...any) {
		if _, err := fmt.Fprintln(log, words...); err != nil {
			fail(err)
		}
	}
	for i, hosts := range addrs {
		go writer{number: i + 1, hosts: strings.Split(hosts, ","), pace: pace, lastRow: &last, note: note}.run(ctx)
	}
	<-ctx.Done()
	return context.Cause(ctx)
}
