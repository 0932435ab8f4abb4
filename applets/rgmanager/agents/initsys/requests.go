// This file distinguishes a crash of a unit from a stop or restart that somebody has requested from systemd. A package
// update or an administrator's restart must not move the service, so only a crash is a failure.
//
// To see requests, the agent starts a marker: a transient unit that is PartOf= the real one. systemd stops or restarts
// the marker with each job that stops or restarts the unit. So platform.Unit.Marker is "" after a stop job, has a new
// value after a restart job, and stays the same if the server just dies. Each check compares it with a unitRecord.
//
// A transaction is one run of the package manager. An umbrella is a unit that only starts others, called its parts.
// A job is a start, stop or reload that systemd has queued or is running. An invocation is one run of a unit, and
// Restarts counts the runs that Restart= has begun after a crash.
//
// A check tells rgmanager why a unit is down by a resource.FaultClass. Lasting is a real failure. Requested and
// Updating mean that somebody or a package manager has stopped the unit. Resumable means that it is time to start it
// again. Only an agent that runs inside our rgmanager (agents.InProcess) keeps records.

package initsys

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pkglock"
)

const (
	// defaultRestartDelay is the default of restart_delay. Our choice: a hook that stops a server to renew its
	// certificate needs less.
	defaultRestartDelay = 30 * time.Second
	// transactionGap is how long the package manager must have been idle before a start. Our choice: a script may run
	// it several times in a row.
	transactionGap = 2 * time.Second
	// startLimitInterval is how long systemd refuses to start a unit that it has given up on. It is the default of
	// DefaultStartLimitIntervalSec, systemd-system.conf(5).
	startLimitInterval = 10 * time.Second
)

// recordDir has a unitRecord for each unit that rgmanager runs here. They outlast its restart.
const recordDir = api.SocketDir + "/units"

// unitRecord is how a unit was when it was last seen to work, and what has been found out since. It is zero for a
// unit that the cluster does not run.
type unitRecord struct {
	// Invocation, Marker and Restarts are those of platform.Unit.
	Invocation string `json:"invocation"`
	Marker     string `json:"marker"`
	Restarts   uint32 `json:"restarts"`
	// HadServer says that hasServer has been true since the cluster started the unit, or that its init script has
	// missed a server during the grace period.
	HadServer bool `json:"had_server,omitempty"`
	// Transaction is the last package transaction during which the unit was stopped or restarted, or "".
	Transaction string `json:"transaction,omitempty"`
	// StartAt is when a unit that was stopped on request is due to be started. Otherwise it is zero.
	StartAt time.Time `json:"start_at,omitzero"`
}

// circumstances are what a verdict depends on besides the unit.
type circumstances struct {
	now time.Time
	// delay is restart_delay.
	delay time.Duration
	// transaction is the result of pkglock.Transaction.
	transaction string
}

// explainStop says why a unit is not working. For a failure it returns resource.Lasting and no text. Otherwise it may
// update StartAt and Transaction, and the caller must save the record.
func (r *unitRecord) explainStop(u *platform.Unit, x circumstances) (resource.FaultClass, string) {
	stopping := u.Marker == "" && u.Active == "deactivating"
	switch {
	case r.Marker == "": // Without a marker, a request cannot be told from a crash.
		return resource.Lasting, ""
	case r.affectedBy(x.transaction, u):
		r.awaitTransaction(u, x)
		return resource.Updating, "was stopped during a package transaction (" + x.transaction +
			"), and is started again after it"
	case r.hasFailed(u) && !r.owedStart():
		return resource.Lasting, ""
	case u.Job && stopping:
		return resource.Requested, "is being stopped on request"
	case u.Job:
		return resource.Requested, "is being restarted on request"
	}
	// The unit is down on request, and systemd has nothing left to do. The first check that sees this plans the start.
	if r.StartAt.IsZero() {
		r.StartAt, r.Transaction = x.now.Add(x.delay), ""
	}
	left := r.StartAt.Sub(x.now)
	clockWentBack := left > max(x.delay, startLimitInterval) // No start is ever planned further ahead.
	switch {
	case left <= 0 || clockWentBack:
		return resource.Resumable, "was stopped on request, and is being started again"
	case r.owedStart():
		return resource.Updating, "was stopped during a package transaction, and is about to be started again"
	}
	return resource.Requested, "was stopped on request, and is started again after " + phrase.Duration(x.delay)
}

// hadJob reports whether systemd has had a job to stop or restart the unit since it last worked.
func (r *unitRecord) hadJob(u *platform.Unit) bool { return u.Marker != r.Marker }

// affectedBy reports whether a package transaction may be the reason why the unit does not work.
func (r *unitRecord) affectedBy(transaction string, u *platform.Unit) bool {
	if transaction == "" {
		return false
	}
	return r.hadJob(u) || r.Transaction == transaction
}

// awaitTransaction puts the start off until the package manager has finished.
func (r *unitRecord) awaitTransaction(u *platform.Unit, x circumstances) {
	r.Transaction = x.transaction
	earliest := x.now.Add(transactionGap)
	if u.Restarts > 0 { // It has crashed meanwhile, so systemd may have given up on it.
		earliest = x.now.Add(startLimitInterval)
	}
	if earliest.After(r.StartAt) {
		r.StartAt = earliest
	}
}

// owedStart reports whether a transaction has left the unit down. It then gets a start, however it has ended.
func (r *unitRecord) owedStart() bool { return r.Transaction != "" && !r.StartAt.IsZero() }

// hasFailed reports whether a unit that is not working has ended by itself, or has failed to start.
func (r *unitRecord) hasFailed(u *platform.Unit) bool {
	switch {
	case r.crashed(u):
		return true
	case u.Job:
		return false
	case u.Marker != "" && r.Marker != missedMarker: // It was restarted, so it should be running.
		return true
	}
	// The result of the run that was stopped says nothing: many servers exit with an error after SIGTERM.
	return u.Invocation != r.Invocation && u.Failure != ""
}

// crashed reports whether a run has ended without a request. An automatic restart by Restart= is a job too, and so
// changes the marker. Only the state "auto-restart" and the count in Restarts tell it from a requested one.
func (r *unitRecord) crashed(u *platform.Unit) bool {
	if !r.hadJob(u) || strings.HasPrefix(u.Sub, "auto-restart") {
		return true
	}
	changed := u.Invocation != r.Invocation || u.Restarts != r.Restarts
	return u.Restarts > 0 && changed
}

// readRecord returns the zero value for a record that is missing or damaged, so that every stop is a failure.
func readRecord(files platform.FS, unit string) (r unitRecord) {
	text, err := files.ReadFile(path.Join(recordDir, unit))
	if err != nil || json.Unmarshal(text, &r) != nil {
		return unitRecord{}
	}
	return r
}

// saveRecord removes a record that it cannot update.
func saveRecord(c *agents.Call, unit string, r unitRecord) {
	text, _ := json.Marshal(r) // It has only texts, numbers and a time.
	if err := writeFile(c.Env.FS, path.Join(recordDir, unit), text); err != nil {
		dropRecord(c, unit, err)
	}
}

func dropRecord(c *agents.Call, unit string, cause error) {
	c.Warnf("%s; a restart of %s will count as a failure", cause.Error(), unit)
	removeRecord(c, unit)
}

func removeRecord(c *agents.Call, unit string) {
	if err := c.Env.FS.Remove(path.Join(recordDir, unit)); !errors.Is(err, fs.ErrNotExist) {
		c.Warn(err)
	}
}

func writeFile(files platform.FS, name string, text []byte) error {
	if err := files.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	return files.WriteFile(name, text, 0o644)
}

// isSteady reports whether a unit works, and is not about to stop.
func isSteady(u *platform.Unit) bool { return u.Up() && !u.Job }

// noteWorking updates the records of the units that work, and reports a new run to rgmanager. It returns
// whether a unit has been restarted on request since its last record.
func (s systemdAgent) noteWorking(ctx context.Context, c *agents.Call, group *UnitGroup) (restarted bool) {
	if c.Dialect != agents.InProcess {
		return false
	}
	for _, u := range group.needed() {
		if !isSteady(u) {
			continue
		}
		old := readRecord(c.Env.FS, u.Name)
		r := unitRecord{Invocation: u.Invocation, Marker: u.Marker, Restarts: u.Restarts, Transaction: old.Transaction}
		r.HadServer = old.HadServer || hasServer(u)
		if old.Marker != "" && old.Invocation != u.Invocation {
			transaction, requested := reportNewRun(c, &old, u)
			r.Transaction, restarted = transaction, restarted || requested
		}
		if r == old && r.Marker != "" {
			continue
		}
		if err := s.confirm(ctx, c, u.Name, &r); err != nil {
			dropRecord(c, u.Name, err)
			continue
		}
		saveRecord(c, u.Name, r)
	}
	return restarted
}

// reportNewRun tells rgmanager that a unit has been restarted. It returns the transaction that has done that, or "".
// requested is false if the restart has followed a crash.
func reportNewRun(c *agents.Call, old *unitRecord, u *platform.Unit) (transaction string, requested bool) {
	transaction = pkglock.Transaction(c.Env.FS)
	byPackage := old.affectedBy(transaction, u) || old.owedStart()
	if old.crashed(u) && !byPackage {
		c.Report.Crash = u.Name + " has ended, and systemd has started it again"
		return "", false
	}
	c.Report.Restarted = true
	return transaction, true
}

// missedMarker stands for a marker that has been started or read too late to show a job. It equals no real one.
const missedMarker = "missed"

// confirm completes a new record. It marks the unit if needed, and makes sure that no job has come in between:
// systemd cannot be asked about a unit and its marker at once.
func (s systemdAgent) confirm(ctx context.Context, c *agents.Call, unit string, r *unitRecord) error {
	ctx, cancel := platform.WithLimit(ctx, agents.UnitQueryLimit)
	defer cancel()
	// A stop of the unit cancels the start of its marker, so markErr is returned only if no job explains it.
	var markErr error
	if r.Marker == "" {
		markErr = s.units.Mark(ctx, unit)
	}
	// The first answer gives the marker. The second one shows whether the unit was stopped or restarted meanwhile, in
	// which case that marker may already be from after the job.
	looks, err := s.units.Describe(ctx, unit, unit)
	if err != nil {
		return err
	}
	r.Marker = looks[0].Marker
	last := &looks[1]
	if c.Action == "start" && !last.Job { // A server that exits right after each of our starts must count as failed.
		return markErr
	}
	restarted := last.Job || last.Invocation != r.Invocation
	stopped := last.Down() && last.Failure == ""
	if restarted || stopped {
		r.Marker = missedMarker
		return nil
	}
	return markErr
}

func restartDelay(c *agents.Call) time.Duration {
	delay, _ := c.Seconds("restart_delay", defaultRestartDelay) // The start has validated it.
	return delay
}

// requestedStop returns the result of a check if requests explain all units that do not work, and otherwise nil. It
// saves in their records when they are due to be started again.
func requestedStop(c *agents.Call, group *UnitGroup) error {
	if c.OnlyLooks() { // A probe, or a check of a frozen service, must not plan a start.
		return nil
	}
	if c.Dialect != agents.InProcess {
		return jobUnderWay(group)
	}
	x := circumstances{c.Env.Clock.Now(), restartDelay(c), pkglock.Transaction(c.Env.FS)}
	var result error
	for _, u := range group.faulty() {
		old := readRecord(c.Env.FS, u.Name)
		r := old
		fault, text := r.explainStop(u, x)
		newPart := old.Marker == "" && u != &group.Unit
		if newPart && u.Job { // The restart of an umbrella has brought a new part.
			fault, text = resource.Requested, "is being started on request"
		}
		if fault == resource.Lasting {
			return nil
		}
		if r != old {
			saveRecord(c, u.Name, r)
		}
		if result == nil || fault != resource.Resumable { // A start waits until all units are due.
			result = &agents.Error{Code: agents.Generic, Fault: fault, Err: fmt.Errorf("%s %s", u.Name, text)}
		}
	}
	return result
}

// jobUnderWay is requestedStop for Pacemaker and the original rgmanager, which know no fault classes. It returns a
// transient error while systemd has a job for the unit, unless that follows a crash. The group must have a faulty
// unit.
func jobUnderWay(group *UnitGroup) error {
	u := group.firstFaulty()
	if !u.Job || u.Restarts > 0 {
		return nil
	}
	return agents.Transient(agents.Generic, "%s", unitState(u))
}
