//go:build linux

// This file decides whether a fact of a release is still true. A fact is one line, "SUBJECT: CLAIM".

package compattest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// These claims stay true if haobox accepts more than they say. All others must stay as they are.
const (
	anyText      = "may be any text"
	oneValue     = "may be %q"
	numberRange  = "may be a number from %d to %d"
	lengthRange  = "may be a text of %d to %d characters"
	requiresOnly = "requires only"
)

// facts are what is true of this tree. The zero value is empty.
type facts struct{ claims map[string][]string }

func (f *facts) add(subject, format string, args ...any) {
	if f.claims == nil {
		f.claims = map[string][]string{}
	}
	f.claims[subject] = append(f.claims[subject], fmt.Sprintf(format, args...))
}

// addRequired notes all that a user must give for the subject. It matters most if that is nothing.
func (f *facts) addRequired(subject string, names []string) {
	f.add(subject, "%s %v", requiresOnly, slices.Compact(slices.Sorted(slices.Values(names))))
}

// lines returns each fact once, sorted.
func (f *facts) lines() (all []string) {
	for subject, claims := range f.claims {
		for _, claim := range claims {
			all = append(all, subject+": "+claim)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// imply reports whether a fact of a release follows from these.
func (f *facts) imply(line string) bool {
	subject, promised, _ := strings.Cut(line, ": ")
	return slices.ContainsFunc(f.claims[subject], func(claim string) bool { return covers(claim, promised) })
}

// covers reports whether a claim allows all that a promised one did.
func covers(claim, promised string) bool {
	switch {
	case claim == promised:
		return true
	case claim == anyText:
		return strings.HasPrefix(promised, "may be ")
	case strings.HasPrefix(claim, requiresOnly):
		return requiresNoMore(claim, promised)
	}
	return coversRange(numberRange, claim, promised) || coversRange(lengthRange, claim, promised)
}

func requiresNoMore(claim, promised string) bool {
	names := func(s string) []string { return strings.Fields(strings.Trim(s[len(requiresOnly):], " []")) }
	isNew := func(name string) bool { return !slices.Contains(names(promised), name) }
	return strings.HasPrefix(promised, requiresOnly) && !slices.ContainsFunc(names(claim), isNew)
}

func coversRange(format, claim, promised string) bool {
	var low, high, promisedLow, promisedHigh int64
	if _, err := fmt.Sscanf(claim, format, &low, &high); err != nil {
		return false
	}
	if _, err := fmt.Sscanf(promised, format, &promisedLow, &promisedHigh); err != nil {
		return false
	}
	return low <= promisedLow && promisedHigh <= high
}

func TestCovers(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		claim, promised string
		want            bool
	}{
		{"string", "string", true},
		{"integer", "string", false},
		{"may be any text", `may be "on"`, true},
		{"may be any text", `defaults to "on"`, false},
		{`may be "on"`, "may be any text", false},
		{"may be a number from 0 to 9", "may be a number from 1 to 8", true},
		{"may be a number from 2 to 9", "may be a number from 1 to 8", false},
		{"may be a number from 0 to 7", "may be a number from 1 to 8", false},
		{"may be a text of 0 to 9 characters", "may be a number from 1 to 8", false},
		{"requires only [a]", "requires only [a b]", true},
		{"requires only [a]", "requires only []", false},
		{"requires only []", "exists", false},
	} {
		if got := covers(tc.claim, tc.promised); got != tc.want {
			t.Errorf("%+v: got %t", tc, got)
		}
	}
}
