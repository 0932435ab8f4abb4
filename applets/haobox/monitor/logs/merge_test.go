package logs

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/platform/platformtest"
)

func texts(lines []Line) (all string) {
	for _, l := range lines {
		all += l.Text + " "
	}
	return strings.TrimSpace(all)
}

// A node that has had to leave lines out must not look as if it had been quiet.
func TestReport_TrimLeavesNoHole(t *testing.T) {
	t.Parallel()
	at := func(second int64, text string) Line { return Line{Time: time.Unix(second, 0), Text: text} }
	r := Report{Lines: []Line{at(1, "a"), at(5, "c")}}
	r.add(Report{Lines: []Line{at(4, "b"), at(6, "d")}, CutAt: time.Unix(4, 0)})
	for _, c := range []struct {
		most int
		want string
		cut  int64
	}{{9, "b c d", 4}, {2, "c d", 5}} {
		r.Trim(c.most)
		if texts(r.Lines) != c.want || r.CutAt.Unix() != c.cut {
			t.Errorf("%d lines: %+v", c.most, r)
		}
	}
}

// Each line comes once, also one that is logged twice, and those of a node that was silent for long.
func TestFollower(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		clock := platformtest.NewEnv(t).Clock
		var logged []Line
		silent := ""
		source := func(_ context.Context, nodes []string, q Query) (r Report, _ error) {
			for _, l := range logged {
				if slices.Contains(nodes, l.Node) && l.Node != silent && !l.Time.Before(q.Since) {
					r.Lines = append(r.Lines, l)
				}
			}
			if slices.Contains(nodes, silent) {
				r.Missing = []Gap{{Node: silent}}
			}
			return r, nil
		}
		f := NewFollower(source, clock, []string{"n1", "n2"}, Query{Since: clock.Now().Add(-time.Hour)})
		next := func(want string, nodesAndTexts ...string) {
			t.Helper()
			for pair := range slices.Chunk(nodesAndTexts, 2) {
				logged = append(logged, Line{Time: clock.Now(), Node: pair[0], Text: pair[1]})
			}
			r, err := f.Next(t.Context())
			if err != nil || texts(r.Lines) != want {
				t.Fatalf("got %q and %v, want %q", texts(r.Lines), err, want)
			}
		}
		next("a b", "n1", "a", "n2", "b")
		next("a", "n1", "a")
		silent = "n2"
		next("d", "n2", "c", "n1", "d")
		for range 2 * followOverlap / followPause {
			next("")
		}
		silent = ""
		next("c")
		next("")
	})
}
