//go:build linux

package qdiskdhost

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
)

// voter tells the cluster engine whether the votes of the quorum disk count on this node. It has a goroutine of its
// own, because the engine may be slow to answer on a busy machine. The heartbeat on the disk must go on meanwhile, or
// the others would take this node for dead.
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

// ballot is a vote, with the callback of [qdiskd.World.Vote]. done is not called if a newer ballot replaces this one,
// if the engine does not answer, or if the vote fails while the daemon stops.
type ballot struct {
	quorumdisk.Poll
	done func(error)
}

func newVoter(d cluster.Device, name string, limit time.Duration) *voter {
	return &voter{device: d, name: name, limit: limit, next: make(chan ballot, 1)}
}

// vote replaces the ballot that is waiting. It never blocks: the daemon's loop is the only sender, so the channel has
// room once it has been emptied.
func (v *voter) vote(b ballot) {
	select {
	case <-v.next: // an older one that is no longer needed
	default:
	}
	v.next <- b
}

// end is called before the device is unregistered. From then on, a vote that fails is expected, and is not reported.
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
	case err == nil, errors.Is(err, cluster.ErrWrongRing): // A new ring is forming, so this is no fault.
		b.done(nil)
	case errors.Is(err, cluster.ErrSilent), ctx.Err() != nil, v.unregistering.Load():
		return // The next cycle votes again, and the engine lets a vote expire that is not renewed.
	default:
		b.done(fmt.Errorf("vote of the quorum device: %w", err))
	}
}
