// This file lets a standby follow a primary whose system catalogs are locked. Without it, this deadlock could occur:
//
//  1. A transaction on the primary locks a catalog, and its commit waits for the standby.
//  2. The standby's agent runs SQL on the primary before it lets its server connect, and waits for that lock.
//
// So the agent falls back to a physical replication connection, which does not read the catalogs of a database.

package postgres

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
)

const (
	// physicalConnection belongs to no database, so it reads only the shared catalogs. It takes no SQL.
	physicalConnection = "replication=true"
	// segmentLimit is the time limit for receiving one file of WAL. Our choice.
	segmentLimit = time.Minute
	// abandonedAfter is when a standby has surely given up a login.
	abandonedAfter = connectLimit + time.Second
)

// errPrimaryWaits means that a login or a statement on the primary has timed out.
var errPrimaryWaits = errors.New("no answer in time")

// alignWithoutSQL returns nil if the data are proven to be a part of the primary's history, so that the server may
// connect. Unlike align, it cannot rewind or rebuild data for which that proof fails. The proof has four parts:
//
//  1. Both servers have the same database.
//  2. The local WAL ends before the fork, where the two histories part, and before the end of the primary's WAL.
//  3. The newest timeline that has a history file here is one of the primary's. A standby always heads for that one.
//  4. The last bytes of the local WAL are the same on the primary.
func (sb standby) alignWithoutSQL(ctx context.Context, to *upstream) error {
	errNeedsSQL := errors.New("the data may need a rewind or a rebuild")
	if sb.rebuildAsked() || sb.dir.unusable() != nil {
		return errNeedsSQL
	}
	if err := sb.remote.identifyWithoutSQL(ctx, to); err != nil {
		return err
	}
	own, err := sb.freezeWAL(ctx, to)
	if err != nil {
		return err
	}
	fork, _ := own.history.fork(to.history) // Histories with an ambiguous timeline number fail part 2 or 3.
	heading := sb.wal.ownHistory()
	sameDatabase := own.position().System == to.system
	hasWAL := own.segment != 0 // A backup that was restored without its WAL has no segment size.
	// A history is never empty, and its last entry is the newest timeline.
	contained := own.end <= min(fork, to.end) && slices.Contains(to.history, heading[len(heading)-1])
	if !sameDatabase || !hasWAL || !contained {
		return errNeedsSQL
	}
	// This fails if the slot exists, as it usually does. Without a slot the server cannot stream, and the next follow
	// comes here again.
	_, _ = sb.remote.run(ctx, to, physicalConnection,
		"CREATE_REPLICATION_SLOT "+slotName(sb.meta("on_node"))+" PHYSICAL RESERVE_WAL")
	same, err := sb.remote.streamsSameWAL(ctx, to, own)
	if !same {
		return cmp.Or(err, errNeedsSQL)
	}
	return nil
}

// identifyWithoutSQL sets the system identifier, the history and the WAL position of to.
func (pc primaryClient) identifyWithoutSQL(ctx context.Context, to *upstream) error {
	row, err := pc.queryWith(ctx, to, physicalConnection, "IDENTIFY_SYSTEM")
	if err != nil {
		return err
	}
	row = append(row, "", "") // A short answer then fails to parse.
	system, timelineID, flushed := row[0], row[1], row[2]
	id, err := strconv.ParseUint(timelineID, 10, 32)
	answer := ""
	if err == nil && id > 1 { // The first timeline has no history file.
		answer, err = pc.run(ctx, to, physicalConnection, "TIMELINE_HISTORY "+timelineID)
	}
	_, file, _ := strings.Cut(answer, "|") // The answer has the name of the file, and then its text.
	to.system, to.end, to.history = system, parseLSN(flushed), parseHistory(id, file)
	return err
}

// streamsSameWAL reports whether the primary has the same bytes as this node at the end of own. It needs no SQL:
// pg_receivewal fetches that segment into a scratch folder. The program has no option for where to begin, but it
// continues a partial segment that it finds, so it gets an empty one. It drops the suffix if the segment is complete.
func (pc primaryClient) streamsSameWAL(ctx context.Context, to *upstream, own walExtent) (same bool, err error) {
	last := own.stop - 1 // the last byte of the last complete record
	dir := pc.call.Env.FS.Path(path.Dir(pc.passFile()) + "/sample")
	name := "/" + own.history.until(own.stop).walFile(last, own.segment)
	partial := dir + name + ".partial"
	cmd, err := pc.dir.command(pc.dir.version(), "pg_receivewal", "--no-password", "--no-loop", "--no-sync",
		"--directory", dir, "--endpos", last.String(), "--dbname", pc.conninfo(to.host))
	if err != nil {
		return false, err
	}
	defer func() { _ = pc.asOwner(func() error { return os.RemoveAll(dir) }) }() // A boot removes it too.
	err = pc.asOwner(func() error {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
		return os.WriteFile(partial, nil, 0o600)
	})
	if err != nil {
		return false, err
	}
	cmd.Limit = segmentLimit
	if o, err := pc.call.Run(ctx, cmd); err != nil || !o.OK() {
		return false, cmp.Or(err, fmt.Errorf("receive WAL from %s: %s", to.node, o.Summary()))
	}
	end := last%own.segment + 1 // the offset in the file just behind that byte
	theirs, err := pc.readSample(partial, end)
	if errors.Is(err, os.ErrNotExist) {
		theirs, err = pc.readSample(dir+name, end)
	}
	ours, unread := pc.readSample(pc.call.Env.FS.Path(pc.data+"/"+walFolder+name), end)
	err = cmp.Or(err, unread)
	return err == nil && bytes.Equal(ours, theirs), err
}

// endAbandonedLogins ends the logins of standbys that a lock has held up for too long. The server does not notice that
// their clients have gone, so they would use up max_wal_senders, and keep all standbys and backups out.
func (mo monitor) endAbandonedLogins() {
	var before map[int]standstill
	mo.watch.with(func() { before = mo.watch.blockedSenders })
	now := map[int]standstill{}
	for _, pid := range mo.procs.list().InData() {
		title := mo.call.ReadText(agents.ProcFile(pid, "cmdline"))
		if !strings.Contains(title, ": walsender "+Login+" ") || !strings.Contains(title, " startup waiting") {
			continue
		}
		// This starts a timer for a new process, and keeps that of a known one. A login has no position in the WAL.
		now[pid] = before[pid].waitingAt(0, mo.call.Env.Clock, abandonedAfter)
		if now[pid].tooLong() {
			_ = mo.m.Kill(pid, agents.SIGTERM) // The next check tries again.
		}
	}
	mo.watch.with(func() { mo.watch.blockedSenders = now })
}
