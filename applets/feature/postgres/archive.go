// This file keeps the WAL archive complete across promotions, and reports what is wrong with it.
//
// Only the primary archives, so WAL that it has not archived when it fails would be missing for good. To prevent that:
//
//  1. The primary records in archivedFile how far the archive is complete.
//  2. Each standby copies that record, and keeps the later WAL with the replication slot archiveSlot.
//  3. A new primary marks that WAL as ready, so that its own archiver archives it.
//
// Files that the archive may lack and that the new primary does not have are a gap, and are listed in gapFile.
//
// A server is identified by the process ID of its postmaster, so that a restart makes earlier results invalid.

package postgres

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// These limits are our choice.
const (
	// archiveStall is how long the archiver may work on one file before it counts as stuck.
	archiveStall = 30 * time.Second
	// archiveWait is how long the status check of a primary waits for a new check of its archive.
	archiveWait = 100 * time.Millisecond
	// archiveCheckLimit is the time limit for one check of the archive. The next one continues where it has stopped.
	archiveCheckLimit = 5 * time.Minute
	// timelineInterval is the time between two questions of the primary for the timelines in the archive.
	timelineInterval = time.Minute
	// maxGap is how many missing files are listed.
	maxGap = 10000
)

const (
	// archivedFile is the file in the data folder that holds a value of type archived. Standbys copy the primary's.
	archivedFile = "haobox_archived"
	// gapFile lists the files that the archive may lack and the primary does not have. Standbys copy it too.
	gapFile = "haobox_archive_gap"
	// archiveSlot keeps the WAL that is not known to be archived. A standby would recycle it.
	archiveSlot = slotPrefix + "_archive"
	// statusFolder has a file for each complete file of WAL, whose name ends with archiveReady or archiveDone.
	statusFolder = "pg_wal/archive_status/"
	archiveReady = ".ready"
	archiveDone  = ".done"
)

// archived says how far the archive is complete, except for the files of gapFile. The zero value says nothing.
type archived struct {
	// primary is the timeline of the primary that has written this record. That server is responsible for archiving
	// everything after history and next.
	primary uint64
	// history is the timeline up to which the history files are archived.
	history uint64
	// next is the start of the first segment that may not be archived yet.
	next lsn
	// taken is the highest timeline that was seen in the archive. A promotion must choose a higher one.
	taken uint64
}

const archivedFormat = "primary %d history %d next %d taken %d\n"

func (a archived) String() string {
	return fmt.Sprintf(archivedFormat, a.primary, a.history, uint64(a.next), a.taken)
}

func parseArchived(text string) (a archived) {
	if _, err := fmt.Sscanf(text, archivedFormat, &a.primary, &a.history, &a.next, &a.taken); err != nil {
		return archived{}
	}
	return a
}

// archiveSQL asks a primary for an archiveState. It lists statusFolder last, so that no file is taken for archived
// that has become ready meanwhile. The columns are:
//
//	0  archivedFile, in hexadecimal digits
//	1  gapFile, in hexadecimal digits
//	2  the present timeline, in hexadecimal digits
//	3  the end of the flushed WAL
//	4  the size of a segment
//	5  "SEGMENT:TIMELINE" of the oldest segment and history file that wait for the archiver; either may be empty
const archiveSQL = `SELECT encode(a, 'hex'), encode(g, 'hex'), left(pg_walfile_name(f), 8), f,
	(pg_control_init()).bytes_per_wal_segment,
	(SELECT concat(min(substr(n, 9, 16)) FILTER (WHERE n ~ '^[0-9A-F]{24}[.]ready$'), ':',
		min(left(n, 8)) FILTER (WHERE n ~ '[.]history[.]ready$'))
		FROM pg_ls_dir('` + statusFolder + `', false, false) n)
	FROM pg_read_binary_file('` + archivedFile + `', 0, 1000, true) a,
	pg_read_binary_file('` + gapFile + `', 0, 1000000, true) g, pg_current_wal_flush_lsn() f`

const archiveColumns = 6

// archiveState is what a primary knows about its archive.
type archiveState struct {
	// saved is its archivedFile, and now is how far its own archiver has got.
	saved, now archived
	// gap is the text of its gapFile.
	gap string
	// segment is the size of a WAL segment in bytes.
	segment lsn
}

// parseArchiveState reads a row of archiveSQL. The archive is complete up to the segment that is being written and up
// to the present timeline, or else up to just before the oldest file that still waits for the archiver.
func parseArchiveState(row []string) (s archiveState, err error) {
	row = append(row, make([]string, archiveColumns)...) // A short row then fails below instead of panicking.
	saved, err1 := hex.DecodeString(row[0])
	gap, err2 := hex.DecodeString(row[1])
	id, err3 := strconv.ParseUint(row[2], 16, 32)
	size, err4 := strconv.ParseUint(row[4], 10, 31)
	if errors.Join(err1, err2, err3, err4) != nil || size == 0 {
		return s, errors.New("unexpected response from the primary")
	}
	s = archiveState{saved: parseArchived(string(saved)), gap: string(gap), segment: lsn(size)}
	end := parseLSN(row[3])
	s.now = archived{primary: id, history: id, next: end - end%s.segment, taken: s.saved.taken}
	segment, history, _ := strings.Cut(row[5], ":")
	if len(segment) == walNameLength-timelineDigits {
		s.now.next = min(s.now.next, segmentBegin(row[2]+segment, s.segment))
	}
	if waiting, err := strconv.ParseUint(history, 16, 32); err == nil {
		s.now.history = min(id, waiting-1)
	}
	return s, nil
}

// segmentBegin returns the position at which a segment begins. name is its file name, whose hexadecimal digits the
// caller has checked, and size is the size of a segment.
func segmentBegin(name string, size lsn) lsn {
	high, _ := strconv.ParseUint(name[timelineDigits:2*timelineDigits], 16, 32)
	low, _ := strconv.ParseUint(name[2*timelineDigits:walNameLength], 16, 32)
	return lsn(high<<32) + lsn(low)*size
}

// archiveWatch is what this process knows about the archive of a resource. A check of the archive may hang on the
// archive, the disk or the primary, so it runs in the background, and only one runs at a time.
type archiveWatch struct {
	// checking is held during a check, and guards the fields down to mu.
	checking sync.Mutex
	// oldest identifies the next file to be archived, and since is when it became the next one.
	oldest string
	since  time.Time
	// conflict is a file that the archive already has with different contents, or "".
	conflict string
	// asked is when the archive was last asked for its timelines.
	asked time.Time
	// reconciled is the postmaster for which a check has already looked up the old primary's files in the archive.
	// Before that, a failing archiver or a gap is not reported, because the lookup may resolve it.
	reconciled int

	mu sync.Mutex
	// problems are what the last check has found, and server is the postmaster that was running then.
	problems []resource.Problem
	server   int
}

// archiveWatches has the *archiveWatch of each resource.
var archiveWatches sync.Map

// archive keeps the WAL archive complete across promotions. Each instance records how far the primary has archived and
// keeps the WAL from there on, so that a new primary can archive what the old one has left. Its state between actions
// is in archiveWatch and in the files archivedFile and gapFile.
type archive struct {
	*action
	dir    dataDir
	wal    walDir
	procs  processes
	sql    session
	remote primaryClient
}

func newArchive(sql session) archive {
	a := sql.action
	return archive{
		action: a, dir: dataDir{a}, wal: newWALDir(a), procs: processes{a}, sql: sql, remote: newPrimaryClient(a),
	}
}

func (ar archive) archiveWatch() *archiveWatch {
	kept, _ := archiveWatches.LoadOrStore(ar.call.Env.FS.Path(ar.run)+"\n"+ar.data, &archiveWatch{})
	w, _ := kept.(*archiveWatch)
	return w
}

// archiveUsedSQL asks whether the server archives, or has done so.
const archiveUsedSQL = `SELECT current_setting('archive_mode') <> 'off'
	OR EXISTS (SELECT FROM pg_get_replication_slots() WHERE slot_name = '` + archiveSlot + `')`

// inspectArchive reports what the last check of a primary's archive has found, and starts another one.
func (ar archive) inspectArchive(ctx context.Context, standby bool, found *resource.Health) {
	// A query that fails returns empty fields, so this status check skips the archive.
	if used, _ := ar.sql.routineRow(ctx, 1, archiveUsedSQL); used[0] != "t" {
		return
	}
	ended := ar.startCheck(ctx)
	if standby {
		return
	}
	waiting, cancel := platform.WithLimit(ctx, archiveWait)
	defer cancel()
	select {
	case <-ended:
	case <-waiting.Done():
	}
	w, server := ar.archiveWatch(), ar.procs.postmaster()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.server == server {
		found.Problems = append(found.Problems, w.problems...)
	}
}

// startCheck starts a check of the archive, unless one is running. The channel is closed when it ends.
func (ar archive) startCheck(ctx context.Context) <-chan struct{} {
	w, ended := ar.archiveWatch(), make(chan struct{})
	if !w.checking.TryLock() {
		close(ended)
		return ended
	}
	// The check outlives this action, so it gets its own copy of it and its own session. As a status check, it starts
	// its programs outside the control group of the resource.
	detached := ar.detached()
	detached.call.Action = "status"
	ar = newArchive(ar.sql.fork(detached))
	go func() {
		defer close(ended)
		defer w.checking.Unlock()
		defer ar.sql.close()
		ctx, cancel := platform.WithLimit(context.WithoutCancel(ctx), archiveCheckLimit)
		defer cancel()
		if err := ar.check(ctx, w); err != nil {
			ar.call.Debugf("Check the archive of %s: %v", ar.data, err) // the next check repeats it
		}
	}()
	return ended
}

// check is one check of the archive. A standby copies the primary's record. A primary updates its record, publishes
// its problems, helps a failing archiver, and now and then asks the archive which timelines are taken.
func (ar archive) check(ctx context.Context, w *archiveWatch) error {
	server := ar.procs.postmaster()
	row, err := ar.sql.row(ctx, 2, "SELECT pg_is_in_recovery(), current_setting('archive_mode')")
	if err != nil {
		return err
	}
	isStandby, archiveMode := row[0] == "t", row[1]
	switch {
	case archiveMode == "off":
		return ar.forgetArchive(ctx)
	case isStandby:
		return ar.copyArchiveState(ctx)
	}
	return ar.checkOnPrimary(ctx, w, server)
}

// checkOnPrimary is the part of check for a primary whose main process is server.
func (ar archive) checkOnPrimary(ctx context.Context, w *archiveWatch, server int) error {
	s, recordErr := ar.recordArchived(ctx)
	// Known problems are published before the archive is queried, because that may hang.
	failed, publishErr := ar.publishProblems(ctx, w, server)
	if err := cmp.Or(recordErr, publishErr); err != nil {
		return err
	}
	// The remaining steps do not depend on each other, so each is tried. The first error is the result.
	var unblockErr error
	if failed != "" {
		unblockErr = ar.unblockArchiver(ctx, w, failed, s.now.primary)
	}
	gapErr := ar.recheckGap(ctx)
	w.reconciled = server
	_, publishErr = ar.publishProblems(ctx, w, server)
	err := cmp.Or(unblockErr, gapErr, publishErr)
	if ar.call.Env.Clock.Now().Sub(w.asked) < timelineInterval {
		return err
	}
	w.asked = ar.call.Env.Clock.Now()
	// After an error, this is the highest timeline found so far. A promotion asks the archive again.
	s.now.taken, _ = ar.wal.lastTaken(ctx, max(s.now.primary, s.now.taken))
	if ar.procs.postmaster() != server {
		return nil // The server has stopped or restarted meanwhile, so the results are out of date.
	}
	saveErr := ar.saveArchived(ctx, s.now)
	return cmp.Or(err, saveErr)
}

// forgetArchive removes the slot and the records of a server that no longer archives. Each step is tried, because
// no check of the archive follows once the slot is gone.
func (ar archive) forgetArchive(ctx context.Context) error {
	_, slotErr := ar.sql.query(ctx, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "+
		"WHERE slot_name = '"+archiveSlot+"'")
	archivedErr := ar.dir.writeData(archivedFile, "")
	gapErr := ar.dir.writeData(gapFile, "")
	return cmp.Or(slotErr, archivedErr, gapErr)
}

// copyArchiveState makes a standby learn how far its primary has archived. While that is not known, it keeps all WAL.
func (ar archive) copyArchiveState(ctx context.Context) error {
	// The cluster manager tells the agent which node is the primary.
	server, node := ar.procs.postmaster(), ar.meta("primary")
	const streaming = "EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')"
	if streams, err := ar.sql.isTrue(ctx, streaming); !streams || node == "" {
		keepErr := ar.keepWAL(ctx, keepAll)
		return cmp.Or(err, keepErr)
	}
	asking, cancel := platform.WithLimit(ctx, connectLimit)
	defer cancel()
	row, err := ar.remote.query(asking, &upstream{node: node, host: cmp.Or(ar.meta("primary_host"), node)}, archiveSQL)
	if err != nil {
		keepErr := ar.keepWAL(ctx, keepAll)
		return cmp.Or(keepErr, err)
	}
	s, err := parseArchiveState(row)
	if err != nil {
		return err
	}
	// The check runs in the background. After a restart or a promotion, the answer is no longer for this server.
	if ar.procs.postmaster() != server || ar.state() == statePromoted {
		return nil
	}
	// If the primary has not written its own record, it does not archive, or has yet to take over the old primary's
	// WAL. The progress of its archiver then proves nothing, and the old record counts.
	if s.saved.primary != s.now.primary {
		s.now = s.saved
	}
	if s.gap != ar.dir.readData(gapFile) {
		if err := ar.dir.writeData(gapFile, s.gap); err != nil {
			return err
		}
	}
	if s.now.primary == 0 { // The primary has no record at all.
		removeErr := ar.dir.writeData(archivedFile, "")
		releaseErr := ar.keepWAL(ctx, keepNone) // Nobody will archive this WAL, so it must not fill the disk.
		return cmp.Or(removeErr, releaseErr)
	}
	return ar.saveArchived(ctx, s.now)
}

// saveArchived records how far the archive is complete, and releases the WAL before that position.
func (ar archive) saveArchived(ctx context.Context, a archived) error {
	if a.String() != ar.dir.readData(archivedFile) {
		if err := ar.dir.writeData(archivedFile, a.String()); err != nil {
			return err
		}
	}
	return ar.keepWAL(ctx, a.next)
}

// These are special positions for keepWAL.
const (
	keepAll  lsn = 0              // The slot keeps all that it holds.
	keepNone lsn = math.MaxUint64 // The slot releases all WAL that is replayed.
)

// keepWAL makes archiveSlot keep the WAL from a position on, as far as max_slot_wal_keep_size allows. The slot only
// moves forward. One that has lost its WAL is dropped and made again.
func (ar archive) keepWAL(ctx context.Context, from lsn) error {
	const ours = " FROM pg_replication_slots WHERE slot_name = '" + archiveSlot + "'"
	_, err := ar.sql.query(ctx,
		fmt.Sprintf(`SELECT pg_drop_replication_slot(slot_name)%[1]s AND restart_lsn IS NULL; %[2]s
		SELECT pg_replication_slot_advance(slot_name, '%[3]v')%[1]s AND restart_lsn <
		least('%[3]v', CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() END)`,
			ours, makeSlot(archiveSlot), from))
	return err
}

// recordArchived notes how far the archiver of a primary has got. A new primary first gives it what the old one has
// left.
func (ar archive) recordArchived(ctx context.Context) (archiveState, error) {
	s, err := ar.readArchiveState(ctx)
	if err != nil {
		return s, err
	}
	ofOldPrimary := s.saved.primary != 0 && s.saved.primary != s.now.primary
	if ofOldPrimary {
		if err := ar.takeOverArchive(ctx, s); err != nil {
			return s, fmt.Errorf("give the archiver the old primary's WAL: %w", err)
		}
		// More files may be waiting for the archiver now.
		if s, err = ar.readArchiveState(ctx); err != nil {
			return s, err
		}
	}
	return s, ar.saveArchived(ctx, s.now)
}

// readArchiveState asks the primary on this node.
func (ar archive) readArchiveState(ctx context.Context) (archiveState, error) {
	row, err := ar.sql.row(ctx, archiveColumns, archiveSQL)
	if err != nil {
		return archiveState{}, err
	}
	return parseArchiveState(row)
}

// unarchivedFiles returns the sorted names of the files of earlier timelines that the archive may lack, including the
// known gap. from is the position at which those segments begin. That is where the old primary's record ends, or where
// this server's history has left that primary's timeline, whichever is earlier.
func (ar archive) unarchivedFiles(ctx context.Context, s archiveState) (wanted []string, from lsn) {
	own := parseHistory(s.now.primary, ar.dir.readData("pg_wal/"+historyName(s.now.primary)))
	// A history always ends with the present timeline, which began at the promotion.
	fork := own[len(own)-1].begin
	from = min(s.saved.next, fork)
	if i := slices.IndexFunc(own, func(t timeline) bool { return t.id == s.saved.primary }); i >= 0 {
		from = min(from, own.end(i))
	}
	for _, id := range ar.wal.historyFiles() {
		mayBeUnarchived := id > s.saved.history && id < s.now.primary
		if mayBeUnarchived && !ar.wal.isPlaceholder(id) {
			wanted = append(wanted, historyName(id))
		}
	}
	// The segment that contains the fork is left out, because it is completed and archived under the new timeline.
	for at := from - from%s.segment; at+s.segment <= fork; at += s.segment {
		wanted = append(wanted, own.walFile(at, s.segment))
	}
	wanted = slices.Concat(ar.withoutArchived(ctx, wanted), strings.Fields(s.gap))
	slices.Sort(wanted)
	return wanted, from
}

// takeOverArchive marks the files of earlier timelines as ready unless they are known to be archived, and all others
// as done. That is necessary because a standby marks every file that it receives as done.
func (ar archive) takeOverArchive(ctx context.Context, s archiveState) error {
	wanted, from := ar.unarchivedFiles(ctx, s)
	files := ar.wal.walFiles()
	for _, name := range files {
		status := archiveDone
		if _, found := slices.BinarySearch(wanted, name); found {
			status = archiveReady
		}
		segmentOrHistory := len(name) == walNameLength || strings.HasSuffix(name, ".history")
		if segmentOrHistory && isInherited(name, s.now.primary) {
			if err := ar.wal.setArchiveStatus(name, status); err != nil {
				return err
			}
		}
	}
	var missing []string
	for _, name := range slices.Compact(wanted) {
		if _, found := slices.BinarySearch(files, name); !found {
			missing = append(missing, name)
		}
	}
	if len(wanted) > len(missing) {
		ar.call.Noticef("Archiving the WAL of %s from %v on, which the old primary may not have archived", ar.data,
			from)
	}
	defer ar.procs.wakeArchiver()
	if err := ar.saveGap(missing); err != nil {
		return err
	}
	return ar.asOwner(func() error { return ar.dir.syncFolder(ar.data + "/" + statusFolder) })
}

// withoutArchived drops the leading names that the archive already has with the same contents. The old primary may
// have archived them after this standby last copied its record. This matters only for an archive_command that refuses
// existing files, as with "test ! -f", which would otherwise fail after each switchover.
func (ar archive) withoutArchived(ctx context.Context, names []string) []string {
	refusesExisting := strings.Contains(ar.dir.adminSetting("archive_command"), " ! -")
	if !refusesExisting {
		return names
	}
	for ; len(names) > 0; names = names[1:] {
		// After an error the file counts as not archived. The archiver then tries it, and reports any fault.
		_, same, _ := ar.wal.compareArchived(ctx, names[0])
		if !same {
			break
		}
	}
	return names
}

// isInherited reports whether a file of pg_wal belongs to an earlier timeline than the present one.
func isInherited(name string, present uint64) bool {
	id, err := strconv.ParseUint(name[:min(len(name), timelineDigits)], 16, 32)
	return err == nil && len(name) > timelineDigits && id < present
}

// publishProblems sets the problems of a primary, and returns the file on which its archiver fails, or "".
func (ar archive) publishProblems(ctx context.Context, w *archiveWatch, server int) (failed string, err error) {
	row, err := ar.sql.row(ctx, 1, "SELECT last_failed_wal FROM pg_stat_archiver")
	if err != nil {
		return "", err
	}
	waiting, oldest, now := ar.wal.waitingFiles(), "", ar.call.Env.Clock.Now()
	// last_failed_wal stays set after a later success, so it counts only while that file is still waiting.
	if slices.Contains(waiting, row[0]) {
		failed = row[0]
	}
	if waiting != nil {
		// The process ID is a part of the key, so that a restart of the server begins a new wait.
		oldest = strconv.Itoa(server) + " " + waiting[0]
	}
	if oldest != w.oldest {
		w.oldest, w.since = oldest, now
	}
	var found []resource.Problem
	note := func(kind, text, remedy string) {
		found = append(found, resource.Problem{Kind: kind, Text: text, Remedy: remedy})
	}
	log := serverLog{ar.action}
	switch {
	case failed != "" && failed == w.conflict:
		note("archive-conflict", "cannot archive "+failed+", because the archive has a different file with that name",
			"move that file out of the archive; it is incomplete, or from another server")
	case failed != "" && w.reconciled == server:
		note("archive-failing", "cannot archive its WAL, so backups fall behind and pg_wal fills up",
			"fix the archive or archive_command; the server's log has the reason, see "+log.place())
	case oldest != "" && now.Sub(w.since) >= archiveStall:
		note("archive-stuck", fmt.Sprintf("has WAL to archive, and has archived none for %v",
			phrase.Duration(archiveStall)),
			"check whether archive_command is set, and whether it hangs; see also "+log.place())
	}
	if gap := strings.Fields(ar.dir.readData(gapFile)); len(gap) > 0 && w.reconciled == server {
		note("archive-gap", fmt.Sprintf("may have a gap in its WAL archive from %.24s to %.24s, "+
			"and older backups cannot be recovered past it", gap[0], gap[len(gap)-1]),
			"take a new backup, then remove "+ar.data+"/"+gapFile+" on that node")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.problems, w.server = found, server
	return failed, nil
}

// unblockArchiver marks the waiting files as done that the old primary has archived after all. It begins at failed,
// the file on which the archiver is stuck, and stops at the first file that it cannot skip. The archive_command of
// PostgreSQL's manual would refuse such files forever. Files of the present timeline are never skipped, because an
// archive_command may write to more places than restore_command reads.
func (ar archive) unblockArchiver(ctx context.Context, w *archiveWatch, failed string, present uint64) error {
	defer ar.procs.wakeArchiver()
	waiting := ar.wal.waitingFiles()
	w.conflict = ""
	for _, name := range waiting[max(0, slices.Index(waiting, failed)):] {
		found, same, err := ar.wal.compareArchived(ctx, name)
		inherited := isInherited(name, present)
		switch {
		case errors.Is(err, errNoArchive) && inherited:
			return ar.skipRefused(name, present)
		case err != nil || !found:
			return err
		case !same:
			w.conflict = name
			return nil
		case !inherited:
			return nil
		}
		if err := ar.wal.setArchiveStatus(name, archiveDone); err != nil {
			return err
		}
	}
	return nil
}

// skipRefused handles an archive that we cannot read. If archive_command refuses a file although it has accepted the
// history of the current timeline, the file is probably archived already. It must not block all later files, so it is
// skipped and recorded as a possible gap.
func (ar archive) skipRefused(name string, present uint64) error {
	if !ar.call.Exists(ar.data + "/" + statusFolder + historyName(present) + archiveDone) {
		return nil
	}
	if err := ar.saveGap(append(strings.Fields(ar.dir.readData(gapFile)), name)); err != nil {
		return err
	}
	return ar.wal.setArchiveStatus(name, archiveDone)
}

// saveGap writes gapFile. Of too many names it keeps the first ones and the last, so that both ends are known.
func (ar archive) saveGap(names []string) error {
	slices.Sort(names)
	if len(names) > maxGap {
		names = slices.Delete(names, maxGap-1, len(names)-1)
	}
	return ar.dir.writeData(gapFile, strings.Join(append(names, ""), "\n"))
}

// recheckGap takes the files off gapFile that the archive has after all, up to the first that it lacks.
func (ar archive) recheckGap(ctx context.Context) (err error) {
	text := ar.dir.readData(gapFile)
	names, n := strings.Fields(text), 0
	for ; n < len(names) && isArchiveName(names[n]); n++ {
		var found bool
		if found, err = ar.wal.fetch(ctx, names[n], nil); !found || err != nil {
			break
		}
	}
	// The administrator may have removed gapFile during the lookups, and then it must not be written again.
	if n == 0 || text != ar.dir.readData(gapFile) {
		return err
	}
	return ar.saveGap(names[n:])
}

// isArchiveName reports whether a name has only the characters of the files that a server archives.
func isArchiveName(name string) bool {
	return strings.Trim(name, ".0123456789ABCDEFabcdefghijklmnopqrstuvwxyz") == ""
}
