package record

import (
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// An independent subtree is a part of a service that can be stopped and started alone. A repair does that while the
// rest keeps running.
//
// The owner repeats the report of a failed check until Record.Epoch changes. So raising the epoch acknowledges it.

// Repair says what the owner has to do with the subtrees of a started service.
type Repair uint8

// The repairs.
const (
	RepairAll      Repair = iota // start all that the service runs without, as a person has asked
	RepairFailed                 // restart those whose checks have failed, and start those that were left out
	RepairLeaveOut               // stop those whose checks have failed, and leave them out
)

// BeginRepair tells the owner of a started service to repair subtrees.
func (r *Record) BeginRepair(ev Event, what Repair) {
	r.Repair, r.RetryAt = what, 0
	r.assign(ev, TaskConvalesce) // "Convalesce" is rgmanager's word for a repair.
}

// MarkRepaired notes that the owner has put a failed check right by itself. The new epoch acknowledges its report.
func (r *Record) MarkRepaired() {
	r.Epoch++
	r.FailureReason = ""
}

// AcknowledgeFailure answers the report of a failed check about which nothing is done now. The owner goes on checking.
func (r *Record) AcknowledgeFailure() { r.Epoch++ }

// NoteLack notes which subtrees a started service runs without, which may be none. If some are to be retried, it
// schedules that after a pause that grows each time.
func (r *Record) NoteLack(ev Event, lack resource.Lack) {
	// The arguments are evaluated now, so publish compares the record with what it was before, and reports any change.
	defer r.publish(ev, r.Service, r.Host())
	r.Lack = lack
	r.setFlag(api.FlagPartial, lack.Subtrees != "")
	if lack.Retried {
		r.lengthenPause()
		r.RetryAt = ev.Now + r.Pause()
		return
	}
	// Nothing is left to retry, so the owner no longer counts as a node to avoid. On returns its failures, if any.
	r.RetryAt, r.FailureReason = 0, ""
	if x := r.On(r.Owner); x != nil {
		x.Broken = false
	}
}
