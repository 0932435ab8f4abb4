package main

import (
	"slices"
	"strings"
	"testing"
)

func TestOutages(t *testing.T) {
	const twice = "call 1 10;ok 1 11 x;call 2 20;call 3 30;call 4 40;ok 4 41 x;call 5 50;call 6 60;ok 6 61 x;"
	for _, c := range []struct {
		name, lines string
		since       int64
		want        []outage
	}{
		{"each one counts", twice, 0, []outage{{11, 41}, {41, 61}}},
		{"but not before the start", twice, 45, []outage{{41, 61}}},
		{"a slow answer is none", "call 1 10;ok 1 11 x;call 2 20;ok 2 90 x;", 0, nil},
		{"unless it is late", "call 1 10;ok 1 11 x;call 2 20;ok 2 300000 x;", 0, []outage{{11, 300000}}},
		{"nor the first and the last request", "call 1 10;call 2 20;ok 2 21 x;call 3 30;", 0, nil},
		{"nor answers out of order", "call 1 10;call 2 20;call 3 30;ok 3 31 x;ok 1 35 x;", 0, nil},
	} {
		h, err := readHistory(strings.ReplaceAll(c.lines, ";", "\n"))
		if err != nil {
			t.Fatal(err)
		}
		got := h.outages(c.since)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
