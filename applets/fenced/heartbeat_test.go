package fenced

import (
	"strings"
	"testing"
)

// TestSilenceDetector: each character is a reading. At "+" a heartbeat has come; at "!" none has, and one is overdue.
func TestSilenceDetector(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]string{
		"one for each reading":           "+++++.!!!",
		"one that comes a reading later": "++++.+++",
		"a slow corosync.conf":           "+..+...+...+....+....!!",
		"after a silence":                "++++.!!!!+.!",
		"a node that was never heard":    "........",
		"too few to know their distance": "++........",
	} {
		var detector SilenceDetector
		var count uint64
		var got strings.Builder
		for _, c := range story {
			mark := "."
			if c == '+' {
				count, mark = count+1, "+"
			}
			if detector.Observe(count) > 0 {
				mark = "!"
			}
			got.WriteString(mark)
		}
		if got.String() != story {
			t.Errorf("%s: got %s, want %s", name, &got, story)
		}
	}
}
