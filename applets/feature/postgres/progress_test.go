package postgres

import (
	"testing"

	"github.com/haobox/haobox/platform"
)

func TestEffort_AdvancedSince(t *testing.T) {
	t.Parallel()
	asleep := func(in string, sleeps int64) effort {
		return effort{checkpointer: true, state: "S", sleepsIn: in, sleeps: sleeps}
	}
	for _, c := range []struct {
		name string
		now  effort
		want bool
	}{
		{"it syncs the next file", effort{files: "base/1/2"}, true},
		{"it replays the next segment", effort{segment: "2"}, true},
		{"it reads slowly", effort{read: pageSize}, true},
		{"it writes slowly", effort{written: pageSize}, true},
		{"it computes", effort{work: platform.Work{7: 5}}, true},
		{"one long fsync", effort{state: "D", diskWrites: "1"}, true},
		{"a disk without counters", effort{state: "D", sleeps: 1}, true},
		{"a checkpoint on FUSE", asleep("request_wait_answer", 5), true},
		{"its disk is dead", effort{state: "D"}, false},
		{"it is stopped while others write", effort{state: "T", diskWrites: "1"}, false},
		{"it waits for WAL", effort{state: "S", sleeps: 1, written: 99, work: platform.Work{7: 1}}, false},
		{"its replay waits for a query", effort{state: "S", sleepsIn: "hrtimer_nanosleep", sleeps: 1}, false},
		{"the checkpointer is idle", asleep("do_epoll_wait", 1), false},
		{"the kernel does not say where it sleeps", asleep("0", 1), false},
		{"it polls for a WAL sender", asleep("hrtimer_nanosleep", 98), false},
		{"it is deadlocked", asleep("futex_wait", 0), false},
	} {
		if got := c.now.advancedSince(effort{}); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}

func TestPhase_IsPrimary(t *testing.T) {
	t.Parallel()
	for p, want := range map[phase]bool{
		{"ready", inProduction}: true, {"starting", inProduction}: false, {"ready", inArchiveRecovery}: false,
	} {
		if p.isPrimary() != want {
			t.Errorf("%v: want %v", p, want)
		}
	}
}
