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

func (w *failureLine) consider(line string) {
	next := failureLine{line, rankAnyLine}
	if text, ok := strings.CutPrefix(line, ExitReason); ok {
		next = failureLine{strings.TrimSpace(text), rankExitReason}
	} else if level, text, ok := ParseOCFLogLine(line); ok && level >= platform.LevelErr {
		next = failureLine{text, rankError}
	}
	if next.text != "" && next.rank >= w.rank {
		*w = next
	}
}

// ReasonSuffix is the end of a message about a failure: the text of Stream, if there is one.
func (o Output) ReasonSuffix() string {
	if o.Text == "" {
		return ""
	}
	return ": " + o.Text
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
	// It ends with the program, or with this process.
	go func() { _, _ = p.Wait(); ended.Store(true) }()
	return p, ended.Load, log, nil
}

// InGroup returns a command whose processes ResourceProcesses finds, even after this process has died.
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
