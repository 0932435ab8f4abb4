package executor

import (
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
)

// Each test here stands for a rule that makes an early takeover safe. As a rule node 1
// is the owner O, node 2 the successor H, and node 3 the other node T.

func aboutWeb(op state.SuccessorOp, successor cluster.NodeID) func(state.Stamp) []byte {
	return state.SuccessorMsg{{Op: op, Service: "service:web", Successor: successor}}.Encode
}

func TestProof_NoSecondSuccessor(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.proc(2).deaf = true
	r.say(1, aboutWeb(state.OpAppoint, 3))
	r.wantState(3, "web started on 1, successor 2")
	r.say(1, aboutWeb(state.OpRevoke, 0))
	r.say(1, aboutWeb(state.OpAppoint, 3))
	r.wantState(3, "web started on 1, successor 2 revoked")
	r.logOff(1)
	r.want("2: start web")
}

func TestProof_Revoke(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name         string
		do           func(r *rig)
		asked, after string
	}{
		{"by the owner", func(r *rig) { r.send(1, HypervisorWatching(false)); r.wait(time.Second) },
			"web started on 1, successor 2 revoked", "web started on 1"},
		{"by a stop", func(r *rig) { r.ask(3, "stop", "web", 0) }, "web stopped, successor 2", "web stopped"},
		{"by a move", func(r *rig) { r.ask(3, "relocate", "web", 3) }, "web stopping on 1, successor 2",
			"web started on 3"},
		{"not by others", func(r *rig) { r.say(3, aboutWeb(state.OpRevoke, 0)) }, "web started on 1, successor 2",
			"web started on 1, successor 2"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := withSuccessor(t, 3)
			r.send(3, HypervisorWatching(false))
			r.proc(2).deaf = true
			tc.do(r)
			r.wantState(3, tc.asked)
			r.hear(2)
			r.wantState(3, tc.after)
		})
	}
}

func TestProof_OnlyTheSuccessorResignsOrClaims(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	for _, op := range []state.SuccessorOp{state.OpResign, state.OpClaim} {
		r.say(1, aboutWeb(op, 0))
		r.say(3, aboutWeb(op, 0))
		r.wantState(3, "web started on 1, successor 2")
	}
}

func TestProof_ResignationCountsWhenSent(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.send(1, HypervisorWatching(false))
	r.proc(2).deaf = true
	r.ask(3, "restart", "web", 0)
	r.want("1: stop web", "1: start web")
	// The successor resigns when it hears of the stop. Then it hears that the service is started
	// again, with the same appointment.
	r.still = true
	r.hear(2)
	if w := r.proc(2).st.Records["service:web"]; !w.SuccessorMayStart() {
		t.Fatalf("not the situation to be tested: %s", w.Summary())
	}
	r.logOff(1)
	r.want()
}

func TestProof_Claim(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.slow["2: start web"] = true
	r.logOff(1)
	r.want("2: start web")
	r.wantState(3, "web started on 1, successor 2")
	r.fail(1)
	r.wantState(3, "web starting on 2")
	r.fence(1)
	r.end("2: start web")
	r.wantState(3, "web started on 2")
	r.want()
}

func TestProof_NotWithoutAProof(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 5)
	r.logOff(4)
	r.want()
	r.fail(1, 4)
	r.wait(time.Second)
	r.want()
}

func TestProof_NotFromAnotherRing(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		heard []int // of the new ring: 0 its members, 1 its quorum, 2 its view
		ring  uint64
		want  []string
	}{
		{"the present ring", nil, 4, []string{"2: start web"}},
		{"an old ring", []int{0, 1, 2}, 4, nil},
		{"a ring that has ended, as the members say", []int{0}, 4, nil},
		{"a ring that has ended, as the view says", []int{1, 2}, 4, nil},
		{"a ring that the successor has not reached", nil, 8, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := withSuccessor(t, 3)
			next := r.nextRing(r.in)
			for _, i := range tc.heard {
				r.sendAll(next[i])
			}
			r.logOff(3) // so that the ring stands still
			r.cutPower(1)
			r.send(2, MemberProvenOff{Node: 1, Ring: tc.ring, At: r.now})
			r.wait(time.Second)
			r.want(tc.want...)
		})
	}
}

func TestProof_OwnerThatBootsIsAnotherNode(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.cutPower(1)
	r.quit(1, cluster.Died)
	// Node 1 comes back and is told to start the service. It is no longer the appointer.
	st, view, again := r.proc(3).st, r.proc(3).engine.view, cluster.Member{Node: 1, Instance: 9}
	view.Members = append([]cluster.Member{again}, view.Members...)
	for _, b := range [][]byte{
		state.ViewMsg{Ring: 4, Quorate: true, Members: view.Members}.Encode(r.proc(3).stamp()),
		state.JoinMsg{Serial: 1, ConfigVersion: 1, ConfigSum: st.Policy.Sum}.Encode(r.proc(3).stamp()),
	} {
		if _, err := st.Apply(again, view, b); err != nil {
			t.Fatal(err)
		}
	}
	w := st.Records["service:web"]
	if w.Summary() != "web starting on 1, successor 2 revoked" || !w.WaitsForSuccessor() {
		t.Errorf("%s; waits for the successor: %v", w.Summary(), w.WaitsForSuccessor())
	}
}

// toldToStart returns a cluster in which node 3 waits to start web, because node 2 hears
// nothing and is still its successor.
func toldToStart(t *testing.T) *rig {
	t.Helper()
	r := withSuccessor(t, 3)
	r.sendAll(HypervisorWatching(false))
	r.proc(2).deaf = true
	r.ask(3, "stop", "web", 0)
	r.ask(3, "enable", "web", 3)
	r.want("1: stop web")
	return r
}

func TestProof_OthersWaitForTheSuccessor(t *testing.T) {
	t.Parallel()
	r := toldToStart(t)
	r.wait(state.SuccessorLease)
	r.wantState(3, "web starting on 3, successor 2")
	r.want()
	r.hear(2)
	r.want("3: start web")
}

// refusedClaim returns a cluster in which node 2 has started web as its successor, without knowing
// that it was disabled. The claim has not arrived.
func refusedClaim(t *testing.T) *rig {
	t.Helper()
	r := withSuccessor(t, 3)
	r.proc(2).deaf = true
	r.ask(3, "disable", "web", 0)
	r.logOff(1)
	r.want("1: stop web", "2: start web")
	r.hear(2)
	return r
}

func TestProof_SuccessorResignsAfterItsStop(t *testing.T) {
	t.Parallel()
	r := refusedClaim(t)
	r.slow["2: stop web"] = true
	r.fail(1)
	r.fence(1)
	r.ask(3, "enable", "web", 3)
	r.wait(time.Second)
	r.want("2: stop web")
	r.wantState(3, "web starting on 3, successor 2 revoked")
	r.end("2: stop web")
	r.want("3: start web")
}

func TestProof_SuccessorThatCannotStopReboots(t *testing.T) {
	t.Parallel()
	r := refusedClaim(t)
	r.fails["2: stop web"] = true
	r.fail(1)
	r.want("2: stop web", "2: reboot")
	r.wantState(3, "web disabled, successor 2 revoked")
}

func TestProof_SuccessorIsFenced(t *testing.T) {
	t.Parallel()
	for name, release := range map[string]func(r *rig){
		"fenced": func(r *rig) { r.fence(2) },
		"vouched for": func(r *rig) {
			r.sendAll(r.nextRing([]cluster.NodeID{1, 2, 3})...)
			r.request(3, state.AssumeIdle{Node: 2})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := toldToStart(t)
			r.fail(2)
			r.sendAll(NodeSafe{Node: 2, Ring: r.ring.Seq, Left: true})
			r.wait(time.Second)
			r.want()
			release(r)
			r.want("3: start web")
		})
	}
}

func TestProof_SuccessorLeavesInOrder(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 5)
	r.fail(1) // the owner must not be a witness
	r.quit(2, cluster.Left)
	r.wantState(3, "web started on 1")

	r = refusedClaim(t)
	r.slow["2: stop web"] = true
	r.fail(1)
	r.quit(2, cluster.Left)
	r.wantState(3, "web disabled, successor 2 revoked")
}

func TestProof_OwnerOutlivesTheSuccessorsProcess(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.proc(1).deaf, r.still = true, true
	view := r.view(r.remove(cluster.Died, 2)...)
	r.send(3, view)
	r.resume()
	r.wantState(3, "web started on 1, successor 2") // node 3 has spoken, and that proves nothing
	r.step(r.proc(1), view)
	r.hear(1)
	r.wantState(3, "web started on 1")

	r = withSuccessor(t, 3)
	r.fail(2)
	r.wait(time.Second)
	r.wantState(3, "web started on 1, successor 2 revoked") // a failed successor may be cut off, and alive
}

// The appointment reaches the owner and the successor, and then these two are cut off.
func TestProof_MissedAppointment(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5, web)
	for _, p := range r.procs[2:] {
		p.deaf = true
	}
	r.watch()
	for _, p := range r.procs[2:] {
		p.deaf, p.inbox = false, nil
	}
	r.logOff(1)
	r.want("2: start web")
	r.fail(1, 2)
	r.fence(1)
	r.wait(time.Second)
	r.wantState(3, "web stopped")
	r.fence(2)
	r.want("3: start web")
}

func TestProof_PausedSuccessor(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.pause(state.SuccessorLease / 2)
	r.logOff(1)
	r.wait(time.Second)
	r.want()
	r.resume()
	r.want("2: start web")
}

func TestProof_LateSuccessor(t *testing.T) {
	t.Parallel()
	r := toldToStart(t)
	r.logOff(1)
	r.want("2: start web")
	r.hear(2)
	r.fail(1)
	r.fence(1)
	r.wantState(3, "web started on 2")
	r.want()
}
