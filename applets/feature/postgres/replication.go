// This file makes the commits of a primary wait for its synchronous standby. rgmanager may promote that standby after
// a failure, so the action sync succeeds only after these steps:
//
//  1. A test commit is seen to wait for a standby (proveWaiting).
//  2. synchronous_standby_names names the node, and only the node's WAL sender can release commits.
//  3. The node has flushed all WAL that the primary had after step 2 (catchUp).
//
// A "survey" is one look at the primary's settings and WAL senders. Its "obstacles" for a node are the reasons why
// commits cannot be made to wait for that node alone. rl.meta returns a value that rgmanager has passed to the action.

package postgres

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
)

// progress is the flushed position of a standby that lags, and the time since which that position has not changed.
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
	// receivers has the clients of the WAL senders by process id, and loaded the settings as of the last reload.
	receivers map[string]receiver
	loaded    commitSettings
	// confirmed has the last position that the primary has reported.
	confirmed confirmed
}

// reportFollowers is the action followers. It reports the standbys that are streaming and making progress, and how far
// the WAL is flushed on both the primary and its synchronous standby. It leaves out those that cannot become
// synchronous, and the status check says why.
func (rl replication) reportFollowers(ctx context.Context) error {
	rl.access.admitInBackground(ctx) // A new node must not wait for the next check.
	s, err := rl.survey(ctx)
	if err != nil {
		rl.behind = nil
		return err
	}
	chosen := rl.meta("sync_standby")
	if chosen == "" {
		rl.reportFlushed(ctx, s.end)
	} else if w, streams := s.standby(chosen); streams {
		rl.reportFlushed(ctx, min(w.flushed, s.end))
	}
	rl.call.Report.Bypassed = chosen != "" && s.bypasses(chosen)
	// If synchronous_standby_names is empty, or somebody has set it with ALTER SYSTEM, commits may have stopped
	// waiting. So the next sync must prove again that they wait.
	if s.standbys == "" || s.altered {
		rl.waits = false
	}
	now, behind := rl.call.Env.Clock.Now(), map[string]progress{}
	for _, node := range slices.Sorted(strings.FieldsSeq(rl.meta("nodes"))) {
		w, streams := s.standby(node)
		if !streams || s.obstacles(node) != nil {
			continue
		}
		flushed, replayed, end := w.flushed, w.replayed, s.end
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
	rl.behind = behind
	return nil
}

// sync makes the node in sync_standby the synchronous standby, or removes the synchronous standby if that is empty.
func (rl replication) sync(ctx context.Context) error {
	node := rl.meta("sync_standby")
	set := runSettings{standbys: rl.waitingFor(node)}
	standby, err := rl.sql.isTrue(ctx, "pg_is_in_recovery()")
	primaryRefusesLogin := errors.Is(err, errNotReady) && rl.state() == statePromoted
	if node == "" && primaryRefusesLogin {
		// A commit that waits for the standby may hold a lock that blocks our login, so release it anyway.
		return rl.release(ctx, set)
	}
	if err != nil || standby {
		return errors.Join(err, fmt.Errorf("the server in %s is not a primary, or is not responding", rl.data))
	}
	if node == "" {
		return rl.release(ctx, set)
	}
	// proveWaiting blocks all commits, so the real standby must be named next even if the proof has failed.
	var unproven error
	if !rl.waits {
		unproven = rl.proveWaiting(ctx)
	}
	if err := errors.Join(rl.conf.reconfigure(ctx, set), unproven); err != nil {
		return err
	}
	return rl.catchUp(ctx, node)
}

// catchUp returns nil once the node is the only standby that can confirm commits, and has all earlier commits.
func (rl replication) catchUp(ctx context.Context, node string) error {
	// Each WAL sender reloads the setting on its own. One that still has the old value could release commits.
	ours := "w.state = 'streaming' AND s.slot_name = '" + slotName(node) + "'"
	chosen := "(SELECT count(*) = 1 FROM pg_stat_get_wal_senders() WHERE sync_priority > 0) AND " +
		"EXISTS (SELECT FROM " + sendersSQL + " WHERE w.sync_priority > 0 AND " + ours + ")"
	if ok, err := rl.sql.await(ctx, syncLimit, chosen); !ok {
		return errors.Join(err, fmt.Errorf("%s is not streaming from the server in %s", node, rl.data))
	}
	// From now on every commit waits for the node. Commits that are already waiting are only released by its next
	// reply, so we write a record that it must confirm.
	if _, err := rl.sql.query(ctx, "SET LOCAL synchronous_commit = local; "+emptyCommit); err != nil {
		return err
	}
	s, err := rl.survey(ctx)
	if err != nil {
		return err
	}
	if obstacles := s.obstacles(node); obstacles != nil {
		first := obstacles[0] // One reason is enough for the error.
		return fmt.Errorf("the server in %s %s; %s", rl.data, first.Text, first.Remedy)
	}
	ok, err := rl.sql.await(ctx, syncLimit, fmt.Sprintf("EXISTS (SELECT FROM %s WHERE %s AND w.flush_lsn >= %s)",
		sendersSQL, ours, pgsql.Literal(s.end.String())))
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
		return errors.Join(err, fmt.Errorf("commits in %s are not synchronous yet; a checkpoint may be in progress",
			rl.data))
	}
	rl.waits = true
	return nil
}

// release ends the wait for a standby, and checks with a test commit that it has ended. If min_copies forbids commits
// without a standby, set.standbys is not empty: it names a standby that never connects, so commits keep waiting.
func (rl replication) release(ctx context.Context, set runSettings) error {
	rl.waits = rl.waits && set.standbys != ""
	if err := rl.conf.reconfigure(ctx, set); err != nil || set.standbys != "" {
		return err
	}
	ctx, cancel := platform.WithLimit(ctx, syncLimit)
	defer cancel()
	if _, err := rl.sql.query(ctx, "SET LOCAL synchronous_commit = on; "+emptyCommit); err != nil {
		return fmt.Errorf("commits in %s are still waiting; a checkpoint may be in progress: %w", rl.data, err)
	}
	return nil
}

// confirmed is what a primary remembers of its last position.
type confirmed struct {
	// own describes the primary's WAL. Its format and timeline history are read only once, because they do not change.
	own walExtent
	// flushed is the argument of the last reportFlushed, or 0 if the next call must read again.
	flushed lsn
	// position is the end of the last record up to flushed, or nil if that is unknown.
	position *resource.Position
}

// reportFlushed sets Report.Position to the end of the last record that ends at flushed or before. That reads a page
// or two. After an error the position is nil, which means unknown. The next call reads again, except after a timeout:
// then it waits for flushed to change.
func (rl replication) reportFlushed(ctx context.Context, flushed lsn) {
	c := &rl.confirmed
	if flushed != c.flushed { // Otherwise the last result stands, so a disk that hangs is asked only once.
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
