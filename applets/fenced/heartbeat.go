// This file lets fenced notice a silent member before corosync's token timeout. corosync counts the heartbeats that it
// receives from each node, and fenced polls these counters.

package fenced

import "time"

const (
	// HeartbeatPoll is how often the heartbeats of the other members are counted. It is corosyncconf.PingInterval.
	HeartbeatPoll = 200 * time.Millisecond
	// SlowHeartbeatPoll takes its place while a hypervisor reports failures, so that a cluster at rest wakes up less
	// often. Silence is then only the fallback for a lost report. The value is our choice.
	SlowHeartbeatPoll = time.Second
)

// changesToLearn is how many changes of a counter are needed to know the gap between two heartbeats. The first change
// is only the first reading, and the second comes after a part of a gap. The third ends a whole gap.
const changesToLearn = 3

// SilenceDetector finds out that a node has missed a heartbeat, from a counter of heartbeats that is read at regular
// times. It learns how many readings lie between two heartbeats, because corosync.conf need not be ours. It counts
// readings and not time, so a pause of this node is no silence of the other. The zero value is ready for use.
type SilenceDetector struct {
	// count is the last reading.
	count uint64
	// readings is the number of readings since the counter last changed.
	readings int
	// changes is how often the counter has changed, up to changesToLearn.
	changes int
	// gaps are the last two distances between changes, in readings. The shorter one counts: the other may have been
	// a silence.
	gaps [2]int
}

// Observe takes a reading. It returns for how many readings the counter has stood still if a heartbeat is overdue,
// and 0 otherwise.
func (s *SilenceDetector) Observe(count uint64) (silentReadings int) {
	s.readings++
	if count != s.count {
		s.gaps = [2]int{s.gaps[1], s.readings}
		if s.changes < changesToLearn {
			s.changes++
			s.gaps[0] = s.readings // The earlier distances were not whole gaps, so they must not count.
		}
		s.count, s.readings = count, 0
	}
	if s.changes < changesToLearn || s.readings <= min(s.gaps[0], s.gaps[1]) {
		return 0
	}
	return s.readings
}
