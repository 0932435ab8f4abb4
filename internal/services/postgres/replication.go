// This file makes the commits of a primary wait for its synchronous standby (docs/adr/0102).

package postgres

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
)

// progress says since when a standby has stood at a position while it lacked WAL.
type progress struct {
	flushed lsn
	since   time.Time
}

// sendersSQL joins our slots with the standbys that use them.
const sendersSQL = "pg_stat_get_wal_senders() w JOIN pg_get_replication_slots() s ON s.active_pid = w.pid"

// replication reports the standbys of a primary, and changes its synchronous standby. sync succeeds for a node only
// when that node has every acknowledged commit, and every later commit waits for it.
type replication struct {
	*action
	*replicationState
	sql    session
	access nodeAccess
	conf   settings
}

func newReplication(sql session) replication {
	a := sql.action
	return replication{
		action: a, replicationState: &sql.cache.replicationState, sql: sql, access: newNodeAccess(sql),
		conf: newSettings(sql),
	}
}

// replicationState is what replication remembers between actions. It is forgotten when the session ends.
type replicationState struct {
	// waits is true once a commit has been seen to wait for a standby.
	waits bool
	// behind has the standbys that lack WAL.
	behind map[string]progress
	// overridden is true once a wrong setting has been logged, so that it is not logged at each check.
	overridden bool
	// confirmed has the last position that the primary has reported.
	confirmed confirmed
}

// reportFollowers is the action followers. It reports the standbys that are streaming and making progress, and how far
// the WAL is flushed on both the primary and its synchronous standby.
func (rl replication) reportFollowers(ctx context.Context) error {
	rl.access.admitInBackground(ctx) // A new node must not wait for the next check.
	// The views would also read the state of every session. A base backup streams too, but replays nothing.
	rows, err := rl.sql.query(ctx, "SELECT s.slot_name, w.flush_lsn, w.replay_lsn, own, "+
		"current_setting('synchronous_standby_names'), current_setting('synchronous_commit') "+
		"FROM pg_current_wal_flush_lsn() own LEFT JOIN ("+sendersSQL+
		") ON w.state = 'streaming' AND w.flush_lsn IS NOT NULL AND w.replay_lsn IS NOT NULL")
	if flushed := flushedOnBoth(rows, rl.meta("sync_standby")); flushed != 0 {
		rl.reportFlushed(ctx, flushed)
	}
	if err != nil || len(rows) == 0 || rows[0][0] == "" {
		rl.behind = nil
		return err
	}
	if why := rl.checkSyncSettings(rows[0][4], rows[0][5]); why != nil {
		if !rl.overridden {
			rl.call.Errorf("%v", why)
		}
		rl.overridden, rl.waits = true, false
		return nil // so no standby is taken for complete
	}
	now, behind := rl.call.Env.Clock.Now(), map[string]progress{}
	for _, node := range slices.Sorted(strings.FieldsSeq(rl.meta("nodes"))) {
		i := slices.IndexFunc(rows, func(row []string) bool { return row[0] == slotName(node) })
		if i < 0 {
			continue
		}
		flushed, replayed, end := parseLSN(rows[i][1]), parseLSN(rows[i][2]), parseLSN(rows[i][3])
		if flushed < end {
			behind[node] = progress{flushed, now}
			if before, ok := rl.behind[node]; ok && before.flushed == flushed {
				behind[node] = before
			}
			if now.Sub(behind[node].since) >= stallLimit {
				continue
			}
		}
		rl.call.Report.Followers = append(rl.call.Report.Followers,
			resource.Follower{Node: node, Lag: end.since(flushed), Backlog: flushed.since(replayed)})
	}
	rl.behind, rl.overridden = behind, false
	return nil
}

// flushedOnBoth returns how far the rows of followers show the WAL to be on the disks of the primary and of its
// synchronous standby, if it has one. It returns 0 if that standby does not stream.
func flushedOnBoth(rows [][]string, standby string) lsn {
	for _, row := range rows {
		if standby == "" {
			return parseLSN(row[3])
		}
		if row[0] == slotName(standby) {
			return min(parseLSN(row[1]), parseLSN(row[3]))
		}
	}
	return 0
}

// checkSyncSettings returns an error if the administrator's settings keep commits from waiting for the standby that we
// have named.
func (rl replication) checkSyncSettings(standbys, commit string) error {
	if commit != "on" && commit != "remote_apply" {
		return fmt.Errorf("the server in %s has synchronous_commit = %s, so no standby is sure to have all commits; "+
			"set it to on", rl.data, commit)
	}
	if !strings.HasSuffix(rl.call.ReadText(rl.confFile()), standbysLine(standbys)) {
		return fmt.Errorf("the server in %s has a synchronous_standby_names that is not the cluster's; "+
			"end it with ALTER SYSTEM RESET, and reload", rl.data)
	}
	return nil
}

// sync makes the node in sync_standby the synchronous standby, or removes the synchronous standby if that is empty.
func (rl replication) sync(ctx context.Context) error {
	node := rl.meta("sync_standby")
	set := runSettings{standbys: rl.waitingFor(node)}
	if standby, err := rl.sql.isTrue(ctx, "pg_is_in_recovery()"); err != nil || standby {
		return errors.Join(err, fmt.Errorf("the server in %s is not a primary that answers", rl.data))
	}
	if node == "" {
		return rl.release(ctx, set)
	}
	var unproven error
	if !rl.waits {
		unproven = rl.proveWaiting(ctx)
	}
	if err := errors.Join(rl.conf.reconfigure(ctx, set), unproven); err != nil {
		return err
	}
	// Each WAL sender reloads the setting on its own. One that still has the old value could release commits.
	ours := "w.state = 'streaming' AND s.slot_name = '" + slotName(node) + "'"
	chosen := "(SELECT count(*) = 1 FROM pg_stat_get_wal_senders() WHERE sync_priority > 0) AND " +
		"EXISTS (SELECT FROM " + sendersSQL + " WHERE w.sync_priority > 0 AND " + ours + ")"
	if ok, err := rl.sql.await(ctx, syncLimit, chosen); !ok {
		return errors.Join(err, fmt.Errorf("%s does not stream from the server in %s", node, rl.data))
	}
	// From now on every commit waits for the node. Commits that are already waiting are only released by its next
	// reply, so we write a record that it must confirm.
	if _, err := rl.sql.query(ctx, "SET LOCAL synchronous_commit = local; "+emptyCommit); err != nil {
		return err
	}
	row, err := rl.sql.row(ctx, 3, "SELECT pg_current_wal_flush_lsn(), current_setting('synchronous_standby_names'), "+
		"current_setting('synchronous_commit')")
	if err != nil {
		return err
	}
	if err := rl.checkSyncSettings(row[1], row[2]); err != nil {
		return err
	}
	ok, err := rl.sql.await(ctx, syncLimit, fmt.Sprintf("EXISTS (SELECT FROM %s WHERE %s AND w.flush_lsn >= %s)",
		sendersSQL, ours, pgsql.Literal(row[0])))
	if !ok {
		return errors.Join(err, fmt.Errorf("%s has not caught up with the server in %s yet", node, rl.data))
	}
	return nil
}

// proveWaiting returns once it has seen a commit wait for a standby. Setting synchronous_standby_names is not enough:
// commits check a flag that the checkpointer sets, and the checkpointer may be busy for a long time. The test names a
// standby that never connects, which blocks all commits, so the caller must name the real one immediately.
func (rl replication) proveWaiting(ctx context.Context) error {
	probe, err := rl.sql.dial(ctx)
	if err != nil {
		return err
	}
	defer probe.Close()
	if err := rl.conf.reconfigure(ctx, runSettings{standbys: `"` + noStandby + `"`}); err != nil {
		return err
	}
	probing, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for rl.call.Sleep(probing, pollPause) == nil {
			if _, err := probe.Query(probing, "SET LOCAL synchronous_commit = on; "+emptyCommit); err != nil {
				return
			}
		}
	}()
	// A commit shows this wait event only while it is waiting for a standby. The next change of the setting releases
	// it.
	seen, err := rl.sql.await(ctx, syncLimit,
		fmt.Sprintf("EXISTS (SELECT FROM pg_stat_get_activity(%d) WHERE wait_event = 'SyncRep')", probe.PID))
	cancel()
	<-ended
	if !seen {
		return errors.Join(err, fmt.Errorf("commits in %s do not wait yet; a checkpoint may be under way", rl.data))
	}
	rl.waits = true
	return nil
}

// release ends the wait for a standby, unless min_copies forbids that.
func (rl replication) release(ctx context.Context, set runSettings) error {
	rl.waits = rl.waits && set.standbys != ""
	if err := rl.conf.reconfigure(ctx, set); err != nil || set.standbys != "" {
		return err
	}
	ctx, cancel := platform.WithLimit(ctx, syncLimit)
	defer cancel()
	if _, err := rl.sql.query(ctx, "SET LOCAL synchronous_commit = on; "+emptyCommit); err != nil {
		return fmt.Errorf("commits in %s still wait; a checkpoint may be under way: %w", rl.data, err)
	}
	return nil
}

// confirmed is what a primary remembers of its last position.
type confirmed struct {
	// own is from the first look at the files. The history of a primary does not change.
	own walExtent
	// position is the last end of a record up to flushed, or nil.
	flushed  lsn
	position *resource.Position
}

// reportFlushed reports the last record of a primary that ends at flushed or before. That reads a page or two.
func (rl replication) reportFlushed(ctx context.Context, flushed lsn) {
	c := &rl.confirmed
	if flushed != c.flushed { // so a disk that hangs is asked only once
		known := c.own
		own, err := inData(ctx, rl.action, optionalLimit, func(data fs.FS) (walExtent, error) {
			return readFlushed(data, known, flushed)
		})
		*c = confirmed{own: own, flushed: flushed}
		if err == nil && own.end != 0 {
			c.position = new(own.position())
		} else if !errors.Is(err, context.DeadlineExceeded) {
			c.flushed = 0
		}
	}
	rl.call.Report.Position = c.position
}
