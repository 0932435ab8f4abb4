//go:build linux

package assemble

import (
	"time"

	"github.com/haobox/haobox/internal/admin/safeguard"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/quorumdisk/device"
	"github.com/haobox/haobox/platform"
)

// Rollout returns this machine's part in bringing a cluster.conf to all nodes.
func Rollout(env platform.Env) *rollout.Node {
	return &rollout.Node{
		Env:           env,
		Daemons:       daemon.NewRolloutClient(env),
		QuorumDisk:    device.Checker{FS: env.FS},
		Safeguards:    safeguard.Checks{},
		Interruptions: safeguard.Interruptions,
		OnStored: func(conf *config.Config, previous time.Time) {
			truststore.FollowInvitations(env.FS, conf, previous)
		},
	}
}
