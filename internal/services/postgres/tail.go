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

	"github.com/haobox/haobox/internal/services/agents"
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

// readTail reads the last timeline of own, from the last record in front of the fork on.
func readTail(data fs.FS, own walExtent, fork lsn) (walTail, error) {
	r := walReader{walFormat: own.walFormat, history: own.history, data: data}
	defer r.close()
	// The first record of a timeline ends a recovery, and may be a shutdown checkpoint for that reason.
	begin := own.history[len(own.history)-1].begin
	first, _ := r.read(begin, anyLink)
	at, restarted := max(fork, first.end), false
	if fork > begin {
		before, found := r.last(begin, fork-1, fork)
		if !found || before.end != fork {
			return tailUnknown, r.err
		}
		restarted = before != first && before.isShutdown()
	}
	for at < own.stop {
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
// abandoned by an administrator, and its WAL may be long gone, so an unknown tail passes. same is the result of
// compareWAL.
func (sb standby) checkTail(ctx context.Context, to *upstream, own walExtent, fork lsn, same bool) (err error) {
	tail := tailUnknown
	if same {
		tail, err = inData(ctx, sb.action, agents.LongLimit, func(data fs.FS) (walTail, error) {
			return readTail(data, own, min(fork, own.end))
		})
	}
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
