package fencing

import (
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

// update restarts the daemon of a node as the next release, which knows the versions from oldest on.
func (r *rig) update(id cluster.NodeID, oldest uint8) *nextRelease {
	r.t.Helper()
	r.quit(id, cluster.Left)
	c := r.newCore(id)
	next := &nextRelease{stateMachine: (*stateMachine)(c), oldest: oldest}
	c.replica = cluster.NewReplica(next, c.self)
	joined := r.add(c, cluster.Joined)
	r.step(c, Join{})
	r.setRing(r.in, joined)
	return next
}

// TestVersions_RollingUpdate updates the nodes one by one, and then takes one of them back.
func TestVersions_RollingUpdate(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	first := r.update(1, version)
	wantAgreed := func(want uint8) {
		t.Helper()
		r.wait(2 * compareEvery)
		if first.agreed != want || (first.commands > 0) != (want == nextVersion) {
			t.Errorf("version %d has counted %d commands, want version %d", first.agreed, first.commands, want)
		}
		for _, c := range r.cores {
			r.wantNodes(c.self.Node, "member member member")
			if c.Repairs() > 0 {
				t.Errorf("in version %d, node %d has found different states", want, c.self.Node)
			}
		}
	}
	wantAgreed(version)
	r.update(2, version)
	wantAgreed(version)
	r.update(3, version)
	wantAgreed(nextVersion)
	r.quit(3, cluster.Left)
	r.boot(3)
	wantAgreed(version)
	r.fail(3)
	r.want("1: fence 3")
}

// TestVersions_NextRelease shows that Config.NextRelease, which the simulator sets, makes daemons change over.
func TestVersions_NextRelease(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.cfg.NextRelease = true
	r.quit(1, cluster.Left)
	r.boot(1)
	other := r.update(2, version)
	r.wait(2 * compareEvery)
	if other.agreed != nextVersion {
		t.Errorf("the daemons have agreed on version %d, want %d", other.agreed, nextVersion)
	}
}

// TestVersions_NoneInCommon starts this release among nodes that no longer know its version.
func TestVersions_NoneInCommon(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.quit(2, cluster.Left)
	r.update(1, nextVersion)
	r.boot(2)
	r.want("2: exit")
	r.wantLog(1, "2: fenced ends: the others use version 4 of its protocol, this one knows 3 to 3")
	r.wantNodes(1, "member unknown")
}

// TestVersions_StepBack: after a change to an older version, a daemon writes that one, and offers again what the state
// may have lost.
func TestVersions_StepBack(t *testing.T) {
	t.Parallel()
	sent := inFlight{savedDisarm: true, savedProofs: true, logins: 1, proofs: 1}
	for before, want := range map[uint8]inFlight{version: sent, nextVersion: {}} {
		m := (*stateMachine)(newRig(t, 1).core(1))
		m.state.version, m.sent = before, sent
		m.Agreed(cluster.Agreement{Version: version})
		if got := m.Snapshot()[0]; got != version || m.sent != want {
			t.Errorf("after version %d it writes version %d, and has sent %+v", before, got, m.sent)
		}
	}
}
