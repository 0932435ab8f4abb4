//go:build linux

package assemble

import (
	"github.com/haobox/haobox/internal/admin/config/safeguard"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/quorumdisk/device"
	"github.com/haobox/haobox/platform"
)

// ConfigApply returns this machine's part in bringing a cluster.conf to all nodes.
func ConfigApply(env platform.Env) *configapply.Node {
	node := daemon.NewConfigApply(env)
	node.QuorumDisk = device.Checker{FS: env.FS}
	node.Safeguards = safeguard.Checks{}
	return node
}
