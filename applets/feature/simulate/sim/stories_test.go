package sim

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/fenced/fencing"
)

// TestStories_Replay: a seed gives the same story every time, traced or not.
func TestStories_Replay(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 20; seed++ {
		x := StoryOf(seed)
		if seed%4 == 3 {
			x = DiskStoryOf(seed)
		}
		a, b, quiet := x.Run(true), x.Run(true), x.Run(false)
		if diff := cmp.Diff(a.Lines, b.Lines); diff != "" {
			t.Fatalf("seed %d gives two stories:\n%s", seed, diff)
		}
		if diff := cmp.Diff(a.Counts, quiet.Counts); diff != "" || a.Length != quiet.Length {
			t.Fatalf("seed %d took %v, and without a trace %v:\n%s", seed, a.Length, quiet.Length, diff)
		}
		if !slices.ContainsFunc(a.Lines, func(l Line) bool { return strings.Contains(l.Text, "fenced: ") }) {
			t.Fatalf("seed %d: not a story of fenced", seed)
		}
	}
}

// storiesWith runs stories, in which certain things have to happen.
func storiesWith(t *testing.T, many, few uint64, of func(uint64) Story, what ...string) {
	sum, counts := play(t, many, few, func(seed uint64, trace bool) *Result { return of(seed).Run(trace) })
	if sum.Disk != nil {
		counts["faults of the disk"] = sum.Disk.Faults
		counts["masters"] = sum.Disk.Masters
		counts["evictions"] = sum.Disk.Evictions
	}
	for _, x := range what {
		if counts[x] == 0 && *allSeeds == 0 {
			t.Errorf("there were no %s: the stories test nothing", x)
		}
	}
}

// TestStories runs the stories of many seeds.
func TestStories(t *testing.T) {
	t.Parallel()
	storiesWith(t, 20_000, 400, StoryOf, "pauses", "looks", "proofs", "fenced", "overrides", "races")
}

// TestStories_Disk runs stories with a quorum disk beside fenced, some with services
// too: its votes never count in two parts of the cluster, who is evicted is down or
// silent before others count without it, and in the end one master is left.
func TestStories_Disk(t *testing.T) {
	t.Parallel()
	storiesWith(t, 1000, 40, DiskStoryOf, "faults of the disk", "masters", "evictions", "reboots", "fenced")
}

// TestStories_Services runs stories with rgmanager beside fenced: nothing is started
// that may still run on a node, and in the end all services run.
func TestStories_Services(t *testing.T) {
	t.Parallel()
	storiesWith(t, 1000, 60, func(seed uint64) Story {
		s := StoryOf(seed)
		s.Services = true
		return s
	}, "fenced")
}

// TestStories_SlowZVM: no order outlives its fencing, also if the next attempt or the next master ends that.
func TestStories_SlowZVM(t *testing.T) {
	t.Parallel()
	storiesWith(t, 2000, 40, func(seed uint64) Story {
		return Story{Seed: seed, Nodes: 3 + int(seed%3), Steps: 3, Services: seed%2 == 0, SlowZVM: true}
	}, "slow fencings", "lost masters")
}

// TestStories_Upkeep: no restart or stop of fenced gets a node fenced, and no power failure begins or ends
// maintenance mode.
func TestStories_Upkeep(t *testing.T) {
	t.Parallel()
	storiesWith(t, 2000, 30, func(seed uint64) Story {
		return Story{Seed: seed, Nodes: 2 + int(seed%3), Steps: 6, Upkeep: true}
	}, "interrupted restarts", "power failures")
}

// DiskStoryOf returns the story of a seed with a quorum disk in it, and in some with
// services.
func DiskStoryOf(seed uint64) Story {
	s := StoryOf(seed)
	s.Disk, s.Services = true, !s.Split && seed%3 == 0
	if s.Nodes == 2 && seed%8 < 6 {
		s.Race = fencing.RaceQdisk
	}
	return s
}
