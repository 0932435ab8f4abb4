package fencing

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// The time of day was once set forward by an hour, so the cluster time lags behind it. A node that does not know that
// must not end maintenance mode early, and people see only times of day.
func TestClock_TimeOfDayWasSet(t *testing.T) {
	t.Parallel()
	const offset = 3600
	r := emptyRig(t, 3)
	r.disk = []Event{MaintenanceDecision{Clock: cluster.SavedClock{Offset: offset}}}
	r.boot(1, 2, 3)
	until := r.now.Add(30 * time.Minute)
	r.tell(1, SetMaintenance{Until: until, By: "root"})
	r.prove(2)

	r.quit(3, cluster.Left)
	r.disk = nil
	r.boot(3)
	for _, c := range r.cores {
		if in := c.Info(); !in.MaintenanceUntil.Equal(until) || in.ClockOffset != offset {
			t.Errorf("node %d shows maintenance mode until %v, with the offset %d; want %v and %d",
				c.self.Node, in.MaintenanceUntil, in.ClockOffset, until, offset)
		}
		if p := c.ProofStatuses(r.now)[1].Proof; !p.Time.Equal(r.now) || !p.Since.Equal(r.now) {
			t.Errorf("node %d shows the proof %+v, which was made at %v", c.self.Node, p, r.now)
		}
	}
}

// Even at rest, all nodes follow the fastest clock. They save the difference for their next daemons.
func TestClock_NodesKeepTogether(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.core(2).clock.Follow(r.now.Add(time.Minute))
	r.wait(cluster.ShareClockEvery + compareEvery)
	for _, c := range r.cores {
		if saved := c.maintenance.savedDecision.Clock; saved.Offset != -60 {
			t.Errorf("node %d has saved %+v, want the offset -60", c.self.Node, saved)
		}
	}
}

// The messages that keep the clocks together do not wake the clients that wait for news.
func TestClock_SharingIsNoNews(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	before := r.core(1).Revision()
	r.wait(cluster.ShareClockEvery + compareEvery)
	if got := r.core(1).Revision(); got != before {
		t.Errorf("the revision has gone from %d to %d", before, got)
	}
}

// The time of day was set back by a day while all daemons were down. A saved proof must not count a day longer.
func TestClock_SavedProofIsInThePast(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 2)
	p := workingProof(2)
	p.By, p.Routine, p.Time = 1, true, r.now.Add(24*time.Hour)
	r.disk = []Event{Proofs{p}}
	r.boot(1, 2)
	if s := r.core(1).ProofStatuses(r.now.Add(api.RoutineProofMaxAge + time.Second))[1]; !s.Expired {
		t.Errorf("the proof has not expired: %+v", s)
	}
}
