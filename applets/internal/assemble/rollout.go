//go:build linux

package assemble

import (
	"time"

	"github.com/haobox/haobox/internal/admin/explain"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/console/ricci/server"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/quorumdisk/device"
	"github.com/haobox/haobox/platform"
)

// Rollout returns this machine's part in bringing a cluster.conf to all nodes.
func Rollout(env platform.Env) *rollout.Node {
	return &rollout.Node{
		Env:        env,
		Daemons:    daemon.NewRolloutClient(env),
		QuorumDisk: device.Checker{FS: env.FS},
		Interruptions: func(old, next *config.Config) []string {
			return explain.Interrupted(old.Set(resource.Builtin()), next.Set(resource.Builtin()))
		},
		OnStored: func(conf *config.Config, previous time.Time) { server.FollowInvitations(env.FS, conf, previous) },
	}
}
