package main

import (
	"slices"
	"testing"
	"time"
)

func TestGray_MayBeFenced(t *testing.T) {
	t.Parallel()
	for line, want := range map[string][]string{
		"3: blink n1 75% +1":                          nil,
		"3: blink n1 130% +1":                         {"n1"},
		"2: blink n1 130% +1":                         {"n1", "n2"},
		"3: blink n1 75% +1 switch 40% +1":            {"n1", "n2", "n3"},
		"3: blink n1 75% +1 slow-disk n2 600% +1":     nil,
		"3: switch 600% +1":                           nil,
		"3: suspend n1 75% +1":                        nil,
		"3q: suspend n1 75% +1":                       nil,
		"3: blink n1 10% +1 kill-corosync n2 +1":      {"n1", "n2", "n3"},
		"2q: blink n1 75% +1 freeze-agents n1 10% +1": nil,
	} {
		p := mustParse(t, line)
		if got := p.mayBeFenced(p.steps[0]); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
}

func TestGray_LostTooMuch(t *testing.T) {
	t.Parallel()
	const log = "10:00:00.000 down s1 n1\n10:00:04.000 up s1 n1 n1 4.0\n10:00:04.000 up s2 n2 n2 4.0\n" +
		"10:00:09.000 up s1 n1 n2 2.5\n"
	for cost, harm := range map[time.Duration]bool{4 * time.Second: true, 5 * time.Second: false} {
		if err := lostTooMuch(log, cost, 2*time.Second); (err != nil) != harm {
			t.Errorf("after a fault of %v: %v", cost, err)
		}
	}
}

func TestGray_FencedTooLate(t *testing.T) {
	t.Parallel()
	last := time.Date(2027, 1, 1, 23, 59, 58, 0, time.UTC)
	for log, harm := range map[string]bool{
		"23:59:57.900 N1 logoff\n00:00:05.000 N1 logon\n": false,
		"23:59:58.100 N1 logoff\n":                        true,
		"00:00:01.000 N1 logoff\n":                        true,
	} {
		if err := fencedTooLate(log, last); (err != nil) != harm {
			t.Errorf("%q: %v", log, err)
		}
	}
}
