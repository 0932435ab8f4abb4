package quorumdisk

import (
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
)

// Each source of faults has an index in the table faults. The indexes 1 to MaxNodes stand for the blocks of those
// nodes on the disk.
//
// faultOfPeer and faultOfAbsent are bases, to which the ID of a node is added. IDs begin at 1, so a base is never used
// as an index itself, and may equal the last index before it.
const (
	faultOfAll     = 0                            // all blocks at once
	faultOfWrite   = MaxNodes + 1                 // the write of the heartbeat
	faultOfNotice  = MaxNodes + 2                 // the write of an eviction notice
	faultOfCycle   = MaxNodes + 3                 // a cycle that takes too long
	faultOfCall    = MaxNodes + 4                 // a read or write that hangs
	faultOfFeeding = MaxNodes + 5                 // a watchdog that is fed without the disk
	faultOfPeer    = faultOfFeeding               // plus its ID: a node that reports a hung read or write
	faultOfAbsent  = faultOfPeer + MaxNodes       // plus its ID: a member without qdiskd
	faultOfFence   = faultOfAbsent + MaxNodes + 1 // the read or write of the blocks for fencing by disk
	faultOfLease   = faultOfFence + 1             // a lease of another node
	faultOfBid     = faultOfLease + 1             // a disk that is reserved for another node
	faultOfRank    = faultOfBid + 1               // a daemon without ranks
	faultIndexes   = faultOfRank + 1              // the size of the table
)

// A fault that lasts is logged again after faultFirstPause, and then at pauses that double up to faultMaxPause. One
// that has been away for faultFirstPause counts as new. Both times are our choice.
const (
	faultFirstPause = time.Minute
	faultMaxPause   = time.Hour
)

// faults remembers the last fault of each index, so that the log does not repeat it in every cycle.
type faults [faultIndexes]struct {
	text string
	// since and seen are the first and the last time that the fault occurred, on the monotonic clock.
	since, seen time.Duration
	// next is when it is due to be logged again, which is pause after its last line.
	next, pause time.Duration
}

// note records that a fault has occurred, and reports whether it belongs in the log now. If it is a repetition, again
// is the end of the line, which says how long the fault has lasted. Two faults with one index are the same if their
// texts are.
func (all *faults) note(now time.Duration, index int, text string) (again string, due bool) {
	f := &all[index]
	switch {
	case text != f.text || now-f.seen >= faultFirstPause:
		f.text, f.since, f.next, f.pause = text, now, now+faultFirstPause, faultFirstPause
		due = true
	case now >= f.next:
		f.pause = min(2*f.pause, faultMaxPause)
		f.next = now + f.pause
		again, due = fmt.Sprintf(" (for %s)", seconds(now-f.since)), true
	}
	f.seen = now
	return again, due
}

// fault logs a fault if it is a new or another one, or if it is time again.
func (c *Core) fault(index int, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if again, due := c.faults.note(c.now.Mono, index, text); due {
		c.logf(Error, "%s%s", text, again)
	}
}

// seconds formats a duration for a log line, in whole seconds.
func seconds(d time.Duration) string { return plural(d.Round(time.Second)) }

// plural returns "1 second", "4 seconds" and so on. Unlike seconds, it rounds down.
func plural(d time.Duration) string { return phrase.Count(int(d/time.Second), "second") }

// micros formats a duration as seconds with six decimals, as the qdiskd of RHEL 6 does in its log.
func micros(d time.Duration) string {
	return fmt.Sprintf("%d.%06d", d/time.Second, d%time.Second/time.Microsecond)
}
