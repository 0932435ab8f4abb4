package simulate

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// Without a terminal, progress is a line after at least linePause and linePercent. Our choice: a short simulation
// writes none, and the longest one fewer than ten.
const (
	linePause   = 15 * time.Second
	linePercent = 10
)

// progress tells standard error how far a simulation is: with a bar on a terminal, and otherwise with a few lines.
type progress struct {
	w        io.Writer
	terminal bool
	clock    platform.Clock
	shown    int       // the percentage that was last written
	shownAt  time.Time // when the last line was written, or else the beginning
}

func newProgress(env platform.Env) *progress {
	return &progress{w: env.Stderr, terminal: proc.IsTerminal(env.Stderr), clock: env.Clock, shownAt: env.Clock.Now()}
}

// show takes the share of the simulation that is done.
func (p *progress) show(share float64) {
	const width = 40
	percent := int(share * 100)
	lineIsDue := percent >= p.shown+linePercent && percent < 100 && p.clock.Now().Sub(p.shownAt) >= linePause
	switch {
	case p.terminal && percent > p.shown:
		fmt.Fprintf(p.w, "\r[%-*s] %d %%", width, strings.Repeat("=", percent*width/100), percent)
	case lineIsDue:
		fmt.Fprintf(p.w, "haobox config simulate: %d %% done\n", percent)
	default:
		return
	}
	p.shown, p.shownAt = percent, p.clock.Now()
}

// end erases the bar.
func (p *progress) end() {
	if p.terminal {
		fmt.Fprint(p.w, "\r\x1b[K")
	}
}
