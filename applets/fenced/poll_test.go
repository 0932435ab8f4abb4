package fenced

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
)

// racer is a node whose world answers the questions that decide a race. A new weight or an error of
// rgmanager comes at once, a weight that is known when its wait is over, and the master after a millisecond.
type racer struct {
	*node
	policy fencing.Race
	says   answer
	asked  []string
}

func (r *racer) Ask(q Question, then func(uint32, error)) (cancel func()) {
	at, what, takes := (r.sim.Now() - r.begun).Truncate(time.Second), "master", time.Millisecond
	switch q := q.(type) {
	case Weight:
		what = fmt.Sprintf("weight %d/%v", q.Known, q.Wait)
		if r.says.err == nil && q.Known == r.says.n {
			takes += q.Wait
		} else {
			takes = 0
		}
	case DiskMaster:
	default:
		return r.node.Ask(q, then)
	}
	r.asked = append(r.asked, fmt.Sprint(at, " ", what))
	if takes == 0 {
		then(r.says.n, r.says.err)
		return func() {}
	}
	canceled := false
	r.After(takes, func() {
		if !canceled {
			then(r.says.n, r.says.err)
		}
	})
	return func() { canceled = true }
}

func (r *racer) follow(policy fencing.Race) { r.policy = policy; r.Reload() }

// racers is a settled pair without a policy for races.
func racers(t *testing.T) (first, second *racer) {
	sim := newSim()
	first = &racer{node: newNode(t, sim, 1, setup{other: oneDevice})}
	second = &racer{node: newNode(t, sim, 2, setup{})}
	for _, r := range []*racer{first, second} {
		r.Daemon = New(r, func(c fencing.Config) fencing.Config { c.Race = r.policy; return c })
		r.Step(fencing.Join{})
	}
	if err := errors.Join(first.Start(nil), second.Start(nil)); err != nil {
		t.Fatal(err)
	}
	sim.Run(2 * time.Minute)
	first.begun = sim.Now()
	return first, second
}

// TestPoll_Questions: the daemon asks only what its policy needs, and in one round at a time.
func TestPoll_Questions(t *testing.T) {
	t.Parallel()
	const none, services, qdisk = fencing.RaceNone, fencing.RaceServices, fencing.RaceQdisk
	for _, tc := range []struct {
		// Each policy lasts for 2.5 s.
		policies []fencing.Race
		want     string
	}{
		{[]fencing.Race{none, qdisk, none, none}, "2s master, 3s master, 4s master"},
		{[]fencing.Race{services, services, services, services, services},
			"0s weight 0/10s, 1s weight 5/10s, 12s weight 5/10s"},
		{[]fencing.Race{qdisk, services}, "0s master, 1s master, 2s master, 3s weight 0/10s, 4s weight 5/10s"},
		{[]fencing.Race{services, qdisk}, "0s weight 0/10s, 1s weight 5/10s, 2s master, 3s master, 4s master"},
		{[]fencing.Race{services, qdisk, services, services, services},
			"0s weight 0/10s, 1s weight 5/10s, 2s master, 3s master, 4s master, 5s weight 0/10s, 6s weight 5/10s"},
		{[]fencing.Race{services, none, none, none, none, services},
			"0s weight 0/10s, 1s weight 5/10s, 12s weight 5/10s"},
	} {
		r, _ := racers(t)
		r.says.n = 5
		for _, policy := range tc.policies {
			r.follow(policy)
			r.sim.Run(2500 * time.Millisecond)
		}
		if got := strings.Join(r.asked, ", "); got != tc.want {
			t.Errorf("%v: asked %q, want %q", tc.policies, got, tc.want)
		}
	}
}

// TestPoll_ChangeBetweenRounds: a new policy does not begin a second series of rounds.
func TestPoll_ChangeBetweenRounds(t *testing.T) {
	t.Parallel()
	r, _ := racers(t)
	r.follow(fencing.RaceServices)
	r.says.err = ErrNotRunning
	r.sim.Run(weightWait + 1500*time.Millisecond)
	r.follow(fencing.RaceQdisk)
	r.sim.Run(2 * time.Second)
	if got := strings.Join(r.asked, ", "); got != "0s weight 0/10s, 11s weight 0/10s, 12s master, 13s master" {
		t.Errorf("asked %q", got)
	}
}

// TestPoll_Victim: while there is a victim rgmanager may not wait with its answer, because each round looks for a
// fence_check.
func TestPoll_Victim(t *testing.T) {
	t.Parallel()
	r, _ := racers(t)
	r.exits = exits{"reboot": "hangs"}
	r.follow(fencing.RaceServices)
	r.sim.Crash(2)
	r.sim.Until(time.Hour, func() bool { return r.states() == "member victim" })
	r.sim.Run(3 * time.Second)
	if !strings.HasSuffix(r.asked[len(r.asked)-1], "weight 0/0s") {
		t.Errorf("asked %q", r.asked)
	}
}

func TestPoll_EndWithTheDaemon(t *testing.T) {
	t.Parallel()
	r, _ := racers(t)
	r.follow(fencing.RaceQdisk)
	r.Close()
	r.sim.Run(time.Minute)
	if len(r.asked) != 1 {
		t.Errorf("asked %q", r.asked)
	}
}

// TestPoll_DecideRaces: the second node crashes. The first one has the lower number, and so it fences at once,
// unless the second one had more services or was the master of the quorum disk. An error is not an answer.
func TestPoll_DecideRaces(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		policy        fencing.Race
		first, second answer
		atOnce        bool
	}{
		{fencing.RaceServices, answer{}, answer{n: 5}, false},
		{fencing.RaceServices, answer{}, answer{n: 5, err: ErrNoAnswer}, true},
		{fencing.RaceQdisk, answer{n: 2}, answer{n: 2}, false},
		{fencing.RaceQdisk, answer{n: 2, err: ErrNoAnswer}, answer{n: 2, err: ErrNoAnswer}, true},
	} {
		first, second := racers(t)
		first.says, second.says = answer{n: 2}, answer{n: 2} // what they said before does not count
		first.follow(tc.policy)
		second.follow(tc.policy)
		first.sim.Run(time.Second)
		first.says, second.says = tc.first, tc.second
		first.sim.Run(2 * weightWait)
		first.sim.Crash(2)
		first.sim.Until(time.Hour, func() bool { return first.states() == "member victim" })
		first.sim.Run(2 * time.Second)
		if slices.Contains(first.did, "reboot") != tc.atOnce {
			t.Errorf("%+v: did %q", tc, first.did)
		}
	}
}
