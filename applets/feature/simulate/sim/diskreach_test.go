package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
)

// cabled is the shape of a cluster for the stories in which the quorum disk goes where clients can reach.
type cabled struct {
	nodes int
	// votes are those of the disk, or 0 for the default.
	votes              int
	masterWins, router bool
	// old is the id of a node that does not watch its network, or 0.
	old int
}

var cabledShapes = []cabled{
	{nodes: 2, masterWins: true}, {nodes: 2}, {nodes: 3}, {nodes: 2, masterWins: true, router: true},
	{nodes: 4, router: true},
}

// playCabled plays a story with several seeds. n1 has the services, and is the master.
func playCabled(t *testing.T, name string, shape cabled, story func(s stretched, n1 DiskNode)) {
	t.Helper()
	t.Run(fmt.Sprintf("%s, %+v", name, shape), func(t *testing.T) {
		t.Parallel()
		for seed := uint64(1); seed <= max(4, *allSeeds/100); seed++ {
			q := baseDisk()
			q.Fencing, q.Watchdog, q.MasterWins = true, watchdogTimeout, shape.masterWins
			q.RebootDelay = 10 * time.Second
			c := DiskOnly{Seed: seed, Nodes: shape.nodes, Votes: shape.votes, Quorumdisk: q, FullTimeout: true}.Build()
			s := stretched{paused{c, t}, c.Nodes[:1], c.Nodes[1:]}
			for _, n := range c.Nodes {
				if int(n.ID) != shape.old {
					n.Watch(shape.router)
				}
				n.Boot()
				s.wait(0)
			}
			s.a[0].weigh(3)
			s.wait(40 * time.Second)
			story(s, s.a[0])
			s.wait(0)
		}
	})
}

// pull takes the only network from some nodes.
func (s stretched) pull(keepsLink bool, nodes ...DiskNode) {
	var parts [][]cluster.NodeID
	for _, n := range nodes {
		n.Disconnect(keepsLink)
		parts = append(parts, []cluster.NodeID{n.ID})
	}
	s.Sim.Partition(parts...)
}

func (s stretched) plugAll() {
	for _, n := range s.Nodes {
		n.Reconnect()
	}
	s.Sim.Heal()
}

// staysMaster checks that a node is the master for all of a time.
func (s stretched) staysMaster(d time.Duration, n DiskNode) {
	s.t.Helper()
	if s.Sim.Until(d, func() bool { return !n.isMaster() }) {
		s.fail("%s has given the disk up", n.Name)
	}
}

// TestDiskReach_Yields: the side that clients reach gets the disk, and never lacks quorum.
func TestDiskReach_Yields(t *testing.T) {
	t.Parallel()
	for _, shape := range append([]cabled{{nodes: 3, old: 2}, {nodes: 3, old: 3}}, cabledShapes...) {
		playCabled(t, "the cable is pulled, and plugged in again", shape, func(s stretched, n1 DiskNode) {
			s.guardQuorum(s.b...)
			s.pull(false, n1)
			s.wait(12 * time.Second)
			s.staysInB()
			s.plugAll()
			s.until(time.Minute, "the disk back with the services", n1.isMaster)
		})
		playCabled(t, "the link flaps, and then stays down", shape, func(s stretched, n1 DiskNode) {
			s.guardQuorum(s.b...)
			for range 6 {
				s.pull(false, n1)
				s.wait(s.w.upTo(7 * time.Second))
				s.plugAll()
				s.wait(2*time.Second + s.w.upTo(10*time.Second))
				s.keep(0, n1)
			}
			s.pull(false, n1)
			s.wait(12 * time.Second)
			s.staysInB()
		})
		playCabled(t, "only the clients' network is cut", shape, func(s stretched, n1 DiskNode) {
			s.guardQuorum(s.Nodes...)
			n1.Disconnect(false)
			s.wait(15 * time.Second)
			s.staysInB()
		})
	}
	for _, shape := range cabledShapes[3:] {
		playCabled(t, "the cut keeps the link", shape, func(s stretched, n1 DiskNode) {
			s.guardQuorum(s.b...)
			s.pull(true, n1)
			s.wait(12 * time.Second)
			s.staysInB()
		})
	}
	playCabled(t, "the next in line is cut off too", cabled{nodes: 3}, func(s stretched, n1 DiskNode) {
		s.guardQuorum(s.b[1])
		s.pull(false, n1, s.b[0])
		s.wait(12 * time.Second)
		s.staysMaster(time.Minute, s.b[1])
	})
	playCabled(t, "a second network is down everywhere", cabled{nodes: 2}, func(s stretched, n1 DiskNode) {
		s.guardQuorum(s.b...)
		n1.Network.Lost, s.b[0].Network.Lost = true, true
		s.staysMaster(time.Minute, n1)
		s.pull(false, n1)
		s.wait(12 * time.Second)
		s.staysInB()
	})
	playCabled(t, "one of two networks is cut", cabled{nodes: 2}, func(s stretched, n1 DiskNode) {
		s.guardQuorum(s.b...)
		n1.Network.Lost = true
		s.cutLink()
		s.wait(12 * time.Second)
		s.staysInB()
	})
	playCabled(t, "the members need the disk", cabled{nodes: 3}, func(s stretched, n1 DiskNode) {
		s.leave(s.b[1])
		s.wait(30 * time.Second)
		s.guardQuorum(s.b[0])
		n1.Disconnect(false)
		s.staysMaster(30*time.Second, n1) // The ring works, so the services can move.
		s.pull(false, n1)
		s.wait(6 * time.Second)
		s.plugAll()
		s.keep(30*time.Second, n1)
	})
}

// TestDiskReach_Stays: the master keeps the disk and its quorum unless that helps a client.
func TestDiskReach_Stays(t *testing.T) {
	t.Parallel()
	for _, shape := range cabledShapes {
		for _, keepsLink := range []bool{false, true} {
			playCabled(t, fmt.Sprint("the switch restarts, link ", keepsLink), shape, func(s stretched, n1 DiskNode) {
				s.guardQuorum(n1)
				s.pull(keepsLink, s.Nodes...)
				s.staysMaster(25*time.Second, n1)
				s.b[0].Reconnect()
				s.staysMaster(7*time.Second, n1)
				s.plugAll()
				s.staysMaster(time.Minute, n1)
			})
		}
		playCabled(t, "one port is back too late for an election", shape, func(s stretched, n1 DiskNode) {
			s.guardQuorum(n1)
			s.pull(false, s.Nodes...)
			s.staysMaster(6*time.Second, n1)
			s.b[0].Reconnect()
			s.staysMaster(7*time.Second, n1)
		})
		playCabled(t, "one port is back a moment earlier", shape, func(s stretched, n1 DiskNode) {
			s.pull(false, s.Nodes...)
			s.staysMaster(2500*time.Millisecond, n1)
			s.b[0].Reconnect()
			s.staysMaster(2*time.Second, n1)
			s.plugAll()
			s.staysMaster(time.Minute, n1)
		})
		playCabled(t, "a blink", shape, func(s stretched, n1 DiskNode) {
			s.pull(false, n1)
			s.staysMaster(1500*time.Millisecond, n1)
			s.plugAll()
			s.staysMaster(time.Minute, n1)
		})
		playCabled(t, "only the heartbeat network is cut", shape, func(s stretched, n1 DiskNode) {
			s.cutLink()
			s.staysMaster(time.Minute, n1)
			n1.Disconnect(false)
			s.staysMaster(7*time.Second, n1)
			n1.Reconnect()
			s.staysMaster(time.Minute, n1)
		})
		playCabled(t, "the others are down", shape, func(s stretched, n1 DiskNode) {
			for _, n := range s.b {
				n.Crash()
			}
			s.pull(false, n1)
			s.staysMaster(time.Minute, n1)
		})
	}
	playCabled(t, "the other node does not watch", cabled{nodes: 2, old: 2}, func(s stretched, n1 DiskNode) {
		s.pull(false, n1)
		s.staysMaster(time.Minute, n1)
	})
	playCabled(t, "the other side has too few votes", cabled{nodes: 3, votes: 1}, func(s stretched, n1 DiskNode) {
		s.pull(false, n1, s.b[0])
		s.staysMaster(time.Minute, n1)
	})
	playCabled(t, "a blink while a node is outside", cabled{nodes: 3, old: 2}, func(s stretched, n1 DiskNode) {
		s.Sim.Partition([]cluster.NodeID{3})
		s.wait(30 * time.Second)
		s.guardQuorum(n1, s.b[0])
		s.pull(false, n1, s.b[0])
		s.staysMaster(7*time.Second, n1)
		s.plugAll()
		s.staysMaster(time.Minute, n1)
	})
	playCabled(t, "a node boots while the router is down", cabledShapes[3], func(s stretched, n1 DiskNode) {
		s.b[0].Crash()
		s.pull(true, s.Nodes...)
		s.b[0].Boot()
		s.staysMaster(2*time.Minute, n1)
	})
}

// TestDiskReach_AfterTheSplit: if the master's port stays dead after a restart of the switch, it neither keeps the
// disk nor resets the others through it.
func TestDiskReach_AfterTheSplit(t *testing.T) {
	t.Parallel()
	for _, shape := range cabledShapes {
		playCabled(t, "one port stays dead", shape, func(s stretched, n1 DiskNode) {
			refused := func() {
				s.Fenced = nil
				n1.Fence(s.b[0].Member)
				s.wait(time.Second)
				if len(s.Fenced) != 1 || !strings.Contains(fmt.Sprint(s.Fenced[0].Err), "clients cannot reach") {
					s.fail("the fencing was not refused: %v", s.Fenced)
				}
			}
			s.pull(shape.router, s.Nodes...)
			s.wait(25 * time.Second)
			if !shape.router {
				refused()
			}
			for _, n := range s.b {
				n.Reconnect()
			}
			s.cutLink()
			s.wait(4 * time.Second)
			refused()
			s.until(16*time.Second, "quorum for the others", func() bool { return s.quorate(s.b[0]) })
			s.staysInB()
		})
	}
	playCabled(t, "a dead node is still fenced", cabledShapes[0], func(s stretched, n1 DiskNode) {
		s.pull(false, n1)
		s.b[0].Crash()
		s.wait(15 * time.Second)
		n1.Fence(s.b[0].Member)
		s.until(time.Minute, "the fencing", func() bool { return len(s.Fenced) > 0 })
		if s.Fenced[0] != (quorumdisk.Fenced{Node: 2}) {
			s.fail("%v", s.Fenced)
		}
	})
}
