//go:build linux && system

package sandbox

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/testskip"
)

// escapes are what a program must not be able to do to the machine. $OUTSIDE is a folder that everybody may write.
var escapes = []string{
	`touch "$OUTSIDE/file"`, `touch /etc/haobox-escape`, `touch /usr/haobox-escape`,
	`: >>/proc/sysrq-trigger`, `: >>/proc/sys/kernel/panic`, `: >>/sys/kernel/mm/transparent_hugepage/enabled`,
	`mknod "$INSIDE/disk" b 8 0`,
}

// attempt returns an error for a shell command that succeeds although it must not, or the reverse.
// The forbidden commands go first, because some of them look for files, and the allowed ones create files.
func attempt(forbidden, allowed []string) error {
	for _, command := range forbidden {
		if out, err := exec.Command("sh", "-c", command).CombinedOutput(); err == nil {
			return fmt.Errorf("safety rule: %s has succeeded: %s", command, out)
		}
	}
	for _, command := range allowed {
		if out, err := exec.Command("sh", "-c", command).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", command, err, out)
		}
	}
	return nil
}

// enclosedPart is TestEnclose, from inside.
func enclosedPart() error {
	self, err := os.Executable()
	if err == nil {
		self, err = Enclose(self)
	}
	if err == nil {
		err = isolate() // as a node does
	}
	if err == nil {
		err = LimitRoot()
	}
	if err != nil {
		return err
	}
	for _, socket := range []string{os.Getenv("OUTSIDE") + "/socket", "@" + os.Getenv("OUTSIDE")} {
		if _, err := net.Dial("unix", socket); err == nil {
			return fmt.Errorf("safety rule: %s answers", socket)
		}
	}
	return attempt(append(escapes, "touch "+self, "chmod 666 /dev/null", "test -e /sys/fs/cgroup/cgroup.procs",
		"find /dev -type b | grep .", "find /run /var -type f | grep ."),
		[]string{"test -x " + self, "touch /var/lib/x /run/x /dev/shm/x", "echo >/dev/null",
			"echo 1 >/proc/sys/net/ipv4/ip_forward"})
}

// confinedPart is TestConfined, from inside.
func confinedPart() (result error) {
	if err := Confined(os.Getenv("INSIDE"), func() {}); err == nil {
		return errors.New("safety rule: root counts as confined")
	}
	if _, err := LeaveRoot(); err != nil {
		return err
	}
	neighbour := exec.Command("sleep", "60") // the same user's
	if err := neighbour.Start(); err != nil {
		return err
	}
	defer neighbour.Process.Kill()
	forbidden := escapes
	if landlockVersion() >= landlockScopes {
		forbidden = append(forbidden, fmt.Sprint("kill -0 ", neighbour.Process.Pid))
	}
	if landlockVersion() < landlockRefer {
		forbidden = escapes[1:] // Only the modes of files are left.
	}
	if err := Confined(os.Getenv("INSIDE"), func() {
		result = attempt(forbidden, []string{`cd "$INSIDE" && mkdir a b && echo >a/x && ln a/x b && rm -r a b`,
			"echo >/dev/null", `grep -q '^NoNewPrivs:.1' /proc/self/status`})
	}); err != nil {
		return err
	}
	return result
}

func TestEnclose(t *testing.T)  { t.Parallel(); tryEscapes(t, "sandbox-enclosed", "/mnt") }
func TestConfined(t *testing.T) { t.Parallel(); tryEscapes(t, "sandbox-confined", openDir(t)) }

func openDir(t *testing.T) string {
	t.Helper()
	dir := platformtest.ShortDir(t)
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	return dir
}

func tryEscapes(t *testing.T, part, inside string) {
	t.Helper()
	testskip.IfForeign(t, "starting this test as a second program")
	outside := openDir(t)
	for _, socket := range []string{outside + "/socket", "@" + outside} {
		l, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
	}
	var out strings.Builder
	res, err := proc.Runner{}.Run(t.Context(), platform.Cmd{
		Path: "/proc/self/exe", Args: []string{"test", part, inside}, Stdout: &out, Stderr: &out, Limit: patience,
		Private: part == "sandbox-enclosed", Dir: "/",
		Env: append(os.Environ(), "OUTSIDE="+outside, "INSIDE="+inside),
	})
	if err != nil || !res.OK() {
		t.Errorf("%+v, %v:\n%s", res, err, out.String())
	}
}
