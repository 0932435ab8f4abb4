// This file examines the tail of an old primary: the WAL that it has past the fork, where the new primary's timeline
// begins. A failover may discard the tail of the server that has failed. But somebody may have started that server by
// hand afterwards, and its commits were then acknowledged to clients. Such a tail must not be discarded.

package postgres

import (
	"context"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
)

// walTail says who has written the WAL that an instance has beyond the primary's history.
//
// The cluster makes a primary only by a promotion, so each of its timelines is one run of one server. A server that is
// started as a primary continues the timeline instead, after a shutdown checkpoint: either that of the last shutdown,
// or the one that ends its crash recovery. So no clock is needed.
type walTail int

const (
	// tailUnknown cannot be read completely, or does not continue the primary's WAL.
	tailUnknown walTail = iota
	// tailOfCluster has only transactions of the server that the cluster has promoted.
	tailOfCluster
	// tailForeign has transactions of a server that somebody else has started.
	tailForeign
)

// readTail says who has written the last timeline of own beyond fork. The tail is foreign if a transaction record
// follows a shutdown checkpoint, because only a restarted server writes that. The checkpoint may be the last record
// before the fork. r.err is set if a file could not be read, and is nil if it merely has no valid record.
func readTail(data fs.FS, own walExtent, fork lsn) (walTail, error) {
	r := walReader{walFormat: own.walFormat, history: own.history, data: data}
	defer r.close()
	// The first record of a timeline ends a recovery, and may be a shutdown checkpoint for that reason. So it is
	// skipped. anyLink accepts a record without a test of its link to the one before.
	begin := own.history[len(own.history)-1].begin
	first, _ := r.read(begin, anyLink)
	at, restarted := max(fork, first.end), false
	if fork > begin {
		before, found := r.last(begin, fork-1, fork) // It searches backwards for the last record that ends by fork.
		if !found || before.end != fork {
			return tailUnknown, r.err
		}
		restarted = before != first && before.isShutdown()
	}
	for at < own.stop { // own.stop is the end of the last complete record.
		next, ok := r.read(at, anyLink)
		switch {
		case !ok:
			return tailUnknown, r.err
		case restarted && next.manager == transactionManager:
			return tailForeign, nil
		}
		at, restarted = next.end, restarted || next.isShutdown()
	}
	return tailOfCluster, r.err
}

// endedByPromotion reports whether a history file says that a timeline has ended where a standby had no more WAL,
// and not at the target of a restore. The server does not translate these words.
func endedByPromotion(file string, id uint64) bool {
	for line := range strings.Lines(file) {
		if strings.HasPrefix(line, strconv.FormatUint(id, 10)+"\t") {
			return strings.Contains(line, "\tno recovery target specified")
		}
	}
	return false
}

// checkTail returns nil if the tail of an abandoned timeline may be discarded. A foreign tail never may. If a failover
// has abandoned the timeline, the tail must be proven to be from the cluster's own server. Any other timeline was
// abandoned by an administrator, and its WAL may be long gone, so an unknown tail passes.
//
// to is the present primary, and own is this instance's WAL. same is false if the two are known to differ before the
// fork, so that the tail cannot continue the primary's WAL.
func (sb standby) checkTail(ctx context.Context, to *upstream, own walExtent, fork lsn, same bool) (err error) {
	tail := tailUnknown
	if same {
		tail, err = inData(ctx, sb.action, agents.LongLimit, func(data fs.FS) (walTail, error) {
			return readTail(data, own, min(fork, own.end))
		})
	}
	// It was a failover if the primary's history has this instance's last timeline, and a promotion has ended that.
	last := len(own.history) - 1
	failover := last < len(to.history) && to.history[last] == own.history[last] &&
		endedByPromotion(to.historyFile, own.history[last].id)
	const lacks = "%s may hold acknowledged commits that the primary lacks: "
	switch {
	case err != nil:
		return fmt.Errorf("read the WAL in %s: %w", sb.data, err)
	case tail == tailForeign:
		return sb.refuse(lacks+"a server that the cluster did not start has written WAL up to %v", sb.data,
			own.position())
	case tail == tailUnknown && failover:
		return sb.refuse(lacks+"its WAL up to %v cannot be traced back to the failover at %v", sb.data,
			own.position(), fork)
	}
	return nil
}
