package confchange

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/haobox/haobox/platform/rapidtest"
)

func TestMerge_KeepsBothTexts(t *testing.T) {
	t.Parallel()
	rapidtest.Check(t, func(t *rapid.T) {
		var texts, got [2]string
		var lines [2][]Line
		for i := range texts {
			texts[i] = rapid.StringMatching("[a-e]*").Draw(t, fmt.Sprint(i))
			for _, r := range texts[i] {
				lines[i] = append(lines[i], Line{Text: string(r), real: string(r)})
			}
		}
		for _, l := range merge(lines[0], lines[1]) {
			for i, other := range []string{"+", "-"} {
				if l.Mark != other {
					got[i] += l.Text
				}
			}
		}
		if got != texts {
			t.Fatalf("got %q, want %q", got, texts)
		}
	})
}

// TestMerge_ManyChanges changes more lines than the library looks at in one call.
func TestMerge_ManyChanges(t *testing.T) {
	t.Parallel()
	const lines, every = 3000, 3
	var before, after []Line
	for i := range lines {
		before = append(before, Line{real: fmt.Sprint(i)})
		after = append(after, Line{real: fmt.Sprint(i)})
		if i%every == 0 {
			after[i].real += " changed"
		}
	}
	marks := map[string]int{}
	for _, l := range merge(before, after) {
		marks[l.Mark]++
	}
	if marks["-"] != lines/every || marks["+"] != lines/every {
		t.Errorf("the marks are %v, want %d of + and of -", marks, lines/every)
	}
}
