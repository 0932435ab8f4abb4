package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
)

// watchdogTimeout is that of the watchdogs in the stories. It outlasts a new ring, as the default does.
const watchdogTimeout = 30 * time.Second

// fenceCluster is a cluster with fence_qdisk, in which n1 is the master and fences the last node.
type fenceCluster struct {
	*DiskCluster
	fencer, victim DiskNode
}

func newFenceCluster(nodes, votes int) fenceCluster {
	q := baseDisk()
	q.Fencing, q.Watchdog, q.MasterWins, q.AllowKill, q.Reboot = true, watchdogTimeout, nodes == 2, false, false
	w := DiskOnly{Seed: 1, Nodes: nodes, Votes: votes, Quorumdisk: q}.Build()
	w.Nodes[0].Boot()
	w.Run(15 * time.Second)
	for _, n := range w.Nodes {
		n.Boot()
	}
	w.Run(30 * time.Second)
	return fenceCluster{w, w.Nodes[0], w.Nodes[nodes-1]}
}

// cutOff takes a node from the network, and waits until the others have a new ring.
func (s fenceCluster) cutOff(n DiskNode) {
	s.Sim.Partition([]cluster.NodeID{n.ID})
	s.Sim.Until(time.Minute, func() bool {
		_, ring := s.Sim.Ring(s.fencer.ID)
		return len(ring) < len(s.Nodes)
	})
	s.Run(time.Second)
}

func (s fenceCluster) fence() { s.fencer.Fence(s.victim.Member) }

// stop stops a daemon in order.
func (s fenceCluster) stop(n DiskNode) {
	n.Daemon().Deliver(quorumdisk.Stop{})
	s.Sim.Until(2*watchdogTimeout, func() bool { return n.Daemon() == nil })
}

// bootWithoutDaemon boots a machine whose qdiskd does not start.
func (s fenceCluster) bootWithoutDaemon(n DiskNode) {
	n.Crash()
	n.h.bootCount++
	n.h.poweredOn, n.h.engineUp = true, true
	s.Sim.Start(n.ID)
	s.Run(time.Minute)
}

// TestDiskFence plays one story for each rule of fence_qdisk. The simulation checks that a fenced node is really off.
func TestDiskFence(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		nodes int
		play  func(s fenceCluster)
		// want is in the error of the last result; "<nil>" is a success.
		want string
		runs bool // the victim, in the end
	}{
		{"the victim is gone", 2, func(s fenceCluster) {
			s.victim.Crash()
			s.cutOff(s.victim)
			s.fence()
		}, "<nil>", false},
		{"the master is gone", 2, func(s fenceCluster) {
			s.fencer, s.victim = s.victim, s.fencer
			s.victim.Crash()
			s.Run(time.Minute)
			s.fence()
		}, "<nil>", false},
		{"the victim hangs", 3, func(s fenceCluster) {
			s.victim.Freeze()
			s.cutOff(s.victim)
			s.fence()
			s.Sim.After(4*watchdogTimeout, s.victim.Thaw)
		}, "<nil>", false},
		{"the victim reads the notice", 2, func(s fenceCluster) {
			s.cutOff(s.victim)
			s.fence()
			s.Run(5 * time.Second)
			if s.victim.h.poweredOn {
				s.Violate("the victim has not rebooted")
			}
		}, "<nil>", false},
		{"the victim can write but not read the fence blocks", 2, func(s fenceCluster) {
			s.cutOff(s.victim)
			s.victim.Port.FenceFails = true
			s.fence()
		}, "<nil>", false},
		{"the victim's daemon hangs, and is killed in the last moment", 2, func(s fenceCluster) {
			s.cutOff(s.victim)
			s.victim.Port.FenceFails = true
			s.fence()
			s.Run(watchdogTimeout/3 + watchdogTimeout - 3*time.Second)
			s.victim.Kill(0)
		}, "<nil>", false},
		{"a member without the disk goes on", 3, func(s fenceCluster) {
			s.victim.Port.SetPath(disksim.PathFails)
			s.fence()
		}, "still a member", true},
		{"a member without the disk leaves late", 3, func(s fenceCluster) {
			s.victim.Port.SetPath(disksim.PathFails)
			s.fence()
			s.Run(watchdogTimeout * 7 / 4)
			s.cutOff(s.victim)
		}, "<nil>", false},
		{"the notice comes late", 2, func(s fenceCluster) {
			s.cutOff(s.victim)
			s.Run(3 * watchdogTimeout)
			s.victim.Port.FenceFails = true
			s.fence()
		}, "<nil>", false},
		{"the notice is lost", 4, func(s fenceCluster) {
			s.cutOff(s.victim)
			s.victim.Port.FenceFails = true
			s.fence()
			s.Run(5 * time.Second)
			s.fencer.Port.FenceFails = true
			s.Disk.EraseFenceBlock(1)
			s.victim.Port.FenceFails = false
		}, "for long enough", true},
		{"the notice is overwritten", 2, func(s fenceCluster) {
			s.cutOff(s.victim)
			s.victim.Port.FenceFails = true
			s.fence()
			s.Run(5 * time.Second)
			s.Disk.EraseFenceBlock(1)
			s.victim.Port.FenceFails = false
		}, "<nil>", false},
		{"the fencer has no quorum", 2, func(s fenceCluster) {
			s.cutOff(s.victim)
			s.victim.Fence(s.fencer.Member)
			s.Run(time.Minute)
			if !s.fencer.h.poweredOn {
				s.Violate("the node without quorum has fenced the other")
			}
		}, "no quorum", true},
		{"the fencer loses its quorum to a victim without the disk", 4, func(s fenceCluster) {
			s.victim.Port.SetPath(disksim.PathHangs)
			s.fence()
			s.Run(5 * time.Second)
			s.fencer.Daemon().Deliver(quorumdisk.Score{Score: 0, Max: 1})
			s.cutOff(s.fencer)
		}, "no quorum", true},
		{"the victim was stopped", 2, func(s fenceCluster) {
			s.stop(s.victim)
			s.cutOff(s.victim)
			s.fence()
		}, "has not told", true},
		{"the victim is stopped while it is cut off", 2, func(s fenceCluster) {
			s.cutOff(s.victim)
			s.stop(s.victim)
			s.fence()
		}, "was stopped", true},
		{"it is stopped without the network and the disk", 2, func(s fenceCluster) {
			s.cutOff(s.victim)
			s.victim.Port.SetPath(disksim.PathHangs)
			s.Run(5 * time.Second)
			s.victim.Daemon().Deliver(quorumdisk.Stop{})
			s.fence()
		}, "<nil>", false},
		{"it is stopped, and cannot write its release", 2, func(s fenceCluster) {
			s.cutOff(s.victim)
			s.victim.Port.FenceFails = true
			s.stop(s.victim)
			s.fence()
		}, "<nil>", false},
		{"it is stopped without the disk, while it is being fenced", 3, func(s fenceCluster) {
			s.victim.Port.SetPath(disksim.PathFails)
			s.fence()
			s.Run(5 * time.Second)
			s.stop(s.victim)
			s.cutOff(s.victim)
		}, "was stopped", true},
		{"all are stopped without the disk", 3, func(s fenceCluster) {
			s.SetAllPaths(disksim.PathFails)
			s.stop(s.victim)
			s.fence()
		}, "has not told", true},
		{"the victim has booted without qdiskd", 3, func(s fenceCluster) {
			s.bootWithoutDaemon(s.victim)
			s.cutOff(s.victim)
			s.fence()
		}, "has not told", true},
		{"it has done so while the fencer was away", 5, func(s fenceCluster) {
			s.cutOff(s.fencer)
			s.fencer.Daemon().Deliver(quorumdisk.Score{Score: 0, Max: 1})
			s.bootWithoutDaemon(s.victim)
			s.Sim.Partition([]cluster.NodeID{s.victim.ID})
			s.Run(time.Minute)
			s.fence()
		}, "has not told", true},
		{"the fencer's ring breaks, and it does not know yet", 4, func(s fenceCluster) {
			s.victim.Crash()
			s.cutOff(s.victim)
			s.fence()
			s.Run(watchdogTimeout*3/2 - 4*time.Second)
			s.Sim.Partition([]cluster.NodeID{s.fencer.ID})
		}, "no quorum", false},
		{"the victim has only softdog", 3, func(s fenceCluster) {
			s.stop(s.victim)
			s.victim.Softdog = true
			s.victim.Launch(0)
			s.Run(time.Minute)
			s.cutOff(s.victim)
			s.fence()
		}, "has not told", true},
		{"the victim is back before the wait is over", 2, func(s fenceCluster) {
			s.victim.Crash()
			s.cutOff(s.victim)
			s.fence()
			s.Sim.Heal()
			s.victim.Boot()
		}, "<nil>", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			s := newFenceCluster(tc.nodes, 1)
			for _, n := range s.Nodes {
				if err := s.fencer.Daemon().Core().CheckFence(int(n.ID)); err != nil {
					t.Fatalf("at the start, %s cannot be fenced: %v", n.Name, err)
				}
			}
			tc.play(s)
			s.Run(6 * watchdogTimeout)
			got := "no result"
			if len(s.Fenced) > 0 {
				got = fmt.Sprint(s.Fenced[len(s.Fenced)-1].Err)
			}
			runs := !slices.ContainsFunc(s.Nodes, func(n DiskNode) bool { return !n.h.poweredOn })
			if len(s.Result.Violations) > 0 || !strings.Contains(got, tc.want) || runs != tc.runs {
				t.Errorf("got %q, want %q; all run: %v; broken: %q\n%s", got, tc.want, runs, s.Result.Violations,
					s.Result.timeline())
			}
		})
	}
}
