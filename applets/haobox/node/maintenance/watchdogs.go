package maintenance

import (
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// exemptLimit is how long the nodes get to write maintenance mode to the quorum disk, and exemptPause is the pause
// between two looks. Our choice: they need three cycles of qdiskd.
const exemptLimit, exemptPause = 15 * time.Second, 200 * time.Millisecond

// awaitWatchdogs waits until no watchdog would reset a node that loses both the network and the quorum disk, because
// the person may pull a cable as soon as the command has ended. It warns of the nodes for which that is not so.
func (h Handlers) awaitWatchdogs(ctx context.Context) {
	var late []int
	for range platform.Poll(ctx, h.Node.Env.Clock, exemptPause, exemptLimit) {
		disk, err := api.GetDiskStatus.Call(ctx, h.daemons())
		if err != nil || len(disk.NotExempt) == 0 { // Without qdiskd, no watchdog is armed.
			return
		}
		late = disk.NotExempt
	}
	for _, id := range late {
		rpc.Progress(ctx, fmt.Sprintf("warning: the watchdog still resets node %d if it loses both the quorum disk "+
			"and quorum, because that node has no path to the disk or runs an older release", id))
	}
}
