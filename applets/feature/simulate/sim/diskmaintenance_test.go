package sim

import (
	"testing"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/internal/cluster"
)

// maintain turns maintenance mode on, and waits as the command does.
func (p paused) maintain(d time.Duration) {
	p.t.Helper()
	for _, n := range p.Nodes {
		n.Daemon().SetMaintenance(d)
	}
	p.until(5*time.Second, "the exemptions", func() bool { return p.Nodes[0].Daemon().Core().NotExempt() == 0 })
}

// TestDiskMaintenance: whoever loses the disk or the network, nobody is evicted or reset, whatever else is configured.
func TestDiskMaintenance(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 12; seed++ {
		nodes := 2 + int(seed/7)
		p := newPaused(t, seed, nodes, nodes)
		for _, split := range []bool{false, true} {
			for _, cut := range [][]DiskNode{p.Nodes, p.Nodes[:1], p.Nodes[1:]} {
				p.maintain(time.Hour)
				if split {
					p.Sim.Partition([]cluster.NodeID{1}, []cluster.NodeID{2})
				}
				for _, n := range cut {
					n.Port.SetPath(disksim.PathFails + disksim.Path(seed%2))
				}
				p.keepPower(2*time.Minute, p.Nodes...)
				p.SetAllPaths(disksim.PathGood)
				p.Sim.Heal()
				p.until(time.Minute, "one master", func() bool { return p.problem() == "" })
			}
		}
		if p.Stats.Evictions > 0 {
			p.fail("seed %d: %d evictions", seed, p.Stats.Evictions)
		}
	}
}

// TestDiskMaintenance_Ends: a node that is still without the disk is evicted when the mode ends.
func TestDiskMaintenance_Ends(t *testing.T) {
	t.Parallel()
	p := newTyped(t, 1, 2)
	p.maintain(5 * time.Minute)
	p.Nodes[0].Port.SetPath(disksim.PathHangs)
	p.keep(4*time.Minute+50*time.Second, p.Nodes...)
	p.until(20*time.Second, "the eviction", func() bool { return !p.Nodes[0].h.poweredOn })
}

// TestDiskMaintenance_EndsOnOneSide: a node that is cut off does not hear of the mode's end. It counts as fenced only
// when its own time is over, which the simulation checks. A node that does hear of it can be fenced as ever.
func TestDiskMaintenance_EndsOnOneSide(t *testing.T) {
	t.Parallel()
	for hears, want := range map[bool]time.Duration{false: 6 * time.Minute, true: time.Minute} {
		p := newTyped(t, 1, 2)
		fencer, victim := p.Nodes[0], p.Nodes[1]
		p.maintain(5 * time.Minute)
		fencer.Daemon().SetMaintenance(0)
		if err := fencer.Daemon().Core().CheckFence(2); err != nil {
			p.fail("the moment in which the mode ends counts as a fault: %v", err)
		}
		if hears {
			victim.Daemon().SetMaintenance(0)
			p.Run(3 * time.Second)
		}
		victim.Port.SetPath(disksim.PathHangs)
		p.Run(7 * time.Second)
		if err := fencer.Daemon().Core().CheckFence(2); (err == nil) != hears {
			p.fail("it has heard of the end: %v; the check of its fencing says: %v", hears, err)
		}
		p.Sim.Partition([]cluster.NodeID{victim.ID})
		for at := 15 * time.Second; at < want; at += 5 * time.Second {
			p.Sim.After(at, func() { fencer.Fence(victim.Member) })
		}
		p.until(want, "the fencing", func() bool { return len(p.Fenced) > 0 && p.Fenced[len(p.Fenced)-1].Err == nil })
	}
}

// TestDiskMaintenance_NotWritten: a node that could not write the mode to the disk keeps its guarantee.
func TestDiskMaintenance_NotWritten(t *testing.T) {
	t.Parallel()
	p := newTyped(t, 1, 2)
	victim := p.Nodes[1]
	victim.Port.SetPath(disksim.PathHangs)
	victim.Daemon().SetMaintenance(time.Hour)
	p.Sim.Partition([]cluster.NodeID{victim.ID})
	p.until(watchdogTimeout+time.Second, "the reset", func() bool { return !victim.h.poweredOn })
}
