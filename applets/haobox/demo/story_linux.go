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
// goroutine at a time tells.
type story struct {
	out   io.Writer
	start time.Time
	now   func() time.Time
	// live: a terminal, where a line may be taken back; color: it may have colours.
	live, color bool

	waits   time.Time // since when, zero: it does not
	pending string    // the progress line that the terminal shows now
}

// Control sequences of a terminal (ECMA-48): CR and EL, SGR.
const (
	clearLine = "\r\x1b[K"
	bold      = "\x1b[1m"
	faint     = "\x1b[2m"
	plain     = "\x1b[m"
)

// tell prints what happened now, by whom.
func (s *story) tell(who, format string, args ...any) {
	s.at(s.now(), who, format, args...)
}

// at prints what happened at a time.
func (s *story) at(when time.Time, who, format string, args ...any) {
	s.rest()
	fmt.Fprintf(s.out, "%8.3f s  %-12s %s\n", when.Sub(s.start).Seconds(), who, fmt.Sprintf(format, args...))
}

// paint is a text in a colour, if there are any.
func (s *story) paint(color, text string) string {
	if !s.color {
		return text
	}
	return color + text + plain
}

// rest takes back what waiting has shown.
func (s *story) rest() {
	s.waits = time.Time{}
	if s.live && s.pending != "" {
		fmt.Fprint(s.out, clearLine)
	}
	s.pending = ""
}

// heading starts a part of the story.
func (s *story) heading(text string) {
	s.rest()
	fmt.Fprintf(s.out, "\n%s\n\n", s.paint(bold, text))
}

// guarded has a process watch this one, and take away what the story in dir
// leaves even if this process is killed: processes, frozen or not, and the
// folder. tidy, called at the end, removes the folder and ends the guard.
func (t tool) guarded(ctx context.Context, self, dir string) (tidy func(), err error) {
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
		Path: self, Args: []string{"haobox", "demo", "guard", dir}, Stdin: r, Env: t.env.Environ(),
	})
	if err != nil {
		w.Close()
		return nil, fmt.Errorf("start the guard of the story: %w", err)
	}
	return func() {
		_ = os.RemoveAll(dir) // the guard tries it, too
		w.Close()
		_, _ = guard.Wait()
	}, nil
}
