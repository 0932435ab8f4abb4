//go:build linux

package fenceexec

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const (
	// killGrace is the time from SIGTERM to SIGKILL of an agent beyond its limit:
	// ours, enough to log out of a device.
	killGrace = 2 * time.Second
	// switchesLimit is how long a run waits for the agent's metadata, which lists its switches (boolean options). Our
	// choice: less than the 5 s that the winner of a fence race has beyond the token timeout.
	switchesLimit = 3 * time.Second
	// maxLines and maxLine bound what is shown of an agent's output; the rest is
	// read and thrown away, so that no agent ever waits for a reader.
	maxLines = 100
	maxLine  = 1000
)

// Runner runs agents.
type Runner struct {
	Env platform.Env
	// Debugf gets the lines that agents print, without secrets; nil throws them
	// away.
	Debugf func(format string, args ...any)
	// Passwords and Urgent keep wrong passwords from locking the account at a fence device. Either may withhold a
	// password that was refused before, so that the agent is not run. With neither, passwords are sent unchecked.
	//
	// Passwords is set for a test of the devices, which can wait. Its logins take turns with those of the other nodes.
	Passwords *Passwords
	// Urgent is set for a fencing, or for the question whether a suspect node has power. Its logins need no turn, but
	// their refusals are counted.
	Urgent *Urgent
	// CheckAgent, unless it is nil, returns why this machine must not run an agent now.
	CheckAgent func(agent string) error
}

// ResolveSecrets puts the values of named secrets into the input of an agent, so that any agent can have them.
func ResolveSecrets(files platform.FS, s method.Start) (method.Start, error) {
	var in []byte
	hide := slices.Clone(s.Hide)
	for line := range strings.Lines(string(s.Stdin)) {
		attr, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		if name, named := secrets.Named(value); named && config.Secret("fencedevice", attr) {
			value, err := secrets.Read(files, name)
			if err != nil {
				return s, err
			}
			line, hide = attr+"="+value+"\n", append(hide, value)
		}
		in = append(in, line...)
	}
	s.Stdin, s.Hide = in, hide
	return s, nil
}

// Run runs an agent and waits for its end. The agent gets its options on standard input, and none on the command line.
// Its output is always read to the end. The end of ctx kills it.
func (r Runner) Run(ctx context.Context, s method.Start) method.Ended {
	s, err := ResolveSecrets(r.Env.FS, s)
	if err == nil && r.CheckAgent != nil {
		err = r.CheckAgent(s.Agent)
	}
	if err != nil {
		return notRun(s, err)
	}
	s = r.withLongerLimits(ctx, s)
	switch {
	case !SendsPassword(s):
		return r.start(ctx, s)
	case r.Urgent != nil:
		return r.Urgent.run(ctx, r, s)
	case r.Passwords != nil && PasswordID(s) != "": // PasswordID is "" for our own agents.
		return r.Passwords.runThirdParty(ctx, r, s)
	case r.Passwords != nil:
		return r.Passwords.runOwn(ctx, r, s)
	}
	return r.start(ctx, s)
}

// start is Run for an input that is complete, once the agent may log in.
func (r Runner) start(ctx context.Context, s method.Start) method.Ended {
	file, err := Find(r.Env, s.Agent)
	if err != nil {
		if errors.Is(err, os.ErrNotExist) {
			err = fence.Mark(fence.CauseNoSuchFile, err)
		}
		return notRun(s, fmt.Errorf("%s: %w", s.Agent, err))
	}
	ev := method.Ended{ID: s.ID, Exit: -1} // It stays -1 unless the agent exits by itself.
	out := &output{hide: s.Hide, name: path.Base(s.Agent), debugf: r.Debugf}
	environ := slices.Clone(r.Env.Environ())
	if IsBuiltin(r.Env, s.Agent) {
		environ = append(environ, agentproto.CauseVariable+"=1")
	}
	if s.Ticket != "" { // With a ticket, the agent asks fenced for permission before it switches the node off.
		environ = append(environ, agentproto.TicketVariable+"="+s.Ticket)
	}
	res, err := r.Env.Runner.Run(ctx,
		platform.Cmd{Path: file, Args: []string{s.Agent}, Env: environ, Stdin: bytes.NewReader(r.input(ctx, s)),
			Stdout: out, Stderr: out, Limit: s.Limit, Grace: killGrace, Contained: true})
	out.end()
	switch {
	case errors.Is(err, syscall.EAGAIN), errors.Is(err, syscall.ENOMEM), errors.Is(err, syscall.EMFILE),
		errors.Is(err, syscall.ENFILE):
		ev.Failure, ev.Detail = method.CannotFork, err.Error()
	case err != nil:
		ev.Failure, ev.Detail = method.CannotExec, err.Error()
	case res.TimedOut: // This is also set if the end of ctx has killed the agent.
		ev.Failure, ev.Detail = method.TimedOut, fmt.Sprintf("killed after %v", phrase.Duration(s.Limit))
		if out.said.reason != "" {
			ev.Detail += "; its last output was: " + out.said.reason
		}
		if ctx.Err() != nil {
			ev.Failure, ev.Detail = method.Killed, "killed because this program is exiting"
		}
	case res.Signal != 0:
		ev.Failure, ev.Detail = method.Killed, fmt.Sprintf("killed by signal %d", res.Signal)
	case res.ExitCode == agentproto.ExitOff && out.said.crash != "":
		// A Go program that crashes exits with 2, which is also the answer "off". Our own agents and the launcher of
		// all agents are Go programs, so a shortage of threads or memory could make a running node count as fenced.
		ev.Failure, ev.Detail = method.Killed, "crashed: "+out.said.crash
	default:
		ev.Exit = res.ExitCode
		switch {
		case ev.Exit == 0:
			ev.Detail = out.said.remark
		case out.said.reason != "":
			ev.Detail = fmt.Sprintf("exit status %d: %s", res.ExitCode, out.said.reason)
		}
	}
	ev.Cause = out.cause
	if !out.toldCause {
		ev.Cause = fence.Guess(ev.Detail)
	}
	failedWithReason := ev.Exit != 0 && ev.Detail != ""
	if res.Confined && failedWithReason {
		ev.Detail += " (maybe for lack of privileges: haobox-agents.service is not running)"
	}
	return ev
}

// input returns what an agent reads on standard input. It leaves out the switches that are set to false, because a
// third-party agent may take any value as true.
func (r Runner) input(ctx context.Context, s method.Start) []byte {
	lookUp := func() config.FenceSwitches { return Switches(ctx, r.Env, s.Agent, switchesLimit) }
	return optionsOf(s).WithoutFalseSwitches(lookUp).Input()
}

// RunAll runs the agents of a run, one after the other, until it is done. run and actions come from method.New.
func (r Runner) RunAll(ctx context.Context, run *method.Run, actions []method.Action) method.Done {
	return r.runEach(ctx, run, actions, r.Run)
}

// AskAll is RunAll for an automatic question about the status. It uses AskStatus, which runs only the agents that are
// known to understand that action.
func (r Runner) AskAll(ctx context.Context, run *method.Run, actions []method.Action) method.Done {
	return r.runEach(ctx, run, actions, r.AskStatus)
}

// runEach runs each agent with start, until the run is done. method.New returns exactly one action, and so does Step
// for an Ended with the ID of the last Start, which start always returns. ctx is left to start: after its end, the
// remaining agents fail, and the run has only a limited number of steps.
func (r Runner) runEach(
	ctx context.Context, run *method.Run, actions []method.Action,
	start func(context.Context, method.Start) method.Ended,
) method.Done {
	for {
		switch a := actions[0].(type) {
		case method.Done:
			return a
		case method.Start:
			ev := start(ctx, a)
			actions = run.Step(r.Env.Clock.Now(), ev)
		}
	}
}

// output takes what an agent prints. Only one goroutine writes to it.
type output struct {
	// hide are the secrets that must not be shown.
	hide   []string
	name   string
	debugf func(string, ...any)
	// line is the line that has not ended yet.
	line []byte
	// truncated says that the rest of that line is dropped.
	truncated bool
	// lines counts the lines that are not empty.
	lines int
	// dropped counts the bytes that are not shown.
	dropped int
	// said has what the lines mean: a reason for a failure, a remark, or a crash.
	said explanation
	// cause is valid with toldCause. Only our own agents tell it.
	cause     fence.Cause
	toldCause bool
}

func (o *output) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		part, after, ended := bytes.Cut(rest, []byte("\n"))
		if room := maxLine - len(o.line); len(part) > room {
			o.dropped += len(part) - room
			part, o.truncated = part[:room], true
		}
		o.line = append(o.line, part...)
		rest = after
		if ended {
			o.flush()
		}
	}
	return len(p), nil
}

// flush ends the present line. It removes the secrets, adds the line to said, and logs it unless there were too many.
func (o *output) flush() {
	text := string(o.line)
	if cause, told := agentproto.ParseCause(text); told {
		o.cause, o.toldCause, o.line = cause, true, o.line[:0]
		return
	}
	var redactor config.Redactor
	longest := 0
	for _, h := range o.hide {
		redactor.Learn(h)
		longest = max(longest, len(h))
	}
	text = redactor.Text(text)
	if o.truncated { // The cut may have left the beginning of a secret, which the redactor would not recognize.
		text = text[:max(0, len(text)-longest)]
	}
	o.line, o.truncated = o.line[:0], false
	text = strings.TrimSpace(text)
	if text == "" {
		return
	}
	o.said.add(text)
	o.lines++
	if o.lines > maxLines {
		o.dropped += len(text)
	} else if o.debugf != nil {
		o.debugf("%s: %s", o.name, text)
	}
}

func (o *output) end() {
	o.flush()
	if o.dropped > 0 && o.debugf != nil {
		o.debugf("%s: %d bytes of output not shown", o.name, o.dropped)
	}
}
