//go:build unix

// This file shows a text that changes on a terminal.

package cmdline

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// home puts the cursor into the first column of the first line; toEnd and
// below erase the rest of a line and of the screen (ECMA-48, CUP, EL, ED).
const home, toEnd, below = "\x1b[H", "\x1b[K", "\x1b[J"

// fit cuts a text to the size of a terminal, so that nothing wraps or scrolls. It leaves the last line to the cursor,
// and says how many lines are missing. A size of 0 is unknown, and sets no limit.
func fit(text string, columns, lines int) string {
	all := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	room := max(lines-1, 2) // Even a tiny terminal gets one line of the text, and the note.
	if lines > 0 && len(all) > room {
		shown := room - 1
		all = append(all[:shown:shown], fmt.Sprintf("(%d more lines)", len(all)-shown))
	}
	for i, l := range all {
		if columns > 0 {
			all[i] = cut(l, columns)
		}
	}
	return strings.Join(all, "\n") + "\n"
}

// cut shortens a line to a number of columns. It keeps all colour sequences (from ESC to "m"), which take no room, so
// that a colour is still reset at the end.
func cut(line string, columns int) string {
	var b strings.Builder
	inSequence := false
	for _, r := range line {
		switch {
		case inSequence || r == '\x1b':
			inSequence = r != 'm'
		case columns == 0:
			continue
		default:
			columns--
		}
		b.WriteRune(r)
	}
	return b.String()
}

// Redraw calls next at the interval every, and writes the picture that it returns, until ctx ends or next returns nil.
// A picture is a function that renders the text, so that it can be rendered again when the terminal changes its size.
// On a terminal, each picture is drawn over the one before, so that nothing flickers. Redraw changes no mode of the
// terminal, so there is nothing to undo.
func Redraw(ctx context.Context, env platform.Env, every time.Duration, next func() (picture func() string)) error {
	resized := make(chan os.Signal, 1)
	columns, _ := proc.ScreenSize(env.Stdout)
	terminal := columns > 0
	if terminal {
		signal.Notify(resized, unix.SIGWINCH)
		defer signal.Stop(resized)
	}
	for first := true; ; first = false {
		picture := next()
		if picture == nil || ctx.Err() != nil {
			return nil
		}
		if err := draw(env.Stdout, picture(), terminal, first); err != nil {
			return err
		}
		over, stop := env.Clock.After(every)
		for waiting := true; waiting; {
			select {
			case <-over:
				waiting = false
			case <-resized:
				if err := draw(env.Stdout, picture(), terminal, true); err != nil {
					stop()
					return err
				}
			case <-ctx.Done():
				stop()
				return nil
			}
		}
		stop()
	}
}

// draw writes a text. On a terminal it overwrites the screen line by line, or with erase it clears the screen first.
func draw(w io.Writer, text string, terminal, erase bool) error {
	if terminal {
		columns, lines := proc.ScreenSize(w)
		text = fit(text, columns, lines)
		if erase {
			text = home + below + text
		} else {
			text = home + strings.ReplaceAll(text, "\n", toEnd+"\n") + below
		}
	}
	if _, err := io.WriteString(w, text); err != nil {
		return fmt.Errorf("write the output: %w", err)
	}
	return nil
}
