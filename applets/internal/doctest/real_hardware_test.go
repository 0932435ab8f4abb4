package doctest

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
)

// A checkStep is a command of the checklist for real hardware, with its machine and the output that the page shows.
type checkStep struct{ machine, command, output string }

// checkSteps returns the commands of that checklist that match the pattern.
func checkSteps(t *testing.T, pattern string) (steps []checkStep) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/guides/hardware.md")
	if err != nil {
		t.Fatal(err)
	}
	step := regexp.MustCompile(`(?m)^    (\w+)# (.*)\n(?:    ([^#\n]*)\n)?`)
	for _, match := range step.FindAllStringSubmatch(string(page), -1) {
		if regexp.MustCompile(pattern).MatchString(match[2]) {
			steps = append(steps, checkStep{machine: match[1], command: match[2], output: match[3]})
		}
	}
	return steps
}

// TestRealHardware_ZVM types the checklist's calls of smapictl and fence_zvmip against smapid.
// The self-test does not wait for events, and the time limits are lifted, for a busy machine.
func TestRealHardware_ZVM(t *testing.T) {
	t.Parallel()
	binary, dir := cmdtest.Build(t), t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "pw"), []byte("SECRET\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	server := exec.CommandContext(t.Context(), binary, "smapid", "--instant", "--quiet", "--logoff-delay", "1ms",
		"--guests", "CNODE1,CNODE2", "--authorize", "HAO:SECRET", "--listen", "tls:127.0.0.1:0",
		"--tls-name", "127.0.0.1", "--tls-write-cert", "ca.pem")
	server.Dir = dir
	address := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(startUntilReady(t, server))
	simulated := strings.NewReplacer("haobox ", binary+" ", "vm.example.org", address,
		"--listen 10m", "--listen 1ms", " &", "", "time ", "",
		"$smapi", "$smapi --timeout 5m", "$fence", "$fence --disable-timeout true")

	variables := ""
	for _, step := range checkSteps(t, `^\w+=`) {
		variables += step.command + "\n"
	}
	calls := checkSteps(t, `\$smapi|\$fence`)
	if len(calls) != 6 {
		t.Fatalf("the checklist has %d calls, want 6", len(calls))
	}
	for _, step := range calls {
		shell := exec.CommandContext(t.Context(), "sh", "-c", simulated.Replace(variables+step.command))
		shell.Dir = dir
		out, err := shell.CombinedOutput()
		if err != nil || !strings.HasSuffix(string(out), step.output+"\n") {
			t.Fatalf("%s: %v; want %q at the end of:\n%s", step.command, err, step.output, out)
		}
	}
}

// startUntilReady starts a server, and returns what it prints up to and including the line "ready".
func startUntilReady(t *testing.T, server *exec.Cmd) string {
	t.Helper()
	pipe, err := server.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	server.Stderr = server.Stdout
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // The end of the test's context kills it.
	var printed strings.Builder
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		printed.WriteString(lines.Text() + "\n")
		if lines.Text() == "ready" {
			return printed.String()
		}
	}
	t.Fatalf("%v ended before it was ready: %s", server, printed.String())
	return ""
}
