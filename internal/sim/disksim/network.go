package disksim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/quorumdisk"
)

// This file simulates the network between a node and its clients, and checks one rule. If the cluster splits, and
// clients cannot reach the master of the quorum disk, that master must give the disk up to a side that they can reach.

// Watch lets the node's next daemon look at its network, which may have a router that answers.
func (m *Member) Watch(router bool) {
	m.Network, m.hasRouter = &quorumdisk.Network{}, router
	m.Reconnect()
}

// Disconnect cuts the node off from its clients. It leaves the ring alone.
func (m *Member) Disconnect(keepsLink bool) {
	m.c.Trace("%s is cut off from its clients; it keeps its link: %v", m.Name, keepsLink)
	if m.Network != nil {
		*m.Network = quorumdisk.Network{Link: keepsLink, Lost: !keepsLink}
	}
}

// Reconnect ends Disconnect.
func (m *Member) Reconnect() {
	if m.Network != nil {
		*m.Network = quorumdisk.Network{Link: true, Router: m.hasRouter}
	}
}

// watchNetwork tells the daemon of its network every second.
func (d *Daemon) watchNetwork() {
	d.sawRouter = d.sawRouter || d.m.Network.Router
	d.Deliver(*d.m.Network)
	d.process.After(time.Second, d.watchNetwork)
}

// yieldCycles is how many cycles a master may need to give the disk up, beyond the token timeout: to notice the
// fault, to see the other node come up on the disk, and to step down.
const yieldCycles = 15

// checkReach checks that a master which clients cannot reach does not keep the disk from a side that they can.
func (m *Member) checkReach() {
	now := m.c.Sim.Now()
	switch {
	case !m.withholdsDisk():
		m.withholdsSince = 0
	case m.withholdsSince == 0:
		m.withholdsSince = now
	case now > m.withholdsSince+m.Setup.RebootDelay+yieldCycles*m.Setup.Interval:
		m.c.Violate("%s has kept the disk for %v, although clients can reach only another side",
			m.Name, now-m.withholdsSince)
	}
}

// knowsOfCut reports whether the node's daemon can tell that the node is cut off from its clients.
func (m *Member) knowsOfCut() bool {
	if m.Network == nil {
		return false
	}
	d := m.Host.Daemon()
	if d == nil || !d.looks {
		return false
	}
	lostRouter := d.sawRouter && !m.Network.Router
	return !m.Network.Link || lostRouter
}

// withholdsDisk reports whether the node is a master that can tell that it is cut off from the clients, while the
// disk works for all, and the nodes that clients reach are in other rings and have enough votes.
func (m *Member) withholdsDisk() bool {
	cutOffMaster := m.knowsOfCut() && m.Host.Daemon().master == int(m.ID)
	if !cutOffMaster || m.c.Faulty() {
		return false
	}
	_, ring := m.c.Sim.Ring(m.ID)
	votes, better := m.Setup.Votes, false
	for _, o := range m.c.Members {
		other := o.Host.Daemon()
		if !o.Host.Executes() {
			return false
		}
		if !other.looks || o.knowsOfCut() {
			continue
		}
		if slices.Contains(ring, o.ID) {
			return false // The services can move there.
		}
		if o.Network.Router == o.hasRouter && other.Report().State == quorumdisk.StateRunning {
			votes, better = votes+m.Setup.NodeVotes[o.ID], true
		}
	}
	return better && votes >= m.Setup.Quorum
}
