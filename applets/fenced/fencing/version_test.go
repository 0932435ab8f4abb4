package fencing

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

// nextVersion is a version of the protocol that this release does not know.
const nextVersion = version + 1

// foreigner is a daemon of a release that knows only one version, which this release lacks. It decides like this one.
type foreigner struct {
	*stateMachine
	only uint8
}

func (f foreigner) Versions() (uint8, uint8) { return f.only, f.only }

func (f foreigner) Agreed(a cluster.Agreement) {
	agreed := a.Version
	a.Version = version
	f.stateMachine.Agreed(a)
	f.group.agreed.Version = agreed // Its greeting must carry the version of the group.
}

// replace ends the daemon of a node, and starts a foreigner there.
func (r *rig) replace(id cluster.NodeID, end cluster.Reason, only uint8) {
	r.t.Helper()
	r.quit(id, end)
	c := r.newCore(id)
	c.replica = cluster.NewReplica(foreigner{(*stateMachine)(c), only}, c.self)
	joined := r.add(c, cluster.Joined)
	r.step(c, Join{})
	r.setRing(r.in, joined)
}

// TestVersions_RollingUpdate updates the nodes one by one, and then takes one of them back.
func TestVersions_RollingUpdate(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 3)
	r.cfg.Newest = Oldest
	r.boot(1, 2, 3)
	install := func(id cluster.NodeID, newest, want uint8) {
		t.Helper()
		r.quit(id, cluster.Left)
		r.cfg.Newest = newest
		r.boot(id)
		r.wait(2 * compareEvery)
		for _, c := range r.cores {
			r.wantNodes(c.self.Node, "member member member")
			if c.state.version != want || c.Repairs() > 0 {
				t.Errorf("node %d has version %d after %d repairs, want version %d",
					c.self.Node, c.state.version, c.Repairs(), want)
			}
		}
	}
	install(1, version, Oldest)
	install(2, version, Oldest)
	install(3, version, version)
	install(3, Oldest, Oldest)
	r.fail(3)
	r.want("1: fence 3")
}

// TestVersions_RefusesRelease030: that daemon is named and stays outside, and nobody is fenced.
func TestVersions_RefusesRelease030(t *testing.T) {
	t.Parallel()
	const versionOf030 = 4
	r := newRig(t, 3)
	r.replace(3, cluster.Died, versionOf030)
	r.wait(2 * processGrace)
	r.wantNodes(1, "member member unknown")
	r.wantLog(1, "1: n3 cannot join the fence domain: its release does not support protocol version 6; "+
		cluster.UpdateAdvice)
	r.want()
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
		c.replica = cluster.NewReplica(foreigner{(*stateMachine)(c), nextVersion}, c.self)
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
