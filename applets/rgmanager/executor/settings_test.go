package executor

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
)

// rebootAll ends all nodes and starts them one by one, each with what it has saved.
func (r *rig) rebootAll(ids ...cluster.NodeID) {
	r.procs, r.in, r.queue, r.did = nil, nil, nil, nil
	clear(r.runs)
	for _, id := range ids {
		r.boot(id)
	}
}

func TestSettings_OutliveTheCluster(t *testing.T) {
	t.Parallel()
	for _, order := range [][]cluster.NodeID{{1, 2, 3}, {3, 2, 1}, {2, 3, 1}} {
		r := newRig(t, 3, web+`<service name="db" domain="d"/><service name="cold" domain="d"/>`)
		r.ask(1, "disable", "web", 0)
		r.ask(1, "freeze", "db", 0)
		r.fail(3) // it misses the rest
		r.fence(3)
		r.now = r.now.Add(-TickEvery * 100) // and the clocks are set back
		r.ask(1, "enable", "web", 0)
		r.ask(1, "disable", "cold", 0)
		r.request(1, state.Standby{Node: 1})
		r.rebootAll(order...)
		r.wantState(3, "web started on 2", "db stopped", "cold disabled")
		if slices.Contains(r.did, "1: start web") || !slices.Equal(r.choices[3], r.choices[1]) {
			t.Errorf("%v: they did %q, and saved %v", order, r.did, r.choices)
		}
	}
}

// Node 3 misses the end of the first time, and starts first after each power failure.
func TestSettings_Maintenance(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	beginMaintenance := func() {
		r.send(1, Client{ID: 1, Request: state.BeginMaintenance{RequestedBy: "anna", Until: r.now.Unix() + 30}})
		r.rebootAll(3, 2, 1)
		r.wantState(3, "web stopped")
		if st := r.proc(3).Status(); st.MaintenanceUntil != r.now.Unix()+30 || st.MaintenanceBy != "anna" {
			t.Errorf("maintenance mode until %d by %q", st.MaintenanceUntil, st.MaintenanceBy)
		}
	}
	beginMaintenance()
	r.fail(3)
	r.request(1, state.EndMaintenance{})
	r.rebootAll(3, 2, 1)
	r.wantState(3, "web started on 1")
	beginMaintenance()
	r.wait(32 * time.Second)
	r.wantState(3, "web started on 1")
}

// Node 3 alone knows of a decision, and comes back late.
func TestSettings_ComeLate(t *testing.T) {
	t.Parallel()
	for enabled, want := range map[bool]string{false: "web disabled", true: "web started on 1"} {
		r := emptyRig(t, 3, web)
		r.choices[3] = state.Settings{
			{Name: "service:web", What: state.SettingDisabled, On: true, MadeAt: r.now.Unix() - 1},
		}
		r.boot(1, 2)
		r.fence(3)
		r.wantState(1, "web started on 1")
		if enabled {
			r.ask(1, "enable", "web", 0)
		}
		r.boot(3)
		r.wantState(1, want)
	}
}

// A frozen service may be down for maintenance: the next process does not stop the rest of it.
func TestSettings_FrozenIsAdopted(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, webWithScripts)
	r.ask(1, "freeze", "web", 0)
	r.fails["1: status b"] = true
	kept := r.proc(1).kept
	r.remove(cluster.Died, 1)
	r.sendAll(r.nextRing(r.in, r.add(r.newProc(1, kept...), cluster.Joined))...)
	r.want("1: status b")
	clear(r.fails)
	r.ask(1, "unfreeze", "web", 0)
	r.want()
	r.wantState(1, "web started on 1")
}

func TestSettings_RestoredPairIsOnTheDisk(t *testing.T) {
	t.Parallel()
	if c := New(Options{Settings: newBench(t, 1, 2).disk.settings}); !c.disk.pairOnDisk(pgClone) {
		t.Error("the next process waits until its pair is saved")
	}
}

func TestSettings_OfASnapshotAreSaved(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.ask(1, "disable", "web", 0)
	delete(r.choices, 3)
	p := r.newProc(3)
	replicaAdapter{p.Core}.Restore(r.proc(1).st.Snapshot(), false)
	r.step(p, Tick{})
	if !r.choices[3].Get(state.SettingDisabled, "service:web").On {
		t.Errorf("it has saved %v", r.choices[3])
	}
}

// A service whose check fails in maintenance mode is adopted too, and that check does not count later.
func TestSettings_AdoptedInMaintenance(t *testing.T) {
	t.Parallel()
	for seconds, want := range []string{"", "adopted, due for a check"} {
		_, p, l, _ := owner(t, webWithScripts)
		until := p.now.Unix() + int64(seconds)
		p.disk.settings = state.Settings{{What: state.SettingMaintenance, On: true, MadeAt: 1, Until: until}}
		p.joiner.adoptDone(l, false)
		due, _ := l.Tree().Due(p.now)
		if got := words(l.Started(), "adopted", due == 0, "due for a check"); got != want {
			t.Errorf("in maintenance mode for %d s: it is %q, want %q", seconds, got, want)
		}
	}
}

// A member saves what the state has, but keeps a pair that the others have yet to hear of.
func TestSettings_WhatAMemberKeeps(t *testing.T) {
	t.Parallel()
	b := newBench(t, 1, 2)
	b.knows("n1", "n3")
	b.disk.settings.Merge(state.Setting{Name: "service:gone", What: state.SettingFrozen, On: true, MadeAt: 1})
	b.disk.save()
	all := b.disk.settings
	if all.Pair(pgClone).SyncStandby != "n3" || all.Get(state.SettingFrozen, "service:gone").On {
		t.Errorf("it saves %v", all)
	}
}

// Only a position that has moved is saved in the background.
func TestSettings_WhatNeedNotWaitForTheDisk(t *testing.T) {
	t.Parallel()
	position := state.Setting{What: state.SettingPosition, On: true}
	for other, want := range map[state.Setting]bool{
		{What: state.SettingPosition, On: true, MadeAt: 1}: true,
		{What: state.SettingPosition}:                      false,
		{What: state.SettingFrozen, On: true}:              false,
	} {
		if sameButForPosition(position, other) != want || sameButForPosition(other, position) != want {
			t.Errorf("a change from or to %+v: want %t", other, want)
		}
	}
}
