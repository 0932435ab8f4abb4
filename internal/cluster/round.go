package cluster

import "time"

const (
	// RoundEvery is the shortest time between two rounds of routine messages. All other periods of such messages are
	// multiples of it, so that they fall on a round. Our choice: the longest that the lease of a successor allows.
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

// Round says when a member repeats a routine message. corosync passes its token round the ring 30 times after the last
// message, so all members should send theirs together. It is a core, and its zero value is due.
//
//   - The member whose time comes first leads. The others follow as soon as they get its message, so their clocks need
//     not agree. If that message does not come, they send RoundGrace later.
//   - The leader keeps to the multiples of the period on its time of day, so that the rounds of different groups
//     coincide. Only that saving depends on the time of day.
//   - Two messages of a member are at most the period and RoundGrace apart.
type Round struct {
	sentAt time.Time
	// followed says that the last message answered that of a leader, and called that the next one will.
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
	// The others would not follow after a shorter pause, so a new leader needs up to three rounds to reach a multiple.
	return r.sentAt.Add(max(UntilRound(r.sentAt, every), every/2+RoundGrace))
}

// Hear takes the routine message of another member. It calls for one of this member, unless that has sent one in the
// last half of a period. So messages that arrive late cannot keep calling for each other.
func (r *Round) Hear(now time.Time, every time.Duration) {
	r.called = r.called || now.Sub(r.sentAt) >= every/2
}

// Sent notes that this member has sent its message, whether that was due or not.
func (r *Round) Sent(now time.Time) { *r = Round{sentAt: now, followed: r.called} }
