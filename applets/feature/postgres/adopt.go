// This file looks at a running server before the agent postgres takes charge of it.

package postgres

import (
	"context"
	"fmt"
	"log/slog"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
	"github.com/haobox/haobox/platform/systemd"
)

// Server is a server that runs on this node, whoever has started it.
type Server struct {
	// Params are those that the agent needs for it, besides data and its defaults.
	Params []agents.Param
	// Standby says that it takes no writes, and HasLogin that it has the role Login.
	Standby, HasLogin bool
	// Unit is the service of systemd that has started it, or "".
	Unit string
	// Obstacles say why it should not be replicated as it is, and what to do.
	Obstacles []string

	// own gives access to the server, as an action of the agent has it.
	own instance
	// verifier is the hash that the server keeps of the password of Login, the role with which standbys log in.
	verifier string
}

// setUser records that the server runs as the user with an ID, and makes the agent act as that user. Only root can
// change its user, so otherwise it does nothing.
func (s *Server) setUser(ctx context.Context, uid string) error {
	c := s.own.call
	if !s.own.m.IsRoot {
		return nil
	}
	u, err := nss.FindUser(ctx, c.Env, uid, nss.Fresh)
	if err != nil {
		return fmt.Errorf("ID %s: %w", uid, err)
	}
	if u.Name != c.Param("user") {
		s.Params = []agents.Param{{Name: "user", Value: u.Name}}
		c.Params = append(c.Params, s.Params...)
	}
	// findUser may answer from the cache of package nss. This lookup renews the cached entry for the name.
	if _, err := nss.FindUser(ctx, c.Env, u.Name, nss.Fresh); err != nil {
		return err
	}
	s.own.user = findUser(ctx, s.own.m, c)
	return s.own.user.err
}

// FindServer asks the server in a data folder about itself. The caller must call Close.
func FindServer(ctx context.Context, env platform.Env, m agents.Machine, data string) (*Server, error) {
	// There is no resource yet, so "new" stands in for its name. The first query opens the connection, so the errors
	// before it need no Close.
	own, err := openInstance(env, m, "new", []agents.Param{{Name: "data", Value: data}})
	if err != nil {
		return nil, err
	}
	s, c := &Server{own: own}, own.call
	postmaster := s.own.procs.list().Main() // This needs no pid file of ours, so it finds any server.
	if postmaster == 0 {
		return nil, fmt.Errorf("no PostgreSQL server is running in %s; start it, or run this on the node that has "+
			`the database ("SHOW data_directory" shows the directory)`, data)
	}
	s.Unit = unitOf(ctx, c, postmaster)
	uid, _, _ := strings.Cut(c.ProcStatus(postmaster, "Uid"), " ") // The real user ID comes first.
	if err := s.setUser(ctx, uid); err != nil {
		return nil, fmt.Errorf("find the user of the server in %s: %w", data, err)
	}
	ctx, cancel := platform.WithLimit(ctx, answerLimit)
	defer cancel()
	row, err := s.own.sql.row(ctx, 8, `SELECT pg_is_in_recovery(), EXISTS (SELECT FROM pg_roles WHERE rolname = '`+
		Login+`'), current_setting('port'), current_setting('config_file'),
		current_setting('max_wal_senders')::int >= 2 AND current_setting('max_replication_slots') <> '0',
		current_setting('synchronous_commit') IN ('on', 'remote_apply'),
		(SELECT source = 'default' OR setting ~ '\*|0\.0\.0\.0' FROM pg_settings WHERE name = 'listen_addresses'),
		(SELECT rolpassword FROM pg_authid WHERE rolname = '`+Login+`')`)
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("query the server in %s: %w", data, err)
	}
	s.Standby, s.HasLogin = row[0] == "t", row[1] == "t"
	port, configFile := row[2], row[3]
	can := abilities{sends: row[4] == "t", waits: row[5] == "t", listens: row[6] == "t"}
	s.verifier = row[7]
	if port != c.Param("port") {
		s.Params = append(s.Params, agents.Param{Name: "port", Value: port})
	}
	// The server gives a real path, but parameters are relative to the root of env.FS.
	file := path.Join("/", strings.TrimPrefix(configFile, env.FS.Path("/")))
	if path.Dir(file) != s.own.data {
		s.Params = append(s.Params, agents.Param{Name: "config_file", Value: file})
	}
	s.Obstacles = s.findObstacles(can)
	return s, nil
}

// unitOf returns the unit of a postmaster, or "". The control group alone does not tell, because a server that was
// started by hand may be in that of sshd or cron. A unit without a main process, as for an init script, counts if the
// server is all that runs in it.
func unitOf(ctx context.Context, c *agents.Call, postmaster int) string {
	group := agents.SystemService().FindString(c.ReadText(agents.ProcFile(postmaster, "cgroup")))
	unit := path.Base(group)
	notItsOwn := strings.HasPrefix(unit, "haobox") || unit == "rc-local.service"
	if group == "" || notItsOwn {
		return ""
	}
	o, err := c.Run(ctx, c.Command(systemd.Program, "show", "--property=MainPID", "--", unit))
	switch pid := strings.TrimPrefix(strings.TrimSpace(o.Stdout), "MainPID="); {
	case err == nil && pid == strconv.Itoa(postmaster):
		return unit
	case err != nil || pid != "0": // systemd shows 0 for a unit without a main process.
		return ""
	}
	for _, p := range agents.Processes(c) {
		inUnit := agents.SystemService().FindString(c.ReadText(agents.ProcFile(p.PID, "cgroup"))) == group
		if !inUnit || p.PID == postmaster {
			continue
		}
		if c.ProcStatus(p.PID, "PPid") != strconv.Itoa(postmaster) {
			return ""
		}
	}
	return unit
}

// abilities are what the settings of a server must allow for replication.
type abilities struct {
	// sends says that it has WAL senders and slots, and waits that its commits would wait for a synchronous standby.
	sends, waits bool
	// listens says that listen_addresses has a wildcard, or is not set.
	listens bool
}

// findObstacles returns Server.Obstacles.
func (s *Server) findObstacles(can abilities) (found []string) {
	if !can.sends {
		found = append(found, "it cannot replicate to a standby; remove wal_level, "+
			"max_wal_senders and max_replication_slots from its settings, and restart it")
	}
	if !can.waits {
		found = append(found, "its commits would not wait for a standby; set synchronous_commit = on")
	}
	if !can.listens {
		found = append(found,
			"it would not listen on the service's address; set listen_addresses = '*', and restart it")
	}
	// ALTER SYSTEM writes this file. ownSettings matches the name of a setting there that would break the replication.
	if m := ownSettings().FindStringSubmatch(s.own.dir.readData("postgresql.auto.conf")); m != nil {
		found = append(found, "the cluster must set "+m[1]+"; run ALTER SYSTEM RESET "+m[1])
	}
	if s.hasUnloggedTables() {
		found = append(found, "it has unlogged tables, which every start would empty; run ALTER TABLE ... SET LOGGED")
	}
	return found
}

// hasUnloggedTables looks for the file that each unlogged table has (PostgreSQL documentation, "Database File
// Layout"). It reports false if it cannot search the data folder.
func (s *Server) hasUnloggedTables() bool {
	return slices.ContainsFunc([]string{"/base/*/*_init", "/pg_tblspc/*/*/*/*_init"}, func(pattern string) bool {
		var files []string
		err := s.own.asOwner(func() (err error) {
			files, err = filepath.Glob(s.own.call.Env.FS.Path(s.own.data) + pattern)
			return err
		})
		return err == nil && files != nil
	})
}

// HasPassword reports whether the role Login had this password when the server was found.
func (s *Server) HasPassword(password string) bool { return verifies(s.verifier, password) }

// SetLogin makes the role Login, or gives it a new password.
func (s *Server) SetLogin(ctx context.Context, password string) error {
	sql, err := LoginSQL(password)
	if err != nil {
		return err
	}
	ctx, cancel := platform.WithLimit(ctx, answerLimit)
	defer cancel()
	if _, err := s.own.sql.query(ctx, sql); err != nil {
		return fmt.Errorf("create the role %s in %s: %w", Login, s.own.data, err)
	}
	return nil
}

// Close ends the session with the server.
func (s *Server) Close() { s.own.sql.close() }

// LoginParams returns the parameters of a resource that Examine and ApplyPassword need.
func LoginParams(r *resource.Resource) (params []agents.Param) {
	for _, name := range []string{"data", "user", "password"} {
		if v := r.Value(name); v != "" {
			params = append(params, agents.Param{Name: name, Value: v})
		}
	}
	return params
}

// openInstance returns an instance for a command of an administrator. The caller must close its session.
func openInstance(env platform.Env, m agents.Machine, name string, params []agents.Param) (instance, error) {
	c, err := Agent(m).NewCallFor(env, "status", 0, name, params)
	if err != nil {
		return instance{}, err
	}
	c.Log = func(slog.Level, string) {}
	return newInstance(newSession(newAction(context.Background(), m, c))), nil
}

// diagnose words the result of Examine for "haobox doctor".
func diagnose(ctx context.Context, env platform.Env, m agents.Machine, res *resource.Resource) (found finding.List) {
	faults, err := Examine(ctx, env, m, res.Name(), LoginParams(res))
	if err != nil {
		found.Add(finding.Unknown, fmt.Sprintf("cannot check postgres:%s: %v", res.Name(), err), "")
	}
	for _, fault := range faults {
		found.Add(finding.Bad, "postgres:"+res.Name()+": "+fault,
			`see postgres.sh(8); to repair the role, repeat "haobox service add" on the primary`)
	}
	return found
}

// Examine returns what would keep a standby or an old primary from following the server of a resource. It
// finds nothing if the cluster runs no server of it on this node.
func Examine(
	ctx context.Context, env platform.Env, m agents.Machine, name string, params []agents.Param,
) ([]string, error) {
	p, err := openInstance(env, m, name, params)
	if err != nil {
		return nil, err
	}
	defer p.sql.close()
	if p.procs.postmaster() == 0 {
		return nil, nil
	}
	password, err := secrets.Resolve(env.FS, p.call.Param("password"))
	if err != nil {
		return nil, err
	}
	// The left join yields a row even if the role does not exist.
	row, err := p.sql.row(ctx, 4, `SELECT 'on' IN (current_setting('wal_log_hints'), current_setting('data_checksums'))
		AND current_setting('full_page_writes') = 'on',
		rolcanlogin AND rolreplication AND coalesce(rolvaliduntil > now(), true), rolpassword,
		(SELECT bool_and(has_function_privilege(a.oid, f::regprocedure, 'EXECUTE'))
			FROM regexp_split_to_table('`+rewindFunctions+`', '(?<=[)]), ') f)
		FROM (SELECT) one LEFT JOIN pg_authid a ON rolname = '`+Login+`'`)
	if err != nil {
		return nil, err
	}
	var found []string
	require := func(good bool, text string) {
		if !good {
			found = append(found, text)
		}
	}
	canRewind, canLogIn, verifier, mayCallFunctions := row[0] == "t", row[1] == "t", row[2], row[3] == "t"
	require(canRewind, "pg_rewind needs full_page_writes, and data checksums or wal_log_hints")
	require(canLogIn, "the role "+Login+" is missing, or may not log in for replication")
	if canLogIn {
		require(verifies(verifier, password),
			"the password of the role "+Login+" differs from the cluster's")
		require(mayCallFunctions, "the role "+Login+" may not call the functions that pg_rewind needs")
	}
	return found, nil
}
