package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestUsage_Judge(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		measure string
		rounds  int
		sample  func(round int) int
		want    string
		flat    bool
	}{
		"constant":      {"descriptors", 40, func(int) int { return 12 }, "fenced descriptors: from 12 to 12", true},
		"a cache fills": {"memory", 40, func(i int) int { return min(i, 9) * 9000 }, "from 81000 to 81000", true},
		"one peak":      {"goroutines", 40, func(i int) int { return 20 + i/39*500 }, "from 20 to 20", true},
		"a slow leak":   {"goroutines", 40, func(i int) int { return 20 + i/4 }, "GROWS from 23 to 28", false},
		"a restart":     {"pid", 40, func(i int) int { return 70 + i/30 }, "fenced was restarted", false},
		"a short run":   {"memory", 19, func(int) int { return 1 }, "19 samples are too few", false},
		"no round":      {"memory", 0, nil, "nothing was measured", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := usage{}
			for i := range c.rounds {
				if err := u.add(fmt.Sprintln("fenced", c.measure, c.sample(i))); err != nil {
					t.Fatal(err)
				}
			}
			lines, flat := u.checkGrowth()
			if got := strings.Join(lines, "\n"); flat != c.flat || !strings.Contains(got, c.want) {
				t.Errorf("got %q and %t, want %q and %t", got, flat, c.want, c.flat)
			}
		})
	}
}

// A daemon that does not answer must not look like one that uses nothing.
func TestUsage_MissingNumber(t *testing.T) {
	t.Parallel()
	if err := (usage{}).add("fenced goroutines\n"); err == nil {
		t.Error("a line without a number was accepted")
	}
}
