package cluster

import "time"

// Beat is the time between two routine messages of a daemon. Our choice.
const Beat = 3 * time.Second

// UntilBeat returns the time until the clock next shows a multiple of Beat, which is at most Beat.
//
// corosync passes its token round the ring 30 times after each message, so messages cost less if all nodes send them
// together (docs/adr/0172). Only that saving depends on their clocks being the same.
func UntilBeat(now time.Time) time.Duration { return Beat - now.Sub(now.Truncate(Beat)) }
