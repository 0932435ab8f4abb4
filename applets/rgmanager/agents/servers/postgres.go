package servers

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// postgresAbort is the time limit for an immediate shutdown. PostgreSQL kills its children after 5 s of it.
	postgresAbort = 10 * time.Second
	// postgresSockets is where the packages of Debian and Red Hat keep the server's sockets.
	postgresSockets = "/var/run/postgresql"
	// maxLockFile is the longest postmaster.pid that is read, in bytes. It leaves room for the two paths in the file.
	maxLockFile = 4096
)

// These are the indexes of the lines of postmaster.pid and of a socket's lock file (PostgreSQL documentation,
// "Database File Layout").
const (
	lockPID = iota
	lockData
	lockTime
	lockPort
	lockSockets
	lockAddress
	lockMemory
	lockState
)

// Postgres runs a PostgreSQL server on the addresses of its service, as its
// own user. The generated configuration includes the given one and then sets
// listen_addresses and external_pid_file, so that relative names in the given
// file keep their meaning. Stop is a fast, then an immediate shutdown
// (PostgreSQL documentation, "Shutting Down the Server").
func Postgres(kill agents.Kill, asker agents.Asker) *agents.Agent {
	p := postgres{kill, asker}
	return serverAgent("postgres-8", p.verify, p.start, p.stop, p.status)
}

type postgres struct {
	kill  agents.Kill
	asker agents.Asker
}

func (p postgres) server(c *agents.Call) *server {
	s := &server{kill: p.kill, pidFile: pidFile(c), programs: []string{"postgres", "postmaster"}}
	s.readiness = readinessCheck{
		Asker: p.asker, request: postgresRequest, preferUnix: true,
		checkProcess: checkPostgresState, checkReply: checkPostgresReply,
	}
	data := sync.OnceValue(func() string { return findPostgres(c).data })
	s.extraProcesses = func(c *agents.Call) []int { return p.processesInData(c, s, data()) }
	return s
}

// lockFile reads the lines of a lock file. Those that it does not have are "".
func lockFile(c *agents.Call, file string) (lines [lockState + 1]string) {
	text, _ := c.ReadUntrusted(file, maxLockFile)
	copy(lines[:], strings.Split(text, "\n"))
	return lines
}

// checkPostgresState fails while postmaster.pid says that the server is not ready. The readiness check then need not
// connect, which would add a line to the server's log each time. Before version 10, postmaster.pid has no state.
func checkPostgresState(c *agents.Call, pid int) error {
	switch state := strings.TrimSpace(lockFile(c, agents.ProcFile(pid, "cwd/postmaster.pid"))[lockState]); state {
	case "starting", "standby", "stopping":
		return fmt.Errorf("its state in postmaster.pid is %q", state)
	}
	return nil
}

// checkPostgresReply fails if the answer is an ErrorResponse ("E") whose code field ("C") is 57P03, cannot_connect_now
// (PostgreSQL documentation, "Error Codes"). Any other error is about the user that the check names, and passes.
func checkPostgresReply(answer string) error {
	if strings.HasPrefix(answer, "E") && strings.Contains(answer, "C57P03\x00") {
		return errors.New("it is not accepting connections yet")
	}
	return nil
}

// processesInData lists the server's processes whose working directory is the data folder. Each child of postmaster
// leads a process group of its own, and keeps running until it notices that postmaster was killed. On a shared disk,
// such a child would write at the same time as the server that was started elsewhere.
func (p postgres) processesInData(c *agents.Call, s *server, dir string) []int {
	data, err := c.Env.FS.Stat(dir)
	if dir == "" || err != nil {
		return nil // nothing can be written to a folder that is not there
	}
	return c.PIDs(func(pid int) bool {
		if !s.runsProgram(c, pid) || !agents.Alive(c, pid) {
			return false
		}
		cwd, err := c.Env.FS.Stat(agents.ProcFile(pid, "cwd"))
		return err == nil && os.SameFile(cwd, data)
	})
}

// removeStaleLocks removes the lock files of a server that has died, on this node or on another one.
// PostgreSQL does not start if one is empty, or if the PID in it is that of any process of its user. The caller must
// have run beginStart, which ends all processes of this node that an earlier start has left in the folder.
func (p postgres) removeStaleLocks(c *agents.Call, data string) error {
	if err := c.Shortage(); err != nil {
		return err // This node was short of memory or the like, so beginStart may have missed a process.
	}
	files := []string{path.Join(data, "postmaster.pid")}
	dead := lockFile(c, files[0])
	if port, err := strconv.Atoi(dead[lockPort]); err == nil {
		socket := path.Join("/", dead[lockSockets], fmt.Sprintf(".s.PGSQL.%d.lock", port))
		holder := lockFile(c, socket) // Another server may have taken the port since.
		if holder[lockPID] == dead[lockPID] && holder[lockData] == dead[lockData] {
			files = []string{socket, files[0]}
		}
	}
	for _, file := range files {
		err := c.Env.FS.Remove(file)
		switch {
		case err == nil:
			c.Noticef("Removed the stale lock file %s", file)
		case !agents.IsMissing(err):
			c.Warnf("Remove a stale lock file: %v", err) // the server may cope
		}
	}
	return nil
}

func (p postgres) verify(ctx context.Context, c *agents.Call) error {
	user := c.Param("postmaster_user")
	_, err := c.User(ctx, user)
	if errors.Is(err, nss.ErrNotFound) {
		return agents.Fail(agents.BadArguments, "parameter postmaster_user of %s is %q; this node has no such user",
			c.Instance(), user)
	}
	if err != nil {
		return err
	}
	_, err = p.settings(c, findPostgres(c))
	return err
}

// settings checks the parameters and finds the program.
func (p postgres) settings(c *agents.Call, layout postgresLayout) (set settings, err error) {
	if _, err = agents.OptionWords(c, "postmaster_options"); err != nil {
		return set, err
	}
	if set.startup, err = startupWait(c); err != nil {
		return set, err
	}
	if _, err := shutdownWaitOf(c, shutdownWait); err != nil {
		return set, err
	}
	if err := requireServerConf(c, layout.config); err != nil {
		return set, err
	}
	set.options = layout.options
	set.program, err = p.program(c, layout.data)
	return set, err
}

// program finds the server's program. It prefers the version in the database's PG_VERSION, because several versions
// may be installed side by side. That file being unreadable is an error only if no program is found.
func (p postgres) program(c *agents.Call, data string) (string, error) {
	choices := []string{"/usr/bin/postmaster", "/usr/bin/postgres"}
	text, err := agents.ReadLimited(c, path.Join(data, "PG_VERSION"), sizelimit.ServerConfig)
	if v := strings.TrimSpace(string(text)); strings.Trim(v, "0123456789.") == "" && v != "" {
		choices = append([]string{"/usr/lib/postgresql/" + v + "/bin/postgres", "/usr/pgsql-" + v + "/bin/postgres",
			"/usr/lib/postgresql" + v + "/bin/postgres"}, choices...)
	}
	found := firstFile(c, choices)
	if found != "" {
		return found, nil
	}
	if err != nil { // the message names the folder, which may be on a disk that another node has
		return "", agents.Fail(agents.NotInstalled, "no database for %s: %w", c.Instance(), err)
	}
	return "", agents.Fail(agents.NotInstalled, "no PostgreSQL server for %s; looked for %s",
		c.Instance(), strings.Join(choices, ", "))
}

func (p postgres) start(ctx context.Context, c *agents.Call) error {
	s, layout := p.server(c), findPostgres(c)
	set, err := p.settings(c, layout)
	if err != nil {
		return err
	}
	if done, err := s.beginStart(ctx, c, set.startup); done {
		return err
	}
	ips, err := requireAddresses(c)
	if err != nil {
		return err
	}
	generated, user := generatedFile(c, agents.CacheRoot, "postgresql.conf"), c.Param("postmaster_user")
	text := postgresConf(c, layout.config, ips, s.pidFile)
	if err := generate(c, generated, layout.config, text, 0o644); err != nil {
		return err
	}
	if err := chownFolder(ctx, c, path.Dir(s.pidFile), user); err != nil {
		return err
	}
	if !c.Exists(postgresSockets) { // pg_ctlcluster(1) makes it too
		err := c.Env.FS.MkdirAll(postgresSockets, 0o755)
		if err == nil { // The server may have its socket elsewhere, so a failure does not stop the start.
			c.Warn(chownFolder(ctx, c, postgresSockets, user))
		}
	}
	logs := path.Dir(agents.OutputFile(c.Type, c.Name))
	c.Warn(c.Env.FS.MkdirAll(logs, 0o755))
	agents.LabelLike(ctx, c, layout.config, generated)
	agents.LabelLike(ctx, c, postgresSockets, path.Dir(s.pidFile))
	agents.LabelLike(ctx, c, "/var/log/postgresql", logs)
	// The server's user chooses the folders of the lock files, so root must not remove anything there.
	if err := agents.AsServerUser(c, func() error { return p.removeStaleLocks(c, layout.data) }); err != nil {
		return err
	}
	account, err := c.User(ctx, user)
	if err != nil {
		return err
	}
	rights, err := c.RightsOf(ctx, account)
	if err != nil {
		return err
	}
	_, exited, log, err := agents.StartInBackground(ctx, c, agents.ForUser(platform.Cmd{
		Path: set.program, Dir: c.Env.FS.Path("/"),
		Args: append([]string{set.program, "-c", "config_file=" + c.Env.FS.Path(generated)}, set.options...),
		Env:  append(agents.BaseEnviron(), "PGSYSCONFDIR=/etc/postgresql-common"),
	}, account, rights))
	if err == nil {
		err = s.awaitReady(ctx, c, set.startup, exited)
	}
	if err != nil {
		err = fmt.Errorf("%w; last line of %s: %s", err, log, agents.LastLogged(c, log))
	}
	return finishStart(c, err)
}

// postgresConf is the generated configuration. A quote in a value is doubled.
func postgresConf(c *agents.Call, from string, ips []netip.Addr, pid string) string {
	quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
	var b strings.Builder
	b.WriteString(generatedHeader(c, from))
	fmt.Fprintf(&b, "include %s\n", quote(c.Env.FS.Path(from)))
	if len(ips) > 0 {
		fmt.Fprintf(&b, "listen_addresses = %s\n", quote(joinAddresses(ips, ",")))
	}
	fmt.Fprintf(&b, "external_pid_file = %s\n", quote(c.Env.FS.Path(pid)))
	return b.String()
}

func (p postgres) stop(ctx context.Context, c *agents.Call) error {
	return p.server(c).stop(ctx, c, stopStep{agents.SIGINT, stopWait(c, shutdownWait)},
		stopStep{agents.SIGQUIT, postgresAbort})
}

func (p postgres) status(ctx context.Context, c *agents.Call) error {
	return p.server(c).monitor(ctx, c)
}
