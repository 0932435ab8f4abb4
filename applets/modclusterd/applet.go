//go:build linux

// Package modclusterd is modclusterd(8): it knows the state of the whole cluster,
// also on a node that does not take part at the moment, because these daemons tell
// each other what each node sees. internal/console/modclusterd makes the document; here are
// the sockets. The design is in docs/adr/0074.
package modclusterd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"os/user"
	"strconv"
	"syscall"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/console/modclusterd"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/transport"
)

// Applet is the table's row.
var Applet = applet.Applet{
	Name: "modclusterd", Section: 8, Class: applet.Daemon,
	Summary: "know the state of all nodes, for luci and ricci",
	Run:     run,
}

const help = `Usage:

modclusterd [options]

  -f        stay in the foreground, log to standard error
  -d        log each connection that fails
  -c VER    ignored: the generation of the cluster suite
  -v LEVEL  ignored: how much is logged
  -h        this text
  -V        version
`

func run(ctx context.Context, env platform.Env, args []string) error {
	settings, words, err := getopt.Parse(cmdline.Options("c:dfhv:V"), args[1:])
	if err != nil {
		return cmdline.GetoptFault(args[0], err)
	}
	if len(words) > 0 {
		return exit.Errorf(1, "%s: unknown option %s", args[0], words[0])
	}
	m := newMonitor(env)
	for _, s := range settings {
		if done, err := cmdline.Said(env.Stdout, args[0], help, s); done {
			return err
		}
		m.foreground = m.foreground || s.Name == "f"
		m.debug = m.debug || s.Name == "d"
	}
	detached, ready := proc.Detached()
	if !m.foreground && !detached && env.Getenv("NOTIFY_SOCKET") == "" {
		code, err := proc.Detach(args)
		if err != nil {
			return exit.Errorf(1, "modclusterd: %w", err)
		}
		return exit.With(code)
	}
	local, err := localListener(ctx, env)
	if err != nil {
		return exit.Errorf(1, "modclusterd: open the socket for clients: %w; start haobox-modclusterd.service", err)
	}
	defer local.Close()
	if err := leaveRoot(); err != nil {
		return exit.Errorf(1, "modclusterd: become the user %s: %w; \"systemd-sysusers haobox.conf\" makes that user",
			modclusterd.User, err)
	}
	signal.Ignore(syscall.SIGHUP) // there is nothing to read again
	_, _ = sd.SdNotify(false, sd.SdNotifyReady)
	ready()
	m.run(ctx, local)
	return nil
}

// localListener returns the socket that systemd has opened, see sd_listen_fds(3), or else opens it.
func localListener(ctx context.Context, env platform.Env) (net.Listener, error) {
	if env.Getenv("LISTEN_PID") == strconv.Itoa(os.Getpid()) {
		f := os.NewFile(3, api.ModclusterdSocket)
		defer f.Close()
		return net.FileListener(f)
	}
	if err := env.FS.MkdirAll("/var/run", 0o755); err != nil {
		return nil, err
	}
	return transport.Listen(ctx, transport.Endpoint{Scheme: transport.Unix, Host: env.FS.Path(api.ModclusterdSocket)},
		nil)
}

// leaveRoot is for a start by hand.
func leaveRoot() error {
	if os.Geteuid() != 0 {
		return nil
	}
	u, err := user.Lookup(modclusterd.User)
	if err != nil {
		return err
	}
	uid, _ := strconv.Atoi(u.Uid)
	gid, _ := strconv.Atoi(u.Gid)
	if uid == 0 {
		return errors.New("it has the number of root")
	}
	return proc.Become(uid, gid)
}

func (m *monitor) log(level slog.Level, text string) {
	m.env.Log.With(platform.AppletKey, "modclusterd").Log(context.Background(), level, text)
	if m.foreground {
		fmt.Fprintln(m.env.Stderr, text)
	}
}

// failed logs what is normal while a node is down, and what strangers can cause.
func (m *monitor) failed(peer any, err error) {
	if m.debug {
		m.log(slog.LevelInfo, fmt.Sprintf("%v: %v", peer, err))
	}
}

// say tells the log and "systemctl status" what the daemon does, if that has changed.
func (m *monitor) say(level slog.Level, text string) {
	if text != m.said {
		m.said = text
		m.log(level, text)
		_, _ = sd.SdNotify(false, "STATUS="+text)
	}
}
