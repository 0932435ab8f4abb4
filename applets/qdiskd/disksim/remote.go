package disksim

import "slices"

// This file tells the surrounding simulation about a machine's watchdogs. Each run of qdiskd arms one of its own, and
// an armed watchdog outlives its daemon.

// WatchdogExpired reports whether a watchdog that fence_qdisk relies on has expired in the machine's present boot.
func (m *Member) WatchdogExpired() bool {
	return m.Setup.Fencing &&
		slices.ContainsFunc(m.watchdogs, func(w *watchdog) bool { return w.boot == m.Host.Boot() && m.expired(w) })
}

// ResetDue reports whether the machine has an armed watchdog that no daemon feeds any longer.
func (m *Member) ResetDue() bool {
	d := m.Host.Daemon()
	return slices.ContainsFunc(m.watchdogs, func(w *watchdog) bool {
		fed := d != nil && w == &d.watchdog
		return w.boot == m.Host.Boot() && w.armed && !fed
	})
}
