// This file makes a copy of the agent postgres follow the primary: as it is, after a rewind, or as a new copy.

package postgres

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform/pgsql"
)

// These limits are our choice.
const (
	// connectLimit is for a connection to the primary.
	connectLimit = 3 * time.Second
	// followWait is for each thing that follow waits for. After it, the next follow goes on.
	followWait = 5 * time.Second
	// restWait is for a standby that a reload has woken. It is short, because a promotion may be waiting.
	restWait = 100 * time.Millisecond
	// copyLimit is for a rewind or a base backup: the timeout of follow.
	copyLimit = 24 * time.Hour
	// walSample is how many bytes of WAL are compared with the primary's. Each record has a checksum.
	walSample = 4096
)

// laterError is an obstacle that a later follow may not meet.
type laterError struct{ error }

func later(format string, args ...any) error { return laterError{fmt.Errorf(format, args...)} }

// rebuildError is why only a new copy of the data can follow the primary.
type rebuildError struct{ error }

func needsRebuild(format string, args ...any) error {
	return rebuildError{fmt.Errorf(format, args...)}
}

// upstream is the primary as a standby sees it.
type upstream struct {
	node, host string
	// system is the system identifier, and version the major version.
	system, version string
	history         history
	// end is how far its WAL is flushed, and segment the size of a file of it.
	end, segment lsn
}

// conninfo returns how this node logs in to the primary.
func (p instance) conninfo(host string) string {
	quote := strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace
	return fmt.Sprintf("%s port=%s user=%s passfile='%s' connect_timeout=%d", p.endpoint(host), p.Param("port"),
		Login, quote(p.Env.FS.Path(p.passFile())), int(connectLimit.Seconds()))
}

func (p instance) follow(ctx context.Context) error {
	if p.state() == statePromoted {
		return fmt.Errorf("the server in %s is promoted, and cannot follow", p.data)
	}
	var err error
	if node := p.meta("primary"); node == "" {
		err = p.followNobody(ctx)
	} else {
		err = p.join(ctx, &upstream{node: node, host: cmp.Or(p.meta("primary_host"), node)})
	}
	if errors.As(err, &laterError{}) && ctx.Err() == nil {
		p.Warnf("%s does not follow yet: %v", p.Instance(), err)
		return nil
	}
	return err
}

// followNobody leaves the server running without a primary, and reports where its data end.
func (p instance) followNobody(ctx context.Context) error {
	defer p.tellPosition(ctx) // also if the server does not start
	if p.postmaster() != 0 {
		return p.stopReceiving(ctx)
	}
	return p.replicate(ctx, "")
}

// replicate makes the server run with a primary_conninfo, if it has data to run on.
func (p instance) replicate(ctx context.Context, conninfo string) error {
	set := runSettings{conninfo, p.waitingFor("")}
	if p.postmaster() != 0 {
		if err := p.reconfigure(ctx, set); !errors.Is(err, errNotReady) {
			return err
		}
		return nil // it has got the signal
	}
	if err := p.rest(ctx); err != nil {
		return err
	}
	if p.unusable() == nil {
		return p.launch(ctx, set)
	}
	return nil
}

// rest stops the server, and what an earlier follow has left running. The copy still counts as started.
func (p instance) rest(ctx context.Context) error {
	if err := p.setState(stateResting); err != nil {
		return err
	}
	return p.halt(ctx)
}

func (p instance) join(ctx context.Context, to *upstream) error {
	if err := p.writePassword(); err != nil {
		return err
	}
	conninfo := p.conninfo(to.host) + " dbname=postgres application_name=" + standbyName(p.meta("on_node"))
	named := strings.Contains(p.ReadText(p.confFile()), "\nprimary_conninfo = "+confQuote(conninfo)+"\n")
	if named && p.postmaster() != 0 && !p.rebuildAsked() {
		streams, err := p.is(ctx, "EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')")
		if streams || errors.Is(err, errNotReady) && p.receives() {
			return nil // wal_receiver_timeout ends a link that has stalled
		}
	}
	if err := p.meet(ctx, to); err != nil {
		return err
	}
	err := p.align(ctx, to)
	if errors.As(err, &rebuildError{}) {
		if !p.Bool("rebuild") && !p.rebuildAsked() {
			return p.refuse(`%s cannot follow %s: %w; set rebuild="1" to have that repaired unasked`,
				p.data, to.node, err)
		}
		p.Noticef("Copying the data of %s, because %v", to.node, err)
		err = p.rebuild(ctx, to)
		p.Report.Rebuilt = err == nil
	}
	if err != nil {
		return err
	}
	p.dropStaleSlots(ctx, to)
	if err := p.replicate(ctx, conninfo); err != nil {
		return err
	}
	p.endBlockers(ctx) // it connects only when it has replayed its own WAL
	// The slots of its time as a primary would keep WAL forever.
	_, _ = p.query(ctx, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "+
		"WHERE starts_with(slot_name, '"+slotPrefix+"') AND NOT active AND slot_name <> '"+archiveSlot+"'")
	p.watchArchive(ctx)
	p.Noticef("The server in %s follows %s", p.data, to.node)
	return nil
}

// receives reports whether a server that takes no connections has a process that receives WAL.
func (p instance) receives() bool {
	return slices.ContainsFunc(p.processes().InData(), func(pid int) bool {
		return strings.Contains(p.ReadText(agents.ProcFile(pid, "cmdline")), " streaming ")
	})
}

// ask runs SQL on the primary, and returns the fields of the last row. It uses one of the connections for
// replication, because clients may hold all others.
func (p instance) ask(ctx context.Context, to *upstream, sql string) ([]string, error) {
	return p.askWith(ctx, to, "replication=database", sql)
}

// askWith is ask for any kind of connection.
func (p instance) askWith(ctx context.Context, to *upstream, kind, sql string) ([]string, error) {
	cmd, err := p.command(p.version(), "psql", "-XAtqw", "-v", "ON_ERROR_STOP=1", "-d",
		p.conninfo(to.host)+" dbname=postgres options='-c search_path=pg_catalog' "+kind)
	if err != nil {
		return nil, err
	}
	cmd.Stdin = strings.NewReader(sql)
	o, err := p.Run(ctx, cmd)
	if err != nil {
		return nil, err
	}
	if o.OK() {
		out := strings.TrimSuffix(o.Stdout, "\n")
		return strings.Split(out[strings.LastIndex(out, "\n")+1:], "|"), nil
	}
	for _, refusal := range []string{"authentication failed", "pg_hba.conf", "permission denied", "no password",
		"must be superuser", "certificate", "does not support SSL"} {
		if strings.Contains(o.Text, refusal) {
			return nil, fmt.Errorf("%s refuses the login %s: %s; postgres.sh(8) shows what it needs", to.node,
				Login, o.Lines()[0])
		}
	}
	return nil, later("ask %s: %s", to.node, cmp.Or(o.OneLine(), o.ExitText()))
}

// meet learns what the primary has.
func (p instance) meet(ctx context.Context, to *upstream) error {
	// The control file names the old timeline for a while. pg_walfile_name fails on a server that is not promoted.
	const fields = 6
	row, err := p.ask(ctx, to, `SELECT (pg_control_system()).system_identifier,
		current_setting('server_version_num')::int / 10000, pg_current_wal_flush_lsn(),
		(pg_control_init()).bytes_per_wal_segment, t,
		encode(pg_read_binary_file('pg_wal/' || t || '.history', 0, 1000000, true), 'hex')
		FROM left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) t`)
	if err != nil {
		return err
	}
	row = append(row, make([]string, fields)...)
	segment, err1 := strconv.ParseUint(row[3], 10, 31)
	id, err2 := strconv.ParseUint(row[4], 16, 32)
	file, err3 := hex.DecodeString(row[5])
	_, err4 := strconv.Atoi(row[1])
	if errors.Join(err1, err2, err3, err4) != nil || segment == 0 {
		return fmt.Errorf("%s has given an answer that is not PostgreSQL's", to.node)
	}
	to.system, to.version, to.end, to.segment = row[0], row[1], parseLSN(row[2]), lsn(segment)
	to.history = parseHistory(id, string(file))
	return nil
}

// claimSlot makes sure that this node has a slot on the primary that it can use. The sender of its last life may still
// hold it, and one that has passed its limit is lost for good.
func (p instance) claimSlot(ctx context.Context, to *upstream) error {
	slot := slotName(p.meta("on_node"))
	ours := " FROM pg_replication_slots WHERE slot_name = '" + slot + "'"
	_, err := p.ask(ctx, to, "SELECT pg_terminate_backend(active_pid)"+ours+" AND active;\n"+
		"SELECT pg_drop_replication_slot(slot_name)"+ours+" AND NOT active "+
		"AND coalesce(wal_status, 'lost') = 'lost';\n"+makeSlot(slot))
	return err
}

// walFiles lists the local WAL, sorted.
func (p instance) walFiles() (names []string) {
	entries, _ := p.Env.FS.ReadDir(p.data + "/pg_wal") // the server cannot start without it
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// ownHistory returns the history of the newest timeline that the data know. A standby heads for that one.
func (p instance) ownHistory() history {
	for _, name := range slices.Backward(p.walFiles()) {
		digits, found := strings.CutSuffix(name, ".history")
		if id, err := strconv.ParseUint(digits, 16, 32); found && err == nil && !p.isPlaceholder(id) {
			return parseHistory(id, p.readData("pg_wal/"+name))
		}
	}
	return parseHistory(1, "")
}

// compareWAL reports whether the primary has the same bytes in front of a position, as far as both still have them,
// and whether it still has its WAL from there on. Two servers that were promoted at one position have the same history
// file, so only the bytes tell them apart.
func (p instance) compareWAL(ctx context.Context, to *upstream, own holding, from lsn) (same, whole bool, err error) {
	at := min(from, own.stop) // the padding of a segment tells nothing, and a standby may lack it
	if at == 0 {
		return false, false, nil // the histories have nothing in common
	}
	offset := at % to.segment
	if offset == 0 {
		offset = to.segment
	}
	size := min(offset, walSample)
	read := func(at, offset, size lsn) string {
		return fmt.Sprintf("encode(pg_read_binary_file(%s, %d, %d, true), 'hex')",
			pgsql.Literal("pg_wal/"+to.history.walFile(at, to.segment)), uint64(offset), uint64(size))
	}
	row, err := p.ask(ctx, to, fmt.Sprintf("SELECT %s, %s IS NOT NULL OR pg_current_wal_flush_lsn() = '%v'",
		read(at-1, offset-size, size), read(from, 0, 1), from))
	if err != nil {
		return false, false, err
	}
	if len(row) != 2 {
		return false, false, fmt.Errorf("%s has given an answer that is not PostgreSQL's", to.node)
	}
	local := make([]byte, size)
	err = p.asOwner(func() error {
		f, err := os.Open(p.Env.FS.Path(p.data + "/pg_wal/" + own.history.until(at).walFile(at-1, to.segment)))
		if err != nil {
			return err
		}
		defer f.Close()
		_, err = f.ReadAt(local, int64(offset-size))
		return err
	})
	return err != nil || row[0] == "" || row[0] == hex.EncodeToString(local), row[1] == "t", nil
}

// rewindMark exists while pg_rewind may have left the data half changed. It would remove a file among them.
func (p instance) rewindMark() string { return p.sibling(".rewind/begun") }

// keptName returns a new name for something that is put aside.
func (p instance) keptName(kind string) string {
	name := p.sibling("." + kind + "-" + p.Env.Clock.Now().UTC().Format("20060102-150405"))
	for p.Exists(name) {
		name += "+"
	}
	return name
}

func (p instance) syncFolder(dir string) error {
	f, err := p.Env.FS.Open(dir + "/.")
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// rewind saves the WAL between the fork and its end, and then undoes it.
func (p instance) rewind(ctx context.Context, to *upstream, end, fork lsn) error {
	if err := p.replayOwn(ctx, end); err != nil {
		return err
	}
	if err := p.awaitSource(ctx, to); err != nil {
		return err
	}
	p.Noticef("The data in %s go on behind %v, where %s has taken over; rewinding them", p.data, fork, to.node)
	if err := p.rest(ctx); err != nil {
		return err
	}
	work := path.Dir(p.rewindMark())
	if err := p.saveWAL(ctx, work, to.history.walFile(fork, to.segment)); err != nil {
		return fmt.Errorf("save the WAL of %s before its rewind: %w; make room beside it", p.data, err)
	}
	cmd, err := p.command(p.version(), "pg_rewind", "--progress", "--no-ensure-shutdown",
		"--target-pgdata", p.Env.FS.Path(p.data), "--source-server", p.conninfo(to.host)+" dbname=postgres")
	if err != nil {
		return err
	}
	if err := p.asOwner(func() error { return p.Env.FS.WriteFile(p.rewindMark(), nil, 0o600) }); err != nil {
		return err
	}
	cmd.Limit = copyLimit
	o, err := p.Run(ctx, cmd)
	// It says how much it needs to copy before it changes anything.
	if untouched := o.ExitCode > 0 && !strings.Contains(o.Text, "need to copy"); o.OK() || untouched {
		err = errors.Join(err, p.asOwner(func() error { return p.Env.FS.Remove(p.rewindMark()) }), p.syncFolder(work))
	}
	switch {
	case err != nil || ctx.Err() != nil:
		return cmp.Or(err, ctx.Err())
	case o.ExitCode > 0 && strings.Contains(o.Text, "connection to server"):
		return later("pg_rewind: %s", o.OneLine())
	case !o.OK():
		return needsRebuild("pg_rewind has failed: %s", o.Summary())
	case strings.Contains(o.Text, "no rewind required"):
		return needsRebuild("pg_rewind does not see that it has WAL behind %v", fork)
	}
	kept := p.keptName("diverged")
	p.Noticef("Rewound %s; the WAL that %s never got is in %s", p.data, to.node, kept)
	return p.move(work, kept)
}

// saveWAL copies the history files, and the segments from the position of first on.
func (p instance) saveWAL(ctx context.Context, dir, first string) error {
	if err := p.makeFolder(dir); err != nil {
		return err
	}
	for _, name := range p.walFiles() {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !strings.HasSuffix(name, ".history") &&
			(!isWALFile(name) || name[timelineDigits:walNameLength] < first[timelineDigits:]) {
			continue
		}
		if err := p.asOwner(func() error { return p.saveFile(name, dir) }); err != nil {
			return err
		}
	}
	return p.syncFolder(path.Dir(dir))
}

// saveFile copies a file of pg_wal, unless it is a segment that only waits to be used.
func (p instance) saveFile(name, dir string) error {
	from, err := os.Open(p.Env.FS.Path(p.data + "/pg_wal/" + name))
	if err != nil {
		return err
	}
	defer from.Close()
	if info, err := from.Stat(); err == nil && isWALFile(name) && isSpareSegment(from, name, info.Size()) {
		return nil
	}
	to, err := os.OpenFile(p.Env.FS.Path(dir+"/"+name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Sync(), to.Close())
}
