package agents

import (
	"bytes"
	"strings"
	"sync"
	"unicode"

	"github.com/haobox/haobox/platform"
)

// Limits of what a program's output may put into the log. Our choice.
const (
	// lineBytes is the longest line; the rest of a longer one is dropped.
	lineBytes = 2048
	// lineCount is how many lines of one run are taken.
	lineCount = 1000
	// tailBytes is the end of the output in which a program may still say why it has failed. What lies between that
	// and the first lines is only counted, so that a loud program costs little more than a quiet one.
	tailBytes = 256 << 10
)

// LineWriter calls Line for each non-blank line written to it, without the line
// ending and with control characters replaced by blanks. Safe for concurrent use;
// Line is called by one goroutine at a time.
type LineWriter struct {
	Line func(string)
	// Dropped gets the last of the lines over the limit, during Close. It may be nil.
	Dropped func(string)

	mu        sync.Mutex
	partial   []byte
	truncated bool
	lines     int
	tail      platform.Tail
	dropped   int
	closed    bool
}

// Write takes the bytes in. It never fails.
func (w *LineWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return len(p), nil
	}
	rest := p
	for len(rest) > 0 && w.lines < lineCount {
		var part []byte
		var ended bool
		part, rest, ended = bytes.Cut(rest, newline)
		w.add(part)
		if ended {
			w.flush(w.Line)
		}
	}
	w.dropped += bytes.Count(rest, newline)
	w.tail.Limit = tailBytes
	_, _ = w.tail.Write(rest) // It never fails.
	return len(p), nil
}

var newline = []byte("\n")

// Close flushes an unfinished last line and discards later writes from leftover
// processes. It returns the number of lines over the limit.
func (w *LineWriter) Close() (dropped int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.closed = true
		w.flush(w.Line)
		w.flushTail()
	}
	return w.dropped
}

func (w *LineWriter) flushTail() {
	tail := w.tail.Bytes()
	if len(tail) > 0 && !bytes.HasSuffix(tail, newline) {
		w.dropped++
	}
	if w.Dropped == nil {
		return
	}
	if _, rest, _ := bytes.Cut(tail, newline); w.tail.Dropped() && len(rest) > 0 {
		tail = rest // The first line has lost its beginning.
	}
	for line := range bytes.SplitSeq(tail, newline) {
		w.add(line)
		w.flush(w.Dropped)
	}
}

// add appends to the present line as much as fits.
func (w *LineWriter) add(part []byte) {
	n := min(len(part), lineBytes-len(w.partial))
	w.partial, w.truncated = append(w.partial, part[:n]...), w.truncated || n < len(part)
}

func (w *LineWriter) flush(to func(string)) {
	text := strings.TrimSpace(strings.Map(printable, string(w.partial)))
	if w.truncated {
		text += " ..."
	}
	w.partial, w.truncated = w.partial[:0], false
	if text != "" {
		w.lines++
		to(text)
	}
}

// printable replaces control characters, which could forge lines of a log or
// talk to a terminal.
func printable(r rune) rune {
	if unicode.IsControl(r) {
		return ' '
	}
	return r
}
