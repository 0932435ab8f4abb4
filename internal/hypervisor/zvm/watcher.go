package zvm

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/guestwatch"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
)

// voterName is the name under which z/VM's reports appear in the log and in the history.
const voterName = "z/VM"

// watcher is the [guestwatch.Watcher] of the z/VM fence devices of one configuration.
type watcher struct {
	host    guestwatch.Host
	devices []*watchedDevice // It does not change after Watch has returned.

	mu sync.Mutex // It guards the fields below.
	// broken holds the subscriptions that do not work.
	broken map[subscriptionID]selfcheck.Failure
	// ssi holds the last answer to SSI_Query, by the name of the device.
	ssi map[string]smapi.SSI
}

// subscriptionID names a subscription. address is "" for a device whose options are invalid.
type subscriptionID struct{ device, address string }

// watchedDevice is a fence device with one list of SMAPI servers, and the nodes that it fences.
type watchedDevice struct {
	name      string
	agent     *Agent
	options   []byte // The agent gets them for the device's first node.
	addresses []string
	nodes     map[string]cluster.NodeID // The key is the name of the guest.
	// listener is that of any one of the addresses. It is nil without a subscription.
	listener atomic.Pointer[Listener]
	// subscriptionChanged wakes pollMembers when a subscription has begun or ended.
	subscriptionChanged chan struct{}
}

// Watch subscribes to the events of every SMAPI server in conf, and follows the members of SSI clusters.
func (Driver) Watch(
	ctx context.Context, host guestwatch.Host, conf *config.Config, subscribe bool,
) guestwatch.Watcher {
	w := &watcher{host: host, broken: map[subscriptionID]selfcheck.Failure{}, ssi: map[string]smapi.SSI{}}
	for _, n := range conf.Nodes {
		for _, m := range n.Methods {
			for _, d := range m.Devices {
				err := w.addDevice(conf, n, d)
				if err != nil && subscribe {
					w.warnNoEvents(d.Name, err, "check it with haobox fence check")
					w.setBroken(subscriptionID{device: d.Name}, err, "")
				}
			}
		}
	}
	for _, dev := range w.devices {
		if len(dev.addresses) > 1 {
			go w.pollMembers(ctx, dev)
		}
		for i := 0; subscribe && i < len(dev.addresses); i++ {
			go w.listen(ctx, dev, i)
		}
	}
	return w
}

// addDevice reads the options of a node's device as its agent does. It ignores the devices of other agents.
// A node that gives a device other addresses gets a watchedDevice of its own.
func (w *watcher) addDevice(conf *config.Config, n config.Node, d config.Device) error {
	fd := conf.FenceDevice(d.Name)
	if fd == nil || path.Base(fd.Agent) != IP && path.Base(fd.Agent) != IUCV {
		return nil
	}
	agent := &Agent{Name: path.Base(fd.Agent), Dial: Dial}
	options := config.FenceArgs(d, *fd, n.Name)
	addresses, guests, err := agent.Names(w.host.Env(), options)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(w.devices, func(dev *watchedDevice) bool {
		return dev.name == fd.Name && slices.Equal(dev.addresses, addresses)
	})
	if i < 0 {
		i = len(w.devices)
		w.devices = append(w.devices, &watchedDevice{
			name: fd.Name, agent: agent, options: options, addresses: addresses,
			nodes: map[string]cluster.NodeID{}, subscriptionChanged: make(chan struct{}, 1),
		})
	}
	for _, guest := range guests {
		w.devices[i].nodes[guest] = cluster.NodeID(n.ID)
	}
	return nil
}

// listen keeps a subscription at one server of a device until ctx ends, and turns its events into votes.
func (w *watcher) listen(ctx context.Context, dev *watchedDevice, server int) {
	id, label := subscriptionID{dev.name, dev.addresses[server]}, dev.name
	if len(dev.addresses) > 1 {
		label += " at " + id.address
	}
	vote := func(verb api.VoteVerb, node cluster.NodeID, event string) {
		w.host.Vote(fencing.Vote{Verb: verb, Node: node, Voter: voterName, Event: event})
	}
	works, lastAdvice := false, ""
	l := w.newListener(dev, server)
	l.OnAlive = func() {
		if !works {
			w.host.Infof("receiving z/VM events from fence device %s", label)
			w.setBroken(id, nil, "")
			dev.wakePoll()
		}
		if lastAdvice != "" {
			w.host.ProveAgain()
		}
		works, lastAdvice = true, ""
		for _, node := range dev.nodes {
			vote(api.VoteWatch, node, "")
		}
	}
	l.OnBroken = func(err error, advice string) {
		if advice != lastAdvice {
			w.warnNoEvents(label, err, advice)
			dev.wakePoll()
		}
		if works {
			w.host.ProveAgain()
		}
		w.setBroken(id, err, advice)
		works, lastAdvice = false, advice
	}
	l.OnEvent = func(e smapi.GuestEvent) {
		node, isNode := dev.nodes[e.Guest]
		if !isNode {
			return
		}
		if e.Kind == smapi.GuestLogoff {
			vote(api.VoteOff, node, "logoff of guest "+e.Guest)
		} else if w.deviceCanProveOff(ctx, dev, node, voterName) {
			vote(api.VoteFailed, node, "guest "+e.Guest+" cannot run on, as after a kernel panic")
		}
	}
	dev.listener.Store(l)
	w.host.AwaitSecrets(ctx)
	l.Listen(ctx)
}

func (w *watcher) newListener(dev *watchedDevice, server int) *Listener {
	return &Listener{Agent: dev.agent, Env: w.host.Env(), Options: dev.options, Server: server, Guard: w.guardLogin}
}

// guardLogin is [Listener.Guard]: it sends a password only in this node's turn.
func (w *watcher) guardLogin(ctx context.Context, c *smapi.Client, login func() error) error {
	if c.Password == "" { // IUCV needs none.
		return login()
	}
	var loginErr error
	allowed, err := w.host.Login(ctx, passwordID(c), func() api.LoginVerdict {
		loginErr = login()
		return verdictOf(loginErr)
	})
	switch {
	case err != nil:
		return err
	case !allowed:
		return ErrWithheld
	}
	return loginErr
}

func (w *watcher) warnNoEvents(device string, err error, advice string) {
	w.host.Warnf("no z/VM events from fence device %s, so failover waits for the token timeout: %v; %s",
		device, err, advice)
}

// CanProveOff implements [guestwatch.Watcher].
func (w *watcher) CanProveOff(ctx context.Context, node cluster.NodeID, voter string) bool {
	for _, dev := range w.devices {
		if !w.deviceCanProveOff(ctx, dev, node, voter) {
			return false
		}
	}
	return true
}

func (w *watcher) deviceCanProveOff(ctx context.Context, dev *watchedDevice, node cluster.NodeID, voter string) bool {
	l := dev.listener.Load()
	if l == nil || !slices.Contains(slices.Collect(maps.Values(dev.nodes)), node) {
		return true
	}
	err := l.Provable(ctx)
	if err != nil {
		w.host.Warnf(
			"ignoring the report of %s on node %d, so failover waits for the token timeout: fence device %s: %v",
			voter, node, dev.name, err)
	}
	return err == nil
}

// pollMembers asks for the members of a device's SSI cluster as often as a subscription sends heartbeats, and
// whenever a subscription begins or ends. Without an answer, the last one stands.
func (w *watcher) pollMembers(ctx context.Context, dev *watchedDevice) {
	l := w.newListener(dev, 0)
	w.host.AwaitSecrets(ctx)
	for ctx.Err() == nil {
		ssi, err := l.Members(ctx)
		if Forbidden(err) { // Each further question would be a line in z/VM's security log.
			return
		}
		if err == nil {
			w.mu.Lock()
			w.ssi[dev.name] = ssi
			w.mu.Unlock()
		}
		due, stop := l.Env.Clock.After(HeartbeatEvery)
		select {
		case <-due:
		case <-dev.subscriptionChanged:
		case <-ctx.Done():
		}
		stop()
	}
}

// wakePoll makes pollMembers ask at once. It does not wait.
func (dev *watchedDevice) wakePoll() {
	select {
	case dev.subscriptionChanged <- struct{}{}:
	default:
	}
}

// setBroken records why a subscription has ended. A nil error says that it works.
func (w *watcher) setBroken(id subscriptionID, err error, advice string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		delete(w.broken, id)
		return
	}
	if advice == RetryAdvice {
		advice = ""
	}
	name := id.device
	if id.address != "" {
		name += " at " + id.address
	}
	w.broken[id] = selfcheck.Failure{Name: name, Error: err.Error(), Advice: advice}
}

// Devices implements [guestwatch.Watcher].
func (w *watcher) Devices() []selfcheck.Device {
	w.mu.Lock()
	defer w.mu.Unlock()
	byName := map[string]selfcheck.Device{}
	for name, ssi := range w.ssi {
		byName[name] = selfcheck.Device{
			Name: name, Summary: ssi.Summary(), Away: len(ssi.Away()), Down: len(ssi.Members) - len(ssi.Hosts()),
		}
	}
	byAddress := func(a, b subscriptionID) int { return strings.Compare(a.address, b.address) }
	for _, id := range slices.SortedFunc(maps.Keys(w.broken), byAddress) {
		d := byName[id.device]
		d.Name, d.Broken = id.device, append(d.Broken, w.broken[id])
		byName[id.device] = d
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b selfcheck.Device) int {
		return strings.Compare(a.Name, b.Name)
	})
}
