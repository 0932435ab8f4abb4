//go:build linux

package fencedhost

import (
	"context"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/guestwatch"
	"github.com/haobox/haobox/platform"
)

// watchHypervisors watches the fence devices of a configuration, in place of those of the one before.
func (m *machine) watchHypervisors(conf *config.Config) {
	if m.stopWatchers != nil {
		m.stopWatchers()
	}
	ctx, cancel := context.WithCancel(m.ctx)
	m.stopWatchers = cancel
	// The embedded engine has no token, so events gain nothing there.
	subscribe := conf.FenceDaemon.Events && localnode.OnCorosync(m.d.Env)
	var all []guestwatch.Watcher
	for _, d := range m.opts.Drivers {
		all = append(all, d.Watch(ctx, watcherHost{m}, conf, subscribe))
	}
	m.hypervisors.Store(&all)
}

// watchedDevices returns what the watchers and watchPaths know of the fence devices, for the node's report.
func (m *machine) watchedDevices() (all []selfcheck.Device) {
	for _, w := range *m.hypervisors.Load() {
		all = append(all, w.Devices()...)
	}
	return append(all, m.paths.devices()...)
}

// watcherHost is the daemon as a [guestwatch.Host].
type watcherHost struct{ m *machine }

func (h watcherHost) Env() platform.Env { return h.m.agentEnv }

func (h watcherHost) Infof(format string, args ...any) { h.m.d.Infof(format, args...) }

func (h watcherHost) Warnf(format string, args ...any) { h.m.d.Warnf(format, args...) }

func (h watcherHost) Vote(v fencing.Vote) { h.m.d.Loop.Post(func() { h.m.voteAfterSuccessors(v) }) }

func (h watcherHost) ProveAgain() { h.m.d.Loop.Post(func() { h.m.Step(fencing.ProveAgain{}) }) }

func (h watcherHost) AwaitSecrets(ctx context.Context) { h.m.awaitSecrets(ctx) }

func (h watcherHost) Login(
	ctx context.Context, passwordID string, urge api.LoginUrge, login func() api.LoginVerdict,
) (bool, error) {
	l := fencing.Login{PasswordID: passwordID}
	turn, err := h.m.awaitTurn(ctx, fencing.WantLogin{Login: l, Urge: urge})
	if err != nil || !turn.OK {
		return false, err
	}
	l.ID = turn.ID
	verdict := login()
	h.m.endTurn(fencing.LoginEnded{Login: l, Verdict: verdict})
	return true, nil
}
