package disksim

import (
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/quorumdisk"
)

// lookEvery is how often the rules of a watchdog are checked, besides after each step of its daemon.
const lookEvery = 250 * time.Millisecond

// dog is the watchdog that one daemon has armed. It outlives that daemon, and no later one
// feeds it. A frozen machine is reset when it goes on. These are its rules (docs/adr/0056):
//
//   - A node is reset if it has had neither a heartbeat on the disk nor quorum of nodes in a
//     working ring for the timeout and the limit of a proof.
//   - A node is not reset if, within the timeout, its daemon had time to see such a quorum.
type dog struct {
	armed bool
	fed   time.Duration
	// wrote is when a heartbeat last reached the disk, and quorate when the nodes last had quorum.
	wrote, quorate time.Duration
	// hindered is when the daemon last could not have seen a quorum, and owed when it last must have.
	hindered, owed time.Duration
}

// arm starts the watchdog, if there is one.
func (d *Daemon) arm() {
	if now := d.m.c.Sim.Now(); d.m.Setup.Watchdog > 0 {
		d.dog = dog{armed: true, fed: now, wrote: now, hindered: now}
		d.guard()
	}
}

// guard resets the machine when the watchdog has expired.
func (d *Daemon) guard() {
	m, w, now := d.m, &d.dog, d.m.c.Sim.Now()
	if !w.armed {
		return
	}
	d.look()
	left := w.fed + m.Setup.Watchdog - now
	if left > 0 {
		if !d.life.Alive() {
			m.doomed = now + left
		}
		m.Host.After(min(left, lookEvery), d.guard)
		return
	}
	if w.owed > w.fed {
		m.c.Violate("the watchdog resets %s, although the nodes had quorum %v ago", m.Name, now-w.owed)
	}
	m.Host.Reboot("its watchdog expired")
}

// look notes what the node really has, whatever its daemon thinks.
func (d *Daemon) look() {
	m, w, now := d.m, &d.dog, d.m.c.Sim.Now()
	if !w.armed {
		return
	}
	quorate := m.c.Sim.NodeQuorum(m.ID)
	if quorate {
		w.quorate = now
	}
	// A disk that is slow or was gone may take two cycles to be missed. The proof gets two more.
	const cycles = 4
	known, _ := m.votes() // not while a new ring waits for the disk
	switch {
	case !quorate || !known || !d.life.Alive() || d.stopped || now < m.deaf || m.Host.Woke():
		w.hindered = now
	case now-w.hindered > cycles*m.Setup.Interval:
		w.owed = now - cycles*m.Setup.Interval
	}
}

// feed restarts the watchdog's time.
func (d *Daemon) feed() {
	m, w, now := d.m, &d.dog, d.m.c.Sim.Now()
	d.look()
	if w.armed && now > w.wrote && now-w.quorate > m.Setup.ProofLimit() {
		m.c.Violate("%s feeds its watchdog without a heartbeat, and %v after the nodes last had quorum",
			m.Name, now-w.quorate)
	}
	w.fed = now
}

// Deafen delays the messages and the counts of votes that a node's engine gives its qdiskd, as a corosync that hangs.
func (m *Member) Deafen(d time.Duration) {
	m.c.Trace("%s gets no answers from its engine for %v", m.Name, d)
	m.deaf = max(m.deaf, m.c.Sim.Now()+d)
}

// hear has do called when the engine answers again.
func (d *Daemon) hear(do func()) {
	d.look()
	if wait := d.m.deaf - d.m.c.Sim.Now(); wait > 0 {
		d.life.After(wait, func() { d.hear(do) })
		return
	}
	d.run(do)
}

// NodeQuorum asks the engine. The answer is old if it is delayed.
func (d *Daemon) NodeQuorum(_ time.Duration, done func(bool, error)) {
	st, err := d.engine.Status(context.Background())
	d.life.After(time.Millisecond, func() { d.hear(func() { done(quorumdisk.NodeQuorum(st), err) }) })
}

// starve takes the disk from all nodes for longer than a watchdog waits. An engine may hang meanwhile.
func (c *Cluster) starve(m *Member) {
	upTo := func(d time.Duration) time.Duration { return time.Duration(c.Rand.Int64N(int64(d))) }
	path, timeout := PathFails+Path(c.Rand.IntN(2)), m.Setup.Watchdog
	c.Trace("all lose their way to the disk for long: %s", path)
	c.all(path)
	c.Sim.After(timeout+upTo(2*timeout), func() { c.all(PathGood) })
	if c.Rand.IntN(3) == 0 {
		c.Sim.After(upTo(timeout), func() {
			if !c.Mended() {
				m.Deafen(upTo(2 * timeout))
			}
		})
	}
}

// threatened reports whether an engine hangs, or a watchdog runs without its daemon.
func (c *Cluster) threatened() bool {
	return slices.ContainsFunc(c.Members, func(m *Member) bool { return c.Sim.Now() < max(m.deaf, m.doomed) })
}
