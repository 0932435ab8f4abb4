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
	if !anyRunning {
		return nil
	}
	for left := heartbeatChecks; len(ids) == 0 && left > 0; left-- {
		if clock.Sleep(ctx, heartbeatPause) != nil {
			break
		}
		after := quorumdisk.ReadAll(d, nil)
		for id := 1; id <= quorumdisk.MaxNodes; id++ {
			old, now := before.Node(id), after.Node(id)
			stillRunning := isRunning(old) && isRunning(now)
			if stillRunning && now.Status.Timestamp != old.Status.Timestamp {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// LivingMaster returns the one of some nodes that writes heartbeats as the master of d, or 0. It waits for as long
// as limit, but not at all if none of them is marked as the master.
func LivingMaster(
	ctx context.Context, clock platform.Clock, d quorumdisk.Disk, ids []int, limit time.Duration,
) int {
	first := map[int]uint64{}
	for range platform.Poll(ctx, clock, heartbeatPause, limit) {
		for _, id := range ids {
			s, err := quorumdisk.ReadStatus(d, id)
			if err != nil || s.State != quorumdisk.StateMaster {
				continue
			}
			if beat, seen := first[id]; seen && beat != s.Timestamp {
				return id
			}
			first[id] = s.Timestamp
		}
		if len(first) == 0 {
			break
		}
	}
	return 0
}
