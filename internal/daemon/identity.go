//go:build linux

// This file keeps a daemon from working with a corosync whose cluster is not the one in cluster.conf. If the two gave
// the same node ID to different machines, the wrong machine would be fenced.

package daemon

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	// admitLimit is how long a daemon waits for corosync to match cluster.conf before it exits, and admitPause is the
	// pause between two looks. corosync may still be running the sample configuration of its package, and "cman_tool
	// prepare" takes up to 10 s to replace that.
	admitLimit = 15 * time.Second
	admitPause = time.Second
)

// Admit returns the engine that open gives, if that has the cluster of cluster.conf. Otherwise it
// says so, and tries again for admitLimit. After that the daemon exits, and systemd restarts it.
func (d *Daemon) Admit(
	ctx context.Context, open func(context.Context) (cluster.Engine, error),
) (cluster.Engine, error) {
	for waited := time.Duration(0); ; waited += admitPause {
		e, err := open(ctx)
		if err != nil {
			return nil, err
		}
		err = d.accept(ctx)
		if err == nil {
			return e, nil
		}
		e.Close()
		if waited == 0 {
			d.Log.Warnf("waiting up to %v: %v", phrase.Duration(admitLimit), err)
		}
		d.Status("waiting: " + err.Error())
		if waited >= admitLimit {
			return nil, err
		}
		interrupted := d.Env.Clock.Sleep(ctx, admitPause)
		if interrupted != nil {
			return nil, err // The mismatch says more than the end of ctx.
		}
		d.Refresh() // Another daemon may have stored a new running configuration.
	}
}

// accept compares corosync with cluster.conf once, and returns why the daemon must not work with it, or nil. If they
// match, it notes that in corosync. If only the file on disk matches, that becomes the running configuration.
func (d *Daemon) accept(ctx context.Context) error {
	if !localnode.OnCorosync(d.Env) {
		return nil
	}
	// A node can be barred from its cluster, for example if fencing it would switch off another machine.
	if reason := stayout.Current(d.Env.FS); reason != nil {
		return reason
	}
	running := d.Conf()
	// Fit returns the running configuration, unless only the file on disk matches corosync.
	conf, match, err := localnode.Fit(ctx, d.Env, running, corosync.Config{})
	if err == nil {
		// Connect opens nothing: it returns the differences that forbid connecting. Minor ones are tolerated once any
		// daemon has accepted this corosync, because they come and go while the configuration changes.
		err = match.Connect()
	}
	if err == nil && conf != running {
		d.Log.Infof("using %s, version %d: it matches corosync, and the running configuration does not",
			localnode.File(d.Env), conf.Version)
		err = d.useConfig(conf, forAllDaemons)
	}
	switch {
	case err != nil:
		return err
	case len(match.Differences) > 0:
		d.Log.Warnf("assuming that a configuration change is in progress: %v", match)
	case !match.Accepted:
		return engine.Accept(ctx, corosync.Config{})
	}
	return nil
}
