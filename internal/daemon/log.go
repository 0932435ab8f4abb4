//go:build linux

package daemon

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/fold"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/syslog"
)

const (
	// dumpSize is how much of the log a daemon keeps for "fence_tool dump" and
	// the like: 1 MiB, fenced(8).
	dumpSize = 1 << 20
	// defaultLineMax bounds a line where the daemon has no limit of its own.
	defaultLineMax = 4096
	// endLimit bounds how long the end of a daemon waits for its log file and
	// standard error. Our choice: enough for a disk that is busy; a restart must not
	// take long.
	endLimit = 500 * time.Millisecond
)

// Log writes the lines of a daemon to syslog or the journal, to its file in
// /var/log/cluster ("Mon DD HH:MM:SS NAME TEXT"), to a ring buffer (the "dump"), and in the
// foreground to standard error ("UNIXTIME TEXT"). Callers must not log secrets at any level, because the dump keeps
// the lines of all levels. A Log is safe for concurrent use.
//
// Two limits keep a flood out of the log: a line that repeats the previous one is only counted, and so are too many
// lines of one kind. A summary with the count follows later.
type Log struct {
	env platform.Env
	// name is that of the command, and logName that of its <logging_daemon> in cluster.conf.
	name, logName string
	// stderr is nil unless the daemon runs in the foreground.
	stderr io.Writer
	debug  bool
	// lineMax is the longest text in the file and in syslog, and dumpMax in the dump and on standard error.
	lineMax, dumpMax int

	mu             sync.Mutex // guards the fields below; held for no write that can wait
	settings       config.Logging
	sys            slog.Handler
	previous       line               // the newest line that was not a repetition
	identical      fold.Held[line]    // its repetitions
	kinds          *fold.Folder[line] // limits the lines of each kind
	summaryPlanned bool               // a goroutine will write the summaries
	dump           []byte             // the ring buffer, which grows to dumpSize
	dumpAt         int                // the place of its oldest byte, which is overwritten next
	syslogLevel    slog.Level
	fileLevel      slog.Level

	file        logFile
	stderrQueue syslog.Queue[string]
	ended       chan struct{} // closed by Close
}

// NewLog returns a daemon's log. It uses only the logging fields of cfg.
func NewLog(env platform.Env, cfg Config) *Log {
	l := &Log{env: env, name: cfg.Name, logName: cmp.Or(cfg.LogName, cfg.Name), debug: cfg.Debug,
		lineMax: cmp.Or(cfg.LineMax, defaultLineMax), dumpMax: cmp.Or(cfg.DumpMax, defaultLineMax)}
	if cfg.Foreground {
		l.stderr = env.Stderr
	}
	l.ended = make(chan struct{})
	l.kinds = &fold.Folder[line]{Burst: maxOfKind, Every: repeatWindow / maxOfKind, Keys: maxKinds}
	l.stderrQueue.Write = func(s string) { io.WriteString(l.stderr, s) }
	l.stderrQueue.Lost = func(n int) string { return fmt.Sprintf("%d %s\n", l.env.Clock.Now().Unix(), dropped(n)) }
	l.file.begin(env, cfg.Name, l.fault)
	l.Configure(nil)
	return l
}

// Configure takes over the logging settings of a configuration. nil means the defaults.
func (l *Log) Configure(c *config.Config) {
	how := config.Logging{
		ToSyslog: true, ToLogfile: true, Facility: "local4", SyslogPriority: "info", LogfilePriority: "info",
	}
	if c != nil {
		how = c.Logging(l.logName)
	}
	// Package config derives the default file from logName, but the file is named after the command.
	if how.Logfile == "" || how.Logfile == "/var/log/cluster/"+strings.ToLower(l.logName)+".log" {
		how.Logfile = "/var/log/cluster/" + l.name + ".log"
	}
	l.file.reopen()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.settings = how
	// The grammar of cluster.conf allows only known priorities. ParseLevel takes anything else as info.
	l.syslogLevel, _ = platform.ParseLevel(how.SyslogPriority)
	l.fileLevel, _ = platform.ParseLevel(how.LogfilePriority)
	if l.debug {
		l.fileLevel = platform.LevelDebug
	}
	l.sys = l.env.Log.With(platform.AppletKey, l.name, platform.FacilityKey, how.Facility, platform.FieldsKey, true).
		Handler()
}

// Debugging reports whether lines of level debug go anywhere but into the ring buffer.
func (l *Log) Debugging() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stderr != nil || min(l.syslogLevel, l.fileLevel) <= platform.LevelDebug
}

// Debugf writes a line of level debug.
func (l *Log) Debugf(format string, args ...any) {
	l.Line(platform.LevelDebug, fmt.Sprintf(format, args...))
}

// Infof writes a line of level info.
func (l *Log) Infof(format string, args ...any) {
	l.Line(platform.LevelInfo, fmt.Sprintf(format, args...))
}

// Warnf writes a line of level warning.
func (l *Log) Warnf(format string, args ...any) {
	l.Line(platform.LevelWarning, fmt.Sprintf(format, args...))
}

// Errorf writes a line of level error.
func (l *Log) Errorf(format string, args ...any) {
	l.Line(platform.LevelErr, fmt.Sprintf(format, args...))
}

// Line writes a line. The attributes are fields of the journal and no part of
// the line. A log that cannot be written never holds up or fails its caller,
// and a line that comes again and again is counted.
func (l *Log) Line(level slog.Level, text string, attrs ...slog.Attr) {
	text = strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7F {
			return ' '
		}
		return r
	}, text)
	l.mu.Lock()
	defer l.mu.Unlock()
	counted := l.writeOrCount(line{l.env.Clock.Now(), level, text, attrs})
	if counted && !l.summaryPlanned {
		l.summaryPlanned = true
		go l.summarise()
	}
}

// summarise writes the summaries of repeated lines after each window, until none is left.
func (l *Log) summarise() {
	for more := true; more; {
		c, stop := l.env.Clock.After(repeatWindow)
		select {
		case <-c:
		case <-l.ended:
			stop()
			return
		}
		l.mu.Lock()
		var due []fold.Held[line]
		due, more = l.kinds.Due(l.env.Clock.Now())
		l.writeCounts(due)
		l.summaryPlanned = more
		l.mu.Unlock()
	}
}

// write hands a line to all places, with the lock held. None of them waits.
func (l *Log) write(x line) {
	long := fmt.Sprintf("%d %s\n", x.at.Unix(), cut(x.text, l.dumpMax))
	l.appendToDump(long)
	if l.stderr != nil {
		l.stderrQueue.Put(long)
	}
	short := cut(x.text, l.lineMax)
	if l.settings.ToSyslog && x.level >= l.syslogLevel {
		l.toSyslog(x.at, x.level, short, x.attrs)
	}
	if l.settings.ToLogfile && x.level >= l.fileLevel {
		l.file.put(l.settings.Logfile, x.at, short)
	}
}

// toSyslog calls the handler directly, which bypasses the handler's own level. So a debug line gets through where the
// configuration wants it. The caller holds l.mu.
func (l *Log) toSyslog(now time.Time, level slog.Level, text string, attrs []slog.Attr) {
	r := slog.NewRecord(now, level, text, 0)
	r.AddAttrs(attrs...)
	_ = l.sys.Handle(context.Background(), r) // There is no other place to report a failure of syslog.
}

// fault reports a fault of the log file to syslog.
func (l *Log) fault(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.toSyslog(l.env.Clock.Now(), platform.LevelErr, text, nil)
}

// dropped returns the line that stands for lines that could not be written.
func dropped(n int) string {
	return fmt.Sprintf("%d log lines were dropped: they could not be written", n)
}

// serve takes a line from a program that has no log of its own: clulog(8).
func (l *Log) serve(_ context.Context, in api.LogLine) error {
	level, _ := platform.ParseLevel(strconv.Itoa(in.Severity)) // An unknown severity counts as info.
	l.Line(level, in.Text)
	return nil
}

// cut is the first most bytes of s.
func cut(s string, most int) string { return s[:min(len(s), most)] }

// appendToDump puts a line into the ring buffer. It appends as much as fits, and the rest overwrites the oldest bytes.
func (l *Log) appendToDump(line string) {
	fits := cut(line, dumpSize-len(l.dump))
	l.dump, line = append(l.dump, fits...), line[len(fits):]
	for line != "" {
		n := copy(l.dump[l.dumpAt:], line)
		l.dumpAt, line = (l.dumpAt+n)%dumpSize, line[n:]
	}
}

// Dump returns the newest lines, up to 1 MiB, each with its time in seconds
// since 1970.
func (l *Log) Dump() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]byte, 0, len(l.dump))
	out = append(out, l.dump[l.dumpAt:]...)
	out = append(out, l.dump[:l.dumpAt]...)
	if len(l.dump) == dumpSize { // The beginning of the oldest line may have been overwritten.
		return out[bytes.IndexByte(out, '\n')+1:]
	}
	return out
}

// Reopen reopens the log file after rotation.
func (l *Log) Reopen() { l.file.reopen() }

// Close writes what is left, and waits at most endLimit for a log that hangs. It must be called only once.
func (l *Log) Close() {
	l.mu.Lock()
	l.writeCounts(l.kinds.Flush())
	l.mu.Unlock()
	close(l.ended)
	start := time.Now()
	l.file.queue.Flush(endLimit)
	l.stderrQueue.Flush(max(0, endLimit-time.Since(start)))
}
