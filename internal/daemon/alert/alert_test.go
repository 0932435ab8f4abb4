package alert

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/services/executor"
	"github.com/haobox/haobox/internal/services/state"
)

func viewOf(ids ...cluster.NodeID) (v cluster.View) {
	for _, id := range ids {
		v.Members = append(v.Members, cluster.Member{Node: id})
	}
	return v
}

// group is the outboxes of up to three nodes, which get all messages in the same order.
type group struct {
	*testing.T
	now     time.Time
	boxes   [4]Outbox
	members []cluster.NodeID
	begun   map[string]Delivery
}

func (g *group) step(ev cluster.Event) {
	for _, id := range g.members {
		g.boxes[id].Self.Node = id
		g.boxes[id].Step(g.now, ev)
	}
}

func (g *group) view(ids ...cluster.NodeID) { g.members = ids; g.step(viewOf(ids...)) }

// add has node 2 report an event.
func (g *group) add(id, to string) error {
	payload, err := g.boxes[2].Add(Event{ID: id}, config.Alert{Name: to, Program: "/bin/mail"})
	g.step(cluster.Message{From: g.boxes[2].Self, Payload: payload})
	return err
}

// begins checks which attempts begin now, each as "NODE EVENT".
func (g *group) begins(want ...string) {
	g.Helper()
	var got []string
	for _, id := range g.members {
		due, _ := g.boxes[id].Due(g.now)
		for _, d := range due {
			g.begun[d.Event.ID] = d
			got = append(got, fmt.Sprint(id, " ", d.Event.ID))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		g.Fatalf("attempts (-want +got):\n%s", diff)
	}
}

func (g *group) ends(node cluster.NodeID, id string, delivered bool) {
	payload, _ := g.begun[id].Result(delivered)
	g.step(cluster.Message{From: g.boxes[node].Self, Payload: payload})
}

// TestOutbox starts each story with nodes 2 and 3, and event a on its way from node 2.
func TestOutbox(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]func(*group){
		"in order, and receivers do not wait for each other": func(g *group) {
			g.add("b", "mail")
			g.add("c", "chat")
			g.begins("2 c")
			g.ends(2, "a", true)
			g.begins("2 b")
		},
		"the sender dies":                func(g *group) { g.view(3); g.begins("3 a") },
		"the sender dies after delivery": func(g *group) { g.ends(2, "a", true); g.view(3) },
		"a node that joins does not get the turn for what it lacks": func(g *group) {
			g.view(1, 2, 3)
			g.begins()
			g.view(1, 3)
			g.begins("3 a")
			g.ends(3, "a", false)
		},
		"nodes take turns, pause, and give up": func(g *group) {
			g.add("b", "mail")
			g.ends(2, "a", false)
			g.begins()
			_, g.now = g.boxes[3].Due(g.now)
			g.begins("3 a")
			g.ends(3, "a", false)
			_, g.now = g.boxes[2].Due(g.now)
			g.begins("2 a")
			g.ends(2, "a", false)
			g.begins("2 b")
		},
		"a node that leaves finishes its attempt, and the last node all of them": func(g *group) {
			g.boxes[2].Leaving, g.boxes[3].Leaving = true, true
			g.add("b", "mail")
			early := g.boxes[2].Settled()
			g.ends(2, "a", true)
			g.begins()
			if early || !g.boxes[2].Settled() {
				g.Error("node 2 should be settled after its attempt, and not before")
			}
			g.view(3)
			g.begins("3 b")
		},
		"a full queue": func(g *group) {
			for i := range MaxWaiting - 1 {
				g.add(fmt.Sprint(i), "mail")
			}
			if g.add("b", "mail") == nil || g.add("c", "chat") != nil {
				g.Error("only the queue for mail should be full")
			}
			g.begins("2 c")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := &group{T: t, now: time.Unix(1e9, 0), begun: map[string]Delivery{}}
			g.view(2, 3)
			g.add("a", "mail")
			g.begins("2 a")
			story(g)
			g.begins()
		})
	}
}

func FuzzOutbox(f *testing.F) {
	f.Add(encode(stepNew, Delivery{Failures: -1}), encode(stepFailed, Delivery{}))
	f.Fuzz(func(t *testing.T, a, b []byte) {
		var o Outbox
		now := time.Unix(1e9, 0)
		for _, ev := range []cluster.Event{viewOf(0), cluster.Message{Payload: a}, cluster.Message{Payload: b}} {
			o.Step(now, ev)
		}
		if _, next := o.Due(now); next.Sub(now) > maxPause {
			t.Errorf("a pause until %v", next)
		}
	})
}

// reports checks what three nodes report together.
func reports(t *testing.T, what, want string, of func(cluster.NodeID) []Event) {
	t.Helper()
	got := ""
	for id := cluster.NodeID(1); id <= 3; id++ {
		for _, e := range of(id) {
			got += fmt.Sprintf("%d %s: %s", id, e.Kind, e.Text)
		}
	}
	if got != want {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func nameOf(id cluster.NodeID) string { return fmt.Sprint("n", id) }

func TestMembers(t *testing.T) {
	t.Parallel()
	without1 := func(why cluster.Reason, transitional bool, rest ...cluster.NodeID) cluster.View {
		v := viewOf(rest...)
		v.Left, v.Transitional = []cluster.Change{{Member: cluster.Member{Node: 1}, Reason: why}}, transitional
		return v
	}
	for _, tc := range []struct {
		name   string
		events []cluster.Event
		want   string // of the last event
	}{
		{"a failure", []cluster.Event{without1(cluster.Failed, false, 2, 3)}, "2 node-lost: n2 lost contact with n1"},
		{"a restart of fenced", []cluster.Event{without1(cluster.Died, false, 2, 3)}, ""},
		{"the end of a pause", []cluster.Event{without1(cluster.Failed, true, 3)}, ""},
		{"no quorum at the start", []cluster.Event{cluster.Quorum{}}, ""},
		{"quorum goes", []cluster.Event{cluster.Quorum{Quorate: true}, cluster.Quorum{}},
			"2 quorum-lost: n2, n3 lost quorum and cannot run services"},
		{"and comes back",
			[]cluster.Event{cluster.Quorum{Quorate: true}, cluster.Quorum{}, cluster.Quorum{Quorate: true}},
			"2 quorum-regained: n2 has quorum again"},
	} {
		reports(t, tc.name, tc.want, func(id cluster.NodeID) (last []Event) {
			m := Members{Self: id, Name: nameOf}
			for _, ev := range append(
				[]cluster.Event{viewOf(1, 2, 3), cluster.Membership{Members: []cluster.NodeID{2, 3}}}, tc.events...) {
				last = m.Step(ev)
			}
			return last
		})
	}
}

func TestDomain(t *testing.T) {
	t.Parallel()
	var nodes [4]Domain
	for id := range cluster.NodeID(4) {
		nodes[id] = Domain{Self: cluster.Node{ID: id, Name: nameOf(id)}, Member: id != 3}
	}
	var history []api.FenceOp
	failure, victim := &api.FenceOp{Master: 2, Detail: "bad password"}, []cluster.NodeID{4}
	const failed = "2 fence-failed: n2 cannot fence n4, whose services must wait: bad password"
	for i, step := range []struct {
		name    string
		op      *api.FenceOp
		victims []cluster.NodeID
		want    string
	}{
		{"old history, and two restarted daemons", &api.FenceOp{Master: 2, OK: true}, nil,
			"3 node-joined: n3 joined the cluster"},
		{"a failure", failure, victim, failed},
		{"the next attempt", failure, victim, ""},
		{"the victim returns", nil, nil, ""},
		{"it fails again", failure, victim, failed},
		{"success", &api.FenceOp{Master: 2, OK: true, Reason: api.ReasonNode}, nil,
			"2 fence-succeeded: n2 fenced n4 (node failed)"},
		{"nothing new", nil, nil, ""},
		{"fence_node", &api.FenceOp{OK: true, How: api.HowExternal}, nil,
			"1 fence-succeeded: n4 was fenced with fence_node"},
	} {
		if op := step.op; op != nil {
			op.Node, op.Name, op.End = 4, "n4", time.Unix(int64(i), 0)
			history = append(history, *op)
		}
		in := api.FenceDomain{Current: true, Joined: true, Complete: true, Master: 1, Victims: step.victims}
		reports(t, step.name, step.want, func(id cluster.NodeID) []Event { return nodes[id].Step(in, history) })
	}
}

func TestOfService(t *testing.T) {
	t.Parallel()
	web := func(s api.ServiceState, owner cluster.NodeID) state.Service {
		return state.Service{Name: "web", State: s, Owner: owner}
	}
	for _, tc := range []struct {
		name    string
		was, is state.Service
		want    string
	}{
		{"a start", web(api.ServiceStarting, 3), web(api.ServiceStarted, 3), "3 service-started: web started on n3"},
		{"a failed check", web(api.ServiceStarted, 3), web(api.ServiceRecoverable, 3),
			"3 service-recovering: web failed on n3 and is being recovered: why"},
		{"a failed stop", web(api.ServiceStopping, 3), web(api.ServiceFailed, 0),
			"3 service-failed: web could not be stopped on n3 and needs an administrator: why"},
		{"a dead owner", web(api.ServiceStarted, 1), web(api.ServiceStopped, 0),
			"2 service-stopped: web is no longer running on n1: why"},
		{"no autostart", web(api.ServiceStopped, 0), web(api.ServiceDisabled, 0), ""},
		{"state from the others", state.Service{}, web(api.ServiceStarted, 3), ""},
	} {
		reports(t, tc.name, tc.want, func(id cluster.NodeID) []Event {
			return OfService(executor.Changed{Old: tc.was, New: tc.is}, func() executor.Status {
				return executor.Status{Self: id, Services: []executor.ServiceStatus{{Name: "web", Reason: "why"}},
					Nodes: []executor.NodeStatus{{ID: 1, Name: "n1"}, {ID: 2, Name: "n2", RGManager: true},
						{ID: 3, Name: "n3", RGManager: true}}}
			})
		})
	}
}
