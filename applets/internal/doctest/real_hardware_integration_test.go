//go:build integration || system

package doctest

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
)

// TestRealHardware_AIX types the checklist's steps for AIX into phasim, where the waits pass in simulated time.
func TestRealHardware_AIX(t *testing.T) {
	t.Parallel()
	binary, dir := cmdtest.Build(t), filepath.Join(t.TempDir(), "sim")
	phasim := func(args ...string) string {
		t.Helper()
		var stderr bytes.Buffer
		command := exec.CommandContext(t.Context(), binary, append([]string{"phasim", "--dir", dir}, args...)...)
		command.Stderr = &stderr
		out, err := command.Output()
		if err != nil {
			t.Fatalf("phasim %q: %v:\n%s%s", args, err, out, &stderr)
		}
		return string(out)
	}
	phasim("init", dir)
	typed := 0
	for _, step := range checkSteps(t, ".") {
		words := strings.Fields(step.command)
		switch {
		case step.machine == "hmc":
			phasim("inject", words[len(words)-1], "node", "reboot", "120")
		case words[0] == "sleep":
			phasim("run", "--until", words[1])
		case strings.HasPrefix(step.machine, "ksys"):
			typed++
			out := phasim(append([]string{"exec", step.machine}, words...)...)
			if !strings.HasSuffix(out, step.output+"\n") {
				t.Fatalf("%s: want %q at the end of:\n%s", step.command, step.output, out)
			}
		}
	}
	if typed == 0 {
		t.Error("the checklist has no command for AIX")
	}
}
