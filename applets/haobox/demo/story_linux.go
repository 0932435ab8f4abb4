package demo

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/haobox/haobox/platform"
)

// story prints a demonstration: lines with the time since its start. One
// goroutine at a time may use it.
type story struct {
	out   io.Writer
	start time.Time
	now   func() time.Time
	// isTerminal says that out is a terminal, where a line can be taken back.
	isTerminal bool
	color      bool // the terminal may show colours

	waitingSince time.Time // zero while the story waits for nothing
	progressLine string    // what the terminal shows in its last line, or ""
}

// Control sequences of a terminal (ECMA-48): CR and EL, SGR.
const (
	clearLine = "\r\x1b[K"
	bold      = "\x1b[1m"
	faint     = "\x1b[2m"
	plain     = "\x1b[m"
)

// log prints what happened now, by whom.
func (s *story) log(who, format string, args ...any) {
	s.logAt(s.now(), who, format, args...)
}

// logAt prints what happened at a time.
func (s *story) logAt(when time.Time, who, format string, args ...any) {
	s.clearProgress()
	fmt.Fprintf(s.out, "%8.3f s  %-12s %s\n", when.Sub(s.start).Seconds(), who, fmt.Sprintf(format, args...))
}

// paint is a text in a colour, if there are any.
func (s *story) paint(color, text string) string {
	if !s.color {
		return text
	}
	return color + text + plain
}

// clearProgress takes back what showProgress has shown.
func (s *story) clearProgress() {
	s.waitingSince = time.Time{}
	if s.isTerminal && s.progressLine != "" {
		fmt.Fprint(s.out, clearLine)
	}
	s.progressLine = ""
}

// heading starts a part of the story.
func (s *story) heading(text string) {
	s.clearProgress()
	fmt.Fprintf(s.out, "\n%s\n\n", s.paint(bold, text))
}

// startGuard has a process watch this one, and take away what the story in dir
// leaves even if this process is killed: processes, frozen or not, and the
// folder. tidy, called at the end, has the guard do that at once.
func (t tool) startGuard(ctx context.Context, self, dir string) (tidy func(), err error) {
	if err := os.WriteFile(filepath.Join(dir, storyFile), nil, 0o600); err != nil {
		return nil, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	// It has a process group of its own, where no Ctrl-C finds it.
	guard, err := t.env.Runner.Start(context.WithoutCancel(ctx), platform.Cmd{
		Path: self, Args: []string{"haobox", "demo", "guard", dir}, Stdin: r, Dir: "/",
		Env: t.stageEnviron(dir, false),
	})
	if err != nil {
		w.Close()
		return nil, fmt.Errorf("start the demo's cleanup process: %w", err)
	}
	return func() {
		w.Close()
		_, _ = guard.Wait()
	}, nil
}
