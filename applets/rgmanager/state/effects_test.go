package state

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestOneLine_KeepsTheAdvice(t *testing.T) {
	t.Parallel()
	const what, advice = "the instance cannot follow: ", `; run "haobox postgres rebuild db n2"`
	got := OneLine(what + strings.Repeat("ä", maxReason) + advice)
	if !strings.HasPrefix(got, what) || !strings.HasSuffix(got, advice) || len(got) > maxReason ||
		!utf8.ValidString(got) || OneLine(got) != got {
		t.Errorf("%d bytes: %q", len(got), got)
	}
}

func TestOneLine_Cleans(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("a", maxReason)
	for text, want := range map[string]string{" no  \x1b[2J\ndisk\xff ": "no [2J disk?", longest: longest} {
		if got := OneLine(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
