//go:build linux

package daemon

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

const (
	// repeatWindow is how long lines are counted before the log says how many
	// there were. Our choice.
	repeatWindow = 10 * time.Second
	// maxOfKind is how many lines of one kind the log gets in a window. Our choice:
	// more than one fault of one resource says, and few enough that a member
	// that sends nonsense fills no disk.
	maxOfKind = 50
	// maxKinds bounds the kinds that are counted at a time. Our choice.
	maxKinds = 1024
	// kindWords is how many words of a line make its kind: what follows are
	// details.
	kindWords = 8
)

// line is a line of the log before it is written.
type line struct {
	at    time.Time
	level slog.Level
	text  string
	attrs []slog.Attr
}

// sameAs reports whether two lines differ in nothing but their times.
func (l line) sameAs(o line) bool {
	return l.text == o.text && l.level == o.level && slices.EqualFunc(l.attrs, o.attrs, slog.Attr.Equal)
}

// repeats counts lines that say the same again and again, instead of writing
// them: those that equal the one before, and those above maxOfKind that differ
// in details only. Nothing is held back before it was written once.
type repeats struct {
	// last is the newest line that was written.
	last line
	// identical counts how often it came again.
	identical lineCount
	// kinds counts the lines of each kind in its present window.
	kinds map[string]*lineCount
	// oldest is not after the start of any window in kinds. It spares a look at all kinds for each line.
	oldest time.Time
	// anySuppressed is true if a kind has lines that were not written.
	anySuppressed bool
}

// lineCount counts lines since a time.
type lineCount struct {
	since time.Time
	// written counts the lines of a kind that were written.
	written int
	// suppressed counts those that were not.
	suppressed int
	// last is the newest of the suppressed lines.
	last line
}

// add takes a line and returns those to write now.
func (r *repeats) add(l line) (out []line) {
	if l.sameAs(r.last) && l.at.Sub(r.last.at) < repeatWindow {
		if r.identical.suppressed == 0 {
			r.identical.since = l.at
		}
		r.identical.suppressed++
		r.identical.last = l
		return r.due(l.at)
	}
	out = append(r.due(l.at), r.identical.summary("")...)
	r.last = l
	if l.level < platform.LevelInfo {
		return append(out, l) // A person who is debugging wants to see every line.
	}
	key := kindOf(l)
	k := r.kinds[key]
	if k == nil {
		if r.kinds == nil || len(r.kinds) >= maxKinds {
			out = append(out, r.flush()...)
			r.kinds = map[string]*lineCount{}
		}
		k = &lineCount{since: l.at}
		r.kinds[key] = k
	}
	if k.written < maxOfKind {
		k.written++
		return append(out, l)
	}
	k.suppressed++
	k.last, r.anySuppressed = l, true
	return out
}

// due returns the summaries of the windows that are over.
func (r *repeats) due(now time.Time) (out []line) {
	over := func(x *lineCount) bool { return now.Sub(x.since) >= repeatWindow || now.Before(x.since) }
	if r.identical.suppressed > 0 && over(&r.identical) {
		out = r.identical.summary("")
	}
	if now.Sub(r.oldest) < repeatWindow && !now.Before(r.last.at) {
		return out
	}
	r.oldest, r.anySuppressed = now, false
	for key, k := range r.kinds {
		if over(k) {
			out = append(out, k.summary(" with variations")...)
			delete(r.kinds, key)
			continue
		}
		r.anySuppressed = r.anySuppressed || k.suppressed > 0
		if k.since.Before(r.oldest) {
			r.oldest = k.since
		}
	}
	return out
}

// flush returns all summaries that are still to be written.
func (r *repeats) flush() (out []line) {
	out, r.anySuppressed = r.identical.summary(""), false
	for _, k := range r.kinds {
		out = append(out, k.summary(" with variations")...)
	}
	return out
}

// hasSuppressed reports whether a summary is still to be written.
func (r *repeats) hasSuppressed() bool { return r.anySuppressed || r.identical.suppressed > 0 }

// summary is the line about those that were counted, in the form of rsyslog,
// which scripts know.
func (x *lineCount) summary(how string) []line {
	if x.suppressed == 0 {
		return nil
	}
	l := x.last
	l.text = fmt.Sprintf("message repeated %d times%s: [%s]", x.suppressed, how, l.text)
	x.suppressed = 0
	return []line{l}
}

// kindOf is what a line has in common with others of its kind: its level, the
// node, service and resource it is about, and its first words without numbers
// and quoted text.
func kindOf(l line) string {
	var b strings.Builder
	fmt.Fprint(&b, l.level)
	for _, a := range l.attrs {
		b.WriteString("\x00" + a.Value.String())
	}
	parts := strings.Split(l.text, `"`)
	for i := 1; i < len(parts); i += 2 {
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
