package cluster_test

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// TestRound: whatever their clocks show, the members soon send together, and none pauses for too long.
func TestRound(t *testing.T) {
	t.Parallel()
	const every, step, settled = cluster.RoundEvery, 10 * time.Millisecond, 5 * cluster.RoundEvery
	type member struct{ offset, begins, ends time.Duration }
	for name, tc := range map[string]struct {
		members []member
		delay   time.Duration
		// spread is how long a round may take.
		spread time.Duration
	}{
		"the same clocks": {[]member{{}, {begins: time.Second}, {begins: 4 * time.Second}}, step, step},
		"other clocks": {
			[]member{{offset: 2 * step}, {offset: time.Hour + 2*time.Second}, {offset: -time.Second}, {}}, step, step,
		},
		"the leader ends": {
			[]member{{offset: 2 * time.Second, ends: 2 * every}, {offset: time.Second}, {offset: -time.Second}},
			step, step,
		},
		"a slow ring": {[]member{{}, {offset: time.Second}}, time.Second, time.Second},
	} {
		rounds, last := make([]cluster.Round, len(tc.members)), make([]time.Duration, len(tc.members))
		arrivals, counts := map[time.Duration][]int{}, make([]int, len(tc.members))
		var began time.Duration
		for at := time.Duration(0); at < settled+10*every; at += step {
			for i, m := range tc.members {
				if at < m.begins || m.ends != 0 && at >= m.ends {
					continue
				}
				now := time.Unix(1000, 0).Add(at + m.offset)
				for _, from := range arrivals[at] {
					if from != i {
						rounds[i].Hear(now, every)
					}
				}
				if now.Before(rounds[i].Next(every)) {
					continue
				}
				rounds[i].Sent(now)
				arrivals[at+tc.delay] = append(arrivals[at+tc.delay], i)
				if at-began >= every/2 {
					began = at
				}
				if at-last[i] > every+cluster.RoundGrace || at >= settled && at-began > tc.spread {
					t.Errorf("%s: member %d sends at %v; it last did at %v, and the round began at %v",
						name, i, at, last[i], began)
				}
				last[i] = at
				if at >= settled {
					counts[i]++
				}
			}
		}
		for i, n := range counts {
			if n != 10 && tc.members[i].ends == 0 {
				t.Errorf("%s: member %d has sent %d messages in ten periods", name, i, n)
			}
		}
	}
}

// TestRound_Leader: the rounds of different groups coincide, because each leader reaches a multiple of its period.
func TestRound_Leader(t *testing.T) {
	t.Parallel()
	const every = cluster.RoundEvery
	for begin := time.Duration(0); begin < every; begin += 10 * time.Millisecond {
		var r cluster.Round
		now := time.Unix(6000, 0).Add(begin)
		for range 3 {
			r.Sent(now)
			now = r.Next(every)
		}
		if !now.Equal(now.Truncate(every)) {
			t.Errorf("after a begin at %v, the fourth message is due at %v", begin, now)
		}
	}
}
