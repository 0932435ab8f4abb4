package argv

import (
	"os"
	"strings"
	"testing"
)

func TestHide(t *testing.T) {
	want := strings.Clone(os.Args[0])
	got := Hide(os.Args[0])
	shown, err := os.ReadFile("/proc/self/cmdline")
	if got != want || err != nil || !strings.HasPrefix(string(shown), strings.Repeat("*", len(want))+"\x00") {
		t.Errorf("got %q, and others see %q (%v)", got, shown, err)
	}
}
