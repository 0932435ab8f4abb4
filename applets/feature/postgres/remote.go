// This file is how a standby talks to the primary on another node. An error from retryLater says that the caller
// should try again later, and one from needsRebuild that only a new copy of the data can help.
//
// A conninfo is a connection string of libpq, and an lsn is a position in the WAL, in bytes. pc.meta returns what the
// cluster manager says about the instance: "on_node" is this node, and "nodes" and "hosts" list the names of the nodes
// and their host names or addresses, in the same order.

package postgres

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/pgsql"
)

// upstream is the primary as a standby sees it.
type upstream struct {
	node, host string
	// system is the system identifier, and version the major version.
	system, version string
	// history is parsed from historyFile.
	history     history
	historyFile string
	// end is how far its WAL is flushed, and segment the size of a file of it.
	end, segment lsn
}

// primaryClient runs queries and base backups on the primary of another node, as the role Login. It keeps no
// connection: each query runs psql, which does TLS and the login exactly as the standby's own WAL receiver will.
type primaryClient struct {
	*action
	dir dataDir
}

func newPrimaryClient(a *action) primaryClient {
	return primaryClient{action: a, dir: dataDir{a}}
}

// escapeConninfo escapes a value that goes between single quotes in a conninfo.
func escapeConninfo(value string) string {
	return strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace(value)
}

// conninfo returns how this node logs in to the primary.
func (pc primaryClient) conninfo(hostName string) string {
	return fmt.Sprintf("%s port=%s user=%s passfile='%s' connect_timeout=%d",
		pc.endpoint(hostName), pc.call.Param("port"), Login,
		escapeConninfo(pc.call.Env.FS.Path(pc.passFile())), int(connectLimit.Seconds()))
}

// query runs SQL on the primary, and returns the fields of the last row. It uses one of the connections for
// replication, because clients may hold all others.
func (pc primaryClient) query(ctx context.Context, to *upstream, sql string) ([]string, error) {
	return pc.queryWith(ctx, to, "replication=database", sql)
}

// ordinaryConnection is the kind of connection that pg_rewind needs. It has the same rights as that of query.
const ordinaryConnection = ""

// queryWith is like query, for any kind of connection.
func (pc primaryClient) queryWith(ctx context.Context, to *upstream, kind, sql string) ([]string, error) {
	out, err := pc.run(ctx, to, kind, sql)
	if err != nil {
		return nil, err
	}
	return strings.Split(out[strings.LastIndex(out, "\n")+1:], "|"), nil
}

// run returns all that psql prints for some statements. kind is the part of a conninfo that chooses the kind of
// connection.
func (pc primaryClient) run(ctx context.Context, to *upstream, kind, sql string) (string, error) {
	cmd, err := pc.dir.command(pc.dir.version(), "psql", "-XAtqw", "-v", "ON_ERROR_STOP=1", "-v", "VERBOSITY=verbose",
		"-d", pc.conninfo(to.host)+" dbname=postgres options='-c search_path=pg_catalog' "+kind)
	if err != nil {
		return "", err
	}
	// lock_timeout is set by a statement. As an option of the login, its expiry would look like a refused login.
	if kind != physicalConnection {
		sql = "SET lock_timeout = '" + connectLimit.String() + "';\n" + sql
	}
	try, err := pc.runUntilAdmitted(ctx, to, kind, cmd, sql)
	switch {
	case err != nil || ctx.Err() != nil:
		return "", cmp.Or(err, ctx.Err())
	case try.OK():
		return strings.TrimSuffix(try.Stdout, "\n"), nil
	}
	return "", try.failure(to.node)
}

const (
	// psqlNoConnection is the exit status of psql(1) if the connection has failed.
	psqlNoConnection = 2
	// These are the SQLSTATEs insufficient_privilege and lock_not_available, as psql prints them.
	psqlNoPrivilege = " 42501: "
	psqlNoLock      = " 55P03: "
)

// psqlRun is the result of one run of psql.
type psqlRun struct {
	agents.Output
	// slow says that it has taken as long as a login may.
	slow bool
	// refused says that the login has failed at once, although the primary is ready for a standby.
	refused bool
}

// runUntilAdmitted runs psql with sql as its input, and returns the last run. It repeats a refused login for
// passwordGrace, because the password may be changing, and either node may get the new one first.
func (pc primaryClient) runUntilAdmitted(
	ctx context.Context, to *upstream, kind string, cmd platform.Cmd, sql string,
) (try psqlRun, err error) {
	for range platform.Poll(ctx, pc.call.Env.Clock, time.Second, passwordGrace) {
		cmd.Stdin = strings.NewReader(sql)
		began := pc.call.Env.Clock.Now()
		try.Output, err = pc.call.Run(ctx, cmd)
		// A login that times out is not refused. libpq counts that limit in whole seconds.
		try.slow = pc.call.Env.Clock.Now().Sub(began) >= connectLimit-time.Second
		failedAtOnce := err == nil && try.ExitCode == psqlNoConnection && !try.slow
		// An ordinary connection also fails while clients hold all others.
		try.refused = failedAtOnce && kind != ordinaryConnection && pc.takesLogins(ctx, to)
		if !try.refused || pc.writePassword() != nil { // If the password cannot be renewed, the refusal stands.
			break
		}
	}
	return try, err
}

// failure returns the error for a run that has failed on a node. Only a refusal is final.
func (r psqlRun) failure(node string) error {
	why := append(r.Lines(), r.ExitText())[0] // the first line of its output, or else its exit status
	loginTimedOut := r.slow && r.ExitCode == psqlNoConnection
	switch {
	case r.refused, strings.Contains(r.Text, psqlNoPrivilege):
		return fmt.Errorf("%s refuses the login %s: %s; postgres.sh(8) shows what it needs", node, Login, why)
	case loginTimedOut, strings.Contains(r.Text, psqlNoLock):
		return retryLater("ask %s: %w: %s", node, errPrimaryWaits, why)
	}
	return retryLater("ask %s: %s", node, why)
}

// takesLogins reports whether the primary is ready for a standby, so that a failed login is a refusal. psql has one
// exit status for all failed connections, and the server's words for them depend on its language.
func (pc primaryClient) takesLogins(ctx context.Context, to *upstream) bool {
	ctx, cancel := platform.WithLimit(ctx, connectLimit)
	defer cancel()
	port, _ := strconv.ParseUint(pc.call.Param("port"), 10, 16)      // validate has checked it.
	addresses, _ := host.Addresses(ctx, pc.call.Env.Runner, to.host) // Without one, nobody has refused anything.
	return slices.ContainsFunc(addresses, func(a netip.Addr) bool {
		return pgsql.Authenticates(ctx, netip.AddrPortFrom(a.Unmap(), uint16(port)),
			map[string]string{"user": Login, "database": "postgres", "replication": "database"})
	})
}

// identify asks the primary for its system identifier, version, timeline history and WAL position, and stores them in
// to. It notes from which address the primary sees this node connect.
func (pc primaryClient) identify(ctx context.Context, to *upstream) error {
	// The timeline t is taken from the name of the current WAL file, because the control file has the old one for a
	// while after a promotion. pg_walfile_name also makes the query fail on a server that is not promoted.
	const fields = 7
	row, err := pc.query(ctx, to, `SELECT (pg_control_system()).system_identifier,
		current_setting('server_version_num')::int / 10000, pg_current_wal_flush_lsn(),
		(pg_control_init()).bytes_per_wal_segment, t,
		encode(pg_read_binary_file('pg_wal/' || t || '.history', 0, 1000000, true), 'hex'), host(inet_client_addr())
		FROM left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) t`)
	if err != nil {
		return err
	}
	row = append(row, make([]string, fields)...) // A short answer then fails to parse.
	system, version, flushed, ownAddress := row[0], row[1], row[2], row[6]
	segment, badSegment := strconv.ParseUint(row[3], 10, 31)
	timelineID, badTimeline := strconv.ParseUint(row[4], 16, 32)
	file, badFile := hex.DecodeString(row[5])
	_, badVersion := strconv.Atoi(version)
	if errors.Join(badSegment, badTimeline, badFile, badVersion) != nil || segment == 0 {
		return fmt.Errorf("unexpected response from %s", to.node)
	}
	to.system, to.version, to.end, to.segment = system, version, parseLSN(flushed), lsn(segment)
	to.history, to.historyFile = parseHistory(timelineID, string(file)), string(file)
	pc.call.Warn(pc.call.WriteText(pc.sourceFile(), plainAddress(ownAddress), 0o644))
	return nil
}

// ensureSlot makes sure that this node has a usable replication slot on the primary. The WAL sender of an earlier
// connection may still hold the slot, and a slot that has exceeded max_slot_wal_keep_size must be created again.
//
// Only a session of our own login is ended. The primary's agent holds the slot for a moment when it creates it after a
// promotion. It is a superuser, so the attempt to end it would be an error, which looks like a missing privilege.
func (pc primaryClient) ensureSlot(ctx context.Context, to *upstream) error {
	slot := slotName(pc.meta("on_node"))
	ours := " FROM pg_replication_slots WHERE slot_name = '" + slot + "'"
	const ownSessions = "(SELECT pid FROM pg_stat_activity WHERE usename = current_user)"
	_, err := pc.query(ctx, to, "SELECT pg_terminate_backend(active_pid)"+ours+
		" AND active_pid IN "+ownSessions+";\n"+
		"SELECT pg_drop_replication_slot(slot_name)"+ours+" AND NOT active "+
		"AND coalesce(wal_status, 'lost') = 'lost';\n"+makeSlot(slot))
	return err
}

// compareWAL compares a sample of this node's WAL, just before the position from, with the same bytes on the primary.
// Two servers that were promoted at one position have the same history file, so only the bytes tell them apart.
//
// same is false if the bytes differ, or if the histories have nothing in common. It is true if the primary or this
// node no longer has the sample, so that the histories alone decide. Servers recycle old WAL, so that is the normal
// state of a standby that has been away for long. whole says that the primary still has its WAL from that position on.
func (pc primaryClient) compareWAL(
	ctx context.Context, to *upstream, own walExtent, from lsn,
) (same, whole bool, err error) {
	// own.stop is the end of the last record here. The padding after it tells nothing, and a standby may lack it.
	at := min(from, own.stop)
	if at == 0 {
		return false, false, nil // the histories have nothing in common
	}
	// The sample ends at offset in the file that has the byte at-1. At the boundary of two segments, that is the end
	// of the earlier one.
	offset := at % to.segment
	if offset == 0 {
		offset = to.segment
	}
	size := min(offset, walSample)
	read := func(at, offset, size lsn) string {
		return fmt.Sprintf("encode(pg_read_binary_file(%s, %d, %d, true), 'hex')",
			pgsql.Literal("pg_wal/"+to.history.walFile(at, to.segment)), uint64(offset), uint64(size))
	}
	// The second column is whole: the primary has the byte at from, or its WAL ends exactly there.
	row, err := pc.query(ctx, to, fmt.Sprintf("SELECT %s, %s IS NOT NULL OR pg_current_wal_flush_lsn() = '%v'",
		read(at-1, offset-size, size), read(from, 0, 1), from))
	if err != nil {
		return false, false, err
	}
	if len(row) != 2 {
		return false, false, fmt.Errorf("unexpected response from %s", to.node)
	}
	file := pc.data + "/pg_wal/" + own.history.until(at).walFile(at-1, to.segment)
	local, err := pc.readSample(pc.call.Env.FS.Path(file), offset)
	theirs, whole := row[0], row[1] == "t"
	sampleGone := theirs == "" || errors.Is(err, os.ErrNotExist) || errors.Is(err, io.EOF)
	if err != nil && !sampleGone {
		return false, false, fmt.Errorf("compare the WAL with that of %s: %w", to.node, err)
	}
	return sampleGone || theirs == hex.EncodeToString(local), whole, nil
}

// readSample returns up to walSample bytes in front of an offset in a file of WAL.
func (pc primaryClient) readSample(file string, end lsn) ([]byte, error) {
	found := make([]byte, min(end, walSample))
	return found, pc.asOwner(func() error {
		f, err := os.Open(file)
		if err != nil {
			return err
		}
		defer f.Close()
		_, err = f.ReadAt(found, int64(end)-int64(len(found)))
		return err
	})
}

// endpoint returns the part of a conninfo that says which server to reach, and how to check it. A certificate is
// checked against the name of the node, also where cluster.conf has its address.
func (pc primaryClient) endpoint(hostName string) string {
	text := "host='" + escapeConninfo(hostName) + "'"
	i := slices.Index(strings.Fields(pc.meta("hosts")), hostName)
	nodes := strings.Fields(pc.meta("nodes"))
	isNode := i >= 0 && i < len(nodes)
	if isNode && pc.call.Param("sslmode") == "verify-full" {
		if _, err := netip.ParseAddr(hostName); err == nil {
			text = "host='" + escapeConninfo(nodes[i]) + "' hostaddr='" + escapeConninfo(hostName) + "'"
		}
	}
	// With Kerberos, libpq would not look at sslmode.
	if mode := pc.call.Param("sslmode"); pc.dir.bindsChannel() {
		text += " sslmode=require channel_binding=require gssencmode=disable"
		if pc.call.Param("sslrootcert") == "" { // libpq would check the certificate if the user has a root.crt.
			text += " sslrootcert=/nonexistent"
		}
	} else if requiresTLS(mode) {
		text += " sslmode=" + mode + " gssencmode=disable"
	}
	for _, name := range []string{"sslrootcert", "sslcert", "sslkey"} {
		if file := pc.call.Param(name); file != "" {
			text += " " + name + "='" + escapeConninfo(pc.call.Env.FS.Path(file)) + "'"
		}
	}
	return text
}

// writePassword gives the password of our login to PostgreSQL's programs.
func (pc primaryClient) writePassword() error {
	password, err := secrets.Resolve(pc.call.Env.FS, pc.call.Param("password"))
	if err != nil {
		return err
	}
	if err := pc.dir.makeFolder(path.Dir(pc.passFile())); err != nil {
		return err
	}
	line := "*:*:*:" + Login + ":" + strings.NewReplacer(`\`, `\\`, ":", `\:`).Replace(password) + "\n"
	return pc.asOwner(func() error { return pc.call.Env.FS.WriteFile(pc.passFile(), []byte(line), 0o600) })
}

// awaitSource returns when pg_rewind can use the primary.
func (pc primaryClient) awaitSource(ctx context.Context, to *upstream) (err error) {
	// pg_rewind before version 16 takes the primary's timeline from its last checkpoint.
	const sql = "SELECT (pg_control_checkpoint()).timeline_id"
	done := false
	pc.call.Poll(ctx, time.Second, followWait, func() bool {
		var row []string
		row, err = pc.query(ctx, to, sql)
		done = err == nil && row[0] == strconv.FormatUint(to.history[len(to.history)-1].id, 10)
		return done || err != nil
	})
	if err != nil {
		return err
	}
	if !done {
		return retryLater("%s has not finished its first checkpoint", to.node)
	}
	// pg_rewind needs an ordinary connection, and clients may hold all of those. A base backup only needs one for
	// replication, so a rebuild is the way out.
	pc.call.Poll(ctx, time.Second, sessionWait, func() bool {
		_, err = pc.queryWith(ctx, to, ordinaryConnection, sql)
		return !errors.As(err, &retryError{})
	})
	if !errors.As(err, &retryError{}) || !pc.call.Bool("rebuild") {
		return err
	}
	// Rebuild only if a connection for replication works. Otherwise the primary is unreachable, and not just full.
	if _, err := pc.query(ctx, to, sql); err != nil {
		return err
	}
	return needsRebuild("%s has had no free connection for pg_rewind for %v", to.node, phrase.Duration(sessionWait))
}

// readFiles returns small files of the primary's data folder, or "" for those that it lacks.
func (pc primaryClient) readFiles(ctx context.Context, to *upstream, names ...string) (map[string]string, error) {
	files := map[string]string{}
	for _, name := range names {
		// The second column shows that the answer was not cut short.
		row, err := pc.query(ctx, to, fmt.Sprintf("SELECT encode(pg_read_binary_file(%s, 0, %d, true), 'hex'), 'end'",
			pgsql.Literal(name), maxConf))
		if err != nil {
			return nil, err
		}
		text, err := hex.DecodeString(row[0])
		if err != nil || len(row) != 2 {
			return nil, fmt.Errorf("%s has not sent all of its %s", to.node, name)
		}
		files[name] = string(text)
	}
	return files, nil
}

// copyHistories gives a data folder the history files of the primary that it lacks. It writes the newest first. A
// server searches upwards from its own timeline and stops at a gap, so it sees none of them before all are written.
// Where the primary has no file either, a placeholder fills the gap.
func (pc primaryClient) copyHistories(ctx context.Context, to *upstream, folder walDir) error {
	last, have := to.history[len(to.history)-1].id, folder.historyFiles()
	for id := last; id > 1; id-- {
		if slices.Contains(have, id) {
			continue
		}
		name := "pg_wal/" + historyName(id)
		files, err := pc.readFiles(ctx, to, name)
		if err != nil {
			return err
		}
		if err := folder.dir.writeData(name, cmp.Or(files[name], placeholder)); err != nil {
			return err
		}
	}
	return nil
}

// failoverSlots returns the names of the primary's slots that standbys should copy.
func (pc primaryClient) failoverSlots(ctx context.Context, to *upstream) ([]string, error) {
	row, err := pc.query(ctx, to, "SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots "+
		"WHERE failover AND invalidation_reason IS NULL")
	return strings.Fields(strings.Join(row, "")), err
}

// baseBackup fills an empty folder from the primary. The WAL and the tablespaces that belong on other disks
// (locations) go to a temporary folder on each of those, its stage, and the backup gets links to them.
func (pc primaryClient) baseBackup(ctx context.Context, to *upstream, dir string, locations ...location) error {
	// This connect_timeout overrides the earlier one in the conninfo. A login that is only slow must not fail the
	// whole copy.
	conninfo := fmt.Sprintf("%s connect_timeout=%d", pc.conninfo(to.host), int(backupConnectLimit.Seconds()))
	args := []string{"--no-password", "--checkpoint=fast", "--wal-method=stream", "--no-manifest", "--no-clean",
		"--slot", slotName(pc.meta("on_node")), "--pgdata", pc.call.Env.FS.Path(dir), "--dbname", conninfo}
	escape := strings.NewReplacer("=", `\=`).Replace
	for _, at := range locations {
		if stage := pc.call.Env.FS.Path(at.stage()); at.link == walFolder {
			args = append(args, "--waldir", stage)
		} else {
			args = append(args, "--tablespace-mapping", escape(at.source)+"="+escape(stage))
		}
	}
	cmd, err := pc.dir.command(to.version, "pg_basebackup", args...)
	if err != nil {
		return err
	}
	cmd.Limit = copyLimit
	o, err := pc.call.Run(ctx, cmd)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	if o.OK() {
		return nil
	}
	why := o.ExitText()
	if i := slices.IndexFunc(o.Lines(), func(l string) bool { return strings.Contains(l, "error:") }); i >= 0 {
		why = o.Lines()[i]
	}
	// The failure is temporary if the primary no longer answers, or if this node has run short of a resource.
	_, pingErr := pc.query(ctx, to, "SELECT 1")
	if errors.As(pingErr, &retryError{}) || pc.call.Shortage() != nil {
		return retryLater("copy the data of %s: %s", to.node, why)
	}
	return fmt.Errorf("copy the data of %s to %s: %s; this is retried when the instance starts", to.node, dir, why)
}
