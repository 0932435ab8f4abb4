// Package disksim runs qdiskd (package qdiskd) on several nodes with one simulated
// quorum disk and one simulated cluster (clustersim), in virtual time. Everything is
// decided by a seed, faults included: late, failing, hanging and torn I/O, a node
// that loses its way to the disk, all that lose it, clocks that stand still or jump,
// daemons and nodes that freeze and go on, crashes, partitions, engines that hang.
//
// Cluster has the daemons, the faults of the disk and the rules, for simulations of
// whole clusters; World is the least of these: machines that run nothing else.
package disksim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/quorumdisk"
	"github.com/haobox/haobox/internal/sim/clustersim"
)

// Config describes a run.
type Config struct {
	Seed uint64
	// Nodes is 1 to 16.
	Nodes int
	// Quorumdisk is the configuration of all nodes; Node and Incarnation are
	// filled in.
	Quorumdisk quorumdisk.Config
	// Votes are those of the disk; 0 means one less than there are nodes.
	Votes int
	// Consensus is that of clustersim.Config.
	Consensus time.Duration
	// NoRestart keeps machines and daemons down once they have failed.
	NoRestart bool
	// Trace gets a line for each thing that happens, if it is set.
	Trace func(line string)
}

// World is a simulation. It is for one goroutine.
type World struct {
	Cluster
	Nodes []*Node // by id-1
	// Broken are the rules that were violated.
	Broken []string
	// Fenced are the results of Fence.
	Fenced    []quorumdisk.Fenced
	repaired  bool
	noRestart bool
}

// Node is a machine (Host) that runs nothing but qdiskd.
type Node struct {
	*Member
	w         *World
	bootCount int // of the machine
	up        bool
	daemon    *Daemon
	thawedAt  time.Duration
	backlog   []func()
}

// New builds a world in which no node runs.
func New(cfg Config) *World {
	w := &World{noRestart: cfg.NoRestart}
	trace := func(format string, args ...any) {
		if cfg.Trace != nil {
			cfg.Trace(fmt.Sprintf("%10.3f ", w.Sim.Now().Seconds()) + fmt.Sprintf(format, args...))
		}
	}
	votes := cmp.Or(cfg.Votes, max(cfg.Nodes-1, 1))
	c := clustersim.Config{
		Seed: cfg.Seed, DeviceVotes: votes, DeviceTimeout: cfg.Quorumdisk.VoteTimeout, Consensus: cfg.Consensus,
	}
	for id := 1; id <= cfg.Nodes; id++ {
		c.Nodes = append(c.Nodes, clustersim.NodeConfig{ID: cluster.NodeID(id), Name: fmt.Sprint("n", id)})
	}
	// Faults last around the limits in which the nodes reckon.
	w.Cluster = Cluster{Sim: clustersim.New(c), Rand: rand.New(rand.NewPCG(cfg.Seed, 0x7164697364)),
		Span: 25 * time.Second, Slowest: 8 * time.Second, Trace: trace,
		Repaired: func() bool { return w.repaired },
		Violate: func(format string, args ...any) {
			trace("BROKEN "+format, args...)
			w.Broken = append(w.Broken, fmt.Sprintf("at %.3f s: ", w.Sim.Now().Seconds())+fmt.Sprintf(format, args...))
		}}
	w.Disk, w.fenced = NewDisk(w.Sim, w.Rand), w.checkFenced
	for _, node := range c.Nodes {
		s := quorumdisk.Setup{Config: cfg.Quorumdisk}
		s.Node, s.Quorum = int(node.ID), (cfg.Nodes+votes)/2+1
		for id := 1; id <= cfg.Nodes; id++ {
			s.NodeVotes[id] = 1
		}
		n := &Node{w: w}
		n.Member = w.Add(node.ID, node.Name, "disk", s, n)
		w.Nodes = append(w.Nodes, n)
	}
	return w
}

// Boot starts a machine that is down, with its engine and its daemon.
func (n *Node) Boot() {
	if n.up {
		return
	}
	n.w.Trace("%s boots", n.Name)
	n.bootCount++
	n.up, n.boot, n.watchdogs = true, uint64(n.bootCount), nil
	n.w.Sim.Start(n.ID)
	n.Launch(0)
}

// Crash takes a machine down; it boots again.
func (n *Node) Crash() {
	if !n.up {
		return
	}
	n.w.Trace("%s is down", n.Name)
	n.bootCount++
	n.up, n.daemon, n.backlog = false, nil, nil
	n.w.Sim.Crash(n.ID)
	n.w.Sim.Thaw(n.ID)
	life := n.bootCount
	n.w.Sim.After(time.Duration(5+n.w.Rand.IntN(40))*time.Second, func() {
		if n.bootCount == life && !n.w.noRestart {
			n.Boot()
		}
	})
}

// Freeze pauses a machine until Thaw.
func (n *Node) Freeze() {
	if n.up {
		n.w.Trace("%s is frozen", n.Name)
		n.w.Sim.Freeze(n.ID)
	}
}

// Thaw resumes a frozen machine.
func (n *Node) Thaw() {
	if !n.w.Sim.Frozen(n.ID) {
		return
	}
	n.w.Trace("%s goes on", n.Name)
	n.thawedAt = n.w.Sim.Now()
	n.w.Sim.Thaw(n.ID)
	late := n.backlog
	n.backlog = nil
	for _, do := range late {
		n.After(0, do)
	}
}

// Executes reports whether the machine is running and not frozen.
func (n *Node) Executes() bool { return n.up && !n.w.Sim.Frozen(n.ID) }

// Woke reports whether the machine has just been thawed.
func (n *Node) Woke() bool { return n.thawedAt != 0 && n.w.Sim.Now() <= n.thawedAt+RuleGrace }

// After calls do after d, unless the machine goes down first.
func (n *Node) After(d time.Duration, do func()) {
	life := n.bootCount
	n.w.Sim.After(d, func() {
		if n.bootCount != life {
			return
		}
		if n.w.Sim.Frozen(n.ID) {
			n.backlog = append(n.backlog, do)
			return
		}
		do()
	})
}

// Daemon is the qdiskd that runs, or nil.
func (n *Node) Daemon() *Daemon { return n.daemon }

// StartDaemon starts it in d, as systemd does.
func (n *Node) StartDaemon(d time.Duration) {
	if !n.w.noRestart {
		n.Launch(d)
	}
}

// Launch starts qdiskd in d.
func (n *Node) Launch(d time.Duration) {
	n.After(d, func() {
		if n.daemon != nil {
			return
		}
		e, err := n.w.Sim.Engine(n.ID)
		if err == nil {
			n.daemon, err = n.Start(&nodeProcess{n: n, engine: e, bootCount: n.bootCount}, e)
		}
		if err != nil {
			n.w.Violate("the simulation itself: qdiskd of %s: %v", n.Name, err)
		}
	})
}

// LoseEngine ends the machine: it has nothing else.
func (n *Node) LoseEngine() {
	if n.Executes() {
		n.Crash()
	}
}

// LeaveCluster takes the machine down, as LoseEngine does.
func (n *Node) LeaveCluster() { n.LoseEngine() }

// Reboot takes the machine down. It boots again later.
func (n *Node) Reboot(reason string) {
	n.w.Trace("%s reboots: %s", n.Name, reason)
	n.Crash()
}

// Publish does nothing, because this simulation has no clients.
func (n *Node) Publish(quorumdisk.Report) {}

// nodeProcess implements Process on a Node.
type nodeProcess struct {
	n         *Node
	engine    cluster.Engine
	bootCount int // of the machine
	exited    bool
}

// Alive reports whether the process exists.
func (p *nodeProcess) Alive() bool { return !p.exited && p.bootCount == p.n.bootCount }

// After calls do after d, if it is alive by then.
func (p *nodeProcess) After(d time.Duration, do func()) {
	p.n.After(d, func() {
		if p.Alive() {
			do()
		}
	})
}

// Exit ends the process.
func (p *nodeProcess) Exit() {
	p.exited, p.n.daemon = true, nil
	p.n.w.Sim.Kill(p.engine)
}

// Log is a line of the story.
func (p *nodeProcess) Log(l quorumdisk.Log) { p.n.w.Trace("%s: %s", p.n.Name, l.Text) }

// Run runs for a time and stops at the first violation.
func (w *World) Run(d time.Duration) {
	w.Sim.Until(d, func() bool { return len(w.Broken) > 0 })
}

// Chaos lets faults happen for a time, some of them at once, and runs it.
func (w *World) Chaos(d time.Duration) {
	for at := time.Duration(0); at < d; at += time.Duration(w.Rand.Int64N(int64(20 * time.Second))) {
		w.Sim.After(at, w.fault)
	}
	w.Run(d)
}

// fault is one of a machine, of the network, or of the disk.
func (w *World) fault() {
	n, span := w.Nodes[w.Rand.IntN(len(w.Nodes))], time.Duration(w.Rand.Int64N(int64(w.Span)))
	switch w.Rand.IntN(12) {
	case 0:
		n.Crash()
	case 1:
		n.Freeze()
		w.Sim.After(span, n.Thaw)
	case 2, 3:
		var part []cluster.NodeID
		for _, n := range w.Nodes {
			if w.Rand.IntN(2) == 0 {
				part = append(part, n.ID)
			}
		}
		w.Trace("%v lose the others", part)
		w.Sim.Partition(part)
		if n.Setup.Fencing && len(part)%len(w.Nodes) == 0 {
			// That ends an earlier partition. Only Heal sends the messages that wait, and they may feed watchdogs.
			w.Sim.Heal()
		}
		w.Sim.After(2*span, w.Sim.Heal)
	default:
		w.Fault(n.Member)
	}
}

// Quiet ends all faults; machines that are down are booted.
func (w *World) Quiet() {
	w.Trace("quiet")
	w.repaired = true
	w.Sim.Heal()
	for _, n := range w.Nodes {
		n.Thaw()
		n.Boot()
	}
	w.Repair()
}

// Converged says why there is not exactly one master that all nodes know, in one
// ring, or nothing.
func (w *World) Converged() string {
	for _, n := range w.Nodes {
		if _, ring := w.Sim.Ring(n.ID); len(ring) != len(w.Nodes) {
			return fmt.Sprintf("%s is in the ring %v", n.Name, ring)
		}
	}
	return w.Settled()
}
