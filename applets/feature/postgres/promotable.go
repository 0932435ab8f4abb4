// This file has the inspection that tells whether a standby could be promoted now.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// promotionSegments is how many files of WAL must fit on the disk of a standby. A promotion copies the last one. The
// others are our choice, for the history file and the first commits.
const promotionSegments = 3

// replaySQL describes the startup process, which replays the WAL on a standby. Its columns are:
//   - 0: whether the replay is paused
//   - 1 and 2: how far the WAL has been received, and how far it has been replayed
//   - 3: the process ID
//   - 4 and 5: the type and the name of the event that the process is waiting for
//   - 6: the size of a WAL file in bytes
const replaySQL = `SELECT pg_is_wal_replay_paused(), pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn(),
	pid, wait_event_type, wait_event, pg_size_bytes(current_setting('wal_segment_size'))
	FROM pg_stat_get_activity(NULL) WHERE backend_type = 'startup'`

// inspectPromotable finds out why the promotion of a standby would fail or be held up. It puts the first reason
// into found.Unfit, unless that has one already. If the query fails, it finds nothing and leaves found as it is.
func (ck checker) inspectPromotable(ctx context.Context, standby bool, found *resource.Health) {
	if !standby {
		return
	}
	row, err := ck.sql.routineRow(ctx, 7, replaySQL)
	if err != nil {
		return
	}
	pid, _ := strconv.Atoi(row[3])
	segment, _ := strconv.ParseUint(row[6], 10, 32)
	kind, event, replayed := row[4], row[5], parseLSN(row[2])
	// A process that a signal has stopped goes on showing its last event, so that event says nothing then.
	stopped := ck.procs.activityOf(pid).stopped()
	// The last record may have arrived only in part. The process then waits for more WAL, although it is behind.
	lacksWAL := strings.EqualFold(event, "RecoveryWalStream") || event == "RecoveryRetrieveRetryInterval"
	hasWork := parseLSN(row[1]) > replayed && !lacksWAL
	// still is true if the replay has had work but has stayed at one position for stuckLimit.
	still := ck.monitor.trackWaiting(&ck.watch.replay, replayed, stopped || hasWork)
	// A promotion ends the queries that hold the replay up.
	forQuery := kind == "Lock" || strings.HasPrefix(kind, "Buffer") || strings.HasPrefix(event, "RecoveryConflict")
	endsWithPromotion := forQuery && !stopped
	why := ""
	switch {
	case row[0] == "t":
		why = "its replay is paused"
	case still && !endsWithPromotion:
		why = "its replay is stuck"
	}
	if still || why != "" {
		found.NotReplaying = true
	}
	found.Unfit = cmp.Or(found.Unfit, why, ck.wal.lacksRoom(promotionSegments*segment), ck.runFolderFault())
}

// runFolderFault returns why a promotion could not write its settings and its state, or "". It tries to write
// a copy of the settings to the run directory. An error that proves nothing, such as a lack of memory, is no fault.
func (ck checker) runFolderFault() string {
	file := ck.run + "/probe"
	err := ck.call.WriteText(file, ck.call.ReadText(ck.confFile()), 0o600)
	if err == nil || platform.Unknown(err) {
		_ = ck.call.Env.FS.Remove(file)
		return ""
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err) // The wrappers name a temporary file, so the text would change with each check.
	}
	return fmt.Sprintf("%s cannot be written: %v", ck.run, err)
}
