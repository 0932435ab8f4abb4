package record

import (
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Appointment says who may start a service without asking when its owner is proven off. It is zero if nobody may.
type Appointment struct {
	// Successor is that node. Only the owner sets it, and only while it is 0. Until it is 0 again, the service may be
	// running there, and no other node but AppointedBy starts it.
	Successor cluster.NodeID `cbor:"1,keyasint,omitempty"`
	// AppointedBy is the owner that has named the successor. It is 0 if that node may have booted since, or Successor
	// is 0.
	AppointedBy cluster.NodeID `cbor:"2,keyasint,omitempty"`
	// Revoked asks the successor to resign. Only the end of the appointment clears it.
	Revoked bool `cbor:"3,keyasint,omitempty"`
}

// SuccessorMayStart reports whether the successor may still use its right. If not, it resigns.
func (r *Record) SuccessorMayStart() bool {
	if r.Successor == 0 || r.Revoked {
		return false
	}
	return r.AppointedBy == r.Owner && r.State == api.ServiceStarted
}

// WaitsForSuccessor reports whether the owner must put off its task until the successor has
// resigned. The appointer may restart the service: while it lives, the successor does
// nothing. A relocation waits before its stop, so that the wait causes no outage.
func (r *Record) WaitsForSuccessor() bool {
	switch {
	case r.Successor == 0 || r.Successor == r.Owner:
		return false
	case r.Task == TaskStart:
		return r.Owner != r.AppointedBy
	}
	return r.Task == TaskStop && r.State == api.ServiceStopping && r.AfterStop == AfterStopRelocate
}

// Appoint names a successor on behalf of the owner, unless there is one.
func (r *Record) Appoint(successor cluster.NodeID) {
	if r.Successor == 0 {
		r.Appointment = Appointment{Successor: successor, AppointedBy: r.Owner}
	}
}

// Revoke asks the successor to resign, if there is one.
func (w *Appointment) Revoke() { w.Revoked = w.Successor != 0 }

// EndAppointment notes that the successor can no longer use its right.
func (w *Appointment) EndAppointment() { *w = Appointment{} }

// RevokeOnJoin revokes an appointment that was made by or for a node that joins again. The node stays
// the appointer only if it has had power all along.
func (w *Appointment) RevokeOnJoin(id cluster.NodeID, stayedOn bool) {
	if w.Successor == id || w.AppointedBy == id {
		w.Revoked = true
	}
	if w.AppointedBy == id && !stayedOn {
		w.AppointedBy = 0
	}
}
