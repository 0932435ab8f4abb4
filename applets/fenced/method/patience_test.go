package method

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster/fence"
)

func TestPatience(t *testing.T) {
	t.Parallel()
	failed := func(cause fence.Cause) Ended { return Ended{Exit: 1, Cause: cause} }
	for name, tc := range map[string]struct {
		ended Ended
		took  time.Duration
		// The factors after each of four runs that begin without one, and after a run with the factor 4.
		want []int
	}{
		"no answer":         {failed(fence.CauseTooSlow), time.Minute, []int{2, 4, 8, 8, 8}},
		"the agent's limit": {Ended{Failure: TimedOut}, time.Minute, []int{2, 4, 8, 8, 8}},
		"no connection":     {failed(0), time.Minute, []int{2, 2, 2, 2, 2}},
		"a closed port":     {failed(fence.CauseConnectionRefused), time.Minute, []int{0, 0, 0, 0, 0}},
		"a wrong password":  {failed(fence.CauseBadPassword), time.Second, []int{0, 0, 0, 0, 0}},
		"one address": {
			failed(fence.CauseOneAddress | fence.CauseTooSlow), time.Minute, []int{0, 0, 0, 0, 4},
		},
		"a slow success":  {Ended{}, time.Minute, []int{0, 0, 0, 0, 4}},
		"a quick success": {Ended{}, time.Second, []int{0, 0, 0, 0, 0}},
		"it was not run":  {Ended{Failure: CannotExec}, 0, []int{0, 0, 0, 0, 4}},
	} {
		p, got := Patience{}, []int(nil)
		for i := range 5 {
			if i == 4 {
				p["z"] = 4
			}
			p.learn(Start{Device: "z", LimitFactor: p["z"]}, tc.ended, tc.took)
			got = append(got, p["z"])
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}

// When a site is lost, the probe of a silent node cannot reach its hypervisor. That must not delay the node's next
// fence method. A probe that has reached a slow device still counts.
func TestPatience_Probe(t *testing.T) {
	t.Parallel()
	for detail, want := range map[string]int{
		"Unable to connect/login":            0,
		"Connection timed out: z: no answer": 2,
	} {
		p := Patience{}
		p.learn(Start{Device: "z", Probe: true}, Ended{Exit: 1, Cause: fence.Guess(detail)}, time.Minute)
		if p["z"] != want {
			t.Errorf("%s: the factor is %d, want %d", detail, p["z"], want)
		}
	}
}

// The agent of a slow device runs longer, up to the default limit.
func TestPatience_Limit(t *testing.T) {
	t.Parallel()
	for factor, want := range map[int]time.Duration{0: time.Minute, 2: 2 * time.Minute, 8: DefaultAgentLimit} {
		opt := Options{AgentLimit: time.Minute, Patience: Patience{"d0.0": factor}}
		_, actions, _ := Fence(epoch, methods(t, "a"), "CNODE1", opt)
		if got := actions[0].(Start).Limit; got != want {
			t.Errorf("factor %d: %v, want %v", factor, got, want)
		}
	}
}
