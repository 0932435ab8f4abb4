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

// fit cuts a text to a terminal, so that nothing wraps or scrolls: it leaves
// the last line to the cursor and says how many lines are missing.
func fit(text string, columns, lines int) string {
	all := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if room := max(lines-1, 2); lines > 0 && len(all) > room {
		all = append(all[:room-1:room-1], fmt.Sprintf("(%d more lines)", len(all)-room+1))
	}
	for i, l := range all {
		if columns > 0 {
			all[i] = cut(l, columns)
		}
	}
	return strings.Join(all, "\n") + "\n"
}

// cut leaves so many columns of a line; colours need none, and stay whole.
func cut(line string, columns int) string {
	var b strings.Builder
	colour := false
	for _, r := range line {
		switch {
		case colour || r == '\x1b':
			colour = r != 'm'
		case columns == 0:
			continue
		default:
			columns--
		}
		b.WriteRune(r)
	}
	return b.String()
}

// Redraw asks next for what is to be shown, every so often, until ctx ends or next
// gives nil, and writes it. On a terminal each picture is drawn over the one before,
// line by line, so that nothing flickers, and at once when the terminal changes its
// size. No mode of the terminal is changed, so that nothing is to be undone.
func Redraw(ctx context.Context, env platform.Env, every time.Duration, next func() (picture func() string)) error {
	resized := make(chan os.Signal, 1)
	columns, _ := proc.ScreenSize(env.Stdout)
	terminal := columns > 0
	if terminal {
		signal.Notify(resized, unix.SIGWINCH)
		defer signal.Stop(resized)
	}
	for clear := true; ; clear = false {
		picture := next()
		if picture == nil || ctx.Err() != nil {
			return nil
		}
		if err := draw(env.Stdout, picture(), terminal, clear); err != nil {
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

func draw(w io.Writer, text string, terminal, clear bool) error {
	if terminal {
		columns, lines := proc.ScreenSize(w)
		text = fit(text, columns, lines)
		if clear {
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
