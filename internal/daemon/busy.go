//go:build linux

package daemon

import "runtime"

// When busyTasks tasks run at the same time, GOMAXPROCS is raised to busyProcessors. Our choice: an ordinary failover
// has fewer tasks, and four threads keep two processors at work.
const (
	busyTasks      = 8
	busyProcessors = 4
)

// Busy counts a task that starts programs, until done is called. Both calls must be made in the daemon's event
// loop, because no lock guards the count.
//
// With Config.OneProcessor, GOMAXPROCS is 1, and a thread that starts a program blocks all other Go code while it
// waits for the kernel. So once the count reaches busyTasks, the daemon uses more threads until all tasks are done.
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
