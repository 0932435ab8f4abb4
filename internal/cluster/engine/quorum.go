//go:build linux

package engine

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	// replayWindow is for how long after the first word on a ring's quorum corosync may be replaying old votes.
	// replayGap is the longest time between two of those. Both are our choice: it takes milliseconds in all.
	replayWindow = time.Second
	replayGap    = 50 * time.Millisecond
)

// quorumReader reads the events of corosync's quorum service, and leaves out the changes that only replay the past.
//
// While the ring stands still, corosync queues each change of a quorum device's vote. It forms the new ring with the
// present vote, and then applies the queued ones in turn (findings/corosync-replays-old-votes.sh). A vote that was
// withdrawn and cast again would thus stop all services, and the reverse would give quorum to the wrong side.
type quorumReader struct {
	next func(context.Context) (corosync.QuorumEvent, error)
	// last is the last quorum that read has returned, and formedAt is when it returned the first one of that ring.
	last     cluster.Quorum
	formedAt time.Time
	// ahead is an event that has been taken from next but not returned yet, or nil.
	ahead cluster.Event
}

// read waits for the next event. A change of quorum in a new ring comes up to replayGap late.
func (r *quorumReader) read() (cluster.Event, error) {
	for {
		ev, err := r.take(context.Background())
		q, isQuorum := ev.(cluster.Quorum)
		if !isQuorum {
			return ev, err
		}
		if r.mayBeReplayed(q) && r.isUndone() {
			continue
		}
		if q.Ring != r.last.Ring {
			r.formedAt = time.Now()
		}
		r.last = q
		return q, nil
	}
}

// mayBeReplayed reports whether the quorum of a ring has changed just after it was formed.
func (r *quorumReader) mayBeReplayed(q cluster.Quorum) bool {
	changed := q.Ring == r.last.Ring && q.Quorate != r.last.Quorate
	return changed && time.Since(r.formedAt) < replayWindow
}

// isUndone reports whether an event follows at once that restores the last quorum. It keeps any other one for read.
func (r *quorumReader) isUndone() bool {
	ctx, cancel := context.WithTimeout(context.Background(), replayGap)
	defer cancel()
	ev, _ := r.take(ctx) // The end of the connection is reported again.
	if ev == cluster.Event(r.last) {
		return true
	}
	r.ahead = ev
	return false
}

func (r *quorumReader) take(ctx context.Context) (cluster.Event, error) {
	if ev := r.ahead; ev != nil {
		r.ahead = nil
		return ev, nil
	}
	ev, err := r.next(ctx)
	if err != nil {
		return nil, err
	}
	return quorumEvent(ev), nil
}
