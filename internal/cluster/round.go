// This file lets all members send their routine messages at the same moment, which is called a round. After each
// message, corosync passes its token around the ring 30 times. Messages that are sent together share that cost.

package cluster

import "time"

const (
	// RoundEvery is the shortest time between two rounds of routine messages. All other periods of such messages are
	// multiples of it, so that they fall on a round. Our choice: a node that stands by to take a service over holds
	// a lease for that, and renews it once in each round. A longer pause would use up too much of that lease.
	RoundEvery = 6 * time.Second
	// RoundGrace is how long a member waits for the message that another one owes in a round. Our choice: it takes a
	// few milliseconds, and one that is later only costs another message.
	RoundGrace = 150 * time.Millisecond
)

// UntilRound returns the time until the clock next shows a multiple of every. It skips one that is less than
// RoundGrace away, because a timer for that one may just have fired a little early.
func UntilRound(now time.Time, every time.Duration) time.Duration {
	soon := now.Add(RoundGrace)
	return RoundGrace + every - soon.Sub(soon.Truncate(every))
}

// Round says when a member repeats a routine message. It does no I/O, and with its zero value a message is due.
//
//   - The member whose time comes first leads. The others follow as soon as they get its message, so their clocks need
//     not agree. If that message does not come, they send RoundGrace later.
//   - The leader keeps to the multiples of the period on its time of day, so that the rounds of different groups
//     coincide. A wrong time of day costs only that saving.
//   - Two messages of a member are at most the period plus RoundGrace apart.
type Round struct {
	sentAt time.Time
	// called says that another member's message has made ours due at once. followed says that our last message was
	// sent for that reason, so that this member is not the leader.
	followed, called bool
}

// Next returns when the next message is due.
func (r *Round) Next(every time.Duration) time.Time {
	switch {
	case r.called:
		return r.sentAt
	case r.followed:
		return r.sentAt.Add(every + RoundGrace)
	}
	// This member leads. The others ignore a message that comes less than half a period after their last one, so it
	// never sends sooner. A new leader therefore needs up to three rounds to reach a multiple.
	return r.sentAt.Add(max(UntilRound(r.sentAt, every), every/2+RoundGrace))
}

// Hear takes the routine message of another member. That makes this member's message due, unless it has sent one in
// the last half of a period. Without that limit, late messages would trigger each other forever.
func (r *Round) Hear(now time.Time, every time.Duration) {
	r.called = r.called || now.Sub(r.sentAt) >= every/2
}

// Sent notes that this member has sent its message, whether that was due or not.
func (r *Round) Sent(now time.Time) { *r = Round{sentAt: now, followed: r.called} }
