package servers

import (
	"context"
	"fmt"
	"net/netip"
	"path"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// apacheTermWait is the time limit for SIGTERM after a graceful stop was not enough. Our choice.
	apacheTermWait = 10 * time.Second
	// pageLimit is the time limit for one answer of the web server. Our choice: two addresses that hang still end
	// within the 30 s that rgmanager gives a status at depth 10.
	pageLimit = 5 * time.Second
	// pageDepth is the check level from which a status check asks for a page.
	pageDepth = 10
)

// Apache returns the agent that runs an Apache HTTP server on the addresses of its service. It generates a copy of the
// given configuration, in which each Listen has those addresses and the pid file is the resource's own. Under
// Pacemaker (the dialect OCF) there is no service, so the addresses stay as configured.
func Apache(kill agents.Kill, web agents.WebClient) *agents.Agent {
	a := apache{kill, web}
	agent := serverAgent("apache", a.verify, a.start, a.stop, a.status)
	agent.InProcess = nil // No action runs inside rgmanager: even status reads the configuration, which may hang.
	return agent
}

type apache struct {
	kill agents.Kill
	web  agents.WebClient
}

func (a apache) server(c *agents.Call) *server {
	s := &server{kill: a.kill, pidFile: pidFile(c),
		readiness: readinessCheck{Asker: a.web, request: httpRequest, fallback: proxiedRequest},
		programs: []string{"httpd", "apache2", "httpd-prefork", "httpd-worker", "httpd-event", "httpd.worker",
			"httpd.event"}}
	if p := c.Param("httpd"); p != "" {
		s.programs = append(s.programs, path.Base(p))
		s.wrapped = true // The configured program may be a wrapper that starts one of another name.
	}
	return s
}

// root is the server's folder.
func (apache) root(c *agents.Call) string { return pathParam(c, "server_root", "/etc/apache2") }

// config is the server's own configuration file.
func (a apache) config(c *agents.Call) string {
	f := c.Param("config_file")
	if path.IsAbs(f) {
		return f
	}
	root := a.root(c)
	debian := path.Join(root, "apache2.conf")
	defaultIsMissing := c.IsDefault("config_file") && !c.Exists(path.Join(root, f))
	if defaultIsMissing && c.Exists(debian) {
		return debian
	}
	return path.Join(root, f)
}

// command prepares a call of the server's program, with the folders that it needs.
func (a apache) command(c *agents.Call, config string, words ...string) (platform.Cmd, error) {
	opts, err := agents.OptionWords(c, "httpd_options")
	if err != nil {
		return platform.Cmd{}, err
	}
	root := a.root(c)
	vars, err := envvars(c, root)
	if err != nil {
		return platform.Cmd{}, err
	}
	cmd := platform.Cmd{Env: agents.BaseEnviron()}
	for _, v := range vars {
		cmd.Env = append(cmd.Env, v.Name+"="+v.Value)
	}
	if cmd.Path, err = a.program(c); err != nil {
		return platform.Cmd{}, err
	}
	// -D defines the resource's name, for <IfDefine> in the configuration.
	args := append([]string{cmd.Path, "-D" + c.Name, "-d", root, "-f", config}, opts...)
	cmd.Args = append(args, words...)
	return cmd, a.makeRunFolders(c, vars)
}

func (a apache) program(c *agents.Call) (string, error) {
	if p := c.Param("httpd"); p != "" {
		return p, nil
	}
	for _, p := range []string{"/usr/sbin/httpd", "/usr/sbin/apache2"} {
		if c.Exists(p) {
			return p, nil
		}
	}
	return "", agents.Fail(agents.NotInstalled,
		"neither /usr/sbin/httpd nor /usr/sbin/apache2 exists; install the web server or set the parameter httpd")
}

// verify checks what the server needs and asks it to check its configuration.
func (a apache) verify(ctx context.Context, c *agents.Call) error {
	root, file := a.root(c), a.config(c)
	if err := agents.CheckFolder(c, root); err != nil {
		return verifyError(c, "server_root %w", err)
	}
	if _, err := agents.ReadLimited(c, file, sizelimit.ServerConfig); err != nil {
		return verifyError(c, "configuration: %v", err)
	}
	c.Debugf("Checking Syntax Of The File %s", file)
	cmd, err := a.command(c, file, "-t")
	if err != nil {
		return err
	}
	return checkSyntax(ctx, c, file, cmd, agents.Output.OneLine)
}

func (a apache) start(ctx context.Context, c *agents.Call) error {
	s := a.server(c)
	done, err := s.beginStart(ctx, c, startLimit)
	if done { // The server is running already, or the preparation has failed.
		return err
	}
	ips, err := requireAddresses(c)
	if err != nil {
		return err
	}
	from, to := a.config(c), generatedFile(c, agents.ConfRoot, "httpd.conf")
	text, err := a.rewrite(c, from, ips, s.pidFile)
	if err == nil {
		err = generate(c, to, from, text, inheritedMode(c, from))
	}
	if err != nil {
		return err
	}
	cmd, err := a.command(c, to, "-k", "start")
	if err != nil {
		return err
	}
	err = s.launch(ctx, c, cmd, func(o agents.Output) string { return o.ExitText() + ": " + o.OneLine() })
	if err == nil {
		err = s.awaitReady(ctx, c, startLimit, nil)
	}
	return finishStart(c, err)
}

// makeRunFolders makes the run-time folders that Debian's start script makes. Even a
// syntax check fails without them.
func (a apache) makeRunFolders(c *agents.Call, vars []agents.Param) error {
	for _, p := range vars {
		dir := p.Value
		isRunFolder := p.Name == "APACHE_RUN_DIR" || p.Name == "APACHE_LOCK_DIR"
		if !isRunFolder || !path.IsAbs(dir) {
			continue
		}
		// For a symbolic link, such as Debian's /var/lock, the folder that it points to is made.
		if to, err := c.Env.FS.Readlink(dir); err == nil {
			if !path.IsAbs(to) {
				to = path.Join(path.Dir(dir), to)
			}
			dir = to
		}
		if err := c.Env.FS.MkdirAll(dir, 0o755); err != nil {
			return agents.Fail(agents.Generic, "create the directory %s of %s: %w", p.Name, c.Instance(), err)
		}
	}
	return nil
}

// stop gives the current requests shutdown_wait seconds to finish (SIGWINCH), and then ends the server. It only warns
// of a faulty configuration, because the file may be gone with its disk, or be the reason for the stop.
func (a apache) stop(ctx context.Context, c *agents.Call) error {
	s := a.server(c)
	// If the check hangs on a dead disk, it is left behind and the stop goes on. It changes no field of c.
	err, inTime := agents.WithLimit(c, agents.ConfigCheckLimit+agents.KillWait, func() error {
		return verifyServer(ctx, c, a.verify)
	})
	if err != nil {
		c.Warnf("%v", err)
	} else if !inTime {
		c.Warnf("Verifying Configuration Of %s > It Does Not Answer", c.Instance())
	}
	wait := stopWait(c, shutdownWait)
	if c.Dialect == agents.OCF {
		// Pacemaker kills the agent at its timeout, so half of the time is left for the later signals.
		wait = min(wait, c.Budget(startLimit)/2)
	}
	return s.stop(ctx, c, stopStep{agents.SIGWINCH, wait}, stopStep{agents.SIGTERM, apacheTermWait})
}

func (a apache) status(ctx context.Context, c *agents.Call) error {
	s := a.server(c)
	if !c.IsProbe() {
		// A running server is not affected by a broken configuration file. Failing the check for that would turn a
		// warning into an outage.
		c.Warn(verifyServer(ctx, c, a.verify))
	}
	if err := s.monitor(ctx, c); err != nil {
		return err
	}
	if c.Depth >= pageDepth {
		return a.checkPages(ctx, c)
	}
	return nil
}

// checkPages checks that the server answers at the addresses of its Listen lines. All fixed ones must answer, which
// are those outside of any section.
func (a apache) checkPages(ctx context.Context, c *agents.Call) error {
	text, err := readServerConf(c, generatedFile(c, agents.ConfRoot, "httpd.conf"))
	if err != nil {
		return err
	}
	vars, err := envvars(c, a.root(c))
	if err != nil {
		return err
	}
	fixed, conditional := listenAddresses(text, vars)
	for _, at := range fixed {
		if err := a.askPages(ctx, at); err != nil {
			return agents.Fail(agents.Generic, "Checking %s at %s > Failed: %w", c.Instance(), at, err)
		}
		c.Debugf("Checking %s at %s > Succeed", c.Instance(), at)
	}
	if len(fixed) > 0 {
		return nil
	}
	// All Listen lines are in sections such as <IfModule>, which may not apply. So one answer is enough.
	for _, at := range conditional {
		err = a.askPages(ctx, at)
		if err == nil {
			c.Debugf("Checking %s at %s > Succeed", c.Instance(), at)
			return nil
		}
	}
	return agents.Fail(agents.Generic, "Checking %s > Failed: none of the addresses in %s answers (%v)",
		c.Instance(), generatedFile(c, agents.ConfRoot, "httpd.conf"), err)
}

// askPages asks the server at one address for its status page, and for "/" if that fails with an HTTP error. An answer
// below 500 shows that the server works.
func (a apache) askPages(ctx context.Context, at netip.AddrPort) error {
	var last error
	for _, page := range []string{"/server-status?auto", "/"} {
		pageCtx, cancel := platform.WithLimit(ctx, pageLimit)
		status, err := a.web.Get(pageCtx, at, page)
		cancel()
		switch {
		case err != nil:
			return fmt.Errorf("no answer to GET %s: %w", page, err)
		case status < 400:
			return nil
		case status >= 500:
			last = fmt.Errorf("GET %s returned HTTP %d", page, status)
		default:
			last = nil // The server works, and only refuses the page.
		}
	}
	return last
}
