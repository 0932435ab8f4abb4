//go:build linux

package fencedhost

import (
	"context"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/platform"
)

// watchHypervisors starts a watcher for each hypervisor driver, which follows the fence devices in conf. It stops the
// watchers of the previous configuration.
func (h *daemonHost) watchHypervisors(conf *config.Config) {
	if h.stopWatchers != nil {
		h.stopWatchers()
	}
	ctx, cancel := context.WithCancel(h.ctx)
	h.stopWatchers = cancel
	// A hypervisor's events tell of a failed node before corosync's token times out. An engine without a network has
	// no such timeout, so events gain nothing there.
	subscribe := conf.FenceDaemon.Events && localnode.StackOf(h.d.Env).HasNetwork()
	var all []guestwatch.Watcher
	for _, d := range h.opts.Drivers {
		all = append(all, d.Watch(ctx, watcherHost{h}, conf, subscribe))
	}
	h.hypervisors.Store(&all)
}

// watchedDevices returns what the watchers and watchPaths know of the fence devices, for the node's report.
// h.hypervisors is not nil, because the daemon calls watchHypervisors before it sets up that report.
func (h *daemonHost) watchedDevices() (all []selfcheck.Device) {
	for _, w := range *h.hypervisors.Load() {
		all = append(all, w.Devices()...)
	}
	return append(all, h.paths.devices()...)
}

// watcherHost is the daemon as a [guestwatch.Host].
type watcherHost struct{ h *daemonHost }

func (w watcherHost) Env() platform.Env { return w.h.agentEnv }

func (w watcherHost) Infof(format string, args ...any) { w.h.d.Infof(format, args...) }

func (w watcherHost) Warnf(format string, args ...any) { w.h.d.Warnf(format, args...) }

// Vote passes on a hypervisor's report about a node. It has nothing to do with the votes of quorum.
func (w watcherHost) Vote(v fencing.Vote) { w.h.d.Loop.Post(func() { w.h.voteAfterSuccessors(v) }) }

// ProveAgain has the fence devices tested again, because one was lost or is back.
func (w watcherHost) ProveAgain() { w.h.d.Loop.Post(func() { w.h.Step(fencing.ProveAgain{}) }) }

func (w watcherHost) AwaitSecrets(ctx context.Context) { w.h.awaitSecrets(ctx) }

// Login waits until the cluster lets this node send a password, calls login, and reports its verdict to the cluster.
// The nodes take turns, so that a wrong password does not lock the account. The result says whether login was called:
// it is not if the password was refused before, or if ctx has ended.
func (w watcherHost) Login(
	ctx context.Context, passwordID string, urge api.LoginUrge, login func() api.LoginVerdict,
) (bool, error) {
	l := fencing.Login{PasswordID: passwordID}
	turn, err := w.h.awaitTurn(ctx, fencing.WantLogin{Login: l, Urge: urge})
	if err != nil || !turn.OK {
		return false, err
	}
	l.ID = turn.ID
	verdict := login()
	w.h.endTurn(fencing.LoginEnded{Login: l, Verdict: verdict})
	return true, nil
}
