package sim

import (
	"testing"

	"github.com/haobox/haobox/applets/fenced/fencing"
)

// pairOf returns a story of a pair with the default policy. Every other one leaves its victim off.
func pairOf(seed uint64, plot Contest, flags bool) Story {
	return Story{Seed: seed, Nodes: 2, Race: fencing.RaceServices, Contest: plot, Flags: flags, Off: seed%2 == 0}
}

// TestContest_QuickHang: a pause is survived, and a hung node is off 3 s after the token timeout. Only a pair without
// flag guests may wait a turn.
func TestContest_QuickHang(t *testing.T) {
	t.Parallel()
	storiesWith(t, 2000, 24, func(seed uint64) Story {
		s := pairOf(seed, QuickHang, seed%8 != 0)
		s.Off, s.Services = false, seed%3 == 0
		if seed%2 == 1 {
			s.Nodes, s.Race = 3+int(seed%3), fencing.RaceNone
		}
		return s
	}, "hangs")
}

// TestContest_QuickHangWithDisk: the same with a quorum disk, which is a witness of the silence.
func TestContest_QuickHangWithDisk(t *testing.T) {
	t.Parallel()
	storiesWith(t, 2000, 24, func(seed uint64) Story {
		return Story{Seed: seed, Nodes: 2 + int(seed%3), Contest: QuickHang, Disk: true, Services: seed%2 == 0}
	}, "hangs")
}

// TestContest_SlowSplit: one node survives a slow or queued logoff, with flag guests and without.
func TestContest_SlowSplit(t *testing.T) {
	t.Parallel()
	storiesWith(t, 10_000, 100, func(seed uint64) Story { return pairOf(seed, SlowSplit, seed%3 == 0) }, "races")
}

// TestContest_WildSplit: with flag guests, one node survives whatever z/VM does with the requests.
func TestContest_WildSplit(t *testing.T) {
	t.Parallel()
	storiesWith(t, 20_000, 200, func(seed uint64) Story { return pairOf(seed, WildSplit, true) }, "races")
}

// TestContest_StaleFlags: a flag guest that was left on delays a fencing, but needs no person.
func TestContest_StaleFlags(t *testing.T) {
	t.Parallel()
	storiesWith(t, 1000, 12, func(seed uint64) Story { return pairOf(seed, StaleFlags, true) }, "hangs")
}
