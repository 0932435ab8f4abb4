//go:build linux

// This file keeps a node from being fenced because its fenced restarts slowly. The other nodes wait only a short time
// for a new fenced, and a fenced that is not running cannot ask for more. So they ask the node through a group. There,
// rgmanager or the daemon "haobox agents" asks systemd, and answers if fenced is being started. A group is a channel
// of corosync that delivers each message to all processes that have joined it.

package daemon

import (
	"context"
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// FencedUnit is the unit of fenced.
	FencedUnit = "haobox-fenced.service"
	// fenceDomainUnit is a unit whose stop makes the node leave the fence domain, if the stop of FencedUnit has not.
	fenceDomainUnit = "haobox-fence-domain.service"
	// restartGroup carries a question, which is the ID of a node in 4 bytes, and restartAnswer. It is silent at rest.
	restartGroup = "haobox:restarts"
	// restartAnswer says that fenced is being started on the sender's node.
	restartAnswer = "starting"
	// unitLimit bounds the question to systemd whether fenced is being started. Our choice: the other nodes wait five
	// times as long.
	unitLimit = 3 * time.Second
	// followEvery is how often "haobox agents" looks for corosync and for a new configuration. Our choice.
	followEvery = 5 * time.Second
)

// AskAboutRestarts returns a function that asks a node whether its fenced is being started. starting is called in the
// loop for each node that says yes, whoever has asked. A node that says no, or cannot answer, stays silent.
func (d *Daemon) AskAboutRestarts(e cluster.Engine, starting func(cluster.NodeID)) (ask func(cluster.NodeID)) {
	g, err := e.Join(restartGroup, func(ev cluster.Event) {
		if m, is := ev.(cluster.Message); is && string(m.Payload) == restartAnswer {
			d.Loop.Post(func() { starting(m.From.Node) })
		}
	})
	if err != nil {
		d.Warnf("cannot ask other nodes about a slow restart of their fenced: %v", err)
		return func(cluster.NodeID) {}
	}
	// A question that fails is repeated.
	return func(id cluster.NodeID) { _ = g.Send(binary.BigEndian.AppendUint32(nil, uint32(id))) }
}

// AnswerAboutRestarts answers those questions until the engine is closed. rgmanager and "haobox agents" both do that,
// because either may be restarted together with fenced.
func (d *Daemon) AnswerAboutRestarts(ctx context.Context, e cluster.Engine) {
	if !startedBySystemd(d.Env) {
		return
	}
	err := answerAboutRestarts(ctx, e, systemd.Manager{}.Describe, func() {})
	if err != nil {
		d.Warnf("cannot tell other nodes about a slow restart of fenced: %v", err)
	}
}

// startedBySystemd reports whether this process belongs to a unit of a real node; see systemd.exec(5).
func startedBySystemd(env platform.Env) bool {
	return env.Getenv("INVOCATION_ID") != "" && systemd.Running() && localnode.StackOf(env).OwnsMachine()
}

// answerAboutRestarts joins the group, and handles one question about this node at a time. describe asks systemd about
// units. lost is called when the engine is gone.
func answerAboutRestarts(
	ctx context.Context, e cluster.Engine, describe func(context.Context, ...string) ([]platform.Unit, error),
	lost func(),
) error {
	// A question can arrive before Join has returned the group. An answer that is ready so early is dropped, and the
	// question is repeated.
	var group atomic.Pointer[cluster.Group]
	var busy atomic.Bool
	answer := func() {
		defer busy.Store(false)
		ctx, cancel := context.WithTimeout(ctx, unitLimit)
		defer cancel()
		units, err := describe(ctx, FencedUnit, fenceDomainUnit)
		// fenced was stopped for good, but this node is still in the fence domain, and would be fenced. Stopping
		// fenceDomainUnit makes the node leave the domain in order. The next question finds that stop under way. units
		// are in the order of the names above.
		if err == nil && isLeftOver(units[0], units[1]) {
			// systemd goes on with the stop after ctx has ended. If it has not begun, the next question tries again.
			_ = systemd.Manager{}.Stop(ctx, fenceDomainUnit)
			return
		}
		// If systemd is too slow to answer (platform.Unknown), assume that it is still starting fenced.
		changing := err == nil && slices.ContainsFunc(units, isChanging)
		starting := changing || platform.Unknown(err)
		if g := group.Load(); g != nil && starting {
			_ = (*g).Send([]byte(restartAnswer)) // The question is repeated.
		}
	}
	question := string(binary.BigEndian.AppendUint32(nil, uint32(e.Local().ID)))
	g, err := e.Join(restartGroup, func(ev cluster.Event) {
		switch ev := ev.(type) {
		case cluster.Lost:
			lost()
		case cluster.Message:
			if string(ev.Payload) == question && busy.CompareAndSwap(false, true) {
				go answer()
			}
		}
	})
	if err == nil {
		group.Store(&g)
	}
	return err
}

// isChanging reports whether systemd is at work on a unit. A stop of fenced counts too, because it starts a daemon
// that leaves the fence domain in order.
func isChanging(u platform.Unit) bool {
	return u.Job || u.Active == "activating" || u.Active == "deactivating"
}

// isLeftOver reports whether fenceDomainUnit has outlived a stop of fenced. That happens if the stop only cancels a
// start that was waiting for another unit: fenced's unit does not change, so systemd does not check who is unneeded.
func isLeftOver(fenced, domain platform.Unit) bool {
	return fenced.Active == "inactive" && !fenced.Job && domain.Active == "active" && !domain.Job
}

// followCluster is for "haobox agents", which runs with and without a cluster. It answers about restarts whenever
// corosync is running. It also keeps the limit of systemd's watchdog above the pauses that the running configuration
// tolerates. It returns when ctx ends.
func followCluster(ctx context.Context, env platform.Env, watchdog *systemd.Watchdog) {
	var seen fileID
	var e cluster.Engine
	var lost atomic.Bool
	host.Repeat(ctx, followEvery, func() {
		size, changed, known := host.Peek(env.FS.Path(config.RunningPath))
		unchanged := known && size == seen.size && changed.Equal(seen.at)
		if !unchanged {
			conf, _ := localnode.RunningConfig(env) // Without one, the unit's limit applies.
			watchdog.Allow(hangLimit(conf))
			seen = fileID{size, changed}
		}
		// e is not nil here: only an open engine sets lost, at most once, and it delivers nothing after Close.
		if lost.Swap(false) {
			e.Close()
			e = nil
		}
		if e == nil {
			e, _ = engine.OpenCorosync(ctx, corosync.Config{}) // It fails while corosync is not running.
			lose := func() { lost.Store(true) }
			if e != nil && answerAboutRestarts(ctx, e, systemd.Manager{}.Describe, lose) != nil {
				lose()
			}
		}
	})
}
