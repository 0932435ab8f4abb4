package agents

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

// Times of postgres-8, below the 30 s that its metadata gives start and stop.
const (
	// postgresStartup is startup_wait when it is not given: the default of the
	// metadata.
	postgresStartup = 10 * time.Second
	// postgresSmart is for clients to end their sessions after SIGTERM, if
	// shutdown_wait is not given. Our choice.
	postgresSmart = 10 * time.Second
	// postgresFast is for a shutdown that ends the sessions (SIGINT). Our choice.
	postgresFast = 10 * time.Second
)

// Postgres runs a PostgreSQL server on the addresses of its service, as its
// own user. The generated configuration includes the given one and then sets
// listen_addresses and external_pid_file, so that relative names in the given
// file keep their meaning. Stop is a smart, then a fast, then an immediate
// shutdown (PostgreSQL documentation, "Shutting Down the Server").
func Postgres(kill Kill) *Agent {
	p := postgres{kill}
	return serverAgent("postgres-8", p.verify, p.start, p.stop, p.status)
}

type postgres struct{ kill Kill }

func (p postgres) server(c *Call) *server {
	s := &server{kill: p.kill, pid: pidFile(c), programs: []string{"postgres", "postmaster"}}
	s.own = func(c *Call) []int { return p.inData(c, s) }
	return s
}

// inData lists the server's processes that work in the data folder. Each child
// of postmaster leads a process group of its own, and outlives a postmaster that
// was killed until it looks for it: on a shared disk it would write beside the
// server that was started elsewhere.
func (p postgres) inData(c *Call, s *server) []int {
	words, err := options(c, "postmaster_options")
	if err != nil {
		return nil
	}
	dir, _ := optionValue(words, "-D")
	if dir == "" {
		dir = dataDirectory(c)
	}
	if dir == "" {
		return nil
	}
	data, err := c.Env.FS.Stat(dir)
	if err != nil {
		return nil // nothing can be written to a folder that is not there
	}
	return c.pids(func(pid int) bool {
		if !s.ours(c, pid) || !Alive(c, pid) {
			return false
		}
		cwd, err := c.Env.FS.Stat(procFile(pid, "cwd"))
		return err == nil && os.SameFile(cwd, data)
	})
}

// dataDirectory is the last data_directory of the configuration file, or "".
// Files that it includes are not read.
func dataDirectory(c *Call) string {
	text, err := readLimited(c, c.Param("config_file"), 1<<20)
	if err != nil {
		return ""
	}
	dir := ""
	for line := range strings.Lines(string(text)) {
		rest, ok := strings.CutPrefix(strings.TrimSpace(line), "data_directory")
		if !ok {
			continue
		}
		value := strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(rest), "="))
		if value, ok = strings.CutPrefix(value, "'"); !ok {
			continue
		}
		// A quote in the value is doubled; a comment may follow the last one.
		value = strings.ReplaceAll(value, "''", "\x00")
		if value, _, ok = strings.Cut(value, "'"); ok {
			dir = strings.ReplaceAll(value, "\x00", "'")
		}
	}
	return dir
}

func (p postgres) verify(_ context.Context, c *Call) error {
	if user := c.Param("postmaster_user"); strings.HasPrefix(user, "-") || !isUser(c, user) {
		return Fail(BadArguments, "parameter postmaster_user of %s is %q; /etc/passwd has no such user", c.Instance(), user)
	}
	_, err := p.settings(c)
	return err
}

// settings checks the parameters and finds the program.
func (p postgres) settings(c *Call) (set settings, err error) {
	if set.options, err = options(c, "postmaster_options"); err != nil {
		return set, err
	}
	if set.startup, err = c.Seconds("startup_wait", postgresStartup); err != nil {
		return set, err
	}
	if _, err := waitFor(c, postgresSmart); err != nil {
		return set, err
	}
	if err := needsSource(c, c.Param("config_file")); err != nil {
		return set, err
	}
	set.program, err = p.program(c, set.options)
	return set, err
}

// program is /usr/bin/postmaster or postgres, or that of the version that the
// database was made with where several are installed side by side.
func (p postgres) program(c *Call, words []string) (string, error) {
	choices := []string{"/usr/bin/postmaster", "/usr/bin/postgres"}
	if dir, _ := optionValue(words, "-D"); dir != "" {
		if v, err := readLimited(c, path.Join(dir, "PG_VERSION"), 64); err == nil {
			if v := strings.TrimSpace(string(v)); strings.Trim(v, "0123456789.") == "" && v != "" {
				choices = append([]string{"/usr/lib/postgresql/" + v + "/bin/postgres", "/usr/pgsql-" + v + "/bin/postgres", "/usr/lib/postgresql" + v + "/bin/postgres"}, choices...)
			}
		}
	}
	if p := firstFile(c, choices); p != "" {
		return p, nil
	}
	return "", Fail(NotInstalled, "no PostgreSQL server for %s; looked for %s", c.Instance(), strings.Join(choices, ", "))
}

func (p postgres) start(ctx context.Context, c *Call) error {
	s := p.server(c)
	if done, err := s.begin(ctx, c); done || err != nil {
		return err
	}
	ips, err := someAddresses(c)
	if err != nil {
		return err
	}
	from, to := c.Param("config_file"), generated(c, "postgresql.conf")
	if err := generate(c, to, from, postgresConf(c, ips, s.pid), 0o644); err != nil {
		return err
	}
	set, err := p.settings(c)
	if err != nil {
		return err
	}
	user := c.Param("postmaster_user")
	if err := owned(ctx, c, path.Dir(s.pid), user); err != nil {
		return err
	}
	// runuser starts the program itself; su would put a shell in between.
	args := append([]string{"runuser", "-u", user, "--", set.program, "-c", "config_file=" + c.Env.FS.Path(to)}, set.options...)
	_, gone, log, err := background(ctx, c, platform.Cmd{
		Path: "runuser", Args: args, Dir: c.Env.FS.Path("/"),
		Env: append(environ(), "PGSYSCONFDIR=/etc/postgresql-common"),
	})
	if err == nil {
		err = s.await(ctx, c, max(set.startup, time.Second), gone)
	}
	if err != nil {
		err = fmt.Errorf("%w; last line of %s: %s", err, log, lastLogged(c, log))
	}
	return started(c, err)
}

// postgresConf is the generated configuration. A quote in a value is doubled.
func postgresConf(c *Call, ips []netip.Addr, pid string) string {
	quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
	var b strings.Builder
	b.WriteString(madeFrom(c, c.Param("config_file")))
	fmt.Fprintf(&b, "include %s\n", quote(c.Env.FS.Path(c.Param("config_file"))))
	if len(ips) > 0 {
		fmt.Fprintf(&b, "listen_addresses = %s\n", quote(joinAddresses(ips, ",")))
	}
	fmt.Fprintf(&b, "external_pid_file = %s\n", quote(c.Env.FS.Path(pid)))
	return b.String()
}

func (p postgres) stop(ctx context.Context, c *Call) error {
	return p.server(c).end(ctx, c, step{SIGTERM, patience(c, postgresSmart)}, step{sigINT, postgresFast}, step{SIGQUIT, lastWait})
}

func (p postgres) status(_ context.Context, c *Call) error {
	return p.server(c).monitor(c)
}
