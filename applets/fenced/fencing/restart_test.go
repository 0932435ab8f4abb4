package fencing

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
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
			r.tellAll(Starting{2})
			r.wantLog(0, "is being started")
			if ids := r.core(1).Restarting(); ids != nil {
				r.t.Errorf("it asks %v", ids)
			}
		},
		"a node that stops waits as long": func(r *rig) {
			if r.core(3).DelaysLeave() {
				r.t.Error("node 3 delays a leave that nobody has asked for")
			}
			r.tell(3, Leave{Stopping: true})
			r.starting(2, time.Minute)
			if !r.core(3).DelaysLeave() || !r.core(3).Info().Joined {
				r.t.Error("node 3 has left")
			}
			r.tell(3, Cluster{cluster.Lost{}})
			if r.core(3).DelaysLeave() {
				r.t.Error("node 3 still waits without corosync")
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

// Node 2 has become a victim in ring 8. Has it been away, is it asked about its daemon, and is its corosync ended?
func TestRestart_OrReturn(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		reason                  api.FenceReason
		since                   uint64
		gone                    bool
		returned, asked, killed bool
	}{
		{reason: api.ReasonProcess, since: 8, asked: true, killed: true},
		{reason: api.ReasonProcess, since: 8, gone: true},
		{reason: api.ReasonProcess, since: 12, returned: true},
		{reason: api.ReasonNode, since: 4},
		{reason: api.ReasonNode, since: 8, returned: true},
		{reason: api.ReasonNode, since: 12, gone: true},
	} {
		c := emptyRig(t, 2).newCore(1)
		// It never asks about its own previous daemon.
		c.state.Victims = []victim{
			{Node: 1, Reason: api.ReasonProcess, FailRing: 8}, {Node: 2, Reason: tc.reason, FailRing: 8},
		}
		c.membersChanged(cluster.Membership{Ring: cluster.RingID{Seq: tc.since}, Members: []cluster.NodeID{1, 2}})
		if tc.gone {
			c.membersChanged(cluster.Membership{Ring: cluster.RingID{Seq: 16}, Members: []cluster.NodeID{1}})
		}
		got, v := tc, c.state.victim(2)
		got.returned, got.asked, got.killed = c.hasReturned(v), c.Restarting() != nil, c.fencer.killEngine(v)
		if got != tc {
			t.Errorf("%+v, want %+v", got, tc)
		}
	}
}

func TestRestart_DelaysALeaveOnlySoLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, delays(time.Hour, 0))
	r.quit(2, cluster.Died)
	r.tell(1, Leave{Stopping: true})
	r.wait(LeaveDelayLimit - 1)
	r.wantNodes(1, "member victim")
	r.wait(1)
	r.wantNodes(1, "left victim")
}
