package syslog

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/platform"
)

// socketDir is short: the name of a socket has 107 bytes at most.
func socketDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "log")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// newHandler returns a handler whose syslog is in dir.
func newHandler(dir string) *Handler {
	h := NewHandler(nil, "")
	h.sink.journal = filepath.Join(dir, "journal")
	h.sink.streams = filepath.Join(dir, "stdout")
	h.sink.devLog = filepath.Join(dir, "log")
	return h
}

func listen(t *testing.T, file string) *net.UnixConn {
	t.Helper()
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: file, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// next reads one datagram.
func next(t *testing.T, c *net.UnixConn) string {
	t.Helper()
	b := make([]byte, 64<<10)
	n, err := c.Read(b)
	if err != nil {
		t.Fatal(err)
	}
	return string(b[:n])
}

// TestHandler_Syslog: each level arrives with its own severity, and with the
// facility that was asked for.
func TestHandler_Syslog(t *testing.T) {
	t.Parallel()
	dir := socketDir(t)
	c := listen(t, filepath.Join(dir, "log"))
	log := slog.New(newHandler(dir)).With(platform.AppletKey, "rgmanager", platform.FacilityKey, "local4")
	for _, level := range []slog.Level{platform.LevelEmerg, platform.LevelAlert, platform.LevelCrit, platform.LevelErr,
		platform.LevelWarning, platform.LevelNotice, platform.LevelInfo, platform.LevelDebug} {
		r := slog.Record{Level: level, Message: "text"}
		if err := log.Handler().Handle(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		got := next(t, c)
		if head, end := fmt.Sprintf("<%d>", 20<<3|platform.Severity(level)), fmt.Sprintf(" rgmanager[%d]: text",
			os.Getpid()); !strings.HasPrefix(got, head) || !strings.HasSuffix(got, end) {
			t.Errorf("%v: %q, want %s ... %s", level, got, head, end)
		}
	}
}

func TestRecord_Native(t *testing.T) {
	t.Parallel()
	r := record{
		tag: "fenced", facility: 3, level: platform.LevelNotice, text: "two\nlines",
		attrs: []slog.Attr{slog.String("_my node", "n1")},
	}
	got := string(r.native())
	for _, want := range []string{"MESSAGE\n\x09\x00\x00\x00\x00\x00\x00\x00two\nlines\n", "\nPRIORITY=5\n",
		"\nSYSLOG_IDENTIFIER=fenced\n", "\nSYSLOG_FACILITY=3\n", "\nMY_NODE=n1\n"} {
		if !strings.Contains("\n"+got, want) {
			t.Errorf("no %q in %q", want, got)
		}
	}
}

// TestHandler_HungLog: with a log that does not read, every line is taken at
// once, and nothing is lost as long as there is room. Beyond that the log says
// how many lines are missing. The test ends by its time limit if a line waits.
func TestHandler_HungLog(t *testing.T) {
	t.Parallel()
	dir := socketDir(t)
	c := listen(t, filepath.Join(dir, "log"))
	log := slog.New(newHandler(dir))
	const lines = 3 * maxQueue // more than the kernel and the queue hold
	for i := range lines {
		log.Info(fmt.Sprint("line ", i))
	}
	got, missing := 0, 0
	for got+missing < lines {
		_, text, _ := strings.Cut(next(t, c), "]: ")
		if n := 0; strings.Contains(text, "dropped") {
			if _, err := fmt.Sscanf(text, "%d log lines were dropped", &n); err != nil {
				t.Fatalf("%q: %v", text, err)
			}
			missing += n
			continue
		}
		if want := fmt.Sprint("line ", got+missing); text != want {
			t.Fatalf("%q, want %q", text, want)
		}
		got++
	}
	if got < maxQueue || missing == 0 {
		t.Errorf("%d lines came and %d were said to be missing, of %d", got, missing, lines)
	}
}

// TestHandler_CloseLeavesLinesWithTheJournal: a short-lived command neither
// waits for a log that hangs nor loses its lines.
func TestHandler_CloseLeavesLinesWithTheJournal(t *testing.T) {
	t.Parallel()
	dir := socketDir(t)
	listen(t, filepath.Join(dir, "log")) // and nobody reads
	l, err := net.Listen("unix", filepath.Join(dir, "stdout"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	h := newHandler(dir)
	for h.sink.queue.Idle() { // until the socket is full
		_ = h.Handle(context.Background(), slog.Record{Level: slog.LevelInfo, Message: "filler"})
	}
	log := slog.New(h).With(platform.AppletKey, "fence_zvmip", platform.FacilityKey, "local4")
	log.Error("first")
	log.Warn("second")
	h.Close()
	if !h.sink.queue.Flush(testLimit) {
		t.Fatal("lines still wait after the end")
	}
	for {
		c, err := l.Accept() // now the journal reads again
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		var got []string
		in := bufio.NewScanner(c)
		for len(got) < 7 && in.Scan() {
			got = append(got, in.Text())
		}
		if got[0] != "fence_zvmip" {
			continue // the filler
		}
		if want := "fence_zvmip||163|1|0|0|0"; strings.Join(got, "|") != want {
			t.Errorf("the stream begins %q, want %q", got, want)
		}
		for _, want := range []string{"<3>first", "<4>second"} {
			if !in.Scan() || in.Text() != want {
				t.Errorf("%q, want %q", in.Text(), want)
			}
		}
		return
	}
}

// TestHandler_LogComesBack: a syslog daemon that is started again gets the next
// line, and one that starts late is found.
func TestHandler_LogComesBack(t *testing.T) {
	t.Parallel()
	dir := socketDir(t)
	log := slog.New(newHandler(dir))
	log.Info("nobody is there")
	file := filepath.Join(dir, "log")
	for range 2 {
		c := listen(t, file)
		log.Info("hello")
		if got := next(t, c); !strings.HasSuffix(got, ": hello") {
			t.Errorf("got %q", got)
		}
		c.Close()
		os.Remove(file)
	}
}

// testLimit is for what happens at once on a machine that is not busy.
const testLimit = time.Minute
