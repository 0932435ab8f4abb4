// This file decides what becomes of the data of a copy that is to follow a primary.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
)

// sessionWait is how long a rewind waits for a primary to have a connection free. Our choice.
const sessionWait = 15 * time.Second

// rebuildAsked reports whether a person has asked to replace the data, whatever they are.
func (p instance) rebuildAsked() bool { return p.meta("rebuild") == "true" }

// refuse returns the error for data that only a person may give up.
func (p instance) refuse(format string, args ...any) error {
	return fmt.Errorf(`%w; to put these data aside and copy the primary's, run "haobox postgres rebuild %s %s"`,
		fmt.Errorf(format, args...), cmp.Or(p.meta("service"), "SERVICE"), p.meta("on_node"))
}

// align makes the data a part of the primary's history. No WAL of the primary may arrive before that is proven: a
// standby that is past the fork would answer with rows that are lost.
func (p instance) align(ctx context.Context, to *upstream) error {
	switch filled, err := p.hasData(); {
	case err != nil:
		return err
	case p.rebuildAsked():
		return needsRebuild("a rebuild was asked for")
	case !filled:
		return needsRebuild("%s is empty", p.data)
	case p.Exists(p.rewindMark()):
		return needsRebuild("pg_rewind was broken off") // it began only because these data could be given up
	}
	own, err := p.settle(ctx, to)
	if err != nil {
		return err
	}
	if system := own.position().System; system != to.system {
		return p.refuse("%s holds another database than %s has (system identifier %s, not %s)",
			p.data, to.node, system, to.system)
	}
	if own.end > to.end { // it may have received more since the primary was asked
		if err := p.meet(ctx, to); err != nil {
			return err
		}
	}
	if err := p.claimSlot(ctx, to); err != nil {
		return err
	}
	return p.reconcile(ctx, to, own)
}

// settle returns what the data hold, and leaves them without a source of more.
func (p instance) settle(ctx context.Context, to *upstream) (holding, error) {
	if err := p.stopReceiving(ctx); err != nil {
		return holding{}, err
	}
	own, err := p.holds(ctx)
	var lacks missingWAL
	if errors.As(err, &lacks) && lacks.backup != 0 {
		// A backup that was restored without its WAL can get that from the primary, if it was taken on the way there.
		own.system, own.history = lacks.system, to.history.until(lacks.at+1)
		own.stop, own.end = lacks.backup, lacks.backup
		if own.history[len(own.history)-1].id == lacks.timeline {
			return own, nil
		}
	}
	if errors.As(err, &lacks) || errors.Is(err, errControl) {
		return own, p.refuse("%w", err)
	}
	return own, err
}

// reconcile is align for data of the primary's database.
func (p instance) reconcile(ctx context.Context, to *upstream, own holding) error {
	has, theirs := own.position(), to.history.position(to.system, to.end)
	fork, twins := own.history.fork(to.history)
	same, complete, err := p.compareWAL(ctx, to, own, min(fork, own.end, to.end))
	if err != nil {
		return err
	}
	contained := same && own.end <= min(fork, to.end)
	abandoned, _ := resource.ParseTimelines(p.meta("abandoned")) // no list allows nothing
	heading := p.ownHistory()
	switch {
	case !contained && !slices.Contains(abandoned, has.Timeline()):
		return p.refuse("%s may hold acknowledged commits that the primary lacks: it has WAL up to %v, and %s has "+
			"other WAL up to %v", p.data, has, to.node, theirs)
	case !same:
		return needsRebuild("its WAL is not that of %s, although the timeline is", to.node)
	case !contained && (twins || min(fork, own.end) > to.end):
		return needsRebuild("it was promoted apart from %s, to a timeline of the same number", to.node)
	case !complete && contained && slices.Contains(to.history, heading[len(heading)-1]):
		return p.catchUp(ctx, to, own.end)
	case !complete:
		return needsRebuild("it needs WAL from %v on, which %s no longer has", min(fork, own.end), to.node)
	case !contained:
		return p.rewind(ctx, to, own.end, fork)
	case !slices.Contains(to.history, heading[len(heading)-1]):
		// Such a timeline would lead the standby astray, even one that it has not reached.
		return needsRebuild("it has begun to follow a timeline that %s does not have", to.node)
	}
	return nil
}

// replayOwn makes sure that the control file knows where the WAL ends, once the server is stopped. pg_rewind looks
// only there.
func (p instance) replayOwn(ctx context.Context, end lsn) error {
	control, err := p.control(ctx)
	if err != nil || p.postmaster() == 0 && control["Database cluster state"] == "shut down" {
		return err
	}
	if err := p.replicate(ctx, ""); err != nil {
		return err
	}
	title, done := p.startupTitle(), false
	p.poll(ctx, followWait, func() bool {
		done, err = p.is(ctx, fmt.Sprintf("pg_last_wal_replay_lsn() >= '%v'", end))
		if err == nil && !done {
			_, err = p.urge(ctx)
		}
		return done || errors.Is(err, errTarget) || errors.Is(err, errDelay)
	})
	switch {
	case done:
		return nil
	case errors.Is(err, errTarget), errors.Is(err, errDelay):
		return cmp.Or(p.rest(ctx), later("the server in %s is started again, because %v", p.data, err))
	case errors.Is(err, errNotReady) && control["Database cluster state"] == "in archive recovery" &&
		p.startupTitle() == title:
		return nil // some servers need more WAL before they take connections
	}
	return later("the server in %s still replays its own WAL", p.data)
}

// awaitSource returns when pg_rewind can use the primary.
func (p instance) awaitSource(ctx context.Context, to *upstream) (err error) {
	// pg_rewind before version 16 takes the primary's timeline from its last checkpoint.
	const sql = "SELECT (pg_control_checkpoint()).timeline_id"
	done := false
	p.Poll(ctx, time.Second, followWait, func() bool {
		var row []string
		row, err = p.ask(ctx, to, sql)
		done = err == nil && row[0] == strconv.FormatUint(to.history[len(to.history)-1].id, 10)
		return done || err != nil
	})
	if !done {
		return cmp.Or(err, later("%s has not finished its first checkpoint", to.node))
	}
	// It cannot work on a connection for replication, but a base backup can.
	p.Poll(ctx, time.Second, sessionWait, func() bool {
		_, err = p.askWith(ctx, to, "", sql)
		return !errors.As(err, &laterError{})
	})
	if !errors.As(err, &laterError{}) || !p.Bool("rebuild") {
		return err
	}
	if _, gone := p.ask(ctx, to, sql); gone != nil {
		return gone
	}
	return needsRebuild("%s has had no connection free for pg_rewind for %v", to.node, sessionWait)
}
