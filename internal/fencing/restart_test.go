package fencing

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// starting lets a node say for some time that its fence daemon is being started.
func (r *rig) starting(id cluster.NodeID, d time.Duration) {
	r.t.Helper()
	for range d / RestartPoll {
		r.wait(RestartPoll)
		r.tellAll(Starting{id})
	}
}

func TestRestart_CountsProgress(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]func(r *rig){
		"a slow restart harms nobody": func(r *rig) {
			r.starting(2, 2*time.Minute)
			r.tellAll(r.view(r.add(r.newCore(2), cluster.Joined)))
			r.tell(2, Join{})
			r.wait(time.Minute)
			r.want()
		},
		"the grace counts from the last word": func(r *rig) {
			r.starting(2, time.Minute)
			r.after(processGrace, "1: kill 2", "1: fence 2")
		},
		"a start that never ends is given up": func(r *rig) {
			r.starting(2, RestartLimit)
			r.after(RestartPoll, "1: kill 2", "1: fence 2")
		},
		"a node that fails meanwhile is fenced at once": func(r *rig) {
			r.starting(2, time.Minute)
			r.setRing([]cluster.NodeID{1, 3})
			r.want("1: fence 2")
		},
		"no word can come while the ring stands still": func(r *rig) {
			r.stall()
			r.wait(time.Minute)
			r.resume()
			r.after(processGrace, "1: kill 2", "1: fence 2")
		},
		"another node's word does not count": func(r *rig) {
			r.starting(3, 10*time.Second)
			r.after(processGrace-10*time.Second, "1: kill 2", "1: fence 2")
		},
		"a node that has booted is not waited for": func(r *rig) {
			r.tellAll(r.nextRing([]cluster.NodeID{1, 3})[0])
			r.setRing([]cluster.NodeID{1, 2, 3})
			r.did = nil
			if ids := r.core(1).Restarting(); ids != nil {
				r.t.Errorf("it asks %v", ids)
			}
		},
		"a node that stops waits as long": func(r *rig) {
			r.tell(3, Leave{Stopping: true})
			r.starting(2, time.Minute)
			if !r.core(3).DelaysLeave() || !r.core(3).Info().Joined {
				r.t.Error("node 3 has left")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 3)
			r.quit(2, cluster.Died)
			if ids := r.core(1).Restarting(); !slices.Equal(ids, []cluster.NodeID{2}) {
				t.Fatalf("it asks %v", ids)
			}
			story(r)
		})
	}
}
