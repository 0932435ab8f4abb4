package record

import (
	"math"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file keeps the results of a service's health check, and what has been tried for a failing one:
//
//   - A series is the time between two starts or changes of the service. Results from an earlier series are void.
//   - A peer is another node that tries to connect to the address of the service.
//   - A service without a configured check is judged by its listening ports and by its page, which is the front page
//     of a web server among them.
//   - A remedy is a restart in place, or a move to another node. A recovery tries each remedy once.
//   - A suspect is a node that may be to blame for the failures of the service. r.suspect makes the owner one, and
//     r.blame also counts a failure against it.
//   - An Event has the time (Now) and the protocol version of the replicated message that is being applied.
//
// "defer r.publish(ev, r.Service, r.Host())" takes the values from before a method, and reports any change afterwards.

// HealthCheck is what the cluster knows about whether a service serves.
type HealthCheck struct {
	// Series grows whenever all earlier results become void: with each new state or owner, a restart of subtrees and a
	// change of the service. A result counts only if it has this number.
	Series uint32 `cbor:"1,keyasint,omitempty"`
	// Report is the last one of the owner. Only its Ports, its Page and PageOK outlast the series.
	Report healthcheck.Report `cbor:"2,keyasint,omitempty"`
	// Since is when the result last changed, in Unix seconds. With 0, that is Service.StateChangedAt.
	Since int64 `cbor:"3,keyasint,omitempty"`
	// Peers has the last reports of other nodes in this series.
	Peers []PeerReport `cbor:"4,keyasint,omitempty"`
	// StartedAt is when the resources were started, in Unix seconds. It is 0 once the service has passed.
	StartedAt int64 `cbor:"5,keyasint,omitempty"`
	// StartSeconds is how long the last normal start took to pass. An abnormal one goes into SlowStart instead.
	StartSeconds uint32 `cbor:"6,keyasint,omitempty"`
	// Changed says that the check or the resources were changed while the service ran, and that it has not passed
	// since. A failure then calls for a rollback, not for a recovery.
	Changed bool `cbor:"7,keyasint,omitempty"`
	// SumBefore is the checksum that the service had before Changed was set. A rollback to that clears Changed.
	SumBefore uint32 `cbor:"11,keyasint,omitempty"`
	// Relearn says that the service may have given up its ports or its page on purpose, so that they are learned
	// again.
	Relearn  bool           `cbor:"8,keyasint,omitempty"`
	Start    UnprovenStart  `cbor:"9,keyasint,omitempty"`
	Recovery HealthRecovery `cbor:"10,keyasint,omitempty"`
	// SlowStart is how many seconds the last start took, if it was given up, or has stalled in a recovery. Otherwise
	// it is 0.
	SlowStart uint32 `cbor:"12,keyasint,omitempty"`
	// Disrupted says that the service was stopped for a health check, its own or that of a service that it needs, and
	// has not worked since. What fails meanwhile may be a consequence of that stop.
	Disrupted bool `cbor:"13,keyasint,omitempty"`
	// StopRetryAt is set if such a stop has failed, so that the owner has kept the service. Until that time, in Unix
	// seconds, neither a failed resource nor a missing dependency stops it again. Any stop clears it.
	StopRetryAt int64 `cbor:"14,keyasint,omitempty"`
	// CannotStop says that such a stop has failed, and that the service has neither passed nor left its owner since.
	CannotStop bool `cbor:"15,keyasint,omitempty" since:"10"`
}

// LongestStart returns how many seconds a start is known to need at least.
func (h *HealthCheck) LongestStart() uint32 { return max(h.StartSeconds, h.SlowStart) }

// PeerReport says whether a node reaches a service that runs on another one.
type PeerReport struct {
	Node   cluster.NodeID     `cbor:"1,keyasint,omitempty"`
	Report healthcheck.Report `cbor:"2,keyasint,omitempty"`
}

// UnprovenStart is a start whose agents have succeeded, and whose health check has yet to pass. The record says
// "started" meanwhile, so that the resources are checked and requests are served, but people are shown "starting".
type UnprovenStart struct {
	// Waiting is false in the zero value only.
	Waiting bool `cbor:"1,keyasint,omitempty"`
	// Origin is the node that a move has left, and goes back to if the check does not pass, or 0.
	Origin cluster.NodeID `cbor:"2,keyasint,omitempty"`
	// MigratedFrom takes the place of Origin after a migration.
	MigratedFrom cluster.NodeID `cbor:"5,keyasint,omitempty"`
	// Result and Reason are the reply that the waiting request (Record.Serving) gets if the check passes.
	Result api.Result `cbor:"3,keyasint,omitempty"`
	Reason string     `cbor:"4,keyasint,omitempty"`
}

// HealthRecovery is what has been tried since a health check began to fail. A recovery tries each remedy once, and the
// next one follows after a back-off. So a cause outside of the cluster cannot keep a service moving.
type HealthRecovery struct {
	// Active says that the check has not passed since its last failure.
	Active bool `cbor:"1,keyasint,omitempty"`
	// Tried has the nodes on which the service has been restarted or has failed, or to which it has been sent.
	Tried []cluster.NodeID `cbor:"2,keyasint,omitempty"`
	// ExhaustedAt is when no remedy was left, in Unix seconds, or 0.
	ExhaustedAt int64 `cbor:"4,keyasint,omitempty"`
	// ReviewAt is when the recovery is looked at again, in Unix seconds, or 0. Then either another remedy is sought,
	// or the last one counts as having worked.
	ReviewAt int64 `cbor:"6,keyasint,omitempty"`
	// Count says how many recoveries have begun. It returns to 0 after api.FailureMemory without a failure.
	Count uint8 `cbor:"8,keyasint,omitempty"`
	// BackOffUntil is when the next recovery may begin, in Unix seconds. It is 0 before the first, and during one.
	BackOffUntil int64 `cbor:"9,keyasint,omitempty"`

	// Nothing is decided on these. A state that began under release 0.3.0 may still have them, and they count in its
	// checksum, so they must travel for as long as version 9 of the protocol is supported.
	Helped bool  `cbor:"3,keyasint,omitempty"`
	Rounds uint8 `cbor:"5,keyasint,omitempty"`
	Passed bool  `cbor:"7,keyasint,omitempty"`
}

// backOffs says for how many seconds a service must have been serving after its first, second and any further
// recovery, before the next one. Our choice: a second hang is recovered soon, and a stall that returns every few
// minutes costs three restarts.
var backOffs = []int64{30, 2 * 60, 8 * 60}

// backOff begins the back-off at a time in Unix seconds, unless there has been no recovery.
func (x *HealthRecovery) backOff(now int64) {
	if x.Count > 0 {
		x.BackOffUntil = now + backOffs[min(int(x.Count), len(backOffs))-1]
	}
}

// nextSeries makes all results void.
func (r *Record) nextSeries() {
	h := &r.HealthCheck
	h.Series++
	h.Report = healthcheck.Report{Ports: h.Report.Ports, Page: h.Report.Page, PageOK: h.Report.PageOK}
	h.Since, h.Peers, h.StartedAt = 0, nil, 0
	h.Recovery.ReviewAt, h.Recovery.ExhaustedAt = 0, 0
	r.HealthState = api.HealthUnknown
}

// RecheckHealth gives a service a new grace period, because a part of it is restarted, or nobody checks it now.
func (r *Record) RecheckHealth(ev Event) {
	defer r.publish(ev, r.Service, r.Host())
	r.nextSeries()
	r.HealthCheck.Since = ev.Now
}

// NoteChanged notes that the check or the resources of a service have changed in the configuration. It gets their
// checksums, which are equal if only the timing of the check is new.
func (r *Record) NoteChanged(ev Event, oldSum, newSum uint32) {
	r.RecheckHealth(ev)
	h := &r.HealthCheck
	if !h.Changed {
		h.SumBefore = oldSum
	}
	h.Changed = r.Owner != 0 && newSum != h.SumBefore
	h.Relearn = true
	h.Recovery = HealthRecovery{}
}

// RelearnPorts notes that an administrator restarts the service, perhaps to give it other ports or another front page.
// If the service is healthy now, its page may also answer differently afterwards. If it is not, the restart is meant
// as a repair, and the page must answer as well as it did before.
func (r *Record) RelearnPorts() {
	r.HealthCheck.Relearn = true
	if r.HealthState == api.HealthPassing {
		r.ForgetAnswer()
	}
}

// ForgetAnswer lets the page of the service answer with any status below 500 after its next start.
func (r *Record) ForgetAnswer() { r.HealthCheck.Report.PageOK = false }

// AwaitHealth follows MarkStarted at the end of a start. start is zero for a service without a check. now is 0
// after a migration, which says nothing about how long a start takes.
func (r *Record) AwaitHealth(now int64, start UnprovenStart) {
	r.HealthCheck.StartedAt, r.HealthCheck.Start = now, start
}

// EndUnprovenStart ends the wait for the first pass, whatever its result.
func (r *Record) EndUnprovenStart() { r.HealthCheck.Start = UnprovenStart{} }

// NoteHealthReport takes a report of the owner.
func (r *Record) NoteHealthReport(ev Event, report healthcheck.Report) {
	defer r.publish(ev, r.Service, r.Host())
	h := &r.HealthCheck
	if report.State != h.Report.State || report.Rejected != h.Report.Rejected {
		h.Since, h.Peers = ev.Now, nil
	}
	h.Report, r.HealthState = report, report.State
	if report.State != api.HealthFailing {
		h.Recovery.ReviewAt, h.Recovery.ExhaustedAt = 0, 0
	}
	if report.State != api.HealthPassing {
		failed := report.State == api.HealthFailing && !report.Inconclusive
		atFault := report.Rejected || failed // Rejected means that the application answers, but wrongly.
		// The node becomes a suspect now, because an administrator or a rolling update may move the service away
		// before a failure is counted.
		if h.yetToServe() && atFault {
			r.suspect(ev)
		}
		return
	}
	r.notePass(ev)
}

// notePass ends the outage and the recovery of a service that passes its check, and learns how long its start took.
func (r *Record) notePass(ev Event) {
	h := &r.HealthCheck
	r.EndOutage(ev, h.startHasStalled(ev.Now))
	// The back-off starts over whenever a failure ends, even by itself. So a short stall that keeps returning causes
	// no further restarts.
	if h.Recovery.Active {
		h.Recovery.backOff(ev.Now)
	}
	stalledInRecovery := h.Recovery.Active && h.startHasStalled(ev.Now)
	switch took := uint32(max(ev.Now-h.StartedAt, 0)); {
	// StartSeconds keeps the time of a normal start, so that the next stalled start is recognized too.
	case stalledInRecovery:
		h.SlowStart = took
	case h.StartedAt != 0:
		h.StartSeconds, h.SlowStart = took, 0
	}
	h.StartedAt = 0
	h.Changed, h.Relearn = false, false
	h.Recovery.Active, h.Disrupted, h.CannotStop = false, false, false
}

// startHasStalled reports whether the first pass, at a time in Unix seconds, has taken more than twice as long as
// after the last normal start.
func (h *HealthCheck) startHasStalled(now int64) bool {
	const margin = 2 // The times are whole seconds.
	return h.StartedAt != 0 && now-h.StartedAt > 2*int64(h.StartSeconds)+margin
}

// yetToServe reports whether a service with a check or with known ports has not served since its start.
func (h *HealthCheck) yetToServe() bool {
	if h.Start.Waiting {
		return true
	}
	return h.StartedAt != 0 && len(h.Report.Ports) > 0
}

// unproven reports whether only a pass can show that the service works.
func (h *HealthCheck) unproven() bool { return h.Recovery.Active || h.yetToServe() }

// PeerReport returns the last report of another node, or the zero value.
func (h *HealthCheck) PeerReport(id cluster.NodeID) healthcheck.Report {
	for _, p := range h.Peers {
		if p.Node == id {
			return p.Report
		}
	}
	return healthcheck.Report{}
}

// NotePeerReport takes a report of another node.
func (r *Record) NotePeerReport(id cluster.NodeID, report healthcheck.Report) {
	others := slices.DeleteFunc(r.HealthCheck.Peers, func(p PeerReport) bool { return p.Node == id })
	r.HealthCheck.Peers = append(others, PeerReport{id, report})
}

// CountFailedHealthCheck counts a configured check that has begun to fail.
func (r *Record) CountFailedHealthCheck(ev Event) {
	r.CountFailure(ev)
	r.blame(ev)
	h := &r.HealthCheck
	startGivenUp := h.StartedAt != 0 && !h.Report.Inconclusive
	if startGivenUp {
		h.SlowStart = uint32(max(ev.Now-h.StartedAt, 0))
	}
	h.Recovery.Active, h.StartedAt = true, 0
}

// BeginHealthRecovery counts a recovery, and ends the back-off.
func (r *Record) BeginHealthRecovery() {
	x := &r.HealthCheck.Recovery
	x.Count, x.BackOffUntil = min(x.Count, math.MaxUint8-1)+1, 0 // Count must not wrap around.
}

// ForgetRemedies makes every remedy available again. The back-off stays.
func (r *Record) ForgetRemedies() {
	x := &r.HealthCheck.Recovery
	*x = HealthRecovery{Active: x.Active, ReviewAt: x.ReviewAt, Count: x.Count, BackOffUntil: x.BackOffUntil}
}

// EndBackOff lets the next recovery begin at once, because a person has seen to the service.
func (r *Record) EndBackOff() {
	r.HealthCheck.Recovery.Count, r.HealthCheck.Recovery.BackOffUntil = 0, 0
}

// expireRemedies forgets the last recovery if it has ended, and the last failure is api.FailureMemory ago. Otherwise a
// new failure would make the nodes of the old one count as unhealthy again; see UnhealthyOn. now is in Unix seconds.
func (r *Record) expireRemedies(now int64) {
	if !r.HealthCheck.Recovery.Active && now-r.FailedAt >= int64(api.FailureMemory.Seconds()) {
		r.HealthCheck.Recovery = HealthRecovery{ReviewAt: r.HealthCheck.Recovery.ReviewAt}
	}
}

// ForgetRemedyOn gives a node that has booted or has served a new chance.
func (r *Record) ForgetRemedyOn(id cluster.NodeID) {
	x := &r.HealthCheck.Recovery
	x.Tried = slices.DeleteFunc(x.Tried, func(other cluster.NodeID) bool { return other == id })
}

// TryRemedyOn marks a node as tried in this recovery, and reports whether it had not been tried before.
func (r *Record) TryRemedyOn(id cluster.NodeID) bool {
	x := &r.HealthCheck.Recovery
	unused := !slices.Contains(x.Tried, id)
	if unused {
		x.Tried = append(x.Tried, id)
	}
	return unused
}

// ExhaustRemedies notes that no remedy is left. Nothing has helped, so the longest back-off follows.
func (r *Record) ExhaustRemedies(ev Event) {
	x := &r.HealthCheck.Recovery
	x.ExhaustedAt = ev.Now
	x.BackOffUntil = ev.Now + slices.Max(backOffs)
}

// Disrupt notes that a health check has caused the stop which has just begun. If that stop fails, the owner keeps the
// service and starts it again (RevertStop).
func (r *Record) Disrupt() { r.HealthCheck.Disrupted, r.Revertible = true, true }

// NoteHung follows Disrupt if the server has served on its owner, and no longer answers at all.
func (r *Record) NoteHung(ev Event) { r.Hung = ev.Version >= GiveUpVersion }

// EndDisruption notes that the service has a fault for which no health check is to blame.
func (r *Record) EndDisruption() { r.HealthCheck.Disrupted, r.HealthCheck.StopRetryAt = false, 0 }

// RevertStop undoes a stop that has failed halfway: the owner starts the stopped resources again. retryAt is the new
// StopRetryAt.
func (r *Record) RevertStop(ev Event, retryAt int64) {
	r.EndAttempt()
	r.BeginStart(ev, r.owner())
	r.HealthCheck.StopRetryAt, r.HealthCheck.CannotStop = retryAt, ev.Version >= GiveUpVersion
}

// KeepAfterFailedRevert handles a service that can be neither stopped nor started on its owner. It stays there and
// counts as started. Lapsed records that a start on that node has not held.
func (r *Record) KeepAfterFailedRevert(ev Event) {
	r.CountFailedStart(ev, WholeService)
	r.On(r.Owner).Lapsed = true
	r.MarkStarted(ev)
}

// AllowStop ends the wait for HealthCheck.StopRetryAt.
func (r *Record) AllowStop() { r.HealthCheck.StopRetryAt = 0 }

// ReviewHealthLater schedules the next look at the recovery, at a time in Unix seconds.
func (r *Record) ReviewHealthLater(at int64) { r.HealthCheck.Recovery.ReviewAt = at }

// UnhealthyOn reports whether the health check has lately failed on a node. now is in Unix seconds.
func (r *Record) UnhealthyOn(id cluster.NodeID, now int64) bool {
	return now-r.FailedAt < int64(api.FailureMemory.Seconds()) && slices.Contains(r.HealthCheck.Recovery.Tried, id)
}
