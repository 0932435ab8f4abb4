package cluster

import "time"

// Beat is the time between two of a daemon's checks of its node. Our choice.
const Beat = 3 * time.Second

// UntilBeat returns the time until the clock next shows a multiple of Beat, which is at most Beat.
func UntilBeat(now time.Time) time.Duration { return Beat - now.Sub(now.Truncate(Beat)) }
