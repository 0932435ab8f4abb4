package agents

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/haobox/haobox/platform"
)

// Folders of the agents that run servers; rgmanager's agents use the same.
const (
	pidRoot  = "/var/run/cluster"
	confRoot = "/etc/cluster"
	logRoot  = "/var/log/cluster"
)

const (
	// shutdownWait is how long a server may take to end when shutdown_wait is
	// not given or 0: the default of rgmanager's agents.
	shutdownWait = 20 * time.Second
	// startLimit is for a server's program to go to the background, for its pid
	// file to appear then, and for its first answer. Our choice: agents of rgmanager have no limit.
	startLimit = 60 * time.Second
	// checkLimit is for a server's check of its configuration. Our choice: below the
	// 10 s that rgmanager gives a status.
	checkLimit = 8 * time.Second
	// signalWait is between a stronger signal and the verdict. Our choice.
	signalWait = 5 * time.Second
	// pollInterval is between two looks at a process that starts or ends.
	pollInterval = 100 * time.Millisecond
)

// server is what the agents of servers with a pid file have in common: texts,
// file names, what running means, and how to end one.
type server struct {
	kill Kill
	// programs are the base names of its executables.
	programs []string
	// pidFile is the path of its pid file.
	pidFile string
	// paired says that it is one of two daemons. Their agent logs the start and stop for both.
	paired bool
	// wrapped says that the program is configured and may start one of another name.
	wrapped bool
	// extraProcesses lists more processes that belong to it although no pid file says so.
	extraProcesses func(c *Call) []int
	// readiness tells whether it has started.
	readiness readinessCheck
}

// settings are the checked parameters that a server is started with.
type settings struct {
	program string
	options []string
	startup time.Duration // startup_wait, where the agent has it
}

// serverAgent returns the agent of a server. Its actions only run for a resource whose
// name has passed CheckName; start runs after verify.
func serverAgent(typ string, verify, start, stop, status Action) *Agent {
	return &Agent{
		Type: typ, Start: start, InProcess: (*Call).isStatusCheck,
		Validate: func(ctx context.Context, c *Call) error { return verifyServer(ctx, c, verify) },
		Stop: func(ctx context.Context, c *Call) error {
			if err := CheckName(c); err != nil {
				return NeverStarted(c, err)
			}
			return stop(ctx, c)
		},
		Status: func(ctx context.Context, c *Call) error {
			if err := CheckName(c); err != nil {
				return err
			}
			return status(ctx, c)
		},
	}
}

// CheckName checks that the resource's name is safe in paths and configuration files.
func CheckName(c *Call) error {
	bad := func(r rune) bool { return unicode.IsControl(r) || strings.ContainsRune("/\\\"'%$\ufffd", r) }
	if c.Name == "" {
		return Fail(BadArguments, "no name for the %s resource", c.Type)
	}
	if strings.ContainsFunc(c.Name, bad) || len(c.Name) > 200 {
		return Fail(BadArguments, "name of the %s resource is %q; it names files, so it must have no slash, quote, "+
			"backslash, $, %% or control character and at most 200 bytes", c.Type, c.Name)
	}
	return nil
}

// verifyServer checks what every server needs, and then calls verify.
func verifyServer(ctx context.Context, c *Call, verify Action) error {
	c.Debugf("Verifying Configuration Of %s", c.Instance())
	if err := CheckName(c); err != nil {
		return err
	}
	if c.Param("service_name") == "" && c.Dialect != OCF { // Pacemaker has no services
		return Fail(BadArguments, "Service %s Is Not A Child Of A Service", c.Instance())
	}
	return verify(ctx, c)
}

func pidFile(c *Call) string { return pidRoot + "/" + c.Type + "/" + c.Instance() + ".pid" }

// pidState is what a pid file says.
type pidState uint8

const (
	pidNone  pidState = iota // no file, or an empty one
	pidStale                 // of a process that has ended
	pidAlive                 // of a process that runs
)

// readPID reads the pid file. It is a hint alone: the process must belong to the
// resource.
func (s *server) readPID(c *Call) (pid int, state pidState) {
	pid, written := c.readPIDFile(s.pidFile)
	switch {
	case pid == 0 && written.IsZero():
		return 0, pidNone
	case pid == 0 || !Alive(c, pid) || !s.isServer(c, pid):
		return pid, pidStale
	}
	return pid, pidAlive
}

// isServer reports whether a process is the server, whoever wrote its number down.
func (s *server) isServer(c *Call, pid int) bool {
	program := s.runsProgram(c, pid)
	mine, sure := c.ownsProcess(pid)
	return program && (mine || !sure) || s.wrapped && mine
}

// runsProgram reports whether a process runs one of the server's programs.
func (s *server) runsProgram(c *Call, pid int) bool {
	exe, err := c.Env.FS.Readlink(ProcFile(pid, "exe"))
	return err == nil && slices.Contains(s.programs, path.Base(strings.TrimSuffix(exe, " (deleted)")))
}

func ProcFile(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// leftovers lists processes of the server whose main process has ended: those of its
// programs that belong to the resource or are in its process group, and its own.
func (s *server) leftovers(c *Call, leader int) []int {
	out := s.processGroup(c, leader)
	for _, pid := range c.resourceProcesses() {
		if s.runsProgram(c, pid) {
			out = append(out, pid)
		}
	}
	if s.extraProcesses != nil {
		out = append(out, s.extraProcesses(c)...)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// processGroup lists the processes of a process group that run one of the server's
// programs, but for the leader. Those of another resource are none.
func (s *server) processGroup(c *Call, leader int) []int {
	return slices.DeleteFunc(processGroupMembers(c, leader), func(pid int) bool {
		return pid == leader || !s.isServer(c, pid)
	})
}

// findMain is the process that the others of the server come from, by the control
// group: for a server whose pid file does not tell. 0 is none.
func (s *server) findMain(c *Call) int {
	left := s.leftovers(c, 0)
	if len(left) == 1 {
		return left[0]
	}
	parents := make([]int, len(left))
	for i, pid := range left {
		parents[i] = platform.ParentPID(c.ReadText(ProcFile(pid, "stat"))) // 0: it has ended
	}
	for i, pid := range left {
		if slices.Contains(parents, pid) && !slices.Contains(left, parents[i]) {
			return pid
		}
	}
	return 0
}

// processGroupMembers lists the processes of a process group that are alive.
func processGroupMembers(c *Call, group int) []int {
	if group < 2 {
		return nil
	}
	return c.pids(func(pid int) bool {
		f := platform.StatFields(c.ReadText(ProcFile(pid, "stat")))
		return len(f) > 2 && f[2] == strconv.Itoa(group) && Alive(c, pid)
	})
}

// monitor is status without the configuration: the pid file and its process. It
// looks at the run-time folder and at the kernel's tables alone, which cannot block.
func (s *server) monitor(ctx context.Context, c *Call) error {
	if err := s.checkExists(c); err != nil {
		return err
	}
	pid, _ := s.readPID(c)
	return c.checkNotSuspended(ctx, pid)
}

// checkExists fails unless the pid file names the server's process.
func (s *server) checkExists(c *Call) error {
	c.Debugf("Monitoring Service %s", c.Instance())
	pid, state := s.readPID(c)
	if state == pidAlive {
		c.Debugf("Monitoring Service %s > Service Is Running", c.Instance())
		return nil
	}
	if state == pidNone {
		c.logNotRunning("Checking Existence Of File %s [%s] > Failed", s.pidFile, c.Instance())
		if left := s.leftovers(c, 0); len(left) > 0 {
			c.logNotRunning("Monitoring Service %s > Service Has Lost Its PID File, But Process %d Runs",
				c.Instance(), left[0])
			return Quiet(Generic)
		}
		c.logNotRunning("Monitoring Service %s > Service Is Not Running", c.Instance())
		return Quiet(NotRunning)
	}
	c.logNotRunning("Monitoring Service %s > Service Is Not Running: process %d has ended and left %s",
		c.Instance(), pid, s.pidFile)
	return Quiet(c.Dialect.code(Generic, NotRunning))
}

// beginStart opens a start: done is true if that is all, because of an error or because the
// server runs already. Then it has to answer within the limit: its first start may have been cut off.
func (s *server) beginStart(ctx context.Context, c *Call, limit time.Duration) (done bool, err error) {
	if s.checkExists(c) != nil {
		err = s.prepare(ctx, c)
		return err != nil, err
	}
	if err := s.awaitReady(ctx, c, limit, nil); err != nil {
		return true, finishStart(c, err)
	}
	return true, nil
}

// prepare makes the folder of the pid file, removes a stale one, and ends what is left
// of an earlier start.
func (s *server) prepare(ctx context.Context, c *Call) error {
	if !s.paired {
		c.Infof("Starting Service %s", c.Instance())
	}
	if err := c.Env.FS.MkdirAll(path.Dir(s.pidFile), 0o755); err != nil {
		return Fail(Generic, "make the folder of pid file %s: %w", s.pidFile, err)
	}
	pid, state := s.readPID(c)
	if !s.endLeftovers(ctx, c, pid) {
		return Fail(Generic, "Starting Service %s > Failed: processes %v of an earlier start do not end",
			c.Instance(), s.leftovers(c, pid))
	}
	if state == pidStale {
		c.Warnf("Removing stale pid file %s", s.pidFile)
	}
	if err := c.Env.FS.Remove(s.pidFile); err != nil && !isMissing(err) {
		return Fail(Generic, "remove stale pid file %s: %w", s.pidFile, err)
	}
	return nil
}

// launch runs a program that goes to the background by itself, and waits for its pid file.
// why picks the reason for a failure from the output.
func (s *server) launch(ctx context.Context, c *Call, cmd platform.Cmd, why func(Output) string) error {
	cmd.Limit = c.Budget(startLimit)
	o, err := c.Run(ctx, cmd)
	if err != nil {
		return err
	}
	if !o.OK() {
		return errors.New(why(o))
	}
	c.Poll(ctx, pollInterval, cmd.Limit, func() bool { _, err = s.runningPID(c); return err == nil })
	if err != nil {
		return fmt.Errorf("%w after %v", err, cmd.Limit)
	}
	return nil
}

// finishStart logs how a start has ended, and returns its result.
func finishStart(c *Call, err error) error {
	if err != nil {
		c.Errorf("Starting Service %s > Failed: %v", c.Instance(), err)
		return Quiet(Code(err))
	}
	c.Infof("Starting Service %s > Succeed", c.Instance())
	return nil
}

// stopStep is a signal and the time a server may take to obey.
type stopStep struct {
	signal int
	wait   time.Duration
}

// stop stops the server: the signals in turn, until the process has ended. What
// was started by a main process that is gone is ended as well.
func (s *server) stop(ctx context.Context, c *Call, steps ...stopStep) error {
	inst := c.Instance()
	if !s.paired {
		c.Infof("Stopping Service %s", inst)
	}
	pid, main := s.processToStop(c)
	if c.suspension([]int{main}) != "" {
		c.resume(s.kill, append(s.leftovers(c, main), main)...)
	}
	if err := s.escalate(ctx, c, main, steps); err != nil {
		return err
	}
	gone := !Alive(c, main)
	if gone {
		gone = s.endLeftovers(ctx, c, pid)
	}
	if gone && !s.paired {
		gone = c.endLeftovers(ctx, s.kill, signalWait)
	}
	if !gone {
		c.Errorf("Stopping Service %s > Failed - Timeout Error", inst)
		return Quiet(Generic)
	}
	if _, state := s.readPID(c); state == pidStale {
		if err := c.Env.FS.Remove(s.pidFile); err != nil && !isMissing(err) {
			c.Warnf("Remove pid file %s: %v", s.pidFile, err)
		}
	}
	if !s.paired {
		c.Infof("Stopping Service %s > Succeed", inst)
	}
	return nil
}

// processToStop returns the number in the pid file, and the main process or 0.
func (s *server) processToStop(c *Call) (pid, main int) {
	pid, state := s.readPID(c)
	if state == pidNone {
		say := c.Errorf
		if c.Dialect == OCF {
			say = c.Infof // Pacemaker stops what does not run as a matter of course
		}
		say("Checking Existence Of File %s [%s] > Failed - File Doesn't Exist", s.pidFile, c.Instance())
	}
	switch {
	case state == pidAlive:
		return pid, pid
	case state == pidStale && pid != 0 && !Alive(c, pid):
		return pid, 0 // it has ended
	}
	return pid, s.findMain(c)
}

// escalate sends one signal after the other until the main process has ended.
func (s *server) escalate(ctx context.Context, c *Call, main int, steps []stopStep) error {
	inst := c.Instance()
	for _, st := range steps {
		if !Alive(c, main) {
			break
		}
		if err := s.kill(main, st.signal); err != nil && Alive(c, main) {
			c.Errorf("Stopping Service %s > Failed: send signal %d to process %d: %v", inst, st.signal, main, err)
			return Quiet(Generic)
		}
		again := c.Env.Clock.Now().Add(signalWait)
		ended := c.Poll(ctx, pollInterval, st.wait, func() bool {
			if now := c.Env.Clock.Now(); st.signal == SIGTERM && now.After(again) {
				// A server that was just starting may have lost the first one.
				_ = s.kill(main, st.signal)
				again = now.Add(signalWait)
			}
			return !Alive(c, main)
		})
		if ended {
			break
		}
		c.Warnf("Stopping Service %s: process %d goes on %v after signal %d", inst, main, st.wait, st.signal)
	}
	return nil
}

// endLeftovers ends what a dead main process left behind and reports whether all of
// it is gone.
func (s *server) endLeftovers(ctx context.Context, c *Call, leader int) bool {
	return c.terminate(ctx, s.kill, func() []int { return s.leftovers(c, leader) })
}

// stopWait is shutdownWaitOf for a stop, which a wrong parameter does not prevent.
func stopWait(c *Call, def time.Duration) time.Duration {
	d, err := shutdownWaitOf(c, def)
	if err != nil {
		c.Warnf("%v; a stop waits %v", err, def)
		return def
	}
	return d
}

// NeverStarted logs an error that would have prevented any start, and lets the stop succeed.
func NeverStarted(c *Call, err error) error {
	c.Warnf("%v; so it was never started", err)
	return nil
}

// shutdownWaitOf returns the parameter shutdown_wait. 0 stands for the default: a stop that does not wait
// could not know its result.
func shutdownWaitOf(c *Call, def time.Duration) (time.Duration, error) {
	d, err := c.Seconds("shutdown_wait", def)
	if d == 0 {
		d = def
	}
	return d, err
}

// StartInBackground starts a program that stays, in its own process group, with its
// output appended to a file below /var/log/cluster. gone reports whether it has
// ended; nothing stops it when the action ends.
func StartInBackground(
	ctx context.Context, c *Call, cmd platform.Cmd,
) (p platform.Process, gone func() bool, log string, err error) {
	real, err := c.Find(cmd.Path)
	if err != nil {
		return nil, nil, "", err
	}
	cmd.Path = real
	log = OutputFile(c.Type, c.Name)
	// A file and no pipe, because the program outlives its reader.
	f, err := openOutput(c.Env.FS, log)
	if err != nil {
		return nil, nil, "", Fail(Generic, "open the log %s: %w", log, err)
	}
	defer f.Close()
	cmd.Stdout, cmd.Stderr = f, f
	cmd.Env = append(cmd.Env, instanceVariable+c.Instance())
	if !c.inOwnCgroup() {
		cmd.Group, cmd.StartInGroup = c.cgroupName(), true
	}
	p, err = c.Env.Runner.Start(context.WithoutCancel(ctx), cmd)
	if err != nil {
		return nil, nil, "", &Error{Code: NotInstalled, Err: err}
	}
	var ended atomic.Bool
	// It ends with the program, or with this process.
	go func() { _, _ = p.Wait(); ended.Store(true) }()
	return p, ended.Load, log, nil
}

// lastLogged is the last line of a file that is not blank, for messages.
func lastLogged(c *Call, name string) string {
	text := c.ReadText(name)
	lines := Output{Text: text[max(0, len(text)-4096):]}.Lines()
	if len(lines) == 0 {
		return ""
	}
	return lines[len(lines)-1]
}

// SplitWords splits options as a shell does, without anything that a shell would
// replace or run: blanks separate, quotes and backslashes hold together.
func SplitWords(text string) ([]string, error) {
	var out []string
	var b strings.Builder
	open, quote, escaped := false, rune(0), false
	for _, r := range text {
		switch {
		case escaped:
			if quote == '"' && r != '"' && r != '\\' {
				b.WriteByte('\\')
			}
			b.WriteRune(r)
			escaped = false
		case r == '\\' && quote != '\'':
			open, escaped = true, true
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			b.WriteRune(r)
		case r == '\'' || r == '"':
			open, quote = true, r
		case r == ' ' || r == '\t' || r == '\n':
			if open {
				out = append(out, b.String())
				b.Reset()
				open = false
			}
		default:
			open = true
			b.WriteRune(r)
		}
	}
	if quote != 0 || escaped {
		return nil, errors.New("its value ends inside a quote")
	}
	if open {
		out = append(out, b.String())
	}
	return out, nil
}

// optionWords are the words of a parameter.
func optionWords(c *Call, name string) ([]string, error) {
	v := c.Param(name)
	if strings.ContainsRune(v, 0) {
		return nil, Fail(BadArguments, "parameter %s of %s holds a NUL character", name, c.Instance())
	}
	words, err := SplitWords(v)
	if err != nil {
		return nil, Fail(BadArguments, "parameter %s of %s: %w", name, c.Instance(), err)
	}
	return words, nil
}

// optionValue returns the value of the first "-x VALUE" or "-xVALUE" among words.
func optionValue(words []string, option string) (value string, found bool) {
	for i, w := range words {
		if w == option && i+1 < len(words) {
			return words[i+1], true
		}
		if v, ok := strings.CutPrefix(w, option); ok && v != "" {
			return v, true
		}
	}
	return "", false
}
