package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
)

// baseDisk is a configuration with the defaults of qdisk(5) for a token of 10 s.
func baseDisk() quorumdisk.Config {
	return quorumdisk.Config{
		Interval: time.Second, TKO: 4, TKOUp: 2, UpgradeWait: 2, MasterWait: 3, Reboot: true, AllowKill: true,
		VoteTimeout: 10 * time.Second, SyncTimeout: 3 * time.Second,
	}
}

// randomDisk is a configuration of a seed.
func randomDisk(seed uint64) DiskOnly {
	r := rand.New(rand.NewPCG(seed, 1))
	q := baseDisk()
	q.TKO = 3 + r.IntN(4)
	q.TKOUp = max(2, q.TKO/3)
	q.MasterWait = max(q.TKO/2, q.TKOUp+1)
	q.UpgradeWait = 1 + r.IntN(2)
	q.IOTimeout, q.Paranoid, q.AllowKill = r.IntN(4) == 0, r.IntN(8) == 0, r.IntN(4) != 0
	q.Reboot = r.IntN(4) != 0
	if r.IntN(6) == 0 {
		q.MaxErrorCycles = 3
	}
	c := DiskOnly{Seed: seed, Nodes: 2 + r.IntN(3), Quorumdisk: q}
	if c.Nodes == 2 {
		c.Quorumdisk.MasterWins = r.IntN(2) == 0
	}
	if r.IntN(2) == 0 {
		c.Quorumdisk.Watchdog = time.Duration(8+r.IntN(20)) * time.Second
		c.Votes = 1 + r.IntN(c.Nodes-1)
	}
	return c
}

// TestDiskOnly: the disk's votes never count in two partitions, whatever happens, and there is one master in the end.
// Half of the seeds have watchdogs, which must keep their rules.
func TestDiskOnly(t *testing.T) {
	t.Parallel()
	sum, _ := play(t, 20_000, 200, func(seed uint64, trace bool) *Result { return randomDisk(seed).Run(trace) })
	if sum.Disk == nil || sum.Disk.Kills == 0 {
		t.Errorf("no daemon was killed: %+v", sum.Disk)
	}
}

// TestDiskOnly_Pause is TestDiskOnly for storage that may pause.
func TestDiskOnly_Pause(t *testing.T) {
	t.Parallel()
	play(t, 10_000, 100, func(seed uint64, trace bool) *Result {
		c := randomDisk(seed)
		c.Quorumdisk.MaxPause, c.Quorumdisk.Remote = time.Duration(5+seed%60)*time.Second, seed%4 == 0
		return c.Run(trace)
	})
}

// TestDiskOnly_Update is TestDiskOnly for a cluster in which only some nodes allow a pause, as during an update.
func TestDiskOnly_Update(t *testing.T) {
	t.Parallel()
	story := func(seed uint64, trace bool) *Result {
		c := randomDisk(seed)
		c.Quorumdisk.MaxPause, c.Strict = time.Minute, quorumdisk.Mask(1+seed%6)
		if seed%5 < 2 {
			c.Quorumdisk.Fencing, c.Quorumdisk.Watchdog = true, 15*time.Second
		}
		return c.Run(trace)
	}
	replay(t, story, 595)
	play(t, 10_000, 50, story)
}

// TestDiskOnly_Remote is TestDiskOnly for a remote disk, with ranks that change.
func TestDiskOnly_Remote(t *testing.T) {
	t.Parallel()
	play(t, 10_000, 100, func(seed uint64, trace bool) *Result {
		c := randomDisk(seed)
		c.Quorumdisk.Remote = true
		return c.Run(trace)
	})
}

// TestDiskOnly_Fence: whatever happens, and whoever fences whom, a node that counts as fenced is off.
func TestDiskOnly_Fence(t *testing.T) {
	t.Parallel()
	_, counts := play(t, 5000, 50, func(seed uint64, trace bool) *Result {
		c := randomDisk(seed)
		c.Quorumdisk.Fencing, c.Quorumdisk.Watchdog = true, time.Duration(8+seed%20)*time.Second
		c.Quorumdisk.MaxPause = time.Duration(seed%3/2*(5+seed%40)) * time.Second
		return c.Run(trace)
	})
	if counts["fenced"] == 0 {
		t.Error("no node was fenced, so this test has seen nothing")
	}
}

// TestDiskOnly_Fenced: neither maintenance mode nor a member that was off lets two sides have quorum, or a running
// node count as fenced.
func TestDiskOnly_Fenced(t *testing.T) {
	t.Parallel()
	_, counts := play(t, 5000, 50, func(seed uint64, trace bool) *Result {
		c := randomDisk(seed)
		q := &c.Quorumdisk
		c.Fenced, q.MaxPause = true, time.Minute
		q.Fencing, q.Watchdog = seed%4 != 0, time.Duration(15+seed%15)*time.Second
		return c.Run(trace)
	})
	if counts["fenced"] == 0 {
		t.Error("no node was fenced, so this test has seen nothing")
	}
}

// TestDiskOnly_Cables is TestDiskOnly for nodes that lose the clients' network. None of them keeps the disk from a
// side that clients can reach. The seeds mix that with ranks, remote disks, leases and fencing.
func TestDiskOnly_Cables(t *testing.T) {
	t.Parallel()
	play(t, 10_000, 100, func(seed uint64, trace bool) *Result {
		c := randomDisk(seed)
		q := &c.Quorumdisk
		c.Cables, q.RebootDelay, q.Remote = true, 10*time.Second, seed%3 == 0
		if seed%5 == 0 {
			q.Fencing, q.Watchdog = true, time.Duration(8+seed%20)*time.Second
		}
		if seed%7 == 0 {
			q.MaxPause = time.Duration(5+seed%40) * time.Second
		}
		return c.Run(trace)
	})
}

// timeline returns the lines of a result, for the message of a test.
func (r *Result) timeline() string {
	var b strings.Builder
	for _, l := range r.Lines {
		fmt.Fprintln(&b, l)
	}
	return b.String()
}

// TestDiskOnly_SplitEndsSplit checks that messages flow again when a new split reunites a ring. They feed watchdogs.
func TestDiskOnly_SplitEndsSplit(t *testing.T) {
	t.Parallel()
	q := baseDisk()
	q.Watchdog = 16 * time.Second
	c := DiskOnly{Seed: 1, Nodes: 3, Quorumdisk: q}.Build()
	for _, n := range c.Nodes {
		n.Boot()
	}
	c.Run(time.Minute)
	c.SetAllPaths(disksim.PathHangs)
	c.Run(5 * time.Second)
	c.Sim.Partition([]cluster.NodeID{1})
	c.Run(3 * time.Second)
	c.Sim.Partition([]cluster.NodeID{1, 2, 3})
	c.Run(time.Minute)
	if len(c.Result.Violations) > 0 {
		t.Errorf("%q\n%s", c.Result.Violations, c.Result.timeline())
	}
}
