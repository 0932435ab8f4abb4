//go:build linux

package qdiskdhost

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// TestMetrics compares the page with a golden file. The tests of rgmanager check its format.
func TestMetrics(t *testing.T) {
	t.Parallel()
	a := api.DiskStatus{Node: 2, Master: 1, Vote: true, Score: 4, Needed: 3, Visible: []int{1, 2}, BadCycles: 5,
		LastRead: 0.002, LastWrite: 0.25,
		Watchdog: 15,
		Heuristics: []api.Heuristic{{Program: "ping -c1 router", Up: true},
			{Program: "check --password x"}}}
	goldentest.Compare(t, "testdata/metrics.golden", metrics(a, time.Second).String())
}
