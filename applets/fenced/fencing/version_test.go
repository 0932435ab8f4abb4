package fencing

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

// update restarts the daemon of a node as the next release, which knows the versions from oldest on.
func (r *rig) update(id cluster.NodeID, oldest uint8) *nextRelease {
	r.t.Helper()
	return r.replace(id, cluster.Left, oldest)
}

// replace is update with the way in which the old daemon ends.
func (r *rig) replace(id cluster.NodeID, end cluster.Reason, oldest uint8) *nextRelease {
	r.t.Helper()
	r.quit(id, end)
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

// TestVersions_NoneInCommon restarts the daemons one by one with a release that is too far ahead.
func TestVersions_NoneInCommon(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	for id := cluster.NodeID(3); id > 1; id-- {
		r.replace(id, cluster.Died, nextVersion)
		r.wait(2 * processGrace)
	}
	r.wantNodes(1, "member unknown unknown")
	r.wantLog(1, "3: cannot join the fence domain")
	r.wantLog(1, "1: n3 cannot join the fence domain")
	if got := r.core(3).Incompatible(); !slices.Equal(got, []string{"n3"}) {
		t.Errorf("n3 reports %q", got)
	}
	r.replace(1, cluster.Died, nextVersion)
	r.wait(2 * compareEvery)
	for _, c := range r.cores {
		r.wantNodes(c.self.Node, "member member member")
		if c.Incompatible() != nil || c.Repairs() > 0 {
			t.Errorf("node %d reports %q, after %d repairs", c.self.Node, c.Incompatible(), c.Repairs())
		}
	}
	r.want()
}

// TestVersions_RefusedDaemonLeaves: its leave shows that no service is running only if it has sent its greeting.
func TestVersions_RefusedDaemonLeaves(t *testing.T) {
	t.Parallel()
	for greets, want := range map[bool]string{true: "member left", false: "member unknown"} {
		r := newRig(t, 2)
		r.quit(2, cluster.Died)
		c := r.newCore(2)
		c.replica = cluster.NewReplica(&nextRelease{stateMachine: (*stateMachine)(c), oldest: nextVersion}, c.self)
		r.stall(r.nextRing(r.in, r.add(c, cluster.Joined))...)
		for !c.Refused() {
			r.deliver()
		}
		if greets {
			r.resume()
		}
		r.quit(2, cluster.Left)
		r.resume()
		r.wait(2 * processGrace)
		r.want()
		r.wantNodes(1, want)
		if got := r.core(1).Incompatible(); (got == nil) != greets {
			t.Errorf("greeting %v: n1 reports %q", greets, got)
		}
		if _, err := decodeState(r.core(1).state.encode()); err != nil {
			t.Error(err)
		}
		r.setRing([]cluster.NodeID{1})
		if got := r.core(1).Incompatible(); got != nil {
			t.Errorf("n1 reports %q, which has left the cluster", got)
		}
	}
}

// TestVersions_RefusedDaemonForgets: it does not know what has become of a node, so it only asks whether it is off.
func TestVersions_RefusedDaemonForgets(t *testing.T) {
	t.Parallel()
	r := newRig(t, 4)
	r.quit(4, cluster.Left)
	r.replace(1, cluster.Died, nextVersion)
	r.tell(1, PreviousDomain{Nodes: []cluster.NodeID{1, 2, 3}})
	r.quit(3, cluster.Left)
	r.setRing([]cluster.NodeID{1, 2})
	r.boot(4)
	if got := r.core(1).Domain(); !slices.Equal(got, []cluster.NodeID{1}) {
		t.Errorf("it saves the domain %v", got)
	}
	r.replace(4, cluster.Died, nextVersion)
	r.replace(2, cluster.Died, nextVersion)
	r.wait(processGrace)
	r.want("1: look 3")
}

// TestVersions_Greeting holds the bytes that every release reads. A daemon that was cut off from a working domain must
// not send them, because it has not just started.
func TestVersions_Greeting(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	for c, want := range map[*Core]string{r.newCore(1): "\x03\x01\x00\x00\x00\x00\x00\x00\x00\x00", r.core(1): ""} {
		m := (*stateMachine)(c)
		m.Agreed(cluster.Agreement{Version: 3, Outside: true})
		if got := m.Snapshot()[0]; got != version {
			t.Errorf("it writes version %d, which it does not know", got)
		}
		if got := string(m.Refused()); got != want || c.Stale() != (want == "") {
			t.Errorf("it sends %q, want %q; stale: %v", got, want, c.Stale())
		}
	}
}

// TestVersions_RefusalKeepsWhatIsKnown: a daemon that was cut off stays so, and a member's node stays in the domain.
func TestVersions_RefusalKeepsWhatIsKnown(t *testing.T) {
	t.Parallel()
	c := newRig(t, 2).core(1)
	c.state.refuseDaemon(cluster.Member{Node: 2, Instance: 99})
	if got := c.Incompatible(); got != nil {
		t.Errorf("it reports %q, whose first daemon is still a member", got)
	}
	c.group.stale, c.group.reliedOn = true, false
	if sent := (*stateMachine)(c).Refused(); sent != nil || len(c.state.Members) > 0 {
		t.Errorf("it sends %q, and knows the members %v", sent, c.state.Members)
	}
}

// TestVersions_StepBack: after a change to an older version, a daemon writes that one, and offers again what the state
// may have lost.
func TestVersions_StepBack(t *testing.T) {
	t.Parallel()
	sent := inFlight{
		savedMaintenance: true, savedProofs: true, savedIdentities: true, savedRefusals: true,
		identity: true, logins: 1, proofs: 1, verdicts: 1,
	}
	for before, want := range map[uint8]inFlight{version: sent, nextVersion: {}} {
		m := (*stateMachine)(newRig(t, 1).core(1))
		m.state.version, m.sent = before, sent
		m.Agreed(cluster.Agreement{Version: version})
		if got := m.Snapshot()[0]; got != version || m.sent != want {
			t.Errorf("after version %d it writes version %d, and has sent %+v", before, got, m.sent)
		}
	}
}
