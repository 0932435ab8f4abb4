//go:build linux

package daemon

import "runtime"

// From busyTasks at a time on, busyProcessors threads run Go code. Ours: an ordinary
// failover has fewer tasks, and four threads keep two processors at work.
const (
	busyTasks      = 8
	busyProcessors = 4
)

// Busy counts a task that starts programs, until done is called. Many of them suspend
// Config.OneProcessor until all are done: a thread that starts a program keeps its right to
// run Go code while it waits for the kernel. Both calls belong to the loop.
func (d *Daemon) Busy() (done func()) {
	if !d.cfg.OneProcessor {
		return func() {}
	}
	d.busy++
	if d.busy == busyTasks {
		runtime.GOMAXPROCS(busyProcessors)
	}
	return func() {
		d.busy--
		if d.busy == 0 {
			runtime.GOMAXPROCS(1)
		}
	}
}
