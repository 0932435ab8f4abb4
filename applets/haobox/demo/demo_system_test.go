//go:build linux && system

package demo_test

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

// TestDemoService runs the whole story of a moving service, in namespaces, with
// the web server that is installed, and looks for what it could have left.
func TestDemoService(t *testing.T) {
	t.Parallel()
	testskip.IfShort(t, "nodes with their daemons, a z/VM and a web server")
	if os.Geteuid() != 0 {
		t.Fatal("not root; namespaces need it")
	}
	binary := cmdtest.Build(t)
	for _, tc := range []struct {
		name string
		args []string
		want []string
	}{
		{"two nodes on the embedded engine", nil, []string{`engine +the embedded one`}},
		{"three nodes on corosync, kept", []string{"--corosync", "--nodes", "3", "--keep"},
			[]string{`engine +corosync`, `The end: everything is stopped`, `(?m)^ CNODE3 +3 Online, rgmanager$`}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			testStory(t, ownFile(t, binary), tc.args, tc.want)
		})
	}
}

// tell starts a story whose files may be in room. Ending ctx interrupts it.
func tell(ctx context.Context, t *testing.T, binary, room string, args ...string) *telling {
	t.Helper()
	return start(ctx, t, binary, room, append([]string{"service"}, args...)...)
}

// play types what a kept story says one can type, on its nodes.
func play(ctx context.Context, t *testing.T, s *telling) {
	t.Helper()
	s.until(ctx, t, "a shell there")
	_, rest, _ := strings.Cut(s.out.String(), `on="`)
	on, lines, _ := strings.Cut(rest, "\"\n")
	for _, tc := range []struct{ command, want string }{
		{"CNODE2 clustat", `(?m)^ CNODE2 +2 Online, Local, rgmanager$`},
		{"CNODE2 haobox why ZHA_WEBSERVICE", `ZHA_WEBSERVICE is running on CNODE2`},
		{"CNODE2 clusvcadm -r ZHA_WEBSERVICE -m CNODE1", `is now running on CNODE1`},
		{"CNODE2 haobox plan kill CNODE1", `started on CNODE1  =>  started on CNODE2`},
		{"CNODE2 fence_history", `CNODE1 +off +agent`},
		{"CNODE2 cman_tool nodes", `3 +M +[0-9]+ .*CNODE3`},
		{"CNODE1 freeze", ``},
	} {
		if name, _, _ := strings.Cut(tc.command,
			" -"); tc.command != "CNODE2 clustat" && !strings.Contains(lines, "$on "+name) {
			t.Errorf("the story does not tell of %q:\n%s", tc.command, lines)
		}
		out, err := exec.CommandContext(ctx, "sh", "-c", on+" "+tc.command).CombinedOutput()
		if err != nil || !regexp.MustCompile(tc.want).Match(out) {
			t.Errorf("%s: %v, no match of %q in\n%s", tc.command, err, tc.want, out)
		}
	}
	s.until(ctx, t, "CNODE1       was switched off, and boots")
}

// TestDemoService_Ended ends both stories while a node is frozen. The one on
// loopback addresses has no process 1 whose end would be that of all, so it is
// killed as well.
func TestDemoService_Ended(t *testing.T) {
	t.Parallel()
	testskip.IfShort(t, "nodes with their daemons, a z/VM and a web server")
	if os.Geteuid() != 0 {
		t.Fatal("not root; namespaces need it")
	}
	binary := cmdtest.Build(t)
	for _, tc := range []struct {
		name string
		args []string
		by   os.Signal
	}{
		{"in namespaces, interrupted", nil, os.Interrupt},
		{"on loopback, interrupted", []string{"--loopback"}, os.Interrupt},
		{"on loopback, killed", []string{"--loopback"}, os.Kill},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), demoPatience)
			defer cancel()
			own, room := ownFile(t, binary), shortFolder(t)
			s := tell(ctx, t, own, room, tc.args...)
			s.until(ctx, t, "CNODE1       is frozen")
			// the story, its guard, z/VM, and the three of a node, at least
			if tc.by == os.Kill && len(left(t, own, room)) < 6 {
				t.Errorf("there is but %q", left(t, own, room))
			}
			if err := s.cmd.Process.Signal(tc.by); err != nil {
				t.Fatal(err)
			}
			err := s.cmd.Wait()
			if tc.by == os.Kill {
				// Its guard is nobody's child that one could wait for.
				for len(left(t, own, room)) > 0 {
					select {
					case <-time.After(20 * time.Millisecond):
					case <-ctx.Done():
						t.Fatalf("left: %q", left(t, own, room))
					}
				}
				return
			}
			if err == nil || s.cmd.ProcessState.ExitCode() != 1 ||
				s.errs.String() != "haobox demo service: interrupted\n" {
				t.Errorf("%v: %s", err, s.errs.String())
			}
			nothingLeft(t, own, room)
		})
	}
}

func testStory(t *testing.T, binary string, args, want []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), demoPatience)
	defer cancel()
	room := shortFolder(t)
	s := tell(ctx, t, binary, room, args...)
	if slices.Contains(args, "--keep") {
		play(ctx, t, s)
		if err := s.cmd.Process.Signal(os.Interrupt); err != nil {
			t.Fatal(err)
		}
	}
	err := s.cmd.Wait()
	out, errs := s.out.String(), s.errs.String()
	if err != nil || errs != "" {
		t.Fatalf("demo service: %v\n%s\n%s", err, out, errs)
	}
	for _, want := range append(want,
		`apache2 at 172\.17\.16\.3/24, its pages on /dev/loop[0-9]+ \(ext4\)`,
		`(?m)^ service:ZHA_WEBSERVICE +CNODE2 +started`,
		`\[fs\] mounting /dev/loop`, `\[ip\] Adding IPv4 address 172\.17\.16\.3/24 to eth0`,
		`(?m)^  start of all nodes +- +- +\d+\.\d+ s +-$`,
		`(?m)^  service moved by hand +- +- +\d+\.\d+ s +[1-9]\d*$`,
		`(?m)^  web server killed +\d+\.\d+ s +- +\d+\.\d+ s +[1-9]\d*$`,
		`(?m)^  web server hangs +\d+\.\d+ s +- +\d+\.\d+ s +[1-9]\d*$`,
		`(?m)^  CNODE1 frozen +\d+\.\d+ s +\d+\.\d+ s +\d+\.\d+ s +[1-9]\d*$`,
		`client +lost no request; the service is on CNODE2|client +gets responses again from CNODE2`,
		// a machine that is busy may be late with an answer
		`(?m)^  CNODE1 back, nofailback="1" +- +- +(-|\d+\.\d+ s) +\d+$`,
		`client +a separate host, 172\.17\.16\.100`,
		`finds 172\.17\.16\.3 at 02:00:ac:11:10:01, CNODE1's eth0`,
		`finds 172\.17\.16\.3 at 02:00:ac:11:10:02, CNODE2's eth0`,
		`(?m)^  nofailback="0" +- +- +\d+\.\d+ s +[1-9]\d*$`,
	) {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("no match of %q in\n%s", want, out)
		}
	}
	if strings.Contains(out, "SECRET") || strings.Contains(out, "left out") {
		t.Errorf("a secret, or something was left out:\n%s", out)
	}
	for line := range strings.Lines(out) {
		if len([]rune(line)) > 101 && line[0] == ' ' { // The excerpts from the logs are not wrapped.
			t.Errorf("wider than 100 columns: %s", line)
		}
	}
	nothingLeft(t, binary, room)
}

// TestDemoPostgres runs the story of a replicated database, with the PostgreSQL that is installed.
func TestDemoPostgres(t *testing.T) {
	t.Parallel()
	const nobody = 65534
	room := platformtest.ShortDir(t)
	binary := room + "/haobox"
	if out, err := exec.Command("install", cmdtest.Build(t), binary).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := os.Chown(room, nobody, nobody); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), demoPatience)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, "demo", "postgres")
	cmd.Dir, cmd.Env = room, append(os.Environ(), "TMPDIR="+room, "SMAPID_INSTANT=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	out, err := cmd.CombinedOutput()
	if err != nil || len(regexp.MustCompile(`\b0 of [1-9][0-9]* `).FindAll(out, -1)) != 4 ||
		!strings.Contains(string(out), "has kept WAL") {
		t.Errorf("got %v, want four acts without a lost row, and a rewind:\n%s", err, out)
	}
	if shared, _ := exec.Command("ipcs", "-m").Output(); strings.Contains(string(shared), "nobody") {
		t.Errorf("shared memory is left:\n%s", shared)
	}
	if files, _ := os.ReadDir(room); len(files) != 1 {
		t.Errorf("left: %v", files)
	}
}
