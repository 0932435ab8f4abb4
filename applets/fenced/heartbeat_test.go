package fenced

import (
	"testing"
	"time"
)

const ms = time.Millisecond

// watchBeats follows a node whose heartbeats come every period until end, in virtual time. Each timer of the watcher
// is late by lateness. It returns the time and the length of the first silence, and the number of readings.
func watchBeats(pace HeartbeatPace, period, lateness, end time.Duration) (at, silence time.Duration, readings int) {
	var detector SilenceDetector
	for ; ; readings++ {
		silence, pause := detector.Observe(uint64(7+min(at, end)/period), pace)
		if silence > 0 {
			return at, silence, readings
		}
		at += pause + lateness
	}
}

// TestSilenceDetector: wherever a failure falls between two heartbeats, it is noticed soon, and never before. The
// silence is never longer than the truth, and a heartbeat costs little more than one reading.
func TestSilenceDetector(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		interval, rest, period, lateness time.Duration
		// within is the longest time from the last heartbeat to the report.
		within time.Duration
	}{
		"the default":            {interval: 800 * ms, period: 800 * ms, within: 1090 * ms},
		"knet's timer is slow":   {interval: 800 * ms, period: 805 * ms, within: 1090 * ms},
		"our timer is slow":      {interval: 800 * ms, period: 800 * ms, lateness: 5 * ms, within: 1110 * ms},
		"an older corosync.conf": {interval: 200 * ms, period: 200 * ms, within: 490 * ms},
		"corosync's default":     {interval: 2600 * ms, period: 2600 * ms, within: 2890 * ms},
		"with events":            {interval: 800 * ms, rest: SlowHeartbeatPoll, period: 800 * ms, within: 2000 * ms},
	} {
		pace := HeartbeatPace{Interval: tc.interval, Poll: HeartbeatPoll, Rest: tc.rest}
		for end := 5 * time.Minute; end < 6*time.Minute; end += 70 * ms {
			at, silence, readings := watchBeats(pace, tc.period, tc.lateness, end)
			quiet, beats := at-end.Truncate(tc.period), int(end/tc.period)
			if at <= end || quiet > tc.within || silence > quiet || readings > beats*13/10+30 {
				t.Fatalf("%s, failure at %v: a silence of %v at %v, after %d readings of %d heartbeats",
					name, end, silence, at, readings, beats)
			}
		}
	}
}

// TestSilenceDetector_Stories: each character is a reading. At "+" a heartbeat has come; at "!" none has, and one is
// overdue.
func TestSilenceDetector_Stories(t *testing.T) {
	t.Parallel()
	pace := HeartbeatPace{Interval: 600 * ms, Poll: HeartbeatPoll}
	for name, story := range map[string]string{
		"a heartbeat is late":         ".++..++",
		"after a silence":             ".+..!!!!+..!",
		"a node that was never heard": "+...............",
	} {
		var detector SilenceDetector
		count, got := uint64(0), ""
		for _, c := range story {
			mark := "."
			if c == '+' {
				count, mark = count+1, "+"
			}
			if silence, _ := detector.Observe(count, pace); silence > 0 {
				mark = "!"
			}
			got += mark
		}
		if got != story {
			t.Errorf("%s: got %s, want %s", name, got, story)
		}
	}
}
