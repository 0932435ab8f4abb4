package fencing

import (
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// This file is about fence daemons that have no protocol version in common. Those that have worked together keep the
// fence domain, and a daemon that cannot speak their version is "refused". Its node is outside the domain: it is not
// fenced, it fences nobody, and it is never assumed to be off. That daemon waits, and joins when the last of the
// others has gone.
//
// A victim is a node that has yet to be fenced. A daemon is "stale" if it was cut off from the domain and cannot be
// readmitted.

// greeting returns the only command that every version understands: the version of the group, followed by nine fixed
// bytes. Receivers compare it as a whole, so those bytes must never change. A refused daemon sends it in place of
// kindNewDaemon. Without it, the others would fence the node, because its previous daemon has not come back.
func greeting(version uint8) []byte { return []byte{version, 1, 0, 0, 0, 0, 0, 0, 0, 0} }

// Refused is called by cluster.Replica when this daemon is refused. It forgets the domain, because the others go on
// changing it without this node. It returns the command to send to them, or nil.
func (m *stateMachine) Refused() []byte {
	c := (*Core)(m)
	if !c.group.refused {
		c.log(slog.LevelError, "cannot join the fence domain: it uses protocol version %d, which this release does "+
			"not support; %s", c.group.agreed.Version, cluster.UpdateAdvice)
	}
	c.group.refused, c.group.usable = true, false
	// A daemon that has been a working member has not just started, so it must not greet the others as a new one.
	c.group.stale = c.group.stale || c.group.reliedOn
	c.replaceState(&state{})
	// A daemon that begins a new domain fences the missing nodes of previousDomain. Another node may leave in order
	// while this daemon is refused, so only this node stays in that list.
	c.joiner.previousDomain = slices.DeleteFunc(slices.Clone(c.joiner.previousDomain),
		func(id cluster.NodeID) bool { return id != c.self.Node })
	if c.group.stale {
		return nil
	}
	return greeting(c.group.agreed.Version)
}

// refuseDaemon records in the replicated state that another daemon was refused. Like any new daemon, it spares its
// node a pending fencing, unless admitDaemon distrusts it. departureRefused keeps the others from concluding that the
// node runs no services when that daemon leaves.
func (s *state) refuseDaemon(daemon cluster.Member) {
	if s.admitDaemon(daemon, time.Time{}) {
		s.ensureRecord(daemon.Node).Departure = departureRefused
	}
}

// Refused reports whether this daemon cannot join the domain, because the members run an incompatible release.
func (rr *reporter) Refused() bool { return rr.group.refused }

// Incompatible returns the names of the nodes that this node has to report as running an incompatible release. A
// refused daemon reports its own node. The others report the members of the cluster whose refused daemon has ended,
// and so cannot report itself.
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
