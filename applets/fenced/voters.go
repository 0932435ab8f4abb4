//go:build linux

package fenced

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/internal/daemon"
	"github.com/haobox/haobox/applets/internal/wiring"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/clusterconf"
	"github.com/haobox/haobox/internal/ctl"
	"github.com/haobox/haobox/internal/fenceagent/zvm"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/internal/smapi"
)

// Pauses before a subscription is tried again. Ours.
const (
	// The pause doubles from resubscribeFirst to resubscribeMax.
	resubscribeFirst = time.Second
	resubscribeMax   = time.Minute
	// refusedPause follows a refusal that only an administrator can end: each one is a
	// line in z/VM's security log.
	refusedPause = time.Hour
)

// zvmDevice is a fence device of z/VM: its SMAPI servers and the nodes that it fences.
type zvmDevice struct {
	name    string
	clients []*smapi.Client
	nodes   map[string]cluster.NodeID // by guest
}

// subscribe follows the events of all z/VM fence devices of a configuration, in
// place of those of the one before.
func (m *machine) subscribe(conf *clusterconf.Config) {
	if m.unsubscribe != nil {
		m.unsubscribe()
	}
	// The embedded engine has no token, so nothing is gained there.
	if !conf.FenceDaemon.Events || !daemon.OnCorosync(m.d.Env) {
		return
	}
	ctx, cancel := context.WithCancel(m.ctx)
	m.unsubscribe = cancel
	for _, fd := range conf.FenceDevices {
		if !method.Ours(fd.Agent) {
			continue
		}
		go func() { // a password script may take its time
			dev, err := m.openDevice(ctx, conf, fd)
			if err != nil {
				m.noEvents(ctx, fd.Name, err, "check it with fence_check")
				return
			}
			for i := range dev.clients {
				go m.follow(ctx, dev, i)
			}
		}()
	}
}

// openDevice reads a device's options as its agent does.
func (m *machine) openDevice(ctx context.Context, conf *clusterconf.Config, fd clusterconf.FenceDevice) (zvmDevice, error) {
	dev := zvmDevice{name: fd.Name, nodes: map[string]cluster.NodeID{}}
	agent := zvm.Agent{Name: path.Base(fd.Agent), Dial: wiring.DialZVM}
	for _, n := range conf.Nodes {
		for _, d := range devicesOf(n) {
			if d.Name != fd.Name {
				continue
			}
			clients, guests, err := agent.Clients(ctx, m.d.Env, clusterconf.FenceArgs(d, fd, n.Name))
			if err != nil {
				return dev, err
			}
			dev.clients = clients
			for _, g := range guests {
				dev.nodes[g] = cluster.NodeID(n.ID)
			}
		}
	}
	return dev, nil
}

func devicesOf(n clusterconf.Node) (all []clusterconf.Device) {
	for _, m := range n.Methods {
		all = append(all, m.Devices...)
	}
	return all
}

// follow keeps a subscription at one server of a device until ctx ends.
func (m *machine) follow(ctx context.Context, dev zvmDevice, server int) {
	name := dev.name
	if len(dev.clients) > 1 {
		name = fmt.Sprintf("%s, address %d", name, server+1)
	}
	vote := func(verb fencing.Verb, id cluster.NodeID) {
		m.d.Loop.Post(func() { m.Vote(fencing.Vote{Verb: verb, Node: id, Voter: "z/VM"}) })
	}
	pause, works, logged := resubscribeFirst, false, false
	l := zvm.Listener{Client: dev.clients[server], Clock: m.d.Env.Clock, Members: len(dev.clients)}
	l.Alive = func() {
		if !works {
			m.d.Infof("receiving z/VM events from fence device %s", name)
		}
		pause, works, logged = resubscribeFirst, true, false
		for _, id := range dev.nodes {
			vote(fencing.VerbWatch, id)
		}
	}
	l.Event = func(e smapi.GuestEvent) {
		switch id, ours := dev.nodes[e.Guest]; {
		case ours && e.Kind == smapi.GuestLogoff:
			vote(fencing.VerbOff, id)
		case ours:
			vote(fencing.VerbFailed, id)
		}
	}
	for {
		err := l.Listen(ctx)
		advice, wait := retry(err, pause)
		if !logged || wait == 0 {
			m.noEvents(ctx, name, err, advice)
		}
		pause, works, logged = min(2*pause, resubscribeMax), false, true
		if wait == 0 || m.d.Env.Clock.Sleep(ctx, wait) != nil {
			return
		}
	}
}

// retry says what to do about a subscription that ended, and when to try again: 0 for never.
func retry(err error, pause time.Duration) (advice string, wait time.Duration) {
	if errors.Is(err, zvm.ErrMembers) {
		return "name them all in ipaddr, separated by commas", refusedPause
	}
	if r, refused := errors.AsType[*smapi.ResultError](err); refused {
		switch smapi.Classify(r.Function, r.Return, r.Reason) {
		case smapi.Credentials: // RACF revokes a user after a few wrong passwords
			return "correct the password, then restart fenced or activate a new configuration", 0
		case smapi.Privilege:
			return `add the AUTHLIST lines of "haobox zvm-setup"`, refusedPause
		}
	}
	return "trying again", pause
}

func (m *machine) noEvents(ctx context.Context, device string, err error, advice string) {
	if ctx.Err() == nil {
		m.d.Warnf("no z/VM events from fence device %s, so failover waits for the token timeout: %v; %s", device, err, advice)
	}
}

// vote serves an external voter, such as "haobox vote".
func (m *machine) vote(ctx context.Context, in *fencing.VoteRequest) (any, error) {
	if err := in.Check(); err != nil {
		return nil, ctl.Refuse(http.StatusBadRequest, err)
	}
	conf := m.d.Conf()
	if !conf.FenceDaemon.Events {
		return nil, ctl.Refuse(http.StatusConflict, errors.New(`cluster.conf has fence_events="0": remove it to use voters`))
	}
	v := fencing.Vote{Verb: in.Verb, Node: m.engine.Local().ID, Voter: in.Voter}
	if in.Name != "" {
		if v.Node = nodeOf(conf, in.Name); v.Node == 0 {
			return nil, ctl.Refuse(http.StatusNotFound, fmt.Errorf("%.64q is neither a node nor the port of a node's fence device", in.Name))
		}
	}
	return nil, m.in(ctx, func() { m.Vote(v) })
}

// nodeOf finds a node by its name or by what its fence device calls it; 0 if there is none.
func nodeOf(conf *clusterconf.Config, name string) cluster.NodeID {
	if n := method.Find(conf, name); n != nil {
		return cluster.NodeID(n.ID)
	}
	names := func(a clusterconf.Arg) bool {
		return slices.Contains([]string{"port", "plug", "domain", "target"}, a.Name) && strings.EqualFold(a.Value, name)
	}
	for _, n := range conf.Nodes {
		for _, d := range devicesOf(n) {
			if slices.ContainsFunc(d.Args, names) {
				return cluster.NodeID(n.ID)
			}
		}
	}
	return 0
}
