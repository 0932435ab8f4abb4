package modclusterd

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/admin/monitor/status"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/uptime"
	"github.com/haobox/haobox/platform"
)

// LocalView returns this node's view of the cluster.
func LocalView(ctx context.Context, env platform.Env, limit time.Duration) (*Cluster, error) {
	f := Facts{Conf: status.Conf(env), Now: env.Clock.Now()}
	if f.Conf == nil {
		return View(f), nil
	}
	f.Local, _ = localnode.LocalName(ctx, env, f.Conf)
	f.Uptime, _ = uptime.Read(env.FS) // 0 stands for unknown.
	a, err := status.Ask(ctx, env, limit)
	if err != nil {
		return nil, err
	}
	f.Status = a.Status
	return View(f), nil
}
