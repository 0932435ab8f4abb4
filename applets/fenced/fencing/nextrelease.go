// This file stands in for a future release of fenced, so that a rolling update can be tested before that release
// exists. It is not a test file, because the simulator (package sim) runs it from another package. Only
// Config.NextRelease selects it, and the real daemon never sets that field.

package fencing

import "github.com/haobox/haobox/internal/cluster"

// nextVersion is a version of the protocol that only tests offer. Its state also counts the commands, and its
// snapshot has that count in front, so this release can neither read it nor arrive at the same checksum.
const nextVersion = version + 1

// nextRelease is the cluster.Machine of a release that knows the versions from oldest to nextVersion. It wraps that of
// this release. Sum is the checksum by which the daemons compare their states.
type nextRelease struct {
	*stateMachine
	oldest uint8
	// agreed is the version that the group of daemons uses.
	agreed uint8
	// commands counts the applied commands, and may wrap around. It stays 0 unless nextVersion is agreed.
	commands uint8
}

func (n *nextRelease) Versions() (uint8, uint8) { return n.oldest, nextVersion }

func (n *nextRelease) Agreed(a cluster.Agreement) {
	n.agreed = a.Version
	if a.Version != nextVersion {
		n.commands = 0
	}
	// The state knows only the versions of this release, so it gets the newest of those. But this daemon's commands
	// and greetings must carry the version that was really agreed, so group.agreed is set to that afterwards.
	a.Version = min(a.Version, version)
	n.stateMachine.Agreed(a)
	n.group.agreed.Version = n.agreed
}

func (n *nextRelease) Apply(from cluster.Member, b []byte) {
	if n.agreed == nextVersion {
		n.commands++
	}
	n.stateMachine.Apply(from, b)
}

func (n *nextRelease) Sum() uint64 { return n.stateMachine.Sum() + uint64(n.commands) }

func (n *nextRelease) Snapshot() []byte {
	if n.agreed != nextVersion {
		return n.stateMachine.Snapshot()
	}
	return append([]byte{nextVersion, n.commands}, n.stateMachine.Snapshot()...)
}

func (n *nextRelease) Restore(b []byte, replaced bool) {
	if len(b) >= 2 && b[0] == nextVersion {
		n.commands, b = b[1], b[2:]
	}
	n.stateMachine.Restore(b, replaced)
}
