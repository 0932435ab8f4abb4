//go:build linux

package engine

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	// replayWindow is how long corosync may be replaying old votes after the first quorum event of a new ring.
	// replayGap is the longest time between two replayed votes. Both are our choice: a replay takes milliseconds.
	replayWindow = time.Second
	replayGap    = 50 * time.Millisecond
)

// quorumReader reads the events of corosync's quorum service, and leaves out the changes that only replay the past.
//
// The ring is corosync's membership. While it is being formed again, corosync queues each change of a quorum device's
// vote. It forms the new ring with the present vote, and then applies the queued ones in turn
// (tools/findings/corosync-replays-old-votes.sh). A vote that was withdrawn and recast would stop all services, and
// the reverse would give quorum to the wrong side.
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
		if !isQuorum { // After an error, ev is nil.
			return ev, err
		}
		if r.mayBeReplayed(q) && r.isUndone() {
			continue // Neither the change nor its reversal is reported.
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

// isUndone reports whether the next event comes within replayGap and restores the last quorum. It consumes such an
// event, and keeps any other one for read.
func (r *quorumReader) isUndone() bool {
	ctx, cancel := context.WithTimeout(context.Background(), replayGap)
	defer cancel()
	// The error is either the timeout or a lost connection, which the next call reports again. ev is nil then.
	ev, _ := r.take(ctx)
	if ev == cluster.Event(r.last) {
		return true
	}
	r.ahead = ev
	return false
}

// take returns the event that isUndone has kept, or else waits for a new one.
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
