//go:build linux && (integration || system)

package rgtools

import (
	"bytes"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"
	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/testskip"
)

// clustatLimit bounds each wait for something that must come.
const clustatLimit = time.Minute

// display is a terminal as far as clustat uses it.
type display struct {
	mu    sync.Mutex
	lines []string
	row   int
	col   int
	lost  int // lines that scrolled out
	bad   string
	rest  []byte // of a sequence that is not whole yet
	size  pty.Winsize
}

// Write draws.
func (s *display) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(b)
	b = append(s.rest, b...)
	s.rest = nil
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case c == '\n':
			s.row++
			if s.row >= int(s.size.Rows) {
				s.row--
				s.lost++
				s.lines = append(s.lines[1:], "")
			}
		case c == '\r':
			s.col = 0
		case c == 0x1b && i+2 >= len(b):
			s.rest = bytes.Clone(b[i:])
			i = len(b)
		case c == 0x1b && b[i+1] == '[':
			i += 2
			switch b[i] {
			case 'H':
				s.row, s.col = 0, 0
			case 'K':
				s.lines[s.row] = cutTo(s.lines[s.row], s.col)
			case 'J':
				s.lines[s.row] = cutTo(s.lines[s.row], s.col)
				clear(s.lines[s.row+1:])
			default:
				s.bad = string(b[i-2 : i+1])
			}
		case c < ' ' && c != 0x03:
			s.bad = string(c)
		default:
			if s.col >= int(s.size.Cols) {
				s.bad = "a line wraps"
			}
			l := []byte(s.lines[s.row] + strings.Repeat(" ", max(0, s.col+1-len(s.lines[s.row]))))
			l[s.col] = c
			s.lines[s.row] = string(l)
			s.col++
		}
	}
	return n, nil
}

func cutTo(s string, n int) string { return s[:min(n, len(s))] }

// check looks whether something wrapped or scrolled since the last time.
func (s *display) check(t *testing.T, mayBe bool) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !mayBe && (s.lost > 0 || s.bad != "") {
		t.Errorf("%d lines scrolled out; %q", s.lost, s.bad)
	}
	s.lost, s.bad = 0, ""
}

// resize is what terminals do with their content: here, nothing.
func (s *display) resize(size pty.Winsize) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.size = size
	for len(s.lines) < int(size.Rows) {
		s.lines = append(s.lines, "")
	}
	s.lines = s.lines[:size.Rows]
	for i, l := range s.lines {
		s.lines[i] = cutTo(l, int(size.Cols))
	}
	s.row, s.col = min(s.row, int(size.Rows)-1), min(s.col, int(size.Cols)-1)
}

func (s *display) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var b strings.Builder
	for _, l := range s.lines {
		b.WriteString(strings.TrimRight(l, " ") + "\n")
	}
	return strings.TrimRight(b.String(), "\n")
}

// until waits for a picture.
func (s *display) until(t *testing.T, what string, f func(picture string) bool) {
	t.Helper()
	for deadline := time.Now().Add(clustatLimit); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if f(s.String()) {
			return
		}
	}
	t.Fatalf("%s: the terminal shows\n%s", what, s)
}

// TestTerminal runs clustat -i on a terminal: it redraws in place, follows the
// terminal's size at once, and leaves everything as it was.
func TestTerminal(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "terminals and programs of this machine")
	nodes, daemons := picture(t)
	version := 1
	more := func(services int) {
		version++
		text := pictureServices
		for i := range services {
			text += fmt.Sprintf(`<service name="more%d" autostart="0"/>`, i)
		}
		text = strings.Replace(fmt.Sprintf(pictureConf, text), `version="1"`, fmt.Sprintf(`version="%d"`, version), 1)
		for i, n := range nodes {
			n.Write("etc/cluster/cluster.conf", text)
			daemons[i].Signal(syscall.SIGHUP)
		}
	}
	master, slave, err := pty.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer master.Close()
	defer slave.Close()
	s := &display{}
	resize := func(columns, lines uint16) {
		t.Helper()
		s.resize(pty.Winsize{Cols: columns, Rows: lines})
		if err := pty.Setsize(master, &s.size); err != nil {
			t.Fatal(err)
		}
	}
	resize(80, 24)
	before, err := unix.IoctlGetTermios(int(slave.Fd()), unix.TCGETS)
	if err != nil {
		t.Fatal(err)
	}
	start := func(args ...string) (*exec.Cmd, chan error) {
		cmd := nodes[0].Command(append([]string{"clustat"}, args...)...)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
		cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true, Setctty: true}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		go func() { done <- cmd.Wait() }()
		t.Cleanup(func() { _ = cmd.Process.Kill() })
		return cmd, done
	}
	go io.Copy(s, master)

	_, done := start("-i", "1")
	has := func(words ...string) func(string) bool {
		return func(p string) bool {
			for _, w := range words {
				if !strings.Contains(p, w) {
					return false
				}
			}
			return true
		}
	}
	s.until(t, "the first picture",
		has("Cluster Status for ZCLUSTER @ ", "service:ZHA_WEBSERVICE         CNODE2                         started"))
	nodes[0].Must("clusvcadm", "-d", "ZHA_WEBSERVICE")
	s.until(t, "the next picture", has("service:ZHA_WEBSERVICE         (CNODE2)                       disabled"))
	first := s.String()
	if strings.Count(first, "Cluster Status") != 1 || strings.Contains(first, "disableded") ||
		!strings.HasPrefix(first, "Cluster Status") {
		t.Errorf("it is not drawn over the one before:\n%s", first)
	}
	more(12) // more than fit
	s.until(t, "a picture that is too high", has("more lines)"))
	more(0)
	s.until(t, "a picture that fits again", func(p string) bool {
		return strings.Contains(p, "service:off") && !strings.Contains(p, "service:more")
	})
	s.until(t, "the problems", has("! CNODE3 is offline"))

	s.check(t, false)
	resize(120, 30)
	s.until(t, "a wider terminal", has("service:ZHA_WEBSERVICE                             (CNODE2)"))
	resize(44, 15)
	s.until(t, "a smaller terminal", has("service:ZHA_ (CNODE2)", "more lines)"))
	// A picture for the size before may have come after the change.
	s.check(t, true)
	nodes[1].Must("clusvcadm", "-e", "ZHA_WEBSERVICE")
	s.until(t, "the next picture", has("service:ZHA_ CNODE2       started"))
	s.check(t, false)

	// A control character from the keyboard, as the terminal turns it into a signal.
	if _, err := master.Write([]byte{3}); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-done:
		if err != nil {
			t.Errorf("Ctrl-C: %v", err)
		}
	case <-time.After(clustatLimit):
		t.Fatal("Ctrl-C does not end it")
	}
	after, err := unix.IoctlGetTermios(int(slave.Fd()), unix.TCGETS)
	if err != nil {
		t.Fatal(err)
	}
	if *before != *after {
		t.Errorf("the terminal's modes were %+v and are %+v", before, after)
	}
	if picture := s.String(); !strings.HasSuffix(picture, "\n^C") && !strings.HasSuffix(picture, "more lines)") {
		t.Errorf("what comes next would not stand on a line of its own:\n%s", picture)
	}

	// One picture on a terminal is text and nothing else.
	resize(80, 24)
	// The screen is cleared and marked through the terminal, behind what is still on its way.
	fmt.Fprint(slave, "\x1b[H\x1b[J")
	_, done = start("-Q")
	if err := <-done; err != nil {
		t.Errorf("-Q: %v", err)
	}
	fmt.Fprint(slave, "the end")
	s.until(t, "the end", has("the end"))
	if p := s.String(); p != "the end" {
		t.Errorf("-Q printed %q", p)
	}

	// A console has no size.
	if err := pty.Setsize(master, &pty.Winsize{}); err != nil {
		t.Fatal(err)
	}
	s.resize(pty.Winsize{Cols: 200, Rows: 50})
	start()
	s.until(t, "the problems on a console", has("! CNODE3 is offline"))
}
