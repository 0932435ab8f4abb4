package fenced

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/cluster"
)

// TestTerminate is SIGTERM in fenced(8). A node counts as left only if nothing runs there that relies on fencing.
func TestTerminate(t *testing.T) {
	t.Parallel()
	type answers = map[Question][]answer
	const (
		handsOver = "0s Restarting, 0s HandOver, 0s (waiting for rgmanager), "
		inUse     = "0s Restarting, 0s HandOver, 0s InUse, "
	)
	yes, gone, mounted := answer{n: 1}, answer{err: ErrNotRunning}, errors.New("a file system is mounted")
	closeSoon := func(n *node) { n.After(5*time.Second, n.Close) }
	for _, tc := range []struct {
		name     string
		stranger bool // it is not in the fence domain
		before   func(n *node)
		answers  answers
		story    string
		// state is what the other node makes of it in the end.
		state string
	}{
		{name: "a member without services leaves", story: inUse + "0s Busy, 0s ends", state: "left"},
		{name: "also before it has saved the domain", before: func(n *node) { n.saved, n.savedDomain = nil, nil },
			story: inUse + "0s Busy, 0s ends", state: "left"},
		{name: "a restart says no good-bye", answers: answers{Restarting{}: {yes}},
			story: "0s Restarting, 0s ends silently", state: "victim"},
		{name: "without an answer it is not a restart", answers: answers{Restarting{}: {{n: 1, err: ErrNoAnswer}}},
			story: inUse + "0s Busy, 0s ends", state: "left"},
		{name: "rgmanager gets all the time that it needs",
			answers: answers{HandOver{}: {{until: 2 * time.Minute}, gone}},
			story:   handsOver + "2m0s InUse, 2m0s Busy, 2m0s ends", state: "left"},
		{name: "a silent rgmanager is given up, and its services may run",
			answers: answers{HandOver{}: {{err: ErrNoAnswer}}, Busy{}: {yes}},
			story:   handsOver + "30s ERROR, 30s InUse, 30s Busy, 30s WARN, 30s ends silently", state: "unknown"},
		{name: "the silence counts from its last answer",
			answers: answers{HandOver{}: {{until: time.Minute + 1}, {err: ErrNoAnswer}}},
			story:   handsOver + "1m30s ERROR, 1m30s InUse, 1m30s Busy, 1m30s ends", state: "left"},
		{name: "services may run if their list cannot be read", answers: answers{Busy{}: {{err: ErrNoAnswer}}},
			story: inUse + "0s Busy, 0s WARN, 0s ends silently", state: "unknown"},
		{name: "it waits for what relies on fencing",
			answers: answers{InUse{}: {{until: time.Minute, err: mounted}, {}}},
			story:   inUse + "0s (cannot leave the), 1m0s Busy, 1m0s ends", state: "left"},
		{name: "if that stays, the node is to be fenced", answers: answers{InUse{}: {{err: mounted}}},
			story: inUse + "0s (cannot leave the), 5m0s ERROR, 5m0s ends silently", state: "victim"},
		{name: "it ends even if the others do not hear it", before: func(n *node) { n.sim.Freeze(2) },
			story: inUse + "0s Busy, 30s ERROR, 30s ends", state: "member"},
		{name: "a long token gives them more time",
			before: func(n *node) { n.conf.Totem.Token = 15 * time.Second; n.sim.Freeze(2) },
			story:  inUse + "0s Busy, 45s ERROR, 45s ends", state: "member"},
		{name: "a second signal does not make it a restart",
			answers: answers{Restarting{}: {{until: time.Second}, yes}, HandOver{}: {{until: time.Minute}, gone}},
			story:   handsOver + "1m0s InUse, 1m0s Busy, 1m0s ends", state: "left"},
		{name: "a closed daemon ignores the signal", before: (*node).Close, state: "member"},
		{name: "a closed daemon no longer waits for rgmanager", before: closeSoon,
			answers: answers{HandOver{}: {{err: ErrNoAnswer}}},
			story:   strings.TrimSuffix(handsOver, ", "), state: "member"},
		{name: "nor for a file system", before: closeSoon, answers: answers{InUse{}: {{err: mounted}}},
			story: inUse + "0s (cannot leave the)", state: "member"},
		{name: "outside the domain it ends at once", stranger: true, story: "0s Busy, 0s ends", state: "left"},
		{name: "but says no good-bye while services may run", stranger: true, answers: answers{Busy{}: {yes}},
			story: "0s Busy, 0s ends silently", state: "unknown"},
		{name: "a join before that answer makes it a member", stranger: true,
			before:  func(n *node) { n.Step(fencing.Join{}) },
			answers: answers{Busy{}: {{until: time.Second, n: 1, takes: time.Second}, {}}},
			story:   "0s Busy, 1s Restarting, 1s HandOver, 1s InUse, 1s ends", state: "left"},
		{name: "a slow join makes it a member", stranger: true, before: func(n *node) {
			n.sim.Freeze(2)
			n.After(3*time.Second, func() { n.sim.Thaw(2) })
			n.Step(fencing.Join{})
		},
			answers: answers{Busy{}: {{until: time.Second, n: 1}, {}}},
			story:   "0s Busy, 0s Restarting, 0s (waiting until this), 3s HandOver, 3s InUse, 3s ends",
			state:   "left"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			n, other := pair(t, setup{stranger: tc.stranger})
			n.answers = answers{HandOver{}: {gone}}
			maps.Copy(n.answers, tc.answers)
			if tc.before != nil {
				tc.before(n)
			}
			n.Terminate()
			n.After(2*time.Second, n.Terminate)
			n.sim.Run(10 * time.Minute)
			if got := strings.Join(n.story, ", "); got != tc.story {
				t.Errorf("\n got %s\nwant %s", got, tc.story)
			}
			if got := string(other.Core().Nodes()[0].State); got != tc.state {
				t.Errorf("the other node calls it %s, want %s", got, tc.state)
			}
			stays := strings.Contains(tc.name, "a restart says") || !strings.Contains(tc.story, "ends")
			if !tc.stranger && slices.Contains(n.saved, 1) != stays {
				t.Errorf("the next daemon finds the domain %v", n.saved)
			}
		})
	}
}

// TestTerminate_DuringRestart: the signal reaches the next daemon before it has joined.
func TestTerminate_DuringRestart(t *testing.T) {
	t.Parallel()
	const rejoins = "0s Restarting, 0s (waiting until this), "
	for _, tc := range []struct {
		name         string
		before       func(old *node)
		then         func(n *node)
		restart      uint32
		story, state string
	}{
		{name: "it joins, hands over and leaves", story: rejoins + "0s HandOver, 0s InUse, 0s Busy, 0s ends",
			state: "left"},
		{name: "another restart stays silent", restart: 1, story: "0s Restarting, 0s ends silently", state: "victim"},
		{name: "it does not wait forever", before: func(old *node) { old.sim.Freeze(2) },
			story: rejoins + "30s ERROR, 30s HandOver, 30s InUse, 30s Busy, 30s ends", state: "member"},
		{name: "nor after it was closed", before: func(old *node) { old.sim.Freeze(2) }, then: (*node).Close,
			story: strings.TrimSuffix(rejoins, ", "), state: "member"},
		{name: "after the join it says that it waits for rgmanager", then: func(n *node) { n.answers = nil },
			story: rejoins + "0s HandOver, 0s (waiting for rgmanager)", state: "member"},
		{name: "a node that had left does not join", before: func(old *node) { old.Step(fencing.Leave{}) },
			story: "0s Busy, 0s ends", state: "left"},
	} {
		old, other := pair(t, setup{})
		if tc.before != nil {
			tc.before(old)
		}
		old.sim.Run(time.Second)
		old.Close()
		old.sim.Kill(old.engine)
		n := newNode(t, old.sim, 1, setup{})
		n.begun, n.answers = n.sim.Now(),
			map[Question][]answer{HandOver{}: {{err: ErrNotRunning}}, Restarting{}: {{n: tc.restart}}}
		if err := n.Start(old.saved); err != nil {
			t.Fatal(err)
		}
		n.Terminate()
		if tc.then != nil {
			tc.then(n)
		}
		n.sim.Run(40 * time.Second)
		if got, state := strings.Join(n.story, ", "),
			string(other.Core().Nodes()[0].State); got != tc.story || state != tc.state {
			t.Errorf("%s: %s; the other node calls it %s", tc.name, got, state)
		}
	}
}

// TestTerminate_CutOff: a daemon that was cut off has not left, even if it did so earlier. It does not try to join.
func TestTerminate_CutOff(t *testing.T) {
	t.Parallel()
	n, _ := pair(t, setup{})
	n.Step(fencing.Leave{})
	n.sim.Run(time.Second)
	n.Step(fencing.Join{})
	n.sim.Run(time.Second)
	n.answers = map[Question][]answer{UsesDLM{}: {{err: ErrNoAnswer}}} // So it cannot rejoin.
	n.sim.Freeze(1)
	n.sim.Run(5 * time.Minute)
	n.sim.Thaw(1)
	n.sim.Run(5 * time.Minute)
	if !n.Core().Stale() || !slices.Contains(n.saved, 1) {
		t.Fatalf("stale is %v, and it has saved %v", n.Core().Stale(), n.saved)
	}
	n.story, n.begun = nil, n.sim.Now()
	n.Terminate()
	if got := strings.Join(n.story, ", "); got != "0s Busy, 0s ends" {
		t.Error(got)
	}
}

// TestTerminate_WhileAnotherRestarts: the limit for the leave does not run while the core delays it.
func TestTerminate_WhileAnotherRestarts(t *testing.T) {
	t.Parallel()
	n, other := pair(t, setup{})
	n.answers = map[Question][]answer{HandOver{}: {{err: ErrNotRunning}}}
	other.Close()
	n.sim.Kill(other.engine)
	n.sim.Run(time.Second)
	n.Terminate()
	for range time.Minute / fencing.RestartPoll {
		n.Step(fencing.Starting{Node: 2})
		n.sim.Run(fencing.RestartPoll)
	}
	if n.closed {
		t.Fatalf("it has not waited: %q", n.story)
	}
	n.core.Step(n.Now(), fencing.Leave{}) // The delay ends, and the leave is lost.
	n.sim.Run(leaveLimit + time.Second)
	if !n.closed {
		t.Errorf("it waits without a limit: %q", n.story)
	}
}

// oldRelease is the state of a fence daemon that has no protocol version in common with this one.
type oldRelease struct{}

func (oldRelease) Versions() (oldest, newest uint8) { return 1, 1 }
func (oldRelease) Apply(cluster.Member, []byte)     {}
func (oldRelease) Snapshot() []byte                 { return []byte{1} }
func (oldRelease) Restore([]byte, bool)             {}
func (oldRelease) Changed(cluster.View, bool)       {}
func (oldRelease) Dropped([]byte)                   {}
func (oldRelease) Agreed(cluster.Agreement)         {}
func (oldRelease) Refused() []byte                  { return nil }
func (oldRelease) Sum() uint64                      { return 0 }
func (oldRelease) Differed([]cluster.Member)        {}

// TestTerminate_Refused: a daemon that the others have refused hands its services over without trying to join.
func TestTerminate_Refused(t *testing.T) {
	t.Parallel()
	sim := newSim()
	n, other := newNode(t, sim, 1, setup{}), newNode(t, sim, 2, setup{})
	var group cluster.Group
	var replica *cluster.Replica
	step := func(ev cluster.Event) {
		messages, _ := replica.Step(ev)
		for _, m := range messages {
			_ = group.Send(m)
		}
	}
	group, err := other.engine.Join(fencing.Group, step)
	if err != nil {
		t.Fatal(err)
	}
	replica = cluster.NewReplica(oldRelease{}, group.Self())
	_, err = other.engine.Watch(step)
	sim.Run(2 * time.Minute)
	if err = errors.Join(err, n.Start([]cluster.NodeID{1, 2})); err != nil {
		t.Fatal(err)
	}
	sim.Run(time.Second)
	n.story, n.begun, n.answers = nil, sim.Now(), map[Question][]answer{HandOver{}: {{err: ErrNotRunning}}}
	n.Terminate()
	if got := strings.Join(n.story, ", "); got != "0s Restarting, 0s HandOver, 0s InUse, 0s Busy, 0s ends" {
		t.Error(got)
	}
}
