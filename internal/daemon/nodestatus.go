//go:build linux

// This file asks the daemons of this node for the members and services
// of the cluster.

package daemon

import (
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/modclusterd"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// NodeStatus has the status of rgmanager, or where that does not answer the part of it
// that the cluster engine knows; nil if neither does. The errors say why.
type NodeStatus struct {
	Status            *api.Status
	RGManager, Engine error
}

// AskStatus asks; limit bounds each question. The error is a configuration that cannot be
// read.
func AskStatus(ctx context.Context, env platform.Env, limit time.Duration) (a NodeStatus, err error) {
	rgmanager := Client(env, "rgmanager")
	rgmanager.Limit = limit
	var st api.Status
	a.RGManager = rgmanager.Do(ctx, "GET", "/v1/status", nil, &st)
	if a.RGManager == nil {
		st.DisarmedUntil = st.DisarmedUntil.Local()
		a.Status = &st
		return a, nil
	}
	conf, err := localnode.RunningConfig(env)
	if err != nil && !localnode.OnCorosync(env) {
		return a, err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	e, err := localnode.Observe(ctx, env, conf, corosync.Config{Limit: limit})
	if err != nil {
		a.Engine = cluster.NewUnavailable(err)
		return a, nil
	}
	defer e.Close()
	if _, m, err := localnode.Fit(ctx, env, conf, corosync.Config{Limit: limit}); err == nil && m.Connect() != nil {
		a.Engine = m.Connect() // its members and quorum are not those of this cluster
		return a, nil
	}
	s, err := e.Status(ctx)
	if err != nil {
		a.Engine = cluster.NewUnavailable(err)
		return a, nil
	}
	a.Status = api.FromCluster(s, conf)
	return a, nil
}

// StatusConf is this node's cluster.conf, nil if it has none that can be read.
func StatusConf(env platform.Env) *config.Config {
	text, err := config.Read(env.FS, config.File(env.Getenv))
	if err != nil {
		return nil
	}
	doc, err := config.Parse(config.Path, text)
	if err != nil {
		return nil
	}
	return config.Decode(doc)
}

// StatusView returns this node's view of the cluster.
func StatusView(ctx context.Context, env platform.Env, limit time.Duration) (*modclusterd.Cluster, error) {
	f := modclusterd.Facts{Conf: StatusConf(env), Now: env.Clock.Now()}
	if f.Conf == nil {
		return modclusterd.View(f), nil
	}
	f.Local, _ = localnode.LocalName(env, f.Conf)
	if text, err := env.FS.ReadFile("/proc/uptime"); err == nil {
		f.Uptime, _ = modclusterd.Uptime(text)
	}
	a, err := AskStatus(ctx, env, limit)
	if err != nil {
		return nil, err
	}
	f.Status = a.Status
	return modclusterd.View(f), nil
}

// Facts asks the daemons of this node, and where rgmanager does not answer, the
// cluster engine. limit bounds each question.
func Facts(ctx context.Context, env platform.Env, limit time.Duration) (health.Facts, error) {
	f, err := FactsWith(ctx, env, limit, func() (NodeStatus, error) { return AskStatus(ctx, env, limit) })
	if f.RGManager == nil { // otherwise nobody keeps the file up to date
		f.Memory = Problems(env)
	}
	return f, err
}

// askDisk returns what qdiskd says, or nil if there is no quorum device or no answer.
func askDisk(ctx context.Context, env platform.Env, limit time.Duration, st *api.Status) *health.Disk {
	qdiskd, disk := Client(env, "qdiskd"), new(health.Disk)
	qdiskd.Limit = limit
	if st == nil || !slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return n.QDisk }) ||
		qdiskd.Do(ctx, "GET", "/v1/status", nil, disk) != nil {
		return nil
	}
	return disk
}

// FactsWith is Facts for rgmanager, which has its own status and memory.
func FactsWith(
	ctx context.Context, env platform.Env, limit time.Duration, ask func() (NodeStatus, error),
) (f health.Facts, err error) {
	// The members come first. If one has just left, fenced must not be older than they are:
	// a member of its domain that is offline looks like a failed node.
	a, err := ask()
	f.Status, f.RGManager, f.Engine = a.Status, a.RGManager, a.Engine
	f.Now, f.Disk = env.Clock.Now(), askDisk(ctx, env, limit, a.Status)
	fenced := Client(env, "fenced")
	fenced.Limit = limit
	f.Fenced = fenced.Do(ctx, "GET", "/v1/domain", nil, &f.Domain)
	f.Domain.DisarmedUntil = f.Domain.DisarmedUntil.Local()
	if f.Fenced == nil {
		f.Fenced = fenced.Do(ctx, "GET", "/v1/nodes", nil, &f.Nodes)
	}
	if f.Fenced == nil {
		f.Fenced = fenced.Do(ctx, "GET", "/v1/history", nil, &f.History)
	}
	if f.Fenced == nil {
		_ = fenced.Do(ctx, "GET", "/v1/proofs", nil, &f.Proofs) // an older fenced has none, and nothing is proven then
		f.Reports = AskReports(ctx, env, limit)
	}
	return f, err
}
