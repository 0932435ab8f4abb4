package executor

import (
	"time"

	"github.com/haobox/haobox/internal/config"
)

// This file protects against a pause of this process, as when the hypervisor does not run the guest for a while. The
// other nodes may have dropped this one meanwhile and taken its services over, although its own state still says that
// it owns them.
//
// A pause shows as a long gap between two steps of the core. The node then sends a ping to the group, and starts no
// resource until the ping has come back. Messages arrive in an agreed order, so by then the node has also heard of any
// change of the membership.

// Times of a Core.
const (
	// DefaultPause is half of corosync's shortest sensible token with some
	// nodes, 3 s. Our choice.
	DefaultPause = 1500 * time.Millisecond
	// TickEvery is how often a Tick must come at least, with the default pause.
	// Our choice: well below DefaultPause.
	TickEvery = 500 * time.Millisecond
	// shortestPause keeps a busy host from taking each of its hiccups for a
	// pause. Our choice: half of cman's shortest consensus, 200 ms.
	shortestPause = 100 * time.Millisecond
)

// PauseFor is Options.Pause for a configuration: half of the shortest time
// after which others may go on without a node that they do not hear of. That is
// the token in a cluster at rest, the consensus time when another node is just
// joining or leaving, and a cycle of the quorum disk, whose votes may count for
// others then. Ours; between 100 ms and DefaultPause.
func PauseFor(c *config.Config) time.Duration {
	limit := 2 * DefaultPause
	for _, t := range []time.Duration{c.Totem.Token, c.Totem.Consensus} {
		if t > 0 {
			limit = min(limit, t)
		}
	}
	if q := c.Quorumd; q != nil && q.Interval > 0 {
		limit = min(limit, q.Interval)
	}
	return max(limit/2, shortestPause)
}

// TickFor is how often a Tick must come for a pause to be told from the time
// between two of them.
func TickFor(pause time.Duration) time.Duration { return min(TickEvery, pause/3) }

// pauseGuard keeps a node from acting after it was paused. The cluster may have gone on without it, so it first sends
// a ping and waits for that to come back.
type pauseGuard struct {
	active       bool          // the node has yet to prove that it is a member
	lastStepAt   time.Time     // when the core last ran
	pauses       uint64        // counts the pauses
	lastAnswered uint64        // the last pause whose ping has come back
	until        time.Time     // when the engine has reported everything that expired in the pause
	total        time.Duration // the sum of all pauses
}

// needsPing reports whether the ping for the last pause has yet to come back.
func (d *pauseGuard) needsPing() bool { return d.active && d.lastAnswered < d.pauses }

// resolve lets the node act again if there is nothing left to wait for.
func (d *pauseGuard) resolve(now time.Time) {
	if !d.needsPing() && !now.Before(d.until) {
		d.active = false
	}
}

// runTime reads a clock that stands still while this process is paused. Every limit after which the core gives up is
// measured with it, because nothing could make progress during a pause. Leases are not: others go on counting them.
func (nd *node) runTime() time.Time { return nd.now.Add(-nd.pause.total) }

// expired is like reached, for a time of runTime.
func (nd *node) expired(limit time.Time) bool { return nd.reached(limit.Add(nd.pause.total)) }

// detectPause keeps the node from acting if too much time has passed since the last step.
func (nd *node) detectPause(now time.Time) {
	awake := nd.opt.Awake != nil && nd.opt.Awake()
	longGap := !nd.pause.lastStepAt.IsZero() && now.Sub(nd.pause.lastStepAt) > nd.opt.Pause
	if longGap && !awake {
		nd.pause.active = true
		nd.pause.pauses++
		nd.pause.total += now.Sub(nd.pause.lastStepAt)
		delete(nd.inFlight, "ping")
		if nd.conf.current != nil && nd.conf.current.Config.Quorumd != nil {
			// The votes of the disk may count for others by now. A node that has
			// quorum through them alone gets its ping back in any case, so it
			// also waits for the engine to report that the votes have expired.
			nd.pause.until = now.Add(nd.opt.Pause)
		}
	}
	nd.pause.lastStepAt = now
}
