package syslog

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestHandler_PausedProcess: a process that gets no processor for a while, as on an overloaded host, still sends its
// first line to the journal. If it took the pause for a missing journal, it would use syslog from then on, and none
// of its lines would have fields.
//
// The test stops its own process, so it does not run in parallel with others.
func TestHandler_PausedProcess(t *testing.T) {
	dir := socketDir(t)
	journal := listen(t, filepath.Join(dir, "journal"))
	stderr, err := os.Create(filepath.Join(dir, "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer stderr.Close()
	var st syscall.Stat_t
	if err := syscall.Fstat(int(stderr.Fd()), &st); err != nil {
		t.Fatal(err)
	}
	t.Setenv("JOURNAL_STREAM", fmt.Sprintf("%d:%d", st.Dev, st.Ino))

	// The loop below spends about a third of its time connecting, so some of the pauses hit a connection.
	pauses := exec.Command("sh", "-ec", `trap 'kill -CONT $PPID' EXIT
		for i in $(seq 20); do kill -STOP $PPID; sleep 0.06; kill -CONT $PPID; sleep 0.01; done`)
	ended := make(chan error, 1)
	go func() { ended <- pauses.Run() }()
	defer func() {
		if err := <-ended; err != nil {
			t.Errorf("pause the test: %v", err)
		}
	}()
	for len(ended) == 0 {
		h := newHandler(dir)
		h.sink.stderr = stderr
		slog.New(h).Info("hello", "node", "n1")
		if h.sink.conn == nil {
			t.Fatal("the journal was taken to be missing")
		}
		h.sink.conn.Close()
		if got := next(t, journal); !strings.HasSuffix(got, "\nNODE=n1\n") {
			t.Fatalf("the journal got %q, want the field NODE", got)
		}
	}
}

// TestDial_HungListener: a listener that accepts nothing does not hold up the caller once its backlog is full. The
// test ends by its time limit if dial waits.
func TestDial_HungListener(t *testing.T) {
	t.Parallel()
	file := filepath.Join(socketDir(t), "stdout")
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(fd)
	if err := errors.Join(syscall.Bind(fd, &syscall.SockaddrUnix{Name: file}), syscall.Listen(fd, 1)); err != nil {
		t.Fatal(err)
	}
	accepted := 0
	for c := dial("unix", file); c != nil; c = dial("unix", file) {
		defer c.Close()
		accepted++
	}
	if accepted == 0 || accepted > 2 { // Linux queues one more than the backlog.
		t.Errorf("%d connections fitted into a backlog of 1", accepted)
	}
}
