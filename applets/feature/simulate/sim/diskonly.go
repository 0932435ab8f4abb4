package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/clustersim"
)

// DiskOnly describes a cluster whose machines run nothing but qdiskd. Without fenced, the quorum disk alone has to
// keep two partitions from having quorum. A machine that loses its cluster engine goes down.
type DiskOnly struct {
	Seed uint64
	// Nodes is the number of machines, from 1 to 16.
	Nodes int
	// Quorumdisk is the configuration of all nodes. Node and Incarnation are filled in.
	Quorumdisk quorumdisk.Config
	// Votes are those of the disk. 0 means one less than there are nodes.
	Votes int
	// Consensus is how long the engines need for a new ring after the token timeout. 0 means the engine's default.
	Consensus time.Duration
	// Cables says that in Run the daemons watch the network to their clients, and most faults are pulled cables.
	Cables bool
	// Fenced says that in Run the daemons hear what fenced would tell them: of maintenance mode, on which they need
	// not agree, and of members that are off.
	Fenced bool
	// Strict holds the nodes that allow no pause of the storage, as those of release 0.4 do by default.
	Strict quorumdisk.Mask
	// FullTimeout says that the engines never drop a silent node before the token and consensus timeouts are over.
	FullTimeout bool
}

// DiskCluster is a DiskOnly cluster that a test controls step by step.
type DiskCluster struct {
	*disksim.Cluster
	// Nodes has the node with the ID 1 first.
	Nodes []DiskNode
	// Result has the timeline and the violations so far.
	Result *Result
	w      *world
}

// DiskNode is a machine of a DiskCluster.
type DiskNode struct {
	*disksim.Member
	h *host
}

// Build returns the cluster with all machines off. Machines and daemons that end stay down until the caller starts
// them.
func (x DiskOnly) Build() *DiskCluster {
	const withTimeline = true
	c := x.build(withTimeline)
	c.w.manual = true
	return c
}

func (x DiskOnly) build(trace bool) *DiskCluster {
	const randomStream = 2 // Any constant will do.
	w := newWorld(Config{Conf: &config.Config{}, Seed: x.Seed, Trace: trace}, randomStream)
	votes := cmp.Or(x.Votes, max(x.Nodes-1, 1))
	engine := clustersim.Config{
		Seed: x.Seed, DeviceVotes: votes, DeviceTimeout: x.Quorumdisk.VoteTimeout, Consensus: x.Consensus,
		FullTimeout: x.FullTimeout,
	}
	setup := quorumdisk.Setup{Config: x.Quorumdisk}
	setup.Quorum, setup.Votes = (x.Nodes+votes)/2+1, votes // Quorum is a majority of the nodes' and the disk's votes.
	for id := 1; id <= x.Nodes; id++ {
		h := &host{w: w, id: cluster.NodeID(id), name: fmt.Sprint("n", id)}
		w.hosts = append(w.hosts, h)
		engine.Nodes = append(engine.Nodes, clustersim.NodeConfig{ID: h.id, Name: h.name})
		setup.NodeVotes[id] = 1
	}
	w.sim, w.diskOnly = clustersim.New(engine), true
	// Faults last about as long as the limits of the daemons.
	const longestFault, slowestDiskCall = 25 * time.Second, 8 * time.Second
	const diskStream = 0x7164697364 // The disk has random numbers of its own.
	w.newDisk(rand.New(rand.NewPCG(x.Seed, diskStream)), longestFault, slowestDiskCall)
	c := &DiskCluster{Cluster: w.disk, Result: w.res, w: w}
	for _, h := range w.hosts {
		setup.Node, setup.MaxPause = int(h.id), x.Quorumdisk.MaxPause
		if x.Strict.Has(setup.Node) {
			setup.MaxPause = 0
		}
		c.Nodes = append(c.Nodes, DiskNode{w.disk.Add(h.id, h.name, "disk", setup, diskHost{h}), h})
	}
	return c
}

// Run lets d pass, or stops at the first violation.
func (c *DiskCluster) Run(d time.Duration) { c.w.until(d, c.w.violated) }

// Boot starts a machine that is off, with its engine and its qdiskd.
func (n DiskNode) Boot() { n.h.boot() }

// Crash switches the machine off.
func (n DiskNode) Crash() { n.h.off("it crashes") }

// Freeze pauses the machine until Thaw.
func (n DiskNode) Freeze() {
	if n.Host.Executes() {
		n.h.w.note("%s is frozen", n.Name)
		n.h.freeze()
	}
}

// Thaw resumes a frozen machine.
func (n DiskNode) Thaw() { n.h.thaw() }

// Launch starts qdiskd after d.
func (n DiskNode) Launch(d time.Duration) { n.h.After(d, n.h.startDisk) }

// Daemon returns the qdiskd that is running, or nil.
func (n DiskNode) Daemon() *disksim.Daemon { return n.Host.Daemon() }

// Run plays a random scenario: faults for a while, and then repairs until all nodes agree on one qdiskd as master.
// If fence_qdisk is configured, the nodes also fence each other. A panic is caught, and ends up in the result.
func (x DiskOnly) Run(trace bool) *Result {
	c := x.build(trace)
	return c.w.runProtected(func(w *world) {
		length := 90 * time.Second
		for _, n := range c.Nodes {
			n.NoSystemd = (x.Seed+uint64(n.ID))%4 == 0 // one node in four
			if x.Cables && w.chance(90) {
				routerAnswers := x.Seed%2 == 0
				n.Watch(routerAnswers)
			}
			w.sim.After(w.upTo(3*time.Second), n.Boot)
		}
		if x.Quorumdisk.Fencing {
			length = 4 * time.Minute
			c.Run(25 * time.Second) // Let the nodes boot first.
			c.atRandom(length, c.fence)
		}
		if x.Quorumdisk.Remote { // The nodes are in several sites.
			c.atRandom(length, c.disturbRanks)
		}
		if x.Fenced {
			c.atRandom(length, c.reportAsFenced)
		}
		fault := c.fault
		if x.Cables {
			length, fault = 4*time.Minute, c.cableOrFault
		}
		c.atRandom(length, fault)
		c.Run(length)
		c.recover()
		for _, f := range c.Fenced {
			if f.Err == nil {
				w.count("fenced")
			}
		}
		w.finish()
	})
}

// atRandom schedules calls of do from now until length has passed, at random intervals of 10 s on average.
func (c *DiskCluster) atRandom(length time.Duration, do func()) {
	for at := time.Duration(0); at < length; at += c.w.upTo(20 * time.Second) {
		c.Sim.After(at, do)
	}
}

func (c *DiskCluster) anyNode() DiskNode { return c.Nodes[c.w.rng.IntN(len(c.Nodes))] }

// fault causes one random fault. Of twelve, one is a crash, one a freeze and two are partitions. The rest are the
// faults of disksim, which hit the disk, the clocks or a node's daemon.
func (c *DiskCluster) fault() {
	w, n, span := c.w, c.anyNode(), c.w.upTo(c.Span)
	w.faults++
	switch w.rng.IntN(12) {
	case 0:
		n.Crash()
		n.h.bootLater()
	case 1:
		n.Freeze()
		n.h.thawIn(span)
	case 2, 3:
		var part []cluster.NodeID
		for _, h := range w.hosts {
			if w.chance(50) {
				part = append(part, h.id)
			}
		}
		w.note("%v lose the others", part)
		w.sim.Partition(part)
		w.sim.After(2*span, w.sim.Heal)
	default:
		c.Fault(n.Member)
	}
}

// cableOrFault takes the clients' network from some nodes, mostly together with their ring. It leaves many moments
// without a new fault, so that the rule about reach has time to apply: the disk must go to a node that clients can
// reach. Of ten calls, two cause an ordinary fault, three pull cables, and five do nothing.
func (c *DiskCluster) cableOrFault() {
	w := c.w
	draw := w.rng.IntN(10)
	switch {
	case draw < 2:
		c.fault()
	case draw < 5:
		w.faults++
		var parts [][]cluster.NodeID
		span, keepsLink := w.upTo(3*c.Span), w.chance(30)
		for _, n := range c.Nodes {
			if w.chance(40) {
				n.Disconnect(keepsLink)
				c.Sim.After(span+w.upTo(3*time.Second), n.Reconnect)
				parts = append(parts, []cluster.NodeID{n.ID})
			}
		}
		ringToo := draw < 4
		if ringToo {
			w.note("%v lose the others", parts)
			w.sim.Partition(parts...)
			w.sim.After(span, w.sim.Heal)
		}
	}
}

// disturbRanks changes what decides which partition gets the disk. Mostly it gives a node another weight, as if
// services had moved. Otherwise it erases the disk, or later resets it to a snapshot.
func (c *DiskCluster) disturbRanks() {
	n, draw := c.anyNode(), c.w.rng.IntN(10)
	switch {
	case draw == 0:
		c.w.note("the disk is erased")
		c.Disk.Erase()
	case draw == 1:
		restore := c.Disk.Snapshot()
		c.Sim.After(c.w.upTo(time.Minute), func() {
			c.w.note("the disk returns to a snapshot")
			restore()
		})
	case n.Daemon() != nil && n.Host.Executes():
		n.Daemon().Deliver(quorumdisk.Weight{Weight: draw})
	}
}

// LogOff switches the machine off, and lets the other members of its ring know that at once.
func (c *DiskCluster) LogOff(n DiskNode) {
	n.Crash()
	for _, o := range c.Nodes {
		ring, members := c.Sim.Ring(o.ID)
		if o.Daemon() != nil && o.Host.Executes() && slices.Contains(members, n.ID) {
			o.Daemon().Deliver(quorumdisk.ProvenOff{Node: int(n.ID), Ring: ring.Seq})
		}
	}
}

// reportAsFenced logs a node off, or turns maintenance mode on or off for some nodes. Either is often followed by what
// it is meant to excuse: a node loses both the disk and the others.
func (c *DiskCluster) reportAsFenced() {
	w, victim, loggedOff := c.w, c.anyNode(), c.w.chance(25)
	if loggedOff {
		c.LogOff(victim)
		victim.h.bootLater()
	} else {
		left := max(w.between(-time.Minute, 2*time.Minute), 0)
		for _, n := range c.Nodes {
			if n.Daemon() != nil && n.Host.Executes() && w.chance(80) {
				w.note("%s is in maintenance mode for %v", n.Name, left)
				n.Daemon().SetMaintenance(left)
			}
		}
	}
	if w.chance(60) {
		return
	}
	cut, span := c.anyNode(), w.upTo(4*c.Span)
	c.Sim.After(w.upTo(4*time.Second), func() {
		if c.Repaired() {
			return
		}
		w.note("%s loses the others and the disk", cut.Name)
		c.Sim.Partition([]cluster.NodeID{cut.ID})
		cut.Port.SetPath(disksim.PathHangs)
		c.Sim.After(span, func() {
			c.Sim.Heal()
			cut.Port.SetPath(disksim.PathGood)
		})
	})
}

// fence lets a node fence one that has left its ring, as fenced does, or sometimes any node, as a person does.
func (c *DiskCluster) fence() {
	by, victim := c.anyNode(), c.anyNode()
	_, ring := c.Sim.Ring(by.ID)
	if !slices.Contains(ring, victim.ID) || c.w.chance(25) {
		by.Fence(victim.Member)
	}
	if c.w.chance(8) {
		victim.Port.FenceFails = !victim.Port.FenceFails
	}
}

// recover ends all faults, and checks that the nodes form one ring with one master. A node that is evicted or waits
// for its boot takes up to a minute, and the next one may have waited for it.
func (c *DiskCluster) recover() {
	const rounds, round = 8, 25 * time.Second
	w := c.w
	w.faultsOver = true
	for range rounds {
		w.sim.Heal()
		for _, n := range c.Nodes {
			n.Port.FenceFails = false
			n.Thaw()
			n.Boot()
		}
		c.Repair()
		c.Run(round)
		if w.violated() || c.problem() == "" {
			return
		}
	}
	w.violation("quorum disk", "%v after the faults: %s", rounds*round, c.problem())
}

// problem says why the nodes are not in one ring with one master, or returns "".
func (c *DiskCluster) problem() string {
	for _, n := range c.Nodes {
		_, ring := c.Sim.Ring(n.ID)
		if len(ring) != len(c.Nodes) {
			return fmt.Sprintf("%s is in the ring %v", n.Name, ring)
		}
	}
	return c.Settled()
}
