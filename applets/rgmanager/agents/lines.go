package agents

import (
	"strings"
	"sync"
	"unicode"
)

// Limits of what a program's output may put into the log. Our choice.
const (
	// lineBytes is the longest line; the rest of a longer one is dropped.
	lineBytes = 2048
	// lineCount is how many lines of one run are taken.
	lineCount = 1000
)

// LineWriter calls Line for each non-blank line written to it, without the line
// ending and with control characters replaced by blanks. Safe for concurrent use;
// Line is called by one goroutine at a time.
type LineWriter struct {
	Line func(string)
	// Dropped gets the lines over the limit in the place of Line. It may be nil.
	Dropped func(string)

	mu        sync.Mutex
	partial   []byte
	truncated bool
	lines     int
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
	for _, b := range p {
		switch {
		case b == '\n':
			w.flush()
		case len(w.partial) < lineBytes:
			w.partial = append(w.partial, b)
		default:
			w.truncated = true
		}
	}
	return len(p), nil
}

// Close flushes an unfinished last line and discards later writes from leftover
// processes. It returns the number of lines over the limit.
func (w *LineWriter) Close() (dropped int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.flush()
		w.closed = true
	}
	return w.dropped
}

func (w *LineWriter) flush() {
	text := strings.TrimSpace(strings.Map(printable, string(w.partial)))
	if w.truncated {
		text += " ..."
	}
	w.partial, w.truncated = w.partial[:0], false
	if text == "" {
		return
	}
	w.lines++
	if w.lines > lineCount {
		w.dropped++
		if w.Dropped != nil {
			w.Dropped(text)
		}
		return
	}
	w.Line(text)
}

// printable replaces control characters, which could forge lines of a log or
// talk to a terminal.
func printable(r rune) rune {
	if unicode.IsControl(r) {
		return ' '
	}
	return r
}
