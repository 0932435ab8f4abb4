package record

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// The members load a new configuration one after the other, and one that lacks it gets no services. So that the order
// does not decide where services run, starts and moves are put off until all members have the file. This file keeps
// what has been put off.

// Reevaluation says why a service has to be looked at again when the members have loaded a configuration. It is zero
// for a service that the change does not concern, and such a service is left alone.
type Reevaluation struct {
	// Changed says that the configuration has changed the service, or has given it a node. Its next start waits for
	// the members, so that its node does not depend on which of them is the first.
	Changed bool `cbor:"1,keyasint,omitempty"`
	// Failback says that another node may have become better: the service's placement rules have changed, or a node
	// was skipped only because it lacked the configuration.
	Failback bool `cbor:"2,keyasint,omitempty"`
	// Missed says that a start or a move was considered while a member lacked the configuration.
	Missed bool `cbor:"3,keyasint,omitempty"`
}

// Preference says how well a node meets the conditions in a service's attribute prefer.
type Preference struct {
	Node   cluster.NodeID `cbor:"1,keyasint,omitempty"`
	Rating uint32         `cbor:"2,keyasint,omitempty"`
}

// NoteListed notes whether a new configuration has the service. If not, the record stays only while the service may
// still be running.
func (r *Record) NoteListed(listed bool) { r.Removed = !listed }

// Rename notes that a new configuration has another name for the service.
func (r *Record) Rename(name string) { r.Name, r.FormerName = name, r.Name }

// ForgetFormerName notes that the former name has been given to another service.
func (r *Record) ForgetFormerName() { r.FormerName = "" }

// Reconfigure notes that a new configuration concerns the service. newRules says that its placement rules have
// changed. The change may have repaired a stopped service, so its failures are cleared, and its back-off ends by
// retryAt, in Unix seconds.
func (r *Record) Reconfigure(retryAt int64, newRules bool) {
	r.Reevaluate.Changed, r.NewRules = true, newRules
	if newRules { // The new rules choose the node, even if an earlier change has stopped the service.
		r.KeepsNode = false
	}
	if r.State == api.ServiceStopped {
		r.ClearFailures()
		r.RetryAt = min(r.RetryAt, retryAt)
	}
}

// NoteStopForChange notes that the service stops, or has stopped, only so that it gets its new configuration. It then
// starts on the same node again (KeepsNode), unless that configuration has changed its placement rules (NewRules).
func (r *Record) NoteStopForChange() { r.KeepsNode = !r.NewRules }

// ReconsiderFailback has the service move to a better node, if there is one when the members have the configuration.
// That includes the nodes that PassOver has ruled out.
func (r *Record) ReconsiderFailback() { r.Reevaluate.Failback, r.PassedOver = true, nil }

// NoteMissed has a start or a move considered again when a member has loaded the configuration.
func (r *Record) NoteMissed() { r.Reevaluate.Missed = true }

// EndReevaluation returns what was due, and forgets it.
func (r *Record) EndReevaluation() (due Reevaluation) {
	due, r.Reevaluate = r.Reevaluate, Reevaluation{}
	return due
}

// PassOver notes the nodes that the service prefers to its owner but must not move to, because an administrator or a
// failure has put it where it is.
func (r *Record) PassOver(all []Preference) { r.PassedOver = all }

// IsPassedOver reports whether PassOver has ruled out a move to this node.
func (r *Record) IsPassedOver(id cluster.NodeID) bool {
	return slices.ContainsFunc(r.PassedOver, func(x Preference) bool { return x.Node == id })
}
