//go:build linux

// This file follows the server of a service from node to node by its footprints. A Handover notes the one of the
// running server before it stops that, and expects it of the new service.

package appdata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck/prober"
	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// These are our choice.
const (
	// footprintPause is the time between two footprints of a server that is starting.
	footprintPause = 250 * time.Millisecond
	// quietTime is how long a wait lasts before the user hears of it.
	quietTime = 2 * time.Second
)

// Observer takes the footprints of one service.
type Observer struct {
	peers    peer.Client
	id, name string
	request  FootprintRequest
	// grace is how long the server may take to start.
	grace time.Duration
}

// Observe returns the Observer for a service of conf, which need not be in force yet.
func Observe(env platform.Env, conf *config.Config, id string) Observer {
	o, set := Observer{peers: peersOf(env, conf), id: id}, conf.Set(resource.Builtin())
	o.peers.Local = rpc.Table{TakeFootprint.Handle(Node{Env: env}.TakeFootprint)}
	top := set.ByID(id)
	if top == nil { // It has a resource type of the administrator's own, so its footprints are empty.
		return o
	}
	o.name, o.grace, o.request.Resources = top.Resource.Name(), top.HealthCheck().Grace, prober.Resources(top)
	// Until the cluster takes over, and behind many init scripts, the server is in a unit that no resource names.
	for _, c := range rivals.Claims(set, "") {
		named := func(r prober.Resource) bool { return r.Type+":"+r.Name == c.Resource && r.Unit == "" }
		if !slices.ContainsFunc(o.request.Resources, named) {
			continue
		}
		for _, unit := range c.Units {
			o.request.Resources = append(o.request.Resources, prober.Resource{Type: "systemd", Name: unit, Unit: unit})
		}
	}
	if top.Instances() != 0 { // Each instance is meant to have data of its own.
		return o
	}
	for _, m := range mountsOf(top) {
		o.request.Dirs = append(o.request.Dirs, m.Dir)
	}
	return o
}

// Look returns the footprint on one node.
func (o Observer) Look(ctx context.Context, node string) (verify.Footprint, error) {
	ctx, cancel := context.WithTimeout(ctx, footprintLimit)
	defer cancel()
	f, err := TakeFootprint.Call(ctx, o.peers.Node(node), o.request)
	if err != nil {
		return f, fmt.Errorf("ask %s for the server's ports and files: %w", node, err)
	}
	return f, nil
}

// LookAll returns the footprints on those of some nodes that are members, and answer.
func (o Observer) LookAll(ctx context.Context, nodes []string) map[string]verify.Footprint {
	ctx, cancel := context.WithTimeout(ctx, footprintLimit)
	defer cancel()
	all := map[string]verify.Footprint{}
	for _, r := range peer.CallMembers(ctx, o.peers, nodes, TakeFootprint, o.request) {
		if r.Err == nil {
			all[r.Node] = r.Out
		}
	}
	return all
}

// Await gives a service its grace period to show a footprint, and returns the last one that it has shown. s is the
// service when it had started. The error is a verify.FailedError if it fails meanwhile. After any other error, it is
// not known how the server does.
func (o Observer) Await(
	ctx context.Context, s *api.Service, want verify.Footprint, progress func(string),
) (seen verify.Footprint, err error) {
	told := false
	for waited := range platform.Poll(ctx, o.peers.Env.Clock, footprintPause, o.grace) {
		seen, err = o.Look(ctx, s.OwnerName)
		if st, err := api.GetStatus.Call(ctx, api.NewClient(o.peers.Env.FS)); err == nil {
			if err := verify.StillRuns(s, st.Service(o.id)); err != nil {
				return seen, err
			}
		}
		if err != nil && rpc.CodeOf(err) == rpc.Unsupported {
			break // It is no use asking again.
		}
		awaited := want.Awaits(seen)
		if awaited == "" && err == nil {
			break
		}
		if awaited != "" && waited > quietTime && !told {
			told = true
			progress(fmt.Sprintf("waiting up to %s for %s on %s %s",
				phrase.Duration(o.grace), o.name, s.OwnerName, awaited))
		}
	}
	return seen, errors.Join(err, ctx.Err())
}

// noteServer notes the footprint of the server that a service takes over, and refuses one that keeps its data by host
// name. next is the new configuration.
func (h *Handover) noteServer(ctx context.Context, next *config.Config, s *plannedService) {
	if s.node == "" {
		return
	}
	s.observer = Observe(h.peers.Env, next, s.id)
	s.observer.peers.Conf = h.peers.Conf // The nodes know each other by the configuration that is in force.
	all := s.observer.LookAll(ctx, s.nodes)
	s.before = all[s.node]
	for _, node := range s.nodes {
		if m := s.before.Foresee(all[node]); m.ByHost {
			h.Problems = append(h.Problems, fmt.Sprintf("%s keeps its data by host name: it uses %s on %s, and would "+
				"use %s on %s, where clients would not find their data; %s; then repeat the command, "+
				"or keep it on one node with --prefer %[3]s --only",
				s.name, m.Store, s.node, m.Other, node, verify.FixedNameAdvice))
			return
		}
	}
	if s.copies == nil { // The disk has other files than the server had.
		s.before.Files, s.before.HostNamed = nil, nil
	}
}

// Prove waits until each new service listens where its server did before, and checks that it has found its store.
func (h *Handover) Prove(ctx context.Context, progress func(string)) (down, reason string) {
	for _, s := range h.services {
		if !s.isNew || !s.before.Running {
			continue
		}
		st, err := api.GetStatus.Call(ctx, api.NewClient(h.peers.Env.FS))
		if err != nil {
			return "", "" // Unknown is not failed, and the services have just been seen to run.
		}
		started := st.Service(s.id)
		if started == nil || !started.Up() { // It has instances, or does not start by itself.
			continue
		}
		seen, err := s.observer.Await(ctx, started, s.before, progress)
		m := s.before.Compare(seen)
		switch {
		case errors.As(err, new(verify.FailedError)):
			return s.name, err.Error()
		case err != nil:
			progress(fmt.Sprintf("warning: cannot tell whether %s listens as before: %v", s.name, err))
		case m.ByHost:
			return s.name, fmt.Sprintf("on %s, %v; %s", started.OwnerName, m, verify.FixedNameAdvice)
		case len(m.Ports) > 0 && !s.before.Reconfigured(seen):
			return s.name, fmt.Sprintf("after %s, it does not listen on %s on %s, as its server did before "+
				"(if it needs longer, add --health-grace TIME; if you have closed that port, repeat the command)",
				phrase.Duration(s.observer.grace), verify.PortNames(m.Ports), started.OwnerName)
		}
	}
	return "", ""
}
