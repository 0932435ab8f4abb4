package postgres

import (
	"slices"
	"strings"
	"testing"
)

func FuzzSharedParameters(f *testing.F) {
	f.Add(`a=1 b.c='it''s so' d=''`)
	f.Add(`host "a;b"  all all trust;; local all all peer`)
	f.Fuzz(func(t *testing.T, text string) {
		settings, _ := ParseSettings(text)
		if again, err := ParseSettings(FormatSettings(settings)); err != nil || !slices.Equal(settings, again) {
			t.Errorf("%q becomes %q, %v", settings, again, err)
		}
		rules, _ := ParseRules(text)
		if again, err := ParseRules(strings.Join(rules, RuleSeparator)); err != nil || !slices.Equal(rules, again) {
			t.Errorf("%q becomes %q, %v", rules, again, err)
		}
	})
}

func TestWithRules(t *testing.T) {
	t.Parallel()
	block := func(line string) string { return rulesBegin + line + "\n" + rulesEnd }
	for _, tc := range []struct {
		name, text string
		rules      []string
		want       string
	}{
		{"they go last", "own", []string{"new"}, "own\n" + block("new")},
		{"they stay where they are", "a\n" + block("old") + "b\n", []string{"new"}, "a\n" + block("new") + "b\n"},
		{"the marks go with the last one", "a\n" + block("old") + "b\n", nil, "a\nb\n"},
		{"a lost mark is an error", rulesBegin + "old\nown\n", nil, ""},
	} {
		if got, err := withRules(tc.text, tc.rules); got != tc.want || (err != nil) != (tc.want == "") {
			t.Errorf("%s: got %q, %v; want %q", tc.name, got, err, tc.want)
		}
	}
}
