//go:build linux

package daemon

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// fill writes lines into a pipe until it takes no more.
func fill(t *testing.T, w *os.File) {
	t.Helper()
	if err := w.SetWriteDeadline(time.Now().Add(50 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	for {
		if _, err := w.Write(make([]byte, 4096)); err != nil {
			break
		}
	}
	if err := w.SetWriteDeadline(time.Time{}); err != nil {
		t.Fatal(err)
	}
}

// TestLog_HungFileAndStderr: nothing that hangs behind the log holds up who
// writes, and it ends anyway. The file is a pipe that nobody opens for
// reading. The test ends by its time limit if a line waits.
func TestLog_HungFileAndStderr(t *testing.T) {
	t.Parallel()
	env := newEnv(t, 1, "")
	file := env.FS.Path("/var/log/cluster/fenced.log")
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mkfifo(file, 0o600); err != nil {
		t.Fatal(err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	fill(t, w)
	env.Env.Stderr = w
	l := NewLog(env.Env, Config{Name: "fenced", Foreground: true})
	for i := range 5000 {
		l.Infof("%c%c%c line", 'a'+i/676, 'a'+i/26%26, 'a'+i%26)
	}
	l.Close()
	if log := env.Log.String(); !strings.Contains(log, "aaz line") {
		t.Errorf("syslog did not get the lines: %.200s", log)
	}
	// The file works again: its first lines are there, and a line about those
	// that had no room.
	in, err := os.OpenFile(file, os.O_RDONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	var text strings.Builder
	for b := make([]byte, 4096); !strings.Contains(text.String(), "log lines were dropped"); {
		n, err := in.Read(b)
		if err == io.EOF { // the log opens the file anew after the line that hung
			time.Sleep(time.Millisecond)
		} else if err != nil {
			t.Fatalf("%v after %.300s", err, text.String())
		}
		text.Write(b[:n])
	}
	if !strings.Contains(text.String(), " fenced aaa line\n") {
		t.Errorf("the file begins %.200q", text.String())
	}
}

// fullDisk is a file system without room for what is written.
type fullDisk struct {
	platform.FS
	full bool
	room int // bytes that still fit
}

type fullFile struct {
	platform.File
	fs *fullDisk
}

func (f *fullDisk) OpenFile(name string, flag int, perm os.FileMode) (platform.File, error) {
	out, err := f.FS.OpenFile(name, flag, perm)
	return fullFile{out, f}, err
}

func (f fullFile) Write(b []byte) (int, error) {
	if f.fs.full {
		n, _ := f.File.Write(b[:f.fs.room])
		f.fs.room = 0
		return n, syscall.ENOSPC
	}
	return f.File.Write(b)
}

func TestLog_FullDisk(t *testing.T) {
	t.Parallel()
	env := newEnv(t, 1, "")
	disk := &fullDisk{FS: env.Env.FS, room: 3}
	env.Env.FS, env.Env.Clock = disk, platformtest.NewClock()
	l := NewLog(env.Env, Config{Name: "fenced"})
	for i, text := range []string{"one", "two", "three", "four"} {
		disk.full = i == 1 || i == 2
		l.Infof("%s", text)
		if !l.file.queue.Flush(time.Minute) {
			t.Fatal("the file takes no lines")
		}
	}
	got, err := env.FS.ReadFile("/var/log/cluster/fenced.log")
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, x := range strings.Split(strings.TrimSpace(string(got)), "\n") {
		if _, text, ok := strings.Cut(x, " fenced "); ok {
			x = text
		}
		lines = append(lines, x)
	}
	month := platformtest.Epoch.Local().Format("Jan") // all that had room
	if diff := cmp.Diff([]string{"one", month, "2 log lines were dropped: they could not be written", "four"},
		lines); diff != "" {
		t.Errorf("log file (-want +got):\n%s", diff)
	}
	if n := strings.Count(env.Log.String(), "no space left on device"); n != 1 {
		t.Errorf("syslog tells of the full disk %d times:\n%s", n, env.Log)
	}
}

// TestLog_Repeats: a line is written once and then counted, and so are lines
// above a number that differ in details only. Other lines are not held back.
func TestLog_Repeats(t *testing.T) {
	t.Parallel()
	// written returns the lines that a new log has in the end.
	written := func(use func(*Log, *platformtest.Clock)) (texts []string) {
		env, clock := newEnv(t, 1, ""), platformtest.NewClock()
		env.Env.Clock = clock
		l := NewLog(env.Env, Config{Name: "fenced"})
		use(l, clock)
		l.Close()
		for entry := range strings.Lines(string(l.Dump())) {
			_, text, _ := strings.Cut(strings.TrimSpace(entry), " ")
			texts = append(texts, text)
		}
		return texts
	}
	got := written(func(l *Log, clock *platformtest.Clock) {
		for _, text := range []string{"a", "a", "a", "b", "a"} {
			l.Line(platform.LevelInfo, text)
		}
		clock.Advance(repeatWindow)
		l.Line(platform.LevelInfo, "a")
	})
	if diff := cmp.Diff([]string{"a", "message repeated 2 times: [a]", "b", "a", "a"}, got); diff != "" {
		t.Errorf("the same line (-want +got):\n%s", diff)
	}
	got = written(func(l *Log, _ *platformtest.Clock) {
		for i := range maxOfKind + 900 {
			l.Line(platform.LevelErr, fmt.Sprintf(`message %d of n3: "%c": no such kind`, i, 'a'+i%26))
		}
	})
	if len(got) != maxOfKind+1 || !strings.HasPrefix(got[maxOfKind], "message repeated 900 times with variations: [") {
		t.Errorf("lines that differ in details give %q", got)
	}
	got = written(func(l *Log, _ *platformtest.Clock) {
		for i := range 1000 {
			l.Line(platform.LevelNotice, fmt.Sprintf("s%d started", i), slog.String("service", fmt.Sprint("s", i)))
		}
	})
	if len(got) != 1000 {
		t.Errorf("a node that takes over 1000 services logs %d lines", len(got))
	}
}

// TestLog_RepeatsAreSaidInTheEnd: also when no other line comes.
func TestLog_RepeatsAreSaidInTheEnd(t *testing.T) {
	t.Parallel()
	env := newEnv(t, 1, "")
	clock := platformtest.NewClock()
	env.Env.Clock = clock
	l := NewLog(env.Env, Config{Name: "fenced"})
	for range 3 {
		l.Infof("again")
	}
	for !strings.Contains(string(l.Dump()), "message repeated 2 times: [again]") {
		clock.Advance(repeatWindow)
		time.Sleep(time.Millisecond)
	}
	l.Infof("last")
	l.Infof("last")
	l.Close()
	if !strings.Contains(string(l.Dump()), "message repeated 1 times: [last]") {
		t.Errorf("the end says nothing of repeated lines:\n%s", l.Dump())
	}
}

// TestLog_SyslogLevels: what cluster.conf lets through reaches syslog with its
// own level.
func TestLog_SyslogLevels(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ priority, want string }{
		{"debug", "DEBUG INFO INFO+2 WARN ERROR ERROR+4 ERROR+8 ERROR+12"},
		{"notice", "INFO+2 WARN ERROR ERROR+4 ERROR+8 ERROR+12"},
		{"alert", "ERROR+8 ERROR+12"},
	} {
		env := newEnv(t, 1, `<logging_daemon name="fenced" syslog_priority="`+tc.priority+`"/>`)
		conf, err := localnode.ReadConfig(env.Env, config.Path, localnode.Running)
		if err != nil {
			t.Fatal(err)
		}
		l := NewLog(env.Env, Config{Name: "fenced"})
		l.Configure(conf)
		for _, level := range []slog.Level{platform.LevelDebug, platform.LevelInfo, platform.LevelNotice,
			platform.LevelWarning,
			platform.LevelErr, platform.LevelCrit, platform.LevelAlert, platform.LevelEmerg} {
			l.Line(level, fmt.Sprint("x", level))
		}
		l.Close()
		var got []string
		for _, f := range strings.Fields(env.Log.String()) {
			if level, ok := strings.CutPrefix(f, "level="); ok {
				got = append(got, level)
			}
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%s: %q, want %q", tc.priority, got, tc.want)
		}
	}
}
