package cluster

import "time"

const (
	// clockTolerance is the largest difference between two clocks that counts as none. Our choice: one second because
	// rgmanager rounds its stamps down to seconds, and an ample one for the delivery of a message.
	clockTolerance = 2 * time.Second
	// ShareClockEvery is the longest time between two stamps that a member sends. Our choice: clocks drift apart by
	// 0.03 s in that time, and by 25 s while chrony slews one at its highest rate of 1/12.
	ShareClockEvery = 5 * time.Minute
)

// Clock is one member's reading of the cluster time. The daemons of a group keep their shared deadlines in that time,
// so that setting a node's time of day cannot end a timeout early or late. Each message carries the cluster time of
// its sender, as its "stamp". A Clock does no I/O: its owner passes in the readings of the node's clock.
//
//   - It advances by the node's monotonic clock, so setting the time of day does not move it.
//   - It moves forward to the stamp of each message, so all members keep up with the fastest one.
//   - It goes back only together with the state: a member that takes over another's state takes over its time.
//   - The time of day says only where it begins, and so for how long the whole group was down.
//
// The zero value begins at the time of day.
type Clock struct {
	local time.Time // It is the last reading of the node's clock, with its monotonic part.
	now   time.Time // It is the cluster time at that moment.
	// offset is the time of day less the cluster time. It has whole seconds, and follows only changes of more than
	// clockTolerance. So the same cluster time is always shown as the same time of day, until that is set.
	offset   time.Duration
	sharedAt time.Time // It is the cluster time of the last Stamp.
}

// SavedClock is what a member keeps on its disk, so that the cluster time goes on after a restart of all members.
type SavedClock struct {
	// Offset is by how many seconds the node's time of day was ahead of the cluster time.
	Offset int64 `json:"offset,omitempty"`
	// At is the cluster time of the save, in Unix seconds, or 0.
	At int64 `json:"at,omitempty"`
}

// Advance takes a reading of the node's clock. The owner calls it before it handles an event.
func (c *Clock) Advance(local time.Time) {
	now := c.At(local)
	c.local = local
	c.set(now)
}

// Now returns the cluster time as of the last Advance.
func (c *Clock) Now() time.Time { return c.now }

// At returns the cluster time at a reading of the node's clock.
func (c *Clock) At(local time.Time) time.Time {
	if c.local.IsZero() {
		return local.Round(0) // Round(0) strips the monotonic reading, and leaves the time of day.
	}
	return c.now.Add(local.Sub(c.local))
}

// Deadline returns the reading of the node's clock at which a cluster time is reached. It is for timers.
func (c *Clock) Deadline(t time.Time) time.Time { return c.local.Add(t.Sub(c.now)) }

// Offset returns by how many seconds the time of day is ahead of the cluster time.
func (c *Clock) Offset() int64 { return int64(c.offset / time.Second) }

// TimeOfDay converts a cluster time for people on this node. The zero time stays zero.
func (c *Clock) TimeOfDay(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return t.Add(c.offset)
}

// Stamp returns the cluster time for a message.
func (c *Clock) Stamp() time.Time {
	c.sharedAt = c.now
	return c.now
}

// ShareDue reports whether this member should send a message, so that the others get its Stamp.
func (c *Clock) ShareDue() bool { return c.now.Sub(c.sharedAt) >= ShareClockEvery }

// ShareToo is called when another member has shared its clock. If half of this member's interval is over, ShareDue
// becomes true at once. Both messages then travel in the same round of corosync, which costs little more than one.
func (c *Clock) ShareToo() {
	if c.now.Sub(c.sharedAt) >= ShareClockEvery/2 {
		c.sharedAt = time.Time{}
	}
}

// Follow takes the stamp of a message that is applied.
func (c *Clock) Follow(stamp time.Time) {
	if stamp.After(c.now) {
		c.set(stamp)
	}
}

// Adopt takes the stamp of a snapshot. The clock goes back only if it is ahead by clockTolerance or more.
func (c *Clock) Adopt(stamp time.Time) {
	if ahead := c.now.Sub(stamp); ahead < 0 || ahead >= clockTolerance {
		c.set(stamp)
	}
}

// Save returns what Resume needs. It should reach the disk whenever its Offset has changed.
func (c *Clock) Save() SavedClock {
	return SavedClock{Offset: c.Offset(), At: c.now.Unix()}
}

// Resume goes on from what an earlier process has saved. It belongs after the first Advance, and before the first
// message. If the time of day has been set back since, no time has passed.
func (c *Clock) Resume(saved SavedClock) {
	c.offset = time.Duration(saved.Offset) * time.Second
	c.set(c.local.Round(0).Add(-c.offset))
	if saved.At != 0 {
		c.Follow(time.Unix(saved.At, 0))
	}
}

// set sets the cluster time, and updates offset if that has changed by more than clockTolerance.
func (c *Clock) set(now time.Time) {
	c.now = now.In(c.local.Location())
	offset := c.local.Round(0).Sub(now)
	if (offset - c.offset).Abs() <= clockTolerance {
		return
	}
	c.offset = offset.Round(time.Second)
	if c.offset.Abs() <= clockTolerance {
		c.offset = 0 // The two times agree again, so nothing has to be converted.
	}
}
