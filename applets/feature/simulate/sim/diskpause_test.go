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

// paused is a cluster whose storage may pause for a minute, with all that resets a node. n1 is the master.
type paused struct {
	*DiskCluster
	t *testing.T
}

// newPaused boots the first up of so many nodes.
func newPaused(t *testing.T, seed uint64, nodes, up int) paused {
	t.Helper()
	q := baseDisk()
	q.MaxPause, q.Watchdog, q.MasterWins = time.Minute, watchdogTimeout, nodes == 2
	q.IOTimeout, q.Paranoid, q.Fencing = seed%2 == 0, seed%2 == 0, seed%3 == 0
	if seed%5 == 0 {
		q.Watchdog, q.Fencing, q.MaxErrorCycles = 0, false, 3
	}
	p := paused{DiskOnly{Seed: seed, Nodes: nodes, Quorumdisk: q}.Build(), t}
	for _, n := range p.Nodes[:up] {
		n.Boot()
		p.Run(15 * time.Second)
	}
	p.Run(2 * time.Minute)
	return p
}

func (p paused) fail(format string, args ...any) {
	p.t.Helper()
	p.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), p.Result.timeline())
}

// cut takes the disk from a node for a time, which begins within a second.
func (p paused) cut(n DiskNode, path disksim.Path, d time.Duration) {
	from := time.Duration(p.Rand.Int64N(int64(time.Second)))
	p.Sim.After(from, func() { n.Port.SetPath(path) })
	p.Sim.After(from+d, func() { n.Port.SetPath(disksim.PathGood) })
}

// keep runs for a time in which these nodes must have a daemon and quorum. A new ring may wait for their votes.
func (p paused) keep(d time.Duration, nodes ...DiskNode) {
	p.t.Helper()
	lacks := func(n DiskNode) bool { return n.Daemon() == nil || !p.quorate(n) }
	p.Sim.Until(d, func() bool { return len(p.Result.Violations) > 0 || slices.ContainsFunc(nodes, lacks) })
	if i := slices.IndexFunc(nodes, lacks); i >= 0 || len(p.Result.Violations) > 0 {
		p.fail("node %d has lost its daemon or its quorum; broken: %q", i+1, p.Result.Violations)
	}
}

func (p paused) quorate(n DiskNode) bool {
	quorate, _ := p.Sim.Votes(n.ID)
	return quorate && n.Host.Executes()
}

// until runs until a condition holds, which must not take longer than limit.
func (p paused) until(limit time.Duration, what string, holds func() bool) {
	p.t.Helper()
	p.Sim.Until(limit, holds)
	if !holds() || len(p.Result.Violations) > 0 {
		p.fail("%s: not within %v; broken: %q", what, limit, p.Result.Violations)
	}
}

// aloneWithVotes reports whether a node has quorum in a ring of its own.
func (p paused) aloneWithVotes(n DiskNode) func() bool {
	return func() bool {
		_, ring := p.Sim.Ring(n.ID)
		return len(ring) == 1 && p.quorate(n)
	}
}

// TestDiskPause_All: a pause for all nodes costs nothing, whenever each gets the disk back, and even if they need its
// votes. Nor does a second pause.
func TestDiskPause_All(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= max(10, *allSeeds/20); seed++ {
		for _, size := range [][2]int{{2, 2}, {3, 3}, {2, 1}, {3, 2}} {
			p := newPaused(t, seed, size[0], size[1])
			up := p.Nodes[:size[1]]
			for _, path := range []disksim.Path{disksim.PathHangs, disksim.PathFails} {
				for _, n := range up {
					p.cut(n, path, time.Minute-time.Duration(p.Rand.IntN(2)*p.Rand.IntN(60))*time.Second)
				}
				p.keep(90*time.Second, up...)
			}
			if p.Stats.Evictions > 0 || len(up) == len(p.Nodes) && p.Settled() != "" {
				p.fail("seed %d: %d evictions; %s", seed, p.Stats.Evictions, p.Settled())
			}
		}
	}
}

// TestDiskPause_One: a node that alone loses the disk goes down after the pause, and the other one goes on.
func TestDiskPause_One(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 4; seed++ {
		for lost := range 2 {
			for _, nodes := range []int{2, 3} {
				p := newPaused(t, seed, nodes, 2)
				victim, other := p.Nodes[lost], p.Nodes[1-lost]
				p.cut(victim, disksim.PathFails+disksim.Path(seed/3), time.Hour)
				p.keep(time.Minute, victim, other)
				p.until(30*time.Second, "the end of the victim", func() bool { return !victim.h.poweredOn })
				p.until(30*time.Second, "quorum without it", p.aloneWithVotes(other))
			}
		}
	}
}

// TestDiskPause_Crash: the failure of a master takes no longer for the setting, even if both nodes had a lease.
func TestDiskPause_Crash(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{2, 3} {
		p := newPaused(t, 1, nodes, 2)
		p.Nodes[0].Crash()
		p.until(30*time.Second, "quorum without the master", p.aloneWithVotes(p.Nodes[1]))
	}
}

// TestDiskPause_Split: a node that has the disk but not the network gets no votes while a paused one keeps them.
func TestDiskPause_Split(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 5; seed++ {
		p := newPaused(t, seed, 2, 1)
		p.Sim.Partition([]cluster.NodeID{1})
		p.Nodes[1].Boot()
		p.Run(time.Duration(seed%2) * 20 * time.Second)
		p.cut(p.Nodes[0], disksim.PathHangs, time.Hour)
		p.keep(25*time.Second, p.Nodes[0])
		// If it has seen heartbeats, its next daemon finds only the eviction notice.
		p.Nodes[1].Daemon().Deliver(quorumdisk.Stop{})
		p.Nodes[1].Launch(5 * time.Second)
		p.keep(35*time.Second, p.Nodes[0])
		p.until(2*time.Minute, "quorum of the node with the disk", p.aloneWithVotes(p.Nodes[1]))
	}
}

// newTyped boots the cluster that "haobox quorum disk add" makes. n1 is the master.
func newTyped(t *testing.T, seed uint64, nodes int) paused {
	t.Helper()
	q := baseDisk()
	q.MaxPause, q.Watchdog, q.MasterWins, q.Fencing = time.Minute, watchdogTimeout, nodes == 2, true
	p := paused{DiskOnly{Seed: seed, Nodes: nodes, Quorumdisk: q, FullTimeout: true}.Build(), t}
	for _, n := range p.Nodes {
		n.Boot()
		p.Run(15*time.Second + p.w.upTo(time.Second))
	}
	p.Run(15 * time.Second)
	return p
}

// keepPower runs for a time in which these nodes must not go down.
func (p paused) keepPower(d time.Duration, nodes ...DiskNode) {
	p.t.Helper()
	p.Run(d)
	i := slices.IndexFunc(nodes, func(n DiskNode) bool { return !n.h.poweredOn })
	if i >= 0 || len(p.Result.Violations) > 0 {
		p.fail("node %d has gone down; broken: %q", i+1, p.Result.Violations)
	}
}

// TestDiskPause_AfterALoss: the master keeps its quorum through a pause that begins before the ring has dropped a
// failed member. Nobody has to prove that one off.
func TestDiskPause_AfterALoss(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 6; seed++ {
		p := newTyped(t, seed, 2+int(seed%2))
		left := p.Nodes[:len(p.Nodes)-1]
		p.Nodes[len(left)].Crash()
		p.Run(3 * time.Second)
		for _, n := range left {
			p.cut(n, disksim.PathHangs, time.Minute)
		}
		p.until(20*time.Second, "quorum in the new ring", func() bool {
			_, ring := p.Sim.Ring(1)
			return len(ring) == len(left) && !slices.ContainsFunc(left, func(n DiskNode) bool { return !p.quorate(n) })
		})
		p.keep(90*time.Second, left...)
	}
}

// TestDiskPause_AfterAnEviction: the evicted node goes down without reading its notice, and the other one keeps its
// quorum through a pause that begins at that moment.
func TestDiskPause_AfterAnEviction(t *testing.T) {
	t.Parallel()
	for lost := range 2 {
		p := newTyped(t, 1, 2)
		victim, other := p.Nodes[lost], p.Nodes[1-lost]
		p.cut(victim, disksim.PathHangs, time.Hour)
		p.until(90*time.Second, "the end of the victim", func() bool { return !victim.h.poweredOn })
		if !strings.Contains(p.Result.timeline(), "its qdiskd reboots it: evicted by node") {
			p.fail("%s has not rebooted for its eviction", victim.Name)
		}
		p.Run(100 * time.Millisecond) // The heartbeat that follows the notice has the lease.
		p.cut(other, disksim.PathHangs, time.Minute)
		p.until(20*time.Second, "quorum without it", p.aloneWithVotes(other))
		p.keep(90*time.Second, other)
	}
}

// TestDiskPause_WithALoss: one event takes a node and pauses the storage. The other node has no lease. It stays up if
// the lost one is known to be off, and otherwise its watchdog keeps its guarantee.
func TestDiskPause_WithALoss(t *testing.T) {
	t.Parallel()
	for lost := range 2 {
		p := newTyped(t, 1, 2)
		other := p.Nodes[1-lost]
		p.LogOff(p.Nodes[lost])
		p.cut(other, disksim.PathHangs, time.Minute)
		p.keepPower(time.Minute, other)
		p.until(30*time.Second, "quorum after the pause", p.aloneWithVotes(other))

		p = newTyped(t, 1, 2)
		other = p.Nodes[1-lost]
		p.Nodes[lost].Crash()
		p.cut(other, disksim.PathHangs, time.Minute)
		p.until(watchdogTimeout+time.Second, "the reset", func() bool { return !other.h.poweredOn })
	}
}

// TestDiskPause_OldProof: a node that was off and has come back may fence again, so the proof no longer counts.
func TestDiskPause_OldProof(t *testing.T) {
	t.Parallel()
	for _, late := range []bool{false, true} {
		p := newTyped(t, 1, 2)
		n1, n2 := p.Nodes[0], p.Nodes[1]
		oldRing, _ := p.Sim.Ring(n2.ID)
		p.LogOff(n1)
		p.Run(20 * time.Second)
		n1.Boot()
		p.Run(30 * time.Second)
		if late {
			n2.Daemon().Deliver(quorumdisk.ProvenOff{Node: 1, Ring: oldRing.Seq})
		}
		p.Sim.Partition([]cluster.NodeID{2})
		n2.Port.SetPath(disksim.PathHangs)
		p.until(watchdogTimeout+time.Second, "the reset", func() bool { return !n2.h.poweredOn })
	}
}

// TestDiskPause_Long: after a common loss of any length, the paths may come back a minute apart.
func TestDiskPause_Long(t *testing.T) {
	t.Parallel()
	for late := range 2 {
		p := newTyped(t, 1, 2)
		p.cut(p.Nodes[1-late], disksim.PathHangs, 5*time.Minute)
		p.cut(p.Nodes[late], disksim.PathHangs, 5*time.Minute+50*time.Second)
		p.keep(7*time.Minute, p.Nodes...)
		if p.Stats.Evictions > 0 || p.Settled() != "" {
			p.fail("%d evictions; %s", p.Stats.Evictions, p.Settled())
		}
	}
}
