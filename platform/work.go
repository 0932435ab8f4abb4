package platform

import (
	"strconv"
	"strings"
	"time"
)

const (
	// tick is the unit of times in /proc/PID/stat (proc_pid_stat(5), USER_HZ).
	tick = 10 * time.Millisecond
	// tickBytes of input and output count as much as a tick of processor time. Our choice.
	tickBytes = 64 << 10
	// Processes count as busy if they use more than 1/busyShare of one processor. Our choice: timers and heartbeats
	// stay below that.
	busyShare = 100
)

// Work is what some processes have done so far, by their IDs, in ticks of processor time. It tells a slow process from
// one that hangs.
type Work map[int]int64

// Add records the work of a process, including that of its children that have ended. stat and io are the texts of
// /proc/PID/stat and /proc/PID/io. What is missing or malformed in them counts as no work.
func (w Work) Add(pid int, stat, io string) {
	number := func(s string) int64 { n, _ := strconv.ParseInt(strings.TrimSpace(s), 10, 64); return n }
	// These are the fields 14 to 17 of proc_pid_stat(5). StatFields begins with field 3.
	const utime, stime, cutime, cstime = 11, 12, 13, 14
	if f := StatFields(stat); len(f) > cstime {
		w[pid] = number(f[utime]) + number(f[stime]) + number(f[cutime]) + number(f[cstime])
	}
	for line := range strings.Lines(io) {
		if key, value, _ := strings.Cut(line, ":"); key == "read_bytes" || key == "write_bytes" {
			w[pid] += number(value) / tickBytes
		}
	}
}

// BusySince reports whether the processes have been busy in the time d that has passed since an earlier look.
func (w Work) BusySince(before Work, d time.Duration) bool {
	var ticks int64
	for pid, n := range w {
		ticks += max(n-before[pid], 0) // The count falls if a new process has got the ID of an old one.
	}
	return time.Duration(ticks)*tick > d/busyShare
}
