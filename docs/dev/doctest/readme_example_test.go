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

// TestReadme_FenceAgent types the README's first example into a shell, and expects the output that it shows.
// The simulator listens on a free port instead of the one in the README.
func TestReadme_FenceAgent(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile("../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	steps := regexp.MustCompile(`(?m)^    \$ (.*)\n((?:    [^$].*\n)*)`).FindAllStringSubmatch(string(readme), -1)
	if len(steps) != 3 {
		t.Fatalf("README.md has %d commands after a $, want the simulator, the symlink and the agent", len(steps))
	}
	dir := filepath.Dir(cmdtest.Build(t))
	shell := func(command string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "SMAPID_INSTANT=1")
		return cmd
	}
	expect := func(step []string, got string) {
		t.Helper()
		want := strings.ReplaceAll(step[2], "    ", "")
		if got != want {
			t.Fatalf("%s printed %q, but README.md shows %q", step[1], got, want)
		}
	}

	const shown = "127.0.0.1:44444"
	command := strings.NewReplacer(shown, "127.0.0.1:0", " &", "").Replace(steps[0][1])
	greeting := startUntilReady(t, shell("exec "+command))
	address := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(greeting)
	expect(steps[0], strings.Replace(greeting, address, shown, 1))
	for _, step := range steps[1:] {
		out, err := shell(strings.ReplaceAll(step[1], "127.0.0.1", address)).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", step[1], err, out)
		}
		expect(step, string(out))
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
