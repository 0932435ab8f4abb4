//go:build linux

// This file keeps repeated log lines from filling the disk, in two ways. A line that is identical to the previous one
// is only counted, in Log.identical. Lines that differ only in details are of one kind, and Log.kinds limits the rate
// of each kind. Log.summarise writes the counts after each repeatWindow.

package daemon

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/fold"
	"github.com/haobox/haobox/platform"
)

const (
	// repeatWindow is how long lines are counted before the log says how many there were. Our choice.
	repeatWindow = 10 * time.Second
	// maxOfKind is how many lines of one kind the log gets in a window. Our choice: more than one fault of one
	// resource says, and few enough that a member that sends nonsense fills no disk.
	maxOfKind = 50
	// maxKinds bounds the kinds that are counted at a time. Our choice: more than a takeover of all services has.
	maxKinds = 4096
	// kindWords is how many words of a line make its kind. What follows are details.
	kindWords = 8
)

// line is a line of the log before it is written.
type line struct {
	at    time.Time
	level slog.Level
	text  string
	attrs []slog.Attr
}

// repeats reports whether x says exactly what the previous line has said a moment ago.
func (x line) repeats(previous line) bool {
	same := x.text == previous.text && x.level == previous.level &&
		slices.EqualFunc(x.attrs, previous.attrs, slog.Attr.Equal)
	return same && x.at.Sub(previous.at) < repeatWindow
}

// kind is what a line has in common with those that differ only in details: its level, the node, service and resource
// that it is about, and its first words without numbers and quoted text.
func (x line) kind() string {
	var b strings.Builder
	fmt.Fprint(&b, x.level)
	for _, a := range x.attrs {
		b.WriteString("\x00" + a.Value.String())
	}
	parts := strings.Split(x.text, `"`)
	for i := 1; i < len(parts); i += 2 { // The odd parts are those between quotes.
		parts[i] = "#"
	}
	words := strings.Fields(strings.Join(parts, " "))
	for _, w := range words[:min(len(words), kindWords)] {
		if strings.ContainsAny(w, "0123456789") {
			w = "#"
		}
		b.WriteString("\x00" + w)
	}
	return b.String()
}

// writeOrCount writes a line, unless it repeats the previous one or there were too many of its kind. If it only
// counts the line, the caller must arrange for writeCounts to be called later. The caller holds l.mu.
func (l *Log) writeOrCount(x line) (counted bool) {
	if x.repeats(l.previous) {
		l.identical = fold.Held[line]{N: l.identical.N + 1, Last: x}
		return true
	}
	l.writeCounts(nil) // The repetitions of the previous line end here.
	l.previous = x
	// Debug lines are not limited by kind, because whoever turns them on wants to see them all.
	if x.level >= platform.LevelInfo && !l.kinds.Pass(x.kind(), x, x.at) {
		return true
	}
	l.write(x)
	return false
}

// writeCounts says how often the previous line has come again, and how many lines of some kinds were left out. It uses
// the form of rsyslog, which scripts know. The caller holds l.mu.
func (l *Log) writeCounts(kinds []fold.Held[line]) {
	write := func(h fold.Held[line], how string) {
		h.Last.text = fmt.Sprintf("message repeated %d times%s: [%s]", h.N, how, h.Last.text)
		l.write(h.Last)
	}
	if l.identical.N > 0 {
		write(l.identical, "")
		l.identical = fold.Held[line]{}
	}
	for _, h := range kinds {
		write(h, " with variations")
	}
}
