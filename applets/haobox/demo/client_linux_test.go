package demo

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform"
)

func TestClient_LossesAndReturn(t *testing.T) {
	t.Parallel()
	zero := time.Unix(1000, 0)
	at := func(ms int) time.Time { return zero.Add(time.Duration(ms) * time.Millisecond) }
	// One that hangs until its limit is lost, even if later ones are answered
	// before it is given up.
	probes := []probe{
		{at(0), at(3), true}, {at(10), at(14), true}, {at(20), at(520), false}, {at(30), at(31), false},
		{at(40), at(43), true}, {at(50), at(52), false}, {at(60), at(64), true}, {at(70), at(71), true},
	}
	for _, tc := range []struct {
		name          string
		probes        []probe
		from, started int
		lost          int
		back          time.Time
	}{
		{"all of them", probes, 0, 60, 3, at(64)},
		{"only those made since", probes, 45, 45, 1, at(64)},
		{"none lost: the first answer", probes, 55, 65, 0, at(64)},
		{"a loss after the service was back does not count", probes[:6], 0, 35, 2, at(43)},
		{"no request since the start", probes, 0, 70, 0, time.Time{}},
		{"one is under way", []probe{{sentAt: at(0)}, {at(10), at(12), true}}, 0, 0, 0, time.Time{}},
		{"no answer at all", probes[2:4], 0, 0, 0, time.Time{}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c := &client{url: "http://192.0.2.1/", clock: platform.SystemClock{}}
			c.probes = tc.probes
			lost, back := c.outage(at(tc.from), at(tc.started))
			if lost != tc.lost || !back.Equal(tc.back) {
				t.Errorf("%d lost, back at %v; want %d, %v", lost, back, tc.lost, tc.back)
			}
		})
	}
}

func TestStory_Table(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	zero := time.Unix(1000, 0)
	(&story{out: &out}).printResults([]actResult{
		{name: "start", startedAt: zero, recoveredAt: zero.Add(1500 * time.Millisecond)},
		{name: "frozen", startedAt: zero, detectedAt: zero.Add(2 * time.Second), fencedAt: zero.Add(4 * time.Second),
			recoveredAt: zero.Add(5 * time.Second), lostRequests: 466, hasLossCount: true},
		{name: "nothing", startedAt: zero, hasLossCount: true},
	})
	want := "  act                                detected after  fenced after  back after  requests lost\n  " +
		"start                                           -             -     1.500 s              -\n  " +
		"frozen                                    2.000 s       4.000 s     5.000 s            466\n  " +
		"nothing                                         -             -           -              0\n\n  Timed " +
		"from the start of each act. Detected: rgmanager on CNODE2 shows the fault.\n  " +
		"Fenced: the agent reports CNODE1 off. Back: the first response after the last lost request.\n"
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("table (-want +got):\n%s", diff)
	}
}
