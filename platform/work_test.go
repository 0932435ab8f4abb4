package platform_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/haobox/haobox/platform"
)

func TestWork(t *testing.T) {
	t.Parallel()
	type process struct{ pid, ticks, written int }
	look := func(all ...process) platform.Work {
		w := platform.Work{}
		for _, p := range all {
			w.Add(p.pid, fmt.Sprintf("%d (a b) S 1 1 1 0 -1 0 0 0 0 0 %d 0 0 0 20 0", p.pid, p.ticks),
				fmt.Sprintf("rchar: 99999999\nread_bytes: 0\nwrite_bytes: %d\n", p.written))
		}
		return w
	}
	before := look(process{1, 500, 0}, process{2, 900, 0})
	for _, tc := range []struct {
		name string
		now  platform.Work
		busy bool
	}{
		{"timers only", look(process{1, 510, 0}, process{2, 900, 0}), false},
		{"it computes", look(process{1, 511, 0}, process{2, 900, 0}), true},
		{"it writes", look(process{1, 500, 1 << 20}, process{2, 900, 0}), true},
		{"one has ended, and the other works", look(process{1, 600, 0}), true},
		{"one has ended, and the other hangs", look(process{1, 500, 0}), false},
	} {
		if got := tc.now.BusySince(before, 10*time.Second); got != tc.busy {
			t.Errorf("%s: busy is %t", tc.name, got)
		}
	}
}
