//go:build linux

package configapply

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
)

// TestMembers: one daemon of each node that listens carries out an order, and answers.
func TestMembers(t *testing.T) {
	t.Parallel()
	cfg := engine.LocalConfig{Dir: t.TempDir()}
	for id := range cluster.NodeID(4) {
		cfg.Nodes = append(cfg.Nodes, engine.LocalNode{Node: cluster.Node{ID: id + 1, Name: fmt.Sprint("n", id+1)}})
	}
	open := func(id cluster.NodeID) cluster.Engine {
		t.Helper()
		c := cfg
		c.Node = id
		e, err := engine.OpenLocal(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { e.Close() })
		return e
	}
	done := make(chan string, 10)
	listen := func(id cluster.NodeID, fault string) (stop func()) {
		t.Helper()
		stop, err := ServeOrders(open(id), func(o Order) Answer {
			done <- fmt.Sprintf("node %d version %d", id, o.Version)
			return Answer{Error: fault}
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(stop)
		return stop
	}
	listen(1, "") // the own node needs no order
	listen(2, "")
	listen(2, "")
	stop := listen(3, "bad file")
	open(4)
	caller, err := joinGroup(t.Context(), open(1), group)
	if err != nil {
		t.Fatal(err)
	}
	defer caller.Close()
	m, err := callMembers(t.Context(), caller)
	if err != nil {
		t.Fatal(err)
	}
	if m.listens(1) || !m.listens(2) || !m.listens(3) || m.listens(4) {
		t.Errorf("these listen: %v", m.daemons)
	}
	order := Order{Step: confchange.Check, Version: 7, Limit: callLimit}
	answers := m.ask(t.Context(), order, []cluster.NodeID{2, 3})
	if len(answers) != 2 || answers[2].Error != "" || answers[3].Error != "bad file" {
		t.Errorf("answers %+v", answers)
	}
	if seen := []string{<-done, <-done}; seen[0] == seen[1] || len(done) > 0 {
		t.Errorf("done: %q and %d more", seen, len(done))
	}
	stop()
	if s := m.ask(t.Context(), order, []cluster.NodeID{3})[3].Error; s != "its daemon has left the cluster" {
		t.Errorf("after a daemon has ended: %s", s)
	}
}

// FuzzDecode: what others send into the group.
func FuzzDecode(f *testing.F) {
	f.Add(message{Round: 3, To: []cluster.Member{{Node: 2}},
		Order: Order{Step: confchange.Check, Sum: []byte("sum")}}.bytes())
	f.Add(message{Round: 3, Answer: &Answer{Error: "bad file"}}.bytes())
	f.Add([]byte(`{"format":2,"round":3}`))
	f.Add([]byte(`{"format":1,"round":-3}`))
	f.Add([]byte("garbage"))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, ok := decode(b)
		if !ok {
			return
		}
		if again, ok := decode(m.bytes()); !ok || again.Round != m.Round || again.Order.Step != m.Order.Step {
			t.Errorf("%q: %+v, again %+v", b, m, again)
		}
	})
}
