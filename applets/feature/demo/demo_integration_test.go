//go:build linux && (integration || system)

package demo_test

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// demoPatience bounds a demo on a busy machine. It is longer than the limit that the demo has itself.
const demoPatience = 6 * time.Minute

// telling is a story while it is told.
type telling struct {
	cmd       *exec.Cmd
	out, errs watchedBuffer
}

// watchedBuffer may be read while it is written.
type watchedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (w *watchedBuffer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.b.Write(p)
}

func (w *watchedBuffer) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.b.String()
}

// start starts a demo whose files may be in room. Ending ctx interrupts it.
func start(ctx context.Context, t *testing.T, binary, room string, args ...string) *telling {
	t.Helper()
	s := &telling{cmd: exec.CommandContext(ctx, binary, append([]string{"demo"}, args...)...)}
	s.cmd.Env = append(os.Environ(), "TMPDIR="+room)
	if slices.Contains(args, "luci") { // It has many nodes to fence. The other demos run as for a user.
		s.cmd.Env = append(s.cmd.Env, "SMAPID_INSTANT=1")
	}
	s.cmd.Stdout, s.cmd.Stderr = &s.out, &s.errs
	s.cmd.Cancel = func() error { return s.cmd.Process.Signal(os.Interrupt) }
	s.cmd.WaitDelay = 20 * time.Second
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return s
}

// until waits until the story has told something.
func (s *telling) until(ctx context.Context, t *testing.T, what string) {
	t.Helper()
	for !strings.Contains(s.out.String(), what) {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("no %q in\n%s\n%s", what, s.out.String(), s.errs.String())
		}
	}
}

// nothingLeft looks for what a story could leave. Process 1 of each namespace is
// gone, so whatever it had is as well; what could remain is outside.
func nothingLeft(t *testing.T, binary, room string) {
	t.Helper()
	if all := left(t, binary, room); len(all) > 0 {
		t.Errorf("left: %q", all)
	}
}

// left lists the processes of a program, and files of its story in room.
func left(t *testing.T, binary, room string) (all []string) {
	t.Helper()
	programs, err := filepath.Glob("/proc/[0-9]*/exe")
	if err != nil {
		t.Fatal(err)
	}
	// An enclosure has the program at another path, and the user nobody may need a copy.
	isOurs := func(exe string) bool { return strings.HasSuffix(exe, binary) || strings.HasPrefix(exe, room+"/") }
	for _, file := range programs {
		if exe, _ := os.Readlink(file); isOurs(exe) { // it may have ended meanwhile
			all = append(all, file)
		}
	}
	for _, pattern := range []string{"/mnt/CNODE[123]", room + "/*"} {
		files, _ := filepath.Glob(pattern) // both are good
		all = append(all, files...)
	}
	return all
}

// shortFolder is a folder for the story's files. Those of t.TempDir have names
// that are too long for that of a socket.
func shortFolder(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "")
	if err == nil {
		err = os.Chmod(dir, 0o777|os.ModeSticky) // A demo gives up root.
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// ownFile is the program as a file by which its processes are found.
func ownFile(t *testing.T, binary string) string {
	t.Helper()
	own := filepath.Join(t.TempDir(), "haobox")
	if err := os.Link(binary, own); err != nil {
		t.Fatal(err)
	}
	return own
}
