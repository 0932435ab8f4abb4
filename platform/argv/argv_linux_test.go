package argv

import (
	"os"
	"strings"
	"testing"
)

func TestHide(t *testing.T) {
	program := strings.Clone(os.Args[0])
	shown = []string{"", shown[0]} // The name of the program is the one argument that a test surely has.
	Hide(".test")
	seen, err := os.ReadFile("/proc/self/cmdline")
	if os.Args[0] != program || !strings.HasPrefix(string(seen), strings.TrimSuffix(program, ".test")+"*****\x00") {
		t.Errorf("the program sees %q, and others %q (%v)", os.Args[0], seen, err)
	}
}
