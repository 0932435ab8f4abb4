// This file has the start, stop and check of a server that runs in the background and writes a pid file. The pid file
// is only a hint, because it may be stale and the server's user can write it. So the process that it names must also
// run one of the server's programs, and must not belong to another resource. Leftovers are processes of the server
// that outlive its main process; both a start and a stop end them.
//
// The log messages in title case are those of rgmanager's shell agents. agents.Quiet is the error for a failure that
// has been logged already.

package servers

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const (
	// shutdownWait is how long a server may take to end when shutdown_wait is
	// not given or 0: the default of rgmanager's agents.
	shutdownWait = 20 * time.Second
	// startLimit is the time limit for a server's program to go to the background, for its pid file to appear then,
	// and for its first answer. Our choice: agents of rgmanager have no limit.
	startLimit = 60 * time.Second
)

// server is what the agents of servers with a pid file have in common: texts,
// file names, what running means, and how to end one.
type server struct {
	kill agents.Kill
	// programs are the base names of its executables.
	programs []string
	// pidFile is the path of its pid file.
	pidFile string
	// paired says that it is one of two daemons of a resource. Their agent logs the start and stop for both. The stop
	// of one daemon does not end all other processes of the resource, because the second daemon is among them.
	paired bool
	// wrapped says that the program is configured and may start one of another name.
	wrapped bool
	// extraProcesses lists more processes that belong to it although no pid file says so.
	extraProcesses func(c *agents.Call) []int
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
func serverAgent(typ string, verify, start, stop, status agents.Action) *agents.Agent {
	return &agents.Agent{
		Type: typ, Start: start, InProcess: (*agents.Call).IsStatusCheck,
		Validate: func(ctx context.Context, c *agents.Call) error { return verifyServer(ctx, c, verify) },
		Stop: func(ctx context.Context, c *agents.Call) error {
			if err := agents.CheckName(c); err != nil {
				return agents.NeverStarted(c, err)
			}
			return stop(ctx, c)
		},
		Status: func(ctx context.Context, c *agents.Call) error {
			if err := agents.CheckName(c); err != nil {
				return err
			}
			return status(ctx, c)
		},
	}
}

// verifyServer checks what every server needs, and then calls verify.
func verifyServer(ctx context.Context, c *agents.Call, verify agents.Action) error {
	c.Debugf("Verifying Configuration Of %s", c.Instance())
	if err := agents.CheckName(c); err != nil {
		return err
	}
	if c.Param("service_name") == "" && c.Dialect != agents.OCF { // Pacemaker has no services
		return agents.Fail(agents.BadArguments, "Service %s Is Not A Child Of A Service", c.Instance())
	}
	return verify(ctx, c)
}

func pidFile(c *agents.Call) string {
	return agents.RunRoot + "/" + c.Type + "/" + c.Instance() + ".pid"
}

// pidState is what a pid file says.
type pidState uint8

const (
	pidNone  pidState = iota // no file, or an empty one
	pidStale                 // of a process that has ended
	pidAlive                 // of a process that runs
)

// readPID reads the pid file. The number is only a hint, so the process must also belong to the resource.
func (s *server) readPID(c *agents.Call) (pid int, state pidState) {
	pid, written := c.ReadPIDFile(s.pidFile)
	switch {
	case pid == 0 && written.IsZero():
		return 0, pidNone
	case pid == 0, !agents.Alive(c, pid), !s.isServer(c, pid):
		return pid, pidStale
	}
	return pid, pidAlive
}

// isServer reports whether a process really is the server, no matter who wrote its number into the pid file. The
// control group or the environment of a process shows which resource it belongs to. If neither does, as for a server
// that was started by hand, its program alone decides.
func (s *server) isServer(c *agents.Call, pid int) bool {
	rightProgram := s.runsProgram(c, pid)
	ours, ownerKnown := c.OwnsProcess(pid)
	if ours {
		return rightProgram || s.wrapped
	}
	return rightProgram && !ownerKnown
}

// runsProgram reports whether a process runs one of the server's programs, even if an update has replaced the file.
func (s *server) runsProgram(c *agents.Call, pid int) bool {
	exe, err := c.Env.FS.Readlink(agents.ProcFile(pid, "exe"))
	return err == nil && slices.Contains(s.programs, path.Base(strings.TrimSuffix(exe, " (deleted)")))
}

// leftovers lists the processes that run one of the server's programs, and either belong to the resource or are in the
// process group of leader. It adds extraProcesses. leader is the number from the pid file, or 0 if there is none.
func (s *server) leftovers(c *agents.Call, leader int) []int {
	out := s.processGroup(c, leader)
	for _, pid := range c.ResourceProcesses() {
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
// programs. It leaves out the leader, and the processes of other resources.
func (s *server) processGroup(c *agents.Call, leader int) []int {
	return slices.DeleteFunc(processGroupMembers(c, leader), func(pid int) bool {
		return pid == leader || !s.isServer(c, pid)
	})
}

// findMain returns the main process of a server whose pid file does not name it, or 0. That is the only process of the
// server, or else the one that has a child among them but no parent.
func (s *server) findMain(c *agents.Call) int {
	left := s.leftovers(c, 0)
	if len(left) == 1 {
		return left[0]
	}
	parents := make([]int, len(left))
	for i, pid := range left {
		parents[i] = platform.ParentPID(c.ReadText(agents.ProcFile(pid, "stat"))) // 0: it has ended
	}
	for i, pid := range left {
		if slices.Contains(parents, pid) && !slices.Contains(left, parents[i]) {
			return pid
		}
	}
	return 0
}

// processGroupMembers lists the processes of a process group that are alive.
func processGroupMembers(c *agents.Call, group int) []int {
	if group < 2 { // 0 stands for no pid file, and 1 is the group of init.
		return nil
	}
	return c.PIDs(func(pid int) bool {
		const groupField = 2 // It follows the state and the parent.
		fields := platform.StatFields(c.ReadText(agents.ProcFile(pid, "stat")))
		inGroup := len(fields) > groupField && fields[groupField] == strconv.Itoa(group)
		return inGroup && agents.Alive(c, pid)
	})
}

// monitor checks that the pid file names the server, and that this process is not stopped or frozen. It reads only the
// run-time folder and the kernel's tables, and not the server's configuration, so it cannot block.
func (s *server) monitor(ctx context.Context, c *agents.Call) error {
	if err := s.checkExists(c); err != nil {
		return err
	}
	pid, _ := s.readPID(c)
	return c.CheckNotSuspended(ctx, pid)
}

// checkExists fails unless the pid file names the server's process.
func (s *server) checkExists(c *agents.Call) error {
	c.Debugf("Monitoring Service %s", c.Instance())
	pid, state := s.readPID(c)
	if state == pidAlive {
		c.Debugf("Monitoring Service %s > Service Is Running", c.Instance())
		return nil
	}
	if state == pidNone {
		c.LogNotRunning("Checking Existence Of File %s [%s] > Failed", s.pidFile, c.Instance())
		if left := s.leftovers(c, 0); len(left) > 0 {
			c.LogNotRunning("Monitoring Service %s > Service Has Lost Its PID File, But Process %d Is Running",
				c.Instance(), left[0])
			return agents.Quiet(agents.Generic)
		}
		c.LogNotRunning("Monitoring Service %s > Service Is Not Running", c.Instance())
		return agents.Quiet(agents.NotRunning)
	}
	c.LogNotRunning("Monitoring Service %s > Service Is Not Running: process %d has exited and left %s",
		c.Instance(), pid, s.pidFile)
	return agents.Quiet(c.Dialect.Choose(agents.Generic, agents.NotRunning))
}

// beginStart runs the first steps of a start. done is true if nothing is left to do, because of an error or because
// the server is already running. A running server must still answer within the limit, because its first start may have
// been interrupted.
func (s *server) beginStart(ctx context.Context, c *agents.Call, limit time.Duration) (done bool, err error) {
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
func (s *server) prepare(ctx context.Context, c *agents.Call) error {
	if !s.paired {
		c.Infof("Starting Service %s", c.Instance())
	}
	if err := c.Env.FS.MkdirAll(path.Dir(s.pidFile), 0o755); err != nil {
		return agents.Fail(agents.Generic, "create the directory of pid file %s: %w", s.pidFile, err)
	}
	pid, state := s.readPID(c)
	if !s.endLeftovers(ctx, c, pid) {
		return agents.Fail(agents.Generic,
			"Starting Service %s > Failed: processes %v from an earlier start did not exit",
			c.Instance(), s.leftovers(c, pid))
	}
	if state == pidStale {
		c.Warnf("Removing stale pid file %s", s.pidFile)
	}
	if err := c.Env.FS.Remove(s.pidFile); err != nil && !agents.IsMissing(err) {
		return agents.Fail(agents.Generic, "remove stale pid file %s: %w", s.pidFile, err)
	}
	return nil
}

// launch runs a program that goes to the background by itself, and waits for its pid file.
// why picks the reason for a failure from the output.
func (s *server) launch(ctx context.Context, c *agents.Call, cmd platform.Cmd, why func(agents.Output) string) error {
	cmd.Limit = c.Budget(startLimit)
	o, err := c.Run(ctx, cmd)
	if err != nil {
		return err
	}
	if !o.OK() {
		return errors.New(why(o))
	}
	// The poll leaves the result of its last look in err.
	c.Poll(ctx, agents.PollInterval, cmd.Limit, func() bool {
		_, err = s.runningPID(c)
		return err == nil
	})
	if err != nil {
		return fmt.Errorf("%w after %v", err, phrase.Duration(cmd.Limit))
	}
	return nil
}

// finishStart logs how a start has ended, and returns its result.
func finishStart(c *agents.Call, err error) error {
	if err != nil {
		c.Errorf("Starting Service %s > Failed: %v", c.Instance(), err)
		return agents.Quiet(agents.Code(err))
	}
	c.Infof("Starting Service %s > Succeed", c.Instance())
	return nil
}

// stopStep is a signal and the time a server may take to obey.
type stopStep struct {
	signal int
	wait   time.Duration
}

// stop sends the signals of steps in turn until the main process has ended, and then ends its leftovers.
func (s *server) stop(ctx context.Context, c *agents.Call, steps ...stopStep) error {
	inst := c.Instance()
	if !s.paired {
		c.Infof("Stopping Service %s", inst)
	}
	recorded, main := s.processToStop(c)
	if c.SuspensionReason([]int{main}) != "" { // A process that is stopped or frozen could not obey a signal.
		c.Resume(s.kill, append(s.leftovers(c, main), main)...)
	}
	if err := s.escalate(ctx, c, main, steps); err != nil {
		return err
	}
	if agents.Alive(c, main) || !s.endRemainder(ctx, c, recorded) {
		c.Errorf("Stopping Service %s > Failed - Timeout Error", inst)
		return agents.Quiet(agents.Generic)
	}
	if _, state := s.readPID(c); state == pidStale {
		if err := c.Env.FS.Remove(s.pidFile); err != nil && !agents.IsMissing(err) {
			c.Warnf("Remove pid file %s: %v", s.pidFile, err)
		}
	}
	if !s.paired {
		c.Infof("Stopping Service %s > Succeed", inst)
	}
	return nil
}

// endRemainder runs after the main process has ended. It ends the leftovers of the server, and then all other
// processes of the resource unless the server is paired. It reports whether they are gone.
func (s *server) endRemainder(ctx context.Context, c *agents.Call, leader int) bool {
	if !s.endLeftovers(ctx, c, leader) {
		return false
	}
	return s.paired || c.EndLeftovers(ctx, s.kill, agents.SignalWait)
}

// processToStop returns the number in the pid file, and the main process. Either may be 0. They differ if the file is
// missing or stale. Even a stale number may still name the process group of leftovers.
func (s *server) processToStop(c *agents.Call) (pid, main int) {
	pid, state := s.readPID(c)
	if state == pidNone {
		say := c.Errorf
		if c.Dialect == agents.OCF {
			say = c.Infof // Pacemaker stops what does not run as a matter of course
		}
		say("Checking Existence Of File %s [%s] > Failed - File Doesn't Exist", s.pidFile, c.Instance())
	}
	switch {
	case state == pidAlive:
		return pid, pid
	case pid != 0 && !agents.Alive(c, pid):
		return pid, 0 // The main process has ended.
	}
	return pid, s.findMain(c) // The file names no process, or one that is not the server.
}

// escalate sends one signal after the other until the main process has ended.
func (s *server) escalate(ctx context.Context, c *agents.Call, main int, steps []stopStep) error {
	inst := c.Instance()
	for _, st := range steps {
		if !agents.Alive(c, main) {
			break
		}
		if err := s.kill(main, st.signal); err != nil && agents.Alive(c, main) {
			c.Errorf("Stopping Service %s > Failed: send signal %d to process %d: %v", inst, st.signal, main, err)
			return agents.Quiet(agents.Generic)
		}
		resendAt := c.Env.Clock.Now().Add(agents.SignalWait)
		ended := c.Poll(ctx, agents.PollInterval, st.wait, func() bool {
			now := c.Env.Clock.Now()
			if st.signal == agents.SIGTERM && now.After(resendAt) {
				// A server that was just starting may have lost the first one.
				_ = s.kill(main, st.signal) // What counts is whether it ends.
				resendAt = now.Add(agents.SignalWait)
			}
			return !agents.Alive(c, main)
		})
		if ended {
			break
		}
		c.Warnf("Stopping Service %s: process %d is still running %v after signal %d", inst, main,
			phrase.Duration(st.wait), st.signal)
	}
	return nil
}

// endLeftovers ends what a dead main process left behind and reports whether all of
// it is gone.
func (s *server) endLeftovers(ctx context.Context, c *agents.Call, leader int) bool {
	return c.Terminate(ctx, s.kill, func() []int { return s.leftovers(c, leader) })
}

// stopWait is shutdownWaitOf for a stop, which a wrong parameter does not prevent.
func stopWait(c *agents.Call, def time.Duration) time.Duration {
	d, err := shutdownWaitOf(c, def)
	if err != nil {
		c.Warnf("%v; waiting %v for the stop", err, phrase.Duration(def))
		return def
	}
	return d
}

// shutdownWaitOf returns the parameter shutdown_wait. 0 stands for the default: a stop that does not wait
// could not know its result.
func shutdownWaitOf(c *agents.Call, def time.Duration) (time.Duration, error) {
	d, err := c.Seconds("shutdown_wait", def)
	if d == 0 {
		d = def
	}
	return d, err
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
