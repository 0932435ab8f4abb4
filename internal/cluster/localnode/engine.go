//go:build linux

package localnode

import (
	"context"
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// OpenEngine opens the engine that EngineVariable names, once. conf may be nil
// for corosync. Without a running engine the error is cluster.ErrNotRunning.
func OpenEngine(
	ctx context.Context, env platform.Env, conf *config.Config, config corosync.Config,
) (cluster.Engine, error) {
	return openEngine(ctx, env, conf, config, false)
}

// Observe opens the engine without joining it. It fails if no engine is running.
func Observe(
	ctx context.Context, env platform.Env, conf *config.Config, config corosync.Config,
) (cluster.Engine, error) {
	return openEngine(ctx, env, conf, config, true)
}

func openEngine(
	ctx context.Context, env platform.Env, conf *config.Config, config corosync.Config, observe bool,
) (cluster.Engine, error) {
	which := env.Getenv(EngineVariable)
	dir, local := strings.CutPrefix(which, "local:")
	switch {
	case OnCorosync(env):
		return engine.OpenCorosync(ctx, config)
	case !local || dir == "":
		return nil, fmt.Errorf("%s is %q: it must be corosync or local:DIR", EngineVariable, which)
	case conf == nil:
		return nil, fmt.Errorf("open the local engine: %w", ErrConfig)
	}
	name, err := LocalName(ctx, env, conf)
	if err != nil {
		return nil, err
	}
	cfg := engine.LocalConfig{
		Dir: dir, Observe: observe, Cluster: conf.Name, Version: conf.Version,
		Node: cluster.NodeID(conf.Node(name).ID), TwoNode: conf.Cman.TwoNode, Token: conf.Totem.Token,
	}
	cfg.DeviceVotes = conf.DeviceVotes()
	if cfg.DeviceVotes > 0 {
		cfg.DeviceTimeout, cfg.Expected = conf.Cman.QuorumDevPoll, conf.Cman.ExpectedVotes
	}
	for _, n := range conf.Nodes {
		cfg.Nodes = append(cfg.Nodes,
			engine.LocalNode{Node: cluster.Node{ID: cluster.NodeID(n.ID), Name: n.Name}, Votes: n.Votes})
	}
	return engine.OpenLocal(ctx, cfg)
}
