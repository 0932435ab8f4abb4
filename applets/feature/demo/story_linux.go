// This file has the story: the text that a demo prints.

package demo

import (
	"fmt"
	"io"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// story prints a demo. One goroutine at a time may use it.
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
	title     = "\x1b[1;36m" // bold cyan
	faint     = "\x1b[2m"
	plain     = "\x1b[m"
)

// progressDelay is after what time of waiting the story says what for. Our choice.
const progressDelay = 300 * time.Millisecond

func newStory(env platform.Env) *story {
	s := &story{out: env.Stdout, now: env.Clock.Now, start: env.Clock.Now()}
	s.isTerminal = proc.IsTerminal(env.Stdout) && env.Getenv("TERM") != "dumb"
	s.color = s.isTerminal && env.Getenv("NO_COLOR") == "" // no-color.org
	return s
}

// say prints a line of prose.
func (s *story) say(format string, args ...any) {
	s.clearProgress()
	fmt.Fprintf(s.out, format+"\n", args...)
}

// log prints what somebody has just done, with the time since the start.
func (s *story) log(who, format string, args ...any) {
	s.say("%8.3f s  %-12s %s", s.now().Sub(s.start).Seconds(), who, fmt.Sprintf(format, args...))
}

// command prints a command line as typed at a prompt.
func (s *story) command(prompt, line string) {
	s.say("%s%s", prompt, s.paint(bold, line))
}

// paint is a text in a colour, if there are any.
func (s *story) paint(color, text string) string {
	if !s.color {
		return text
	}
	return color + text + plain
}

// showProgress shows, on a terminal, for what the story waits. It is called again and again, until clearProgress.
func (s *story) showProgress(what string) {
	now := s.now()
	if s.waitingSince.IsZero() {
		s.waitingSince = now
	}
	if !s.isTerminal || now.Sub(s.waitingSince) < progressDelay {
		return
	}
	line := fmt.Sprintf("Waiting until %s (%.0f s)", what, now.Sub(s.waitingSince).Seconds())
	if line != s.progressLine {
		fmt.Fprint(s.out, clearLine+s.paint(faint, line))
	}
	s.progressLine = line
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
	s.say("\n%s\n", s.paint(title, text))
}
