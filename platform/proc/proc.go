// Package proc starts and ends programs: the real platform.Runner.
//
// A program gets a process group of its own, and on request a control group, so that a timeout can kill all that it
// has started. A daemon starts its programs through a "launcher", a small process that then executes the program (see
// UseLauncher). A failure to load the program is then known only after the start, from the methods of launch.
package proc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc/launcher"
)

// outputGrace is how long Wait goes on reading output after the program's own
// end: a daemon that it left behind may hold the pipe open forever.
const outputGrace = 500 * time.Millisecond

// Runner runs programs of this machine, each in a process group of its own.
type Runner struct{}

// Run starts cmd and waits for its end.
func (r Runner) Run(ctx context.Context, cmd platform.Cmd) (platform.Result, error) {
	p, err := r.Start(ctx, cmd)
	if err != nil {
		return platform.Result{ExitCode: -1}, err
	}
	return p.Wait()
}

// Start starts cmd. After a success, the caller must call Wait, which frees its pipes and its control group.
func (Runner) Start(ctx context.Context, cmd platform.Cmd) (platform.Process, error) {
	cancel := context.CancelFunc(func() {})
	if cmd.Limit > 0 {
		ctx, cancel = platform.WithLimit(ctx, cmd.Limit)
	}
	p := &process{cancel: cancel, grace: cmd.Grace}
	// spare is a reserve of file descriptors. If this process has run out of them, it frees some and retries.
	err := spare.start(func() error { return p.begin(ctx, cmd) })
	if err != nil {
		cancel()
		return nil, fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	// Ask the launcher whether the program could be loaded. If ctx has ended, that may have killed the launcher, so it
	// is left to Wait to report a timeout.
	if err := p.launch.failure(); err != nil && ctx.Err() == nil {
		_, _ = p.Wait() // It can add nothing to err.
		return nil, fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	return p, nil
}

// begin starts cmd in a control group of its own, if it asks for one and the machine allows it. Otherwise it starts
// cmd without one.
func (p *process) begin(ctx context.Context, cmd platform.Cmd) error {
	if cmd.Contained || cmd.Group != "" {
		p.group = newCgroup(cmd.Group, cmd.StartInGroup)
	}
	err := p.start(ctx, cmd)
	if err != nil && p.group != nil {
		const killed = false
		p.group.release(killed)
		p.group = nil
		if platform.Unknown(err) { // The machine lacks resources, which is not the fault of the group.
			return err
		}
		// Kernels before 5.7 and emulators cannot start a process in a control group, so try again without it.
		err = p.start(ctx, cmd)
	}
	return err
}

// shell runs scripts.
const shell = launcher.Shell

// start starts cmd. A script without "#!" goes to the shell, as with execvp(3). A launcher does that itself.
func (p *process) start(ctx context.Context, cmd platform.Cmd) error {
	err := p.exec(ctx, cmd)
	if p.launch != nil {
		return err
	}
	if !errors.Is(err, syscall.ENOEXEC) || !launcher.IsScript(p.path) {
		return err
	}
	cmd.Path, cmd.Args = shell, append([]string{shell, p.path}, p.cmd.Args[1:]...)
	return p.exec(ctx, cmd)
}

// exec makes one attempt to start cmd, and fills in p.
func (p *process) exec(ctx context.Context, cmd platform.Cmd) (err error) {
	c := exec.CommandContext(ctx, cmd.Path)
	if len(cmd.Args) > 0 {
		c.Args = cmd.Args
	}
	c.Env, c.Dir = cmd.Env, cmd.Dir
	if c.Env == nil {
		c.Env = append(c.Environ(), "LC_ALL=C")
	}
	c.Stdin, c.Stdout, c.Stderr = cmd.Stdin, cmd.Stdout, cmd.Stderr
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if u := cmd.User; u != nil {
		c.SysProcAttr.Credential = credential(u)
	}
	if cmd.Private {
		if err := private(c.SysProcAttr); err != nil {
			return err
		}
	}
	if p.group != nil {
		p.group.join(c.SysProcAttr)
	}
	c.WaitDelay = outputGrace
	c.Cancel = p.end
	p.cmd, p.path = c, c.Path
	p.later = cmd.LateOutput
	if p.outputs, err = connect(c); err != nil {
		return err
	}
	// A daemon is protected from the OOM killer. A program that may leave servers running must not inherit that.
	unprotected := cmd.Unprotected || cmd.Group != ""
	resident := startInWave(ctx, c, cmd)
	if resident == nil {
		p.child = ownChild{c}
		p.launch, err = startCommand(c, unprotected)
	} else {
		p.child = resident
		resident.watch(ctx, p.end)
	}
	p.outputs.started()
	if err != nil {
		_ = p.outputs.close(nil) // No output can have been lost.
		return err
	}
	p.started = time.Now()
	return nil
}

// credential converts IDs, which the kernel keeps in 32 bits.
func credential(u *platform.Rights) *syscall.Credential {
	c := &syscall.Credential{Uid: uint32(u.UID), Gid: uint32(u.GID)}
	for _, id := range u.Groups {
		c.Groups = append(c.Groups, uint32(id))
	}
	return c
}

// child is the process of a program.
type child interface {
	pid() int
	// exists is false once wait has seen its end.
	exists() bool
	// wait returns how it has ended, or nil. The error is as that of exec.Cmd.Wait.
	wait() (*syscall.WaitStatus, error)
}

// ownChild is a child of this process.
type ownChild struct{ *exec.Cmd }

func (c ownChild) pid() int { return c.Process.Pid }

func (c ownChild) exists() bool { return c.Process.Signal(syscall.Signal(0)) == nil }

func (c ownChild) wait() (*syscall.WaitStatus, error) {
	err := c.Wait()
	if c.ProcessState == nil {
		return nil, err
	}
	status, _ := c.ProcessState.Sys().(syscall.WaitStatus) // It has that type on every Unix.
	return &status, err
}

// process is a program that Runner has started.
type process struct {
	child   child
	cmd     *exec.Cmd
	path    string // of the program, while that of cmd may be the launcher's
	cancel  context.CancelFunc
	grace   time.Duration // between SIGTERM and SIGKILL
	started time.Time
	group   *cgroup // or nil
	launch  *launch // nil without a launcher; its methods then return nil
	outputs outputPipes
	later   func() platform.File // It opens the file for the output of what the program leaves running, or is nil.
	killed  atomic.Bool          // It was sent SIGKILL.
	// ended says that the context or the limit has ended the program. os/exec calls end, which sets it, before
	// cmd.Wait returns.
	ended bool
}

func (p *process) PID() int { return p.child.pid() }

// Signal sends sig to the program's process group. SIGKILL also goes to its descendants and to its control group.
func (p *process) Signal(sig os.Signal) error {
	s, ok := sig.(syscall.Signal)
	if !ok {
		return fmt.Errorf("send %v to process %d: not a signal of this system", sig, p.PID())
	}
	if s != syscall.SIGKILL {
		return syscall.Kill(-p.PID(), s)
	}
	p.killed.Store(true)
	// After Wait, the process id may belong to another process. So walk the tree only while the program exists.
	var err error
	if p.child.exists() {
		err = KillTree(p.PID())
	} else {
		err = syscall.Kill(-p.PID(), s)
	}
	if p.group != nil {
		// The control group does not replace the tree: a session manager may have moved processes out of it.
		err = errors.Join(err, p.group.kill())
	}
	return err
}

// end is called by os/exec when the context is done.
func (p *process) end() error {
	p.ended = true
	if p.grace <= 0 {
		return p.Signal(syscall.SIGKILL)
	}
	// os/exec kills the program after WaitDelay, which it reads only when end has returned.
	p.cmd.WaitDelay = p.grace + outputGrace
	err := p.Signal(syscall.SIGTERM)
	// SIGKILL follows even if the program itself exits at once, because its children may ignore SIGTERM.
	time.AfterFunc(p.grace, func() {
		_ = p.Signal(syscall.SIGKILL)
		if p.group != nil {
			const killed = true
			p.group.release(killed)
		}
	})
	return err
}

// Wait waits for the program's end. A bad exit status, a signal or a timeout is in the Result, and is not an error.
func (p *process) Wait() (platform.Result, error) {
	defer p.cancel()
	status, err := p.child.wait()
	if status == nil && p.killed.Load() { // The signal has hit a resident launcher too.
		status, err = new(syscall.WaitStatus(syscall.SIGKILL)), nil
	}
	if p.killed.Load() {
		p.later = nil // The remaining processes were killed too, so nobody needs their output.
	}
	outputErr := p.outputs.close(p.later)
	if err == nil {
		err = outputErr
	}
	endReleasesGroup := p.ended && p.grace > 0 // The timer of end still needs the group for its SIGKILL.
	if p.group != nil && !endReleasesGroup {
		p.group.release(p.killed.Load())
	}
	res := platform.Result{Elapsed: time.Since(p.started), TimedOut: p.ended, ExitCode: -1}
	if status != nil {
		res.ExitCode = status.ExitStatus()
		if status.Signaled() {
			res.Signal = int(status.Signal())
		}
	}
	endedByUs := p.ended || p.killed.Load() // Then the launcher may have died before it could report anything.
	if err := p.launch.finish(); err != nil && !endedByUs {
		return platform.Result{ExitCode: -1}, fmt.Errorf("start %s: %w", p.path, err)
	}
	// How the program has ended is in res, and is no error. What remains is a failure to copy its input or output.
	var exit *exec.ExitError
	switch {
	case err == nil, errors.As(err, &exit), errors.Is(err, exec.ErrWaitDelay), p.ended:
		return res, nil
	}
	return res, fmt.Errorf("run %s: %w", p.path, err)
}

// Kill sends a signal by its number to a process, or to a process group if pid
// is negative; 0 only asks whether it exists.
func Kill(pid, signal int) error {
	if pid == 0 || pid == -1 {
		return fmt.Errorf("send signal %d to process %d: that ID would address several processes", signal, pid)
	}
	return syscall.Kill(pid, syscall.Signal(signal))
}
