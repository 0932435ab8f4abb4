// Package ksyssetup builds the PowerHA cluster for the KSYS nodes and takes it
// down again. It follows the script phaksyssetup in IBM's paper "Achieving KSYS high availability through IBM PowerHA"
// ("the paper"): it asks the same questions, and creates the same PowerHA resources in the same order. Unlike that
// script, it checks everything first, skips the steps that are already done, and can resume a run that has failed.
package ksyssetup

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// Exit statuses of phaksyssetup.
const (
	ExitOK        = 0
	ExitInvalid   = 2  // answers or flags are wrong; nothing was changed
	ExitFilesets  = 3  // a fileset is missing
	ExitUndecided = 4  // cannot determine whether a cluster exists, or whose it is
	ExitExisting  = 5  // a cluster or peer domain exists that is not ours
	ExitStep      = 6  // a step failed
	ExitUsage     = 64 // command line
	ExitNoPowerHA = 69 // PowerHA SystemMirror is not installed
	ExitLocked    = 75 // another run is at work
)

// Journal is where every command of a run is recorded.
const Journal = "/var/ksys/log/phaksyssetup.journal"

// progressInterval is how often a long command is said to be running. Our choice.
const progressInterval = 15 * time.Second

// Host gives access to the machine being set up and to its administrator.
type Host struct {
	Env      platform.Env
	Commands ksys.Commands
	// Resolve returns a host's addresses.
	Resolve func(ctx context.Context, name string) ([]string, error)
	// Link makes a hard link to this program's executable, and Self returns its content.
	Link func(to string) error
	Self func() ([]byte, error)
	// Progress is plain, json or none.
	Progress string

	// in reads the administrator's answers.
	in *bufio.Reader
	// out serialises the writes to standard output and standard error.
	out sync.Mutex
	// began is when the current step began.
	began time.Time
}

// sequence is one run on a Host, which consists of numbered steps.
type sequence struct {
	*Host
	// ctx ends the run at its next command, write or wait.
	ctx context.Context
	o   Options
	// step is the number of the current step, and stepCount that of all.
	step, stepCount int
	// plan collects the commands of a dry run.
	plan []PlanStep
	// why explains a command that failed. The creator of the sequence must set it.
	why func(CommandResult) string
}

// PlanStep is one command of a dry run.
type PlanStep struct {
	Step int      `json:"step"`
	Argv []string `json:"argv"`
}

// sequence begins a run with that many steps.
func (h *Host) sequence(ctx context.Context, o Options, stepCount int) *sequence {
	h.in = bufio.NewReader(h.Env.Stdin)
	return &sequence{Host: h, ctx: ctx, o: o, stepCount: stepCount}
}

// done returns code, unless the run was interrupted. It then says so, and returns ExitStep.
func (s *sequence) done(code int) int {
	if s.ctx.Err() != nil {
		s.printStderr("interrupted: " + context.Cause(s.ctx).Error() + "; run it again with --resume")
		return ExitStep
	}
	return code
}

// print writes to standard output.
func (h *Host) print(text string) { _, _ = h.Write([]byte(text)) }

func (h *Host) printStderr(lines ...string) {
	h.out.Lock()
	defer h.out.Unlock()
	for _, line := range lines {
		fmt.Fprintln(h.Env.Stderr, line)
	}
}

// Write writes to standard output. It ignores errors, which must not stop a command.
func (h *Host) Write(p []byte) (int, error) {
	h.out.Lock()
	defer h.out.Unlock()
	_, _ = h.Env.Stdout.Write(p)
	return len(p), nil
}

// question prints a prompt and reads a line. end says that the input is over.
func (h *Host) question(prompt string) (answer string, end bool) {
	h.print(prompt)
	line, err := h.in.ReadString('\n')
	return strings.TrimSpace(line), err != nil
}

// CommandResult is the result of a command.
type CommandResult struct {
	ksys.Output
	// Missing is true if the command is not installed. Err is set if it timed out or a signal ended it.
	Missing bool
	Err     error
}

// OK reports an exit status of 0.
func (r CommandResult) OK() bool { return r.Err == nil && !r.Missing && r.Code == 0 }

// exec runs a query. Its output is returned but not shown, and it also runs in a dry run.
func (s *sequence) exec(limit time.Duration, argv ...string) CommandResult {
	return s.run(limit, io.Discard, argv)
}

// change runs a command that changes something: its output is shown as it comes,
// and it is recorded. A dry run shows the command instead.
func (s *sequence) change(limit time.Duration, argv ...string) CommandResult {
	if s.o.DryRun {
		s.plan = append(s.plan, PlanStep{s.step, argv})
		s.print("+ " + shell.Join(argv) + "\n")
		return CommandResult{}
	}
	began := s.Env.Clock.Now()
	stop := s.reportWhileRunning(limit, argv)
	ran := s.run(limit, s.Host, argv)
	stop()
	s.journal(argv, began, ran)
	return ran
}

// apply is like change, for a command that the step cannot do without.
func (s *sequence) apply(limit time.Duration, argv ...string) error {
	if ran := s.change(limit, argv...); !ran.OK() {
		return s.failure(ran, argv...)
	}
	return nil
}

func (s *sequence) failure(ran CommandResult, argv ...string) error {
	return fmt.Errorf("%s: %s", shell.Join(argv), s.why(ran))
}

// run runs a command, and copies its output to echo as it comes.
func (s *sequence) run(limit time.Duration, echo io.Writer, argv []string) CommandResult {
	if err := s.ctx.Err(); err != nil {
		return CommandResult{Err: err}
	}
	out, err := s.Commands.Stream(s.ctx, limit, echo, argv...)
	if errors.Is(err, fs.ErrNotExist) {
		return CommandResult{Output: ksys.Output{Code: ksys.ExitMissing}, Missing: true}
	}
	return CommandResult{Output: out, Err: err}
}

// until polls cond until it is true or the time is over. A dry run waits for
// nothing.
func (s *sequence) until(limit, pause time.Duration, cond func() bool) bool {
	if s.o.DryRun {
		return true
	}
	for range platform.Poll(s.ctx, s.Env.Clock, pause, limit) {
		if cond() {
			return true
		}
	}
	return false
}

// reportWhileRunning prints a line every progressInterval while a long command runs: one with a longer limit than a
// query. The caller must call stop when the command has ended.
func (s *sequence) reportWhileRunning(limit time.Duration, argv []string) (stop func()) {
	if s.Progress != "plain" || limit <= queryLimit {
		return func() {}
	}
	ctx, cancel := context.WithCancel(s.ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for began := s.Env.Clock.Now(); ; {
			due, release := s.Env.Clock.After(progressInterval)
			select {
			case <-due:
			case <-ctx.Done():
				release()
				return
			}
			s.printStderr(fmt.Sprintf("        %s: still running (%.0fs)",
				strings.Join(argv[:min(3, len(argv))], " "), s.Env.Clock.Now().Sub(began).Seconds()))
		}
	})
	return func() { cancel(); wg.Wait() }
}

// journal records a command that changed something.
func (h *Host) journal(argv []string, began time.Time, ran CommandResult) {
	entry := struct {
		Argv  []string  `json:"argv"`
		Start time.Time `json:"start"`
		End   time.Time `json:"end"`
		Code  int       `json:"rc"`
		Error string    `json:"error,omitempty"`
	}{Argv: argv, Start: began.UTC(), End: h.Env.Clock.Now().UTC(), Code: ran.Code}
	if ran.Err != nil {
		entry.Error = ran.Err.Error()
	}
	if err := h.appendJournal(entry); err != nil {
		h.printStderr("warning: cannot write the journal: " + err.Error())
	}
}

// appendJournal adds an entry to the journal, as a line of JSON.
func (h *Host) appendJournal(entry any) error {
	line, err := json.Marshal(entry)
	if err != nil {
		return err
	}
	if err := h.Env.FS.MkdirAll(path.Dir(Journal), 0o755); err != nil {
		return err
	}
	f, err := h.Env.FS.OpenFile(Journal, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	_, err = f.Write(append(line, '\n'))
	return errors.Join(err, f.Close())
}

// read reads a file; exists is false if there is none.
func (h *Host) read(name string) (text string, exists bool, err error) {
	data, err := h.Env.FS.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	return string(data), err == nil, err
}

// save writes a file. If the file exists, it keeps its mode, and the old content is saved in a backup. It ignores
// DryRun, so the caller must check that.
func (s *sequence) save(name, text string, mode fs.FileMode) error {
	if err := s.ctx.Err(); err != nil {
		return err
	}
	files := s.Env.FS
	if st, err := files.Stat(name); err == nil {
		mode = st.Mode().Perm()
		old, err := files.ReadFile(name)
		if err == nil {
			err = files.WriteFile(name+"."+s.Env.Clock.Now().UTC().Format("20060102T150405Z")+".bak", old, mode)
		}
		if err != nil {
			return err
		}
	}
	if err := files.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	return files.WriteFile(name, []byte(text), mode)
}

// remove removes a file if it is there. A failure is only a warning.
func (s *sequence) remove(name string) {
	if _, err := s.Env.FS.Lstat(name); errors.Is(err, fs.ErrNotExist) {
		return
	}
	if s.o.DryRun {
		s.print("+ remove " + name + "\n")
	} else if err := s.Env.FS.Remove(name); err != nil {
		s.printStderr("warning: " + err.Error())
	}
}

// installScript installs one of the programs that PowerHA calls, unless it is there. It ignores DryRun, so the caller
// must check that.
func (h *Host) installScript(name, layout string) error {
	p := scriptPath(name)
	if st, err := h.Env.FS.Stat(p); err == nil && isProgram(st.Mode()) {
		return nil
	}
	if err := h.Env.FS.MkdirAll(path.Dir(p), 0o755); err != nil {
		return err
	}
	switch layout {
	case "hardlink":
		return h.Link(h.Env.FS.Path(p))
	case "copy":
		data, err := h.Self()
		if err != nil {
			return err
		}
		return h.Env.FS.WriteFile(p, data, 0o755)
	}
	return h.Env.FS.WriteFile(p, WrapperText(name), 0o755)
}

func isProgram(mode fs.FileMode) bool { return mode.IsRegular() && mode&0o111 != 0 }

// do runs a step, shows its progress, and reports whether it succeeded. work returns
// the result to show, which is ignored after an error.
func (s *sequence) do(number int, title string, work func() (result string, err error)) bool {
	s.step, s.began = number, s.Env.Clock.Now()
	s.report(title, "")
	result, err := work()
	if err != nil {
		s.failed(title, err)
		return false
	}
	s.report(title, result)
	return true
}

func (s *sequence) failed(title string, err error) {
	s.report(title, "failed")
	s.printStderr(fmt.Sprintf("step %d, %s, failed: %v", s.step, title, err))
}

// report shows the progress of the current step. result is "" when the step begins.
func (s *sequence) report(name, result string) {
	took := s.Env.Clock.Now().Sub(s.began)
	if s.o.DryRun {
		return
	}
	switch {
	case s.Progress == "json":
		line, err := json.Marshal(struct {
			Step    int     `json:"step"`
			Of      int     `json:"of"`
			Name    string  `json:"name"`
			State   string  `json:"state"`
			Seconds float64 `json:"seconds"`
		}{s.step, s.stepCount, name, cmp.Or(result, "running"), took.Seconds()})
		if err == nil {
			s.printStderr(string(line))
		}
	case s.Progress == "plain" && result != "":
		s.printStderr(fmt.Sprintf("[%2d/%d] %s ... %s (%.0fs)", s.step, s.stepCount, name, result, took.Seconds()))
	}
}
