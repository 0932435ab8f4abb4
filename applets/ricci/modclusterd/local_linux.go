package modclusterd

import (
	"context"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/uptime"
	"github.com/haobox/haobox/platform"
)

// LocalView returns this node's view of the cluster. limit bounds each question to rgmanager or corosync.
func LocalView(ctx context.Context, env platform.Env, limit time.Duration) (*Cluster, error) {
	f := Facts{Conf: status.Conf(env), Now: env.Clock.Now()}
	if f.Conf == nil { // This machine has no readable cluster.conf.
		return View(f), nil
	}
	// The view can do without these two facts, so after an error they stay zero.
	f.Local, _ = localnode.LocalName(ctx, env, f.Conf)
	f.Uptime, _ = uptime.Read(env.FS)
	answer, err := status.Ask(ctx, env, limit)
	if err != nil {
		return nil, err
	}
	f.Status = answer.Status
	return View(f), nil
}
