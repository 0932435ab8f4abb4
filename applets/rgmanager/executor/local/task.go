package local

import (
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
)

// This file tracks the work that the replicated state gives this node for one service, and the report that answers it.
//
// A task is a start, a stop, a migration or a repair. A probe asks whether the service is running here. The state
// numbers both with the epoch of the service's record, so that this node does each of them once. A report stays
// pending until the state no longer waits for it, and is "in flight" from when it is sent until it comes back or is
// lost. A report "comes back" when corosync delivers it to its sender, as to all other nodes. A check is the periodic
// test of a running service, and a job is one run of its resource agents.

// Epoch returns the last epoch of the service's record that this node has acted on.
func (s *Service) Epoch() uint64 { return s.epoch }

// ProbeEpoch returns the epoch of the last probe that the cluster has asked for.
func (s *Service) ProbeEpoch() uint64 { return s.probeEpoch }

// HasReport reports whether the cluster has yet to take a report from this node.
func (s *Service) HasReport() bool { return s.report.Kind != state.NoReport }

// Report returns the pending report. Its Kind is state.NoReport if there is none.
func (s *Service) Report() state.ReportMsg { return s.report }

// ReportInFlight reports whether the pending report is on its way.
func (s *Service) ReportInFlight() bool { return s.reportInFlight }

// CheckFailed reports whether a check has failed, and the state does not show it yet.
func (s *Service) CheckFailed() bool { return s.checkFailed }

// CheckRequested reports whether a check is wanted at once.
func (s *Service) CheckRequested() bool { return s.checkRequested }

// CheckDueAt returns when the next regular check is due. It is zero if that has to be worked out.
func (s *Service) CheckDueAt() time.Time { return s.checkDueAt }

// BeginTask notes that this node has begun the task of an epoch. A new task is the state's answer to all earlier
// failures, so those are forgotten.
func (s *Service) BeginTask(epoch uint64) {
	s.epoch = epoch
	s.checkFailed, s.stopFailed = false, false
}

// Acknowledge takes on an epoch for which no agent has to run.
func (s *Service) Acknowledge(epoch uint64) { s.epoch = epoch }

// BeginProbe takes on the probe of an epoch.
func (s *Service) BeginProbe(epoch uint64) { s.probeEpoch = epoch }

// ForgetTasks makes every task count as a new one, even if this node has done one with the same epoch.
func (s *Service) ForgetTasks() {
	s.DropReport()
	s.epoch, s.probeEpoch = 0, 0
}

// Join notes that this node has told the others what it runs. The state then assigns its tasks again.
// ClaimForEmergency works only once between two joins, so this allows it again.
func (s *Service) Join() {
	s.ForgetTasks()
	s.claimed = false
}

// QueueReport replaces the pending report. It fills in the name of the service.
func (s *Service) QueueReport(m state.ReportMsg) {
	m.Service = s.name
	s.report, s.reportInFlight = m, false
}

// SendReport returns the pending report, and marks it as on its way.
func (s *Service) SendReport() state.ReportMsg {
	s.reportInFlight = s.HasReport()
	return s.report
}

// ReportReturned notes that a report has come back or was lost. If it is the pending one, it may be sent again.
func (s *Service) ReportReturned(kind state.ReportKind, epoch uint64) {
	if kind == s.report.Kind && epoch == s.report.Epoch {
		s.reportInFlight = false
	}
}

// DropReport notes that the state no longer waits for the pending report. A failed check then needs no answer either.
func (s *Service) DropReport() {
	s.report.Kind, s.reportInFlight = state.NoReport, false
	s.checkFailed = false
}

// RequestCheck asks for a check at once.
func (s *Service) RequestCheck() { s.checkRequested = true }

// ScheduleCheck makes the next regular check due no later than a time.
func (s *Service) ScheduleCheck(by time.Time) {
	if s.checkDueAt.IsZero() || by.Before(s.checkDueAt) {
		s.checkDueAt = by
	}
}

// BeginCheck reports whether a check is due or requested, and uses up the request.
func (s *Service) BeginCheck(now time.Time) bool {
	due := s.checkRequested || !now.Before(s.checkDueAt)
	s.checkRequested = false
	return due
}

// EndJob forgets when the next check is due, because any job may have changed that.
func (s *Service) EndJob() { s.checkDueAt = time.Time{} }

// FailCheck queues the report of a failed check. It fills in the kind and the epoch.
func (s *Service) FailCheck(m state.ReportMsg) {
	m.Kind, m.Epoch = state.ReportCheckFailed, s.epoch
	s.QueueReport(m)
	s.checkFailed = true
}

// EndUnreportedCheck takes the result of a check that the cluster cannot be told of.
func (s *Service) EndUnreportedCheck(ok bool) { s.checkFailed = !ok }
