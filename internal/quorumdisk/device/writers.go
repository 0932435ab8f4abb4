package device

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/quorumdisk"
	"github.com/haobox/haobox/platform"
)

// ActiveWriters reads a disk heartbeatChecks times, heartbeatPause apart. Heartbeats come
// each second if nothing else is configured. Both numbers are our choice.
const (
	heartbeatChecks = 6
	heartbeatPause  = 500 * time.Millisecond
)

// ActiveWriters returns the ids of the nodes whose heartbeat on d changes. It
// takes up to three seconds, and does not wait if no node is marked as running.
func ActiveWriters(ctx context.Context, clock platform.Clock, d quorumdisk.Disk) (ids []int) {
	isRunning := func(b *quorumdisk.Block) bool {
		return b.Err == nil && b.Status.State >= quorumdisk.StateInitializing
	}
	before := quorumdisk.ReadAll(d, nil)
	anyRunning := false
	for id := 1; id <= quorumdisk.MaxNodes; id++ {
		anyRunning = anyRunning || isRunning(before.Node(id))
	}
	for left := heartbeatChecks; anyRunning && len(ids) == 0 && left > 0; left-- {
		if clock.Sleep(ctx, heartbeatPause) != nil {
			break
		}
		after := quorumdisk.ReadAll(d, nil)
		for id := 1; id <= quorumdisk.MaxNodes; id++ {
			old, now := before.Node(id), after.Node(id)
			if isRunning(old) && isRunning(now) && now.Status.Timestamp != old.Status.Timestamp {
				ids = append(ids, id)
			}
		}
	}
	return ids
}
