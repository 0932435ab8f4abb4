// This file delivers log records to the journal or to /dev/log without ever blocking the caller. A record is written
// at once if the socket takes it. Otherwise it waits in a queue, whose goroutine keeps trying. When the process ends,
// the queued records go to the journal's stream socket, where the kernel keeps them until the journal reads.

package syslog

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/haobox/haobox/platform"
)

const (
	// endLimit bounds how long the end of a process waits for a log that does
	// not read. Our choice: an agent's result must not wait for its log.
	endLimit = 50 * time.Millisecond
	// firstRetry and lastRetry are the pauses after which a log that took
	// nothing is tried again: the first, doubled each time up to the last.
	firstRetry, lastRetry = 5 * time.Millisecond, time.Second
	// maxText bounds the text of a record: the journal's own limit of a line,
	// LineMax of journald.conf(5).
	maxText = 48 << 10
	// facilityDaemon is LOG_DAEMON of syslog(3).
	facilityDaemon = 3
)

// facility is the number that syslog(3) gives a facility; daemon if it knows
// no such name.
func facility(name string) int {
	names := [...]string{"kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron",
		"authpriv", "ftp",
		"", "", "", "", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"}
	for n, s := range names {
		if s == name && name != "" {
			return n
		}
	}
	return facilityDaemon
}

// record is a line on its way.
type record struct {
	at       time.Time
	tag      string
	facility int
	level    slog.Level
	text     string
	attrs    []slog.Attr
}

// priority is the number in front of a syslog line.
func (r record) priority() int { return r.facility<<3 | platform.Severity(r.level) }

// native is the record in the journal's own protocol
// (systemd.io/JOURNAL_NATIVE_PROTOCOL).
func (r record) native() []byte {
	var b []byte
	field := func(name, value string) {
		b = append(b, name...)
		if strings.Contains(value, "\n") {
			b = append(b, '\n')
			b = binary.LittleEndian.AppendUint64(b, uint64(len(value)))
		} else {
			b = append(b, '=')
		}
		b = append(append(b, value...), '\n')
	}
	field("MESSAGE", r.text)
	field("PRIORITY", strconv.Itoa(platform.Severity(r.level)))
	field("SYSLOG_IDENTIFIER", r.tag)
	field("SYSLOG_FACILITY", strconv.Itoa(r.facility))
	field("SYSLOG_PID", strconv.Itoa(os.Getpid()))
	field("SYSLOG_TIMESTAMP", r.at.Format(time.Stamp)) // when the journal hung, it reads later
	for _, a := range r.attrs {
		field(fieldName(a.Key), a.Value.Resolve().String())
	}
	return b
}

// bsd is the record in the format of the local syslog socket (RFC 3164 without
// the host name, as syslog(3) does).
func (r record) bsd() []byte {
	return fmt.Appendf(nil, "<%d>%s %s[%d]: %s", r.priority(), r.at.Format(time.Stamp), r.tag, os.Getpid(), r.text)
}

// fieldName turns an attribute key into a journal field: upper case letters,
// digits and underscores, not starting with an underscore or digit.
func fieldName(key string) string {
	b := []byte(strings.ToUpper(key))
	for i, c := range b {
		letter := c >= 'A' && c <= 'Z'
		digit := c >= '0' && c <= '9'
		if !letter && !digit {
			b[i] = '_'
		}
	}
	name := strings.TrimLeft(string(b), "_0123456789")
	if name == "" {
		return "FIELD"
	}
	return name
}

// sink is what all handlers of a process share.
type sink struct {
	stderr *os.File
	// These are the paths of the journal's datagram socket, of its stream socket, and of the socket of syslog(3).
	journal, streams, devLog string
	queue                    Queue[record]
	ending                   chan struct{} // closed by close
	end                      sync.Once

	// mu guards the fields below. It is held for one attempt to write at most, which does not wait.
	mu sync.Mutex
	// conn is the connection to the log, or nil.
	conn *socket
	// everConnected says that there was a log once. It is then expected to come back, so records wait for it.
	everConnected bool
	// exitStream is the journal's stream for the records that are left when the process ends, or nil. exitTag is the
	// tag in its header.
	exitStream *socket
	exitTag    string
}

func newSink(stderr *os.File, root string) *sink {
	s := &sink{
		stderr: stderr, ending: make(chan struct{}),
		journal: filepath.Join(root, "/run/systemd/journal/socket"),
		streams: filepath.Join(root, "/run/systemd/journal/stdout"),
		devLog:  filepath.Join(root, "/dev/log"),
	}
	s.queue.Write = s.write
	s.queue.Lost = func(n int) record {
		return record{at: time.Now(), tag: "haobox", facility: facilityDaemon, level: platform.LevelWarning,
			text: fmt.Sprintf("%d log lines were dropped: the system log was not accepting them", n)}
	}
	return s
}

// send writes a record at once if the log takes it, so that nothing is missing
// when this process is killed next. Otherwise the record waits in the queue.
func (s *sink) send(r record) {
	r.text = r.text[:min(len(r.text), maxText)]
	if !s.queue.Idle() || !s.try(r) {
		s.queue.Put(r)
	}
}

// write runs in the queue's goroutine. It tries until the log takes the record. Once the sink is closed, it also tries
// the journal's stream. If neither takes the record, write goes on until the process ends, but close waits only for
// endLimit.
func (s *sink) write(r record) {
	for pause := firstRetry; !s.try(r); pause = min(2*pause, lastRetry) {
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-s.ending:
			t.Stop()
			if s.writeToStream(r) {
				return
			}
			time.Sleep(firstRetry)
		}
	}
}

// try makes one attempt to write a record, and does not wait. It returns false if the caller should try again later.
// It returns true also for a record that is dropped: it is too long, or the machine has never had a log.
func (s *sink) try(r record) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for range 2 { // a socket whose reader was started again needs a new connection
		if s.conn == nil {
			s.conn = s.dial()
			if s.conn == nil {
				return !s.everConnected
			}
			s.everConnected = true
		}
		encode := r.bsd
		if s.conn.native {
			encode = r.native
		}
		err := s.conn.write(encode())
		if err == nil || err == syscall.EMSGSIZE {
			return true
		}
		if isTransient(err) {
			return false
		}
		s.conn.Close()
		s.conn = nil
	}
	return false
}

// dial connects to the log, or returns nil. A process whose standard error goes to the journal uses the journal's own
// protocol. Any other uses /dev/log, which may be a datagram or a stream socket.
func (s *sink) dial() *socket {
	if s.stderr != nil && stderrIsJournal(s.stderr) {
		if c := dial("unixgram", s.journal); c != nil {
			c.native = true
			return c
		}
	}
	if _, err := os.Stat(s.devLog); err != nil {
		return nil // a machine without a log would pay for two sockets with each line
	}
	if c := dial("unixgram", s.devLog); c != nil {
		return c
	}
	return dial("unix", s.devLog)
}

// writeToStream hands a record to the journal through a stream, as its services do with
// their standard error. The kernel keeps it there until the journal reads, also
// when this process has ended.
func (s *sink) writeToStream(r record) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.exitStream == nil || s.exitTag != r.tag {
		if s.exitStream != nil {
			s.exitStream.Close()
		}
		s.exitStream = dial("unix", s.streams)
		if s.exitStream == nil {
			return false
		}
		s.exitTag = r.tag
		// The header has one line each for the identifier, the unit (empty), the default priority, whether lines begin
		// with their level (1), and whether to forward them to syslog, the kernel's log and the console (0, 0, 0).
		// A new socket has room for it, so the write fails only if the journal has hung up. The later writes to this
		// socket then fail too.
		if s.exitStream.write(fmt.Appendf(nil, "%s\n\n%d\n1\n0\n0\n0", r.tag, r.priority())) != nil {
			return false
		}
	}
	return s.exitStream.write(
		fmt.Appendf(nil, "<%d>%s", platform.Severity(r.level), strings.ReplaceAll(r.text, "\n", " "))) == nil
}

// close ends the sink: see Handler.Close.
func (s *sink) close() {
	s.end.Do(func() { close(s.ending) })
	s.queue.Flush(endLimit)
}

// socket is a connection whose writes never wait.
type socket struct {
	net.Conn
	raw    syscall.RawConn
	stream bool   // It is a stream of lines, and not one datagram for each record.
	native bool   // It takes the journal's own protocol, and not that of syslog.
	rest   []byte // It is the unwritten end of a line that a stream took in part.
}

// dial connects to a local socket, or returns nil. It has no time limit, because the kernel accepts or refuses such a
// connection at once, even if the listener hangs. A limit could only expire while this process has no processor, and
// the caller would then conclude that there is no such log.
func dial(network, path string) *socket {
	c, err := net.Dial(network, path)
	if err != nil {
		return nil
	}
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		c.Close()
		return nil
	}
	return &socket{Conn: c, raw: raw, stream: network == "unix"}
}

// write writes one line. After an error, nothing of it was written. If a stream takes only a part, that counts as a
// success, and the rest goes out before the next line.
func (c *socket) write(line []byte) error {
	if c.stream {
		line = append(line, '\n')
	}
	for len(c.rest) > 0 {
		n, err := c.put(c.rest)
		if err != nil {
			return err
		}
		c.rest = c.rest[n:]
	}
	n, err := c.put(line)
	if err == nil && c.stream {
		c.rest = line[n:]
	}
	return err
}

// put is write(2) without the poller of the run time, which spins when the
// reader of datagrams does not read.
func (c *socket) put(b []byte) (n int, err error) {
	if e := c.raw.Write(func(fd uintptr) bool {
		n, err = syscall.Write(int(fd), b)
		return true
	}); e != nil {
		return 0, e
	}
	return n, err
}

// isTransient reports whether a write may succeed later on the same socket.
func isTransient(err error) bool {
	return err == syscall.EAGAIN || err == syscall.ENOBUFS || err == syscall.EINTR || err == syscall.ENOMEM
}
