package status

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
)

// RefuseDiskMaster fails if one of the nodes is the master of the quorum disk, and still writes its heartbeat there.
// The master's side has the disk's votes, so this protects commands that would go on without those nodes. It reads the
// disk itself, so it needs no daemon. A disk that cannot be read shows no master.
func RefuseDiskMaster(ctx context.Context, env platform.Env, nodes ...string) error {
	conf, _ := localnode.RunningConfig(env) // The command itself reports a fault of cluster.conf.
	hasDisk := conf != nil && conf.Quorumd != nil
	if !hasDisk || len(nodes) == 0 {
		return nil
	}
	var ids []int
	for _, n := range conf.Nodes {
		if slices.ContainsFunc(nodes, func(name string) bool { return strings.EqualFold(name, n.Name) }) {
			ids = append(ids, n.ID)
		}
	}
	master := device.Checker{FS: env.FS}.Master(ctx, env.Clock, conf.Quorumd, ids) // It is one of ids, or 0.
	if master == 0 {
		return ctx.Err() // Master waits for a heartbeat. If that wait was cut short, its 0 proves nothing.
	}
	return fmt.Errorf("%[1]s is running as the master of the quorum disk, so its side may have the services: "+
		"repair the network to %[1]s, or switch that side off first", conf.NodeByID(master).Name)
}
