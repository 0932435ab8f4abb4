package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// This file connects the simulated hosts to the quorum disk of package disksim. That package runs the real qdiskd,
// injects the faults of the disk and checks its rules. It needs a machine (diskHost) and a process (qdiskdProcess)
// from this one.

const (
	// diskFaults is the percentage of all faults that hit the quorum disk, if there is one.
	diskFaults = 35
	// diskSpan is the longest fault, in units of the time for which a node may be silent on the disk (interval x tko).
	diskSpan = 4
	// diskSlowHalves is the longest call, in halves of that unit: a call takes up to 1.5 times that time.
	diskSlowHalves = 3
	// diskSettle is the time that a cluster gets to recover beyond DefaultSettle, in units of the time to elect a
	// master. Evicted nodes boot and may be evicted once more by those that were silent meanwhile.
	diskSettle = 8
)

// qdiskdProcess is a simulated process of qdiskd. It implements disksim.Process.
type qdiskdProcess struct {
	h      *host
	core   *disksim.Daemon
	engine cluster.Engine
	dead   bool
	// agents are the processes of fence_qdisk that wait for this qdiskd to finish a fencing.
	agents []*qdiskAgent
}

// diskSetups returns what the qdiskd of each node would run with, in the order of c.Nodes. If the quorum disk cannot
// be simulated, it returns the reason instead. Both results are empty if c has no quorum disk.
func diskSetups(c *config.Config) (all []quorumdisk.Setup, why string) {
	switch {
	case c.Quorumd == nil:
		return nil, ""
	case c.Cman.TwoNode:
		return nil, "two_node and a quorum disk cannot be combined"
	case c.DeviceVotes() <= 0:
		return nil, "it has no votes"
	}
	for _, n := range c.Nodes {
		s, _, err := quorumdisk.Prepare(c, n.ID)
		if err != nil {
			return nil, "qdiskd would not start: " + err.Error()
		}
		all = append(all, s)
	}
	return all, ""
}

// diskAssumptions says how the quorum disk of a configuration is simulated.
func diskAssumptions(c *config.Config) []string {
	setups, why := diskSetups(c)
	switch {
	case c.Qdevice != nil:
		return []string{"the quorum device votes only when a z/VM system or a site fails; corosync-qnetd is a model"}
	case why != "":
		return []string{"the quorum disk and its votes are left out: " + why}
	case setups == nil:
		return nil
	}
	q := c.Quorumd
	what := fmt.Sprintf("the quorum disk: the code of qdiskd on every node, with %d votes, interval %v, tko %d; "+
		"the disk is simulated", q.Votes, q.Interval, q.TKO)
	if n := len(q.Heuristics); n > 0 {
		what += fmt.Sprintf(", and so are %d heuristics: they take up to 0.3 s and fail or hang at random", n)
	}
	if q.Watchdog != "" {
		what += fmt.Sprintf("; a watchdog resets a node after %v", q.WatchdogTimeout)
	}
	return []string{what}
}

// addDisk adds the quorum disk.
func (w *world) addDisk(setups []quorumdisk.Setup) {
	q := w.cfg.Conf.Quorumd
	silent := q.Interval * time.Duration(q.TKO)
	const stream = 0x6469736b // "disk" in ASCII. The disk draws its own random numbers from the world's seed.
	w.newDisk(rand.New(rand.NewPCG(w.cfg.Seed, stream)), diskSpan*silent, silent*diskSlowHalves/2)
	for i, n := range w.cfg.Conf.Nodes {
		s := setups[i]
		w.disk.Add(cluster.NodeID(n.ID), n.Name, cmp.Or(s.Name, s.Device, s.Label), s,
			diskHost{w.host(cluster.NodeID(n.ID))})
	}
}

// newDisk makes a quorum disk without members. span is the longest fault, and slowest the longest call to a slow disk.
func (w *world) newDisk(rng *rand.Rand, span, slowest time.Duration) {
	w.disk = &disksim.Cluster{
		Sim: w.sim, Disk: disksim.NewDisk(w.sim, rng), Rand: rng, Span: span, Slowest: slowest, Trace: w.note,
		Violate:  func(format string, args ...any) { w.violation("quorum disk", format, args...) },
		Repaired: func() bool { return w.faultsOver },
	}
}

// diskHost adapts a host to disksim.Host.
type diskHost struct{ *host }

// Executes reports whether the host is running and not frozen.
func (h diskHost) Executes() bool { return h.engineRuns() }

// Woke reports whether the host has just been thawed.
func (h diskHost) Woke() bool {
	return h.thawedAt != 0 && h.w.elapsed() <= h.thawedAt+disksim.RuleGrace
}

// Boot identifies the present boot, or is 0 while the host is off.
func (h diskHost) Boot() uint64 {
	if !h.poweredOn {
		return 0
	}
	return uint64(h.bootCount)
}

// Daemon is the qdiskd that runs, or nil.
func (h diskHost) Daemon() *disksim.Daemon {
	if h.qdiskd == nil {
		return nil
	}
	return h.qdiskd.core
}

// StartDaemon starts qdiskd after d, unless the world is manual: there, only the test starts what has ended.
func (h diskHost) StartDaemon(d time.Duration) {
	if !h.w.manual {
		h.After(d, h.startDisk)
	}
}

// LoseEngine ends the cluster engine abruptly. In a diskOnly world, where the machines run nothing but qdiskd, the
// whole machine goes down instead, and boots again.
func (h diskHost) LoseEngine() {
	if h.w.diskOnly && h.Executes() {
		h.off("it has lost its engine")
		h.bootLater()
		return
	}
	h.loseEngine()
}

// LeaveCluster stops the cluster engine cleanly. A person or systemd starts it again. A diskOnly world does not
// tell that from a lost engine.
func (h diskHost) LeaveCluster() {
	if h.w.diskOnly {
		h.LoseEngine()
		return
	}
	if !h.engineRuns() {
		return
	}
	h.w.line(h.id, platform.LevelInfo, "%s leaves the cluster", h.name)
	h.engineUp = false
	h.w.sim.Stop(h.id)
	h.engineEnded()
}

// Reboot takes the machine down at once; it comes back.
func (h diskHost) Reboot(reason string) {
	h.w.count("reboots")
	h.off("its qdiskd reboots it: " + reason)
	h.bootLater()
}

// Publish passes data between the daemons of a host, after up to a second, as their polling does. fenced learns which
// node is the master of the disk, and qdiskd learns the weight of the services that run here.
func (h diskHost) Publish(r quorumdisk.Report) {
	if h.w.diskOnly {
		return
	}
	h.After(time.Duration(h.w.disk.Rand.Int64N(int64(time.Second))), func() {
		if d := h.fenced; d != nil && !d.dead {
			d.Step(fencing.QuorumDisk{Master: cluster.NodeID(r.Master)})
		}
		if d := h.Daemon(); d != nil {
			d.Deliver(quorumdisk.Weight{Weight: h.servicesWeight()})
		}
	})
}

// servicesWeight asks rgmanager how much the services on this host count in an election. It is 0 without an answer.
func (h diskHost) servicesWeight() (weight int) {
	p := h.rgmanager
	if p == nil || p.dead {
		return 0
	}
	// AwaitWeight answers as soon as the weight differs from the given one. So a working rgmanager answers before the
	// cancel.
	const impossibleWeight = -1
	cancel := p.AwaitWeight(impossibleWeight, func(n int, _ error) { weight = n })
	cancel()
	return weight
}

// startDisk starts qdiskd on a host.
func (h *host) startDisk() {
	if h.w.disk == nil || h.qdiskd != nil {
		return
	}
	if !h.hasEngine() {
		return
	}
	e, err := h.w.sim.Engine(h.id)
	if err != nil {
		return // The engine is down. qdiskd starts with the next one.
	}
	h.qdiskd = &qdiskdProcess{h: h, engine: e}
	if h.qdiskd.core, err = h.w.disk.Member(h.id).Start(h.qdiskd, e); err != nil {
		h.qdiskd.end() // The engine is just ending, so the same applies.
	} else if !h.w.diskOnly {
		h.qdiskd.After(time.Second, h.qdiskd.followFenced)
	}
}

// followFenced tells qdiskd once a second what the fenced of its host knows of maintenance mode and of off members.
func (q *qdiskdProcess) followFenced() {
	q.After(time.Second, q.followFenced)
	f := q.h.fenced
	if f == nil || f.dead {
		return
	}
	if domain := f.Core().Info(); domain.Current || !domain.MaintenanceUntil.IsZero() {
		q.core.SetMaintenance(max(domain.MaintenanceUntil.Sub(q.h.w.now().Add(q.h.clockError)), 0))
	}
	for _, n := range f.Core().Nodes() {
		if n.ProvenOffAt != 0 {
			q.core.Deliver(quorumdisk.ProvenOff{Node: int(n.ID), Ring: n.Ring})
		}
	}
}

// end ends the process. It does nothing if q is nil.
func (q *qdiskdProcess) end() {
	if q != nil && !q.dead {
		q.dead = true
		q.h.qdiskd = nil
		for _, a := range q.agents {
			a.answer(errNoQdiskd)
		}
		q.h.After(time.Second, q.h.checkReset)
	}
}

// checkReset tells rgmanager if the watchdog is about to reset the host.
func (h *host) checkReset() {
	if h.rgmanager == nil || h.w.disk == nil {
		return
	}
	if h.w.disk.Member(h.id).ResetDue() {
		h.rgmanager.Step(executor.ResetDue(true))
	}
}

// Alive reports whether the process exists, even if it is frozen.
func (q *qdiskdProcess) Alive() bool { return !q.dead }

// After calls do after d if the process is alive by then.
func (q *qdiskdProcess) After(d time.Duration, do func()) {
	q.h.After(d, func() {
		if !q.dead {
			do()
		}
	})
}

// Exit ends the process abruptly.
func (q *qdiskdProcess) Exit() {
	if !q.dead {
		q.end()
		q.h.w.sim.Kill(q.engine)
	}
}

// Log adds a line of qdiskd's log to the timeline.
func (q *qdiskdProcess) Log(l quorumdisk.Log) {
	if l.Level < quorumdisk.Info && !q.h.w.diskOnly {
		return
	}
	q.h.w.daemonLine(q.h.id, l.Level, "qdiskd: %s", l.Text)
}
