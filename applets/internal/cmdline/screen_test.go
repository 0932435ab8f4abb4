//go:build unix

package cmdline

import "testing"

func TestFit(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, text     string
		columns, lines int
		want           string
	}{
		{"fits", "a\nb\n", 80, 24, "a\nb\n"},
		{"too wide", "abcdef\nb\n", 4, 24, "abcd\nb\n"},
		{"the last line is the cursor's", "a\nb\nc\n", 80, 4, "a\nb\nc\n"},
		{"too high", "a\nb\nc\nd\n", 80, 4, "a\nb\n(2 more lines)\n"},
		{"no room at all", "a\nb\nc\nd\n", 80, 1, "a\n(3 more lines)\n"},
		{"colours have no width", "\x1b[1;31mabcdef\x1b[0m\n", 4, 24, "\x1b[1;31mabcd\x1b[0m\n"},
		{"no size known", "abc\n", 0, 0, "abc\n"},
	} {
		if got := fit(tc.text, tc.columns, tc.lines); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}
