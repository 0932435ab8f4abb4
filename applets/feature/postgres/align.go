// This file decides what becomes of the data of an instance that is to follow a primary.
//
// Each promotion begins a new timeline, and a history is the list of timelines through which some WAL has gone. The
// fork is the position at which the history of the instance and that of the primary part. If the instance has no WAL
// past the fork, it can follow as it is. Otherwise it needs a rewind (pg_rewind undoes that WAL) or a rebuild (a new
// copy of the primary's data). Both discard commits, so they require that the timeline is abandoned: a failover has
// left it, or an administrator has accepted its loss.
//
// Throughout, to is the primary, and own is the WAL of this instance. Three kinds of error tell the caller what to do:
// needsRebuild asks for a rebuild, retryLater for another attempt, and refuse leaves the data to an administrator.

package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/resource"
)

// sessionWait is how long a rewind waits for a primary to have a connection free. Our choice.
const sessionWait = 15 * time.Second

// align makes the data a part of the primary's history, by a rewind if necessary. The server must not receive WAL from
// the primary before that is proven. A standby that has gone past the fork would otherwise serve rows that no longer
// exist on the primary.
func (sb standby) align(ctx context.Context, to *upstream) error {
	switch filled, err := sb.dir.hasData(); {
	case err != nil:
		return err
	case sb.rebuildAsked():
		return needsRebuild("a rebuild was requested")
	case !filled:
		return needsRebuild("%s is empty", sb.data)
	case sb.call.Exists(sb.dir.rewindMark()):
		return needsRebuild("pg_rewind was interrupted") // it began only because these data could be given up
	}
	own, err := sb.freezeWAL(ctx, to)
	if err != nil {
		return err
	}
	if system := own.position().System; system != to.system {
		return sb.refuse("%s holds a different database from %s (system identifier %s, not %s)",
			sb.data, to.node, system, to.system)
	}
	if own.end > to.end { // it may have received more since the primary was asked
		if err := sb.remote.identify(ctx, to); err != nil {
			return err
		}
	}
	if err := sb.remote.ensureSlot(ctx, to); err != nil {
		return err
	}
	return sb.reconcile(ctx, to, own)
}

// freezeWAL stops the server from receiving WAL, and returns how much it has.
func (sb standby) freezeWAL(ctx context.Context, to *upstream) (walExtent, error) {
	if err := sb.server.stopReceiving(ctx); err != nil {
		return walExtent{}, err
	}
	own, err := sb.replay.extent(ctx)
	var lacks missingWAL
	if errors.As(err, &lacks) && lacks.backup != 0 {
		// A backup that was restored without its WAL can get that WAL from the primary, provided that the backup's
		// timeline is the one that the primary's history has at that position.
		// lacks.at is its checkpoint, and lacks.backup is where its WAL begins. until keeps the timelines that begin
		// before its argument, so +1 includes one that begins at the checkpoint.
		own.system, own.history = lacks.system, to.history.until(lacks.at+1)
		own.stop, own.end = lacks.backup, lacks.backup
		if own.history[len(own.history)-1].id == lacks.timeline {
			return own, nil
		}
	}
	if errors.As(err, &lacks) || errors.Is(err, errControl) {
		return own, sb.refuse("%w", err)
	}
	return own, err
}

// reconcile is the part of align that follows once the data are known to be of the same database as the primary's. It
// returns nil if they can follow now, perhaps after a rewind, and a rebuildError if they must be replaced.
func (sb standby) reconcile(ctx context.Context, to *upstream, own walExtent) error {
	// ambiguous says that the two histories use one number for different timelines. same is false if the WAL is known
	// to differ even before the fork. primaryHasWAL says that the primary still has the WAL that this instance needs.
	fork, ambiguous := own.history.fork(to.history)
	same, primaryHasWAL, err := sb.remote.compareWAL(ctx, to, own, min(fork, own.end, to.end))
	if err != nil {
		return err
	}
	// contained says that the primary has all WAL of this instance, so that nothing has to be discarded.
	contained := same && own.end <= min(fork, to.end)
	if !contained {
		if err := sb.checkAbandoned(to, own); err != nil {
			return err
		}
		// The WAL past the fork must also not come from a server that was started outside the cluster.
		if err := sb.checkTail(ctx, to, own, fork, same); err != nil {
			return err
		}
	}
	// heading leads to the newest timeline that has a history file here. The server will try to reach that one.
	heading := sb.wal.ownHistory()
	headsForPrimary := slices.Contains(to.history, heading[len(heading)-1])
	promotedIndependently := ambiguous || min(fork, own.end) > to.end
	canCatchUp := contained && headsForPrimary
	// The cases that a rewind cannot repair come before the rewind.
	switch {
	case !same:
		return needsRebuild("its WAL differs from that of %s on the same timeline", to.node)
	case !contained && promotedIndependently:
		return needsRebuild("it was promoted independently of %s, to a timeline with the same number", to.node)
	case !primaryHasWAL && canCatchUp:
		return sb.catchUp(ctx, to, own.end) // It takes the missing WAL from the archive.
	case !primaryHasWAL:
		return needsRebuild("it needs WAL from %v on, which %s no longer has", min(fork, own.end), to.node)
	case !contained:
		return sb.rewind(ctx, to, own.end, fork)
	case !headsForPrimary:
		// A standby always heads for the newest timeline that it knows, even if it has no WAL of that timeline yet.
		return needsRebuild("it has begun to follow a timeline that %s does not have", to.node)
	}
	return nil
}

// checkAbandoned refuses to give up WAL of a timeline that rgmanager has not abandoned.
func (sb standby) checkAbandoned(to *upstream, own walExtent) error {
	has, theirs := own.position(), to.history.position(to.system, to.end)
	// A list that cannot be parsed is empty, so nothing may be discarded.
	abandoned, _ := resource.ParseTimelines(sb.meta("abandoned"))
	if !slices.Contains(abandoned, has.Timeline()) {
		return sb.refuse("%s may hold acknowledged commits that the primary lacks: it has WAL up to %v, and %s has "+
			"other WAL up to %v", sb.data, has, to.node, theirs)
	}
	return nil
}

// replayOwn makes the server replay its own WAL up to end, and starts it for that if necessary. pg_rewind looks for
// the end of the WAL only in the control file, which does not cover WAL that has not been replayed.
func (sb standby) replayOwn(ctx context.Context, end lsn) error {
	control, err := sb.dir.control(ctx)
	if err != nil {
		return err
	}
	state := control["Database cluster state"]
	if sb.procs.postmaster() == 0 && state == "shut down" {
		return nil // A primary that has shut down cleanly has nothing to replay.
	}
	if err := sb.server.replicate(ctx, ""); err != nil { // Without a primary, the server replays only what it has.
		return err
	}
	progress, done := sb.procs.watchProgress(ctx), false
	defer progress.stop()
	sb.poll(ctx, followWait, func() bool {
		done, err = sb.sql.isTrue(ctx, fmt.Sprintf("pg_last_wal_replay_lsn() >= '%v'", end))
		if err == nil && !done {
			_, err = sb.replay.unblock(ctx) // It resumes a paused replay, and ends queries that are in its way.
		}
		return done || isHeldBySetting(err)
	})
	recoversWithoutLogins := errors.Is(err, errNotReady) && state == "in archive recovery"
	switch {
	case done:
		return nil
	case isHeldBySetting(err): // A recovery target or an apply delay has stopped the replay.
		if err := sb.server.stopTemporarily(ctx); err != nil {
			return err
		}
		return retryLater("restarting the server in %s because %v", sb.data, err)
	case recoversWithoutLogins && progress.quiet() > idleLimit:
		return nil // some servers need more WAL before they take connections
	}
	return retryLater("the server in %s is still replaying its own WAL", sb.data)
}
