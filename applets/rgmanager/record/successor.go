package record

import (
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// The owner of a service appoints a successor in advance. When the owner is proven off, the successor starts the
// service without waiting for the cluster to agree. So while an appointment lasts, the service may be running on the
// successor, and no third node may start it. To end an appointment, the cluster revokes it, and the successor confirms
// that by resigning. The owner that has made the appointment is the appointer.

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

// WaitsForSuccessor reports whether the owner must put off its task until the successor has resigned:
//
//   - A start waits, unless it is on the appointer. The successor does nothing while the appointer has power.
//   - A relocation waits before its stop instead of before its start, so that the wait causes no outage.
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

// RevokeOnJoin revokes an appointment that was made by or for a node that joins again. stayedOn says that the node has
// had power all along. If the appointer may have been off, the successor may have started the service. The node then
// ceases to be the appointer, so that its own start waits for the successor too.
func (w *Appointment) RevokeOnJoin(id cluster.NodeID, stayedOn bool) {
	if w.Successor == id || w.AppointedBy == id {
		w.Revoked = true
	}
	if w.AppointedBy == id && !stayedOn {
		w.AppointedBy = 0
	}
}
