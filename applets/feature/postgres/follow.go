// This file makes an instance follow the primary, as a standby that streams its WAL. The data must be a part of the
// primary's history for that. If they are not, they get a rewind (pg_rewind undoes the WAL that the primary lacks) or
// a rebuild (a new copy of the primary's data replaces them). align.go chooses between these.
//
// The resource agent's action "follow" does this, and rgmanager repeats it until the standby streams. meta returns the
// parameters that rgmanager passes to it, and procs.postmaster the PID of the local server, or 0 if none is running.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"
)

// These limits are our choice.
const (
	// connectLimit is the time limit for a connection to the primary.
	connectLimit = 3 * time.Second
	// backupConnectLimit takes its place for a base backup, when the primary has just answered.
	backupConnectLimit = 30 * time.Second
	// followWait is the time limit for each wait within follow. If it expires, the next call continues the work.
	followWait = 5 * time.Second
	// reactionWait is how long a standby gets to react to a reload or a signal. It is short, because a promotion may
	// be waiting.
	reactionWait = 100 * time.Millisecond
	// copyLimit is the time limit for a rewind or a base backup. It equals the timeout of the action follow.
	copyLimit = 24 * time.Hour
	// walSample is how many bytes of WAL are compared with the primary's. Each record has a checksum.
	walSample = 4096
)

// retryError is a temporary obstacle. follow logs it and succeeds, and rgmanager calls follow again later.
type retryError struct{ error }

func retryLater(format string, args ...any) error { return retryError{fmt.Errorf(format, args...)} }

// rebuildError means that the instance can only follow the primary after its data have been replaced.
type rebuildError struct{ error }

func needsRebuild(format string, args ...any) error {
	return rebuildError{fmt.Errorf(format, args...)}
}

// standby makes the instance follow the primary: as it is, after a rewind, or after a rebuild. It connects the server
// to the primary only when its data are proven to be a part of the primary's history. It gives up WAL only if
// rgmanager has declared that timeline abandoned, or if an administrator has asked for a rebuild.
type standby struct {
	*action
	dir     dataDir
	wal     walDir
	swap    dataSwap
	procs   processes
	sql     session
	remote  primaryClient
	conf    settings
	server  server
	archive archive
	replay  replay
}

func newStandby(sql session) standby {
	a := sql.action
	return standby{
		action: a, dir: dataDir{a}, wal: newWALDir(a), swap: newDataSwap(a), procs: processes{a}, sql: sql,
		remote: newPrimaryClient(a), conf: newSettings(sql), server: newServer(sql), archive: newArchive(sql),
		replay: newReplay(sql),
	}
}

// follow is the action that makes the instance follow the primary that rgmanager names, or no primary at all.
func (sb standby) follow(ctx context.Context) error {
	if sb.state() == statePromoted {
		return fmt.Errorf("the server in %s is promoted, and cannot follow", sb.data)
	}
	var err error
	if node := sb.meta("primary"); node == "" {
		err = sb.followNone(ctx)
	} else {
		err = sb.join(ctx, &upstream{node: node, host: cmp.Or(sb.meta("primary_host"), node)})
	}
	if errors.As(err, &retryError{}) && ctx.Err() == nil {
		sb.call.Warnf("%s is not replicating yet: %v", sb.call.Instance(), err)
		return nil
	}
	return err
}

// followNone leaves the server running without a primary, and reports where its data end.
func (sb standby) followNone(ctx context.Context) error {
	defer sb.replay.tryReportPosition(ctx) // also if the server does not start
	if sb.procs.postmaster() != 0 {
		return sb.server.stopReceiving(ctx)
	}
	return sb.server.replicate(ctx, "")
}

// join connects the server to a primary, after it has aligned or rebuilt the data.
func (sb standby) join(ctx context.Context, to *upstream) error {
	if err := sb.remote.writePassword(); err != nil {
		return err
	}
	conninfo := sb.remote.conninfo(to.host) + " dbname=postgres application_name=" + slotName(sb.meta("on_node"))
	if sb.streamsFrom(ctx, conninfo) {
		// identify records the address from which the primary sees this node. The primary accepts a standby only from
		// an address that it knows, and ours may have changed. After an error, the next follow tries again.
		_ = sb.remote.identify(ctx, to)
		return nil // wal_receiver_timeout ends a link that has stalled
	}
	if err := sb.prepareData(ctx, to); err != nil {
		return err
	}
	sb.dropStaleSlots(ctx, to)
	if err := sb.server.replicate(ctx, conninfo); err != nil {
		return err
	}
	// The server connects only when it has replayed its own WAL, so end the sessions that hold up the replay.
	sb.replay.endBlockers(ctx)
	// If this server was the primary before, its slots for the other nodes would keep WAL forever. A failure to drop
	// them only costs disk space, so it must not keep the server from following.
	_, _ = sb.sql.query(ctx, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "+
		"WHERE starts_with(slot_name, '"+slotPrefix+"') AND NOT active AND slot_name <> '"+archiveSlot+"'")
	sb.archive.startCheck(ctx)
	sb.call.Noticef("The server in %s is following %s", sb.data, to.node)
	return nil
}

// streamsFrom reports whether the server gets WAL with that conninfo already, and is to go on doing so.
func (sb standby) streamsFrom(ctx context.Context, conninfo string) bool {
	if !strings.Contains(sb.call.ReadText(sb.confFile()), "\nprimary_conninfo = "+confQuote(conninfo)+"\n") {
		return false
	}
	if sb.procs.postmaster() == 0 || sb.rebuildAsked() {
		return false
	}
	streams, err := sb.sql.isTrue(ctx, "EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')")
	if errors.Is(err, errNotReady) { // The server accepts no connections yet, so look at its processes instead.
		return sb.procs.isReceiving()
	}
	return streams // It is false after any other error, and join then checks the data again.
}

// prepareData makes the data a part of the primary's history, by a rewind or a rebuild if necessary.
func (sb standby) prepareData(ctx context.Context, to *upstream) error {
	err := sb.remote.identify(ctx, to)
	// If SQL on the primary has timed out, a commit that waits for this very standby may have locked a catalog there.
	// A replication connection works even then. For an error that is not a retryError, retry.error is nil.
	if retry, _ := errors.AsType[retryError](err); errors.Is(retry.error, errPrimaryWaits) {
		if why := sb.alignWithoutSQL(ctx, to); why != nil {
			return retryLater("%v; without SQL: %v", err, why)
		}
		return nil
	}
	if err != nil {
		return err
	}
	err = sb.align(ctx, to)
	if errors.As(err, &rebuildError{}) {
		if !sb.mayRebuild() {
			return sb.refuse(`%s cannot follow %s: %w; set rebuild="1" to fix this automatically`,
				sb.data, to.node, err)
		}
		sb.call.Noticef("Copying the data of %s, because %v", to.node, err)
		err = sb.rebuild(ctx, to)
		sb.call.Report.Rebuilt = err == nil
	}
	return err
}

// rewind saves the local WAL from fork to end, and then undoes it with pg_rewind. fork is where the primary's history
// parts from the local one, and end is where the local WAL ends.
func (sb standby) rewind(ctx context.Context, to *upstream, end, fork lsn) error {
	if err := sb.replayOwn(ctx, end); err != nil {
		return err
	}
	if err := sb.remote.awaitSource(ctx, to); err != nil {
		return err
	}
	sb.call.Noticef("The data in %s continues past %v, where %s took over; rewinding it", sb.data, fork, to.node)
	if err := sb.server.stopTemporarily(ctx); err != nil {
		return err
	}
	work := path.Dir(sb.dir.rewindMark()) // This folder is outside the data folder, so pg_rewind leaves it alone.
	if err := sb.wal.saveWAL(ctx, work, to.history.walFile(fork, to.segment)); err != nil {
		return fmt.Errorf("save the WAL of %s before its rewind: %w; free up space on that disk", sb.data, err)
	}
	putLogBack := sb.swap.setLogAside(ctx, work)
	err := sb.runRewind(ctx, to, fork)
	putLogBack()
	if err != nil {
		return err
	}
	kept := sb.dir.keptName("diverged")
	sb.call.Noticef("Rewound %s; the WAL that %s never received is in %s", sb.data, to.node, kept)
	return sb.dir.move(work, kept)
}
