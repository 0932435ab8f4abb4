package cluster_test

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// TestClock has what moves a clock, apart from jumps of the time of day: only package sim can make those.
func TestClock(t *testing.T) {
	t.Parallel()
	day := time.Unix(1_000_000_000, 0)
	follow := func(d time.Duration) func(*cluster.Clock) { return func(c *cluster.Clock) { c.Follow(day.Add(d)) } }
	adopt := func(d time.Duration) func(*cluster.Clock) { return func(c *cluster.Clock) { c.Adopt(day.Add(d)) } }
	resume := func(offset int64, at time.Duration) func(*cluster.Clock) {
		return func(c *cluster.Clock) { c.Resume(cluster.SavedClock{Offset: offset, At: day.Add(at).Unix()}) }
	}
	for _, tc := range []struct {
		name          string
		do            func(*cluster.Clock)
		ahead, offset time.Duration
	}{
		{"a later message", follow(time.Hour), time.Hour, -time.Hour},
		{"a delayed message", follow(-time.Hour), 0, 0},
		{"a small difference is not shown", follow(time.Second), time.Second, 0},
		{"a snapshot from before", adopt(-time.Hour), -time.Hour, time.Hour},
		{"a snapshot from later", adopt(time.Hour), time.Hour, -time.Hour},
		{"a snapshot whose time was cut", adopt(-time.Second), 0, 0},
		{"a restart with a clock that is still ahead", resume(3600, -3*time.Hour), -time.Hour, time.Hour},
		{"a restart with a clock that was set back", resume(0, time.Hour), time.Hour, -time.Hour},
	} {
		var c cluster.Clock
		c.Advance(day)
		tc.do(&c)
		local := day.Add(time.Minute)
		c.Advance(local)
		if ahead := c.Now().Sub(local); ahead != tc.ahead || c.TimeOfDay(c.Now()).Sub(c.Now()) != tc.offset {
			t.Errorf("%s: ahead by %v, saved as %+v; want %v and %v", tc.name, ahead, c.Save(), tc.ahead, tc.offset)
		}
		if got := c.Deadline(c.Now().Add(time.Second)); !got.Equal(local.Add(time.Second)) {
			t.Errorf("%s: a second after %v is %v", tc.name, local, got)
		}
	}
}
