package platformtest

import (
	"bytes"
	"crypto/fips140"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// InFIPSMode runs the calling test again in a process with GODEBUG=fips140=only, because a running program cannot
// enter that mode. The tests named in others run there too. It returns true in that process, where the test should go
// on. In the original process it fails t unless all of them pass, and returns false; the test should then return.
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
