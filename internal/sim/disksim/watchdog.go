package disksim

import (
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/quorumdisk"
)

// watchdogCheckInterval is how often the rules of a watchdog are checked, besides after each step of its daemon.
const watchdogCheckInterval = 250 * time.Millisecond

// watchdog is the watchdog that one run of qdiskd has armed. It outlives that daemon, and no later daemon feeds it. A
// frozen machine is reset when it is thawed. "Quorum of nodes" means quorum without the votes of the disk. The
// simulation checks two rules:
//
//   - The daemon feeds the watchdog only after a heartbeat has reached the disk, if the node has had a quorum of nodes
//     within Setup.ProofLimit, or under a lease while the storage pauses (see feed).
//   - The watchdog does not reset a node whose daemon had time to see a quorum of nodes (see resetIfExpired).
type watchdog struct {
	armed bool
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
	if now := d.m.c.Sim.Now(); d.m.Setup.Watchdog > 0 {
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
	// A disk that is slow or was gone may take two cycles to be missed. The proof gets two more.
	const cycles = 4
	known, _ := m.votes() // not while a new ring waits for the disk
	visible := quorate && known && d.answers() && !m.lacksObserver()
	switch {
	case !visible:
		w.quorumHiddenAt = now
	case now-w.quorumHiddenAt > cycles*m.Setup.Interval:
		w.quorumVisibleAt = now - cycles*m.Setup.Interval
	}
}

// answers reports whether the daemon gets messages now, and can answer them.
func (d *Daemon) answers() bool {
	return d.process.Alive() && !d.stopped && d.m.c.Sim.Now() >= d.m.engineHangsUntil && !d.m.Host.Woke()
}

// lacksObserver reports whether the quorum of nodes depends on a machine whose watchdog is armed, and whose daemon
// does not answer. With fence_qdisk, such a quorum feeds no watchdog, because that machine is about to be reset.
func (m *Member) lacksObserver() bool {
	if !m.Setup.Fencing || !config.QuorumNeedsAll(m.Setup.NodeVotes[:], m.Setup.Quorum) {
		return false
	}
	return slices.ContainsFunc(m.c.Members, func(o *Member) bool {
		d := o.Host.Daemon()
		return slices.ContainsFunc(o.watchdogs, func(w *watchdog) bool {
			if !w.armed || w.boot != o.Host.Boot() {
				return false
			}
			orphaned := d == nil || w != &d.watchdog
			return orphaned || !d.answers()
		})
	})
}

// feed restarts the watchdog's timeout, and checks that the daemon had a reason to feed it.
func (d *Daemon) feed() {
	m, w, now := d.m, &d.watchdog, d.m.c.Sim.Now()
	d.recordActualState()
	// During a pause of the storage, a lease may feed it.
	longestLease := m.Setup.MaxPause + 2*m.Setup.Interval*time.Duration(m.Setup.TKO)
	leased := m.Setup.MaxPause > 0 && now-w.wroteAt <= longestLease
	// With fence_qdisk, the renewal of the fence block may come between the heartbeat and the feeding.
	wroteRecently := m.Setup.Fencing && now-w.wroteAt <= m.Setup.ProofLimit()
	hadQuorum := now-w.quorateAt <= m.Setup.ProofLimit()
	justified := now == w.wroteAt || wroteRecently || hadQuorum || leased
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

// NodeQuorum asks the engine. The answer is old if it is delayed.
func (d *Daemon) NodeQuorum(_ time.Duration, done func(bool, error)) {
	st, err := d.engine.Status(context.Background())
	d.process.After(time.Millisecond, func() { d.whenEngineAnswers(func() { done(quorumdisk.NodeQuorum(st), err) }) })
}

// cutDiskForAll takes the disk from all nodes for longer than a watchdog waits. An engine may hang meanwhile.
func (c *Cluster) cutDiskForAll(m *Member) {
	upTo := func(d time.Duration) time.Duration { return time.Duration(c.Rand.Int64N(int64(d))) }
	path, timeout := PathFails+Path(c.Rand.IntN(2)), m.Setup.Watchdog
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
