package localnode

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/platform/corosync"
)

// This file has the part of Stack that talks to the embedded engine, which replaces corosync in demos and tests. That
// engine lives in the daemons of the nodes, which share one machine. The parameters that only corosync needs are
// ignored.

// open connects to the engine as the node of conf that this process belongs to. With observe, the connection does not
// make the node a member.
func (s embeddedStack) open(
	ctx context.Context, conf *config.Config, _ corosync.Config, observe bool,
) (cluster.Engine, error) {
	dir, ok := s.dir()
	if !ok || dir == "" {
		return nil, fmt.Errorf("%s is %q: it must be corosync or local:DIR",
			EngineVariable, s.env.Getenv(EngineVariable))
	}
	if conf == nil {
		return nil, fmt.Errorf("open the local engine: %w", ErrConfig)
	}
	name, err := LocalName(ctx, s.env, conf) // The name is always that of a node in conf.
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

// Inspect opens the engine for a command that only asks, without making the node a member.
func (s embeddedStack) Inspect(ctx context.Context, _ time.Duration) (cluster.Engine, error) {
	conf, err := RunningConfig(s.env)
	if err != nil {
		return nil, err
	}
	return Observe(ctx, s.env, conf, corosync.Config{})
}

// ConnectAsMember opens the engine for a command that joins groups. It first checks that the node is a member, because
// the connection itself would turn a stopped node into one.
func (s embeddedStack) ConnectAsMember(ctx context.Context) (cluster.Engine, error) {
	status, err := Status(ctx, s.env)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(status.Members(), status.Local) {
		return nil, CannotConnect(s.env, cluster.ErrNotRunning)
	}
	conf, err := RunningConfig(s.env)
	if err != nil {
		return nil, err
	}
	return OpenEngine(ctx, s.env, conf, corosync.Config{})
}

// The remaining methods have nothing to do. The embedded engine ends with its daemons, and has no network links, no
// place to save the fence domain, and no configuration files to compare.

func (embeddedStack) End(context.Context) error { return nil }

func (embeddedStack) Linked(context.Context, time.Duration) ([]cluster.NodeID, error) {
	return nil, nil
}

func (embeddedStack) SaveDomain(context.Context, time.Duration, []cluster.NodeID) error { return nil }

func (embeddedStack) LoadDomain(context.Context, time.Duration) ([]cluster.NodeID, error) {
	return nil, nil
}

func (embeddedStack) CompareStopped(context.Context, *config.Config) []corosyncconf.Difference {
	return nil
}

func (embeddedStack) match(context.Context, *config.Config, corosync.Config) (corosyncconf.Match, error) {
	return corosyncconf.Match{}, nil
}
