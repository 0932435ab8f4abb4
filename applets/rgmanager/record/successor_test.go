package record

import (
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestAppointment_Rights(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name         string
		owner        cluster.NodeID
		state        api.ServiceState
		task         Task
		then         AfterStop
		will         Appointment
		right, waits bool
	}{
		{"started by the appointer", 1, api.ServiceStarted, NoTask, AfterStopStay,
			Appointment{2, 1, false}, true, false},
		{"without a successor", 1, api.ServiceStarted, NoTask, AfterStopStay, Appointment{0, 1, false}, false, false},
		{"revoked", 1, api.ServiceStarted, NoTask, AfterStopStay, Appointment{2, 1, true}, false, false},
		{"adopted by another node", 3, api.ServiceStarted, NoTask, AfterStopStay, Appointment{2, 1, false},
			false, false},
		{"restarting in place", 1, api.ServiceStarting, TaskStart, AfterStopRelocate, Appointment{2, 1, false},
			false, false},
		{"starting elsewhere", 3, api.ServiceStarting, TaskStart, AfterStopStay,
			Appointment{2, 1, false}, false, true},
		{"starting on the successor", 2, api.ServiceStarting, TaskStart, AfterStopStay, Appointment{2, 1, false},
			false, false},
		{"stopping for a move", 1, api.ServiceStopping, TaskStop, AfterStopRelocate,
			Appointment{2, 1, false}, false, true},
		{"stopping for good", 1, api.ServiceStopping, TaskStop, AfterStopStay, Appointment{2, 1, false}, false,
			false},
		{"stopping after a failure", 1, api.ServiceRecoverable, TaskStop, AfterStopRelocate, Appointment{2, 1, false},
			false, false},
		{"starting without a successor", 1, api.ServiceStarting, TaskStart, AfterStopStay, Appointment{}, false,
			false},
	} {
		r := &Record{
			Service: Service{Owner: tc.owner, State: tc.state}, Appointment: tc.will, Task: tc.task,
			Attempt: Attempt{AfterStop: tc.then},
		}
		if r.SuccessorMayStart() != tc.right || r.WaitsForSuccessor() != tc.waits {
			t.Errorf("%s: the successor may start it: %v; the owner waits: %v", tc.name, r.SuccessorMayStart(),
				r.WaitsForSuccessor())
		}
	}
}

func TestAppointment_Rejoined(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		before, after Appointment
		node          cluster.NodeID
		stayedOn      bool
	}{
		{Appointment{2, 1, false}, Appointment{2, 0, true}, 1, false},
		{Appointment{2, 1, false}, Appointment{2, 1, true}, 1, true},
		{Appointment{2, 1, false}, Appointment{2, 1, true}, 2, false},
		{Appointment{2, 1, false}, Appointment{2, 1, false}, 3, false},
		{Appointment{2, 1, true}, Appointment{2, 1, true}, 3, false},
	} {
		w := tc.before
		w.RevokeOnJoin(tc.node, tc.stayedOn)
		if w != tc.after {
			t.Errorf("node %d joins: %+v becomes %+v", tc.node, tc.before, w)
		}
	}
}

func TestRecord_AssignedTo(t *testing.T) {
	t.Parallel()
	r := Record{Service: Service{Owner: 1}, PendingProbes: []cluster.NodeID{2}}
	if !r.AssignedTo(1) || !r.AssignedTo(2) || r.AssignedTo(3) {
		t.Error("only the owner and the nodes that probe have work")
	}
}
