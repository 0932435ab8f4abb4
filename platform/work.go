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
	// busyShare is the part of one processor from which processes count as busy. Our choice: timers and heartbeats
	// stay below a hundredth.
	busyShare = 100
)

// Work is what some processes have done so far, by their IDs, in ticks of processor time. It tells a slow process from
// one that hangs.
type Work map[int]int64

// Add adds a process with its children that have ended. It gets the texts of proc_pid_stat(5) and proc_pid_io(5).
func (w Work) Add(pid int, stat, io string) {
	number := func(s string) int64 { n, _ := strconv.ParseInt(strings.TrimSpace(s), 10, 64); return n }
	// The four fields are utime, stime, cutime and cstime.
	if f := StatFields(stat); len(f) > 14 {
		w[pid] = number(f[11]) + number(f[12]) + number(f[13]) + number(f[14])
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
		ticks += max(n-before[pid], 0)
	}
	return time.Duration(ticks)*tick > d/busyShare
}
