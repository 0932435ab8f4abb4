package agents

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// Dialect identifies the caller, which determines the meaning of action names, exit
// statuses and messages.
type Dialect uint8

const (
	// RGManager is an rgmanager that runs the agent as the program NAME.sh.
	RGManager Dialect = iota
	// OCF is Pacemaker, which runs it as an OCF agent.
	OCF
	// InProcess is our rgmanager, when it calls the agent in its own process.
	InProcess
)

// Choose returns the exit status for this dialect, where rgmanager and Pacemaker expect different ones.
func (d Dialect) Choose(rgmanager, ocf int) int {
	if d == OCF {
		return ocf
	}
	return rgmanager
}

// Call is one action on one resource. It belongs to one goroutine.
type Call struct {
	// Env is the machine. Parameters come from Params, and not from Env.Getenv.
	Env     platform.Env
	Dialect Dialect
	// Type is the resource type.
	Type string
	// Name is the value of the primary parameter, or Pacemaker's name of the resource.
	Name string
	// Action is the word that the manager called the agent with, such as "start".
	Action string
	// Args are the words after the action ("migrate NODE").
	Args []string
	// Depth is the check level: 0, 10 or 20.
	Depth int
	// Timeout is how long the manager waits, or 0 if it does not say.
	Timeout time.Duration
	// Enforced is set instead of Timeout if our rgmanager ends the action after that time.
	Enforced time.Duration
	// Tolerance is how long the resource may stop answering without consequences, or 0 if the manager does not say.
	Tolerance time.Duration
	// Others is how many other uses of the same resource are started on this node.
	Others int
	// Params that have a value, in the order of the metadata.
	Params []Param
	// Log gets the agent's messages; nil means those of the dialect.
	Log func(level slog.Level, text string)
	// Starting says that the resource is in its grace period. A check then passes only if the server is ready.
	Starting bool
	// Terse is true if nobody reads the debug lines of a successful check.
	Terse bool
	// Scanner is shared by the calls of a daemon. It may be nil.
	Scanner *ProcessScanner
	// OnProgress is what NoteProgress calls, from any goroutine. It may be nil.
	OnProgress func()
	// Report is set by some actions. It reaches rgmanager only from an action that runs in its process.
	Report resource.Report

	rule *resource.Rule
	// uncertainty records why the result may be wrong, such as a lack of memory. It is nil unless an action runs.
	uncertainty *uncertainty
}

// ToleranceVariable has Call.Tolerance, such as "10s", when rgmanager runs one of our agents as a child.
const ToleranceVariable = "HAOBOX_PAUSE_TOLERANCE"

// Instance is "type:name", the form of rgmanager's logs and file names.
func (c *Call) Instance() string { return c.Type + ":" + c.Name }

// NoteProgress says that the work which the action waits for is advancing. If the action runs in rgmanager's process,
// its time limit begins again.
func (c *Call) NoteProgress() {
	if c.OnProgress != nil {
		c.OnProgress()
	}
}

// SelfProgram is this program, for the parts of an action that run in a process of their own.
const SelfProgram = "/proc/self/exe"

// IsStatusCheck reports whether the action is a status check.
func (c *Call) IsStatusCheck() bool { return c.Action == "status" || c.Action == "monitor" }

// IsProbe reports whether Pacemaker only asks whether the resource runs here
// (a monitor without an interval), as it does on every node before it starts
// anything.
func (c *Call) IsProbe() bool {
	if c.Dialect != OCF || c.Action != "monitor" {
		return false
	}
	i := c.Env.Getenv("OCF_RESKEY_CRM_meta_interval")
	return i == "" || i == "0"
}

// isFromOurManager reports whether our rgmanager runs the action, in its own process or as a child. For a
// child it sets LogVariable to "parent".
func (c *Call) isFromOurManager() bool {
	return c.Dialect == InProcess || c.Env.Getenv(LogVariable) == "parent"
}

// OnlyLooks reports whether a status check must change nothing: it is a probe, or its service is frozen.
func (c *Call) OnlyLooks() bool { return c.IsProbe() || c.Bool(resource.MetaPrefix+"probe") }

// Limits of programs that agents start.
const (
	// QueryLimit is the time limit for programs that change nothing, such as lvs, findfs and exportfs -v. Our choice.
	QueryLimit = 30 * time.Second
	// ConfigCheckLimit is the time limit for a server's check of its configuration. Our choice: below the 10 s that
	// rgmanager gives a status.
	ConfigCheckLimit = 8 * time.Second
	// ActionLimit is the time limit for programs that change something, if the manager gives no time: the start
	// timeout of fs, the longest of the common agents.
	ActionLimit = 900 * time.Second
	// LongLimit is the time limit for programs that somebody else wrote and that say nothing about their time. Our
	// choice: as long as rgmanager lets a whole action take.
	LongLimit = 2 * time.Hour
	// MaxOutput is how much output of a program is kept, in bytes. Our choice.
	MaxOutput = 1 << 20
)

// Path is the PATH of the programs that an agent runs. rgmanager passes none, so its agents set it themselves.
const Path = "/bin:/sbin:/usr/bin:/usr/sbin"

// Output holds a program's result and output.
type Output struct {
	platform.Result
	// Text is standard output and standard error as they came, without the last line end.
	Text string
	// Stdout is standard output alone.
	Stdout string
}

// Lines are the lines of the text that are not blank.
func (o Output) Lines() []string {
	var out []string
	for l := range strings.Lines(o.Text) {
		l = strings.TrimRight(l, " \t\r\n")
		if l != "" {
			out = append(out, l)
		}
	}
	return out
}

// OneLine returns the whole text in one line.
func (o Output) OneLine() string { return strings.Join(o.Lines(), "; ") }

// LastLine is the last line of the text: usually the reason of a failure.
func (o Output) LastLine() string {
	if l := o.Lines(); len(l) > 0 {
		return l[len(l)-1]
	}
	return o.ExitText()
}

// Summary describes how the program ended, with its last line of output, if any.
func (o Output) Summary() string {
	if last := o.LastLine(); last != o.ExitText() {
		return o.ExitText() + ": " + last
	}
	return o.ExitText()
}

// ExitText says in words how the program ended.
func (o Output) ExitText() string {
	switch {
	case o.TimedOut:
		return fmt.Sprintf("did not finish within %v", phrase.Duration(o.Elapsed.Round(time.Second)))
	case o.Signal != 0:
		return fmt.Sprintf("killed by signal %d", o.Signal)
	}
	return fmt.Sprintf("exit status %d", o.ExitCode)
}

// Exec runs a program of the machine with the words as they are: there is no
// shell in between. name is a path or is looked up in Path. The environment is
// PATH, LC_ALL=C and HOME=/. The error is nil whenever the program was
// started; NotInstalled if there is none.
func (c *Call) Exec(ctx context.Context, limit time.Duration, name string, args ...string) (Output, error) {
	return c.Run(ctx, platform.Cmd{Limit: limit, Path: name, Args: append([]string{name}, args...)})
}

// BaseEnviron is the environment of the programs that agents run.
func BaseEnviron() []string { return []string{"PATH=" + Path, "LC_ALL=C", "HOME=/"} }

// Run is like Exec, but takes a whole command. If Cmd.Env is nil, the program gets the environment of Exec. The caller
// must set Cmd.Args, and Run sets the output writers.
func (c *Call) Run(ctx context.Context, cmd platform.Cmd) (Output, error) {
	path, err := c.Find(cmd.Path)
	if err != nil {
		return Output{}, err
	}
	cmd.Path = path
	if cmd.Env == nil {
		cmd.Env = BaseEnviron()
	}
	// By this entry in their environment, rgmanager finds the processes that the program leaves running.
	if instance := InstanceVariable + c.Instance(); !slices.Contains(cmd.Env, instance) {
		cmd.Env = append(slices.Clip(cmd.Env), instance)
	}
	cmd.Limit = cmp.Or(cmd.Limit, ActionLimit)
	both, out := platform.Head{Limit: MaxOutput}, platform.Head{Limit: MaxOutput}
	cmd.Stdout, cmd.Stderr = io.MultiWriter(&out, &both), &both
	res, err := c.runWithLimit(ctx, cmd)
	o := Output{Result: res, Text: strings.TrimRight(both.String(), "\n"), Stdout: out.String()}
	if !res.OK() {
		c.recordShortage(cmd, res, externalCause(cmd.Args[0], o.Text))
	}
	return o, startError(err)
}

// startError adds an exit status to the error of a program that could not be run.
func startError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return &Error{Code: NotInstalled, Err: err}
	}
	return &Error{Code: Generic, Err: err}
}

// Stream runs "file word", a script or agent of somebody else, and passes each line
// of output to line. Output.Text is the line that tells best why it failed.
func (c *Call) Stream(ctx context.Context, file, word string, env []string, line func(string)) (Output, error) {
	path, err := c.Find(file)
	if err != nil {
		return Output{}, err
	}
	shortageLine, why := "", failureLine{}
	note := func(l string) {
		if IsShortage(l) {
			shortageLine = l
		}
		why.consider(l)
	}
	w := &LineWriter{Line: func(l string) { note(l); line(l) }, Dropped: note}
	if !c.IsStatusCheck() { // What a check starts is not a part of the resource.
		env = append(slices.Clip(env), c.SessionLabel())
	}
	cmd := platform.Cmd{Path: path, Args: []string{file, word}, Env: env, Stdout: w, Stderr: w, Limit: LongLimit}
	res, err := c.runWithLimit(ctx, cmd)
	if n := w.Close(); n > 0 {
		c.Warnf("%d more lines of output from %s were dropped", n, file)
	}
	c.recordShortage(cmd, res, shortageLine)
	return Output{Result: res, Text: why.text}, startError(err)
}

// Command returns the command for a program that runs in the control group of the resource from its first
// instruction, so that a stop finds it even after a crash of rgmanager. Its limit is QueryLimit.
func (c *Call) Command(program string, args ...string) platform.Cmd {
	cmd := platform.Cmd{
		Path: program, Args: append([]string{c.Env.FS.Path(program)}, args...), Dir: "/",
		Env: BaseEnviron(), StartInGroup: c.groupsPrograms(), Limit: QueryLimit,
	}
	if root := c.root(); root != "" {
		cmd.Env = append(cmd.Env, RootVariable+"="+root)
	}
	return cmd
}

// RunFolder returns a folder below /run that belongs to the resource. It may not exist yet.
func (c *Call) RunFolder() string { return RunRoot + "/" + c.Type + "/" + c.Instance() }

// Shortage returns the first error of this action that was caused by a lack of memory, processes or file descriptors,
// or nil. After such an error, a list of files or processes may be incomplete.
func (c *Call) Shortage() error {
	if c.uncertainty == nil {
		return nil
	}
	return c.uncertainty.cause()
}

// inOwnCgroup reports whether rgmanager has put this agent, a program, into a
// control group as a whole, with all that it starts.
func (c *Call) inOwnCgroup() bool {
	return c.Dialect != InProcess && c.Env.Getenv != nil && c.Env.Getenv(LogVariable) == "parent"
}

// groupsPrograms reports whether this call must put its programs into the control group of the resource. Those of a
// status check are not a part of the resource.
func (c *Call) groupsPrograms() bool { return !c.inOwnCgroup() && !c.IsStatusCheck() }

// cgroupName is the control group of the resource.
func (c *Call) cgroupName() string { return platform.GroupName(c.Instance(), c.root()) }

// root is HAOBOX_ROOT, which tells nodes apart that share a machine.
func (c *Call) root() string {
	if c.Env.Getenv == nil {
		return ""
	}
	return c.Env.Getenv(RootVariable)
}

// KillWait is how long a killed program gets to disappear; rgmanager 3.2 gives
// an agent as long.
const KillWait = time.Second

// runWithLimit runs a program and kills it at the end of its limit. It returns even if the killed program does not
// exit, which happens in an uninterruptible wait for a device or server that is gone. The end of ctx kills
// the program too, and is also reported as TimedOut.
func (c *Call) runWithLimit(ctx context.Context, cmd platform.Cmd) (platform.Result, error) {
	limit := cmd.Limit
	cmd.Limit = 0 // The limit is watched below, and not by the runner.
	cmd.LateOutput = LateOutput(c.Env.FS, c.Type, c.Name)
	// A check must not inherit the daemon's protection from the OOM killer. Cmd.Group implies that for other actions.
	cmd.Unprotected = c.IsStatusCheck()
	began := c.Env.Clock.Now()
	expired, stop := platform.AfterLimit(c.Env.Clock, limit)
	defer stop()
	if c.groupsPrograms() {
		cmd.Group = c.cgroupName()
	}
	p, err := c.Env.Runner.Start(context.WithoutCancel(ctx), cmd)
	if err != nil {
		return platform.Result{ExitCode: -1}, err
	}
	type end struct {
		res platform.Result
		err error
	}
	done := make(chan end, 1)
	go func() {
		res, err := p.Wait()
		done <- end{res, err}
	}()
	select {
	case e := <-done:
		return e.res, e.err
	case <-expired:
	case <-ctx.Done():
		limit = c.Env.Clock.Now().Sub(began)
	}
	_ = p.Signal(os.Kill) // it may be gone by now
	gone, stopGone := platform.AfterLimit(c.Env.Clock, KillWait)
	defer stopGone()
	res := platform.Result{ExitCode: -1, TimedOut: true, Elapsed: limit}
	select {
	case e := <-done:
		res.Signal = e.res.Signal
	case <-gone:
		c.Errorf("%s (process %d) did not exit after SIGKILL", cmd.Args[0], p.PID())
	}
	return res, nil
}

// Find returns the real path of a program: of an absolute name, or of one in
// the folders of Path.
func (c *Call) Find(name string) (string, error) {
	if strings.HasPrefix(name, "/proc/self/") {
		return name, nil
	}
	if strings.Contains(name, "/") {
		return c.Env.FS.Path(name), nil
	}
	for _, dir := range strings.Split(Path, ":") {
		p := dir + "/" + name
		if info, err := c.Env.FS.Stat(p); err == nil && isExecutable(info) {
			return c.Env.FS.Path(p), nil
		}
	}
	return "", Fail(NotInstalled, "program %s not found in %s; install the package that provides it", name, Path)
}

func isExecutable(info fs.FileInfo) bool {
	return info.Mode().IsRegular() && info.Mode().Perm()&0o111 != 0
}

// Query is Exec for a program that must succeed. It returns the standard output. The
// error names the command and quotes its last line.
func (c *Call) Query(ctx context.Context, limit time.Duration, name string, args ...string) (string, error) {
	o, err := c.Exec(ctx, limit, name, args...)
	if err == nil && !o.OK() {
		err = Fail(Generic, "%s %s: %s", name, strings.Join(args, " "), o.Summary())
	}
	return o.Stdout, err
}

// ExecChecked runs a program that must succeed, as Query does, and drops its output.
func (c *Call) ExecChecked(ctx context.Context, limit time.Duration, name string, args ...string) error {
	_, err := c.Query(ctx, limit, name, args...)
	return err
}

// Sleep waits; it ends early with the context's error.
func (c *Call) Sleep(ctx context.Context, d time.Duration) error { return c.Env.Clock.Sleep(ctx, d) }

// pollFirst divides the interval of Poll to give its first pause, which then doubles until it reaches the interval.
// Our choice: most servers start and stop within milliseconds, and a failover waits for them.
const pollFirst = 20

// Poll calls done until it returns true or the limit expires, and returns its last result. The pauses grow up to
// interval.
func (c *Call) Poll(ctx context.Context, interval, limit time.Duration, done func() bool) bool {
	next := interval / pollFirst
	doubling := func(time.Duration) (pause time.Duration) {
		pause = next
		next = min(2*next, interval)
		return pause
	}
	for range platform.PollPaced(ctx, c.Env.Clock, doubling, limit) {
		if done() {
			return true
		}
	}
	return done() // The context may have ended during a pause.
}

// Await retries find until it succeeds or the limit expires, and returns its last
// error. A start needs this when another program is briefly reconfiguring a device
// or interface.
func (c *Call) Await(ctx context.Context, limit time.Duration, find func() error) error {
	err := find()
	if err == nil || limit <= 0 {
		return err
	}
	c.Noticef("Waiting up to %v: %v", phrase.Duration(limit), err)
	c.Poll(ctx, awaitInterval, limit, func() bool { err = find(); return err == nil })
	return err
}

// awaitInterval is the longest pause between two tries of Await. Our choice.
const awaitInterval = time.Second

// Budget returns the time for the whole action. Pacemaker ends an action at its
// timeout, so there it is that timeout minus a margin for a clean exit. rgmanager's
// timeout, whether a hint or enforced, can give more time than def, but never less.
func (c *Call) Budget(def time.Duration) time.Duration {
	// The margin is a tenth of the time, and 2 s at most.
	minusMargin := func(end time.Duration) time.Duration { return end - min(end/10, 2*time.Second) }
	if c.Dialect != OCF || c.Timeout <= 0 {
		return max(def, c.Timeout, minusMargin(c.Enforced))
	}
	return minusMargin(c.Timeout)
}

// Environ is the environment for programs that are agents themselves: what
// rgmanager's agents pass on, that is the resource's parameters and a PATH.
func (c *Call) Environ() []string {
	env := BaseEnviron()
	for _, p := range c.Params {
		env = append(env, "OCF_RESKEY_"+p.Name+"="+p.Value)
	}
	if root := c.root(); root != "" {
		env = append(env, RootVariable+"="+root)
	}
	return append(env, "OCF_RESOURCE_INSTANCE="+c.Instance(), "OCF_RESOURCE_TYPE="+c.Type)
}
