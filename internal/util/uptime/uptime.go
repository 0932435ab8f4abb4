// Package uptime measures the age of what one process leaves for another, whatever happens to the time of day
// meanwhile.
package uptime

import (
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

// Read returns for how long this machine has been running, according to proc(5).
func Read(files platform.FS) (time.Duration, error) {
	text, err := files.ReadFile("/proc/uptime")
	if err != nil {
		return 0, err
	}
	seconds, _, _ := strings.Cut(string(text), " ")
	return time.ParseDuration(seconds + "s")
}

// Stamp is a moment in one boot of this machine. The zero value is an unknown one.
type Stamp struct {
	// Boot is the kernel's boot ID.
	Boot string `json:"boot"`
	// Uptime is the result of Read, in nanoseconds.
	Uptime time.Duration `json:"uptime_ns"`
}

// Now returns the present moment, or the zero value if the kernel does not tell it.
func Now(files platform.FS) Stamp {
	up, err := Read(files)
	if err != nil {
		return Stamp{}
	}
	boot, err := files.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return Stamp{}
	}
	return Stamp{strings.TrimSpace(string(boot)), up}
}

// Age returns how long ago the moment was. If it is unknown or belongs to another boot, only the time of day can
// tell. The result is then the distance between now and then, which are times of day, in either direction: a clock
// that was set back must not keep something young until it has caught up.
func (s Stamp) Age(files platform.FS, then, now time.Time) time.Duration {
	if present := Now(files); s.Boot != "" && s.Boot == present.Boot {
		return present.Uptime - s.Uptime
	}
	return now.Sub(then).Abs()
}
