package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
)

// lose switches the victim off, and waits for the new ring.
func (s fenceCluster) lose() {
	s.victim.Crash()
	s.cutOff(s.victim)
}

// restart stops a daemon in order, and waits until the next one takes part.
func (s fenceCluster) restart(n DiskNode) {
	s.stop(n)
	n.Launch(0)
	s.Run(40 * time.Second)
}

// fenceBy fences the victim, and expects a result by that time of the story.
func (s fenceCluster) fenceBy(deadline time.Duration) {
	s.fence()
	s.Run(deadline - s.Sim.Now())
	if len(s.Fenced) == 0 {
		s.Violate("the fencer is still waiting")
	}
}

// killLate isolates the victim, and kills its daemon just before the reset.
func (s fenceCluster) killLate() {
	s.victim.Port.SetPath(disksim.PathHangs)
	s.Sim.After(watchdogTimeout-2*time.Second, func() { s.victim.Kill(time.Hour) })
	s.cutOff(s.victim)
	s.fence()
}

// TestDiskFence_SignsOfLife plays stories in which fence_qdisk waits from the victim's last sign of life. The
// simulation checks that a fenced node is really off.
func TestDiskFence_SignsOfLife(t *testing.T) {
	t.Parallel()
	const wait, slack = watchdogTimeout * 3 / 2, 3 * time.Second
	for _, tc := range []struct {
		name         string
		nodes, votes int
		play         func(s fenceCluster)
		// want is in the error of the last result; "<nil>" is a success.
		want string
	}{
		{"the master's site is lost", 4, 3, func(s fenceCluster) {
			lostAt := s.Sim.Now()
			s.fencer, s.victim = s.Nodes[2], s.Nodes[0]
			s.Nodes[1].Crash()
			s.lose()
			s.Run(10 * time.Second)
			s.Sim.After(5*time.Second, func() { s.fencer.Fence(s.Nodes[1].Member) })
			s.fenceBy(lostAt + wait + slack)
		}, "<nil>"},
		{"the ring has fed the victim for long", 2, 1, func(s fenceCluster) {
			s.victim.Port.SetPath(disksim.PathHangs)
			s.Run(2 * wait)
			s.cutOff(s.victim)
			s.fence()
		}, "<nil>"},
		{"it has done so without asking the fencer", 4, 1, func(s fenceCluster) {
			s.victim.Port.SetPath(disksim.PathHangs)
			s.Run(2 * wait)
			s.cutOff(s.victim)
			s.fence()
		}, "<nil>"},
		{"the disk has fed it for long", 2, 1, func(s fenceCluster) {
			s.cutOff(s.victim)
			s.Run(2 * wait)
			s.victim.Port.SetPath(disksim.PathHangs)
			s.fence()
		}, "<nil>"},
		{"a snapshot hides its renewals", 2, 1, func(s fenceCluster) {
			s.victim.Port.SetPath(disksim.PathHangs)
			s.Run(1500 * time.Millisecond)
			s.fencer.Port.SetPath(disksim.PathHangs)
			s.Run(100 * time.Millisecond)
			restore := s.Disk.Snapshot()
			s.victim.Port.SetPath(disksim.PathGood)
			s.Run(2 * wait)
			s.victim.Port.SetPath(disksim.PathHangs)
			s.Run(100 * time.Millisecond)
			restore()
			s.fencer.Port.SetPath(disksim.PathGood)
			s.cutOff(s.victim)
			s.Run(8 * time.Second)
			s.fence()
		}, "<nil>"},
		{"its daemon is killed late", 2, 1, fenceCluster.killLate, "<nil>"},
		{"that closes its watchdog", 2, 1, func(s fenceCluster) {
			s.victim.NoSystemd = true
			s.restart(s.victim)
			s.killLate()
		}, "<nil>"},
		{"it has booted behind the cut", 2, 1, func(s fenceCluster) {
			s.lose()
			s.victim.Boot()
			s.Run(10 * time.Second)
			s.fenceBy(s.Sim.Now() + slack)
		}, "<nil>"},
		{"that boot has had quorum", 2, 1, func(s fenceCluster) {
			s.lose()
			s.victim.Boot()
			s.fencer.Daemon().Deliver(quorumdisk.Score{Score: 0, Max: 1})
			s.Run(2 * time.Minute)
			s.victim.Daemon().Deliver(quorumdisk.Score{Score: 0, Max: 1})
			s.fencer.Daemon().Deliver(quorumdisk.Score{Score: 1, Max: 1})
			s.Run(2 * time.Minute)
			s.fence()
		}, "was stopped"},
		{"only its daemon has restarted behind the cut", 2, 1, func(s fenceCluster) {
			s.cutOff(s.victim)
			s.restart(s.victim)
			s.fence()
		}, "was stopped"},
		{"the fencer's daemon restarts", 2, 1, func(s fenceCluster) {
			s.lose()
			s.fence()
			s.Run(5 * time.Second)
			s.restart(s.fencer)
			s.fence()
		}, "<nil>"},
		{"the victim was back meanwhile, without qdiskd", 2, 1, func(s fenceCluster) {
			s.lose()
			s.Run(slack)
			s.stop(s.fencer)
			s.Sim.Heal()
			s.bootWithoutDaemon(s.victim)
			s.Check()
			s.cutOff(s.victim)
			s.fencer.Launch(0)
			s.Run(time.Minute)
			s.fence()
		}, "has not told"},
		{"a node joins, and fences", 4, 3, func(s fenceCluster) {
			s.Nodes[2].Crash()
			s.lose()
			s.fencer = s.Nodes[2]
			s.fencer.Boot()
			s.Run(time.Minute)
			s.fence()
		}, "<nil>"},
		{"the victim meets its witness, and disarms", 3, 2, func(s fenceCluster) {
			s.stop(s.fencer)
			s.cutOff(s.victim)
			s.fencer.Launch(0)
			s.Run(time.Minute)
			s.Sim.Partition([]cluster.NodeID{s.fencer.ID})
			s.Run(time.Minute)
			s.victim.Port.FenceFails = true
			s.stop(s.victim)
			s.stop(s.Nodes[1])
			s.Run(2 * time.Minute)
			s.fence()
		}, "has not told"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			s := newFenceCluster(tc.nodes, tc.votes)
			tc.play(s)
			s.Run(4 * watchdogTimeout)
			got := "no result"
			if len(s.Fenced) > 0 {
				got = fmt.Sprint(s.Fenced[len(s.Fenced)-1].Err)
			}
			if len(s.Result.Violations) > 0 || !strings.Contains(got, tc.want) {
				t.Errorf("got %q, want %q; broken: %q\n%s", got, tc.want, s.Result.Violations, s.Result.timeline())
			}
		})
	}
}

// TestDiskFence_PathAway checks that no watchdog resets a member while one site or both lack the remote disk.
func TestDiskFence_PathAway(t *testing.T) {
	t.Parallel()
	spans := []time.Duration{3 * time.Second, 40 * time.Second}
	if *long {
		spans = append(spans, time.Hour)
	}
	for nodes := 2; nodes <= 4; nodes++ {
		q := baseDisk()
		q.Fencing, q.Remote, q.Watchdog, q.MasterWins = true, true, 15*time.Second, nodes == 2
		c := DiskOnly{Seed: 1, Nodes: nodes, Quorumdisk: q}.Build()
		for _, n := range c.Nodes {
			n.Boot()
		}
		c.Run(30 * time.Second)
		for _, away := range [][]DiskNode{c.Nodes[:nodes/2], c.Nodes[nodes/2:], c.Nodes} {
			for _, span := range spans {
				for _, path := range []disksim.Path{disksim.PathFails, disksim.PathHangs} {
					for _, n := range away {
						n.Port.SetPath(path)
					}
					c.Run(span)
					c.SetAllPaths(disksim.PathGood)
					c.Run(20 * time.Second)
				}
			}
		}
		if problem := c.problem(); problem != "" || len(c.Result.Violations) > 0 {
			t.Errorf("%d nodes: %s; broken: %q\n%s", nodes, problem, c.Result.Violations, c.Result.timeline())
		}
	}
}

// TestDiskFence_LoneNode checks that a slow disk alone feeds the shortest watchdog that cluster.conf allows.
func TestDiskFence_LoneNode(t *testing.T) {
	t.Parallel()
	for _, interval := range []time.Duration{time.Second, 5 * time.Second} {
		q := baseDisk()
		q.Fencing, q.Interval, q.VoteTimeout = true, interval, 10*interval
		q.Watchdog = config.MinWatchdog(interval, q.TKO)
		c := DiskOnly{Seed: 1, Nodes: 2, Quorumdisk: q}.Build()
		c.Disk.Slow = q.ProofLimit() / 3
		c.Nodes[0].Boot()
		c.Run(1000 * interval)
		if c.Nodes[0].Daemon() == nil || len(c.Result.Violations) > 0 {
			t.Errorf("interval %v: broken: %q\n%s", interval, c.Result.Violations, c.Result.timeline())
		}
	}
}
