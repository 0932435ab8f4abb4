package executor

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestShutdown_ClusterDoesNotAnswer(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.still, r.slow["1: stop web"] = true, true
	r.send(1, Shutdown{})
	r.wait(LeaveLimit - TickEvery)
	r.want()
	r.wait(TickEvery)
	r.want("1: stop web")
	r.end("1: stop web")
	r.want("1: leave")

	// A node without services waits as long, because the others may be about to give it one.
	r.send(2, Shutdown{})
	r.wait(LeaveLimit - TickEvery)
	r.want()
	r.wait(2 * TickEvery)
	r.want("2: leave")
}

// An agent that takes long is no reason to give up on the cluster, which would end in a reboot.
func TestShutdown_SlowStop(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.slow["1: stop web"] = true
	r.send(1, Shutdown{})
	r.still = true
	r.wait(LeaveLimit + StopLimit + time.Second)
	r.resume()
	r.end("1: stop web")
	r.want("1: stop web", "1: leave", "2: start web")
}

func TestShutdown_KeepWaitsForAgents(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, webWithScripts)
	r.slow["1: status b"] = true
	r.send(1, Check{Service: "service:web"})
	r.send(1, Shutdown{Keep: true})
	r.send(1, Shutdown{}) // the first one counts
	r.want("1: status b")
	r.end("1: status b")
	r.want("1: leave")
}

// What node 1, which runs web, does about it.
func TestShutdown_Services(t *testing.T) {
	t.Parallel()
	type change = func(c *Core, r *state.Record)
	var (
		out     change = func(c *Core, _ *state.Record) { c.me().Joined = false }
		noVotes change = func(c *Core, _ *state.Record) { c.engine.quorum.Quorate = false }
		leaving change = func(c *Core, _ *state.Record) { c.leaver.announced, c.me().Leaving = true, true }
		alone   change = func(c *Core, _ *state.Record) { c.leaver.alone = true; c.stopper.begin("test") }
		frozen  change = func(_ *Core, r *state.Record) { r.Flags = api.FlagFrozen }
	)
	for _, tc := range []struct {
		name    string
		changes []change
		want    string
	}{
		{"a member", nil, "asks"},
		{"it has asked", []change{leaving}, "waits"},
		{"a frozen service stays", []change{leaving, frozen}, "leaves"},
		{"also one with a successor",
			[]change{leaving, frozen, func(_ *Core, r *state.Record) { r.Successor, r.AppointedBy = 2, 1 }}, "leaves"},
		{"alone, it waits for its stops", []change{alone}, "waits"},
		{"unless it has no configuration",
			[]change{alone, func(c *Core, _ *state.Record) { c.conf.current = nil }}, "leaves"},
		{"unless it is busy", []change{leaving, frozen, func(_ *Core, r *state.Record) { r.Task = record.TaskStop }},
			"waits"},
		{"between two rings", []change{func(c *Core, _ *state.Record) { c.engine.view.Transitional = true }}, "waits"},
		{"the state does not know it yet", []change{func(c *Core, _ *state.Record) { c.me().Instance++ }}, "waits"},
		{"it has never joined", []change{out, func(c *Core, _ *state.Record) { c.join.initialized = false }}, "stops"},
		{"without the engine", []change{out, func(c *Core, _ *state.Record) { c.engine.lost = true }}, "stops"},
		{"without quorum", []change{out, noVotes}, "stops"},
		{"and without services",
			[]change{out, noVotes,
				func(c *Core, r *state.Record) { c.services.get(r.Name).setPossiblyRunning(false) }},
			"leaves"},
		{"an emergency stops them",
			[]change{out, noVotes, func(c *Core, _ *state.Record) { c.stopper.begin("test") }},
			"waits"},
	} {
		_, p, _, w := owner(t, web)
		for _, f := range tc.changes {
			f(p.Core, w)
		}
		got := "waits"
		switch {
		case p.leaver.releaseServices():
			got = "leaves"
		case p.inFlight["leaving"]:
			got = "asks"
		case len(p.jobs.running) > 0 && p.emergency.active():
			got = "stops"
		}
		if got != tc.want {
			t.Errorf("%s: it %s, want %s", tc.name, got, tc.want)
		}
	}
}

func TestShutdown_EngineLost(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.slow["1: stop web"] = true
	r.send(1, Engine{cluster.Lost{}})
	r.send(1, Shutdown{Keep: true})
	r.end("1: stop web")
	r.want("1: stop web", "1: exit 1")

	// Without a configuration it can stop nothing, and no view will say that it has left.
	p := &proc{Core: New(Options{Self: cluster.Member{Node: 1}, Saved: []api.SavedService{{Name: "service:web"}}})}
	r.step(p, Engine{cluster.Lost{}})
	r.step(p, Shutdown{})
	r.want("1: leave", "1: exit 0")
}

// A process ends when the group has seen it go, and sends nothing until then.
func TestShutdown_Exit(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	two, three := r.proc(2), r.proc(3)
	r.send(2, Shutdown{})
	r.still = true
	r.pause(time.Minute)
	r.step(two, r.view())
	if len(r.queue) > 0 {
		t.Error("it still sends")
	}
	r.remove(cluster.Left, 2, 3)
	r.step(three, r.view())
	r.want("2: leave")
	r.step(two, r.view())
	r.want("2: exit 0")
	two.finish(1)
	if len(two.out) > 0 {
		t.Error("it ends twice")
	}
}

func TestShutdown_Refused(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.send(2, Shutdown{})
	for _, p := range slices.Backward(r.procs[:2]) {
		p.group.refused = errors.New("test")
		if p.MayAct() {
			t.Error("it may act")
		}
		r.step(p, Tick{})
	}
	r.want("2: leave", "1: leave", "1: exit 1")
}

// The end of an agent prolongs the wait for the cluster, unless that agent runs all the time.
func TestShutdown_WhatIsProgress(t *testing.T) {
	t.Parallel()
	for _, routine := range []bool{false, true} {
		b := newBench(t, 1, 2)
		seq := &sequence{instance: b.l, routine: routine, runID: b.newRunID()}
		b.sequences.add(seq, func(*sequence) {})
		b.now = b.now.Add(time.Second)
		b.leaver.noteActivity(AgentEnded{ID: seq.runID})
		if b.leaver.lastEventAt.Equal(b.now) == routine {
			t.Errorf("a routine agent: %t; it counts: %[1]t", routine)
		}
	}
}

// TestShutdown_Idle: a node is idle only if its process has seen to all services, and leaves none running.
func TestShutdown_Idle(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(c *Core, r *state.Record){
		"":                    func(*Core, *state.Record) {},
		"a service is frozen": func(_ *Core, r *state.Record) { r.Flags = api.FlagFrozen },
		"it has never joined": func(c *Core, _ *state.Record) { c.join.initialized = false },
	} {
		r, p, _, w := owner(t, web)
		change(p.Core, w)
		r.send(1, Shutdown{})
		if !p.shutdown.left || r.leftIdle != (name == "") {
			t.Errorf("%q: left %v, idle %v", name, p.shutdown.left, r.leftIdle)
		}
	}
}

// A process that keeps the services has not looked for guests that have migrated here.
func TestShutdown_KeepIsNeverIdle(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.send(2, Shutdown{Keep: true})
	r.want("2: leave")
	if r.leftIdle {
		t.Error("it has left as an idle node")
	}
}

func TestShutdown_StopWithoutTheClusterHasALimit(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.still, r.slow["1: stop web"] = true, true
	r.send(1, Shutdown{})
	r.wait(LeaveLimit + StopLimit)
	r.want("1: stop web")
	r.wait(TickEvery)
	r.want("1: reboot")
}
