//go:build linux

package qdiskdhost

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
	// unregistering is true once the device is being taken away.
	unregistering atomic.Bool
}

// ballot is a vote, with the callback of [qdiskd.World.Vote].
type ballot struct {
	quorumdisk.Poll
	done func(error)
}

func newVoter(d cluster.Device, name string, limit time.Duration) *voter {
	return &voter{device: d, name: name, limit: limit, next: make(chan ballot, 1)}
}

// vote hands over a vote. Only the daemon's loop calls it, so it never waits.
func (v *voter) vote(b ballot) {
	select {
	case <-v.next: // an older one that is no longer needed
	default:
	}
	v.next <- b
}

// end is called before the device is taken away: after that, no vote counts.
func (v *voter) end() { v.unregistering.Store(true) }

// run is the goroutine. It ends with ctx.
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
		b.done(nil)
	case errors.Is(err, cluster.ErrSilent), ctx.Err() != nil, v.unregistering.Load():
		return // the next cycle votes again; what is not renewed ends by itself
	default:
		b.done(fmt.Errorf("vote of the quorum device: %w", err))
	}
}
