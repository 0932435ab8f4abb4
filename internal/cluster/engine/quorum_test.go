//go:build linux

package engine

import (
	"context"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform/corosync"
)

func TestQuorumReader(t *testing.T) {
	type step struct {
		after   time.Duration
		ring    uint64
		quorate bool
	}
	const soon = time.Millisecond
	for _, tc := range []struct {
		name  string
		steps []step
		want  []bool
	}{
		{"a replayed loss", []step{{0, 1, true}, {soon, 1, false}, {soon, 1, true}}, []bool{true}},
		{"a replayed gain", []step{{0, 1, false}, {soon, 1, true}, {soon, 1, false}}, []bool{false}},
		{"a loss after a replay", []step{{0, 1, true}, {soon, 1, false}, {soon, 1, true}, {soon, 1, false}},
			[]bool{true, false}},
		{"a loss that lasts", []step{{0, 1, true}, {soon, 1, false}, {2 * replayGap, 1, true}},
			[]bool{true, false, true}},
		{"a loss in an old ring", []step{{0, 1, true}, {replayWindow, 1, false}, {soon, 1, true}},
			[]bool{true, false, true}},
		{"a loss until the next ring", []step{{0, 1, true}, {soon, 1, false}, {soon, 2, true}},
			[]bool{true, false, true}},
		{"a ring without quorum", []step{{0, 1, true}, {soon, 2, false}, {soon, 2, true}}, []bool{true, false, true}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				events := make(chan corosync.QuorumEvent, len(tc.steps))
				go func() {
					defer close(events)
					for _, s := range tc.steps {
						time.Sleep(s.after)
						events <- corosync.QuorumState{Ring: corosync.RingID{Node: 1, Seq: s.ring}, Quorate: s.quorate}
					}
				}()
				reader := quorumReader{next: func(ctx context.Context) (corosync.QuorumEvent, error) {
					select {
					case ev, open := <-events:
						if !open {
							return nil, io.EOF
						}
						return ev, nil
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				}}
				var got []bool
				for ev, err := reader.read(); err == nil; ev, err = reader.read() {
					got = append(got, ev.(cluster.Quorum).Quorate)
				}
				if !slices.Equal(got, tc.want) {
					t.Errorf("got %v, want %v", got, tc.want)
				}
			})
		})
	}
}
