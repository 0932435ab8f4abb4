//go:build linux

package daemon

import (
	"runtime"
	"testing"
)

// It is not parallel: the number of processors belongs to the process.
func TestBusy(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for one, most := range map[bool]int{true: busyProcessors, false: 1} {
		d := &Daemon{cfg: Config{OneProcessor: one}}
		var tasks []func()
		want := func(n int) {
			t.Helper()
			if got := runtime.GOMAXPROCS(0); got != n {
				t.Errorf("OneProcessor %v: %d processors for %d tasks, want %d", one, got, len(tasks), n)
			}
		}
		for range busyTasks {
			want(1)
			tasks = append(tasks, d.Busy())
		}
		for ; len(tasks) > 0; tasks = tasks[1:] {
			want(most)
			tasks[0]()
		}
		want(1)
	}
}
