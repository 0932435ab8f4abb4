package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
)

// stretched is a cluster in the sites a and b, for the stories in which the quorum disk follows the services.
type stretched struct {
	paused
	a, b []DiskNode
}

// playStretched plays a story with several seeds, on sites with so many nodes. n1 is the first master.
func playStretched(t *testing.T, name string, a, b int, remote bool, story func(stretched)) {
	t.Helper()
	t.Run(fmt.Sprintf("%s, %d+%d, remote %v", name, a, b, remote), func(t *testing.T) {
		t.Parallel()
		for seed := uint64(1); seed <= max(2, *allSeeds/100); seed++ {
			q := baseDisk()
			q.Remote, q.Fencing, q.Watchdog, q.MasterWins = remote, true, watchdogTimeout, a+b == 2
			c := DiskOnly{Seed: seed, Nodes: a + b, Quorumdisk: q}.Build()
			s := stretched{paused{c, t}, c.Nodes[:a], c.Nodes[a:]}
			for _, site := range [][]DiskNode{s.a, s.b} {
				for _, n := range site {
					n.Setup.Site = quorumdisk.MaskOf(int(site[0].ID), int(site[len(site)-1].ID))
					n.Boot()
					s.wait(time.Second)
				}
			}
			s.wait(40 * time.Second)
			story(s)
			s.wait(0)
		}
	})
}

// wait lets d pass, and a random part of a cycle.
func (s stretched) wait(d time.Duration) {
	s.t.Helper()
	s.Run(d + s.w.upTo(time.Second))
	if len(s.Result.Violations) > 0 {
		s.fail("broken: %q", s.Result.Violations)
	}
}

func (s stretched) cutLink() {
	var ids []cluster.NodeID
	for _, n := range s.a {
		ids = append(ids, n.ID)
	}
	s.Sim.Partition(ids)
}

func (n DiskNode) isMaster() bool { return n.Daemon() != nil && n.Daemon().Master() == int(n.ID) }

func (n DiskNode) weigh(weight int) { n.Daemon().Deliver(quorumdisk.Weight{Weight: weight}) }

// leave stops a node in order.
func (s stretched) leave(n DiskNode) {
	n.Daemon().Deliver(quorumdisk.Stop{})
	s.until(time.Minute, "the stop", func() bool { return n.Daemon() == nil })
	s.Sim.Stop(n.ID)
	n.Crash()
}

// guardQuorum fails the story if one of the nodes is told from now on that it has no quorum.
func (s stretched) guardQuorum(nodes ...DiskNode) {
	for _, n := range nodes {
		e, err := s.Sim.Engine(n.ID)
		if err == nil {
			_, err = e.Watch(func(ev cluster.Event) {
				if q, is := ev.(cluster.Quorum); is && !q.Quorate {
					s.Violate("%s has lost quorum", n.Name)
				}
			})
		}
		if err != nil {
			s.fail("watch %s: %v", n.Name, err)
		}
	}
}

// loseSiteA lets site b take over. The link stays cut.
func (s stretched) loseSiteA() {
	s.cutLink()
	for _, n := range s.a {
		n.Crash()
	}
	s.wait(time.Minute)
}

func (s stretched) bootSiteA() {
	for _, n := range s.a {
		n.Boot()
	}
}

// staysInB checks that site a never gets the disk, and that the last node has quorum in the end.
func (s stretched) staysInB() {
	s.t.Helper()
	taken := func() bool { return slices.ContainsFunc(s.a, DiskNode.isMaster) }
	s.Sim.Until(2*time.Minute, taken)
	if taken() || !s.quorate(s.b[len(s.b)-1]) {
		s.fail("site b has lost the disk")
	}
}

// TestDiskMaster_Stays: nodes that have booted behind a cut do not take the disk from the side that is at work.
func TestDiskMaster_Stays(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		sizes []int
		fault func(s stretched, master DiskNode)
	}{
		{"the master dies", []int{2}, func(s stretched, n DiskNode) { s.guardQuorum(s.b[1]); n.Crash() }},
		{"the master leaves", []int{2}, func(s stretched, n DiskNode) { s.guardQuorum(s.b[1]); s.leave(n) }},
		{"the master dies as the other daemons start", []int{2}, func(s stretched, n DiskNode) {
			for i, other := range s.a {
				other.Daemon().Deliver(quorumdisk.Stop{})
				other.Launch(time.Duration(24+4*i) * time.Second)
			}
			s.wait(19 * time.Second)
			s.guardQuorum(s.b[1])
			n.Crash()
		}},
		{"the master reboots", []int{1, 2}, func(s stretched, n DiskNode) {
			n.Crash()
			s.Sim.After(s.w.upTo(25*time.Second), n.Boot)
		}},
		{"the master loses its path", []int{1, 2}, func(s stretched, n DiskNode) {
			s.cut(n, disksim.PathHangs, 20*time.Second)
		}},
		{"all survivors restart qdiskd", []int{1, 2}, func(s stretched, _ DiskNode) {
			for _, n := range s.b {
				n.Daemon().Deliver(quorumdisk.Stop{})
				n.Launch(25 * time.Second)
			}
		}},
	} {
		for _, size := range tc.sizes {
			for _, remote := range []bool{false, true} {
				playStretched(t, tc.name, size, size, remote, func(s stretched) {
					s.loseSiteA()
					s.bootSiteA()
					s.wait(20 * time.Second)
					tc.fault(s, s.b[0])
					s.staysInB()
				})
			}
		}
	}
	playStretched(t, "the master is back behind the cut before its eviction", 1, 1, true, func(s stretched) {
		s.cutLink()
		s.a[0].Crash()
		s.Sim.After(time.Second, s.a[0].Boot)
		s.staysInB()
	})
}

// TestDiskMaster_Always: some node becomes the master, whatever the ranks are.
func TestDiskMaster_Always(t *testing.T) {
	t.Parallel()
	playStretched(t, "the winning site is lost too", 2, 1, true, func(s stretched) {
		s.loseSiteA()
		s.bootSiteA()
		s.wait(20 * time.Second)
		s.b[0].Crash()
		s.until(80*time.Second, "a master", s.a[0].isMaster)
	})
}

// TestDiskMaster_Follows: the side with the services wins a cut, and no event during the handover costs quorum.
func TestDiskMaster_Follows(t *testing.T) {
	t.Parallel()
	for _, size := range [][2]int{{1, 1}, {2, 1}, {2, 2}} {
		playStretched(t, "a cut", size[0], size[1], true, func(s stretched) {
			s.guardQuorum(s.b...)
			s.a[0].weigh(2*len(s.b) - 1) // The sum of a site counts.
			for _, n := range s.b {
				n.weigh(2)
			}
			s.wait(15 * time.Second)
			s.cutLink()
			s.staysInB()
		})
	}
	playStretched(t, "the larger site wins a tie", 1, 2, true, func(s stretched) {
		s.cutLink()
		s.staysInB()
	})
	for name, end := range map[string]func(stretched, DiskNode){
		"leaves": stretched.leave, "dies": func(_ stretched, n DiskNode) { n.Crash() },
	} {
		for _, nodes := range []int{2, 3} {
			playStretched(t, "a node "+name, nodes-1, 1, false, func(s stretched) {
				i := s.Rand.IntN(nodes)
				s.guardQuorum(slices.Delete(slices.Clone(s.Nodes), i, i+1)...)
				for delay := range 12 {
					s.Nodes[s.a[0].Daemon().Master()%nodes].weigh(2 << delay)
					s.wait(time.Duration(delay) * time.Second)
					end(s, s.Nodes[i])
					s.wait(25 * time.Second)
					s.Nodes[i].Boot()
					s.wait(25 * time.Second)
				}
			})
		}
	}
	playStretched(t, "the ring is broken already", 1, 1, true, func(s stretched) {
		s.guardQuorum(s.a...)
		s.cutLink()
		s.b[0].weigh(1)
		s.wait(time.Minute)
	})
}

// unharmed checks that all nodes keep their daemons and quorum for a time, and then agree on a master.
func (s stretched) unharmed(d time.Duration) {
	s.t.Helper()
	s.keep(d+40*time.Second, s.Nodes...)
	if s.Settled() != "" {
		s.fail("%s", s.Settled())
	}
}

// TestDiskRemote: no fault of a remote disk, or of the paths to it, resets a member.
func TestDiskRemote(t *testing.T) {
	t.Parallel()
	for _, size := range [][2]int{{1, 1}, {2, 1}, {2, 2}} {
		playStretched(t, "paths", size[0], size[1], true, func(s stretched) {
			for _, nodes := range [][]DiskNode{s.a, s.b, s.Nodes} {
				for _, d := range []time.Duration{3 * time.Second, 7 * time.Second, time.Minute} {
					for _, n := range nodes {
						s.cut(n, disksim.PathFails+disksim.Path(s.Rand.IntN(2)), d+s.w.upTo(d/2))
					}
					s.unharmed(d * 3 / 2)
				}
			}
		})
		playStretched(t, "content", size[0], size[1], true, func(s stretched) {
			first := s.Disk.Snapshot()
			s.loseSiteA()
			withNotices := s.Disk.Snapshot()
			s.Sim.Heal()
			s.bootSiteA()
			s.wait(time.Minute)
			for _, change := range []func(){first, withNotices, s.Disk.Erase} {
				for _, away := range []time.Duration{0, 20 * time.Second} {
					s.SetAllPaths(disksim.PathHangs)
					s.keep(away, s.Nodes...)
					change()
					s.SetAllPaths(disksim.PathGood)
					s.unharmed(0)
				}
			}
		})
	}
	playStretched(t, "an hour", 1, 1, true, func(s stretched) {
		s.cut(s.a[0], disksim.PathHangs, time.Hour)
		s.unharmed(time.Hour)
	})
}

// TestDiskRemote_OldVote: the master's site loses its path behind a cut. The daemon of its other member dies with a
// vote, at once or when its path is back. The simulation checks that the votes never count on both sides.
func TestDiskRemote_OldVote(t *testing.T) {
	t.Parallel()
	for _, ms := range []int{0, 6500, 7000, 7250, 7500, 7750, 8000, 12000} {
		back := time.Duration(ms) * time.Millisecond
		playStretched(t, fmt.Sprint("back after ", back), 2, 2, true, func(s stretched) {
			s.b[0].Impatient, s.b[1].Impatient = true, true // Site b then bids as early as it can.
			s.cutLink()
			s.wait(30 * time.Second)
			member := s.a[1]
			s.a[0].Port.SetPath(disksim.PathHangs)
			member.Port.SetPath(disksim.PathFails)
			s.Run(back)
			member.Port.SetPath(disksim.PathGood)
			s.Sim.Until(2*time.Second, func() bool { return s.quorate(member) })
			member.Kill(0)
			s.until(time.Minute, "quorum in site b", func() bool { return s.quorate(s.b[0]) })
		})
	}
}
