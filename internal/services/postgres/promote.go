// This file has the actions of the agent postgres that decide which commits are safe (docs/adr/0102).

package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
)

// These limits are our choice.
const (
	// stallLimit is how long a standby may lack WAL without flushing any. rgmanager asks twice a second, and
	// gives a standby up that is missing twice.
	stallLimit = 450 * time.Millisecond
	// syncLimit is for each step of sync, and for reach.
	syncLimit = 2 * time.Second
	// promoteStall is how long a promotion may go on without replaying anything.
	promoteStall = 60 * time.Second
	// reportInterval is between two lines in the log about something that takes long.
	reportInterval = 10 * time.Second
	// nudgeInterval is between two signals that wake a server which is to promote.
	nudgeInterval = 100 * time.Millisecond
)

// emptyCommit is a commit that writes WAL and changes no data.
const emptyCommit = "SELECT pg_logical_emit_message(true, 'haobox', ''::text)"

func (p instance) promote(ctx context.Context) error {
	set := runSettings{standbys: p.waitingFor(p.meta("sync_standby"))}
	if p.postmaster() == 0 {
		if err := p.unusable(); err != nil {
			return err
		}
		if err := p.halt(ctx); err != nil {
			return err
		}
		if err := p.launch(ctx, set); err != nil {
			return err
		}
	}
	standby, err := p.is(ctx, "pg_is_in_recovery()")
	if err == nil && !standby {
		return p.setState(statePromoted)
	}
	if err != nil && !errors.Is(err, errNotReady) && !platform.Unknown(err) {
		return err
	}
	own, held, err := p.readyForPromotion(ctx, set)
	if err == nil {
		err = p.leaveRecovery(ctx, own)
	}
	if err == nil && held {
		err = p.reconfigure(ctx, set)
	}
	if err != nil {
		return err
	}
	p.Noticef("The server in %s is the primary", p.data)
	p.Warn(p.configure(set)) // a primary ignores primary_conninfo, so this needs no reload
	p.watchArchive(ctx)
	go p.afterPromotion(context.WithoutCancel(ctx))
	return nil
}

// leaveRecovery promotes a standby that holds own.
func (p instance) leaveRecovery(ctx context.Context, own holding) error {
	p.reserveTimelines(ctx)
	if err := p.setState(statePromoted); err != nil {
		return err
	}
	if _, err := p.query(ctx, "SELECT pg_promote(false)"); err != nil {
		// Some servers take no connection until they are promoted.
		cmd, err := p.command(p.version(), "pg_ctl", "promote", "-W", "-D", p.Env.FS.Path(p.data))
		if err != nil {
			return err
		}
		if o, err := p.Run(ctx, cmd); err != nil || !o.OK() {
			return errors.Join(err, fmt.Errorf("promote the server in %s: %s", p.data, o.Summary()))
		}
	}
	if err := p.awaitReplay(ctx, own.end, true); err != nil {
		return err
	}
	return p.checkPromotion(ctx, own)
}

// prepareForPromotion sees to it that the first commit waits as it should.
func (p instance) prepareForPromotion(ctx context.Context, set runSettings) error {
	if strings.HasSuffix(p.ReadText(p.confFile()), standbysLine(set.standbys)) && set.standbys == p.waitingFor("") {
		return nil // so it has been since the start
	}
	if err := p.reconfigure(ctx, set); err != nil {
		return err
	}
	// Commits heed a flag that the checkpointer sets when it reads the settings. A standby has no commit to try that
	// with. But postmaster has passed the signal on before it accepts a new session, and the checkpointer looks for
	// signals between two checkpoints.
	p.hangUp()
	_, err := p.query(ctx, "CHECKPOINT; CHECKPOINT")
	return err
}

// startupTitle returns what ps shows for the process that replays. It names the file that is being replayed.
func (p instance) startupTitle() string {
	for _, pid := range p.processes().InData() {
		if title := p.ReadText(agents.ProcFile(pid, "cmdline")); strings.Contains(title, " startup ") {
			return title
		}
	}
	return ""
}

// afterPromotion does what no client should wait for. The slots keep WAL for nodes that are away, and pg_rewind needs
// a checkpoint on the new timeline. If this fails, a standby makes its slot itself, and the checkpoint comes later.
func (p instance) afterPromotion(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, agents.ActionLimit)
	defer cancel()
	p.memory = &memory{} // the next action has the other one
	defer p.hangUp()
	for node := range strings.FieldsSeq(p.meta("nodes")) {
		if node != p.meta("on_node") {
			_, _ = p.query(ctx, makeSlot(slotName(node)))
		}
	}
	if p.session != nil { // and not one with a server that has started since
		_, _ = p.session.Query(ctx, "CHECKPOINT")
	}
}

func makeSlot(slot string) string {
	return fmt.Sprintf("SELECT pg_create_physical_replication_slot('%s', true) WHERE NOT EXISTS "+
		"(SELECT FROM pg_replication_slots WHERE slot_name = '%[1]s');", slot)
}

func (p instance) demote(ctx context.Context) error {
	if err := p.endPromotion(ctx); err != nil {
		return err
	}
	if !p.unsettled() {
		p.tellPosition(ctx)
	}
	return nil
}

// endPromotion stops the server, unless it is a standby that nobody has told to promote.
func (p instance) endPromotion(ctx context.Context) error {
	if p.postmaster() != 0 && p.state() != statePromoted {
		asking, cancel := context.WithTimeout(ctx, syncLimit)
		defer cancel()
		if standby, _ := p.is(asking, "pg_is_in_recovery()"); standby {
			return nil
		}
	}
	started := p.Exists(p.run + "/state")
	if err := p.silence(ctx); err != nil {
		return err
	}
	if !started {
		return nil
	}
	return p.setState(stateResting)
}

// progress says since when a standby has stood at a position while it lacked WAL.
type progress struct {
	flushed lsn
	since   time.Time
}

// sendersSQL joins our slots with the standbys that use them.
const sendersSQL = "pg_stat_get_wal_senders() w JOIN pg_get_replication_slots() s ON s.active_pid = w.pid"

func (p instance) followers(ctx context.Context) error {
	p.keepAdmitting(ctx) // A new node must not wait for the next check.
	// The views would also read the state of every session. A base backup streams too, but replays nothing.
	rows, err := p.query(ctx, "SELECT s.slot_name, w.flush_lsn, w.replay_lsn, own, "+
		"current_setting('synchronous_standby_names'), current_setting('synchronous_commit') "+
		"FROM pg_current_wal_flush_lsn() own LEFT JOIN ("+sendersSQL+
		") ON w.state = 'streaming' AND w.flush_lsn IS NOT NULL AND w.replay_lsn IS NOT NULL")
	if flushed := flushedOnBoth(rows, p.meta("sync_standby")); flushed != 0 {
		p.reportFlushed(ctx, flushed)
	}
	if err != nil || len(rows) == 0 || rows[0][0] == "" {
		p.behind = nil
		return err
	}
	if why := p.checkPromise(rows[0][4], rows[0][5]); why != nil {
		if !p.overridden {
			p.Errorf("%v", why)
		}
		p.overridden, p.waits = true, false
		return nil // so no standby is taken for complete
	}
	now, behind := p.Env.Clock.Now(), map[string]progress{}
	for _, node := range slices.Sorted(strings.FieldsSeq(p.meta("nodes"))) {
		i := slices.IndexFunc(rows, func(row []string) bool { return row[0] == slotName(node) })
		if i < 0 {
			continue
		}
		flushed, replayed, end := parseLSN(rows[i][1]), parseLSN(rows[i][2]), parseLSN(rows[i][3])
		if flushed < end {
			behind[node] = progress{flushed, now}
			if before, ok := p.behind[node]; ok && before.flushed == flushed {
				behind[node] = before
			}
			if now.Sub(behind[node].since) >= stallLimit {
				continue
			}
		}
		p.Report.Followers = append(p.Report.Followers,
			resource.Follower{Node: node, Lag: end.since(flushed), Backlog: flushed.since(replayed)})
	}
	p.behind, p.overridden = behind, false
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

// checkPromise returns an error if the administrator's settings keep commits from waiting as we have told them.
func (p instance) checkPromise(standbys, commit string) error {
	if commit != "on" && commit != "remote_apply" {
		return fmt.Errorf("the server in %s has synchronous_commit = %s, so no standby is sure to have all commits; "+
			"set it to on", p.data, commit)
	}
	if !strings.HasSuffix(p.ReadText(p.confFile()), standbysLine(standbys)) {
		return fmt.Errorf("the server in %s has a synchronous_standby_names that is not the cluster's; "+
			"end it with ALTER SYSTEM RESET, and reload", p.data)
	}
	return nil
}

func (p instance) sync(ctx context.Context) error {
	node := p.meta("sync_standby")
	set := runSettings{standbys: p.waitingFor(node)}
	if standby, err := p.is(ctx, "pg_is_in_recovery()"); err != nil || standby {
		return errors.Join(err, fmt.Errorf("the server in %s is not a primary that answers", p.data))
	}
	if node == "" {
		return p.release(ctx, set)
	}
	var unproven error
	if !p.waits {
		unproven = p.proveWaiting(ctx)
	}
	if err := errors.Join(p.reconfigure(ctx, set), unproven); err != nil {
		return err
	}
	// Each sender has the setting for itself. One with the old setting would still let commits go.
	ours := "w.state = 'streaming' AND s.slot_name = '" + slotName(node) + "'"
	chosen := "(SELECT count(*) = 1 FROM pg_stat_get_wal_senders() WHERE sync_priority > 0) AND " +
		"EXISTS (SELECT FROM " + sendersSQL + " WHERE w.sync_priority > 0 AND " + ours + ")"
	if ok, err := p.await(ctx, syncLimit, chosen); !ok {
		return errors.Join(err, fmt.Errorf("%s does not stream from the server in %s", node, p.data))
	}
	// Every later commit waits for the node. Those that wait already go on only with its next report, so give it a
	// record to report.
	if _, err := p.query(ctx, "SET LOCAL synchronous_commit = local; "+emptyCommit); err != nil {
		return err
	}
	row, err := p.row(ctx, 3, "SELECT pg_current_wal_flush_lsn(), current_setting('synchronous_standby_names'), "+
		"current_setting('synchronous_commit')")
	if err != nil {
		return err
	}
	if err := p.checkPromise(row[1], row[2]); err != nil {
		return err
	}
	ok, err := p.await(ctx, syncLimit, fmt.Sprintf("EXISTS (SELECT FROM %s WHERE %s AND w.flush_lsn >= %s)",
		sendersSQL, ours, pgsql.Literal(row[0])))
	if !ok {
		return errors.Join(err, fmt.Errorf("%s has not caught up with the server in %s yet", node, p.data))
	}
	return nil
}

// proveWaiting returns when a commit was seen to wait. No commit reads synchronous_standby_names: they heed a flag
// that the checkpointer sets, and that may be busy for long. The standby is one that never answers, so the caller must
// name another one at once.
func (p instance) proveWaiting(ctx context.Context) error {
	probe, err := p.dial(ctx)
	if err != nil {
		return err
	}
	defer probe.Close()
	if err := p.reconfigure(ctx, runSettings{standbys: `"` + noStandby + `"`}); err != nil {
		return err
	}
	probing, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for p.Sleep(probing, pollPause) == nil {
			if _, err := probe.Query(probing, "SET LOCAL synchronous_commit = on; "+emptyCommit); err != nil {
				return
			}
		}
	}()
	// A commit shows this event only while it sleeps in the queue. The next setting lets it go.
	seen, err := p.await(ctx, syncLimit,
		fmt.Sprintf("EXISTS (SELECT FROM pg_stat_get_activity(%d) WHERE wait_event = 'SyncRep')", probe.PID))
	cancel()
	<-ended
	if !seen {
		return errors.Join(err, fmt.Errorf("commits in %s do not wait yet; a checkpoint may be under way", p.data))
	}
	p.waits = true
	return nil
}

// release ends the wait for a standby, unless min_copies forbids that.
func (p instance) release(ctx context.Context, set runSettings) error {
	p.waits = p.waits && set.standbys != ""
	if err := p.reconfigure(ctx, set); err != nil || set.standbys != "" {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, syncLimit)
	defer cancel()
	if _, err := p.query(ctx, "SET LOCAL synchronous_commit = on; "+emptyCommit); err != nil {
		return fmt.Errorf("commits in %s still wait; a checkpoint may be under way: %w", p.data, err)
	}
	return nil
}
