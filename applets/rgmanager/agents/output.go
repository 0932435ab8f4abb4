package agents

import (
	"context"
	"log/slog"
	"path"
	"strings"
	"sync/atomic"

	"github.com/haobox/haobox/platform"
)

// ExitReason begins the line in which an OCF agent says why it fails (OCF resource agent API 1.1, "Output").
const ExitReason = "ocf-exit-reason:"

// OutputFile is where the output of a resource's server goes.
func OutputFile(typ, name string) string {
	return logRoot + "/" + typ + "/" + typ + ":" + strings.ReplaceAll(name, "/", "_") + ".log"
}

// openOutput opens an OutputFile for appending.
func openOutput(fs platform.FS, file string) (platform.File, error) {
	if err := fs.MkdirAll(path.Dir(file), 0o755); err != nil {
		return nil, err
	}
	return fs.OpenFile(file, AppendFlags, 0o640)
}

// LateOutput returns the platform.Cmd.LateOutput for the programs of a resource.
func LateOutput(fs platform.FS, typ, name string) func() platform.File {
	return func() platform.File {
		f, err := openOutput(fs, OutputFile(typ, name))
		if err != nil {
			return nil // the server matters more than its output
		}
		return f
	}
}

// ParseOCFLogLine splits a line of ocf_log: "ERROR: text", perhaps with a date in front.
func ParseOCFLogLine(line string) (level slog.Level, text string, ok bool) {
	head, text, found := strings.Cut(line, ": ")
	word := head[strings.LastIndexAny(head, " _")+1:]
	level, known := platform.ParseLevel(word)
	// ParseLevel also accepts a single digit, which does not count here.
	isLevel := known && len(word) > 1
	standsOut := word == head || word == strings.ToUpper(word) // Otherwise it is just the last word of a phrase.
	ok = found && isLevel && standsOut
	return level, text, ok
}

// failureLine is the line that tells best why a program failed: its last exit reason,
// else its last error, else its last line.
type failureLine struct {
	text string
	rank int
}

// These are the ranks of a failureLine, from the worst to the best.
const (
	rankAnyLine = iota
	rankError
	rankExitReason
)

// consider keeps a line if it explains the failure at least as well as the best one so far.
func (best *failureLine) consider(line string) {
	next := failureLine{line, rankAnyLine}
	if text, ok := strings.CutPrefix(line, ExitReason); ok {
		next = failureLine{strings.TrimSpace(text), rankExitReason}
	} else if level, text, ok := ParseOCFLogLine(line); ok && level >= platform.LevelErr {
		next = failureLine{text, rankError}
	}
	if next.text != "" && next.rank >= best.rank {
		*best = next
	}
}

// ReasonSuffix returns ": " and o.Text, to end a message about a failure, or "" if there is no text. It is for the
// result of Call.Stream, whose Text is only the failureLine.
func (o Output) ReasonSuffix() string {
	if o.Text == "" {
		return ""
	}
	return ": " + o.Text
}

// StartInBackground starts a long-running program in its own process group. Nothing stops it when the action ends. Its
// output is appended to the file log, below /var/log/cluster. gone reports whether it has ended.
func StartInBackground(
	ctx context.Context, c *Call, cmd platform.Cmd,
) (p platform.Process, gone func() bool, log string, err error) {
	program, err := c.Find(cmd.Path)
	if err != nil {
		return nil, nil, "", err
	}
	cmd.Path = program
	log = OutputFile(c.Type, c.Name)
	// The output goes to a file and not to a pipe, because the program outlives this process.
	f, err := openOutput(c.Env.FS, log)
	if err != nil {
		return nil, nil, "", Fail(Generic, "open the log %s: %w", log, err)
	}
	defer f.Close()
	cmd.Stdout, cmd.Stderr = f, f
	p, err = c.Env.Runner.Start(context.WithoutCancel(ctx), c.InGroup(cmd))
	if err != nil {
		return nil, nil, "", &Error{Code: NotInstalled, Err: err}
	}
	var ended atomic.Bool
	// This goroutine ends with the program, or with this process. Only the end matters, not the exit status.
	go func() { _, _ = p.Wait(); ended.Store(true) }()
	return p, ended.Load, log, nil
}

// InGroup returns a command whose processes ResourceProcesses finds, even after this process has died. They are marked
// by a variable in their environment, and start in the control group of the resource. If rgmanager has already put
// this whole agent into a control group, they inherit that one.
func (c *Call) InGroup(cmd platform.Cmd) platform.Cmd {
	cmd.Env = append(cmd.Env, InstanceVariable+c.Instance())
	if !c.inOwnCgroup() {
		cmd.Group, cmd.StartInGroup = c.cgroupName(), true
	}
	return cmd
}

// LastLogged is the last line of a file that is not blank, for messages.
func LastLogged(c *Call, name string) string {
	const tailSize = 4096 // Only this many bytes at the end are split into lines.
	text := c.ReadText(name)
	lines := Output{Text: text[max(0, len(text)-tailSize):]}.Lines()
	if len(lines) == 0 {
		return ""
	}
	return lines[len(lines)-1]
}
