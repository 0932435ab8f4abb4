// This file has what the four KSYS scripts share: their inputs, their log, their time limit (the "budget"), and how
// they end. A script returns an ending. Script.run prints its one line of output, updates the flag file, and returns
// the exit status to PowerHA. The flag file records how far the start of KSYS has come on this node.

package ksys

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

// LogFile is the scripts' own log.
const LogFile = "/var/ksys/log/haobox-ksys.log"

const (
	// LogFile is rotated when it has logLimit bytes, and logKeep old files are kept. Our choice.
	logLimit = 1 << 20
	logKeep  = 3
	// loggerLimit bounds one run of logger(1) or errlogger. Our choice.
	loggerLimit = 2 * time.Second
	// maxAlert is the longest message that errlogger takes, in bytes.
	maxAlert = 1024
)

// Machine holds the system access that the KSYS programs need besides platform.Env.
// applets/ksys/cmd/ksystools has the real one.
type Machine struct {
	OpenStore   func(path string) (Store, error)
	ReadTrusted func(path string) ([]byte, error)
	AppendLog   func(path, line string, limit int64, keep int) error
	// Exists reports whether there is a folder of commands. Like a command, it is not below the root of Env.FS.
	Exists func(dir string) bool
	// Resolve returns the addresses of a host.
	Resolve func(ctx context.Context, host string) ([]string, error)
	PID     int
	// Root says that the caller is root.
	Root bool
}

// Script is one call of a script.
type Script struct {
	// Name is the script's, for its output and log.
	Name     string
	Config   Config
	Env      platform.Env
	Commands Commands
	Store    Store
	Spare    Spare
	Self     Identity
	// Boot identifies the current boot, and is "-" if this system cannot tell. It is "" until bootID has looked it up.
	Boot string
	PID  int
	// Log takes one line for the log; it never fails.
	Log func(level slog.Level, text string)

	configFaults []string
	// notRoot says that the caller may not use the state directory, and so cannot start the daemon either.
	notRoot bool
	// flagless says that the startup monitor is starting the daemon, because it cannot keep a flag file.
	flagless bool
	// byPowerHA says that acquiring has found this start to be PowerHA's.
	byPowerHA bool
	// alerts are what a person must see. They go to AIX's error log at the end of the call.
	alerts []string
	// standsInFor is the leader if the script looks after the daemon of that other node, and otherwise "".
	standsInFor string

	startedAt time.Time
	budget    time.Duration
	leader    Leader // the result of the last query for RSCT's group leader
	release   func() // unlocks LockFile; nil while the script does not hold that lock
	// linePrefix returns the start of the script's line of output.
	linePrefix func() string
	// interrupted is asked after each wait; an error ends the script.
	interrupted func() error
}

// NewScript collects a script's inputs: the configuration, this node's names and
// the state directory. settings has keys and values in turn, which override the
// configuration; empty values are ignored. A faulty input is logged, and the script goes on without it.
func NewScript(env platform.Env, m Machine, name string, settings ...string) *Script {
	s := &Script{Name: name, Env: env, PID: m.PID}
	config, faults := ReadConfig(env, m)
	for i := 0; i < len(settings); i += 2 {
		if key, value := settings[i], settings[i+1]; value != "" {
			if err := config.set(key, value); err != nil {
				faults = append(faults, fmt.Errorf("parameter %s = %q: %w", key, value, err))
			}
		}
	}
	s.Config, s.Commands = config, Commands{Runner: env.Runner, Dirs: config.Path}
	s.Log = s.logTo(m.AppendLog)
	for _, fault := range faults {
		s.configFaults = append(s.configFaults, fault.Error())
		s.warn(fault.Error())
	}
	host, err := env.Hostname()
	if err != nil {
		s.fault("cannot determine the host name: " + err.Error())
	}
	s.Self = Identity{Names: NodeNames(config.Node, host), ID: nodeID(env.FS)}
	s.Spare = spareDir{files: env.FS, open: m.OpenStore}
	s.Store, err = m.OpenStore(env.FS.Path(config.StateDir))
	if err != nil {
		// The script goes on as far as it can without a state directory. Only the text of the error is kept, so that
		// later calls do not take it for a missing or unsafe flag file.
		s.Store = unusableStore{errors.New(err.Error())}
		s.fault(err.Error())
		switch {
		case isUnsafe(err):
			fmt.Fprintf(env.Stderr, "%s: %v\n", name, err)
		case !m.Root && errors.Is(err, fs.ErrPermission):
			s.notRoot = true
			fmt.Fprintf(env.Stderr, "%s: %v; run the command as root\n", name, err)
		}
	}
	return s
}

// logTo returns the function that writes one line to syslog and to LogFile.
// That it cannot be written never changes the result of a script.
func (s *Script) logTo(appendLine func(string, string, int64, int) error) func(slog.Level, string) {
	log := s.Env.Log.With(platform.AppletKey, s.Name)
	_, err := s.Env.FS.Stat("/dev/log")
	noSocket := errors.Is(err, fs.ErrNotExist)
	return func(level slog.Level, text string) {
		log.Log(context.Background(), level, text)
		if noSocket && level >= slog.LevelWarn {
			// Without a socket, logger(1) knows how this system logs.
			_, _ = s.Commands.Run(context.Background(), loggerLimit, "logger", "-p",
				"daemon."+platform.LevelName(level), "-t", s.Name, text)
		}
		when := s.now().UTC().Format(time.RFC3339)
		line := fmt.Sprintf("%s %s[%d] %s: %s\n",
			when, s.Name, s.PID, platform.LevelName(level), strings.ReplaceAll(text, "\n", " "))
		if appendLine(s.Env.FS.Path(LogFile), line, logLimit, logKeep) != nil {
			if s.Env.FS.MkdirAll("/var/ksys/log", 0o755) == nil {
				_ = appendLine(s.Env.FS.Path(LogFile), line, logLimit, logKeep)
			}
		}
	}
}

// crit is for what needs a person, such as a planted file or a leader that nobody can name.
func (s *Script) crit(text string) {
	s.Log(platform.LevelCrit, text)
	s.alerts = append(s.alerts, text)
}

// raiseAlerts writes the alerts to AIX's error log, which errpt shows. Unlike syslog, that needs no configuration.
func (s *Script) raiseAlerts(ctx context.Context) {
	if len(s.alerts) == 0 {
		return
	}
	text := "KSYS: " + s.Name + ": " + strings.Join(s.alerts, "; ")
	text = strings.ToValidUTF8(text[:min(len(text), maxAlert)], "")
	// Linux has no such command, and the text is in the logs anyway.
	_, _ = s.Commands.Run(ctx, loggerLimit, "errlogger", text)
}

func (s *Script) fault(text string)  { s.Log(slog.LevelError, text) }
func (s *Script) warn(text string)   { s.Log(slog.LevelWarn, text) }
func (s *Script) inform(text string) { s.Log(slog.LevelInfo, text) }

// logError logs an error that does not matter for the result.
func (s *Script) logError(err error) {
	if err != nil {
		s.warn(err.Error())
	}
}

// Node is the name that this node goes by in files and messages.
func (s *Script) Node() string {
	if len(s.Self.Names) == 0 {
		return "-"
	}
	return s.Self.Names[0]
}

func (s *Script) now() time.Time { return s.Env.Clock.Now() }

// timeLeft is what is left of the script's budget.
func (s *Script) timeLeft() time.Duration { return s.budget - s.now().Sub(s.startedAt) }

// limit returns the time limit of a command: d, cut down to what is left of the budget, but at least a second.
func (s *Script) limit(d time.Duration) time.Duration { return max(min(d, s.timeLeft()), time.Second) }

// sleep waits. An error ends the script: somebody asked for that, its time is
// used up, or a signal came.
func (s *Script) sleep(ctx context.Context, d time.Duration) error {
	if err := s.Env.Clock.Sleep(ctx, d); err != nil {
		return err
	}
	return s.interrupted()
}

// ending is the result of a script: its exit status and its line.
type ending struct {
	code int
	// verdict is the first word of the line, such as "OK" or "FAIL", and text is the rest. Without a verdict, there
	// is no line.
	verdict, text string
	// flag is the new state of the flag file, if there is such a file. "" leaves the file as it is.
	flag FlagState
	// quiet keeps a repeated success out of the log.
	quiet bool
}

func (e ending) String() string { return e.verdict + " " + e.text }

// exitError is the failure of a step, which ends the script.
type exitError struct{ ending }

func (e *exitError) Error() string { return e.String() }

// endingOf returns the end of a script whose step has failed.
func endingOf(err error) ending {
	if failure, is := errors.AsType[*exitError](err); is {
		return failure.ending
	}
	return ending{code: exitKilled} // A wait was cut short: by a signal, or because a simulated node has gone down.
}

// end ends the script with a line about this node.
func (s *Script) end(e ending) ending {
	e.text = s.linePrefix() + " " + e.text
	return e
}

func (s *Script) exitOK(text string) ending {
	return s.end(ending{code: ExitOK, verdict: "OK", text: text})
}

func (s *Script) exitFailed(code int, text string) ending {
	return s.end(ending{code: code, verdict: "FAIL", text: text, flag: FlagFailed})
}

// Exit statuses for a signal, as a shell reports them.
const (
	exitHangup    = 128 + 1
	exitInterrupt = 128 + 2
	exitKilled    = 128 + 9
	exitTerminate = 128 + 15
)

// run runs a script, prints its line and returns its exit status. When ctx is
// done the script ends at its next wait with the status of the signal.
func (s *Script) run(ctx context.Context, script func(ctx context.Context) ending) int {
	s.startedAt = s.now()
	s.linePrefix = func() string { return "node=" + s.Node() }
	s.interrupted = func() error { return nil }
	s.alerts, s.standsInFor = nil, ""
	defer s.unlock()
	end := script(ctx)
	switch {
	case ctx.Err() != nil:
		return signalStatus(ctx)
	case end.verdict == "":
		return end.code
	}
	if end.flag != "" {
		s.markFlag(ctx, end.flag)
	}
	fmt.Fprintf(s.Env.Stdout, "%s: %v\n", s.Name, end)
	level := slog.LevelInfo
	if end.verdict == "FAIL" {
		level = slog.LevelError
	}
	if !end.quiet {
		s.Log(level, fmt.Sprintf("%v rc=%d", end, end.code))
	}
	s.raiseAlerts(ctx)
	return end.code
}

// signalStatus returns the exit status for the signal that has ended ctx. signal.NotifyContext names the signal only
// in the text of the cause, such as "hangup signal received".
func signalStatus(ctx context.Context) int {
	switch cause := context.Cause(ctx).Error(); {
	case strings.HasPrefix(cause, "hangup"):
		return exitHangup
	case strings.HasPrefix(cause, "interrupt"):
		return exitInterrupt
	}
	return exitTerminate
}
