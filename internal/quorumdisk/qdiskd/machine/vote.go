//go:build linux

package machine

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/quorumdisk"
)

// voter tells the cluster engine what the votes of the disk are worth here, in a
// goroutine of its own: while the engine is silent (a busy machine), the heartbeat
// on the disk goes on, or the others would take this node for dead.
type voter struct {
	device cluster.Device
	name   string
	limit  time.Duration // for each call
	next   chan ballot   // the newest alone
	failed func(error)   // the engine no longer needs this daemon
	cast   bool          // as last told; of the daemon's loop
	over   atomic.Bool   // the device is being taken away
}

// ballot is a vote; told says whether the engine heard it within the limit.
type ballot struct {
	quorumdisk.Poll
	told chan bool
}

func newVoter(d cluster.Device, name string, limit time.Duration, failed func(error)) *voter {
	return &voter{device: d, name: name, limit: limit, next: make(chan ballot, 1), failed: failed}
}

// vote hands over a vote. Where something follows that relies on a vote being taken
// back, such as the word to another master, it waits until the engine has it; false
// means that it did not take it within the limit.
func (v *voter) vote(ctx context.Context, p quorumdisk.Poll, follows bool) bool {
	b := ballot{p, make(chan bool, 1)}
	back := v.cast && !p.Cast
	v.cast = p.Cast
	select {
	case <-v.next: // an older one that is no longer needed
	default:
	}
	v.next <- b
	if !back || !follows {
		return true
	}
	select {
	case told := <-b.told: // the call has the limit, and sees an answer that came in a pause
		return told
	case <-ctx.Done():
		return false
	}
}

// end is called before the device is taken away: after that, no vote counts.
func (v *voter) end() { v.over.Store(true) }

// run is the goroutine. It ends with ctx, and not after a failure: the daemon's loop
// may be waiting for the next ballot, and sees the failure only after that.
func (v *voter) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case b := <-v.next:
			v.tell(ctx, b)
		}
	}
}

func (v *voter) tell(ctx context.Context, b ballot) {
	limited, cancel := context.WithTimeout(ctx, v.limit)
	defer cancel()
	err := v.device.PollDevice(limited, v.name, b.Cast, b.Ring)
	switch {
	case err == nil, errors.Is(err, cluster.ErrWrongRing): // the new ring is under way
		b.told <- true
	case errors.Is(err, cluster.ErrSilent), ctx.Err() != nil, v.over.Load():
		b.told <- false // the next cycle votes again; what is not renewed ends by itself
	default:
		b.told <- false
		v.failed(fmt.Errorf("vote of the quorum device: %w", err))
	}
}
