// This file makes a standby from a backup, and lets one catch up from the archive. The archive holds old
// segments of the WAL, and restore_command fetches them. "Follow" is the action that makes a standby replicate from
// its primary; rgmanager repeats it until that works. The parameter "to" is always that primary: to.history lists its
// timelines, to.segment is the size of its WAL files, and to.end is where its WAL ends.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"
)

// catchUpBatch is how much WAL one follow takes from the archive, in bytes: PostgreSQL's default of max_wal_size.
const catchUpBatch = 1 << 30

// gapWait is how long a recovery stays at one segment before the agent looks whether anybody has it. Our choice.
const gapWait = 2 * time.Second

// clone fills the empty folder dir with the administrator's clone_command, which restores a backup. If it reports
// false, the folder is empty again, and the caller must copy the data from the primary. locations are the parts of the
// data that are outside the data folder: the WAL and tablespaces.
func (sb standby) clone(ctx context.Context, to *upstream, dir string, locations []location) bool {
	if sb.call.Param("clone_command") == "" {
		return false
	}
	r := newRecovery(sb.sql, dir, sb.action)
	isTablespace := func(at location) bool { return at.link != walFolder }
	var err error
	if slices.ContainsFunc(locations, isTablespace) {
		err = errors.New("the database has tablespaces") // The command would write to the folders of the old ones.
	} else {
		err = r.becomeStandby(ctx, to)
	}
	if err == nil {
		sb.call.Noticef("Restored a backup for %s, and recovered it up to the WAL of %s", sb.call.Instance(), to.node)
		return true
	}
	sb.call.Warnf("clone_command did not produce a standby; copying the data from %s instead: %v", to.node, err)
	sb.call.Warn(sb.swap.clearStages(dir, locations))
	return false
}

// becomeStandby restores a backup, and proves that it can follow the primary by letting it do so.
func (r *recovery) becomeStandby(ctx context.Context, to *upstream) error {
	if err := r.restore(ctx, r.call.Param("clone_command")); err != nil {
		return err
	}
	control, err := r.examine(ctx)
	if err != nil {
		return err
	}
	if system := control["Database system identifier"]; system != to.system {
		return fmt.Errorf("the backup is from a different database (system identifier %s, not %s)", system, to.system)
	}
	restoreCommand, err := r.putSettingsAside()
	if err != nil {
		return err
	}
	if err := r.remote.copyHistories(ctx, to, r.wal); err != nil {
		return err
	}
	// Given the primary's timeline, the server refuses a backup that is not on the way to it. That timeline is the
	// last of its history, which is never empty.
	primaryTimeline := to.history[len(to.history)-1].id
	err = r.start(ctx, "standby.signal", r.settings(control)+fmt.Sprintf(
		"restore_command = %s\nrecovery_target_timeline = '%d'\nprimary_conninfo = %s\n", confQuote(restoreCommand),
		primaryTimeline, confQuote(r.remote.conninfo(to.host)+" application_name='haobox clone'")))
	if err == nil {
		// An idle primary sends nothing, so make it write some WAL.
		_, err = r.remote.query(ctx, to, "SET synchronous_commit = local;\n"+emptyCommit)
	}
	if err == nil {
		err = r.awaitStreaming(ctx, to, restoreCommand)
	}
	stopErr := r.stop(ctx) // The server must end, whatever has failed.
	if err := cmp.Or(err, stopErr); err != nil {
		return err
	}
	if !slices.Equal(r.wal.ownHistory(), to.history) {
		return fmt.Errorf("the archive's timeline history differs from that of %s", to.node)
	}
	// The backup has old settings, and an old record of what is archived and what the archive may lack. The standby
	// gets the primary's files instead.
	present, err := r.remote.readFiles(ctx, to, slices.Concat(settingsFiles, []string{archivedFile, gapFile})...)
	if err != nil {
		return err
	}
	if err := r.finish(func(name string) string { return present[name] }); err != nil {
		return err
	}
	if err := r.dir.writeData(archivedFile, present[archivedFile]); err != nil {
		return err
	}
	return r.dir.writeData(gapFile, present[gapFile])
}

// awaitStreaming returns when the server has come to the end of the archive, and gets WAL from the primary. It fails
// if the server stays at a segment that neither of them has.
func (r *recovery) awaitStreaming(ctx context.Context, to *upstream, restoreCommand string) error {
	// The process title of PostgreSQL's startup process names the segment that it is replaying or waiting for. at is
	// where that segment begins. since is when the server came to it, or when we last looked for it.
	var at lsn
	var since time.Time
	return r.await(ctx, func() (bool, error) {
		if r.procs.isReceiving() {
			return true, nil
		}
		name, now := segmentInTitle().FindString(r.procs.startupTitle()), r.call.Env.Clock.Now()
		if name == "" {
			return false, nil
		}
		start := segmentBegin(name, to.segment)
		if start != at {
			at, since = start, now
		}
		if now.Sub(since) < gapWait || at >= to.end {
			return false, nil
		}
		name, since = to.history.walFile(at, to.segment), now
		// The server is stuck at a segment. Ask whether the primary lacks it, and then whether the archive does.
		row, err := r.remote.query(ctx, to, "SELECT pg_read_binary_file('pg_wal/"+name+"', 0, 1, true) IS NULL")
		if err != nil || row[0] != "t" {
			return false, nil //nolint:nilerr // The server waits for the primary too, up to recoveryStall.
		}
		// An archive that cannot be read is of no more use here than one without the segment.
		if archived, _ := r.wal.fetchWith(ctx, restoreCommand, name, nil); archived {
			return false, nil
		}
		return false, fmt.Errorf("the backup and the archive do not lead up to the WAL of %s: %s is missing",
			to.node, name)
	})
}

// catchUp is for a standby whose WAL ends at from, when the primary has already removed the WAL after that. It copies
// one batch of segments from the archive into pg_wal, only from the primary's history, and lets the server replay
// them.
//
// It never returns nil. After a batch it returns a retryError, so that the next follow continues. If the archive has
// nothing to add, it returns a rebuildError.
func (sb standby) catchUp(ctx context.Context, to *upstream, from lsn) (err error) {
	lacking := needsRebuild("it needs WAL from %v on, which %s no longer has", from, to.node)
	if sb.dir.restoreCommand() == "" {
		return lacking
	}
	if sb.call.Exists(sb.data + "/backup_label") {
		// The server is still waiting for its first WAL. It must restart to see the new history files.
		err = sb.server.stopTemporarily(ctx)
	} else {
		// The previous batch must be replayed first, or pg_wal would fill up.
		err = sb.replayOwn(ctx, from)
	}
	if err == nil {
		err = sb.remote.copyHistories(ctx, to, sb.wal)
	}
	if err != nil {
		return err
	}
	const wholeFile = -1 // It is a size for samePrefix.
	first, added := from-from%to.segment, 0
	// A batch has at least two segments, because the standby may have the first one already. Only segments that the
	// primary has completed can be in the archive.
	batchEnd := first + max(catchUpBatch, 2*to.segment)
	for at := first; at+to.segment <= to.end && at < batchEnd; at += to.segment {
		name := to.history.walFile(at, to.segment)
		own := sb.call.Env.FS.Path(sb.data + "/pg_wal/" + name)
		found, err := sb.wal.fetch(ctx, name, func(file string) error {
			if err := checkSegment(file, name, to); err != nil || samePrefix(file, own, wholeFile) {
				return err // It is nil if pg_wal has this segment already.
			}
			// The first segment may replace one that the standby has in part, but must agree with that part.
			_, statErr := os.Stat(own)
			replacesOwnEnd := at == first && statErr == nil
			if replacesOwnEnd && !samePrefix(file, own, int64(from-first)) {
				return fmt.Errorf("%s in the archive does not continue the WAL in %s", name, sb.data)
			}
			added++
			return os.Rename(file, own)
		})
		if err != nil {
			sb.call.Warnf("Catch up from the archive: %v", err)
		}
		if !found || err != nil {
			break
		}
	}
	if ctx.Err() != nil || added == 0 {
		return cmp.Or(ctx.Err(), lacking)
	}
	// The server runs without a connection to the primary, and so replays what is in pg_wal.
	if err := sb.server.replicate(ctx, ""); err != nil {
		return err
	}
	return retryLater("it is catching up from the archive, starting at %v", from)
}

// checkSegment checks that a file is the complete segment with that name, from the primary's database. It then syncs
// the file to disk.
func checkSegment(file, name string, to *upstream) error {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	var header [longPageHeader]byte
	_, readErr := f.ReadAt(header[:], 0)
	format, ok := parseFormat(header)
	info, err := f.Stat()
	readable := readErr == nil && err == nil
	ofDatabase := ok && fmt.Sprint(format.system) == to.system
	whole := readable && info.Size() == int64(to.segment) && !isSpareSegment(f, name, info.Size())
	if !ofDatabase || !whole {
		return fmt.Errorf("%s in the archive is incomplete, or from a different database", name)
	}
	return f.Sync()
}
