package disksim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/quorumdisk"
)

// timeout is that of the watchdogs in the stories. It outlasts a new ring, as the default does.
const timeout = 30 * time.Second

// story is a cluster with fence_qdisk, in which n1 is the master and fences the last node.
type story struct {
	*World
	fencer, victim *Node
}

func newStory(nodes int, trace func(string)) story {
	q := base()
	q.Fencing, q.Watchdog, q.MasterWins, q.AllowKill, q.Reboot = true, timeout, nodes == 2, false, false
	w := New(Config{Seed: 1, Nodes: nodes, Votes: 1, Quorumdisk: q, NoRestart: true, Trace: trace})
	w.Nodes[0].Boot()
	w.Run(15 * time.Second)
	for _, n := range w.Nodes {
		n.Boot()
	}
	w.Run(30 * time.Second)
	return story{w, w.Nodes[0], w.Nodes[nodes-1]}
}

// cutOff takes a node from the network, and waits until the others have a new ring.
func (s story) cutOff(n *Node) {
	s.Sim.Partition([]cluster.NodeID{n.ID})
	s.Sim.Until(time.Minute, func() bool {
		_, ring := s.Sim.Ring(s.fencer.ID)
		return len(ring) < len(s.Nodes)
	})
	s.Run(time.Second)
}

func (s story) fence() { s.fencer.Fence(s.victim) }

// stop stops a daemon in order.
func (s story) stop(n *Node) {
	n.Daemon().Deliver(quorumdisk.Stop{})
	s.Sim.Until(2*timeout, func() bool { return n.Daemon() == nil })
}

// bootWithoutDaemon boots a machine whose qdiskd does not start.
func (s story) bootWithoutDaemon(n *Node) {
	n.Crash()
	n.bootCount++
	n.up, n.boot, n.watchdogs = true, uint64(n.bootCount), nil
	s.Sim.Start(n.ID)
	s.Run(time.Minute)
}

// TestFence plays one story for each rule of docs/adr/0094. World checks that a fenced node is really off.
func TestFence(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		nodes int
		play  func(s story)
		// want is in the error of the last result; "<nil>" is a success.
		want string
		runs bool // the victim, in the end
	}{
		{"the victim is gone", 2, func(s story) {
			s.victim.Crash()
			s.cutOff(s.victim)
			s.fence()
		}, "<nil>", false},
		{"the master is gone", 2, func(s story) {
			s.fencer, s.victim = s.victim, s.fencer
			s.victim.Crash()
			s.Run(time.Minute)
			s.fence()
		}, "<nil>", false},
		{"the victim hangs", 3, func(s story) {
			s.victim.Freeze()
			s.cutOff(s.victim)
			s.fence()
			s.Sim.After(4*timeout, s.victim.Thaw)
		}, "<nil>", false},
		{"the victim reads the notice", 2, func(s story) {
			s.cutOff(s.victim)
			s.fence()
			s.Run(5 * time.Second)
			if s.victim.up {
				s.Violate("the victim has not rebooted")
			}
		}, "<nil>", false},
		{"the victim can write but not read the fence blocks", 2, func(s story) {
			s.cutOff(s.victim)
			s.victim.Port.fenceFails = true
			s.fence()
		}, "<nil>", false},
		{"the victim's daemon hangs, and is killed in the last moment", 2, func(s story) {
			s.cutOff(s.victim)
			s.victim.Port.fenceFails = true
			s.fence()
			s.Run(timeout/3 + timeout - 3*time.Second)
			s.victim.Kill(0)
		}, "<nil>", false},
		{"a member without the disk goes on", 3, func(s story) {
			s.victim.Port.SetPath(PathFails)
			s.fence()
		}, "still a member", true},
		{"a member without the disk leaves late", 3, func(s story) {
			s.victim.Port.SetPath(PathFails)
			s.fence()
			s.Run(timeout * 7 / 4)
			s.cutOff(s.victim)
		}, "<nil>", false},
		{"the notice comes late", 2, func(s story) {
			s.cutOff(s.victim)
			s.Run(3 * timeout)
			s.victim.Port.fenceFails = true
			s.fence()
		}, "<nil>", false},
		{"the notice is lost", 4, func(s story) {
			s.cutOff(s.victim)
			s.victim.Port.fenceFails = true
			s.fence()
			s.Run(5 * time.Second)
			s.fencer.Port.fenceFails, s.Disk.fence[0] = true, quorumdisk.FenceBlock{}
			s.victim.Port.fenceFails = false
		}, "for long enough", true},
		{"the notice is overwritten", 2, func(s story) {
			s.cutOff(s.victim)
			s.victim.Port.fenceFails = true
			s.fence()
			s.Run(5 * time.Second)
			s.Disk.fence[0], s.victim.Port.fenceFails = quorumdisk.FenceBlock{}, false
		}, "<nil>", false},
		{"the fencer has no quorum", 2, func(s story) {
			s.cutOff(s.victim)
			s.victim.Fence(s.fencer)
			s.Run(time.Minute)
			if !s.fencer.up {
				s.Violate("the node without quorum has fenced the other")
			}
		}, "no quorum", true},
		{"the fencer loses its quorum to a victim without the disk", 4, func(s story) {
			s.victim.Port.SetPath(PathFails)
			s.fence()
			s.Run(5 * time.Second)
			s.fencer.Daemon().Deliver(quorumdisk.Score{Score: 0, Max: 1})
			s.cutOff(s.fencer)
		}, "no quorum", true},
		{"the victim was stopped", 2, func(s story) {
			s.stop(s.victim)
			s.cutOff(s.victim)
			s.fence()
		}, "has not told", true},
		{"the victim is stopped while it is cut off", 2, func(s story) {
			s.cutOff(s.victim)
			s.stop(s.victim)
			s.fence()
		}, "was stopped", true},
		{"it is stopped without the network and the disk", 2, func(s story) {
			s.cutOff(s.victim)
			s.victim.Port.SetPath(PathHangs)
			s.Run(5 * time.Second)
			s.victim.Daemon().Deliver(quorumdisk.Stop{})
			s.fence()
		}, "<nil>", false},
		{"it is stopped, and cannot write its release", 2, func(s story) {
			s.cutOff(s.victim)
			s.victim.Port.fenceFails = true
			s.stop(s.victim)
			s.fence()
		}, "<nil>", false},
		{"it is stopped without the disk, while it is being fenced", 3, func(s story) {
			s.victim.Port.SetPath(PathFails)
			s.fence()
			s.Run(5 * time.Second)
			s.stop(s.victim)
			s.cutOff(s.victim)
		}, "was stopped", true},
		{"all are stopped without the disk", 3, func(s story) {
			s.setAllPaths(PathFails)
			s.stop(s.victim)
			s.fence()
		}, "has not told", true},
		{"the victim has booted without qdiskd", 3, func(s story) {
			s.bootWithoutDaemon(s.victim)
			s.cutOff(s.victim)
			s.fence()
		}, "has not told", true},
		{"it has done so while the fencer was away", 5, func(s story) {
			s.cutOff(s.fencer)
			s.fencer.Daemon().Deliver(quorumdisk.Score{Score: 0, Max: 1})
			s.bootWithoutDaemon(s.victim)
			s.Sim.Partition([]cluster.NodeID{s.victim.ID})
			s.Run(time.Minute)
			s.fence()
		}, "has not told", true},
		{"the fencer's ring breaks, and it does not know yet", 4, func(s story) {
			s.victim.Crash()
			s.cutOff(s.victim)
			s.fence()
			s.Run(timeout*5/2 - 3*time.Second)
			s.Sim.Partition([]cluster.NodeID{s.fencer.ID})
		}, "no quorum", false},
		{"the victim has only softdog", 3, func(s story) {
			s.stop(s.victim)
			s.victim.softdog = true
			s.victim.Launch(0)
			s.Run(time.Minute)
			s.cutOff(s.victim)
			s.fence()
		}, "has not told", true},
		{"the victim is back before the wait is over", 2, func(s story) {
			s.victim.Crash()
			s.cutOff(s.victim)
			s.fence()
			s.Sim.Heal()
			s.victim.Boot()
		}, "<nil>", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			var lines []string
			s := newStory(tc.nodes, func(line string) { lines = append(lines, line) })
			for _, n := range s.Nodes {
				if err := s.fencer.Daemon().Core().CheckFence(int(n.ID)); err != nil {
					t.Fatalf("at the start, %s cannot be fenced: %v", n.Name, err)
				}
			}
			tc.play(s)
			s.Run(6 * timeout)
			got := "no result"
			if len(s.Fenced) > 0 {
				got = fmt.Sprint(s.Fenced[len(s.Fenced)-1].Err)
			}
			runs := !slices.ContainsFunc(s.Nodes, func(n *Node) bool { return !n.up })
			if len(s.Broken) > 0 || !strings.Contains(got, tc.want) || runs != tc.runs {
				t.Errorf("got %q, want %q; all run: %v; broken: %q\n%s", got, tc.want, runs, s.Broken,
					strings.Join(lines, "\n"))
			}
		})
	}
}

// TestFence_Seeds: whatever happens, and whoever fences whom, a node that counts as fenced is off.
func TestFence_Seeds(t *testing.T) {
	t.Parallel()
	fenced, first, last := 0, uint64(1), uint64(*seeds/4)
	if *seed != 0 {
		first, last = *seed, *seed
	}
	for s := first; s <= last; s++ {
		c := random(s)
		c.Quorumdisk.Fencing, c.Quorumdisk.Watchdog = true, time.Duration(8+s%20)*time.Second
		c.Quorumdisk.MaxPause = time.Duration(s%3/2*(5+s%40)) * time.Second
		if *seed != 0 {
			c.Trace = func(line string) { fmt.Println(line) }
		}
		w := New(c)
		for _, n := range w.Nodes {
			n.Boot()
		}
		w.Run(25 * time.Second)
		const length = 4 * time.Minute
		for at := time.Duration(0); at < length; at += time.Duration(w.Rand.Int64N(int64(20 * time.Second))) {
			w.Sim.After(at, func() {
				by, victim := w.Nodes[w.Rand.IntN(c.Nodes)], w.Nodes[w.Rand.IntN(c.Nodes)]
				// As fenced does, or sometimes as a person does.
				if _, ring := w.Sim.Ring(by.ID); !slices.Contains(ring, victim.ID) || w.Rand.IntN(4) == 0 {
					by.Fence(victim)
				}
				if w.Rand.IntN(12) == 0 {
					victim.Port.fenceFails = !victim.Port.fenceFails
				}
			})
		}
		w.Chaos(length)
		if len(w.Broken) > 0 {
			t.Errorf("seed %d: %q (go test -run TestFence_Seeds -seed %[1]d replays it)", s, w.Broken)
		}
		fenced += len(slices.DeleteFunc(w.Fenced, func(f quorumdisk.Fenced) bool { return f.Err != nil }))
	}
	t.Logf("%d nodes were fenced", fenced)
	if fenced == 0 && *seed == 0 {
		t.Error("no node was fenced, so this test has seen nothing")
	}
}
