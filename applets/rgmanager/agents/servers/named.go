package servers

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
)

// namedWait is shutdown_wait of named when it is not given: the default of
// rgmanager's agent.
const namedWait = 5 * time.Second

// BIND runs a BIND name server on the addresses of its service. It uses a copy of the administrator's configuration,
// in which the options listen-on, listen-on-v6 and pid-file are replaced. The server runs as the user that
// named_options gives with -u, or else as named or bind, or as root if neither exists.
func BIND(kill agents.Kill, asker agents.Asker) *agents.Agent {
	n := named{kill, asker}
	return serverAgent("named", n.verify, n.start, n.stop, n.status)
}

type named struct {
	kill  agents.Kill
	asker agents.Asker
}

// namedSource is the server's own configuration file, and namedDir its working folder.
func namedSource(c *agents.Call) string { return pathParam(c, "config_file", "/etc/bind/named.conf") }
func namedDir(c *agents.Call) string    { return pathParam(c, "named_working_dir", "/var/cache/bind") }

// server has its pid file in a folder of its own: named writes it as its own
// user, and makes a lock file beside it.
func (n named) server(c *agents.Call) *server {
	return &server{kill: n.kill, pidFile: pidFile(c), programs: []string{"named", "named-sdb", "named_sdb"},
		readiness: readinessCheck{Asker: n.asker, request: dnsRequest}}
}

// settings checks the parameters and finds the program.
func (n named) settings(c *agents.Call) (set settings, err error) {
	if set.options, err = agents.OptionWords(c, "named_options"); err != nil {
		return set, err
	}
	if _, err := shutdownWaitOf(c, namedWait); err != nil {
		return set, err
	}
	names := []string{"/usr/sbin/named"}
	if c.Bool("named_sdb") {
		names = []string{"/usr/sbin/named-sdb", "/usr/sbin/named_sdb"}
	}
	set.program = firstFile(c, names)
	if set.program == "" {
		return set, agents.Fail(agents.NotInstalled, "no %s; install BIND", strings.Join(names, " and no "))
	}
	return set, nil
}

func (n named) verify(ctx context.Context, c *agents.Call) error {
	if _, err := n.settings(c); err != nil {
		return err
	}
	dir := namedDir(c)
	if err := agents.CheckFolder(c, dir); err != nil {
		return verifyError(c, "named_working_dir %w", err)
	}
	file := namedSource(c)
	if err := requireServerConf(c, file); err != nil {
		return err
	}
	if _, err := c.Find("named-checkconf"); err != nil {
		return nil // it is optional
	}
	c.Debugf("Checking Syntax Of The File %s", file)
	cmd := platform.Cmd{
		Path: "named-checkconf", Args: []string{"named-checkconf", c.Env.FS.Path(file)}, Dir: c.Env.FS.Path(dir),
	}
	return checkSyntax(ctx, c, file, cmd, agents.Output.OneLine)
}

func (n named) start(ctx context.Context, c *agents.Call) error {
	s := n.server(c)
	if done, err := s.beginStart(ctx, c, startLimit); done { // It is already running, or cannot be started.
		return err
	}
	ips, err := requireAddresses(c)
	if err != nil {
		return err
	}
	set, err := n.settings(c)
	if err != nil {
		return err
	}
	words, user, err := n.user(ctx, c, set.options)
	if err != nil {
		return err
	}
	to := generatedFile(c, agents.CacheRoot, "named.conf")
	if err := n.generate(ctx, c, to, ips, user.GID); err != nil {
		return err
	}
	if err := chownFolder(ctx, c, agents.RunRoot+"/named", user.Name); err != nil {
		return err
	}
	cmd := platform.Cmd{
		Path: set.program, Args: append([]string{set.program, "-c", c.Env.FS.Path(to)}, words...),
		Dir: c.Env.FS.Path(namedDir(c)),
	}
	err = s.launch(ctx, c, cmd, func(o agents.Output) string {
		return "named: " + o.Summary() + "; its own messages are in the system log"
	})
	if err == nil {
		err = n.awaitServing(ctx, c, s, ips)
	}
	return finishStart(c, err)
}

// awaitServing waits until named listens on all addresses and answers. If it does not, it is stopped again: such a
// server is useless, but its pid file would make it look healthy.
func (named) awaitServing(ctx context.Context, c *agents.Call, s *server, ips []netip.Addr) error {
	const anyPort = 0
	want := make([]netip.AddrPort, len(ips))
	for i, a := range ips {
		want[i] = netip.AddrPortFrom(a, anyPort)
	}
	err := s.awaitListening(ctx, c, want)
	if err == nil {
		err = s.awaitReady(ctx, c, startLimit, nil)
	}
	if err != nil {
		if stopErr := s.stop(ctx, c, stopStep{agents.SIGTERM, namedWait}); stopErr != nil {
			c.Warnf("Stop named again: %v", stopErr)
		}
	}
	return err
}

// generate writes the configuration for root and the group of named's user alone: named
// reads it as that user, and it may have keys from an included file.
func (named) generate(ctx context.Context, c *agents.Call, to string, ips []netip.Addr, gid int) error {
	from := namedSource(c)
	text, err := namedConf(c, from, ips, c.Env.FS.Path(pidFile(c)))
	if err != nil {
		return err
	}
	if err := generate(c, to, from, text, 0o640); err != nil {
		return err
	}
	// The plus sign makes chgrp take the number as an ID, and never as a name.
	return c.ExecChecked(ctx, agents.QueryLimit, "chgrp", "--", fmt.Sprintf("+%d", gid), c.Env.FS.Path(to))
}

// user returns the options for named and the user that it runs as. It adds -u to words if it has chosen that user.
func (n named) user(ctx context.Context, c *agents.Call, words []string) ([]string, nss.User, error) {
	if name, ok := optionValue(words, "-u"); ok {
		u, err := c.User(ctx, name)
		if errors.Is(err, nss.ErrNotFound) {
			err = agents.Fail(agents.Generic, "the options of %s name the user %q, which this node does not have",
				c.Instance(), name)
		}
		return words, u, err
	}
	// A look-up without an answer fails the start: named must not run as root only because LDAP, say, is down.
	var unknown error
	for _, name := range []string{"named", "bind"} {
		u, err := c.User(ctx, name)
		if err == nil {
			return append([]string{"-u", name}, words...), u, nil
		}
		if platform.Unknown(err) {
			unknown = err
		}
	}
	return words, nss.User{Name: "root"}, unknown
}

func (n named) stop(ctx context.Context, c *agents.Call) error {
	return n.server(c).stop(ctx, c, stopStep{agents.SIGTERM, stopWait(c, namedWait)})
}

func (n named) status(ctx context.Context, c *agents.Call) error {
	return n.server(c).monitor(ctx, c)
}
