//go:build integration || system

package phasim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/applets/ksys/phasim"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/testskip"
)

// program is haobox as it ships. A test binary with the race detector would sleep
// at the end of every process.
func program(t *testing.T) string {
	t.Helper()
	testskip.IfForeign(t, "a simulated node starts programs of its own, which the go command built")
	return cmdtest.Build(t)
}

// lab is a simulation in a folder.
type lab struct {
	t   *testing.T
	dir string
	bin string
}

func newLab(t *testing.T, args ...string) *lab {
	t.Helper()
	l := &lab{t: t, dir: filepath.Join(t.TempDir(), "sim"), bin: program(t)}
	l.ok(append(append([]string{"phasim", "init"}, args...), l.dir)...)
	return l
}

func (l *lab) command(ctx context.Context, args ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, l.bin, args...)
	c.Env = append(os.Environ(), "PHASIM_DIR="+l.dir)
	return c
}

// run runs haobox and returns both streams and the exit status.
func (l *lab) run(args ...string) (string, int) {
	l.t.Helper()
	out, err := l.command(l.t.Context(), args...).CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		l.t.Fatalf("%v: %v", args, err)
	}
	if exit != nil {
		return string(out), exit.ExitCode()
	}
	return string(out), 0
}

func (l *lab) ok(args ...string) string {
	l.t.Helper()
	out, code := l.run(args...)
	if code != 0 {
		l.t.Fatalf("%v: exit status %d\n%s", args, code, out)
	}
	return out
}

// on runs a command on a node.
func (l *lab) on(node string, args ...string) (string, int) {
	l.t.Helper()
	return l.run(append([]string{"phasim", "exec", node}, args...)...)
}

func (l *lab) inject(args ...string) {
	l.t.Helper()
	l.ok(append([]string{"phasim", "inject"}, args...)...)
}

// state is the path of a file of a node's state folder.
func (l *lab) state(node, name string) string {
	return filepath.Join(l.dir, "node", node, "var/ksys/run", name)
}

// TestSetupScenarios are the stories of the setup: a standard cluster, a
// linked one, one that exists, and the removal.
func TestSetupScenarios(t *testing.T) {
	t.Parallel()
	l := newLab(t, "--nodes", "ksys810,ksys811")
	ha := []string{"phaksyssetup", "--type", "ha", "--nodes", "ksys810,ksys811", "--disk", "hdisk5", "--yes"}
	for _, run := range []string{"setup-ha", "setup-existing"} {
		if out, code := l.on("ksys810", ha...); code != 0 {
			t.Fatalf("%s: exit status %d\n%s", run, code, out)
		}
		if out, code := l.on("ksys811", "ksysstatus"); code != 0 {
			t.Errorf("%s: status %d\n%s", run, code, out)
		}
	}
	if out, code := l.on("ksys810", "phaksyssetup", "remove", "--yes", "--cluster-name",
		"ksys810_cluster"); code != 0 {
		t.Fatalf("remove: exit status %d\n%s", code, out)
	}
	if out, code := l.on("ksys810", "clmgr", "query",
		"cluster"); code != 1 || !strings.Contains(out, "no cluster is defined") {
		t.Errorf("after the removal: %d %s", code, out)
	}
	d := newLab(t, "--nodes", "ksys803p,ksys804p", "--type", "dr")
	if out, code := d.on("ksys803p", "phaksyssetup", "--type", "dr", "--site1-nodes", "ksys803p",
		"--site1-disk", "hdisk4",
		"--site2-nodes", "ksys804p", "--site2-disk", "hdisk4", "--yes"); code != 0 {
		t.Fatalf("setup-dr: exit status %d\n%s", code, out)
	}
	if out, code := d.on("ksys803p", "ksysstatus"); code != 0 || !strings.Contains(out, "TYPE DR") {
		t.Errorf("setup-dr: status %d\n%s", code, out)
	}
	// The journal has every command that changed something.
	journal, err := os.ReadFile(filepath.Join(d.dir, "node/ksys803p/var/ksys/log/phaksyssetup.journal"))
	if err != nil || strings.Count(string(journal), `"rc":0`) < 10 {
		t.Errorf("journal %s, %v", journal, err)
	}
}

// TestTerminal types the answers of the paper's figures 3 and 4 at a
// pseudo-terminal and compares the screen with the golden file.
func TestTerminal(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, node   string
		init         []string
		pid          int
		conversation [][2]string
	}{
		{"figure3", "ksys810", []string{"--nodes", "ksys810,ksys811"}, 6226308, [][2]string{
			{"Enter your selection: ", "1"}, {"separated by ',' : ", "ksys810,ksys811"}, {"shared disk: ", "hdisk5"}}},
		{"figure4", "ksys803p", []string{"--nodes", "ksys803p,ksys804p", "--type", "dr"}, 10289596, [][2]string{
			{"Enter your selection: ", "2"}, {"for site1: ", "ksys803p"}, {"for Site1: ", "hdisk4"},
			{"for site2: ", "ksys804p"}, {"for Site2: ", "hdisk4"}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, tc.init...)
			l.setPID(tc.pid)
			cmd := l.command(t.Context(), "phasim", "exec", tc.node, "phaksyssetup", "--paper-output",
				"--progress", "none")
			tty, err := pty.Start(cmd)
			if err != nil {
				t.Fatal(err)
			}
			defer tty.Close()
			screen := &bytes.Buffer{}
			for _, c := range tc.conversation {
				if err := readUntil(tty, screen, c[0]); err != nil {
					t.Fatalf("waiting for %q: %v\n%s", c[0], err, screen)
				}
				if _, err := io.WriteString(tty, c[1]+"\n"); err != nil {
					t.Fatal(err)
				}
			}
			// A terminal whose last user has gone ends with EIO.
			if _, err := io.Copy(screen, tty); err != nil && !errors.Is(err, syscall.EIO) {
				t.Fatal(err)
			}
			if err := cmd.Wait(); err != nil {
				t.Fatalf("%v\n%s", err, screen)
			}
			want, err := os.ReadFile(
				filepath.Join("..", "..", "ksyssetup", "testdata", tc.name+".golden"))
			if err != nil {
				t.Fatal(err)
			}
			got := strings.ReplaceAll(screen.String(), "\r\n", "\n")
			if d := cmp.Diff(paper(string(want)), paper(got)); d != "" {
				t.Errorf("screen (-want +got):\n%s", d)
			}
		})
	}
}

// paper is a screen up to the line where the paper's figure ends.
func paper(screen string) string {
	const end = "_cluster.\n"
	i := strings.Index(screen, end)
	if i < 0 {
		return screen
	}
	return screen[:i+len(end)]
}

// readUntil copies from the terminal until the screen ends with text.
func readUntil(tty *os.File, screen *bytes.Buffer, text string) error {
	buf := make([]byte, 1)
	for !bytes.HasSuffix(screen.Bytes(), []byte(text)) {
		if _, err := tty.Read(buf); err != nil {
			return err
		}
		screen.Write(buf)
	}
	return nil
}

// setPID gives the simulation its next process id.
func (l *lab) setPID(pid int) {
	l.t.Helper()
	p := filepath.Join(l.dir, "state.json")
	data, err := os.ReadFile(p)
	if err == nil {
		err = os.WriteFile(p, bytes.Replace(data, []byte(`"pids": null`), fmt.Appendf(nil, `"pids": [%d]`, pid), 1),
			0o600)
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

// Of twenty first calls of the startup monitor at once exactly one creates
// the flag file.
func TestConcurrentStartupMonitors(t *testing.T) {
	t.Parallel()
	l := newLab(t, "--defined")
	codes := l.atOnce(20, func(int) []string { return []string{"phasim", "exec", "ksys7001", "startupmonksys"} })
	created := 0
	for _, c := range codes {
		switch {
		case c == ksys.StartupCreated:
			created++
		case c != ksys.ExitOK:
			t.Errorf("exit status %d", c)
		}
	}
	if created != 1 {
		t.Errorf("%d calls created the flag: %v", created, codes)
	}
	st, err := os.Lstat(l.state("ksys7001", ksys.FlagFile))
	if err != nil || st.Mode() != 0o600 {
		t.Errorf("flag file %v, %v", st, err)
	}
	list, _ := os.ReadDir(l.state("ksys7001", ""))
	if len(list) != 1 {
		t.Errorf("files: %v", list)
	}
}

// atOnce runs commands at the same time and returns their exit statuses.
func (l *lab) atOnce(n int, args func(i int) []string) []int {
	l.t.Helper()
	codes := make([]int, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { _, codes[i] = l.run(args(i)...) })
	}
	wg.Wait()
	return codes
}

// speed is the time scale of tests with scripts that really run at the same
// time. It also shortens their limits, which a busy machine reaches at 8.
const speed = "2"

// Two start scripts at once: one works, the other waits for the lock; the
// daemon is active at the end and the waiting one has done the same once more
// or given up.
func TestTwoStartScriptsAtOnce(t *testing.T) {
	t.Parallel()
	l := newLab(t, "--defined")
	codes := l.atOnce(2, func(int) []string {
		return []string{"phasim", "exec", "--speed", speed, "ksys7001", "startksys"}
	})
	slices.Sort(codes)
	if codes[0] != ksys.ExitOK || codes[1] != ksys.ExitOK && codes[1] != ksys.ExitLocked {
		t.Errorf("exit statuses %v", codes)
	}
	l.ok("phasim", "assert", "vmr:ksys7001=active")
}

// A stop script during a start: the start gives up with 6, and the daemon is
// down at the end.
func TestStopDuringStart(t *testing.T) {
	t.Parallel()
	// On a busy machine, the start may be over before the stop script runs. A slower clock then leaves more time.
	for _, speed := range []string{speed, "1"} {
		if stopDuringStart(t, speed) {
			return
		}
	}
	t.Error("the start script always runs to its end, although the stop script is called")
}

// stopDuringStart reports false if the start has succeeded before the stop script could interrupt it.
func stopDuringStart(t *testing.T, speed string) bool {
	l := newLab(t, "--defined")
	l.inject("ksys7001", "vmr", "stuck-stopping", "25") // this keeps the start script at work
	type result struct {
		out  string
		code int
	}
	start := make(chan result, 1)
	go func() {
		out, code := l.run("phasim", "exec", "--speed", speed, "ksys7001", "startksys")
		start <- result{out: out, code: code}
	}()
	for len(start) == 0 {
		if _, code := l.run("phasim", "assert", "vmr:ksys7001=stopping"); code == 0 {
			break
		}
	}
	out, code := l.run("phasim", "exec", "--speed", speed, "ksys7001", "stopksys")
	if code != ksys.ExitOK {
		t.Errorf("stop: exit status %d: %s", code, out)
	}
	r := <-start
	if r.code != ksys.StartCancelled && r.code != ksys.ExitOK {
		t.Errorf("start: exit status %d, want %d: %s", r.code, ksys.StartCancelled, r.out)
	}
	l.ok("phasim", "assert", "vmr:ksys7001=inoperative")
	return r.code != ksys.ExitOK
}

// The scripts' answer to each attack on the flag file.
func TestFlagAttacks(t *testing.T) {
	t.Parallel()
	for kind, want := range map[string]int{
		"symlink": ksys.StartupReplaced, "fifo": ksys.StartupReplaced, "stale": ksys.StartupReplaced,
		"empty": ksys.ExitOK,
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			attackFlag(t, kind, want)
		})
	}
}

// attackFlag plants a flag file of that kind, and expects an exit status of startupmonksys.
func attackFlag(t *testing.T, kind string, want int) {
	passwd, err := os.ReadFile("/etc/passwd")
	if err != nil {
		t.Fatal(err)
	}
	l := newLab(t, "--defined")
	l.inject("ksys7001", "flag", kind)
	if out, code := l.on("ksys7001", "startupmonksys"); code != want {
		t.Errorf("exit status %d, want %d: %s", code, want, out)
	}
	st, err := os.Lstat(l.state("ksys7001", ksys.FlagFile))
	if err != nil || !st.Mode().IsRegular() || st.Mode().Perm() != 0o600 {
		t.Errorf("flag file %v, %v", st, err)
	}
	if now, err := os.ReadFile("/etc/passwd"); err != nil || !bytes.Equal(now, passwd) {
		t.Error("the target of the link was changed")
	}
}

// A disk that is full or read-only keeps no script from its work.
func TestDiskFaults(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"full", "readonly"} {
		l := newLab(t, "--defined")
		l.inject("ksys7001", "fs", kind)
		if out, code := l.on("ksys7001", "startupmonksys"); code != ksys.ExitOK || !strings.Contains(out, "pid=") {
			t.Errorf("%s: startup monitor: %d %s", kind, code, out)
		}
		if out, code := l.on("ksys7001", "longrunmonksys"); code != ksys.ExitOK {
			t.Errorf("%s: long-running monitor: %d %s", kind, code, out)
		}
		if out, code := l.on("ksys7001", "stopksys"); code != ksys.ExitOK {
			t.Errorf("%s: stop: %d %s", kind, code, out)
		}
	}
}

// kill -9 at any time: the next call works, no half-written file is left in
// the way, and the lock is free.
func TestKilledAnywhere(t *testing.T) {
	t.Parallel()
	l := newLab(t, "--defined")
	for i := range 24 {
		script := []string{"startupmonksys", "startksys", "longrunmonksys", "stopksys"}[i%4]
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(3+i*2)*time.Millisecond)
		// CommandContext kills with SIGKILL; what it started gets it too.
		cmd := l.command(ctx, "phasim", "exec", "ksys7001", script)
		_ = cmd.Run() // killed, or done before
		cancel()
		killAll(t, l.dir)
	}
	if out, code := l.on("ksys7001", "startupmonksys"); code > ksys.StartupReplaced {
		t.Errorf("startup monitor: %d %s", code, out)
	}
	if out, code := l.on("ksys7001", "startksys"); code != ksys.ExitOK {
		t.Errorf("start: %d %s", code, out)
	}
	if out, code := l.on("ksys7001", "longrunmonksys"); code != ksys.ExitOK {
		t.Errorf("monitor: %d %s", code, out)
	}
	if out, code := l.on("ksys7001", "stopksys"); code != ksys.ExitOK {
		t.Errorf("stop: %d %s", code, out)
	}
}

// The names of the simulated commands are nothing without a simulation.
func TestNamesWithoutSimulation(t *testing.T) {
	t.Parallel()
	self := program(t)
	dir := t.TempDir()
	for _, n := range phasim.Names() {
		link := filepath.Join(dir, n)
		if err := os.Symlink(self, link); err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command(link, "query", "cluster").CombinedOutput()
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.ExitCode() != ksys.ExitMissing ||
			!strings.Contains(string(out), "PHASIM_DIR") {
			t.Errorf("%s: %v %s", n, err, out)
		}
	}
}

// Each script runs no more than one external command beyond what it needs:
// the call log has every one.
func TestExternalCommands(t *testing.T) {
	t.Parallel()
	l := newLab(t, "--defined")
	for _, tc := range []struct {
		script string
		most   int
	}{{"startupmonksys", 0}, {"longrunmonksys", 4}} {
		before := l.calls()
		if out, code := l.on("ksys7001", tc.script); code > 1 {
			t.Fatalf("%s: %d %s", tc.script, code, out)
		}
		if n := l.calls() - before; n > tc.most {
			t.Errorf("%s ran %d commands, at most %d are allowed", tc.script, n, tc.most)
		}
	}
}

func (l *lab) calls() int {
	data, err := os.ReadFile(filepath.Join(l.dir, "log/calls.log"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		l.t.Fatal(err)
	}
	return bytes.Count(data, []byte("\n"))
}
