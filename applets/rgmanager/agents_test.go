package rgmanager

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
)

// TestAgents_WaitForLeave: a start that waits for its turn does not begin while the
// node does not know that it belongs to the cluster; a stop does.
func TestAgents_WaitForLeave(t *testing.T) {
	t.Parallel()
	d := New(nil, executor.Options{})
	d.core = executor.New(executor.Options{Self: cluster.Member{Node: 1, Instance: 1}, Name: "n1"})
	if d.core.MayAct() {
		t.Fatal("a node that is not a member may act")
	}
	began := ""
	for i, action := range []string{"start", "stop", "migrate", "promote"} {
		d.agents.add(executor.RunAgent{ID: uint64(i), Call: resource.Call{Action: action}},
			func(func(executor.AgentEnded)) func() {
				began += action + " "
				return func() {}
			})
	}
	d.startAgents()
	if began != "stop " || len(d.agents.waiting) != 3 {
		t.Errorf("began: %s; %d wait", began, len(d.agents.waiting))
	}
}

// run asks for an agent as the core does.
func (m *host) run(id uint64, action string) executor.RunAgent {
	a := executor.RunAgent{ID: id, Call: resource.Call{Node: m.Resources().Tree[0], Action: action}}
	m.slow = true
	m.perform(a)
	return a
}

// Checks that hang hold up no start, and the end of an agent makes room for the next one.
func TestAgents_Limits(t *testing.T) {
	t.Parallel()
	m := working(t)
	for id := range uint64(maxActions + 1) {
		m.run(1000+id, []string{"status", "monitor", "validate-all"}[id%3])
	}
	m.startAgents()
	if len(m.did) != maxChecks {
		t.Errorf("%d checks run", len(m.did))
	}
	m.did = nil
	for id := range uint64(maxActions + 2) {
		m.run(2000+id, "start")
	}
	m.startAgents()
	if len(m.did) != maxActions {
		t.Errorf("%d starts run", len(m.did))
	}
	m.did = nil
	m.ends["start"](executor.AgentEnded{})
	m.want("start")
}

// While actions wait for their turn, the core gets results together, and loses none.
func TestAgents_Gather(t *testing.T) {
	t.Parallel()
	m := working(t)
	var ends []func(executor.AgentEnded)
	for id := range uint64(maxActions + 3) {
		m.agents.add(executor.RunAgent{ID: 1000 + id, Call: resource.Call{Action: "start"}},
			func(ended func(executor.AgentEnded)) func() {
				ends = append(ends, ended)
				return nil
			})
	}
	m.startAgents()
	m.stepping = true // what the core would be told waits
	want := func(when string, events ...executor.Event) {
		t.Helper()
		got := slices.DeleteFunc(m.queue, func(ev executor.Event) bool { return ev == executor.Tick{} })
		m.queue = nil
		if fmt.Sprint(got) != fmt.Sprint(events) {
			t.Errorf("%s, the core is told %v, want %v", when, got, events)
		}
	}
	ends[0](executor.AgentEnded{})
	ends[1](executor.AgentEnded{Exit: 1})
	want("at first")
	m.sim.Run(batchLimit + time.Millisecond)
	want("after the limit", executor.AgentsEnded{{ID: 1000}, {ID: 1001, Exit: 1}})
	ends[2](executor.AgentEnded{})
	ends[3](executor.AgentEnded{})
	want("when none waits", executor.AgentsEnded{{ID: 1002}}, executor.AgentEnded{ID: 1003})
	m.run(2000, "start")
	m.late = m.opt.Pause + 1
	ends[4](executor.AgentEnded{})
	want("after a pause", executor.AgentEnded{ID: 1004})
	m.want()
	m.sim.Run(time.Second)
	if len(ends) != maxActions+3 {
		t.Errorf("%d actions have begun", len(ends))
	}
	want("later")
}

// An agent ends while another one waits for its place. The result of a check is never held back, and that of a
// single action not for longer than batchLimit.
func TestAgents_OneEnds(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		action string
		closed bool
		held   int
		begin  []string
	}{
		{"start", false, 1, []string{"start"}}, {"status", false, 0, []string{"status"}}, {"start", true, 0, nil},
	} {
		m := working(t)
		for id := range uint64(maxActions + 1) {
			m.run(1000+id, tc.action)
		}
		m.startAgents()
		m.did = nil
		if tc.closed {
			m.Close()
		}
		m.ends[tc.action](executor.AgentEnded{})
		held := len(m.agents.unreported)
		m.sim.Run(batchLimit + time.Millisecond)
		m.want(tc.begin...)
		if held != tc.held || len(m.agents.unreported) > 0 {
			t.Errorf("%+v: %d results are held back, and %d after the limit", tc, held, len(m.agents.unreported))
		}
	}
}

func TestAgents_Kill(t *testing.T) {
	t.Parallel()
	m := working(t)
	m.run(1000, "start")
	m.startAgents()
	m.run(1001, "migrate")
	m.stepping = true // what the core would be told waits
	m.perform(executor.KillAgent{ID: 1000})
	m.killAgent(1001)
	m.killAgent(1001)
	m.startAgents()
	m.want("start", "kill")
	m.ends["start"](executor.AgentEnded{Exit: 2})
	m.killAgent(1000)
	m.want()
	if want := []executor.Event{executor.AgentEnded{ID: 1001, Exit: 1},
		executor.AgentEnded{ID: 1000, Exit: 2}}; !reflect.DeepEqual(m.queue, want) {
		t.Errorf("the core is told %+v", m.queue)
	}
}

// After a pause, nothing starts until the node has proved that it still belongs to the cluster.
func TestAgents_Paused(t *testing.T) {
	t.Parallel()
	m := working(t)
	start := m.run(1000, "start")
	m.Step(executor.Tick{})
	m.want("start")
	m.late = m.opt.Pause
	if m.MustDefer(start) {
		t.Error("the limit itself is a pause")
	}
	m.late++
	for action, want := range map[string]bool{
		"start": true, "stop": false, "status": false, resource.CheckParallel: false, resource.ActionDemote: false,
	} {
		if m.MustDefer(executor.RunAgent{Call: resource.Call{Action: action}}) != want {
			t.Errorf("%s waits: %v", action, !want)
		}
	}
	m.Requeue(start.ID)
	m.want()
	if m.Core().MayAct() {
		t.Error("the core does not know of the pause")
	}
	m.sim.Run(time.Second)
	m.want("start")
}

// An agent that was put back, or is about to be, does not begin once it is killed.
func TestAgents_KilledInAPause(t *testing.T) {
	t.Parallel()
	for _, killedFirst := range []bool{true, false} {
		m := working(t)
		m.run(1000, "start")
		m.startAgents()
		m.stepping = true
		if killedFirst {
			m.killAgent(1000)
		}
		m.Requeue(1000)
		m.did = nil
		if !killedFirst {
			m.killAgent(1000)
		}
		m.startAgents()
		m.want()
		if !slices.ContainsFunc(m.queue, func(ev executor.Event) bool {
			return reflect.DeepEqual(ev, executor.AgentEnded{ID: 1000, Exit: 1})
		}) ||
			m.agents.actions+len(m.agents.all) != 0 {
			t.Errorf("the core is told %+v; %d agents run", m.queue, m.agents.actions)
		}
	}
}

// The first check after a start gives way to a wave of starts. Any other check does not.
func TestAgents_FirstCheckGivesWay(t *testing.T) {
	t.Parallel()
	m := working(t)
	for id := range uint64(maxActions + 1) {
		m.run(2000+id, "start")
	}
	m.startAgents()
	m.did = nil
	m.perform(executor.RunAgent{ID: 3000, MayWait: true,
		Call: resource.Call{Node: m.Resources().Tree[0], Action: "status"}})
	m.run(3001, "monitor")
	m.startAgents()
	m.want("monitor")
	m.ends["start"](executor.AgentEnded{})
	m.want("start", "status")
}
