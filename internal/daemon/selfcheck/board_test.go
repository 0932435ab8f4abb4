package selfcheck

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/finding"
)

// TestBoard_OldReports: node a looks at the board some time after some rounds. In each, the named nodes'
// reports arrive.
func TestBoard_OldReports(t *testing.T) {
	t.Parallel()
	type problem struct {
		Level  finding.Level
		Kind   finding.Kind
		Object string
	}
	for name, tc := range map[string]struct {
		rounds string
		after  time.Duration
		want   []problem
	}{
		"all repeat their reports": {"ab ab ab ab ab ab", RepeatPause, nil},
		"a late report is not old": {"ab a", answerLimit - 1, nil},
		"another node falls silent": {"ab a", answerLimit,
			[]problem{{Level: finding.Warning, Kind: "daemon-hangs", Object: "b"}}},
		"that lasts": {"ab a a", lastingAfter - 2*RepeatPause,
			[]problem{{Level: finding.Bad, Kind: "daemon-hangs", Object: "b"}}},
		"it comes back": {"ab a a a a ab", answerLimit, nil},
		"the ring stands still": {"ab -", answerLimit,
			[]problem{{Level: finding.Warning, Kind: "ring-stalled", Object: "a"}}},
		"also if this node was the last": {"ba -", answerLimit,
			[]problem{{Level: finding.Warning, Kind: "ring-stalled", Object: "a"}}},
		"after that, this node is first":  {"ab - - - - a", answerLimit - 1, nil},
		"many own reports come at a time": {"ab - aaaaaa", 0, nil},
	} {
		b, now := Board{Node: 1}, time.Unix(1000, 0)
		for round := range strings.FieldsSeq(tc.rounds) {
			now = now.Add(RepeatPause)
			b.Offer(now, api.NodeReport{Node: "a"})
			for _, node := range strings.Trim(round, "-") {
				from := cluster.Member{Node: cluster.NodeID(node - 'a' + 1)}
				b.Step(now, cluster.Message{From: from, Payload: fmt.Appendf(nil, `{"node":"%c"}`, node)})
			}
		}
		var got []problem
		for _, r := range b.Reports(now.Add(tc.after)) {
			for _, x := range r.Problems {
				got = append(got, problem{Level: x.Level, Kind: x.Kind, Object: x.Object})
			}
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestBoard_Offer(t *testing.T) {
	t.Parallel()
	b, now := Board{Node: 1}, time.Unix(1000, 0)
	offer := func(when string, version int, want bool) {
		t.Helper()
		if got := b.Offer(now, api.NodeReport{Version: version}) != nil; got != want {
			t.Errorf("%s: sending is %v", when, got)
		}
	}
	returns := func() { b.Step(now, cluster.Message{From: cluster.Member{Node: 1}, Payload: b.sent}) }
	offer("at first", 1, true)
	returns()
	offer("at once again", 1, false)
	now = now.Add(RepeatPause)
	offer("after the pause", 1, true)
	now = now.Add(RepeatPause)
	offer("while it is on its way", 1, false)
	offer("after a change", 2, true)
	b.NotSent()
	offer("after a loss", 2, true)
}

// TestBoard_Repeat: node 1 has sent its report. Some time later, that of node 2 arrives.
func TestBoard_Repeat(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		after, looks  time.Duration
		repeats, more bool
	}{
		"it follows the other node": {RepeatPause / 2, 0, true, false},
		"also during a look":        {RepeatPause / 2, answerLimit - 1, true, false},
		"not if the look hangs":     {RepeatPause, answerLimit, false, false},
		"not soon after its own":    {cluster.Beat, 0, false, true},
	} {
		b, now := Board{Node: 1}, time.Unix(1000, 0)
		b.Step(now, cluster.Message{From: cluster.Member{Node: 1}, Payload: b.Offer(now, api.NodeReport{})})
		now = now.Add(tc.after)
		if tc.looks > 0 {
			b.BeginLook(now.Add(-tc.looks))
		}
		repeats := b.Step(now, cluster.Message{From: cluster.Member{Node: 2}, Payload: []byte(`{"node":"b"}`)}) != nil
		if _, more := b.NextRepeat(now); repeats != tc.repeats || more != tc.more {
			t.Errorf("%s: it repeats its report: %t; it plans a repetition: %t", name, repeats, more)
		}
	}
}

// TestBoard_SilenceShowsInTime: node 2 falls silent after a report. Whenever node 1 has last changed its own, and
// whatever its clock shows, it finds that out in the time that the documents name.
func TestBoard_SilenceShowsInTime(t *testing.T) {
	t.Parallel()
	const step = 500 * time.Millisecond
	for offset := time.Duration(0); offset < RepeatPause; offset += time.Second {
		for change := step; change < RepeatPause; change += time.Second {
			b, start, version := Board{Node: 1}, time.Unix(1000, 0).Add(offset), 1
			b.Step(start, cluster.Message{From: cluster.Member{Node: 2}, Payload: []byte(`{"rounds":true}`)})
			for at := time.Duration(0); at <= oldAfter; at += step {
				if at == change {
					version++
				}
				if own := b.Offer(start.Add(at), api.NodeReport{Version: version}); own != nil {
					b.Step(start.Add(at), cluster.Message{From: cluster.Member{Node: 1}, Payload: own})
				}
			}
			if all := b.Reports(start.Add(oldAfter + step)); len(all[1].Problems) != 1 {
				t.Fatalf("with the offset %v and a change after %v, the report is not old", offset, change)
			}
		}
	}
}

// TestLossMeter: 15 heartbeats go out between two readings. A story says how many answers come.
func TestLossMeter(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		answers []uint64
		want    int
	}{
		"a good link":                {[]uint64{15, 15, 15, 15, 15, 15, 15, 15}, 0},
		"an answer is on its way":    {[]uint64{14, 16, 14, 16, 14, 16, 14, 16, 14, 16, 14}, 0},
		"an outage":                  {[]uint64{15, 7, 0, 0, 0, 0, 0, 0, 7, 15}, 0},
		"a pause, with late answers": {[]uint64{7, 0, 0, 53, 7, 0, 0, 53, 15}, 0},
		"a busy node answers late":   {[]uint64{12, 18, 12, 18, 12, 18, 12, 18, 12, 18, 12, 18}, 0},
		"two outages, and a delay":   {[]uint64{9, 9, 14, 16, 9, 9, 14, 16, 14}, 0},
		"a fifth is lost":            {[]uint64{12, 12, 12, 12, 12, 12}, 20},
		"after an outage too":        {[]uint64{0, 0, 15, 12, 12, 12, 12, 12, 12}, 20},
		"now and then one is lost":   {[]uint64{14, 15, 15, 14, 15, 15, 14, 15, 15, 14, 15, 15, 14, 15}, 2},
		"it is repaired":             {append([]uint64{11, 12, 12, 12, 12}, slices.Repeat([]uint64{15}, 15)...), 0},
	} {
		var m LossMeter
		sent, answered := uint64(1000), uint64(10)
		got := m.Observe(sent, answered)
		for _, n := range tc.answers {
			sent, answered = sent+15, answered+n
			got = m.Observe(sent, answered)
		}
		if got != tc.want {
			t.Errorf("%s: %d%%, want %d%%", name, got, tc.want)
		}
		if got := m.Observe(0, 0); got != 0 {
			t.Errorf("%s: %d%% after the counters were cleared", name, got)
		}
	}
}
