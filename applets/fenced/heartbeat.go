// This file lets fenced notice a silent member before corosync's token timeout. corosync counts the heartbeats that it
// receives from each node, and fenced polls these counters. A reading costs more than a heartbeat, so there is only
// one for each, just after it is due.

package fenced

import "time"

// These times are our choice.
const (
	// HeartbeatPoll is the time between two readings while a heartbeat is awaited.
	HeartbeatPoll = 100 * time.Millisecond
	// SlowHeartbeatPoll is the least pause after a heartbeat while a hypervisor reports failures. Silence is then only
	// the fallback for a failure without a report.
	SlowHeartbeatPoll = time.Second
	// HeartbeatGrace is how late a heartbeat may be, as on a busy machine.
	HeartbeatGrace = 150 * time.Millisecond
	// readingLead is by how much each reading comes earlier after its heartbeat than the one before. When one comes
	// too early, the next is a poll later. So the readings stay close behind the heartbeats, however the timers drift.
	readingLead = 10 * time.Millisecond
)

// HeartbeatPace says how a counter of heartbeats is read.
type HeartbeatPace struct {
	// Interval is the longest time between two heartbeats.
	Interval time.Duration
	// Poll is the pause after a reading without a new heartbeat, and Rest the least pause after one with.
	Poll, Rest time.Duration
}

// SilenceDetector finds out that a node has missed a heartbeat, and says when to read its counter. It adds up the
// pauses that it has asked for and reads no clock, so a pause of this node is no silence of the other. The zero value
// is ready for use.
type SilenceDetector struct {
	// count is the last reading, and pause the time after it. pause is 0 before the first.
	count uint64
	pause time.Duration
	// heard says that the counter was seen to change, which was unchangedFor ago.
	heard        bool
	unchangedFor time.Duration
}

// Observe takes a reading, and returns the pause until the next. silence is for how long the counter has stood still
// if a heartbeat is overdue, and 0 otherwise.
func (s *SilenceDetector) Observe(count uint64, pace HeartbeatPace) (silence, pause time.Duration) {
	changed := s.pause > 0 && count != s.count
	s.count, s.unchangedFor, s.pause = count, s.unchangedFor+s.pause, pace.Poll
	if changed {
		s.heard, s.unchangedFor, s.pause = true, 0, max(pace.Interval-readingLead, pace.Rest)
	}
	if !s.heard || s.unchangedFor < pace.Interval+HeartbeatGrace {
		return 0, s.pause
	}
	return s.unchangedFor, s.pause
}
