package platformtest

import (
	"bytes"
	"crypto/fips140"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// InFIPSMode runs the calling test again in a process with GODEBUG=fips140=only, and with it the other tests that
// are named. It returns true in that process. A running program cannot enter the mode.
func InFIPSMode(t *testing.T, others ...string) bool {
	t.Helper()
	if fips140.Enforced() {
		return true
	}
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	names := append([]string{t.Name()}, others...)
	cmd := exec.CommandContext(t.Context(), self, "-test.v", "-test.run=^("+strings.Join(names, "|")+")$")
	cmd.Env = append(os.Environ(), "GODEBUG=fips140=only")
	out, err := cmd.CombinedOutput()
	for _, name := range names {
		if err != nil || !bytes.Contains(out, []byte("--- PASS: "+name+" ")) {
			// The prefix keeps "go test -json" from taking the lines for results of this process.
			t.Fatalf("%s does not pass in FIPS mode: %v\n| %s", name, err,
				bytes.ReplaceAll(out, []byte("\n"), []byte("\n| ")))
		}
	}
	return false
}
