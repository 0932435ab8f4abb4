package executor

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// TestCore_MayActAfterAPause: agents that wait for their turn begin after a pause only
// when the node has proved that it still belongs to the cluster.
func TestCore_MayActAfterAPause(t *testing.T) {
	t.Parallel()
	a := newAloneWith(t, oneNode, Options{Pause: time.Second})
	if !a.c.MayAct() {
		t.Fatal("a node at work may not act")
	}
	a.now = a.now.Add(2 * time.Second)
	var sent [][]byte
	for _, x := range a.c.Step(a.now, Tick{}) {
		if s, is := x.(Send); is {
			sent = append(sent, s.Payload)
		}
	}
	if a.c.MayAct() {
		t.Error("it may act right after a pause")
	}
	for _, b := range sent {
		a.step(Engine{cluster.Message{Group: Group, From: a.self, Payload: b}})
	}
	if !a.c.MayAct() {
		t.Error("it may not act although its own message came back")
	}
}

// TestCore_StopLimit: a node that lost quorum and cannot stop its services in time
// reboots at once, and not before.
func TestCore_StopLimit(t *testing.T) {
	t.Parallel()
	a := newAlone(t, oneNode)
	hard := func(ev Event) bool {
		return slices.ContainsFunc(a.c.Step(a.now, ev), func(x Action) bool { _, is := x.(HardDown); return is })
	}
	// The stops that this begins never end.
	if hard(Engine{cluster.Quorum{Ring: cluster.RingID{Node: 1, Seq: 4}}}) {
		t.Fatal("it goes down at once")
	}
	for end := a.now.Add(StopLimit); a.now.Before(end); a.now = a.now.Add(TickEvery) {
		if hard(Tick{}) {
			t.Fatalf("it goes down %v before the limit", end.Sub(a.now))
		}
	}
	a.now = a.now.Add(time.Second)
	if !hard(Tick{}) {
		t.Errorf("it does not go down %v after it lost quorum", StopLimit)
	}
}

// TestState_FailedStopOutlivesLeaving: where a service could not be stopped it may
// still run after the node left in order. Only when the node is off it may start.
func TestState_FailedStopOutlivesLeaving(t *testing.T) {
	t.Parallel()
	for _, left := range []bool{true, false} {
		run, r := trio(t)
		run.send(run.st.node(3), requestMsg{2, Request{Kind: UserStop, Service: r.Name}}.encode(at(1001)))
		run.send(run.st.node(1), doneMsg{service: r.Name, epoch: r.Epoch}.encode(cmdDone, at(1002)))
		if r.State != api.ServiceFailed || r.FailedOn != 1 {
			t.Fatalf("after a stop that failed it is %v, on %d", r.State, r.FailedOn)
		}
		see(run, 12, cluster.Left, cluster.Member{Node: 2, Instance: 2}, cluster.Member{Node: 3, Instance: 3})
		run.send(run.st.node(3), safeMsg{node: 1, ring: 12, left: left}.encode(at(1003)))
		if (r.State == api.ServiceFailed) != left {
			t.Errorf("the node left in order %v: the service is %v", left, r.State)
		}
	}
}
