package quorumdisk

import (
	"slices"
	"testing"
	"time"
)

// TestHeuristics_Pause: only a heuristic that may read a disk gets the pause on top of its limit.
func TestHeuristics_Pause(t *testing.T) {
	t.Parallel()
	for program, limit := range map[string]time.Duration{
		"ping:10.0.0.1": 3 * time.Second, "file:/srv/ok": 63 * time.Second, "ping -w1 10.0.0.1": 63 * time.Second,
	} {
		h := NewHeuristics([]Heuristic{{Program: program, Score: 1, Interval: time.Second, TKO: 1}}, time.Second, 4)
		h.MaxPause = time.Minute
		ends := func(at time.Duration) bool { return slices.Contains(h.Tick(at), HeuristicAction(EndHeuristic{})) }
		if ends(0) || ends(limit) || !ends(limit+time.Second) {
			t.Errorf("%s is not ended after %v", program, limit)
		}
	}
}

// TestLease_OnDisk: the simulation passes blocks as they are, so it does not see their bytes.
func TestLease_OnDisk(t *testing.T) {
	t.Parallel()
	want := Status{Updater: 1, Node: 1, State: StateMaster, Lease: Lease{608, MaskOf(1, MaxNodes)}}
	sector, err := EncodeStatus(want, 512)
	if err != nil {
		t.Fatal(err)
	}
	got, err := DecodeStatus(sector)
	if err != nil || got != want {
		t.Errorf("%+v, %v", got, err)
	}
}
