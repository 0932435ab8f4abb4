// This file notices when the result of an action cannot be trusted, because the machine was short of something or a
// daemon did not answer. Such a result is neither "stopped" nor "failed".

package agents

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/lazyregexp"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

// Unknown is the exit status of an action that could not find out, or could not do, what it was asked for, because the
// machine was short of descriptors, processes or memory, or because a program that knows did not answer. It says
// nothing about the resource. The number is "temporary failure" of sysexits(3), and only our rgmanager gets it. Other
// managers get Generic instead; for Pacemaker, the action is first repeated.
const Unknown = 75

const (
	// retryPause is the time between two tries of an action for Pacemaker. Our choice.
	retryPause = time.Second
	// retryLimit is how long the action is tried if the manager gives no timeout. Our choice.
	retryLimit = 10 * time.Second
)

// Patterns of what programs print.
var (
	// shortageText matches the complaints of shells, the dynamic linker and language runtimes that get no process,
	// thread, pipe or descriptor: dash, bash, BusyBox, ksh, Perl, Python and Go.
	shortageText = lazyregexp.New(`(?i)can('t|not) fork|\bfork: (retry|resource|cannot)|pipe call failed|` +
		`can('t|not) (make|create) pipe|(create new OS|start new) thread|` +
		`(cannot open|duplicate fd|pgrp pipe|shared librar).*(too many open files|cannot allocate ` +
		`memory|error 2[34]\b)`)

	noLock    = lazyregexp.New(`(?i)lvmlockd|failed lock|lock failed|can't get lock|lvmetad`)
	noRPCBind = lazyregexp.New(`(?i)rpcbind|port ?mapper|rpc: (timed out|unable)`)
	noSystemd = lazyregexp.New(`(?i)connect to (the )?(system )?bus|timed out$|disconnected|` +
		`connection (reset|terminated|refused)|endpoint is not connected`)

	// noAnswerPatterns has the pattern, by program, for a daemon that does not answer that program.
	noAnswerPatterns = map[string]func() *regexp.Regexp{
		systemd.Program: noSystemd,
		"vgs":           noLock, "lvs": noLock, "vgchange": noLock, "lvchange": noLock,
		"rpc.statd": noRPCBind, "rpc.nfsd": noRPCBind, "rpc.mountd": noRPCBind, "exportfs": noRPCBind,
	}
)

// externalCause finds in the output of a program why it could not do its work, if that
// has nothing to do with the resource.
func externalCause(program, text string) string {
	if s := shortageText().FindString(text); s != "" {
		return s
	}
	if r := noAnswerPatterns[path.Base(program)]; r != nil {
		return r().FindString(text)
	}
	return ""
}

// IsShortage reports whether a line of a program's output says that the program
// could not work for lack of processes, threads, descriptors or memory.
func IsShortage(line string) bool {
	return shortageText().MatchString(line)
}

// oomKillLife is how long a kill for lack of memory can explain the end of a program, from when it was first noticed.
// Our choice. The kernel counts since the boot, and most of its victims are not our programs.
const oomKillLife = time.Minute

// oomKills is this process's account of the kernel's kills for lack of memory.
var oomKills struct {
	mu sync.Mutex
	// total is the kernel's count of kills, and noticedAt is when it was last seen to grow. spent is how many of those
	// kills have already explained a death, or are too old to do so.
	total, spent uint64
	noticedAt    time.Time
}

// OOMKillOccurred reports whether the kernel's OOM killer may explain why a program has just died of SIGKILL. Such a
// death says nothing about a resource. Each recent kill explains one death, so a call that returns true uses one up.
func OOMKillOccurred(env platform.Env) bool {
	text, err := env.FS.ReadFile("/proc/vmstat")
	if err != nil {
		return false
	}
	_, rest, _ := strings.Cut(string(text), "\noom_kill ")
	line, _, _ := strings.Cut(rest, "\n")
	n, err := strconv.ParseUint(line, 10, 64)
	if err != nil {
		return false
	}
	k, now := &oomKills, env.Clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	if now.Sub(k.noticedAt) > oomKillLife {
		k.spent = k.total
	}
	if n > k.total {
		k.total, k.noticedAt = n, now
	}
	if k.spent == k.total {
		return false
	}
	k.spent++
	return true
}

// uncertainty records why the result of an action may be wrong. Much of the code takes an error, such as an unreadable
// file in /proc, to mean "not there". If the real cause was a lack of resources, a stop could report success while the
// resource is still running. It is safe for concurrent use.
type uncertainty struct {
	mu  sync.Mutex
	err error
}

// record keeps an error if it makes the result uncertain, and returns it. u may be nil.
func (u *uncertainty) record(err error) error {
	if u == nil || err == nil {
		return err
	}
	if platform.Unknown(err) {
		u.mu.Lock()
		defer u.mu.Unlock()
		if u.err == nil {
			u.err = err
		}
	}
	return err
}

// cause returns the first error that was recorded, or nil.
func (u *uncertainty) cause() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.err
}

// recordShortage records that a program failed for a reason outside the
// resource. short is what it printed about a shortage, if anything.
func (c *Call) recordShortage(cmd platform.Cmd, res platform.Result, short string) {
	if c.uncertainty == nil || res.OK() {
		return
	}
	if short != "" {
		_ = c.uncertainty.record(platform.NoAnswer(errors.New(short)))
		return
	}
	if res.Signal != SIGKILL || res.TimedOut {
		return
	}
	if OOMKillOccurred(c.Env) {
		_ = c.uncertainty.record(platform.NoAnswer(fmt.Errorf("%s was killed for lack of memory", cmd.Args[0])))
	}
}

// runAction runs an action, and records the errors of its files and programs that platform.Unknown accepts. After such
// an error, the action may have overlooked something. So its failure becomes an unknown result, and so does the
// success of a stop.
func (c *Call) runAction(ctx context.Context, do Action) error {
	// The action works on a copy, because a goroutine that it starts may outlive it, and must not affect the next try.
	try := *c
	try.uncertainty = &uncertainty{}
	try.Env.FS = recordingFS{c.Env.FS, try.uncertainty}
	try.Env.Runner = recordingRunner{c.Env.Runner, try.uncertainty}
	err := do(ctx, &try)
	c.Report = try.Report
	why := try.uncertainty.cause()
	if why == nil || platform.Unknown(err) {
		return err
	}
	if err == nil && c.Action != "stop" { // Only a stop takes what it has not seen as a proof of success.
		return nil
	}
	return fmt.Errorf("%s: the result of %s is unknown: %w", c.Instance(), c.Action, why)
}

// runWithRetries is runAction for Pacemaker, which has no status for "unknown" or "transient". It repeats an uncertain
// action as long as there is time, and a check with a transient fault for up to retryLimit.
func (c *Call) runWithRetries(ctx context.Context, do Action) error {
	err := c.runAction(ctx, do)
	if c.Dialect != OCF { // The caller is not Pacemaker.
		return err
	}
	began := c.Env.Clock.Now()
	recurringCheck := c.IsStatusCheck() && !c.IsProbe()
	// limit says for how long after began the latest err is worth another try. It is 0 for a success or a real
	// failure. Budget is the manager's timeout less a margin, or retryLimit if there is none.
	limit := func() time.Duration {
		mayPass := faultOf(err) == resource.Transient && Code(err) != NotRunning
		switch {
		case platform.Unknown(err):
			return c.Budget(retryLimit)
		case mayPass && recurringCheck:
			return min(retryLimit, c.Budget(retryLimit)/2) // The last try needs time too.
		}
		return 0
	}
	for c.Env.Clock.Now().Add(retryPause).Before(began.Add(limit())) {
		if c.Sleep(ctx, retryPause) != nil {
			break
		}
		err = c.runAction(ctx, do)
	}
	return err
}

// recordingRunner is a runner of programs whose errors are recorded.
type recordingRunner struct {
	platform.Runner
	errs *uncertainty
}

func (r recordingRunner) Run(ctx context.Context, cmd platform.Cmd) (platform.Result, error) {
	res, err := r.Runner.Run(ctx, cmd)
	return res, r.errs.record(err)
}

func (r recordingRunner) Start(ctx context.Context, cmd platform.Cmd) (platform.Process, error) {
	p, err := r.Runner.Start(ctx, cmd)
	return p, r.errs.record(err)
}

// recordingFS is a file system whose errors are recorded.
type recordingFS struct {
	platform.FS
	errs *uncertainty
}

func (f recordingFS) Open(name string) (platform.File, error) {
	x, err := f.FS.Open(name)
	return x, f.errs.record(err)
}

func (f recordingFS) OpenFile(name string, flag int, perm fs.FileMode) (platform.File, error) {
	x, err := f.FS.OpenFile(name, flag, perm)
	return x, f.errs.record(err)
}

func (f recordingFS) OpenRoot(name string) (*os.Root, error) {
	r, err := f.FS.OpenRoot(name)
	return r, f.errs.record(err)
}

func (f recordingFS) ReadFile(name string) ([]byte, error) {
	b, err := f.FS.ReadFile(name)
	return b, f.errs.record(err)
}

func (f recordingFS) WriteFile(name string, data []byte, perm fs.FileMode) error {
	return f.errs.record(f.FS.WriteFile(name, data, perm))
}

func (f recordingFS) Stat(name string) (fs.FileInfo, error) {
	i, err := f.FS.Stat(name)
	return i, f.errs.record(err)
}

func (f recordingFS) Lstat(name string) (fs.FileInfo, error) {
	i, err := f.FS.Lstat(name)
	return i, f.errs.record(err)
}

func (f recordingFS) ReadDir(name string) ([]fs.DirEntry, error) {
	e, err := f.FS.ReadDir(name)
	return e, f.errs.record(err)
}

func (f recordingFS) Readlink(name string) (string, error) {
	s, err := f.FS.Readlink(name)
	return s, f.errs.record(err)
}

// RecordUnknown notes that the action could not find something out, if err is of that kind (platform.Unknown). The
// action can then no longer prove that the resource is stopped. It returns err.
func (c *Call) RecordUnknown(err error) error { return c.uncertainty.record(err) }
