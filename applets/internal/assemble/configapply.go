//go:build linux

package assemble

import (
	"github.com/haobox/haobox/applets/haobox/config/safeguard"
	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// ConfigApply returns this machine's part in bringing a cluster.conf to all nodes. It adds what package daemon cannot
// import: the check of a quorum disk, and the safeguards, which try a change beforehand and verify it afterwards.
func ConfigApply(env platform.Env) *configapply.Node {
	node := daemon.NewConfigApply(env)
	node.QuorumDisk = device.Checker{FS: env.FS}
	node.Safeguards = safeguard.Checks{}
	return node
}
