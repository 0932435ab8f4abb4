package disksim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
)

// This file simulates the network between a node and its clients, and checks one rule. If the cluster splits, and
// clients cannot reach the master of the quorum disk, that master must give the disk up to a side that they can reach.

// Watch makes the node's next daemon monitor the network to the clients; Daemon.looks is true for such a daemon.
// router says whether that network has a router that answers.
func (m *Member) Watch(router bool) {
	m.Network, m.hasRouter = &quorumdisk.Network{}, router
	m.Reconnect()
}

// Disconnect cuts the node off from its clients, but not from the other nodes. With keepsLink, the interface stays up,
// and only the silence of a router can reveal the fault.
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
	// RebootDelay is the token timeout.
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
	// Add the votes of the nodes that clients can reach to those of the disk.
	votes, anyReachable := m.Setup.Votes, false
	for _, o := range m.c.Members {
		other := o.Host.Daemon() // It is not nil, because Faulty counts a missing daemon as a fault.
		if !o.Host.Executes() {
			return false
		}
		if !other.looks || o.knowsOfCut() {
			continue
		}
		if slices.Contains(ring, o.ID) {
			return false // The services can move there.
		}
		// A router that has never answered this daemon escapes knowsOfCut, but the node is cut off all the same.
		if o.Network.Router == o.hasRouter && other.Report().State == quorumdisk.StateRunning {
			votes, anyReachable = votes+m.Setup.NodeVotes[o.ID], true
		}
	}
	return anyReachable && votes >= m.Setup.Quorum
}
