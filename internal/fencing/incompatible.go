package fencing

import (
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// This file is about daemons that have no protocol version in common. Those that have worked together keep the
// domain. The node of a refused daemon is outside it: it is not fenced, it fences nobody, and it is never assumed to
// be off. That daemon waits, and joins when the last of the others has gone.

// greeting returns the only command whose bytes are the same in every version. A refused daemon sends it in place of
// kindNewDaemon. Without it, the others would fence the node, because its previous daemon has not come back.
func greeting(version uint8) []byte { return []byte{version, 1, 0, 0, 0, 0, 0, 0, 0, 0} }

// Refused makes this daemon forget the domain, because the others go on changing it without this node.
func (m *stateMachine) Refused() []byte {
	c := (*Core)(m)
	if !c.group.refused {
		c.log(slog.LevelError, "cannot join the fence domain: it uses protocol version %d, which this release does "+
			"not support; %s", c.group.agreed.Version, cluster.UpdateAdvice)
	}
	c.group.refused, c.group.usable = true, false
	c.group.stale = c.group.stale || c.group.reliedOn
	c.replaceState(&state{})
	// A node may leave in order meanwhile. It must not be fenced when this daemon begins a new domain.
	c.joiner.previousDomain = slices.DeleteFunc(slices.Clone(c.joiner.previousDomain),
		func(id cluster.NodeID) bool { return id != c.self.Node })
	if c.group.stale {
		return nil
	}
	return greeting(c.group.agreed.Version)
}

// refuseDaemon takes note of a daemon that cannot join. Like any new daemon, it ends its node's time as a victim.
func (s *state) refuseDaemon(daemon cluster.Member) {
	if s.admitDaemon(daemon, time.Time{}) {
		s.ensureRecord(daemon.Node).Departure = departureRefused
	}
}

// Refused reports whether this daemon cannot join the domain, because the members run an incompatible release.
func (rr *reporter) Refused() bool { return rr.group.refused }

// Incompatible returns the names of the cluster's members that this node has to report for their release: itself, or
// those whose refused daemon has ended and so cannot report.
func (rr *reporter) Incompatible() (names []string) {
	if rr.group.refused {
		return []string{rr.nodeName(rr.self.Node)}
	}
	for _, r := range rr.state.Records {
		if r.Departure == departureRefused && rr.engine.has(r.Node) {
			names = append(names, rr.nodeName(r.Node))
		}
	}
	return names
}
