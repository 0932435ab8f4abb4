package main

import (
	"slices"
	"strings"
	"testing"
)

func TestParseSizes(t *testing.T) {
	t.Parallel()
	got, err := parseSizes("2x10,16x1000")
	if err != nil || !slices.Equal(got, []size{{2, 10}, {16, 1000}}) {
		t.Errorf("got %v, %v", got, err)
	}
	for _, list := range []string{"", "2", "1x10", "2x0", "33x1", "2x10y", "2x10,"} {
		if got, err := parseSizes(list); err == nil {
			t.Errorf("%q: got %v", list, got)
		}
	}
}

// A failure is no figure, and a command that was ended gives only bounds.
func TestWidthTable(t *testing.T) {
	t.Parallel()
	rows := []row{{name: "check", peer: &row{name: "verify"}}, {name: "page"}, {name: "slow"}}
	over := figure{Millis: 10000, Over: true}
	var out strings.Builder
	err := widthTable(&out, rows, []size{{2, 10}, {2, 100}}, []figures{
		{"check": {Millis: 10, PeakMiB: 20}, "verify": {Millis: 40, PeakMiB: 30}, "page": {Millis: 5, PeakMiB: 50},
			"slow": {Millis: 500, PeakMiB: 40}},
		{"check": {Millis: 80, PeakMiB: 25}, "verify": over, "page": {Fault: "status 1"}, "slow": over},
	})
	const want = `
| nodes × services | 2×10 | 2×100 | last step | peer | peer to ours |
|---|--:|--:|--:|---|--:|
| check | 10/20 | 80/25 | 8.0× | verify 40/30, >10000 | 4.0×, >125.0× |
| page | 5/50 | fails | - |  |  |
| slow | 500/40 | >10000 | >20.0× |  |  |
`
	if out.String() != want {
		t.Errorf("got %s\nwant %s", &out, want)
	}
	if err == nil || err.Error() != "page at 2×100: status 1" {
		t.Errorf("the error is %v", err)
	}
}

func TestInput_FollowsTheSeed(t *testing.T) {
	t.Parallel()
	conf := func(seed uint64) string { return newInput(size{3, 20}, seed).conf(realResources) }
	first, again, other := conf(1), conf(1), conf(2)
	if first != again || first == other {
		t.Errorf("the seeds 1, 1 and 2 give:\n%s\n%s\n%s", first, again, other)
	}
}
