//go:build linux

// Package agentstest has what the tests of resource agents share: a fake machine, network and systemd for the plain
// tests, and namespaces for the system tests. A system test has network, mount and process namespaces of its own, in
// which the test binary starts itself again.
package agentstest

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

// InsideVariable is set in the namespaces.
const InsideVariable = "HAOBOX_TEST_INSIDE"

// Inside reports whether the test is running in its namespaces. If it is not, Inside runs the whole test there and
// returns false, and the caller must return. withBinary builds haobox, and puts its path into HAOBOX_TEST_BINARY.
func Inside(t *testing.T, withBinary bool) bool {
	t.Helper()
	if os.Getenv(InsideVariable) != "" {
		return true
	}
	testskip.IfForeign(t, "needs the servers of the build machine")
	testskip.IfShort(t, "starts real servers")
	t.Parallel()
	Enter(t, withBinary)
	return false
}

// Enter runs the test again in new namespaces, and fails unless it passes there. withBinary is as for Inside.
func Enter(t *testing.T, withBinary bool) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	vars := append(os.Environ(), InsideVariable+"=1")
	if withBinary {
		vars = append(vars, "HAOBOX_TEST_BINARY="+cmdtest.Build(t))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	// The namespaces are those of mounts, network, host name and processes. The shell is process 1 there, and reaps
	// the orphans of servers. The exit keeps it from replacing itself with the test.
	cmd := exec.CommandContext(ctx, "unshare", "-m", "-n", "-u", "-p", "-f", "--mount-proc", "--kill-child",
		"sh", "-c", `"$0" "$@"; exit $?`, self, "-test.run=^"+t.Name()+"$", "-test.count=1", "-test.v",
		"-test.timeout=15m")
	cmd.Env = vars
	out, err := cmd.CombinedOutput()
	// If the inner test has called platformtest.TimedOut, mark this one too, so that the test gate may repeat it.
	if bytes.Contains(out, []byte("=== ATTR  "+t.Name()+" failure timeout\n")) {
		platformtest.TimedOut(t, "in its namespaces:\n%s", out)
	}
	if err != nil || !bytes.Contains(out, []byte("--- PASS: "+t.Name())) {
		t.Errorf("in its namespaces: %v\n%s", err, out)
	} else {
		t.Logf("%s", out)
	}
}

// Run runs a program that must succeed, and returns its output.
func Run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// Private mounts an empty file system over each folder. Call it only inside the namespaces.
func Private(t *testing.T, dirs ...string) {
	t.Helper()
	for _, d := range dirs {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
		Run(t, "mount", "-t", "tmpfs", "-o", "mode=755", "none", d)
	}
}

// Put writes a file, and makes its folder.
func Put(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// AppendTo adds a text to a file.
func AppendTo(t *testing.T, name, text string) {
	t.Helper()
	old, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	Put(t, name, string(old)+text)
}

// Until waits for a condition.
func Until(t *testing.T, what string, done func() bool) {
	t.Helper()
	const patience = 4 * time.Minute // for a busy machine
	end := time.Now().Add(patience)
	for !done() {
		if time.Now().After(end) {
			platformtest.TimedOut(t, "after %v still not: %s", patience, what)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// PIDOf reads a pid file.
func PIDOf(t *testing.T, file string) int {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	return pid
}
