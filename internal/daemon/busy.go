//go:build linux

package daemon

import "runtime"

// From busyTasks at a time on, busyProcessors threads run Go code. Ours: an ordinary
// failover has fewer tasks, and four threads keep two processors at work.
const (
	busyTasks      = 8
	busyProcessors = 4
)

// Busy counts a task that starts programs, until done is called. Both calls must be made in the loop.
//
// With Config.OneProcessor, a thread that starts a program blocks all other Go code while it waits for the kernel. So
// from busyTasks tasks on, the daemon uses more threads, until all tasks are done.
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
