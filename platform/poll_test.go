package platform_test

import (
	"context"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestPoll(t *testing.T) {
	t.Parallel()
	const pause = 4
	for _, tc := range []struct {
		name string
		// Each round takes work. The context ends in round cancelAt, and the body leaves in round breakAt.
		limit, work       time.Duration
		cancelAt, breakAt int
		want              []time.Duration
	}{
		{name: "the last round is at the limit", limit: 10, want: []time.Duration{0, 4, 8, 10}},
		{name: "no time at all", limit: 0, want: []time.Duration{0}},
		{name: "a slow round is not the last", limit: 10, work: 30, want: []time.Duration{0, 30}},
		{name: "the context ends", limit: platform.NoLimit, cancelAt: 3, want: []time.Duration{0, 4, 8}},
		{name: "the body leaves", limit: 10, breakAt: 2, want: []time.Duration{0, 4}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			clock := platformtest.NewClock()
			var got []time.Duration
			for waited := range platform.Poll(ctx, clock, pause, tc.limit) {
				got = append(got, waited)
				clock.Advance(tc.work)
				if len(got) == tc.cancelAt {
					cancel()
				}
				if len(got) == tc.breakAt {
					break
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}
