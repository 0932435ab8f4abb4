package status

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// Ask gets the status from rgmanager, or else from the cluster engine. The fields RGManager and Engine of the result
// are errors: each says why that source has not answered. limit bounds each question. The returned error means that
// the configuration cannot be read.
func Ask(ctx context.Context, env platform.Env, limit time.Duration) (a daemon.NodeStatus, err error) {
	a.Status, a.RGManager = api.GetStatus.Call(ctx, api.NewClient(env.FS).WithLimit(limit))
	if a.RGManager == nil {
		a.Status.MaintenanceUntil = a.Status.MaintenanceUntil.Local()
		return a, nil
	}
	conf, err := localnode.StackOf(env).ConfigToObserve()
	if err != nil {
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
	// Fit compares the running corosync with cluster.conf. Connect opens nothing: it returns why a daemon would refuse
	// that corosync, whose members and quorum are then not those of this cluster. If Fit fails, the status is shown.
	_, match, err := localnode.Fit(ctx, env, conf, corosync.Config{Limit: limit})
	if err == nil && match.Connect() != nil {
		a.Engine = match.Connect()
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

// Facts asks the daemons of this node, and where rgmanager does not answer, the
// cluster engine. limit bounds each question. As in Ask, the fields RGManager and Fenced of the result are errors.
func Facts(ctx context.Context, env platform.Env, limit time.Duration) (statuspage.Facts, error) {
	f, err := daemon.GatherFacts(ctx, env, limit, func() (daemon.NodeStatus, error) { return Ask(ctx, env, limit) })
	if f.RGManager == nil { // rgmanager answers. Only then is its file of problems up to date.
		f.Memory = daemon.ReadProblems(env)
	}
	if api.IsNotRunning(f.Fenced) { // A running fenced reports a missing cluster.conf itself.
		f.SpareConfig = SpareConfig(env)
	}
	return f, err
}

// SpareConfig returns the path of the configuration that this node used last if cluster.conf is missing, or else "".
func SpareConfig(env platform.Env) string {
	if _, err := env.FS.Stat(localnode.File(env)); !errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	if _, err := env.FS.Stat(configapply.LastPath); err != nil {
		return ""
	}
	return configapply.LastPath
}

// pageLimit bounds each question that Page asks a daemon. Our choice.
const pageLimit = 5 * time.Second

// Page asks the daemons of this node and judges their answers. A thorough page takes longer: rgmanager asks all nodes
// what starts resources outside the cluster, and missing nodes are searched for signs of life.
func Page(ctx context.Context, env platform.Env, thorough bool) (*statuspage.Page, error) {
	f, err := Facts(ctx, env, pageLimit)
	if api.IsNotRunning(f.RGManager) && api.IsNotRunning(f.Fenced) {
		_, confErr := localnode.RunningConfig(env)
		f.NoCluster = errors.Is(confErr, fs.ErrNotExist)
	}
	if err != nil && !f.NoCluster {
		return nil, err
	}
	if thorough {
		Deepen(ctx, env, &f)
	}
	return statuspage.Judge(f), nil
}

// Deepen adds the facts of a thorough Page.
func Deepen(ctx context.Context, env platform.Env, f *statuspage.Facts) {
	AddSigns(ctx, env, f)
	if f.RGManager == nil {
		const withThisNode = true
		f.Rivals, f.RivalsFresh = daemon.AskRivals(ctx, env, withThisNode), true
	}
}
