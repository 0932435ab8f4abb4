package demo

import (
	"os"
	"strings"
	"testing"
)

// A demo passes over a TMPDIR that would break its scripts, and tries the next place.
func TestMakeDirIn_SpecialCharacters(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"'", `"`, "$"} {
		parent := t.TempDir() + "/" + name
		if err := os.Mkdir(parent, 0o700); err != nil {
			t.Fatal(err)
		}
		if dir, err := makeDirIn(parent, 0); err == nil || !strings.Contains(err.Error(), "special to the shell") {
			t.Errorf("in %s: got %q and %v, want a refusal", parent, dir, err)
		}
	}
}
