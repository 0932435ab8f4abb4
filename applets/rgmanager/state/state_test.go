package state

import (
	"errors"
	"slices"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestState_Processes(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.st.Node(1).Instance++
	if !w.st.OwnerLost(w.web) {
		t.Error("a new process owns what the last one did")
	}
	w.goes(2, cluster.Died)
	w.st.from = members(2)[0]
	if w.st.sender() != nil {
		t.Error("a process that has gone is heard")
	}
	if got := w.st.NodeNames([]cluster.NodeID{0, 1, 7}); got != "none, lnx1, node7" {
		t.Errorf("the names are %q", got)
	}
}

func TestState_Set(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.now++
	w.ask("freeze", 0)
	w.ask("freeze", 0)
	if len(w.st.out.Changes) != 1 || w.web.StateChangedAt == w.now {
		t.Errorf("two freezes are these changes: %+v", w.st.out.Changes)
	}
}

// The order must not depend on the node. Priorities count only with central processing.
func TestState_Order(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for _, name := range []string{"c", "a", "d", "b"} {
		w.add(name, 0, ServicePolicy{}).State = api.ServiceFailed
	}
	w.configure(2, ServicePolicy{Name: "service:z", Priority: 2}, ServicePolicy{Name: w.web.Name, Priority: 1})
	if got := w.String(); got != "z stopped, not known; web started on 1; a failed; b failed; c failed; d failed" {
		t.Error(got)
	}
}

func TestState_LogNamesItsSubject(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.request(Standby{Node: 2})
	w.ask("stop", 0)
	if n := w.st.out.Logs; n[0].About != 2 || n[len(n)-1].Service != w.web.Name {
		t.Errorf("%+v", n)
	}
}

// Releases may word things differently, so the checksum covers only what decides.
func TestSnapshot_Sum(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	sum := w.st.Checksum()
	w.web.TaskCause, w.web.FailureReason, w.st.MaintenanceBy = "a", "b", "c"
	w.web.HealthCheck.Start.Reason = "d"
	w.st.addDecision(Decision{Node: 1})
	if w.st.Checksum() != sum {
		t.Error("words change it")
	}
	w.web.Owner++
	if w.st.Checksum() == sum {
		t.Error("the owner does not")
	}
}

func TestSnapshot_CarriesTheClusterTime(t *testing.T) {
	t.Parallel()
	st, err := Restore(newWorld(t).st.SnapshotAt(1234, MaxHistory), Version)
	if err != nil {
		t.Fatal(err)
	}
	if st.LastStamp() != 1234 {
		t.Errorf("the new member has the time %d", st.LastStamp())
	}
}

// Inventories may be large, and no forecast needs them.
func TestSnapshot_ForecastHasNoInventories(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.st.Node(2).Readiness.Inventories.Digest = "1"
	st, err := Restore(w.st.ForecastSnapshot(), Version)
	if err != nil {
		t.Fatal(err)
	}
	sent, kept := st.Node(2).Readiness.Inventories.Digest, w.st.Node(2).Readiness.Inventories.Digest
	if sent != "" || kept != "1" {
		t.Errorf("the snapshot has the inventories %q, and the state %q", sent, kept)
	}
}

func TestSnapshot_Invalid(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(s *State, r *Record){
		"":                     func(_ *State, r *Record) { r.State = api.ServiceMigrating },
		"no name":              func(_ *State, r *Record) { r.Name = "" },
		"a state is too low":   func(_ *State, r *Record) { r.State = api.ServiceStopped - 1 },
		"a state is too high":  func(_ *State, r *Record) { r.State = api.ServiceMigrating + 1 },
		"an unknown task":      func(_ *State, r *Record) { r.Task = record.TaskProbe + 1 },
		"an unknown next step": func(_ *State, r *Record) { r.AfterStop = record.AfterStopRemove + 1 },
		"an unknown sync":      func(_ *State, r *Record) { r.Sync = record.Revoked + 1 },
		"a service twice":      func(s *State, r *Record) { s.order, s.Records["x"] = []*Record{r, r}, r },
		"node 0":               func(s *State, _ *Record) { s.Nodes[0].ID = 0 },
		"a node twice":         func(s *State, _ *Record) { s.Nodes[0].ID = 2 },
	} {
		w := newWorld(t)
		change(w.st, w.web)
		if _, err := Restore(w.st.Snapshot(), Version); errors.Is(err, ErrMessage) != (name != "") {
			t.Errorf("%q: the error is %v", name, err)
		}
	}
	good := newWorld(t).st.Snapshot()
	for _, b := range []string{"RS", "XS" + string(good[2:]), "RX" + string(good[2:])} {
		if _, err := Restore([]byte(b), Version); !errors.Is(err, ErrMessage) {
			t.Errorf("%.3q: the error is %v", b, err)
		}
	}
	w := newWorld(t)
	slices.Reverse(w.st.Nodes)
	if st, err := Restore(w.st.Snapshot(), Version); err != nil || describeNodes(st) != "1mjqks 2mjqks 3mjqks" {
		t.Errorf("the nodes are not sorted; %v", err)
	}
}

// Nobody fences a node that was removed, so nothing may wait for it, not even after a loss of quorum.
func TestState_RemovedNode(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.stopped()
	w.goes(2, cluster.Failed)
	if w.web.Owner != 0 {
		t.Fatalf("web does not wait for the failed node: %s", w)
	}
	p := *w.st.Policy
	p.Version++
	p.Nodes = slices.DeleteFunc(slices.Clone(p.Nodes), func(n policyNode) bool { return n.ID == 2 })
	w.from(3, ConfigMsg{Policy: &p}.Encode)
	w.has(1)
	if w.web.Owner == 0 {
		t.Errorf("web waits for the removed node: %s", w)
	}
	w.st.membership.distrustAbsentNodes(w.st.Ring)
	if unknown := w.st.UnknownNodes(); unknown != nil {
		t.Errorf("after a loss of quorum, services would wait for %v", unknown)
	}
}

func TestChecksum_CoversMoreThanTheRecords(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	before := w.st.Checksum()
	underLock(w)
	if w.st.Checksum() == before {
		t.Error("the lock does not change the checksum")
	}
}
