// This file has what all actions of the agent postgres share: its files, programs and sessions.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	accounts "os/user"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
)

const (
	// Login is the role with which standbys log in to the primary.
	Login = "haobox"
	// oldestVersion is the first version that changes primary_conninfo without a restart.
	oldestVersion = 13
	// slotPrefix begins the names of our replication slots.
	slotPrefix = "haobox_"
	// maxName is the longest name of a slot or a standby, in bytes (PostgreSQL documentation, "Limits").
	maxName = 63
	// noStandby is a synchronous standby that never comes: no node has a blank in its name.
	noStandby = "no standby"
	// pollPause is between two looks at what a client waits for. Our choice.
	pollPause = 2 * time.Millisecond
	// logTail is how much of the server's log is searched for the reason of a failure, in bytes. Our choice.
	logTail = 16 << 10
	// pollInterval is the longest time between two looks at what a client waits for. Our choice.
	pollInterval = 100 * time.Millisecond
	// maxConf is the largest file of settings that is read, in bytes. Our choice.
	maxConf = 4 << 20
	// socketFolder is where the packages of Debian and Red Hat keep the server's sockets.
	socketFolder = "/var/run/postgresql"
)

// These are lines of postmaster.pid, from 0 (PostgreSQL documentation, "Database File Layout").
const (
	lockPort    = 3
	lockSockets = 4
	lockState   = 7
)

// These are the states that the server's process does not tell. They are in a file of the run-time folder.
const (
	// stateResting is a started copy whose server is stopped on purpose, until a follow or a promote.
	stateResting = "resting"
	// statePromoted is a server that was told to promote, whether it has done so or not.
	statePromoted = "promoted"
)

// instance is one action on one resource of the type postgres.
type instance struct {
	*agents.Call
	*memory
	watch *watch
	m     agents.Machine
	// data is the data folder, and run the run-time folder of the resource.
	data, run string
}

// memory is what a process remembers of a resource between two actions. An empty one is only slower.
type memory struct {
	// session is open, or nil.
	session *pgsql.Conn
	// waits says that commits are proven to wait for a standby. It ends with the session.
	waits bool
	// behind has the standbys that lack WAL.
	behind map[string]progress
	// overridden says that the log has a line about a setting of ALTER SYSTEM.
	overridden bool
	// confirmed has the last position that a primary has reported.
	confirmed confirmed
	// admission is the last look at pg_hba.conf, or nil.
	admission *admission
	// slots is what a standby knows of the primary's logical slots, or nil.
	slots *slotSurvey
}

// meta returns a field of resource.Copy.
func (p instance) meta(name string) string {
	if p.Dialect == agents.InProcess {
		return p.Param(resource.MetaPrefix + name)
	}
	return p.Env.Getenv("OCF_RESKEY_" + resource.MetaPrefix + name)
}

func (p instance) confFile() string { return p.run + "/postgresql.conf" }
func (p instance) passFile() string { return p.run + "/private/pgpass" }

func (p instance) pidFile() string { return p.run + "/private/pid" }

func (p instance) processes() agents.PostgresProcesses {
	return agents.NewPostgresProcesses(p.Call, p.m.Kill, p.pidFile(), p.data)
}

// postmaster returns the main process of the server that we have started, or 0.
func (p instance) postmaster() int { return p.processes().Postmaster() }

func (p instance) state() string { return p.ReadText(p.run + "/state") }

func (p instance) setState(state string) error { return p.WriteText(p.run+"/state", state, 0o644) }

// owner returns the ids of the server's user. A process that is not root runs the server itself.
func (p instance) owner() (uid, gid int, err error) {
	if !p.m.IsRoot {
		return os.Getuid(), os.Getgid(), nil
	}
	u, err := accounts.Lookup(p.Param("user"))
	if platform.Unknown(err) {
		return 0, 0, err
	}
	if err != nil || u.Uid == "0" {
		return 0, 0, agents.Fail(agents.NotInstalled,
			"/etc/passwd has no user %q for %s; install PostgreSQL, or correct user",
			p.Param("user"), p.Instance())
	}
	uid, _ = strconv.Atoi(u.Uid) // they are numbers on Linux
	gid, _ = strconv.Atoi(u.Gid)
	return uid, gid, nil
}

// asOwner calls f with the rights of the server's user, who can put any link into its folders.
func (p instance) asOwner(f func() error) error {
	uid, gid, err := p.owner()
	if err != nil {
		return err
	}
	return p.m.AsUser(uid, gid, f)
}

// readData reads a small file of the data folder, or returns "".
func (p instance) readData(name string) (text string) {
	_ = p.asOwner(func() error {
		b, err := agents.ReadLimited(p.Call, path.Join(p.data, name), maxConf)
		text = string(b)
		return err
	})
	return text
}

// config returns the administrator's postgresql.conf.
func (p instance) config() string {
	file := p.Param("config_file")
	if file == "" { // The server's user chooses what Debian's files include.
		_ = p.asOwner(func() error { file = agents.PostgresConfig(p.Call, p.data); return nil })
	}
	return cmp.Or(file, p.data+"/postgresql.conf")
}

// binFolder returns the programs of a major version, or of the newest one for "".
func (p instance) binFolder(version string) (string, error) {
	choices := []string{p.Param("bindir")}
	if choices[0] == "" {
		choices = nil
		versions := []string{version}
		const newest = 40 // far from today's
		for v := newest; version == "" && v >= oldestVersion; v-- {
			versions = append(versions, strconv.Itoa(v))
		}
		for _, v := range versions {
			choices = append(choices, "/usr/lib/postgresql/"+v+"/bin", "/usr/pgsql-"+v+"/bin",
				"/usr/lib/postgresql"+v+"/bin")
		}
		choices = append(choices, "/usr/local/pgsql/bin", "/usr/bin")
	}
	for _, dir := range choices {
		if p.Exists(dir + "/pg_ctl") {
			return dir, nil
		}
	}
	return "", agents.Fail(agents.NotInstalled,
		"no server of %s for %s; install it, or name the folder of pg_ctl in bindir",
		strings.TrimSpace("PostgreSQL "+version), p.Instance())
}

// version returns the major version of the data, or "".
func (p instance) version() string {
	v := strings.TrimSpace(p.readData("PG_VERSION"))
	if strings.Trim(v, "0123456789.") != "" {
		return ""
	}
	return v
}

// command returns the command for one of PostgreSQL's programs, as the server's user. It runs in the control group of
// the resource, so that a stop finds it even after a crash of rgmanager.
func (p instance) command(version, program string, args ...string) (platform.Cmd, error) {
	dir, err := p.binFolder(version)
	if err != nil && program == "psql" { // Any will do, and the data may be of a version that is gone.
		dir, err = p.binFolder("")
	}
	cmd := p.Command(dir+"/"+program, args...)
	cmd.Env = append(cmd.Env, "PGPASSFILE="+p.Env.FS.Path(p.passFile()))
	if p.m.IsRoot {
		cmd.Path, cmd.Args = "runuser", append([]string{"runuser", "-u", p.Param("user"), "--"}, cmd.Args...)
	}
	return cmd, err
}

// control returns the lines of pg_controldata by their labels.
func (p instance) control(ctx context.Context) (map[string]string, error) {
	cmd, err := p.command(p.version(), "pg_controldata", p.Env.FS.Path(p.data))
	if err != nil {
		return nil, err
	}
	o, err := p.Run(ctx, cmd)
	if err == nil && !o.OK() {
		err = fmt.Errorf("read the control file of %s: %s", p.data, o.Summary())
	}
	lines := map[string]string{}
	for line := range strings.Lines(o.Stdout) {
		label, value, _ := strings.Cut(line, ":")
		lines[label] = strings.TrimSpace(value)
	}
	return lines, err
}

// dial opens a session on the socket that the server names itself.
func (p instance) dial(ctx context.Context) (conn *pgsql.Conn, err error) {
	lock, err := p.readLock(ctx)
	if err != nil {
		return nil, err
	}
	if len(lock) <= lockState || strings.TrimSpace(lock[lockState]) == "starting" {
		return nil, errNotReady // a question would only fill its log
	}
	if lock[lockSockets] == "" {
		return nil, fmt.Errorf("the server in %s has no socket; set unix_socket_directories", p.data)
	}
	socket := lock[lockSockets] + "/.s.PGSQL." + strings.TrimSpace(lock[lockPort])
	p.watch.socket.Store(&socket)
	err = p.asOwner(func() error {
		conn, err = pgsql.Dial(ctx, socket, map[string]string{
			"user": p.Param("user"), "database": "postgres", "application_name": "haobox agent",
			"search_path": "pg_catalog", "statement_timeout": "0", "default_transaction_read_only": "off",
			"default_transaction_isolation": "read committed", "log_statement": "none", "jit": "off",
		})
		return err
	})
	var refusal *pgsql.Error
	switch refused := errors.As(err, &refusal); {
	case refused && refusal.Code == "57P03": // cannot_connect_now
		return nil, errNotReady
	case refused && strings.HasPrefix(refusal.Code, "28"), errors.Is(err, pgsql.ErrPassword):
		return nil, platform.NoAnswer(fmt.Errorf(`log in to the server in %s: %w; pg_hba.conf needs "local postgres `+
			`%s peer"`, p.data, err, p.Param("user")))
	case refused:
		return nil, platform.NoAnswer(fmt.Errorf("log in to the server in %s: %w", p.data, err))
	}
	return conn, err
}

var errNotReady = errors.New("the server takes no connections yet")

// query runs SQL in the session, and opens one if need be. The statements must bear a repetition.
func (p instance) query(ctx context.Context, sql string) (rows [][]string, err error) {
	for old := p.session != nil; ; old = false {
		if p.session == nil {
			if p.session, err = p.dial(ctx); err != nil {
				return nil, err
			}
		}
		rows, err = p.session.Query(ctx, sql)
		if pgsql.Usable(err) {
			return rows, err
		}
		p.hangUp()
		if !old || ctx.Err() != nil {
			return nil, err
		}
	}
}

// row is query for one row with so many columns. It returns that many also with an error.
func (p instance) row(ctx context.Context, columns int, sql string) ([]string, error) {
	rows, err := p.query(ctx, sql)
	if err == nil && (len(rows) != 1 || len(rows[0]) != columns) {
		err = fmt.Errorf("the server in %s has answered with %d rows", p.data, len(rows))
	}
	if err != nil {
		return make([]string, columns), err
	}
	return rows[0], nil
}

// is asks for a truth value.
func (p instance) is(ctx context.Context, expression string) (bool, error) {
	row, err := p.row(ctx, 1, "SELECT "+expression)
	return row[0] == "t", err
}

// await asks for a truth value until it is true, and reports whether that was within the limit.
func (p instance) await(ctx context.Context, limit time.Duration, expression string) (ok bool, err error) {
	p.poll(ctx, limit, func() bool { ok, err = p.is(ctx, expression); return ok || err != nil })
	return ok, err
}

// poll is Poll for what a client waits for. It looks often at first, and is never late by more than a tenth.
func (p instance) poll(ctx context.Context, limit time.Duration, done func() bool) bool {
	for began := p.Env.Clock.Now(); !done(); {
		waited := p.Env.Clock.Now().Sub(began)
		if waited >= limit || p.Sleep(ctx, min(max(pollPause, waited/10), pollInterval)) != nil {
			return false
		}
	}
	return true
}

func (p instance) hangUp() {
	if p.session != nil {
		p.session.Close()
	}
	*p.memory = memory{}
}

// confQuote returns a text as a value of postgresql.conf.
func confQuote(text string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, "'", "''", "\n", `\n`).Replace(text) + "'"
}

// slotName returns the replication slot of a node.
func slotName(node string) string {
	plain := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, node)
	const room = maxName - len(slotPrefix) - len("_12345678")
	if plain != node || len(plain) > room {
		plain = fmt.Sprintf("%.*s_%08x", room, plain, crc32.ChecksumIEEE([]byte(node)))
	}
	return slotPrefix + plain
}

// standbyName returns the application_name of a node. PostgreSQL cuts such names short and ignores their case.
func standbyName(node string) string {
	if len(node) > maxName || strings.Trim(node, "abcdefghijklmnopqrstuvwxyz0123456789-_.:") != "" {
		return slotName(node)
	}
	return node
}

// waitingFor returns the synchronous_standby_names for a node, or for none.
func (p instance) waitingFor(node string) string {
	switch {
	case node != "":
		return `"` + standbyName(node) + `"`
	case p.Param("min_copies") == "2":
		return `"` + noStandby + `"`
	}
	return ""
}

// runSettings are the settings that change while a server runs.
type runSettings struct{ conninfo, standbys string }

func standbysLine(standbys string) string {
	return "synchronous_standby_names = " + confQuote(standbys) + "\n"
}

// configure writes the file that the server starts with. It is in the run-time folder, so it needs no room on a disk,
// and a boot leaves nothing of an old role.
func (p instance) configure(set runSettings) error {
	slot := ""
	if set.conninfo != "" {
		slot = slotName(p.meta("on_node"))
	}
	return p.WriteText(p.confFile(), fmt.Sprintf(`# Written by haobox for %s; see postgres.sh(8).
# The included file may change these:
listen_addresses = '*'
max_slot_wal_keep_size = '10GB'
wal_keep_size = '512MB'
wal_sender_timeout = '10s'
wal_receiver_timeout = '10s'
wal_retrieve_retry_interval = '1s'
include %s
include_if_exists 'private/shared.conf'
# It cannot change these:
data_directory = %s
external_pid_file = %s
port = %s
hot_standby = on
wal_log_hints = on
restart_after_crash = off
recovery_min_apply_delay = 0
`+targetsOff+`recovery_target_timeline = 'latest'
primary_conninfo = %s
primary_slot_name = '%s'
%s`, p.Instance(), confQuote(p.Env.FS.Path(p.config())), confQuote(p.Env.FS.Path(p.data)),
		confQuote(p.Env.FS.Path(p.pidFile())), confQuote(p.Param("port")), confQuote(set.conninfo), slot,
		p.logicalLines(set)+standbysLine(set.standbys)), 0o644)
}

// reloadLimit is for the server to read its settings again. Our choice: it takes milliseconds.
const reloadLimit = 2 * time.Second

// reconfigure is configure for a running server. It returns when our own session has the settings.
func (p instance) reconfigure(ctx context.Context, set runSettings) error {
	inForce := "current_setting('primary_conninfo') = " + pgsql.Literal(set.conninfo) +
		" AND current_setting('synchronous_standby_names') = " + pgsql.Literal(set.standbys)
	before := p.ReadText(p.confFile())
	if err := p.configure(set); err != nil {
		return err
	}
	if ok, _ := p.is(ctx, inForce); ok && before == p.ReadText(p.confFile()) {
		return nil
	}
	if err := p.m.Kill(p.postmaster(), agents.SIGHUP); err != nil {
		return fmt.Errorf("reload the server in %s: %w", p.data, err)
	}
	if ok, err := p.await(ctx, reloadLimit, inForce); ok || err != nil {
		return err
	}
	rows, _ := p.query(ctx, `SELECT format('%s, line %s: %s', sourcefile, sourceline,
		coalesce(error, name || ' belongs to the cluster; end it with ALTER SYSTEM RESET')) FROM pg_file_settings
		WHERE error IS NOT NULL OR sourcefile LIKE '%.auto.conf'
		AND name IN ('primary_conninfo', 'synchronous_standby_names')`)
	return fmt.Errorf("the server in %s does not take new settings: %s", p.data,
		cmp.Or(strings.Join(slices.Concat(rows...), "; "), "see its log"))
}

// lastWords returns why the server has ended, as far as its output tells. more are further marks of such a line.
func (p instance) lastWords(more ...string) string {
	file := agents.OutputFile(p.Type, p.Name)
	tail := make([]byte, logTail)
	n := 0
	if f, err := p.Env.FS.Open(file); err == nil {
		defer f.Close()
		info, err := f.Stat()
		if r, ok := f.(io.ReaderAt); ok && err == nil {
			n, _ = r.ReadAt(tail, max(0, info.Size()-logTail))
		}
	}
	text := string(tail[:n])
	// pg_ctl begins each start with these words.
	text = text[max(0, strings.LastIndex(text, "waiting for server to start")):]
	lines := strings.Split(text, "\n")
	for _, mark := range slices.Concat([]string{"PANIC:", "unrecognized configuration"}, more,
		[]string{"terminated by signal"}) {
		for i, line := range slices.Backward(lines) {
			at := strings.Index(line, mark)
			if at < 0 || strings.Contains(line, "the database system") || strings.Contains(line, "terminating") {
				continue // the last two only follow from the reason
			}
			why := line[at:]
			if _, detail, ok := strings.Cut(lines[min(i+1, len(lines)-1)], "DETAIL:"); ok && mark == "FATAL:" {
				why += ";" + detail
			}
			return strings.Join(strings.Fields(why), " ") + "; see " + file
		}
	}
	return "see " + file + " and its own log"
}
