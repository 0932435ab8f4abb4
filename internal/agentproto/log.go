package agentproto

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"sync"

	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/platform"
)

// Log writes what an agent has to say: to standard error in the Python
// agents' form, to syslog, and to the debug file. It never writes a password:
// it is not given one. Its zero value takes only Debug and Trace, and drops them.
type Log struct {
	clock  platform.Clock
	stderr io.Writer
	syslog *slog.Logger
	quiet  bool
	// level is verbose_level: 1 shows what is done, 2 every message.
	level int
	debug io.Writer // It is nil without a debug file.
	// warned has the texts of WarnOnce.
	warned sync.Map
	// cause is that of the result.
	cause fence.Cause
}

// line writes one line to the debug file, and to standard error if show.
func (l *Log) line(show bool, level, text string) {
	s := LogLine(l.clock.Now(), level, text)
	if show {
		_, _ = io.WriteString(l.stderr, s)
	}
	if l.debug != nil {
		_, _ = io.WriteString(l.debug, s)
	}
}

// Fail says why the agent fails: the text that scripts know, and on a line
// of its own the detail.
func (l *Log) Fail(cause fence.Cause, text, detail string) {
	l.cause = cause
	l.line(!l.quiet, "ERROR", text)
	if detail != "" {
		l.line(!l.quiet, "ERROR", detail)
	}
	l.syslog.Error(text, slog.String("detail", detail))
}

// Warn says something that does not make the agent fail.
func (l *Log) Warn(text string) {
	l.line(!l.quiet, "WARNING", text)
	l.syslog.Warn(text)
}

// Notice says something about a success that a person may look for later.
func (l *Log) Notice(text string) {
	l.line(!l.quiet, "INFO", text)
	l.syslog.Info(text)
}

// NotSwitchedOn says why a reboot has left its guest off. An older fenced reads ErrOnDeferred, so quiet
// does not hide that.
func (l *Log) NotSwitchedOn(err error) {
	if !errors.Is(err, ErrOnDeferred) {
		l.Warn(WaitingOn.String() + ": " + err.Error())
		return
	}
	l.cause = fence.CauseOnDeferred
	l.line(true, "INFO", ErrOnDeferred.Error())
	l.syslog.Info(ErrOnDeferred.Error())
}

// WarnOnce warns of something that every connection meets again. It may be
// called from several goroutines.
func (l *Log) WarnOnce(text string) {
	if _, known := l.warned.LoadOrStore(text, true); !known {
		l.Warn(text)
	}
}

// Success records a success.
func (l *Log) Success(text string, attrs ...any) {
	l.syslog.Info(text, attrs...)
	l.line(l.level > 0, "INFO", text)
}

// Usage reports a fault of the options, and returns the exit status.
func (l *Log) Usage(err error) int {
	l.Fail(fence.CauseOf(err), err.Error(), "Please use '-h' for usage")
	return ExitFailed
}

// Records reports whether a line of that verbose_level goes anywhere.
func (l *Log) Records(level int) bool { return l.level >= level || l.debug != nil }

// Debug says what is done. It is shown from verbose_level 1 on.
func (l *Log) Debug(text string) { l.debugLine(1, text) }

// Trace records a message to or from the device. It is shown from verbose_level 2 on.
func (l *Log) Trace(text string) { l.debugLine(2, text) }

func (l *Log) debugLine(level int, text string) {
	if l.Records(level) {
		l.line(l.level >= level, "DEBUG", text)
	}
}

// configure sets up verbosity and the debug file.
func (l *Log) configure(env platform.Env, v *Values) (func(), error) {
	l.quiet = v.Bool("quiet")
	l.level = v.Int("verbose_level")
	if _, given := v.Given("verbose_level"); !given && v.Bool("verbose") {
		l.level = 1
	}
	name := v.Text("debug_file")
	if name == "" {
		return func() {}, nil
	}
	f, err := env.FS.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, usagef("Failed: cannot open the debug file: %v", err)
	}
	l.debug = f
	return func() { _ = f.Close() }, nil
}
