package executor

import (
	"slices"
	"testing"
	"time"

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
