package haobox

import (
	"context"
	"time"

	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/quorumdisk"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/blockdev"
)

// nodeConf is this node's cluster.conf, or nil.
func nodeConf(env platform.Env) *config.Config { return daemon.StatusConf(env) }

func (t tool) runAgents(ctx context.Context) error {
	return daemon.ServeUnconfined(ctx, t.env, assemble.Rollout)
}

// facts asks the daemons of this node. With rivals, rgmanager asks all nodes, which takes longer.
func (t tool) facts(ctx context.Context, rivals bool) (health.Facts, error) {
	f, err := status.Facts(ctx, t.env, daemonLimit)
	if err == nil && rivals && f.RGManager == nil {
		f.Rivals, f.Surveyed = daemon.AskRivals(ctx, t.env, true), true
	}
	return f, err
}

// showLimit bounds one call of a device that is only looked at.
const showLimit = 10 * time.Second

// openQuorumDisk opens a device, or an image in a file, for reading.
func openQuorumDisk(path string) (quorumdisk.Disk, func(), error) {
	d, err := blockdev.Open(path, blockdev.Options{File: 512})
	if err != nil {
		return nil, nil, err
	}
	// Closing waits for a call that hangs; the process ends anyway.
	return blockdev.Limit(d, showLimit), func() { go d.Close() }, nil
}
