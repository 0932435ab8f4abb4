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
	// lastWait is between a stronger signal and the verdict. Our choice.
	lastWait = 5 * time.Second
	// pollInterval is between two looks at a process that starts or ends.
	pollInterval = 100 * time.Millisecond
)

// server is what the agents of servers with a pid file have in common: texts,
// file names, what running means, and how to end one.
type server struct {
	kill Kill
	// programs are the base names of its executables.
	programs []string
	// pid is the pid file's path.
	pid string
	// second is one of a pair of servers whose first one says what happens.
	second bool
	// wrapped: the program is configured and may start one of another name.
	wrapped bool
	// own lists more processes that belong to it although no pid file says so.
	own func(c *Call) []int
	// ask tells whether it has started.
	ask question
}

// settings are the checked parameters that a server is started with.
type settings struct {
	program string
	options []string
	startup time.Duration // startup_wait, where the agent has it
}

// serverAgent returns the agent of a server. Its actions only run for a resource whose
// name has passed checkName; start runs after verify.
func serverAgent(typ string, verify, start, stop, status Action) *Agent {
	return &Agent{
		Type: typ, Start: start, InProcess: (*Call).checking,
		Validate: func(ctx context.Context, c *Call) error { return verifyServer(ctx, c, verify) },
		Stop: func(ctx context.Context, c *Call) error {
			if err := checkName(c); err != nil {
				return neverStarted(c, err)
			}
			return stop(ctx, c)
		},
		Status: func(ctx context.Context, c *Call) error {
			if err := checkName(c); err != nil {
				return err
			}
			return status(ctx, c)
		},
	}
}

// checkName checks that the resource's name is safe in paths and configuration files.
func checkName(c *Call) error {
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
	if err := checkName(c); err != nil {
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

// look reads the pid file. It is a hint alone: the process must belong to the
// resource.
func (s *server) look(c *Call) (pid int, state pidState) {
	pid, written := c.hint(s.pid)
	switch {
	case pid == 0 && written.IsZero():
		return 0, pidNone
	case pid == 0 || !Alive(c, pid) || !s.serves(c, pid):
		return pid, pidStale
	}
	return pid, pidAlive
}

// serves reports whether a process is the server, whoever wrote its number down.
func (s *server) serves(c *Call, pid int) bool {
	program := s.ours(c, pid)
	mine, sure := c.belongs(pid)
	return program && (mine || !sure) || s.wrapped && mine
}

// ours reports whether a process runs one of the server's programs.
func (s *server) ours(c *Call, pid int) bool {
	exe, err := c.Env.FS.Readlink(procFile(pid, "exe"))
	return err == nil && slices.Contains(s.programs, path.Base(strings.TrimSuffix(exe, " (deleted)")))
}

func procFile(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// left lists processes of the server whose main process has ended: those of its
// programs that belong to the resource or are in its process group, and its own.
func (s *server) left(c *Call, leader int) []int {
	out := s.group(c, leader)
	for _, pid := range c.members() {
		if s.ours(c, pid) {
			out = append(out, pid)
		}
	}
	if s.own != nil {
		out = append(out, s.own(c)...)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// group lists the processes of a process group that run one of the server's
// programs, but for the leader. Those of another resource are none.
func (s *server) group(c *Call, leader int) []int {
	return slices.DeleteFunc(members(c, leader), func(pid int) bool { return pid == leader || !s.serves(c, pid) })
}

// main is the process that the others of the server come from, by the control
// group: for a server whose pid file does not tell. 0 is none.
func (s *server) main(c *Call) int {
	left := s.left(c, 0)
	if len(left) == 1 {
		return left[0]
	}
	parents := make([]int, len(left))
	for i, pid := range left {
		parents[i] = platform.ParentPID(c.read(procFile(pid, "stat"))) // 0: it has ended
	}
	for i, pid := range left {
		if slices.Contains(parents, pid) && !slices.Contains(left, parents[i]) {
			return pid
		}
	}
	return 0
}

// members lists the processes of a process group that are alive.
func members(c *Call, group int) []int {
	if group < 2 {
		return nil
	}
	return c.pids(func(pid int) bool {
		f := platform.StatFields(c.read(procFile(pid, "stat")))
		return len(f) > 2 && f[2] == strconv.Itoa(group) && Alive(c, pid)
	})
}

// monitor is status without the configuration: the pid file and its process. It
// looks at the run-time folder and at /proc alone, which cannot block.
func (s *server) monitor(c *Call) error {
	c.Debugf("Monitoring Service %s", c.Instance())
	pid, state := s.look(c)
	if state == pidAlive {
		c.Debugf("Monitoring Service %s > Service Is Running", c.Instance())
		return nil
	}
	if state == pidNone {
		c.absentf("Checking Existence Of File %s [%s] > Failed", s.pid, c.Instance())
		if left := s.left(c, 0); len(left) > 0 {
			c.absentf("Monitoring Service %s > Service Has Lost Its PID File, But Process %d Runs",
				c.Instance(), left[0])
			return Quiet(Generic)
		}
		c.absentf("Monitoring Service %s > Service Is Not Running", c.Instance())
		return Quiet(NotRunning)
	}
	c.absentf("Monitoring Service %s > Service Is Not Running: process %d has ended and left %s",
		c.Instance(), pid, s.pid)
	return Quiet(c.Dialect.code(Generic, NotRunning))
}

// begin opens a start: done is true if that is all, because of an error or because the
// server runs already. Then it has to answer within the limit: its first start may have been cut off.
func (s *server) begin(ctx context.Context, c *Call, limit time.Duration) (done bool, err error) {
	if s.monitor(c) != nil {
		err = s.prepare(ctx, c)
		return err != nil, err
	}
	if err := s.ready(ctx, c, limit, nil); err != nil {
		return true, started(c, err)
	}
	return true, nil
}

// prepare makes the folder of the pid file, removes a stale one, and ends what is left
// of an earlier start.
func (s *server) prepare(ctx context.Context, c *Call) error {
	if !s.second {
		c.Infof("Starting Service %s", c.Instance())
	}
	if err := c.Env.FS.MkdirAll(path.Dir(s.pid), 0o755); err != nil {
		return Fail(Generic, "make the folder of pid file %s: %w", s.pid, err)
	}
	pid, state := s.look(c)
	if !s.sweep(ctx, c, pid) {
		return Fail(Generic, "Starting Service %s > Failed: processes %v of an earlier start do not end",
			c.Instance(), s.left(c, pid))
	}
	if state == pidStale {
		c.Warnf("Removing stale pid file %s", s.pid)
	}
	if err := c.Env.FS.Remove(s.pid); err != nil && !isMissing(err) {
		return Fail(Generic, "remove stale pid file %s: %w", s.pid, err)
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
	c.Poll(ctx, pollInterval, cmd.Limit, func() bool { _, err = s.runs(c); return err == nil })
	if err != nil {
		return fmt.Errorf("%w after %v", err, cmd.Limit)
	}
	return nil
}

// started logs how a start has ended, and returns its result.
func started(c *Call, err error) error {
	if err != nil {
		c.Errorf("Starting Service %s > Failed: %v", c.Instance(), err)
		return Quiet(Code(err))
	}
	c.Infof("Starting Service %s > Succeed", c.Instance())
	return nil
}

// step is a signal and the time a server may take to obey.
type step struct {
	signal int
	wait   time.Duration
}

// end stops the server: the signals in turn, until the process has ended. What
// was started by a main process that is gone is ended as well.
func (s *server) end(ctx context.Context, c *Call, steps ...step) error {
	inst := c.Instance()
	if !s.second {
		c.Infof("Stopping Service %s", inst)
	}
	pid, main := s.toStop(c)
	if err := s.escalate(ctx, c, main, steps); err != nil {
		return err
	}
	if Alive(c, main) || !s.sweep(ctx, c, pid) || !s.second && !c.clear(ctx, s.kill, lastWait) {
		c.Errorf("Stopping Service %s > Failed - Timeout Error", inst)
		return Quiet(Generic)
	}
	if _, state := s.look(c); state == pidStale {
		if err := c.Env.FS.Remove(s.pid); err != nil && !isMissing(err) {
			c.Warnf("Remove pid file %s: %v", s.pid, err)
		}
	}
	if !s.second {
		c.Infof("Stopping Service %s > Succeed", inst)
	}
	return nil
}

// toStop returns the number in the pid file, and the main process or 0.
func (s *server) toStop(c *Call) (pid, main int) {
	pid, state := s.look(c)
	if state == pidNone {
		say := c.Errorf
		if c.Dialect == OCF {
			say = c.Infof // Pacemaker stops what does not run as a matter of course
		}
		say("Checking Existence Of File %s [%s] > Failed - File Doesn't Exist", s.pid, c.Instance())
	}
	main = pid
	switch {
	case state == pidAlive:
	case state == pidStale && pid != 0 && !Alive(c, pid):
		main = 0 // it has ended
	default:
		main = s.main(c)
	}
	return pid, main
}

// escalate sends one signal after the other until the main process has ended.
func (s *server) escalate(ctx context.Context, c *Call, main int, steps []step) error {
	inst := c.Instance()
	for _, st := range steps {
		if !Alive(c, main) {
			break
		}
		if err := s.kill(main, st.signal); err != nil && Alive(c, main) {
			c.Errorf("Stopping Service %s > Failed: send signal %d to process %d: %v", inst, st.signal, main, err)
			return Quiet(Generic)
		}
		again := c.Env.Clock.Now().Add(lastWait)
		if c.Poll(ctx, pollInterval, st.wait, func() bool {
			if now := c.Env.Clock.Now(); st.signal == SIGTERM && now.After(again) {
				// A server that was just starting may have lost the first one.
				_ = s.kill(main, st.signal)
				again = now.Add(lastWait)
			}
			return !Alive(c, main)
		}) {
			break
		}
		c.Warnf("Stopping Service %s: process %d goes on %v after signal %d", inst, main, st.wait, st.signal)
	}
	return nil
}

// sweep ends what a dead main process left behind and reports whether all of
// it is gone.
func (s *server) sweep(ctx context.Context, c *Call, leader int) bool {
	return c.reap(ctx, s.kill, func() []int { return s.left(c, leader) })
}

// patience is waitFor for a stop, which a wrong parameter does not prevent.
func patience(c *Call, def time.Duration) time.Duration {
	d, err := waitFor(c, def)
	if err != nil {
		c.Warnf("%v; a stop waits %v", err, def)
		return def
	}
	return d
}

// neverStarted is the end of a stop of what no start would have accepted.
func neverStarted(c *Call, err error) error {
	c.Warnf("%v; so it was never started", err)
	return nil
}

// waitFor is shutdown_wait. 0 stands for the default: a stop that does not wait
// could not know its result.
func waitFor(c *Call, def time.Duration) (time.Duration, error) {
	d, err := c.Seconds("shutdown_wait", def)
	if d == 0 {
		d = def
	}
	return d, err
}

// background starts a program that stays, in its own process group, with its
// output appended to a file below /var/log/cluster. gone reports whether it has
// ended; nothing stops it when the action ends.
func background(
	ctx context.Context, c *Call, cmd platform.Cmd,
) (p platform.Process, gone func() bool, log string, err error) {
	real, err := c.Find(cmd.Path)
	if err != nil {
		return nil, nil, "", err
	}
	cmd.Path = real
	log = outputFile(c.Type, c.Name)
	// A file and no pipe, because the program outlives its reader.
	f, err := openOutput(c.Env.FS, log)
	if err != nil {
		return nil, nil, "", Fail(Generic, "open the log %s: %w", log, err)
	}
	defer f.Close()
	cmd.Stdout, cmd.Stderr = f, f
	cmd.Env = append(cmd.Env, instanceVariable+c.Instance())
	if !c.contained() {
		cmd.Group, cmd.Stays = c.groupName(), true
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
	text := c.read(name)
	lines := Output{Text: text[max(0, len(text)-4096):]}.Lines()
	if len(lines) == 0 {
		return ""
	}
	return lines[len(lines)-1]
}

// Words splits options as a shell does, without anything that a shell would
// replace or run: blanks separate, quotes and backslashes hold together.
func Words(text string) ([]string, error) {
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
		return nil, fmt.Errorf("%q ends inside a quote", text)
	}
	if open {
		out = append(out, b.String())
	}
	return out, nil
}

// options are the words of a parameter.
func options(c *Call, name string) ([]string, error) {
	v := c.Param(name)
	if strings.ContainsRune(v, 0) {
		return nil, Fail(BadArguments, "parameter %s of %s holds a NUL character", name, c.Instance())
	}
	words, err := Words(v)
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
