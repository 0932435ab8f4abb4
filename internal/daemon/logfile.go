//go:build linux

package daemon

import (
	"fmt"
	"io"
	"os"
	"path"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/syslog"
)

// logFile appends lines to a file. A disk that hangs or is full holds up
// nobody; what could not be written is counted, and said when there is room.
type logFile struct {
	env   platform.Env
	tag   string
	fault func(text string) // gets the first of several faults
	queue syslog.Queue[fileLine]
	stale atomic.Bool // reopen the file

	// These belong to the queue's goroutine.
	out         platform.File
	path        string
	endsMidLine bool // the file ends in the middle of a line
	lost        int
}

type fileLine struct {
	path string
	at   time.Time
	text string
}

func (f *logFile) begin(env platform.Env, tag string, fault func(string)) {
	f.env, f.tag, f.fault = env, tag, fault
	f.queue.Write = f.write
	f.queue.Lost = func(n int) fileLine {
		return fileLine{"", f.env.Clock.Now(), dropped(n)}
	}
}

func (f *logFile) put(path string, at time.Time, text string) { f.queue.Put(fileLine{path, at, text}) }

// reopen lets the next line open the file again.
func (f *logFile) reopen() { f.stale.Store(true) }

func (f *logFile) write(l fileLine) {
	if l.path == "" { // a line about lines goes where they went
		l.path = f.path
	}
	mustReopen := f.stale.Swap(false) || l.path != f.path
	if f.out != nil && mustReopen {
		f.out.Close()
		f.out = nil
	}
	if err := f.append(l); err != nil {
		f.lost++
		if f.lost == 1 {
			f.fault(fmt.Sprintf("write the log file %s: %v", l.path, err))
		}
	}
}

func (f *logFile) append(l fileLine) error {
	if f.out == nil {
		if err := f.env.FS.MkdirAll(path.Dir(l.path), 0o755); err != nil {
			return err
		}
		out, err := f.env.FS.OpenFile(l.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
		if err != nil {
			return err
		}
		f.out, f.path, f.endsMidLine = out, l.path, false
	}
	text := ""
	if f.endsMidLine {
		text = "\n"
	}
	if f.lost > 0 {
		text += f.line(l.at, dropped(f.lost))
	}
	text += f.line(l.at, l.text)
	n, err := io.WriteString(f.out, text)
	if n > 0 {
		f.endsMidLine = n < len(text) && text[n-1] != '\n'
	}
	if err == nil {
		f.lost = 0
	}
	return err
}

// line is a line in the form of the old daemons.
func (f *logFile) line(at time.Time, text string) string {
	return at.Local().Format(time.Stamp) + " " + f.tag + " " + text + "\n"
}
