package prober

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/conf/resource"
)

// This file lists the listening sockets of each service, and finds servers that hang. The kernel completes connections
// even for a hung server, and keeps them in a queue until the server accepts them. So a server hangs if connections
// are waiting in two scans in a row, and it has accepted none in between.

// Resource is a resource whose processes may listen for clients.
type Resource struct {
	Type string `json:"type"`
	Name string `json:"name"`
	// Unit is the parameter unit of the type systemd, and "" for other types.
	Unit string `json:"unit,omitempty"`
}

// ResourceOf copies what tells the processes of a resource from others.
func ResourceOf(n *resource.Node) Resource {
	r := Resource{Type: n.Resource.Rule.Type, Name: n.Resource.Name()}
	if r.Type == "systemd" {
		r.Unit = n.Get("unit")
	}
	return r
}

// Resources copies what Listeners needs from some trees. It leaves out the subtrees that a service can do without.
func Resources(trees ...*resource.Node) (all []Resource) {
	for _, n := range trees {
		if n == nil || n.NonCritical {
			continue
		}
		if traits := n.Traits(); !traits.NoProcesses && !traits.HiddenPorts {
			all = append(all, ResourceOf(n))
		}
		all = append(all, Resources(n.Children...)...)
	}
	return all
}

// Listeners returns the listening sockets of services, sorted by port. A service without any has no entry. Each call
// should name all services that run here, because what is known about the others is forgotten. An error means that
// this node could not find out.
func (p *Prober) Listeners(
	ctx context.Context, services map[string][]Resource,
) (map[string][]healthcheck.Listener, error) {
	p.scanning.Lock()
	defer p.scanning.Unlock()
	// p.owners maps each socket to the resource whose process holds it. watch tells it which resources there are.
	if err := p.owners.watch(ctx, services); err != nil || len(p.owners.resources) == 0 {
		return nil, err
	}
	sockets, err := p.sockets(listening)
	if err != nil {
		return nil, fmt.Errorf("list the listening sockets: %w", err)
	}
	sockets = slices.DeleteFunc(sockets, func(s socket) bool { return s.local.Addr().IsLoopback() })
	if err := p.owners.find(ctx, sockets); err != nil {
		return nil, fmt.Errorf("find the owners of the listening sockets: %w", err)
	}
	sockets = slices.DeleteFunc(sockets, func(s socket) bool { return p.owners.of(s) == nil })
	queues, err := p.readQueues(sockets)
	if err != nil {
		return nil, fmt.Errorf("list the waiting connections: %w", err)
	}
	slices.SortFunc(sockets, func(a, b socket) int {
		return cmp.Or(cmp.Compare(a.local.Port(), b.local.Port()), a.local.Compare(b.local))
	})
	found := map[string][]healthcheck.Listener{}
	for _, s := range sockets {
		l := healthcheck.Listener{
			At:      netip.AddrPortFrom(s.local.Addr().Unmap(), s.local.Port()),
			Waiting: queues[s.local].stalledSince(p.queues[s.local]),
		}
		for _, service := range p.owners.of(s).services {
			if !slices.Contains(found[service], l) { // Workers may have a socket each (SO_REUSEPORT).
				found[service] = append(found[service], l)
			}
		}
	}
	p.queues = queues
	return found, nil
}

// queue is what one scan has seen of the connections that wait to be accepted at an address.
type queue struct {
	// before and after are its lengths before and after the connections were listed.
	before, after uint32
	// accepted says for each connection, by its client, whether the server has accepted it.
	accepted map[netip.AddrPort]bool
}

// readQueues returns the queues of those listening sockets at which a connection waits. Mostly there is none.
func (p *Prober) readQueues(sockets []socket) (map[netip.AddrPort]*queue, error) {
	queues := map[netip.AddrPort]*queue{}
	for _, s := range sockets {
		if s.queued > 0 {
			queues[s.local] = cmp.Or(queues[s.local], &queue{accepted: map[netip.AddrPort]bool{}})
			queues[s.local].before += s.queued
		}
	}
	if len(queues) == 0 {
		return nil, nil
	}
	connections, err := p.sockets(connected)
	if err != nil {
		return nil, err
	}
	for _, c := range connections {
		wildcard := netip.IPv6Unspecified()
		if c.local.Addr().Is4() {
			wildcard = netip.IPv4Unspecified()
		}
		if q := cmp.Or(queues[c.local], queues[netip.AddrPortFrom(wildcard, c.local.Port())]); q != nil {
			q.accepted[c.remote] = c.inode != 0 // A connection gets its inode when it is accepted.
		}
	}
	// The listings are not atomic, so measure the queues again. stalledSince needs their lengths at both ends.
	sockets, err = p.sockets(listening)
	for _, s := range sockets {
		if q := queues[s.local]; q != nil {
			q.after += s.queued
		}
	}
	return queues, err
}

// stalledSince reports whether the server has accepted nothing since the earlier scan old. A nil queue is an empty
// one. Three things must hold: no connection has become accepted, the queue has never shrunk, and it has grown by at
// least the number of new connections.
//
// It would not be enough to look for the old connections. One that its client has reset is no longer listed, although
// it stays in the queue.
func (q *queue) stalledSince(old *queue) bool {
	if q == nil || old == nil {
		return false
	}
	arrived := uint32(0)
	for client, accepted := range q.accepted {
		wasAccepted, known := old.accepted[client]
		if accepted && !wasAccepted {
			return false
		}
		if !known {
			arrived++
		}
	}
	holdsArrivals := q.after >= old.before+arrived
	neverShrunk := slices.IsSorted([]uint32{old.before, old.after, q.before, q.after})
	return holdsArrivals && neverShrunk
}
