package quorumdisk

import (
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
)

// These are the indexes of faults. The indexes 1 to MaxNodes stand for the blocks of those nodes.
const (
	faultOfAll     = 0                      // all blocks at once
	faultOfWrite   = MaxNodes + 1           // the write of the heartbeat
	faultOfNotice  = MaxNodes + 2           // the write of an eviction notice
	faultOfCycle   = MaxNodes + 3           // a cycle that takes too long
	faultOfCall    = MaxNodes + 4           // a call that hangs
	faultOfFeeding = MaxNodes + 5           // a watchdog that is fed without the disk
	faultOfPeer    = MaxNodes + 5           // plus its id: a node that reports a hung call
	faultOfAbsent  = faultOfPeer + MaxNodes // plus its id: a member without qdiskd
	faultOfFence   = faultOfAbsent + MaxNodes + 1
	faultOfLease   = faultOfFence + 1 // a lease of another node
	faultOfBid     = faultOfLease + 1 // a disk that is reserved for another node
	faultOfRank    = faultOfBid + 1   // a daemon without ranks
	faultsOf       = faultOfRank + 1
)

// faultFirst is when a fault that lasts is in the log again, and how long it has
// to be away to be a new one; after that the pauses double up to faultMax. Our choice:
// the original wrote a line in every cycle, for each block.
const (
	faultFirst = time.Minute
	faultMax   = time.Hour
)

// faults remembers the last fault of each index, so that the log does not repeat it in every cycle.
type faults [faultsOf]struct {
	text        string
	since, seen time.Duration
	next, pause time.Duration
}

// note records that a fault has occurred, and reports whether it belongs in the log now. If it is a repetition, again
// is the end of the line, which says how long the fault has lasted. Two faults with one index are the same if their
// texts are.
func (all *faults) note(now time.Duration, of int, text string) (again string, due bool) {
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
	if again, due := c.faults.note(c.now.Mono, of, text); due {
		c.logf(Error, "%s%s", text, again)
	}
}

// seconds formats a duration for a log line, in whole seconds.
func seconds(d time.Duration) string { return plural(d.Round(time.Second)) }

// plural returns "1 second", "4 seconds" and so on.
func plural(d time.Duration) string { return phrase.Count(int(d/time.Second), "second") }

// micros formats a duration as the original did: "%d.%06d".
func micros(d time.Duration) string {
	return fmt.Sprintf("%d.%06d", d/time.Second, d%time.Second/time.Microsecond)
}
