// This file turns z/VM's events about guests into "votes" for fenced. A vote is a report that a node's guest has
// logged off, has stopped running, or is moving, or a promise to report such things (api.VoteWatch). A vote proves
// nothing: it only makes fenced run the fence agent without waiting for the token timeout.
//
// Each address of a fence device has its own Listener. If an event is unreadable or ambiguous, the watcher asks z/VM
// for the status of the guests instead. It also records which subscriptions fail, for fenced's self-check.
//
// SMAPI is z/VM's management API. An SSI cluster is a group of z/VM systems, its members, between which a guest can
// move. A device for such a cluster has an address for each member.

package zvmdriver

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
)

// voterName is the name under which z/VM's reports appear in the log and in the history.
const voterName = "z/VM"

// lookPause is the least time between two status checks of a device's guests. Our choice: it bounds the logins and the
// lines in the log if z/VM keeps sending events that we cannot read.
const lookPause = 10 * time.Second

// watcher is the [guestwatch.Watcher] of the z/VM fence devices of one configuration.
type watcher struct {
	host    guestwatch.Host  // It is the fence daemon.
	devices []*watchedDevice // It does not change after Watch has returned.

	mu sync.Mutex // It guards the fields below.
	// broken holds the subscriptions that do not work.
	broken map[subscriptionID]selfcheck.Failure
	// displaced holds the subscriptions that are left to another node, because z/VM may allow only one for each user.
	displaced map[subscriptionID]selfcheck.Failure
	// unreachable is true for the subscriptions whose last attempt got no connection.
	unreachable map[subscriptionID]bool
	// ssi holds the last answer to SSI_Query, by the name of the device.
	ssi map[string]smapi.SSI
}

// subscriptionID names a subscription. address is "" for a device whose options are invalid.
type subscriptionID struct{ device, address string }

// watchedDevice is a fence device with one list of SMAPI servers, and the nodes that it fences.
type watchedDevice struct {
	name      string
	agent     *zvm.Agent
	options   []byte // The agent gets them for the device's first node.
	addresses []string
	nodes     map[string]cluster.NodeID // The key is the name of the guest.
	// listener is that of any one of the addresses. It is nil without a subscription.
	listener atomic.Pointer[Listener]
	// subscriptionChanged wakes pollMembers when a subscription has begun or ended.
	subscriptionChanged chan struct{}
	// checkRequests holds a request for a status check of the guests, with the reason for the log or nil.
	checkRequests chan error
	moves         moves
}

// Watch subscribes to the events of every SMAPI server in conf, and follows the members of SSI clusters. Without
// subscribe, it only follows the members.
func (Driver) Watch(
	ctx context.Context, host guestwatch.Host, conf *config.Config, subscribe bool,
) guestwatch.Watcher {
	w := newWatcher(host)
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
		w.start(ctx, dev, subscribe)
	}
	return w
}

func newWatcher(host guestwatch.Host) *watcher {
	return &watcher{
		host: host, ssi: map[string]smapi.SSI{}, unreachable: map[subscriptionID]bool{},
		broken: map[subscriptionID]selfcheck.Failure{}, displaced: map[subscriptionID]selfcheck.Failure{},
	}
}

// newDevice adds a device that has no nodes yet.
func (w *watcher) newDevice(name string, agent *zvm.Agent, options []byte, addresses []string) *watchedDevice {
	dev := &watchedDevice{
		name: name, agent: agent, options: options, addresses: addresses, nodes: map[string]cluster.NodeID{},
		subscriptionChanged: make(chan struct{}, 1), checkRequests: make(chan error, 1),
	}
	dev.moves.report = func(verb api.VoteVerb, guest, event string) { w.vote(dev, verb, guest, event) }
	w.devices = append(w.devices, dev)
	return dev
}

// start follows a device until ctx ends.
func (w *watcher) start(ctx context.Context, dev *watchedDevice, subscribe bool) {
	if len(dev.addresses) > 1 {
		go w.pollMembers(ctx, dev)
	}
	if !subscribe {
		return
	}
	go w.checkOnRequest(ctx, dev)
	for i := range dev.addresses {
		go w.listen(ctx, dev, i)
	}
}

// addDevice reads the options of a node's device as its agent does. It ignores the devices of other agents.
// A node that gives a device other addresses gets a watchedDevice of its own.
func (w *watcher) addDevice(conf *config.Config, n config.Node, d config.Device) error {
	fd := conf.FenceDevice(d.Name)
	if fd == nil || !slices.Contains([]string{zvm.IP, zvm.IUCV}, path.Base(fd.Agent)) {
		return nil
	}
	agent := &zvm.Agent{Name: path.Base(fd.Agent), Dial: zvm.Dial}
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
		w.newDevice(fd.Name, agent, options, addresses)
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
	// These hold the previous state of the subscription. Only a change is logged, and makes fenced test the fence
	// devices again (ProveAgain). Listen never runs OnAlive and OnBroken at the same time.
	works, wasUnreachable, lastAdvice := false, false, ""
	l := w.newListener(dev, server)
	// OnAlive is called again and again while the subscription works. Each call renews the votes that would expire.
	l.OnAlive = func() {
		if !works {
			w.host.Infof("receiving z/VM events from fence device %s", label)
			w.setBroken(id, nil, "")
			dev.wakePoll()
		}
		if lastAdvice != "" { // It was broken before.
			w.host.ProveAgain()
		}
		works, wasUnreachable, lastAdvice = true, false, ""
		for _, node := range dev.nodes {
			w.host.Vote(fencing.Vote{Verb: api.VoteWatch, Node: node, Voter: voterName})
		}
		dev.moves.renew(l.Env.Clock.Now())
	}
	l.OnBroken = func(err error, advice string) {
		if advice != lastAdvice {
			w.warnNoEvents(label, err, advice)
			dev.wakePoll()
		}
		if works {
			dev.moves.forget() // The end of a relocation may be missed from now on.
		}
		unreachable := errors.Is(err, smapi.ErrConnect)
		if works || unreachable != wasUnreachable {
			w.host.ProveAgain()
		}
		w.setBroken(id, err, advice)
		works, wasUnreachable, lastAdvice = false, unreachable, advice
	}
	l.OnEvent = func(e smapi.GuestEvent) { w.takeEvent(ctx, dev, e) }
	l.OnUnreadable = dev.requestCheck
	dev.listener.Store(l)
	w.host.AwaitSecrets(ctx)
	l.Listen(ctx)
}

// takeEvent turns an event about a node's guest into a vote.
func (w *watcher) takeEvent(ctx context.Context, dev *watchedDevice, e smapi.GuestEvent) {
	node, isNode := dev.nodes[e.Guest]
	if !isNode {
		return
	}
	now := w.host.Env().Clock.Now()
	switch {
	case movesGuest(e.Kind):
		dev.moves.record(now, e)
	case e.Kind == smapi.GuestLogoff && dev.moves.recent(now, e.Guest):
		dev.requestCheck(nil) // The guest has just moved, and may be running on another member.
	case e.Kind == smapi.GuestLogoff:
		w.vote(dev, api.VoteOff, e.Guest, "logoff of guest "+e.Guest)
	// The remaining kind is smapi.GuestFailure. fenced reacts by switching the guest off, so the event is passed on
	// only if the device could prove that "off" afterwards.
	case w.deviceCanProveOff(ctx, dev, node, voterName):
		w.vote(dev, api.VoteFailed, e.Guest, "guest "+e.Guest+" has stopped running, as after a kernel panic")
	}
}

// vote reports on a guest that z/VM has named in an event.
func (w *watcher) vote(dev *watchedDevice, verb api.VoteVerb, guest, event string) {
	w.host.Vote(fencing.Vote{
		Verb: verb, Node: dev.nodes[guest], Voter: voterName, Event: event, Device: dev.name, Guest: guest,
	})
}

// requestCheck makes checkOnRequest ask for the status of the guests. why is for the log, and may be nil. It does not
// wait.
func (dev *watchedDevice) requestCheck(why error) {
	select {
	case dev.checkRequests <- why:
	default:
	}
}

// checkOnRequest asks for the status of a device's guests after each call of requestCheck, and reports those that are
// inactive. Only a running listener causes such a call, so dev.listener is set by then.
func (w *watcher) checkOnRequest(ctx context.Context, dev *watchedDevice) {
	for {
		select {
		case <-ctx.Done():
			return
		case why := <-dev.checkRequests:
			if why != nil {
				w.host.Warnf("cannot read a z/VM event from fence device %s, so asking for the status of its "+
					"guests: %v", dev.name, why)
			}
		}
		for _, guest := range slices.Sorted(maps.Keys(dev.nodes)) {
			inactive, err := dev.listener.Load().Inactive(ctx, guest)
			if err != nil {
				w.host.Warnf("ask fence device %s for the status of guest %s: %v", dev.name, guest, err)
				break
			}
			// Unlike an event, this answer does not show that the guest exists: a misspelt name is inactive too. So
			// the vote leaves Guest empty.
			if inactive {
				event := "guest " + guest + " is not active"
				w.host.Vote(fencing.Vote{Verb: api.VoteOff, Node: dev.nodes[guest], Voter: voterName, Event: event})
			}
		}
		_ = w.host.Env().Clock.Sleep(ctx, lookPause) // The select notices the end.
	}
}

func (w *watcher) newListener(dev *watchedDevice, server int) *Listener {
	return &Listener{Agent: dev.agent, Env: w.host.Env(), Options: dev.options, Server: server, Guard: w.guardLogin}
}

// guardLogin is [Listener.Guard]. It sends a password only if fenced allows that: z/VM revokes a user after a few
// wrong passwords, so fenced limits the attempts of the whole cluster.
func (w *watcher) guardLogin(ctx context.Context, c *smapi.Client, urge api.LoginUrge, login func() error) error {
	if c.Password == "" { // IUCV needs none.
		return login()
	}
	var loginErr error
	allowed, err := w.host.Login(ctx, passwordID(c), urge, func() api.LoginVerdict {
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

// warnNoEvents logs why a device gives no events. A logoff is noticed without them, so an administrator may choose not
// to authorize them. That case is not a warning.
func (w *watcher) warnNoEvents(device string, err error, advice string) {
	log := w.host.Warnf
	if Forbidden(err) {
		log = w.host.Infof
	}
	log("no z/VM events from fence device %s, so a kernel panic is noticed only after the token timeout: %v; %s",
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

// deviceCanProveOff is CanProveOff for one device. A device that does not fence the node is no obstacle. A device
// without a listener is not asked, and does not hold the report back either.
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
// whenever a subscription begins or ends. Without an answer, the last one stands. Without TLS, it asks by the clock
// only until all members are joined, and ever more rarely.
func (w *watcher) pollMembers(ctx context.Context, dev *watchedDevice) {
	l := w.newListener(dev, 0) // Members begins with this address, and tries the others if it fails.
	w.host.AwaitSecrets(ctx)
	for pause := HeartbeatEvery; ctx.Err() == nil; {
		ssi, err := l.Members(ctx)
		if Forbidden(err) { // Each further question would be a line in z/VM's security log.
			return
		}
		if err == nil {
			w.mu.Lock()
			w.ssi[dev.name] = ssi
			w.mu.Unlock()
		}
		due, stop := l.Env.Clock.After(pause)
		if l.sendsInClear() {
			pause *= 2
			if err == nil && len(ssi.Away()) == 0 {
				due = nil
			}
		}
		select {
		case <-due:
		case <-dev.subscriptionChanged:
			pause = HeartbeatEvery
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

// setBroken records why a subscription has ended. A nil error says that it works. Two errors are not recorded: a
// missing authority, because events are optional, and ErrUndeclared, because fenced's test of the device reports it.
func (w *watcher) setBroken(id subscriptionID, err error, advice string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.broken, id)
	delete(w.displaced, id)
	w.unreachable[id] = errors.Is(err, smapi.ErrConnect)
	noProblem := err == nil || Forbidden(err) || errors.Is(err, zvm.ErrUndeclared)
	if noProblem {
		return
	}
	if advice == RetryAdvice { // It asks nothing of an administrator.
		advice = ""
	}
	name := id.device
	if id.address != "" {
		name += " at " + id.address
	}
	list := w.broken
	if errors.Is(err, ErrDisplaced) {
		list = w.displaced
	}
	list[id] = selfcheck.Failure{Name: name, Error: err.Error(), Advice: advice}
}

// reachesNoServer reports whether no address of a device takes connections. The caller holds mu.
func (w *watcher) reachesNoServer(device string) bool {
	known := false
	for _, dev := range w.devices {
		if dev.name != device {
			continue
		}
		known = true
		for _, address := range dev.addresses {
			if !w.unreachable[subscriptionID{device, address}] {
				return false
			}
		}
	}
	return known
}

// Devices implements [guestwatch.Watcher].
func (w *watcher) Devices() []selfcheck.Device {
	w.mu.Lock()
	defer w.mu.Unlock()
	byName := map[string]selfcheck.Device{}
	// Away counts the members that are not joined. Down counts those of them that are known to run no guest.
	for name, ssi := range w.ssi {
		byName[name] = selfcheck.Device{
			Name: name, Summary: ssi.Summary(), Away: len(ssi.Away()), Down: len(ssi.Members) - len(ssi.Hosts()),
		}
	}
	byAddress := func(a, b subscriptionID) int { return strings.Compare(a.address, b.address) }
	for _, id := range slices.SortedFunc(maps.Keys(w.broken), byAddress) {
		d := byName[id.device]
		d.Name, d.Broken = id.device, append(d.Broken, w.broken[id])
		d.Unreachable = w.reachesNoServer(id.device)
		byName[id.device] = d
	}
	for _, id := range slices.SortedFunc(maps.Keys(w.displaced), byAddress) {
		d := byName[id.device]
		d.Name, d.Limited = id.device, append(d.Limited, w.displaced[id])
		byName[id.device] = d
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b selfcheck.Device) int {
		return strings.Compare(a.Name, b.Name)
	})
}
