//go:build linux

// This file tells the core what this node's fenced knows. qdiskd works without it, so its errors are not reported.

package qdiskdhost

import (
	"context"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/api"
)

// fencedPause is the pause between two questions to fenced. Our choice: less than any wait that ends in a reset.
const fencedPause = time.Second

// followMaintenance tells the core how long maintenance mode lasts, until ctx ends. While fenced is away or is
// starting, the last answer counts.
func (s *shell) followMaintenance(ctx context.Context) {
	client, clock := api.NewClient(s.d.Env.FS), s.d.Env.Clock
	for clock.Sleep(ctx, fencedPause) == nil {
		domain, err := api.GetFenceDomain.Call(ctx, client)
		if err != nil || !domain.Current && domain.MaintenanceUntil.IsZero() {
			continue
		}
		s.d.Loop.Post(func() { s.Step(quorumdisk.Maintenance{Left: domain.MaintenanceUntil.Sub(clock.Now())}) })
	}
}

// followOffProofs tells the core of each member that fenced has found off, until ctx ends.
func (s *shell) followOffProofs(ctx context.Context) {
	client := api.NewClient(s.d.Env.FS)
	for s.d.Env.Clock.Sleep(ctx, fencedPause) == nil {
		_ = api.WatchFenceNodes.Watch(ctx, client, func(n api.FenceNode) error {
			if n.ProvenOffAt != 0 {
				s.d.Loop.Post(func() { s.Step(quorumdisk.ProvenOff{Node: int(n.ID), Ring: n.Ring}) })
			}
			return nil
		})
	}
}
