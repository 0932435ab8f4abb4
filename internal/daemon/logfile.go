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

// logFile appends lines to a file, through a queue with a goroutine of its own. So a disk that hangs or is full blocks
// no caller. Lines that could not be written are counted, and the log says how many once it works again.
type logFile struct {
	env   platform.Env
	tag   string            // the name of the daemon, which each line has
	fault func(text string) // is called for the first of the failed writes in a row
	queue syslog.Queue[fileLine]
	stale atomic.Bool // the file must be opened again before the next line

	// These belong to the queue's goroutine.
	out         platform.File // nil while no file is open
	path        string        // the file that was opened last
	endsMidLine bool          // a write was cut short in the middle of a line
	lost        int           // how many lines have failed since the last successful write
}

// fileLine is a line in the queue. Each names its own file, because the setting can change while lines are waiting.
type fileLine struct {
	path string
	at   time.Time
	text string
}

// begin prepares a logFile. It must be called before any other method.
func (f *logFile) begin(env platform.Env, tag string, fault func(string)) {
	f.env, f.tag, f.fault = env, tag, fault
	f.queue.Write = f.write
	f.queue.Lost = func(n int) fileLine {
		return fileLine{at: f.env.Clock.Now(), text: dropped(n)}
	}
}

func (f *logFile) put(file string, at time.Time, text string) { f.queue.Put(fileLine{file, at, text}) }

// reopen makes the next line open the file again, as is needed after a log rotation.
func (f *logFile) reopen() { f.stale.Store(true) }

func (f *logFile) write(l fileLine) {
	if l.path == "" { // The queue's notice of dropped lines names no file, and goes to the present one.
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

// append writes a line, and opens the file if need be. It first ends a line that was cut short, and says how many
// lines were lost.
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

// line formats a line as the original cluster daemons did: the local time, the name of the daemon, and the text.
func (f *logFile) line(at time.Time, text string) string {
	return at.Local().Format(time.Stamp) + " " + f.tag + " " + text + "\n"
}
