package device

import (
	"context"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/platform"
)

// ActiveWriters reads a disk heartbeatChecks times, heartbeatPause apart. Heartbeats come
// each second if nothing else is configured. Both numbers are our choice.
const (
	heartbeatChecks = 6
	heartbeatPause  = 500 * time.Millisecond
)

// ActiveWriters returns the ids of the nodes whose heartbeat on d changes. It
// returns as soon as it has seen a change, so the list may be incomplete. It takes up to three seconds, and does not
// wait if no node is marked as running. A block that cannot be read counts as not running.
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

// LivingMaster returns the node in ids that writes heartbeats as the master of d, or 0. The mark alone proves nothing,
// because a node that has died leaves it behind. So LivingMaster waits up to limit for the heartbeat to change, but
// not at all if none of the nodes is marked as the master.
func LivingMaster(
	ctx context.Context, clock platform.Clock, d quorumdisk.Disk, ids []int, limit time.Duration,
) int {
	lastBeat := map[int]uint64{}
	for range platform.Poll(ctx, clock, heartbeatPause, limit) {
		for _, id := range ids {
			s, err := quorumdisk.ReadStatus(d, id)
			if err != nil || s.State != quorumdisk.StateMaster {
				continue
			}
			if beat, seen := lastBeat[id]; seen && beat != s.Timestamp {
				return id
			}
			lastBeat[id] = s.Timestamp
		}
		if len(lastBeat) == 0 {
			break
		}
	}
	return 0
}
