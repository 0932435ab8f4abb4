package disksim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/clustersim"
)

// This file injects the faults of a quorum disk, and checks its main rule: the disk's votes never count in two
// partitions. Each node's qdiskd writes heartbeats to the disk. One of them is the master, which evicts nodes that
// have stopped writing. The engine is the simulated corosync, and a ring is one of its memberships.

// Host is a machine of the simulation around a Cluster.
type Host interface {
	// Executes reports whether the machine is running and not frozen. Woke reports whether it was thawed within
	// the last RuleGrace.
	Executes() bool
	Woke() bool
	// Boot identifies the present boot of the machine. It is 0 while the machine is off.
	Boot() uint64
	// After calls do after d, unless the machine reboots first. While it is frozen, the call waits.
	After(d time.Duration, do func())
	// Daemon returns the machine's running qdiskd, or nil. StartDaemon has one started after d.
	Daemon() *Daemon
	StartDaemon(d time.Duration)
	// LoseEngine ends the machine's engine abruptly, and LeaveCluster ends it in order. Reboot takes the whole machine
	// down at once.
	LoseEngine()
	LeaveCluster()
	Reboot(reason string)
	// Publish passes a report of qdiskd to the other daemons of the same machine.
	Publish(quorumdisk.Report)
}

// Member holds a node's connection to the disk, across restarts.
type Member struct {
	ID    cluster.NodeID
	Name  string
	Host  Host
	Setup quorumdisk.Setup
	Port  *Port
	Clock *Clock
	// Softdog is true if the node has only a software watchdog, which does not prove that the node was reset.
	Softdog bool
	// Impatient makes the node's daemon read quorumdisk.StandingOutside for all nodes, as if the cluster had gone on
	// without each. So it never keeps the disk reserved for one of them.
	Impatient bool
	// Network is what its daemon finds in each second. If it is nil at the daemon's start, the daemon does not look.
	Network *quorumdisk.Network
	// NoSystemd is true if nothing keeps the watchdog open when its daemon ends.
	NoSystemd bool

	c *Cluster
	// quorateAt is when the node was last seen with quorum.
	quorateAt time.Duration
	// fails and hangs say for each heuristic whether it fails or hangs now.
	fails, hangs []bool
	// engineHangsUntil is when the node's engine answers again. watchdogExpiresAt is when a watchdog that has lost
	// its daemon expires.
	engineHangsUntil, watchdogExpiresAt time.Duration
	// quorateBoot is the last boot of the machine that had quorum.
	quorateBoot uint64
	// hasRouter is true if a router answers while the node is connected.
	hasRouter bool
	// withholdsSince is since when the node has kept the disk from a node that clients can reach, or 0.
	withholdsSince time.Duration
	// watchdogs are those that daemons have armed.
	watchdogs []*watchdog
}

// Cluster is a quorum disk with a qdiskd on every node, for simulations of whole
// clusters: the daemons, faults, and the rules of the disk. The fields are set
// before the first Add.
type Cluster struct {
	Sim *clustersim.Sim
	// Disk is the disk that all nodes share. NewDisk makes one.
	Disk *Disk
	// Rand is for faults and delays.
	Rand *rand.Rand
	// Span is the longest time that a fault lasts. Slowest is the longest time that a call to a slow disk takes.
	Span, Slowest time.Duration
	// Trace writes a line to the log of the simulation. Violate reports that a rule was broken.
	Trace, Violate func(format string, args ...any)
	// Repaired says that faults are over.
	Repaired func() bool
	Members  []*Member
	Stats    Stats
	// Fenced are the results of Member.Fence.
	Fenced []quorumdisk.Fenced

	// name is the name under which the disk registers with the engine as its quorum device.
	name string
	// voters is scratch space for Check, which is called often.
	voters []voter
	// runs counts the daemons that were started.
	runs uint64
}

// Stats counts what happened.
type Stats struct {
	// Faults of the disk; kills of daemons; masters that were elected; notices of
	// eviction.
	Faults    int `json:"faults"`
	Kills     int `json:"kills"`
	Masters   int `json:"masters"`
	Evictions int `json:"evictions"`
}

// Add adds another simulation's counts.
func (s *Stats) Add(o Stats) {
	s.Faults += o.Faults
	s.Kills += o.Kills
	s.Masters += o.Masters
	s.Evictions += o.Evictions
}

// RuleGrace is how long a change may take to propagate before a rule counts as
// broken. The simulated engine needs a few milliseconds.
const RuleGrace = 30 * time.Millisecond

// Add adds a node. deviceName is the name under which the disk registers with the engine, and is the same for all.
func (c *Cluster) Add(id cluster.NodeID, node, deviceName string, s quorumdisk.Setup, h Host) *Member {
	m := &Member{ID: id, Name: node, Host: h, Setup: s, Port: c.Disk.Port(), Clock: NewClock(c.Sim), c: c,
		fails: make([]bool, len(s.Heuristics)), hangs: make([]bool, len(s.Heuristics))}
	c.name = deviceName
	c.Members = append(c.Members, m)
	return m
}

// Member returns a node, or nil.
func (c *Cluster) Member(id cluster.NodeID) *Member {
	for _, m := range c.Members {
		if m.ID == id {
			return m
		}
	}
	return nil
}

// Check checks the rules of the disk. Its votes never count in two partitions, and two partitions never have
// quorum. Where the votes count without an evicted node, they do not count on that node. A thawed node is still in
// an old ring until its engine and qdiskd notice; it gets RuleGrace for that.
func (c *Cluster) Check() {
	c.voters = c.voters[:0]
	for _, m := range c.Members {
		m.checkReach()
		if quorate, votes := m.votes(); quorate || votes {
			if quorate {
				m.quorateAt, m.quorateBoot = c.Sim.Now(), m.Host.Boot()
			}
			ringID, ring := c.Sim.Ring(m.ID)
			c.voters = append(c.voters, voter{Member: m, quorate: quorate, votes: votes, ringID: ringID, ring: ring})
		}
	}
	for i := range c.voters {
		for j := i + 1; j < len(c.voters); j++ {
			a, b := &c.voters[i], &c.voters[j]
			if a.ringID != b.ringID && !slices.Equal(a.ring, b.ring) {
				c.compare(a, b)
			}
		}
	}
}

// voter is a member for which the votes of the disk count, or that has quorum.
type voter struct {
	*Member
	quorate, votes bool
	ringID         cluster.RingID
	ring           []cluster.NodeID
}

// compare checks two voters that are in different rings.
func (c *Cluster) compare(a, b *voter) {
	apart := !slices.ContainsFunc(a.ring, func(id cluster.NodeID) bool { return slices.Contains(b.ring, id) })
	bothVote := a.votes && b.votes
	bothQuorate := a.quorate && b.quorate
	switch {
	case apart && bothVote:
		c.Violate("the disk's votes count on %s in %v and on %s in %v", a.Name, a.ring, b.Name, b.ring)
	case apart && bothQuorate:
		c.Violate("%s in %v and %s in %v have quorum", a.Name, a.ring, b.Name, b.ring)
	case bothVote && evictionIgnored(a, b):
		c.Violate("the disk's votes count on %s in %v and on %s in %v, and one has evicted the other",
			a.Name, a.ring, b.Name, b.ring)
	}
}

// evictionIgnored reports whether one of two voters has evicted the other, and both have had the time to notice that.
func evictionIgnored(a, b *voter) bool {
	if a.Host.Woke() || b.Host.Woke() {
		return false
	}
	return a.hasEvicted(b.Member, a.ring) || b.hasEvicted(a.Member, b.ring)
}

// hasEvicted reports whether m has evicted o, and goes on in a ring without it.
func (m *Member) hasEvicted(o *Member, ring []cluster.NodeID) bool {
	d := m.Host.Daemon()
	return d != nil && d.Core().Evicted(int(o.ID)) && !slices.Contains(ring, o.ID)
}

// JustQuorate reports whether a node had quorum so recently that its daemons may
// not know of the loss.
func (m *Member) JustQuorate() bool {
	return m.quorateAt != 0 && m.c.Sim.Now() <= m.quorateAt+RuleGrace
}

// votes reports whether the node has quorum, and whether the disk's votes count on it. A machine that is off or frozen
// has neither.
func (m *Member) votes() (quorate, device bool) {
	if !m.Host.Executes() {
		return false, false
	}
	return m.c.Sim.Votes(m.ID)
}

// Fault disturbs the disk, the paths to it, the clocks, or the daemon of a node.
func (c *Cluster) Fault(m *Member) {
	if c.Repaired() {
		return
	}
	c.Stats.Faults++
	if m.Setup.Watchdog > 0 && c.Rand.IntN(4) == 0 {
		c.cutDiskForAll(m)
		return
	}
	r, d := c.Rand, m.Host.Daemon()
	duration := time.Duration(r.Int64N(int64(c.Span)))
	// later calls do when the fault is over, unless Repair has ended all faults by then.
	later := func(do func()) {
		c.Sim.After(duration, func() {
			if !c.Repaired() {
				do()
			}
		})
	}
	// k draws the fault, and the number of values in a case is its weight. PathFails+1 is PathHangs, so each fault of
	// a path is one of those two.
	switch k := r.IntN(14); {
	case k < 4:
		path := PathFails + Path(k%2)
		c.Trace("%s loses its way to the disk: %s", m.Name, path)
		m.Port.SetPath(path)
		later(func() { m.Port.SetPath(PathGood) })
	case k == 4:
		path := PathFails + Path(r.IntN(2))
		c.Trace("all lose their way to the disk: %s", path)
		c.SetAllPaths(path)
		later(func() { c.SetAllPaths(PathGood) })
	case k == 5:
		c.Disk.Slow = 1 + time.Duration(r.Int64N(int64(c.Slowest)))
		c.Trace("the disk is slow: %v", c.Disk.Slow)
		later(func() { c.Disk.Slow = HealthyLatency })
	case k == 6:
		c.Trace("writes are torn")
		c.Disk.Torn = r.Float64() / 2
		later(func() { c.Disk.Torn = 0 })
	case k < 9:
		c.Trace("%s clock is stuck", m.Name)
		// A stuck clock shows its last reading, so it is read now.
		m.Clock.Wall()
		m.Clock.Stuck = true
		later(func() { m.Clock.Stuck = false })
	case k == 9:
		by := r.Int64N(7200) - 3600
		c.Trace("%s clock jumps by %d s", m.Name, by)
		m.Clock.Jump(by)
	case d == nil || !m.Host.Executes():
		return // The remaining faults need a running daemon.
	case k == 10:
		m.Kill(duration)
	case k == 11:
		c.Trace("%s qdiskd gets SIGSTOP", m.Name)
		d.stopped = true
		d.process.After(duration, d.resume)
	case k == 12:
		c.Trace("%s qdiskd is stopped in order", m.Name)
		d.Deliver(quorumdisk.Stop{})
	default:
		c.failHeuristics(m, d, duration)
	}
}

// failHeuristics makes one of the node's heuristics fail or hang for a while. If the node has none, its daemon is
// simply given a score that is too low.
func (c *Cluster) failHeuristics(m *Member, d *Daemon, duration time.Duration) {
	if len(m.fails) == 0 {
		c.Trace("%s heuristics fail", m.Name)
		d.Deliver(quorumdisk.Score{Score: 0, Max: 1})
		d.process.After(duration, func() { d.Deliver(quorumdisk.Score{Score: 1, Max: 1}) })
		return
	}
	i, what, bad := c.Rand.IntN(len(m.fails)), "fails", m.fails
	if c.Rand.IntN(3) == 0 {
		what, bad = "hangs", m.hangs
	}
	c.Trace("%s heuristic '%s' %s", m.Name, m.Setup.Heuristics[i].Program, what)
	bad[i] = true
	c.Sim.After(duration, func() { bad[i] = false })
}

// Kill abruptly ends a node's daemon, which is restarted later.
func (m *Member) Kill(later time.Duration) {
	d := m.Host.Daemon()
	if d == nil {
		return
	}
	m.c.Trace("%s qdiskd is killed", m.Name)
	m.c.Stats.Kills++
	d.kill()
	m.Host.StartDaemon(later)
}

// SetAllPaths sets the state of every machine's path to the disk.
func (c *Cluster) SetAllPaths(path Path) {
	for _, m := range c.Members {
		m.Port.SetPath(path)
	}
}

// Repair ends all faults of the disk, paths, clocks and heuristics, and starts missing daemons.
func (c *Cluster) Repair() {
	c.Disk.Slow, c.Disk.Torn = HealthyLatency, 0
	c.SetAllPaths(PathGood)
	for _, m := range c.Members {
		m.Clock.Stuck = false
		m.Reconnect()
		clear(m.fails)
		clear(m.hangs)
	}
	for _, m := range c.Members {
		if d := m.Host.Daemon(); d != nil {
			d.process.After(0, func() {
				d.resume()
				if len(d.m.Setup.Heuristics) == 0 {
					d.Deliver(quorumdisk.Score{Score: 1, Max: 1})
				}
			})
		}
		m.Host.StartDaemon(time.Second)
	}
}

// Faulty reports whether a disk fault is in effect.
func (c *Cluster) Faulty() bool {
	if c.Disk.Slow > HealthyLatency || c.Disk.Torn > 0 {
		return true
	}
	return c.resetPossible() || slices.ContainsFunc(c.Members, (*Member).faulty)
}

// faulty reports whether the node's path, clock, heuristics or daemon have a fault.
func (m *Member) faulty() bool {
	if m.Port.path != PathGood || m.Clock.Stuck {
		return true
	}
	if slices.Contains(m.fails, true) || slices.Contains(m.hangs, true) {
		return true
	}
	d := m.Host.Daemon()
	return d == nil || d.stopped
}

// Settled returns "" if all nodes know the same master. Otherwise it describes what is wrong.
func (c *Cluster) Settled() string {
	master := 0
	for _, m := range c.Members {
		d := m.Host.Daemon()
		switch {
		case d == nil:
			return m.Name + " has no qdiskd"
		case d.Master() == 0:
			return m.Name + " sees no master"
		case master != 0 && d.Master() != master:
			return fmt.Sprintf("%s takes %d for the master, others %d", m.Name, d.Master(), master)
		}
		master = d.Master()
		shouldCount := !m.Setup.MasterWins || master == int(m.ID) // With master_wins, only the master gets the votes.
		if _, votes := m.votes(); votes != shouldCount {
			return fmt.Sprintf("%s: the disk's votes count: %v", m.Name, votes)
		}
	}
	return ""
}
