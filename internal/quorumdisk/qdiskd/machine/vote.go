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
	// limit bounds each call of the engine.
	limit time.Duration
	// next holds the newest ballot that was not sent yet.
	next chan ballot
	// failed is called when the engine no longer accepts votes from this daemon.
	failed func(error)
	// cast is the last vote that was handed over. It belongs to the daemon's loop.
	cast bool
	// unregistering is true once the device is being taken away.
	unregistering atomic.Bool
}

// ballot is a vote. accepted says whether the engine took it within the limit.
type ballot struct {
	quorumdisk.Poll
	accepted chan bool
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
	case accepted := <-b.accepted: // the call has the limit, and sees an answer that came in a pause
		return accepted
	case <-ctx.Done():
		return false
	}
}

// end is called before the device is taken away: after that, no vote counts.
func (v *voter) end() { v.unregistering.Store(true) }

// run is the goroutine. It ends with ctx, and not after a failure: the daemon's loop
// may be waiting for the next ballot, and sees the failure only after that.
func (v *voter) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case b := <-v.next:
			v.send(ctx, b)
		}
	}
}

func (v *voter) send(ctx context.Context, b ballot) {
	limited, cancel := context.WithTimeout(ctx, v.limit)
	defer cancel()
	err := v.device.PollDevice(limited, v.name, b.Cast, b.Ring)
	switch {
	case err == nil, errors.Is(err, cluster.ErrWrongRing): // the new ring is under way
		b.accepted <- true
	case errors.Is(err, cluster.ErrSilent), ctx.Err() != nil, v.unregistering.Load():
		b.accepted <- false // the next cycle votes again; what is not renewed ends by itself
	default:
		b.accepted <- false
		v.failed(fmt.Errorf("vote of the quorum device: %w", err))
	}
}
