//go:build linux

package localnode

import (
	"context"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// engineAccess is the part of Stack that talks to the engine. The engine provides membership and quorum: it is
// corosync, or an embedded one in the demo and the tests. A limit bounds each question to it.
type engineAccess interface {
	// Inspect opens the engine for a command that only asks. No node becomes a member by that.
	Inspect(ctx context.Context, limit time.Duration) (cluster.Engine, error)
	// ConnectAsMember opens the engine for a command that joins groups. The error is a *ConnectError if no cluster
	// runs on this node.
	ConnectAsMember(ctx context.Context) (cluster.Engine, error)
	// End stops the engine, after the daemons have stopped.
	End(ctx context.Context) error

	// Linked returns the nodes to which a network link is up, whether or not they are members.
	Linked(ctx context.Context, limit time.Duration) ([]cluster.NodeID, error)
	// SaveDomain keeps the fence domain for as long as the engine runs, so that it outlives a restart of fenced.
	SaveDomain(ctx context.Context, limit time.Duration, ids []cluster.NodeID) error
	// LoadDomain returns what SaveDomain has kept.
	LoadDomain(ctx context.Context, limit time.Duration) ([]cluster.NodeID, error)
	// CompareStopped returns how the files of a stopped engine differ from conf, if somebody else has written them.
	CompareStopped(ctx context.Context, conf *config.Config) []corosyncconf.Difference

	// open connects to the engine. With observe, it does not join it.
	open(ctx context.Context, conf *config.Config, cfg corosync.Config, observe bool) (cluster.Engine, error)
	// match compares the running engine with conf.
	match(ctx context.Context, conf *config.Config, cfg corosync.Config) (corosyncconf.Match, error)
}

// OpenEngine opens the engine that the environment variable EngineVariable selects. It tries only once, and returns
// cluster.ErrNotRunning if no engine is running. conf may be nil for corosync.
func OpenEngine(
	ctx context.Context, env platform.Env, conf *config.Config, cfg corosync.Config,
) (cluster.Engine, error) {
	const observe = false
	return StackOf(env).open(ctx, conf, cfg, observe)
}

// Observe opens the engine without joining it. It fails if no engine is running.
func Observe(
	ctx context.Context, env platform.Env, conf *config.Config, cfg corosync.Config,
) (cluster.Engine, error) {
	const observe = true
	return StackOf(env).open(ctx, conf, cfg, observe)
}
