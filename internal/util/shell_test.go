package util_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/shell"
)

func TestJoin(t *testing.T) {
	t.Parallel()
	if got := shell.Join([]string{"a", "b c", "", "it's", "X=1,2"}); got != `a 'b c' '' 'it'\''s' X=1,2` {
		t.Errorf("got %s", got)
	}
}

// TestJoin_RealShell has sh read each ASCII character back, alone and inside a word.
func TestJoin_RealShell(t *testing.T) {
	t.Parallel()
	words := []string{"", "größe", "$(echo a)", "''"}
	for c := rune(1); c < 128; c++ {
		words = append(words, string(c), "a"+string(c)+"b")
	}
	out, err := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\0' `+shell.Join(words)).Output()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(words, strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")); diff != "" {
		t.Error(diff)
	}
}
