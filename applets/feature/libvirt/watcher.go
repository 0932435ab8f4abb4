// This file lets fenced learn of a guest's end or kernel panic before the token timeout. A listener for each libvirt
// host keeps a connection, receives the events, and also polls the guests (a "look"). The tracker of each guest turns
// the results into reports for fenced ("votes"). A vote proves nothing; fenced still runs the fence agent.

package libvirt

import (
	"context"
	"errors"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	rpc "github.com/digitalocean/go-libvirt"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/platform"
)

// These pauses are our choice.
const (
	// heartbeatEvery is the time between two looks at the guests. They show that a silent daemon is still there.
	heartbeatEvery = 30 * time.Second
	// movingEvery takes its place during a migration: the source has no event for one that is aborted.
	movingEvery = 500 * time.Millisecond
	// The pause before the next connection doubles from reconnectFirst to reconnectMax.
	reconnectFirst = 500 * time.Millisecond
	reconnectMax   = 30 * time.Second
)

// The values for the parameter askJob of listener.lookAt.
const (
	stateAndJob = true
	stateOnly   = false
)

// Driver is the [guestwatch.Driver] of libvirt.
type Driver struct{}

// Account returns nil, because the agent sends no password.
func (Driver) Account(context.Context, platform.Env, string, []byte) *guestwatch.Account { return nil }

// Watch keeps a connection to each host of the fence devices in conf, and turns its events into votes. Without
// subscribe, it connects to no host, and the watcher knows no devices.
func (Driver) Watch(
	ctx context.Context, host guestwatch.Host, conf *config.Config, subscribe bool,
) guestwatch.Watcher {
	w := &watcher{fenced: host}
	if !subscribe {
		return w
	}
	for _, n := range conf.Nodes {
		for _, d := range n.Devices() {
			w.addDevice(conf, n, d)
		}
	}
	for _, dev := range w.devices {
		for i := range dev.hosts {
			go (&listener{watcher: w, dev: dev, index: i}).run(ctx)
		}
	}
	return w
}

// watcher is the [guestwatch.Watcher] of the libvirt fence devices of one configuration.
type watcher struct {
	fenced  guestwatch.Host  // It is the fence daemon. Elsewhere in this file, a host is a machine with libvirt.
	devices []*watchedDevice // It does not change after Watch has returned.
	// mu guards the trackers, conns and broken of all devices. It is held while votes are passed on, to keep their
	// order.
	mu sync.Mutex
}

// watchedDevice is a fence device with one list of hosts, and the guests that it fences.
type watchedDevice struct {
	name   string
	hosts  []Host
	guests []*tracker
	// conns has the connection to each host, or nil. broken says why the last one has ended, or is nil.
	conns  []*Conn
	broken []error
	// invalid says what is wrong with the options. There are no hosts then.
	invalid error
}

// addDevice reads the options of a node's device as the agent does. It ignores the devices of other agents.
func (w *watcher) addDevice(conf *config.Config, n config.Node, d config.Device) {
	fd := conf.FenceDevice(d.Name)
	if fd == nil || path.Base(fd.Agent) != AgentName {
		return
	}
	var hosts []Host
	v, err := agentproto.FromText(options, config.FenceArgs(d, *fd, n.Name))
	if err == nil {
		hosts, err = Hosts(v)
	}
	i := slices.IndexFunc(w.devices, func(dev *watchedDevice) bool {
		return dev.name == fd.Name && slices.Equal(dev.hosts, hosts)
	})
	if i < 0 {
		i = len(w.devices)
		w.devices = append(w.devices, &watchedDevice{
			name: fd.Name, hosts: hosts, conns: make([]*Conn, len(hosts)), broken: make([]error, len(hosts)),
			invalid: err,
		})
		if err != nil {
			w.warnNoEvents(fd.Name, err)
		}
	}
	dev, node := w.devices[i], cluster.NodeID(n.ID)
	if err != nil || v.Text("plug") == "" { // The option plug names the guest.
		return
	}
	// A node has the device twice if one entry switches it off and the other one on.
	if !slices.ContainsFunc(dev.guests, func(t *tracker) bool { return t.node == node && t.plug == v.Text("plug") }) {
		dev.guests = append(dev.guests, &tracker{node: node, plug: v.Text("plug"), at: make([]presence, len(hosts))})
	}
}

func (w *watcher) warnNoEvents(device string, err error) {
	w.fenced.Warnf("no libvirt events from fence device %s: %v", device, err)
}

// CanProveOff implements [guestwatch.Watcher]. It is false for a transient guest, which leaves no trace when it is
// switched off, and while a host does not answer. It is true for a node that no watched device fences.
func (w *watcher) CanProveOff(ctx context.Context, node cluster.NodeID, voter string) bool {
	for _, dev := range w.devices {
		for _, t := range dev.guests {
			if t.node != node {
				continue
			}
			if err := w.checkProvable(ctx, dev, t.plug); err != nil {
				w.fenced.Warnf("ignoring the report of %s on node %d, so failover waits for the token timeout: "+
					"fence device %s: %v", voter, node, dev.name, err)
				return false
			}
		}
	}
	return true
}

// checkProvable fails if a host is not connected, or has the guest as a transient one. A host that does not know the
// guest is no obstacle.
func (w *watcher) checkProvable(ctx context.Context, dev *watchedDevice, plug string) error {
	w.mu.Lock()
	conns := slices.Clone(dev.conns)
	w.mu.Unlock()
	if i := slices.Index(conns, nil); i >= 0 {
		return errors.New("there is no connection to " + dev.hosts[i].URI)
	}
	// each asks all hosts at the same time, and returns the first error.
	_, err := each(conns, func(c *Conn) (any, error) {
		return Ask(ctx, c, func(l *rpc.Libvirt) (any, error) {
			var persistent int32
			domain, err := Lookup(l, plug)
			if err == nil {
				persistent, err = l.DomainIsPersistent(domain)
			}
			switch {
			case rpc.IsNotFound(err):
				return nil, nil
			case err == nil && persistent == 0:
				return nil, errors.New("the guest is transient there; define it with virsh define")
			}
			return nil, err
		})
	})
	return err
}

// Devices implements [guestwatch.Watcher].
func (w *watcher) Devices() (all []selfcheck.Device) {
	w.mu.Lock()
	defer w.mu.Unlock()
	add := func(device, name string, err error) {
		if err == nil {
			return
		}
		i := slices.IndexFunc(all, func(d selfcheck.Device) bool { return d.Name == device })
		if i < 0 {
			i = len(all)
			all = append(all, selfcheck.Device{Name: device})
		}
		all[i].Broken = append(all[i].Broken, selfcheck.Failure{Name: name, Error: err.Error()})
		// The guest could run on any host, so one that is away is enough to stop all fencing through the device.
		dial, failed := errors.AsType[*net.OpError](err)
		if failed && dial.Op == "dial" {
			all[i].Unreachable = true
		}
	}
	for _, dev := range w.devices {
		add(dev.name, dev.name, dev.invalid)
		for i, err := range dev.broken {
			add(dev.name, dev.label(i), err)
		}
	}
	slices.SortFunc(all, func(a, b selfcheck.Device) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// label names one host of the device.
func (dev *watchedDevice) label(host int) string {
	if len(dev.hosts) == 1 {
		return dev.name
	}
	return dev.name + " at " + dev.hosts[host].URI
}

// listener follows one host of a device. It belongs to one goroutine.
type listener struct {
	*watcher
	dev   *watchedDevice
	index int // It is the position of the host in dev.hosts, dev.conns, dev.broken and tracker.at.
	// pause comes before the next connection.
	pause time.Duration
	// watchedAt is when renewWatch was last called.
	watchedAt time.Time
}

// run keeps a connection until ctx ends.
func (l *listener) run(ctx context.Context) {
	for {
		err := l.follow(ctx)
		if ctx.Err() != nil {
			return
		}
		l.setConn(nil, err)
		l.pause = min(max(2*l.pause, reconnectFirst), reconnectMax)
		_ = l.fenced.Env().Clock.Sleep(ctx, l.pause) // follow notices the end.
	}
}

// setConn records a connection that works, or why there is none.
func (l *listener) setConn(c *Conn, err error) {
	l.mu.Lock()
	worked, wasBroken := l.dev.conns[l.index] != nil, l.dev.broken[l.index] != nil
	l.dev.conns[l.index], l.dev.broken[l.index] = c, err
	if err != nil {
		for _, t := range l.dev.guests {
			t.lost(l.index)
		}
	}
	l.mu.Unlock()
	switch {
	case err == nil:
		l.fenced.Infof("receiving libvirt events from fence device %s", l.dev.label(l.index))
	case !wasBroken:
		l.warnNoEvents(l.dev.label(l.index), err)
	}
	recovered := wasBroken && err == nil
	if worked || recovered {
		l.fenced.ProveAgain() // The device has broken or recovered, so fenced tests it again.
	}
}

// follow reports events until ctx ends or the connection breaks, and returns why.
func (l *listener) follow(ctx context.Context) error {
	env := l.fenced.Env()
	c, err := l.dev.hosts[l.index].Connect(ctx, env)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events, err := subscribeEvents(ctx, c)
	if err == nil {
		err = l.lookAtAll(ctx, c, stateAndJob)
	}
	if err != nil {
		return err
	}
	l.setConn(c, nil)
	l.renewWatch()
	for err == nil {
		due, stop := env.Clock.After(l.untilNextLook())
		select {
		case e := <-events:
			err = l.handleEvent(ctx, c, e)
		case <-due:
			l.pause = 0 // The connection has lasted, so the next reconnect starts with the shortest pause.
			err = l.lookAtAll(ctx, c, stateOnly)
			if err == nil && env.Clock.Now().Sub(l.watchedAt) >= heartbeatEvery {
				l.renewWatch()
			}
		case <-c.stream.ended:
			err = c.stream.lost()
		case <-ctx.Done():
			err = ctx.Err()
		}
		stop()
	}
	return err
}

// subscribeEvents returns the events of all guests, until ctx ends: their changes of state, and the passes of
// migrations.
func subscribeEvents(ctx context.Context, c *Conn) (<-chan any, error) {
	all := make(chan any)
	for _, kind := range []rpc.DomainEventID{rpc.DomainEventIDLifecycle, rpc.DomainEventIDMigrationIteration} {
		_, err := Ask(ctx, c, func(l *rpc.Libvirt) (any, error) {
			// The library closes events when the connection ends. Until then, it needs a reader.
			events, err := l.SubscribeEvents(context.WithoutCancel(ctx), kind, nil)
			if err == nil {
				go forward(ctx, events, all)
			}
			return nil, err
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// forward passes events on until ctx ends. It discards later ones, because the library needs a reader until it closes
// the channel.
func forward(ctx context.Context, from <-chan any, to chan<- any) {
	for e := range from {
		select {
		case to <- e:
		case <-ctx.Done():
		}
	}
}

// renewWatch promises fenced to report the end of the guests. The promise expires unless it is renewed. It needs all
// hosts to be connected, because a guest could run on any of them.
func (l *listener) renewWatch() {
	l.watchedAt = l.fenced.Env().Clock.Now()
	for _, t := range l.dev.guests {
		l.report(func() []fencing.Vote {
			if slices.Contains(l.dev.conns, nil) {
				return nil
			}
			return []fencing.Vote{t.vote(api.VoteWatch, "")}
		})
	}
}

// report passes on the votes of f, which runs under the lock.
func (l *listener) report(f func() []fencing.Vote) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, v := range f() {
		l.fenced.Vote(v)
	}
}

// isMoving reports whether the host had one end of the guest's migration at the last look.
func (l *listener) isMoving(t *tracker) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return t.at[l.index] == moving
}

func (l *listener) untilNextLook() time.Duration {
	if slices.ContainsFunc(l.dev.guests, l.isMoving) {
		return movingEvery
	}
	return heartbeatEvery - l.fenced.Env().Clock.Now().Sub(l.watchedAt)
}

// handleEvent reports the end of a guest at once, and then asks the host about that guest.
func (l *listener) handleEvent(ctx context.Context, c *Conn, event any) error {
	for _, t := range l.dev.guests {
		var err error
		switch e := event.(type) {
		case *rpc.DomainEventCallbackLifecycleMsg:
			if t.matches(e.Msg.Dom) {
				l.lifecycle(ctx, t, e.Msg)
				err = l.lookAt(ctx, c, t, stateOnly)
			}
		case *rpc.DomainEventCallbackMigrationIterationMsg:
			// libvirt sends this event for each pass over the memory, also during a save. Only the job tells which
			// it is. A migration that is already known is polled anyway.
			if t.matches(e.Dom) && !l.isMoving(t) {
				err = l.lookAt(ctx, c, t, stateAndJob)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lifecycle reports a change of a guest's state. fenced reacts to a crash by switching the guest off, so a crash is
// passed on only if the fence device could prove that "off" afterwards.
func (l *listener) lifecycle(ctx context.Context, t *tracker, e rpc.DomainEventLifecycleMsg) {
	if rpc.DomainEventType(e.Event) == rpc.DomainEventCrashed && !l.CanProveOff(ctx, t.node, voterName) {
		return
	}
	l.report(func() []fencing.Vote { return t.heard(l.fenced.Env().Clock.Now(), l.index, e) })
}

func (l *listener) lookAtAll(ctx context.Context, c *Conn, askJob bool) error {
	for _, t := range l.dev.guests {
		if err := l.lookAt(ctx, c, t, askJob); err != nil {
			return err
		}
	}
	return nil
}

// lookAt asks the host for the state of a guest, and reports what follows from it. A guest that is migrating away
// still shows as running, and only its job reveals the migration. The query for the job blocks if QEMU hangs, so it is
// sent only with askJob, or during a known migration.
func (l *listener) lookAt(ctx context.Context, c *Conn, t *tracker, askJob bool) error {
	s, err := c.queryGuest(ctx, t.plug)
	if err != nil {
		return err
	}
	// p is what this host has of the guest: no QEMU (absent), one end of a migration (moving), or else a QEMU.
	p := present
	switch {
	case s.condition() != active:
		p = absent
	case s.inTransit():
		p = moving
	case askJob || l.isMoving(t):
		brief, cancel := within(ctx, jobLimit)
		defer cancel()
		leaving, err := c.isLeaving(brief, s.domain)
		presumedMoving := err != nil && l.isMoving(t) // Without an answer, the last one stands.
		if leaving || presumedMoving {
			p = moving
		}
	}
	l.report(func() []fencing.Vote { return t.saw(l.fenced.Env().Clock.Now(), l.index, p) })
	return nil
}
