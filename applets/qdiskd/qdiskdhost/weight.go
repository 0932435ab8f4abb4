//go:build linux

package qdiskdhost

import (
	"context"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/api"
)

const (
	// weightWait is how long rgmanager may wait with its answer for a new weight, and weightPause is the pause between
	// two questions. Both are as in fenced.
	weightWait  = 10 * time.Second
	weightPause = time.Second
	// weightLife is how long the last weight counts while rgmanager does not answer. Our choice. Services keep running
	// while rgmanager restarts, so the weight must not drop at once. But it must drop in the end, because an rgmanager
	// that has stopped for good may never have reported 0.
	weightLife = 2 * time.Minute
)

// followWeight asks rgmanager for the weight of this node's services, and tells the core of each change, until ctx
// ends. Heavier nodes are preferred as the master. After weightLife without an answer, the weight is 0.
func (s *shell) followWeight(ctx context.Context) {
	client := api.NewClient(s.d.Env.FS).WithLimit(2 * weightWait)
	known := 0 // This is the weight that the core has.
	clock := s.d.Env.Clock
	var answeredAt time.Time
	for clock.Sleep(ctx, weightPause) == nil {
		// This is a long poll: rgmanager answers when the weight differs from known. With an error, it is 0.
		answer, err := api.GetWeight.Call(ctx, client, api.WeightQuery{Known: known, Wait: weightWait})
		if err == nil {
			answeredAt = clock.Now()
		} else if clock.Now().Sub(answeredAt) < weightLife {
			continue
		}
		if weight := answer.Weight; weight != known {
			known = weight
			s.d.Loop.Post(func() { s.Step(quorumdisk.Weight{Weight: weight}) })
		}
	}
}
