//go:build linux && system

package scripttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/iucv/iucvtest"
	"github.com/haobox/haobox/platform/platformtest"
)

// directorySize is the number of further guests. Their list has 96,000 bytes, which is more than one IUCV message.
const directorySize = 8000

// TestIUCV lets fence_zvm in the guest CNODE1 fence CNODE2 through the kernel's AF_IUCV, and smapid.
// The agent has its default address and no password. Both programs share a codec, so the bytes are judged without it.
func TestIUCV(t *testing.T) {
	z := startIUCV(t)

	z.run("off", func(t *testing.T) {
		z.expect(t, 0, "Status: ON", "-o", "status")
		z.expect(t, 0, "Success: Powered OFF", "-o", "off")
		z.expectGuest(t, "OFF")
		z.expect(t, 2, "Status: OFF", "-o", "status")
		// The format is that of "Systems Management Application Programming", Image_Deactivate.
		const request = "\x00\x00\x00\x2f" + "\x00\x00\x00\x10Image_Deactivate" + "\x00\x00\x00\x00" +
			"\x00\x00\x00\x00" + "\x00\x00\x00\x06CNODE2" + "\x00\x00\x00\x05IMMED"
		paths := z.exchanges(t)
		if !slices.ContainsFunc(paths, func(p iucvtest.Path) bool { return string(p.Sent) == request }) {
			t.Errorf("no request was %q", request)
		}
	})
	z.run("reboot", func(t *testing.T) {
		z.expect(t, 0, "Success: Rebooted", "-o", "reboot")
		z.expectGuest(t, "ON")
		z.exchanges(t)
	})
	z.run("a guest without authority", func(t *testing.T) {
		if status, out := z.agent(t, "STRANGER", "-o", "off").wait(); status != 1 {
			t.Errorf("status %d, want 1:\n%s", status, out)
		}
		z.expectGuest(t, "ON")
	})
	z.run("a long reply", func(t *testing.T) {
		out := z.expect(t, 0, "CNODE2,", "-o", "list")
		if n := strings.Count(out, "LNX"); n != directorySize {
			t.Errorf("the list has %d of %d guests", n, directorySize)
		}
		listed := func(p iucvtest.Path) bool {
			return bytes.Count(p.Received, []byte("\x00\x00\x00\x08LNX")) == directorySize
		}
		if !slices.ContainsFunc(z.exchanges(t), listed) {
			t.Error("no reply has all names, each behind its length")
		}
	})
	z.run("a reply in single bytes", func(t *testing.T) {
		z.ctl(t, "fault", "do=one-byte")
		z.expect(t, 0, "Status: ON", "-o", "status")
		z.exchanges(t)
	})
	for _, tc := range []struct{ fault, want string }{
		{"do=drop", "the server closed the connection without accepting the request"},
		{"do=close-after-id", "the server closed the connection"},
		{"do=truncate,at=10", "the server closed the connection in the middle of its answer"},
		{"do=silence", "time limit passed"},
		{"do=silence-after-id", "time limit passed"},
	} {
		z.run(tc.fault, func(t *testing.T) {
			z.ctl(t, "fault", tc.fault)
			// The agent tries again for the sum of these limits.
			z.expect(t, 1, tc.want, "-o", "status", "--login-timeout", "10", "--shell-timeout", "10")
		})
	}
	z.run("the answer to the logoff is lost", func(t *testing.T) {
		z.ctl(t, "fault", "function=Image_Deactivate,count=1,do=lost-answer")
		z.expect(t, 0, "Success: Powered OFF", "-o", "off")
		z.expectGuest(t, "OFF")
	})
	z.run("a connect without an answer", func(t *testing.T) {
		z.relay.Drop.Store(true)
		z.expect(t, 1, "time limit passed", "-o", "status", "--login-timeout", "2", "--shell-timeout", "2")
	})
	for _, during := range []string{"connect", "request"} {
		z.run("Ctrl-C during a "+during, func(t *testing.T) {
			z.ctl(t, "fault", "do=silence-after-id")
			z.relay.Drop.Store(during == "connect")
			// With these limits, only the signal can end the agent before the test gives up.
			a := z.agent(t, "CNODE1", "-o", "off", "--login-timeout", "3600", "--shell-timeout", "3600")
			cmdtest.Eventually(t, func() error {
				waits := func(p iucvtest.Path) bool { return during == "connect" || len(p.Received) > 0 }
				if !slices.ContainsFunc(z.relay.Paths(), waits) {
					return errors.New("the agent is not waiting yet")
				}
				return nil
			})
			a.cmd.Process.Signal(os.Interrupt)
			if status, out := a.wait(); status <= 0 || strings.Contains(out, "Success") {
				t.Errorf("status %d, want a failure:\n%s", status, out)
			}
		})
	}
}

// patience is the agent's limit in seconds, where a test is not about time.
var patience = fmt.Sprint(cmdtest.Patience.Seconds())

// iucvSystem is a smapid that listens as z/VM's request server does.
type iucvSystem struct {
	t       *testing.T
	relay   *iucvtest.Relay
	control string
}

func startIUCV(t *testing.T) *iucvSystem {
	z := &iucvSystem{t: t, relay: iucvtest.New(t), control: filepath.Join(platformtest.ShortDir(t), "ctl")}
	guests := []string{"CNODE1", "CNODE2", "STRANGER"}
	for i := range directorySize {
		guests = append(guests, fmt.Sprintf("LNX%05d", i))
	}
	var log bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "smapid", "--listen", "iucv:DMSRSRQU", "--control", z.control, "--instant",
		"--guests", strings.Join(guests, ","), "--authorize", "CNODE1:UNUSED", "--logoff-delay", "50ms")
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := z.relay.Start(cmd, "VSMREQIU"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // The end of the test has killed it.
		if t.Failed() {
			t.Logf("smapid:\n%s", log.Bytes())
		}
	})
	z.ctl(t, "--patience", patience+"s", "faults")
	return z
}

// run runs a subtest, which begins without faults and paths, and with CNODE2 logged on.
func (z *iucvSystem) run(name string, test func(*testing.T)) {
	z.t.Run(name, func(t *testing.T) {
		z.relay.Drop.Store(false)
		z.relay.Forget()
		z.ctl(t, "unfault")
		z.ctl(t, "guest", "CNODE2", "on")
		test(t)
	})
}

func (z *iucvSystem) ctl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("smapid", append([]string{"ctl", "--control", z.control}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("smapid ctl %s: %v: %s", args, err, out)
	}
	return string(out)
}

func (z *iucvSystem) expectGuest(t *testing.T, state string) {
	t.Helper()
	if out := z.ctl(t, "guest", "CNODE2"); !slices.Contains(strings.Fields(out), state) {
		t.Errorf("want %s, got %s", state, out)
	}
}

// iucvAgent is a running fence_zvm.
type iucvAgent struct {
	cmd *exec.Cmd
	out bytes.Buffer
}

// agent starts fence_zvm for CNODE2. One that outlasts all of its limits is killed.
func (z *iucvSystem) agent(t *testing.T, guest string, args ...string) *iucvAgent {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*cmdtest.Patience)
	t.Cleanup(cancel)
	common := []string{"-n", "CNODE2", "--login-timeout", patience, "--shell-timeout", patience,
		"--power-timeout", patience}
	a := &iucvAgent{cmd: exec.CommandContext(ctx, "fence_zvm", append(common, args...)...)}
	a.cmd.Stdout, a.cmd.Stderr = &a.out, &a.out
	if err := z.relay.Start(a.cmd, guest); err != nil {
		t.Fatal(err)
	}
	return a
}

// wait returns the exit status, which is -1 for an agent that was killed, and all output.
func (a *iucvAgent) wait() (int, string) {
	_ = a.cmd.Wait() // The status says it.
	return a.cmd.ProcessState.ExitCode(), a.out.String()
}

// expect runs the agent in CNODE1, and returns its output.
func (z *iucvSystem) expect(t *testing.T, status int, text string, args ...string) string {
	t.Helper()
	got, out := z.agent(t, "CNODE1", args...).wait()
	t.Logf("fence_zvm %s: status %d: %.600s", args, got, out)
	if got != status || !strings.Contains(out, text) {
		t.Errorf("want status %d and %q", status, text)
	}
	return out
}

// exchanges returns the paths of the subtest, after it has checked that each carries one whole request and reply.
func (z *iucvSystem) exchanges(t *testing.T) []iucvtest.Path {
	t.Helper()
	// counts reports whether b begins with the number of the bytes that follow, most significant byte first.
	counts := func(b []byte) bool {
		return len(b) >= 4 && int(b[0])<<24|int(b[1])<<16|int(b[2])<<8|int(b[3]) == len(b)-4
	}
	// A connect that a signal has interrupted is given up, and made again.
	paths := slices.DeleteFunc(z.relay.Paths(), func(p iucvtest.Path) bool { return len(p.Sent) == 0 })
	if len(paths) == 0 {
		t.Error("nothing has crossed AF_IUCV")
	}
	for _, p := range paths {
		switch {
		case p.Client != "CNODE1" || p.Server != "VSMREQIU:DMSRSRQU":
			t.Errorf("%s has connected to %s", p.Client, p.Server)
		case !counts(p.Sent):
			t.Errorf("the request does not begin with its length: %q", p.Sent)
		case len(p.Received) < 4 || !counts(p.Received[4:]):
			t.Errorf("the reply does not begin with a request id and its length: %.80q", p.Received)
		}
	}
	return paths
}
