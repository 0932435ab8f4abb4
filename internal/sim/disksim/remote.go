package disksim

import "slices"

// This file has what the stories of sites need beyond the random faults.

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
