//go:build linux

// This file follows each start of a node until the node has quorum. A node may "stay out": a check at its start
// refuses to join, and records why. No daemon is running then, so this code repeats the start, and sends an alert if
// the problem lasts. configUnit runs those checks before each start of corosync.

package lifecycle

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// retryPause is the time between two attempts to start. It is shorter than the time for which a starting node
	// waits for the answers of others, so two nodes that both stay out still hear each other.
	retryPause = 8 * time.Second
	// followPause is the time between two looks at a start. Our choice.
	followPause = 2 * time.Second

	configUnit = "haobox-config.service"
)

// startFacts is what one look at a start finds.
type startFacts struct {
	// refusal says why the node stays out, or is nil.
	refusal         *stayout.Reason
	member, quorate bool
	// lacksConfig says that cluster.conf is missing, so that systemd skips the daemons.
	lacksConfig bool
	// busy says that a unit of the cluster is starting, or that systemd does not answer. failed says that one is down
	// after a failure.
	busy, failed bool
}

// problem returns what keeps the node from working, if anything does. over says that the start has succeeded, or that
// somebody has stopped the node.
func (f startFacts) problem() (kind finding.Kind, over bool) {
	switch {
	case f.refusal != nil:
		return statuspage.KindStaysOut, false
	case f.lacksConfig:
		return statuspage.KindConfigNotInForce, false
	case f.member && !f.quorate:
		return statuspage.KindNoQuorum, false
	case !f.member && f.failed:
		return statuspage.KindEngineDown, false
	}
	// Even with quorum, the start is not over while a unit is starting: fenced may still find out that this machine is
	// not the node.
	return "", !f.busy
}

// FollowStart returns when this node has quorum or was stopped, or when ctx ends. Until then, it repeats the checks
// that keep the node out, and alerts whatever has held the start up for statuspage.AlertDelay.
func FollowStart(ctx context.Context, env platform.Env, warn func(text string)) {
	var retries sync.WaitGroup
	defer retries.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var attempts attemptTracker
	retries.Go(func() { retryStart(ctx, env, &attempts) })
	alerts := daemon.NewNodeAlerts(ctx, env, warn)
	defer alerts.Close()
	// last is the problem that the previous look has found, and since is when it first appeared.
	var last finding.Kind
	var since time.Duration
	for now := range platform.Poll(ctx, env.Clock, followPause, platform.NoLimit) {
		conf := anyConfig(env)
		if conf == nil { // Nobody can be alerted without it. Keep waiting if there is a file to repair.
			if !hasCluster(env) {
				return
			}
			continue
		}
		node, mark := localnode.DisplayName(ctx, env, conf), attempts.mark()
		f := lookAtStart(ctx, env, conf, node)
		// Between the two systemctl calls of retryStart no unit is starting, as if somebody had stopped the node. So
		// the node counts as busy if an attempt has overlapped with this look.
		f.busy = f.busy || attempts.activeSince(mark)
		kind, over := f.problem()
		switch {
		case over && f.quorate:
			alerts.Resolve(conf)
			return
		case over:
			return
		case kind != last:
			last, since = kind, now
		case kind != "" && now-since >= statuspage.AlertDelay:
			alerts.Raise(conf, node, f.cause(kind), func() finding.Finding { return f.describe(ctx, env, kind) })
		}
	}
}

// anyConfig returns the first configuration that can be read, or nil.
func anyConfig(env platform.Env) *config.Config {
	for _, file := range []string{config.RunningPath, localnode.File(env), configapply.LastPath} {
		if conf, err := localnode.ReadConfig(env, file, localnode.Running); err == nil {
			return conf
		}
	}
	return nil
}

func lookAtStart(ctx context.Context, env platform.Env, conf *config.Config, node string) (f startFacts) {
	// Look at the units first. If one has finished, the questions below are then sure to see its result.
	units, err := systemd.Manager{}.Describe(ctx, configUnit, "corosync.service", "haobox-fenced.service")
	f.busy = err != nil || slices.ContainsFunc(units, func(u platform.Unit) bool {
		return u.Job || u.Active == "activating"
	})
	f.failed = slices.ContainsFunc(units, func(u platform.Unit) bool { return u.Active == "failed" })
	f.lacksConfig = status.SpareConfig(env) != ""
	engine, member := membership(ctx, env)
	f.member, f.quorate = member, member && engine.Quorate
	f.refusal = stayout.Current(env.FS)
	if f.refusal == nil && member { // fenced has asked the hypervisor by now.
		f.refusal, _ = errors.AsType[*stayout.Reason](machineid.Check(env.FS, conf, node).Err()) // nil if it matches
	}
	return f
}

// cause identifies a problem, so that it is alerted only once. A refusal counts as new if its remedy has changed.
func (f startFacts) cause(kind finding.Kind) string {
	if f.refusal != nil {
		return f.refusal.Remedy
	}
	return string(kind)
}

// describe words a problem as "haobox status" does. It may ask the fence devices. It returns the zero value if status
// no longer shows the problem.
func (f startFacts) describe(ctx context.Context, env platform.Env, kind finding.Kind) finding.Finding {
	if f.refusal != nil {
		return finding.Finding{Kind: kind, Text: f.refusal.Problem(), Remedy: f.refusal.Remedy}
	}
	const thorough = true
	if page, err := status.Page(ctx, env, thorough); err == nil {
		for _, p := range page.Problems {
			if p.Kind == kind {
				return p
			}
		}
	}
	return finding.Finding{} // It has just changed, and the next look decides.
}

// attemptTracker tells one goroutine whether another has been making an attempt during some period. Its counter grows
// at the beginning and at the end of each attempt, so it is odd while one is under way.
type attemptTracker struct{ edges atomic.Int64 }

func (t *attemptTracker) begin() { t.edges.Add(1) }
func (t *attemptTracker) end()   { t.edges.Add(1) }

// mark begins a period for activeSince.
func (t *attemptTracker) mark() int64 { return t.edges.Load() }

// activeSince reports whether an attempt was under way at any time since mark was taken.
func (t *attemptTracker) activeSince(mark int64) bool { return mark%2 == 1 || mark != t.edges.Load() }

// retryStart runs the checks of configUnit again and again while the node stays out, and starts the cluster when they
// pass.
func retryStart(ctx context.Context, env platform.Env, attempts *attemptTracker) {
	ctl := systemd.Ctl{Runner: env.Runner, Limit: leaveLimit}
	for env.Clock.Sleep(ctx, retryPause) == nil {
		if stayout.Current(env.FS) == nil {
			continue
		}
		attempts.begin()
		if unit := wantedUnit(ctx, env); unit != "" && ctl.Run(ctx, "start", configUnit) == nil {
			_ = ctl.Run(ctx, "start", "--no-block", unit, configUnit) // The next look shows the result.
		}
		attempts.end()
	}
}

// wantedUnit returns the unit through which this node is meant to be running, or "" if somebody has stopped it.
func wantedUnit(ctx context.Context, env platform.Env) string {
	ctl := systemd.Ctl{Runner: env.Runner, Limit: callLimit}
	switch {
	case ctl.Run(ctx, "--quiet", "is-active", "haobox-cluster.target") == nil:
		return "haobox-cluster.target"
	case ctl.Run(ctx, "--quiet", "is-enabled", "haobox-cman.service") == nil:
		return "haobox-cman.service"
	}
	return ""
}
