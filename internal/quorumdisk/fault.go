package quorumdisk

import (
	"fmt"
	"time"
)

// What faults are of: the blocks of the nodes from 1, all of them at once, the
// writing of this node's, and of notices, cycles that take too long, calls that
// hang, a watchdog that is fed without the disk, what the others say of their calls,
// and members without the daemon.
const (
	faultOfAll     = 0
	faultOfWrite   = MaxNodes + 1
	faultOfNotice  = MaxNodes + 2
	faultOfCycle   = MaxNodes + 3
	faultOfCall    = MaxNodes + 4
	faultOfFeeding = MaxNodes + 5
	faultOfPeer    = MaxNodes + 5           // and its id
	faultOfAbsent  = faultOfPeer + MaxNodes // and its id
	faultsOf       = faultOfAbsent + MaxNodes + 1
)

// faultFirst is when a fault that lasts is in the log again, and how long it has
// to be away to be a new one; after that the pauses double up to faultMax. Our choice:
// the original wrote a line in every cycle, for each block.
const (
	faultFirst = time.Minute
	faultMax   = time.Hour
)

// faults are those that were met and are in the log, by what they are of.
type faults [faultsOf]struct {
	text        string
	since, seen time.Duration
	next, pause time.Duration
}

// due reports whether a fault is to be in the log now, and how the line ends
// that says it again. Two faults of one kind are the same if their texts are.
func (all *faults) due(now time.Duration, of int, text string) (again string, due bool) {
	f := &all[of]
	switch {
	case text != f.text || now-f.seen >= faultFirst:
		f.text, f.since, f.next, f.pause = text, now, now+faultFirst, faultFirst
		due = true
	case now >= f.next:
		f.pause = min(2*f.pause, faultMax)
		f.next = now + f.pause
		again, due = fmt.Sprintf(" (for %s)", seconds(now-f.since)), true
	}
	f.seen = now
	return again, due
}

// fault logs a fault if it is a new or another one, or if it is time again.
func (c *Core) fault(of int, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if again, due := c.faults.due(c.now.Mono, of, text); due {
		c.logf(Error, "%s%s", text, again)
	}
}

// seconds is a duration for a log line.
func seconds(d time.Duration) string { return plural(d.Round(time.Second)) }

// plural is "1 second", "4 seconds".
func plural(d time.Duration) string {
	n := int(d / time.Second)
	if n == 1 {
		return "1 second"
	}
	return fmt.Sprintf("%d seconds", n)
}

// micros is the form "%d.%06d" of the original.
func micros(d time.Duration) string {
	return fmt.Sprintf("%d.%06d", d/time.Second, d%time.Second/time.Microsecond)
}
