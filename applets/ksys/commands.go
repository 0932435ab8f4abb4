package ksys

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// The ways a command can fail to give an answer. A command that is missing
// is fs.ErrNotExist, one that took too long context.DeadlineExceeded.
var (
	errGarbled  = errors.New("unrecognised output")
	errSignal   = errors.New("ended by a signal")
	errDown     = errors.New("resource manager is not running") // message 0513-036
	errNoLeader = errors.New("no group leader")
	errSilent   = errors.New("no answer")
	errRefused  = errors.New("request refused")
)

const (
	// maxOutput bounds what is kept of each stream of a command. Our choice: a
	// status of a large domain is a few KiB.
	maxOutput = 1 << 20
	// killGrace is the time between SIGTERM and SIGKILL for a command that
	// exceeded its limit. Our choice.
	killGrace = 2 * time.Second
)

// Commands runs the commands of AIX's System Resource Controller (SRC), of
// RSCT, PowerHA and KSYS. RSCT brings the first two kinds to Linux.
//
// Commands are started from an argument vector, never through a shell, with
// an environment of their own, and only from Dirs. What they print decides, not
// their exit status: the status of SRC commands is not uniform.
type Commands struct {
	Runner platform.Runner
	// Dirs are the only folders with commands, in order.
	Dirs []string

	host string // the node on which the commands run, or "" for this one
}

// On returns Commands that run on a host, through PowerHA's remote shell cl_rsh. "" is this node.
func (c Commands) On(host string) Commands {
	c.host = host
	return c
}

// Output is what a command printed, and its exit status.
type Output struct {
	Stdout, Stderr string
	// Code is the exit status, -1 if it did not exit by itself.
	Code int
}

// Text is both streams, for messages that can be on either.
func (o Output) Text() string { return o.Stdout + o.Stderr }

// Run runs a command and returns what it printed. The error is nil whenever
// the command exited by itself, whatever its status; the output is returned
// with an error too, as far as there is any.
func (c Commands) Run(ctx context.Context, limit time.Duration, argv ...string) (Output, error) {
	return c.Stream(ctx, limit, io.Discard, argv...)
}

// Stream is like Run, but also copies both streams to the writer see as they arrive. Like a shell, it goes on to the
// next of Dirs if the command is missing in one, or may not be run there.
func (c Commands) Stream(ctx context.Context, limit time.Duration, see io.Writer, argv ...string) (Output, error) {
	if c.host != "" {
		argv = append([]string{"cl_rsh", c.host}, argv...)
	}
	for _, dir := range c.Dirs {
		o, err := c.start(ctx, limit, see, path.Join(dir, argv[0]), argv)
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return o, err
		}
	}
	return Output{Code: -1}, fmt.Errorf("look up %s in %s: %w", argv[0], strings.Join(c.Dirs, ":"), fs.ErrNotExist)
}

// start runs the file program, and waits for its end. argv[0] is the command's name, which is used only in errors.
func (c Commands) start(
	ctx context.Context, limit time.Duration, see io.Writer, program string, argv []string,
) (Output, error) {
	stdout, stderr := &platform.Head{Limit: maxOutput}, &platform.Head{Limit: maxOutput}
	// Nothing is inherited: what root runs does not depend on who called it.
	// CT_MANAGEMENT_SCOPE=2 makes RSCT's commands act on the peer domain, and not only on this node.
	env := []string{"LC_ALL=C", "LANG=C", "HOME=/", "ODMDIR=/etc/objrepos", "CT_MANAGEMENT_SCOPE=2",
		"PATH=" + strings.Join(c.Dirs, ":")}
	res, err := c.Runner.Run(ctx, platform.Cmd{
		Path: program, Args: append([]string{program}, argv[1:]...), Env: env, Dir: "/",
		Stdout: io.MultiWriter(see, stdout), Stderr: io.MultiWriter(see, stderr), Limit: limit, Grace: killGrace,
	})
	o := Output{Stdout: stdout.String(), Stderr: stderr.String(), Code: res.ExitCode}
	line := strings.Join(argv, " ")
	switch {
	case err != nil:
		return o, fmt.Errorf("run %s: %w", line, err)
	case res.TimedOut && ctx.Err() != nil:
		return o, fmt.Errorf("run %s: %w", line, ctx.Err())
	case res.TimedOut:
		return o, fmt.Errorf("run %s: no answer within %v: %w", line, phrase.Duration(limit), context.DeadlineExceeded)
	case res.Signal != 0:
		return o, fmt.Errorf("run %s: %w %d", line, errSignal, res.Signal)
	}
	return o, nil
}

// Daemon asks SRC for the state of the KSYS daemon.
func (c Commands) Daemon(ctx context.Context, limit time.Duration) Daemon {
	o, err := c.Run(ctx, limit, "lssrc", "-s", DaemonName)
	if err != nil {
		return Daemon{Missing: errors.Is(err, fs.ErrNotExist), Why: err.Error()}
	}
	return ParseDaemon(o.Text())
}

// DaemonAnswers asks the daemon itself for its long status. A process that
// hangs does not answer although SRC calls it active; the error is then
// errSilent. Any other error proves nothing.
func (c Commands) DaemonAnswers(ctx context.Context, limit time.Duration) error {
	argv := []string{"lssrc", "-ls", DaemonName}
	o, err := c.Run(ctx, limit, argv...)
	switch {
	case errors.Is(err, context.DeadlineExceeded),
		strings.Contains(o.Text(), "0513-056"), // SRC's own timeout
		strings.Contains(o.Text(), "0513-036"): // SRC could not pass the request on
		return fmt.Errorf("%s: %w", strings.Join(argv, " "), errSilent)
	case err != nil:
		return err
	case o.Code != 0:
		return fmt.Errorf("%s: exit status %d, %q", strings.Join(argv, " "), o.Code, FirstLine(o.Text()))
	}
	return nil
}

// StartDaemon asks SRC to start the KSYS daemon. That it runs already
// (0513-029) is success, and so is a new process (0513-059).
func (c Commands) StartDaemon(ctx context.Context, limit time.Duration) error {
	return c.request(ctx, limit, []string{"0513-029", "0513-059"}, "startsrc", "-s", DaemonName)
}

// StopDaemon asks SRC to stop the KSYS daemon. force is "" for a normal stop,
// "-f" for a forced one, or "-c" to cancel it: SIGTERM, and after the daemon's
// own grace time SIGKILL, both sent by SRC. It succeeds if SRC has asked the daemon to stop (0513-044), or if that is
// down already (0513-004) or not defined (0513-085).
func (c Commands) StopDaemon(ctx context.Context, limit time.Duration, force string) error {
	argv := []string{"stopsrc", "-s", DaemonName}
	if force != "" {
		argv = []string{"stopsrc", force, "-s", DaemonName}
	}
	return c.request(ctx, limit, []string{"0513-044", "0513-004", "0513-085"}, argv...)
}

// request runs a command of SRC. That has succeeded if its exit status is 0, or if it prints one of the message
// numbers in good.
func (c Commands) request(ctx context.Context, limit time.Duration, good []string, argv ...string) error {
	o, err := c.Run(ctx, limit, argv...)
	if err != nil || o.Code == 0 {
		return err
	}
	for _, message := range good {
		if strings.Contains(o.Text(), message) {
			return nil
		}
	}
	return fmt.Errorf("%s: exit status %d, %q: %w", strings.Join(argv, " "), o.Code, FirstLine(o.Text()), errRefused)
}

// Leader asks RSCT for the group leader and says whether it is this node. When
// it is, the peer domain has to be online too: in a split both halves name a
// leader, but only the one with quorum is online.
func (c Commands) Leader(ctx context.Context, limit time.Duration, self Identity) Leader {
	o, err := c.Run(ctx, limit, "lssrc", "-ls", "IBM.ConfigRM")
	var name string
	var id uint64
	if err == nil {
		name, id, err = ParseLeader(o.Text())
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Leader{Missing: true, Why: "missing"}
	case errors.Is(err, context.DeadlineExceeded):
		return Leader{Why: "timeout"}
	case err != nil:
		return Leader{Why: oneWord(err)}
	case !self.Is(name, id):
		return Leader{Where: LeaderRemote, Name: name}
	}
	if c.domainOffline(ctx, limit) {
		return Leader{Name: name, Why: "domain-not-online"}
	}
	return Leader{Where: LeaderLocal, Name: name}
}

// domainOffline reports whether the peer domain is known not to be online. A missing or failing lsrpdomain, or one
// that lists nothing, says nothing.
func (c Commands) domainOffline(ctx context.Context, limit time.Duration) bool {
	o, err := c.Run(ctx, limit, "lsrpdomain")
	return err == nil && o.Code == 0 && allOffline(ParseDomains(o.Stdout))
}

// allOffline reports whether there are peer domains, and none of them is online.
func allOffline(domains []Domain) bool {
	return len(domains) > 0 && !slices.ContainsFunc(domains, func(d Domain) bool { return d.OpState == "Online" })
}

// oneWord makes a Leader.Why of an error. It is the text after the last colon, with dashes for blanks.
func oneWord(err error) string {
	parts := strings.Split(err.Error(), ": ")
	return strings.ReplaceAll(parts[len(parts)-1], " ", "-")
}
