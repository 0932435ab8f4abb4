package executor

import (
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
)

// leap is by how many seconds the cluster time gets ahead of the time of day in these tests.
const leap = 3600

// afterLeap returns a cluster in which a message has had a stamp that is far ahead.
func afterLeap(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, 2, web)
	r.proc(1).clocks = nil
	r.say(2, func(s state.Stamp) []byte {
		s.At += leap
		return state.ClockMsg{}.Encode(s)
	})
	return r
}

// The times in the settings are cluster times, so the next process must know how to read them.
func TestClock_FollowsAStampAndIsSavedOnce(t *testing.T) {
	t.Parallel()
	r := afterLeap(t)
	r.wait(time.Second)
	p := r.proc(1)
	if ahead := p.ClusterTime(r.now) - r.now.Unix(); ahead != leap {
		t.Errorf("the cluster time is ahead by %d s, want %d", ahead, leap)
	}
	if len(p.clocks) != 1 || p.clocks[0].Offset != -leap {
		t.Errorf("it has saved %+v", p.clocks)
	}
}

func TestClock_PeopleSeeTheTimeOfDay(t *testing.T) {
	t.Parallel()
	r := afterLeap(t)
	p := r.proc(1)
	r.ask(1, "restart", "web", 0)
	if got := r.shownAs("web").Transition; !got.Equal(r.now) {
		t.Errorf("the restart is shown at %v, want %v", got, r.now)
	}
	if all := p.History(); all[len(all)-1].ReceivedAt != r.now.UnixMilli() {
		t.Errorf("the last decision lacks its time: %+v", all[len(all)-1])
	}
	if got := p.Status().MaintenanceUntil; got != 0 {
		t.Errorf("maintenance mode is off, but is shown until %d", got)
	}
	end := r.now.Add(time.Minute)
	r.request(1, state.BeginMaintenance{RequestedBy: "anna", Until: end.Unix()})
	if got := p.Status().MaintenanceUntil; got != end.Unix() {
		t.Errorf("maintenance mode is shown until %d, want %d", got, end.Unix())
	}
	r.wantLog(1, "1: Maintenance mode is on until "+end.UTC().Format(time.RFC3339))
}

// Otherwise a node whose clock is ahead would end all waits of the cluster by joining it.
func TestClock_NewcomerTakesTheTimeOfTheCluster(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 3, web)
	r.boot(1, 2)
	r.opt.Clock.Offset = -leap
	r.boot(3)
	for _, p := range r.procs {
		if ahead := p.ClusterTime(r.now) - r.now.Unix(); ahead != 0 {
			t.Errorf("on node %d, the cluster time is ahead by %d s", p.self.Node, ahead)
		}
	}
}

// Any message lets the state finish the work that it has left over, even one that only shares a clock.
func TestClock_MessageThatAffectsAService(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, webWithScripts)
	p := r.proc(1)
	p.st.Records["service:web"].Refresh.Phase = record.RefreshDue
	unsettled, err := state.Restore(p.st.Snapshot(), state.Version)
	if err != nil {
		t.Fatal(err)
	}
	p.st = unsettled
	r.say(1, state.ClockMsg{}.Encode)
	if phase := p.st.Records["service:web"].Refresh.Phase; phase != record.NoRefresh {
		t.Errorf("the refresh is still in phase %d", phase)
	}
}
