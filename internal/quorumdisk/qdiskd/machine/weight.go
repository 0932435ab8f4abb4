//go:build linux

package machine

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/quorumdisk"
)

const (
	// weightWait is how long rgmanager may wait with its answer for a new weight, and weightPause is the pause between
	// two questions. Both are as in fenced.
	weightWait  = 10 * time.Second
	weightPause = time.Second
)

// followWeight tells the core what this node's services count, until ctx ends.
func (s *shell) followWeight(ctx context.Context) {
	client, known := api.NewClient(s.d.Env.FS).WithLimit(2*weightWait), 0
	for s.d.Env.Clock.Sleep(ctx, weightPause) == nil {
		weight, _ := client.Weight(ctx, known, weightWait) // It is 0 without rgmanager.
		if weight != known {
			known = weight
			s.d.Loop.Post(func() { s.Step(quorumdisk.Weight{Weight: weight}) })
		}
	}
}
