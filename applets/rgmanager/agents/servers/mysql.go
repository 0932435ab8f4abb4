package servers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
)

// MySQL returns the agent that runs a MySQL or MariaDB server on listen_address, or on the addresses of its service.
// The server runs under mysqld_safe, a wrapper that restarts it when it crashes. If the package has no mysqld_safe,
// the agent starts the server directly. In this file, "safe" always means that wrapper.
func MySQL(kill agents.Kill, asker agents.Asker) *agents.Agent {
	m := mysql{kill, asker}
	return serverAgent("mysql", m.verify, m.start, m.stop, m.status)
}

type mysql struct {
	kill  agents.Kill
	asker agents.Asker
}

// config is the server's own configuration file.
func (mysql) config(c *agents.Call) string { return pathParam(c, "config_file", "/etc/mysql/my.cnf") }

func (m mysql) server(c *agents.Call) *server {
	s := &server{kill: m.kill, pidFile: pidFile(c), programs: []string{"mysqld", "mariadbd"}}
	// The check sends no request, because the server greets each client by itself.
	s.readiness = readinessCheck{Asker: m.asker, preferUnix: true}
	// A server that mysqld_safe was just starting has no pid file yet.
	s.extraProcesses = func(c *agents.Call) []int { return s.processGroup(c, m.safePID(c, s)) }
	return s
}

// safePIDFile returns the file in which start records the process ID of mysqld_safe.
func (s *server) safePIDFile() string { return strings.TrimSuffix(s.pidFile, ".pid") + ".safe" }

func (m mysql) verify(_ context.Context, c *agents.Call) error {
	if a := c.Param("listen_address"); a != "" {
		if _, err := netip.ParseAddr(a); err != nil {
			return agents.Fail(agents.BadArguments, "parameter listen_address of %s is %q; it must be an IP address",
				c.Instance(), a)
		}
	}
	if _, err := m.settings(c); err != nil {
		return err
	}
	return requireServerConf(c, m.config(c))
}

// settings checks the parameters and finds the program.
func (m mysql) settings(c *agents.Call) (set settings, err error) {
	if set.startup, err = startupWait(c); err != nil {
		return set, err
	}
	if _, err := shutdownWaitOf(c, shutdownWait); err != nil {
		return set, err
	}
	if set.options, err = agents.OptionWords(c, "mysqld_options"); err != nil {
		return set, err
	}
	set.program = firstFile(c,
		[]string{"/usr/bin/mysqld_safe", "/usr/bin/mariadbd-safe", "/usr/sbin/mysqld", "/usr/libexec/mysqld",
			"/usr/sbin/mariadbd"})
	if set.program == "" {
		return set, agents.Fail(agents.NotInstalled,
			"found neither /usr/bin/mysqld_safe nor a server binary for %s; install MySQL or MariaDB", c.Instance())
	}
	return set, nil
}

func (m mysql) start(ctx context.Context, c *agents.Call) error {
	set, err := m.settings(c)
	if err != nil {
		return err
	}
	s := m.server(c)
	if _, state := s.readPID(c); state != pidAlive {
		m.stopSafe(ctx, c, s, 0) // A mysqld_safe that is left over would start a second server.
	}
	done, err := s.beginStart(ctx, c, set.startup)
	if done { // It has failed, or the server is running already.
		return err
	}
	ips, err := findAddresses(c)
	if err != nil {
		return err
	}
	args := []string{set.program, "--defaults-file=" + m.config(c), "--pid-file=" + c.Env.FS.Path(s.pidFile)}
	// A list needs MySQL 8.0.13 or MariaDB 10.11. MariaDB does not start with an empty one.
	if address := cmp.Or(c.Param("listen_address"), joinAddresses(ips, ",")); address != "" {
		args = append(args, "--bind-address="+address)
	}
	safe := strings.HasSuffix(set.program, "safe")
	if !safe {
		args = append(args, "--user=mysql")
	}
	if err := m.chownPIDFolder(ctx, c, set.options); err != nil {
		return err
	}
	p, gone, log, err := agents.StartInBackground(ctx, c, platform.Cmd{
		Path: set.program, Args: append(args, set.options...), Dir: c.Env.FS.Path("/"),
		Env: agents.BaseEnviron(),
	})
	if err == nil && safe {
		err = c.Env.FS.WriteFile(s.safePIDFile(), fmt.Appendf(nil, "%d\n", p.PID()), 0o644)
	}
	if err == nil {
		err = s.awaitReady(ctx, c, set.startup, gone)
		if err != nil && !gone() {
			// MariaDB hangs if it gets SIGTERM while it starts, so the stop that follows would fail. This kills the
			// program with all its descendants.
			c.Warn(p.Signal(os.Kill))
		}
	}
	if err != nil {
		err = fmt.Errorf("%w; last line of %s: %s; the server's own messages are in its error log or the system log",
			err, log, agents.LastLogged(c, log))
	}
	return finishStart(c, err)
}

// chownPIDFolder gives the folder of the pid file to the server's user, because the server writes that file as that
// user. words are the server's options, which may name another user than mysql.
func (m mysql) chownPIDFolder(ctx context.Context, c *agents.Call, words []string) error {
	user := "mysql"
	for i, w := range words {
		userFollows := w == "--user" || w == "-u"
		if u, ok := strings.CutPrefix(w, "--user="); ok {
			user = u
		} else if userFollows && i+1 < len(words) {
			user = words[i+1]
		}
	}
	return chownFolder(ctx, c, agents.RunRoot+"/mysql", user)
}

// chownFolder gives a folder to a user, if there is such a user.
func chownFolder(ctx context.Context, c *agents.Call, dir, user string) error {
	u, err := c.User(ctx, user)
	if errors.Is(err, nss.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if !agents.RootsAlone(c.Env.FS, dir) {
		return agents.Fail(agents.Generic,
			"change the owner of %s to %s: a parent directory is writable by users other than root", dir,
			user)
	}
	// With the plus sign, chown does not ask the name service whether the number is a name.
	o, err := c.Exec(ctx, agents.QueryLimit, "chown", "--", fmt.Sprintf("+%d", u.UID), c.Env.FS.Path(dir))
	if err != nil {
		return err
	}
	if !o.OK() {
		return agents.Fail(agents.Generic, "change the owner of %s to %s: %s", dir, user, o.LastLine())
	}
	return nil
}

// safePID returns the recorded process ID of mysqld_safe, whether or not that is alive, or 0.
func (m mysql) safePID(c *agents.Call, s *server) int {
	pid, _ := c.ReadPIDFile(s.safePIDFile())
	return pid
}

// runningSafePID is the process of mysqld_safe if it runs, or 0.
func (m mysql) runningSafePID(c *agents.Call, s *server) int {
	pid := m.safePID(c, s)
	if !agents.Alive(c, pid) {
		return 0
	}
	if mine, sure := c.OwnsProcess(pid); sure && !mine {
		return 0
	}
	// The process ID may have been reused, so the command line must be that of a mysqld_safe with our pid file. Each
	// argument there ends with a NUL byte.
	line := c.ReadText(agents.ProcFile(pid, "cmdline"))
	if !strings.Contains(line, "safe\x00") || !strings.Contains(line, path.Base(s.pidFile)) {
		return 0
	}
	return pid
}

// stop ends the server, after which mysqld_safe exits by itself. If the server has crashed, mysqld_safe may be about
// to restart it, so it is killed first. It ignores all signals but SIGKILL.
func (m mysql) stop(ctx context.Context, c *agents.Call) error {
	s := m.server(c)
	wait := stopWait(c, shutdownWait)
	if _, state := s.readPID(c); state != pidAlive && s.findMain(c) == 0 {
		m.stopSafe(ctx, c, s, 0)
	} else {
		// mysqld_safe may have restarted the server a moment ago, and MariaDB hangs if it gets SIGTERM while it
		// starts. So wait a little until it answers or is gone. The stop goes on in any case.
		soon, cancel := platform.WithLimit(ctx, agents.SignalWait)
		defer cancel()
		c.Poll(soon, agents.PollInterval, agents.SignalWait, func() bool {
			_, err := s.runningPID(c)
			return err != nil || s.checkAnswers(soon, c) == nil
		})
	}
	if err := s.stop(ctx, c, stopStep{agents.SIGTERM, wait}); err != nil {
		return err
	}
	m.stopSafe(ctx, c, s, agents.SignalWait)
	if pid := m.runningSafePID(c, s); pid != 0 {
		return agents.Fail(agents.Generic, "Stopping Service %s > Failed: mysqld_safe (process %d) did not exit",
			c.Instance(), pid)
	}
	if err := c.Env.FS.Remove(s.safePIDFile()); err != nil && !agents.IsMissing(err) {
		c.Warnf("Remove %s: %v", s.safePIDFile(), err)
	}
	return nil
}

// stopSafe gives mysqld_safe the time wait to exit, and then kills its whole process group. That includes a server
// that is just being started, and cannot be recognized by its name yet.
func (m mysql) stopSafe(ctx context.Context, c *agents.Call, s *server, wait time.Duration) {
	if c.Poll(ctx, agents.PollInterval, wait, func() bool { return m.runningSafePID(c, s) == 0 }) {
		return
	}
	pid := m.runningSafePID(c, s)
	if pid == 0 {
		return
	}
	// StartInBackground has made it the leader of a process group.
	if err := m.kill(-pid, agents.SIGKILL); err != nil && agents.Alive(c, pid) {
		c.Warnf("Send SIGKILL to mysqld_safe (process group %d): %v", pid, err)
	}
	c.Poll(ctx, agents.PollInterval, agents.SignalWait, func() bool { return len(processGroupMembers(c, pid)) == 0 })
}

func (m mysql) status(ctx context.Context, c *agents.Call) error {
	return m.server(c).monitor(ctx, c)
}
