//go:build linux

package machine

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/driver"
	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/internal/util/unixhttp"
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
	var all []driver.Watcher
	for _, d := range m.o.Drivers {
		all = append(all, d.Watch(ctx, watcherHost{m}, conf, subscribe))
	}
	m.hypervisors.Store(&all)
}

// watchedDevices returns what the watchers know of their fence devices, for the node's report.
func (m *machine) watchedDevices() (all []selfcheck.Device) {
	for _, w := range *m.hypervisors.Load() {
		all = append(all, w.Devices()...)
	}
	return all
}

// watcherHost is the daemon as a [driver.Host].
type watcherHost struct{ m *machine }

func (h watcherHost) Env() platform.Env { return h.m.agents }

func (h watcherHost) Infof(format string, args ...any) { h.m.d.Infof(format, args...) }

func (h watcherHost) Warnf(format string, args ...any) { h.m.d.Warnf(format, args...) }

func (h watcherHost) Vote(v fencing.Vote) { h.m.d.Loop.Post(func() { h.m.Vote(v) }) }

func (h watcherHost) ProveAgain() { h.m.d.Loop.Post(func() { h.m.Step(fencing.ProveAgain{}) }) }

func (h watcherHost) AwaitSecrets(ctx context.Context) { h.m.secrets.await(ctx) }

func (h watcherHost) Login(ctx context.Context, passwordID string, login func() api.LoginVerdict) (bool, error) {
	l := fencing.Login{Password: passwordID}
	turn, err := h.m.awaitTurn(ctx, fencing.WantLogin{Login: l})
	if err != nil || !turn.OK {
		return false, err
	}
	l.ID = turn.ID
	h.m.endTurn(fencing.LoginEnded{Login: l, Verdict: login()})
	return true, nil
}

// vote serves an external voter, such as "haobox vote".
func (m *machine) vote(ctx context.Context, in *api.VoteRequest) (any, error) {
	if err := in.Check(); err != nil {
		return nil, unixhttp.Refuse(http.StatusBadRequest, err)
	}
	conf := m.d.Conf()
	if !conf.FenceDaemon.Events {
		return nil, unixhttp.Refuse(http.StatusConflict,
			errors.New(`cluster.conf has fence_events="0": remove it to use voters`))
	}
	v := fencing.Vote{Verb: in.Verb, Node: m.engine.Local().ID, Voter: in.Voter}
	if in.Name != "" {
		v.Node = nodeOf(conf, in.Name)
		if v.Node == 0 {
			return nil, unixhttp.Refuse(http.StatusNotFound,
				fmt.Errorf("%.64q is neither a node nor the port of a node's fence device", in.Name))
		}
	}
	for _, w := range *m.hypervisors.Load() {
		if v.Verb == api.VoteFailed && !w.CanProveOff(ctx, v.Node, v.Voter) {
			return nil, nil
		}
	}
	return nil, m.in(ctx, func() { m.Vote(v) })
}

// nodeOf finds a node by its name or by what its fence device calls it; 0 if there is none.
func nodeOf(conf *config.Config, name string) cluster.NodeID {
	if n := method.FindNode(conf, name); n != nil {
		return cluster.NodeID(n.ID)
	}
	names := func(a config.Arg) bool {
		return slices.Contains([]string{"port", "plug", "domain", "target"}, a.Name) &&
			strings.EqualFold(a.Value, name)
	}
	for _, n := range conf.Nodes {
		for _, m := range n.Methods {
			if slices.ContainsFunc(m.Devices, func(d config.Device) bool {
				return slices.ContainsFunc(d.Args, names)
			}) {
				return cluster.NodeID(n.ID)
			}
		}
	}
	return 0
}
