//go:build linux

package machine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/internal/hypervisor/zvm"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// zvmDevice is a fence device of z/VM with one list of SMAPI servers, and the nodes
// that it fences.
type zvmDevice struct {
	name      string
	agent     *zvm.Agent
	options   []byte // of its first node
	addresses []string
	nodes     map[string]cluster.NodeID // by guest
	// listener is that of any of the addresses.
	listener atomic.Pointer[zvm.Listener]
	state    *zvmState
	changed  chan struct{} // a subscription has begun or ended
}

// subscribe follows the events of all z/VM fence devices of a configuration, in
// place of those of the one before.
func (m *machine) subscribe(conf *config.Config) {
	if m.unsubscribe != nil {
		m.unsubscribe()
		m.zvmDevices = nil
	}
	// The embedded engine has no token, so events gain nothing there.
	events := conf.FenceDaemon.Events && localnode.OnCorosync(m.d.Env)
	state := newZVMState()
	m.zvm.Store(state)
	ctx, cancel := context.WithCancel(m.ctx)
	m.unsubscribe = cancel
	m.zvmDevices = m.findZVMDevices(conf, func(device string, err error) {
		if events {
			m.noEvents(device, err, "check it with fence_check")
			state.subscribed(device, "", err, "")
		}
	})
	for _, dev := range m.zvmDevices {
		dev.state, dev.changed = state, make(chan struct{}, 1)
		if len(dev.addresses) > 1 {
			go m.watchMembers(ctx, dev)
		}
		for i := 0; events && i < len(dev.addresses); i++ {
			go m.follow(ctx, dev, i)
		}
	}
}

// findZVMDevices reads the options of the devices as their agents do. A node can give
// a device other addresses.
func (m *machine) findZVMDevices(conf *config.Config, invalid func(device string, err error)) (all []*zvmDevice) {
	for _, n := range conf.Nodes {
		for _, d := range devicesOf(n) {
			fd := conf.FenceDevice(d.Name)
			if fd == nil || !method.Ours(fd.Agent) {
				continue
			}
			agent := &zvm.Agent{Name: path.Base(fd.Agent), Dial: zvm.Dial}
			options := config.FenceArgs(d, *fd, n.Name)
			addresses, guests, err := agent.Names(m.agents, options)
			if err != nil {
				invalid(fd.Name, err)
				continue
			}
			i := slices.IndexFunc(all, func(o *zvmDevice) bool {
				return o.name == fd.Name && slices.Equal(o.addresses, addresses)
			})
			if i < 0 {
				i = len(all)
				all = append(all,
					&zvmDevice{
						name: fd.Name, agent: agent, options: options, addresses: addresses,
						nodes: map[string]cluster.NodeID{},
					})
			}
			for _, g := range guests {
				all[i].nodes[g] = cluster.NodeID(n.ID)
			}
		}
	}
	return all
}

func devicesOf(n config.Node) (all []config.Device) {
	for _, m := range n.Methods {
		all = append(all, m.Devices...)
	}
	return all
}

// follow keeps a subscription at one server of a device until ctx ends.
func (m *machine) follow(ctx context.Context, dev *zvmDevice, server int) {
	name := dev.name
	if len(dev.addresses) > 1 {
		name += " at " + dev.addresses[server]
	}
	vote := func(verb api.VoteVerb, id cluster.NodeID, event string) {
		m.d.Loop.Post(func() { m.Vote(fencing.Vote{Verb: verb, Node: id, Voter: "z/VM", Event: event}) })
	}
	proveAgain := func() { m.d.Loop.Post(func() { m.Step(fencing.ProveAgain{}) }) }
	works, advised := false, ""
	l := zvm.Listener{Agent: dev.agent, Env: m.agents, Options: dev.options, Server: server, Guard: m.guard}
	l.Alive = func() {
		if !works {
			m.d.Infof("receiving z/VM events from fence device %s", name)
			dev.state.subscribed(dev.name, dev.addresses[server], nil, "")
			dev.askMembers()
		}
		if advised != "" {
			proveAgain()
		}
		works, advised = true, ""
		for _, id := range dev.nodes {
			vote(api.VoteWatch, id, "")
		}
	}
	l.Broken = func(err error, advice string) {
		if advice != advised {
			m.noEvents(name, err, advice)
			dev.askMembers()
		}
		if works {
			proveAgain()
		}
		dev.state.subscribed(dev.name, dev.addresses[server], err, advice)
		works, advised = false, advice
	}
	l.Event = func(e smapi.GuestEvent) {
		switch id, ours := dev.nodes[e.Guest]; {
		case ours && e.Kind == smapi.GuestLogoff:
			vote(api.VoteOff, id, "logoff of guest "+e.Guest)
		case ours && m.provable(ctx, dev, id, "z/VM"):
			vote(api.VoteFailed, id, "guest "+e.Guest+" cannot run on, as after a kernel panic")
		}
	}
	dev.listener.Store(&l)
	m.secrets.await(ctx)
	l.Listen(ctx)
}

func (m *machine) noEvents(device string, err error, advice string) {
	m.d.Warnf("no z/VM events from fence device %s, so failover waits for the token timeout: %v; %s",
		device, err, advice)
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
	var devices []*zvmDevice
	if v.Verb == api.VoteFailed {
		if err := m.in(ctx, func() { devices = m.zvmDevices }); err != nil {
			return nil, err
		}
	}
	if slices.ContainsFunc(devices, func(dev *zvmDevice) bool { return !m.provable(ctx, dev, v.Node, v.Voter) }) {
		return nil, nil
	}
	return nil, m.in(ctx, func() { m.Vote(v) })
}

// provable reports whether a device could still fence a node that is switched off for a
// voter's report. If not, the node has to stay on until it is fenced (docs/adr/0060).
func (m *machine) provable(ctx context.Context, dev *zvmDevice, id cluster.NodeID, voter string) bool {
	l := dev.listener.Load()
	if l == nil || !slices.Contains(slices.Collect(maps.Values(dev.nodes)), id) {
		return true
	}
	err := l.Provable(ctx)
	if err != nil {
		m.d.Warnf("ignoring the report of %s on node %d, so failover waits for the token timeout: fence device %s: %v",
			voter, id, dev.name, err)
	}
	return err == nil
}

// nodeOf finds a node by its name or by what its fence device calls it; 0 if there is none.
func nodeOf(conf *config.Config, name string) cluster.NodeID {
	if n := method.Find(conf, name); n != nil {
		return cluster.NodeID(n.ID)
	}
	names := func(a config.Arg) bool {
		return slices.Contains([]string{"port", "plug", "domain", "target"}, a.Name) &&
			strings.EqualFold(a.Value, name)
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
