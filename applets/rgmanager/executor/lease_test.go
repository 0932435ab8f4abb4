package executor

import (
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
)

// These tests stand for the rules that make a lease safe. Node 1 is the owner, and node 2 its successor.

func TestLease_IsRenewed(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.wait(4 * state.SuccessorLease)
	r.logOff(1)
	r.want("2: start web")
}

// TestLease_IsShorterBesideAnOlderRelease: its appointer dismisses a successor sooner.
func TestLease_IsShorterBesideAnOlderRelease(t *testing.T) {
	t.Parallel()
	ls := withSuccessor(t, 3).proc(2).leases
	ls.provenAt[1] = ls.until[1].Add(shortLease - state.SuccessorLease)
	for version, want := range map[uint8]bool{longLeaseSince - 1: false, longLeaseSince: true} {
		if ls.st.Version = version; ls.leased(1) != want {
			t.Errorf("with version %d, a proof after %v counts: %v", version, shortLease, !want)
		}
	}
}

// proofTime is how long the proof may take, whenever the owner fails: the token timeout, and a logoff.
const proofTime = 14 * time.Second

// leaseLeft returns the shortest time that is left of the lease of a node from node 1, during the next minute.
func (r *rig) leaseLeft(successor cluster.NodeID) time.Duration {
	const step = cluster.RoundGrace / 3
	least := state.SuccessorLease
	for range time.Minute / step {
		least = min(least, r.proc(successor).leases.until[1].Sub(r.now.Add(step)))
		r.wait(step)
	}
	return least
}

func TestLease_LeavesTimeForTheProof(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	if left := r.leaseLeft(2); left < proofTime-cluster.RoundGrace {
		t.Errorf("after the appointment, the lease once had %v left", left)
	}
	if left := r.leaseLeft(2); left < proofTime {
		t.Errorf("at rest, the lease once had %v left", left)
	}
}

// The owner answers all its successors at once, but does not wait for one that hangs. That one may have led the
// rounds.
func TestLease_BesideASuccessorThatHangs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ hangs, works cluster.NodeID }{{2, 3}, {3, 2}} {
		r := newRig(t, 3, web+`<service name="db" domain="d" require="!#uname=n2"/>`)
		r.watch()
		r.wait(time.Minute)
		r.proc(c.hangs).deaf = true
		if left := r.leaseLeft(c.works); left < proofTime-2*cluster.RoundGrace {
			t.Errorf("while node %d hangs, the other lease once had %v left", c.hangs, left)
		}
	}
}

func TestLease_NewSuccessorNeedNotWaitForARound(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	for _, pause := range []time.Duration{time.Minute, time.Second} {
		r.send(1, HypervisorWatching(false))
		r.wait(pause)
		r.wantState(1, "web started on 1")
		r.watch()
		if left := r.proc(2).leases.until[1].Sub(r.now); left < state.SuccessorLease-appointEvery {
			t.Errorf("after %v without an appointment, the new lease has %v left", pause, left)
		}
	}
}

func TestLease_NoHeartbeatsWithoutSuccessors(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.send(1, HypervisorWatching(false))
	r.wait(2 * state.SuccessorLease)
	for _, p := range r.procs {
		if p.leases.nextHeartbeatAt().found || r.now.Sub(p.leases.received[1].at) < state.SuccessorLease {
			t.Errorf("node %d still sends or hears beats", p.self.Node)
		}
	}
}

// The successor never hears of its dismissal, and gets a proof in its ring.
func TestProof_SuccessorWithoutLease(t *testing.T) {
	t.Parallel()
	r := toldToStart(t)
	r.wait(state.SuccessorLimit) // the successor has sent one more heartbeat meanwhile
	r.want()
	r.wait(heartbeatEvery)
	r.want("3: start web")
	r.logOff(1)
	r.wait(time.Second)
	r.want()
	r.wantLog(1, "2: n1 is off, but has not renewed this node's takeover lease for 21 s")
}

// The lease counts from the successor's heartbeat, however late the answer arrives.
func TestProof_LateAnswerGivesNoLease(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.proc(2).deaf = true
	r.wait(heartbeatEvery + state.SuccessorLease)
	r.still = true
	r.hear(2)
	r.logOff(1)
	r.want()
}

func TestProof_OnlyTheAppointerDismisses(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.say(3, aboutWeb(state.OpDismiss, 2))
	r.say(1, aboutWeb(state.OpDismiss, 3))
	r.wantState(3, "web started on 1, successor 2")
}

// The successor may have proven the owner off, and run the service.
func TestProof_OwnerThatBootedDismissesNobody(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 5)
	r.proc(2).deaf = true
	r.logOff(1)
	r.want("2: start web")
	r.fail(1, 2)
	r.boot(1)
	r.wait(2 * state.SuccessorLimit)
	r.wantState(3, "web stopped, successor 2 revoked")
}

func TestLease_SuccessorThatIsNotFenced(t *testing.T) {
	t.Parallel()
	for name, move := range map[string]func(r *rig){
		"a relocation": func(r *rig) { r.ask(3, "relocate", "web", 3) },
		"a shutdown":   func(r *rig) { r.send(1, Shutdown{}) },
		"a relocation after a restart of rgmanager": func(r *rig) {
			kept := r.proc(1).kept
			r.quit(1, cluster.Left)
			r.sendAll(r.view(r.add(r.newProc(1, kept...), cluster.Joined)))
			r.step(r.proc(1), Engine{cluster.Membership{Ring: r.ring, Members: r.in}})
			r.send(1, Engine{cluster.Quorum{Ring: r.ring, Quorate: true}})
			r.ask(3, "relocate", "web", 3)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := withSuccessor(t, 5)
			r.fail(2)
			move(r)
			r.wait(state.SuccessorLease)
			if r.runs["3: web"] {
				t.Error("it has moved while the successor had its lease")
			}
			r.wait(state.SuccessorLimit - state.SuccessorLease)
			r.wantState(3, "web started on 3")
		})
	}
}

// An appointment that holds nothing up stays, so safety rests on clocks as seldom as possible.
func TestLease_NoNeedlessDismissal(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.fail(2)
	r.wait(2 * state.SuccessorLimit)
	r.ask(3, "restart", "web", 0)
	r.wantState(3, "web started on 1, successor 2 revoked")
}

// A service that nobody runs could not start anywhere while its successor has a right.
func TestLease_SuccessorOfAStoppedServiceIsDismissed(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 5)
	r.fail(2)
	r.ask(3, "stop", "web", 0)
	r.wantState(3, "web stopped, successor 2")
	r.wait(state.SuccessorLimit)
	r.wantState(3, "web stopped")
}

func TestLease_NewcomerIsAnsweredAtOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		restart uint32
		silence time.Duration
		want    bool
	}{
		{"one lost heartbeat", 0, 2 * heartbeatEvery, false},
		{"a longer silence", 0, 2*heartbeatEvery + 1, true},
		{"a new process", 1, 0, true},
	} {
		r := withSuccessor(t, 3)
		owner, successor := r.proc(1), r.proc(2).self
		successor.Instance += c.restart
		owner.now = owner.leases.received[2].at.Add(c.silence)
		owner.leases.takeHeartbeat(successor, state.HeartbeatMsg{})
		if got := owner.leases.greet; got != c.want {
			t.Errorf("%s: an answer is due at once: %t", c.name, got)
		}
	}
}

func TestLease_OnlyTheOwnerIsMissed(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.logOff(3)
	r.wantLog(0, "has not renewed this node's takeover lease")
}

// Two successors hold up a service each. Each one is dismissed once, when its own lease has run out.
func TestLease_TwoDismissals(t *testing.T) {
	t.Parallel()
	for _, order := range [][]cluster.NodeID{{2, 3}, {3, 2}} {
		r, p, _, _ := owner(t, web+`<service name="db" domain="d"/>`)
		p.inFlight["heartbeat"], p.agenda.all = true, true
		for i, w := range p.st.OrderedRecords() {
			w.Owner, w.AppointedBy, w.Successor = 0, 1, cluster.NodeID(2+i)
			p.leases.received[order[i]] = receivedHeartbeat{at: r.now.Add(time.Duration(i) * time.Second)}
		}
		p.successors.advance()
		for i, id := range order {
			p.now, _ = p.Wake(false)
			p.successors.advance()
			p.successors.advance()
			if !p.now.Equal(p.leases.received[id].at.Add(state.SuccessorLimit)) || len(p.out) != i+1 {
				t.Errorf("%v: for node %d it wakes after %v, and has sent %d messages",
					order, id, p.now.Sub(r.now), len(p.out))
			}
		}
	}
}

// A successor sets one timer for each round, and none when its appointment has ended.
func TestLease_Timers(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	p, begin := r.proc(2), r.now
	p.timers = nil
	r.wait(time.Minute)
	r.send(1, HypervisorWatching(false))
	r.wait(time.Minute)
	if len(p.timers) == 0 {
		t.Error("it sets no timer")
	}
	for _, due := range p.timers {
		if !due.After(begin) {
			t.Fatalf("a timer is repeated, or is set for the past: %v", p.timers)
		}
		begin = due
	}
}

// The successors ask in the same round, so one heartbeat answers all of them.
func TestLease_OwnerWaitsForTheOtherSuccessor(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web+`<service name="db" domain="d" require="!#uname=n2"/>`)
	r.watch()
	r.wait(time.Minute)
	owner := r.proc(1)
	owner.now = owner.now.Add(time.Second)
	for _, id := range []cluster.NodeID{2, 3} {
		owner.leases.takeHeartbeat(r.proc(id).self, state.HeartbeatMsg{Mark: 1})
		if due := owner.leases.heartbeatDue(owner.leases.nextHeartbeatAt()); due != (id == 3) {
			t.Errorf("after node %d has asked, the answer is due: %t", id, due)
		}
	}
}

// An echo may cross the successor's next heartbeat.
func TestLease_EchoOfAnEarlierMark(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	ls := r.proc(2).leases
	asks := func() state.Echo {
		ls.now, ls.greet = ls.now.Add(time.Second), true
		return state.Echo{Node: 2, Mark: ls.nextHeartbeat().Mark}
	}
	first := asks()
	want := ls.now.Add(state.SuccessorLease)
	asks()
	ls.takeHeartbeat(r.proc(1).self, state.HeartbeatMsg{Echoes: []state.Echo{first}})
	if !ls.until[1].Equal(want) {
		t.Errorf("the lease ends at %v, want %v", ls.until[1], want)
	}
}

// The greeting has to wait while the last heartbeat is on its way. Other heartbeats arrive meanwhile.
func TestLease_GreetingIsNotForgotten(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	ls := r.proc(1).leases
	ls.takeHeartbeat(r.proc(3).self, state.HeartbeatMsg{})
	ls.takeHeartbeat(r.proc(2).self, state.HeartbeatMsg{})
	if !ls.greet {
		t.Error("the newcomer has to wait for a round")
	}
}

func TestLease_WithdrawnProofIsNotLate(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.proc(2).deaf = true
	r.wait(2 * state.SuccessorLease)
	r.send(2, MemberProvenOff{Node: 1})
	r.wantLog(0, "has not renewed this node's takeover lease")
}
