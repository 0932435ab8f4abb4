package localnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/platform/corosync"
)

// This file implements engineAccess for corosync. That interface documents the methods.

func (corosyncStack) open(ctx context.Context, _ *config.Config, cfg corosync.Config, _ bool) (cluster.Engine, error) {
	return engine.OpenCorosync(ctx, cfg)
}

func (corosyncStack) Inspect(ctx context.Context, limit time.Duration) (cluster.Engine, error) {
	return engine.OpenCorosync(ctx, corosync.Config{Limit: limit})
}

func (s corosyncStack) ConnectAsMember(ctx context.Context) (cluster.Engine, error) {
	return Connect(ctx, s.env)
}

func (s corosyncStack) End(ctx context.Context) error {
	const restart = false
	return EndCorosync(ctx, s.env, restart)
}

func (corosyncStack) Linked(ctx context.Context, limit time.Duration) ([]cluster.NodeID, error) {
	return engine.Linked(ctx, corosync.Config{Limit: limit})
}

func (corosyncStack) SaveDomain(ctx context.Context, limit time.Duration, ids []cluster.NodeID) error {
	return engine.SaveDomain(ctx, corosync.Config{Limit: limit}, ids)
}

func (corosyncStack) LoadDomain(ctx context.Context, limit time.Duration) ([]cluster.NodeID, error) {
	return engine.LoadDomain(ctx, corosync.Config{Limit: limit})
}

// CompareStopped returns how corosync.conf differs from conf, if that file describes a cluster and somebody else has
// written it.
func (s corosyncStack) CompareStopped(ctx context.Context, conf *config.Config) []corosyncconf.Difference {
	text, _ := s.env.FS.ReadFile(corosyncconf.Path) // A missing one is made at the start.
	if !corosyncconf.Foreign(text) {
		return nil
	}
	return Compare(ctx, s.env, corosyncconf.IdentityOf(text), conf)
}

// match compares the running corosync with conf, which may be nil. The result is zero if corosync is not running.
// Match.Accepted says that a daemon has found no difference since this corosync started.
func (s corosyncStack) match(
	ctx context.Context, conf *config.Config, cfg corosync.Config,
) (m corosyncconf.Match, err error) {
	id, accepted, err := engine.Identity(ctx, cfg)
	if errors.Is(err, cluster.ErrNotRunning) {
		return m, nil
	}
	if err != nil {
		return m, fmt.Errorf("ask corosync which cluster it is running: %w", err)
	}
	m.Accepted = accepted
	if conf != nil {
		m.Differences = Compare(ctx, s.env, id, conf)
	}
	fits := conf != nil && len(m.Differences) == 0
	// The sample cluster of corosync's package may be replaced, unless Pacemaker has resources on it.
	if id.Sample() && !fits {
		cib, _ := s.env.FS.ReadFile(cibPath) // missing without Pacemaker
		m.Sample = !bytes.Contains(cib, []byte("<primitive"))
	}
	return m, nil
}
