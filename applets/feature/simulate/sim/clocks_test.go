package sim

import (
	"testing"
	"time"
)

// TestReading: after a jump, a simulated clock behaves as time.Now does.
func TestReading(t *testing.T) {
	t.Parallel()
	day := epoch().Add(123 * time.Nanosecond)
	before, after := reading(day, time.Hour), reading(day.Add(-2*time.Hour), time.Hour+time.Second)
	if !before.Round(0).Equal(day) || after.Unix() != before.Unix()-7200 || after.Sub(before) != time.Second {
		t.Errorf("from %v, a second later and two hours back: %v and %v", day, before, after)
	}
}

// TestStories_Clocks: maintenance mode lasts as long as it was asked for, whatever the clocks do, and whoever reboots.
func TestStories_Clocks(t *testing.T) {
	t.Parallel()
	storiesWith(t, 1000, 20, func(seed uint64) Story {
		return Story{Seed: seed, Nodes: 2 + int(seed%3), Steps: 2, Services: true, TimedMaintenance: true}
	}, "jumps of clocks", "boots with another clock", "power failures", "fast clocks")
}
