// This file simulates the watchdog of qdiskd, and checks that it is fed and expires only when it should. A Member is a
// node, a Daemon is one run of its qdiskd, and the engine is its corosync. All times count from the start of the
// simulation. To feed a watchdog is to restart its timeout.

package disksim

import (
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/config"
)

// watchdogCheckInterval is how often the rules of a watchdog are checked, besides after each step of its daemon.
const watchdogCheckInterval = 250 * time.Millisecond

// watchdog is the watchdog that one run of qdiskd has armed. It outlives that daemon, and no later daemon feeds it. A
// frozen machine is reset when it is thawed. "Quorum of nodes" means quorum without the votes of the disk. The
// simulation checks two rules:
//
//   - The daemon feeds the watchdog only after a heartbeat has reached the disk, if the node has had a quorum of nodes
//     within Setup.ProofLimit, while the storage may only be pausing, or in maintenance mode (see feed).
//   - The watchdog does not reset a node whose daemon had time to see a quorum of nodes (see resetIfExpired).
type watchdog struct {
	armed bool
	// boot identifies the boot of the machine in which it was armed.
	boot  uint64
	fedAt time.Duration
	// wroteAt is when a heartbeat last reached the disk. quorateAt is when the nodes last had quorum.
	wroteAt, quorateAt time.Duration
	// quorumHiddenAt is when the daemon last could not have seen a quorum. quorumVisibleAt is when it last must
	// have seen one.
	quorumHiddenAt, quorumVisibleAt time.Duration
}

// arm starts the watchdog, if there is one.
func (d *Daemon) arm() {
	now := d.m.c.Sim.Now()
	if d.m.Setup.Watchdog > 0 {
		d.watchdog = watchdog{armed: true, boot: d.m.Host.Boot(), fedAt: now, wroteAt: now, quorumHiddenAt: now}
		d.m.watchdogs = append(d.m.watchdogs, &d.watchdog)
		d.resetIfExpired()
	}
}

// resetIfExpired resets the machine if the watchdog has expired. Otherwise it schedules itself again.
func (d *Daemon) resetIfExpired() {
	m, w, now := d.m, &d.watchdog, d.m.c.Sim.Now()
	if !w.armed {
		return
	}
	d.recordActualState()
	left := w.fedAt + m.Setup.Watchdog - now
	if left > 0 {
		if !d.process.Alive() {
			m.watchdogExpiresAt = now + left
		}
		m.Host.After(min(left, watchdogCheckInterval), d.resetIfExpired)
		return
	}
	if w.quorumVisibleAt > w.fedAt {
		m.c.Violate("the watchdog resets %s, although the nodes had quorum %v ago", m.Name, now-w.quorumVisibleAt)
	}
	m.Host.Reboot("its watchdog expired")
}

// recordActualState records the node's real quorum and heartbeat, whatever its daemon believes.
func (d *Daemon) recordActualState() {
	m, w, now := d.m, &d.watchdog, d.m.c.Sim.Now()
	if !w.armed {
		return
	}
	quorate := m.c.Sim.NodeQuorum(m.ID)
	if quorate {
		w.quorateAt = now
	}
	// The daemon must have seen a quorum that has been visible for four cycles. It may need two to notice that the
	// disk is slow or gone, and gets two more to prove the quorum.
	const cycles = 4
	engineQuorate, _ := m.votes() // It is false while a new membership waits for qdiskd.
	visible := quorate && engineQuorate && d.answers() && !m.lacksObserver()
	switch {
	case !visible:
		w.quorumHiddenAt = now
	case now-w.quorumHiddenAt > cycles*m.Setup.Interval:
		w.quorumVisibleAt = now - cycles*m.Setup.Interval
	}
}

// answers reports whether the daemon gets messages now, and can answer them. A machine that has just been thawed
// (Woke) gets a moment to catch up.
func (d *Daemon) answers() bool {
	return d.process.Alive() && !d.stopped && d.m.c.Sim.Now() >= d.m.engineHangsUntil && !d.m.Host.Woke()
}

// lacksObserver reports whether the quorum of nodes depends on a machine whose watchdog is armed, and whose daemon
// does not answer. With fence_qdisk, such a quorum feeds no watchdog, because that machine is about to be reset.
func (m *Member) lacksObserver() bool {
	if !m.Setup.Fencing || !config.QuorumNeedsAll(m.Setup.NodeVotes[:], m.Setup.Quorum) {
		return false
	}
	return slices.ContainsFunc(m.c.Members, (*Member).hasUnattendedWatchdog)
}

// hasUnattendedWatchdog reports whether a watchdog of the present boot is armed, and the daemon that has armed it is
// gone or does not answer.
func (m *Member) hasUnattendedWatchdog() bool {
	d := m.Host.Daemon()
	return slices.ContainsFunc(m.watchdogs, func(w *watchdog) bool {
		if !w.armed || w.boot != m.Host.Boot() {
			return false
		}
		orphaned := d == nil || w != &d.watchdog
		return orphaned || !d.answers()
	})
}

// feed restarts the watchdog's timeout, and checks that the daemon had a reason to feed it.
func (d *Daemon) feed() {
	m, w, now := d.m, &d.watchdog, d.m.c.Sim.Now()
	d.recordActualState()
	// While the storage may pause for MaxPause, the daemon may go on feeding. The check allows that for the
	// pause, and twice the time after which a silent node is evicted.
	longestPause := m.Setup.MaxPause + 2*m.Setup.Interval*time.Duration(m.Setup.TKO)
	paused := m.Setup.MaxPause > 0 && now-w.wroteAt <= longestPause
	// With fence_qdisk, the renewal of the fence block may come between the heartbeat and the feeding.
	wroteRecently := m.Setup.Fencing && now-w.wroteAt <= m.Setup.ProofLimit()
	hadQuorum := now-w.quorateAt <= m.Setup.ProofLimit()
	justified := now == w.wroteAt || wroteRecently || hadQuorum || paused || now < d.maintenanceEnd
	if w.armed && !justified {
		m.c.Violate("%s feeds its watchdog without a heartbeat, and %v after the nodes last had quorum",
			m.Name, now-w.quorateAt)
	}
	// A machine that was frozen may feed a watchdog that has expired, before resetIfExpired runs. With fence_qdisk
	// that comes too late, because the other nodes rely on the reset.
	if !m.Setup.Fencing || !m.expired(w) {
		w.fedAt = now
	}
}

// HangEngine delays the messages and the counts of votes that a node's engine gives its qdiskd, as a corosync that
// hangs.
func (m *Member) HangEngine(d time.Duration) {
	m.c.Trace("%s gets no answers from its engine for %v", m.Name, d)
	m.engineHangsUntil = max(m.engineHangsUntil, m.c.Sim.Now()+d)
}

// whenEngineAnswers calls do when the engine answers again.
func (d *Daemon) whenEngineAnswers(do func()) {
	d.recordActualState()
	if wait := d.m.engineHangsUntil - d.m.c.Sim.Now(); wait > 0 {
		d.process.After(wait, func() { d.whenEngineAnswers(do) })
		return
	}
	d.run(do)
}

// NodeQuorum reads at once whether the nodes have quorum, and calls done when the engine answers. If the engine hangs,
// the answer is therefore out of date.
func (d *Daemon) NodeQuorum(_ time.Duration, done func(bool, error)) {
	st, err := d.engine.Status(context.Background())
	answer := func() { done(quorumdisk.NodeQuorum(st), err) }
	d.process.After(time.Millisecond, func() { d.whenEngineAnswers(answer) })
}

// cutDiskForAll takes the disk from all nodes for longer than a watchdog waits. In a third of the cases, the engine
// of m hangs meanwhile, unless the phase of faults is over by then.
func (c *Cluster) cutDiskForAll(m *Member) {
	upTo := func(d time.Duration) time.Duration { return time.Duration(c.Rand.Int64N(int64(d))) }
	path, timeout := PathFails+Path(c.Rand.IntN(2)), m.Setup.Watchdog // path is PathFails or PathHangs.
	c.Trace("all lose their way to the disk for long: %s", path)
	c.SetAllPaths(path)
	c.Sim.After(timeout+upTo(2*timeout), func() { c.SetAllPaths(PathGood) })
	if c.Rand.IntN(3) == 0 {
		c.Sim.After(upTo(timeout), func() {
			if !c.Repaired() {
				m.HangEngine(upTo(2 * timeout))
			}
		})
	}
}

// resetPossible reports whether an engine hangs, or a watchdog runs without its daemon.
func (c *Cluster) resetPossible() bool {
	return slices.ContainsFunc(c.Members, func(m *Member) bool {
		return c.Sim.Now() < max(m.engineHangsUntil, m.watchdogExpiresAt)
	})
}
